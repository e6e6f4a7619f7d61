//! How far a file is measured.

use crate::units::Offset;

/// The measured part of a file.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    /// The bytes of its output.
    pub(crate) len: u64,
    /// For each partition, the first offset that isn't measured.
    pub(crate) next_offsets: Vec<Offset>,
}
