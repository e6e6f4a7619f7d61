//! Keeps the part of a file in memory that a scan is reading, so that the scan can look ahead and back.

use std::io;

use crate::format::crc32c::Crc32c;
use crate::storage::files::{ReadAt, memory, read_full};
use crate::threads::progress::{self, Input};

/// The size of reads. This fits a core's second-level cache, so that checking and rendering read from there.
pub(in crate::log) const CHUNK: usize = 256 * 1024;
/// The size of the first read, since many scans look at one place only: two batches of 16 KiB, a producer's default `batch.size`,
/// and the beginning of the next one.
const FIRST: usize = 36 * 1024;
/// A read goes this far beyond the expected end of a scan, which looks at the header of the next batch.
const NEXT_HEADER: usize = 4 * 1024;

/// The part of the file that is in memory.
#[derive(Debug, Default)]
pub(in crate::log) struct Window {
    bytes: Vec<u8>,
    start: u64,
    /// The size of the last read.
    wanted: usize,
    /// The position at which the scan will probably stop. Bytes that are read beyond it are wasted.
    pub(super) expected_end: u64,
}

impl Window {
    /// Reads `len` bytes at `position` into memory, or fewer if the file ends.
    pub(in crate::log) fn need(&mut self, file: &impl ReadAt, position: u64, len: usize) -> io::Result<()> {
        let have = self.start + self.bytes.len() as u64;
        if position >= self.start && position + len as u64 <= have {
            return Ok(());
        }
        let keep = if position >= self.start && position < have {
            let from = usize::try_from(position - self.start).unwrap_or(0);
            self.bytes.copy_within(from.., 0);
            self.bytes.len() - from
        } else {
            0
        };
        self.wanted = self.wanted.saturating_mul(2).clamp(FIRST, CHUNK);
        let mut size = self.wanted;
        if position < self.expected_end {
            size = ((self.expected_end - position).min(CHUNK as u64) as usize + NEXT_HEADER).min(CHUNK);
            self.wanted = 0;
        }
        self.start = position;
        memory::resize(&mut self.bytes, len.max(size)).inspect_err(|_| self.bytes.clear())?;
        let read = read_full(file, &mut self.bytes[keep..], position + keep as u64)?;
        self.bytes.truncate(keep + read);
        progress::count_input(Input::Segment, read);
        Ok(())
    }

    /// Reads `len` bytes at `position` in addition to those in memory.
    pub(in crate::log) fn need_too(
        &mut self,
        file: &impl ReadAt,
        position: u64,
        len: usize,
    ) -> io::Result<()> {
        let (old, end) = (self.bytes.len(), position + len as u64);
        let have = self.start + old as u64;
        if position < self.start || position > have {
            return self.need(file, position, len);
        }
        if let Some(more) = end.checked_sub(have).and_then(|more| usize::try_from(more).ok()) {
            memory::resize(&mut self.bytes, old + more)?;
            let read = read_full(file, &mut self.bytes[old..], have)?;
            self.bytes.truncate(old + read);
        }
        Ok(())
    }

    /// Returns up to `len` bytes at `position`, as far as they are in memory.
    pub(in crate::log) fn get(&self, position: u64, len: usize) -> &[u8] {
        let from = usize::try_from(position.saturating_sub(self.start)).unwrap_or(usize::MAX);
        let from = from.min(self.bytes.len());
        let to = from.saturating_add(len).min(self.bytes.len());
        &self.bytes[from..to]
    }

    /// Computes the checksum of an entry piece by piece: CRC-32C for a record batch, CRC-32 for a message of magic 0 or 1. It covers
    /// all bytes behind the stored one.
    pub(super) fn checksum(
        &mut self,
        file: &impl ReadAt,
        position: u64,
        len: u64,
        is_batch: bool,
    ) -> io::Result<u32> {
        let end = position.saturating_add(len);
        let mut at = position.saturating_add(if is_batch { 21 } else { 16 });
        let (mut castagnoli, mut ieee) = (Crc32c::new(), crc32fast::Hasher::new());
        while at < end {
            let wanted = CHUNK.min(usize::try_from(end - at).unwrap_or(CHUNK));
            self.need(file, at, wanted)?;
            let bytes = self.get(at, wanted);
            if bytes.is_empty() {
                break;
            }
            if is_batch {
                castagnoli = castagnoli.and(bytes);
            } else {
                ieee.update(bytes);
            }
            at += bytes.len() as u64;
        }
        Ok(if is_batch { castagnoli.value() } else { ieee.finalize() })
    }
}
