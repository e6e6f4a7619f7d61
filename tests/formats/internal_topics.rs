//! Decodes records of Kafka's internal topics, and compares the text with that of Kafka's own tools.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Output;

use crate::common::batches::{Plan, encode};
use crate::common::fixtures;
use crate::common::mounted::topicfs;
use crate::common::shown::{self, ShownRecord};
use kafka_protocol::records::Compression;
use serde_json::Value;

fn dump(option: &str, file: &Path) -> Output {
    topicfs().args(["dump", option]).arg(file).output().expect("topicfs runs")
}

/// This tests the command's options. `dump.rs` compares the output for all fixtures.
#[test]
fn each_decoder_prints_the_same_as_kafkas() {
    for (version, case, partition, option) in [
        ("4.4.0", "groups", "__consumer_offsets-0", "--offsets-decoder"),
        ("4.4.0", "groups", "__share_group_state-0", "--share-group-state-decoder"),
        ("4.4.0", "txn", "__transaction_state-0", "--transaction-log-decoder"),
        ("4.4.0", "kraft", "__cluster_metadata-0", "--cluster-metadata-decoder"),
        ("4.3.1", "tiered", "__remote_log_metadata-0", "--remote-log-metadata-decoder"),
    ] {
        let case = fixtures::case(version, case);
        let file = format!("{partition}/00000000000000000000.log");
        let expected = fs::read_to_string(case.expect().join(format!("{file}.dump"))).expect("a dump");
        let output = dump(option, &case.data_dirs()[0].join(&file));
        let text = String::from_utf8(output.stdout).expect("UTF-8");
        let without_path = |text: &str| text.split_once('\n').expect("a first line").1.to_owned();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        assert_eq!(without_path(&text), without_path(&expected), "{partition}");
    }
}

#[test]
fn records_after_an_unknown_one_are_printed() {
    let record =
        |offset, key: &[u8], value: &[u8]| ShownRecord::new(offset, 1, value.to_vec()).with_key(key.to_vec());
    let records = vec![
        record(0, b"\x03\xe7later", b"\0\0"),
        record(1, b"\0\x02\0\x01g", b"\0\x63"),
        record(2, b"\0\x02\0\x09g", b"\0\0"),
        record(3, b"\0\x03\0\x01g", b"\0\0\0\0\0\x07\0"),
    ];
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("00000000000000000000.log");
    let entries = encode(&Plan::of(records, Compression::None));
    fs::write(&file, entries.iter().flat_map(|entry| entry.bytes.clone()).collect::<Vec<_>>())
        .expect("a file");
    let output = dump("--offsets-decoder", &file);
    let text = String::from_utf8(output.stdout).expect("UTF-8");
    let contents: Vec<&str> =
        text.lines().filter_map(|line| line.split_once("headerKeys: [] ")).map(|(_, rest)| rest).collect();
    assert_eq!(
        contents,
        [
            "key: Unknown record type 999 at offset 0, skipping.",
            "key: Error at offset 1, skipping. unknown version 99 of GroupMetadata",
            "key: Error at offset 2, skipping. it is cut short",
            "key: {\"type\":\"3\",\"data\":{\"groupId\":\"g\"}} payload: {\"version\":\"0\",\"data\":{\"epoch\":7}}",
        ]
    );
}

/// Keys and values in Kafka's dump by offset; `None` for `<DELETE>` and for records without a key.
type Dumped = BTreeMap<i64, (Option<Value>, Option<Value>)>;

fn dumped(text: &str) -> Dumped {
    let mut records = BTreeMap::new();
    for line in text.lines().filter_map(|line| line.strip_prefix("| offset: ")) {
        let (offset, rest) = line.split_once(' ').expect("an offset");
        let (before, payload) = rest.split_once(" payload: ").unwrap_or((rest, "<DELETE>"));
        let json = |text: &str| serde_json::from_str::<Value>(text).ok();
        let key = before.split_once(" key: ").and_then(|(_, key)| json(key));
        records.insert(offset.parse().expect("a number"), (key, json(payload)));
    }
    records
}

/// The numbers that kafka-dump-log prints as texts.
fn with_numbers(mut json: Value) -> Value {
    for name in ["type", "version"] {
        if let Some(number) = json[name].as_str().and_then(|text| text.parse::<i64>().ok()) {
            json[name] = number.into();
        }
    }
    json
}

#[test]
fn lines_say_what_keys_and_values_mean() {
    for (case, topic, partition) in [
        ("groups", "__consumer_offsets", 0),
        ("groups", "__consumer_offsets", 1),
        ("groups", "__share_group_state", 0),
        ("txn", "__transaction_state", 0),
        ("kraft", "__cluster_metadata", 0),
    ] {
        let case = fixtures::case("4.4.0", case);
        let file = format!("{topic}-{partition}/00000000000000000000.log.dump");
        let expected = dumped(&fs::read_to_string(case.expect().join(file)).expect("a dump"));
        let data = case.data_dirs()[0].to_str().expect("UTF-8").to_owned();
        let fs = shown::open_default(&data);
        let text = shown::text(&fs, &format!("{topic}/{partition}/log.jsonl"));
        let mut count = 0;
        for line in text.lines() {
            let line: Value = serde_json::from_str(line).expect("JSON");
            let Some((key, value)) = expected.get(&line["offset"].as_i64().expect("an offset")) else {
                continue;
            };
            let of = |json: &Option<Value>| json.clone().map_or(Value::Null, with_numbers);
            assert_eq!((&line["key_json"], &line["value_json"]), (&of(key), &of(value)), "{topic}: {line}");
            count += 1;
        }
        assert!(count > 3, "{topic}: {count}");
    }
}

#[test]
fn values_are_text_if_asked_for() {
    let data = &fixtures::case("4.4.0", "groups").data_dirs()[0];
    let cat = |options: &str| {
        let output =
            topicfs().args(["cat", "-o", options]).arg(data).arg("__consumer_offsets/1/log").output();
        output.expect("topicfs runs").stdout
    };
    let text = String::from_utf8(cat("value=decoded")).expect("UTF-8");
    let first: Value = serde_json::from_str(text.lines().next().expect("a line")).expect("JSON");
    assert_eq!((&first["version"], &first["data"]["generation"]), (&3.into(), &0.into()));
    assert!(cat("value=text").starts_with(b"\0\x03"));
}
