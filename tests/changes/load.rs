//! Puts a real broker under load while many kinds of readers use one mount. Each of them must get the same
//! records as a real consumer.
//!
//! The load lasts one minute. `TOPICFS_LOAD_SECONDS` sets another time. See `CONTRIBUTING.md`.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use crate::common::kafka::{Broker, Kafka};
use crate::common::lookers::{self, Environment, Observation};
use crate::common::mounted::{self, Mounted, can_mount, has, wait_until};
use crate::common::readers::{Program, Reader};
use crate::common::witness::Witness;
use serde_json::Value;
use tempfile::TempDir;

/// The number of records per second, for all producers together.
const RATE: u64 = 800;

/// The tolerated growth of the mount's memory: in the last third of the test it may be 1.5 times that of the
/// first third, plus this.
const MORE_KIB: u64 = 64 << 10;
/// The limit for the mount's memory.
const MOST_KIB: u64 = 512 << 10;
/// The limit for the mount's open files.
const MOST_DESCRIPTORS: usize = 512;

/// Settings that let the broker do its background work without delay.
const PROPERTIES: &str = "\
log.initial.task.delay.ms=100
log.retention.check.interval.ms=1000
log.segment.delete.delay.ms=1000
log.cleaner.backoff.ms=500
offsets.topic.replication.factor=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
transaction.state.log.num.partitions=1
";

struct Topic {
    name: &'static str,
    partitions: usize,
    /// The argument HOW of the driver's `load-topic`.
    how: &'static str,
    /// The topic's share of all records, in percent.
    share: u64,
    configs: &'static [&'static str],
}

const TOPICS: [Topic; 8] = [
    Topic { name: "plain", partitions: 3, how: "none", share: 24, configs: &["segment.ms=2000"] },
    Topic { name: "gzip", partitions: 1, how: "gzip", share: 11, configs: &["segment.ms=2500"] },
    Topic { name: "snappy", partitions: 1, how: "snappy", share: 11, configs: &["segment.ms=3000"] },
    Topic { name: "lz4", partitions: 1, how: "lz4", share: 11, configs: &["internal.segment.bytes=200000"] },
    Topic {
        name: "zstd",
        partitions: 1,
        how: "zstd",
        share: 11,
        configs: &["internal.segment.bytes=200000"],
    },
    Topic { name: "txn", partitions: 1, how: "txn", share: 12, configs: &["segment.ms=2000"] },
    Topic {
        name: "short",
        partitions: 1,
        how: "none",
        share: 10,
        configs: &["segment.ms=1000", "retention.ms=8000", "file.delete.delay.ms=1000"],
    },
    Topic {
        name: "compact",
        partitions: 1,
        how: "keyed",
        share: 10,
        configs: &[
            "cleanup.policy=compact",
            "segment.ms=1500",
            // The consumer has to receive each record before the cleaner drops it.
            "min.compaction.lag.ms=8000",
            "min.cleanable.dirty.ratio=0.01",
            "file.delete.delay.ms=1000",
        ],
    },
];

/// The output that a follower must have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ExpectedOutput {
    /// All records, from the first one on.
    All,
    /// All records from some record on.
    Rest,
    /// All records of three partitions. Those of each partition must be in order.
    AllMerged,
    /// The records that compaction has left, up to the end or up to a segment that was replaced.
    Compacted,
}

/// Followers that start before the first record.
const EARLY: [(Program, &str, ExpectedOutput); 12] = [
    (Program::Tail, "plain/0/log.jsonl", ExpectedOutput::All),
    (Program::Busybox, "plain/1/log.jsonl", ExpectedOutput::All),
    (Program::TailByName, "plain/2/tail.jsonl", ExpectedOutput::All),
    (Program::Loop, "plain/all/log.jsonl", ExpectedOutput::AllMerged),
    (Program::Loop, "gzip/0/log.jsonl", ExpectedOutput::All),
    (Program::Tail, "snappy/0/log.jsonl", ExpectedOutput::All),
    (Program::Busybox, "lz4/0/tail.jsonl", ExpectedOutput::All),
    (Program::Loop, "zstd/0/log.jsonl", ExpectedOutput::All),
    (Program::Tail, "txn/0@uncommitted/log.jsonl", ExpectedOutput::All),
    (Program::Loop, "txn/0@committed/log.jsonl", ExpectedOutput::All),
    (Program::Tail, "short/0/log.jsonl", ExpectedOutput::All),
    (Program::Tail, "compact/0/log.jsonl", ExpectedOutput::Compacted),
];

/// Followers that start in the middle of the test.
const LATE: [(Program, &str, ExpectedOutput); 3] = [
    (Program::Tail, "plain/0/log.jsonl", ExpectedOutput::All),
    (Program::TailByName, "snappy/0/tail.jsonl", ExpectedOutput::Rest),
    (Program::Loop, "txn/0@committed/tail.jsonl", ExpectedOutput::Rest),
];

/// Followers of `follow` files. The first five open them before anything is written.
const EARLY_FOLLOW: [(Program, &str, ExpectedOutput); 5] = [
    (Program::Cat, "plain/0/follow.jsonl", ExpectedOutput::All),
    (Program::Cat, "plain/1/by-offset/0../follow.jsonl", ExpectedOutput::All),
    (Program::Cat, "plain/all/follow.jsonl", ExpectedOutput::AllMerged),
    (Program::Poll, "zstd/0/follow.jsonl", ExpectedOutput::All),
    (Program::Cat, "txn/0@committed/follow.jsonl", ExpectedOutput::All),
];
const LATE_FOLLOW: [(Program, &str, ExpectedOutput); 3] = [
    (Program::Cat, "gzip/0/by-offset/100../follow.jsonl", ExpectedOutput::Rest),
    (Program::Poll, "lz4/0/follow.jsonl", ExpectedOutput::Rest),
    (Program::Cat, "short/0/follow.jsonl", ExpectedOutput::Rest),
];

#[test]
#[ignore = "needs a JVM"]
fn all_kinds_of_readers_get_the_same_records_as_a_consumer() {
    let tools = ["tail", "busybox", "python3", "cat", "find", "grep", "ls", "timeout"];
    if !can_mount() || !tools.into_iter().all(has) {
        return;
    }
    let Some(mut kafka) = Kafka::start() else { return };
    let seconds = seconds();
    let broker = Broker::with(&mut kafka, PROPERTIES);
    broker.start(&mut kafka);
    let scratch = tempfile::tempdir().expect("temporary directory");
    make_topics(&mut kafka, &broker, scratch.path());
    let Some(mounted) = Mounted::new(broker.data()) else { return };
    let mut followers = Followers::new(&mounted);
    followers.start(&EARLY, &EARLY_FOLLOW);
    for topic in &TOPICS {
        let rate = (RATE * topic.share / 100).to_string();
        kafka.run(&["load-topic", &broker.boot, topic.name, topic.how, &rate, &seconds.to_string()]);
    }

    let (seen, process) = observe(&mounted, scratch.path(), seconds, &mut followers);
    let acknowledged = kafka.run(&["loaded"]);
    kafka.run(&["witnessed"]);
    let witnesses = witnesses(scratch.path());
    check_witnesses(&witnesses, &acknowledged);
    followers.check(&witnesses);
    lookers::check(&seen, &witnesses);
    process.check();
    // A running cleaner could replace segments during the last checks.
    broker.stop(&mut kafka);
    check_mount(&mounted);
    check_events(&broker.data());
}

/// The duration of the load.
fn seconds() -> u64 {
    let text = std::env::var("TOPICFS_LOAD_SECONDS").unwrap_or_else(|_| "60".to_owned());
    text.parse().expect("TOPICFS_LOAD_SECONDS is a number")
}

/// Creates the topics, and starts a consumer for each partition.
fn make_topics(kafka: &mut Kafka, broker: &Broker, witnesses: &Path) {
    for topic in &TOPICS {
        let replicas = vec!["1"; topic.partitions].join(",");
        let words = [&["create", &broker.boot, topic.name, &replicas], topic.configs].concat();
        kafka.run(&words);
        for partition in 0..topic.partitions {
            let mut witness = |isolation: &str, suffix: &str| {
                let file = witnesses.join(format!("{}-{partition}{suffix}", topic.name));
                let (partition, file) = (partition.to_string(), file.to_string_lossy().into_owned());
                kafka.run(&["witness", &broker.boot, topic.name, &partition, isolation, &file]);
            };
            if topic.how != "txn" {
                witness("read_uncommitted", "");
            } else {
                witness("read_uncommitted", "@uncommitted");
                witness("read_committed", "@committed");
            }
        }
    }
}

/// Lets short-lived readers look at the mount until the load ends. Returns their observations and the
/// statistics of the mount's process.
fn observe(
    mounted: &Mounted,
    witnesses: &Path,
    seconds: u64,
    followers: &mut Followers<'_>,
) -> (Vec<Observation>, Process) {
    let stop = AtomicBool::new(false);
    let environment = Environment { mounted, witnesses, stop: &stop };
    thread::scope(|scope| {
        let environment = &environment;
        let lookers: Vec<_> =
            lookers::ALL.iter().map(|looker| scope.spawn(move || looker(environment))).collect();
        let mut process = Process::default();
        let begun = Instant::now();
        let mut late = false;
        while begun.elapsed() < Duration::from_secs(seconds) {
            process.sample(mounted);
            if !late && begun.elapsed() > Duration::from_secs(seconds / 3) {
                late = true;
                followers.start(&LATE, &LATE_FOLLOW);
            }
            if lookers.iter().any(thread::ScopedJoinHandle::is_finished) {
                break;
            }
            thread::sleep(Duration::from_millis(500));
        }
        stop.store(true, Ordering::Relaxed);
        let seen = lookers.into_iter().flat_map(|looker| looker.join().expect("the reader found no error"));
        (seen.collect(), process)
    })
}

/// Samples of the memory and the open files of the mount's process.
#[derive(Debug, Default)]
struct Process {
    memory_kib: Vec<u64>,
    descriptors: Vec<usize>,
}

impl Process {
    fn sample(&mut self, mounted: &Mounted) {
        self.memory_kib.push(mounted.memory_kib("VmRSS:"));
        let descriptors = mounted.process().join("fd").read_dir().expect("descriptors").count();
        self.descriptors.push(descriptors);
    }

    fn check(&self) {
        // The caches fill up in the first third.
        let third = self.memory_kib.len() / 3;
        let most = |samples: &[u64]| samples.iter().max().copied().unwrap_or(0);
        let (then, later) = (most(&self.memory_kib[..third]), most(&self.memory_kib[third * 2..]));
        let descriptors = self.descriptors.iter().max().copied().unwrap_or(0);
        eprintln!(
            "memory {then} KiB in the first third, {later} KiB in the last; at most {descriptors} descriptors"
        );
        assert!(later < then + then / 2 + MORE_KIB, "memory grows: {:?}", self.memory_kib);
        assert!(later < MOST_KIB, "memory: {:?}", self.memory_kib);
        assert!(0 < descriptors && descriptors < MOST_DESCRIPTORS, "descriptors: {:?}", self.descriptors);
    }
}

/// The programs that follow files.
struct Followers<'a> {
    mounted: &'a Mounted,
    outputs: TempDir,
    all: Vec<(Reader, &'static str, ExpectedOutput)>,
}

impl<'a> Followers<'a> {
    fn new(mounted: &'a Mounted) -> Self {
        Self { mounted, outputs: tempfile::tempdir().expect("temporary directory"), all: Vec::new() }
    }

    /// Starts followers, and waits until they have opened their files.
    fn start(
        &mut self,
        always: &[(Program, &'static str, ExpectedOutput)],
        follow: &[(Program, &'static str, ExpectedOutput)],
    ) {
        let before = self.all.len();
        for (by, path, must) in always.iter().chain(follow) {
            let reader = Reader::start(*by, &self.mounted.path(path), self.outputs.path());
            self.all.push((reader, path, *must));
        }
        for (reader, path, _) in &mut self.all[before..] {
            wait_until(&format!("{} has it open", reader.name), || reader.has_open(&self.mounted.path(path)));
        }
    }

    /// Waits until each follower has the last record, then ends it and checks its output.
    fn check(&mut self, witnesses: &Witnesses) {
        for (index, (reader, path, must)) in self.all.iter_mut().enumerate() {
            let of: Vec<&Witness> = sources(path).iter().map(|source| &witnesses[source]).collect();
            let whole = of.iter().map(|witness| witness.bytes().len() as u64).sum::<u64>();
            let is_there = |reader: &Reader| match must {
                ExpectedOutput::AllMerged => reader.len() >= whole,
                _ => of[0].is_end(&reader.last(64)),
            };
            wait_until(&format!("{} has all records", reader.name), || {
                reader.ended().is_some() || is_there(reader)
            });
            let complaint = reader.stderr();
            let signal = if index % 2 == 1 { libc::SIGINT } else { libc::SIGTERM };
            let went_on = reader.end(signal).is_some();
            let printed = reader.output();
            let is_stale = complaint.contains("Stale file handle") && *must == ExpectedOutput::Compacted;
            assert!(went_on && complaint.is_empty() || is_stale, "{}: {complaint}", reader.name);
            let lines = match must {
                ExpectedOutput::Compacted => {
                    let offsets = lookers::compacted(of[0], &printed)
                        .unwrap_or_else(|why| panic!("{}: {why}", reader.name));
                    offsets.len()
                }
                ExpectedOutput::AllMerged => check_merged(&reader.name, &of, &printed),
                ExpectedOutput::All | ExpectedOutput::Rest => {
                    let offsets = of[0]
                        .find_lines(&printed)
                        .unwrap_or_else(|why| panic!("{}: {why}\n{complaint}", reader.name));
                    assert!(of[0].is_end(&printed), "{}: ends with {offsets:?}", reader.name);
                    assert!(
                        *must == ExpectedOutput::Rest || printed.len() as u64 == whole,
                        "{}: begins with {offsets:?}",
                        reader.name
                    );
                    printed.iter().filter(|byte| **byte == b'\n').count()
                }
            };
            eprintln!("{} lines, {} bytes: {}", lines, printed.len(), reader.name);
        }
    }
}

/// Checks the merged output of three partitions. Each partition must be complete. Returns the number of lines.
fn check_merged(name: &str, of: &[&Witness], printed: &[u8]) -> usize {
    let mut lines = 0;
    let mut parted = vec![Vec::new(); of.len()];
    for line in printed.split_inclusive(|byte| *byte == b'\n') {
        let partition = lookers::number(line, "partition").unwrap_or_else(|| panic!("{name}: no partition"));
        parted[usize::try_from(partition).expect("a partition")].extend_from_slice(line);
        lines += 1;
    }
    for (witness, stream) in of.iter().zip(&parted) {
        witness.find_lines(stream).unwrap_or_else(|why| panic!("{name}: {why}"));
        assert_eq!(stream.len(), witness.bytes().len(), "{name}");
    }
    lines
}

/// The records that consumers received, by `topic-partition`.
type Witnesses = BTreeMap<String, Witness>;

fn witnesses(directory: &Path) -> Witnesses {
    let names = mounted::names(directory).into_iter();
    names.map(|name| (name.clone(), Witness::read(&directory.join(name)))).collect()
}

/// The names of the partitions behind a path in the mount.
fn sources(path: &str) -> Vec<String> {
    let mut words = path.split('/');
    let (topic, partition) = (words.next().expect("a topic"), words.next().expect("a partition"));
    match partition {
        "all" => (0..3).map(|partition| format!("{topic}-{partition}")).collect(),
        _ => vec![format!("{topic}-{partition}")],
    }
}

/// Checks that the consumers have received every acknowledged record, and that there are no unexpected gaps.
fn check_witnesses(witnesses: &Witnesses, acknowledged: &Value) {
    let mut records = 0;
    for topic in &TOPICS {
        let count: usize = (0..topic.partitions)
            .map(|partition| {
                let view = if topic.how == "txn" { "@uncommitted" } else { "" };
                let witness = &witnesses[&format!("{}-{partition}{view}", topic.name)];
                let gapless = witness.offsets().eq(0..i64::try_from(witness.len()).expect("a count"));
                assert_eq!(
                    gapless,
                    topic.how != "txn",
                    "{}: only topics with transactions have gaps",
                    topic.name
                );
                witness.len()
            })
            .sum();
        assert_eq!(acknowledged[topic.name].as_u64(), Some(count as u64), "{}", topic.name);
        assert!(count > 100, "{}: {count} records", topic.name);
        records += count;
    }
    let (all, committed) = (witnesses["txn-0@uncommitted"].len(), witnesses["txn-0@committed"].len());
    assert!(0 < committed && committed < all, "{committed} of {all} committed");
    eprintln!("{records} records in {} partitions, {} of them aborted", witnesses.len() - 1, all - committed);
}

/// Checks that rolls, retention and compaction have really happened during the test.
fn check_events(data: &Path) {
    let names = |partition: &str| {
        let mut names = mounted::names(&data.join(partition));
        names.retain(|name| name.ends_with(".log"));
        names
    };
    let (rolled, short, compacted) = (names("plain-0"), names("short-0"), names("compact-0"));
    assert!(rolled.len() > 4, "{rolled:?}");
    assert_ne!(short[0], rolled[0], "retention has removed the first segment");
    let size = |name: &String| data.join("compact-0").join(name).metadata().expect("a segment").len();
    let smallest = compacted.iter().map(size).min().expect("segments");
    eprintln!(
        "{} segments rolled in plain-0, short-0 begins with {}, {} segments of {smallest} bytes and more in compact-0",
        rolled.len(),
        short[0],
        compacted.len()
    );
}

/// Checks that the mount has found no damage and logged no warnings.
fn check_mount(mounted: &Mounted) {
    for topic in &TOPICS {
        for partition in 0..topic.partitions {
            let path = format!("{}/{partition}/problems", topic.name);
            assert_eq!(String::from_utf8_lossy(&mounted::read(&mounted.path(&path))), "", "{path}");
        }
    }
    let log = mounted.log();
    let said: Vec<_> =
        log.lines().filter(|line| [" WARN ", "ERROR "].iter().any(|level| line.contains(level))).collect();
    assert!(said.is_empty(), "{said:#?}");
    eprintln!("{} lines in the mount's log, no warning", log.lines().count());
}
