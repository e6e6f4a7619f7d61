//! Evidence about the records that a partition has had, from the names of its files.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::format::names::{FileState, FileType, PackedSegment, TieredFile, TieredType};
use crate::storage::files;
use crate::units::Offset;

/// The names in a partition's directory that tell of other segments.
#[derive(Debug, Default)]
pub(super) struct Witnesses {
    /// The base offsets of indexes that have no log in any state. A broker renames a log before it deletes it.
    pub(super) lone_indexes: BTreeSet<Offset>,
    /// The offset of the newest producer snapshot. The log had reached it.
    pub(super) last_snapshot: Option<Offset>,
    /// The highest base offset of the files that are being deleted or swapped.
    pub(super) last_leftover: Option<Offset>,
    /// The `.log.deleted` files, and logs under names that Kafka doesn't give. No reader of the partition gets their records.
    pub(super) unread_logs: Vec<PathBuf>,
}

impl Witnesses {
    /// Reads the names. The listing of the segments reports a directory that can't be read.
    pub(super) fn of(directory: &Path) -> Self {
        let mut found = Self::default();
        let mut explained = BTreeSet::new();
        for entry in files::read_dir(directory).into_iter().flatten().flatten() {
            let Some(name) = entry.segment_file() else {
                let path = entry.path();
                match TieredFile::parse(files::name_of(&path)) {
                    Some(TieredFile { base, file_type: TieredType::File(FileType::Log), .. }) => {
                        explained.insert(base);
                    }
                    Some(TieredFile { base, .. }) => found.lone_indexes.extend([base]),
                    None => match PackedSegment::parse(files::name_of(&path)) {
                        Some(log) => explained.extend([log.base]),
                        // macOS saves a file's attributes under such a name.
                        None if files::name_of(&path).starts_with("._") => {}
                        None if files::name_of(&path).contains(".log") => found.unread_logs.push(path),
                        None => {}
                    },
                }
                continue;
            };
            if (name.state, name.file_type) == (FileState::Deleted, FileType::Log) {
                found.unread_logs.push(entry.path());
            }
            match (name.state, name.file_type) {
                (FileState::Live, FileType::Snapshot) => {
                    found.last_snapshot = found.last_snapshot.max(Some(name.base));
                }
                (_, FileType::Snapshot) => {}
                (FileState::Live, FileType::Log) => {
                    explained.insert(name.base);
                }
                (FileState::Live, _) => {
                    found.lone_indexes.insert(name.base);
                }
                _ => {
                    explained.insert(name.base);
                    found.last_leftover = found.last_leftover.max(Some(name.base));
                }
            }
        }
        found.lone_indexes.retain(|base| !explained.contains(base));
        found
    }
}
