//! Reads the lines that are written to append files as records.
//!
//! | file | ends a record | a record is |
//! |---|---|---|
//! | `append` | newline | its value: the bytes as they are |
//! | `append.nul` | NUL | its value: the bytes as they are |
//! | `append.blob` | closing the file, or fsync | its value: the bytes as they are |
//! | `append.tsv` | newline | a line of `.tsv`: key and value, or all four columns (see [`tsv`]) |
//! | `append.jsonl` | newline | a line of `.jsonl` (see [`jsonl`]), or the export of another tool (see `exports`) |
//! | `append.csv` | newline outside quotes | a row of a table with the columns `key` and `value` |
//!
//! A line that [`crate::view::formats::tsv`] or [`crate::view::formats::jsonl`] has rendered is read as the same record, if the
//! writer has the same options. `types` applies them, and warns where a form has lost something.
//!
//! [`saved_text`] handles files that a text editor or a spreadsheet has saved. A record borrows from its line.
//! Bytes are only copied if they contain an escape or are encoded. This module uses no clock, and reads files only for schemas.

#![cfg_attr(not(test), deny(clippy::indexing_slicing))]

pub mod assembler;
pub(crate) mod csv;
mod dead_letters;
mod ends;
pub(crate) mod error;
mod exports;
pub(crate) mod jsonl;
mod lookalikes;
pub(crate) mod reader;
mod record;
mod refusal;
pub(crate) mod saved_text;
pub(crate) mod tsv;
mod types;
mod values;
pub mod writer;

pub(crate) use record::LineRecord;

use std::borrow::Cow;
use std::ops::Deref;

use crate::decode::{Encoder, Notation, Provenance};
use crate::input::error::LineError;
use crate::input::record::Parsed;

/// The format of an append file: how its bytes are split into records, and how each record is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum LineFormat {
    /// `append`: each line is a value.
    Text,
    /// `append.tsv`: each line has a key and a value, or the four columns of `.tsv`.
    Tsv,
    /// `append.jsonl`: each line is a JSON object like in `.jsonl`.
    Jsonl,
    /// `append.nul`: each value ends with a NUL byte.
    Nul,
    /// `append.blob`: all bytes that are written through one file handle are one value, unless an fsync ends
    /// it earlier.
    Blob,
    /// `append.csv`: each row below a header is a record.
    Csv,
    /// `topicfs append --input json`: each JSON document is a value.
    Json,
    /// `topicfs append -K`: each line has a key, a separator and a value, without escapes.
    Keyed,
}

impl LineFormat {
    /// The formats that have append files.
    pub const ALL: [Self; 6] = [Self::Text, Self::Jsonl, Self::Tsv, Self::Nul, Self::Blob, Self::Csv];

    /// The extension of the append file, without a dot. `None` for `append`, and for the formats without a file.
    pub const fn extension(self) -> Option<&'static str> {
        match self {
            Self::Text | Self::Json | Self::Keyed => None,
            Self::Tsv => Some("tsv"),
            Self::Jsonl => Some("jsonl"),
            Self::Nul => Some("nul"),
            Self::Blob => Some("blob"),
            Self::Csv => Some("csv"),
        }
    }

    /// Returns the format for an extension without a dot.
    pub fn from_extension(extension: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|format| format.extension() == Some(extension))
    }

    /// Whether a line has more than a value.
    const fn has_keys(self) -> bool {
        matches!(self, Self::Tsv | Self::Jsonl | Self::Csv | Self::Keyed)
    }

    /// The byte that ends a record. `None` if only closing the file or an fsync does.
    pub const fn terminator(self) -> Option<u8> {
        match self {
            Self::Text | Self::Tsv | Self::Jsonl | Self::Csv | Self::Json | Self::Keyed => Some(b'\n'),
            Self::Nul => Some(0),
            Self::Blob => None,
        }
    }
}

/// Reads one line, which must not include its terminator. Formats in which a line is only a value need no
/// copy and no allocation. A row of `.csv` must have the columns that a mount writes.
///
/// # Errors
/// If the line isn't a valid record. Never fails for [`LineFormat::Text`], [`LineFormat::Nul`] and
/// [`LineFormat::Blob`].
#[cfg(feature = "internals")]
pub fn parse(format: LineFormat, line: &[u8]) -> Result<LineRecord<'_>, LineError> {
    // Only `.jsonl` needs an encoder, and making one would add a fifth to the time of a line of `.tsv`.
    parse_with(format, line, std::cell::LazyCell::new(Encoder::default)).map(Parsed::into_record)
}

/// Like [`parse`], with the schemas of a topic.
#[inline]
fn parse_with(
    format: LineFormat,
    line: &[u8],
    encoder: impl Deref<Target = Encoder>,
) -> Result<Parsed<'_>, LineError> {
    let value = || LineRecord { value: Some(Cow::Borrowed(line)), ..LineRecord::default() };
    match format {
        LineFormat::Text | LineFormat::Nul => Ok(Parsed::of_texts(value(), Provenance::New)),
        LineFormat::Blob => {
            Ok(Parsed { notations: [Some(Notation::Bytes); 2], ..Parsed::of_texts(value(), Provenance::New) })
        }
        LineFormat::Csv => Ok(Parsed::of_texts(csv::parse(line)?, Provenance::Export)),
        LineFormat::Json => values::of_document(line),
        LineFormat::Keyed => Ok(values::with_key(line, b"\t")),
        LineFormat::Tsv => tsv::parse_row(saved_text::bare(line)),
        LineFormat::Jsonl => jsonl::parse_with(saved_text::bare(line), &encoder),
    }
}

#[cfg(test)]
mod tests;
