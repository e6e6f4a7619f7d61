//! Turns a directory and a name into a node.

use std::borrow::Cow;
use std::convert::Infallible;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::sync::Arc;

use crate::fs::attributes::rights::{Origin, Rights, disclosure};
use crate::fs::call::Call;
use crate::fs::content::brokers;
use crate::fs::content::content_cache::ContentCache;
use crate::fs::coordinators::{self, answers};
use crate::fs::error::{BY_OFFSET, FsError};
use crate::fs::names::stored;
use crate::opened::groups::GROUP_PREFIX;
use crate::view::scope::Isolation;

use crate::catalog::coordinators::OFFSETS_TOPIC;
use crate::fs::names::grammar::{
    self, ByOffset, HeadOrTail, OffsetExpr, README, RangeEnd, RecordForm, ViewName, append_format, find_name,
};
use crate::fs::names::node::{
    AllItem, AllKey, ControlFile, CoordinatorNode, Follow, FollowStart, Item, Node, OverviewForm,
    PartitionKey, RecordRange, Records, RecordsKind, Times,
};
use crate::fs::names::offsets::{self, offset_of};
use crate::fs::names::{Names, all, by_key, by_time, dumps, source_files, table, tails};
use crate::fs::open_files::handles::Handles;
use crate::fs::schemas::{self, SCHEMAS};
use crate::opened::time_names::{ByTime, Unit};
use crate::units::{Offset, Period};
use crate::view::formats::format::Format;
use crate::view::records::snapshot::Snapshot;

/// Our own names in the root, in the order of its listing.
pub(super) const IN_ROOT: [(&str, Node); 5] = [
    (".ignore", Node::Ignore),
    (".topicfs", Node::Control),
    (README, Node::Readme),
    ("topics.jsonl", Node::Topics(OverviewForm::Json)),
    ("topics.tsv", Node::Topics(OverviewForm::Text)),
];
/// The overviews in the directory of a topic.
pub(super) const IN_TOPIC: [(&str, OverviewForm); 2] =
    [("info", OverviewForm::Text), ("info.json", OverviewForm::Json)];
/// The file with the groups that read a topic.
pub(super) const TOPIC_GROUPS: &str = "groups.tsv";
/// The fixed names in the directory of a partition, in the order of its listing.
pub(super) const IN_PARTITION: [(&str, Item); 11] = [
    ("by-offset", Item::ByOffset),
    ("by-key", Item::ByKey),
    ("by-time", Item::ByTime),
    ("offsets", Item::Offsets),
    ("by-segment", Item::BySegment),
    ("segments", Item::Segments),
    ("dump", Item::DumpDir),
    ("info", Item::Info { json: false }),
    ("info.json", Item::Info { json: true }),
    ("problems", Item::Problems),
    ("suspect.jsonl", Item::Suspects),
];

/// Finds the nodes of names, for one call.
pub(crate) struct Resolver<'a> {
    pub(crate) call: &'a Call<'a>,
    pub(crate) names: &'a Names,
    /// A look-up of a record keeps its content here.
    pub(crate) contents: &'a ContentCache,
    /// An open tail decides where the tail of the same name begins.
    pub(crate) handles: &'a Handles,
    /// The name of a group stands for an offset only if the readers of the partition may know that.
    pub(crate) rights: &'a Rights,
}

impl Resolver<'_> {
    /// Returns the node for `name` in the directory `parent`.
    ///
    /// # Errors
    /// [`FsError::NotFound`], or if the source can't be read.
    pub(super) fn child(&self, parent: &Node, name: &OsStr) -> Result<Node, FsError> {
        let as_stored = stored::parent_for(self.call, parent, name);
        tails::unexpired(self.handles, self.named(as_stored.as_ref().unwrap_or(parent), name)?)
    }

    fn named(&self, parent: &Node, name: &OsStr) -> Result<Node, FsError> {
        let text = name.to_str().ok_or(FsError::NotFound);
        match parent {
            Node::Root => root_child(self.call, text?),
            Node::Control => {
                let text = text?;
                // These files are here, too, since a topic in the root can have the same name.
                let of_root =
                    find_name(IN_ROOT, text).filter(|node| matches!(node, Node::Readme | Node::Topics(_)));
                let file = ControlFile::ALL.into_iter().find(|file| file.name() == text);
                let node = of_root
                    .or(file.map(Node::ControlFile))
                    .or_else(|| find_name(brokers::names(self.call), text))
                    .or_else(|| coordinators::root_child(self.call, text));
                node.ok_or(FsError::NotFound)
            }
            Node::Coordinator(node) => coordinators::child(self.call, node, name.as_bytes()),
            Node::Topic(topic) => {
                let text = text?;
                match all::shortcut(self.call, parent, text) {
                    Some(key) => all::child(self.call, &self.names.tails, &key, text),
                    None => topic_child(self.call, topic, text),
                }
            }
            Node::Schemas(topic) => schemas::child(self.call, topic, text?),
            Node::Partition(key) => self.partition_child(key, text?),
            Node::Of(key, Item::ByOffset) => self.by_offset_child(key, text?, None),
            Node::Of(key, Item::Range(range)) => self.by_offset_child(key, text?, Some(*range)),
            Node::Of(key, Item::ByKey) => by_key::child(self.call, self.contents, key, name),
            Node::Of(key, Item::ByTime) => by_time::child(self.call, key, text?),
            Node::Of(key, Item::Times(times)) => by_time::period_child(self.call, key, times, text?),
            Node::Of(key, Item::Offsets) => {
                offsets::child(self.call, key, text?, |name| self.with_committed_offsets(key, name))
            }
            Node::Of(key, Item::BySegment) => by_segment_child(self.call, key, text?),
            Node::Of(key, Item::Segments) => segments_child(self.call, key, name),
            Node::Of(key, Item::DumpDir) => dumps::child(self.call, key, text?),
            Node::All(key) => all::child(self.call, &self.names.tails, key, text?),
            Node::OfAll(key, AllItem::ByTime) => all::by_time_child(self.call, key, text?),
            Node::OfAll(key, AllItem::ByKey) => all::by_key_child(self.call, self.contents, key, name),
            Node::OfAll(key, AllItem::Times { period, unit, utc_offset }) => {
                all::period_child(self.call, key, (*period, *unit, *utc_offset), text?)
            }
            _ => Err(FsError::NotADirectory),
        }
    }

    fn partition_child(&self, key: &PartitionKey, name: &str) -> Result<Node, FsError> {
        if let Some(format) = table::format_of(self.call, name) {
            return table::of_partition(self.call, key, Period::ALL, format);
        }
        let item = match find_name(IN_PARTITION, name) {
            Some(item) if has_item(self.call, key, &item)? => item,
            _ => match (self.call.follow_format(name), append_format(name)) {
                (Some(format), _) => Item::Follow(Follow { format, since: FollowStart::Now }),
                (None, Some(format)) if self.call.is_writable => Item::Append(format),
                (None, _) => match HeadOrTail::parse(name, self.call.formats()) {
                    Some(edge) => head_or_tail(&*self.call.snapshot(key)?, edge)?,
                    None => Item::Records(self.growing_file(key, name)?),
                },
            },
        };
        Ok(Node::Of(key.clone(), item))
    }

    /// Returns `log` or `tail` in any format.
    fn growing_file(&self, key: &PartitionKey, name: &str) -> Result<Records, FsError> {
        let (kind, format) =
            self.call.growing_format(name, [RecordsKind::Log, RecordsKind::Tail]).ok_or(FsError::NotFound)?;
        let partition = self.call.partition(key)?;
        let start = match kind {
            RecordsKind::Tail => self.names.tails.start_of(self.call, self.handles, key, format)?,
            _ => partition.start()?,
        };
        let generation = partition.generation()?;
        Ok(Records { kind, format, start, end: None, generation })
    }

    /// Returns the node for a name in `by-offset`, or in the directory of a range.
    fn by_offset_child(
        &self,
        key: &PartitionKey,
        name: &str,
        within: Option<RecordRange>,
    ) -> Result<Node, FsError> {
        if name == "README.txt" && within.is_none() {
            return Ok(Node::Of(key.clone(), Item::ByOffsetReadme));
        }
        if let Some(RecordRange { start, is_open: true, .. }) = within
            && let Some(format) = self.call.follow_format(name)
        {
            return Ok(Node::Of(
                key.clone(),
                Item::Follow(Follow { format, since: FollowStart::Offset(start) }),
            ));
        }
        let parsed = ByOffset::parse(&self.with_committed_offsets(key, name)?, self.call.formats());
        // Offset 0 is the usual way to say `earliest`, unless a group has committed it.
        if let Some(ByOffset::Range { from: Some(OffsetExpr::At(from)), .. }) = parsed
            && (from > Offset(0) || name.starts_with(GROUP_PREFIX))
        {
            let log = self.call.partition(key)?;
            log.obey(Vec::from_iter(log.deleted_start(from)?))?;
        }
        let item = match parsed.ok_or_else(|| FsError::bad_name(name, BY_OFFSET))? {
            ByOffset::Record(place, form) => self.record(key, place, form)?,
            ByOffset::Range { from, to, format } => range(&*self.call.snapshot(key)?, from, to, format)?,
        };
        let (first, last) = match &item {
            Item::Record(offset, ..) => (*offset, offset.next()),
            Item::Range(range) => (range.start, range.end),
            Item::Records(Records { start, end: Some(end), .. }) => (*start, *end),
            _ => return Err(FsError::NotFound),
        };
        if within.is_some_and(|range| first < range.start || last > range.end) {
            return Err(FsError::NotFound);
        }
        Ok(Node::Of(key.clone(), item))
    }

    /// Replaces each `group-NAME` by the offset that the group has committed for the partition.
    fn with_committed_offsets<'a>(&self, key: &PartitionKey, name: &'a str) -> Result<Cow<'a, str>, FsError> {
        grammar::with_groups_replaced(name, |group| {
            let own = Origin::Partition(key.topic.clone(), key.label.clone());
            if !disclosure::may_tell(self.call, self.rights, &own, &Origin::Topic(OFFSETS_TOPIC.into())) {
                return Err(FsError::refused(
                    "not all readers of this partition may read __consumer_offsets",
                ));
            }
            answers::committed_offset(self.call, group, &self.call.view(key)?.partition.name)
        })
    }

    fn record(&self, key: &PartitionKey, place: OffsetExpr, form: RecordForm) -> Result<Item, FsError> {
        let offset = match place {
            OffsetExpr::At(offset) => offset,
            place => offset_of(&*self.call.snapshot(key)?, place)?.ok_or(FsError::NotFound)?,
        };
        let item = Item::Record(offset, form, self.call.partition(key)?.generation()?);
        self.contents.record_content(self.call, &Node::Of(key.clone(), item.clone()))?;
        Ok(item)
    }
}

fn root_child(call: &Call<'_>, name: &str) -> Result<Node, FsError> {
    // If a topic has the name of a file in the root, the topic is shown.
    if call.tree().topics.contains_key(name) {
        return Ok(Node::Topic(Arc::from(name)));
    }
    let view = ViewName::parse(name);
    if call.tree().topics.contains_key(view.label) {
        return topic_child(call, &view.label.into(), &ViewName { label: "all", ..view }.to_string());
    }
    match name {
        // `@` is not allowed in the name of a topic, so this name always works.
        "@topicfs" => Ok(Node::Control),
        // In the root of such a mount, `mkdir groups` can create a topic.
        "groups" if call.is_writable => Err(FsError::NotFound),
        _ => find_name(IN_ROOT.into_iter().chain(brokers::names(call)), name)
            .or_else(|| coordinators::root_child(call, name))
            .ok_or(FsError::NotFound),
    }
}

fn topic_child(call: &Call<'_>, topic: &Arc<str>, name: &str) -> Result<Node, FsError> {
    if let Some(form) = find_name(IN_TOPIC, name) {
        return Ok(Node::TopicInfo(topic.clone(), form));
    }
    if name == README {
        return Ok(Node::TopicReadme(topic.clone()));
    }
    if name == TOPIC_GROUPS {
        return coordinators::groups_of_topic(call, topic).ok_or(FsError::NotFound);
    }
    if let Some(format) = append_format(name).filter(|_| call.is_writable) {
        return Ok(Node::TopicAppend(topic.clone(), format));
    }
    if name == SCHEMAS {
        return Ok(Node::Schemas(topic.clone()));
    }
    let ViewName { label, isolation: named, is_decoded, is_salvaged } = ViewName::parse(name);
    let isolation = named.unwrap_or_else(|| call.isolation_of(topic));
    if label == "all" && !call.partitions_of(topic).is_empty() {
        return Ok(Node::All(AllKey { topic: topic.clone(), isolation, is_decoded, is_salvaged }));
    }
    let tree = call.tree();
    let partition = tree.partition(topic, label).ok_or(FsError::NotFound)?;
    let label = Arc::from(partition.label.as_str());
    let has_committed_suffix =
        named == Some(Isolation::ReadCommitted) && !call.of_topic(topic).is_isolation_chosen;
    Ok(Node::Partition(PartitionKey {
        topic: topic.clone(),
        label,
        has_committed_suffix,
        isolation,
        is_decoded,
        is_salvaged,
    }))
}

fn by_segment_child(call: &Call<'_>, key: &PartitionKey, name: &str) -> Result<Node, FsError> {
    let digits = name.split('.').next().unwrap_or_default();
    let format = grammar::format_of(name, digits, call.formats()).ok_or(FsError::NotFound)?;
    let partition = call.partition(key)?;
    let log_start = partition.start()?;
    let segments = partition.segments()?;
    let shown = |segment: &&Arc<crate::log::segment::Segment>| {
        grammar::padded(segment.base) == digits && segment.next_segment_offset() > log_start
    };
    let segment = segments.iter().find(shown).ok_or(FsError::NotFound)?;
    let end = (!segment.is_active()).then(|| segment.next_segment_offset());
    let start = segment.min_offset().max(log_start);
    let generation = partition.generation()?;
    let records = Records { kind: RecordsKind::Segment, format, start, end, generation };
    Ok(Node::Of(key.clone(), Item::Records(records)))
}

fn segments_child(call: &Call<'_>, key: &PartitionKey, name: &OsStr) -> Result<Node, FsError> {
    let (_, meta) = source_files::find(call, key, name)?;
    Ok(Node::Of(key.clone(), Item::SourceFile(name.to_owned(), meta.id)))
}

/// Whether a name in `parent` is a directory if it exists. `None` if `mkdir` may be about to create it, which needs
/// the real answer.
pub(crate) fn is_directory_name(call: &Call<'_>, parent: &Node, name: &str) -> Option<bool> {
    let is_range = || {
        let Ok(name) = grammar::with_groups_replaced(name, |_| Ok::<_, Infallible>(0));
        matches!(ByOffset::parse(&name, call.formats()), Some(ByOffset::Range { format: None, .. }))
    };
    let is_period = |named: Result<ByTime, _>| named.is_ok_and(|named| named.format.is_none());
    let topic = parent.topic().map_or("", |topic| topic);
    let is_listed = |topic: &str, label| call.source.data_directory_of(topic, label).is_some();
    Some(match parent {
        Node::Root if is_listed(ViewName::parse(name).label, None) || name == "@topicfs" => true,
        Node::Root if find_name(IN_ROOT, name).is_some() => find_name(IN_ROOT, name)?.is_dir(),
        Node::Root
            if find_name(coordinators::IN_ROOT, name).is_some()
                || find_name(brokers::names(call), name).is_some() =>
        {
            false
        }
        Node::Topic(_) if find_name(IN_TOPIC, name).is_some() || [README, TOPIC_GROUPS].contains(&name) => {
            false
        }
        Node::Topic(_) if all::shortcut(call, parent, name).is_some() => {
            find_name(IN_PARTITION, name).is_some()
        }
        Node::Topic(topic)
            if ["all", SCHEMAS].contains(&name)
                || ViewName::parse(name).label != name
                || is_listed(topic, Some(name)) =>
        {
            true
        }
        Node::Root | Node::Topic(_) => return (!call.is_writable).then_some(true),
        Node::Control => name == "groups",
        Node::Coordinator(node) => *node == CoordinatorNode::Groups,
        Node::Partition(_) | Node::All(_) => find_name(IN_PARTITION, name).is_some_and(|item| item.is_dir()),
        Node::Of(_, Item::ByOffset | Item::Range(_) | Item::Times(Times { unit: Unit::Records, .. })) => {
            is_range()
        }
        Node::Of(_, Item::ByTime) | Node::OfAll(_, AllItem::ByTime) => {
            is_period(by_time::period_named(call, topic, name))
        }
        Node::Of(_, Item::Times(Times { period, unit, utc_offset, .. }))
        | Node::OfAll(_, AllItem::Times { period, unit, utc_offset }) => {
            is_period(by_time::part_named(call, topic, (*period, *unit, *utc_offset), name))
        }
        _ => false,
    })
}

/// Returns the current first or last records as a range that never grows.
fn head_or_tail(snapshot: &Snapshot, edge: HeadOrTail) -> Result<Item, FsError> {
    let HeadOrTail { is_tail, count, format } = edge;
    let (from, to) = match is_tail {
        true => (Some(OffsetExpr::FromEnd(count)), RangeEnd::Open),
        false => (None, RangeEnd::Count(count)),
    };
    range(snapshot, from, to, Some(format))
}

fn range(
    snapshot: &Snapshot,
    from: Option<OffsetExpr>,
    to: RangeEnd,
    format: Option<Format>,
) -> Result<Item, FsError> {
    let log_start = snapshot.start()?;
    let log_end = match to {
        RangeEnd::Before(OffsetExpr::At(end))
            if from.is_none_or(|from| matches!(from, OffsetExpr::At(_))) =>
        {
            snapshot.end_up_to(end)?
        }
        _ => snapshot.end()?,
    };
    let resolve = |place: OffsetExpr| -> Result<Offset, FsError> {
        let beyond = if matches!(place, OffsetExpr::After(..)) { log_end } else { log_start };
        Ok(offsets::offset_in_log(snapshot, place, log_end)?.unwrap_or(beyond).max(log_start))
    };
    let start = from.map_or(Ok(log_start), &resolve)?;
    let end = match to {
        RangeEnd::Open => log_end,
        RangeEnd::Before(place) => resolve(place)?.min(log_end),
        RangeEnd::Count(count) => snapshot.nth_at(start, count)?.unwrap_or(log_end),
    };
    let end = end.max(start);
    Ok(match format {
        None => Item::Range(RecordRange { start, end, is_open: to == RangeEnd::Open }),
        Some(format) => {
            let generation = snapshot.generation()?;
            Item::Records(Records { kind: RecordsKind::Range, format, start, end: Some(end), generation })
        }
    })
}

/// Whether a partition has this entry of [`IN_PARTITION`].
pub(super) fn has_item(call: &Call<'_>, key: &PartitionKey, item: &Item) -> Result<bool, FsError> {
    Ok(match item {
        // Segments that a source makes as it reads are not shown.
        Item::BySegment => !call.view(key)?.partition.is_live(),
        Item::Segments | Item::DumpDir => call.view(key)?.partition.origin.local().is_some(),
        _ => true,
    })
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

    use super::*;
    use crate::fs::mounted::Fs;
    use crate::opened::options::Options;

    /// Compares the types of all listed names below `directory`, and of names that no listing has.
    fn compare(fs: &Fs, directory: &Node, depth: usize) -> usize {
        let unlisted = "all schemas orders@decoded table table.jsonl ..2026-11-23 0@committed 0@decoded 0@salvaged groups @topicfs log by-key by-time today follow tail-1 0 0.json 0..1 0..1.tsv group-warehouse group-warehouse.. 23 2026-11-28 2026.txt";
        let entries = match fs.list_sorted(directory) {
            // A period of a whole topic can't list its records.
            Err(FsError::Refused { .. }) if matches!(directory, Node::OfAll(..)) => Vec::new(),
            entries => entries.unwrap(),
        };
        let listed = entries.into_iter().take(16).map(|entry| entry.name);
        let is_full_size = crate::size::scaled(100_u64) == 100;
        let mut count = 0;
        for name in listed.chain(unlisted.split(' ').map(OsString::from)) {
            let Ok(node) = fs.child(directory, &name) else { continue };
            let is_dir = is_directory_name(&fs.call(), directory, &name.to_string_lossy());
            assert_eq!(is_dir, Some(node.is_dir()), "{name:?} in {directory:?}");
            // A sample has one plain topic and one compacted one.
            let is_sampled = node.topic().is_none_or(|topic| ["orders", "customers"].contains(&&**topic));
            let is_walked = is_sampled || is_full_size;
            count +=
                1 + if node.is_dir() && depth > 0 && is_walked { compare(fs, &node, depth - 1) } else { 0 };
        }
        count
    }

    #[test]
    fn the_type_of_every_name_is_known_without_the_source() {
        let (sample, scratch) =
            (include_bytes!("../../../examples/data.tar.zst"), tempfile::tempdir().unwrap());
        tar::Archive::new(zstd::Decoder::new(&sample[..]).unwrap()).unpack(scratch.path()).unwrap();
        let fs = Fs::open(scratch.path().join("data").to_str().unwrap(), Options::default(), String::new())
            .unwrap();
        assert!(compare(&fs, &Node::Root, 5) > 500);
    }
}
