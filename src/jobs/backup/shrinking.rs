//! Finds the partitions that were truncated since the previous run, or whose start has passed saved records.

use std::ops::Range;

use super::lane::Lane;
use crate::jobs::continuity::{Evidence, is_replaced};
use crate::log::backup::inventory::LogId;
use crate::log::backup::topics::{Log, Succession};
use crate::units::{Offset, TopicPartition};
use crate::view::records::snapshot::Snapshot;

/// A partition that lacks records of the previous run, for whatever reason.
pub(super) struct ShrunkLog {
    pub(super) name: TopicPartition,
    pub(super) saved: Log,
    /// `None` for a truncation.
    pub(super) deleted: Option<Range<Offset>>,
}

impl ShrunkLog {
    /// Compares a lane that has concluded with its `saved` log.
    pub(super) fn of(lane: &Lane, saved: Log) -> Option<Self> {
        let log = &lane.attempt.log;
        let name = lane.name().clone();
        if log.since_run == saved.since_run || log.succession != Some(Succession::Diverged) {
            let deleted = saved.start..log.start.min(saved.end);
            return (!deleted.is_empty()).then_some(Self { name, saved, deleted: Some(deleted) });
        }
        // A new leader may still have records that the old one had deleted. Such a log is taken anew, but has lost nothing.
        let snapshot = Snapshot::new(lane.view.clone());
        let is_intact = |last| matches!(is_replaced(&snapshot, last, Evidence::EpochOrBytes), Ok(false));
        let is_longer =
            log.start < saved.start && log.end >= saved.end && saved.last_batch.is_some_and(is_intact);
        (saved.start < saved.end && !is_longer).then_some(Self { name, saved, deleted: None })
    }

    pub(super) fn saved_id(&self) -> LogId {
        LogId::new(&self.name.topic, self.name.partition, &self.saved)
    }
}
