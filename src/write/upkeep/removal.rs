//! Removes segments in two steps, as Kafka does: their files are renamed to `.deleted`, which no loader reads, and removed after a
//! delay.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use crate::format::names::{FileState, FileType, SegmentFile};
use crate::log::LogError;
use crate::storage::files;
use crate::storage::files::disk::{self, Disk};
use crate::units::Offset;

/// The files of a segment. The log comes first, because loaders ignore the others without it.
const FILE_TYPES: [FileType; 4] =
    [FileType::Log, FileType::OffsetIndex, FileType::TimeIndex, FileType::TxnIndex];

/// Files that were renamed to `.deleted`, and when to remove them.
#[derive(Debug, Default)]
pub(in crate::write) struct SetAside {
    files: HashMap<PathBuf, Instant>,
}

impl SetAside {
    /// Adds a file that will be removed after `delay`. A file that was added before keeps its time.
    pub(in crate::write) fn add(&mut self, path: PathBuf, delay: Duration) {
        let now = Instant::now();
        self.files.entry(path).or_insert_with(|| now.checked_add(delay).unwrap_or(now));
    }

    /// Takes the files that are due, or all of them, out of the list.
    pub(in crate::write) fn take(&mut self, due: Due) -> Vec<PathBuf> {
        let now = Instant::now();
        let is_due = |_: &PathBuf, at: &mut Instant| due == Due::All || *at <= now;
        self.files.extract_if(is_due).map(|(path, _)| path).collect()
    }
}

/// Which `.deleted` files to remove.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Due {
    /// Only those whose delay is over.
    Now,
    /// All, without waiting.
    All,
}

/// Renames the files of a segment to `.deleted`, and passes each new path to `on_rename`. The caller has to sync the directory.
///
/// # Errors
/// If a file can't be renamed.
pub(in crate::write) fn set_aside(
    disk: &dyn Disk,
    directory: &Path,
    base: Offset,
    on_rename: &dyn Fn(PathBuf),
) -> Result<(), LogError> {
    FILE_TYPES
        .into_iter()
        .try_for_each(|file_type| set_file_aside(disk, directory, base, file_type, on_rename))
}

/// Renames the producer snapshot at an offset to `.deleted`, like [`set_aside`].
///
/// # Errors
/// If the file can't be renamed.
pub(in crate::write) fn set_snapshot_aside(
    disk: &dyn Disk,
    directory: &Path,
    at: Offset,
    on_rename: &dyn Fn(PathBuf),
) -> Result<(), LogError> {
    set_file_aside(disk, directory, at, FileType::Snapshot, on_rename)
}

fn set_file_aside(
    disk: &dyn Disk,
    directory: &Path,
    base: Offset,
    file_type: FileType,
    on_rename: &dyn Fn(PathBuf),
) -> Result<(), LogError> {
    let live = SegmentFile::live(base, file_type);
    let from = directory.join(live.to_string());
    let to = directory.join(SegmentFile { state: FileState::Deleted, ..live }.to_string());
    // Most segments have no transaction index.
    if disk::rename_if_there(disk, &from, &to)? {
        on_rename(to);
    }
    Ok(())
}

/// Finds files that an earlier process should have removed: `.deleted` files, and files of segments below `first`, the first segment.
///
/// # Errors
/// If the directory can't be listed.
pub(in crate::write) fn left_over(directory: &Path, first: Offset) -> Result<Vec<PathBuf>, LogError> {
    let is_left = |entry: &files::Entry| {
        entry.segment_file().is_some_and(|file| match file.state {
            FileState::Deleted => true,
            FileState::Live => file.base < first && FILE_TYPES.contains(&file.file_type),
            FileState::Cleaned | FileState::Swap => false,
        })
    };
    Ok(files::list(directory)?.filter(is_left).map(|entry| entry.path()).collect())
}
