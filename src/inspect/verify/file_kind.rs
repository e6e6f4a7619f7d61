//! Recognises the files that can be checked by themselves.

use std::path::Path;

use crate::format::names::{self, FileType, KraftSnapshot, SegmentFile};
use crate::storage::files;

/// The kind of a file, by its name.
pub(super) enum FileKind {
    Index(SegmentFile),
    Small,
    Kraft,
}

impl FileKind {
    pub(super) fn of(path: &Path) -> Option<Self> {
        let name = path.file_name()?.to_str()?;
        let small =
            [names::PARTITION_METADATA, names::LEADER_EPOCHS, names::QUORUM_STATE, names::META_PROPERTIES];
        if small.contains(&name) || names::OFFSET_CHECKPOINTS.contains(&name) {
            return Some(Self::Small);
        }
        if name == names::BOOTSTRAP_CHECKPOINT || KraftSnapshot::parse(name).is_some() {
            return Some(Self::Kraft);
        }
        let file = SegmentFile::parse(name)?;
        match file.file_type {
            FileType::Log => None,
            FileType::Snapshot => Some(Self::Small),
            _ => Some(Self::Index(file)),
        }
    }
}

/// Whether [`single_file`](super::single_file) can check `path`. Logs are sources of their own.
pub fn is_single_file(path: &Path) -> bool {
    files::is_file(path) && FileKind::of(path).is_some()
}
