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
    /// There is damage, and the user has asked for an error in this case.
    #[error("{file}: corrupt data before offset {offset}, and on_damage is error")]
    Damaged {
        /// The segment's name.
        file: String,
        /// The first offset after the damage.
        offset: Offset,
    },
    /// The source lacks records, and the user has asked for an error in this case.
    #[error("records may be missing, and on_damage is error: {0}")]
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
