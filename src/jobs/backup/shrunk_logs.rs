//! Finds the partitions that were truncated since the previous run, or whose start has passed saved records.

use std::ops::Range;
use std::sync::Arc;

use super::lane::Lane;
use crate::archive::backup::inventory::LogId;
use crate::archive::backup::topics::{Log, Succession};
use crate::jobs::continuity::batch_before;
use crate::units::{Offset, TopicPartition};
use crate::view::records::partition_view::PartitionView;
use crate::view::records::snapshot::Snapshot;

/// A partition that may lack records of the previous run, for whatever reason.
pub(super) struct ShrunkLog {
    pub(super) name: TopicPartition,
    pub(super) saved: Log,
    /// `None` for a truncation.
    pub(super) deleted: Option<Range<Offset>>,
    /// The source's log, if it begins earlier than the saved one and is no shorter.
    longer: Option<Arc<PartitionView>>,
}

impl ShrunkLog {
    /// Compares a lane that has concluded with its `saved` log.
    pub(super) fn of(lane: &Lane, saved: Log) -> Option<Self> {
        let log = &lane.attempt.log;
        let name = lane.name().clone();
        if log.since_run == saved.since_run || log.succession != Some(Succession::Diverged) {
            let deleted = saved.start..log.start.min(saved.end);
            return (!deleted.is_empty()).then_some(Self {
                name,
                saved,
                deleted: Some(deleted),
                longer: None,
            });
        }
        let longer = (log.start < saved.start && log.end >= saved.end).then(|| lane.view.clone());
        // The history shows nothing before a truncation, so the records that only earlier runs have count too.
        (saved.end > Offset(0)).then_some(Self { name, saved, deleted: None, longer })
    }

    /// A new leader may still have records that the old one had deleted. But a log that has grown again on a new disk has such
    /// offsets too, so only the last saved batch proves that nothing is lost. If that had expired, an old leader epoch does.
    pub(super) fn is_intact(&self) -> bool {
        let Some(view) = self.longer.clone() else { return false };
        let last = self.saved.last_batch;
        let next = last.map_or(self.saved.end, |last| Offset(last.offset).next());
        let Ok(Some(found)) = batch_before(&Snapshot::new(view), next) else { return false };
        match last {
            Some(last) => found.leader_epoch == last.leader_epoch && found.crc == last.crc,
            None => found.leader_epoch.zip(self.saved.leader_epoch).is_some_and(|(own, saved)| own <= saved),
        }
    }

    pub(super) fn saved_id(&self) -> LogId {
        LogId::new(&self.name.topic, self.name.partition, &self.saved)
    }
}
