//! The input, the results and the errors of a compaction.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use crate::format::batch::Limits;
use crate::format::snapshot::ProducerEntry;
use crate::log::LogError;
use crate::storage::files::disk::Disk;
use crate::units::{Offset, Position, Timestamp, TopicPartition};
use crate::write::append::config::LogConfig;
use crate::write::upkeep::compaction::range::Cleanable;
use crate::write::upkeep::listing::ListedSegment;
use crate::write::upkeep::policy::Policy;

/// `producer.id.expiration.ms`
pub(super) const PRODUCER_EXPIRATION_MS: i64 = 24 * 60 * 60 * 1000;

/// One log, and how to compact it.
#[derive(Debug)]
pub struct Compaction<'a> {
    /// The disk to which new segments are written.
    pub disk: &'a dyn Disk,
    /// The partition's directory.
    pub directory: &'a Path,
    /// The partition's topic and number.
    pub name: &'a TopicPartition,
    /// The part that may be compacted.
    pub cleanable: Cleanable,
    /// The segments, in order.
    pub segments: &'a [ListedSegment],
    /// The producer state at the end of the log.
    pub producers: &'a [ProducerEntry],
    /// The partition's high watermark.
    pub high_watermark: Offset,
    /// Configuration and limits.
    pub settings: Settings,
}

/// Configuration and limits of a compaction.
#[derive(Debug, Clone, Copy)]
pub struct Settings {
    /// The current time.
    pub now: Timestamp,
    /// `delete.retention.ms`
    pub delete_retention_ms: u64,
    /// `segment.bytes`
    pub segment_bytes: u64,
    /// `segment.index.bytes`
    pub segment_index_bytes: u64,
    /// `index.interval.bytes`
    pub index_interval_bytes: u64,
    /// The memory for the map of keys, in bytes.
    pub map_bytes: usize,
    /// A producer expires when it has written nothing for this long.
    pub producer_expiration_ms: i64,
    /// Limits for the memory that one batch may take.
    pub limits: Limits,
}

impl Settings {
    /// The settings for a topic.
    pub const fn new(
        policy: &Policy,
        config: &LogConfig,
        now: Timestamp,
        map_bytes: usize,
        limits: Limits,
    ) -> Self {
        Self {
            now,
            delete_retention_ms: policy.delete_retention_ms,
            segment_bytes: config.segment_bytes,
            segment_index_bytes: config.segment_index_bytes,
            index_interval_bytes: config.index_interval_bytes,
            map_bytes,
            producer_expiration_ms: PRODUCER_EXPIRATION_MS,
            limits,
        }
    }
}

/// The result of a compaction. Pairs are before and after.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Compacted {
    /// The offset up to which the log was compacted.
    pub end: Offset,
    /// Numbers of records.
    pub records: (u64, u64),
    /// Bytes of the logs.
    pub bytes: (u64, u64),
    /// Numbers of segments.
    pub segments: (u64, u64),
}

/// The predicted result of one round of compaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RoundCounts {
    /// The offset up to which the round would compact the log.
    pub end: Offset,
    /// The number of records below `end`, with control records.
    pub records: u64,
    /// The number of records that would stay.
    pub left: u64,
    /// The first uncompacted record without a key. If there is one, the log can't be compacted.
    pub without_key: Option<Offset>,
}

impl RoundCounts {
    /// The number of records that would be removed.
    pub const fn gone(&self) -> u64 {
        self.records.saturating_sub(self.left)
    }
}

impl Compacted {
    /// The combined result of this round and the next one. The next round compacts the result of this one again, together with
    /// segments that were not compacted before.
    #[must_use]
    pub(in crate::write) const fn and(self, next: Self) -> Self {
        const fn combined(first: (u64, u64), second: (u64, u64)) -> (u64, u64) {
            (first.0 + second.0.saturating_sub(first.1), second.1)
        }
        Self {
            end: next.end,
            records: combined(self.records, next.records),
            bytes: combined(self.bytes, next.bytes),
            segments: combined(self.segments, next.segments),
        }
    }
}

/// Why a log can't be compacted.
#[derive(Debug, thiserror::Error)]
pub enum CompactionError {
    /// The log is damaged.
    #[error("{} at position {position}: {cause}; a corrupt log isn't compacted", path.display())]
    Damaged {
        /// The damaged segment.
        path: PathBuf,
        /// The position of the damage.
        position: Position,
        /// Describes the damage.
        cause: String,
    },
    /// A record has no key, so the topic shouldn't be compacted.
    #[error(
        "{}: the record at offset {offset} has no key: compaction needs a key in every record, so nothing was changed",
        path.display()
    )]
    WithoutKey {
        /// The partition's directory.
        path: PathBuf,
        /// The record's offset.
        offset: Offset,
    },
    /// The memory limit leaves no room for a single key.
    #[error("{}: log.cleaner.dedupe.buffer.size = {bytes} bytes has no room for keys; raise it", path.display())]
    MapTooSmall {
        /// The partition's directory.
        path: PathBuf,
        /// The memory limit.
        bytes: usize,
    },
    /// Replacing old segments by new ones failed half-way. Recovery finishes or undoes it.
    #[error("{source}; the compaction stays half done until the log is recovered, as the next mount does")]
    HalfDone {
        /// The error that interrupted it.
        source: LogError,
    },
    /// The caller stopped the compaction. Groups of segments that were already replaced stay replaced.
    #[error("{}: compaction was stopped", path.display())]
    Stopped {
        /// The partition's directory.
        path: PathBuf,
    },
    /// A file can't be read or written.
    #[error(transparent)]
    Log(#[from] LogError),
}

/// Connects a compaction with its caller.
#[derive(Clone, Copy)]
pub struct Callbacks<'a> {
    /// The caller sets this flag to stop the compaction.
    pub stop: &'a AtomicBool,
    /// Called with the number of bytes read since the last call.
    pub read: &'a (dyn Fn(u64) + Sync),
    /// Called with each file that was renamed to `.deleted`.
    pub set_aside: &'a (dyn Fn(PathBuf) + Sync),
}

impl Callbacks<'_> {
    /// Reports that `bytes` more were read.
    ///
    /// # Errors
    /// If the caller has stopped the compaction.
    pub(super) fn report_read(&self, bytes: u64, directory: &Path) -> Result<(), CompactionError> {
        (self.read)(bytes);
        if self.stop.load(Ordering::Relaxed) {
            return Err(CompactionError::Stopped { path: directory.to_owned() });
        }
        Ok(())
    }
}
