//! The last segment of a partition, which is appended to: its log, offset index and time index.
//!
//! An index file is never longer than its entries. Kafka preallocates index files because it maps them into memory. Writes are safer:
//! on a full disk they fail with ENOSPC, whereas a store into a mapping would kill the process. Index entries that can't be written
//! stay in memory and are tried again later. The batch is appended anyway.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::format::index::{OFFSET_ENTRY_LEN, TIME_ENTRY_LEN};
use crate::format::names::FileType;
use crate::log::LogError;
use crate::log::derived::indexing::{Appended, IndexBuilder, IndexBytes};
use crate::log::segment::beside::live_path as path;
use crate::storage::files::FileId;
use crate::storage::files::access::{self, Access};
use crate::storage::files::disk::{self, Disk, DiskFile};
use crate::units::{Offset, Position, Timestamp};

/// How much of a log is written to disk at once in the background.
const SYNC_PIECE: u64 = 16 * 1024 * 1024;

/// A segment that is open for appending.
#[derive(Debug)]
pub(super) struct ActiveSegment {
    pub(super) base: Offset,
    log: OwnFile,
    /// The identity of the log when it was opened.
    log_id: Option<FileId>,
    offset_index: OwnFile,
    time_index: OwnFile,
    /// The state of both indexes, and the entries that are not written yet.
    pending: IndexBytes,
    /// The largest timestamp of the first batch.
    pub(super) first_timestamp: Option<Timestamp>,
    /// The end of the bytes that are already being written to disk.
    begun_sync: u64,
    /// The position up to which disk space is reserved for the log; 0 if none is.
    reserved_end: u64,
}

/// A file of the segment, and how much of it is written.
#[derive(Debug)]
struct OwnFile {
    file: Arc<dyn DiskFile>,
    path: PathBuf,
    len: u64,
    /// The length at the last sync. `None` before the first sync, since the file's previous writer may not have synced
    /// it.
    synced: Option<u64>,
}

/// The end of a segment, where appending continues.
#[derive(Debug)]
pub(super) struct SegmentEnd {
    pub(super) base: Offset,
    /// Length of the log in bytes.
    pub(super) len: u64,
    /// Bytes of the offset index, without preallocated space.
    pub(super) offset_index_len: u64,
    /// Bytes of the time index, without preallocated space.
    pub(super) time_index_len: u64,
    /// The state of both indexes.
    pub(super) builder: IndexBuilder,
    /// The largest timestamp of the first batch.
    pub(super) first_timestamp: Option<Timestamp>,
}

/// Files of a segment that have to be synced.
#[derive(Debug, Clone)]
pub(super) struct Unsynced {
    base: Offset,
    /// The log, the offset index and the time index; `None` if the file is durable.
    files: [Option<UnsyncedFile>; 3],
}

/// A file, its path, and the length that will be durable.
type UnsyncedFile = (Arc<dyn DiskFile>, PathBuf, u64);

impl Unsynced {
    ///
    /// # Errors
    /// If a file can't be synced.
    pub(super) fn sync(&self) -> Result<(), LogError> {
        self.files
            .iter()
            .flatten()
            .try_for_each(|(file, path, _)| file.sync().map_err(|error| disk::failed(path, "sync", error)))
    }
}

impl ActiveSegment {
    /// Begins an empty segment. Existing files with its names are emptied.
    ///
    /// # Errors
    /// If a file can't be opened, written or synced.
    pub(super) fn create(
        disk: &dyn Disk,
        directory: &Path,
        base: Offset,
        builder: IndexBuilder,
    ) -> Result<Self, LogError> {
        disk::remove_if_there(disk, &path(directory, base, FileType::TxnIndex))?;
        let segment_end = SegmentEnd {
            base,
            len: 0,
            offset_index_len: 0,
            time_index_len: 0,
            builder,
            first_timestamp: None,
        };
        Self::open(disk, directory, segment_end)
    }

    /// Opens a segment. Bytes behind the end in `segment_end` are cut off.
    ///
    /// # Errors
    /// If a file can't be opened, written or synced.
    pub(super) fn open(disk: &dyn Disk, directory: &Path, segment_end: SegmentEnd) -> Result<Self, LogError> {
        let open = |file_type, len| OwnFile::open(disk, path(directory, segment_end.base, file_type), len);
        // The log is created last, since a broker never has a log without its indexes.
        let offset_index = open(FileType::OffsetIndex, segment_end.offset_index_len)?;
        let time_index = open(FileType::TimeIndex, segment_end.time_index_len)?;
        let log = open(FileType::Log, segment_end.len)?;
        Ok(Self {
            base: segment_end.base,
            log_id: id_at(&log.path),
            log,
            offset_index,
            time_index,
            pending: IndexBytes::new(segment_end.base, segment_end.builder),
            first_timestamp: segment_end.first_timestamp,
            begun_sync: segment_end.len,
            reserved_end: 0,
        })
    }

    /// Whether the log's path still leads to this file. It doesn't if the partition was removed or replaced by a copy.
    pub(super) fn is_in_place(&self) -> bool {
        self.log_id.is_some() && id_at(&self.log.path) == self.log_id
    }

    pub(super) const fn len(&self) -> u64 {
        self.log.len
    }

    pub(super) const fn largest(&self) -> Timestamp {
        self.pending.largest()
    }

    /// Reserves disk space for `len` bytes behind the end of the log.
    ///
    /// # Errors
    /// If the disk is full, or the log would exceed the process's file size limit.
    pub(super) fn reserve(&mut self, len: u64) -> Result<(), LogError> {
        /// Additional bytes to reserve, so that small writes seldom need a system call.
        const AHEAD: u64 = 1024 * 1024;
        let (from, end) = (self.log.len, self.log.len.saturating_add(len));
        if end <= self.reserved_end {
            return Ok(());
        }
        let reserve = |len: u64| self.log.file.reserve(from, len).map(|()| from.saturating_add(len));
        let reserved = reserve(len.saturating_add(AHEAD)).or_else(|_| reserve(len));
        self.reserved_end =
            reserved.map_err(|error| disk::failed(&self.log.path, "reserve room for", error))?;
        Ok(())
    }

    /// Whether an index has no room for another entry. One entry of the time index is reserved for the end of the segment.
    pub(super) fn is_index_full(&self, max_bytes: u64) -> bool {
        let (offsets, times) = (OFFSET_ENTRY_LEN as u64, TIME_ENTRY_LEN as u64);
        let len = |own: &OwnFile, pending: &[u8]| own.len + pending.len() as u64;
        len(&self.offset_index, &self.pending.offsets) / offsets >= max_bytes / offsets
            || len(&self.time_index, &self.pending.times) / times >= (max_bytes / times).saturating_sub(1)
    }

    /// Appends a batch.
    ///
    /// # Errors
    /// If the log can't be written. The error says whether the partly written batch was removed.
    pub(super) fn append(
        &mut self,
        batch: &[u8],
        last_offset: Offset,
        max_timestamp: Timestamp,
    ) -> Result<(), WriteError> {
        let position = Position(self.log.len);
        if let Err(error) = self.log.append(batch) {
            // Removing the partly written batch has also released the reserved space.
            self.reserved_end = 0;
            return Err(error);
        }
        let len = batch.len() as u64;
        self.first_timestamp.get_or_insert(max_timestamp);
        self.pending.append(&Appended { position, len, last_offset, max_timestamp });
        if let Err(error) = self.write_indexes() {
            tracing::debug!(%error, "index entries could not be written yet");
        }
        Ok(())
    }

    /// Releases reserved space and completes the indexes as a broker does: the last entry of the time index gets the largest
    /// timestamp.
    ///
    /// # Errors
    /// If a file can't be written. Closing can be tried again.
    pub(super) fn close(&mut self) -> Result<(), LogError> {
        if self.reserved_end > 0 {
            let given_back = self.log.file.set_len(self.log.len);
            given_back.map_err(|error| disk::failed(&self.log.path, "cut", error))?;
            self.reserved_end = 0;
        }
        self.pending.close();
        self.write_indexes()
    }

    /// Writes the waiting index entries. An error in one index doesn't stop the other.
    fn write_indexes(&mut self) -> Result<(), LogError> {
        let offsets = self.offset_index.append_waiting(&mut self.pending.offsets);
        self.time_index.append_waiting(&mut self.pending.times).and(offsets)
    }

    /// The files that have to be synced to make the segment durable.
    pub(super) fn unsynced(&self) -> Unsynced {
        let files = [&self.log, &self.offset_index, &self.time_index]
            .map(|own| (own.synced != Some(own.len)).then(|| (own.file.clone(), own.path.clone(), own.len)));
        Unsynced { base: self.base, files }
    }

    /// Notes that `unsynced` was synced.
    pub(super) fn set_synced(&mut self, unsynced: &Unsynced) {
        if unsynced.base != self.base {
            return;
        }
        let own = [&mut self.log, &mut self.offset_index, &mut self.time_index];
        for (own, synced) in own.into_iter().zip(&unsynced.files) {
            own.synced = own.synced.max(synced.as_ref().map(|(_, _, len)| *len));
        }
    }

    /// Returns the part of the log that should be written to disk in the background, as file, position and length, and marks it as
    /// begun. Returns `None` while the log is shorter than `from` or less than [`SYNC_PIECE`] is new.
    pub(super) fn next_to_sync(&mut self, from: u64) -> Option<(Arc<dyn DiskFile>, u64, u64)> {
        let begun = self.begun_sync.max(self.log.synced.unwrap_or(0));
        let len = self.log.len.saturating_sub(begun);
        if self.log.len < from || len < SYNC_PIECE {
            return None;
        }
        self.begun_sync = self.log.len;
        Some((self.log.file.clone(), begun, len))
    }
}

/// The identity of the file at `path`; `None` if there is none.
fn id_at(path: &Path) -> Option<FileId> {
    std::fs::symlink_metadata(path).ok().map(|metadata| FileId::of(&metadata))
}

#[derive(Debug)]
pub(super) struct WriteError {
    pub(super) error: LogError,
    /// Whether the partly written bytes were removed.
    pub(super) is_undone: bool,
}

impl OwnFile {
    fn open(disk: &dyn Disk, path: PathBuf, len: u64) -> Result<Self, LogError> {
        let failed = |error| disk::failed(&path, "open", error);
        let file = disk.open(&path).map_err(failed)?;
        if file.size().map_err(failed)? != len {
            file.set_len(len).map_err(failed)?;
        }
        Ok(Self { file, path, len, synced: None })
    }

    /// Appends all bytes, or removes what was written of them.
    fn append(&mut self, bytes: &[u8]) -> Result<(), WriteError> {
        if let Err(error) = disk::write_all(&*self.file, bytes, self.len) {
            let is_undone = self.file.set_len(self.len).is_ok();
            return Err(WriteError { error: disk::failed(&self.path, "write", error), is_undone });
        }
        self.len += bytes.len() as u64;
        Ok(())
    }

    /// Appends the bytes in `waiting` and clears it. After an error they stay, and the next call writes them to the same position.
    fn append_waiting(&mut self, waiting: &mut Vec<u8>) -> Result<(), LogError> {
        if waiting.is_empty() {
            return Ok(());
        }
        let written = disk::write_all(&*self.file, waiting, self.len);
        written.map_err(|error| disk::failed(&self.path, "write", error))?;
        self.len += waiting.len() as u64;
        waiting.clear();
        Ok(())
    }
}

/// Creates the three files of a segment without records.
///
/// # Errors
/// If a file can't be written.
pub(in crate::write) fn write_empty(disk: &dyn Disk, directory: &Path, base: Offset) -> Result<(), LogError> {
    let files = [FileType::OffsetIndex, FileType::TimeIndex, FileType::Log];
    files.into_iter().try_for_each(|file_type| disk::replace(disk, &path(directory, base, file_type), &[]))
}

/// Like [`write_empty`], and gives the files `access` if there is one.
///
/// # Errors
/// If a file can't be written, or can't get the access.
pub(super) fn write_empty_with(
    disk: &dyn Disk,
    directory: &Path,
    base: Offset,
    access: Option<Access>,
) -> Result<(), LogError> {
    write_empty(disk, directory, base)?;
    let Some(access) = access else { return Ok(()) };
    let files = [FileType::OffsetIndex, FileType::TimeIndex, FileType::Log]
        .map(|file_type| path(directory, base, file_type));
    files.iter().try_for_each(|path| access.for_new_file().give_to(path).map_err(access::failed(path)))
}

/// Replaces the indexes of a segment. Removes its transaction index if it needs none.
///
/// # Errors
/// If a file can't be written or removed.
pub(in crate::write) fn write_indexes(
    disk: &dyn Disk,
    directory: &Path,
    base: Offset,
    indexes: &IndexBytes,
) -> Result<(), LogError> {
    if indexes.transactions.is_empty() {
        disk::remove_if_there(disk, &path(directory, base, FileType::TxnIndex))?;
    }
    indexes
        .files()
        .try_for_each(|(file_type, bytes)| disk::replace(disk, &path(directory, base, file_type), bytes))
}
