//! Random histories of partitions: they are created, appended to, flushed, closed, reopened and removed. Each
//! event is recorded with the number of disk operations before it.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use topicfs::internals::catalog::{Catalog, SourceOptions};
use topicfs::internals::format::batch::{Codec, Limits};
use topicfs::internals::format::batch_builder::NewRecord;
use topicfs::internals::format::compression::encoder::Compression;
use topicfs::internals::format::partition_metadata;
use topicfs::internals::format::uuid::Uuid;
use topicfs::internals::inspect::verify::Plan;
use topicfs::internals::units::{Timestamp, TopicPartition};
use topicfs::internals::write::append::appender::Appender;
use topicfs::internals::write::append::config::LogConfig;
use topicfs::internals::write::append::owned::OwnedDirectory;
use topicfs::internals::write::append::{topics, written_down};

use super::codecs;
use super::disk::RecordingDisk;
use super::model::Numbers;
use super::salvaged;

/// The topics' `index.interval.bytes`.
const INTERVAL: u64 = 300;
const NOW: i64 = 1_700_000_000_000;

/// The parameters of a random history.
#[derive(Debug, Clone, Copy)]
pub struct Shape {
    pub codec: Codec,
    /// The number of times that the directory is opened.
    pub rounds: usize,
    /// The number of actions in each round.
    pub steps: usize,
    pub segment_bytes: u64,
    /// An upper limit for the length of random values.
    pub value_len: usize,
    pub seed: u64,
}

impl Shape {
    pub fn config(&self) -> LogConfig {
        LogConfig {
            compression: Compression { codec: self.codec, level: None },
            segment_bytes: self.segment_bytes,
            index_interval_bytes: INTERVAL,
            ..LogConfig::default()
        }
    }
}

/// An event in the life of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Event {
    Created,
    /// Creating the partition reported an error, but its directory exists.
    Found,
    /// The log has this number of records.
    Appended(usize),
    /// This number of records is durable.
    Durable(usize),
    Removing,
    Removed,
}

/// A partition and its history.
#[derive(Debug)]
pub struct PartitionHistory {
    pub name: TopicPartition,
    pub id: Uuid,
    /// All appended values, in order.
    pub values: Vec<Vec<u8>>,
    /// The number of records after each batch.
    pub ends: BTreeSet<usize>,
    /// Events, each with the number of disk operations before it.
    pub events: Vec<(usize, Event)>,
}

/// A random history and its state.
pub struct Story {
    pub partitions: Vec<PartitionHistory>,
    /// Each error, with the round in which it happened.
    pub errors: Vec<(usize, String)>,
    shape: Shape,
    root: PathBuf,
    disk: RecordingDisk,
    numbers: Numbers,
    round: usize,
    /// The number of values that the test tried to append.
    tried: usize,
}

/// The data directory below the root of a disk.
pub fn data(root: &Path) -> PathBuf {
    root.join("data")
}

/// The directory for records that recovery cuts off.
pub fn quarantine(root: &Path) -> PathBuf {
    root.join("quarantine")
}

/// Opens the data directory below `root` for writing, which locks it.
pub fn open(root: &Path, disk: &RecordingDisk) -> Result<OwnedDirectory, String> {
    OwnedDirectory::open(&data(root), Arc::new(disk.clone()), Limits::default()).map_err(text)
}

/// Recovers all partitions. Returns how many of them lost more than a torn or zero tail.
pub fn recover(owned: &OwnedDirectory, root: &Path) -> Result<usize, String> {
    let mut cut = 0;
    for (name, path) in written_down::partitions(owned.path()).map_err(text)? {
        let plan = owned.recover(&name, &path, INTERVAL, None).map_err(text)?.map_err(text)?;
        if plan.needs_quarantine() {
            cut += 1;
            owned.recover(&name, &path, INTERVAL, Some(&quarantine(root))).map_err(text)?.map_err(text)?;
        }
    }
    owned.recovered().map_err(text)?;
    Ok(cut)
}

fn text(error: impl std::fmt::Display) -> String {
    error.to_string()
}

impl Story {
    /// Runs a random history on an empty disk. Failed operations are repeated once where that makes sense.
    pub fn run(shape: Shape, root: &Path, disk: &RecordingDisk) -> Self {
        fs::create_dir_all(data(root)).expect("a directory");
        fs::create_dir_all(quarantine(root)).expect("a directory");
        let told = |topic: &str| PartitionHistory {
            name: TopicPartition { topic: topic.to_owned(), partition: 0 },
            id: topics::new_topic_id(),
            values: Vec::new(),
            ends: BTreeSet::from([0]),
            events: Vec::new(),
        };
        let (disk, root, numbers) = (disk.clone(), root.to_owned(), Numbers::new(shape.seed));
        let partitions = ["notes", "orders", "scrap"].map(told).into();
        let mut story =
            Self { partitions, errors: Vec::new(), shape, root, disk, numbers, round: 0, tried: 0 };
        for round in 0..shape.rounds {
            story.round = round;
            story.run_round();
        }
        story
    }

    pub fn directory(&self, number: usize) -> PathBuf {
        data(&self.root).join(self.partitions[number].name.to_string())
    }

    fn run_round(&mut self) {
        let (root, disk) = (self.root.clone(), self.disk.clone());
        let owned = self.retry_once(|| open(&root, &disk));
        if !owned.is_sound() {
            let cut = self.retry_once(|| recover(&owned, &root));
            assert_eq!(cut, 0, "recovery has nothing to remove after a process failure");
            self.all_durable();
        }
        for step in 0..self.shape.steps {
            self.run_step(&owned, step);
        }
        // The second to last round ends like a killed process, without closing the directory.
        if self.round + 2 != self.shape.rounds {
            let closed = owned.close();
            if self.note(closed).is_some() {
                self.all_durable();
            }
        }
    }

    fn run_step(&mut self, owned: &OwnedDirectory, step: usize) {
        let number = self.numbers.below(20) % 2;
        match self.numbers.below(10) {
            0..=5 => self.append(owned, number),
            6 | 7 => self.flush(owned, number),
            8 => {
                let written = owned.checkpoint();
                self.note(written);
            }
            _ if self.round == 0 && step * 2 < self.shape.steps => self.append(owned, 2),
            _ => self.remove(owned),
        }
    }

    fn append(&mut self, owned: &OwnedDirectory, number: usize) {
        if self.has(number, Event::Removing) {
            return;
        }
        let appender = self.appender(owned, number);
        for _ in 0..=self.numbers.below(3) {
            let values: Vec<Vec<u8>> = (0..=self.numbers.below(3)).map(|_| self.value()).collect();
            let mut appending = appender.begin(Timestamp(NOW));
            for value in &values {
                let timestamp = Timestamp(NOW + i64::try_from(self.tried).expect("few"));
                let record = NewRecord { timestamp, key: None, value: Some(value), headers: &[] };
                appending.push(&record).expect("a batch has room for it");
            }
            let (_, appended) = appending.finish();
            if self.note(appended).is_some() {
                let told = &mut self.partitions[number];
                told.values.extend(values);
                told.ends.insert(told.values.len());
                let count = told.values.len();
                self.record(number, Event::Appended(count));
            }
            let count = self.partitions[number].values.len();
            assert_eq!(
                usize::try_from(appender.end().0),
                Ok(count),
                "the log has exactly the records whose append succeeded"
            );
        }
    }

    fn flush(&mut self, owned: &OwnedDirectory, number: usize) {
        if !self.is_there(number) {
            return;
        }
        let appender = self.appender(owned, number);
        let flushed = appender.flush();
        if self.note(flushed).is_some() {
            let count = self.partitions[number].values.len();
            self.record(number, Event::Durable(count));
        }
    }

    fn remove(&mut self, owned: &OwnedDirectory) {
        if !self.is_there(2) || self.has(2, Event::Removing) {
            return;
        }
        self.record(2, Event::Removing);
        let removed = owned.delete_partition(&self.partitions[2].name);
        if self.note(removed).is_some() {
            self.record(2, Event::Removed);
        }
    }

    fn appender(&mut self, owned: &OwnedDirectory, number: usize) -> Arc<Appender> {
        let (directory, config) = (self.directory(number), self.shape.config());
        let (name, id) = (self.partitions[number].name.clone(), self.partitions[number].id);
        if !self.is_there(number) {
            let made = self.retry_once(|| match owned.create_partition(&name, id) {
                Err(_) if directory.exists() => Ok(Event::Found),
                made => made.map(|_| Event::Created),
            });
            self.record(number, made);
        }
        self.retry_once(|| owned.appender(&name, &directory, &config))
    }

    fn value(&mut self) -> Vec<u8> {
        self.tried += 1;
        let mut value = format!("{} ", self.tried).into_bytes();
        let len = self.numbers.below(self.shape.value_len);
        value.extend(self.numbers.bytes(len));
        value
    }

    fn is_there(&self, number: usize) -> bool {
        self.has(number, Event::Created) || self.has(number, Event::Found)
    }

    fn has(&self, number: usize, event: Event) -> bool {
        self.partitions[number].events.iter().any(|(_, one)| *one == event)
    }

    fn record(&mut self, number: usize, event: Event) {
        self.partitions[number].events.push((self.disk.done(), event));
    }

    fn all_durable(&mut self) {
        for number in 0..self.partitions.len() {
            if !self.is_there(number) || self.has(number, Event::Removing) {
                continue;
            }
            let count = self.partitions[number].values.len();
            self.record(number, Event::Durable(count));
        }
    }

    fn note<T, E: std::fmt::Display>(&mut self, result: Result<T, E>) -> Option<T> {
        result.map_err(|error| self.errors.push((self.round, error.to_string()))).ok()
    }

    /// Runs an operation, and repeats it once if it fails.
    fn retry_once<T, E: std::fmt::Display>(&mut self, mut act: impl FnMut() -> Result<T, E>) -> T {
        let first = act();
        self.note(first).unwrap_or_else(|| act().unwrap_or_else(|error| panic!("again: {error}")))
    }
}

impl PartitionHistory {
    /// The state to expect after `count` disk operations: whether the directory must exist, and the smallest
    /// and largest possible number of records.
    pub fn at(&self, count: usize, after_power_failure: bool) -> (Option<bool>, usize, usize) {
        let before = self.events.iter().filter(|(at, _)| *at <= count).map(|(_, event)| *event);
        let (mut is_there, mut fewest) = (None, 0);
        for event in before {
            match event {
                Event::Created => is_there = Some(true),
                Event::Appended(records) if !after_power_failure => fewest = records,
                Event::Durable(records) => (is_there, fewest) = (Some(true), records),
                Event::Removing => is_there = None,
                Event::Removed => is_there = Some(false),
                Event::Appended(_) | Event::Found => {}
            }
        }
        let next = self.events.iter().find_map(|(at, event)| match event {
            Event::Appended(records) if *at > count => Some(*records),
            _ => None,
        });
        (is_there, fewest, next.unwrap_or(self.values.len()))
    }
}

/// All values of a partition, decoded by kafka-protocol. Panics if offsets are missing.
pub fn values(directory: &Path) -> Vec<Vec<u8>> {
    let mut values = Vec::new();
    for (name, path) in salvaged::files(directory) {
        let Some(base) = name.strip_suffix(".log") else { continue };
        assert_eq!(base.parse::<usize>().ok(), Some(values.len()), "{name}: its base offset");
        for batch in salvaged::batches(&fs::read(&path).expect("a log")) {
            for record in codecs::decode(&batch[..]).expect("a sound batch") {
                assert_eq!(usize::try_from(record.offset), Ok(values.len()), "{name}");
                assert_eq!(record.partition_leader_epoch, 0, "{name}");
                values.push(record.value.expect("a value").to_vec());
            }
        }
    }
    values
}

/// The topic id in a partition's directory.
pub fn id(directory: &Path) -> Option<Uuid> {
    partition_metadata::parse(&fs::read(directory.join("partition.metadata")).ok()?).ok()
}

/// The problems that `topicfs verify` reports for a data directory.
pub fn verify(data: &Path) -> Vec<String> {
    let how = SourceOptions { limits: Limits::default(), follow_symlinks: false, cluster_timeout: None };
    let source = Catalog::open(data.to_str().expect("UTF-8"), how).expect("a source");
    let mut found = Vec::new();
    Plan::new(&source).run(1, &|_| (), &mut |report| {
        let lines = report.problems.iter().map(|problem| problem.line(&problem.file.to_string_lossy()));
        found.extend(lines);
    });
    found
}

/// Returns the findings of [`verify`], except those about `meta.properties`. Only a broker writes that file.
pub fn problems(data: &Path) -> Vec<String> {
    verify(data).into_iter().filter(|line| !line.contains("meta.properties")).collect()
}
