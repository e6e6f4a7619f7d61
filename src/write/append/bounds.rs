//! The offsets of a log that retention and compaction have to respect.

use crate::units::{Offset, Timestamp};

/// Offsets of a partition that a data directory's checkpoints have.
#[derive(Debug, Clone, Copy, Default)]
pub struct Bounds {
    /// The log start offset, if it isn't the base offset of the first segment.
    pub log_start: Option<Offset>,
    /// The high watermark; if there is none, the log end offset is used.
    pub high_watermark: Option<Offset>,
    /// The offset up to which the log was compacted.
    pub cleaned: Option<Offset>,
    /// The state of the log, if it is open for appending.
    pub open: Option<OpenLog>,
}

/// The state of a log that is open for appending.
#[derive(Debug, Clone, Copy)]
pub struct OpenLog {
    /// The log end offset.
    pub end: Offset,
    /// The last stable offset.
    pub last_stable: Offset,
    /// The largest timestamp in the active segment.
    pub largest: Timestamp,
}
