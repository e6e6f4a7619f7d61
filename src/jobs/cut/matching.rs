//! Finds all transactions that each marker may belong to.
//!
//! A producer's markers in a partition have the order of the transactions that list it. With transactions of version 2 (KIP-890),
//! the epoch names the transaction. In version 1, thousands share an epoch, so each way to pair the two sequences is tried.
//! A way is ruled out if an outcome differs, or if no skew of the clocks puts each marker between its Prepare and its Complete.

use std::collections::{BTreeMap, HashMap};
use std::ops::RangeInclusive;

use super::clocks::{Leader, Skew, Skews, Stamp};
use super::evidence::{Evidence, MAX_SKEW_MS, internal};
use super::journal::{Chain, Journal, Transaction};
use super::trail::{Marker, Trail};
use crate::catalog::coordinators::TRANSACTIONS_TOPIC;
use crate::client::BrokerId;
use crate::units::{PartitionId, ProducerId, Timestamp, TopicPartition};

/// The number of a transaction in its chain, from 1 on.
pub(super) type Rank = usize;
/// All transactions before the journal's, and all behind them.
pub(super) const PAST: Rank = 0;
pub(super) const FUTURE: Rank = usize::MAX;

/// Older times are not compared, since a clock may have been set since.
const RECENT_MS: i64 = 10 * 60 * 1000;
/// The search ends after so many steps for each marker and each candidate. Older markers then stay unmatched.
const STEPS: usize = 32;

/// The markers and the transactions that one transactional id has in one partition.
pub(super) struct Sequence<'a> {
    pub(super) name: &'a TopicPartition,
    pub(super) trail: &'a Trail,
    /// The id's last producer.
    pub(super) owner: ProducerId,
    /// `None` if no journal has the id.
    home: Option<Home<'a>>,
    leader: Option<Leader>,
    horizon: Option<Timestamp>,
    pub(super) transactions: Vec<(Rank, &'a Transaction)>,
    pub(super) markers: Vec<&'a Marker>,
    /// The possible transactions of each marker.
    pub(super) ranks: Vec<RangeInclusive<Rank>>,
}

#[derive(Clone, Copy)]
struct Home<'a> {
    partition: PartitionId,
    leader: Option<Leader>,
    journal: &'a Journal,
    chain: &'a Chain,
}

/// The number of a transaction in a sequence. 0 is the past, and the one behind the last is the future.
type Slot = usize;
/// The slots that a marker may have, each with the skews that allow it.
type Candidates = BTreeMap<Slot, Skew>;

/// The times that a search goes by.
struct Times {
    skews: Skews,
    since: Timestamp,
}

/// Sets the ranks by epochs, outcomes and order alone.
pub(super) fn match_without_clocks(all: &mut [Sequence<'_>]) {
    all.iter_mut().for_each(|one| one.set_ranks(&one.search(None).unwrap_or_default()));
}

/// Sets the ranks by the times too, unless these show that a clock has jumped.
pub(super) fn match_by_clocks(all: &mut [Sequence<'_>], evidence: &Evidence<'_>) {
    all.iter_mut().for_each(|one| one.ranks.clear());
    let newest = evidence
        .journals
        .values()
        .filter_map(|journal| Some(journal.last?.time))
        .max()
        .unwrap_or(Timestamp(0));
    let mut times = Times {
        skews: Skews::new(newest, evidence.horizon.map_or(Skew::ANY, |_| Skew::up_to(MAX_SKEW_MS))),
        since: Timestamp(evidence.horizon.unwrap_or(newest).0.saturating_sub(RECENT_MS)),
    };
    // The second round has the skews that the first one has proved.
    let is_sound = (0..2).all(|_| {
        all.iter_mut().filter(|one| !one.is_matched()).all(|one| one.match_by(&mut times).is_some())
    });
    if !is_sound {
        match_without_clocks(all);
    }
}

/// Returns all sequences, still without ranks.
pub(super) fn sequences<'a>(evidence: &'a Evidence<'_>) -> Vec<Sequence<'a>> {
    let mut all = BTreeMap::new();
    let mut homes = HashMap::new();
    for (partition, journal) in &evidence.journals {
        let leader = evidence.leaders.get(&internal(TRANSACTIONS_TOPIC, *partition)).copied();
        for chain in journal.chains.values() {
            let home = Home { partition: *partition, leader, journal, chain };
            let owner = chain.present.0;
            homes.extend(chain.producers().map(|producer| (producer, home)));
            for (rank, transaction) in (1..).zip(&chain.transactions) {
                for name in transaction.partitions.iter().filter(|name| evidence.trails.contains_key(name)) {
                    let new = || Sequence::new(evidence, name, owner, Some(home));
                    all.entry((name, owner)).or_insert_with(new).transactions.push((rank, transaction));
                }
            }
        }
    }
    for (name, trail) in &evidence.trails {
        for marker in &trail.markers {
            let home = homes.get(&marker.producer).copied();
            let owner = home.map_or(marker.producer, |home| home.chain.present.0);
            all.entry((name, owner))
                .or_insert_with(|| Sequence::new(evidence, name, owner, home))
                .markers
                .push(marker);
        }
    }
    all.into_values().collect()
}

impl<'a> Sequence<'a> {
    fn new(
        evidence: &'a Evidence<'_>,
        name: &'a TopicPartition,
        owner: ProducerId,
        home: Option<Home<'a>>,
    ) -> Self {
        Self {
            name,
            trail: &evidence.trails[name],
            owner,
            home,
            leader: evidence.leaders.get(name).copied(),
            horizon: evidence.horizon,
            transactions: Vec::new(),
            markers: Vec::new(),
            ranks: Vec::new(),
        }
    }

    /// Whether an anchor shows that a transaction has no marker before the trail.
    pub(super) fn is_anchored(&self, rank: Rank) -> bool {
        let Some(positions) = self.trail.anchor() else { return false };
        let anchor = self.home.and_then(|home| positions.get(&home.partition));
        rank == FUTURE || self.of_rank(rank).zip(anchor).is_some_and(|(one, anchor)| one.offset >= *anchor)
    }

    pub(super) fn is_settled(&self, rank: Rank) -> bool {
        self.of_rank(rank).map_or(rank == PAST, |one| one.is_settled)
    }

    fn of_rank(&self, rank: Rank) -> Option<&Transaction> {
        self.home?.chain.transactions.get(rank.checked_sub(1)?)
    }

    fn is_matched(&self) -> bool {
        self.ranks.len() == self.markers.len() && self.ranks.iter().all(|ranks| ranks.start() == ranks.end())
    }

    /// Sets the ranks, and adds the skew that they prove. Returns `None` if the times contradict each other.
    fn match_by(&mut self, times: &mut Times) -> Option<()> {
        let Some(found) = self.search(Some(times)) else {
            self.set_ranks(&[]);
            return self.search(None).is_none().then_some(());
        };
        self.set_ranks(&found);
        let certain = self.markers.iter().rev().zip(&found).find_map(|(marker, candidates)| {
            let (slot, skew) = candidates.first_key_value().filter(|_| candidates.len() == 1)?;
            Some((self.brokers(marker, *slot)?, *skew, marker.stamp.time))
        });
        certain.map_or(Some(()), |(brokers, skew, time)| times.skews.learn(brokers, skew, time))
    }

    /// `found` begins with the last marker. A marker without candidates may belong to any earlier transaction.
    fn set_ranks(&mut self, found: &[Candidates]) {
        let mut highest = self.last_slot();
        let mut ranks = Vec::new();
        for index in 0..self.markers.len() {
            let mut slots = found.get(index).into_iter().flat_map(Candidates::keys).copied();
            highest = slots.clone().next_back().unwrap_or(highest);
            ranks.push(self.rank(slots.next().unwrap_or(0))..=self.rank(highest));
        }
        ranks.reverse();
        self.ranks = ranks;
    }

    fn last_slot(&self) -> Slot {
        self.transactions.len() + usize::from(self.horizon.is_some())
    }

    fn rank(&self, slot: Slot) -> Rank {
        slot.checked_sub(1)
            .map_or(PAST, |index| self.transactions.get(index).map_or(FUTURE, |(rank, _)| *rank))
    }

    /// Returns the candidates of the last markers, the newest first. `None` if no way fits.
    fn search(&self, times: Option<&Times>) -> Option<Vec<Candidates>> {
        let mut found = self.search_back(times)?;
        let oldest = self.markers.len() - found.len();
        if oldest == 0
            && let Some(index) = self.transactions.iter().position(|(rank, _)| self.is_anchored(*rank))
        {
            found.last_mut()?.retain(|slot, _| *slot <= index + 1);
        }
        // A candidate counts only if its way leads back to the oldest marker.
        found.reverse();
        for (index, pair) in self.markers[oldest..].windows(2).enumerate() {
            let confirmed = |(slot, skew): (&Slot, &Skew)| {
                let ways = self.slots_before(pair[1], *slot).filter_map(|before| {
                    self.carried(*found[index].get(&before)?, (pair[0], before), (pair[1], *slot)).and(*skew)
                });
                Some((*slot, ways.reduce(Skew::or)?))
            };
            found[index + 1] = found[index + 1].iter().filter_map(confirmed).collect();
        }
        found.reverse();
        found.iter().all(|candidates| !candidates.is_empty()).then_some(found)
    }

    fn search_back(&self, times: Option<&Times>) -> Option<Vec<Candidates>> {
        let last = self.markers.last()?;
        let slots = self.transactions.partition_point(|(_, one)| one.is_settled)..=self.last_slot();
        let mut steps = STEPS * (self.markers.len() + slots.clone().count());
        let mut found =
            vec![slots.filter_map(|slot| Some((slot, self.fit(last, slot, times)?))).collect::<Candidates>()];
        for pair in self.markers.windows(2).rev() {
            // All older markers belong to the past too.
            if found.last()?.keys().all(|slot| *slot == 0) {
                break;
            }
            let mut earlier = Candidates::new();
            for (slot, skew) in found.last()? {
                for before in self.slots_before(pair[1], *slot) {
                    let carried = self.carried(*skew, (pair[1], *slot), (pair[0], before));
                    if let Some(skew) = self.fit(pair[0], before, times).and_then(|own| own.and(carried)) {
                        earlier.entry(before).and_modify(|other| *other = other.or(skew)).or_insert(skew);
                    }
                }
            }
            let Some(rest) = steps.checked_sub(earlier.len()) else { break };
            steps = rest;
            found.push(earlier);
        }
        Some(found)
    }

    /// Returns the possible slots of the marker before this one. A new coordinator repeats markers, which then end no records.
    fn slots_before(&self, marker: &Marker, slot: Slot) -> RangeInclusive<Slot> {
        let may_share = marker.first.is_none() || matches!(self.rank(slot), PAST | FUTURE);
        slot.saturating_sub(1)..=if may_share { slot } else { slot - 1 }
    }

    /// Returns what the skew at one marker tells of that at its neighbour.
    fn carried(&self, skew: Skew, from: (&Marker, Slot), to: (&Marker, Slot)) -> Skew {
        let clocks = |(marker, slot): (&Marker, Slot)| {
            (marker.stamp.leader_epoch, self.stamp(slot).map(|stamp| stamp.leader_epoch))
        };
        if clocks(from) == clocks(to) { skew.drifted(from.0.stamp.time, to.0.stamp.time) } else { Skew::ANY }
    }

    /// Returns the end of the past, or else the coordinator's time before a slot's markers.
    fn stamp(&self, slot: Slot) -> Option<Stamp> {
        match self.rank(slot) {
            PAST => Some(self.home?.chain.past?.until),
            FUTURE => self.home?.journal.last,
            rank => Some(self.of_rank(rank)?.prepared),
        }
    }

    fn brokers(&self, marker: &Marker, slot: Slot) -> Option<(BrokerId, BrokerId)> {
        marker.stamp.broker(self.leader).zip(self.stamp(slot)?.broker(self.home?.leader))
    }

    /// Returns the skews with which a marker can have a slot.
    fn fit(&self, marker: &Marker, slot: Slot, times: Option<&Times>) -> Option<Skew> {
        let Marker { producer, epoch, is_commit, stamp: Stamp { time, .. }, .. } = *marker;
        let may_be_unknown = self.horizon.is_some_and(|horizon| time >= horizon);
        let Some(Home { chain, .. }) = self.home else {
            return (may_be_unknown == (slot > 0)).then_some(Skew::ANY);
        };
        let edge = self.stamp(slot).map(|stamp| stamp.time);
        let (fits, from, to) = match self.rank(slot) {
            PAST => (
                chain.past.is_some_and(|past| producer == past.producer && epoch <= past.last_epoch),
                None,
                edge,
            ),
            FUTURE => (may_be_unknown && producer == chain.present.0 && epoch >= chain.present.1, edge, None),
            rank => {
                let own = self.of_rank(rank)?;
                (own.identity == (producer, epoch) && own.is_commit == is_commit, edge, own.completed_at())
            }
        };
        let Some(Times { skews, since }) = times.filter(|_| fits) else { return fits.then_some(Skew::ANY) };
        let own = Skew::between(time, from.filter(|from| from >= since), to.map(|to| to.max(*since)));
        own.and(skews.get(self.brokers(marker, slot), time))
    }
}
