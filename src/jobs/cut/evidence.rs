//! All that a cut goes by, and the reasons why that may not be enough.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap, HashSet};

use super::clocks::Leader;
use super::commit_log::CommitLog;
use super::journal::Journal;
use super::trail::Trail;
use crate::catalog::coordinators::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use crate::jobs::observer::path_of;
use crate::units::{Offset, PartitionId, ProducerId, Timestamp, TopicPartition};

/// The largest clock skew between brokers that the cut of disks allows for. A live cluster may have any skew.
pub(super) const MAX_SKEW_MS: i64 = 30_000;

#[derive(Default)]
pub(super) struct Evidence<'a> {
    /// The saved partitions, and those of `__consumer_offsets`.
    pub(super) trails: BTreeMap<TopicPartition, Cow<'a, Trail>>,
    pub(super) journals: BTreeMap<PartitionId, Journal>,
    pub(super) commits: BTreeMap<PartitionId, CommitLog>,
    pub(super) leaders: HashMap<TopicPartition, Leader>,
    /// The producers of old open transactions for which no coordinator writes markers.
    pub(super) unprepared: HashSet<ProducerId>,
    /// On disks, any log may lack what was written from this time on. The journals of a live cluster end after all other logs.
    pub(super) horizon: Option<Timestamp>,
}

/// The reason why no cut is known.
#[derive(Debug, Clone, thiserror::Error)]
pub(in crate::jobs) enum Doubt {
    #[error("{0} is hidden or missing, or the user lacks the ACL READ on it")]
    Hidden(&'static str),
    #[error("{0}")]
    Unreadable(String),
    #[error(
        "the internal topics have too many recent records, for example after a hanging transaction in {OFFSETS_TOPIC}"
    )]
    TooMany,
    #[error("{}: the recent records of {TRANSACTIONS_TOPIC} don't mention the transaction at offset {}", path_of(.0), .1)]
    UnknownProducer(TopicPartition, Offset),
    #[error("{}: the brokers' clocks and epochs don't show which transactions the last markers belong to", path_of(.0))]
    Unmatched(TopicPartition),
    #[error("{}: an unfinished transaction reaches back to records that are deleted, compacted or not read", path_of(.0))]
    BeyondReach(TopicPartition),
    #[error("{}: Kafka has removed records that the last transactions may depend on", path_of(.0))]
    Removed(TopicPartition),
    #[error("the cleaner or Kafka Streams has removed recent records")]
    Overtaken,
    #[error("the first transactions have begun during the run")]
    Unexpected,
}

impl Doubt {
    /// Whether later ends of the same cluster may have a cut.
    pub(in crate::jobs) const fn may_pass(&self) -> bool {
        matches!(self, Self::Unmatched(_) | Self::BeyondReach(_) | Self::Overtaken | Self::Unexpected)
    }
}

pub(super) fn internal(topic: &str, partition: PartitionId) -> TopicPartition {
    TopicPartition { topic: topic.to_owned(), partition }
}

impl Evidence<'_> {
    /// Fails if a transaction may lack markers although no journal has its Prepare record.
    pub(super) fn check(&self) -> Result<(), Doubt> {
        for (partition, journal) in &self.journals {
            if journal.offsets.start > journal.settled_below {
                return Err(Doubt::Overtaken);
            }
            if journal.chains.values().filter_map(|chain| chain.past).any(|past| !past.is_settled) {
                return Err(Doubt::BeyondReach(internal(TRANSACTIONS_TOPIC, *partition)));
            }
            let mut listed =
                journal.chains.values().flat_map(|chain| &chain.transactions).flat_map(|one| &one.partitions);
            if listed.any(|name| name.topic == OFFSETS_TOPIC && !self.trails.contains_key(name)) {
                return Err(Doubt::Hidden(OFFSETS_TOPIC));
            }
        }
        self.horizon.map_or(Ok(()), |horizon| self.check_removed_markers(horizon))?;
        self.check_producers()
    }

    /// On disks, its markers are the only trace of a transaction that is newer than its coordinator's log.
    fn check_removed_markers(&self, horizon: Timestamp) -> Result<(), Doubt> {
        if let Some((name, _)) =
            self.trails.iter().find(|(_, trail)| trail.unlisted.values().any(|time| *time >= horizon))
        {
            return Err(Doubt::Removed(name.clone()));
        }
        // Deleted records matter only if a recent transaction has read them.
        for (partition, log) in &self.commits {
            let recent = self.trails[&internal(OFFSETS_TOPIC, *partition)].recent_start();
            for ((_, input), entries) in &log.entries {
                let Some(trail) = self.trails.get(input).filter(|trail| trail.anchor().is_none()) else {
                    continue;
                };
                let old = entries.range(..recent).next_back().and_then(|(_, entry)| entry.commit.as_ref());
                let has_read = entries.range(recent..).any(|(_, entry)| entry.marker.is_some());
                if has_read && old.is_none_or(|old| old.offset < trail.offsets.start) {
                    return Err(Doubt::Removed(input.clone()));
                }
            }
        }
        Ok(())
    }

    /// Returns the open transactions that may have a Prepare record before the journals, each with its first offset.
    pub(super) fn unknown_open_transactions(
        &self,
    ) -> impl Iterator<Item = (&TopicPartition, ProducerId, Offset)> {
        // An open transaction that no coordinator knows will never commit.
        let may_lack_records = !self.journals.values().all(Journal::is_whole);
        let open = self.trails.iter().flat_map(|(name, trail)| {
            trail.open.iter().map(move |(producer, first)| (name, *producer, *first))
        });
        open.filter(move |(_, producer, _)| {
            may_lack_records && !self.is_known(*producer) && !self.unprepared.contains(producer)
        })
    }

    fn is_known(&self, producer: ProducerId) -> bool {
        self.journals.values().any(|journal| journal.producers.contains(&producer))
    }

    fn check_producers(&self) -> Result<(), Doubt> {
        if let Some((name, _, first)) = self.unknown_open_transactions().next() {
            return Err(Doubt::UnknownProducer(name.clone(), first));
        }
        // Disks that don't know the producer of such a marker lack a journal.
        let witnessed = self.horizon.map_or(0..0, |horizon| horizon.0 - MAX_SKEW_MS..horizon.0);
        for (name, trail) in &self.trails {
            let mut ended = trail.markers.iter().filter(|marker| witnessed.contains(&marker.stamp.time.0));
            if let Some(marker) = ended.find(|marker| !self.is_known(marker.producer)) {
                return Err(Doubt::UnknownProducer(name.clone(), marker.offset));
            }
        }
        Ok(())
    }
}
