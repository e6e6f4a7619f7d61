//! Handles text as editors and spreadsheets save it: with a byte-order mark, CRLF, blank lines, or in another
//! encoding.
//!
//! In `.tsv`, `.csv` and `.jsonl`, a byte-order mark at the start of a line, a carriage return at its end, and blank
//! lines are ignored. If a key in `.tsv` really begins with a byte-order mark, or a value ends with a
//! carriage return, they have to be written as `\xef\xbb\xbf` and `\r`. (`.tsv` files show a carriage return
//! like this.) Other formats keep all bytes.
//!
//! The encoding is checked in the first line, before anything is appended.

use std::fmt;

use crate::format::unicode::{UTF_8_MARK, has_utf16_mark};
use crate::input::LineFormat;
use crate::input::error::LineError;
use crate::units::Timestamp;

/// Removes a byte-order mark and a carriage return from a line.
pub(super) fn bare(line: &[u8]) -> &[u8] {
    let line = line.strip_prefix(UTF_8_MARK.as_bytes()).unwrap_or(line);
    line.strip_suffix(b"\r").unwrap_or(line)
}

/// Whether a line is blank, so that it is no record. In plain text, an empty line is a record with an empty
/// value.
pub(super) fn is_blank(format: LineFormat, line: &[u8]) -> bool {
    match format {
        // A record with an empty key and an empty value still has a tab.
        LineFormat::Tsv | LineFormat::Keyed => bare(line).iter().all(|byte| *byte == b' '),
        LineFormat::Jsonl | LineFormat::Csv | LineFormat::Json => bare(line).trim_ascii().is_empty(),
        LineFormat::Text | LineFormat::Nul | LineFormat::Blob => false,
    }
}

/// Checks the encoding of the first line of a file.
///
/// # Errors
/// [`LineError::Utf16`] if the line is UTF-16 and should have more than a value.
pub(super) fn check_first(format: LineFormat, line: &[u8]) -> Result<(), LineError> {
    if (format.has_keys() || format == LineFormat::Json) && is_utf16(line) {
        Err(LineError::Utf16)
    } else {
        Ok(())
    }
}

/// Whether a line is UTF-16. Either it has the byte-order mark of UTF-16 and a NUL (tabs, braces and newlines
/// have one), or each pair of bytes has exactly one NUL, always in the same place. The last pair may be
/// incomplete, because lines are split in the middle of the newline's pair.
///
/// The answer only refuses input, and never chooses an encoding. Otherwise a table without a mark would be stored with its NULs.
fn is_utf16(line: &[u8]) -> bool {
    let pairs = || line.as_chunks::<2>().0.iter();
    let all_ascii = |nul: usize, other: usize| {
        pairs().len() > 0 && pairs().all(|pair| pair.get(nul) == Some(&0) && pair.get(other) != Some(&0))
    };
    has_utf16_mark(line) && line.contains(&0) || all_ascii(0, 1) || all_ascii(1, 0)
}

/// A probable mistake in lines that are still appended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LineWarning {
    /// Lines of plain text end with a carriage return, which becomes part of the values.
    CarriageReturns,
    /// A timestamp has ten digits, so it is probably in seconds.
    Seconds(Timestamp),
    /// A line has bytes and their JSON, but the bytes can't be decoded here. So an edit of the JSON would go unnoticed.
    Unchecked,
    /// The first line of plain text is a record as `.jsonl` shows it.
    LooksLikeJsonl,
    /// A line of plain text is only the beginning of a JSON document.
    PartOfJson,
    /// The first line of plain text is a word, this separator, and a JSON object.
    LooksKeyed(char),
    /// A line has no separator, although it should begin with a key.
    NoSeparator,
    /// The lines of `-K` seem to end with a carriage return alone.
    LoneCarriageReturn,
    /// A value in `.tsv` is JSON with backslashes, which were taken as escapes.
    EscapesInJson,
    /// Lines of several partitions go into one.
    SeveralPartitions,
    /// A timestamp is older than the topic keeps records.
    Expired {
        /// The topic's `retention.ms`.
        retention_ms: u64,
    },
}

impl fmt::Display for LineWarning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::CarriageReturns => f.write_str(
                "lines end with a carriage return (\\r), which becomes part of the values; `tr -d '\\r'` removes it",
            ),
            Self::Unchecked => f.write_str(
                "`key` and `value` are appended as they are. Their schema is unknown here or doesn't fit, so an edit of `key_json` or \
                 `value_json` has no effect",
            ),
            Self::LooksLikeJsonl => f.write_str(
                "the lines look like .jsonl, but each whole line becomes a value; to get their keys and headers, use --input jsonl or append.jsonl",
            ),
            Self::PartOfJson => f.write_str(
                "a JSON document seems to have several lines, but each line becomes a record; `topicfs append --input json` stores \
                 each document as one value, and append.jsonl reads exported records",
            ),
            Self::LooksKeyed(separator) => write!(
                f,
                "the lines seem to begin with keys, but each whole line becomes a value; `topicfs append -K {separator:?}` splits the keys off"
            ),
            Self::LoneCarriageReturn => f.write_str(
                r"a carriage return alone doesn't end a line, so it becomes part of the value; convert the input with `tr '\r' '\n'`",
            ),
            Self::NoSeparator => f.write_str("a line lacks the separator of -K, so its record has no key"),
            Self::EscapesInJson => f.write_str(
                r"a value is JSON with backslashes, which .tsv reads as its own escapes; `topicfs append -K '\t' SOURCE TOPIC` keeps each byte",
            ),
            Self::SeveralPartitions => f.write_str(
                "lines of several partitions go into this one; TOPIC/append.jsonl puts each key into its own partition",
            ),
            Self::Expired { retention_ms } => write!(
                f,
                "records are older than retention.ms={retention_ms}, so retention may delete them at once; raise it, or give them \
                 new times (topicfs append --timestamp now)"
            ),
            Self::Seconds(Timestamp(time)) => {
                write!(f, "the timestamp {time} looks like seconds; it is stored as milliseconds, which is a date in 1970. Multiply it by 1000")
            }
        }
    }
}

/// Whether a timestamp has ten digits, like times in seconds from 2001 to 2286.
pub(super) fn looks_like_seconds(time: Timestamp) -> bool {
    (1_000_000_000..10_000_000_000).contains(&time.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn utf_16_is_recognised_in_the_first_line() {
        for text in [
            "k\tv",
            "\u{feff}k\tv",
            "\u{feff}schlüssel\tüber",
            "\u{feff}{\"value\":\"日本\"}",
            "{\"value\":1}",
        ] {
            let little = utf16(&format!("{text}\n"), u16::to_le_bytes);
            let big = utf16(&format!("{text}\n"), u16::to_be_bytes);
            for bytes in [little, big] {
                let line = bytes.split(|byte| *byte == b'\n').next().unwrap();
                assert_eq!(check_first(LineFormat::Tsv, line), Err(LineError::Utf16), "{text}");
                assert_eq!(check_first(LineFormat::Text, line), Ok(()), "plain lines keep each byte");
            }
        }
        let others: [&[u8]; 6] = [
            b"",
            b"k\tv",
            "schl\u{fc}ssel\t日本".as_bytes(),
            b"\0\0\0\x01\tv",
            b"\xff\xfe\tv",
            b"\0\0\t\0\0",
        ];
        for line in others {
            assert_eq!(check_first(LineFormat::Tsv, line), Ok(()), "{}", line.escape_ascii());
        }
    }
}
