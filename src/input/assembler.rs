//! Splits the bytes that are written through one file handle into lines. A line may span several writes.
//!
//! Lines may turn out to be invalid, so a write is accepted in two steps. [`LineAssembler::begin`] returns
//! its complete lines. [`PendingWrite::commit`] accepts the lines that were appended to the log. Bytes that are
//! not committed count as not written, so the program has to write them again. Only a line that spans several
//! writes is copied.
//!
//! ```
//! use topicfs::internals::input::LineFormat;
//! use topicfs::internals::input::assembler::{LineAssembler, LineEnd};
//!
//! let mut assembler = LineAssembler::new(LineFormat::Text, 1 << 20);
//! assert_eq!(assembler.begin(b"one\ntw").lines().count(), 1); // dropped, so nothing is accepted
//! let pending = assembler.begin(b"one\ntw");
//! let mut done = LineEnd::NONE;
//! for line in pending.lines() {
//!     assert_eq!(line.bytes, b"one");
//!     done = line.end;
//! }
//! assert_eq!(pending.commit(done), Ok(6));
//! assert_eq!(assembler.rest(), b"tw");
//! ```

use std::fmt;
use std::ops::Range;

use crate::input::LineFormat;
use crate::input::ends::{Ends, Place};
use crate::input::error::LineError;

/// The largest buffer, in bytes, that is kept for later lines after a line is complete.
const MAX_IDLE_BYTES: usize = 64 * 1024;

/// Splits written bytes into lines. Keeps an unfinished line until its end is written.
pub struct LineAssembler {
    format: LineFormat,
    /// The largest length of an unfinished line, in bytes.
    max_bytes: usize,
    /// The unfinished line, of which [`Self::kept`] bytes are accepted. Bytes behind these are from a write
    /// that isn't committed.
    rest: Vec<u8>,
    /// The number of accepted bytes in `rest`.
    kept: usize,
    /// The place after the accepted bytes.
    place: Place,
}

impl fmt::Debug for LineAssembler {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { format, max_bytes, kept, .. } = self;
        write!(f, "LineAssembler({format:?}, {kept} of {max_bytes} bytes)")
    }
}

impl LineAssembler {
    /// Creates an assembler without content. An unfinished line of more than `max_bytes` is an error. If the
    /// format has escapes, `max_bytes` must be larger than the largest record.
    pub const fn new(format: LineFormat, max_bytes: usize) -> Self {
        Self { format, max_bytes, rest: Vec::new(), kept: 0, place: Place::Start }
    }

    /// The format of the lines.
    pub const fn format(&self) -> LineFormat {
        self.format
    }

    /// Splits a write into lines. No byte is accepted before [`PendingWrite::commit`].
    pub fn begin<'a>(&'a mut self, bytes: &'a [u8]) -> PendingWrite<'a> {
        self.rest.truncate(self.kept);
        let end = Ends::new(self.format, bytes, self.place).next();
        if let Some(beginning) = end.as_ref().and_then(|end| bytes.get(..end.start)).filter(|_| self.kept > 0)
        {
            self.rest.extend_from_slice(beginning);
        }
        let first_end = end.map_or(LineEnd::NONE, |end| LineEnd(end.end));
        PendingWrite { assembler: self, bytes, first_end }
    }

    /// Returns the unfinished line. Empty if there is none.
    pub fn rest(&self) -> &[u8] {
        self.rest.get(..self.kept).unwrap_or_default()
    }

    /// The largest length of an unfinished line, in bytes.
    pub const fn max_bytes(&self) -> usize {
        self.max_bytes
    }

    /// Removes the unfinished line, and returns it.
    pub fn take_rest(&mut self) -> Vec<u8> {
        self.rest.truncate(self.kept);
        (self.kept, self.place) = (0, Place::Start);
        std::mem::take(&mut self.rest)
    }

    /// Removes the unfinished line, after its end was written. Frees the buffer if it is large.
    fn clear_rest(&mut self) {
        (self.kept, self.place) = (0, Place::Start);
        if self.rest.capacity() > MAX_IDLE_BYTES {
            self.rest = Vec::new();
        }
    }

    /// Accepts `bytes` as the beginning or the continuation of the unfinished line.
    fn keep(&mut self, bytes: &[u8]) -> Result<(), LineError> {
        let len = self.kept.saturating_add(bytes.len());
        if len > self.max_bytes {
            return Err(LineError::TooLong { len, most: self.max_bytes });
        }
        self.rest.truncate(self.kept);
        self.rest.extend_from_slice(bytes);
        (self.kept, self.place) = (len, Ends::new(self.format, bytes, self.place).last_place());
        Ok(())
    }
}

/// The position in a write after a line and its terminator.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LineEnd(usize);

impl LineEnd {
    /// The position before the first line.
    pub const NONE: Self = Self(0);
}

/// A complete line of a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Line<'a> {
    /// The line without its terminator.
    pub bytes: &'a [u8],
    /// The value to pass to [`PendingWrite::commit`] if this line and all lines before it were appended.
    pub end: LineEnd,
}

/// A write that isn't accepted yet. If it is dropped, none of its bytes are accepted.
#[derive(Debug)]
#[must_use = "a write is taken by its commit"]
pub struct PendingWrite<'a> {
    assembler: &'a mut LineAssembler,
    bytes: &'a [u8],
    /// The end of the first line. `NONE` if no line ends in this write.
    first_end: LineEnd,
}

impl<'a> PendingWrite<'a> {
    /// Returns the bytes of this write after the lines up to `done`.
    pub(super) fn after(&self, done: LineEnd) -> &'a [u8] {
        self.bytes.get(done.0..).unwrap_or_default()
    }

    /// Returns the complete lines, in order.
    pub fn lines(&self) -> Lines<'_> {
        let LineAssembler { format, rest, kept, place, .. } = &*self.assembler;
        Lines {
            joined: (*kept > 0).then_some(rest.as_slice()),
            bytes: self.bytes,
            ends: Ends::new(*format, self.bytes, *place),
            start: 0,
        }
    }

    /// Whether a line ends in this write.
    pub fn has_line(&self) -> bool {
        self.first_end != LineEnd::NONE
    }

    fn has_line_after(&self, done: LineEnd) -> bool {
        let place = if done == LineEnd::NONE { self.assembler.place } else { Place::Start };
        Ends::new(self.assembler.format, self.after(done), place).next().is_some()
    }

    /// Counts the lines between two ends as an editor does, also those within a row of `.csv`.
    pub(super) fn count_lines(&self, ends: Range<LineEnd>) -> u64 {
        let begun = if ends.start == LineEnd::NONE && !ends.is_empty() { self.assembler.rest() } else { &[] };
        let parts = [begun, self.bytes.get(ends.start.0..ends.end.0).unwrap_or_default()];
        let count = |end| parts.iter().map(|part| memchr::memchr_iter(end, part).count() as u64).sum();
        self.assembler.format.terminator().map_or(0, count)
    }

    /// Returns the length that the unfinished line will have after [`Self::commit`] of `done`. Returns 0 if a
    /// complete line follows `done`.
    pub fn rest_after(&self, done: LineEnd) -> usize {
        let behind = self.after(done);
        if self.has_line_after(done) {
            return 0;
        }
        let begun = if done == LineEnd::NONE { self.assembler.kept } else { 0 };
        begun.saturating_add(behind.len())
    }

    /// Accepts the lines up to `done`, and no bytes after them. Returns the number of accepted bytes of this
    /// write.
    pub fn commit_lines(self, done: LineEnd) -> usize {
        if done != LineEnd::NONE {
            self.assembler.clear_rest();
        }
        done.0.min(self.bytes.len())
    }

    /// Accepts the lines up to `done`. If these are all complete lines, also accepts the unfinished line
    /// after them. Returns the number of accepted bytes of this write.
    ///
    /// If not even the first line is done, accepts nothing. The beginning of this line from earlier writes
    /// stays, so writing the same bytes again gives the same error. If the unfinished line is too long,
    /// accepts only the complete lines. Then the next write returns the error.
    ///
    /// # Errors
    /// [`LineError::TooLong`] if the write has no complete line and the unfinished line gets too long. Then
    /// nothing is accepted.
    pub fn commit(self, done: LineEnd) -> Result<usize, LineError> {
        let LineEnd(done) = done;
        let behind = self.bytes.get(done..).unwrap_or_default();
        if done == 0 {
            return match self.first_end {
                LineEnd::NONE => self.assembler.keep(behind).map(|()| self.bytes.len()),
                _ => Ok(0),
            };
        }
        self.assembler.clear_rest();
        if !self.has_line_after(LineEnd(done)) && self.assembler.keep(behind).is_ok() {
            return Ok(self.bytes.len());
        }
        Ok(done.min(self.bytes.len()))
    }
}

/// The complete lines of a write.
#[derive(Debug)]
pub struct Lines<'a> {
    /// The first line, if an earlier write began it.
    joined: Option<&'a [u8]>,
    bytes: &'a [u8],
    ends: Ends<'a>,
    /// The position of the next line.
    start: usize,
}

impl<'a> Iterator for Lines<'a> {
    type Item = Line<'a>;

    #[inline]
    fn next(&mut self) -> Option<Line<'a>> {
        let end = self.ends.next()?;
        let own = self.bytes.get(self.start..end.start).unwrap_or_default();
        self.start = end.end;
        Some(Line { bytes: self.joined.take().unwrap_or(own), end: LineEnd(self.start) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const MOST: usize = 8;

    /// Appends lines to `done` until one isn't `good`. Returns the same as the system call `write`.
    fn write(
        assembler: &mut LineAssembler,
        bytes: &[u8],
        done: &mut Vec<Vec<u8>>,
        mut good: impl FnMut(&[u8]) -> bool,
    ) -> Result<usize, LineError> {
        let pending = assembler.begin(bytes);
        let mut end = LineEnd::NONE;
        for line in pending.lines() {
            if !good(line.bytes) {
                break;
            }
            done.push(line.bytes.to_vec());
            end = line.end;
        }
        pending.commit(end)
    }

    fn assembler(format: LineFormat) -> LineAssembler {
        LineAssembler::new(format, MOST)
    }

    #[test]
    fn a_line_is_joined_from_several_writes() {
        let (mut text, mut done) = (assembler(LineFormat::Text), Vec::new());
        for bytes in ["a", "", "b\r", "c\n\nd", "e\n"] {
            assert_eq!(write(&mut text, bytes.as_bytes(), &mut done, |_| true), Ok(bytes.len()));
        }
        assert_eq!(done, [b"ab\rc".to_vec(), b"".to_vec(), b"de".to_vec()]);
        assert_eq!(text.rest(), b"");
    }

    #[test]
    fn a_write_stops_before_an_invalid_line() {
        let (mut text, mut done) = (assembler(LineFormat::Text), Vec::new());
        let good = |line: &[u8]| !line.starts_with(b"!");
        assert_eq!(write(&mut text, b"on", &mut done, good), Ok(2));
        assert_eq!(write(&mut text, b"e\ntwo\n!\nfour\nfi", &mut done, good), Ok(6));
        assert_eq!(text.rest(), b"");
        assert_eq!(write(&mut text, b"!\nfour\nfi", &mut done, good), Ok(0));
        assert_eq!(write(&mut text, b"four\nfi", &mut done, good), Ok(7));
        assert_eq!(text.rest(), b"fi");
        assert_eq!(done, [b"one".to_vec(), b"two".to_vec(), b"four".to_vec()]);
    }

    #[test]
    fn the_beginning_of_an_invalid_line_is_kept() {
        let (mut text, mut done) = (assembler(LineFormat::Text), Vec::new());
        let good = |line: &[u8]| !line.starts_with(b"!");
        assert_eq!(write(&mut text, b"!a", &mut done, good), Ok(2));
        for _ in 0..2 {
            assert_eq!(write(&mut text, b"b\nc\n", &mut done, good), Ok(0));
            assert_eq!(text.rest(), b"!a");
        }
        assert_eq!(text.take_rest(), b"!a");
        assert_eq!(write(&mut text, b"b\nc\n", &mut done, good), Ok(4));
        assert_eq!(done, [b"b".to_vec(), b"c".to_vec()]);
    }

    #[test]
    fn a_dropped_write_accepts_nothing() {
        let mut text = assembler(LineFormat::Text);
        assert_eq!(text.begin(b"a").commit(LineEnd::NONE), Ok(1));
        drop(text.begin(b"b\nc"));
        assert_eq!(text.rest(), b"a");
        let pending = text.begin(b"x\n");
        let lines: Vec<_> = pending.lines().map(|line| line.bytes.to_vec()).collect();
        assert_eq!(lines, [b"ax".to_vec()]);
        assert_eq!(text.take_rest(), b"a");
        assert_eq!(text.take_rest(), b"");
    }

    #[test]
    fn unfinished_lines_have_a_largest_length() {
        let (mut text, mut done) = (assembler(LineFormat::Text), Vec::new());
        let too_long = Err(LineError::TooLong { len: 9, most: MOST });
        assert_eq!(write(&mut text, b"123456789", &mut done, |_| true), too_long);
        assert_eq!(write(&mut text, b"a\n123456789", &mut done, |_| true), Ok(2));
        assert_eq!(text.rest(), b"");
        assert_eq!(write(&mut text, b"12345678", &mut done, |_| true), Ok(8));
        assert_eq!(write(&mut text, b"9", &mut done, |_| true), too_long);
        assert_eq!(text.rest(), b"12345678");
        assert_eq!(write(&mut text, b"\n", &mut done, |_| true), Ok(1));
        assert_eq!(done, [b"a".to_vec(), b"12345678".to_vec()]);
    }

    #[test]
    fn a_blob_has_no_lines() {
        let (mut blob, mut done) = (assembler(LineFormat::Blob), Vec::new());
        assert_eq!(write(&mut blob, b"a\n\0", &mut done, |_| true), Ok(3));
        assert_eq!(write(&mut blob, b"b", &mut done, |_| true), Ok(1));
        assert_eq!(
            write(&mut blob, b"12345", &mut done, |_| true),
            Err(LineError::TooLong { len: 9, most: MOST })
        );
        assert!(done.is_empty());
        assert_eq!(blob.take_rest(), b"a\n\0b");
    }

    /// Writes all of `bytes` in pieces whose sizes repeat `sizes`. After a short write, goes on with the
    /// remaining bytes. Every `refused`th line is refused once.
    fn write_all(
        format: LineFormat,
        bytes: &[u8],
        sizes: &[usize],
        refused: usize,
    ) -> (Vec<Vec<u8>>, Vec<u8>) {
        let mut assembler = LineAssembler::new(format, usize::MAX);
        let (mut done, mut rest, mut seen) = (Vec::new(), bytes, 0);
        for size in sizes.iter().cycle() {
            if rest.is_empty() {
                break;
            }
            let piece = &rest[..*size.min(&rest.len())];
            let written = write(&mut assembler, piece, &mut done, |_| {
                seen += 1;
                seen % refused != 0
            });
            rest = &rest[written.unwrap()..];
        }
        (done, assembler.take_rest())
    }

    #[test]
    fn a_quoted_newline_ends_no_row_however_it_is_written() {
        let rows = ["a,\"b\n\"\"c\"\"\n\"", "", "\"\",d"];
        let bytes = format!("{}\ne,\"f\n", rows.join("\n"));
        for size in 1..bytes.len() {
            let expected = (rows.map(|row| row.as_bytes().to_vec()).to_vec(), b"e,\"f\n".to_vec());
            assert_eq!(write_all(LineFormat::Csv, bytes.as_bytes(), &[size], 2), expected, "{size}");
        }
    }

    proptest! {
        #![proptest_config(crate::format::testing::seeded(256))]

        #[test]
        fn lines_are_the_same_however_they_are_written(
            bytes in prop::collection::vec(prop::sample::select(vec![0, b'\n', b'\r', b'a', b'b', 0xff]), 0..64),
            sizes in prop::collection::vec(1..12_usize, 1..8),
            refused in 2..9_usize,
        ) {
            for format in LineFormat::ALL {
                let mut expected: Vec<Vec<u8>> =
                    bytes.split(|byte| Some(*byte) == format.terminator()).map(<[u8]>::to_vec).collect();
                let rest = expected.pop().unwrap();
                prop_assert_eq!(write_all(format, &bytes, &sizes, refused), (expected, rest));
            }
        }
    }
}
