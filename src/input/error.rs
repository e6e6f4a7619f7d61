//! Errors in lines that are written to append files.
//!
//! Messages say what is wrong and where. They quote only a short part of the line, and escape control
//! characters, because they are shown in terminals. A log gets no quotes, since others may read it.

use std::fmt::{self, Write as _};

use crate::units::printable::Printable;

/// The reason why a line can't be read as a record.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LineError {
    /// The line is longer than a record may be.
    #[error("record too large: max.message.bytes is {most}, and the input alone has at least {len} bytes")]
    TooLong {
        /// The number of bytes written so far.
        len: usize,
        /// The limit in bytes.
        most: usize,
    },
    /// A line of `.tsv` has a wrong number of columns.
    #[error(
        "expected 2 columns (key, value) or 4 (offset, timestamp, key, value), found {got}{}",
        separator.map_or(String::new(), |separator| format!("; tabs separate columns, and this line has `{separator}`"))
    )]
    ColumnCount {
        /// The number of columns in the line.
        got: usize,
        /// The character that seems to separate the columns instead of tabs.
        separator: Option<char>,
    },
    /// The first line is UTF-16. Some programs save "Unicode" text like this.
    #[error("the input is UTF-16; convert it with `iconv -f UTF-16 -t UTF-8`")]
    Utf16,
    /// A column of `.tsv` ends with a single backslash.
    #[error("{column}: a backslash at its end is not a valid escape; write a backslash as `\\\\`")]
    CutEscape {
        /// The column.
        column: Column,
    },
    /// A column of `.tsv` has a backslash that begins no escape.
    #[error(
        "{column}: `{got}` begins with an unknown escape; write a backslash as `\\\\`, or double them all with `sed 's/\\\\/&&/g'`"
    )]
    UnknownEscape {
        /// The column.
        column: Column,
        /// The text from the backslash on.
        got: String,
    },
    /// The offset or the timestamp in `.tsv` is not a number.
    #[error("{column}: `{got}` is neither an integer nor `\\N`")]
    Number {
        /// The column.
        column: Column,
        /// The beginning of the column.
        got: String,
    },
    /// A line of `.jsonl` is not UTF-8.
    #[error("byte {at} is not UTF-8; write binary data as {{\"base64\":\"..\"}}")]
    NotUtf8 {
        /// The index of the first invalid byte, from 1.
        at: usize,
    },
    /// A line of `.jsonl` doesn't begin like a JSON object.
    #[error("expected a JSON object, found `{got}`{}", if got.starts_with('[') { "; `jq -c '.[]'` converts an array to lines" } else { "" })]
    NotAnObject {
        /// The beginning of the line.
        got: String,
    },
    /// A line of `.jsonl` begins like a JSON object but has a syntax error.
    #[error("byte {at}: {cause}")]
    Syntax {
        /// The index of the byte with the error, from 1.
        at: usize,
        /// The message of the JSON parser.
        cause: String,
    },
    /// The JSON object has a member that records don't have.
    #[error("unknown field `{name}`; expected {}", NAMES.join(", "))]
    UnknownMember {
        /// The name of the member.
        name: String,
    },
    /// The JSON object has a member twice.
    #[error("the field `{name}` occurs twice")]
    RepeatedMember {
        /// The name of the member.
        name: &'static str,
    },
    /// The JSON object has the key or the value both as text and as JSON.
    #[error("the line has both `{name}` and `{name}_json`; remove one of them")]
    BothForms {
        /// `key` or `value`.
        name: &'static str,
    },
    /// The JSON of a key or value can't be encoded with its schema, or contradicts its bytes.
    #[error("{}", Printable(cause))]
    Schema {
        /// Names the member, and the place in it.
        cause: String,
    },
    /// A key or value in text or a table can't be encoded with the schema of its option.
    #[error("{}", Printable(cause))]
    Type {
        /// Names the option, and the place in the JSON.
        cause: String,
    },
    /// A row of `.csv` is invalid or ambiguous.
    #[error("{cause}")]
    Table {
        /// Says what is wrong, and what would settle it.
        cause: String,
    },
    /// A record that a tool has exported is invalid or ambiguous.
    #[error("a record exported by {tool}: {}", Printable(cause))]
    Export {
        /// The tool whose members the record has.
        tool: &'static str,
        /// Names the member, and what would settle it.
        cause: String,
    },
    /// The line would get a warning, and the user wants none.
    #[error("strict mode refuses input that causes a warning: {}", Printable(warning))]
    Strict {
        /// The text of the warning.
        warning: String,
    },
    /// The user has given a key for all lines, and this line has another.
    #[error("the line has a key of its own, which differs from --key")]
    OtherKey,
    /// The timestamp in `.jsonl` is not a time with one meaning.
    #[error(
        "timestamp: `{got}` is neither milliseconds since 1970 nor a time with a UTC offset, such as \"2026-11-28T10:05:07Z\""
    )]
    Timestamp {
        /// The beginning of the value.
        got: String,
    },
    /// A key, a value, or the name or value of a header has a wrong JSON type.
    #[error("{part}: `{got}` is not a string, null, {{\"base64\":\"..\"}} or {{\"hex\":\"..\"}}{}", part.hint())]
    Payload {
        /// The part of the record with the error.
        part: RecordPart,
        /// The beginning of the wrong JSON.
        got: String,
    },
    /// A string has invalid escapes.
    #[error("{part}: {cause}")]
    Text {
        /// The part of the record with the error.
        part: RecordPart,
        /// The message of the JSON parser.
        cause: String,
    },
    /// A string is not valid Base64 or hexadecimal.
    #[error("{part}: `{got}` is not {encoding}")]
    Encoded {
        /// The part of the record with the error.
        part: RecordPart,
        /// The name of the expected encoding.
        encoding: &'static str,
        /// The beginning of the string.
        got: String,
    },
    /// The headers have none of the accepted forms.
    #[error("headers: `{got}` is ambiguous or not a list; write [[name, value], ..]")]
    Headers {
        /// The beginning of the wrong JSON.
        got: String,
    },
    /// A header is not a pair of name and value.
    #[error("header {count}: `{got}` is neither [name, value] nor {{\"key\":name,\"value\":value}}")]
    Header {
        /// The number of the header, from 1.
        count: usize,
        /// The beginning of the wrong JSON.
        got: String,
    },
    /// The name of a header is null.
    #[error("header {count}: the name is null; only a header's value may be null")]
    HeaderName {
        /// The number of the header, from 1.
        count: usize,
    },
}

impl LineError {
    /// Returns the cause without any part of the line.
    pub(super) fn without_quotes(&self) -> String {
        match self {
            Self::TooLong { .. }
            | Self::ColumnCount { .. }
            | Self::Utf16
            | Self::CutEscape { .. }
            | Self::NotUtf8 { .. }
            | Self::RepeatedMember { .. }
            | Self::BothForms { .. }
            | Self::OtherKey
            | Self::HeaderName { .. } => self.to_string(),
            Self::UnknownEscape { column, .. } => format!("{column}: unknown escape"),
            Self::Number { column, .. } => format!("{column}: neither an integer nor `\\N`"),
            Self::NotAnObject { .. } => "expected a JSON object".to_owned(),
            Self::Syntax { at, .. } => format!("byte {at}: invalid JSON"),
            Self::UnknownMember { .. } => format!("unknown field; expected {}", NAMES.join(", ")),
            Self::Schema { .. } | Self::Type { .. } => {
                "a key or value can't be encoded with its schema".to_owned()
            }
            Self::Table { .. } => "a row of the table is invalid or ambiguous".to_owned(),
            Self::Export { tool, .. } => format!("a record exported by {tool} is invalid or ambiguous"),
            Self::Strict { .. } => "strict mode refuses input that causes a warning".to_owned(),
            Self::Timestamp { .. } => {
                "timestamp: neither milliseconds nor a time with a UTC offset".to_owned()
            }
            Self::Payload { part, .. } => format!("{part}: wrong JSON type"),
            Self::Text { part, .. } => format!("{part}: invalid string"),
            Self::Encoded { part, encoding, .. } => format!("{part}: not {encoding}"),
            Self::Headers { .. } => "headers: ambiguous or not a list".to_owned(),
            Self::Header { count, .. } => format!("header {count}: not a pair of name and value"),
        }
    }
}

/// A column of a line of `.tsv`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Column {
    /// The number of the column, from 1.
    pub count: usize,
    /// The number of columns in the line.
    pub of: usize,
    /// The meaning of the column, such as `key`.
    pub name: &'static str,
}

impl fmt::Display for Column {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { count, of, name } = self;
        write!(f, "column {count} of {of} ({name})")
    }
}

/// A part of a record in a line of `.jsonl`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RecordPart {
    /// The key.
    Key,
    /// The value.
    Value,
    /// The name of the header with this number, from 1.
    HeaderName(usize),
    /// The value of the header with this number, from 1.
    HeaderValue(usize),
}

impl RecordPart {
    /// Says how to write other JSON.
    const fn hint(self) -> &'static str {
        match self {
            Self::Key => "; to store it as JSON, use `key_json`",
            Self::Value => "; to store it as JSON, use `value_json`",
            Self::HeaderName(_) => "",
            Self::HeaderValue(_) => r#"; write a number as text ("3") or as bytes ({"int":3})"#,
        }
    }
}

impl fmt::Display for RecordPart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Key => f.write_str("key"),
            Self::Value => f.write_str("value"),
            Self::HeaderName(count) => write!(f, "header {count}, name"),
            Self::HeaderValue(count) => write!(f, "header {count}, value"),
        }
    }
}

/// Returns the beginning of `data` for a message. It is printable, and has at most [`MOST_QUOTED`] characters
/// and an ellipsis.
pub(super) fn quote(data: &[u8]) -> String {
    // A character has at most four bytes. So a character that is cut here is never part of the result.
    let data = data.get(..4 * (MOST_QUOTED + 1)).unwrap_or(data);
    let (mut quoted, mut count, mut piece) = (String::new(), 0, String::new());
    let characters = data
        .utf8_chunks()
        .flat_map(|chunk| chunk.valid().chars().map(Ok).chain(chunk.invalid().iter().map(|byte| Err(*byte))));
    for character in characters {
        piece.clear();
        match character {
            Ok(plain @ ('"' | '\'' | '\\')) => piece.push(plain),
            Ok(other) => piece.extend(other.escape_debug()),
            Err(byte) => write!(piece, "\\x{byte:02x}").unwrap_or_default(),
        }
        count += piece.chars().count();
        if count > MOST_QUOTED {
            quoted.push('…');
            break;
        }
        quoted.push_str(&piece);
    }
    quoted
}

/// The largest number of characters that a message quotes.
const MOST_QUOTED: usize = 60;

/// The members, in the order of [`Members::values`].
pub(super) const NAMES: [&str; 13] = [
    "topic",
    "partition",
    "offset",
    "timestamp",
    "key",
    "key_json",
    "value",
    "value_json",
    "headers",
    "key_schema",
    "key_message",
    "value_schema",
    "value_message",
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_are_short_and_printable() {
        assert_eq!(quote(b"a \"b\" \\N"), "a \"b\" \\N");
        assert_eq!(quote("é\t\x1b[2J\u{9b}\u{202e}".as_bytes()), "é\\t\\u{1b}[2J\\u{9b}\\u{202e}");
        assert_eq!(quote(b"\xc3\xff-"), "\\xc3\\xff-");
        assert_eq!(quote(&[b'a'; 60]), "a".repeat(60));
        assert_eq!(quote(&[b'a'; 61]), "a".repeat(60) + "…");
        for long in [vec![0xff; 1000], "😀".repeat(500).into_bytes(), vec![0x1b; 500]] {
            let quoted = quote(&long);
            assert!(quoted.ends_with('…') && quoted.chars().count() <= 61 && quoted.chars().count() > 50);
            assert!(!quoted.chars().any(char::is_control));
        }
    }
}
