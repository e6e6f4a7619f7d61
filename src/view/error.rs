//! The errors of reading records.

use crate::log::LogError;
use crate::log::gap::Gap;
use crate::log::retry::{Change, Changed};
use crate::log::segment::Segment;
use crate::units::Offset;

/// The reason why records can't be read.
#[derive(Debug, thiserror::Error)]
pub enum ViewError {
    /// The log can't be read, or was replaced.
    #[error(transparent)]
    Log(#[from] LogError),
    /// The read has reached corrupt bytes or a hole.
    #[error("{file}: corrupt or missing data before offset {offset}")]
    Damaged {
        /// The segment's name.
        file: String,
        /// The first offset after the damage.
        offset: Offset,
    },
    /// The source lacks records of the answer.
    #[error("records may be missing: {0}")]
    Incomplete(Box<Gap>),
}

impl Changed for ViewError {
    fn change(&self) -> Option<Change> {
        match self {
            Self::Log(error) => error.change(),
            Self::Damaged { .. } | Self::Incomplete(_) => None,
        }
    }

    fn given_up(self) -> Self {
        match self {
            Self::Log(error) => Self::Log(error.given_up()),
            error => error,
        }
    }
}

/// Returns the error for damage before `offset`.
pub(super) fn damaged(segment: &Segment, offset: Offset) -> ViewError {
    ViewError::Damaged { file: segment.file_name(), offset }
}
