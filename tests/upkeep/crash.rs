//! Crashes and disk errors at each step of retention and compaction. What is found must be the old segments
//! or the new ones, never a mixture, and the work must be able to continue.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;

use crate::common::crash::{after_each, beginning};
use crate::common::disk::{Fault, Op, RecordingDisk, Tree};
use crate::common::model::Numbers;
use crate::common::salvaged::{base_of, files, scratch};
use crate::common::shown::{self, ShownRecord};
use crate::common::size::{is_chosen, scaled_minimum, some_of};
use crate::common::story;
use crate::common::upkept::name;
use topicfs::internals::format::batch_builder::NewRecord;
use topicfs::internals::storage::files::disk::SystemDisk;
use topicfs::internals::units::Timestamp;
use topicfs::internals::write::append::config::LogConfig;
use topicfs::internals::write::append::owned::OwnedDirectory;
use topicfs::internals::write::append::topics;
use topicfs::internals::write::upkeep::policy::{Policy, Ratio};
use topicfs::internals::write::upkeep::removal::Due;
use topicfs::internals::write::upkeep::work::{Job, UpkeepError};

const NOW: i64 = 1_700_000_000_000;
const MAP_BYTES: usize = 1 << 16;
/// So small that compaction needs several rounds.
const SMALL_MAP_BYTES: usize = 24 * 8;
const POWER_FAILURES: usize = 2;

/// A partition and the work that is done on it.
#[derive(Debug, Clone, Copy)]
struct Work {
    policy: Policy,
    map_bytes: usize,
    /// The number of records and of different keys.
    records: usize,
    keys: usize,
    seed: u64,
    /// An upper limit for the length of values.
    value_len: usize,
    segment_bytes: u64,
}

impl Work {
    const fn new(policy: Policy, map_bytes: usize, (records, keys): (usize, usize), seed: u64) -> Self {
        Self { policy, map_bytes, records, keys, seed, value_len: 60, segment_bytes: 700 }
    }

    fn config(&self) -> LogConfig {
        LogConfig { segment_bytes: self.segment_bytes, index_interval_bytes: 150, ..LogConfig::default() }
    }
}

const COMPACT: Policy =
    Policy { compact: true, min_cleanable_dirty_ratio: Ratio::from_millionths(0), ..Policy::NONE };
const DELETE: Policy = Policy { delete: true, retention_bytes: Some(1500), ..Policy::NONE };
const DELETE_ALL: Policy = Policy { delete: true, retention_ms: Some(1000), ..Policy::NONE };

const WORKS: [Work; 6] = [
    Work::new(COMPACT, MAP_BYTES, (60, 10), 1),
    Work::new(COMPACT, SMALL_MAP_BYTES, (40, 12), 2),
    Work::new(COMPACT, MAP_BYTES, (30, 25), 3),
    Work::new(DELETE, MAP_BYTES, (60, 30), 4),
    Work::new(DELETE_ALL, MAP_BYTES, (30, 30), 5),
    LARGE,
];

/// These segments are read and written in several pieces.
const LARGE: Work =
    Work { value_len: 60_000, segment_bytes: 900_000, ..Work::new(COMPACT, MAP_BYTES, (60, 40), 6) };

/// Creates a partition with keyed records, and closes the directory.
fn create_partition(work: &Work, root: &Path) {
    fs::create_dir_all(story::data(root)).unwrap();
    let owned = open(root, Arc::new(SystemDisk));
    owned.recovered().unwrap();
    let directory = owned.create_partition(&name(), topics::new_topic_id()).unwrap();
    let appender = owned.appender(&name(), &directory, &work.config()).unwrap();
    let mut numbers = Numbers::new(work.seed);
    let mut written = 0;
    while written < work.records {
        let mut appending = appender.begin(Timestamp(NOW));
        for _ in 0..=numbers.below(4) {
            let key = format!("key {}", numbers.below(work.keys));
            let value = format!("{written} {}", "x".repeat(numbers.below(work.value_len)));
            let value = (numbers.below(12) > 0).then_some(value.as_bytes());
            let timestamp = Timestamp(NOW + i64::try_from(written).unwrap());
            let record = NewRecord { timestamp, key: Some(key.as_bytes()), value, headers: &[] };
            appending.push(&record).unwrap();
            written += 1;
        }
        appending.finish().1.unwrap();
    }
    owned.close().unwrap();
}

fn open(root: &Path, disk: Arc<dyn topicfs::internals::storage::files::disk::Disk>) -> OwnedDirectory {
    OwnedDirectory::open(&story::data(root), disk, topicfs::internals::format::batch::Limits::default())
        .unwrap()
}

/// Runs retention and compaction once in an open directory.
fn upkeep(work: &Work, owned: &OwnedDirectory) -> Result<(), UpkeepError> {
    let directory = owned.path().join("t-0");
    let job = Job {
        owned,
        name: &name(),
        directory: &directory,
        config: &work.config(),
        policy: &work.policy,
        now: Timestamp(NOW + 3_600_000),
    };
    job.retain()?;
    job.compact(work.map_bytes, &|_| {})?;
    Ok(owned.remove_set_aside(Due::All)?)
}

/// The records that a reader sees, and the base offsets of the segments.
fn state(root: &Path) -> (Vec<ShownRecord>, BTreeSet<i64>) {
    let data = story::data(root);
    let fs = shown::open_default(&data);
    let records = shown::records(&shown::read(&fs, "t/0/log.jsonl"));
    let names = files(&data.join("t-0")).into_keys();
    let bases = names.filter_map(|name| name.strip_suffix(".log")?.parse().ok());
    (records, bases.collect())
}

/// The valid results after a crash.
struct Expected {
    /// All valid states. Compaction replaces groups of segments in order, so some of the first groups may be
    /// new and the others old.
    states: Vec<Vec<ShownRecord>>,
    last: Vec<ShownRecord>,
    /// Hashes of the trees that were checked. Many crashes leave the same files.
    checked: RefCell<BTreeSet<u64>>,
}

impl Expected {
    /// Runs the work without a crash, and computes the valid states from the records before and after it.
    fn new(work: &Work, root: &Path) -> Self {
        let before = state(root);
        let mut states = vec![before.0.clone()];
        let owned = open(root, Arc::new(SystemDisk));
        upkeep(work, &owned).unwrap();
        owned.close().unwrap();
        let after = state(root);
        if work.policy.compact && work.map_bytes == MAP_BYTES {
            for base in after.1.iter().skip(1).copied().chain([i64::MAX]) {
                let new = after.0.iter().filter(|record| record.offset < base);
                let old = before.0.iter().filter(|record| record.offset >= base);
                states.push(new.chain(old).cloned().collect());
            }
        }
        states.push(after.0.clone());
        Self { states, last: after.0, checked: RefCell::default() }
    }

    /// Checks that the records are one of the valid states. If compaction needs several rounds, only checks
    /// that no final record is missing and none is repeated.
    fn check(&self, work: &Work, found: &[ShownRecord]) {
        if work.map_bytes == SMALL_MAP_BYTES {
            let all = &self.states[0];
            assert!(found.iter().all(|record| all.contains(record)));
            assert!(found.is_sorted_by(|a, b| a.offset < b.offset));
            assert!(self.last.iter().all(|record| found.contains(record)), "lost");
        } else {
            let offsets: Vec<i64> = found.iter().map(|record| record.offset).collect();
            assert!(self.states.iter().any(|state| state == found), "a mix: {offsets:?}");
        }
    }
}

/// Checks the files after a crash: first as a reader sees them, then after recovery, and at last after the
/// work was completed.
fn check(work: &Work, expected: &Expected, tree: &Tree, is_verified: bool) {
    let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one((tree, is_verified));
    if !expected.checked.borrow_mut().insert(hash) {
        return;
    }
    let root = scratch();
    let root = root.path();
    tree.write(root);
    fs::create_dir_all(story::quarantine(root)).unwrap();
    // A reader may come before the directory is recovered. It must not see a mixture either.
    expected.check(work, &state(root).0);
    let disk = RecordingDisk::new(root);
    let owned = story::open(root, &disk).unwrap();
    if !owned.is_sound() {
        assert_eq!(story::recover(&owned, root).unwrap(), 0, "something was cut");
    }
    expected.check(work, &state(root).0);
    upkeep(work, &owned).unwrap();
    owned.close().unwrap();
    let (records, _) = state(root);
    assert_eq!(records, expected.last, "at the end");
    let left: Vec<_> = files(&story::data(root).join("t-0"))
        .into_keys()
        .filter(|name| [".deleted", ".swap", ".cleaned", ".tmp"].iter().any(|state| name.ends_with(state)))
        .collect();
    assert!(left.is_empty(), "{left:?}");
    if is_verified {
        let mut problems = story::verify(&story::data(root));
        problems.retain(|line| !line.contains("meta.properties"));
        assert_eq!(problems, [""; 0]);
    }
}

/// The disk operations of the work, run on a copy of the files.
fn journal(work: &Work, before: &Tree) -> Vec<Op> {
    let root = scratch();
    before.write(root.path());
    let disk = RecordingDisk::new(root.path());
    let owned = story::open(root.path(), &disk).unwrap();
    upkeep(work, &owned).unwrap();
    owned.close().unwrap();
    disk.journal()
}

fn tree(work: &Work) -> (Tree, Expected) {
    let root = scratch();
    create_partition(work, root.path());
    let mut before = Tree::read(root.path());
    before.0.retain(|path, _| path.file_name().is_none_or(|name| name != ".lock"));
    (before, Expected::new(work, root.path()))
}

/// Uses a thread for each work, since most of the time is spent waiting in `DirectoryLock::acquire`.
fn for_each_work(test: impl Fn(&Work) + Sync) {
    std::thread::scope(|scope| {
        for work in &WORKS {
            scope.spawn(|| test(work));
        }
    });
}

#[test]
fn a_crash_leaves_the_old_segments_or_the_new_ones() {
    for_each_work(|work| {
        let (before, expected) = tree(work);
        let journal = journal(work, &before);
        let renames = journal.iter().filter(|op| matches!(op, Op::Rename { .. })).count();
        assert!(renames > 10, "{renames} renames");
        let mut numbers = Numbers::new(work.seed);
        let mut cases = 0;
        after_each(&before, &journal, |count, machine| {
            if !is_chosen(count) {
                return;
            }
            let is_verified = count % 5 == 0;
            check(work, &expected, &machine.killed(), is_verified);
            for _ in 0..POWER_FAILURES {
                check(work, &expected, &machine.unplugged(&mut numbers), is_verified);
            }
            cases += 1 + POWER_FAILURES;
        });
        // For a kill in the middle of a write, the journal ends with the first part of that write.
        for (count, op) in some_of(journal.iter().enumerate()) {
            let Some(op) = beginning(op, &mut numbers) else { continue };
            let cut: Vec<Op> = journal[..count].iter().cloned().chain([op]).collect();
            after_each(&before, &cut, |done, machine| {
                if done == cut.len() {
                    check(work, &expected, &machine.killed(), false);
                    cases += 1;
                }
            });
        }
        println!("{work:?}: {} operations, {cases} crashes", journal.len());
    });
}

#[test]
fn a_disk_error_loses_no_records() {
    for_each_work(|work| {
        let (before, expected) = tree(work);
        let calls = {
            let root = scratch();
            before.write(root.path());
            let disk = RecordingDisk::new(root.path());
            let owned = story::open(root.path(), &disk).unwrap();
            upkeep(work, &owned).unwrap();
            owned.close().unwrap();
            disk.calls()
        };
        let mut failed = 0;
        for at in some_of(0..calls) {
            for fault in [Fault::Io, Fault::NoSpace] {
                let root = scratch();
                before.write(root.path());
                let disk = RecordingDisk::failing(root.path(), at, fault);
                let Ok(owned) = story::open(root.path(), &disk) else { continue };
                failed += usize::from(upkeep(work, &owned).is_err());
                // The work continues in the same process, as in a mount.
                expected.check(work, &state(root.path()).0);
                let _ = upkeep(work, &owned);
                let _ = owned.close();
                drop(owned);
                check(work, &expected, &Tree::read(root.path()), at % 7 == 0);
            }
        }
        assert!(failed > scaled_minimum(20), "{failed}");
    });
}

/// Aligned writes are twice as fast in the page cache. Blocks are also reserved beforehand, and unused ones
/// must be released.
#[test]
fn compacted_logs_are_written_in_aligned_units_without_spare_blocks() {
    const UNIT: usize = 64 * 1024;
    let (before, _) = tree(&LARGE);
    let root = scratch();
    before.write(root.path());
    let disk = RecordingDisk::new(root.path());
    let owned = story::open(root.path(), &disk).unwrap();
    upkeep(&LARGE, &owned).unwrap();
    owned.close().unwrap();
    let mut writes: BTreeMap<usize, Vec<(usize, usize)>> = BTreeMap::new();
    for op in disk.journal() {
        match op {
            Op::Open { path, file } if path.to_string_lossy().ends_with(".log.cleaned") => {
                writes.insert(file, Vec::new());
            }
            Op::Write { file, position, bytes } => {
                let begin = usize::try_from(position).unwrap();
                writes.entry(file).and_modify(|spans| spans.push((begin, begin + bytes.len())));
            }
            _ => {}
        }
    }
    assert!(writes.values().any(|spans| spans.len() > 3), "{writes:?}");
    for spans in writes.values() {
        let bounds = spans.iter().skip(1).map(|(begin, _)| *begin);
        assert!(bounds.clone().all(|bound| bound % UNIT == 0), "{spans:?}");
        assert!(bounds.eq(spans.iter().map(|(_, end)| *end).take(spans.len() - 1)), "{spans:?}");
    }
    for (name, path) in files(&story::data(root.path()).join("t-0")) {
        let found = fs::metadata(path).unwrap();
        assert!(found.blocks() * 512 <= found.len().next_multiple_of(UNIT as u64), "{name}: {found:?}");
    }
}

/// As with Kafka's brokers, the base offset in a segment's name must not be higher than the offset of its
/// first batch.
#[test]
fn base_offsets_are_not_above_the_first_record() {
    let (before, _) = tree(&WORKS[0]);
    let root = scratch();
    before.write(root.path());
    let owned = open(root.path(), Arc::new(SystemDisk));
    upkeep(&WORKS[0], &owned).unwrap();
    owned.close().unwrap();
    for (name, path) in files(&story::data(root.path()).join("t-0")) {
        let Some(base) = name.strip_suffix(".log") else { continue };
        let bytes = fs::read(path).unwrap();
        if !bytes.is_empty() {
            assert!(base_of(&bytes) >= base.parse().unwrap(), "{name}");
        }
    }
}
