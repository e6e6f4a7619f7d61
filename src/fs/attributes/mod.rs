//! Type, size, times and access of a node.
//!
//! | module | content |
//! |---|---|
//! | [`stat`] | the attributes that are cheap to find |
//! | `exact`, `callers`, `blocks` | gives each program the size that it needs, and the disk space |
//! | `measuring`, `size_waits` | finds an exact size while a program waits, and reports that |
//! | `forecast`, `profiles`, `estimates` | estimates a size from samples, or without them |
//! | `cut_copies` | fails a copy that stops at an estimate |
//! | [`sizes`], [`caching`] | the sizes that the kernel assumes, and how long it may cache what |
//! | [`rights`], `xattrs` | owner, group and mode; extended attributes |

pub(crate) mod blocks;
pub mod caching;
pub mod callers;
pub(super) mod cut_copies;
pub(super) mod estimates;
pub(super) mod exact;
pub(super) mod forecast;
mod measuring;
pub(super) mod profiles;
pub mod rights;
pub(super) mod size_waits;
pub mod sizes;
pub mod stat;
pub(crate) mod xattrs;

use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crate::fs::attributes::caching::Validity;
use crate::storage::files;
use crate::units::Timestamp;

/// The answer to `stat` for a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Attributes {
    /// As in [`Node::ino`](crate::fs::names::node::Node::ino).
    pub ino: u64,
    /// If not, the node is a regular file.
    pub is_dir: bool,
    /// In bytes. While it isn't known, it is 0, or an estimate in the answer to `stat`.
    pub size: u64,
    /// Whether `size` is known.
    pub is_sized: bool,
    /// The disk space in the source, in units of 512 bytes. Only files of `segments/` have any, and one `log` of each
    /// partition of a cluster, so that `du` counts each record once.
    pub blocks: u64,
    /// How long the kernel may cache these attributes.
    pub lasting: Validity,
    /// The time of the last change.
    pub mtime: SystemTime,
    /// Permission bits.
    pub mode: u16,
    /// The user id of the owner.
    pub uid: u32,
    /// The group id.
    pub gid: u32,
}

impl Attributes {
    /// Returns the attributes of a file that may change at any time. `None` is an unknown size.
    pub(super) fn new(ino: u64, size: Option<u64>, mtime: SystemTime, owner: Owner) -> Self {
        let Owner { uid, gid, file_mode: mode, .. } = owner;
        let (size, is_sized, lasting) = (size.unwrap_or(0), size.is_some(), Validity::Changing);
        Self { ino, is_dir: false, size, is_sized, blocks: 0, lasting, mtime, mode, uid, gid }
    }

    /// Sets the size; `None` is an unknown one.
    pub fn set_size(&mut self, size: Option<u64>) {
        self.size = size.unwrap_or(0);
        self.is_sized = size.is_some();
    }

    /// Marks the attributes as final, unless the size is still unknown.
    pub fn set_final(&mut self) {
        self.lasting = if self.is_sized { Validity::Final } else { Validity::Changing };
    }
}

/// The owner and group of a node, and the modes for the types that it may have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Owner {
    /// The user id.
    pub uid: u32,
    /// The group id.
    pub gid: u32,
    /// The mode of files that are read.
    pub file_mode: u16,
    /// The permission bits of directories.
    pub dir_mode: u16,
    /// The permission bits of append files.
    pub append_mode: u16,
}

impl Owner {
    /// Gives access only to the user who mounted.
    pub fn only(uid: u32, gid: u32) -> Self {
        Self { uid, gid, file_mode: 0o400, dir_mode: 0o500, append_mode: 0o200 }
    }

    /// Lets everybody read the files of a directory that they may enter.
    #[must_use]
    pub const fn readable_by_all_who_enter(self) -> Self {
        Self { file_mode: (self.dir_mode & 0o111) << 2, ..self }
    }
}

/// Returns a record's timestamp as the time of a file; 1970 if it has none.
pub fn record_time(timestamp: Timestamp) -> SystemTime {
    match u64::try_from(timestamp.0) {
        Ok(ms) => UNIX_EPOCH.checked_add(Duration::from_millis(ms)).unwrap_or(UNIX_EPOCH),
        Err(_) if timestamp.is_none() => UNIX_EPOCH,
        Err(_) => {
            UNIX_EPOCH.checked_sub(Duration::from_millis(timestamp.0.unsigned_abs())).unwrap_or(UNIX_EPOCH)
        }
    }
}

/// Returns the last change of a source file's content; 1970 if the file is gone.
pub fn source_time(path: &Path) -> SystemTime {
    files::stat(path).map_or(UNIX_EPOCH, |stat| stat.state.modified)
}
