//! `transactions.tsv`: the coordinators' transactions, and hanging ones.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use crate::common::fixtures::{self, Case};
use crate::common::shown;
use serde_json::Value;

fn case() -> Case {
    fixtures::case("4.4.0", "txn")
}

/// The lines of `transactions.tsv` by transactional id.
fn transactions(data: &Path) -> BTreeMap<String, Vec<String>> {
    let fs = shown::open_default(data);
    let text = shown::text(&fs, "transactions.tsv");
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    let columns = |line: &str| line.split('\t').map(str::to_owned).collect::<Vec<_>>();
    lines
        .map(columns)
        .map(|line| (format!("{} {}", line[0], if line[0] == "-" { &line[6] } else { "" }), line))
        .collect()
}

/// The last record of each transactional id, as kafka-dump-log prints it.
fn dumped() -> BTreeMap<String, Value> {
    let mut last = BTreeMap::new();
    for partition in 0..2 {
        let file = format!("__transaction_state-{partition}/00000000000000000000.log.dump");
        let text = fs::read_to_string(case().expect().join(file)).expect("a dump");
        for line in text.lines() {
            let Some((key, payload)) =
                line.split_once(" key: ").and_then(|(_, rest)| rest.split_once(" payload: "))
            else {
                continue;
            };
            let key: Value = serde_json::from_str(key).expect("JSON");
            let payload: Value = serde_json::from_str(payload).expect("JSON");
            let id = key["data"]["transactionalId"].as_str().expect("an id").to_owned();
            last.insert(id, payload["data"].clone());
        }
    }
    last
}

#[test]
fn transactions_are_those_that_kafka_dumps() {
    let shown = transactions(&case().data_dirs()[0]);
    let expected = dumped();
    assert_eq!(shown.len(), expected.len());
    for (id, data) in expected {
        let line = &shown[&format!("{id} ")];
        let known = [data["producerId"].to_string(), data["producerEpoch"].to_string()];
        assert_eq!(line[1..3], known, "{id}");
        assert_eq!(line[3], data["transactionStatus"].as_str().expect("a state"), "{id}");
        assert_eq!(line[7..], ["no", "-"], "{id}");
    }
    let open = &shown["txn-a-hanging "];
    assert_eq!(open[6], "txn-a-0,txn-b-1");
    assert!(open[5].parse::<u64>().is_ok(), "an age: {open:?}");
}

#[test]
fn a_transaction_that_no_coordinator_knows_hangs() {
    let copy = fixtures::copy(&case().data_dirs()[0]);
    for partition in 0..2 {
        let log = copy.path().join(format!("__transaction_state-{partition}/00000000000000000000.log"));
        fs::remove_file(&log).expect("a segment can be removed");
        fs::write(&log, "").expect("a segment can be written");
    }
    let shown = transactions(copy.path());
    // Kafka's dump of the producer snapshot has the same first offset.
    for (partition, command) in [
        ("txn-a-0", "abort --topic txn-a --partition 0 --start-offset "),
        ("txn-b-1", "abort --topic txn-b --partition 1 --start-offset "),
    ] {
        let line = &shown[&format!("- {partition}")];
        let offset = first_offset(partition);
        assert_eq!((&*line[1], &*line[7]), ("22", "yes"), "{line:?}");
        assert!(line[8].ends_with(&format!("{command}{offset}")), "{line:?}");
    }
    assert_eq!(shown.len(), 2, "{shown:?}");
    // With a part of the coordinators' records nobody can tell.
    fs::remove_dir_all(copy.path().join("__transaction_state-0")).expect("a partition can be removed");
    assert!(transactions(copy.path()).values().all(|line| line[7] == "-"));
}

/// `currentTxnFirstOffset` of producer 22 in the last snapshot, as Kafka dumps it.
fn first_offset(partition: &str) -> i64 {
    let directory = case().expect().join(partition);
    let names = fs::read_dir(directory).expect("dumps").flatten().map(|entry| entry.path());
    let mut snapshots: Vec<_> =
        names.filter(|path| path.to_string_lossy().ends_with(".snapshot.dump")).collect();
    snapshots.sort();
    let text = fs::read_to_string(snapshots.last().expect("a snapshot")).expect("a dump");
    let line = text.lines().find(|line| line.contains("producerId: 22 ")).expect("the producer");
    let (_, offset) = line.split_once("currentTxnFirstOffset: OptionalLong[").expect("an offset");
    offset.split_once(']').expect("an end").0.parse().expect("a number")
}

#[test]
fn info_names_the_transaction_that_holds_readers_up() {
    let fs = shown::open_default(&case().data_dirs()[0]);
    let info: Value = serde_json::from_slice(&shown::read(&fs, "txn-a/0/info.json")).expect("JSON");
    assert_eq!(info["open_transactions"][0]["transactional_id"], "txn-a-hanging");
    let text = shown::text(&fs, "txn-a/0/info");
    assert!(text.contains("\nheld by transaction     txn-a-hanging\n"), "{text}");
}
