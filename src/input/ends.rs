//! Finds the ends of records in written bytes.
//!
//! A JSON document ends with the bracket that closes it. In `.jsonl` that holds only for an object whose `{` stands alone on its
//! line, so that a line which is cut off can't swallow the next ones.

use std::ops::Range;

use crate::format::unicode::UTF_8_MARK;
use crate::input::LineFormat;

/// The positions of the bytes between records. There are none after a JSON document.
#[derive(Debug)]
pub(super) struct Ends<'a> {
    bytes: &'a [u8],
    format: LineFormat,
    /// The position at which the search goes on.
    at: usize,
    place: Place,
}

/// The part of a record that a position lies in.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Place {
    Start,
    /// After the first `{` in `.jsonl`.
    Opened,
    /// The next newline ends the record.
    Line,
    /// In a quoted cell of `.csv`, where a newline ends nothing.
    Cell,
    /// In so many brackets of a JSON document: outside its strings, in a string, or after a backslash there.
    Document(u32),
    Text(u32),
    Escape(u32),
}

impl<'a> Ends<'a> {
    pub(super) const fn new(format: LineFormat, bytes: &'a [u8], place: Place) -> Self {
        Self { bytes, format, at: 0, place }
    }

    /// Returns the place after the last byte.
    pub(super) fn last_place(mut self) -> Place {
        while self.next().is_some() {}
        self.place
    }

    fn end_of_row(&mut self, rest: &[u8]) -> Option<Range<usize>> {
        let end = memchr::memchr2_iter(b'\n', b'"', rest).find(|at| {
            let is_quote = rest.get(*at) == Some(&b'"');
            let is_quoted = is_quote != (self.place == Place::Cell);
            self.place = if is_quoted { Place::Cell } else { Place::Line };
            !is_quote && !is_quoted
        })?;
        Some(end..end + 1)
    }

    fn end_of_json(&mut self, rest: &[u8]) -> Option<Range<usize>> {
        for (at, byte) in rest.iter().enumerate() {
            self.place = match (self.place, byte) {
                (Place::Line | Place::Cell, _) => return end_at(b'\n', rest),
                // No valid string has a newline, so the record is refused here.
                (Place::Start | Place::Text(_) | Place::Escape(_), b'\n') => return Some(at..at + 1),
                (Place::Start | Place::Opened, b' ' | b'\t' | b'\r') => self.place,
                (Place::Start, _) if UTF_8_MARK.as_bytes().contains(byte) => Place::Start,
                (Place::Start, b'{' | b'[') if self.format == LineFormat::Json => Place::Document(1),
                (Place::Start, b'{') => Place::Opened,
                (Place::Opened, b'\n') => Place::Document(1),
                (Place::Start | Place::Opened, _) => Place::Line,
                (Place::Document(1), b'}' | b']') => return Some(at + 1..at + 1),
                (Place::Document(depth), b'}' | b']') => Place::Document(depth - 1),
                (Place::Document(depth), b'{' | b'[') => Place::Document(depth.saturating_add(1)),
                (Place::Document(depth), b'"') | (Place::Escape(depth), _) => Place::Text(depth),
                (Place::Text(depth), b'"') => Place::Document(depth),
                (Place::Text(depth), b'\\') => Place::Escape(depth),
                (Place::Document(_) | Place::Text(_), _) => self.place,
            };
        }
        None
    }
}

impl Iterator for Ends<'_> {
    type Item = Range<usize>;

    #[inline]
    fn next(&mut self) -> Option<Range<usize>> {
        let start = std::mem::replace(&mut self.at, usize::MAX);
        let rest = self.bytes.get(start..)?;
        let found = match self.format {
            LineFormat::Csv => self.end_of_row(rest),
            LineFormat::Jsonl | LineFormat::Json => self.end_of_json(rest),
            format => end_at(format.terminator()?, rest),
        }?;
        self.at = start + found.end;
        self.place = Place::Start;
        Some(start + found.start..self.at)
    }
}

#[inline]
fn end_at(terminator: u8, bytes: &[u8]) -> Option<Range<usize>> {
    memchr::memchr(terminator, bytes).map(|end| end..end + 1)
}
