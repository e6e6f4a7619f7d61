//! An offset in a partition that a file shows, and what has happened to the log since.

use std::sync::Arc;

use crate::log::LogError;
use crate::log::partition::{ALL_OFFSETS, Partition};
use crate::units::Offset;

/// The first offset of a file, or the next one that its reader needs.
#[derive(Debug, Clone)]
pub(crate) struct PlaceInLog {
    pub(crate) partition: Arc<Partition>,
    /// The partition's generation when the file was created.
    pub(crate) generation: u64,
    pub(crate) offset: Offset,
}

/// The worst change that a log has had since a file was created, apart from growth and retention.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum LogChange {
    /// At most records before the place were compacted.
    Harmless,
    /// Records from the place on may have been compacted. The others have their offsets.
    Compacted,
    /// The log was truncated, so its offsets may stand for other records.
    Rewritten,
}

impl PlaceInLog {
    /// # Errors
    /// If the partition can't be listed.
    pub(crate) fn change(&self) -> Result<LogChange, LogError> {
        Ok(match self.partition.untouched_since(self.generation)? {
            untouched if untouched <= self.offset => LogChange::Harmless,
            untouched if untouched == ALL_OFFSETS.end => LogChange::Rewritten,
            _ if self.partition.log_end()? < self.offset => LogChange::Rewritten,
            _ => LogChange::Compacted,
        })
    }
}
