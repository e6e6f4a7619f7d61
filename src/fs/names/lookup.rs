//! Turns a directory and a name into a node.

use std::ffi::OsStr;
use std::fs::Metadata;
use std::io::ErrorKind;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use std::sync::Arc;

use crate::fs::appending::append_format;
use crate::fs::content::overview::OverviewForm;
use crate::fs::error::{BY_OFFSET, FsError};
use crate::fs::names::grammar::{self, ByOffset, HeadOrTail, OffsetExpr, RangeEnd, RecordForm};
use crate::fs::names::node::{
    AllItem, AllKey, ControlFile, Follow, FollowStart, Item, Node, PartitionKey, RecordRange, Records,
    RecordsKind,
};
use crate::fs::request::Request;
use crate::log::files::FileId;
use crate::log::source::Origin;
use crate::units::Offset;
use crate::view::format::Format;
use crate::view::snapshot::{Isolation, Snapshot};

/// The suffix that shows a partition as a `read_committed` consumer sees it.
pub(in crate::fs) const COMMITTED: &str = "@committed";

impl Request<'_> {
    /// Returns the node for `name` in the directory `parent`.
    ///
    /// # Errors
    /// [`FsError::NotFound`], or if the source can't be read.
    pub fn child(&self, parent: &Node, name: &OsStr) -> Result<Node, FsError> {
        if let Some(unreadable) = parent.unreadable() {
            return Err(self.error_of(unreadable));
        }
        let text = name.to_str().ok_or(FsError::NotFound);
        match parent {
            Node::Root => self.root_child(text?),
            Node::Control => {
                let text = text?;
                // These files are here, too, since a topic in the root can have the same name.
                match text {
                    "README.txt" => return Ok(Node::Readme),
                    "topics.tsv" => return Ok(Node::Topics(OverviewForm::Text)),
                    "topics.jsonl" => return Ok(Node::Topics(OverviewForm::Json)),
                    _ => {}
                }
                let file = ControlFile::ALL.into_iter().find(|file| file.name() == text);
                let node = file.map(Node::ControlFile).or_else(|| self.coordinator_root_child(text));
                node.ok_or(FsError::NotFound)
            }
            Node::Coordinator(node) => self.coordinator_child(node, name.as_bytes()),
            Node::Topic(topic) => self.topic_child(topic, text?),
            Node::Partition(key) => self.partition_child(key, text?),
            Node::Of(key, Item::ByOffset) => self.by_offset_child(key, text?, None),
            Node::Of(key, Item::Range(range)) => self.by_offset_child(key, text?, Some(*range)),
            Node::Of(key, Item::ByKey) => self.by_key_child(key, name),
            Node::Of(key, Item::ByTime) => self.by_time_child(key, text?),
            Node::Of(key, Item::Times(times)) => self.times_child(key, times, text?),
            Node::Of(key, Item::Offsets) => self.offsets_child(key, text?),
            Node::Of(key, Item::BySegment) => self.by_segment_child(key, text?),
            Node::Of(key, Item::Segments) => self.segments_child(key, name),
            Node::Of(key, Item::DumpDir) => self.dump_child(key, text?),
            Node::All(key) => self.all_child(key, text?),
            Node::OfAll(key, AllItem::ByTime) => self.all_by_time_child(key, text?),
            Node::OfAll(key, AllItem::ByKey) => self.all_by_key_child(key, name),
            Node::OfAll(key, AllItem::Times { period, unit, utc_offset }) => {
                self.all_times_child(key, (*period, *unit, *utc_offset), text?)
            }
            _ => Err(FsError::NotADirectory),
        }
    }

    fn root_child(&self, name: &str) -> Result<Node, FsError> {
        // If a topic has the name of a file in the root, the topic is shown.
        if self.tree().topics.contains_key(name) {
            return Ok(Node::Topic(Arc::from(name)));
        }
        match name {
            "README.txt" => Ok(Node::Readme),
            ".ignore" => Ok(Node::Ignore),
            // `@` is not allowed in the name of a topic, so this name always works.
            ".topicfs" | "@topicfs" => Ok(Node::Control),
            "topics.tsv" => Ok(Node::Topics(OverviewForm::Text)),
            "topics.jsonl" => Ok(Node::Topics(OverviewForm::Json)),
            // In the root of such a mount, `mkdir groups` can create a topic.
            "groups" if self.is_writable() => Err(FsError::NotFound),
            _ => self.coordinator_root_child(name).ok_or(FsError::NotFound),
        }
    }

    fn topic_child(&self, topic: &Arc<str>, name: &str) -> Result<Node, FsError> {
        match name {
            "info" => return Ok(Node::TopicInfo(topic.clone(), OverviewForm::Text)),
            "info.json" => return Ok(Node::TopicInfo(topic.clone(), OverviewForm::Json)),
            "groups.tsv" => return self.groups_of_topic(topic).ok_or(FsError::NotFound),
            _ => {}
        }
        let (label, isolation) = match name.strip_suffix(COMMITTED) {
            Some(label) => (label, Isolation::ReadCommitted),
            None => (name, self.isolation_of(topic)),
        };
        if label == "all" && !self.partitions_of(topic).is_empty() {
            return Ok(Node::All(AllKey { topic: topic.clone(), isolation }));
        }
        let tree = self.tree();
        let partition = tree.partition(topic, label).ok_or(FsError::NotFound)?;
        let label = Arc::from(partition.label.as_str());
        Ok(Node::Partition(PartitionKey { topic: topic.clone(), label, isolation }))
    }

    fn partition_child(&self, key: &PartitionKey, name: &str) -> Result<Node, FsError> {
        let item = match name {
            "by-offset" => Item::ByOffset,
            "by-key" => Item::ByKey,
            "by-time" => Item::ByTime,
            "offsets" => Item::Offsets,
            "by-segment" if self.has_segments(key)? => Item::BySegment,
            "segments" if self.has_files(key)? => Item::Segments,
            "dump" if self.has_files(key)? => Item::DumpDir,
            "info" => Item::Info { json: false },
            "info.json" => Item::Info { json: true },
            "problems" => Item::Problems,
            "suspect.jsonl" => Item::Suspects,
            _ => match (self.follow_format(name), append_format(name)) {
                (Some(format), _) => Item::Follow(Follow { format, since: FollowStart::Now }),
                (None, Some(format)) if self.is_writable() => Item::Append(format),
                (None, _) => match HeadOrTail::parse(name, self.formats()) {
                    Some(edge) => head_or_tail(&*self.snapshot(key)?, edge)?,
                    None => Item::Records(self.growing_file(key, name)?),
                },
            },
        };
        Ok(Node::Of(key.clone(), item))
    }

    /// Parses `log` or `tail` in any format.
    pub(super) fn growing_name(&self, name: &str) -> Option<(RecordsKind, Format)> {
        let stems = [("log", RecordsKind::Log), ("tail", RecordsKind::Tail)];
        stems.iter().find_map(|(stem, kind)| Some((*kind, grammar::format_of(name, stem, self.formats())?)))
    }

    /// Returns `log` or `tail` in any format.
    fn growing_file(&self, key: &PartitionKey, name: &str) -> Result<Records, FsError> {
        let (kind, format) = self.growing_name(name).ok_or(FsError::NotFound)?;
        let partition = self.partition(key)?;
        let start = match kind {
            RecordsKind::Tail => self.tail(key, format)?.starts.first().copied().unwrap_or(Offset(0)),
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
            && let Some(format) = self.follow_format(name)
        {
            return Ok(Node::Of(
                key.clone(),
                Item::Follow(Follow { format, since: FollowStart::Offset(start) }),
            ));
        }
        let parsed = ByOffset::parse(name, self.formats());
        let item = match parsed.ok_or_else(|| FsError::bad_name(name, BY_OFFSET))? {
            ByOffset::Record(place, form) => self.record(key, place, form)?,
            ByOffset::Range { from, to, format } => range(&*self.snapshot(key)?, from, to, format)?,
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

    fn record(&self, key: &PartitionKey, place: OffsetExpr, form: RecordForm) -> Result<Item, FsError> {
        let offset = match place {
            OffsetExpr::At(offset) => offset,
            place => offset_of(&*self.snapshot(key)?, place)?.ok_or(FsError::NotFound)?,
        };
        let item = Item::Record(offset, form, self.partition(key)?.generation()?);
        self.record_content(&Node::Of(key.clone(), item.clone()))?;
        Ok(item)
    }

    fn by_segment_child(&self, key: &PartitionKey, name: &str) -> Result<Node, FsError> {
        let digits = name.split('.').next().unwrap_or_default();
        let format = grammar::format_of(name, digits, self.formats()).ok_or(FsError::NotFound)?;
        let partition = self.partition(key)?;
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

    fn segments_child(&self, key: &PartitionKey, name: &OsStr) -> Result<Node, FsError> {
        let (_, meta) = self.source_file(key, name)?;
        Ok(Node::Of(key.clone(), Item::SourceFile(name.to_owned(), FileId::of(&meta))))
    }

    /// Returns the path and the metadata of a regular file in a partition.
    pub(in crate::fs) fn source_file(
        &self,
        key: &PartitionKey,
        name: &OsStr,
    ) -> Result<(PathBuf, Metadata), FsError> {
        if name.as_bytes().contains(&b'/') {
            return Err(FsError::NotFound);
        }
        let view = self.view(key)?;
        let path = self.source_path(key, name)?;
        if !belongs(&view.partition.origin, name) {
            return Err(FsError::NotFound);
        }
        let meta = std::fs::symlink_metadata(&path).map_err(|source| match source.kind() {
            ErrorKind::NotFound | ErrorKind::InvalidFilename | ErrorKind::InvalidInput => FsError::NotFound,
            _ => FsError::Source { path: path.display().to_string(), source },
        })?;
        if meta.is_file() { Ok((path, meta)) } else { Err(FsError::NotFound) }
    }
}

/// Whether a file belongs to the source. All files of a partition's directory do. If SOURCE is a single segment, only
/// files with the same name before the first dot do.
pub(crate) fn belongs(origin: &Origin, name: &OsStr) -> bool {
    let Origin::File(file) = origin else { return true };
    let stem = |name: &OsStr| name.as_bytes().split(|byte| *byte == b'.').next().map(<[u8]>::to_vec);
    file.file_name().is_some_and(|own| stem(own) == stem(name))
}

/// Returns the absolute offset; `None` if there are fewer records before or after it.
pub(in crate::fs) fn offset_of(snapshot: &Snapshot, place: OffsetExpr) -> Result<Option<Offset>, FsError> {
    Ok(match place {
        OffsetExpr::At(offset) => Some(offset),
        OffsetExpr::FromEnd(count) => snapshot.nth_from_end(count)?,
        OffsetExpr::Before(offset, count) => snapshot.nth_before(offset, count)?,
        OffsetExpr::After(offset, count) => snapshot.nth_at(offset.next(), count.saturating_sub(1))?,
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
    let (log_start, log_end) = (snapshot.start()?, snapshot.end()?);
    let resolve = |place: OffsetExpr| -> Result<Offset, FsError> {
        let beyond = if matches!(place, OffsetExpr::After(..)) { log_end } else { log_start };
        Ok(offset_of(snapshot, place)?.unwrap_or(beyond).max(log_start))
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
