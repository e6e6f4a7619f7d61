//! Finds the ends of records in written bytes.

use crate::view::lines::LineFormat;

/// The positions of the bytes that end records.
#[derive(Debug)]
pub(super) struct Ends<'a> {
    bytes: &'a [u8],
    format: LineFormat,
    /// The position at which the search goes on.
    at: usize,
    /// Whether that position is in a quoted cell of `.csv`, where a newline ends nothing.
    is_quoted: bool,
}

impl<'a> Ends<'a> {
    pub(super) const fn new(format: LineFormat, bytes: &'a [u8], is_quoted: bool) -> Self {
        Self { bytes, format, at: 0, is_quoted }
    }
}

impl Iterator for Ends<'_> {
    type Item = usize;

    #[inline]
    fn next(&mut self) -> Option<usize> {
        let (rest, terminator) = (self.bytes.get(self.at..)?, self.format.terminator()?);
        let found = match self.format {
            LineFormat::Csv => memchr::memchr2_iter(terminator, b'"', rest).find(|at| {
                let is_quote = rest.get(*at) == Some(&b'"');
                self.is_quoted ^= is_quote;
                !is_quote && !self.is_quoted
            }),
            _ => memchr::memchr(terminator, rest),
        };
        let end = found.map(|found| self.at + found);
        self.at = end.map_or(usize::MAX, |end| end + 1);
        end
    }
}

/// Whether these bytes begin or end a quoted cell, but not both.
pub(super) fn toggles_quote(format: LineFormat, bytes: &[u8]) -> bool {
    format == LineFormat::Csv && memchr::memchr_iter(b'"', bytes).count() % 2 == 1
}
