//! Tracks how far a partition was compacted, and so which runs may have a value whose tombstone is gone.
//!
//! The cleaner removes a value in one pass, and its tombstone in a later one. So a missing offset proves that the values of all
//! tombstones up to it were gone when it was fetched. A run that was fetched later has none of them. An earlier run may, and so may a
//! run of another replica, since each replica compacts by itself.

use std::time::{Duration, SystemTime};

use roaring::RoaringTreemap;

use crate::live::runs::{Replica, Run};
use crate::log::keys::Ranges;
use crate::units::Offset;

/// The proof that a replica's cleaner had passed an offset at a time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Sighting {
    pub(super) last_missing: Offset,
    pub(super) time: SystemTime,
    pub(super) replica: Replica,
}

/// All that is known of the compaction of one partition.
#[derive(Debug, Default)]
pub(super) struct Compaction {
    /// The first sighting of the highest missing offset.
    pub(super) sighting: Option<Sighting>,
    /// The records that have replaced the missing ones lie below this offset.
    pub(super) log_end: Offset,
    pub(super) rechecked: Rechecked,
}

/// The answers of a broker that was asked after the sighting.
#[derive(Debug, Default)]
pub(super) struct Rechecked {
    pub(super) offsets: Ranges,
    /// Those of the offsets that had a record.
    pub(super) present: RoaringTreemap,
}

impl Sighting {
    /// Whether a run may have a value whose tombstone is among the missing offsets. A tombstone outlives its values by `tombstone_time`.
    pub(super) fn doubts(&self, run: &Run, tombstone_time: impl FnOnce() -> Duration) -> bool {
        let age = self.time.duration_since(run.fetched).unwrap_or_default();
        run.from <= self.last_missing
            && (run.replica != self.replica || !age.is_zero() && age > tombstone_time())
    }
}

impl Compaction {
    /// Notes a missing offset, and the end that the log had then.
    pub(super) fn note(&mut self, new: Sighting, log_end: Offset) {
        if self.sighting.is_none_or(|old| old.replica != new.replica || old.last_missing < new.last_missing) {
            self.sighting = Some(new);
            self.rechecked = Rechecked::default();
        }
        self.log_end = self.log_end.max(log_end);
    }

    /// Notes that the log has other records from `offset` on. Their missing offsets are new sightings.
    pub(super) fn truncate(&mut self, offset: Offset) {
        if let Some(sighting) = &mut self.sighting {
            sighting.last_missing = sighting.last_missing.min(offset.plus(-1));
        }
        self.log_end = self.log_end.min(offset);
        self.rechecked = Rechecked::default();
    }
}
