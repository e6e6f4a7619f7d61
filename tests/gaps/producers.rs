//! With no option, an answer equals the producers' own log, or the reader has failed. No reader of a sound source fails.

use std::fs;
use std::ops::Range;
use std::path::Path;

use super::run;
use crate::common::batches::{spoil_control_key, spoil_records};
use crate::common::fake_cluster::FakeCluster;
use crate::common::ledger::{Ledger, time_of};
use crate::common::model::{Model, Numbers};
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
}

impl Damage {
    const fn of_disk(seed: u64) -> Self {
        [Self::None, Self::FlippedBit, Self::LostLog, Self::Cut, Self::Zeros][seed as usize % 5]
    }

    const fn passes_broker(self) -> bool {
        matches!(self, Self::FlippedBit | Self::MarkerRecord | Self::MarkerKey)
    }
}

/// A script that prints JSON lines, and the timestamps that it asks for.
type Question = (String, Range<i64>);

/// Returns the questions that `$S` and `$M` have to answer: a source, and its mount.
type Questions = fn(&Range<i64>) -> Vec<Question>;

const ALL_TIMES: Range<i64> = i64::MIN..i64::MAX;

#[test]
fn commands_and_mounts_give_the_producers_log_or_fail() {
    if has("tar") {
        // With seed 49, a late record lies between the damage and the first valid record of the period.
        // With 111, a cluster has a corrupt marker behind its last stable offset.
        // With 197, a backup knows that records are lost before its first one.
        for seed in (0..scaled(20)).chain([49, 111, 197]) {
            check(seed, Damage::of_disk(seed), shell_questions, Path::new(""));
        }
    }
}

#[test]
fn a_marker_that_cannot_be_read_changes_no_outcome() {
    if has("tar") {
        for seed in 0..scaled(6) {
            let damage = [Damage::MarkerKey, Damage::MarkerRecord][seed as usize % 2];
            check(seed, damage, shell_questions, Path::new(""));
        }
    }
}

#[test]
#[ignore = "needs Python packages"]
fn python_gives_the_producers_log_or_fails() {
    let Some(bin) = python::with_packages().filter(|_| has("tar")) else { return };
    (0..scaled(5)).for_each(|seed| check(100 + seed, Damage::of_disk(seed), python_questions, &bin));
}

fn shell_questions(period: &Range<i64>) -> Vec<Question> {
    let Range { start, end } = period;
    vec![
        ("topicfs cat --json $S t/0".to_owned(), ALL_TIMES),
        ("topicfs tail -n 999 --json $S t/0".to_owned(), ALL_TIMES),
        (format!("topicfs cat --json --from @{start} --to @{end} $S t/0"), period.clone()),
        ("cat $M/t/0/log.jsonl".to_owned(), ALL_TIMES),
        ("tar -cPf - $M/t/0/by-offset/0...jsonl > copy && tar -xPOf copy".to_owned(), ALL_TIMES),
        (format!("cat $M/t/0/by-time/{start}..{end}.jsonl"), period.clone()),
    ]
}

fn python_questions(period: &Range<i64>) -> Vec<Question> {
    let script = |arguments: &str| {
        format!(
            r#"$BIN/python3 -B -c 'import json, sys, topicfs
for offset in topicfs.read(sys.argv[1], "t/0"{arguments}).read_all()["offset"].to_pylist():
    print(json.dumps(dict(offset=offset)))' $S"#
        )
    };
    let bounds = format!(r#", start="@{}", end="@{}""#, period.start, period.end);
    vec![(script(""), ALL_TIMES), (script(&bounds), period.clone())]
}

fn check(seed: u64, damage: Damage, questions: Questions, bin: &Path) {
    let mut numbers = Numbers::new(seed);
    let mut ledger = Ledger::random(&mut numbers);
    // Each segment that is damaged has a successor, and the last one has a record.
    ledger.send(None);
    ledger.roll();
    ledger.send(None);
    let start = [0, numbers.below(ledger.model.log_end() as usize) as i64 / 2][numbers.below(2)];
    ledger.model.checkpoint = Some(start.min(ledger.first_open().unwrap_or(start)));
    let place = numbers.below(ledger.model.segments.len() - 1);
    let directory = scratch();
    write_sources(directory.path(), &ledger, damage, place);
    let cluster = FakeCluster::start(&served(&ledger.model, damage, place));
    let first = time_of(0) + numbers.below(ledger.model.log_end() as usize) as i64;
    let period = first..first + 1 + numbers.below(30) as i64;
    let path = |name: &str| directory.path().join(name).display().to_string();
    let sources = [
        (path("d"), ledger.committed.clone(), damage == Damage::None),
        (path("d.tar"), ledger.committed.clone(), damage == Damage::None),
        (path("cut.tar"), ledger.committed.clone(), false),
        (path("backup"), ledger.committed.clone(), damage == Damage::None),
        (path("backup/history"), ledger.committed.clone(), damage == Damage::None),
        (cluster.spec(), ledger.stable(), !damage.passes_broker()),
    ];
    for (source, committed, is_sound) in sources {
        let Some(mounted) = Mounted::new(&source) else { return };
        for (script, times) in questions(&period) {
            let mut command = sh(directory.path(), &script);
            command.env("S", &source).env("M", mounted.point()).env("BIN", bin);
            let (status, output, said) =
                command.env("PYTHONPATH", concat!(env!("CARGO_MANIFEST_DIR"), "/python")).outcome();
            let is_wanted =
                |offset: &i64| *offset >= ledger.model.start() && times.contains(&time_of(*offset));
            let expected = Vec::from_iter(committed.iter().copied().filter(is_wanted));
            let context = format!("seed {seed}, {damage:?} in segment {place}, {source}, {script}: {said}");
            assert!(status == 0 || !is_sound, "a false alarm: {context}");
            if status == 0 {
                assert_eq!(offsets_in(&output), expected, "{context}");
            }
        }
    }
}

fn offsets_in(lines: &str) -> Vec<i64> {
    let offset = |line| serde_json::from_str::<serde_json::Value>(line).unwrap()["offset"].as_i64().unwrap();
    lines.lines().map(offset).collect()
}

/// Makes the data directory `d` with damage in one segment, its `backup`, its archive `d.tar`, and `cut.tar`, which lacks
/// the last third.
fn write_sources(root: &Path, ledger: &Ledger, damage: Damage, place: usize) {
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
        Damage::FlippedBit | Damage::MarkerRecord | Damage::MarkerKey => {
            bytes = served(&ledger.model, damage, place).segments[place].bytes();
        }
        Damage::Cut => bytes.truncate(middle),
        Damage::Zeros => bytes[middle..].fill(0),
    }
    if damage == Damage::LostLog { fs::remove_file(path) } else { fs::write(path, bytes) }.unwrap();
    run(root, 0, "tar -b1 --sort=name -cf d.tar d; head -c $(($(wc -c < d.tar) * 2 / 3)) d.tar > cut.tar");
    run(root, 0, "topicfs backup d backup || [ $? = 1 ]");
}

/// Returns the log of a cluster, which has only the damage that passes a broker.
fn served(model: &Model, damage: Damage, place: usize) -> Model {
    let mut model = model.clone();
    let entries = &mut model.segments[place].entries;
    let middle = entries.len() / 2;
    match (damage, entries.iter().position(|entry| entry.marker.is_some())) {
        (Damage::FlippedBit, _) => *entries[middle].bytes.last_mut().unwrap() ^= 1,
        (Damage::MarkerRecord, Some(marker)) => spoil_records(&mut entries[marker].bytes),
        (Damage::MarkerKey, Some(marker)) => spoil_control_key(&mut entries[marker].bytes),
        _ => {}
    }
    model
}
