//! Appends, rolls and compacts with a broker's file operations, and notes what it has written.
//!
//! A real cleaner makes a few passes a minute, and this one makes dozens a second. It removes a tombstone in the same pass as its value.
//! Kafka takes two passes for that, but a slow reader may meet both.

use std::cell::Cell;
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

pub const HIGH_WATERMARKS: &str = "replication-offset-checkpoint";
pub const CLEANER_OFFSETS: &str = "cleaner-offset-checkpoint";

pub const PARTITIONS: usize = 2;
/// The number of keys in each partition. Many get no record for 100 ms, so the law allows them only one value.
pub const KEYS: usize = 150;

pub type Journals = [Mutex<Journal>; PARTITIONS];

/// The history of a partition. The broker adds each record before it writes the batch, and the end offsets when readers can see them.
#[derive(Debug, Default)]
pub struct Journal {
    pub by_key: HashMap<String, Vec<Written>>,
    pub ends: Vec<(Instant, Ends)>,
    /// The cleaner may have removed records below this offset.
    pub cleaned_below: i64,
    /// The last checkpoint of the high watermark. It is noted before it is written.
    pub checkpoint: Option<i64>,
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

/// Says when records count as replicated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Replication {
    /// The broker writes no checkpoints.
    AtOnce,
    /// The high watermark lags behind the log, and its checkpoint lags behind that. Readers stop at the checkpoint.
    Lagging,
}

pub struct Broker<'a> {
    data: PathBuf,
    partitions: Vec<Partition<'a>>,
    numbers: Numbers,
}

struct Partition<'a> {
    directory: PathBuf,
    number: usize,
    journal: &'a Mutex<Journal>,
    numbers: Numbers,
    /// The last one is the active segment.
    segments: Vec<PlannedSegment>,
    end: i64,
    /// One for each transactional producer.
    open: [Option<Transaction>; 2],
    replication: Replication,
    high_watermark: i64,
    /// The number of renamings after which the broker dies. Later operations don't reach the disk.
    renamings_left: Cell<usize>,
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

pub fn write_checkpoint(data: &Path, name: &str, offsets: &[(&str, usize, i64)]) {
    let lines = offsets.iter().map(|(topic, partition, offset)| format!("{topic} {partition} {offset}\n"));
    let new = data.join(format!("{name}.tmp"));
    fs::write(&new, format!("0\n{}\n{}", offsets.len(), String::from_iter(lines))).unwrap();
    fs::rename(new, data.join(name)).unwrap();
}

impl<'a> Broker<'a> {
    pub fn new(data: &Path, journals: &'a Journals, replication: Replication, seed: u64) -> Self {
        let new_partition = |(number, journal)| Partition::new(data, number, journal, replication, seed);
        let partitions = journals.iter().enumerate().map(new_partition).collect();
        let broker = Self { data: data.to_owned(), partitions, numbers: Numbers::new(seed) };
        broker.write_high_watermarks();
        broker
    }

    /// Appends to each partition. Now and then it rolls a log, compacts it, or writes a checkpoint.
    pub fn step(&mut self) {
        for number in 0..PARTITIONS {
            let cleaned_below = self.partitions[number].cleaned_below();
            self.partitions[number].step();
            if self.is_dead() {
                return;
            }
            if self.partitions[number].cleaned_below() > cleaned_below {
                self.write_offsets(CLEANER_OFFSETS, Partition::cleaned_below);
            }
        }
        if self.numbers.below(20) == 0 {
            self.write_high_watermarks();
        }
    }

    /// Lets the followers catch up.
    pub fn replicate_all(&mut self) {
        self.partitions.iter_mut().for_each(|partition| partition.high_watermark = partition.end);
        self.write_high_watermarks();
    }

    /// Goes on until the cleaner of the first partition has renamed this many files.
    pub fn die_after(mut self, renamings: usize) {
        self.partitions[0].renamings_left.set(renamings);
        while !self.is_dead() {
            self.step();
        }
    }

    fn is_dead(&self) -> bool {
        self.partitions.iter().any(Partition::is_dead)
    }

    fn write_high_watermarks(&self) {
        for partition in self.partitions.iter().filter(|one| one.replication == Replication::Lagging) {
            partition.journal.lock().unwrap().checkpoint = Some(partition.high_watermark);
        }
        self.write_offsets(HIGH_WATERMARKS, |partition| partition.high_watermark);
        self.partitions.iter().for_each(Partition::note_ends);
    }

    fn write_offsets(&self, name: &str, offset: fn(&Partition<'a>) -> i64) {
        if self.partitions[0].replication == Replication::Lagging {
            let offsets = self.partitions.iter().map(|partition| ("t", partition.number, offset(partition)));
            write_checkpoint(&self.data, name, &Vec::from_iter(offsets));
        }
    }
}

impl<'a> Partition<'a> {
    fn new(
        data: &Path,
        number: usize,
        journal: &'a Mutex<Journal>,
        replication: Replication,
        seed: u64,
    ) -> Self {
        let directory = data.join(format!("t-{number}"));
        fs::create_dir(&directory).unwrap();
        let mut partition = Self {
            directory,
            number,
            journal,
            numbers: Numbers::new(seed * PARTITIONS as u64 + number as u64 + 1),
            segments: Vec::new(),
            end: 0,
            open: [None; 2],
            replication,
            high_watermark: 0,
            renamings_left: Cell::new(usize::MAX),
        };
        partition.roll();
        partition
    }

    /// Appends a batch or a marker. Now and then it rolls the log or compacts it.
    fn step(&mut self) {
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
        match self.replication {
            Replication::AtOnce => {
                self.high_watermark = self.end;
                self.note_ends();
            }
            Replication::Lagging if self.numbers.below(6) == 0 => self.high_watermark = self.end,
            Replication::Lagging => {}
        }
    }

    fn note_ends(&self) {
        let ends = Ends { log: self.high_watermark, stable: self.last_stable() };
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
        if self.is_dead() {
            return;
        }
        let encoded = new.encoded();
        fs::write(self.path(new.base, "log.cleaned"), encoded.bytes()).unwrap();
        fs::write(self.path(new.base, "index.cleaned"), offset_index(&encoded, 3)).unwrap();
        self.rename(new.base, ".cleaned", ".swap");
        old.iter().for_each(|segment| self.rename(segment.base, "", ".deleted"));
        self.rename(new.base, ".swap", "");
        for segment in old.iter().filter(|_| !self.is_dead()) {
            fs::remove_file(self.path(segment.base, "log.deleted")).unwrap();
            fs::remove_file(self.path(segment.base, "index.deleted")).unwrap();
        }
    }

    fn rename(&self, base: i64, from: &str, to: &str) {
        for kind in ["log", "index"] {
            let Some(left) = self.renamings_left.get().checked_sub(1) else { return };
            self.renamings_left.set(left);
            let path = |suffix: &str| self.path(base, &format!("{kind}{suffix}"));
            fs::rename(path(from), path(to)).unwrap();
            // This gives readers a turn between any two steps.
            std::thread::yield_now();
        }
    }

    fn last_stable(&self) -> i64 {
        self.open.iter().flatten().map(|transaction| transaction.first).fold(self.high_watermark, i64::min)
    }

    fn cleaned_below(&self) -> i64 {
        self.journal.lock().unwrap().cleaned_below
    }

    fn is_dead(&self) -> bool {
        self.renamings_left.get() == 0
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
