//! Recognises input that is probably meant for another format.

use serde::de::IgnoredAny;

use crate::input::saved_text::{LineWarning, bare};
use crate::input::{exports, jsonl};
use crate::view::formats::json::as_json;

/// The usual separators of kcat, kafkactl and Kafka's console tools.
const SEPARATORS: &[u8] = b"\t:|#;,";

/// Judges the first line of plain text.
pub(super) fn of_text(line: &[u8]) -> Option<LineWarning> {
    let line = bare(line);
    if exports::is_export(line)
        || jsonl::parse(line).is_ok_and(|line| line.key.is_some() || line.value.is_some())
    {
        return Some(LineWarning::LooksLikeJsonl);
    }
    if is_container(line) && serde_json::from_slice::<IgnoredAny>(line).is_err_and(|error| error.is_eof()) {
        return Some(LineWarning::PartOfJson);
    }
    let value_start =
        memchr::memchr(b'\t', line).map(|tab| tab + 1).or_else(|| memchr::memchr(b'{', line))?;
    let (key, value) = line.split_at(value_start);
    let separator = key.last().filter(|last| key.len() > 1 && SEPARATORS.contains(last))?;
    let is_keyed = !key.contains(&b' ') && is_container(value) && as_json(value).is_some();
    is_keyed.then_some(LineWarning::LooksKeyed(char::from(*separator)))
}

/// Judges the first of the documents that are meant as values. Many values have members such as `key`, so those alone don't count.
pub(super) fn of_document(line: &[u8]) -> Option<LineWarning> {
    let is_record = exports::is_export(line) || jsonl::parse(line).is_ok_and(|line| line.partition.is_some());
    is_record.then_some(LineWarning::LooksLikeJsonl)
}

/// Judges a line of `.tsv` whose value may have escapes.
pub(super) fn of_escaped_row(line: &[u8]) -> Option<LineWarning> {
    let value = line.get(memchr::memchr(b'\t', line)? + 1..)?;
    (is_container(value) && value.contains(&b'\\') && as_json(value).is_some())
        .then_some(LineWarning::EscapesInJson)
}

/// Whether a key and a value are only the names of their columns.
pub(super) fn is_header_row(key: &[u8], value: &[u8]) -> bool {
    let is_name = |cell: &[u8], name: &str| {
        let cell = String::from_utf8_lossy(bare(cell));
        cell.trim_matches([' ', '"']).eq_ignore_ascii_case(name)
    };
    is_name(key, "key") && is_name(value, "value") || is_name(key, "value") && is_name(value, "key")
}

/// Whether a line of `-K` begins with JSON that is longer than its key.
pub(super) fn cuts_json(line: &[u8], key: &[u8]) -> bool {
    if !is_container(key) && !key.starts_with(b"\"") {
        return false;
    }
    let mut documents = serde_json::Deserializer::from_slice(bare(line)).into_iter::<IgnoredAny>();
    matches!(documents.next(), Some(Ok(_))) && documents.byte_offset() > key.len()
}

fn is_container(json: &[u8]) -> bool {
    matches!(json.trim_ascii_start().first(), Some(b'{' | b'['))
}
