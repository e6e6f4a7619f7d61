//! Types for numbers and names that have a meaning, so that an offset can't be passed where a position is
//! expected.
//!
//! This layer does no I/O and knows nothing about Kafka's file formats.

pub(crate) mod duration;
pub mod printable;

use std::fmt;

/// A record's offset in its partition, as in Kafka. It is not a position in a file.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, serde::Serialize, serde::Deserialize,
)]
pub struct Offset(pub i64);

impl Offset {
    /// The offset after this one. The largest offset returns itself.
    pub const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }

    /// This offset moved by `delta`. The result saturates at `i64::MIN` and `i64::MAX`.
    #[inline]
    pub const fn plus(self, delta: i64) -> Self {
        Self(self.0.saturating_add(delta))
    }
}

impl fmt::Display for Offset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The position of a byte in a source file, counted from 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Position(pub u64);

impl Position {
    /// This position moved forward by `len` bytes.
    pub const fn plus(self, len: u64) -> Self {
        Self(self.0.saturating_add(len))
    }

    /// The number of bytes from `start` to this position; 0 if `start` is the larger one.
    pub const fn since(self, start: Self) -> u64 {
        self.0.saturating_sub(start.0)
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Milliseconds since 1970-01-01T00:00:00Z; -1 is Kafka's "no timestamp".
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
pub struct Timestamp(pub i64);

impl Timestamp {
    /// The timestamp of records without one, such as all records of magic 0.
    pub const NONE: Self = Self(-1);

    /// Whether this is Kafka's "no timestamp".
    pub const fn is_none(self) -> bool {
        self.0 == -1
    }
}

impl fmt::Display for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A half-open range of timestamps: `from` is included, `to` is not.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub struct Period {
    /// The first millisecond of the period.
    pub from: Timestamp,
    /// The first millisecond after the period.
    pub to: Timestamp,
}

impl Period {
    /// The period that contains every timestamp.
    pub const ALL: Self = Self { from: Timestamp(i64::MIN), to: Timestamp(i64::MAX) };

    /// Whether a record with this timestamp lies in the period. Records without a timestamp lie in no period.
    pub fn contains(self, timestamp: Timestamp) -> bool {
        !timestamp.is_none() && self.from <= timestamp && timestamp < self.to
    }

    /// Returns the times that both periods have.
    pub(crate) fn within(self, other: Self) -> Self {
        Self { from: self.from.max(other.from), to: self.to.min(other.to) }
    }

    /// Whether the period overlaps the times from `smallest` to `largest`, both included.
    pub fn overlaps(self, smallest: Timestamp, largest: Timestamp) -> bool {
        smallest < self.to && self.from <= largest
    }
}

/// The number of a leader's term (KIP-101). Batches store it since magic 2.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LeaderEpoch(pub i32);

/// The id that a broker assigned to an idempotent or transactional producer (KIP-98).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
pub struct ProducerId(pub i64);

/// A partition's number in its topic, counted from 0.
pub(crate) type PartitionId = i32;

/// A partition of a topic, displayed as `orders-3`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TopicPartition {
    /// Without the partition's number: `orders`.
    pub topic: String,
    /// Counted from 0.
    pub partition: PartitionId,
}

impl fmt::Display for TopicPartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.partition)
    }
}
