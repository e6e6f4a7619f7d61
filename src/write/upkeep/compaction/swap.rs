//! Replaces old segments by the new ones that were made from them. After a crash at any point, a loader finds either all old segments
//! or all new ones (KAFKA-2118, KAFKA-6264).
//!
//! | step | after a crash in this step, a loader |
//! |---|---|
//! | rename `.cleaned` to `.swap`, from the highest base offset down | deletes the new segments if one is still `.cleaned`, else uses them |
//! | rename the old segments to `.deleted` | uses the new segments |
//! | rename `.swap` to the final names | finishes the renames |
//!
//! The directory is synced after each step. Kafka syncs it only at the end. A file system may write renames in another order, and then
//! a crash could leave a mix of old and new segments, or neither.

use std::path::{Path, PathBuf};

use crate::format::names::FileState;
use crate::log::LogError;
use crate::storage::files::disk::{self, Disk};
use crate::units::Offset;
use crate::write::upkeep::compaction::cleaned::{FILE_TYPES, path};
use crate::write::upkeep::removal;

/// Replaces the segments with the base offsets `old` by the `.cleaned` ones with the base offsets `new`. Passes renamed old files to
/// `on_rename`.
///
/// # Errors
/// If a file can't be renamed. The next recovery finishes or undoes the replacement.
pub(super) fn replace(
    disk: &dyn Disk,
    directory: &Path,
    new: &[Offset],
    old: &[Offset],
    on_rename: &dyn Fn(PathBuf),
) -> Result<(), LogError> {
    for base in new.iter().rev() {
        rename_all(disk, directory, *base, FileState::Cleaned, FileState::Swap)?;
    }
    disk::sync_directory(disk, directory)?;
    for base in old {
        removal::set_aside(disk, directory, *base, on_rename)?;
    }
    // A producer snapshot belongs to the segment that begins at its offset, so it goes when that segment has no successor.
    for base in old.iter().filter(|base| !new.contains(base)) {
        removal::set_snapshot_aside(disk, directory, *base, on_rename)?;
    }
    disk::sync_directory(disk, directory)?;
    for base in new {
        rename_all(disk, directory, *base, FileState::Swap, FileState::Live)?;
    }
    disk::sync_directory(disk, directory)
}

fn rename_all(
    disk: &dyn Disk,
    directory: &Path,
    base: Offset,
    from: FileState,
    to: FileState,
) -> Result<(), LogError> {
    for file_type in FILE_TYPES {
        let (from, to) = (path(directory, base, file_type, from), path(directory, base, file_type, to));
        disk::rename_if_there(disk, &from, &to)?;
    }
    Ok(())
}
