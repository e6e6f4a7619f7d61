//! Opens, identifies and reads files of the source without leaving traces, and writes files of our own.
//!
//! | module | content |
//! |---|---|
//! | `source_file` | a file of the source |
//! | `pool` | descriptors, bounded |
//! | [`page_cache`] | the system's page cache, of which reading fills no more than a share |
//! | `read_dir` | directories, listed without a trace |
//! | [`remote`] | file systems that may stop answering |
//! | [`hashing`] | a file that is hashed while it is read |
//! | `memory` | allocations as large as a batch, which may fail |
//! | `tolerant` | files on broken disks |
//! | [`unpacked`] | segments that a backup tool has compressed |
//! | [`access`] | gives copies the owner, mode and ACL of their source |
//! | `neighbours` | finds the access for a new file from the files beside it |
//! | [`disk`] | files and directories that are ours to write, through a trait that tests make fail |
//! | [`durable`] | new files of a directory that is ours |
//! | [`sys`] | the system calls that `std` lacks |

pub mod access;
pub mod disk;
pub mod durable;
pub mod hashing;
pub(crate) mod memory;
pub(in crate::log) mod neighbours;
pub mod page_cache;
mod pool;
mod read_dir;
pub mod remote;
mod source_file;
pub mod sys;
pub(in crate::log) mod tolerant;
pub mod unpacked;

use std::fs::{File, Metadata, OpenOptions};
use std::hash::Hash;
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use siphasher::sip128::{Hasher128, SipHasher13};

use crate::log::source::{FileState, SegmentId};

pub use pool::FilePool;
pub use read_dir::{Entry, read_dir};
pub use source_file::{BYTES_READ, Sequential, SourceFile, head_of, open, open_with_metadata, read_small};

/// A directory that was changed within this time may change again without getting another time of change.
pub(crate) const TIME_GRAIN: Duration = Duration::from_millis(20);

/// Something with bytes at positions: a file, or a faulty file in tests.
pub trait ReadAt {
    /// Reads up to `buffer.len()` bytes at `position`. Returns 0 at the end.
    ///
    /// # Errors
    /// If the system call fails.
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize>;

    /// Returns the first position at or after `position` that may hold anything but zeros, `None` if there is none.
    fn next_data(&self, position: u64) -> Option<u64> {
        Some(position)
    }
}

impl ReadAt for File {
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        FileExt::read_at(self, buffer, position)
    }

    fn next_data(&self, position: u64) -> Option<u64> {
        sys::next_data(self, position).unwrap_or(Some(position))
    }
}

impl<T: ReadAt + ?Sized> ReadAt for Arc<T> {
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        (**self).read_at(buffer, position)
    }

    fn next_data(&self, position: u64) -> Option<u64> {
        (**self).next_data(position)
    }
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
pub(in crate::log) fn state_of(metadata: &Metadata) -> FileState {
    let modified = metadata.modified().unwrap_or(SystemTime::UNIX_EPOCH);
    FileState { len: metadata.len(), changed: changed(metadata), modified }
}

/// Returns the time of the last change (ctime). Unlike the time of modification it can't be set, and it also changes with rights.
pub fn changed(metadata: &Metadata) -> SystemTime {
    let seconds = Duration::from_secs(u64::try_from(metadata.ctime()).unwrap_or(0));
    let nanoseconds = Duration::from_nanos(u64::try_from(metadata.ctime_nsec()).unwrap_or(0));
    SystemTime::UNIX_EPOCH + seconds + nanoseconds
}

/// Opens a regular file of the source read-only, and returns its metadata. Doesn't change the access time where that is allowed,
/// doesn't follow a symbolic link, and never waits: a FIFO that is named like a segment must not hang the mount.
///
/// # Errors
/// If the file can't be opened; `InvalidInput` if it is no regular file.
pub(in crate::log) fn open_without_trace(path: &Path) -> io::Result<(File, Metadata)> {
    let flags = libc::O_NOFOLLOW | libc::O_NONBLOCK | libc::O_CLOEXEC;
    let open = |extra| OpenOptions::new().read(true).custom_flags(flags | extra).open(path);
    let file = open(libc::O_NOATIME)
        .or_else(|error| if error.raw_os_error() == Some(libc::EPERM) { open(0) } else { Err(error) })?;
    let metadata = file.metadata()?;
    if !metadata.is_file() {
        return Err(io::Error::new(io::ErrorKind::InvalidInput, "not a regular file"));
    }
    Ok((file, metadata))
}

/// Whether a file was written to so recently that its last batch may be incomplete.
pub fn is_young(path: &Path) -> bool {
    const WRITE_TIME: Duration = Duration::from_secs(10);
    let modified = std::fs::metadata(path).and_then(|meta| meta.modified());
    modified.is_ok_and(|time| time.elapsed().is_ok_and(|age| age < WRITE_TIME))
}

/// Reads until `buffer` is full or the file ends. Returns the number of bytes.
///
/// # Errors
/// If the system call fails.
pub fn read_full(file: &impl ReadAt, buffer: &mut [u8], position: u64) -> io::Result<usize> {
    let mut filled = 0;
    while filled < buffer.len() {
        match file.read_at(&mut buffer[filled..], position + filled as u64) {
            Ok(0) => break,
            Ok(read) => filled += read,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(filled)
}
