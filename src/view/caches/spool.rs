//! Collects the output of a block: in memory, or in a file without a name if it is huge.
//!
//! The decoded batch stays in memory while its records are rendered. With all of its output in memory too, a read
//! would take twice the batch's size. If there is no room for the file, the output stays in memory.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use crate::format::record::Record;
use crate::storage::files::memory;
use crate::storage::files::unpacked::{SetAside, UnpackedFiles};
use crate::view::formats::format::Format;
use crate::view::formats::renderer::Renderer;

/// More output than this goes to a file. Batches that brokers accept by default decode to far less.
pub(crate) const HUGE_BYTES: usize = 24 * 1024 * 1024;
/// Output is written to the file in pieces of this size.
const PIECE_BYTES: usize = 1024 * 1024;

/// A sequence of bytes. The first ones may be in a file.
#[derive(Debug)]
pub(crate) struct Spool {
    /// `None` once writing has failed.
    files: Option<Arc<UnpackedFiles>>,
    file: Option<SetAside>,
    /// The number of bytes in `file`.
    written: usize,
    /// The bytes that follow those in `file`.
    rest: Vec<u8>,
    /// `rest` is written when it has more bytes than this.
    rest_limit: usize,
}

impl Spool {
    /// Creates a spool for output of unknown size.
    pub(crate) const fn new(files: Arc<UnpackedFiles>) -> Self {
        Self { files: Some(files), file: None, written: 0, rest: Vec::new(), rest_limit: HUGE_BYTES }
    }

    /// Creates a spool for output that is known to be huge.
    pub(crate) fn in_file(files: Arc<UnpackedFiles>) -> Self {
        Self { rest_limit: PIECE_BYTES, ..Self::new(files) }
    }

    /// Moves `bytes` to a file at once.
    pub(super) fn set_aside(files: &Arc<UnpackedFiles>, bytes: &[u8]) -> io::Result<Self> {
        Ok(Self { file: Some(files.set_aside(bytes)?), written: bytes.len(), ..Self::in_file(files.clone()) })
    }

    pub(crate) const fn len(&self) -> usize {
        self.written + self.rest.len()
    }

    /// Moves the output to a file from its first megabyte on.
    pub(crate) const fn expect_huge(&mut self) {
        self.rest_limit = PIECE_BYTES;
    }

    pub(crate) const fn is_in_memory(&self) -> bool {
        self.written == 0
    }

    /// Returns the last bytes, for a caller that appends to them.
    pub(crate) const fn in_memory(&mut self) -> &mut Vec<u8> {
        &mut self.rest
    }

    /// Returns the bytes if none of them is in a file, and otherwise the spool.
    pub(super) fn into_memory(self) -> Result<Vec<u8>, Self> {
        if self.written == 0 { Ok(self.rest) } else { Err(self) }
    }

    /// Appends bytes. Many of them go to the file without a copy in memory.
    pub(crate) fn push(&mut self, bytes: &[u8]) -> io::Result<()> {
        if self.rest.len() + bytes.len() > self.rest_limit && self.flush() && self.write(bytes) {
            return Ok(());
        }
        memory::reserve(&mut self.rest, bytes.len())?;
        self.rest.extend_from_slice(bytes);
        Ok(())
    }

    pub(super) fn reserve(&mut self, len: usize) {
        self.rest.reserve_exact(len);
    }

    pub(crate) fn shrink_to_fit(&mut self) {
        self.rest.shrink_to_fit();
    }

    /// Keeps the first `len` bytes.
    pub(crate) fn truncate(&mut self, len: usize) {
        if len < self.written {
            // The file can only grow at its end, so it takes no more bytes.
            self.written = len;
            self.files = None;
        }
        self.rest.truncate(len - self.written);
    }

    /// Appends a record in `format`.
    #[inline]
    pub(crate) fn push_record(
        &mut self,
        renderer: &Renderer,
        format: Format,
        record: &Record<'_>,
    ) -> io::Result<()> {
        if let Some(line) = renderer.unchanged_line(format, record).filter(|line| line.len() > PIECE_BYTES) {
            return self.push(line).and_then(|()| self.push(b"\n"));
        }
        renderer.try_render(format, record, &mut self.rest)?;
        if self.rest.len() > self.rest_limit {
            self.flush();
        }
        Ok(())
    }

    /// Returns the bytes `part`, which must exist. Reads them into `scratch` unless they are in memory.
    #[inline]
    pub(crate) fn get<'a>(&'a self, part: Range<usize>, scratch: &'a mut Vec<u8>) -> io::Result<&'a [u8]> {
        if part.start >= self.written {
            return self.in_rest(&part);
        }
        memory::resize(scratch, part.len())?;
        self.read(part.start, scratch)?;
        Ok(scratch)
    }

    /// Fills `buffer` with the bytes from `at` on, which must exist.
    pub(crate) fn read(&self, at: usize, buffer: &mut [u8]) -> io::Result<()> {
        let in_rest = self.in_rest(&(at..at + buffer.len()))?;
        let (front, back) = buffer.split_at_mut(buffer.len() - in_rest.len());
        back.copy_from_slice(in_rest);
        self.file.as_ref().map_or(Ok(()), |file| file.read(front, at as u64))
    }

    /// Returns those of the bytes `part` that are in memory.
    pub(crate) fn in_rest(&self, part: &Range<usize>) -> io::Result<&[u8]> {
        let part = part.start.saturating_sub(self.written)..part.end.saturating_sub(self.written);
        self.rest.get(part).ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
    }

    /// Moves `rest` to the file. Returns whether it did.
    fn flush(&mut self) -> bool {
        let mut rest = std::mem::take(&mut self.rest);
        let is_written = self.write(&rest);
        if is_written {
            rest.clear();
            rest.shrink_to(2 * PIECE_BYTES);
            self.rest_limit = PIECE_BYTES;
        }
        self.rest = rest;
        is_written
    }

    /// Appends bytes to the file. Returns whether it did.
    fn write(&mut self, bytes: &[u8]) -> bool {
        let Some(files) = &self.files else { return false };
        let written = match &mut self.file {
            Some(file) => file.append(bytes),
            None => files.set_aside(bytes).map(|file| self.file = Some(file)),
        };
        match &written {
            Ok(()) => self.written += bytes.len(),
            Err(error) => {
                tracing::debug!(%error, "the output of a huge block stays in memory");
                self.files = None;
            }
        }
        written.is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::storage::files::unpacked::Room;

    #[test]
    fn every_part_is_the_same_however_much_room_the_file_has() {
        let bytes: Vec<u8> = (0..251).cycle().take(5 * PIECE_BYTES).collect();
        for (limit_bytes, is_in_memory) in
            [(0, true), (5 * PIECE_BYTES as u64 / 2, false), (u64::MAX / 2, false)]
        {
            let directory = tempfile::tempdir().unwrap();
            let room =
                Room { directories: vec![directory.path().to_owned()], limit_bytes, ..Room::default() };
            let mut spool = Spool::in_file(Arc::new(UnpackedFiles::new(room)));
            bytes.chunks(300_000).for_each(|chunk| spool.push(chunk).unwrap());
            let (len, mut scratch) = (spool.len(), Vec::new());
            for part in [0..len, 0..1, len - 1..len, 7..7, PIECE_BYTES..3 * PIECE_BYTES] {
                assert!(spool.get(part.clone(), &mut scratch).unwrap() == &bytes[part]);
            }
            assert!(spool.get(0..len + 1, &mut scratch).is_err());
            assert_eq!(spool.into_memory().is_ok(), is_in_memory);
        }
    }
}
