//! The errors of looking for a partition or a group.

use crate::log::LogError;
use crate::view::error::ViewError;

pub(crate) const GROUP_DENIED: &str = "not authorized: the user needs the DESCRIBE ACL on this group";

#[derive(Debug, thiserror::Error)]
pub(crate) enum LookUpError {
    #[error("the partition no longer exists")]
    PartitionGone,
    #[error("the source has no groups")]
    NoGroups,
    #[error("no such group")]
    NoSuchGroup,
    #[error("group {name}: {GROUP_DENIED}")]
    GroupDenied { name: String },
    /// The group may exist in a place that can't be read.
    #[error("group {name} is not known: {cause}")]
    GroupUnknown { name: String, cause: String },
    #[error(transparent)]
    Unreadable(#[from] ViewError),
}

impl From<LogError> for LookUpError {
    fn from(error: LogError) -> Self {
        Self::Unreadable(error.into())
    }
}
