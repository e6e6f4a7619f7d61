//! Says which records a reader sees, and how much it may read to find them.

use std::ops::Range;

use crate::log::partition::Partition;
use crate::log::source::live::Detail;
use crate::units::Offset;

/// Reading this many bytes of a segment is cheap, so that even a `stat` may do it.
pub const CHEAP_BYTES: u64 = 1024 * 1024;

/// The cost of a segment that has to be fetched or unpacked first. It exceeds every limit in bytes, but an unlimited budget
/// pays for millions of them.
pub(super) const FETCH_COST: u64 = 1 << 40;

/// Says which records of a partition are shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Scope {
    /// Only records below the high watermark.
    pub up_to_high_watermark: bool,
    /// Also records below the log start offset, if they are still on disk.
    pub from_first_segment: bool,
    /// Reads fail at damage instead of skipping it.
    pub fail_on_damage: bool,
    /// A live cluster is read to its end for the late records of a period, no time index on a disk is used, and a tiered store
    /// is searched from its first segment.
    pub exact_periods: bool,
}

impl Scope {
    /// The offset before which readers stop, even if the log has more records.
    pub fn limit(self, partition: &Partition) -> Offset {
        let mark = self.up_to_high_watermark.then(|| partition.high_watermark()).flatten();
        mark.unwrap_or(Offset(i64::MAX))
    }
}

/// Corrupt bytes, by the offsets that they may hide: from the end of the valid batch before them to the start of the next one.
#[derive(Debug)]
pub(in crate::view) struct CorruptBytes(pub(in crate::view) Range<Offset>);

impl CorruptBytes {
    /// Whether the corrupt bytes lie within the wanted offsets. They count even if no offset is missing: they may have been a
    /// batch whose offsets a broker has used again.
    pub(in crate::view) fn lie_in(&self, wanted: &Range<Offset>) -> bool {
        wanted.start < self.0.end && self.0.start < wanted.end
    }
}

/// Says which records of transactions are shown, like Kafka's `isolation.level`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum Isolation {
    /// All records.
    #[default]
    ReadUncommitted,
    /// No records of aborted transactions, and no records from the first open transaction on.
    ReadCommitted,
}

impl Isolation {
    /// All names. The first one is the default.
    pub const NAMES: &'static [&'static str] = &["read_uncommitted", "read_committed"];

    /// The name in options and configuration files.
    pub const fn name(self) -> &'static str {
        match self {
            Self::ReadUncommitted => "read_uncommitted",
            Self::ReadCommitted => "read_committed",
        }
    }

    /// Returns the offsets that a snapshot needs of a live cluster.
    pub(crate) const fn detail(self) -> Detail {
        match self {
            Self::ReadUncommitted => Detail::Offsets,
            Self::ReadCommitted => Detail::Stable,
        }
    }

    /// Returns the isolation level with this name.
    pub fn from_name(name: &str) -> Option<Self> {
        [Self::ReadUncommitted, Self::ReadCommitted].into_iter().find(|isolation| isolation.name() == name)
    }
}

/// How much may be read to find a size.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effort {
    /// At most this many bytes of segments.
    Bytes(u64),
    /// Any number of bytes.
    All,
    /// Any number of bytes, at `max_read_rate`.
    Background,
}
