//! A data directory with topics and schemas, and scripts that read it.

use std::fs;
use std::path::PathBuf;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::common::batches::plain_batch;
use crate::common::codecs;
use crate::common::script::bash;
use crate::common::shown::ShownRecord;
use crate::common::users::open_directory;

pub const ORDER: &str = r#"{"type":"record","name":"shop.Order","fields":[{"name":"id","type":"string"},
    {"name":"count","type":["null","long"],"default":null},
    {"name":"total","type":{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}}]}"#;
/// The bytes that Confluent's serializer writes for [`ORDER_JSON`], after the id.
pub const ORDER_BYTES: &str = "0261 0206 04ff6a";
pub const ORDER_JSON: &str = r#"{"id":"a","count":3,"total":"-1.50"}"#;

/// Glue numbers these messages `B`, `B.In`, `C`, `Z`.
pub const MESSAGES: &str = r#"syntax = "proto3"; package shop;
    message Z { string z = 1; } message B { message In { string in_b = 1; } string b = 1; int64 n = 2; } message C { string c = 1; }"#;

/// A directory in which `data` is a data directory, and `cache` the cache.
pub struct Data(TempDir);

impl Data {
    pub fn new() -> Self {
        Self(open_directory())
    }

    /// Has [`ORDER`] as the schema 1 in `_schemas`, and [`MESSAGES`] as 2.
    pub fn with_schemas() -> Self {
        let (data, messages) =
            (Self::new(), version("m-value", 1, 2, MESSAGES, &json!({"schemaType": "PROTOBUF"})));
        data.register(&[version("t-value", 1, 1, ORDER, &json!({})), messages]);
        data
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    pub fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        fs::write(self.path(name), content).unwrap();
    }

    /// Writes a partition such as `t-0`, with a batch for each hundred records.
    pub fn partition(&self, name: &str, records: impl IntoIterator<Item = ShownRecord>) {
        let records: Vec<_> =
            (0..).zip(records).map(|(offset, record)| ShownRecord { offset, ..record }).collect();
        let batches: Vec<_> = records.chunks(100).map(|chunk| plain_batch(chunk.to_vec())).collect();
        self.write(&format!("data/{name}/00000000000000000000.log"), batches.concat());
    }

    /// Writes the partition `t-0` with these values in hexadecimal digits.
    pub fn values(&self, values: &[&str]) {
        self.partition("t-0", values.iter().map(|digits| value(hex(digits))));
    }

    /// Returns the keys and values of a partition such as `t-0`, as another library reads its segment.
    pub fn stored(&self, name: &str) -> Vec<[Option<Vec<u8>>; 2]> {
        let segment = fs::read(self.path(&format!("data/{name}/00000000000000000000.log"))).unwrap();
        let records = codecs::decode_all(&segment).unwrap().into_iter();
        records.map(|record| [record.key, record.value].map(|part| part.map(Vec::from))).collect()
    }

    /// Appends lines with `topicfs append ARGUMENTS`. Returns the exit code, and the messages without the summary.
    pub fn append(&self, arguments: &str, lines: impl AsRef<[u8]>) -> (i32, String) {
        self.write("input", lines);
        let (code, _, said) =
            self.run(&format!("topicfs append -o cache_dir=$PWD/cache {arguments} < input"));
        (code, said.lines().filter(|line| !line.starts_with("appended ")).collect::<Vec<_>>().join("\n"))
    }

    pub fn register(&self, versions: &[Value]) {
        self.partition("_schemas-0", versions.iter().map(schema_record));
    }

    /// Runs a script in which `cat` and `ls` are those of topicfs. Returns the exit code, the output and the messages.
    pub fn run(&self, script: &str) -> (i32, String, String) {
        let functions = r#"set -o pipefail; cat() { topicfs cat -o "cache_dir=$PWD/cache" "$@"; }; ls() { topicfs ls -o "cache_dir=$PWD/cache" "$@"; }"#;
        bash(self.0.path(), &format!("{functions}; {script}"))
    }

    /// Returns the output of a script that must end with status 0.
    #[track_caller]
    pub fn output(&self, script: &str) -> String {
        let (code, output, said) = self.run(script);
        assert_eq!(code, 0, "{script}: {output}{said}");
        output
    }

    /// Returns the messages of a script that must fail without output.
    #[track_caller]
    pub fn failure(&self, script: &str) -> String {
        let (code, output, said) = self.run(script);
        assert!(code != 0 && output.is_empty(), "{script}: {code}: {output}{said}");
        said
    }

    /// Returns a `jq` expression for each record of `t/0/log.jsonl`, with these options.
    #[track_caller]
    pub fn query(&self, options: &str, expression: &str) -> Vec<String> {
        let lines = self.output(&format!("cat {options} data t/0/log.jsonl | jq -c '{expression}'"));
        lines.lines().map(str::to_owned).collect()
    }

    /// Returns the causes in `t/0/problems` after the partition was read decoded.
    pub fn causes(&self, options: &str) -> Vec<String> {
        let lines = self.output(&format!("cat {options} data t/0@decoded/problems | cut -f 6"));
        lines.lines().map(|line| line.replace(&format!("{}/", self.0.path().display()), "")).collect()
    }
}

/// The value of a record in `_schemas`, with more members.
pub fn version(subject: &str, version: u32, id: u32, schema: &str, more: &Value) -> Value {
    let mut value =
        json!({"subject": subject, "version": version, "id": id, "schema": schema, "deleted": false});
    value.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    value
}

pub fn schema_record(version: &Value) -> ShownRecord {
    let key = json!({"keytype": "SCHEMA", "subject": version["subject"], "version": version["version"], "magic": 1});
    ShownRecord { key: Some(key.to_string().into()), ..value(version.to_string()) }
}

pub fn value(bytes: impl Into<Vec<u8>>) -> ShownRecord {
    ShownRecord {
        offset: 0,
        timestamp: 1_800_000_000_000,
        key: None,
        value: Some(bytes.into()),
        headers: Vec::new(),
    }
}

/// An Avro record with fields of these names and types.
pub fn record_schema(name: &str, fields: &[(&str, Value)]) -> Value {
    let fields: Vec<_> = fields.iter().map(|(name, of)| json!({"name": name, "type": of})).collect();
    json!({"type": "record", "name": name, "fields": fields})
}

/// A record with a key, both in hexadecimal digits. An empty value stands for null.
pub fn keyed(key: &str, digits: &str) -> ShownRecord {
    ShownRecord {
        key: Some(hex(key)),
        value: Some(hex(digits)).filter(|bytes| !bytes.is_empty()),
        ..value("")
    }
}

/// An order with Confluent's prefix.
pub fn order(id: u32) -> ShownRecord {
    value(hex(&format!("00 {id:08x} {ORDER_BYTES}")))
}

pub fn hex(digits: &str) -> Vec<u8> {
    let digits = digits.replace([' ', '-'], "");
    (0..digits.len()).step_by(2).map(|at| u8::from_str_radix(&digits[at..at + 2], 16).unwrap()).collect()
}

/// Reads a line of a serializer's program, with `value` and `headers` in Base64.
pub fn serialized(line: &Value) -> ShownRecord {
    let bytes = |text: &Value| STANDARD.decode(text.as_str().unwrap()).unwrap();
    let header = |pair: &Value| (pair[0].as_str().unwrap().into(), Some(bytes(&pair[1])));
    ShownRecord {
        headers: line["headers"].as_array().unwrap().iter().map(header).collect(),
        ..value(bytes(&line["value"]))
    }
}

pub fn json_lines(text: &str) -> Vec<Value> {
    text.lines()
        .map(|line| serde_json::from_str(line).unwrap_or_else(|error| panic!("{error}: {line}")))
        .collect()
}
