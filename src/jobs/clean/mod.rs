//! `topicfs clean`: chooses the partitions and their policies. `write::upkeep` does the usual retention and compaction.

pub(crate) mod cleaning;
mod full_disk;

use std::path::PathBuf;

use crate::log::LogError;
use crate::opened::due::Due;
use crate::units::TopicPartition;
use crate::write::append::lock::DirectoryLock;
use crate::write::append::owned::OpenError;
use crate::write::append::recovery::{Plan, RecoveryInput};
use crate::write::upkeep::survey::{Bounds, Survey};

/// A partition to clean.
pub(crate) struct Selected {
    pub(crate) name: TopicPartition,
    pub(crate) directory: PathBuf,
    pub(crate) bounds: Bounds,
    pub(crate) due: Due,
    /// The input for the repair that precedes any change.
    pub(crate) recovery: RecoveryInput,
}

impl Selected {
    pub(crate) fn survey(&self) -> Result<Survey, LogError> {
        Survey::new(&self.directory, &self.name, &self.bounds, self.recovery.limits)
    }

    pub(crate) const fn has_policy(&self) -> bool {
        self.due.policy.delete || self.due.policy.compact
    }

    /// Checks that the log can be opened for changes.
    pub(crate) fn check_repair(&self) -> Result<(), OpenError> {
        // A running broker completes the log when it stops.
        if self.directory.parent().is_some_and(DirectoryLock::is_taken) {
            return Ok(());
        }
        Plan::with_end(&self.directory, &self.name, &self.recovery)?.without_loss().map(drop)
    }
}
