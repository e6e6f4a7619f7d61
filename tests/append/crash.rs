//! Crashes at each step of appending, by a killed process and by a power failure. Recovery must restore a log
//! with all promised records, and appending must continue. The same is tested for crashes during recovery.

use std::collections::BTreeMap;
use std::panic::{RefUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::{Mutex, mpsc};

use crate::common::crash::{after_each, beginning};
use crate::common::disk::{Op, RecordingDisk, Tree};
use crate::common::model::Numbers;
use crate::common::recovered::{Case, Crash, check};
use crate::common::salvaged::scratch;
use crate::common::size::{is_chosen, scaled, scaled_minimum, some_of};
use crate::common::story::{self, Shape, Story};
use topicfs::internals::format::batch::Codec;

/// How many cases are checked in parallel. Opening a directory sometimes sleeps.
const WORKERS: usize = 4;

/// The test stops after this many failures.
const FAILURES: usize = 3;

/// Histories with different codecs, and with segments of a few batches.
const SHAPES: [Shape; 4] = [
    Shape { codec: Codec::None, rounds: 4, steps: 8, segment_bytes: 1200, value_len: 250, seed: 1 },
    Shape { codec: Codec::Lz4, rounds: 3, steps: 8, segment_bytes: 1000, value_len: 200, seed: 2 },
    Shape { codec: Codec::Zstd, rounds: 3, steps: 8, segment_bytes: 2000, value_len: 700, seed: 5 },
    Shape { codec: Codec::Gzip, rounds: 3, steps: 7, segment_bytes: 4500, value_len: 1400, seed: 4 },
];

/// How many cases were checked.
#[derive(Debug, Default)]
struct Counts {
    crashes: BTreeMap<Crash, usize>,
    /// The number of cases in which a partition needed a quarantine.
    quarantined: usize,
    /// A description of each failed case.
    failed: Vec<String>,
}

impl Counts {
    fn add(&mut self, case: &Case, checked: Option<bool>) {
        *self.crashes.entry(case.crash).or_default() += 1;
        match checked {
            Some(needs_quarantine) => self.quarantined += usize::from(needs_quarantine),
            None => self.failed.push(case.to_string()),
        }
    }
}

fn run_story(shape: Shape) -> (Story, Vec<Op>) {
    let root = scratch();
    let disk = RecordingDisk::new(root.path());
    let story = Story::run(shape, root.path(), &disk);
    assert_eq!(story.errors, []);
    let journal = disk.journal();
    let rolled = journal.iter().filter(|op| matches!(op, Op::Open { path, .. } if is_log(path))).count();
    assert!(rolled > 6, "{rolled} segments");
    (story, journal)
}

fn is_log(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "log")
}

/// The files at the beginning of a history.
pub fn initial_files() -> Tree {
    Tree([("data".into(), None), ("quarantine".into(), None)].into())
}

/// Generates all crashes of a journal, with `power_failures` random results for each power failure.
fn crashes(tree: &Tree, journal: &[Op], power_failures: usize, mut check: impl FnMut(Case)) {
    let mut numbers = Numbers::new(7);
    after_each(tree, journal, |count, machine| {
        // Other processes see no difference after a sync.
        if !matches!(journal.get(count), Some(Op::Sync { .. } | Op::SyncDirectory { .. })) {
            check(Case { crash: Crash::Kill, count, tree: machine.killed() });
        }
        for _ in 0..power_failures {
            check(Case { crash: Crash::PowerFailure, count, tree: machine.unplugged(&mut numbers) });
        }
    });
    // For a kill in the middle of a write, the journal ends with the first part of that write.
    for (count, op) in journal.iter().enumerate() {
        let Some(op) = beginning(op, &mut numbers) else { continue };
        let journal: Vec<Op> = journal[..count].iter().cloned().chain([op]).collect();
        let mut tree_then = None;
        after_each(tree, &journal, |done, machine| {
            if done == journal.len() {
                tree_then = Some(machine.killed());
            }
        });
        check(Case { crash: Crash::KillInWrite, count, tree: tree_then.unwrap() });
    }
}

/// Recovers the files, but doesn't close the directory. Returns the files after that, the disk operations,
/// and the number of partitions that needed a quarantine.
fn recover(tree: &Tree) -> (Tree, Vec<Op>, usize) {
    let root = scratch();
    tree.write(root.path());
    let disk = RecordingDisk::new(root.path());
    let owned = story::open(root.path(), &disk).unwrap();
    let cut = if owned.is_sound() { 0 } else { story::recover(&owned, root.path()).unwrap() };
    drop(owned);
    let mut recovered = Tree::read(root.path());
    recovered.0.retain(|path, _| path.file_name().is_none_or(|name| name != ".lock"));
    (recovered, disk.journal(), cut)
}

/// Checks cases in several threads. Panics if one fails, and otherwise returns the counts.
fn check_each(
    make: impl FnOnce(&mut dyn FnMut(Case)),
    check: impl Fn(&Case) -> bool + Sync + RefUnwindSafe,
) -> Counts {
    let counts = Mutex::new(Counts::default());
    let (sender, receiver) = mpsc::sync_channel::<Case>(2 * WORKERS);
    let receiver = Mutex::new(receiver);
    let work = || {
        while let Ok(case) = { receiver.lock().unwrap().recv() } {
            if counts.lock().unwrap().failed.len() < FAILURES {
                let checked = catch_unwind(|| check(&case));
                counts.lock().unwrap().add(&case, checked.ok());
            }
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..WORKERS {
            scope.spawn(work);
        }
        let mut index = 0;
        make(&mut |case| {
            if is_chosen(index) {
                sender.send(case).unwrap();
            }
            index += 1;
        });
        drop(sender);
    });
    let counts = counts.into_inner().unwrap();
    assert!(counts.failed.is_empty(), "failed cases, described above: {}", counts.failed.join("\n"));
    counts
}

/// Checks all crashes of one history.
fn check_all(shape: &Shape) {
    let (story, journal) = run_story(*shape);
    let make = |sink: &mut dyn FnMut(Case)| crashes(&initial_files(), &journal, 2, sink);
    let counts = check_each(make, |case| check(case, &story, shape));
    eprintln!("{:?}: {} operations, {counts:?}", shape.codec, journal.len());
    assert!(counts.crashes.values().all(|count| *count > scaled_minimum(50)));
}

#[test]
fn a_log_without_a_codec_survives_a_crash_after_each_step() {
    check_all(&SHAPES[0]);
}

#[test]
fn a_log_of_lz4_survives_a_crash_after_each_step() {
    check_all(&SHAPES[1]);
}

#[test]
fn a_log_of_zstd_survives_a_crash_after_each_step() {
    check_all(&SHAPES[2]);
}

#[test]
fn large_batches_of_gzip_survive_a_crash_after_each_step() {
    check_all(&SHAPES[3]);
}

/// Interrupts the recovery of `case` at each step, and checks that the next recovery has the same result as
/// an uninterrupted one.
fn check_nested(case: &Case, whole: &Tree, journal: &[Op]) {
    let make = |sink: &mut dyn FnMut(Case)| crashes(&case.tree, journal, 1, sink);
    let counts = check_each(make, |nested| {
        let (again, _, _) = recover(&nested.tree);
        assert!(again.below("data") == whole.below("data"), "{case}\nthen\n{again:?}\nnot\n{whole:?}");
        false
    });
    eprintln!("recovering from {:?} after {} operations: {counts:?}", case.crash, case.count);
}

#[test]
fn an_interrupted_recovery_is_completed_by_the_next() {
    const EVERY: usize = 53;
    let (_, journal) = run_story(SHAPES[0]);
    let mut cases = Vec::new();
    crashes(&initial_files(), &journal, 1, |case| {
        let is_clean = case.tree.0.contains_key(Path::new("data/.kafka_cleanshutdown"));
        if case.count % EVERY == EVERY - 1 && !is_clean {
            cases.push(case);
        }
    });
    assert!(cases.len() > 15);
    for case in some_of(cases) {
        let (whole, journal, _) = recover(&case.tree);
        check_nested(&case, &whole, &journal);
    }
}

#[test]
fn an_interrupted_recovery_with_quarantine_is_completed_by_the_next() {
    const ENOUGH: usize = 4;
    let (_, journal) = run_story(SHAPES[3]);
    let mut tried = 0;
    crashes(&initial_files(), &journal, 2, |case| {
        if tried < scaled(ENOUGH) && case.crash == Crash::PowerFailure && case.count.is_multiple_of(3) {
            let (whole, journal, cut) = recover(&case.tree);
            if cut > 0 {
                tried += 1;
                check_nested(&case, &whole, &journal);
            }
        }
    });
    assert_eq!(tried, scaled(ENOUGH));
}
