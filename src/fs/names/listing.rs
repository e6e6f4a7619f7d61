//! Lists directories. Names of single records are listed only in directories that a user asks for.

use std::ffi::OsString;
use std::sync::Arc;

use crate::caller::Caller;
use crate::fs::attributes::callers::shows_names;
use crate::fs::call::Call;
use crate::fs::content::brokers;
use crate::fs::coordinators;
use crate::fs::error::FsError;
use crate::fs::gaps;
use crate::fs::names::grammar::{self, MAX_NAMES, ViewName, name_of_part, parts};
use crate::fs::names::inodes::Entry;
use crate::fs::names::lookup::{IN_PARTITION, IN_ROOT, IN_TOPIC, Resolver, TOPIC_GROUPS, has_item};
use crate::fs::names::node::{
    AllItem, ControlFile, Item, Node, PartitionKey, ROOT_INO, RecordRange, Records, RecordsKind,
};
use crate::fs::names::stored;
use crate::fs::names::{all, by_time, dumps, key_listing, offsets, source_files};
use crate::fs::schemas;
use crate::input::LineFormat;
use crate::log::LogError;
use crate::log::source::live::Visit;
use crate::opened::options::Listing;
use crate::units::Offset;
use crate::view::files::measuring::Goal;

/// Returns the entries of the directory with inode number `ino`. `.` and `..` come first.
///
/// # Errors
/// [`FsError::NotADirectory`], or if the source can't be read.
pub(crate) fn list(resolver: &Resolver<'_>, ino: u64, node: &Node) -> Result<Vec<Entry>, FsError> {
    match node {
        // In a mount, `find` and `du` open the current directory without reading it: see `Fs::note_root_read`.
        Node::Root if ino != 0 => {}
        Node::Root => resolver.call.note_visit(Visit::Root),
        Node::Topic(topic) => {
            resolver.call.note_visit(Visit::Topic(topic, resolver.names.inodes.number(node)));
        }
        _ => resolver.call.note_visit(Visit::Below(resolver.names.inodes.number(node))),
    }
    let dot = |name: &str, ino| Entry { ino, name: name.into(), is_dir: true };
    let mut entries = vec![dot(".", ino), dot("..", ROOT_INO)];
    for (name, mut child) in names(resolver, node)? {
        if let (Some(key), Node::Of(own, _)) = (stored::key_for(resolver.call, node, &name), &mut child) {
            *own = key;
        }
        entries.push(Entry { ino: resolver.names.inodes.number(&child), is_dir: child.is_dir(), name });
    }
    Ok(entries)
}

/// Returns the names in a directory. Their nodes are only exact enough to tell files from directories.
fn names(resolver: &Resolver<'_>, node: &Node) -> Result<Vec<(OsString, Node)>, FsError> {
    match node {
        Node::Root => Ok(root_names(resolver.call)),
        Node::Control => Ok(ControlFile::ALL
            .into_iter()
            .filter(|file| file.is_listed())
            .map(|file| (file.name().into(), Node::ControlFile(file)))
            .collect()),
        Node::Coordinator(node) => coordinators::names(resolver.call, node),
        Node::Topic(topic) => topic_names(resolver.call, topic),
        Node::Schemas(topic) => schemas::names(resolver.call, topic),
        Node::Partition(key) => partition_names(resolver, key),
        Node::Of(key, Item::ByOffset) => by_offset_names(resolver.call, key),
        Node::Of(key, Item::Range(range)) => range_names(resolver.call, key, *range),
        Node::Of(_, Item::ByKey) | Node::OfAll(_, AllItem::ByKey) => key_listing::names(resolver.call, node),
        Node::Of(key, Item::ByTime) => by_time::names(resolver.call, key),
        Node::Of(key, Item::Times(times)) => {
            by_time::period_names(resolver.call, resolver.contents, key, times)
        }
        Node::Of(key, Item::Offsets) => offsets::names(resolver.call, key),
        Node::Of(key, Item::BySegment) => by_segment_names(resolver, key),
        Node::Of(key, Item::Segments) => segment_names(resolver, key),
        Node::Of(key, Item::DumpDir) => dumps::names(resolver.call, key),
        Node::All(key) => all::names(resolver.call, &resolver.names.tails, key),
        Node::OfAll(key, AllItem::ByTime) => all::by_time_names(resolver.call, key),

        Node::OfAll(key, AllItem::Times { period, unit, utc_offset }) => {
            all::period_names(resolver.call, key, (*period, *unit, *utc_offset))
        }
        _ => Err(FsError::NotADirectory),
    }
}

fn root_names(call: &Call<'_>) -> Vec<(OsString, Node)> {
    let tree = call.tree();
    let mut names = Vec::with_capacity(tree.topics.len() + 8);
    let lists_salvaged = lists_salvaged();

    for (name, node) in
        IN_ROOT.into_iter().chain(brokers::names(call)).chain(coordinators::root_names(call, &tree))
    {
        if !tree.topics.contains_key(name) {
            names.push((name.into(), node));
        }
    }
    names.extend(tree.topics.keys().map(|topic| (topic.into(), Node::Topic(topic.as_str().into()))));
    for topic in tree.topics.keys().filter(|_| lists_salvaged) {
        if tree.numbered(topic).any(|partition| gaps::is_known(call, partition)) {
            names.push((ViewName::salvaged(topic).to_string().into(), Node::Topic(topic.as_str().into())));
        }
    }
    names
}

fn topic_names(call: &Call<'_>, topic: &Arc<str>) -> Result<Vec<(OsString, Node)>, FsError> {
    let tree = call.tree();
    let partitions = Some(tree.listed(topic)).filter(|all| !all.is_empty()).ok_or(FsError::NotFound)?;
    let isolation = call.isolation_of(topic);
    let partition = |label: &str| {
        let key = PartitionKey {
            topic: topic.clone(),
            label: label.into(),
            has_committed_suffix: false,
            isolation,
            is_decoded: false,
            is_salvaged: false,
        };
        (OsString::from(label), Node::Partition(key))
    };
    let mut names: Vec<_> = partitions.iter().map(|one| partition(&one.label)).collect();
    let lists_salvaged = lists_salvaged();
    for one in partitions.iter().filter(|one| lists_salvaged && gaps::is_known(call, one)) {
        names.push(partition(&ViewName::salvaged(&one.label).to_string()));
    }
    // `all` isn't listed, since `orders/*/log` and `grep -r` would find each record twice.
    names.push((grammar::README.into(), Node::TopicReadme(topic.clone())));
    for (name, form) in IN_TOPIC {
        names.push((name.into(), Node::TopicInfo(topic.clone(), form)));
    }
    names.extend(coordinators::groups_of_topic(call, topic).map(|node| (TOPIC_GROUPS.into(), node)));
    if call.is_topic_appendable(topic) {
        let file = |format| (grammar::append_name(format).into(), Node::TopicAppend(topic.clone(), format));
        names.extend(LineFormat::ALL.map(file));
    }
    Ok(names)
}

/// Only a person sees the names with `@salvaged`. With them, `orders/*/tail` and `cp -r` would get records twice.
fn lists_salvaged() -> bool {
    shows_names(&Caller::current())
}

fn partition_names(resolver: &Resolver<'_>, key: &PartitionKey) -> Result<Vec<(OsString, Node)>, FsError> {
    let of = |item| Node::Of(key.clone(), item);
    let mut names = Vec::new();
    for (name, item) in IN_PARTITION {
        if item != Item::Suspects && has_item(resolver.call, key, &item)? {
            names.push((name.into(), of(item)));
        }
    }
    let is_local = match resolver.call.partition(key)?.segments() {
        // The names of an unreadable partition exist too.
        Err(LogError::Io { .. } | LogError::Stopped { .. }) => false,
        segments => segments?.last().is_none_or(|active| active.is_local()),
    };
    let of_topic = resolver.call.of_topic(&key.topic);
    for (stem, kind) in [("log", RecordsKind::Log), ("tail", RecordsKind::Tail)] {
        for format in &of_topic.formats_listed {
            let name = grammar::listed_name(stem, *format, resolver.call.formats());
            // Segments aren't unpacked just to find out where `tail` begins. A file that can't be read still has a
            // name.
            let found = match kind {
                RecordsKind::Tail if !is_local => None,
                _ => resolver.child(&Node::Partition(key.clone()), name.as_ref()).ok(),
            };
            let (start, end, generation) = (Offset(0), None, 0);
            let unknown = Records { kind, format: *format, start, end, generation };
            names.push((name.into(), found.unwrap_or_else(|| of(Item::Records(unknown)))));
        }
    }
    if resolver.call.is_appendable(key) {
        names.extend(
            LineFormat::ALL.map(|format| (grammar::append_name(format).into(), of(Item::Append(format)))),
        );
    }
    Ok(names)
}

fn by_offset_names(call: &Call<'_>, key: &PartitionKey) -> Result<Vec<(OsString, Node)>, FsError> {
    let mut names = vec![("README.txt".into(), Node::Of(key.clone(), Item::ByOffsetReadme))];
    if call.of_topic(&key.topic).options.listing == Listing::Full {
        let snapshot = call.snapshot(key)?;
        names.extend(parts_of_range(key, snapshot.start()?, snapshot.end()?));
    }
    Ok(names)
}

fn range_names(
    call: &Call<'_>,
    key: &PartitionKey,
    range: RecordRange,
) -> Result<Vec<(OsString, Node)>, FsError> {
    let RecordRange { start, end, .. } = range;
    if end.0.saturating_sub(start.0) > MAX_NAMES {
        return Ok(parts_of_range(key, start, end));
    }
    let snapshot = &*call.snapshot(key)?;
    let generation = snapshot.generation()?;
    snapshot.check_for_damage(start, end)?;
    snapshot.obey(snapshot.holes_in(&(start..end))?)?;
    let mut names = Vec::new();
    for segment in snapshot.segments_in(start..end)? {
        let map = snapshot.segment_map_near(&segment?, None, start)?;
        map.measure_until(snapshot, None, Goal::Offset(end))?;
        for block in map.blocks().iter().filter(|block| block.last() >= start && block.base() < end) {
            map.for_each_record(snapshot, block, |record, _| {
                if record.offset >= start && record.offset < end {
                    let item = Item::Record(record.offset, grammar::RecordForm::Value, generation);
                    names.push((grammar::padded(record.offset).into(), Node::Of(key.clone(), item)));
                }
                record.offset < end
            })?;
        }
    }
    gaps::check_listed(call, &Node::Of(key.clone(), Item::Range(range)))?;
    Ok(names)
}

fn by_segment_names(resolver: &Resolver<'_>, key: &PartitionKey) -> Result<Vec<(OsString, Node)>, FsError> {
    let partition = resolver.call.partition(key)?;
    let log_start = partition.start()?;
    let (directory, of_topic) = (Node::Of(key.clone(), Item::BySegment), resolver.call.of_topic(&key.topic));
    let mut names = Vec::new();
    for segment in partition.segments()?.iter().filter(|segment| segment.next_segment_offset() > log_start) {
        for format in &of_topic.formats_listed {
            let name = grammar::listed_name(&grammar::padded(segment.base), *format, resolver.call.formats());
            let child = resolver.child(&directory, name.as_ref())?;
            names.push((name.into(), child));
        }
    }
    Ok(names)
}

fn segment_names(resolver: &Resolver<'_>, key: &PartitionKey) -> Result<Vec<(OsString, Node)>, FsError> {
    let node = Node::Of(key.clone(), Item::Segments);
    let files = source_files::names(resolver.call, key)?.into_iter();
    Ok(files.filter_map(|name| Some((name.clone(), resolver.child(&node, &name).ok()?))).collect())
}

/// Returns the directories of shorter ranges that make up a long range.
fn parts_of_range(key: &PartitionKey, start: Offset, end: Offset) -> Vec<(OsString, Node)> {
    let range = |(start, end)| RecordRange { start, end, is_open: false };
    let node = |part| Node::Of(key.clone(), Item::Range(range(part)));
    parts(start, end).map(|part| (name_of_part(part).into(), node(part))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::view::scope::Isolation;

    fn parts(start: i64, end: i64) -> Vec<String> {
        let key = PartitionKey {
            topic: "t".into(),
            label: "0".into(),
            has_committed_suffix: false,
            isolation: Isolation::default(),
            is_decoded: false,
            is_salvaged: false,
        };
        let parts = parts_of_range(&key, Offset(start), Offset(end));
        parts.into_iter().map(|(name, _)| name.into_string().unwrap()).collect()
    }

    #[test]
    fn a_long_range_is_listed_as_aligned_parts_that_cover_it() {
        let names = parts(5, 25_000);
        assert_eq!(
            names,
            [
                "00000000000000000005..00000000000000010000",
                "00000000000000010000..00000000000000020000",
                "00000000000000020000..00000000000000025000",
            ]
        );
        assert!(parts(0, i64::MAX).len() <= 10_001);
        assert!(parts(7, 7).is_empty());
    }
}
