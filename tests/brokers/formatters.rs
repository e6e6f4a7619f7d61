//! Records of internal topics as the formatters of kafka-console-consumer print them, beside `key_json` and `value_json`.

use std::collections::HashMap;
use std::fs;
use std::path::{Path, PathBuf};

use crate::common::fixtures;
use crate::common::kafka::Kafka;
use crate::common::shown;
use serde_json::{Value, json};
use topicfs::internals::opened::options::Options;

/// Each formatter, and the topic whose records it prints.
const FORMATTERS: [(&str, &str); 5] = [
    ("OffsetsMessageFormatter", "__consumer_offsets"),
    ("GroupMetadataMessageFormatter", "__consumer_offsets"),
    ("ShareGroupMessageFormatter", "__consumer_offsets"),
    ("TransactionLogMessageFormatter", "__transaction_state"),
    ("group.share.ShareGroupStateMessageFormatter", "__share_group_state"),
];

/// The segments of a topic that are not empty, with the numbers of their partitions.
fn segments(data: &Path, topic: &str) -> Vec<(String, PathBuf)> {
    let names = |directory: &Path| {
        let entries = fs::read_dir(directory).expect("a directory").flatten();
        entries.map(|entry| entry.path()).collect::<Vec<_>>()
    };
    let mut found = Vec::new();
    for directory in names(data).into_iter().filter(|path| path.is_dir()) {
        let name = directory.file_name().expect("a name").to_string_lossy().into_owned();
        let Some(partition) = name.strip_prefix(topic).and_then(|rest| rest.strip_prefix('-')) else {
            continue;
        };
        let is_segment =
            |path: &PathBuf| path.extension().is_some_and(|extension| extension == "log") && len(path) > 0;
        let files = names(&directory).into_iter().filter(is_segment);
        found.extend(files.map(|file| (partition.to_owned(), file)));
    }
    found
}

fn len(path: &Path) -> u64 {
    fs::metadata(path).expect("a file").len()
}

/// Leaves out what the formatters print as base64. `formats/internal_topics.rs` compares it with the output of kafka-dump-log, which decodes it.
fn without_bytes(mut record: Value) -> Value {
    let members = record.pointer_mut("/value/data/members").and_then(Value::as_array_mut);
    for member in members.into_iter().flatten().filter_map(Value::as_object_mut) {
        for name in ["subscription", "assignment"] {
            assert!(member.remove(name).is_some(), "{name} of {member:?}");
        }
    }
    record
}

#[test]
#[ignore = "needs a JVM"]
fn records_mean_what_kafkas_console_consumer_prints() {
    let Some(mut kafka) = Kafka::start() else { return };
    let mut counts: HashMap<&str, usize> = HashMap::new();
    for data in fixtures::cases().iter().flat_map(fixtures::Case::data_dirs) {
        let fs = shown::open(data.to_str().expect("UTF-8"), Options::default());
        let mut lines: HashMap<String, HashMap<String, Value>> = HashMap::new();
        for (formatter, topic) in FORMATTERS {
            for (partition, segment) in segments(&data, topic) {
                let path = format!("{topic}/{partition}/log.jsonl");
                let shown = lines.entry(path.clone()).or_insert_with(|| by_offset(&shown::read(&fs, &path)));
                let printed = kafka.run(&["console", formatter, segment.to_str().expect("UTF-8")]);
                for (offset, expected) in printed.as_object().expect("records") {
                    let Some(line) = shown.get(offset) else { continue };
                    let found = json!({ "key": line["key_json"], "value": line["value_json"] });
                    assert_eq!(
                        without_bytes(found),
                        without_bytes(expected.clone()),
                        "{}, offset {offset}",
                        segment.display()
                    );
                    *counts.entry(formatter).or_default() += 1;
                }
            }
        }
    }
    for (formatter, _) in FORMATTERS {
        assert!(counts.get(formatter).is_some_and(|count| *count > 3), "{formatter}: {counts:?}");
    }
}

/// The lines of a `log.jsonl` by their offsets.
fn by_offset(jsonl: &[u8]) -> HashMap<String, Value> {
    let lines = jsonl.split(|byte| *byte == b'\n').filter(|line| !line.is_empty());
    let parsed = lines.map(|line| serde_json::from_slice::<Value>(line).expect("JSON"));
    parsed.map(|line| (line["offset"].to_string(), line)).collect()
}
