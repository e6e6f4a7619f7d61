//! Errors in reading and writing a source's files.

use std::io;
use std::path::{Path, PathBuf};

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
    /// Under `read_committed`, another reader has seen later transactions that ended meanwhile. The caller has to try again with the
    /// new state.
    #[error("{}: transactions were committed or aborted during the read; try again", path.display())]
    TransactionsChanged {
        /// The file.
        path: PathBuf,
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
        if source.kind() == io::ErrorKind::NotFound || is_replaced(&source) {
            return Self::Stale { path: path.to_owned() };
        }
        Self::Io { path: path.to_owned(), action, source }
    }
}

/// Whether an archive has found that its bytes have changed. The `ESTALE` of NFS has a number, and means that a disk has failed.
fn is_replaced(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::StaleNetworkFileHandle && error.raw_os_error().is_none()
}
