//! The law of keys in Kafka Connect's JSON envelope: each command finds them by their payload, with and without an index.

use serde_json::{Value, json};

use super::fixture::{Data, value};
use super::generated::Generator;
use crate::common::mounted::{self, Mounted};
use crate::common::shown::{ShownRecord, offsets};
use crate::common::size::scaled;

/// The second version of a table's key has another schema, and the same payload.
fn envelope(payload: &Value, version: usize) -> String {
    let schema = json!({"type": if payload.is_object() { "struct" } else { "int32" }, "version": version});
    format!(r#"{{"schema":{schema},"payload":{payload}}}"#)
}

fn record(key: &str, text: &str) -> ShownRecord {
    ShownRecord { key: Some(key.into()), ..value(text) }
}

#[test]
fn a_key_is_found_by_its_payload_and_by_its_stored_text() {
    for seed in 0..scaled(30).max(6) {
        let (data, mut generator) = (Data::new(), Generator::new(seed));
        let payload =
            |id: usize| [json!({"id": id}), json!(id), json!({"schema": id})][seed as usize % 3].clone();
        // Most batches lack each key, so the index can rule them out.
        let ids = Vec::from_iter((0..400).map(|offset| offset / 100 * 10 + generator.numbers.below(10)));
        let keys = Vec::from_iter(ids.iter().map(|id| envelope(&payload(*id), generator.numbers.below(2))));
        data.partition(
            "t-0",
            keys.iter().enumerate().map(|(offset, key)| record(key, &format!("row{offset}"))),
        );
        let chosen = generator.numbers.below(ids.len());
        let by_payload = Vec::from_iter((0..400).filter(|offset| ids[*offset as usize] == ids[chosen]));
        let by_text = Vec::from_iter((0..400).filter(|offset| keys[*offset as usize] == keys[chosen]));
        let options = generator.pick(&["key=text", "key=json", "key=decoded"]);
        let name = payload(ids[chosen]).to_string();
        for (name, expected) in [(&name, &by_payload), (&keys[chosen], &by_text)] {
            let rows = String::from_iter(
                expected.iter().flat_map(|offset: &i64| ["row".to_owned(), format!("{offset}\n")]),
            );
            let key = format!("-o {options} --key '{name}'");
            let case = format!("seed {seed}: {key}");
            let history = format!(
                "cat -o {options} data 't/0/by-key/{}.txt'",
                name.replace('{', "%7b").replace('}', "%7d")
            );
            assert_eq!(data.output(&format!("cat {key} data t")), rows, "{case}");
            assert_eq!(data.output(&history), rows, "{case}");
            // Now the cache has an index.
            assert_eq!(
                &offsets(data.output(&format!("cat {key} --json -o key=text data t"))),
                expected,
                "{case}"
            );
            assert_eq!(
                data.output(&format!("cat {key} --count data t")),
                format!("{}\n", expected.len()),
                "{case}"
            );
            let hits = data.output(&format!("topicfs grep -o cache_dir=$PWD/cache {key} -c row data t"));
            assert_eq!(hits, format!("t/0:{}\n", expected.len()), "{case}");
            data.output("rm -r cache");
        }
    }
}

#[test]
fn a_payload_is_found_in_any_partition_and_in_a_mount() {
    let data = Data::new();
    for partition in 0..4 {
        data.partition(&format!("t-{partition}"), [record(&envelope(&json!({"id": partition}), 0), "row")]);
    }
    for id in 0..4 {
        let count =
            format!(r#"cat -o key_partitioner=murmur2,partitions=4 --count --key '{{ "id": {id} }}' data t"#);
        assert_eq!(data.output(&count), "1\n");
    }
    assert_eq!(data.output(r#"cat -o key=hex --count --key '{"id":1}' data t"#), "0\n");
    let Some(mount) = Mounted::new(data.path("data")) else { return };
    assert_eq!(mounted::read(&mount.path(r#"t/all/by-key/{"id":2}"#)), b"row");
    assert!(!mount.path(r#"t/all/by-key/{"id":4}"#).exists());
}

#[test]
fn a_payload_that_is_appended_as_a_key_gets_a_warning_whose_advice_deletes_the_key() {
    let (data, whole) = (Data::new(), envelope(&json!({"id": 5}), 0));
    data.partition("t-0", [record(&whole, "row")]);
    for (arguments, lines) in [
        (r#"--tombstone --key '{"id":5}'"#, String::new()),
        ("--input jsonl", r#"{"key":{"id":5},"value":null}"#.to_owned()),
        ("-K '|'", format!("{whole}|first\n{{\"id\":5}}|second\n")),
    ] {
        let (code, said) = data.append(&format!("--strict {arguments} data t"), lines);
        assert!(code == 2 && said.contains("Kafka Connect's JSON envelope"), "{arguments}: {said}");
    }
    let (code, said) = data.append(r#"--tombstone --key '{"id":5}' data t"#, "");
    assert_eq!(code, 0, "{said}");
    let advice = said.split('`').nth(1).unwrap().replace("KEY SOURCE TOPIC", r#"'{"id":5}' data t"#);
    let printed = data.output(&advice);
    let key = printed.lines().next().unwrap();
    assert_eq!(data.append(&format!("--tombstone --key '{key}' data t"), ""), (0, String::new()));
    assert_eq!(data.stored("t-0").last(), Some(&[Some(whole.into_bytes()), None]));
}
