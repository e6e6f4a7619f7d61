//! `.csv`: RFC 4180 with a header line, for spreadsheets and databases.
//!
//! - Lines end with `\n`, not `\r\n`, as PostgreSQL, DuckDB and others write them.
//! - Null is an empty field. An empty key or value is `""`. Databases can tell them apart.
//! - Times are in the topic's timezone, in a form that spreadsheets recognise.
//! - Keys and values are written unchanged, or encoded as the topic's options say.
//! - A key or value that a spreadsheet would run gets an apostrophe in front. The partition of such a row is in quotes. Programs that
//!   read CSV ignore those, and they tell `append.csv` that the apostrophe is not the record's own.

use crate::format::record::Record;
use crate::view::formats::encoding::{Encoding, Encodings};
use crate::view::formats::json::push_integer;
use crate::view::formats::renderer::Renderer;

/// Says which keys and values get an apostrophe, so that a spreadsheet takes them for text.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Guard {
    /// Those that could call a function or a program. Phone numbers and user names stay as they are.
    #[default]
    Harmful,
    /// All that begin like a formula.
    All,
    /// No field gets one.
    Off,
}

/// Appends `record` to `out`.
pub fn render(renderer: &Renderer, record: &Record<'_>, out: &mut Vec<u8>) {
    let mark = row_mark(renderer, record);
    out.extend_from_slice(mark);
    push_integer(i64::from(renderer.name.partition), out);
    out.extend_from_slice(mark);
    out.push(b',');
    push_integer(record.offset.0, out);
    out.push(b',');
    push_time(renderer, record.timestamp.0, out);
    for (encoding, field) in [(renderer.encodings.key, record.key), (renderer.encodings.value, record.value)]
    {
        out.push(b',');
        if let Some(bytes) = field {
            push_field(encoding, bytes, renderer.csv_guard, out);
        }
    }
    out.push(b'\n');
}

/// Returns the bytes before and after the partition: a quote if the key or the value has got an apostrophe.
pub(super) fn row_mark(renderer: &Renderer, record: &Record<'_>) -> &'static [u8] {
    let is_guarded = |encoding, field: Option<&[u8]>| {
        field.is_some_and(|bytes| renderer.csv_guard.covers(encoding, bytes))
    };
    let Encodings { key, value } = renderer.encodings;
    if is_guarded(key, record.key) || is_guarded(value, record.value) { b"\"" } else { b"" }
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

fn push_field(encoding: Encoding, bytes: &[u8], guard: Guard, out: &mut Vec<u8>) {
    let (needs_quotes, apostrophe) = marks(encoding, bytes, guard);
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
pub(super) fn field_len(encoding: Encoding, bytes: &[u8], guard: Guard) -> usize {
    let (needs_quotes, apostrophe) = marks(encoding, bytes, guard);
    let quotes = if needs_quotes { 2 + memchr::memchr_iter(b'"', bytes).count() } else { 0 };
    encoding.len(bytes) + quotes + usize::from(apostrophe)
}

/// Returns whether a field needs quotes around it, and an apostrophe before it.
fn marks(encoding: Encoding, bytes: &[u8], guard: Guard) -> (bool, bool) {
    let is_special = |byte: &u8| matches!(byte, b',' | b'"' | b'\n' | b'\r');
    let needs_quotes = bytes.is_empty() || !encoding.is_plain() && bytes.iter().any(is_special);
    (needs_quotes, guard.covers(encoding, bytes))
}

impl Guard {
    fn covers(self, encoding: Encoding, bytes: &[u8]) -> bool {
        match self {
            Self::Off => false,
            // The base64 of these bytes begins with a plus sign.
            Self::All if encoding == Encoding::Base64 => matches!(bytes.first(), Some(0xf8..=0xfb)),
            _ if encoding.is_plain() => false,
            Self::All => is_formula(bytes),
            Self::Harmful => is_formula(bytes) && !is_harmless(bytes),
        }
    }
}

/// Whether a field that begins like a formula can name no function, program or link. One with an apostrophe in front never counts,
/// since an import would remove that.
fn is_harmless(bytes: &[u8]) -> bool {
    let is_in_name = |letter: char| letter.is_alphanumeric() || " _.-@".contains(letter);
    match bytes.trim_ascii_start() {
        [b'+' | b'-', rest @ ..] => {
            rest.iter().all(|byte| byte.is_ascii_digit() || b" .,-/()%".contains(byte))
        }
        [b'@', rest @ ..] => str::from_utf8(rest).is_ok_and(|rest| rest.chars().all(is_in_name)),
        [b'=' | b'\'', ..] => false,
        _ => true,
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
    fn formulas_become_text() {
        let row = |csv_guard, value: &str| {
            rendered(Rendering { csv_guard, ..Rendering::default() }, -1, None, Some(value.as_bytes()))
        };
        // Each text has its cell with a guard, and the narrowest guard that covers it.
        for (text, guarded, least) in [
            ("=1+1", "'=1+1", Some(Guard::Harmful)),
            ("=A(\"x\")", "\"'=A(\"\"x\"\")\"", Some(Guard::Harmful)),
            ("@SUM(A1)", "'@SUM(A1)", Some(Guard::Harmful)),
            ("-cmd", "'-cmd", Some(Guard::Harmful)),
            ("-2+3+cmd|' /C calc'!A0", "'-2+3+cmd|' /C calc'!A0", Some(Guard::Harmful)),
            ("\t=1+1", "'\t=1+1", Some(Guard::Harmful)),
            ("'@bob", "''@bob", Some(Guard::Harmful)),
            ("+49 (170) 123-45", "'+49 (170) 123-45", Some(Guard::All)),
            ("@jürgen_b", "'@jürgen_b", Some(Guard::All)),
            ("\tindented", "'\tindented", Some(Guard::All)),
            ("-12.5", "", None),
            ("-1e-7", "", None),
            ("+49", "", None),
            ("a=b", "", None),
        ] {
            let (unguarded, guarded) = (row(Guard::Off, text), format!("\"3\",7,,,{guarded}\n"));
            assert!(
                unguarded.starts_with("3,7,,,")
                    && unguarded.matches('\'').count() == text.matches('\'').count()
            );
            assert_eq!(
                &row(Guard::Harmful, text),
                if least == Some(Guard::Harmful) { &guarded } else { &unguarded }
            );
            assert_eq!(&row(Guard::All, text), if least.is_some() { &guarded } else { &unguarded });
        }
        let encodings = Encodings { value: Encoding::Base64, ..Encodings::default() };
        for (csv_guard, expected) in [(Guard::All, "\"3\",7,,,'++A=\n"), (Guard::Harmful, "3,7,,,++A=\n")] {
            let rendering = Rendering { csv_guard, encodings, ..Rendering::default() };
            assert_eq!(rendered(rendering, -1, None, Some(&[0xfb, 0xe0])), expected);
        }
    }
}
