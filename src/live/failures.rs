//! Why a reader gets no answer.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crate::caller::Stopped;
use crate::client::{ClientError, ErrorCode, ErrorKind};
use crate::log::LogError;
use crate::net::retry;

/// An error that several readers may get.
#[derive(Debug, Clone)]
pub(super) struct Failure {
    /// Decides the errno. `NotFound` means that the records are gone.
    pub(super) kind: io::ErrorKind,
    pub(super) cause: Arc<str>,
    /// Whether a broker has answered, so that its other partitions may be fine.
    pub(super) is_of_partition: bool,
    /// See [`ClientError::is_unanswered`].
    pub(super) is_unanswered: bool,
    /// Set if the reader's own request has ended the work.
    pub(super) stopped: Option<Stopped>,
}

impl Failure {
    /// Creates the error of a partition whose broker answers.
    pub(super) fn new(kind: io::ErrorKind, cause: &str) -> Self {
        Self { kind, cause: cause.into(), is_of_partition: true, is_unanswered: false, stopped: None }
    }

    pub(super) fn gone() -> Self {
        Self::new(io::ErrorKind::NotFound, "")
    }

    pub(super) fn no_leader() -> Self {
        Self::new(io::ErrorKind::TimedOut, "a partition has no leader")
    }

    /// Names the time limit and its option, if waiting longer may help.
    pub(super) fn with_timeout_advice(mut self, timeout: Duration) -> Self {
        if std::mem::take(&mut self.is_unanswered) {
            self.cause = retry::timeout_advice(&self.cause, timeout).into();
        }
        self
    }

    pub(super) fn into_error(self, path: &Path, action: &'static str) -> LogError {
        LogError::io(path, action, self.into())
    }
}

impl From<&ClientError> for Failure {
    fn from(error: &ClientError) -> Self {
        let kind = match error.kind() {
            ErrorKind::Gone => io::ErrorKind::NotFound,
            ErrorKind::NotAuthorized | ErrorKind::Authentication => io::ErrorKind::PermissionDenied,
            ErrorKind::Unsupported => io::ErrorKind::Unsupported,
            // The request was repeated until the time limit.
            _ if error.is_passing() => io::ErrorKind::TimedOut,
            _ => io::ErrorKind::Other,
        };
        Self {
            is_of_partition: error.code().is_some(),
            is_unanswered: error.is_unanswered(),
            ..Self::new(kind, &error.to_string())
        }
    }
}

impl From<Stopped> for Failure {
    fn from(stopped: Stopped) -> Self {
        Self { stopped: Some(stopped), ..Self::new(io::ErrorKind::Other, &stopped.to_string()) }
    }
}

impl From<Failure> for io::Error {
    fn from(failure: Failure) -> Self {
        failure.stopped.map_or_else(|| Self::new(failure.kind, failure.cause.to_string()), Self::from)
    }
}

/// Converts an error of the client. Its kind decides the errno that readers get.
pub(crate) fn failure(path: &Path, action: &'static str, error: &ClientError) -> LogError {
    Failure::from(error).into_error(path, action)
}

/// Whether the offset of a fetch lies outside of the log.
pub(super) fn is_out_of_range(error: &ClientError) -> bool {
    error.code() == Some(ErrorCode(1))
}
