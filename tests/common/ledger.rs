//! A log with transactions and late records, and what its producers know of it.

use std::fs;

use kafka_protocol::records::Compression;

use super::batches::{self, Plan};
use super::model::{Directory, Model, Numbers, Segment, offset_index};
use super::shown::ShownRecord;

/// A log, and what its producers know of it.
pub struct Ledger {
    pub model: Model,
    pub value_len: usize,
    /// The records of each producer's open transaction.
    pending: [Vec<i64>; 3],
    pub committed: Vec<i64>,
    pub all: Vec<i64>,
}

impl Ledger {
    pub fn new(value_len: usize) -> Self {
        let model = Model { segments: vec![Segment::default()], ..Model::default() };
        Self { model, value_len, pending: Default::default(), committed: Vec::new(), all: Vec::new() }
    }

    pub fn random(numbers: &mut Numbers) -> Self {
        let mut ledger = Self::new([10, 30_000][numbers.below(2)]);
        for _ in 0..numbers.below(120) {
            let producer = numbers.below(3);
            match numbers.below(10) {
                0 => ledger.roll(),
                1..=3 => ledger.send(None),
                4..=7 => ledger.send(Some(producer)),
                _ => ledger.end(producer, numbers.below(2) == 0),
            }
        }
        ledger
    }

    fn add(&mut self, plan: &Plan) {
        self.model.segments.last_mut().unwrap().entries.extend(batches::encode(plan));
    }

    pub fn roll(&mut self) {
        if !self.model.segments.last().unwrap().entries.is_empty() {
            self.model.segments.push(Segment { base: self.model.log_end(), entries: Vec::new() });
        }
    }

    pub fn send(&mut self, producer: Option<usize>) {
        let offset = self.model.log_end();
        let record = ShownRecord::new(offset, time_of(offset), vec![b'v'; self.value_len]);
        let mut plan = Plan::of(vec![record.with_key("k")], Compression::None);
        if let Some(producer) = producer {
            (plan.producer, plan.is_transactional) = (producer as i64, true);
        }
        self.add(&plan);
        self.all.push(offset);
        producer.map_or(&mut self.committed, |producer| &mut self.pending[producer]).push(offset);
    }

    pub fn end(&mut self, producer: usize, commits: bool) {
        self.add(&Plan::marker(self.model.log_end(), producer as i64, commits));
        let records = std::mem::take(&mut self.pending[producer]);
        self.committed.extend(records.into_iter().filter(|_| commits));
        self.committed.sort_unstable();
    }

    pub fn first_open(&self) -> Option<i64> {
        self.pending.iter().flatten().min().copied()
    }

    /// The records that a running broker gives to a consumer.
    pub fn stable(&self) -> Vec<i64> {
        let end = self.first_open().unwrap_or(i64::MAX);
        self.committed.iter().copied().filter(|offset| *offset < end).collect()
    }

    /// Writes no transaction index, as if all of them were lost.
    pub fn directory(&self) -> Directory {
        let directory = Directory::of(&self.model);
        for segment in &self.model.segments {
            fs::write(directory.file(segment.base, "index"), offset_index(segment, 1)).unwrap();
        }
        directory
    }
}

/// Returns the timestamp of the record at an offset. Every seventh record is late.
pub const fn time_of(offset: i64) -> i64 {
    1_700_000_000_000 + if offset % 7 == 6 { offset / 2 } else { offset }
}
