//! `.csv`: RFC 4180 with a header line, for spreadsheets and databases.
//!
//! - Lines end with `\n`, not `\r\n`, as PostgreSQL, DuckDB and others write them.
//! - Null is an empty field. An empty key or value is `""`. Databases can tell them apart.
//! - Times are in the topic's timezone, in a form that spreadsheets recognise.
//! - Keys and values are written unchanged, or encoded as the topic's options say.

use crate::format::record::Record;
use crate::view::formats::encoding::Encoding;
use crate::view::formats::json::push_integer;
use crate::view::formats::renderer::Renderer;

/// Appends `record` to `out`.
pub fn render(renderer: &Renderer, record: &Record<'_>, out: &mut Vec<u8>) {
    push_integer(i64::from(renderer.name.partition), out);
    out.push(b',');
    push_integer(record.offset.0, out);
    out.push(b',');
    push_time(renderer, record.timestamp.0, out);
    for (encoding, field) in [(renderer.encodings.key, record.key), (renderer.encodings.value, record.value)]
    {
        out.push(b',');
        if let Some(bytes) = field {
            push_field(encoding, bytes, renderer.formulas_as_text, out);
        }
    }
    out.push(b'\n');
}

/// Appends a time like `2026-11-28 23:37:24.158`. Appends nothing if there is no timestamp, and the number of
/// milliseconds if the time is outside the range of the calendar.
fn push_time(renderer: &Renderer, ms: i64, out: &mut Vec<u8>) {
    /// The length of date and time with milliseconds. The offset from UTC, which follows, is left out.
    const LEN: usize = "2026-11-28T23:37:24.158".len();
    match renderer.iso(ms) {
        Some(iso) if iso.as_bytes().get(10) == Some(&b'T') => {
            out.extend(iso.bytes().take(LEN).map(|byte| if byte == b'T' { b' ' } else { byte }));
        }
        _ if ms == -1 => {}
        _ => push_integer(ms, out),
    }
}

fn push_field(encoding: Encoding, bytes: &[u8], formulas_as_text: bool, out: &mut Vec<u8>) {
    let (needs_quotes, apostrophe) = marks(encoding, bytes, formulas_as_text);
    if needs_quotes {
        out.push(b'"');
    }
    if apostrophe {
        out.push(b'\'');
    }
    if encoding.is_plain() && !bytes.is_empty() {
        return encoding.push(bytes, out);
    }
    for (index, part) in bytes.split(|byte| *byte == b'"').enumerate() {
        if index > 0 {
            out.extend_from_slice(b"\"\"");
        }
        out.extend_from_slice(part);
    }
    if needs_quotes {
        out.push(b'"');
    }
}

/// Returns the number of bytes that [`push_field`] appends.
pub(super) fn field_len(encoding: Encoding, bytes: &[u8], formulas_as_text: bool) -> usize {
    let (needs_quotes, apostrophe) = marks(encoding, bytes, formulas_as_text);
    let quotes = if needs_quotes { 2 + memchr::memchr_iter(b'"', bytes).count() } else { 0 };
    encoding.len(bytes) + quotes + usize::from(apostrophe)
}

/// Returns whether a field needs quotes around it, and an apostrophe before it.
fn marks(encoding: Encoding, bytes: &[u8], formulas_as_text: bool) -> (bool, bool) {
    match bytes.first() {
        None => (true, false),
        // The base64 of these bytes begins with a plus sign.
        Some(0xf8..=0xfb) if encoding == Encoding::Base64 => (false, formulas_as_text),
        Some(_) if encoding.is_plain() => (false, false),
        Some(_) => {
            let needs_quotes = bytes.iter().any(|byte| matches!(byte, b',' | b'"' | b'\n' | b'\r'));
            (needs_quotes, formulas_as_text && is_formula(bytes))
        }
    }
}

/// Whether a spreadsheet would evaluate a field as a formula. A number with a sign is no formula. Apostrophes before a formula don't
/// count, so a field that has some gets one more, and appending can always remove one.
pub(crate) fn is_formula(bytes: &[u8]) -> bool {
    let bytes = &bytes[bytes.iter().take_while(|byte| **byte == b'\'').count()..];
    let is_number = || std::str::from_utf8(bytes).is_ok_and(|text| text.parse::<f64>().is_ok());
    match bytes.first() {
        Some(b'=' | b'@' | b'\t' | b'\r') => true,
        Some(b'+' | b'-') => !is_number(),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use jiff::tz::TimeZone;

    use super::*;
    use crate::format::record::Headers;
    use crate::units::{Offset, Timestamp, TopicPartition};
    use crate::view::formats::encoding::Encodings;
    use crate::view::formats::renderer::Rendering;

    fn rendered(rendering: Rendering, time: i64, key: Option<&[u8]>, value: Option<&[u8]>) -> String {
        let name = TopicPartition { topic: "t".to_owned(), partition: 3 };
        let renderer = Renderer::new(&name, rendering);
        let headers = Headers::default();
        let record = Record { offset: Offset(7), timestamp: Timestamp(time), key, value, headers };
        let mut out = Vec::new();
        render(&renderer, &record, &mut out);
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn fields_are_quoted_by_rfc_4180_and_null_differs_from_empty() {
        for (key, value, expected) in [
            (None, Some(&b""[..]), "3,7,,,\"\"\n"),
            (Some(&b"a,b"[..]), Some(b"say \"hi\"\nthere"), "3,7,,\"a,b\",\"say \"\"hi\"\"\nthere\"\n"),
            (Some(b"plain text"), None, "3,7,,plain text,\n"),
            (Some(b"\""), Some(b"cr\r"), "3,7,,\"\"\"\",\"cr\r\"\n"),
        ] {
            assert_eq!(rendered(Rendering::default(), -1, key, value), expected);
        }
    }

    #[test]
    fn times_are_in_the_timezone() {
        let time = |zone: &str, ms| {
            let timezone = TimeZone::get(zone).unwrap();
            rendered(Rendering { timezone, ..Rendering::default() }, ms, None, None)
        };
        assert_eq!(time("UTC", 1_700_000_000_123), "3,7,2023-11-14 22:13:20.123,,\n");
        assert_eq!(time("Europe/Berlin", 1_700_000_000_000), "3,7,2023-11-14 23:13:20.000,,\n");
        assert_eq!(time("UTC", i64::MAX), format!("3,7,{},,\n", i64::MAX));
    }

    #[test]
    fn formulas_become_text_if_the_option_is_set() {
        let value = |formulas_as_text, value: &str| {
            let rendering = Rendering { formulas_as_text, ..Rendering::default() };
            let line = rendered(rendering, -1, None, Some(value.as_bytes()));
            line.strip_prefix("3,7,,,").unwrap().trim_end().to_owned()
        };
        for (text, safe) in [
            ("=1+1", "'=1+1"),
            ("=A(\"x\")", "\"'=A(\"\"x\"\")\""),
            ("@SUM(A1)", "'@SUM(A1)"),
            ("-cmd", "'-cmd"),
            ("-12.5", "-12.5"),
            ("+49", "+49"),
            ("a=b", "a=b"),
        ] {
            assert_eq!(value(true, text), safe);
            assert!(!value(false, text).contains('\''));
        }
        let encodings = Encodings { value: Encoding::Base64, ..Encodings::default() };
        let rendering = Rendering { formulas_as_text: true, encodings, ..Rendering::default() };
        assert_eq!(rendered(rendering, -1, None, Some(&[0xfb, 0xe0])), "3,7,,,'++A=\n");
    }
}
