//! An auditor learns of all records on a disk, and of those that consumers never got.

use serde_json::Value;

use crate::common::sample;
use crate::common::script::bash;

#[test]
fn a_search_names_the_segment_files_that_it_leaves_out() {
    let directory = sample::data();
    let segment = "data/payments-0/00000000000000000000.log";
    for name in [format!("{segment}.deleted"), "data/payments-0/old.log".to_owned()] {
        for search in ["grep -c order", "cat --key order-1", "cat --where false"] {
            let script = format!("cp {segment} {name}; topicfs {search} data payments; rm {name}");
            let (_, _, said) = bash(directory.path(), &script);
            assert!(said.contains(&format!("{name}: not searched")), "{search}: {said}");
            assert_eq!(
                bash(
                    directory.path(),
                    &format!("topicfs {search} -o isolation=read_uncommitted data payments")
                )
                .2,
                ""
            );
        }
    }
}

/// The oracle is the transaction index that Kafka has written. The sample data has one open transaction, from offset 2699 on.
#[test]
fn a_record_says_that_its_transaction_is_aborted_or_open() {
    let directory = sample::data();
    let output = |script: &str| bash(directory.path(), script).1;
    let aborted = output(
        r#"for index in data/payments-0/*.txnindex; do topicfs dump $index; done |
            sed -n 's/.*producerId: \([0-9]*\) firstOffset: \([0-9]*\) lastOffset: \([0-9]*\).*/\1 \2 \3/p'"#,
    );
    let numbers = |line: &str| Vec::from_iter(line.split(' ').map(|word| word.parse::<i64>().unwrap()));
    let aborted = Vec::from_iter(aborted.lines().map(numbers));
    assert_eq!(aborted.len(), 34);

    let pretty = output("topicfs cat --pretty data payments@uncommitted | grep ^payments");
    let records = output(
        "topicfs cat data $(topicfs cat --format 'payments/0/by-offset/%o.json\\n' data payments@uncommitted)",
    );
    let records = serde_json::Deserializer::from_str(&records).into_iter::<Value>().map(Result::unwrap);
    let records = Vec::from_iter(records);
    assert_eq!(records.len(), pretty.lines().count());
    let open_producer =
        &records.iter().find(|record| record["offset"] == 2699).unwrap()["batch"]["producer_id"];
    for (record, line) in records.iter().zip(pretty.lines()) {
        let (offset, producer) = (record["offset"].as_i64().unwrap(), &record["batch"]["producer_id"]);
        let is_aborted = aborted.iter().any(|txn| *producer == txn[0] && (txn[1]..txn[2]).contains(&offset));
        let expected = match (is_aborted, offset >= 2699 && producer == open_producer) {
            (true, _) => Some("aborted"),
            (_, true) => Some("open"),
            _ => None,
        };
        let label = line.split_once("in an ").and_then(|(_, rest)| rest.strip_suffix(" transaction"));
        assert_eq!((record["transaction"].as_str(), label), (expected, expected), "{line}");
    }
}

#[test]
fn deleted_indexes_are_no_problem_since_a_broker_rebuilds_them() {
    let directory = sample::data();
    assert_eq!(bash(directory.path(), "rm data/payments-0/*.txnindex; topicfs verify -q data").0, 1);
    assert_eq!(bash(directory.path(), "rm data/payments-0/*index; topicfs verify -q data").0, 0);
}

#[test]
fn the_checksums_of_a_tar_file_come_with_the_way_to_check_them() {
    let directory = sample::data();
    let said = |script| bash(directory.path(), script).2;
    assert!(said("tar -cf e.tar data; topicfs manifest --format sha256sum e.tar").contains("`cmp`"));
    assert_eq!(said("topicfs manifest --format sha256sum data"), "");
}
