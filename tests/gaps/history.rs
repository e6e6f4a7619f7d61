//! A model of three brokers that replicate the topic `t` and the commits of the group `g`.

use std::collections::HashMap;

use kafka_protocol::records::Compression;

use crate::common::batches::Plan;
use crate::common::model::Numbers;
use crate::common::shown::ShownRecord;

/// The logs of each broker.
pub const LOGS: [(&str, usize); 3] = [("t", 0), ("t", 1), ("__consumer_offsets", 0)];
pub const COMMITS: usize = 2;
const PRODUCERS: usize = 2;

#[derive(Debug, Clone)]
pub struct Batch {
    /// No other batch of the history has this number.
    pub serial: usize,
    pub epoch: i32,
    pub plan: Plan,
}

#[derive(Debug, Clone, Default)]
pub struct Segment {
    pub base: i64,
    pub batches: Vec<Batch>,
}

#[derive(Debug, Clone)]
pub struct Log {
    /// All batches, as if nothing were ever deleted or compacted.
    pub written: Vec<Batch>,
    pub segments: Vec<Segment>,
    pub cleaned_below: i64,
}

#[derive(Debug, Clone)]
pub struct Broker {
    is_up: bool,
    /// How often the topic was created, as far as this broker knows.
    pub life: u8,
    pub logs: [Log; 3],
}

pub struct History {
    pub brokers: [Broker; 3],
    /// It leads all partitions, so its logs are those that Kafka serves.
    pub leader: usize,
    epoch: i32,
    serial: usize,
    /// The topic has either compaction, or transactions and retention.
    is_compacted: bool,
    pub numbers: Numbers,
}

impl Batch {
    pub fn bytes(&self) -> Vec<u8> {
        let mut bytes = self.plan.bytes();
        bytes[12..16].copy_from_slice(&self.epoch.to_be_bytes());
        bytes
    }
}

impl Log {
    pub fn new() -> Self {
        Self { written: Vec::new(), segments: vec![Segment::default()], cleaned_below: 0 }
    }

    pub fn end(&self) -> i64 {
        self.written.last().map_or(0, |batch| batch.plan.last + 1)
    }

    /// Returns the number of the first batches that both logs have.
    pub fn common_with(&self, other: &Self) -> usize {
        self.written.iter().zip(&other.written).take_while(|(own, other)| own.serial == other.serial).count()
    }

    /// Returns the stored records that a consumer with `read_committed` may ever see.
    pub fn committed(&self) -> Vec<ShownRecord> {
        let is_committed = |Batch { plan, .. }: &&Batch| {
            let later = self.written.iter().map(|later| &later.plan).filter(|later| later.base > plan.base);
            let marker = later.filter(|later| later.producer == plan.producer).find_map(|later| later.marker);
            !plan.is_transactional || marker == Some(true)
        };
        let stored = self.segments.iter().flat_map(|segment| &segment.batches);
        stored.filter(is_committed).flat_map(|batch| batch.plan.records.clone()).collect()
    }

    /// Each replica rolls at offsets of its own, and its last segment may be empty.
    pub fn push(&mut self, batch: Batch, numbers: &mut Numbers) {
        self.segments.last_mut().unwrap().batches.push(batch.clone());
        self.written.push(batch);
        if numbers.below(4) == 0 {
            self.segments.push(Segment { base: self.end(), batches: Vec::new() });
        }
    }

    /// Cuts what the leader lacks, and fetches the rest.
    pub fn follow(&mut self, leader: &Self, numbers: &mut Numbers) {
        let common = self.common_with(leader);
        self.written.truncate(common);
        let end = self.end();
        self.segments.retain(|segment| segment.base <= end);
        self.segments.iter_mut().for_each(|segment| segment.batches.retain(|batch| batch.plan.last < end));
        if self.segments.last().is_none_or(|last| last.base < end && self.cleaned_below >= end) {
            self.segments.push(Segment { base: end, batches: Vec::new() });
        }
        self.cleaned_below = self.cleaned_below.min(end);
        leader.written[common..].iter().for_each(|batch| self.push(batch.clone(), numbers));
    }

    fn compact(&mut self) {
        let (active, sealed) = self.segments.split_last_mut().unwrap();
        let records =
            sealed.iter().flat_map(|segment| &segment.batches).flat_map(|batch| &batch.plan.records);
        let latest: HashMap<_, _> = records.map(|record| (record.key.clone(), record.offset)).collect();
        for segment in sealed {
            segment.batches.retain_mut(|Batch { plan, .. }| {
                plan.records.retain(|record| latest[&record.key] == record.offset);
                !plan.records.is_empty()
            });
        }
        self.cleaned_below = active.base;
    }
}

impl History {
    pub fn random(seed: u64) -> Self {
        let broker = Broker { is_up: true, life: 1, logs: LOGS.map(|_| Log::new()) };
        let brokers = [(); 3].map(|()| broker.clone());
        let mut history = Self {
            brokers,
            leader: 0,
            epoch: 0,
            serial: 0,
            is_compacted: seed % 3 == 2,
            numbers: Numbers::new(seed),
        };
        for _ in 0..24 {
            history.disturb();
            (0..LOGS.len()).for_each(|log| history.produce(log));
        }
        for producer in (0..PRODUCERS).filter(|_| seed % 3 != 2) {
            (0..COMMITS).for_each(|log| history.end_transaction(log, producer));
        }
        history
    }

    /// Returns the brokers that have all of the leader's log.
    pub fn in_sync(&self, log: usize) -> Vec<usize> {
        let leader = &self.brokers[self.leader].logs[log];
        (0..3)
            .filter(|node| self.brokers[*node].logs[log].common_with(leader) == leader.written.len())
            .collect()
    }

    fn disturb(&mut self) {
        let node = self.numbers.below(3);
        let partition = self.numbers.below(2);
        let broker = &mut self.brokers[node];
        match self.numbers.below(30) {
            0..4 if node != self.leader => broker.is_up = false,
            4..8 => broker.is_up = true,
            8..12 => self.elect(node),
            12..16 if broker.is_up && self.is_compacted => {
                [partition, COMMITS].into_iter().for_each(|log| broker.logs[log].compact());
            }
            12..14 if broker.is_up && broker.logs[partition].segments.len() > 1 => {
                broker.logs[partition].segments.remove(0);
            }
            16 => {
                let life = self.brokers[self.leader].life + 1;
                self.brokers[self.leader].learn(life);
            }
            17..27 if !self.is_compacted => self.end_transaction(partition, node % PRODUCERS),
            _ => {}
        }
    }

    /// A broker that was down becomes the leader only if all others are down.
    fn elect(&mut self, node: usize) {
        if !self.brokers[node].is_up {
            self.brokers.iter_mut().enumerate().for_each(|(other, broker)| broker.is_up = other == node);
        }
        let life = self.brokers[self.leader].life;
        self.brokers[node].learn(life);
        self.leader = node;
        self.epoch += 1;
    }

    fn produce(&mut self, log: usize) {
        let end = self.brokers[self.leader].logs[log].end();
        let count = 1 + self.numbers.below(3) as i64;
        let time = 1_700_000_000_000 + self.serial as i64;
        let record = |offset| match log {
            COMMITS => commit(offset, time, self.serial as i64),
            _ => ShownRecord::new(offset, time, format!("v-{log}-{offset}-{}", self.serial))
                .with_key(format!("k{}", self.numbers.below(8))),
        };
        let mut plan = Plan::of((end..end + count).map(record).collect(), Compression::None);
        if log != COMMITS && !self.is_compacted && self.numbers.below(2) == 0 {
            plan.is_transactional = true;
            plan.producer = self.numbers.below(PRODUCERS) as i64;
        }
        self.replicate(log, plan);
    }

    fn end_transaction(&mut self, log: usize, producer: usize) {
        let plan = Plan::marker(
            self.brokers[self.leader].logs[log].end(),
            producer as i64,
            self.numbers.below(2) == 0,
        );
        self.replicate(log, plan);
    }

    fn replicate(&mut self, log: usize, plan: Plan) {
        self.serial += 1;
        let leader = &mut self.brokers[self.leader];
        // A new topic has lower epochs, so epochs alone would choose the deleted one.
        let epoch = if log == COMMITS { self.epoch } else { self.epoch + 1000 - 30 * i32::from(leader.life) };
        leader.logs[log].push(Batch { serial: self.serial, epoch, plan }, &mut self.numbers);
        let leader = leader.clone();
        for broker in self.brokers.iter_mut().filter(|broker| broker.is_up) {
            broker.learn(leader.life);
            broker.logs[log].follow(&leader.logs[log], &mut self.numbers);
        }
    }
}

impl Broker {
    fn learn(&mut self, life: u8) {
        if std::mem::replace(&mut self.life, life) != life {
            self.logs[..COMMITS].fill(Log::new());
        }
    }
}

/// Returns the record with which `g` commits a position in `t/0`.
fn commit(offset: i64, time: i64, position: i64) -> ShownRecord {
    let value = [&[0, 3][..], &position.to_be_bytes(), &[0xff; 4], &[0; 2], &time.to_be_bytes()].concat();
    ShownRecord::new(offset, time, value).with_key(*b"\0\x01\0\x01g\0\x01t\0\0\0\0")
}

/// Returns the position in the result of [`commit`].
pub fn committed_position(record: &ShownRecord) -> i64 {
    i64::from_be_bytes(record.value.as_ref().unwrap()[2..10].try_into().unwrap())
}
