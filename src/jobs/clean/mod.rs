//! The part of `topicfs clean` that comes before recovery. `write::upkeep` does the usual retention and compaction.

pub(crate) mod full_disk;

use std::path::PathBuf;

use crate::log::LogError;
use crate::opened::due::Due;
use crate::units::TopicPartition;
use crate::write::append::recovery::RecoveryInput;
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
}
