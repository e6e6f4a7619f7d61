//! Reads lines of `append.tsv`. They have the same form as in `.tsv`: the text format of PostgreSQL's COPY.
//!
//! | columns | meaning |
//! |---|---|
//! | two | key, value |
//! | four | offset (a number or `\N`, which is ignored), timestamp (in milliseconds; `\N` and -1 mean the time of appending), key, value |
//!
//! | escape | meaning |
//! |---|---|
//! | `\N` as a whole column | null |
//! | `\t` `\n` `\r` `\b` `\f` `\v` | tab, newline, carriage return, backspace, form feed, vertical tab |
//! | `\\` | backslash |
//! | `\x` and two hexadecimal digits | the byte with this number |
//! | `\0`, or `\000` to `\377`, unless another digit follows | the byte with this octal number |
//!
//! Any other backslash makes the line invalid. COPY drops it instead, or reads a shorter number. But no program writes
//! such escapes: they show that the text wasn't escaped at all, like `C:\Users` from a spreadsheet. A carriage return at
//! the end of a line is removed, see [`super::saved_text`].

use std::borrow::Cow;

use crate::decode::Provenance;
use crate::input::error::{Column, LineError, quote};
use crate::input::record::{LineRecord, Parsed};
use crate::units::Timestamp;

/// A column with this text is null.
const NULL: &[u8] = b"\\N";

#[inline]
pub(super) fn parse_row(line: &[u8]) -> Result<Parsed<'_>, LineError> {
    let mut fields = Fields { rest: Some(line) };
    // Read one field more than the largest possible number, to notice if there are too many.
    let found: [Option<Field<'_>>; 5] = std::array::from_fn(|_| fields.next());
    match found {
        [Some(key), Some(value), None, ..] => {
            let column = |count, name| Column { count, of: 2, name };
            let record = LineRecord {
                key: key.bytes(column(1, "key"))?,
                value: value.bytes(column(2, "value"))?,
                ..LineRecord::default()
            };
            Ok(Parsed::of_texts(record, Provenance::New))
        }
        [Some(offset), Some(timestamp), Some(key), Some(value), None] => {
            let column = |count, name| Column { count, of: 4, name };
            let offset = offset.number(column(1, "offset"))?;
            let timestamp = timestamp.number(column(2, "timestamp"))?.map(Timestamp);
            let record = LineRecord {
                timestamp: timestamp.or(offset.map(|_| Timestamp::NONE)),
                key: key.bytes(column(3, "key"))?,
                value: value.bytes(column(4, "value"))?,
                ..LineRecord::default()
            };
            Ok(Parsed::of_texts(record, if offset.is_some() { Provenance::Export } else { Provenance::New }))
        }
        _ => {
            let got = Fields { rest: Some(line) }.count();
            Err(LineError::ColumnCount { got, separator: if got == 1 { separator_of(line) } else { None } })
        }
    }
}

/// Guesses the character that separates the columns of a line without tabs.
fn separator_of(line: &[u8]) -> Option<char> {
    [';', ',', '|', ' '].into_iter().find(|separator| line.contains(&(*separator as u8)))
}

/// The text between two tabs.
#[derive(Clone, Copy)]
struct Field<'a> {
    text: &'a [u8],
    /// Whether the text has a backslash.
    has_escapes: bool,
}

/// The fields of a line, in order.
struct Fields<'a> {
    rest: Option<&'a [u8]>,
}

impl<'a> Iterator for Fields<'a> {
    type Item = Field<'a>;

    fn next(&mut self) -> Option<Field<'a>> {
        let text = self.rest.take()?;
        let mut has_escapes = false;
        for at in memchr::memchr2_iter(b'\t', b'\\', text) {
            if text.get(at) == Some(&b'\\') {
                has_escapes = true;
                continue;
            }
            let (text, after) = text.split_at(at);
            self.rest = after.get(1..);
            return Some(Field { text, has_escapes });
        }
        Some(Field { text, has_escapes })
    }
}

impl<'a> Field<'a> {
    fn bytes(self, column: Column) -> Result<Option<Cow<'a, [u8]>>, LineError> {
        if !self.has_escapes {
            return Ok(Some(Cow::Borrowed(self.text)));
        }
        if self.text == NULL {
            return Ok(None);
        }
        Ok(Some(Cow::Owned(unescape(self.text, column)?)))
    }

    fn number(self, column: Column) -> Result<Option<i64>, LineError> {
        if self.text == NULL {
            return Ok(None);
        }
        integer(self.text).map(Some).ok_or_else(|| LineError::Number { column, got: quote(self.text) })
    }
}

/// Parses a decimal number like `str::parse`, but without checking first that the text is UTF-8. That would
/// take longer than the parsing.
fn integer(text: &[u8]) -> Option<i64> {
    let (sign, digits) = match text {
        [b'-', digits @ ..] => (-1, digits),
        [b'+', digits @ ..] | digits => (1, digits),
    };
    let add = |number: i64, digit: &u8| {
        let digit = char::from(*digit).to_digit(10)?;
        number.checked_mul(10)?.checked_add(sign * i64::from(digit))
    };
    if digits.is_empty() { None } else { digits.iter().try_fold(0, add) }
}

/// Replaces the escapes in a field.
fn unescape(text: &[u8], column: Column) -> Result<Vec<u8>, LineError> {
    let mut out = Vec::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = memchr::memchr(b'\\', rest) {
        let (plain, escape) = rest.split_at(at);
        out.extend_from_slice(plain);
        let [_, first, after @ ..] = escape else { return Err(LineError::CutEscape { column }) };
        let unknown = || LineError::UnknownEscape { column, got: quote(escape) };
        let (byte, after) = escaped(*first, after).ok_or_else(unknown)?;
        out.push(byte);
        rest = after;
    }
    out.extend_from_slice(rest);
    Ok(out)
}

/// Returns the byte that an escape stands for, and the bytes after the escape. `first` is the byte after the
/// backslash. `None` if this is no escape.
fn escaped(first: u8, after: &[u8]) -> Option<(u8, &[u8])> {
    let ends_number = |rest: &[u8]| !rest.first().is_some_and(u8::is_ascii_digit);
    let byte = match (first, after) {
        (b'\\', _) => b'\\',
        (b'b', _) => 0x08,
        (b'f', _) => 0x0c,
        (b'n', _) => b'\n',
        (b'r', _) => b'\r',
        (b't', _) => b'\t',
        (b'v', _) => 0x0b,
        (b'x', [high, low, rest @ ..]) => return Some((byte_of(16, &[*high, *low])?, rest)),
        (b'0', rest) if ends_number(rest) => 0,
        (_, [second, third, rest @ ..]) if ends_number(rest) => {
            return Some((byte_of(8, &[first, *second, *third])?, rest));
        }
        _ => return None,
    };
    Some((byte, after))
}

/// Parses digits as one byte. `None` if one is no digit, or if the number is above 255.
fn byte_of(radix: u32, digits: &[u8]) -> Option<u8> {
    let add = |number: u32, digit: &u8| Some(number * radix + char::from(*digit).to_digit(radix)?);
    u8::try_from(digits.iter().try_fold(0, add)?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &[u8]) -> Result<LineRecord<'_>, LineError> {
        parse_row(line).map(Parsed::into_record)
    }
    use crate::units::Timestamp;

    type Pair = (Option<Vec<u8>>, Option<Vec<u8>>);

    fn pair(line: &[u8]) -> Result<Pair, LineError> {
        let LineRecord { timestamp, key, value, headers, .. } = parse(line)?;
        assert!(timestamp.is_none() && headers.is_empty());
        Ok((key.map(Cow::into_owned), value.map(Cow::into_owned)))
    }

    fn value(field: &[u8]) -> Option<Vec<u8>> {
        pair(&[b"\t", field].concat()).unwrap().1
    }

    fn message(line: &[u8]) -> String {
        parse(line).unwrap_err().to_string()
    }

    #[test]
    fn two_columns_are_key_and_value() {
        assert_eq!(pair(b"k\tv").unwrap(), (Some(b"k".to_vec()), Some(b"v".to_vec())));
        assert_eq!(pair(b"\t").unwrap(), (Some(Vec::new()), Some(Vec::new())));
        assert_eq!(pair(b"\\N\t\\N").unwrap(), (None, None));
        assert_eq!(pair(b"\xff\t a\r").unwrap(), (Some(b"\xff".to_vec()), Some(b" a\r".to_vec())));
    }

    #[test]
    fn four_columns_are_offset_timestamp_key_and_value() {
        let record = parse(b"7\t1700000000000\tk\t\\N").unwrap();
        assert_eq!(record.timestamp, Some(Timestamp(1_700_000_000_000)));
        assert_eq!((record.key.as_deref(), record.value), (Some(&b"k"[..]), None));
        for none in ["\\N", "-1"] {
            assert_eq!(parse(format!("\\N\t{none}\t\t").as_bytes()).unwrap().timestamp, None);
        }
        assert_eq!(parse(b"-1\t-2\t\t").unwrap().timestamp, Some(Timestamp(-2)));
    }

    #[test]
    fn escapes_mean_the_same_as_in_copy() {
        let cases: [(&[u8], &[u8]); 7] = [
            (b"\\t\\n\\r\\\\", b"\t\n\r\\"),
            (b"\\b\\f\\v", b"\x08\x0c\x0b"),
            (b"\\x41\\x4a\\xFf", b"AJ\xff"),
            (b"\\x414", b"A4"),
            (b"\\101\\060\\0\\377x", b"A0\0\xffx"),
            (b"\\\\N", b"\\N"),
            (b"C:\\\\Users\\\\", b"C:\\Users\\"),
        ];
        for (field, expected) in cases {
            assert_eq!(value(field).as_deref(), Some(expected), "{}", field.escape_ascii());
        }
        assert_eq!(pair(b"a\\\\\tb").unwrap(), (Some(b"a\\".to_vec()), Some(b"b".to_vec())));
    }

    #[test]
    fn a_backslash_that_begins_no_escape_is_refused() {
        let wrong = r#"\U \q \" \. \X41 \x \xg \x4 \xampp \1 \60 \18 \8 \400 \1018 \2024 \01 \NN a\N \é"#;
        for field in wrong.split(' ') {
            for line in [format!("k\t{field}"), format!("{field}\tv"), format!("1\t2\t{field}\tv")] {
                assert!(matches!(parse(line.as_bytes()), Err(LineError::UnknownEscape { .. })), "{line}");
            }
        }
        assert!(matches!(parse(b"C:\\\tv"), Err(LineError::CutEscape { .. })));
        assert!(matches!(parse(b"k\tC:\\\tv"), Err(LineError::ColumnCount { got: 3, .. })));
    }

    #[test]
    fn fields_without_escapes_are_borrowed() {
        let record = parse(b"1\t2\tkey\tvalue").unwrap();
        assert!(matches!((record.key, record.value), (Some(Cow::Borrowed(_)), Some(Cow::Borrowed(_)))));
    }

    #[test]
    fn errors_name_the_column() {
        let counts = "expected 2 columns (key, value) or 4 (offset, timestamp, key, value), found";
        assert_eq!(message(b"\\."), format!("{counts} 1"));
        assert_eq!(message(b"1\t2\t3"), format!("{counts} 3"));
        assert_eq!(message(b"1\t2\t3\t4\t5\t\t"), format!("{counts} 7"));
        assert_eq!(message(b"k;v, w"), format!("{counts} 1; tabs separate columns, and this line has `;`"));
        assert_eq!(message(b"a b\tc\td"), format!("{counts} 3"));
        let cut = "a backslash at its end is not a valid escape; write a backslash as `\\\\`";
        assert_eq!(message(b"k\tv\\"), format!("column 2 of 2 (value): {cut}"));
        assert_eq!(message(b"1\t2\tk\tv\\\\\\"), format!("column 4 of 4 (value): {cut}"));
        assert_eq!(message(b"k\tv\tx\ty"), "column 1 of 4 (offset): `k` is neither an integer nor `\\N`");
        for (wrong, shown) in [("", ""), ("1.5", "1.5"), ("9223372036854775808", "9223372036854775808")] {
            let line = format!("\\N\t{wrong}\tk\tv");
            let expected = format!("column 2 of 4 (timestamp): `{shown}` is neither an integer nor `\\N`");
            assert_eq!(message(line.as_bytes()), expected);
        }
    }
}
