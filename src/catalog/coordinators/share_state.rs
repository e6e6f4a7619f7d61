//! Reads the progress of share groups from `__share_group_state` (KIP-932).
//!
//! The state of a partition is a snapshot and the updates after it. Each lists ranges of offsets with their delivery state.
//! The stored start offset follows only with the next write, so the records there may be finished already.

use std::collections::HashMap;
use std::ops::Range;

use crate::catalog::coordinators::last_records::{OwnerRecords, ShareHistory};
use crate::format::schema::{InternalTopic, decode_key, decode_value};
use crate::format::uuid::Uuid;

/// The delivery states from this one on are final: acknowledged, being archived, and archived.
const ACKNOWLEDGED: i64 = 2;

/// The progress of a share group in one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ShareOffset {
    /// All records below this offset are finished; `None` if the group hasn't started.
    pub start: Option<i64>,
    /// The number of finished records at or above that offset.
    pub done_behind: i64,
}

/// The progress of a group by topic and partition.
pub type ShareOffsets = HashMap<(Uuid, i32), ShareOffset>;

/// The finished offsets at or above each start offset. The ranges are sorted, and don't touch each other.
pub(crate) type FinishedOffsets = HashMap<(Uuid, i32), Vec<Range<i64>>>;

pub(super) type ShareProgress = (ShareOffsets, FinishedOffsets);

/// Reads the progress of the group that these records belong to, with the finished offsets of the partitions that it has started.
pub(super) fn progress(owned: &OwnerRecords) -> ShareProgress {
    let (mut offsets, mut finished) = (ShareOffsets::new(), FinishedOffsets::new());
    for (key, history) in &owned.share_histories {
        let Ok(key) = decode_key(InternalTopic::ShareState, key) else { continue };
        let partition = key.data.number("partition").and_then(|number| i32::try_from(number).ok());
        let Some(place) = key.data.uuid("topicId").zip(partition) else { continue };
        let Some((offset, ranges)) = replay(history) else { continue };
        offsets.insert(place, offset);
        finished.extend(offset.start.map(|_| (place, ranges)));
    }
    (offsets, finished)
}

/// Returns `None` if a record can't be read.
fn replay(history: &ShareHistory) -> Option<(ShareOffset, Vec<Range<i64>>)> {
    let (mut start, mut count, mut ranges) = (None, None, Vec::new());
    for (number, value) in history {
        let value = decode_value(InternalTopic::ShareState, *number, value).ok();
        let data = value.filter(|value| value.left_over == 0)?.data;
        start = data.number("startOffset").filter(|offset| *offset >= 0).or(start);
        count = data.number("deliveryCompleteCount").filter(|count| *count >= 0);
        for batch in data.list("stateBatches") {
            if batch.number("deliveryState")? >= ACKNOWLEDGED {
                ranges.push(batch.number("firstOffset")?..batch.number("lastOffset")?.saturating_add(1));
            }
        }
    }
    let ranges = merged(ranges, start.unwrap_or(0));
    // The first releases with share groups store no count.
    let done_behind = count.unwrap_or_else(|| ranges.iter().map(|range| range.end - range.start).sum());
    Some((ShareOffset { start, done_behind }, ranges))
}

/// Joins the ranges, and drops the offsets below `start`.
fn merged(mut ranges: Vec<Range<i64>>, start: i64) -> Vec<Range<i64>> {
    ranges.sort_unstable_by_key(|range| range.start);
    let mut merged: Vec<Range<i64>> = Vec::new();
    for range in
        ranges.iter().map(|range| range.start.max(start)..range.end).filter(|range| !range.is_empty())
    {
        match merged.last_mut() {
            Some(last) if range.start <= last.end => last.end = last.end.max(range.end),
            _ => merged.push(range),
        }
    }
    merged
}
