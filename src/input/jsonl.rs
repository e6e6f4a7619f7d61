//! Lines of `append.jsonl`: the objects that `.jsonl` shows.
//!
//! | member | is |
//! |---|---|
//! | `topic`, `partition`, `offset` | any JSON. They are not stored, so a line of another partition can be appended as it is |
//! | `timestamp` | milliseconds, or text as in RFC 3339; null, -1 or a missing member means the time of appending |
//! | `key`, `value` | bytes; null or none of it is null. Any other object or array counts as `key_json` or `value_json` |
//! | `key_json`, `value_json` | any JSON, in place of `key` or `value`: the bytes are that JSON as it stands in the line |
//! | `key_schema`, `value_schema` | the schema that encodes that JSON. If the bytes are there too, they count, and the JSON must be theirs |
//! | `key_message`, `value_message` | the type of a Protobuf message |
//! | `headers` | `[[name, value], ..]`, `[{"key":name,"value":value}, ..]` or `{name:value, ..}`. Names and values are bytes; only a value can be null |
//!
//! Bytes are a string, `{"base64":".."}` (RFC 4648, with padding), `{"hex":".."}` (digits of either case), or a number as in
//! `{"long":2}`. Members come in any order. No other member is possible and none twice: a name with a typing error must not lose data.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

use serde::Deserialize;
use serde::de::{Deserializer, IgnoredAny, MapAccess, Visitor};
use serde_json::value::RawValue;

use crate::decode::headers::NumberType;
use crate::decode::{Compared, Concern, Described, Encoder, Line, Notation, Part, Provenance};
use crate::input::error::{LineError, NAMES, RecordPart, quote};
use crate::input::record::{LineHeader, LineRecord, Parsed, time_with_offset, warn_of_replaced};
use crate::units::Timestamp;
use crate::view::formats::encoding::Encoding;

/// Reads a line, without a place that has schemas.
///
/// # Errors
/// If the line is not a valid record.
pub(crate) fn parse(line: &[u8]) -> Result<LineRecord<'_>, LineError> {
    parse_with(line, &Encoder::default()).map(Parsed::into_record)
}

/// Reads a line.
pub(super) fn parse_with<'a>(line: &'a [u8], encoder: &Encoder) -> Result<Parsed<'a>, LineError> {
    let text =
        std::str::from_utf8(line).map_err(|error| LineError::NotUtf8 { at: error.valid_up_to() + 1 })?;
    if !text.trim_ascii_start().starts_with('{') {
        return Err(LineError::NotAnObject { got: quote(line) });
    }
    let members: Members<'_> = serde_json::from_str(text).map_err(|error| syntax(&error))?;
    if let Some(fault) = members.fault {
        return Err(fault);
    }
    let [
        topic,
        partition,
        offset,
        timestamp,
        key,
        key_json,
        value,
        value_json,
        headers,
        key_schema,
        key_message,
        value_schema,
        value_message,
    ] = members.values;
    let objects = [key, value].map(|raw| raw.and_then(meaning_of_object));
    let (key, key_json) = move_json(Part::Key.choose(objects), key, key_json);
    let (value, value_json) = move_json(Part::Value.choose(objects), value, value_json);
    let of_key = described(Part::Key, key_json, key_schema, key_message)?;
    let of_value = described(Part::Value, value_json, value_schema, value_message)?;
    let record = LineRecord {
        timestamp: time(timestamp)?,
        key: payload(RecordPart::Key, key, key_json.filter(|_| of_key.is_none()))?,
        value: payload(RecordPart::Value, value, value_json.filter(|_| of_value.is_none()))?,
        headers: headers.map_or(Ok(Vec::new()), self::headers)?,
        topic: topic.map(|raw| Cow::Borrowed(raw.get().trim_matches('"').as_bytes())),
        partition: partition.and_then(|raw| raw.get().trim_matches('"').parse().ok()),
    };
    if value.is_none() && value_json.is_none() {
        encoder.warnings.add(Part::Value, Concern::Missing, || {
            "a line has no field `value`, so it becomes a tombstone, which deletes its key from a compacted topic; \
             if you mean that, write \"value\":null"
                .to_owned()
        });
    }
    if !headers.is_some_and(are_pairs) {
        warn_of_replaced(
            &record,
            [key, value].map(|raw| raw.is_some_and(|raw| raw.get().starts_with('"'))),
            &encoder.warnings,
        );
    }
    let provenance =
        if offset.is_some_and(|raw| raw.get() != "null") { Provenance::Export } else { Provenance::New };
    let parts = [(of_key, key), (of_value, value)];
    let notation = |bytes: Option<_>| if bytes.is_some() { Notation::Bytes } else { Notation::Json };
    let notations = parts.map(|(described, bytes)| described.is_none().then(|| notation(bytes)));
    let mut parsed = Parsed { record, provenance, notations, is_unchecked: false, objects };
    for (described, bytes) in parts {
        let apply = |described| apply_schema(encoder, described, notation(bytes), &mut parsed);
        described.map_or(Ok(()), apply).map_err(|cause| LineError::Schema { cause })?;
    }
    Ok(parsed)
}

/// An object stands for bytes if all its fields have the names of encodings. `None` if this is no object or array.
#[inline]
fn meaning_of_object(raw: &RawValue) -> Option<Notation> {
    /// Reading stops at the first other field.
    #[derive(Deserialize, PartialEq, Eq, PartialOrd, Ord)]
    #[serde(field_identifier, rename_all = "lowercase")]
    enum Field {
        Base64,
        Hex,
        Int,
        Long,
        Bigint,
    }
    raw.get().starts_with(['{', '[']).then(|| {
        let fields = serde_json::from_str::<BTreeMap<Field, IgnoredAny>>(raw.get());
        if fields.is_ok_and(|fields| !fields.is_empty()) { Notation::Bytes } else { Notation::Json }
    })
}

/// Treats JSON in `key` or `value` as if it were in `key_json` or `value_json`.
fn move_json<T>(object: Option<Notation>, plain: Option<T>, json: Option<T>) -> (Option<T>, Option<T>) {
    if object == Some(Notation::Json) && json.is_none() { (None, plain) } else { (plain, json) }
}

/// Whether headers have the form in which `.jsonl` shows them. Such a line has lost no bytes.
fn are_pairs(headers: &RawValue) -> bool {
    headers.get().strip_prefix('[').is_some_and(|list| !list.trim_ascii_start().starts_with('{'))
}

/// Returns the members of a key or value that has JSON and a schema. `jq` writes null for members that a record lacks.
#[inline]
fn described<'a>(
    part: Part,
    json: Option<&'a RawValue>,
    schema: Option<&'a RawValue>,
    message: Option<&'a RawValue>,
) -> Result<Option<Described<'a>>, LineError> {
    let [schema, message] =
        [schema, message].map(|raw| raw.map(RawValue::get).filter(|text| *text != "null"));
    match (json, schema, message) {
        (Some(json), Some(schema), _) => Ok(Some(Described { part, json: json.get(), schema, message })),
        (_, None, None) => Ok(None),
        _ => Err(LineError::Schema {
            cause: format!("a schema needs both `{0}_json` and `{0}_schema`", part.name()),
        }),
    }
}

/// Encodes a key or value, or checks the bytes that the line has for it.
fn apply_schema(
    encoder: &Encoder,
    described: Described<'_>,
    notation: Notation,
    parsed: &mut Parsed<'_>,
) -> Result<(), String> {
    let (part, record) = (described.part, &mut parsed.record);
    let line = Line { provenance: parsed.provenance, headers: &record.headers() };
    if notation == Notation::Json {
        let encoded = encoder.encode(described, line)?;
        record.set(part, encoded);
        return Ok(());
    }
    let bytes = part.choose([&record.key, &record.value]).as_deref();
    let bytes = bytes
        .ok_or_else(|| format!("`{0}` is null, but there is `{0}_json`; remove one of them", part.name()))?;
    parsed.is_unchecked |= encoder.compare(described, bytes, line)? == Compared::Undecodable;
    Ok(())
}

/// The members of an object, each as it stands in the line.
struct Members<'a> {
    values: [Option<&'a RawValue>; NAMES.len()],
    /// A mistake in the members' names. It is only reported if the whole line is valid JSON.
    fault: Option<LineError>,
}

impl<'de> Deserialize<'de> for Members<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(MembersVisitor)
    }
}

struct MembersVisitor;

impl<'de> Visitor<'de> for MembersVisitor {
    type Value = Members<'de>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a record")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Members<'de>, A::Error> {
        let mut members = Members { values: [None; NAMES.len()], fault: None };
        while let Some((name, value)) = map.next_entry::<Name, &RawValue>()? {
            let fault = match name {
                Name::Known(index) => members.set(index, value),
                Name::Unknown(name) => Err(LineError::UnknownMember { name }),
            };
            members.fault = members.fault.or(fault.err());
        }
        Ok(members)
    }
}

impl<'a> Members<'a> {
    fn set(&mut self, index: usize, value: &'a RawValue) -> Result<(), LineError> {
        match self.values.get_mut(index).map(|slot| slot.replace(value)) {
            Some(Some(_)) => {
                Err(LineError::RepeatedMember { name: NAMES.get(index).copied().unwrap_or_default() })
            }
            _ => Ok(()),
        }
    }
}

/// The name of a member.
enum Name {
    /// The name's index in [`NAMES`].
    Known(usize),
    /// The name as messages quote it.
    Unknown(String),
}

impl<'de> Deserialize<'de> for Name {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_str(NameVisitor)
    }
}

struct NameVisitor;

impl Visitor<'_> for NameVisitor {
    type Value = Name;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a name")
    }

    fn visit_str<E>(self, name: &str) -> Result<Name, E> {
        let index = NAMES.iter().position(|known| *known == name);
        Ok(index.map_or_else(|| Name::Unknown(quote(name.as_bytes())), Name::Known))
    }
}

fn time(raw: Option<&RawValue>) -> Result<Option<Timestamp>, LineError> {
    /// Text with another number of digits may be seconds, or a date such as 20261128.
    const DIGITS_OF_MILLISECONDS: usize = 13;
    let Some(raw) = raw.map(RawValue::get) else { return Ok(None) };
    let time = raw.parse().ok().map(Timestamp).or_else(|| {
        let Some(text) = serde_json::from_str::<Option<String>>(raw).ok()? else {
            return Some(Timestamp::NONE);
        };
        let ms = text.parse().ok().filter(|_| text.len() == DIGITS_OF_MILLISECONDS);
        ms.map(Timestamp).or_else(|| time_with_offset(&text))
    });
    time.map(Some).ok_or_else(|| LineError::Timestamp { got: quote(raw.as_bytes()) })
}

/// The key or the value, from whichever of its two members is there.
fn payload<'a>(
    part: RecordPart,
    plain: Option<&'a RawValue>,
    json: Option<&'a RawValue>,
) -> Result<Option<Cow<'a, [u8]>>, LineError> {
    match (plain, json) {
        // Lines of internal topics have both. The bytes count.
        (Some(plain), Some(json)) if is_decoded(json) => bytes(part, plain),
        (Some(_), Some(_)) => {
            let name = if part == RecordPart::Key { "key" } else { "value" };
            Err(LineError::BothForms { name })
        }
        (None, Some(json)) => Ok(Some(Cow::Borrowed(json.get().as_bytes()))),
        (Some(plain), None) => bytes(part, plain),
        (None, None) => Ok(None),
    }
}

/// Whether this JSON has the form of a decoded key or value of an internal topic, see `decode::internal`.
fn is_decoded(json: &RawValue) -> bool {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Decoded {
        r#type: Option<IgnoredAny>,
        version: Option<IgnoredAny>,
        #[serde(rename = "data")]
        _data: IgnoredAny,
    }
    serde_json::from_str::<Decoded>(json.get())
        .is_ok_and(|decoded| decoded.r#type.is_some() || decoded.version.is_some())
}

fn headers(raw: &RawValue) -> Result<Vec<LineHeader<'_>>, LineError> {
    let text = raw.get();
    if matches!(text, "[]" | "null") {
        return Ok(Vec::new());
    }
    let wrong = || LineError::Headers { got: quote(text.as_bytes()) };
    if text.starts_with('{') {
        // `{"key":"a","value":"b"}` may be one header or two.
        if serde_json::from_str::<NamedHeader<'_>>(text).is_ok() {
            return Err(wrong());
        }
        let pairs =
            serde_json::Deserializer::from_str(text).deserialize_map(FieldsVisitor).map_err(|_| wrong())?;
        return (1..).zip(pairs).map(|(count, pair)| header(count, pair)).collect();
    }
    let items: Vec<&RawValue> = serde_json::from_str(text).map_err(|_| wrong())?;
    (1..).zip(items).map(|(count, item)| header(count, pair_of(count, item)?)).collect()
}

/// A header as rpk and many clients show it.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NamedHeader<'a> {
    #[serde(borrow)]
    key: &'a RawValue,
    #[serde(borrow)]
    value: &'a RawValue,
}

/// Reads the fields of an object in their order, also those whose name repeats.
struct FieldsVisitor;

impl<'de> Visitor<'de> for FieldsVisitor {
    type Value = Vec<(&'de RawValue, &'de RawValue)>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        std::iter::from_fn(|| map.next_entry().transpose()).collect()
    }
}

fn pair_of(count: usize, item: &RawValue) -> Result<(&RawValue, &RawValue), LineError> {
    let pair = match item.get() {
        text if text.starts_with('{') => {
            serde_json::from_str(text).map(|NamedHeader { key, value }| (key, value))
        }
        text => serde_json::from_str(text),
    };
    pair.map_err(|_| LineError::Header { count, got: quote(item.get().as_bytes()) })
}

fn header<'a>(
    count: usize,
    (name, value): (&'a RawValue, &'a RawValue),
) -> Result<LineHeader<'a>, LineError> {
    let name = bytes(RecordPart::HeaderName(count), name)?.ok_or(LineError::HeaderName { count })?;
    Ok((name, bytes(RecordPart::HeaderValue(count), value)?))
}

/// Bytes of either form; `None` for null.
fn bytes(part: RecordPart, raw: &RawValue) -> Result<Option<Cow<'_, [u8]>>, LineError> {
    let raw = raw.get();
    // The first byte of a valid JSON text determines its type.
    match raw.as_bytes() {
        [b'n', ..] => Ok(None),
        [b'"', ..] => string(part, raw).map(|text| Some(into_bytes(text))),
        [b'{', ..] => decoded(part, raw).map(|bytes| Some(Cow::Owned(bytes))),
        other => Err(LineError::Payload { part, got: quote(other) }),
    }
}

fn into_bytes(text: Cow<'_, str>) -> Cow<'_, [u8]> {
    match text {
        Cow::Borrowed(text) => Cow::Borrowed(text.as_bytes()),
        Cow::Owned(text) => Cow::Owned(text.into_bytes()),
    }
}

/// The text of a valid JSON string.
fn string(part: RecordPart, raw: &str) -> Result<Cow<'_, str>, LineError> {
    let inner = raw.strip_prefix('"').and_then(|text| text.strip_suffix('"')).unwrap_or_default();
    if memchr::memchr(b'\\', inner.as_bytes()).is_none() {
        return Ok(Cow::Borrowed(inner));
    }
    if let Some(text) = without_simple_escapes(inner) {
        return Ok(Cow::Owned(text));
    }
    serde_json::from_str(raw)
        .map(Cow::Owned)
        .map_err(|error| LineError::Text { part, cause: without_place(&error) })
}

/// Resolves `\"` and `\\`, of which JSON in a string is full, faster than `serde_json`. `None` if there is another escape.
fn without_simple_escapes(inner: &str) -> Option<String> {
    let mut text = Vec::with_capacity(inner.len());
    let mut bytes = inner.bytes();
    while let Some(byte) = bytes.next() {
        text.push(if byte == b'\\' {
            bytes.next().filter(|next| matches!(next, b'"' | b'\\'))?
        } else {
            byte
        });
    }
    String::from_utf8(text).ok()
}

/// An object with bytes under the name of their encoding.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Encoded<'a> {
    #[serde(borrow)]
    base64: Option<&'a RawValue>,
    #[serde(borrow)]
    hex: Option<&'a RawValue>,
    int: Option<i64>,
    long: Option<i64>,
    bigint: Option<i64>,
}

fn decoded(part: RecordPart, raw: &str) -> Result<Vec<u8>, LineError> {
    let other = || LineError::Payload { part, got: quote(raw.as_bytes()) };
    let encoded: Encoded<'_> = serde_json::from_str(raw).map_err(|_| other())?;
    let numbers = [
        (NumberType::Int, encoded.int),
        (NumberType::Long, encoded.long),
        (NumberType::BigInt, encoded.bigint),
    ];
    let mut numbers = numbers.into_iter().filter_map(|(of, number)| Some((of, number?)));
    let (encoding, inner) = match (encoded.base64, encoded.hex, numbers.next()) {
        (Some(base64), None, None) => (Encoding::Base64, base64.get()),
        (None, Some(hex), None) => (Encoding::Hex, hex.get()),
        (None, None, Some((of, number))) if numbers.next().is_none() => {
            return of.to_bytes(number).ok_or_else(other);
        }
        _ => return Err(other()),
    };
    if !inner.starts_with('"') {
        return Err(other());
    }
    let text = string(part, inner)?;
    let bytes = encoding.parse(text.as_bytes());
    let got = || quote(text.as_bytes());
    bytes.ok_or_else(|| LineError::Encoded { part, encoding: encoding.name(), got: got() })
}

pub(super) fn syntax(error: &serde_json::Error) -> LineError {
    let line =
        if error.line() > 1 { format!(", in line {} of the document", error.line()) } else { String::new() };
    LineError::Syntax { at: error.column(), cause: without_place(error) + &line }
}

/// The parser's words without its place, which is the one within a part of the line.
fn without_place(error: &serde_json::Error) -> String {
    let message = error.to_string();
    let part = format!(" at line {} column {}", error.line(), error.column());
    quote(message.strip_suffix(&part).unwrap_or(&message).as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(line: &str) -> LineRecord<'_> {
        parse(line.as_bytes()).unwrap()
    }

    fn value(text: &str) -> Option<Vec<u8>> {
        record(&format!("{{\"value\":{text}}}")).value.map(Cow::into_owned)
    }

    #[test]
    fn lines_with_decoded_fields_are_read_from_their_raw_bytes() {
        let line = r#"{"key":{"base64":"AAE="},"value":null,"key_json":{"type":1,"data":{}}}"#;
        let record = record(line);
        assert_eq!((record.key.as_deref(), record.value), (Some(&[0, 1][..]), None));
    }

    #[test]
    fn contradictory_forms_of_a_value_are_refused() {
        for json in [r#"{"type":"order","id":7}"#, r#"{"version":1}"#, r#"{"data":{}}"#, "5"] {
            let line = format!(r#"{{"value":"v","value_json":{json}}}"#);
            assert!(matches!(parse(line.as_bytes()), Err(LineError::BothForms { name: "value" })), "{json}");
        }
    }

    fn message(line: &str) -> String {
        parse(line.as_bytes()).unwrap_err().to_string()
    }

    #[test]
    fn all_members_in_any_order() {
        let line = r#" { "headers" : [ ["h","x"] , ["h",null],["",""] ] , "value":"v","key":"k","timestamp":-5,"offset":"any","partition":[{}],"topic":"\ud800" } "#;
        let record = record(line);
        assert_eq!(record.timestamp, Some(Timestamp(-5)));
        assert_eq!((record.key.as_deref(), record.value.as_deref()), (Some(&b"k"[..]), Some(&b"v"[..])));
        let headers: Vec<_> = record
            .headers()
            .iter()
            .map(|header| (header.name.to_vec(), header.value.map(<[u8]>::to_vec)))
            .collect();
        let text = |text: &str| text.as_bytes().to_vec();
        assert_eq!(headers, [(text("h"), Some(text("x"))), (text("h"), None), (text(""), Some(text("")))]);
    }

    #[test]
    fn missing_members_default_to_null_or_the_time_of_appending() {
        assert_eq!(record("{}"), LineRecord::default());
        let nulls = r#"{"timestamp":null,"key":null,"value":null,"headers":[]}"#;
        assert_eq!(record(nulls), LineRecord::default());
        assert_eq!(record(r#"{"timestamp":-1}"#), LineRecord::default());
        assert_eq!(record(r#"{"\u006bey":""}"#).key.as_deref(), Some(&b""[..]));
    }

    #[test]
    fn bytes_have_three_forms() {
        assert_eq!(value(r#""a\n\u00e9\ud83d\ude00\/""#), Some("a\né😀/".as_bytes().to_vec()));
        assert_eq!(value(r#"{"base64":"wyg="}"#), Some(b"\xc3\x28".to_vec()));
        assert_eq!(value(r#"{"base64":"\/\/8="}"#), Some(b"\xff\xff".to_vec()));
        assert_eq!(value(r#" { "hex" : "00fF" } "#), Some(b"\x00\xff".to_vec()));
        assert_eq!(value(r#"{"hex":""}"#), Some(Vec::new()));
    }

    #[test]
    fn json_is_kept_as_it_stands() {
        for json in ["null", "{ \"a\" : [1, 2.50] }", r#""\ud800""#, "1e400", "\"\u{7f}\"", "[]"] {
            let line = format!(r#"{{"key_json": {json} ,"value_json":{json}}}"#);
            let record = record(&line);
            assert_eq!(record.key.as_deref(), Some(json.as_bytes()));
            assert!(matches!(record.value, Some(Cow::Borrowed(bytes)) if bytes == json.as_bytes()));
        }
        let deep = format!("{}{}", "[".repeat(10_000), "]".repeat(10_000));
        let line = format!(r#"{{"value_json":{deep}}}"#);
        assert_eq!(record(&line).value.as_deref(), Some(deep.as_bytes()));
    }

    #[test]
    fn strings_without_escapes_are_borrowed() {
        let record = record(r#"{"key":"é","value":"v","headers":[["h","x"]]}"#);
        assert!(matches!((record.key, record.value), (Some(Cow::Borrowed(_)), Some(Cow::Borrowed(_)))));
        assert!(matches!(record.headers[..], [(Cow::Borrowed(_), Some(Cow::Borrowed(_)))]));
    }

    #[test]
    fn names_are_exact_and_come_once() {
        let names = "topic, partition, offset, timestamp, key, key_json, value, value_json, headers, \
                     key_schema, key_message, value_schema, value_message";
        assert_eq!(message(r#"{"valeu":"v"}"#), format!("unknown field `valeu`; expected {names}"));
        assert!(matches!(parse(br#"{"Key":1}"#), Err(LineError::UnknownMember { .. })));
        let long = format!(r#"{{"{}\u001b":1}}"#, "x".repeat(500));
        assert_eq!(message(&long), format!("unknown field `{}…`; expected {names}", "x".repeat(60)));
        for name in NAMES {
            let line = format!(r#"{{"{name}":null,"{name}":null}}"#);
            assert_eq!(parse(line.as_bytes()), Err(LineError::RepeatedMember { name }));
        }
        for name in ["key", "value"] {
            let line = format!(r#"{{"{name}":null,"{name}_json":null}}"#);
            assert_eq!(
                message(&line),
                format!("the line has both `{name}` and `{name}_json`; remove one of them")
            );
        }
    }

    #[test]
    fn non_objects_and_truncated_objects_get_different_errors() {
        let expected = "expected a JSON object, found";
        assert_eq!(message(""), format!("{expected} ``"));
        assert_eq!(message("[1]"), format!("{expected} `[1]`; `jq -c '.[]'` converts an array to lines"));
        assert_eq!(message("hello\u{1b}"), format!("{expected} `hello\\u{{1b}}`"));
        assert_eq!(message(r#"{"value":"v"} x"#), "byte 15: trailing characters");
        assert_eq!(message(r#"{"value":"v"}{}"#), "byte 14: trailing characters");
        assert_eq!(message(r#"{"value":"v"#), "byte 11: EOF while parsing a string");
        assert_eq!(message(r#"{"valeu":1"#), "byte 10: EOF while parsing an object");
        assert_eq!(message(r#"{value:1}"#), "byte 2: key must be a string");
        assert_eq!(message(r#"{"value":tru}"#), "byte 13: expected ident");
        assert!(matches!(parse(b"{\"value\":\"a\nb\"}"), Err(LineError::Syntax { .. })));
        let not_text = "byte 11 is not UTF-8; write binary data as {\"base64\":\"..\"}";
        assert_eq!(parse(b"{\"value\":\"\xff\"}").unwrap_err().to_string(), not_text);
    }

    #[test]
    fn an_error_in_a_member_names_the_member() {
        for wrong in ["1.0", "\"1\"", "1e3", "9223372036854775808", "true", "[]"] {
            let expected = format!(
                "timestamp: `{wrong}` is neither milliseconds since 1970 nor a time with a UTC offset, such as \"2026-11-28T10:05:07Z\""
            );
            assert_eq!(message(&format!(r#"{{"timestamp":{wrong}}}"#)), expected);
        }
        let forms = r#"is not a string, null, {"base64":".."} or {"hex":".."}"#;
        for wrong in [
            "1",
            "true",
            r#"{"base64":null}"#,
            r#"{"base64":1}"#,
            r#"{"hex":"","base64":""}"#,
            r#"{"hex":"","hex":""}"#,
        ] {
            let expected = format!("value: `{wrong}` {forms}; to store it as JSON, use `value_json`");
            assert_eq!(message(&format!(r#"{{"value":{wrong}}}"#)), expected);
        }
        assert_eq!(message(r#"{"key":1}"#), format!("key: `1` {forms}; to store it as JSON, use `key_json`"));
        assert_eq!(message(r#"{"key":{"base64":"wyg"}}"#), "key: `wyg` is not base64");
        assert_eq!(message(r#"{"key":{"hex":"0"}}"#), "key: `0` is not hex");
        assert_eq!(message(r#"{"key":{"hex":"0g"}}"#), "key: `0g` is not hex");
        assert_eq!(message(r#"{"key":"\ud800"}"#), "key: unexpected end of hex escape");
        assert_eq!(message(r#"{"value":"\udc00"}"#), "value: lone leading surrogate in hex escape");
    }

    #[test]
    fn an_error_in_a_header_has_the_number_of_the_header() {
        let of = |headers: &str| message(&format!(r#"{{"headers":{headers}}}"#));
        assert_eq!(of("1"), "headers: `1` is ambiguous or not a list; write [[name, value], ..]");
        let forms = r#"is neither [name, value] nor {"key":name,"value":value}"#;
        assert_eq!(of(r#"[["a","b"],"c"]"#), format!(r#"header 2: `"c"` {forms}"#));
        assert_eq!(of(r#"[["a"]]"#), format!(r#"header 1: `["a"]` {forms}"#));
        assert_eq!(of(r#"[["a","b","c"]]"#), format!(r#"header 1: `["a","b","c"]` {forms}"#));
        assert_eq!(of(r#"[[null,"b"]]"#), "header 1: the name is null; only a header's value may be null");
        let forms = r#"is not a string, null, {"base64":".."} or {"hex":".."}"#;
        let numbers = r#"write a number as text ("3") or as bytes ({"int":3})"#;
        assert_eq!(of(r#"[[1,"b"]]"#), format!("header 1, name: `1` {forms}"));
        assert_eq!(of(r#"[["a",[]]]"#), format!("header 1, value: `[]` {forms}; {numbers}"));
    }
}
