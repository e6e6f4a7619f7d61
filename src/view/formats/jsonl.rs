//! `.jsonl`: one JSON object on each line.
//!
//! ```json
//! {"topic":"orders","partition":0,"offset":1,"timestamp":1700000000000,"key":"k","value":"v","headers":[["h","x"]]}
//! ```
//! Keys and values that can be decoded have more members after these: `value_json`, `value_schema` unless the topic is one of Kafka's
//! internal topics, and `value_message` with the type of a Protobuf message. The key's members precede the value's.
//!
//! With the option `readable`, a header that holds a number has it as `{"int":2}`, `{"long":2}` or `{"bigint":2}`.
//!
//! The members are always in this order. The timestamp is in milliseconds, or null if the record has none. Bytes that
//! are not UTF-8 become `{"base64":"..."}`; the topic's options may choose another encoding (see
//! [`crate::view::formats::encoding`]). Control characters (U+0000 to U+001F, U+007F to U+009F) are escaped, so that they can't
//! control a terminal.

use crate::decode::headers::number_in;
use crate::decode::{Part, may_have_id, may_have_prefix};
use crate::format::record::Record;
use crate::view::formats::encoding::{Encoding, Encodings};
use crate::view::formats::json::{
    as_json, bytes_len, integer_len, optional_len, push_bytes, push_integer, push_minified, push_object,
    push_optional, push_timestamp,
};
use crate::view::formats::renderer::Renderer;

/// Appends `record` to `out`.
pub fn render(renderer: &Renderer, record: &Record<'_>, out: &mut Vec<u8>) {
    out.extend_from_slice(&renderer.json_prefix);
    push_integer(record.offset.0, out);
    out.extend_from_slice(b",\"timestamp\":");
    push_timestamp(record.timestamp, b"null", out);
    push_payload("key", record.key, renderer.encodings.key, out);
    push_payload("value", record.value, renderer.encodings.value, out);
    let has_id_header = push_headers(renderer, record, out);
    if has_id_header || renderer.decodes_unframed || may_have_prefix(record) {
        push_decoded(renderer, record, out);
    }
    out.extend_from_slice(b"}\n");
}

/// Appends the members of the key and the value that can be decoded.
#[inline(never)]
fn push_decoded(renderer: &Renderer, record: &Record<'_>, out: &mut Vec<u8>) {
    for part in Part::BOTH {
        let start = out.len();
        let push_name = |suffix: &[u8], out: &mut Vec<u8>| {
            [b",\"", part.name().as_bytes(), suffix].iter().for_each(|piece| out.extend_from_slice(piece));
        };
        push_name(b"_json\":", out);
        let is_inlined = part.choose([renderer.encodings.key, renderer.encodings.value]) == Encoding::Json
            && part.of(record).and_then(as_json).is_some();
        let Some(decoded) = (!is_inlined).then(|| renderer.decode(record, part, out)).flatten() else {
            out.truncate(start);
            continue;
        };
        if let Some(schema) = decoded.schema {
            push_name(b"_schema\":", out);
            schema.push_json(out);
        }
        if let Some(message) = decoded.message {
            push_name(b"_message\":", out);
            push_bytes(message.full_name().as_bytes(), out);
        }
    }
}

/// Returns the number of bytes that [`render`] appends; `None` if only rendering can tell, as for inlined JSON.
pub fn len(renderer: &Renderer, record: &Record<'_>) -> Option<u64> {
    /// The parts that are the same in every line: names, quotes, brackets and newline.
    const FRAME: usize = r#","timestamp":,"key":,"value":,"headers":[]}"#.len() + 1;
    let Encodings { key, value } = (!renderer.shows_numbers).then_some(renderer.encodings)?;
    let timestamp = if record.timestamp.is_none() { 4 } else { integer_len(record.timestamp.0) };
    let fixed = renderer.json_prefix.len() + integer_len(record.offset.0) + timestamp + FRAME;
    let (mut headers, mut has_id_header) = (0, false);
    for header in record.headers.iter() {
        headers += bytes_len(header.name) + optional_len(header.value) + 3;
        has_id_header |= may_have_id(header.name);
    }
    let commas = record.headers.len().saturating_sub(1);
    let payloads = payload_len(key, record.key)? + payload_len(value, record.value)?;
    let mut decoded = Vec::new();
    if has_id_header || renderer.decodes_unframed || may_have_prefix(record) {
        push_decoded(renderer, record, &mut decoded);
    }
    Some((fixed + payloads + headers + commas + decoded.len()) as u64)
}

fn payload_len(encoding: Encoding, bytes: Option<&[u8]>) -> Option<usize> {
    let Some(bytes) = bytes else { return Some(optional_len(None)) };
    match encoding {
        Encoding::Json => None,
        Encoding::Base64 | Encoding::Hex => {
            let frame = r#"{"":""}"#.len() + encoding.name().len();
            Some(encoding.len(bytes) + frame)
        }
        _ => Some(bytes_len(bytes)),
    }
}

/// Appends the headers as an array of pairs. Returns whether one of them may name a schema.
fn push_headers(renderer: &Renderer, record: &Record<'_>, out: &mut Vec<u8>) -> bool {
    let mut has_id = false;
    out.extend_from_slice(b",\"headers\":[");
    for (index, header) in record.headers.iter().enumerate() {
        out.extend_from_slice(if index == 0 { b"[" } else { b",[" });
        has_id |= may_have_id(header.name);
        push_bytes(header.name, out);
        out.push(b',');
        match renderer.shows_numbers.then(|| number_in(header)).flatten() {
            Some((of, number)) => out.extend_from_slice(format!("{{\"{}\":{number}}}", of.name()).as_bytes()),
            None => push_optional(header.value, out),
        }
        out.push(b']');
    }
    out.push(b']');
    has_id
}

/// Appends `,"NAME":` and the encoded bytes. With the encoding `json`, valid JSON is appended as `,"NAME_json":`.
fn push_payload(name: &str, bytes: Option<&[u8]>, encoding: Encoding, out: &mut Vec<u8>) {
    out.extend_from_slice(b",\"");
    out.extend_from_slice(name.as_bytes());
    if let Some(json) = bytes.filter(|_| encoding == Encoding::Json).and_then(as_json) {
        out.extend_from_slice(b"_json\":");
        push_minified(json, out);
        return;
    }
    out.extend_from_slice(b"\":");
    match bytes {
        Some(bytes) if encoding.is_plain() => push_object(encoding, bytes, out),
        _ => push_optional(bytes, out),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::record::Headers;
    use crate::units::Offset;
    use crate::units::Timestamp;
    use crate::units::TopicPartition;
    use crate::view::formats::renderer::Rendering;

    fn escaped(text: &[u8]) -> String {
        let mut out = Vec::new();
        push_bytes(text, &mut out);
        String::from_utf8(out).unwrap()
    }

    fn renderer(name: &TopicPartition, encodings: Encodings) -> Renderer {
        Renderer::new(name, Rendering { encodings, ..Rendering::default() })
    }

    fn rendered(encodings: Encodings, key: Option<&[u8]>, value: Option<&[u8]>) -> String {
        let name = TopicPartition { topic: "t".into(), partition: 3 };
        let record =
            Record { offset: Offset(5), timestamp: Timestamp(-1), key, value, headers: Headers::default() };
        let mut out = Vec::new();
        render(&renderer(&name, encodings), &record, &mut out);
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn the_length_is_that_of_the_rendering() {
        let all: String = (0..0x300).filter_map(char::from_u32).collect();
        let texts: [&[u8]; 8] =
            [b"", b"a", b"\xff", b"\xff\xfe", b"\0\xff\xfe", all.as_bytes(), b"\"\\", b"\x7f\t"];
        let name = TopicPartition { topic: "t\u{9b}".into(), partition: -3 };
        let [text, base64, hex] = [Encoding::Text, Encoding::Base64, Encoding::Hex];
        for (key, value) in [(text, text), (base64, hex), (hex, base64)] {
            lengths_are_right(&renderer(&name, Encodings { key, value }), &texts);
        }
    }

    fn lengths_are_right(renderer: &Renderer, texts: &[&[u8]]) {
        for key in texts {
            for value in texts {
                for (key, value) in [(Some(*key), Some(*value)), (None, Some(*value)), (Some(*key), None)] {
                    for timestamp in [-1, 0, i64::MIN, i64::MAX] {
                        let (offset, timestamp) = (Offset(timestamp.max(0)), Timestamp(timestamp));
                        let record = Record { offset, timestamp, key, value, headers: Headers::default() };
                        let mut out = Vec::new();
                        render(renderer, &record, &mut out);
                        assert_eq!(len(renderer, &record), Some(out.len() as u64), "{out:?}");
                    }
                }
            }
        }
    }

    #[test]
    fn bytes_that_are_not_utf8_are_base64() {
        assert_eq!(escaped(b"\xc3\x28"), r#"{"base64":"wyg="}"#);
        assert_eq!(escaped(b"\x00\x00"), r#""\u0000\u0000""#);
    }

    #[test]
    fn null_and_empty_differ_and_keys_keep_their_order() {
        let line = rendered(Encodings::default(), None, Some(b""));
        let expected = "{\"topic\":\"t\",\"partition\":3,\"offset\":5,\"timestamp\":null,\"key\":null,\"value\":\"\",\"headers\":[]}\n";
        assert_eq!(line, expected);
    }

    #[test]
    fn json_is_inlined_on_one_line_only_when_requested_and_valid() {
        let inline = Encodings { key: Encoding::Text, value: Encoding::Json };
        let value = b"{ \"a\" :\n [1, \"x y\\\" \\\\\"] }";
        assert!(
            rendered(inline, None, Some(value)).contains(r#""value_json":{"a":[1,"x y\" \\"]},"headers""#)
        );
        assert!(rendered(inline, None, Some(b"{oops")).contains(r#""value":"{oops""#));
        assert!(rendered(Encodings::default(), None, Some(b"1")).contains(r#""value":"1""#));
        assert!(
            rendered(inline, None, Some("\"a\u{9b}b\"".as_bytes())).contains(r#""value_json":"a\u009bb""#)
        );
    }
}
