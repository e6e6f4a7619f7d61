//! Committed pieces, whose plan takes the transactions from indexes or from a backup. A model and Kafka's consumer have the records.

use std::collections::BTreeMap;
use std::fs;
use std::ops::Range;
use std::path::Path;

use kafka_protocol::records::Compression;
use tempfile::TempDir;

use super::READ_ALL;
use crate::common::batches::{Entry, Plan, encode};
use crate::common::fixtures;
use crate::common::model::{self, Directory, Isolation, Model, Numbers, Segment};
use crate::common::process::Run;
use crate::common::shown::{self, ShownRecord};
use crate::common::size::scaled;
use crate::common::store::Store;
use crate::questions::{HAS_NOT_ENDED, quiet, quiet_if_ended, run};

const UNLISTED: &str = "is aborted, but no transaction index says so";
/// A tiered store has an id in the name of each partition and segment.
const TIERED_ID: &str = "-cvoAGWZORPu0OBAxRN_ePg";

/// Batches of one offset each, from offset 0 on.
struct History(Vec<Entry>);

#[derive(Debug, Clone, Copy, PartialEq)]
enum Layout {
    DataDirectory,
    /// Some uploads overlap, as after an election.
    Tiered,
}

impl History {
    /// Transactions cross segments, and some are empty.
    fn random(len: i64, value_len: usize, numbers: &mut Numbers) -> Self {
        let batch = |offset: i64| {
            let producer = numbers.below(3) as i64;
            if numbers.below(5) < 2 {
                return encode(&Plan::marker(offset, producer, numbers.below(2) == 0));
            }
            let record = ShownRecord::new(offset, 1_800_000_000_000, numbers.bytes(value_len));
            encode(&Plan { producer, is_transactional: true, ..Plan::of(vec![record], Compression::None) })
        };
        Self((0..len).flat_map(batch).collect())
    }

    fn segment(&self, offsets: Range<usize>) -> Segment {
        Segment { base: offsets.start as i64, entries: self.0[offsets].to_vec() }
    }

    fn committed(&self, offsets: &Range<i64>) -> Vec<ShownRecord> {
        let model = Model { segments: vec![self.segment(0..self.0.len())], ..Model::default() };
        let mut records = model.records(Isolation::AtRest);
        records.retain(|record| offsets.contains(&record.offset));
        records
    }

    /// Returns the first offset of each producer's transaction that is open before `end`.
    fn open_before(&self, end: usize) -> BTreeMap<i64, i64> {
        let mut open = BTreeMap::new();
        for entry in &self.0[..end] {
            let producer = entry.transaction.unwrap();
            match entry.marker {
                Some(_) => _ = open.remove(&producer),
                None => _ = open.entry(producer).or_insert(entry.first),
            }
        }
        open
    }

    fn transaction_index(&self, offsets: Range<usize>) -> Vec<u8> {
        let entry = |at: usize| {
            let producer = self.0[at].transaction.filter(|_| self.0[at].marker == Some(false))?;
            let first = *self.open_before(at).get(&producer)?;
            let last_stable = self.open_before(at + 1).into_values().min().unwrap_or(at as i64 + 1);
            let numbers = [producer, first, at as i64, last_stable].map(i64::to_be_bytes);
            Some([&[0, 0], numbers.as_flattened()].concat())
        };
        offsets.filter_map(entry).flatten().collect()
    }

    /// Only the producer ids and the open transactions are right.
    fn snapshot(&self, at: usize) -> Vec<u8> {
        let open = self.open_before(at);
        let mut body = (open.len() as i32).to_be_bytes().to_vec();
        for (producer, first) in open {
            body.extend([&producer.to_be_bytes()[..], &[0; 30], &first.to_be_bytes()].concat());
        }
        [&[0, 1][..], &crc32c::crc32c(&body).to_be_bytes(), &body].concat()
    }

    /// Writes the topic `t`. `is_kept` decides about each transaction index and producer snapshot.
    fn write(
        &self,
        root: &Path,
        layout: Layout,
        segments: &[Range<usize>],
        mut is_kept: impl FnMut(&str) -> bool,
    ) {
        let id = if layout == Layout::Tiered { TIERED_ID } else { "" };
        let directory = root.join(format!("t-0{id}"));
        fs::create_dir_all(&directory).unwrap();
        for offsets in segments {
            let segment = self.segment(offsets.clone());
            let snapshot_at = if layout == Layout::Tiered { offsets.end } else { offsets.start };
            for (suffix, bytes) in [
                ("log", segment.bytes()),
                ("index", model::offset_index(&segment, 2)),
                ("txnindex", self.transaction_index(offsets.clone())),
                ("snapshot", self.snapshot(snapshot_at)),
            ] {
                if matches!(suffix, "log" | "index") || !bytes.is_empty() && is_kept(suffix) {
                    fs::write(directory.join(format!("{:020}{id}.{suffix}", segment.base)), bytes).unwrap();
                }
            }
        }
    }
}

fn random_segments(len: usize, layout: Layout, numbers: &mut Numbers) -> Vec<Range<usize>> {
    let first = 0..4;
    let mut segments = vec![first];
    while let Some(last) = segments.last().filter(|last| last.end < len) {
        let overlap =
            if layout == Layout::Tiered && numbers.below(3) == 0 { numbers.below(last.len()) } else { 0 };
        segments.push(last.end - overlap..(last.end + 1 + numbers.below(5)).min(len));
    }
    segments
}

/// Returns the status, the records and the messages of planning the topic `t` and reading its pieces.
fn read_pieces(store: &Store, source: &str, flags: &str) -> (i32, Vec<ShownRecord>, String) {
    let script = format!(
        "topicfs splits --committed {flags} {source} t > lines && {READ_ALL} --format jsonl {source}"
    );
    let (code, output, said) = store.sh(tempfile::tempdir().unwrap().path(), &script).outcome();
    (code, shown::records(output.as_bytes()), said)
}

#[test]
#[ignore = "needs an S3 server"]
fn no_loss_of_transaction_indexes_lets_aborted_records_pass() {
    const LEN: usize = 30;
    let Some(store) = Store::start() else { return };
    let all = tempfile::tempdir().unwrap();
    let mut cases = Vec::new();
    for seed in 0..scaled(120) {
        let mut numbers = Numbers::new(seed);
        let history = History::random(LEN as i64, 1, &mut numbers);
        let layout = [Layout::DataDirectory, Layout::Tiered][numbers.below(2)];
        let segments = random_segments(LEN, layout, &mut numbers);
        let from = numbers.below(LEN / 2) as i64;
        let offsets = from..from + 1 + numbers.below(LEN / 2) as i64;
        let indexes = segments.iter().filter(|one| !history.transaction_index((*one).clone()).is_empty());
        // The indexes count from 1, so some cases lose none.
        let lost = numbers.below(indexes.count() + 2);
        let lacks_snapshots = numbers.below(3) == 0;
        let mut count = 0;
        history.write(&all.path().join(seed.to_string()), layout, &segments, |suffix| {
            count += usize::from(suffix == "txnindex");
            if suffix == "txnindex" { count != lost } else { !lacks_snapshots || numbers.below(2) == 0 }
        });
        let size = [1, 500, 5000][numbers.below(3)];
        let flags = format!("--size {size} --from {} --to {}", offsets.start, offsets.end);
        cases.push((seed, flags, history.committed(&offsets), (1..=count).contains(&lost)));
    }
    store.upload(all.path(), "all");
    let mut codes = Vec::new();
    for (seed, flags, expected, has_loss) in cases {
        let (code, records, said) = read_pieces(&store, &format!("s3://logs/all/{seed}"), &flags);
        let is_quiet = said.lines().all(|line| line.contains(HAS_NOT_ENDED));
        let is_right = code == 0 && is_quiet && records == expected;
        assert!(is_right || has_loss && code != 0 && said.contains(UNLISTED), "seed {seed}, {flags}: {said}");
        codes.push(code);
    }
    // The plan fails with 1, and xargs with 123.
    assert!(scaled(10) < 10 || codes.contains(&1) && codes.contains(&123), "{codes:?}");
}

#[test]
#[ignore = "needs an S3 server"]
fn the_loss_of_any_transaction_index_is_named_by_some_piece() {
    let Some(store) = Store::start() else { return };
    let mut losses = 0;
    for seed in 0..3 {
        let mut history = History::random(15, 1, &mut Numbers::new(seed));
        history.0.extend((0..3).flat_map(|producer| encode(&Plan::marker(15 + producer, producer, false))));
        let segments = Vec::from_iter((0..18).step_by(3).map(|base| history.segment(base..base + 3)));
        let model = Model { segments, ..Model::default() };
        let data = Directory::of(&model);
        run(&data.path(), 0, "topicfs reindex .");
        let read = |prefix: String| {
            store.upload(data.path(), &prefix);
            read_pieces(&store, &format!("s3://logs/{prefix}"), "--size 1")
        };
        assert!(read(format!("{seed}-whole")) == (0, model.records(Isolation::AtRest), String::new()));
        for Segment { base, .. } in &model.segments {
            let index = data.file(*base, "txnindex");
            let Ok(bytes) = fs::read(&index) else { continue };
            fs::remove_file(&index).unwrap();
            let (code, _, said) = read(format!("{seed}-without-{base}"));
            assert!(code != 0 && said.contains(UNLISTED), "seed {seed}, segment {base}: {said}");
            losses += 1;
            fs::write(&index, bytes).unwrap();
        }
    }
    assert!(losses > 0);
}

/// Offset 7 aborts the record at offset 1. The other records are committed.
fn one_abort() -> History {
    let batch = |offset: i64| match offset {
        7 => encode(&Plan::marker(offset, 1, false)),
        9 => encode(&Plan::marker(offset, 2, true)),
        _ => {
            let plain = Plan::of(vec![ShownRecord::new(offset, 1_800_000_000_000, "a")], Compression::None);
            encode(&Plan { producer: if offset == 1 { 1 } else { 2 }, is_transactional: true, ..plain })
        }
    };
    History((0..10).flat_map(batch).collect())
}

#[test]
#[ignore = "needs an S3 server"]
fn a_lost_segment_behind_the_pieces_is_named_if_it_may_have_their_marker() {
    let Some(store) = Store::start() else { return };
    for (name, segments) in [
        ("next", vec![0..6, 9..10]),
        ("later", vec![0..3, 3..6, 9..10]),
        ("emptied", vec![0..3, 3..6, 6..6, 9..10]),
    ] {
        let data = tempfile::tempdir().unwrap();
        let layout = if name == "emptied" { Layout::DataDirectory } else { Layout::Tiered };
        one_abort().write(data.path(), layout, &segments, |_| true);
        // Without the cleaner's checkpoint, compaction might explain the missing offsets.
        fs::write(data.path().join("cleaner-offset-checkpoint"), "0\n0\n").unwrap();
        store.upload(data.path(), name);
        for to in 2..=6 {
            let (code, _, said) = read_pieces(&store, &format!("s3://logs/{name}"), &format!("--to {to}"));
            assert!(code != 0 && said.contains("may be aborted"), "{name}, {to}: {said}");
        }
    }
}

#[test]
#[ignore = "needs an S3 server"]
fn the_marker_of_a_shown_record_is_found_wherever_it_lies() {
    let Some(store) = Store::start() else { return };
    let all = tempfile::tempdir().unwrap();
    let history = one_abort();
    for (name, layout, segments) in [
        ("same", Layout::DataDirectory, vec![0..9, 9..10]),
        ("next", Layout::DataDirectory, vec![0..4, 4..9, 9..10]),
        ("later", Layout::Tiered, vec![0..3, 3..6, 6..9, 9..10]),
        ("overlap", Layout::Tiered, vec![0..8, 4..9, 9..10]),
    ] {
        history.write(&all.path().join(name), layout, &segments, |suffix| suffix == "snapshot");
        store.upload(&all.path().join(name), name);
        for to in 2..=10 {
            let (code, _, said) =
                read_pieces(&store, &format!("s3://logs/{name}"), &format!("--size 1 --to {to}"));
            assert!(
                code != 0 && said.contains(&format!("from offset 1 on {UNLISTED}")),
                "{name}, {to}: {said}"
            );
        }
    }
}

#[test]
#[ignore = "needs an S3 server"]
fn the_search_for_markers_fetches_little_beyond_a_piece() {
    let Some(store) = Store::start() else { return };
    let history = History::random(1500, 100_000, &mut Numbers::new(0));
    let data = tempfile::tempdir().unwrap();
    history.write(data.path(), Layout::DataDirectory, &[0..1490, 1490..1500], |_| true);
    store.upload(data.path(), "large");
    let sh = |script: &str| store.sh(data.path(), script).succeed();
    let end = (700..).find(|end| history.open_before(*end).len() == 3).unwrap();
    sh(&format!("topicfs splits --committed --to {end} s3://logs/large t > lines"));
    store.front.take_requests();
    sh(&format!("{READ_ALL} s3://logs/large > /dev/null"));
    let fetched: usize = store.front.take_requests().iter().map(|(_, bytes)| bytes).sum();
    let stored = history.segment(0..end).bytes().len();
    assert!((stored..stored * 11 / 10).contains(&fetched), "{fetched} for {stored}");
}

#[test]
#[ignore = "needs an S3 server"]
fn the_pieces_of_real_transactions_are_planned_without_a_scan() {
    let Some(store) = Store::start() else { return };
    let case = fixtures::case("4.4.0", "txn");
    store.upload(&case.data(), "txn");
    let scratch = tempfile::tempdir().unwrap();
    let sh = |script: &str| store.sh(scratch.path(), script);
    sh(&format!("topicfs backup -o segment.bytes=1000 {:?} s3://logs/backup", case.data())).succeed();
    let mut partitions = case.partitions();
    partitions.retain(|partition| partition.committed_differ().is_some());
    let mut refusals = 0;
    for partition in &partitions {
        let name = format!("{}/{}", partition.topic, partition.number);
        let expected = Vec::from_iter(partition.committed_at_rest().iter().map(ShownRecord::from));
        let plan = |source| format!("topicfs splits --committed --size 1K {source} {name} > lines");
        let read = |source| format!("{READ_ALL} --format jsonl {source}");
        // The last two segments of a data directory tell where the log ends, and which transactions are open.
        let mut sources = vec![("s3://logs/txn", 2)];
        // A backup has no internal topics.
        sources.extend((!name.starts_with("__")).then_some(("s3://logs/backup", 0)));
        for (source, most_logs) in sources {
            store.front.take_requests();
            sh(&plan(source)).succeed();
            let mut logs =
                Vec::from_iter(store.front.take_requests().into_iter().map(|(request, _)| request));
            logs.retain(|request| request.contains(".log "));
            logs.sort();
            logs.dedup();
            assert!(logs.len() <= most_logs, "{logs:?}");
            assert!(shown::records(sh(&read(source)).succeed().as_bytes()) == expected, "{source} {name}");
        }
        let source = "s3://logs/txn";
        let lose = format!("rclone delete --include '*.txnindex' store:logs/txn/{}", name.replace('/', "-"));
        let (code, output, said) = sh(&format!("{lose}; {} && {}", plan(source), read(source))).outcome();
        refusals += usize::from(said.contains(UNLISTED));
        assert!(code != 0 || shown::records(output.as_bytes()) == expected, "{name}");
    }
    assert!(refusals > 0);
}

/// Takes a run after each few batches. Some runs die before their commit, and retention follows the log.
fn check_runs(seed: u64, runs: usize, options: &str) -> TempDir {
    let mut numbers = Numbers::new(seed);
    let all = History::random(4 * runs as i64, 1, &mut numbers);
    let data = Directory::default();
    let scratch = tempfile::tempdir().unwrap();
    let mut start = 0;
    let mut saved_end = 0;
    let mut end = 0;
    let mut number = 1;
    for _ in 0..runs {
        end += 1 + numbers.below(4);
        let history = History(all.0[..end].to_vec());
        data.write_segment(0, &history.segment(0..end).bytes());
        // A broker deletes no record at or above the last stable offset.
        let last_stable = history.open_before(end).into_values().min().unwrap_or(end as i64);
        if numbers.below(6) == 0 && !options.is_empty() {
            start = start.max(last_stable.min(saved_end) - numbers.below(3) as i64);
            data.set_log_start(start);
        }
        run(&scratch, 0, &format!("topicfs backup {options} {} b", data.spec()));
        if numbers.below(4) == 0 {
            quiet(&scratch, &format!("rm b/runs/{number:08}.json b/data/{number:08}/manifest.json"));
            continue;
        }
        number += 1;
        saved_end = end as i64;
        let expected = history.committed(&(start..i64::MAX));
        let script = format!("topicfs splits --committed --size 300 b > lines; {READ_ALL} --format jsonl b");
        for script in [&script, "topicfs cat b t/0@committed/log.jsonl"] {
            let records = shown::records(quiet_if_ended(&scratch, script).as_bytes());
            assert!(records == expected, "seed {seed}, run {number}: {script}");
        }
    }
    scratch
}

#[test]
fn each_run_of_a_backup_knows_its_transactions() {
    (0..scaled(10)).for_each(|seed| drop(check_runs(seed, 15, "-o segment.bytes=200")));
}

#[test]
#[ignore = "takes a hundred runs"]
fn merged_segments_of_a_backup_keep_their_transactions() {
    let scratch = check_runs(0, 100, "");
    let segments = quiet(&scratch, "topicfs ls b t/0/segments | grep -c log$");
    assert!(segments.trim().parse::<usize>().unwrap() < 64, "{segments}");
}

#[test]
fn a_backup_whose_writer_has_not_noted_transactions_is_scanned() {
    let old = fixtures::copy(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/version-1").as_ref());
    let case = fixtures::case("4.4.0", "groups");
    run(&old, 0, &format!("topicfs backup {:?} b", case.data()));
    for partition in case.partitions().iter().filter(|one| !one.topic.starts_with("__")) {
        let name = format!("{}/{}", partition.topic, partition.number);
        let script = format!("topicfs splits --committed b {name} > lines; {READ_ALL} --format jsonl b");
        let expected = Vec::from_iter(partition.committed_at_rest().iter().map(ShownRecord::from));
        assert!(shown::records(quiet(&old, &script).as_bytes()) == expected, "{name}");
    }
}
