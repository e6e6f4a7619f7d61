//! Tracks the gaps that a partition has shown, and so which runs may have a value whose tombstone is gone.
//!
//! The cleaner removes a value in one pass, and its tombstone in a later one. So a run that was fetched after the last gap has no such
//! value. An earlier run may, and so may a run of another replica, since each replica compacts by itself.

use std::time::{Duration, SystemTime};

use roaring::RoaringTreemap;

use crate::live::runs::{Replica, Run};
use crate::log::keys::Ranges;
use crate::units::Offset;

/// How long the records of a compacted topic are believed. Brokers look for logs to clean every 15 s, and find one less often.
const CLEANER_INTERVAL: Duration = Duration::from_secs(60);

/// An offset that a replica lacked at a time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Sighting {
    pub(super) last_missing: Offset,
    pub(super) time: SystemTime,
    pub(super) replica: Replica,
}

/// All that is known of the compaction of one partition.
#[derive(Debug, Default)]
pub(super) struct Compaction {
    /// The highest missing offset, with the time at which any gap was last fetched. A high gap may come from `salvage`, so lower gaps count too.
    pub(super) sighting: Option<Sighting>,
    /// The records that have replaced the missing ones lie below this offset.
    pub(super) log_end: Offset,
    pub(super) rechecked: Rechecked,
}

/// The answers of a broker that was asked after the sighting.
#[derive(Debug, Default)]
pub(super) struct Rechecked {
    /// The offsets that the answers cover.
    pub(super) offsets: Ranges,
    /// The offsets for which the broker has sent a record.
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
    /// Notes a missing offset, and the end that the log had then. The gaps of earlier replicas still count, since their runs may be cached.
    pub(super) fn note(&mut self, new: Sighting, log_end: Offset) {
        let old = self.sighting.unwrap_or(new);
        let both = Sighting {
            last_missing: old.last_missing.max(new.last_missing),
            time: old.time.max(new.time),
            ..new
        };
        if self.sighting.replace(both) != Some(both) {
            self.rechecked = Rechecked::default();
        }
        self.log_end = self.log_end.max(log_end);
    }

    /// Notes that the log has other records from `offset` on.
    pub(super) fn truncate(&mut self, offset: Offset) {
        if let Some(sighting) = &mut self.sighting {
            sighting.last_missing = sighting.last_missing.min(offset.plus(-1));
        }
        self.log_end = self.log_end.min(offset);
        self.rechecked = Rechecked::default();
    }
}

/// Whether a broker's cleaner has had time to run since records were fetched.
pub(super) fn is_older_than_a_cleaning(fetched: SystemTime) -> bool {
    !fetched.elapsed().is_ok_and(|age| age < CLEANER_INTERVAL)
}
