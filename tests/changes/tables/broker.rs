//! Appends, rolls and compacts one partition with a broker's file operations, and notes what it has written.
//!
//! A real cleaner makes a few passes a minute, and this one makes dozens a second. It removes a tombstone in the same pass as its value.
//! Kafka takes two passes for that, but a slow reader may meet both.

use std::collections::{HashMap, HashSet};
use std::fs::{self, File};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Instant;

use kafka_protocol::records::Compression;

use crate::common::batches::{Plan, encode};
use crate::common::model::{Numbers, Segment, offset_index};
use crate::common::shown::ShownRecord;

/// The number of keys in each partition. Many get no record for 100 ms, so the law allows them only one value.
pub const KEYS: usize = 150;

/// The history of a partition. The broker adds each record before it writes the batch, and the end offsets after that.
#[derive(Debug, Default)]
pub struct Journal {
    pub by_key: HashMap<String, Vec<Written>>,
    pub ends: Vec<(Instant, Ends)>,
    /// The cleaner may have removed records below this offset.
    pub cleaned_below: i64,
}

#[derive(Debug, Clone, Copy)]
pub struct Written {
    pub offset: i64,
    pub has_value: bool,
    pub is_aborted: bool,
}

#[derive(Debug, Clone, Copy, Default)]
pub struct Ends {
    pub log: i64,
    pub stable: i64,
}

pub struct Partition<'a> {
    directory: PathBuf,
    number: usize,
    journal: &'a Mutex<Journal>,
    numbers: Numbers,
    /// The last one is the active segment.
    segments: Vec<PlannedSegment>,
    end: i64,
    /// One for each transactional producer.
    open: [Option<Transaction>; 2],
}

struct PlannedSegment {
    base: i64,
    batches: Vec<Batch>,
}

#[derive(Clone)]
struct Batch {
    plan: Plan,
    transaction: Option<Transaction>,
}

#[derive(Clone, Copy)]
struct Transaction {
    first: i64,
    commits: bool,
}

pub fn key_name(partition: usize, number: usize) -> String {
    format!("p{partition}-k{number}")
}

impl<'a> Partition<'a> {
    pub fn new(data: &Path, number: usize, journal: &'a Mutex<Journal>) -> Self {
        let directory = data.join(format!("t-{number}"));
        fs::create_dir(&directory).unwrap();
        let numbers = Numbers::new(number as u64 + 1);
        let mut partition =
            Self { directory, number, journal, numbers, segments: Vec::new(), end: 0, open: [None; 2] };
        partition.roll();
        partition
    }

    /// Appends a batch or a marker. Now and then it rolls the log or compacts it.
    pub fn step(&mut self) {
        let producer = self.numbers.below(self.open.len() + 1);
        let batch = match self.open.get(producer) {
            Some(Some(_)) if self.numbers.below(5) < 2 => self.marker(producer),
            _ => self.records(producer),
        };
        self.append(batch);
        match self.numbers.below(24) {
            0..3 => self.roll(),
            3 => self.clean(),
            _ => {}
        }
    }

    fn marker(&mut self, producer: usize) -> Batch {
        let transaction = self.open[producer].take();
        let commits = transaction.is_some_and(|transaction| transaction.commits);
        Batch { plan: Plan::marker(self.end, producer as i64, commits), transaction }
    }

    /// A producer beyond [`Self::open`] has no transactions.
    fn records(&mut self, producer: usize) -> Batch {
        let new = Transaction { first: self.end, commits: self.numbers.below(3) > 0 };
        let transaction = self.open.get_mut(producer).map(|open| *open.get_or_insert(new));
        let is_aborted = transaction.is_some_and(|transaction| !transaction.commits);
        let mut records = Vec::new();
        for offset in self.end..=self.end + self.numbers.below(3) as i64 {
            let key = key_name(self.number, self.numbers.below(KEYS));
            let has_value = self.numbers.below(3) > 0;
            let written = Written { offset, has_value, is_aborted };
            self.journal.lock().unwrap().by_key.entry(key.clone()).or_default().push(written);
            let record =
                ShownRecord::new(offset, 1_700_000_000_000 + offset, offset.to_string()).with_key(key);
            records.push(if has_value { record } else { ShownRecord { value: None, ..record } });
        }
        let mut plan = Plan::of(records, Compression::None);
        if transaction.is_some() {
            (plan.producer, plan.is_transactional) = (producer as i64, true);
        }
        Batch { plan, transaction }
    }

    fn append(&mut self, batch: Batch) {
        let path = self.path(self.active().base, "log");
        File::options().append(true).open(path).unwrap().write_all(&batch.plan.bytes()).unwrap();
        self.end = batch.plan.last + 1;
        self.segments.last_mut().unwrap().batches.push(batch);
        let ends = Ends { log: self.end, stable: self.last_stable() };
        self.journal.lock().unwrap().ends.push((Instant::now(), ends));
    }

    fn roll(&mut self) {
        if let Some(sealed) = self.segments.last() {
            fs::write(self.path(sealed.base, "index"), offset_index(&sealed.encoded(), 3)).unwrap();
        }
        fs::write(self.path(self.end, "log"), "").unwrap();
        fs::write(self.path(self.end, "index"), "").unwrap();
        self.segments.push(PlannedSegment { base: self.end, batches: Vec::new() });
    }

    /// Compacts the segments before the one with the last stable offset, in groups of random sizes.
    fn clean(&mut self) {
        let count = self.segments.partition_point(|segment| segment.base <= self.last_stable()) - 1;
        let end = self.segments[count].base;
        self.journal.lock().unwrap().cleaned_below = end;
        let old = Vec::from_iter(self.segments.drain(..count));
        let cleaner = Cleaner::of(&old, end);
        let mut new = Vec::new();
        let mut rest = old.as_slice();
        while !rest.is_empty() {
            let size = (1 + self.numbers.below(8)).min(rest.len());
            let group = rest.split_off(..size).unwrap();
            let batches = group.iter().flat_map(|segment| &segment.batches);
            let batches = batches.filter_map(|batch| cleaner.retained(batch)).collect();
            let cleaned = PlannedSegment { base: group[0].base, batches };
            self.swap(group, &cleaned);
            new.push(cleaned);
        }
        self.segments.splice(..0, new);
    }

    /// The order is that of Kafka's `LocalLog.replaceSegments`.
    fn swap(&self, old: &[PlannedSegment], new: &PlannedSegment) {
        let encoded = new.encoded();
        fs::write(self.path(new.base, "log.cleaned"), encoded.bytes()).unwrap();
        fs::write(self.path(new.base, "index.cleaned"), offset_index(&encoded, 3)).unwrap();
        self.rename(new.base, ".cleaned", ".swap");
        old.iter().for_each(|segment| self.rename(segment.base, "", ".deleted"));
        self.rename(new.base, ".swap", "");
        for segment in old {
            fs::remove_file(self.path(segment.base, "log.deleted")).unwrap();
            fs::remove_file(self.path(segment.base, "index.deleted")).unwrap();
        }
    }

    fn rename(&self, base: i64, from: &str, to: &str) {
        for kind in ["log", "index"] {
            let path = |suffix: &str| self.path(base, &format!("{kind}{suffix}"));
            fs::rename(path(from), path(to)).unwrap();
            // This gives readers a turn between any two steps.
            std::thread::yield_now();
        }
    }

    fn last_stable(&self) -> i64 {
        self.open.iter().flatten().map(|transaction| transaction.first).min().unwrap_or(self.end)
    }

    fn active(&self) -> &PlannedSegment {
        self.segments.last().unwrap()
    }

    fn path(&self, base: i64, extension: &str) -> PathBuf {
        self.directory.join(format!("{base:020}.{extension}"))
    }
}

impl PlannedSegment {
    fn encoded(&self) -> Segment {
        Segment {
            base: self.base,
            entries: self.batches.iter().flat_map(|batch| encode(&batch.plan)).collect(),
        }
    }
}

impl Batch {
    fn is_aborted(&self) -> bool {
        self.transaction.is_some_and(|transaction| !transaction.commits)
    }
}

/// One pass over the offsets below `end`.
struct Cleaner {
    end: i64,
    latest: HashMap<Option<Vec<u8>>, i64>,
    /// The first offsets of the transactions that had records when the pass began. Their markers stay.
    transactions: HashSet<i64>,
}

impl Cleaner {
    fn of(segments: &[PlannedSegment], end: i64) -> Self {
        let batches = || segments.iter().flat_map(|segment| &segment.batches);
        let records = batches().filter(|batch| !batch.is_aborted()).flat_map(|batch| &batch.plan.records);
        let filled = batches().filter(|batch| !batch.plan.records.is_empty());
        Self {
            end,
            latest: records.map(|record| (record.key.clone(), record.offset)).collect(),
            transactions: filled.filter_map(|batch| Some(batch.transaction?.first)).collect(),
        }
    }

    fn retained(&self, batch: &Batch) -> Option<Batch> {
        let mut kept = batch.clone();
        kept.plan.records.retain(|record| {
            !batch.is_aborted() && record.value.is_some() && self.latest[&record.key] == record.offset
        });
        let is_needed_marker = batch.plan.marker.is_some()
            && batch.transaction.is_some_and(|transaction| self.transactions.contains(&transaction.first));
        // Kafka keeps the last batch of a pass even if it is empty, so that consumers reach its offset.
        let is_last = batch.plan.last + 1 == self.end;
        (!kept.plan.records.is_empty() || is_needed_marker || is_last).then_some(kept)
    }
}
