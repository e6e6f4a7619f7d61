//! The segments that a compaction writes. Their files are called `.cleaned` until they are complete and durable. Loaders delete
//! `.cleaned` files.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::format::index::{AbortedTxn, relative};
use crate::format::names::{FileState, FileType, SegmentFile};
use crate::log::LogError;
use crate::log::derived::indexing::{Appended, IndexBuilder, IndexBytes, MAX_SEGMENT_BYTES};
use crate::storage::files::access::{self, Access};
use crate::storage::files::disk::{self, Disk};
use crate::units::{Offset, Position, Timestamp};
use crate::write::upkeep::compaction::aligned::LogFile;

/// The files of a segment. The log is renamed last, so that the others are there when it appears.
pub(super) const FILE_TYPES: [FileType; 4] =
    [FileType::OffsetIndex, FileType::TimeIndex, FileType::TxnIndex, FileType::Log];

/// A new segment that is being written.
#[derive(Debug)]
pub(super) struct CleanedSegment {
    pub(super) base: Offset,
    directory: PathBuf,
    pub(super) log: Arc<LogFile>,
    /// Length of the log in bytes.
    len: u64,
    indexes: IndexBytes,
}

/// A batch of a new segment.
#[derive(Debug, Clone, Copy)]
pub(super) struct CleanedBatch {
    pub(super) len: u64,
    pub(super) first_offset: Offset,
    pub(super) last_offset: Offset,
    pub(super) max_timestamp: Timestamp,
    /// The entry for the transaction index, if the batch is an abort marker.
    pub(super) aborted: Option<AbortedTxn>,
}

impl CleanedSegment {
    /// Begins a segment. Overwrites files that an interrupted compaction left.
    ///
    /// # Errors
    /// If the log can't be opened or emptied.
    pub(super) fn create(
        disk: &dyn Disk,
        directory: &Path,
        base: Offset,
        interval_bytes: u64,
    ) -> Result<Self, LogError> {
        let path = path(directory, base, FileType::Log, FileState::Cleaned);
        let open = || {
            let file = disk.open(&path)?;
            file.set_len(0)?;
            Ok(file)
        };
        let file = open().map_err(|error| disk::failed(&path, "open", error))?;
        Ok(Self {
            base,
            directory: directory.to_owned(),
            log: Arc::new(LogFile { path, file }),
            len: 0,
            indexes: IndexBytes::new(base, IndexBuilder::new(interval_bytes)),
        })
    }

    pub(super) const fn len(&self) -> u64 {
        self.len
    }

    /// Whether the batch fits into this segment: its relative offset and its position must fit into 31 bits.
    pub(super) fn has_room(&self, batch: &CleanedBatch) -> bool {
        self.len == 0
            || relative(batch.last_offset, self.base).is_some() && self.len + batch.len <= MAX_SEGMENT_BYTES
    }

    /// Adds a batch to the indexes. Its bytes are written elsewhere.
    pub(super) fn note(&mut self, batch: &CleanedBatch) {
        let CleanedBatch { len, last_offset, max_timestamp, aborted, .. } = *batch;
        self.indexes.append(&Appended { position: Position(self.len), len, last_offset, max_timestamp });
        self.indexes.abort(aborted);
        self.len += len;
    }

    /// Writes the indexes, sets the log's modification time and makes all files durable.
    ///
    /// # Errors
    /// If a file can't be written or synced.
    pub(super) fn finish(&mut self, disk: &dyn Disk, modified: Timestamp) -> Result<(), LogError> {
        self.indexes.close();
        let path = |file_type| path(&self.directory, self.base, file_type, FileState::Cleaned);
        for (file_type, bytes) in self.indexes.files() {
            disk::write_whole(disk, &path(file_type), bytes)?;
        }
        if self.indexes.transactions.is_empty() {
            disk::remove_if_there(disk, &path(FileType::TxnIndex))?;
        }
        let LogFile { path, file } = &*self.log;
        let make_durable = || {
            // Releases disk space that was allocated ahead.
            file.set_len(self.len)?;
            // Retention uses the modification time for records without timestamps (magic 0).
            file.set_modified(modified)?;
            file.sync()
        };
        make_durable().map_err(|error| disk::failed(path, "sync", error))
    }
}

/// Gives the complete segments `new` only the permissions that all segments `old` have, from which they were made.
///
/// # Errors
/// If the access of a file can't be read or set.
pub(super) fn give_access(directory: &Path, new: &[Offset], old: &[Offset]) -> Result<(), LogError> {
    let files = |bases: &[Offset], file_type, state| -> Vec<PathBuf> {
        bases
            .iter()
            .map(|base| path(directory, *base, file_type, state))
            .filter(|path| path.exists())
            .collect()
    };
    let of_old =
        |file_type| Access::of_all(files(old, file_type, FileState::Live)).map_err(access::failed(directory));
    let Some(of_logs) = of_old(FileType::Log)? else { return Ok(()) };
    for file_type in FILE_TYPES {
        let access = of_old(file_type)?.map_or(of_logs, |of_type| of_logs.and(of_type)).for_new_file();
        for path in files(new, file_type, FileState::Cleaned) {
            access.give_to(&path).map_err(access::failed(&path))?;
        }
    }
    Ok(())
}

/// The path of a segment's file in this state.
pub(super) fn path(directory: &Path, base: Offset, file_type: FileType, state: FileState) -> PathBuf {
    directory.join(SegmentFile { base, file_type, state }.to_string())
}
