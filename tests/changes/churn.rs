//! Readers race with a broker's renames. A read may fail with `ESTALE`, but it must never succeed with records
//! missing, and an existing record must never be called absent.

use std::fs;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use tempfile::TempDir;
use topicfs::internals::fs::mounted::Fs;
use topicfs::internals::fs::names::walk::ReadError;
use topicfs::internals::inspect::verify;
use topicfs::internals::log::problem::Kind;
use topicfs::internals::write::append::lock::DirectoryLock;

use crate::common::batches::plain_batch;
use crate::common::clock::{outlast, wait_for_new_file_times};
use crate::common::shown::{self, ShownRecord};

/// The offsets of the records that are appended during a race. Each gets its own segment.
const APPENDED: std::ops::Range<i64> = 3..400;

/// The partition `t-0`. A record's value is its offset. Offset 0 has the key `cold`, all others have `hot`.
struct Log(TempDir);

impl Log {
    fn new() -> Self {
        let log = Self(tempfile::tempdir().unwrap());
        fs::create_dir(log.0.path().join("t-0")).unwrap();
        (0..APPENDED.start).for_each(|offset| log.roll(offset));
        log
    }

    fn open(&self) -> Fs {
        shown::open_default(self.0.path())
    }

    fn path(&self, base: i64, suffix: &str) -> PathBuf {
        self.0.path().join(format!("t-0/{base:020}.log{suffix}"))
    }

    fn roll(&self, offset: i64) {
        fs::write(self.path(offset, ""), batch(offset)).unwrap();
    }

    fn rename(&self, base: i64, from: &str, to: &str) {
        fs::rename(self.path(base, from), self.path(base, to)).unwrap();
        // This pause and those in `race` only vary the interleaving.
        thread::sleep(Duration::from_micros(50));
    }

    fn delete(&self, base: i64) {
        self.rename(base, "", ".deleted");
        fs::remove_file(self.path(base, ".deleted")).unwrap();
    }

    /// Merges the segment `second` into the first one, in the steps of Kafka's cleaner.
    fn compact(&self, second: i64) {
        fs::write(self.path(0, ".cleaned"), [batch(0), batch(second)].concat()).unwrap();
        self.rename(0, ".cleaned", ".swap");
        self.delete(0);
        self.delete(second);
        self.rename(0, ".swap", "");
    }

    /// Reads `paths` again and again while records are appended and `clean` runs after each. Returns wrong results.
    fn race(&self, clean: impl Fn(i64), paths: &[(&str, IsRight)]) -> Vec<String> {
        let (fs, is_done) = (self.open(), AtomicBool::new(false));
        let read = |(path, is_right): &(&str, IsRight)| loop {
            let is_quiet = is_done.load(Ordering::Acquire);
            match shown::try_read(&fs, path).map(|bytes| numbers(&bytes)) {
                Ok(numbers) if is_right(&numbers) && is_quiet => return None,
                Ok(numbers) if is_right(&numbers) => {}
                Err(ReadError::Fs(error)) if error.errno() == libc::ESTALE && !is_quiet => {}
                wrong => return Some(format!("{path}: {wrong:?}")),
            }
            thread::sleep(Duration::from_micros(500));
        };
        thread::scope(|scope| {
            let readers: Vec<_> = paths.iter().map(|path| scope.spawn(|| read(path))).collect();
            for offset in APPENDED {
                self.roll(offset);
                clean(offset);
                thread::sleep(Duration::from_millis(3));
            }
            // With coarse file times, a listing stays in use for a moment after the last change.
            outlast(Duration::from_millis(20));
            is_done.store(true, Ordering::Release);
            readers.into_iter().filter_map(|reader| reader.join().unwrap()).collect()
        })
    }
}

/// Judges the numbers in a file.
type IsRight = fn(&[i64]) -> bool;

fn batch(offset: i64) -> Vec<u8> {
    let key = Some(if offset == 0 { "cold" } else { "hot" }.into());
    let (timestamp, value) = (1_700_000_000_000 + offset, Some(offset.to_string().into()));
    let record = ShownRecord { offset, timestamp, key, value, headers: Vec::new() };
    plain_batch([record])
}

fn numbers(bytes: &[u8]) -> Vec<i64> {
    String::from_utf8_lossy(bytes).lines().map(|line| line.parse().unwrap()).collect()
}

fn has_no_gap(numbers: &[i64]) -> bool {
    !numbers.is_empty() && numbers.is_sorted_by(|one, next| one + 1 == *next)
}

#[test]
fn a_running_compaction_hides_no_record() {
    let is_zero: IsRight = |numbers| numbers == [0];
    let has_both_keys: IsRight = |numbers| matches!(numbers, [0, rest @ ..] if has_no_gap(rest));
    let paths = [
        ("t/0/log", has_both_keys),
        ("t/0@committed/log", has_both_keys),
        ("t/all/log", has_both_keys),
        ("t/0/tail-10.txt", has_both_keys),
        ("t/0/by-time/2023-11-01..2023-12-01.txt", has_both_keys),
        ("t/0/by-offset/0", is_zero),
        ("t/0/by-key/cold", is_zero),
        ("t/0/by-key/cold.txt", is_zero),
        ("t/0/by-key/hot", has_no_gap),
        ("t/0/by-key/hot.txt", has_no_gap),
        ("t/0/offsets/earliest", is_zero),
        ("t/0/offsets/2023-11-01", is_zero),
    ];
    let log = Log::new();
    assert_eq!(log.race(|offset| log.compact(offset - 2), &paths), [""; 0]);
}

#[test]
fn running_retention_leaves_no_gap() {
    let paths = [
        "t/0/log",
        "t/0@committed/log",
        "t/all/log",
        "t/0/tail",
        "t/0/by-time/2023-11-01..2023-12-01.txt",
        "t/0/by-key/hot.txt",
        "t/0/offsets/max-timestamp",
    ];
    let (log, paths) = (Log::new(), paths.map(|path| (path, has_no_gap as IsRight)));
    assert_eq!(log.race(|offset| log.delete(offset - 3), &paths), [""; 0]);
}

#[test]
fn an_open_tail_fails_if_retention_deleted_segments_that_it_never_saw() {
    let log = Log::new();
    let fs = log.open();
    let tail = fs.content(0, &fs.resolve("t/0/tail").unwrap()).unwrap();
    let mut read = Vec::new();
    fs.read_content(&tail, 0, 100, &mut read).unwrap();
    wait_for_new_file_times();
    (3..5).for_each(|offset| log.roll(offset));
    (0..4).for_each(|offset| log.delete(offset));
    let result = fs.read_content(&tail, read.len() as u64, 100, &mut read);
    assert_eq!((numbers(&read), result.map_err(|error| error.errno())), (vec![0, 1, 2], Err(libc::ESTALE)));
}

#[test]
fn open_ranges_fail_if_their_unread_records_are_deleted() {
    let retention = |log: &Log| (0..3).for_each(|offset| log.delete(offset));
    let compaction = |log: &Log| (1..3).for_each(|offset| log.compact(offset));
    for clean in [retention, compaction] {
        for path in ["t/0/by-offset/0..2.txt", "t/0/head-2.txt", "t/0/by-time/..1700000000002.txt"] {
            for read_before in [0, 2] {
                let log = Log::new();
                log.roll(3);
                let fs = log.open();
                let range = fs.content(0, &fs.resolve(path).unwrap()).unwrap();
                fs.read_content(&range, 0, read_before, &mut Vec::new()).unwrap();
                wait_for_new_file_times();
                clean(&log);
                let result = fs.read_content(&range, read_before as u64, 100, &mut Vec::new());
                assert_eq!(
                    result.map_err(|error| error.errno()),
                    Err(libc::ESTALE),
                    "{path} at {read_before}"
                );
            }
        }
    }
}

#[test]
fn verify_does_not_compare_a_replaced_log_with_the_new_index() {
    let log = Log::new();
    let fs = log.open();
    let plan = verify::Plan::new(&fs.source);
    log.compact(1);
    let entry = [&1_700_000_000_001_i64.to_be_bytes()[..], &1_i32.to_be_bytes()].concat();
    fs::write(log.path(0, "").with_extension("timeindex"), entry).unwrap();
    let (mut problems, mut segments, mut unread) = (0, 0, Vec::new());
    plan.run(1, &|_| {}, &mut |report| {
        problems += report.counts.problems;
        segments += report.counts.segments;
        unread.extend(
            report.problems.into_iter().filter(|note| note.kind == Kind::Unread).map(|note| note.file),
        );
    });
    assert_eq!((problems, segments, unread), (0, 1, vec![log.path(0, ""), log.path(1, "")]));
}

#[test]
fn a_part_of_an_index_entry_is_damage_unless_a_broker_may_be_writing_it() {
    let log = Log::new();
    for extension in ["index", "timeindex", "txnindex"] {
        fs::write(log.path(2, "").with_extension(extension), [0, 0, 1]).unwrap();
    }
    let problems = || {
        let mut count = 0;
        verify::Plan::new(&log.open().source).run(1, &|_| {}, &mut |report| count += report.counts.problems);
        count
    };
    assert_eq!(problems(), 3);
    let _broker = DirectoryLock::acquire(log.0.path()).unwrap();
    assert_eq!(problems(), 0);
}

#[test]
fn an_empty_snapshot_is_damage_unless_a_broker_may_be_writing_it() {
    let log = Log::new();
    fs::write(log.path(2, "").with_extension("snapshot"), "").unwrap();
    let problems = || verify::cheap_checks(&log.0.path().join("t-0")).len();
    assert_eq!(problems(), 1);
    let _broker = DirectoryLock::acquire(log.0.path()).unwrap();
    assert_eq!(problems(), 0);
}

#[test]
fn the_dump_of_an_index_opens_although_its_log_grew_after_the_look_up() {
    let (log, path) = (Log::new(), "t/0/dump/00000000000000000002.index");
    fs::write(log.path(2, "").with_extension("index"), "").unwrap();
    let fs = log.open();
    let node = fs.resolve(path).unwrap();
    fs::write(log.path(2, ""), [batch(2), batch(3)].concat()).unwrap();
    let mut read = Vec::new();
    fs.read_content(&fs.content(0, &node).unwrap(), 0, 1000, &mut read).unwrap();
    assert!(read.ends_with(b"00000000000000000002.index is empty.\n"), "{}", read.escape_ascii());
}
