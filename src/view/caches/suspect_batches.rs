//! The positions of the damaged batches that `suspect.jsonl` shows.

use std::ops::Range;
use std::sync::Arc;

use crate::log::segment::{Segment, SegmentUid};

/// The suspect batches of a partition.
#[derive(Debug)]
pub struct Suspects {
    pub(in crate::view) groups: Vec<Group>,
}

/// Adjacent suspect batches.
#[derive(Debug)]
pub(in crate::view) struct Group {
    pub(in crate::view) segment: Arc<Segment>,
    pub(in crate::view) region: Range<u64>,
    /// The position in the output after these batches.
    pub(in crate::view) end: u64,
}

/// The suspect batches that were found, with the segments and their lengths at that time.
pub(in crate::view) type FoundSuspects = Option<(Vec<(SegmentUid, u64)>, Arc<Suspects>)>;
