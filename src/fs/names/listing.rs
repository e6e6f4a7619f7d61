//! Lists directories. Names of single records are listed only in directories that a user asks for.

use std::ffi::OsString;
use std::sync::Arc;

use crate::fs::content::overview::OverviewForm;
use crate::fs::content::readmes;
use crate::fs::error::FsError;
use crate::fs::mounted::Fs;
use crate::fs::names::grammar;
use crate::fs::names::lookup::belongs;
use crate::fs::names::node::{
    AllItem, ControlFile, Item, Node, PartitionKey, ROOT_INO, RecordRange, Records, RecordsKind,
};
use crate::fs::open_files::handles::{Content, Entry};
use crate::fs::options::Listing;
use crate::fs::request::Request;
use crate::log::LogError;
use crate::log::files;
use crate::log::source::on_demand::Visit;
use crate::units::Offset;
use crate::view::format::Format;
use crate::view::segment_map::Goal;

/// The largest number of records that the directory of a range lists. A longer range lists shorter ranges.
pub(in crate::fs) const MAX_NAMES: i64 = 10_000;

impl Request<'_> {
    /// Returns the entries of the directory with inode number `ino`. `.` and `..` come first.
    ///
    /// # Errors
    /// [`FsError::NotADirectory`], or if the source can't be read.
    pub fn list(&self, ino: u64, node: &Node) -> Result<Vec<Entry>, FsError> {
        match node {
            // In a mount, `find` and `du` open the current directory without reading it: see `Fs::note_root_read`.
            Node::Root if ino != 0 => {}
            Node::Root => self.note_visit(Visit::Root),
            Node::Topic(topic) => self.note_visit(Visit::Topic(topic, self.names.inodes.number(node))),
            _ => self.note_visit(Visit::Below(self.names.inodes.number(node))),
        }
        let dot = |name: &str, ino| Entry { ino, name: name.into(), is_dir: true };
        let mut entries = vec![dot(".", ino), dot("..", ROOT_INO)];
        for (name, child) in self.names(node)? {
            entries.push(Entry { ino: self.names.inodes.number(&child), is_dir: child.is_dir(), name });
        }
        Ok(entries)
    }

    /// Returns the names in a directory. Their nodes are only exact enough to tell files from directories.
    fn names(&self, node: &Node) -> Result<Vec<(OsString, Node)>, FsError> {
        match node {
            Node::Root => Ok(self.root_names()),
            Node::Control => Ok(ControlFile::ALL
                .into_iter()
                .filter(|file| file.is_listed())
                .map(|file| (file.name().into(), Node::ControlFile(file)))
                .collect()),
            Node::Coordinator(node) => self.coordinator_listing(node),
            Node::Topic(topic) => self.topic_names(topic),
            Node::Partition(key) => self.partition_names(key),
            Node::Of(key, Item::ByOffset) => self.by_offset_names(key),
            Node::Of(key, Item::Range(range)) => self.range_names(key, range.start, range.end),
            Node::Of(key, Item::ByKey) => self.by_key_names(key),
            Node::Of(key, Item::ByTime) => self.by_time_names(key),
            Node::Of(key, Item::Times(times)) => self.times_names(key, times),
            Node::Of(key, Item::Offsets) => self.offsets_names(key),
            Node::Of(key, Item::BySegment) => self.by_segment_names(key),
            Node::Of(key, Item::Segments) => self.segment_names(key),
            Node::Of(key, Item::DumpDir) => self.dump_names(key),
            Node::All(key) => self.all_names(key),
            Node::OfAll(key, AllItem::ByTime) => self.all_by_time_names(key),
            Node::OfAll(key, AllItem::ByKey) => self.all_by_key_names(key),
            Node::OfAll(key, AllItem::Times { period, unit, utc_offset }) => {
                self.all_times_names(key, (*period, *unit, *utc_offset))
            }
            _ => Err(FsError::NotADirectory),
        }
    }

    fn root_names(&self) -> Vec<(OsString, Node)> {
        let tree = self.tree();
        let mut names = Vec::with_capacity(tree.topics.len() + 8);
        let own = [
            (".ignore", Node::Ignore),
            (".topicfs", Node::Control),
            ("README.txt", Node::Readme),
            ("topics.jsonl", Node::Topics(OverviewForm::Json)),
            ("topics.tsv", Node::Topics(OverviewForm::Text)),
        ];
        for (name, node) in own.into_iter().chain(self.coordinator_names(&tree)) {
            if !tree.topics.contains_key(name) {
                names.push((name.into(), node));
            }
        }
        names.extend(tree.topics.keys().map(|topic| (topic.into(), Node::Topic(topic.as_str().into()))));
        names
    }

    /// Returns the content of `.ignore`. Of the listed formats, only one is left to search: text, if it is listed.
    pub(in crate::fs) fn ignore_file(&self) -> Vec<u8> {
        let (options, formats) = (self.options.of_topic(""), self.formats());
        let listed = || options.formats_listed.iter().filter_map(|name| formats.of_extension(name));
        let searched = listed().filter(|format| !format.is_of_batches()).min().unwrap_or(Format::Text);
        let others = listed().filter(|format| *format != searched).map(|format| formats.extension(format));
        readmes::ignore(&grammar::listed_name("log", searched, formats), others).into_bytes()
    }

    fn topic_names(&self, topic: &Arc<str>) -> Result<Vec<(OsString, Node)>, FsError> {
        let tree = self.tree();
        let partitions = tree.topics.get(&**topic).ok_or(FsError::NotFound)?;
        let isolation = self.isolation_of(topic);
        let partition = |label: &str| {
            let key = PartitionKey { topic: topic.clone(), label: label.into(), isolation };
            (OsString::from(label), Node::Partition(key))
        };
        let mut names: Vec<_> = partitions.iter().map(|one| partition(&one.label)).collect();
        // `all` isn't listed, since `orders/*/log` and `grep -r` would find each record twice.
        for (name, form) in [("info", OverviewForm::Text), ("info.json", OverviewForm::Json)] {
            names.push((name.into(), Node::TopicInfo(topic.clone(), form)));
        }
        names.extend(self.groups_of_topic(topic).map(|node| ("groups.tsv".into(), node)));
        Ok(names)
    }

    fn partition_names(&self, key: &PartitionKey) -> Result<Vec<(OsString, Node)>, FsError> {
        let of = |item| Node::Of(key.clone(), item);
        let mut names: Vec<(OsString, Node)> = vec![
            ("by-offset".into(), of(Item::ByOffset)),
            ("by-key".into(), of(Item::ByKey)),
            ("by-time".into(), of(Item::ByTime)),
            ("offsets".into(), of(Item::Offsets)),
        ];
        if self.has_segments(key)? {
            names.push(("by-segment".into(), of(Item::BySegment)));
        }
        if self.has_files(key)? {
            names.push(("segments".into(), of(Item::Segments)));
            names.push(("dump".into(), of(Item::DumpDir)));
        }
        names.push(("info".into(), of(Item::Info { json: false })));
        names.push(("info.json".into(), of(Item::Info { json: true })));
        names.push(("problems".into(), of(Item::Problems)));
        let is_local = match self.partition(key)?.segments() {
            // The names of an unreadable partition exist too.
            Err(LogError::Io { .. }) => false,
            segments => segments?.last().is_none_or(|active| active.is_local()),
        };
        let of_topic = self.of_topic(&key.topic);
        for (stem, kind) in [("log", RecordsKind::Log), ("tail", RecordsKind::Tail)] {
            for format in &of_topic.formats_listed {
                let name = grammar::listed_name(stem, *format, self.formats());
                // Segments aren't unpacked just to find out where `tail` begins. A file that can't be read still has a
                // name.
                let found = match kind {
                    RecordsKind::Tail if !is_local => None,
                    _ => self.child(&Node::Partition(key.clone()), name.as_ref()).ok(),
                };
                let (start, end, generation) = (Offset(0), None, 0);
                let unknown = Records { kind, format: *format, start, end, generation };
                names.push((name.into(), found.unwrap_or_else(|| of(Item::Records(unknown)))));
            }
        }
        names.extend(self.append_names(key));
        Ok(names)
    }

    fn by_offset_names(&self, key: &PartitionKey) -> Result<Vec<(OsString, Node)>, FsError> {
        let mut names = vec![("README.txt".into(), Node::Of(key.clone(), Item::ByOffsetReadme))];
        if self.of_topic(&key.topic).options.listing == Listing::Full {
            let snapshot = self.snapshot(key)?;
            names.extend(parts_of_range(key, snapshot.start()?, snapshot.end()?));
        }
        Ok(names)
    }

    fn range_names(
        &self,
        key: &PartitionKey,
        start: Offset,
        end: Offset,
    ) -> Result<Vec<(OsString, Node)>, FsError> {
        if end.0.saturating_sub(start.0) > MAX_NAMES {
            return Ok(parts_of_range(key, start, end));
        }
        let snapshot = &*self.snapshot(key)?;
        let generation = snapshot.generation()?;
        snapshot.fail_at_damage(start, end)?;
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
        Ok(names)
    }

    fn by_segment_names(&self, key: &PartitionKey) -> Result<Vec<(OsString, Node)>, FsError> {
        let partition = self.partition(key)?;
        let log_start = partition.start()?;
        let (directory, of_topic) = (Node::Of(key.clone(), Item::BySegment), self.of_topic(&key.topic));
        let mut names = Vec::new();
        for segment in
            partition.segments()?.iter().filter(|segment| segment.next_segment_offset() > log_start)
        {
            for format in &of_topic.formats_listed {
                let name = grammar::listed_name(&grammar::padded(segment.base), *format, self.formats());
                let child = self.child(&directory, name.as_ref())?;
                names.push((name.into(), child));
            }
        }
        Ok(names)
    }

    fn segment_names(&self, key: &PartitionKey) -> Result<Vec<(OsString, Node)>, FsError> {
        let node = Node::Of(key.clone(), Item::Segments);
        let files = self.files_of(key)?.into_iter();
        Ok(files.filter_map(|name| Some((name.clone(), self.child(&node, &name).ok()?))).collect())
    }

    /// Whether the partition has segments of its own. Those that a source makes as it reads are not shown.
    pub(in crate::fs) fn has_segments(&self, key: &PartitionKey) -> Result<bool, FsError> {
        Ok(!self.view(key)?.partition.is_live())
    }

    /// Returns false for a partition that is read from remote storage.
    pub(super) fn has_files(&self, key: &PartitionKey) -> Result<bool, FsError> {
        Ok(self.view(key)?.partition.origin.local().is_some())
    }

    /// Returns the sorted names of a partition's files.
    pub(in crate::fs) fn files_of(&self, key: &PartitionKey) -> Result<Vec<OsString>, FsError> {
        let view = self.view(key)?;
        let directory = view.partition.origin.directory_of_files().ok_or(FsError::NotFound)?;
        let entries = files::read_dir(directory)
            .and_then(Iterator::collect::<std::io::Result<Vec<_>>>)
            .map_err(|source| FsError::Source { path: directory.display().to_string(), source })?;
        let names = entries.iter().map(files::Entry::file_name);
        let mut names: Vec<_> = names.filter(|name| belongs(&view.partition.origin, name)).collect();
        names.sort_unstable();
        Ok(names)
    }
}

impl Fs {
    /// Calls `add` with the entries of an open directory after `cookie`, and with the cookie of each, until it returns
    /// true. The entries are those at the time of opening.
    ///
    /// # Errors
    /// [`FsError::NotADirectory`], or if the source can't be read.
    pub fn read_directory(
        &self,
        handle: u64,
        cookie: u64,
        mut add: impl FnMut(u64, &Entry) -> bool,
    ) -> Result<(), FsError> {
        match &self.open_files.handles.get(handle)?.content {
            Content::Directory(entries) => {
                let skip = usize::try_from(cookie).unwrap_or(usize::MAX);
                let mut entries = entries.iter().enumerate().skip(skip);
                entries.any(|(index, entry)| add(index as u64 + 1, entry));
                Ok(())
            }
            Content::Keys(listing) => listing.read(&self.names.inodes, cookie, &mut add),
            _ => Err(FsError::NotADirectory),
        }
    }
}

/// Returns the directories of shorter ranges that make up a long range.
fn parts_of_range(key: &PartitionKey, start: Offset, end: Offset) -> Vec<(OsString, Node)> {
    let range = |(start, end)| RecordRange { start, end, is_open: false };
    let node = |part| Node::Of(key.clone(), Item::Range(range(part)));
    parts(start, end).map(|part| (name_of_part(part).into(), node(part))).collect()
}

pub(in crate::fs) fn name_of_part((first, last): (Offset, Offset)) -> String {
    format!("{}..{}", grammar::padded(first), grammar::padded(last))
}

/// Divides a long range into at most 10,000 parts with round offsets.
pub(in crate::fs) fn parts(start: Offset, end: Offset) -> impl Iterator<Item = (Offset, Offset)> {
    let length = end.0.saturating_sub(start.0);
    let mut width = MAX_NAMES;
    while length / width >= MAX_NAMES {
        width = width.saturating_mul(10);
    }
    let mut from = start.0;
    std::iter::from_fn(move || {
        let first = Some(from).filter(|first| *first < end.0)?;
        from = (first / width).saturating_add(1).saturating_mul(width).min(end.0);
        Some((Offset(first), Offset(from)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::view::snapshot::Isolation;

    fn parts(start: i64, end: i64) -> Vec<String> {
        let key = PartitionKey { topic: "t".into(), label: "0".into(), isolation: Isolation::default() };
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
