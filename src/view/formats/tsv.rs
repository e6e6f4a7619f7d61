//! Renders `.tsv` files: each line has the offset, timestamp, key and value of a record.
//!
//! This is the text format of PostgreSQL's COPY. Tabs separate the columns, and null is `\N`. Tabs, newlines, carriage
//! returns and backslashes in keys and values are written as `\t`, `\n`, `\r` and `\\`.

use crate::format::record::Record;
use crate::view::formats::encoding::{Encoding, Encodings};
use crate::view::formats::json::{push_integer, push_timestamp};

/// A field that is null.
pub(in crate::view) const NULL: &[u8] = b"\\N";

/// Appends `record` to `out`.
pub fn render(encodings: Encodings, record: &Record<'_>, out: &mut Vec<u8>) {
    push_integer(record.offset.0, out);
    out.push(b'\t');
    push_timestamp(record.timestamp, NULL, out);
    out.push(b'\t');
    push_field(encodings.key, record.key, out);
    out.push(b'\t');
    push_field(encodings.value, record.value, out);
    out.push(b'\n');
}

const fn is_escaped(byte: u8) -> bool {
    (byte == b'\t') | (byte == b'\n') | (byte == b'\r') | (byte == b'\\')
}

/// Returns the index of the first byte that needs an escape.
fn find_escaped(bytes: &[u8]) -> Option<usize> {
    // A chunk is checked without a branch, so that the compiler can use vector instructions.
    let is_plain = |chunk: &&[u8; 16]| !chunk.iter().fold(false, |found, byte| found | is_escaped(*byte));
    let plain_len = 16 * bytes.as_chunks().0.iter().take_while(is_plain).count();
    Some(plain_len + bytes[plain_len..].iter().position(|byte| is_escaped(*byte))?)
}

/// Returns the number of bytes that [`push_field`] appends for a field that isn't null.
pub(super) fn field_len(encoding: Encoding, bytes: &[u8]) -> usize {
    let escapes =
        if encoding.is_plain() { 0 } else { bytes.iter().filter(|byte| is_escaped(**byte)).count() };
    encoding.len(bytes) + escapes
}

pub(in crate::view) fn push_field(encoding: Encoding, field: Option<&[u8]>, out: &mut Vec<u8>) {
    let Some(mut rest) = field else {
        out.extend_from_slice(NULL);
        return;
    };
    if encoding.is_plain() {
        encoding.push(rest, out);
        return;
    }
    while let Some(at) = find_escaped(rest) {
        let (plain, special) = rest.split_at(at);
        out.extend_from_slice(plain);
        let Some((byte, after)) = special.split_first() else { return };
        out.extend_from_slice(match byte {
            b'\t' => b"\\t",
            b'\n' => b"\\n",
            b'\r' => b"\\r",
            _ => b"\\\\",
        });
        rest = after;
    }
    out.extend_from_slice(rest);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::record::Headers;
    use crate::units::{Offset, Timestamp};

    fn rendered(timestamp: i64, key: Option<&[u8]>, value: Option<&[u8]>) -> String {
        let record = Record {
            offset: Offset(7),
            timestamp: Timestamp(timestamp),
            key,
            value,
            headers: Headers::default(),
        };
        let mut out = Vec::new();
        render(Encodings::default(), &record, &mut out);
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn null_differs_from_empty_and_escapes_are_copys() {
        assert_eq!(rendered(5, None, Some(b"")), "7\t5\t\\N\t\n");
        assert_eq!(rendered(-1, Some(b"a\tb"), Some(b"c\\\r\nd")), "7\t\\N\ta\\tb\tc\\\\\\r\\nd\n");
        assert_eq!(rendered(0, Some(b"\\N"), None), "7\t0\t\\\\N\t\\N\n");
    }
}
