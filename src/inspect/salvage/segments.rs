//! Writes new segments: their logs, indexes and producer snapshots.

use std::path::{Path, PathBuf};
use std::time::SystemTime;

use crate::format::index::relative;
use crate::format::names::FileType;
use crate::format::snapshot;
use crate::log::LogError;
use crate::log::derived::indexing::{Appended, IndexBuilder, IndexBytes, MAX_SEGMENT_BYTES};
use crate::log::derived::producers::Producers;
use crate::log::segment::beside::live_path as path;
use crate::storage::files::durable::{self, NewFile};
use crate::units::{Offset, Position, Timestamp};

/// A batch to write.
#[derive(Debug, Clone, Copy)]
pub(super) struct NewBatch<'a> {
    pub(super) bytes: &'a [u8],
    pub(super) first: Offset,
    pub(super) last: Offset,
    pub(super) max_timestamp: Timestamp,
}

/// Where segments are written; `None` if nothing is written.
pub(super) type Directory = Option<PathBuf>;

/// A new segment that is being written.
#[derive(Debug)]
pub(super) struct NewSegment {
    base: Offset,
    directory: Directory,
    log: Option<NewFile>,
    /// The modification time of the source. Retention uses it if records have no timestamps.
    modified: Option<SystemTime>,
    bytes: u64,
    pub(super) indexes: IndexBytes,
}

impl NewSegment {
    /// Begins an empty segment.
    ///
    /// # Errors
    /// If the log can't be created.
    pub(super) fn create(
        directory: Directory,
        base: Offset,
        modified: Option<SystemTime>,
        builder: IndexBuilder,
    ) -> Result<Self, LogError> {
        let log = directory.as_deref().map(|directory| NewFile::create(path(directory, base, FileType::Log)));
        let indexes = IndexBytes::new(base, builder);
        Ok(Self { base, log: log.transpose()?, directory, modified, bytes: 0, indexes })
    }

    /// Whether the segment has room for a batch: index entries have 31 bits for relative offsets and positions (KAFKA-6264).
    pub(super) fn takes(&self, batch: &NewBatch<'_>) -> bool {
        takes_offset(self.base, batch)
            && self.bytes.saturating_add(batch.bytes.len() as u64) <= MAX_SEGMENT_BYTES
    }

    /// Adds a batch. Check [`Self::takes`] first.
    ///
    /// # Errors
    /// If the log can't be written.
    pub(super) fn append(&mut self, batch: &NewBatch<'_>) -> Result<(), LogError> {
        let len = batch.bytes.len() as u64;
        let (position, last_offset) = (Position(self.bytes), batch.last);
        let appended = Appended { position, len, last_offset, max_timestamp: batch.max_timestamp };
        self.indexes.append(&appended);
        if let Some(log) = &mut self.log {
            log.write(batch.bytes)?;
        }
        self.bytes += len;
        Ok(())
    }

    /// Writes the indexes and closes the segment as a broker does: the last entry of the time index has the largest timestamp.
    ///
    /// # Errors
    /// If a file can't be written.
    pub(super) fn close(mut self) -> Result<(), LogError> {
        self.indexes.close();
        let (Some(log), Some(directory)) = (self.log, self.directory) else { return Ok(()) };
        for (file_type, bytes) in self.indexes.files() {
            durable::write(path(&directory, self.base, file_type), bytes)?;
        }
        log.finish(self.modified)
    }
}

/// Whether the offsets of a batch fit into a segment with this base offset.
pub(super) fn takes_offset(base: Offset, batch: &NewBatch<'_>) -> bool {
    batch.first >= base && relative(batch.last, base).is_some()
}

/// Writes the producer snapshot for an offset.
///
/// # Errors
/// If the file can't be written.
pub(super) fn write_snapshot(directory: &Path, at: Offset, producers: &Producers) -> Result<(), LogError> {
    durable::write(path(directory, at, FileType::Snapshot), &snapshot::format(&producers.snapshot()))
}
