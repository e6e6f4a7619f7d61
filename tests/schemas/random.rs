//! Seeded random schemas and values from Confluent's serializers. fastavro and Google's Protobuf library say what they contain.

use std::process::Command;

use serde_json::Value;

use super::fixture::{Data, json_lines, serialized};
use crate::common::process::Run;
use crate::common::python;

const PROGRAM: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/schemas/serializers.py");

/// Python prints a `float` with the digits of a `double`. The check of the bytes finds any other difference in a number.
fn is_same(own: &Value, theirs: &Value) -> bool {
    match (own, theirs) {
        (Value::Array(own), Value::Array(theirs)) => {
            own.len() == theirs.len() && own.iter().zip(theirs).all(|(own, theirs)| is_same(own, theirs))
        }
        (Value::Object(own), Value::Object(theirs)) => {
            own.keys().eq(theirs.keys())
                && own.values().zip(theirs.values()).all(|(own, theirs)| is_same(own, theirs))
        }
        (Value::Number(own), Value::Number(theirs)) if own.is_f64() && theirs.is_f64() => {
            own.as_f64().unwrap() as f32 == theirs.as_f64().unwrap() as f32
        }
        _ => own == theirs,
    }
}

/// `SCHEMAS_SEED` chooses other schemas.
#[test]
#[ignore = "needs Python packages"]
fn values_decode_as_other_libraries_read_them_and_encode_to_the_same_bytes() {
    let Some(python) = python::with_packages().map(|bin| bin.join("python3")) else { return };
    let seed = std::env::var("SCHEMAS_SEED").unwrap_or_else(|_| "1".to_owned());
    let (data, made) = (Data::new(), Command::new(&python).args([PROGRAM, "make", &seed, "30"]).succeed());
    data.write("made.jsonl", &made);
    let (versions, mut records): (Vec<_>, Vec<_>) =
        json_lines(&made).into_iter().partition(|line| line["topic"] == "_schemas");
    data.register(&versions.into_iter().map(|line| line["version"].clone()).collect::<Vec<_>>());
    records.sort_by_key(|line| line["topic"].as_str().unwrap().to_owned());
    for topic in records.chunk_by(|a, b| a["topic"] == b["topic"]) {
        data.partition(&format!("{}-0", topic[0]["topic"].as_str().unwrap()), topic.iter().map(serialized));
    }
    for form in ["plain", "tagged"] {
        let (code, output, said) = data.run(&format!("cat -o avro_json={form} data '[ajp]*/0@decoded/log'"));
        assert_eq!((code, &*said, output.lines().count()), (0, "", records.len()));
        for (own, record) in json_lines(&output).iter().zip(&records) {
            assert!(is_same(own, &record[form]), "{form}:\n{own}\n{}\n{}", record[form], record["topic"]);
        }
        // `sed` removes the bytes, since `jq` would round long integers.
        let script = format!(
            r#"rm -rf copy; mkdir -p copy/t-0; cp -r data/_schemas-0 copy
            cat -o avro_json={form},value=hex data '[ajp]*/0/log.jsonl' > lines
            sed -E 's/"value":\{{"hex":"[0-9a-f]*"\}},//' lines | topicfs append -o avro_json={form} copy t/0.jsonl &&
            cat -o value=base64 copy t/0/log.jsonl | {} {PROGRAM} check made.jsonl"#,
            python.display()
        );
        assert_eq!(data.output(&script), format!("{}\n", records.len()));
    }
}
