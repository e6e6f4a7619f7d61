//! Finds the leader epochs of a partition, in its checkpoint or else in its batches.

use crate::format::checkpoint::{self, EpochEntry};
use crate::format::names;
use crate::log::LogError;
use crate::log::derived::epochs::{EpochRecovery, Epochs};
use crate::log::partition::ALL_OFFSETS;
use crate::storage::files;
use crate::units::{LeaderEpoch, Offset};
use crate::view::records::snapshot::Snapshot;
use crate::view::scope::CHEAP_BYTES;

/// A larger checkpoint is not read. Brokers write one line for each change of the leader.
const MAX_CHECKPOINT_BYTES: u64 = 1024 * 1024;

impl Snapshot {
    /// Returns where `epoch` ended, or the last epoch before it, like a broker that answers OffsetForLeaderEpoch.
    /// `None` for a future epoch, or if nothing has epochs (magic 0 and 1).
    ///
    /// # Errors
    /// If the log can't be read.
    pub fn end_of_epoch(&self, epoch: LeaderEpoch) -> Result<Option<Offset>, LogError> {
        if let Some(end) = self.partition.known_end_of_epoch(epoch)? {
            return Ok(end);
        }
        let epochs = match self.stored_epochs() {
            Some(stored) => stored,
            None => self.epochs_of_batches()?,
        };
        Ok(epochs.end_of(epoch, self.partition.log_end_of(self.segments()?)?).map(|(_, end)| end))
    }

    /// Returns the epochs if they are known or cheap to find.
    ///
    /// # Errors
    /// If the log can't be read.
    pub fn known_epochs(&self) -> Result<Vec<EpochEntry>, LogError> {
        if let Some(stored) = self.stored_epochs() {
            return Ok(stored.entries().to_vec());
        }
        let mut costs = self.segments()?.iter().map(|segment| self.times_cost(segment));
        if costs.try_fold(CHEAP_BYTES, u64::checked_sub).is_none() {
            return Ok(Vec::new());
        }
        Ok(self.epochs_of_batches()?.entries().to_vec())
    }

    /// Returns the entries of `leader-epoch-checkpoint` if the file exists and is valid.
    pub(in crate::view) fn epoch_checkpoint(&self) -> Option<Vec<EpochEntry>> {
        let directory = self.partition.origin.directory()?;
        let bytes = files::read_small(&directory.join(names::LEADER_EPOCHS), MAX_CHECKPOINT_BYTES).ok()?;
        checkpoint::parse_epochs(&bytes).ok()
    }

    /// Returns the epochs in the checkpoint if there are any. Brokers empty this file when they delete a partition.
    fn stored_epochs(&self) -> Option<Epochs> {
        let epochs = Epochs::from_entries(&self.epoch_checkpoint()?);
        epochs.latest().is_some().then_some(epochs)
    }

    fn epochs_of_batches(&self) -> Result<Epochs, LogError> {
        let mut recovery = EpochRecovery::new(Epochs::default());
        for segment in self.segments_in(ALL_OFFSETS)? {
            for (epoch, offset) in self.times(&*segment?)?.epochs() {
                recovery.append(epoch, offset);
            }
        }
        Ok(recovery.finish(self.start()?, self.partition.log_end_of(self.segments()?)?))
    }
}
