//! The user's choices for the destination of a copy.

use crate::units::PartitionId;

#[derive(Debug, Default)]
pub(crate) struct Request {
    /// `--from` as it was typed. A resumed copy must not have another one.
    pub(crate) from: Option<String>,
    pub(crate) create: bool,
    pub(crate) partitions: Option<PartitionId>,
    pub(crate) replicas: Option<i16>,
    pub(crate) append: bool,
    pub(crate) resume: bool,
}
