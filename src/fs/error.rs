//! The errors of the file system, and the errno for each.

use std::io;

use crate::caller::Stopped;
use crate::client::{ClientError, ErrorKind};
use crate::input::error::LineError;
use crate::input::writer::WriteError;
use crate::log::LogError;
use crate::log::retry::{Change, Changed};
use crate::opened::error::{GROUP_DENIED, LookUpError};
use crate::units::PartitionId;
use crate::view::error::ViewError;
use crate::write::append::appender::AppendError;
use crate::write::append::owned::OpenError;
use crate::write::append::producer::is_content_refused;
use crate::write::append::recovery::RecoveryError;
use crate::write::append::topics::TopicError;

/// Why an operation failed.
#[derive(Debug, thiserror::Error)]
pub enum FsError {
    /// No file or directory has this name.
    #[error("no such file or directory")]
    NotFound,
    /// The name has no meaning in this directory.
    #[error("{name:?} is not a valid name here: use {grammar}")]
    BadName {
        /// The name as the user typed it.
        name: String,
        /// Describes the names that are valid here.
        grammar: &'static str,
    },
    /// A file was used as a directory.
    #[error("not a directory")]
    NotADirectory,
    /// A directory was used as a file.
    #[error("is a directory")]
    IsADirectory,
    /// The mount has no inode or handle with this number.
    #[error("stale file handle")]
    UnknownHandle,
    /// The name stands for another file by now. The kernel looks it up again when it gets `ESTALE`.
    #[error("stale file handle")]
    Renewed,
    /// The program no longer waits, so it never sees this error.
    #[error("the program no longer waits for the answer")]
    Abandoned,
    /// A program that follows a file has waited `measure_wait` for its new size.
    #[error("measuring a file: timed out")]
    SizeOverdue,
    /// The file has no extended attribute of this name.
    #[error("no such attribute")]
    NoAttribute,
    /// The mount has no extended attributes at all.
    #[error("extended attributes are turned off (noxattr)")]
    NoAttributes,
    /// Nothing can be written here.
    #[error("read-only file system")]
    ReadOnly,
    /// A line is refused, or could not be appended.
    #[error(transparent)]
    Write(#[from] WriteError),
    /// The partition can't be opened for appending.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// The topic can't be created or deleted.
    #[error(transparent)]
    Topic(#[from] TopicError),
    /// The operation is not allowed here, or not with these options.
    #[error("{reason}")]
    Refused {
        /// Says which operations are allowed, or which option allows this one.
        reason: String,
    },
    /// The answer is in files that the source doesn't have.
    #[error("{reason}")]
    Unknown {
        /// Names the missing files.
        reason: String,
    },
    /// A file or directory of this name exists already.
    #[error("it already exists")]
    Exists,
    /// A partition was to be created with another number than the next one.
    #[error("partitions are numbered from 0 without gaps: the next one is {next}")]
    BadPartition {
        /// The only number that can be created.
        next: PartitionId,
    },
    /// The source can't be read, or its bytes are damaged.
    #[error(transparent)]
    View(#[from] ViewError),
    /// A file of the source can't be read.
    #[error("{path}: {source}")]
    Source {
        /// The path of the file.
        path: String,
        /// The error of the operating system.
        source: io::Error,
    },
}

/// Describes the names that are valid in `by-offset`.
pub const BY_OFFSET: &str = "an offset (12345), last-N, A~N, A+N or a range (A..B, A.., ..B, A..+N), alone or with .txt, .jsonl, \
                             .tsv, .csv, .log, .dump or a format of yours; one record also with .key or .json";
/// Describes the names that are valid in `by-time`.
pub const BY_TIME: &str = "a date or time (2026-11-29, 2026-11-29T10:05, today, 10:05), 10 or 13 digits, or a range of these or of last-15m \
                           (A..B, A.., ..B, A..+90s), alone or with .txt, .jsonl, .tsv, .csv, .log, .dump or a format of yours";
/// Describes the names that are valid in `offsets`.
pub const OFFSETS: &str = "earliest, latest, high-watermark, last-stable, max-timestamp, epoch-N, a time (2026-11-29T10:05, last-15m, \
                           10 or 13 digits), last-N, A~N or A+N";

impl From<LogError> for FsError {
    fn from(error: LogError) -> Self {
        Self::View(ViewError::Log(error))
    }
}

impl From<LookUpError> for FsError {
    fn from(error: LookUpError) -> Self {
        match error {
            LookUpError::PartitionGone | LookUpError::NoGroups | LookUpError::NoSuchGroup => Self::NotFound,
            LookUpError::GroupDenied { name } => {
                let source = io::Error::new(io::ErrorKind::PermissionDenied, GROUP_DENIED);
                Self::Source { path: format!("group {name}"), source }
            }
            LookUpError::GroupUnknown { .. } => Self::Unknown { reason: error.to_string() },
            LookUpError::Unreadable(error) => Self::View(error),
        }
    }
}

impl Changed for FsError {
    fn change(&self) -> Option<Change> {
        match self {
            Self::Renewed => Some(Change::Replaced),
            Self::View(error) => error.change(),
            _ => None,
        }
    }

    fn given_up(self) -> Self {
        match self {
            Self::View(error) => Self::View(error.given_up()),
            error => error,
        }
    }
}

impl FsError {
    /// Makes the error for a name that `grammar` doesn't allow.
    pub fn bad_name(name: &str, grammar: &'static str) -> Self {
        Self::BadName { name: name.to_owned(), grammar }
    }

    /// Whether the source can't be read: a file fails, a broker is down, the user lacks the right, or `download_limit` forbids it.
    pub(crate) const fn is_unreadable(&self) -> bool {
        let Self::View(ViewError::Log(error)) = self else { return matches!(self, Self::Source { .. }) };
        matches!(error, LogError::Io { .. } | LogError::Stopped { cause: Stopped::OverLimit(_), .. })
    }

    /// Whether a change of the log has outdated the node or the open file.
    pub(crate) fn is_outdated(&self) -> bool {
        self.change().is_some()
    }

    /// Whether a cluster or a bucket has not answered in time. A time-out of a disk has an errno, and means that the disk has failed.
    pub(crate) fn is_unanswered(&self) -> bool {
        let (Self::View(ViewError::Log(LogError::Io { source, .. })) | Self::Source { source, .. }) = self
        else {
            return false;
        };
        source.kind() == io::ErrorKind::TimedOut && source.raw_os_error().is_none()
    }

    /// Makes the error for an operation that is not allowed.
    pub(super) fn refused(reason: &str) -> Self {
        Self::Refused { reason: reason.to_owned() }
    }

    /// Returns the errno that the program gets.
    pub fn errno(&self) -> i32 {
        match self {
            Self::NotFound | Self::BadName { .. } => libc::ENOENT,
            Self::NotADirectory => libc::ENOTDIR,
            Self::IsADirectory => libc::EISDIR,
            Self::UnknownHandle | Self::Renewed => libc::ESTALE,
            Self::Abandoned => libc::EINTR,
            Self::SizeOverdue => libc::ETIMEDOUT,
            Self::NoAttribute => libc::ENODATA,
            Self::NoAttributes => libc::ENOSYS,
            Self::ReadOnly => libc::EROFS,
            Self::Refused { .. } => libc::EPERM,
            Self::Unknown { .. } => libc::EIO,
            Self::Exists => libc::EEXIST,
            Self::BadPartition { .. }
            | Self::Topic(TopicError::Name { .. } | TopicError::Collision { .. }) => libc::EINVAL,
            Self::Write(WriteError::Line { error: LineError::TooLong { .. }, .. }) => libc::EMSGSIZE,
            Self::Write(WriteError::Line { .. }) => libc::EINVAL,
            Self::Write(WriteError::Ended) => libc::EIO,
            Self::Write(WriteError::Append(error) | WriteError::Partly { error, .. }) => {
                errno_of_append(error)
            }
            Self::Topic(TopicError::Log(error)) | Self::Open(OpenError::Log(error)) => errno_of_log(error),
            Self::Open(OpenError::Recovery(RecoveryError::Log(error))) => errno_of_log(error),
            Self::Open(OpenError::Recovery(RecoveryError::Packed { .. } | RecoveryError::NoFile { .. })) => {
                libc::EROFS
            }
            Self::Open(OpenError::NeedsRecovery { .. }) => libc::EIO,
            Self::View(ViewError::Damaged { .. } | ViewError::Incomplete(_)) => libc::EIO,
            Self::View(ViewError::Log(error)) => errno_of_read(error),
            Self::Source { source, .. } => errno_of(source),
        }
    }

    /// Returns the message for a log, which has no part of a record.
    pub(crate) fn without_quotes(&self) -> String {
        if let Self::Write(error) = self { error.without_quotes() } else { self.to_string() }
    }

    /// Returns the level at which the error is logged. A request for something that doesn't exist is normal.
    pub const fn level(&self) -> tracing::Level {
        match self {
            Self::NotFound
            | Self::BadName { .. }
            | Self::NotADirectory
            | Self::IsADirectory
            | Self::NoAttribute
            | Self::NoAttributes
            | Self::Exists
            | Self::Abandoned
            | Self::View(ViewError::Log(LogError::Stopped { cause: Stopped::Abandoned, .. }))
            // This error was logged where the line was refused.
            | Self::Write(_)
            | Self::ReadOnly => tracing::Level::DEBUG,
            Self::UnknownHandle
            | Self::Renewed
            | Self::Unknown { .. }
            | Self::View(ViewError::Log(LogError::Stale { .. } | LogError::Overtaken { .. })) => {
                tracing::Level::INFO
            }
            Self::View(_) | Self::Source { .. } | Self::Open(_) | Self::Topic(_) => tracing::Level::WARN,
            Self::Refused { .. } | Self::BadPartition { .. } | Self::SizeOverdue => tracing::Level::WARN,
        }
    }
}

/// Returns the errno for a program that writes.
fn errno_of_append(error: &AppendError) -> i32 {
    match error {
        AppendError::TooLarge { .. } | AppendError::RequestTooLarge { .. } => libc::EMSGSIZE,
        AppendError::NoKey | AppendError::NoPartition { .. } => libc::EINVAL,
        AppendError::Partly { cause, .. } => errno_of_append(cause),
        AppendError::LockLost { .. } => libc::EROFS,
        AppendError::Broken { .. } | AppendError::Unopened { .. } | AppendError::Truncated { .. } => {
            libc::EIO
        }
        AppendError::OpenTransaction { .. } => libc::EPERM,
        AppendError::Gone { .. } | AppendError::Closed { .. } => libc::ESTALE,
        AppendError::Cluster(error) => errno_of_cluster(error),
        AppendError::Unconfirmed { .. } => libc::ETIMEDOUT,
        AppendError::Log(error) => errno_of_log(error),
    }
}

/// Returns the errno for a program whose records a live cluster doesn't take.
fn errno_of_cluster(error: &ClientError) -> i32 {
    match error.kind() {
        ErrorKind::TimedOut | ErrorKind::Unreachable => libc::ETIMEDOUT,
        ErrorKind::NotAuthorized | ErrorKind::Authentication => libc::EACCES,
        ErrorKind::Gone => libc::ESTALE,
        _ if is_content_refused(error) => libc::EINVAL,
        _ => libc::EIO,
    }
}

/// Returns the errno for a program that writes. It must learn of a full disk, among others.
fn errno_of_log(error: &LogError) -> i32 {
    if let LogError::Io { source, .. } = error
        && let Some(errno @ (libc::ENOSPC | libc::EDQUOT | libc::EROFS | libc::EEXIST | libc::EFBIG)) =
            source.raw_os_error()
    {
        return errno;
    }
    errno_of_read(error)
}

fn errno_of_read(error: &LogError) -> i32 {
    match error {
        LogError::Io { source, .. } => errno_of(source),
        LogError::Stale { .. } | LogError::Overtaken { .. } | LogError::KeepsChanging { .. } => libc::ESTALE,
        LogError::Stopped { cause: Stopped::Abandoned, .. } => libc::EINTR,
        LogError::Stopped { cause: Stopped::OverLimit(_), .. } => libc::EFBIG,
        LogError::NotASource { .. } => libc::EIO,
    }
}

/// Returns the errno of a source file if it means the same for the mount; otherwise EIO.
fn errno_of(error: &io::Error) -> i32 {
    match error.raw_os_error() {
        Some(errno @ (libc::EACCES | libc::EPERM | libc::ENOMEM | libc::EMFILE | libc::ENFILE)) => errno,
        Some(libc::ENOENT) => libc::ESTALE,
        Some(_) => libc::EIO,
        // Errors of a live cluster, of an archive and of failed allocations have only a kind.
        None => match error.kind() {
            io::ErrorKind::PermissionDenied => libc::EACCES,
            io::ErrorKind::TimedOut => libc::ETIMEDOUT,
            io::ErrorKind::OutOfMemory => libc::ENOMEM,
            io::ErrorKind::FileTooLarge => libc::EFBIG,
            _ => libc::EIO,
        },
    }
}
