//! How far one copy of a partition has come, and how it differs from the chosen copy.

use std::cmp::Reverse;

use crate::format::batch::Header;
use crate::format::uuid::Uuid;
use crate::log::LogError;
use crate::log::batches::scan::Tail;
use crate::log::derived::saved::read_epochs;
use crate::log::gap::{Cause, Gap};
use crate::log::partition::Partition;
use crate::log::source::PartitionInfo;
use crate::storage::files;
use crate::units::{LeaderEpoch, Offset};

pub(super) const HOW_TO_CHOOSE: &str =
    "Compare them with `topicfs diff`, and pass only the correct one as SOURCE";

/// One copy of a partition, and its ends.
pub(super) struct Standing {
    /// The index of its source.
    source: usize,
    pub(super) partition: Partition,
    pub(super) topic_id: Option<Uuid>,
    /// The last sound batch.
    pub(super) last: Option<Header>,
    start: Offset,
    pub(super) end: Offset,
    bytes: u64,
    /// Why the ends are not known.
    failure: Option<LogError>,
}

impl Standing {
    pub(super) fn of(source: usize, partition: Partition) -> Self {
        let topic_id = partition.topic_id();
        let mut standing = Self {
            source,
            partition,
            topic_id,
            last: None,
            start: Offset(0),
            end: Offset(0),
            bytes: 0,
            failure: None,
        };
        standing.failure = standing.read_ends().err();
        standing
    }

    fn read_ends(&mut self) -> Result<(), LogError> {
        let segments = self.partition.segments()?;
        self.start = self.partition.log_start_of(&segments)?;
        self.end = self.partition.log_end_of(&segments)?;
        self.bytes = segments.iter().map(|segment| segment.len).sum();
        for segment in segments.iter().rev() {
            let end = segment.end()?;
            if end.last_timestamp.is_some() {
                self.last =
                    Partition::find_in(&segments, end.next_offset.plus(-1))?.map(|found| found.header);
                break;
            }
        }
        Ok(())
    }

    pub(super) fn listed(&self) -> (usize, PartitionInfo) {
        (self.source, PartitionInfo::clone(&self.partition))
    }

    /// Returns a key that is highest for the copy to serve. `all` are the copies that compete.
    pub(super) fn rank(&self, all: &[&Self]) -> impl Ord + use<> {
        let newest_epoch = all.iter().filter_map(|copy| copy.last?.leader_epoch).max();
        let is_deposed = all.iter().any(|other| other.has_deposed(self));
        // Retention may have emptied the newest copy. It competes by its end, unless its checkpoint shows that it is outdated.
        let without_batches = || self.checkpointed_epoch().or(newest_epoch).min(newest_epoch);
        let epoch = self.last.map_or_else(without_batches, |last| last.leader_epoch);
        // Among equals, a copy may have missed a DeleteRecords request, or have lost a segment.
        let deleted_below = self.partition.stored_log_start();
        let path = Reverse(files::real(self.partition.origin.path()));
        (self.failure.is_none(), !is_deposed, epoch, self.end, deleted_below, self.bytes, path)
    }

    /// Whether this copy was elected without the last records of a longer one, and has written nothing since.
    fn has_deposed(&self, longer: &Self) -> bool {
        let Some(directory) = self.partition.origin.directory().filter(|_| self.end < longer.end) else {
            return false;
        };
        let Some(written) = longer.last.and_then(|last| last.leader_epoch) else { return false };
        read_epochs(directory).entries().last().is_some_and(|own| {
            own.start_offset == self.end
                && own.epoch > written
                && Some(own.epoch) > longer.checkpointed_epoch()
        })
    }

    /// Returns the gaps of the chosen copy that this one reveals.
    pub(super) fn gaps_of(&self, chosen: &Self) -> Vec<Gap> {
        let unknown = |error: &LogError| {
            let text = format!("this replica may be newer than {}: {error}. {HOW_TO_CHOOSE}", chosen.name());
            vec![self.gap(Cause::UnknownReplica, text)]
        };
        if let Some(error) = &self.failure {
            return unknown(error);
        }
        let compare = || Ok([self.divergence(chosen)?, self.lost_lead(chosen)?, self.older_records(chosen)]);
        compare().map_or_else(|error| unknown(&error), |gaps| gaps.into_iter().flatten().collect())
    }

    /// Compares this copy's last batch with the one that the chosen copy has at its offset.
    fn divergence(&self, chosen: &Self) -> Result<Option<Gap>, LogError> {
        let Some(last) = self.last.filter(|last| chosen.last != Some(*last)) else { return Ok(None) };
        let other = chosen.partition.find(last.last_offset)?.map(|found| found.header);
        let other = other.filter(|other| other.first_known() <= last.last_offset);
        let name = chosen.name();
        if last.last_offset >= chosen.end
            || other.is_some_and(|other| other.leader_epoch != last.leader_epoch)
        {
            let text = format!(
                "this replica has diverged from {name}, which Kafka would serve. `topicfs diff` shows the records that only it has"
            );
            return Ok(Some(self.gap(Cause::OtherReplica, text)));
        }
        let text = format!(
            "this replica's records differ from those of {name} in the same leader epoch. {HOW_TO_CHOOSE}"
        );
        let differs = |other: &Header| other.crc != last.crc && other.is_as_written() && last.is_as_written();
        Ok(other.filter(differs).map(|_| self.gap(Cause::UnknownReplica, text)))
    }

    /// Reports a copy that would have been chosen if it had not lost its end.
    fn lost_lead(&self, chosen: &Self) -> Result<Option<Gap>, LogError> {
        let Some(lost) = self.partition.lost_end()? else { return self.damaged_end(chosen) };
        let epoch = self.checkpointed_epoch();
        let chosen_epoch = chosen.last.and_then(|last| last.leader_epoch);
        let was_longer = lost.offsets().is_some_and(|offsets| offsets.end > chosen.end.0);
        let was_newer = epoch > chosen_epoch.max(chosen.checkpointed_epoch());
        let was_outdated = epoch.is_some() && epoch < chosen_epoch;
        Ok((was_newer || was_longer && !was_outdated).then_some(lost))
    }

    /// Reports a copy whose end is damaged, if no checkpoint tells how far it had come.
    fn damaged_end(&self, chosen: &Self) -> Result<Option<Gap>, LogError> {
        let end = self.partition.segments()?.last().map(|last| last.end()).transpose()?;
        let is_unknown = end.is_some_and(|end| matches!(end.tail, Tail::Bad(_)))
            && self.partition.stored_high_watermark().is_none();
        let text =
            format!("the end of this replica is corrupt, so it may have been longer than {}", chosen.name());
        Ok(is_unknown.then(|| self.gap(Cause::OtherReplica, text)))
    }

    fn older_records(&self, chosen: &Self) -> Option<Gap> {
        let start = self.start.max(chosen.partition.stored_log_start().unwrap_or(Offset(0)));
        let end = self.end.min(chosen.start);
        let text = format!(
            "this replica has the older offsets {start}..{end}, which {} lacks. To read them, pass it as the only SOURCE",
            chosen.name()
        );
        (start < end && self.last.is_some())
            .then(|| self.gap(Cause::OtherReplica, text).with_offsets(start..end))
    }

    fn checkpointed_epoch(&self) -> Option<LeaderEpoch> {
        read_epochs(self.partition.origin.directory()?).latest()
    }

    fn name(&self) -> impl std::fmt::Display {
        self.partition.origin.path().display()
    }

    fn gap(&self, cause: Cause, text: String) -> Gap {
        Gap::at(self.partition.origin.path(), cause, text)
    }
}
