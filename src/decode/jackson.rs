//! Renders decoded values of internal topics as JSON, in the same form as Jackson, the library that Kafka
//! uses.

use std::fmt::{Debug, LowerExp};

use base64::Engine;
use base64::prelude::BASE64_STANDARD;

use crate::decode::java::push_text;
use crate::format::schema::Value;

/// Appends a value as JSON. Bytes become Base64.
pub(crate) fn push_json(value: &Value<'_>, out: &mut Vec<u8>) {
    match value {
        Value::Null => out.extend_from_slice(b"null"),
        Value::Bool(true) => out.extend_from_slice(b"true"),
        Value::Bool(false) => out.extend_from_slice(b"false"),
        Value::Number(number) => out.extend_from_slice(itoa::Buffer::new().format(*number).as_bytes()),
        Value::Float(number) => out.extend_from_slice(java_float(*number).as_bytes()),
        Value::Text(text) => push_json_string(text, out),
        Value::Bytes(bytes) => {
            out.push(b'"');
            out.extend_from_slice(BASE64_STANDARD.encode(bytes).as_bytes());
            out.push(b'"');
        }
        Value::Uuid(id) => out.extend_from_slice(format!("\"{id}\"").as_bytes()),
        Value::List(elements) => {
            out.push(b'[');
            for (index, element) in elements.iter().enumerate() {
                if index > 0 {
                    out.push(b',');
                }
                push_json(element, out);
            }
            out.push(b']');
        }
        Value::Struct(fields) => {
            out.push(b'{');
            for (index, (name, value)) in fields.iter().enumerate() {
                if index > 0 {
                    out.push(b',');
                }
                out.push(b'"');
                out.extend_from_slice(name.as_bytes());
                out.extend_from_slice(b"\":");
                push_json(value, out);
            }
            out.push(b'}');
        }
    }
}

/// Formats a number like Java's `Double.toString` or `Float.toString`. NaN and infinity become strings, because JSON has no
/// numbers for them.
pub(super) fn java_float(number: impl Into<f64> + Copy + Debug + LowerExp) -> String {
    let wide: f64 = number.into();
    if wide.is_nan() {
        return "\"NaN\"".to_owned();
    }
    if wide.is_infinite() {
        return if wide > 0.0 { "\"Infinity\"" } else { "\"-Infinity\"" }.to_owned();
    }
    if wide == 0.0 || (1e-3..1e7).contains(&wide.abs()) {
        return format!("{number:?}");
    }
    let text = format!("{number:e}");
    let (digits, exponent) = text.split_once('e').unwrap_or((&text, "0"));
    let fraction = if digits.contains('.') { "" } else { ".0" };
    format!("{digits}{fraction}E{exponent}")
}

/// Appends a JSON string with the same escapes as Jackson.
pub(crate) fn push_json_string(bytes: &[u8], out: &mut Vec<u8>) {
    let mut text = Vec::new();
    push_text(bytes, &mut text);
    out.push(b'"');
    for byte in text {
        match byte {
            b'"' => out.extend_from_slice(b"\\\""),
            b'\\' => out.extend_from_slice(b"\\\\"),
            b'\n' => out.extend_from_slice(b"\\n"),
            b'\r' => out.extend_from_slice(b"\\r"),
            b'\t' => out.extend_from_slice(b"\\t"),
            0x08 => out.extend_from_slice(b"\\b"),
            0x0c => out.extend_from_slice(b"\\f"),
            0..=0x1f => out.extend_from_slice(format!("\\u{byte:04X}").as_bytes()),
            _ => out.push(byte),
        }
    }
    out.push(b'"');
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected texts are from Java 17.
    #[test]
    fn floats_have_the_same_form_as_in_java() {
        for (number, text) in [
            (0.0, "0.0"),
            (1000.0, "1000.0"),
            (0.5, "0.5"),
            (1e7, "1.0E7"),
            (1.25e9, "1.25E9"),
            (9_999_999.0, "9999999.0"),
            (1e-4, "1.0E-4"),
        ] {
            assert_eq!(java_float(number), text);
        }
    }
}
