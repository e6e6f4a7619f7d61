//! Salvage: copies everything sound from a source into new data directories that a broker can load. The source is only read.
//!
//! Sound batches are copied byte for byte, in the order of their offsets. Indexes, producer snapshots and leader epochs are rebuilt
//! from them, by the rules of Kafka's own recovery. So a broker that verifies what it loads comes to the same result as one that
//! doesn't. A batch is sound if the scanner accepts it, all its records can be decoded, and Kafka's loader would accept it in its
//! place.
//!
//! | module | content |
//! |---|---|
//! | [`plan`] | decides which partitions are copied, and where to |
//! | [`copy`] | copies one partition, batch by batch |
//! | `doubts` | finds the transactions whose outcomes the copy no longer shows |
//! | `flat` | writes the committed batches of a partition for another cluster |
//! | `segments` | writes the new segments with their indexes |
//! | `files` | copies a partition's small files, such as its topic id |
//! | `metadata` | names the topics that the salvaged metadata lacks |
//! | [`report`] | says what was copied and what was left out |
//!
//! A new data directory gets these checkpoints:
//!
//! - `log-start-offset-checkpoint` with the source's log start offsets, so that deleted records stay deleted.
//! - `replication-offset-checkpoint` with the source's high watermarks, but at most the log's end. A broker raises a high watermark by
//!   itself when its replicas have the records, but must never see one that is too high.
//! - No `recovery-point-offset-checkpoint` and no `.kafka_cleanshutdown`, so that a broker checks everything when it starts on this
//!   directory. If the partitions are moved to a broker's directory with such a mark, nothing is checked. The indexes and snapshots
//!   are right for that case, too.
//! - No `cleaner-offset-checkpoint`: the cleaner begins at the log start offset.

pub mod copy;
mod doubts;
mod files;
pub(crate) mod flat;
mod metadata;
pub mod plan;
pub mod report;
mod segments;

use crate::log::derived::indexing::DEFAULT_INTERVAL_BYTES;

/// Whether a salvage writes anything.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Writing {
    /// Write the copies.
    Files,
    /// Write nothing; the report says what would be copied.
    Nothing,
}

/// The handling of leader epochs in batches. Checksums don't cover them, so they can be changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeaderEpochs {
    /// Keep them: batches are copied byte for byte.
    Keep,
    /// Set all to 0. Use this if the topic was created again: its epochs begin at 0, and its followers refuse batches with higher
    /// ones.
    Reset,
}

/// Options of a salvage.
#[derive(Debug, Clone, Copy)]
pub struct Options {
    /// `index.interval.bytes`, for the new indexes.
    pub index_interval_bytes: u64,
    /// Whether the leader epochs in batches are kept or reset.
    pub leader_epochs: LeaderEpochs,
    /// Whether anything is written.
    pub writing: Writing,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            index_interval_bytes: DEFAULT_INTERVAL_BYTES,
            leader_epochs: LeaderEpochs::Keep,
            writing: Writing::Files,
        }
    }
}
