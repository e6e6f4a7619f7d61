//! Appends the tokens of JSON. No control character gets into the text, so it is safe on a terminal.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use crate::decode::json_string;
use crate::decode::numbers::Numbers;

#[inline]
pub(crate) fn push_text(text: &str, out: &mut Vec<u8>) {
    if !push_if_plain(text.as_bytes(), out) {
        out.push(b'"');
        json_string::push_escaped(text, out);
        out.push(b'"');
    }
}

/// Appends a string if it is ASCII that needs no escape, as most fields are. Returns false otherwise.
#[inline]
pub(super) fn push_if_plain(bytes: &[u8], out: &mut Vec<u8>) -> bool {
    // Without a branch for each byte, the compiler can use vector instructions.
    let is_plain = bytes.iter().fold(true, |is_plain, byte| {
        is_plain & matches!(byte, 0x20..0x7f) & (*byte != b'"') & (*byte != b'\\')
    });
    if is_plain {
        out.push(b'"');
        out.extend_from_slice(bytes);
        out.push(b'"');
    }
    is_plain
}

#[inline]
pub(super) fn push_integer(number: impl itoa::Integer, out: &mut Vec<u8>) {
    out.extend_from_slice(itoa::Buffer::new().format(number).as_bytes());
}

/// Appends the shortest text that reads as the same number. JSON has no numbers for NaN and infinity, see [`Numbers`].
pub(super) fn push_float(number: impl zmij::Float + Into<f64>, numbers: Numbers, out: &mut Vec<u8>) {
    let (quoted, bare) = match number.into() {
        f64::INFINITY => ("\"Infinity\"", "1e999"),
        f64::NEG_INFINITY => ("\"-Infinity\"", "-1e999"),
        wide if wide.is_nan() => ("\"NaN\"", "null"),
        _ => return out.extend_from_slice(zmij::Buffer::new().format_finite(number).as_bytes()),
    };
    out.extend_from_slice(if numbers == Numbers::Quoted { quoted } else { bare }.as_bytes());
}

pub(super) fn push_bool(flag: bool, out: &mut Vec<u8>) {
    out.extend_from_slice(if flag { b"true" } else { b"false" });
}

pub(super) fn push_base64(bytes: &[u8], out: &mut Vec<u8>) {
    out.push(b'"');
    let start = out.len();
    out.resize(start + bytes.len().div_ceil(3) * 4, 0);
    // This only fails if the slice is too short.
    let _ = STANDARD.encode_slice(bytes, &mut out[start..]);
    out.push(b'"');
}

/// Ends an array or an object in which a comma follows each item.
#[inline]
pub(super) fn close(bracket: u8, out: &mut Vec<u8>) {
    out.pop_if(|last| *last == b',');
    out.push(bracket);
}

/// Formats a UUID as RFC 9562 does. Kafka writes its own ids in another way.
pub(super) fn uuid_text(number: u128) -> String {
    let mut text = format!("{number:032x}");
    for at in [8, 13, 18, 23] {
        text.insert(at, '-');
    }
    text
}

pub(super) fn parse_uuid(text: &str) -> Option<u128> {
    let number = u128::from_str_radix(&text.replace('-', ""), 16).ok()?;
    uuid_text(number).eq_ignore_ascii_case(text).then_some(number)
}

/// Returns the bytes as text if they are valid JSON.
pub(crate) fn as_json(bytes: &[u8]) -> Option<&str> {
    let text = std::str::from_utf8(bytes).ok()?;
    serde_json::from_str::<serde::de::IgnoredAny>(text).ok()?;
    Some(text)
}

/// Appends valid JSON without white space between its tokens, so that it fits on one line.
pub(crate) fn push_minified(json: &str, out: &mut Vec<u8>) {
    let mut in_string = false;
    let mut escaped = false;
    let mut bytes = json.as_bytes();
    while let Some((byte, rest)) = bytes.split_first() {
        if in_string && !escaped && (*byte == 0x7f || *byte == 0xc2) {
            let used = json_string::push_escape(bytes, out);
            bytes = bytes.get(used..).unwrap_or_default();
            continue;
        }
        if in_string || !byte.is_ascii_whitespace() {
            out.push(*byte);
        }
        match byte {
            b'"' if !escaped => in_string = !in_string,
            b'\\' if in_string => {
                escaped = !escaped;
                bytes = rest;
                continue;
            }
            _ => {}
        }
        escaped = false;
        bytes = rest;
    }
}
