//! Splits in a real S3 server: their requests, and objects that change.

use std::fs;
use std::path::Path;

use kafka_protocol::records::Compression;
use serde_json::Value;

use super::READ_ALL;
use crate::common::batches::{Plan, encode, plain_batch};
use crate::common::fixtures;
use crate::common::model::{Directory, Isolation, Model, Numbers, Segment};
use crate::common::process::Run;
use crate::common::shown::{self, ShownRecord};
use crate::common::store::{Store, has_secret};

const SEGMENTS: i64 = 12;
const BATCHES: i64 = 100;

fn lines_in(directory: &Path) -> Vec<String> {
    fs::read_to_string(directory.join("lines")).unwrap().lines().map(str::to_owned).collect()
}

#[test]
#[ignore = "needs an S3 server"]
fn a_piece_lists_nothing_fetches_only_itself_and_notices_changes() {
    let Some(store) = Store::start() else { return };
    let data = Directory::default();
    let mut numbers = Numbers::new(64);
    for base in (0..SEGMENTS).map(|segment| segment * BATCHES) {
        let batch =
            |offset| plain_batch([ShownRecord::new(offset, 1_800_000_000_000, numbers.bytes(10_000))]);
        data.write_segment(base, &Vec::from_iter((base..base + BATCHES).flat_map(batch)));
    }
    store.upload(data.path(), "plain");
    let scratch = tempfile::tempdir().unwrap();
    let sh = |script: &str| store.sh(scratch.path(), script);
    sh(&format!(
        "topicfs backup {} s3://logs/backup; tar -C {0} -cf d.tar .; rclone copy d.tar store:logs",
        data.spec()
    ))
    .succeed();
    for source in ["s3://logs/backup", "s3://logs/d.tar", "s3://logs/plain"] {
        sh(&format!("topicfs splits --size 2M {source} t > lines; rm -rf cache")).succeed();
        let mut whole = Vec::new();
        for line in lines_in(scratch.path()) {
            store.front.take_requests();
            whole.extend(
                sh(&format!("topicfs cat --format log --split \"$LINE\" {source}"))
                    .env("LINE", &line)
                    .output()
                    .unwrap()
                    .stdout,
            );
            let requests = store.front.take_requests();
            let fetched: usize = requests.iter().map(|(_, bytes)| bytes).sum();
            let bytes = serde_json::from_str::<Value>(&line).unwrap()["bytes"].as_f64().unwrap();
            assert!(fetched as f64 <= 1.1 * bytes && !has_secret(&line), "{line}: {requests:?}");
            assert!(requests.iter().all(|(request, _)| !request.contains("list-type")), "{requests:?}");
        }
        let stored = (0..SEGMENTS).flat_map(|segment| fs::read(data.file(segment * BATCHES, "log")).unwrap());
        assert!(whole.into_iter().eq(stored) && !scratch.path().join("cache").exists(), "{source}");
    }
    let second = format!("store:logs/plain/t-0/{BATCHES:020}.log");
    let third = data.file(2 * BATCHES, "log");
    for change in
        [format!("rclone copyto {} {second}", third.display()), format!("rclone deletefile {second}")]
    {
        let script =
            format!("{change}; topicfs cat --split \"$(head -1 lines)\" s3://logs/plain > /dev/null");
        let (code, _, said) = sh(&script).outcome();
        assert!(code == 1 && said.contains(&format!("{BATCHES:020}.log")), "{change}: {code} {said}");
    }
}

#[test]
#[ignore = "needs an S3 server"]
fn committed_pieces_are_planned_from_the_transaction_indexes() {
    let Some(store) = Store::start() else { return };
    let case = fixtures::case("4.4.0", "txn");
    store.upload(&case.data(), "txn");
    let scratch = tempfile::tempdir().unwrap();
    let sh = |script: &str| store.sh(scratch.path(), script);
    let mut partitions = case.partitions();
    partitions.retain(|partition| partition.committed_differ().is_some());
    let mut refusals = 0;
    for partition in &partitions {
        let plan = format!(
            "topicfs splits --committed --size 1K s3://logs/txn {}/{} > lines",
            partition.topic, partition.number
        );
        let read = format!("{READ_ALL} --format jsonl s3://logs/txn");
        let expected = Vec::from_iter(partition.committed().iter().map(ShownRecord::from));
        store.front.take_requests();
        sh(&plan).succeed();
        let mut logs = Vec::from_iter(store.front.take_requests().into_iter().map(|(request, _)| request));
        logs.retain(|request| request.contains(".log "));
        logs.sort();
        logs.dedup();
        // The last two segments tell where the log ends, and which transactions are open.
        assert!(logs.len() <= 2, "{logs:?}");
        assert!(shown::records(sh(&read).succeed().as_bytes()) == expected, "{plan}");

        let lose = format!(
            "rclone delete --include '*.txnindex' store:logs/txn/{}-{}",
            partition.topic, partition.number
        );
        let (code, output, said) = sh(&format!("{lose}; {} && {read}", plan.replace("1K", "1M"))).outcome();
        refusals += usize::from(said.contains("no transaction index says so"));
        assert!(code != 0 || shown::records(output.as_bytes()) == expected, "{plan}");
    }
    assert!(refusals > 0);
}

/// Returns a log whose transactions cross its segments, and have all ended.
fn with_transactions(numbers: &mut Numbers) -> Model {
    let mut segments = Vec::new();
    let mut is_open = [false; 2];
    for base in (0..18).step_by(3) {
        let batch = |offset: i64| {
            let producer = if offset < 16 { numbers.below(2) } else { offset as usize % 2 };
            let was_open = is_open[producer];
            is_open[producer] = !was_open && offset < 16;
            if !is_open[producer] {
                return encode(&Plan::marker(offset, producer as i64, !was_open || numbers.below(3) == 0));
            }
            let plain = Plan::of(vec![ShownRecord::new(offset, 1_800_000_000_000, "a")], Compression::None);
            encode(&Plan { producer: producer as i64, is_transactional: true, ..plain })
        };
        segments.push(Segment { base, entries: (base..base + 3).flat_map(batch).collect() });
    }
    Model { segments, ..Model::default() }
}

#[test]
#[ignore = "needs an S3 server"]
fn the_loss_of_any_transaction_index_is_named_by_some_piece() {
    let Some(store) = Store::start() else { return };
    let mut doubts = 0;
    for seed in 0..3 {
        let model = with_transactions(&mut Numbers::new(seed));
        let data = Directory::of(&model);
        let scratch = tempfile::tempdir().unwrap();
        store.sh(scratch.path(), &format!("topicfs reindex {}", data.spec())).succeed();
        let read = |prefix: String| {
            store.upload(data.path(), &prefix);
            let source = format!("s3://logs/{prefix}");
            let plan = format!("topicfs splits --committed --size 1 {source} t > lines");
            store.sh(scratch.path(), &format!("{plan} && {READ_ALL} --format jsonl {source}")).outcome()
        };
        let (code, output, said) = read(format!("{seed}-whole"));
        assert_eq!((code, said.as_str()), (0, ""));
        assert!(shown::records(output.as_bytes()) == model.records(Isolation::Committed));
        for Segment { base, .. } in &model.segments {
            let index = data.file(*base, "txnindex");
            let Ok(bytes) = fs::read(&index) else { continue };
            fs::remove_file(&index).unwrap();
            let (code, _, said) = read(format!("{seed}-without-{base}"));
            assert!(said.contains("no transaction index says so"), "seed {seed}, segment {base}: {said}");
            doubts += usize::from(code == 0);
            fs::write(&index, bytes).unwrap();
        }
    }
    assert!(doubts > 0);
}
