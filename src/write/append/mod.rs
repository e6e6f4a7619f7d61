//! Writes logs as a broker does: lock, batches, segments, and recovery after an unclean stop. Sends records to a live cluster, whose
//! brokers do the same.
//!
//! | module | content |
//! |---|---|
//! | [`owned`] | a data directory that we have locked: open, checkpoint, close |
//! | `closing` | closes data directories however the process ends, and keeps the broker's epoch |
//! | [`lock`] | the lock on a data directory, which brokers respect |
//! | `guarded` | a disk that refuses changes once the lock is lost |
//! | [`written_down`] | the directory's offset checkpoints and its `.kafka_cleanshutdown` mark |
//! | `bounds` | the offsets of a log that retention and compaction have to respect |
//! | [`appender`] | appends records to one partition |
//! | `active` | the last segment of a partition, which is appended to |
//! | [`sink`] | the destination of appended records: a log, or a partition of a live cluster |
//! | [`remote`] | a live cluster that records are appended to |
//! | [`producer`] | appends records to one partition of a live cluster |
//! | `topic_sink`, `routing` | append records to a topic; choose the partition of each |
//! | `topic_log`, `load` | store batches in many partitions at once, in directories or in a cluster |
//! | `topic_producer` | sends such batches to a live cluster |
//! | `send_queue`, `round` | let the writers of one producer share its round trips |
//! | `backlog` | the records that a writer has queued with `write_behind` |
//! | `repetition` | recognises a repeated batch; when a broker may store it twice |
//! | [`config`] | topic configurations that affect writing |
//! | [`recovery`] | finds and repairs the damage of an unclean stop |
//! | [`topics`] | creates and removes topics |
//! | `resume` | finds the end of a log, where appending continues |
//! | `replay` | rebuilds producer state and leader epochs from batches |
//! | `cut_bytes` | copies bytes that recovery or truncation cuts from a log |
//!
//! `topic_producer` is the only idempotent producer. Appending to a single partition uses it too.

pub(in crate::write) mod active;
pub mod appender;
pub(crate) mod backlog;
pub(in crate::write) mod bounds;
pub(crate) mod closing;
pub mod config;
pub(in crate::write) mod cut_bytes;
mod guarded;
pub(crate) mod load;
pub mod lock;
pub mod owned;
pub mod producer;
pub mod recovery;
pub mod remote;
pub(crate) mod repetition;
pub(in crate::write) mod replay;
mod resume;
mod round;
pub(crate) mod routing;
pub(crate) mod send_queue;
pub mod sink;
pub(crate) mod topic_log;
pub(crate) mod topic_producer;
pub(crate) mod topic_sink;
pub mod topics;
pub mod written_down;

use std::time::{SystemTime, UNIX_EPOCH};

use crate::units::Timestamp;

/// The current time in milliseconds, for the timestamps of appended records.
pub fn now() -> Timestamp {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp(i64::try_from(since.as_millis()).unwrap_or(i64::MAX))
}
