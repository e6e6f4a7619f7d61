//! A partition of the simulated cluster, as its leader has it.

use std::cmp::Ordering;
use std::collections::HashSet;

use kafka_protocol::error::ResponseError;
use kafka_protocol::records::Compression;

use crate::common::batches::{self, Plan};
use crate::common::shown::ShownRecord;

pub struct Log {
    pub start: i64,
    pub end: i64,
    pub leader: usize,
    pub epoch: i32,
    /// The first offset of the oldest open transaction.
    pub open_from: Option<i64>,
    /// The largest timestamp of a first segment that has no record left. Kafka searches only this segment for a time up to it.
    pub emptied_until: Option<i64>,
    /// The broker reports no largest timestamp, as while its record is not replicated.
    pub hides_largest_time: bool,
    pub(super) batches: Vec<Batch>,
    /// Whether compaction has ever removed a record.
    pub(super) has_gaps: bool,
    /// The leader and the epoch before the last election.
    pub(super) former: (usize, i32),
    /// The leader epoch cache: each epoch with its first offset.
    epochs: Vec<(i32, i64)>,
    lag: Option<Lag>,
}

/// A new leader's high watermark, which is behind the one that the old leader reported.
struct Lag {
    high_watermark: i64,
    answers_left: usize,
}

pub(super) struct Batch {
    pub(super) plan: Plan,
    pub(super) epoch: i32,
    pub(super) bytes: Vec<u8>,
    /// A client may believe damage that it gets twice, so each batch is damaged at most once.
    pub(super) was_damaged: bool,
}

impl Batch {
    pub(super) fn new(plan: Plan, epoch: i32) -> Self {
        let mut bytes = batches::encode(&plan).remove(0).bytes;
        if plan.magic == 2 {
            bytes[12..16].copy_from_slice(&epoch.to_be_bytes());
        }
        Self { plan, epoch, bytes, was_damaged: false }
    }
}

impl Log {
    pub(super) fn led_by(leader: usize) -> Self {
        let (batches, epochs, former) = (Vec::new(), vec![(0, 0)], (leader, 0));
        Self {
            start: 0,
            end: 0,
            leader,
            epoch: 0,
            open_from: None,
            emptied_until: None,
            hides_largest_time: false,
            batches,
            has_gaps: false,
            former,
            epochs,
            lag: None,
        }
    }

    /// Appends one batch. Offsets between the log's end and the first record become a gap.
    pub fn append(&mut self, records: Vec<ShownRecord>) {
        self.append_batch(Plan::of(records, Compression::None));
    }

    /// Like [`Self::append`], for any kind of batch.
    pub fn append_batch(&mut self, plan: Plan) {
        self.has_gaps |= plan.base > self.end;
        self.end = plan.last + 1;
        self.batches.push(Batch::new(plan, self.epoch));
    }

    /// Elects a replica that has all records.
    pub fn elect(&mut self, leader: usize) {
        self.former = (self.leader, self.epoch);
        (self.leader, self.epoch, self.lag) = (leader, self.epoch + 1, None);
        self.epochs.retain(|(_, first)| *first < self.end);
        self.epochs.push((self.epoch, self.end));
    }

    /// Elects a replica whose log ends at `end`, which is one of [`Self::batch_ends`].
    pub fn elect_uncleanly(&mut self, leader: usize, end: i64) {
        self.batches.retain(|batch| batch.plan.last < end);
        self.end = end;
        self.elect(leader);
    }

    /// The only replica comes back empty.
    pub fn lose_disk(&mut self) {
        self.start = 0;
        self.elect_uncleanly(self.leader, 0);
    }

    /// Makes a new leader report an old high watermark in its next answers.
    pub fn lag(&mut self, high_watermark: i64, answers: usize) {
        self.lag = Some(Lag { high_watermark, answers_left: answers });
    }

    /// Removes the records that `is_obsolete` selects, and the batches that have none left. As in Kafka, a marker stays while its
    /// transaction has records.
    pub fn compact(&mut self, mut is_obsolete: impl FnMut(&ShownRecord) -> bool) {
        for batch in &mut self.batches {
            let before = batch.plan.records.len();
            batch.plan.records.retain(|record| !is_obsolete(record));
            if batch.plan.records.len() < before {
                *batch = Batch::new(batch.plan.clone(), batch.epoch);
                self.has_gaps = true;
            }
        }
        let mut with_records = HashSet::new();
        self.batches.retain(|Batch { plan, .. }| {
            if plan.is_transactional && !plan.records.is_empty() {
                with_records.insert(plan.producer);
            }
            !plan.records.is_empty() || plan.marker.is_some() && with_records.remove(&plan.producer)
        });
    }

    /// Moves the log start offset, which may lie inside a batch.
    pub fn delete_before(&mut self, start: i64) {
        (self.start, self.lag) = (start, None);
        self.batches.retain(|batch| batch.plan.last >= start);
        let begun = self.epochs.partition_point(|(_, first)| *first <= start);
        self.epochs.drain(..begun - 1);
        self.epochs[0].1 = start;
    }

    /// The offset after each batch.
    pub fn batch_ends(&self) -> Vec<i64> {
        self.batches.iter().map(|batch| batch.plan.last + 1).collect()
    }

    pub fn records(&self) -> impl Iterator<Item = &ShownRecord> {
        self.batches.iter().flat_map(|batch| &batch.plan.records)
    }

    /// The size of all batches in bytes.
    pub fn size(&self) -> usize {
        self.batches.iter().map(|batch| batch.bytes.len()).sum()
    }

    pub(super) fn high_watermark(&self) -> i64 {
        self.lag.as_ref().map_or(self.end, |lag| lag.high_watermark)
    }

    pub(super) fn last_stable(&self) -> i64 {
        self.open_from.unwrap_or_else(|| self.high_watermark())
    }

    pub(super) fn is_lagging(&self) -> bool {
        self.lag.is_some()
    }

    /// Brings the end of a lag nearer.
    pub(super) fn count_answer(&mut self) {
        self.lag.take_if(|lag| {
            lag.answers_left -= 1;
            lag.answers_left == 0
        });
    }

    /// Why `broker` doesn't answer a client that believes in `epoch`. -1 stands for any epoch.
    pub(super) fn refusal(&self, broker: usize, epoch: i32) -> Option<ResponseError> {
        match epoch.cmp(&self.epoch) {
            Ordering::Less if epoch >= 0 => Some(ResponseError::FencedLeaderEpoch),
            Ordering::Greater => Some(ResponseError::UnknownLeaderEpoch),
            _ => (broker != self.leader).then_some(ResponseError::NotLeaderOrFollower),
        }
    }

    /// Returns the last epoch up to `epoch`, and its end, as Kafka's `LeaderEpochFileCache.endOffsetFor` does.
    pub(super) fn end_of_epoch(&self, epoch: i32) -> Option<(i32, i64)> {
        if epoch == self.epoch {
            return Some((epoch, self.end));
        }
        let (earlier, later) = self.epochs.split_at(self.epochs.partition_point(|(one, _)| *one <= epoch));
        let (_, end) = later.first().filter(|_| epoch >= 0)?;
        Some((earlier.last().map_or(epoch, |(found, _)| *found), *end))
    }

    /// Answers `ListOffsets` with an offset, its timestamp and its leader epoch.
    pub(super) fn offset_at(&self, timestamp: i64) -> Result<(i64, i64, i32), ResponseError> {
        let records = self.batches.iter().flat_map(|batch| {
            batch.plan.records.iter().map(|record| (record.offset, record.timestamp, batch.epoch))
        });
        let mut records = records.filter(|(offset, ..)| *offset >= self.start);
        let found = match timestamp {
            -1 => Some((self.end, -1, self.epoch)),
            -2 => return Ok((self.start, -1, self.epochs[0].0)),
            -3 if self.hides_largest_time => None,
            -3 => records.min_by_key(|(_, time, _)| -time),
            _ if self.emptied_until.is_some_and(|until| timestamp <= until) => None,
            _ => records.find(|(_, time, _)| *time >= timestamp),
        };
        // A new leader gives no answer that could be behind one of the old leader (KIP-207).
        match self.is_lagging() && found.is_none_or(|(offset, ..)| offset >= self.high_watermark()) {
            true => Err(ResponseError::OffsetNotAvailable),
            false => Ok(found.unwrap_or((-1, -1, -1))),
        }
    }
}
