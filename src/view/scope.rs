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
    /// What a read does at a fault.
    pub on_damage: OnDamage,
    /// A live cluster is read to its end for the late records of a period, no time index on a disk is used, and a tiered store
    /// is searched from its first segment.
    pub exact_periods: bool,
    /// The search for the late records of a period is as short as possible, and never fails.
    pub near_periods: bool,
}

impl Scope {
    /// Whether a read fails at the first fault.
    pub(crate) const fn stops_at_faults(self) -> bool {
        matches!(self.on_damage, OnDamage::Error)
    }

    /// Whether the user accepts an answer that lacks records.
    pub(crate) const fn skips_faults(self) -> bool {
        matches!(self.on_damage, OnDamage::Skip)
    }

    /// Returns the scope of a path with `@salvaged`.
    pub(crate) const fn salvaged(self) -> Self {
        Self { on_damage: OnDamage::Skip, ..self }
    }

    /// The offset before which readers stop, even if the log has more records.
    pub fn limit(self, partition: &Partition) -> Offset {
        let mark = self.up_to_high_watermark.then(|| partition.high_watermark()).flatten();
        mark.unwrap_or(Offset(i64::MAX))
    }
}

/// Says what a read does where records are corrupt or missing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum OnDamage {
    /// The read goes on at the next valid record, and the command fails at its end.
    #[default]
    Report,
    /// The read goes on at the next valid record, and succeeds.
    Skip,
    /// The read fails there.
    Error,
}

impl OnDamage {
    /// All names. The first one is the default.
    pub const NAMES: &'static [&'static str] = &["report", "skip", "error"];

    /// The name in options and configuration files.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Report => "report",
            Self::Skip => "skip",
            Self::Error => "error",
        }
    }

    /// Returns the choice with this name.
    pub fn from_name(name: &str) -> Option<Self> {
        [Self::Report, Self::Skip, Self::Error].into_iter().find(|choice| choice.name() == name)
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
    ReadUncommitted,
    /// No records of aborted or open transactions. A log that may go on ends before its first open transaction.
    #[default]
    ReadCommitted,
}

impl Isolation {
    /// All names. The first one is the default.
    pub const NAMES: &'static [&'static str] = &["read_committed", "read_uncommitted"];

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
