//! Tells files apart, and the states of one file.

use std::fs::Metadata;
use std::hash::Hash;
use std::os::unix::fs::MetadataExt;
use std::time::{Duration, SystemTime};

use rustix::fs::FileType;
use siphasher::sip128::{Hasher128, SipHasher13};

use crate::storage::files::sys;

/// Identifies a segment. Only the source knows how it is made.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SegmentId(pub [u8; 16]);

/// A file's length and times.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct FileState {
    /// In bytes.
    pub len: u64,
    /// Differs after each change of the file, also of its rights.
    pub changed: SystemTime,
    /// When bytes were written last.
    pub modified: SystemTime,
}

/// Identifies a file, whatever its name is. Inode numbers are used again, so the time of birth belongs to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct FileId {
    /// The device.
    pub dev: u64,
    /// The inode.
    pub ino: u64,
    /// When the file was created, if the file system says so.
    pub born: Option<SystemTime>,
}

/// The part of [`Metadata`] that an archive can give too.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Stat {
    pub(crate) file_type: FileType,
    pub(crate) id: FileId,
    pub(crate) state: FileState,
    /// The space on the disk, in units of 512 bytes.
    pub(crate) blocks: u64,
    /// `None` in an archive, where all members can be read.
    pub(super) owner_and_mode: Option<(u32, u32)>,
}

impl Stat {
    pub(crate) const fn len(&self) -> u64 {
        self.state.len
    }

    pub(crate) fn is_file(&self) -> bool {
        self.file_type.is_file()
    }

    pub(crate) fn is_dir(&self) -> bool {
        self.file_type.is_dir()
    }

    pub(crate) fn is_symlink(&self) -> bool {
        self.file_type.is_symlink()
    }

    /// Whether this user may certainly list the directory. Then there is no need to try it.
    pub(crate) fn is_surely_listable(&self) -> bool {
        const READ_AND_ENTER: u32 = 0o500;
        self.owner_and_mode
            .is_none_or(|(uid, mode)| mode & READ_AND_ENTER == READ_AND_ENTER && uid == sys::effective_uid())
    }
}

impl From<&Metadata> for Stat {
    fn from(metadata: &Metadata) -> Self {
        Self {
            file_type: FileType::from_raw_mode(metadata.mode()),
            id: FileId::of(metadata),
            state: state_of(metadata),
            blocks: metadata.blocks(),
            owner_and_mode: Some((metadata.uid(), metadata.mode())),
        }
    }
}

impl FileId {
    /// Reads the identity from `metadata`.
    pub fn of(metadata: &Metadata) -> Self {
        Self { dev: metadata.dev(), ino: metadata.ino(), born: metadata.created().ok() }
    }
}

impl From<FileId> for SegmentId {
    fn from(file: FileId) -> Self {
        // Must be the same in each run of topicfs, because measurements are saved under it.
        let mut hasher = SipHasher13::new();
        file.hash(&mut hasher);
        Self(hasher.finish128().as_bytes())
    }
}

/// Reads length and times from `metadata`.
pub(super) fn state_of(metadata: &Metadata) -> FileState {
    let modified = metadata.modified().unwrap_or(SystemTime::UNIX_EPOCH);
    FileState { len: metadata.len(), changed: changed(metadata), modified }
}

/// Returns the time of the last change (ctime). Unlike the time of modification it can't be set, and it also changes with rights.
pub fn changed(metadata: &Metadata) -> SystemTime {
    let seconds = Duration::from_secs(u64::try_from(metadata.ctime()).unwrap_or(0));
    let nanoseconds = Duration::from_nanos(u64::try_from(metadata.ctime_nsec()).unwrap_or(0));
    SystemTime::UNIX_EPOCH + seconds + nanoseconds
}
