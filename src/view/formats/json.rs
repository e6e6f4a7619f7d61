//! Appends numbers, strings and bytes as JSON. Other formats write their numbers in the same way.

use crate::units::Timestamp;
use crate::view::formats::encoding::Encoding;
use crate::view::formats::json_string;

/// Returns the number of bytes that [`push_integer`] appends.
pub(crate) fn integer_len(number: i64) -> usize {
    itoa::Buffer::new().format(number).len()
}

/// Appends a decimal number.
#[inline]
pub(crate) fn push_integer(number: i64, out: &mut Vec<u8>) {
    out.extend_from_slice(itoa::Buffer::new().format(number).as_bytes());
}

/// Appends a timestamp in milliseconds, or `none` if there is none.
pub(crate) fn push_timestamp(timestamp: Timestamp, none: &[u8], out: &mut Vec<u8>) {
    if timestamp.is_none() {
        out.extend_from_slice(none);
    } else {
        push_integer(timestamp.0, out);
    }
}

pub(super) fn optional_len(bytes: Option<&[u8]>) -> usize {
    bytes.map_or(4, bytes_len)
}

/// Appends a string, a base64 object, or null.
pub(crate) fn push_optional(bytes: Option<&[u8]>, out: &mut Vec<u8>) {
    match bytes {
        Some(bytes) => push_bytes(bytes, out),
        None => out.extend_from_slice(b"null"),
    }
}

pub(super) fn bytes_len(bytes: &[u8]) -> usize {
    if std::str::from_utf8(bytes).is_err() {
        return bytes.len().div_ceil(3) * 4 + r#"{"base64":""}"#.len();
    }
    bytes.len() + 2 + json_string::extra_len(bytes)
}

/// Appends a string, or a base64 object if `bytes` are not UTF-8.
pub(crate) fn push_bytes(bytes: &[u8], out: &mut Vec<u8>) {
    let Ok(text) = std::str::from_utf8(bytes) else {
        push_object(Encoding::Base64, bytes, out);
        return;
    };
    out.push(b'"');
    json_string::push_escaped(text, out);
    out.push(b'"');
}

/// Appends an object with the encoded bytes. Its only member has the name of the encoding.
pub(super) fn push_object(encoding: Encoding, bytes: &[u8], out: &mut Vec<u8>) {
    out.extend_from_slice(b"{\"");
    out.extend_from_slice(encoding.name().as_bytes());
    out.extend_from_slice(b"\":\"");
    encoding.push(bytes, out);
    out.extend_from_slice(b"\"}");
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
