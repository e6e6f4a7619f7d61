//! Tells whether retention or Kafka Streams explains the move of a log start offset.
//!
//! Retention by time deletes a segment only if all its records have expired. Retention by size leaves at least `retention.bytes`.
//! So a deletion is a loss only if a deleted record had not expired, and the log is now smaller than `retention.bytes`.
//! Close to either limit the cause stays unknown, since the broker has its own clock and its own count of bytes.

use std::ops::Range;

use super::draft::DraftRun;
use super::shrunk_logs::ShrunkLog;
use super::streams::{is_repartition_topic, own_commit};
use crate::archive::backup::clock::RunTimes;
use crate::archive::backup::inventory::{Inventory, LogId};
use crate::archive::backup::rebuilding::batches;
use crate::archive::backup::store::or_unreadable;
use crate::archive::backup::topics::Topic;
use crate::jobs::cleanup::Cleanup;
use crate::log::LogError;
use crate::opened::options::topic_configs::{CLEANUP_POLICY, RETENTION_BYTES};
use crate::units::{Offset, Timestamp};
use crate::write::append::now;

/// A broker's clock may be so far ahead.
const CLOCK_MARGIN_MS: i64 = 5 * 60 * 1000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Judgement {
    Ordinary,
    Unknown,
    Loss,
}

/// Saved offsets that the source has deleted.
pub(super) struct Deletion<'a> {
    log: &'a ShrunkLog,
    offsets: Range<Offset>,
    rule: Rule,
}

enum Rule {
    Decided(Judgement),
    /// The shortest limits that the topic had at the two runs.
    Retention(Cleanup),
}

/// A mistaken `retention.ms` deletes records too, and looks like any retention afterwards.
pub(super) fn has_shorter_retention(topic: &Topic, earlier: &Topic) -> bool {
    let both = Cleanup::of(&earlier.description).zip(Cleanup::of(&topic.description));
    both.is_some_and(|(old, new)| shortest(old, new) != old)
}

impl<'a> Deletion<'a> {
    pub(super) fn new(
        draft: &DraftRun<'_>,
        log: &'a ShrunkLog,
        offsets: Range<Offset>,
        earlier: &Topic,
    ) -> Self {
        let topic = &draft.topics.current[&log.name.topic];
        let commit_in =
            |topic: &Topic| own_commit(&log.name, &topic.commits).map(|(_, commit)| commit.offset);
        // An application at work may have purged more since its commit was read.
        let is_stuck = commit_in(topic).is_some_and(|commit| commit < offsets.end)
            && commit_in(topic) == commit_in(earlier);
        // A broker's disk also loses the segments that have gone to tiered storage.
        let is_offloaded = draft.opened.source.has_local_files()
            && topic.config("remote.storage.enable").is_some_and(|value| value == "true");
        let rule = match known_cleanup(topic) {
            _ if is_repartition_topic(&log.name.topic) && !is_stuck => Rule::Decided(Judgement::Ordinary),
            Some(new) if !is_offloaded => {
                Rule::Retention(shortest(known_cleanup(earlier).unwrap_or(new), new))
            }
            _ => Rule::Decided(Judgement::Unknown),
        };
        Self { log, offsets, rule }
    }

    pub(super) const fn needs_segments(&self) -> bool {
        matches!(self.rule, Rule::Retention(cleanup) if cleanup.retention_ms.is_some() || cleanup.retention_bytes.is_some())
    }

    /// `inventory` has the segments of the saved log.
    pub(super) fn judge(
        &self,
        draft: &DraftRun<'_>,
        inventory: &Inventory,
        times: &RunTimes,
    ) -> Result<Judgement, LogError> {
        let cleanup = match self.rule {
            Rule::Decided(judgement) => return Ok(judgement),
            Rule::Retention(_) if !self.needs_segments() => return Ok(Judgement::Loss),
            Rule::Retention(_) if inventory.of(&self.log.saved_id()).is_empty() => {
                return Ok(Judgement::Unknown);
            }
            Rule::Retention(cleanup) => cleanup,
        };
        let by_size = cleanup
            .retention_bytes
            .map_or(Ok(Judgement::Loss), |limit| self.judge_size(draft, inventory, limit))?;
        let by_time = match cleanup.retention_ms {
            _ if by_size == Judgement::Ordinary => return Ok(by_size),
            None => Judgement::Loss,
            Some(_) if times.may_be_behind() => Judgement::Unknown,
            Some(_) => self.judge_time(draft, inventory, cleanup)?,
        };
        Ok(match by_time {
            // The cleaner may have removed the young records first, and shrunk the log afterwards.
            Judgement::Loss if cleanup.compacts => Judgement::Unknown,
            Judgement::Loss => by_size,
            _ => by_time,
        })
    }

    fn judge_size(
        &self,
        draft: &DraftRun<'_>,
        inventory: &Inventory,
        limit: u64,
    ) -> Result<Judgement, LogError> {
        let name = &self.log.name;
        let log = &draft.topics.current[&name.topic].logs[&name.partition];
        let id = LogId::new(&name.topic, name.partition, log);
        let segments = inventory.of(&id).iter().chain(draft.new_segments.of(&id));
        let mut segments = segments.filter(|segment| segment.name.end > log.start);
        let first = segments.next();
        let mut left: u64 = segments.map(|segment| segment.bytes).sum();
        // The leader also counts batches that are not replicated yet.
        let nearly_full = limit - limit / 10;
        // The first segment may also have deleted batches. It is read only if the result depends on them.
        if let Some(first) = first.filter(|first| left < limit && left + first.bytes >= nearly_full) {
            let Ok(bytes) = or_unreadable(draft.store.get_checked(&id.file(first)))? else {
                return Ok(Judgement::Unknown);
            };
            let kept = batches(&bytes).filter(|(_, batch)| batch.header.last_offset >= log.start);
            left += kept.map(|(positions, _)| positions.end - positions.start).sum::<u64>();
        }
        Ok(if left >= limit {
            Judgement::Ordinary
        } else if left < nearly_full && log.faults.is_empty() && log.losses.is_empty() {
            Judgement::Loss
        } else {
            Judgement::Unknown
        })
    }

    fn judge_time(
        &self,
        draft: &DraftRun<'_>,
        inventory: &Inventory,
        cleanup: Cleanup,
    ) -> Result<Judgement, LogError> {
        let judge =
            |ahead_ms| self.judge_age(draft, inventory, cleanup.horizon(Timestamp(now().0 + ahead_ms)));
        Ok(match judge(0)? {
            Judgement::Loss if judge(CLOCK_MARGIN_MS)? != Judgement::Loss => Judgement::Unknown,
            judgement => judgement,
        })
    }

    /// Looks for a deleted batch that is newer than `horizon`. The names of segments tell that, except at the two ends.
    fn judge_age(
        &self,
        draft: &DraftRun<'_>,
        inventory: &Inventory,
        horizon: Timestamp,
    ) -> Result<Judgement, LogError> {
        let id = self.log.saved_id();
        let deleted = inventory.of(&id).iter().take_while(|segment| segment.name.base < self.offsets.end);
        for segment in deleted.filter(|segment| segment.name.newest.0 > horizon) {
            if self.offsets.contains(&segment.name.newest.1) {
                return Ok(Judgement::Loss);
            }
            let Ok(bytes) = or_unreadable(draft.store.get_checked(&id.file(segment)))? else {
                return Ok(Judgement::Unknown);
            };
            let mut young = batches(&bytes)
                .map(|(_, batch)| batch.header)
                .filter(|header| header.max_timestamp > horizon);
            if young.any(|header| {
                header.first_known() < self.offsets.end && header.last_offset >= self.offsets.start
            }) {
                return Ok(Judgement::Loss);
            }
        }
        Ok(Judgement::Ordinary)
    }
}

/// `None` without the right `DESCRIBE_CONFIGS`, and for a disk that lacks the defaults of its brokers.
fn known_cleanup(topic: &Topic) -> Option<Cleanup> {
    let cleanup = Cleanup::of(&topic.description)?;
    let only_compacts = topic.config(CLEANUP_POLICY).is_some_and(|policy| policy == "compact");
    (only_compacts || !cleanup.is_time_assumed && topic.config(RETENTION_BYTES).is_some()).then_some(cleanup)
}

fn shortest(old: Cleanup, new: Cleanup) -> Cleanup {
    Cleanup {
        compacts: old.compacts || new.compacts,
        retention_ms: old.retention_ms.into_iter().chain(new.retention_ms).min(),
        retention_bytes: old.retention_bytes.into_iter().chain(new.retention_bytes).min(),
        ..old
    }
}
