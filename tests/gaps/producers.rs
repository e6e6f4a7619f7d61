//! With no option, an answer equals the producers' own log, or the reader has failed. No reader of a sound source fails.

use std::fs;
use std::ops::Range;
use std::path::Path;

use super::run;
use crate::common::batches::{spoil_control_key, spoil_records};
use crate::common::fake_cluster::FakeCluster;
use crate::common::ledger::{Ledger, time_of};
use crate::common::model::{Model, Numbers, Segment};
use crate::common::mounted::{Mounted, has};
use crate::common::process::Run;
use crate::common::python;
use crate::common::salvaged::scratch;
use crate::common::script::sh;
use crate::common::size::scaled;

/// The remaining files prove each of these.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Damage {
    None,
    FlippedBit,
    LostLog,
    Cut,
    Zeros,
    /// The segment's first marker has a malformed record, but a right checksum.
    MarkerRecord,
    /// The segment's first marker has a malformed key, but a right checksum.
    MarkerKey,
    /// A bit is flipped in the segment's first ABORT marker.
    MarkerBit,
}

/// The state of the damaged segment's transaction index.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum TxnIndex {
    Whole,
    /// It lacks the second half of its entries.
    Outdated,
    Lost,
    /// It was lost, and `reindex` has made a new one from the damaged log.
    Rebuilt,
}

impl Damage {
    const fn of_disk(seed: u64) -> Self {
        [Self::None, Self::FlippedBit, Self::LostLog, Self::Cut, Self::Zeros][seed as usize % 5]
    }

    const fn passes_broker(self) -> bool {
        matches!(self, Self::FlippedBit | Self::MarkerRecord | Self::MarkerKey | Self::MarkerBit)
    }
}

/// The timestamps and the offsets that a reader asks for.
#[derive(Debug, Clone)]
struct Wanted {
    times: Range<i64>,
    offsets: Range<i64>,
}

/// A script that prints JSON lines.
type Question = (String, Wanted);

/// Returns the questions that `$S` and `$M` have to answer: a source, and its mount.
type Questions = fn(&Wanted) -> Vec<Question>;

const TXN_ENTRY_BYTES: usize = 34;
const ALL: Wanted = Wanted { times: i64::MIN..i64::MAX, offsets: i64::MIN..i64::MAX };

#[test]
fn commands_and_mounts_give_the_producers_log_or_fail() {
    if has("tar") {
        // With seed 49, a late record lies between the damage and the first valid record of the period.
        // With 111, a cluster has a corrupt marker behind its last stable offset.
        // With 197, a backup knows that records are lost before its first one.
        for seed in (0..scaled(20)).chain([49, 111, 197]) {
            check(seed, (Damage::of_disk(seed), TxnIndex::Whole), shell_questions, Path::new(""));
        }
    }
}

#[test]
fn a_marker_that_cannot_be_read_changes_no_outcome() {
    if has("tar") {
        for seed in 0..scaled(6) {
            let damage = [Damage::MarkerKey, Damage::MarkerRecord][seed as usize % 2];
            check(seed, (damage, TxnIndex::Whole), shell_questions, Path::new(""));
        }
    }
}

#[test]
fn a_lost_or_outdated_transaction_index_beside_damage_changes_no_outcome() {
    if has("tar") {
        for seed in 0..scaled(20) {
            let damage = if seed % 4 == 3 { Damage::of_disk(seed) } else { Damage::MarkerBit };
            let index = [TxnIndex::Lost, TxnIndex::Outdated, TxnIndex::Rebuilt][seed as usize % 3];
            check(seed, (damage, index), questions_by_offset, Path::new(""));
        }
    }
}

#[test]
#[ignore = "needs Python packages"]
fn python_gives_the_producers_log_or_fails() {
    let Some(bin) = python::with_packages().filter(|_| has("tar")) else { return };
    for seed in 0..scaled(5) {
        check(100 + seed, (Damage::of_disk(seed), TxnIndex::Whole), python_questions, &bin);
    }
}

fn shell_questions(wanted: &Wanted) -> Vec<Question> {
    let Range { start, end } = wanted.times;
    let period = Wanted { times: start..end, ..ALL };
    vec![
        ("topicfs cat --json $S t/0".to_owned(), ALL),
        ("topicfs tail -n 999 --json $S t/0".to_owned(), ALL),
        (format!("topicfs cat --json --from @{start} --to @{end} $S t/0"), period.clone()),
        ("cat $M/t/0/log.jsonl".to_owned(), ALL),
        ("tar -cPf - $M/t/0/by-offset/0...jsonl > copy && tar -xPOf copy".to_owned(), ALL),
        (format!("cat $M/t/0/by-time/{start}..{end}.jsonl"), period),
    ]
}

/// These readers may stop before the damage, which then only concerns the markers of their records.
fn questions_by_offset(wanted: &Wanted) -> Vec<Question> {
    let Range { start, end } = wanted.offsets;
    let range = Wanted { offsets: start..end, ..ALL };
    vec![
        ("topicfs cat --json $S t/0".to_owned(), ALL),
        (format!("topicfs cat --json --from {start} --to {end} $S t/0"), range.clone()),
        (format!("cat $M/t/0/by-offset/{start}..{end}.jsonl"), range),
    ]
}

fn python_questions(Wanted { times: period, .. }: &Wanted) -> Vec<Question> {
    let script = |arguments: &str| {
        format!(
            r#"$BIN/python3 -B -c 'import json, sys, topicfs
for offset in topicfs.read(sys.argv[1], "t/0"{arguments}).read_all()["offset"].to_pylist():
    print(json.dumps(dict(offset=offset)))' $S"#
        )
    };
    let bounds = format!(r#", start="@{}", end="@{}""#, period.start, period.end);
    vec![(script(""), ALL), (script(&bounds), Wanted { times: period.clone(), ..ALL })]
}

fn check(seed: u64, (damage, index): (Damage, TxnIndex), questions: Questions, bin: &Path) {
    let mut numbers = Numbers::new(seed);
    let mut ledger = Ledger::random(&mut numbers);
    if damage == Damage::MarkerBit {
        add_abort_before_commit(&mut ledger);
    }
    // Each segment that is damaged has a successor, and the last one has a record.
    ledger.send(None);
    ledger.roll();
    ledger.send(None);
    let start = [0, numbers.below(ledger.model.log_end() as usize) as i64 / 2][numbers.below(2)];
    ledger.model.checkpoint = Some(start.min(ledger.first_open().unwrap_or(start)));
    let sealed = ledger.model.segments.len() - 1;
    let place = if damage == Damage::MarkerBit { sealed - 1 } else { numbers.below(sealed) };
    let directory = scratch();
    write_sources(directory.path(), &ledger, (damage, index), place);
    let cluster = FakeCluster::start(&served(&ledger.model, damage, place));
    let first = time_of(0) + numbers.below(ledger.model.log_end() as usize) as i64;
    let times = first..first + 1 + numbers.below(30) as i64;
    let wanted =
        Wanted { times, offsets: ledger.model.start()..end_before_damage(&ledger.model, damage, place) };
    let path = |name: &str| directory.path().join(name).display().to_string();
    let sources = [
        (path("d"), ledger.committed.clone(), damage == Damage::None),
        (path("d.tar"), ledger.committed.clone(), damage == Damage::None),
        (path("cut.tar"), ledger.committed.clone(), false),
        (path("backup"), ledger.committed.clone(), damage == Damage::None),
        (path("backup/history"), ledger.committed.clone(), damage == Damage::None),
        (cluster.spec(), ledger.stable(), !damage.passes_broker()),
    ];
    check_salvaged(
        directory.path(),
        &ledger,
        &format!("seed {seed}, {damage:?} in segment {place}, {index:?}"),
    );
    for (source, committed, is_sound) in sources {
        let Some(mounted) = Mounted::new(&source) else { return };
        for (script, Wanted { times, offsets }) in questions(&wanted) {
            let mut command = sh(directory.path(), &script);
            command.env("S", &source).env("M", mounted.point()).env("BIN", bin);
            let (status, output, said) =
                command.env("PYTHONPATH", concat!(env!("CARGO_MANIFEST_DIR"), "/python")).outcome();
            let is_wanted = |offset: &i64| {
                *offset >= ledger.model.start()
                    && offsets.contains(offset)
                    && times.contains(&time_of(*offset))
            };
            let expected = Vec::from_iter(committed.iter().copied().filter(is_wanted));
            let context =
                format!("seed {seed}, {damage:?} in segment {place}, {index:?}, {source}, {script}: {said}");
            assert!(status == 0 || !is_sound, "a false alarm: {context}");
            let printed = offsets_in(&output);
            assert!(printed.iter().all(|offset| ledger.committed.contains(offset)), "{printed:?}: {context}");
            if status == 0 {
                assert_eq!(printed, expected, "{context}");
            }
        }
    }
}

/// A salvage gives up the lost offsets, so the law holds for the records that its copy has.
fn check_salvaged(root: &Path, ledger: &Ledger, case: &str) {
    const SCRIPT: &str = "exec > /dev/null; topicfs salvage -o saved d; topicfs salvage -o twice saved
        topicfs salvage -o of-backup backup; topicfs backup saved backed-up; tar -cf saved.tar saved";
    sh(root, SCRIPT).outcome();
    for copy in ["saved", "saved.tar", "twice", "of-backup", "backed-up"] {
        let read = |options: &str| sh(root, &format!("topicfs cat --json {options} {copy} t/0")).outcome();
        let mut expected = offsets_in(&read("-o isolation=read_uncommitted").1);
        assert!(!expected.is_empty(), "{case}, {copy}");
        expected.retain(|offset| ledger.committed.contains(offset));
        let (status, output, said) = read("");
        let printed = offsets_in(&output);
        assert!(printed.iter().all(|offset| expected.contains(offset)), "{case}, {copy}: {printed:?} {said}");
        assert!(status != 0 || printed == expected, "{case}, {copy}: {printed:?} {expected:?} {said}");
    }
}

/// Without its marker, the first transaction would share the COMMIT of the second. The last abort gets into a rebuilt index.
fn add_abort_before_commit(ledger: &mut Ledger) {
    for commits in [false, true, false] {
        ledger.send(Some(0));
        ledger.end(0, commits);
    }
}

fn first_abort(segment: &Segment) -> Option<usize> {
    segment.entries.iter().position(|entry| entry.marker == Some(false))
}

/// Returns the offset of the first ABORT marker or the middle of the damaged segment, but at least that behind the log's first record.
fn end_before_damage(model: &Model, damage: Damage, place: usize) -> i64 {
    let segment = &model.segments[place];
    let before =
        first_abort(segment).filter(|_| damage == Damage::MarkerBit).unwrap_or(segment.entries.len() / 2);
    (segment.base + before as i64).max(model.start() + 1)
}

fn offsets_in(lines: &str) -> Vec<i64> {
    let offset = |line| serde_json::from_str::<serde_json::Value>(line).unwrap()["offset"].as_i64().unwrap();
    lines.lines().map(offset).collect()
}

/// Makes the data directory `d` with damage in one segment, its `backup`, its archive `d.tar`, and `cut.tar`, which lacks
/// the last third.
fn write_sources(root: &Path, ledger: &Ledger, (damage, index): (Damage, TxnIndex), place: usize) {
    let whole = ledger.directory();
    let end = ledger.model.log_end();
    run(
        root,
        0,
        &format!(
            r"cp -r {} d; topicfs reindex d t; : > d/cleaner-offset-checkpoint
            printf '0\n1\nt 0 {end}\n' > d/replication-offset-checkpoint",
            whole.spec()
        ),
    );
    let segment = &ledger.model.segments[place];
    let path = root.join(format!("d/t-0/{:020}.log", segment.base));
    let mut bytes = segment.bytes();
    let middle = bytes.len() / 2;
    match damage {
        Damage::None | Damage::LostLog => {}
        Damage::FlippedBit | Damage::MarkerRecord | Damage::MarkerKey | Damage::MarkerBit => {
            bytes = served(&ledger.model, damage, place).segments[place].bytes();
        }
        Damage::Cut => bytes.truncate(middle),
        Damage::Zeros => bytes[middle..].fill(0),
    }
    let index_path = path.with_extension("txnindex");
    match (index, fs::read(&index_path)) {
        (TxnIndex::Lost | TxnIndex::Rebuilt, Ok(_)) => fs::remove_file(index_path).unwrap(),
        (TxnIndex::Outdated, Ok(entries)) => {
            fs::write(index_path, &entries[..entries.len() / TXN_ENTRY_BYTES / 2 * TXN_ENTRY_BYTES]).unwrap();
        }
        _ => {}
    }
    if damage == Damage::LostLog { fs::remove_file(path) } else { fs::write(path, bytes) }.unwrap();
    if index == TxnIndex::Rebuilt && damage == Damage::MarkerBit {
        run(root, 1, "topicfs reindex d t");
    }
    run(root, 0, "tar -b1 --sort=name -cf d.tar d; head -c $(($(wc -c < d.tar) * 2 / 3)) d.tar > cut.tar");
    run(root, 0, "topicfs backup d backup || [ $? = 1 ]");
}

/// Returns the log of a cluster, which has only the damage that passes a broker.
fn served(model: &Model, damage: Damage, place: usize) -> Model {
    let mut model = model.clone();
    let abort = first_abort(&model.segments[place]);
    let entries = &mut model.segments[place].entries;
    let middle = entries.len() / 2;
    match (damage, entries.iter().position(|entry| entry.marker.is_some())) {
        (Damage::FlippedBit, _) => *entries[middle].bytes.last_mut().unwrap() ^= 1,
        (Damage::MarkerRecord, Some(marker)) => spoil_records(&mut entries[marker].bytes),
        (Damage::MarkerKey, Some(marker)) => spoil_control_key(&mut entries[marker].bytes),
        (Damage::MarkerBit, _) => *entries[abort.unwrap()].bytes.last_mut().unwrap() ^= 1,
        _ => {}
    }
    model
}
