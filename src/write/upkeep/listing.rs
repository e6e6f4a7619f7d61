//! Lists the segments of a directory from names, sizes and modification times, without reading logs.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use crate::format::batch::Limits;
use crate::format::index::{OffsetIndex, TIME_ENTRY_LEN, TimeEntry};
use crate::format::names::{FileState, FileType, SegmentFile};
use crate::log::LogError;
use crate::log::batches::heads::first_header;
use crate::log::batches::scan::{Scanner, Start, Step, Tail};
use crate::log::segment::beside::{MAX_INDEX_BYTES, live_path};
use crate::log::segment::time_hint::entry;
use crate::storage::files::{self, SourceFile};
use crate::units::{Offset, Position, Timestamp};

/// A segment, as seen in its directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListedSegment {
    /// The base offset, from the file name.
    pub base: Offset,
    /// Length of the log in bytes.
    pub len: u64,
    /// The modification time of the log, in milliseconds since 1970.
    pub modified: Timestamp,
}

/// The largest timestamp of a segment, and where it comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LargestTimestamp {
    /// In milliseconds since 1970.
    pub timestamp: Timestamp,
    /// Where the timestamp was found.
    pub from: TimeSource,
}

/// Where a segment's largest timestamp was found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TimeSource {
    /// In the last entry of the time index.
    TimeIndex,
    /// In the batches, because the time index is missing or wrong.
    Log,
    /// In the file's modification time, because the records have no timestamps (before Kafka 0.10).
    File,
}

/// Returns the segments of a partition's directory, in the order of their base offsets.
///
/// # Errors
/// If the directory can't be listed, or a log's metadata can't be read.
pub fn segments(directory: &Path) -> Result<Vec<ListedSegment>, LogError> {
    let failed = |error| LogError::io(directory, "list", error);
    let mut found = Vec::new();
    for entry in files::read_dir(directory).map_err(failed)? {
        let entry = entry.map_err(failed)?;
        let file = entry.segment_file();
        let Some(file) = file.filter(|file| *file == SegmentFile::live(file.base, FileType::Log)) else {
            continue;
        };
        let metadata = match entry.metadata() {
            Ok(metadata) => metadata,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => continue,
            // Don't skip it: the segment would look deleted, and its other files would be removed.
            Err(error) => return Err(LogError::io(&entry.path(), "stat", error)),
        };
        let modified = Timestamp(metadata.mtime().saturating_mul(1000) + metadata.mtime_nsec() / 1_000_000);
        found.push(ListedSegment { base: file.base, len: metadata.len(), modified });
    }
    found.sort_by_key(|segment| segment.base);
    Ok(found)
}

/// Whether an interrupted compaction has left a log under its `.swap` name.
///
/// # Errors
/// If the directory can't be listed.
pub(in crate::write) fn has_swap(directory: &Path) -> Result<bool, LogError> {
    let mut found = files::list(directory)?.filter_map(|entry| entry.segment_file());
    Ok(found.any(|file| (file.file_type, file.state) == (FileType::Log, FileState::Swap)))
}

impl ListedSegment {
    /// The path of the segment's log.
    pub fn path(&self, directory: &Path) -> PathBuf {
        live_path(directory, self.base, FileType::Log)
    }

    /// Returns the largest timestamp: from the time index if that is plausible, else from the batches. If those have no timestamps, it
    /// is the file's modification time. `next_segment_offset` is the base offset of the next segment.
    ///
    /// # Errors
    /// If the log can't be read.
    pub fn largest(
        &self,
        directory: &Path,
        next_segment_offset: Offset,
        limits: Limits,
    ) -> Result<LargestTimestamp, LogError> {
        TimeSearch { segment: self, directory, next_segment_offset, limits }.largest()
    }

    /// Like [`Self::largest`], but believes the time index only if a batch has its last offset and timestamp. Otherwise reads the
    /// whole log. Use this before deleting the segment.
    ///
    /// # Errors
    /// If the log can't be read.
    pub fn confirmed(
        &self,
        directory: &Path,
        next_segment_offset: Offset,
        limits: Limits,
    ) -> Result<LargestTimestamp, LogError> {
        TimeSearch { segment: self, directory, next_segment_offset, limits }.confirmed()
    }

    /// Returns the largest timestamp of all batches. Reads the whole log.
    ///
    /// # Errors
    /// If the log can't be read.
    pub fn largest_of_batches(
        &self,
        directory: &Path,
        next_segment_offset: Offset,
        limits: Limits,
    ) -> Result<LargestTimestamp, LogError> {
        TimeSearch { segment: self, directory, next_segment_offset, limits }.largest_of_batches()
    }
}

/// Finds the largest timestamp in the files of a segment.
struct TimeSearch<'a> {
    segment: &'a ListedSegment,
    directory: &'a Path,
    next_segment_offset: Offset,
    limits: Limits,
}

impl TimeSearch<'_> {
    fn path(&self) -> PathBuf {
        self.segment.path(self.directory)
    }

    fn largest(&self) -> Result<LargestTimestamp, LogError> {
        let by_file = LargestTimestamp { timestamp: self.segment.modified, from: TimeSource::File };
        if self.segment.len == 0 {
            return Ok(by_file);
        }
        match self.last_entry() {
            // The index of the active segment may lack the newest batches, so read what follows its last entry.
            Some(entry) if self.next_segment_offset == Offset(i64::MAX) => {
                return self.largest_from(entry);
            }
            Some(entry) => {
                return Ok(LargestTimestamp { timestamp: entry.timestamp, from: TimeSource::TimeIndex });
            }
            None => {}
        }
        if !self.first_has_time() {
            return Ok(by_file);
        }
        self.largest_of_batches()
    }

    fn confirmed(&self) -> Result<LargestTimestamp, LogError> {
        let largest = self.largest()?;
        if largest.from != TimeSource::TimeIndex || self.is_confirmed()? {
            return Ok(largest);
        }
        self.largest_of_batches()
    }

    fn largest_of_batches(&self) -> Result<LargestTimestamp, LogError> {
        let timestamp = self.newest(self.scan(Position(0))?)?;
        Ok(if timestamp.0 >= 0 {
            LargestTimestamp { timestamp, from: TimeSource::Log }
        } else {
            LargestTimestamp { timestamp: self.segment.modified, from: TimeSource::File }
        })
    }

    /// The larger one of `entry` and the timestamps of all later batches.
    fn largest_from(&self, entry: TimeEntry) -> Result<LargestTimestamp, LogError> {
        let timestamp = self.newest(self.scan_at(entry.offset)?)?;
        Ok(if timestamp > entry.timestamp {
            LargestTimestamp { timestamp, from: TimeSource::Log }
        } else {
            LargestTimestamp { timestamp: entry.timestamp, from: TimeSource::TimeIndex }
        })
    }

    /// The largest timestamp of the batches that `scanner` finds. If there is damage, it is at least the modification time, since the
    /// damaged records may be that new.
    fn newest(&self, mut scanner: Scanner<SourceFile>) -> Result<Timestamp, LogError> {
        let mut newest = Timestamp::NONE;
        loop {
            match scanner.step_within_limit().map_err(|error| LogError::io(&self.path(), "read", error))? {
                Step::Batch { batch, .. } => newest = newest.max(batch.header.max_timestamp),
                Step::Damage(_) | Step::End(Tail::Bad(_)) if newest < self.segment.modified => {
                    newest = self.segment.modified;
                }
                Step::Damage(_) => {}
                Step::End(_) => return Ok(newest),
            }
        }
    }

    /// A scanner that begins at or before the batch with this offset.
    fn scan_at(&self, offset: Offset) -> Result<Scanner<SourceFile>, LogError> {
        let index = live_path(self.directory, self.segment.base, FileType::OffsetIndex);
        let index = files::read_small(&index, MAX_INDEX_BYTES).unwrap_or_default();
        let position = OffsetIndex::new(self.segment.base, &index).floor(offset.plus(-1));
        let position = position.map_or(Position(0), |floor| floor.position);
        self.scan(position)
    }

    fn scan(&self, position: Position) -> Result<Scanner<SourceFile>, LogError> {
        let path = self.path();
        let file = files::open(&path).map_err(|error| LogError::io(&path, "read", error))?;
        let start = Start::new(position, self.segment.base, self.next_segment_offset);
        Ok(Scanner::new(file, self.segment.len, start, self.limits))
    }

    fn is_confirmed(&self) -> Result<bool, LogError> {
        let Some(entry) = self.last_entry() else { return Ok(false) };
        let mut scanner = self.scan_at(entry.offset)?;
        let failed = |error| LogError::io(&self.path(), "read", error);
        loop {
            match scanner.step_within_limit().map_err(failed)? {
                Step::Batch { batch, .. } if batch.header.last_offset >= entry.offset => {
                    let header = &batch.header;
                    return Ok(
                        header.first_known() <= entry.offset && header.max_timestamp == entry.timestamp
                    );
                }
                Step::Batch { .. } => {}
                Step::Damage(_) | Step::End(_) => return Ok(false),
            }
        }
    }

    /// The last entry of the time index; `None` if there is none, or if its offset is not in this segment.
    fn last_entry(&self) -> Option<TimeEntry> {
        let path = live_path(self.directory, self.segment.base, FileType::TimeIndex);
        let (index, metadata) = files::open_with_metadata(&path).ok()?;
        let len = metadata.len();
        let count = len / TIME_ENTRY_LEN as u64;
        if !len.is_multiple_of(TIME_ENTRY_LEN as u64) {
            return None;
        }
        // A preallocated index ends in zeros: search for the last real entry.
        let (mut low, mut high) = (0, count);
        let last = |number: u64| entry(&index, number.checked_sub(1)?);
        if last(count).is_none() {
            while low < high {
                let middle = low + (high - low) / 2;
                if entry(&index, middle).is_none() { high = middle } else { low = middle + 1 }
            }
        } else {
            low = count;
        }
        let entry = last(low)?;
        let offset = self.segment.base.plus(i64::from(entry.relative_offset()));
        let timestamp = entry.timestamp();
        (timestamp.0 >= 0 && offset >= self.segment.base && offset < self.next_segment_offset)
            .then_some(TimeEntry { timestamp, offset })
    }

    /// Whether the first batch has timestamps, that is, magic 1 or higher.
    fn first_has_time(&self) -> bool {
        let Ok(file) = files::open(&self.path()) else { return true };
        first_header(&file).ok().flatten().is_some_and(|header| header.magic > 0)
    }
}
