//! Turns a text file into UTF-8. A byte-order mark names its encoding: UTF-8, or UTF-16 as Windows programs write it.
//!
//! Nothing is guessed from the content, and no malformed byte is replaced. Records and a broker's own files keep their
//! bytes, so they don't pass through here.

use std::borrow::Cow;

use encoding_rs::{Encoding, UTF_8};

/// For text that is no whole file, such as a line of input or the JSON in a record.
pub(crate) const UTF_8_MARK: &str = "\u{feff}";

/// The reason why a file is no text. It never quotes the file, which may hold a secret.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TextError {
    /// The bytes don't fit the encoding that the mark names.
    #[error("the text has the byte-order mark of {0}, but is not valid {0}; save it as UTF-8")]
    Marked(&'static str),
    /// The file has no mark, and is not UTF-8.
    #[error("the text is not UTF-8 in line {line}; save it as UTF-8")]
    Unmarked {
        /// Counted from 1.
        line: usize,
    },
}

/// Returns the text of a file, without its mark.
pub(crate) fn decode(bytes: &[u8]) -> Result<String, TextError> {
    String::from_utf8(to_utf8(bytes)?.into_owned()).map_err(|error| {
        let before = error.as_bytes().get(..error.utf8_error().valid_up_to()).unwrap_or_default();
        TextError::Unmarked { line: before.split(|byte| *byte == b'\n').count() }
    })
}

/// Like [`decode`], but a file without a mark keeps its bytes. This suits files that may be Latin-1 or binary.
pub(crate) fn to_utf8(bytes: &[u8]) -> Result<Cow<'_, [u8]>, TextError> {
    let Some((encoding, mark_len)) = Encoding::for_bom(bytes) else { return Ok(bytes.into()) };
    let body = bytes.get(mark_len..).unwrap_or_default();
    let text = encoding.decode_without_bom_handling_and_without_replacement(body);
    text.map(|text| text.into_owned().into_bytes().into()).ok_or(TextError::Marked(encoding.name()))
}

/// Whether `start` begins with a mark of UTF-16, in either byte order.
pub(crate) fn has_utf16_mark(start: &[u8]) -> bool {
    Encoding::for_bom(start).is_some_and(|(encoding, _)| encoding != UTF_8)
}
