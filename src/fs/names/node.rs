//! The files and directories of the mount.
//!
//! A node says all that is needed to make its content again, so nothing has to be kept for the millions of records that
//! programs may have read. Its inode number is a hash of it. So names that mean the same have the same number, at each
//! look-up and in each mount.

use std::ffi::OsString;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use crate::fs::names::grammar::RecordForm;
use crate::input::LineFormat;
use crate::opened::time_names::Unit;
use crate::storage::files::FileId;
use crate::units::{LeaderEpoch, Offset, Period, Timestamp};
use crate::view::dump::entry::Level;
use crate::view::find::shown_key::ShownKey;
use crate::view::formats::format::Format;
use crate::view::scope::Isolation;

pub use crate::fs::names::control_file::ControlFile;

/// Where a tail begins if that is found when it is opened: a look-up must not read records over the network.
pub(crate) const AT_OPENING: Offset = Offset(i64::MAX);
/// So many offsets up to [`AT_OPENING`] have its meaning. They tell a new tail from expired ones that programs still have open.
pub(crate) const OPENING_STARTS: i64 = 4096;

/// Whether a tail with this start finds its first record when it is opened.
pub(crate) const fn is_at_opening(start: Offset) -> bool {
    start.0 > AT_OPENING.0 - OPENING_STARTS
}

/// The inode number that FUSE prescribes for the root.
pub const ROOT_INO: u64 = 1;

/// A file or directory of the mount.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Node {
    /// The root.
    Root,
    /// `README.txt` at the root.
    Readme,
    /// `.ignore` at the root, for `rg` and `fd`.
    Ignore,
    /// `.topicfs`.
    Control,
    /// A file in `.topicfs`.
    ControlFile(ControlFile),
    /// `topics.tsv`, or `topics.jsonl`.
    Topics(OverviewForm),
    /// A file or directory about groups or transactions, such as `groups.tsv`.
    Coordinator(CoordinatorNode),
    /// A topic.
    Topic(Arc<str>),
    /// `info` or `info.json` of a topic.
    TopicInfo(Arc<str>, OverviewForm),
    /// A partition's directory.
    Partition(PartitionKey),
    /// A file or directory below a partition.
    Of(PartitionKey, Item),
    /// `all`: the merged partitions of a topic.
    All(AllKey),
    /// A file or directory in `all`.
    OfAll(AllKey, AllItem),
    /// `schemas` of a topic.
    Schemas(Arc<str>),
    /// A file in `schemas`: the topic, and the file's name.
    Schema(Arc<str>, Arc<str>),
    /// The `README.txt` of a topic.
    TopicReadme(Arc<str>),
    /// An append file of a topic.
    TopicAppend(Arc<str>, LineFormat),
    /// `brokers.tsv`, or `brokers.jsonl`.
    Brokers(OverviewForm),
}

/// A partition in a path, and the records that the path shows.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct PartitionKey {
    /// The topic.
    pub topic: Arc<str>,
    /// The directory name in the mount, such as `0` or `0.delete`.
    pub label: Arc<str>,
    /// Whether the path has `@committed`, which also applies to the files that show what is stored.
    pub has_committed_suffix: bool,
    /// Which records of transactions are shown.
    pub isolation: Isolation,
    /// Whether the path has `@decoded`.
    pub is_decoded: bool,
    /// Whether the path has `@salvaged`.
    pub is_salvaged: bool,
}

/// The merged partitions of a topic, and the records that the path shows.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct AllKey {
    /// The topic.
    pub topic: Arc<str>,
    /// Which records of transactions are shown.
    pub isolation: Isolation,
    /// Whether the path has `@decoded`.
    pub is_decoded: bool,
    /// Whether the path has `@salvaged`.
    pub is_salvaged: bool,
}

impl PartitionKey {
    /// Returns the format in which files with the extension of `format` are rendered.
    pub(crate) const fn shown(&self, format: Format) -> Format {
        if self.is_decoded { format.decoded() } else { format }
    }
}

impl AllKey {
    /// Returns the key of one of the partitions.
    pub fn partition(&self, label: &Arc<str>) -> PartitionKey {
        PartitionKey {
            topic: self.topic.clone(),
            label: label.clone(),
            has_committed_suffix: false,
            isolation: self.isolation,
            is_decoded: self.is_decoded,
            is_salvaged: self.is_salvaged,
        }
    }
}

/// A file or directory in `all`.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum AllItem {
    /// `by-time`.
    ByTime,
    /// `by-time/README.txt`.
    ByTimeReadme,
    /// `by-key`.
    ByKey,
    /// `by-key/README.txt`.
    ByKeyReadme,
    /// The directory of a period that lists shorter periods.
    Times {
        /// The period.
        period: Period,
        /// Whether it lists days or hours.
        unit: Unit,
        /// The offset from UTC in seconds, if the directory's name has one. It applies to the names in the directory
        /// too.
        utc_offset: Option<i32>,
    },
    /// A file of merged records.
    Records(AllRecords),
    /// A file that never ends, with merged records as they arrive.
    Follow(Follow),
    /// A name that can't be looked up, because a partition is unreadable.
    Unreadable(UnreadableName),
}

/// A file of merged records.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct AllRecords {
    /// Which file this is.
    pub kind: AllKind,
    /// Never a format of whole batches.
    pub format: Format,
    /// The first offset of each partition.
    pub starts: Arc<[Offset]>,
    /// The end offset of each partition; `None` for a file that grows.
    pub ends: Option<Arc<[Offset]>>,
    /// A hash of the partitions and their generations.
    pub stamp: u64,
}

impl AllRecords {
    /// See [`Records::begins_at_opening`].
    pub(crate) fn begins_at_opening(&self) -> bool {
        self.kind == AllKind::Tail && self.starts.iter().all(|start| is_at_opening(*start))
    }
}

/// The kind of a file of merged records.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum AllKind {
    /// `log`.
    Log,
    /// `tail`.
    Tail,
    /// `head-10` or `tail-10`.
    Range,
    /// A period in `by-time`.
    Period(Period),
    /// A key in `by-key` that several partitions have.
    Key(Arc<[u8]>),
    /// The same for a decoded key.
    ShownKey(ShownKey),
    /// `table`, of the records before the end of this period.
    Table(Period),
}

/// A file or directory below a partition.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Item {
    /// `by-offset`.
    ByOffset,
    /// `by-offset/README.txt`.
    ByOffsetReadme,
    /// `by-key`.
    ByKey,
    /// `by-key/README.txt`.
    ByKeyReadme,
    /// All records of a key.
    KeyRecords(KeyRecords),
    /// `by-time`.
    ByTime,
    /// `by-time/README.txt`.
    ByTimeReadme,
    /// The directory of a period in `by-time`.
    Times(Times),
    /// The file of a period in `by-time`.
    Timed(PeriodFile),
    /// `offsets`.
    Offsets,
    /// `offsets/README.txt`.
    OffsetsReadme,
    /// A file in `offsets`.
    Number(Number),
    /// `by-segment`.
    BySegment,
    /// `segments`.
    Segments,
    /// `info`, or `info.json`.
    Info {
        /// Whether this is `info.json`.
        json: bool,
    },
    /// `problems`.
    Problems,
    /// `suspect.jsonl`.
    Suspects,
    /// The directory of a range in `by-offset`.
    Range(RecordRange),
    /// A single record, and the generation of its partition. After a truncation, the offset may have another record.
    Record(Offset, RecordForm, u64),
    /// A file of rendered records.
    Records(Records),
    /// A file that never ends, with records as they arrive.
    Follow(Follow),
    /// A file whose lines become records when they are written.
    Append(LineFormat),
    /// A file in `segments`.
    SourceFile(OsString, FileId),
    /// `dump`.
    DumpDir,
    /// A file in `dump`.
    Dump(DumpOf),
    /// A name that can't be looked up, because the partition is unreadable.
    Unreadable(UnreadableName),
    /// `table`, of the records before the end of its period.
    Table(PeriodFile),
}

impl Item {
    /// Whether this is a directory. A stand-in counts as a file here.
    pub(super) const fn is_dir(&self) -> bool {
        matches!(
            self,
            Self::ByOffset
                | Self::ByKey
                | Self::ByTime
                | Self::Times(_)
                | Self::Offsets
                | Self::BySegment
                | Self::Segments
                | Self::DumpDir
                | Self::Range(_)
        )
    }
}

/// The directory of a range in `by-offset`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct RecordRange {
    /// The first offset.
    pub start: Offset,
    /// The end offset. It is fixed when the name is looked up.
    pub end: Offset,
    /// Whether the name has no end. Then `follow` in this directory begins at its start.
    pub is_open: bool,
}

/// A file that never ends, with records as they arrive.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Follow {
    /// How records are rendered.
    pub format: Format,
    /// Where the file begins.
    pub since: FollowStart,
}

/// The beginning of a file that never ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum FollowStart {
    /// After the last record at the time of opening.
    Now,
    /// At this offset.
    Offset(Offset),
    /// At this time. Records with earlier timestamps are left out.
    Time(Timestamp),
}

/// The directory of a period in `by-time`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Times {
    /// The period.
    pub period: Period,
    /// Whether it lists days, hours or records.
    pub unit: Unit,
    /// The offset from UTC in seconds, if the directory's name has one. It applies to the names in the directory too.
    pub utc_offset: Option<i32>,
    /// The first offset.
    pub start: Offset,
    /// The end offset. It is fixed when the name is looked up.
    pub end: Offset,
    /// As in [`Records::generation`].
    pub generation: u64,
}

/// The file of a period in `by-time`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct PeriodFile {
    /// The period.
    pub period: Period,
    /// How records are rendered.
    pub format: Format,
    /// The first offset.
    pub start: Offset,
    /// The end offset. It is fixed when the name is looked up.
    pub end: Offset,
    /// As in [`Records::generation`].
    pub generation: u64,
}

/// A file in `offsets`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Number {
    /// `earliest`.
    Earliest,
    /// `latest`.
    Latest,
    /// `high-watermark`.
    HighWatermark,
    /// `last-stable`.
    LastStable,
    /// `max-timestamp`.
    MaxTimestamp,
    /// `epoch-7`.
    Epoch(LeaderEpoch),
    /// The offset for a time, `12345~7` and the like. It is fixed when the name is looked up.
    Exactly(Offset),
}

/// The dump of a source file.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct DumpOf {
    /// The name of the source file.
    pub name: OsString,
    /// Identifies the source file, even if another one gets its name.
    pub id: FileId,
    /// Whether it shows only batches (`X.log.batches`), or also records, keys and values.
    pub level: Level,
    /// A hash of the source file's state. It changes when existing bytes change, but not when the file grows.
    pub stamp: u64,
}

/// A file with all records of a key.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct KeyRecords {
    /// The key.
    pub key: Arc<[u8]>,
    /// If the key was found by its decoded text, that selects the records.
    pub shown: Option<ShownKey>,
    /// How records are rendered.
    pub format: Format,
    /// The offset of the key's first record.
    pub start: Offset,
    /// The offset after the key's latest record.
    pub end: Offset,
    /// As in [`Records::generation`].
    pub generation: u64,
}

/// A file of rendered records.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Records {
    /// Which file this is. Two names for the same records may be different files.
    pub kind: RecordsKind,
    /// How records are rendered.
    pub format: Format,
    /// The first offset.
    pub start: Offset,
    /// The end offset; `None` for a file that grows with the log.
    pub end: Option<Offset>,
    /// Changes after a truncation or compaction, since old offsets may then have other bytes.
    pub generation: u64,
}

impl Records {
    /// Whether this is a tail that finds its first record when it is opened.
    pub(crate) fn begins_at_opening(&self) -> bool {
        self.kind == RecordsKind::Tail && is_at_opening(self.start)
    }
}

/// The kind of a file of rendered records.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum RecordsKind {
    /// `log`.
    Log,
    /// `tail`.
    Tail,
    /// A range in `by-offset`.
    Range,
    /// A file in `by-segment`. Its segment stays readable while the file is open, even if a broker deletes it.
    Segment,
}

impl Node {
    /// The name that this node stands in for, if it is a stand-in.
    pub(crate) const fn unreadable(&self) -> Option<&UnreadableName> {
        match self {
            Self::Of(_, Item::Unreadable(name)) | Self::OfAll(_, AllItem::Unreadable(name)) => Some(name),
            _ => None,
        }
    }

    /// The format of a file with records.
    pub(crate) const fn format(&self) -> Option<Format> {
        Some(match self {
            Self::Of(_, Item::Records(records)) => records.format,
            Self::Of(_, Item::Timed(period) | Item::Table(period)) => period.format,
            Self::Of(_, Item::KeyRecords(records)) => records.format,
            Self::Of(_, Item::Record(_, RecordForm::Rendered(format), _)) => *format,
            Self::Of(_, Item::Follow(follow)) | Self::OfAll(_, AllItem::Follow(follow)) => follow.format,
            Self::OfAll(_, AllItem::Records(records)) => records.format,
            _ => return None,
        })
    }

    /// Whether this is a `log` or a `tail`, which grow while they are open.
    pub(crate) const fn is_growing(&self) -> bool {
        matches!(
            self,
            Self::Of(_, Item::Records(Records { kind: RecordsKind::Log | RecordsKind::Tail, .. }))
                | Self::OfAll(_, AllItem::Records(AllRecords { kind: AllKind::Log | AllKind::Tail, .. }))
        )
    }

    /// Whether the node's path has `@decoded`.
    pub(crate) const fn is_decoded(&self) -> bool {
        match self {
            Self::Partition(key) | Self::Of(key, _) => key.is_decoded,
            Self::All(key) | Self::OfAll(key, _) => key.is_decoded,
            _ => false,
        }
    }

    /// Whether the node's path has `@salvaged`.
    pub(crate) const fn is_salvaged(&self) -> bool {
        match self {
            Self::Partition(key) | Self::Of(key, _) => key.is_salvaged,
            Self::All(key) | Self::OfAll(key, _) => key.is_salvaged,
            _ => false,
        }
    }

    /// See [`PartitionKey::shown`].
    pub(crate) const fn shown(&self, format: Format) -> Format {
        if self.is_decoded() { format.decoded() } else { format }
    }

    /// Whether this is a directory.
    pub const fn is_dir(&self) -> bool {
        if let Some(unreadable) = self.unreadable() {
            return unreadable.is_dir;
        }
        match self {
            Self::Root
            | Self::Control
            | Self::Topic(_)
            | Self::Partition(_)
            | Self::All(_)
            | Self::Schemas(_) => true,
            Self::Readme
            | Self::Ignore
            | Self::ControlFile(_)
            | Self::Topics(_)
            | Self::Brokers(_)
            | Self::TopicInfo(..)
            | Self::TopicReadme(_)
            | Self::TopicAppend(..)
            | Self::Schema(..) => false,
            Self::Coordinator(node) => node.is_dir(),
            Self::OfAll(_, item) => matches!(item, AllItem::ByTime | AllItem::ByKey | AllItem::Times { .. }),
            Self::Of(_, item) => item.is_dir(),
        }
    }

    /// Returns the partition that the node is or belongs to.
    pub const fn partition(&self) -> Option<&PartitionKey> {
        match self {
            Self::Partition(key) | Self::Of(key, _) => Some(key),
            _ => None,
        }
    }

    /// Returns the topic that the node is or belongs to.
    pub const fn topic(&self) -> Option<&Arc<str>> {
        match self {
            Self::Topic(topic)
            | Self::TopicInfo(topic, _)
            | Self::TopicReadme(topic)
            | Self::TopicAppend(topic, _)
            | Self::Schemas(topic)
            | Self::Schema(topic, _) => Some(topic),
            Self::All(key) | Self::OfAll(key, _) => Some(&key.topic),
            Self::Partition(key) | Self::Of(key, _) => Some(&key.topic),
            _ => None,
        }
    }

    /// Returns the inode number. `attempt` is increased while another node has that number.
    pub fn ino(&self, attempt: u64) -> u64 {
        if *self == Self::Root {
            return ROOT_INO;
        }
        let mut hasher = DefaultHasher::new();
        (self, attempt).hash(&mut hasher);
        // Numbers below 16 are reserved for the root and for FUSE. The top bit stays 0 for programs that use signed
        // numbers.
        (hasher.finish() >> 1).max(16)
    }
}

/// The format of an overview.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum OverviewForm {
    /// Lines for people.
    Text,
    /// `info.json`.
    Json,
}

/// A file or directory about groups or transactions.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum CoordinatorNode {
    /// `groups.tsv`
    GroupsTsv,
    /// `groups.jsonl`
    GroupsJsonl,
    /// `groups`
    Groups,
    /// The directory of a group.
    Group(Arc<[u8]>),
    /// A file in the directory of a group.
    OfGroup(Arc<[u8]>, GroupFile),
    /// `groups.tsv` of a topic.
    OfTopic(Arc<str>),
    /// `transactions.tsv`
    Transactions,
}

/// A file of a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum GroupFile {
    /// `offsets.tsv`
    Offsets,
    /// `members.tsv`
    Members,
    /// `info.json`
    Info,
    /// `offsets.jsonl`
    Standing,
    /// `next.jsonl`
    Next,
    /// `commits.jsonl`
    Commits,
}

impl CoordinatorNode {
    /// Returns true for `groups/` and the directory of each group.
    pub const fn is_dir(&self) -> bool {
        matches!(self, Self::Groups | Self::Group(_))
    }
}

/// A name whose look-up could not read the source.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct UnreadableName {
    pub(super) parent: Arc<Node>,
    pub(super) name: OsString,
    pub(super) is_dir: bool,
}
