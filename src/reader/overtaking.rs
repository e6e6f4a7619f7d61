//! Finds the end that a reader needs if the cleaner is at work.
//!
//! The cleaner may remove a record that the reader has not reached, because its key was written again after the planned end. A reader
//! that stopped there would have neither record. So it goes on, as a consumer or a reader of the mount does.

use std::sync::Arc;

use crate::log::partition::Partition;
use crate::log::source::SegmentId;
use crate::units::Offset;

/// The state of one reader in one partition.
#[derive(Debug)]
pub(crate) struct Overtaking {
    /// The segments of a directory when the reader got its end. A live cluster has none, and reports its gaps instead.
    segments: Vec<(Offset, SegmentId)>,
    /// The number of later ends so far.
    moves: usize,
}

/// The logs of a running broker with their ends, for a job that can't go on.
pub(crate) struct FixedEnds(Vec<(Arc<Partition>, Offset, Overtaking)>);

impl Overtaking {
    /// Otherwise a reader that is slower than the producers would never end.
    pub(super) const MAX_MOVES: usize = 10;

    pub(super) fn watch(partition: &Partition) -> Self {
        Self { segments: segments_of(partition), moves: 0 }
    }

    /// Returns the offset below which the replacements of removed records lie, if that is beyond `end`.
    pub(super) fn later_end(&mut self, partition: &Partition, end: Offset) -> Option<Offset> {
        let earlier = std::mem::replace(&mut self.segments, segments_of(partition));
        // Retention and new segments replace none.
        let is_replaced = |(base, id): &(Offset, SegmentId)| {
            earlier.binary_search_by_key(base, |(base, _)| *base).is_ok_and(|index| earlier[index].1 != *id)
        };
        let later = if self.segments.iter().any(is_replaced) {
            partition.log_end().ok()
        } else {
            partition.known_compaction().log_end
        };
        let later = later.filter(|later| *later > end)?;
        // The gaps of a fetch response are noted a moment before its high watermark. If this request fails, so does the next read.
        if partition.log_end().is_ok_and(|known| known < later) {
            partition.forget_end();
            let _ = partition.confirm_end(None);
        }
        self.moves += 1;
        Some(later)
    }

    pub(super) const fn has_moved_too_often(&self) -> bool {
        self.moves > Self::MAX_MOVES
    }
}

impl FixedEnds {
    /// Must be called before the job reads.
    pub(crate) fn watch<'a>(partitions: impl Iterator<Item = &'a Arc<Partition>>) -> Self {
        let watch = |one: &Arc<Partition>| Some((one.clone(), one.log_end().ok()?, Overtaking::watch(one)));
        Self(partitions.filter(|one| one.is_in_use()).filter_map(watch).collect())
    }

    /// Returns the first log that has grown and was cleaned since.
    pub(crate) fn first_overtaken(self) -> Option<Arc<Partition>> {
        self.0.into_iter().find_map(|(partition, end, mut overtaking)| {
            overtaking.later_end(&partition, end).map(|_| partition)
        })
    }
}

/// The reader itself reports a failed listing.
fn segments_of(partition: &Partition) -> Vec<(Offset, SegmentId)> {
    let segments = partition.origin.directory().and_then(|_| partition.segments().ok()).unwrap_or_default();
    segments.iter().map(|segment| (segment.base, segment.id)).collect()
}
