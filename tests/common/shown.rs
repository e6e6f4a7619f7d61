//! Reads files through the library, and parses `.jsonl` back into records.

use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::Value;
use topicfs::internals::fs::mounted::Fs;
pub use topicfs::internals::fs::names::walk::ReadError;
use topicfs::internals::opened::options::Options;

use super::fixtures::ExpectedRecord;
use super::model::Numbers;

/// A record as it appears in a `.jsonl` line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShownRecord {
    pub offset: i64,
    /// -1 if the record has none.
    pub timestamp: i64,
    pub key: Option<Vec<u8>>,
    pub value: Option<Vec<u8>>,
    pub headers: Vec<(Vec<u8>, Option<Vec<u8>>)>,
}

impl From<&ExpectedRecord> for ShownRecord {
    fn from(expected: &ExpectedRecord) -> Self {
        let ExpectedRecord { offset, timestamp, key, value, headers, .. } = expected.clone();
        Self { offset, timestamp, key, value, headers }
    }
}

impl ShownRecord {
    /// A record without a key or headers.
    pub fn new(offset: i64, timestamp: i64, value: impl Into<Vec<u8>>) -> Self {
        Self { offset, timestamp, key: None, value: Some(value.into()), headers: Vec::new() }
    }

    pub fn with_key(self, key: impl Into<Vec<u8>>) -> Self {
        Self { key: Some(key.into()), ..self }
    }
}

/// The offsets in the text of a `.jsonl` file.
pub fn offsets(jsonl: impl AsRef<[u8]>) -> Vec<i64> {
    records(jsonl.as_ref()).iter().map(|record| record.offset).collect()
}

/// Parses a `.jsonl` file. Each line must be one JSON object.
pub fn records(jsonl: &[u8]) -> Vec<ShownRecord> {
    let text = std::str::from_utf8(jsonl).expect("jsonl is UTF-8");
    text.lines().map(|line| record(&serde_json::from_str(line).expect("a line is JSON"))).collect()
}

fn record(line: &Value) -> ShownRecord {
    ShownRecord {
        offset: line["offset"].as_i64().expect("an offset"),
        timestamp: line["timestamp"].as_i64().unwrap_or(-1),
        key: bytes(&line["key"]),
        value: bytes(&line["value"]),
        headers: line["headers"]
            .as_array()
            .expect("headers")
            .iter()
            .map(|pair| (bytes(&pair[0]).expect("a name"), bytes(&pair[1])))
            .collect(),
    }
}

fn bytes(value: &Value) -> Option<Vec<u8>> {
    match value {
        Value::Null => None,
        Value::String(text) => Some(text.as_bytes().to_vec()),
        Value::Object(object) => {
            Some(BASE64.decode(object["base64"].as_str().expect("base64")).expect("base64"))
        }
        other => panic!("neither text, base64 nor null: {other}"),
    }
}

/// Opens a source without a cache directory.
pub fn open(source: &str, options: Options) -> Fs {
    Fs::open(source, options, String::new()).unwrap_or_else(|error| panic!("{source}: {error}"))
}

/// Opens a source with the default options.
pub fn open_default(source: impl AsRef<Path>) -> Fs {
    open(source.as_ref().to_str().expect("UTF-8"), Options::default())
}

/// Reads a whole file.
pub fn read(fs: &Fs, path: &str) -> Vec<u8> {
    try_read(fs, path).unwrap_or_else(|error| panic!("{path}: {error}"))
}

/// Reads a whole file that must be UTF-8.
pub fn text(fs: &Fs, path: &str) -> String {
    String::from_utf8(read(fs, path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}

/// Reads the offsets in a `.jsonl` file.
pub fn read_offsets(fs: &Fs, path: &str) -> Vec<i64> {
    offsets(read(fs, path))
}

/// Reads the `info.json` of a partition.
pub fn info(fs: &Fs, partition: &str) -> Value {
    serde_json::from_slice(&read(fs, &format!("{partition}/info.json"))).expect("JSON")
}

/// Reads a whole file, or returns the error.
pub fn try_read(fs: &Fs, path: &str) -> Result<Vec<u8>, ReadError> {
    let mut out = Vec::new();
    let node = fs.resolve(path)?;
    fs.read_whole(&node, |piece| {
        out.extend_from_slice(piece);
        Ok(())
    })?;
    Ok(out)
}

/// Reads random parts of a file and compares them with its whole content.
pub fn check_slices(fs: &Fs, path: &str, whole: &[u8], numbers: &mut Numbers, rounds: usize) {
    let content = fs.content(0, &fs.resolve(path).expect("a path")).expect("a content");
    for _ in 0..rounds {
        let at = numbers.below(whole.len() + 9);
        let len = [1, 10, 4096, 131_072, whole.len()][numbers.below(5)];
        let mut read = Vec::new();
        fs.read_content(&content, at as u64, len, &mut read).expect("it can be read");
        let expected = &whole[at.min(whole.len())..at.saturating_add(len).min(whole.len())];
        assert!(read == expected, "{path} at {at}, {len}: {} of {}", read.len(), expected.len());
    }
}

/// The offsets that a directory of records lists, including those in its subdirectories.
pub fn listed_offsets(fs: &Fs, path: &str) -> Vec<i64> {
    let mut offsets = Vec::new();
    for name in names(fs, path) {
        let child = format!("{path}/{name}");
        if name.contains("..") {
            offsets.extend(listed_offsets(fs, &child));
        } else {
            assert_eq!(name.len(), 20, "{child}");
            fs.resolve(&child).unwrap_or_else(|error| panic!("{child}: {error}"));
            offsets.push(name.parse().expect("an offset"));
        }
    }
    offsets
}

pub fn names(fs: &Fs, path: &str) -> Vec<String> {
    let node = fs.resolve(path).unwrap_or_else(|error| panic!("{path}: {error}"));
    let entries = fs.list_sorted(&node).unwrap_or_else(|error| panic!("{path}: {error}"));
    entries.into_iter().map(|entry| entry.name.into_string().expect("UTF-8")).collect()
}

pub fn topics(fs: &Fs) -> Vec<String> {
    let mut names = names(fs, "");
    names.retain(|name| {
        ![".ignore", ".topicfs", "README.txt", "topics.jsonl", "topics.tsv"].contains(&name.as_str())
    });
    names
}

/// The names of a topic's partitions.
pub fn labels(fs: &Fs, topic: &str) -> Vec<String> {
    let mut labels = names(fs, topic);
    labels.retain(|name| name.starts_with(|first: char| first.is_ascii_digit()));
    labels
}
