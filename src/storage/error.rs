//! Errors in reading and writing a source's files.

use std::io;
use std::path::{Path, PathBuf};

use crate::caller::Stopped;
use crate::net::s3::Replaced;

/// An error in reading or writing a source's files. Damaged content is not an error, see [`crate::log::batches::scan`].
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// A system call failed.
    #[error("{}: {action}: {source}", path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The failed action, for example "open".
        action: &'static str,
        /// The error of the system call.
        source: io::Error,
    },
    /// The file was removed, replaced or cut since it was listed.
    #[error("{}: removed, replaced or truncated since it was opened", path.display())]
    Stale {
        /// The file.
        path: PathBuf,
    },
    /// Another reader has seen a newer state of the log meanwhile, such as transactions that have ended. See `log::retry`.
    #[error("{}: the log has changed during the read; try again", path.display())]
    Overtaken {
        /// The file.
        path: PathBuf,
    },
    /// Each of many attempts was [overtaken](Self::Overtaken).
    #[error("{}: the log has changed during each attempt to read it", path.display())]
    KeepsChanging {
        /// The file.
        path: PathBuf,
    },
    /// The request of a mount needs no more of the source, or may not download more.
    #[error("{}: {cause}", path.display())]
    Stopped {
        /// The file or the partition.
        path: PathBuf,
        /// Which of the two it is.
        cause: Stopped,
    },
    /// The path can't be used as SOURCE.
    #[error("{}: {reason}", path.display())]
    NotASource {
        /// The path.
        path: PathBuf,
        /// Why it can't be used, and what would work.
        reason: String,
    },
}

impl LogError {
    /// Adds the path and the action to an I/O error. A missing or replaced file becomes [`LogError::Stale`].
    pub fn io(path: &Path, action: &'static str, source: io::Error) -> Self {
        if let Some(cause) = Stopped::cause_of(&source) {
            return Self::Stopped { path: path.to_owned(), cause };
        }
        if source.kind() == io::ErrorKind::NotFound || Replaced::cause_of(&source).is_some() {
            return Self::Stale { path: path.to_owned() };
        }
        Self::Io { path: path.to_owned(), action, source }
    }
}
