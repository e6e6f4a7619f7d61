//! Reads the records that other tools export as JSON, and the `N.json` of a mount.
//!
//! | tool | it is known by | bytes that are not UTF-8 are |
//! |---|---|---|
//! | `kcat -J` | `payload` and `offset` | in its strings as they are |
//! | `kafkactl consume -o json` | `Partition` and `Offset` | Base64, without any mark |
//! | kafbat UI | the same | replaced by U+FFFD |
//! | `rpk topic consume` | nothing: `jsonl` reads it | replaced by U+FFFD |
//! | `N.json` | `batch` and `timestamp_type` | as in `.jsonl` |

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

use serde::de::{self, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

use crate::decode::{Concern, Notation, Part, Provenance};
use crate::input::error::{LineError, quote};
use crate::input::jsonl;
use crate::input::record::{LineHeader, LineRecord, Parsed, time_with_offset};
use crate::input::types::LineTypes;
use crate::units::{PartitionId, Timestamp};
use crate::view::formats::encoding::Encoding;

/// The members of `N.json` that only say how the record was stored.
const STORAGE_MEMBERS: [&str; 7] =
    ["timestamp_type", "key_size", "key_position", "value_size", "value_position", "sequence", "batch"];

struct Tool {
    name: &'static str,
    marks: [&'static str; 2],
    /// The members that show a decoded key or value, whose bytes are then missing.
    decoding_marks: &'static [&'static str],
    read: fn(&[u8], &LineTypes) -> Result<Parsed<'static>, String>,
}

const TOOLS: [Tool; 3] = [
    Tool {
        name: "kcat",
        marks: ["payload", "offset"],
        decoding_marks: &["key_schema_id", "value_schema_id", "key_error", "payload_error"],
        read: of_kcat,
    },
    Tool {
        name: "kafkactl or kafbat UI",
        marks: ["Partition", "Offset"],
        decoding_marks: &["keySchemaId", "valueSchemaId"],
        read: of_texts,
    },
    Tool { name: "N.json", marks: ["batch", "timestamp_type"], decoding_marks: &[], read: of_mount },
];

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
#[expect(dead_code, reason = "some members are only accepted")]
struct KcatRecord {
    topic: Option<Bytes>,
    partition: Option<PartitionId>,
    offset: IgnoredAny,
    tstype: Option<IgnoredAny>,
    ts: Option<i64>,
    broker: Option<IgnoredAny>,
    headers: Option<Headers>,
    key: Option<Bytes>,
    payload: Option<Bytes>,
}

/// A record of kafkactl or kafbat UI. These show keys and values as text, or decoded.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "PascalCase")]
#[expect(dead_code, reason = "some members are only accepted")]
struct TextRecord {
    partition: Option<PartitionId>,
    offset: IgnoredAny,
    timestamp: Option<String>,
    headers: Option<Headers>,
    #[serde(default, deserialize_with = "present")]
    key: Field,
    #[serde(default, deserialize_with = "present")]
    value: Field,
}

/// `None` if the field is missing, and `Some(None)` if it is null.
type Field = Option<Option<String>>;

fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Field, D::Error> {
    Option::deserialize(deserializer).map(Some)
}

/// A string that need not be UTF-8.
struct Bytes(Cow<'static, [u8]>);

/// An object, or a list in which names and values take turns.
#[derive(Default)]
struct Headers(Vec<LineHeader<'static>>);

/// Returns `None` if no tool has these members.
pub(super) fn parse(line: &[u8], types: &LineTypes) -> Option<Result<Parsed<'static>, LineError>> {
    let (tool, members) = tool_of(line)?;
    let read = match tool.decoding_marks.iter().find(|name| members.contains_key(**name)) {
        Some(name) => Err(format!(
            "`{name}` shows that the record was decoded, so the export lacks the original bytes; export it without its schema, or use `topicfs copy`"
        )),
        None => (tool.read)(line, types),
    };
    Some(read.map_err(|cause| LineError::Export { tool: tool.name, cause: format!("{cause:.400}") }))
}

pub(super) fn is_export(line: &[u8]) -> bool {
    tool_of(line).is_some()
}

fn tool_of(line: &[u8]) -> Option<(&'static Tool, BTreeMap<String, IgnoredAny>)> {
    let members: BTreeMap<String, IgnoredAny> = from_json(line).ok()?;
    let tool = TOOLS.iter().find(|tool| tool.marks.iter().all(|name| members.contains_key(*name)))?;
    Some((tool, members))
}

fn of_kcat(line: &[u8], _types: &LineTypes) -> Result<Parsed<'static>, String> {
    let KcatRecord { topic, partition, ts, headers, key, payload, .. } = from_json(line)?;
    let [topic, key, value] = [topic, key, payload].map(|member| member.map(|bytes| bytes.0));
    let record = LineRecord {
        timestamp: ts.map(Timestamp),
        key,
        value,
        headers: headers.unwrap_or_default().0,
        topic,
        partition,
    };
    Ok(Parsed { notations: [Some(Notation::Bytes); 2], ..Parsed::of_texts(record, Provenance::Export) })
}

fn of_texts(line: &[u8], types: &LineTypes) -> Result<Parsed<'static>, String> {
    let TextRecord { partition, timestamp, headers, key, value, .. } = from_json(line)?;
    let value = value.ok_or(
        "missing field `Value`. kafbat UI leaves it out of a tombstone; `jq -c '{Value: null} + .'` imports such records as tombstones",
    )?;
    // kafbat UI puts this field first. It leaves a key out only if it is null.
    let is_kafbat = line
        .trim_ascii_start()
        .get(1..)
        .is_some_and(|rest| rest.trim_ascii_start().starts_with(b"\"Value\""));
    let warnings = &types.encoder.warnings;
    if key.is_some() {
        warnings.dismiss(Part::Key, Concern::Missing);
    } else if !is_kafbat || timestamp.is_none() {
        warnings.add(Part::Key, Concern::Missing, || {
            "a record has no `Key`, so it gets a null key. kafkactl needs --print-keys, --print-timestamps and --print-headers, even with \
             --print-all; if the keys are null, `jq -c '{Key: null} + .'` says so"
                .to_owned()
        });
    }
    let key = key.flatten();
    for (part, text) in Part::BOTH.into_iter().zip([&key, &value]) {
        text.as_ref().map_or(Ok(()), |text| check_text(part, text, types))?;
    }
    let headers = headers.unwrap_or_default().0;
    for (name, value) in &headers {
        let text = String::from_utf8_lossy(value.as_deref().unwrap_or_default());
        if text.contains(char::REPLACEMENT_CHARACTER) || may_be_base64(&text) {
            types.encoder.warnings.add(Part::Value, Concern::BinaryHeader, || {
                format!(
                    "the header `{}` is stored as text, but `{}` may stand for binary data",
                    quote(name),
                    quote(text.as_bytes())
                )
            });
        }
    }
    let [key, value] = [key, value].map(|text| text.map(|text| Cow::Owned(text.into_bytes())));
    let timestamp = timestamp.map(|text| time("Timestamp", &text)).transpose()?;
    Ok(Parsed::of_texts(
        LineRecord { timestamp, key, value, headers, topic: None, partition },
        Provenance::Tool,
    ))
}

/// Many words are valid Base64 too. So only a text with its padding, or with the zero of a schema's id, is refused.
fn check_text(part: Part, text: &str, types: &LineTypes) -> Result<(), String> {
    const AS_TEXT: &str = "`jq -c '{key: .Key, value: .Value}'` imports it as text";
    let member = part.choose(["Key", "Value"]);
    if text.contains(char::REPLACEMENT_CHARACTER) {
        return Err(format!(
            "`{member}` has U+FFFD, so the export may have lost bytes; `topicfs copy` keeps them, and {AS_TEXT}"
        ));
    }
    let has_no_type = matches!(
        part.choose([types.encodings.key, types.encodings.value]),
        Encoding::Text | Encoding::Json | Encoding::Decoded
    );
    if !has_no_type || !may_be_base64(text) {
        return Ok(());
    }
    let doubt = || {
        let own = part.name();
        format!(
            "`{member}` may be Base64 of binary data: `{}`; export with --{own}-encoding=base64, and append with -o {own}=base64",
            quote(text.as_bytes())
        )
    };
    if text.ends_with('=') || text.starts_with("AAAA") {
        return Err(format!("{}; or {AS_TEXT}", doubt()));
    }
    types
        .encoder
        .warnings
        .add(part, Concern::Lossy, || format!("a {} is stored as text, but {}", part.name(), doubt()));
    Ok(())
}

fn may_be_base64(text: &str) -> bool {
    Encoding::Base64.parse(text.as_bytes()).is_some_and(|bytes| std::str::from_utf8(&bytes).is_err())
}

/// The document says two things twice, and an edit may have changed only one of them.
fn of_mount(line: &[u8], types: &LineTypes) -> Result<Parsed<'static>, String> {
    let mut members: BTreeMap<String, &RawValue> = from_json(line)?;
    members.retain(|name, _| !STORAGE_MEMBERS.contains(&name.as_str()));
    let [tombstone, iso] =
        ["tombstone", "timestamp_iso"].map(|name| members.remove(name).map_or("null", RawValue::get));
    let rest = serde_json::to_vec(&members).map_err(|error| error.to_string())?;
    let parsed = jsonl::parse_with(&rest, &types.encoder).map_err(|error| error.to_string())?;
    if from_json::<Option<bool>>(tombstone.as_bytes())? == Some(parsed.record.value.is_some()) {
        return Err("`tombstone` contradicts `value`; remove `tombstone`".to_owned());
    }
    if let Some(iso) = from_json::<Option<String>>(iso.as_bytes())?
        && Some(time("timestamp_iso", &iso)?) != parsed.record.timestamp
    {
        return Err("`timestamp_iso` contradicts `timestamp`; remove `timestamp_iso`".to_owned());
    }
    Ok(parsed.into_owned())
}

fn time(member: &str, text: &str) -> Result<Timestamp, String> {
    time_with_offset(text)
        .ok_or_else(|| format!("`{member}` is not a time with a UTC offset: `{}`", quote(text.as_bytes())))
}

fn from_json<'a, T: Deserialize<'a>>(json: &'a [u8]) -> Result<T, String> {
    serde_json::from_slice(json).map_err(|error| error.to_string().replace(" at line 1 column ", " at byte "))
}

impl<'de> Deserialize<'de> for Bytes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_bytes(Self(Cow::Borrowed(b"")))
    }
}

impl Visitor<'_> for Bytes {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string with the stored bytes")
    }

    fn visit_bytes<E>(self, bytes: &[u8]) -> Result<Self, E> {
        Ok(Self(Cow::Owned(bytes.to_vec())))
    }
}

impl<'de> Deserialize<'de> for Headers {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Self::default())
    }
}

impl<'de> Visitor<'de> for Headers {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the names and values of headers")
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut items: A) -> Result<Self, A::Error> {
        while let Some(Bytes(name)) = items.next_element()? {
            let value: Option<Bytes> =
                items.next_element()?.ok_or_else(|| de::Error::custom("the last header has no value"))?;
            self.0.push((name, value.map(|value| value.0)));
        }
        Ok(self)
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut members: A) -> Result<Self, A::Error> {
        while let Some((Bytes(name), value)) = members.next_entry::<_, Option<Bytes>>()? {
            self.0.push((name, value.map(|value| value.0)));
        }
        Ok(self)
    }
}
