//! Finds bytes in a part of a `.csv` or `.tsv` file that are no text, and the record that they belong to.

use std::fmt;

use crate::units::Offset;
use crate::view::formats::format::Format;

/// The key or the value of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Field {
    /// `key` or `value`.
    pub(crate) column: &'static str,
    pub(crate) offset: Offset,
    /// `.tsv` has no column for it.
    partition: Option<i64>,
}

impl fmt::Display for Field {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the {} at offset {}", self.column, self.offset)?;
        self.partition.map_or(Ok(()), |partition| write!(f, " of partition {partition}"))
    }
}

/// Returns the index of the first zero byte or byte that is not UTF-8. A character that the edges of `piece` may have
/// cut is not judged, unless the piece `begins_file`.
pub(crate) fn first_bad_byte(piece: &[u8], begins_file: bool) -> Option<usize> {
    let is_continuation = |byte: &&u8| **byte & 0xc0 == 0x80;
    let cut = if begins_file { 0 } else { piece.iter().take(3).take_while(is_continuation).count() };
    let invalid = std::str::from_utf8(&piece[cut..]).err().filter(|error| error.error_len().is_some());
    invalid.map(|error| cut + error.valid_up_to()).into_iter().chain(memchr::memchr(0, piece)).min()
}

/// Returns the field in which `bytes` end; `None` if its line begins before them.
pub(crate) fn last_field(format: Format, bytes: &[u8], begins_line: bool) -> Option<Field> {
    let starts = memchr::memrchr_iter(b'\n', bytes).map(|at| at + 1).chain(begins_line.then_some(0));
    starts.map(|start| &bytes[start..]).find_map(if format == Format::Tsv {
        in_tsv_line
    } else {
        in_csv_line
    })
}

fn in_tsv_line(line: &[u8]) -> Option<Field> {
    let mut fields = line.split(|byte| *byte == b'\t');
    let offset = Offset(number(fields.next()?)?);
    Some(Field { column: if fields.count() > 2 { "value" } else { "key" }, offset, partition: None })
}

/// Returns `None` if `line` doesn't begin like a record. Then it is a further line of a quoted field.
fn in_csv_line(line: &[u8]) -> Option<Field> {
    let mut fields = line.splitn(4, |byte| *byte == b',');
    let (partition, offset) = (number(fields.next()?)?, Offset(number(fields.next()?)?));
    let time = fields.next()?;
    if !(time.is_empty() || time.len() >= 13 && time.iter().all(|byte| b"0123456789-:. ".contains(byte))) {
        return None;
    }
    let mut is_quoted = false;
    let is_value = fields.next()?.iter().any(|byte| {
        is_quoted ^= *byte == b'"';
        *byte == b',' && !is_quoted
    });
    Some(Field { column: if is_value { "value" } else { "key" }, offset, partition: Some(partition) })
}

fn number(digits: &[u8]) -> Option<i64> {
    std::str::from_utf8(digits).ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn characters_that_a_read_has_cut_are_not_blamed() {
        let text = "1\t2\tcafé\t日本語😀\n".as_bytes();
        for cut in 0..text.len() {
            assert_eq!(
                (first_bad_byte(&text[..cut], true), first_bad_byte(&text[cut..], false)),
                (None, None)
            );
        }
        assert_eq!(first_bad_byte(b"caf\xe9\n\0", false), Some(3));
        assert_eq!(first_bad_byte(b"a\0\xff", false), Some(1));
    }

    #[test]
    fn lines_inside_a_quoted_field_are_not_records() {
        let field = |bytes: &[u8]| last_field(Format::Csv, bytes, false).map(|field| field.to_string());
        let in_value = field(b"x\n3,7,,\"k,\"\"\",\"a\n1,2,3,4\n\xff").unwrap();
        assert_eq!(in_value, "the value at offset 7 of partition 3");
        assert_eq!(
            field(b"\n0,9,2023-11-14 22:13:20.123,\"a,\xff").unwrap(),
            "the key at offset 9 of partition 0"
        );
        assert_eq!(field(b"7,,,a\nb\xff"), None);
    }
}
