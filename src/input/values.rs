//! Reads the input of `topicfs append --input json` and `-K`.

use std::borrow::Cow;

use serde::de::IgnoredAny;

use crate::decode::Provenance;
use crate::input::error::LineError;
use crate::input::jsonl::syntax;
use crate::input::record::{LineRecord, Parsed};
use crate::input::saved_text::bare;
use crate::view::formats::json::push_minified;

pub(super) fn of_document(document: &[u8]) -> Result<Parsed<'_>, LineError> {
    Ok(Parsed::of_texts(
        LineRecord { value: Some(on_one_line(document)?), ..LineRecord::default() },
        Provenance::New,
    ))
}

/// Checks a JSON document. One of several lines loses its white space, so that the record doesn't depend on an editor's habits.
pub(super) fn on_one_line(document: &[u8]) -> Result<Cow<'_, [u8]>, LineError> {
    let text = std::str::from_utf8(bare(document).trim_ascii()).map_err(|error| LineError::Syntax {
        at: error.valid_up_to() + 1,
        cause:
            "it is not UTF-8; `iconv -f WINDOWS-1252 -t UTF-8` converts the text of older Windows programs"
                .to_owned(),
    })?;
    serde_json::from_str::<IgnoredAny>(text).map_err(|error| syntax(&error))?;
    if !text.contains(['\n', '\r']) {
        return Ok(Cow::Borrowed(text.as_bytes()));
    }
    let mut line = Vec::new();
    push_minified(text, &mut line);
    Ok(Cow::Owned(line))
}

/// The first separator ends the key. A line without one is a value, as for kcat.
pub(super) fn with_key<'a>(line: &'a [u8], separator: &[u8]) -> Parsed<'a> {
    let line = bare(line);
    let key = memchr::memmem::find(line, separator).and_then(|end| line.get(..end));
    let value = line.get(key.map_or(0, |key| key.len() + separator.len())..);
    Parsed::of_texts(
        LineRecord { key: key.map(Cow::Borrowed), value: value.map(Cow::Borrowed), ..LineRecord::default() },
        Provenance::New,
    )
}
