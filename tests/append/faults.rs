//! Disks on which one operation fails. Acknowledged records must be in the log exactly once, and appending
//! must continue.

use std::panic::catch_unwind;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::crash::initial_files;
use crate::common::crash::{Machine, after_each};
use crate::common::disk::{Fault, RecordingDisk};
use crate::common::model::Numbers;
use crate::common::recovered::{Case, Crash, check};
use crate::common::salvaged::scratch;
use crate::common::size::{scaled_minimum, some_of};
use crate::common::story::{self, Shape, Story};
use topicfs::internals::format::batch::Codec;
use topicfs::internals::format::batch_builder::NewRecord;
use topicfs::internals::input::LineFormat;
use topicfs::internals::input::writer::LineWriter;
use topicfs::internals::units::{Offset, Timestamp, TopicPartition};
use topicfs::internals::write::append::config::LogConfig;
use topicfs::internals::write::append::topics;

/// How many histories run in parallel. Opening a directory sometimes sleeps.
const WORKERS: usize = 4;
const SHAPE: Shape =
    Shape { codec: Codec::None, rounds: 3, steps: 6, segment_bytes: 1000, value_len: 300, seed: 11 };

/// The power fails after at most this many further disk operations.
const POWER_FAILS_WITHIN: usize = 16;

/// Runs the history once for each disk call, and lets that call fail. Returns how often an error was
/// reported, and how often topicfs recovered by itself.
fn fail_each(fault: Fault) -> (usize, usize) {
    let root = scratch();
    let disk = RecordingDisk::new(root.path());
    Story::run(SHAPE, root.path(), &disk);
    let calls: Vec<usize> = if fault == Fault::Short { disk.writes() } else { (0..disk.calls()).collect() };
    let calls: Vec<usize> = some_of(calls).collect();
    let (next, counts) = (AtomicUsize::new(0), Mutex::new((0, 0)));
    std::thread::scope(|scope| {
        for _ in 0..WORKERS {
            scope.spawn(|| {
                while let Some(at) = calls.get(next.fetch_add(1, Ordering::Relaxed)) {
                    if let Ok(is_told) = catch_unwind(|| fail_at(*at, fault)) {
                        let mut counts = counts.lock().unwrap();
                        *(if is_told { &mut counts.0 } else { &mut counts.1 }) += 1;
                    }
                }
            });
        }
    });
    let counts = counts.into_inner().unwrap();
    assert_eq!(counts.0 + counts.1, calls.len(), "a failed call, described above, has damaged the log");
    eprintln!(
        "{fault:?}: {} calls failed: {} were reported, {} were recovered from",
        calls.len(),
        counts.0,
        counts.1
    );
    counts
}

/// Runs the history with one failing call. Returns whether an error was reported.
fn fail_at(at: usize, fault: Fault) -> bool {
    let root = scratch();
    let disk = RecordingDisk::failing(root.path(), at, fault);
    let story = Story::run(SHAPE, root.path(), &disk);
    let (done, failed) = disk.failed().unwrap();
    // After a failed sync it is unknown what the disk holds. So nothing more may be written until the
    // directory is opened again.
    if failed.to_lowercase().starts_with("sync") {
        let first = story.errors.first().map(|(round, _)| *round);
        assert!(story.errors.iter().all(|(round, _)| Some(*round) == first), "{failed}: {:?}", story.errors);
    } else {
        assert!(story.errors.len() <= 1, "{failed}: {:?}", story.errors);
    }
    let journal = disk.journal();
    let mut numbers = Numbers::new(at as u64);
    // Check a power failure soon after the fault, and the state at the end of the history.
    let cut = (done + numbers.below(POWER_FAILS_WITHIN)).min(journal.len());
    after_each(&initial_files(), &journal, |count, machine| {
        if count == cut {
            let tree = machine.unplugged(&mut numbers);
            check(&Case { crash: Crash::PowerFailure, count, tree }, &story, &SHAPE);
        }
        if count == journal.len() {
            check(&Case { crash: Crash::Kill, count, tree: machine.killed() }, &story, &SHAPE);
        }
    });
    !story.errors.is_empty()
}

#[test]
fn no_record_is_lost_or_repeated_after_an_io_error() {
    let (told, _) = fail_each(Fault::Io);
    assert!(told > scaled_minimum(50));
}

#[test]
fn no_record_is_lost_or_repeated_after_a_full_disk() {
    let (told, _) = fail_each(Fault::NoSpace);
    assert!(told > scaled_minimum(50));
}

#[test]
fn no_record_is_lost_or_repeated_after_a_short_write() {
    let (told, _) = fail_each(Fault::Short);
    assert!(told > scaled_minimum(50));
}

#[test]
fn records_flushed_after_a_fault_are_durable() {
    let calls = flush_behind_fault(usize::MAX).0;
    let durable: usize = some_of(0..calls).map(|at| flush_behind_fault(at).1).sum();
    eprintln!("{calls} calls failed, {durable} power failures lost nothing");
    assert!(durable > scaled_minimum(calls));
}

/// Creates a partition, appends and flushes while one call fails. Returns the number of disk calls, and the
/// number of simulated power failures that left all records intact.
fn flush_behind_fault(at: usize) -> (usize, usize) {
    const POWER_FAILURES: u64 = 6;
    let root = scratch();
    initial_files().write(root.path());
    let disk = RecordingDisk::failing(root.path(), at, Fault::Io);
    let Ok(owned) = story::open(root.path(), &disk) else { return (disk.calls(), 0) };
    let name = TopicPartition { topic: "notes".to_owned(), partition: 0 };
    let directory = owned.path().join("notes-0");
    let made = owned.create_partition(&name, topics::new_topic_id());
    if made.is_err() && !directory.exists() {
        return (disk.calls(), 0);
    }
    let Ok(appender) = owned.appender(&name, &directory, &SHAPE.config()) else { return (disk.calls(), 0) };
    let mut values = Vec::new();
    for number in 0..8 {
        let value = format!("{number:0300}").into_bytes();
        let mut appending = appender.begin(Timestamp(0));
        let record = NewRecord { timestamp: Timestamp(0), key: None, value: Some(&value), headers: &[] };
        appending.push(&record).unwrap();
        if appending.finish().1.is_ok() {
            values.push(value);
        }
    }
    if appender.flush().is_err() {
        return (disk.calls(), 0);
    }
    let mut machine = Machine::new(&initial_files());
    disk.journal().iter().for_each(|op| machine.apply(op));
    for seed in 0..POWER_FAILURES {
        let root = scratch();
        machine.unplugged(&mut Numbers::new(seed)).write(root.path());
        let owned = story::open(root.path(), &RecordingDisk::new(root.path())).unwrap();
        assert_eq!(story::recover(&owned, root.path()), Ok(0), "{:?}", disk.failed());
        let directory = owned.path().join("notes-0");
        assert!(directory.exists() && story::values(&directory) == values, "{:?}", disk.failed());
    }
    (disk.calls(), usize::try_from(POWER_FAILURES).unwrap())
}

#[test]
fn records_before_one_that_is_too_large_are_appended_and_counted() {
    let root = scratch();
    initial_files().write(root.path());
    let owned = story::open(root.path(), &RecordingDisk::new(root.path())).unwrap();
    let name = TopicPartition { topic: "notes".to_owned(), partition: 0 };
    let directory = owned.create_partition(&name, topics::new_topic_id()).unwrap();
    let config = LogConfig { max_message_bytes: 1000, ..SHAPE.config() };
    let appender = owned.appender(&name, &directory, &config).unwrap();
    let mut writer = LineWriter::new(LineFormat::Tsv, appender.clone());
    let (good, bad) = ("key\tone\nkey\ttwo\n", format!("key\t{}\n", "x".repeat(2000)));
    let written = writer.write(format!("{good}{bad}").as_bytes(), Timestamp(0));
    assert!(written.refused.unwrap().to_string().contains("max.message.bytes"));
    assert_eq!((written.bytes, writer.records(), appender.end()), (good.len(), 2, Offset(2)));
    let again = writer.write(bad.as_bytes(), Timestamp(0));
    assert_eq!((again.bytes, appender.end()), (0, Offset(2)));
    let again = writer.write(good.as_bytes(), Timestamp(0));
    assert_eq!((again.bytes, appender.end()), (good.len(), Offset(4)));
}
