//! A seeded cluster with tellers, two stages of exactly-once applications, slow coordinators and wrong clocks.
//!
//! Tellers write to the topic `0`. The group `N` reads the topic `N`, and writes each input once to `N + 1`. The model knows the
//! transaction of each record, so it judges a cut without matching any marker.

use std::collections::{BTreeMap, BTreeSet};

use super::clocks::{Leader, Stamp};
use super::evidence::internal;
use crate::catalog::coordinators::transactional_ids::TransactionalId;
use crate::catalog::coordinators::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use crate::log::transactions::events::{TxnEvent, TxnEventKind};
use crate::units::{Offset, PartitionId, ProducerId, Timestamp, TopicPartition};

pub(super) const START_MS: i64 = 1_700_000_000_000;
const TOPICS: [&str; 3] = ["0", "1", "2"];
const PARTITIONS: PartitionId = 2;
/// A producer gets a new id at this epoch.
const LAST_EPOCH: i16 = 25;

pub(super) type Place = (TopicPartition, Offset);

#[derive(Debug)]
pub(super) struct Entry {
    pub(super) tick: i64,
    pub(super) stamp: Stamp,
    pub(super) event: Option<TxnEvent>,
    pub(super) transaction: usize,
    /// The input of a record, or the offset of a commit.
    pub(super) place: Option<Place>,
    pub(super) state: Option<TransactionalId>,
}

#[derive(Debug)]
enum Action {
    Write(TopicPartition, Option<Place>),
    Mark(TopicPartition, TxnEventKind),
    State(&'static str),
    BumpEpoch,
}

#[derive(Default)]
struct Producer {
    id: i64,
    epoch: i16,
    transaction: usize,
    partitions: BTreeSet<TopicPartition>,
    input: Option<TopicPartition>,
    /// The next one is last.
    actions: Vec<Action>,
    wakes_at: i64,
}

pub(super) struct Model {
    pub(super) random: fastrand::Rng,
    pub(super) logs: BTreeMap<TopicPartition, Vec<Entry>>,
    pub(super) leaders: BTreeMap<TopicPartition, Leader>,
    /// The true time in milliseconds.
    pub(super) tick: i64,
    /// The usual time between two actions.
    pub(super) pace: i64,
    skews: [i64; 3],
    /// Whether all transactions take the same time, so that the times of one fit the next.
    pub(super) is_regular: bool,
    pub(super) has_jumping_clocks: bool,
    producers: Vec<Producer>,
    transactions: usize,
}

impl Model {
    pub(super) fn new(seed: u64, paces: &[i64], max_skews: &[i64]) -> Self {
        let mut random = fastrand::Rng::with_seed(seed);
        let topics = TOPICS.into_iter().chain([OFFSETS_TOPIC, TRANSACTIONS_TOPIC]);
        let names =
            Vec::from_iter(topics.flat_map(|topic| (0..PARTITIONS).map(move |id| internal(topic, id))));
        let max_skew = *random.choice(max_skews).unwrap();
        Self {
            logs: names.iter().map(|name| (name.clone(), Vec::new())).collect(),
            leaders: names
                .into_iter()
                .map(|name| (name, Leader { epoch: 0, broker: random.i32(0..3) }))
                .collect(),
            tick: 0,
            pace: *random.choice(paces).unwrap(),
            skews: [(); 3].map(|()| random.i64(-max_skew..=max_skew)),
            is_regular: random.u8(..4) == 0,
            producers: (0..random.i64(1..8)).map(|id| Producer { id, ..Producer::default() }).collect(),
            has_jumping_clocks: false,
            transactions: 0,
            random,
        }
    }

    /// Lets up to so many paces pass.
    pub(super) fn pass(&mut self, paces: i64) {
        let until = self.tick + self.random.i64(paces / 2 * self.pace..=paces * self.pace);
        while let Some((tick, index)) =
            self.producers.iter().map(|one| one.wakes_at).zip(0..).min().filter(|(tick, _)| *tick < until)
        {
            self.tick = tick;
            self.act(index);
            let pause = if self.is_rare(150) { 40 } else { 2 } * self.pace;
            self.producers[index].wakes_at +=
                if self.is_regular { self.pace } else { self.random.i64(0..=pause) };
            if self.has_jumping_clocks && self.random.u8(..) == 0 {
                self.skews[self.random.usize(..3)] += self.random.i64(-30..30) * self.pace;
            }
            if self.is_rare(400) {
                let leader = self.random.choice(self.leaders.values_mut()).unwrap();
                *leader = Leader { epoch: leader.epoch + 1, broker: self.random.i32(0..3) };
            }
        }
        self.tick = until;
    }

    /// Stops a producer and its coordinator for good, wherever they are in a transaction.
    pub(super) fn stall_a_producer(&mut self) {
        self.random.choice(&mut self.producers).unwrap().wakes_at = i64::MAX;
    }

    fn is_rare(&mut self, one_in: u32) -> bool {
        !self.is_regular && self.random.u32(..one_in) == 0
    }

    fn act(&mut self, index: usize) {
        let producer = &mut self.producers[index];
        let (name, kind, place, state) = match producer.actions.pop() {
            None => return self.begin(index),
            Some(Action::BumpEpoch) => return producer.epoch += 1,
            Some(Action::Write(name, place)) => (name, Some(TxnEventKind::Data), place, None),
            Some(Action::Mark(name, kind)) => (name, Some(kind), None, None),
            Some(Action::State(state)) => {
                (internal(TRANSACTIONS_TOPIC, index as i32 % PARTITIONS), None, None, Some(state))
            }
        };
        if producer.epoch >= LAST_EPOCH && producer.actions.is_empty() {
            producer.id += 100;
            producer.epoch = 0;
        }
        // Another member may take the input over as soon as its offset is stable.
        producer.input.take_if(|_| name.topic == OFFSETS_TOPIC && kind != Some(TxnEventKind::Data));
        let Producer { id, epoch, transaction, .. } = *producer;
        let state = state.map(|state| TransactionalId {
            id: index.to_string(),
            producer: ProducerId(id),
            epoch,
            state: state.to_owned(),
            started: None,
            partitions: producer.partitions.iter().map(|name| (name.topic.clone(), name.partition)).collect(),
            timeout_ms: None,
        });
        let leader = self.leaders[&name];
        let drift = self.tick * i64::from(leader.broker) / 20_000;
        let timestamp = Timestamp(START_MS + self.tick + self.skews[leader.broker as usize] + drift);
        let event = kind.map(|kind| TxnEvent {
            kind,
            producer: ProducerId(id),
            epoch,
            offset: self.end(&name),
            timestamp,
        });
        let stamp = Stamp { time: timestamp, leader_epoch: Some(leader.epoch) };
        self.logs.entry(name).or_default().push(Entry {
            tick: self.tick,
            stamp,
            event,
            transaction,
            place,
            state,
        });
    }

    /// Every second producer uses transactions of version 2.
    fn begin(&mut self, index: usize) {
        let Some(writes) = self.choose_writes(index) else { return };
        let mut partitions: BTreeSet<_> = writes.iter().map(|(name, _)| name.clone()).collect();
        partitions.extend(self.is_rare(8).then(|| self.any_partition(TOPICS[index % 3])));
        let mut actions =
            if self.is_rare(20) { vec![Action::BumpEpoch, Action::State("Empty")] } else { Vec::new() };
        actions.push(Action::State("Ongoing"));
        actions.extend(writes.into_iter().map(|(name, place)| Action::Write(name, place)));
        let (prepare, kind, complete) = match self.is_rare(10) {
            true => ("PrepareAbort", TxnEventKind::Abort, "CompleteAbort"),
            false => ("PrepareCommit", TxnEventKind::Commit, "CompleteCommit"),
        };
        actions.extend(
            (index % 2 == 1).then_some(Action::BumpEpoch).into_iter().chain([Action::State(prepare)]),
        );
        let mut marked = Vec::from_iter(partitions.clone());
        if self.is_rare(15) {
            marked.extend(partitions.clone());
        }
        if !self.is_regular {
            self.random.shuffle(&mut marked);
        }
        actions
            .extend(marked.into_iter().map(|name| Action::Mark(name, kind)).chain([Action::State(complete)]));
        actions.reverse();
        self.transactions += 1;
        let producer = &mut self.producers[index];
        *producer =
            Producer { transaction: self.transactions, partitions, actions, ..std::mem::take(producer) };
    }

    fn choose_writes(&mut self, index: usize) -> Option<Vec<(TopicPartition, Option<Place>)>> {
        let Some(stage) = (index % 3).checked_sub(1) else {
            let other = if self.is_regular { internal("0", 1) } else { self.any_partition("0") };
            return Some(vec![(internal("0", 0), None), (other, None)]);
        };
        let input = self.any_partition(TOPICS[stage]);
        if self.producers.iter().any(|other| other.input.as_ref() == Some(&input)) {
            return None;
        }
        let from = self.commit(&input, Offset(i64::MAX)).unwrap_or_default();
        let (committed, stable) = self.committed(&input, self.end(&input));
        let read =
            Vec::from_iter(committed.into_iter().filter(|offset| (from..stable).contains(offset)).take(6));
        let commit = (home_of(&input), Some((input.clone(), read.last()?.next())));
        let outputs = read
            .into_iter()
            .map(|offset| (self.any_partition(TOPICS[stage + 1]), Some((input.clone(), offset))));
        let writes = outputs.chain([commit]).collect();
        self.producers[index].input = Some(input);
        Some(writes)
    }

    fn any_partition(&mut self, topic: &str) -> TopicPartition {
        internal(topic, self.random.i32(0..PARTITIONS))
    }

    pub(super) fn end(&self, name: &TopicPartition) -> Offset {
        Offset(self.logs[name].len() as i64)
    }

    /// Returns the committed records before `end`, and the last stable offset.
    pub(super) fn committed(&self, name: &TopicPartition, end: Offset) -> (Vec<Offset>, Offset) {
        let mut outcomes = vec![TxnEventKind::Data; self.transactions + 1];
        let mut committed = Vec::new();
        let mut stable = end;
        for entry in self.logs[name].iter().take(end.0 as usize).rev() {
            let event = entry.event.unwrap();
            match (event.kind, outcomes[entry.transaction]) {
                (TxnEventKind::Data, TxnEventKind::Data) => stable = event.offset,
                (TxnEventKind::Data, TxnEventKind::Commit) => committed.push(event.offset),
                (TxnEventKind::Data, TxnEventKind::Abort) => {}
                (marker, _) => outcomes[entry.transaction] = marker,
            }
        }
        committed.reverse();
        (committed, stable)
    }

    /// Returns the group's offset in an input, if its partition of `__consumer_offsets` ends at `end`.
    pub(super) fn commit(&self, input: &TopicPartition, end: Offset) -> Option<Offset> {
        let home = home_of(input);
        let log = &self.logs[&home];
        let mut commits = self
            .committed(&home, end)
            .0
            .into_iter()
            .filter_map(|offset| log[offset.0 as usize].place.as_ref());
        commits.rfind(|(name, _)| name == input).map(|(_, offset)| *offset)
    }
}

pub(super) fn home_of(input: &TopicPartition) -> TopicPartition {
    internal(OFFSETS_TOPIC, (input.topic != "0").into())
}
