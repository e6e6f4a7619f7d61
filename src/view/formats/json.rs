//! Appends numbers, strings and bytes as JSON. Other formats write their numbers in the same way.

pub(crate) use crate::decode::json::{as_json, push_minified};
use crate::decode::json_string;
use crate::units::Timestamp;
use crate::view::formats::encoding::Encoding;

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
