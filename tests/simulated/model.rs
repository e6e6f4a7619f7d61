//! Readers of a cluster that changes and fails at random get exactly the log's records, or `ESTALE` if records that
//! concern them are gone. `history.rs` has the rules.
//!
//! `TOPICFS_CLUSTER_SEEDS=100..400` runs other seeds. A seed fixes the events, but not how threads interleave.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use kafka_protocol::messages::ApiKey;
use parking_lot::Mutex;
use tempfile::TempDir;
use topicfs::internals::fs::mounted::Fs;

use super::history::{History, Selection, Step};
use super::reader::{File, Kind, Reader};
use super::{open, text};
use crate::common::model::Numbers;
use crate::common::mounted::wait_until;
use crate::common::shown::ShownRecord;
use crate::common::simulated::{BROKERS, FIRST_TIME, Fault, Log, SimulatedCluster, line, record};
use crate::common::size::scaled;

const SEEDS: u64 = 24;
const STEPS: usize = 120;
/// Most of the time goes to the pauses between retries.
const THREADS: usize = 8;
/// More than the brokers, so that some partitions share a fetch.
const PARTITIONS: usize = 4;
const MAX_READERS: usize = 6;
/// The pauses between retries grow, so long series of faults only cost time.
const MAX_FAULTS: usize = 3;
const ALL_OFFSETS: Selection = Selection::Offsets(0..i64::MAX);

#[test]
fn readers_get_exactly_the_records_of_a_cluster_that_changes_and_fails() {
    let seeds = std::env::var("TOPICFS_CLUSTER_SEEDS").map_or(0..scaled(SEEDS), |range| {
        let (first, end) = range.split_once("..").expect("a range such as 100..400");
        first.parse().unwrap()..end.parse().unwrap()
    });
    let (seeds, failed) = (Mutex::new(seeds), Mutex::new(Vec::new()));
    let next_seed = || seeds.lock().next();
    std::thread::scope(|scope| {
        for _ in 0..THREADS {
            scope.spawn(|| {
                while let Some(seed) = next_seed() {
                    let thread = std::thread::Builder::new().name(format!("seed {seed}"));
                    if thread.spawn(move || Story::new(seed).run()).unwrap().join().is_err() {
                        failed.lock().push(seed);
                    }
                }
            });
        }
    });
    assert_eq!(failed.into_inner(), [0; 0], "these seeds have failed");
}

/// The events of one seed.
struct Story {
    seed: u64,
    numbers: Numbers,
    cluster: SimulatedCluster,
    histories: Vec<History>,
    /// The newest process. Readers of earlier ones read on, and all share the cache.
    fs: Arc<Fs>,
    /// The last step whose state `fs` is known to have seen.
    known: Step,
    readers: Vec<Reader>,
    step: Step,
    /// Each record has a later time than the one before, so no two are the same.
    last_time: i64,
    /// Printed if the story fails.
    events: Vec<String>,
    cache: TempDir,
}

impl Story {
    fn new(seed: u64) -> Self {
        let (cluster, cache) = (SimulatedCluster::start(PARTITIONS, seed), tempfile::tempdir().unwrap());
        Self {
            seed,
            numbers: Numbers::new(seed),
            fs: Arc::new(open(&cluster, cache.path())),
            cluster,
            histories: (0..PARTITIONS).map(|_| History::new()).collect(),
            known: 0,
            readers: Vec::new(),
            step: 0,
            last_time: FIRST_TIME,
            events: Vec::new(),
            cache,
        }
    }

    fn run(mut self) {
        // With small answers, most of a log is still unfetched when something happens to it.
        let fetch_max_bytes = self.pick(&[2_000, 20_000, 55 << 20]);
        self.cluster.with(|state| state.fetch_max_bytes = fetch_max_bytes);
        self.note(format!("fetch.max.bytes is {fetch_max_bytes}"));
        for partition in 0..PARTITIONS {
            let batches = self.pick(&[0, 5, 40, 150]);
            self.append(partition, batches);
        }
        self.start_process();
        for _ in 0..STEPS {
            self.random_step();
        }
        while !self.readers.is_empty() {
            self.finish_reader(0);
        }
        self.settle();
        self.start_process();
        self.read_whole(merged("log.tsv", ALL_OFFSETS, Kind::Records));
    }

    fn random_step(&mut self) {
        let (partition, reader) = (self.numbers.below(PARTITIONS), self.numbers.below(self.readers.len()));
        match self.numbers.below(100) {
            0..12 => {
                let batches = self.pick(&[1, 1, 3, 20]);
                self.append(partition, batches);
            }
            12..18 => self.elect(partition),
            18..22 => self.truncate(partition),
            // Damaged base offsets need logs without gaps.
            22..27 if partition > 0 => self.compact(partition),
            27..30 => self.delete_front(partition),
            30..44 => self.add_fault(),
            44..46 => self.start_process(),
            46..49 => self.settle(),
            49..66 if self.readers.len() < MAX_READERS => self.open_reader(partition),
            _ if self.readers.is_empty() => self.open_reader(partition),
            49..74 => self.finish_reader(reader),
            _ => self.read_piece(reader),
        }
    }

    /// Begins a new step.
    fn note(&mut self, event: String) {
        self.step += 1;
        self.events.push(event);
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.numbers.below(choices.len())]
    }

    /// Returns one of the offsets, or their end.
    fn offset_in(&mut self, offsets: &Range<i64>) -> i64 {
        offsets.start + self.numbers.below((offsets.end - offsets.start + 1) as usize) as i64
    }

    fn with_log<T>(&self, partition: usize, change: impl FnOnce(&mut Log) -> T) -> T {
        self.cluster.with(|state| change(&mut state.logs[partition]))
    }

    fn append(&mut self, partition: usize, batches: usize) {
        let batches = self.new_batches(partition, batches);
        self.with_log(partition, |log| batches.into_iter().for_each(|batch| log.append(batch)));
    }

    /// Makes batches and adds them to the history, but not to the cluster.
    fn new_batches(&mut self, partition: usize, count: usize) -> Vec<Vec<ShownRecord>> {
        let first = self.histories[partition].offsets().end;
        let mut offsets = first..;
        let mut batches = vec![Vec::new(); count];
        for batch in &mut batches {
            for offset in offsets.by_ref().take(self.pick(&[1, 1, 2, 7])) {
                let padding = if self.numbers.below(150) == 0 { 70_000 } else { self.numbers.below(300) };
                self.last_time += 1;
                batch.push(ShownRecord { timestamp: self.last_time, ..record(partition, offset, padding) });
            }
        }
        self.note(format!("partition {partition} gets offsets {first}..{}", offsets.start));
        self.histories[partition].append(self.step, batches.iter().flatten().map(line));
        batches
    }

    fn elect(&mut self, partition: usize) {
        let leader = self.numbers.below(BROKERS);
        let lagging = self.earlier_batch_end(partition).filter(|_| self.numbers.below(2) == 0);
        let answers = 1 + self.numbers.below(3);
        self.note(format!(
            "broker {leader} leads partition {partition}, with the old high watermark {lagging:?}"
        ));
        self.with_log(partition, |log| {
            log.elect(leader);
            lagging.inspect(|high_watermark| log.lag(*high_watermark, answers));
        });
    }

    /// Returns the end of a batch that is not the last one. Those near the end of the log are more likely.
    fn earlier_batch_end(&mut self, partition: usize) -> Option<i64> {
        let ends = self.with_log(partition, |log| log.batch_ends());
        let reach = self.pick(&[2, 8, usize::MAX]).min(ends.len().saturating_sub(1));
        ends.iter().rev().nth(1 + self.numbers.below(reach)).copied()
    }

    /// The new leader may have grown beyond the old end before any client hears of it.
    fn truncate(&mut self, partition: usize) {
        let Some(end) = self.earlier_batch_end(partition) else { return };
        let (leader, count) = (self.numbers.below(BROKERS), self.pick(&[0, 1, 12]));
        self.note(format!("broker {leader} leads partition {partition}, which is truncated to {end}"));
        self.histories[partition].truncate(self.step, end);
        let batches = self.new_batches(partition, count);
        self.with_log(partition, |log| {
            log.elect_uncleanly(leader, end);
            batches.into_iter().for_each(|batch| log.append(batch));
        });
    }

    fn compact(&mut self, partition: usize) {
        // A log that ends without a batch is rare here, because a client needs seconds to believe it.
        let end = match self.numbers.below(25) {
            0 => self.histories[partition].offsets().end,
            _ => self.earlier_batch_end(partition).unwrap_or(0),
        };
        let percent = self.pick(&[20, 70, 97]);
        let obsolete: Vec<_> = (0..end).filter(|_| self.numbers.below(100) < percent).collect();
        self.note(format!(
            "partition {partition} loses {percent} % of its records below {end} to compaction"
        ));
        self.histories[partition].compact(self.step, &obsolete);
        self.with_log(partition, |log| log.compact(|record| obsolete.binary_search(&record.offset).is_ok()));
    }

    fn delete_front(&mut self, partition: usize) {
        let offsets = self.histories[partition].offsets();
        let start = if self.numbers.below(8) == 0 { offsets.end } else { self.offset_in(&offsets) };
        self.note(format!("partition {partition} starts at {start}"));
        self.histories[partition].delete_before(self.step, start);
        self.with_log(partition, |log| log.delete_before(start));
    }

    fn add_fault(&mut self) {
        let fault = Fault::random(&mut self.numbers);
        self.note(format!("a fault is due: {fault:?}"));
        self.cluster.with(|state| {
            state.faults.insert(0, fault);
            state.faults.truncate(MAX_FAULTS);
        });
    }

    /// A new process has no excuse for showing an earlier state.
    fn start_process(&mut self) {
        self.note("a new process starts".to_owned());
        // A process fails at once if it can't talk to its first broker.
        let is_harmless =
            |fault: &Fault| !matches!(fault, Fault::CutConnection(ApiKey::ApiVersions | ApiKey::Metadata));
        self.cluster.with(|state| state.faults.retain(is_harmless));
        (self.fs, self.known) = (Arc::new(open(&self.cluster, self.cache.path())), self.step);
    }

    /// Leaves the cluster alone until new readers get its records.
    fn settle(&mut self) {
        self.note("the cluster is quiet".to_owned());
        self.cluster.with(|state| state.faults.clear());
        for partition in 0..PARTITIONS {
            let offsets = self.histories[partition].offsets();
            wait_until(&format!("a new reader of partition {partition} gets {offsets:?}"), || {
                let [start, end] = ["earliest", "latest"].map(|name| {
                    text(&self.fs, &format!("t/{partition}/offsets/{name}")).trim().parse().unwrap()
                });
                let reader = self.read_whole(single(partition, "log.tsv", ALL_OFFSETS, Kind::Records));
                (start..end) == offsets && reader.is_up_to_date(self.step, &self.histories)
            });
        }
        self.known = self.step;
    }

    fn read_whole(&self, file: File) -> Reader {
        let mut reader = Reader::open(&self.fs, file, self.known, self.step);
        reader.finish(self.step, &self.histories);
        reader.check(&self.histories);
        reader
    }

    fn open_reader(&mut self, partition: usize) {
        let file = self.random_file(partition);
        self.note(format!("{} is opened", file.path));
        self.readers.push(Reader::open(&self.fs, file, self.known, self.step));
    }

    fn random_file(&mut self, partition: usize) -> File {
        let offsets = self.histories[partition].offsets();
        let first = self.offset_in(&offsets);
        let end = self.offset_in(&(first..offsets.end)) + 1;
        let count = self.pick(&[1, 3, 10, 100]);
        let (name, selection, kind) = match self.numbers.below(12) {
            0 | 1 => ("log.tsv".to_owned(), ALL_OFFSETS, Kind::Records),
            2 | 3 => (format!("by-offset/{first}..{end}.tsv"), Selection::Offsets(first..end), Kind::Records),
            4 | 5 => {
                (format!("by-offset/{first}.tsv"), Selection::Offsets(first..first + 1), Kind::OneRecord)
            }
            6 | 7 => (format!("tail-{count}.tsv"), Selection::Last(count), Kind::Records),
            8 => ("follow.tsv".to_owned(), Selection::New, Kind::Follow),
            9 => {
                (format!("by-offset/{first}../follow.tsv"), Selection::Offsets(first..i64::MAX), Kind::Follow)
            }
            10 => return merged("log.tsv", ALL_OFFSETS, Kind::Records),
            _ => return merged("follow.tsv", Selection::New, Kind::Follow),
        };
        single(partition, &name, selection, kind)
    }

    /// Some reads are left under way, so that they meet the next events.
    fn read_piece(&mut self, index: usize) {
        let (len, is_awaited) = (self.pick(&[1, 100, 4096, 1 << 17]), self.numbers.below(3) > 0);
        self.note(format!("{} is asked for {len} bytes", self.readers[index].file.path));
        let reader = &mut self.readers[index];
        if is_awaited && reader.file.kind != Kind::Follow {
            reader.read(self.step, len);
        } else {
            reader.end_read(self.step, Duration::from_millis(10));
            reader.begin_read(len);
        }
    }

    fn finish_reader(&mut self, index: usize) {
        let mut reader = self.readers.remove(index);
        if reader.file.kind == Kind::Follow {
            reader.file.partitions.clone().for_each(|partition| self.append_for(&reader.file, partition));
        }
        self.note(format!("{} is read to its end", reader.file.path));
        reader.finish(self.step, &self.histories);
        reader.check(&self.histories);
    }

    /// Appends until the log ends with a record that the follower has to show.
    fn append_for(&mut self, follower: &File, partition: usize) {
        let first = if let Selection::Offsets(offsets) = &follower.selection { offsets.start } else { 0 };
        let missing = (first - self.histories[partition].offsets().end).max(0);
        self.append(partition, missing as usize + 1);
    }
}

impl Drop for Story {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let steps: String =
                (1..).zip(&self.events).map(|(step, event)| format!("{step:4} {event}\n")).collect();
            eprintln!("the steps of seed {}:\n{steps}", self.seed);
        }
    }
}

fn single(partition: usize, name: &str, selection: Selection, kind: Kind) -> File {
    File { path: format!("t/{partition}/{name}"), partitions: partition..partition + 1, selection, kind }
}

fn merged(name: &str, selection: Selection, kind: Kind) -> File {
    File { path: format!("t/all/{name}"), partitions: 0..PARTITIONS, selection, kind }
}
