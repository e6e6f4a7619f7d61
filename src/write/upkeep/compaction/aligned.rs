//! Writes new logs in units of 64 KiB, whatever the sizes of the given pieces.
//!
//! The page cache keeps data in large folios if writes have suitable bounds. Writes with arbitrary bounds get single pages, which take
//! twice as long. Units above 64 KiB are slower again, since the kernel has to find contiguous memory for each. Disk blocks are
//! allocated ahead, so that not every write has to do it.

use std::path::PathBuf;
use std::sync::Arc;

use crate::log::LogError;
use crate::storage::files::disk::{self, DiskFile};

/// All writes end at a multiple of this, except the last one of a log.
const UNIT: usize = 64 * 1024;
/// Disk space that is allocated ahead, in bytes.
const ALLOCATED_AHEAD: u64 = 16 * 1024 * 1024;
/// After this many bytes, the kernel is asked to write them to disk. The sync at the end then has less to do.
const SYNC_PIECE: u64 = 2 * 1024 * 1024;

/// The file of a new log.
#[derive(Debug)]
pub(super) struct LogFile {
    pub(super) path: PathBuf,
    pub(super) file: Arc<dyn DiskFile>,
}

/// Writes logs, one after the other.
#[derive(Debug, Default)]
pub(super) struct AlignedWrites {
    current: Option<CurrentLog>,
}

/// The log that is currently written.
#[derive(Debug)]
struct CurrentLog {
    log: Arc<LogFile>,
    /// Bytes that are written: a multiple of [`UNIT`].
    len: u64,
    /// The position up to which disk space is allocated.
    allocated: u64,
    /// Bytes that are not written yet, less than a unit.
    rest: Vec<u8>,
}

impl AlignedWrites {
    /// Adds `bytes` to the end of a log. Up to a unit of them is written later. If another log was written before, it is finished
    /// first.
    ///
    /// # Errors
    /// If a file can't be written.
    pub(super) fn write(&mut self, log: &Arc<LogFile>, bytes: &[u8]) -> Result<(), LogError> {
        if self.current.as_ref().is_some_and(|current| !Arc::ptr_eq(&current.log, log)) {
            self.finish()?;
        }
        let new = || CurrentLog { log: log.clone(), len: 0, allocated: 0, rest: Vec::with_capacity(UNIT) };
        self.current.get_or_insert_with(new).add(bytes)
    }

    /// Writes the remaining bytes of the current log.
    ///
    /// # Errors
    /// If the file can't be written.
    pub(super) fn finish(&mut self) -> Result<(), LogError> {
        let Some(CurrentLog { log, len, rest, .. }) = self.current.take() else { return Ok(()) };
        log.write(&rest, len)
    }
}

impl CurrentLog {
    fn add(&mut self, bytes: &[u8]) -> Result<(), LogError> {
        let missing = if self.rest.is_empty() { 0 } else { UNIT - self.rest.len() };
        let (first, others) = bytes.split_at(missing.min(bytes.len()));
        self.rest.extend_from_slice(first);
        if self.rest.len() == UNIT {
            let mut unit = std::mem::take(&mut self.rest);
            self.write(&unit)?;
            unit.clear();
            self.rest = unit;
        }
        let (units, behind) = others.split_at(others.len() / UNIT * UNIT);
        self.write(units)?;
        self.rest.extend_from_slice(behind);
        Ok(())
    }

    fn write(&mut self, units: &[u8]) -> Result<(), LogError> {
        let (begin, end) = (self.len, self.len + units.len() as u64);
        if end > self.allocated {
            let ahead = units.len() as u64 + ALLOCATED_AHEAD;
            self.log.file.allocate(begin, ahead);
            self.allocated = begin + ahead;
        }
        self.log.write(units, begin)?;
        self.len = end;
        let (begun, now) = (begin / SYNC_PIECE, end / SYNC_PIECE);
        if now > begun {
            self.log.file.begin_sync(begun * SYNC_PIECE, (now - begun) * SYNC_PIECE);
        }
        Ok(())
    }
}

impl LogFile {
    fn write(&self, bytes: &[u8], position: u64) -> Result<(), LogError> {
        let written = disk::write_all(&*self.file, bytes, position);
        written.map_err(|error| disk::failed(&self.path, "write", error))
    }
}
