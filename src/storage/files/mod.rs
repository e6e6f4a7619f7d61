//! Opens, identifies and reads files of the source without leaving traces, and writes files of our own.
//!
//! | module | content |
//! |---|---|
//! | `open_file` | traits for everything that can be read |
//! | `identity` | tells files apart, and the states of one file |
//! | `source_file` | a file of the source |
//! | `stat` | the type, identity and size of such a file |
//! | `attached` | the open tar files and buckets, whose members all these functions find too |
//! | `archive_paths` | tells whether a path names a bucket or a tar file |
//! | `horizon` | limits how far a bucket reads ahead for a thread |
//! | [`pool`] | descriptors, bounded |
//! | [`page_cache`] | the system's page cache, of which reading fills no more than a share |
//! | `read_dir` | directories, listed without a trace |
//! | [`remote`] | file systems that may stop answering |
//! | [`hashing`] | a file that is hashed while it is read |
//! | `memory` | allocations as large as a batch, which may fail |
//! | `tolerant` | files on broken disks |
//! | [`unpacked`], `decompress` | segments that a backup tool has compressed |
//! | `tiered` | segments that Aiven's plug-in has compressed or encrypted |
//! | [`access`] | gives copies the owner, mode and ACL of their source |
//! | `neighbours` | finds the access for a new file from the files beside it |
//! | [`disk`] | files and directories that are ours to write, through a trait that tests make fail |
//! | [`durable`] | new files of a directory that is ours |
//! | `text` | finds lines in small text files |
//! | [`sys`] | the system calls that `std` lacks |
//!
//! Code that reads a source must use `stat`, `read_dir` and `open` of this module, and never `std::fs`. Otherwise it would not find
//! the members of archives.

pub mod access;
pub(crate) mod archive_paths;
pub(crate) mod attached;
pub(crate) mod decompress;
pub mod disk;
pub mod durable;
pub mod hashing;
pub(crate) mod horizon;
mod identity;
pub(crate) mod memory;
pub(crate) mod neighbours;
mod open_file;
pub mod page_cache;
pub mod pool;
mod read_dir;
pub mod remote;
mod source_file;
mod stat;
pub mod sys;
pub(crate) mod text;
pub(crate) mod tiered;
pub(crate) mod tolerant;
pub mod unpacked;

use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::format::names;

pub(crate) use identity::Stat;
pub use identity::{FileId, FileState, SegmentId, changed};
pub use open_file::{OpenFile, ReadAt, read_full};
pub(crate) use read_dir::list;
pub use read_dir::{Entry, read_dir};
pub(crate) use source_file::open_with_stat;
pub use source_file::{BYTES_READ, SourceFile, head_of, open, open_with_metadata, read_small};
pub(crate) use stat::{exists, is_dir, is_file, lstat, stat};

/// The largest checkpoint or producer snapshot that is read. It has room for 200,000 partitions with the longest names, or for more
/// than a million producers.
pub(crate) const MAX_SMALL_BYTES: u64 = 64 * 1024 * 1024;

/// A directory that was changed within this time may change again without getting another time of change.
pub(crate) const TIME_GRAIN: Duration = Duration::from_millis(20);

/// Waits until a directory is so old that its listing is kept, and that its next change gives it another time.
#[cfg(test)]
pub(crate) fn wait_until_settled(directory: &Path) {
    let time = changed(&std::fs::metadata(directory).unwrap());
    while !time.elapsed().is_ok_and(|age| age > TIME_GRAIN) {
        std::thread::sleep(Duration::from_millis(1));
    }
}

/// Gives the partition `t-0` of a data directory a new, empty first segment. The new file takes the old one's name, as after a compaction.
#[cfg(test)]
pub(crate) fn replace_first_segment(data: &Path) {
    let partition = data.join("t-0");
    std::fs::create_dir_all(&partition).unwrap();
    std::fs::write(partition.join("new"), "").unwrap();
    std::fs::rename(partition.join("new"), partition.join("00000000000000000000.log")).unwrap();
    wait_until_settled(&partition);
}

/// Whether a file was written to so recently that its last batch may be incomplete.
pub fn is_young(path: &Path) -> bool {
    const WRITE_TIME: Duration = Duration::from_secs(10);
    let modified = std::fs::metadata(path).and_then(|meta| meta.modified());
    modified.is_ok_and(|time| time.elapsed().is_ok_and(|age| age < WRITE_TIME))
}

/// Resolves symbolic links. Returns `path` itself if that fails.
pub fn real(path: &Path) -> PathBuf {
    canonical(path).unwrap_or_else(|_| path.to_owned())
}

/// Resolves symbolic links.
///
/// # Errors
/// If there is no such file.
pub(crate) fn canonical(path: &Path) -> std::io::Result<PathBuf> {
    match attached::locate(path) {
        Some(place) => place.stat().map(|_| place.real()),
        None => std::fs::canonicalize(path),
    }
}

/// Whether another process holds the lock of a data directory, as a running broker does.
pub(crate) fn is_locked(data_directory: &Path) -> bool {
    File::open(data_directory.join(names::LOCK)).is_ok_and(|file| sys::lock_on(&file).is_some())
}

/// Returns the directory that holds a path. For a bare name that is `.`, since no system call takes an empty path.
pub(crate) fn directory_of(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Returns the last part of a path; an empty name if there is none, or it isn't UTF-8.
pub(crate) fn name_of(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}
