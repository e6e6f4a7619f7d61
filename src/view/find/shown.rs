//! Finds the number of visible records in a segment, and their range of times. Both come from measuring. A sealed
//! segment keeps them, so that a search for one record among thousands of segments loads no measurements of the
//! segments that it skips.

use std::sync::{Arc, OnceLock};

use crate::log::segment::Segment;
use crate::log::segment::facts::{Facts, VisibleRecords};
use crate::view::caches::segment_map::SegmentMap;
use crate::view::records::snapshot::Snapshot;
use crate::view::scope::Isolation;

impl Snapshot {
    /// Returns the number and the times of a segment's records. `None` if it isn't measured to its end.
    pub(in crate::view) fn shown(&self, segment: &Arc<Segment>) -> Option<VisibleRecords> {
        if let Some(shown) = known(self, segment) {
            return Some(shown);
        }
        if !segment.is_local() {
            return None;
        }
        note(self, segment, &self.segment_map(segment))
    }
}

/// Returns the number and times of a sealed segment's visible records, if they were computed before.
pub(in crate::view) fn known(snapshot: &Snapshot, segment: &Segment) -> Option<VisibleRecords> {
    segment.facts().and_then(|facts| place(snapshot, facts).get().copied())
}

/// Computes the same from a map of the segment, if that is complete. Keeps the result if the segment is sealed.
pub(super) fn note(snapshot: &Snapshot, segment: &Segment, map: &SegmentMap) -> Option<VisibleRecords> {
    // Check first whether the segment is sealed, since it may grow and be sealed during this call. Records behind an
    // open transaction may still turn out to be aborted.
    let facts = segment.facts().filter(|_| segment.next_segment_offset() <= snapshot.bound());
    if !map.is_whole() || !map.is_complete(snapshot, None) {
        return None;
    }
    let shown = map.shown();
    if let Some(facts) = facts.filter(|_| !map.has_damage()) {
        let _ = place(snapshot, facts).set(shown);
    }
    Some(shown)
}

/// The cell that keeps the result: with or without the records of aborted transactions.
fn place<'a>(snapshot: &Snapshot, facts: &'a Facts) -> &'a OnceLock<VisibleRecords> {
    match snapshot.isolation() {
        Isolation::ReadUncommitted => &facts.all,
        Isolation::ReadCommitted => &facts.committed,
    }
}
