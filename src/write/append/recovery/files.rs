//! Finds the files of a partition directory that recovery removes or renames.

use std::collections::BTreeSet;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::format::batch::Limits;
use crate::format::names::{self, FileState, FileType, SegmentFile};
use crate::log::LogError;
use crate::log::derived::producers::Producers;
use crate::log::derived::saved::read_snapshot;
use crate::log::partition::Partition;
use crate::log::segment::Segment;
use crate::log::source::local::partition_at;
use crate::storage::files;
use crate::storage::files::disk::TEMPORARY;
use crate::units::{Offset, TopicPartition};

/// The removals and renames that a partition directory needs.
#[derive(Debug, Default)]
pub(super) struct Files {
    /// Files that an interrupted deletion, compaction or segment split left, indexes without a log, and temporary files.
    pub(super) obsolete: Vec<PathBuf>,
    /// Files of complete swaps, and their new names. A log comes after its indexes.
    pub(super) renames: Vec<(PathBuf, PathBuf)>,
    /// The offsets of the producer snapshots.
    pub(super) snapshots: BTreeSet<Offset>,
    /// Segments whose offset or time index is missing, or whose transaction index may belong to the replaced segment.
    lacking: BTreeSet<Offset>,
    /// Segments that come from a `.swap` file and replace others.
    swapped: BTreeSet<Offset>,
}

impl Files {
    /// Compares the files of a directory with `segments`, in which complete swaps have already replaced other segments.
    pub(super) fn list(directory: &Path, segments: &[Arc<Segment>]) -> Result<Self, LogError> {
        let all: Vec<String> =
            files::list(directory)?.filter_map(|entry| entry.file_name().into_string().ok()).collect();
        let mut found: Vec<SegmentFile> = all.iter().filter_map(|name| SegmentFile::parse(name)).collect();
        // Sort the log of a segment behind its other files.
        found.sort_by_key(|file| (file.base, file.file_type == FileType::Log));
        let from_swap: BTreeSet<Offset> =
            segments.iter().filter(|one| is_swap(one)).map(|one| one.base).collect();
        let live: BTreeSet<Offset> = segments.iter().map(|segment| segment.base).collect();
        let mut files = Self::default();
        files
            .obsolete
            .extend(all.iter().filter(|name| is_half_written(name)).map(|name| directory.join(name)));
        for file in &found {
            let path = directory.join(file.to_string());
            match (file.state, file.file_type) {
                (FileState::Live, FileType::Snapshot) => {
                    files.snapshots.insert(file.base);
                }
                (FileState::Swap, _) if from_swap.contains(&file.base) => {
                    let name = SegmentFile { state: FileState::Live, ..*file };
                    files.renames.push((path, directory.join(name.to_string())));
                }
                // A swap replaces the segment with its name and all others that it was made from.
                (FileState::Live, _) if live.contains(&file.base) && !from_swap.contains(&file.base) => {}
                (FileState::Live, file_type)
                    if file_type != FileType::Log && from_swap.contains(&file.base) =>
                {
                    let swapped = SegmentFile { state: FileState::Swap, ..*file };
                    // If there is no `.swap` of this type, the file was already renamed and belongs to the new segment.
                    if found.contains(&swapped) {
                        files.obsolete.push(path);
                    }
                }
                _ => files.obsolete.push(path),
            }
        }
        let has = |base: Offset, file_type, state| found.contains(&SegmentFile { base, file_type, state });
        let lacks = |base: &Offset| {
            let is_swap = from_swap.contains(base);
            let state = if is_swap { FileState::Swap } else { FileState::Live };
            // A live transaction index beside a swap can be the old segment's, or the new one that was already renamed.
            let has_old = is_swap && has(*base, FileType::TxnIndex, FileState::Live);
            !has(*base, FileType::OffsetIndex, state) || !has(*base, FileType::TimeIndex, state) || has_old
        };
        files.lacking = live.iter().copied().filter(lacks).collect();
        files.swapped = from_swap;
        Ok(files)
    }

    /// Whether no file has to be removed or renamed.
    pub(super) fn is_tidy(&self) -> bool {
        self.obsolete.is_empty() && self.renames.is_empty()
    }

    /// The logs that will be removed because a swap replaces them.
    pub(super) fn replaced(&self) -> impl Iterator<Item = &PathBuf> {
        self.obsolete.iter().filter(|path| {
            let file = path.file_name().and_then(|name| SegmentFile::parse(name.to_str()?));
            file.is_some_and(|file| file == SegmentFile::live(file.base, FileType::Log))
        })
    }

    pub(super) fn lacks_index(&self, base: Offset) -> bool {
        self.lacking.contains(&base)
    }

    /// Whether the segment comes from a `.swap` file. The segments that it replaces are only removed if it is sound.
    pub(super) fn is_swapped(&self, base: Offset) -> bool {
        self.swapped.contains(&base)
    }

    /// The producers in the snapshot at this offset; `None` without a sound snapshot.
    pub(super) fn producers_at(&self, directory: &Path, at: Offset) -> Option<Producers> {
        self.snapshots.contains(&at).then(|| read_snapshot(directory, at)).flatten()
    }
}

/// Lists a partition's segments from its directory, without checkpoints or cached state.
///
/// # Errors
/// If the directory can't be listed.
pub(in crate::write) fn segments_of(
    directory: &Path,
    name: &TopicPartition,
    limits: Limits,
) -> Result<Arc<[Arc<Segment>]>, LogError> {
    partition_of(directory, name, limits).segments()
}

/// A partition with no other information than its directory.
pub(in crate::write) fn partition_of(directory: &Path, name: &TopicPartition, limits: Limits) -> Partition {
    partition_at(directory, name.clone(), NonZeroUsize::MIN, limits)
}

/// Whether this is a temporary file of a write that a crash interrupted.
fn is_half_written(name: &str) -> bool {
    let Some(name) = name.strip_suffix(TEMPORARY) else { return false };
    name == names::LEADER_EPOCHS
        || name == names::PARTITION_METADATA
        || SegmentFile::parse(name).is_some_and(|file| file.state == FileState::Live)
}

/// Returns the first `.log` in a directory that is no regular file, for example a symbolic link to another disk. A broker may read it.
pub(in crate::write) fn odd_log(directory: &Path) -> Result<Option<PathBuf>, LogError> {
    let is_odd = |entry: &files::Entry| {
        let file = entry.segment_file();
        file.is_some_and(|file| {
            file.file_type == FileType::Log && matches!(file.state, FileState::Live | FileState::Swap)
        }) && !entry.file_type().is_ok_and(rustix::fs::FileType::is_file)
    };
    Ok(files::list(directory)?.filter(is_odd).map(|entry| entry.path()).min())
}

pub(in crate::write) fn is_swap(segment: &Segment) -> bool {
    name_of(segment).is_some_and(|file| file.state == FileState::Swap)
}

/// The parsed name of a segment's log; `None` if a broker wouldn't give it this name.
pub(in crate::write) fn name_of(segment: &Segment) -> Option<SegmentFile> {
    SegmentFile::parse(segment.path.file_name()?.to_str()?)
}
