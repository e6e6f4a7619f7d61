//! Retention and the cleaner change the logs in the middle of a job. The job goes on, and gives one message for all partitions.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead, BufReader, Read};
use std::process::Stdio;

use serde_json::Value;
use tempfile::TempDir;

use crate::common::model::Numbers;
use crate::common::process::Run;
use crate::common::script::{bash, sh};
use crate::common::shown::{ShownRecord, offsets, text};
use crate::common::simulated::{Log, SimulatedCluster, record};
use crate::common::size::scaled;

pub(super) const PARTITIONS: usize = 4;
/// The records of each partition before the change.
const RECORDS: i64 = 200;
const BATCH_RECORDS: usize = 5;
const PADDING: usize = 500;
/// It holds less than one partition.
pub(super) const SMALL_CACHE: &str = "-o unpack_limit=64K";

/// The changes that a cluster makes at once.
#[derive(Debug, Clone, Copy, Default)]
struct Change {
    /// Each partition gets so many more records.
    appended: i64,
    /// The cleaner removes each record whose key has a newer one.
    compacts: bool,
    start: i64,
}

struct Case {
    cluster: SimulatedCluster,
    directory: TempDir,
    /// By partition, all records that it has before or after the change.
    records: Vec<Vec<ShownRecord>>,
}

impl Case {
    /// The change comes when the brokers have sent a random part of the logs, or of twice as much.
    fn new(numbers: &mut Numbers, passes: usize, change: Change) -> Self {
        let cluster = SimulatedCluster::start(PARTITIONS, 0);
        let of_partition = |partition| {
            let keyed = |offset| {
                let record = record(partition, offset, PADDING);
                let value = record.value.clone().filter(|_| numbers.below(6) > 0);
                ShownRecord { value, ..record.with_key(format!("{partition} {}", numbers.below(80))) }
            };
            Vec::from_iter((0..RECORDS + change.appended).map(keyed))
        };
        let records = Vec::from_iter((0..PARTITIONS).map(of_partition));
        let later = records.clone();
        cluster.with(|state| {
            state.fetch_max_bytes = 16 << 10;
            for (log, own) in state.logs.iter_mut().zip(&records) {
                own[..RECORDS as usize].chunks(BATCH_RECORDS).for_each(|batch| log.append(batch.to_vec()));
            }
            let bytes = numbers.below(passes * state.logs.iter().map(Log::size).sum::<usize>() * 3 / 4);
            let apply = move |logs: &mut [Log]| {
                logs.iter_mut().zip(&later).for_each(|(log, all)| change.apply(log, all));
            };
            state.change = Some((bytes.max(1), Box::new(apply)));
        });
        Self { cluster, directory: tempfile::tempdir().unwrap(), records }
    }

    /// `$S` is the cluster.
    fn run(&self, script: &str) -> (i32, String, String) {
        bash(self.directory.path(), &format!("S={}; {script}", self.cluster.spec()))
    }
}

impl Change {
    fn expiry(numbers: &mut Numbers) -> Self {
        Self { start: 1 + numbers.below(RECORDS as usize) as i64, ..Self::default() }
    }

    fn apply(self, log: &mut Log, all: &[ShownRecord]) {
        all[RECORDS as usize..].chunks(BATCH_RECORDS).for_each(|batch| log.append(batch.to_vec()));
        let latest: BTreeMap<_, _> = all.iter().map(|record| (&record.key, record.offset)).collect();
        log.compact(|record| self.compacts && latest[&record.key] > record.offset);
        log.delete_before(self.start);
    }
}

/// Returns the offsets in `.jsonl`, by partition. Keys begin with the number of their partition.
pub(super) fn offsets_in(output: &str) -> Vec<Vec<i64>> {
    let mut all = vec![Vec::new(); PARTITIONS];
    for line in output.lines() {
        let record: Value = serde_json::from_str(line).unwrap();
        let partition: usize = record["key"].as_str().unwrap()[..1].parse().unwrap();
        all[partition].push(record["offset"].as_i64().unwrap());
    }
    all
}

/// Returns the offsets of the records that a consumer keeps.
pub(super) fn table(records: &[ShownRecord]) -> Vec<i64> {
    let latest: BTreeMap<_, _> = records.iter().map(|record| (&record.key, record)).collect();
    let kept = latest.into_values().filter(|record| record.value.is_some());
    Vec::from_iter(BTreeSet::from_iter(kept.map(|record| record.offset)))
}

/// Returns the number of offsets that the only message about retention counts; 0 without a message.
fn reported(said: &str) -> i64 {
    let messages = Vec::from_iter(said.split("retention has deleted ").skip(1));
    assert!(messages.len() <= 1, "{said}");
    let Some(message) = messages.first() else { return 0 };
    let first_word = message.trim_start_matches("the offsets ").split(' ').next().unwrap();
    match first_word.split_once("..") {
        Some((start, end)) => end.parse::<i64>().unwrap() - start.parse::<i64>().unwrap(),
        None => first_word.parse().unwrap(),
    }
}

/// Checks that only expired records are missing, and returns their number.
fn missing(offsets: &[Vec<i64>], change: Change) -> i64 {
    for own in offsets {
        assert!(own.ends_with(&Vec::from_iter(change.start..RECORDS)), "{change:?}: {own:?}");
    }
    offsets.iter().map(|own| RECORDS - own.len() as i64).sum()
}

#[test]
fn verify_checks_all_that_is_left_and_has_one_note_on_the_rest() {
    for seed in 0..scaled(10) {
        let numbers = &mut Numbers::new(seed);
        let change = Change::expiry(numbers);
        let (status, output, said) = Case::new(numbers, 1, change).run("topicfs verify --format json $S");
        let summary: Value = serde_json::from_str(&said).unwrap();
        let unchecked = PARTITIONS as i64 * RECORDS - summary["records"].as_i64().unwrap();
        // A fetched answer in which the log now begins is checked whole.
        let is_counted = (unchecked..=PARTITIONS as i64 * change.start).contains(&reported(&output));
        let notes = usize::from(reported(&output) > 0);
        assert!(
            status == 0 && is_counted && output.lines().count() == notes,
            "seed {seed}, {change:?}: {output}{said}"
        );
    }
}

#[test]
fn a_first_backup_is_complete_unless_it_has_a_hole() {
    for seed in 0..scaled(10) {
        let numbers = &mut Numbers::new(seed);
        // A backup saves whole batches, as retention deletes them.
        let start = BATCH_RECORDS * (1 + numbers.below(RECORDS as usize / BATCH_RECORDS));
        let change = Change { start: start as i64, ..Change::default() };
        let case = Case::new(numbers, 1, change);
        if seed % 2 == 0 {
            case.cluster.with(|state| state.change.as_mut().unwrap().0 = 1);
        }
        let (status, _, said) = case.run("topicfs backup $S b");
        let (read, output, _) = case.run("topicfs cat -o on_damage=error b t/all/log.jsonl");
        assert_eq!(read, status, "seed {seed}: {said}");
        let output = if read == 0 { output } else { case.run("topicfs cat b t/all/log.jsonl").1 };
        let saved = offsets_in(&output);
        let has_hole =
            saved.iter().any(|own| own.first().is_some_and(|first| first + (own.len() as i64) < RECORDS));
        let (faults, warnings): (Vec<_>, Vec<_>) =
            said.lines().partition(|line| line.contains("not saved: "));
        let named = reported(&faults.concat()) + reported(&warnings.concat());
        assert_eq!((status, named), (i32::from(has_hole), missing(&saved, change)), "seed {seed}: {said}");
    }
}

#[test]
fn a_later_backup_is_incomplete_and_names_all_partitions_in_one_line() {
    let case = Case::new(&mut Numbers::new(0), 1, Change::default());
    assert_eq!(case.run("topicfs backup $S b").0, 0);
    for partition in 0..PARTITIONS {
        case.cluster.fill(partition, RECORDS..RECORDS + 9, 0);
        case.cluster.with(|state| state.logs[partition].delete_before(RECORDS + 3));
    }
    let (status, _, said) = case.run("topicfs backup $S b");
    assert_eq!((status, reported(&said)), (1, 3 * PARTITIONS as i64), "{said}");
}

#[test]
fn readers_go_on_and_count_the_deleted_offsets_in_one_message() {
    for (command, fault) in [
        ("topicfs grep --format jsonl --where true '' $S t", 2),
        ("topicfs cat --where true $S t/all/log.jsonl", 1),
        ("topicfs cat $S t/all/log.jsonl", 1),
        (
            "topicfs copy --create $S t d > /dev/null; status=$?; topicfs cat d t/all/log.jsonl 2> /dev/null; exit $status",
            1,
        ),
    ] {
        for seed in 0..scaled(6) {
            let numbers = &mut Numbers::new(seed);
            let change = Change::expiry(numbers);
            let (status, output, said) = Case::new(numbers, 1, change).run(&format!("mkdir d; {command}"));
            // A copy has other offsets.
            let lacking = match command.contains("copy") {
                true => PARTITIONS as i64 * RECORDS - output.lines().count() as i64,
                false => missing(&offsets_in(&output), change),
            };
            let expected = (if lacking > 0 { fault } else { 0 }, lacking);
            assert_eq!((status, reported(&said)), expected, "{command}, seed {seed}: {said}");
        }
    }
}

#[test]
fn plain_cat_goes_on_with_the_logs_whose_beginnings_have_expired_before_their_turn() {
    let cluster = SimulatedCluster::start(PARTITIONS, 0);
    // It is larger than the pipe, so the command waits in it.
    let mut expected = cluster.fill(0, 0..40, 100_000);
    let fill = |partition| (cluster.fill(partition, 0..7, 500_000), cluster.fill(partition, 7..9, 0));
    let later = Vec::from_iter((1..PARTITIONS).map(fill));
    let directory = tempfile::tempdir().unwrap();
    let script = format!("exec topicfs cat {} 't/*/log.tsv' 2> said", cluster.spec());
    let mut cat = sh(directory.path(), &script).stdout(Stdio::piped()).start();
    let (mut pipe, mut output) = (BufReader::new(cat.stdout.take().unwrap()), String::new());
    pipe.read_line(&mut output).unwrap();
    cluster.with(|state| state.logs[1..].iter_mut().for_each(|log| log.delete_before(7)));
    pipe.read_to_string(&mut output).unwrap();
    let status = cat.end().code();
    let said = std::fs::read_to_string(directory.path().join("said")).unwrap();
    let mut lost = 0;
    for (expired, kept) in &later {
        // The command may have fetched the first records in time.
        let fetched = Vec::from_iter(expired.split_inclusive('\n').take_while(|line| output.contains(line)));
        lost += 7 - fetched.len() as i64;
        expected += &(fetched.concat() + kept);
    }
    assert!(status == Some(1) && lost > 0 && reported(&said) == lost && output == expected, "{said}");
}

/// The search for late records of an expired period begins at the log start, which retention moves next.
#[test]
fn plain_cat_of_a_period_goes_on_when_retention_comes_before_its_first_record() {
    for directory in ["0", "0@committed", "all"] {
        for (period, expected) in [("1970..1971", 0..0), ("1970..2100", 10..20)] {
            let (cluster, home) = (SimulatedCluster::start(1, 0), tempfile::tempdir().unwrap());
            cluster.fill(0, 0..20, 0);
            cluster.with(|state| state.change_at_fetch = Some(Box::new(|logs| logs[0].delete_before(10))));
            let script = format!("topicfs cat {} t/{directory}/by-time/{period}.jsonl", cluster.spec());
            let (status, output, said) = bash(home.path(), &script);
            assert_eq!((status, offsets(output)), (0, Vec::from_iter(expected)), "{script}: {said}");
            assert!(said.contains("retention has just moved the log start offset"), "{script}: {said}");
        }
    }
}

#[test]
fn plain_cat_of_a_topic_goes_on_when_retention_overtakes_it() {
    for (padding, options) in [(100_000, ""), (100_000, SMALL_CACHE), (900_000, "")] {
        let (cluster, directory) = (SimulatedCluster::start(PARTITIONS, 0), tempfile::tempdir().unwrap());
        let end = 20_000_000 / padding as i64;
        (0..PARTITIONS).for_each(|partition| _ = cluster.fill(partition, 0..end, padding));
        cluster.with(|state| state.fetch_max_bytes = 1 << 20);
        let script = format!("exec topicfs cat {options} {} t 2> said", cluster.spec());
        let mut cat = sh(directory.path(), &script).stdout(Stdio::piped()).start();
        let (mut pipe, mut output) = (BufReader::new(cat.stdout.take().unwrap()), String::new());
        pipe.read_line(&mut output).unwrap();
        let starts = [0, end - 3, end - 1, end];
        cluster.with(|state| {
            state.logs.iter_mut().zip(starts).for_each(|(log, start)| log.delete_before(start));
        });
        pipe.read_to_string(&mut output).unwrap();
        let (status, said) =
            (cat.end().code(), std::fs::read_to_string(directory.path().join("said")).unwrap());
        let place = |line: &str| {
            let mut numbers = line.split(' ').map(|word| word.parse::<i64>().unwrap());
            let partition = numbers.next().unwrap();
            (numbers.next().unwrap(), partition)
        };
        let printed = Vec::from_iter(output.lines().map(place));
        let remaining = (0..)
            .zip(starts)
            .flat_map(|(partition, start)| (start..end).map(move |offset| (offset, partition)));
        assert!(
            printed.is_sorted_by(|one, next| one < next) && { remaining }.all(|one| printed.contains(&one)),
            "{said}"
        );
        let lacking = PARTITIONS as i64 * end - printed.len() as i64;
        assert_eq!((status, said.lines().count(), reported(&said)), (Some(1), 1, lacking), "{said}");
    }
}

#[test]
fn plain_cat_of_a_partition_prints_whole_lines_and_counts_the_rest() {
    for seed in 0..scaled(12) {
        let numbers = &mut Numbers::new(seed);
        let (cluster, directory) = (SimulatedCluster::start(1, 0), tempfile::tempdir().unwrap());
        let padding = [3000, 100_000, 900_000][seed as usize % 3];
        let end = 9_000_000 / padding as i64;
        cluster.fill(0, 0..end, padding);
        let start = end - numbers.below(3) as i64;
        cluster.with(|state| {
            state.fetch_max_bytes = 300_000;
            let change = move |logs: &mut [Log]| logs[0].delete_before(start);
            state.change = Some((1 + numbers.below(4_000_000), Box::new(change)));
        });
        let path = ["t/0/log.csv", "t/0@committed/log.csv"][numbers.below(2)];
        let (status, output, said) =
            bash(directory.path(), &format!("topicfs cat {} {path}", cluster.spec()));
        let offset_of = |line: &str| {
            let offset =
                line.split(',').find_map(|field| field.strip_prefix("0 ")?.split(' ').next()).unwrap();
            assert_eq!(line.matches('x').count(), padding, "seed {seed}: {offset}");
            offset.parse::<i64>().unwrap()
        };
        let printed = Vec::from_iter(output.lines().skip(1).map(offset_of));
        let lacking = end - printed.len() as i64;
        assert_eq!(printed, Vec::from_iter((0..start - lacking).chain(start..end)), "seed {seed}: {said}");
        assert_eq!((status, said.lines().count(), reported(&said)), (1, 1, lacking), "seed {seed}: {said}");
    }
}

#[test]
fn a_table_is_that_of_one_state_of_each_log_or_it_is_a_fault() {
    for seed in 0..scaled(40) {
        let numbers = &mut Numbers::new(seed);
        let start = numbers.below(2) as i64 * Change::expiry(numbers).start;
        let change = Change {
            appended: numbers.below(2) as i64 * 30,
            compacts: start == 0 || numbers.below(2) == 0,
            start,
        };
        let flags = [SMALL_CACHE, SMALL_CACHE, ""][numbers.below(3)];
        let case = Case::new(numbers, 1 + usize::from(!flags.is_empty()), change);
        let path = ["t/table.jsonl", "'t/*/table.jsonl'"][numbers.below(2)];
        let (status, output, said) = case.run(&format!("topicfs cat {flags} $S {path}"));
        let context = format!("seed {seed}, {change:?}: {said}");
        let mut is_whole = true;
        for (rows, all) in offsets_in(&output).iter().zip(&case.records) {
            let ends = [RECORDS as usize, all.len()];
            let [before, grown] = ends.map(|end| table(&all[..end]));
            let [shortened, after] = ends.map(|end| table(&all[start as usize..end]));
            assert!(rows.iter().all(|row| before.contains(row) || grown.contains(row)), "{context}");
            assert!(before.iter().all(|row| rows.contains(row) || !after.contains(row)), "{context}");
            let is_unshortened = [&before, &grown].contains(&rows);
            assert!(is_unshortened || !said.is_empty(), "{context}");
            is_whole &= is_unshortened || [&shortened, &after].contains(&rows);
        }
        assert!(status == i32::from(!is_whole) && said.lines().count() <= 3, "{status}, {context}");
    }
}

#[test]
fn the_file_of_a_table_lacks_no_key_that_is_updated_and_compacted_during_its_scan() {
    for seed in 0..scaled(10) {
        let case = Case::new(&mut Numbers::new(seed), 1, Change { appended: 30, compacts: true, start: 0 });
        let fs = super::open(&case.cluster, case.directory.path());
        let output = match seed % 2 {
            0 => text(&fs, "t/table.jsonl"),
            _ => (0..PARTITIONS).map(|partition| text(&fs, &format!("t/{partition}/table.jsonl"))).collect(),
        };
        for (rows, all) in offsets_in(&output).iter().zip(&case.records) {
            assert!([table(&all[..RECORDS as usize]), table(all)].contains(rows), "seed {seed}: {rows:?}");
        }
    }
}

/// So many offsets make each partition a wave of its own.
fn wide_partitions() -> SimulatedCluster {
    let cluster = SimulatedCluster::start(3, 0);
    for (partition, offset) in (0..3).flat_map(|partition| [0, 70_000].map(|offset| (partition, offset))) {
        let key = if offset == 0 { partition.to_string() } else { "shared".to_owned() };
        cluster.with(|state| state.logs[partition].append(vec![record(partition, offset, 0).with_key(key)]));
    }
    cluster
}

#[test]
fn a_table_that_is_scanned_in_parts_warns_once_of_all_of_them() {
    let (cluster, directory) = (wide_partitions(), tempfile::tempdir().unwrap());
    (0..3).for_each(|partition| _ = cluster.fill(partition, 70_001..70_003, 0));
    let (status, output, said) = bash(directory.path(), &format!("topicfs cat {} t/table", cluster.spec()));
    assert_eq!((status, output.as_str()), (0, "0 0 \n0 70000 \n1 0 \n1 70000 \n2 0 \n2 70000 \n"), "{said}");
    let warnings = ["leaves out 6 records", "has 3 records whose key is also in another partition"];
    assert!(said.lines().count() == 2 && warnings.iter().all(|text| said.contains(text)), "{said}");
}

#[test]
fn the_tables_of_a_cluster_have_the_headers_of_their_files() {
    let (cluster, directory) = (wide_partitions(), tempfile::tempdir().unwrap());
    for (words, headers) in [("'t/*/table.csv'", 3), ("--format csv 't/*/table' t/table", 1)] {
        let (status, output, said) =
            bash(directory.path(), &format!("topicfs cat {} {words}", cluster.spec()));
        let count = output.lines().filter(|line| line.contains("offset")).count();
        assert_eq!((status, count), (0, headers), "{output}{said}");
    }
}
