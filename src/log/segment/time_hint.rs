//! Estimates cheaply at which times a segment may hold records: from its first batch, its time index and its newest batches.
//!
//! Only listings use this. If an index is wrong, a listing is wrong too, but no record is missed.

use crate::format::index::{StoredTimeEntry, TIME_ENTRY_LEN};
use crate::format::names::FileType;
use crate::log::batches::heads::first_header;
use crate::log::segment::Segment;
use crate::log::segment::times::LONGEST_BATCH_MS;
use crate::storage::files::{self, ReadAt};
use crate::units::Timestamp;
use zerocopy::FromBytes;

/// Returns the first time at or after `time` at which `segment` may hold records. Any time between two entries of the time index
/// counts, unless the entries are so far apart that a clock must have been wrong.
pub fn next_time(segment: &Segment, time: Timestamp) -> Option<Timestamp> {
    let is_far = |from: Timestamp, to: Timestamp| to.0.saturating_sub(from.0) > LONGEST_BATCH_MS;
    let mut before = first_time(segment)?;
    if time <= before {
        return Some(before);
    }
    let mut next = None;
    if let Some((index, len)) = segment.open_beside(FileType::TimeIndex) {
        let entries = len / TIME_ENTRY_LEN as u64;
        let (mut low, mut high) = (0, entries);
        while low < high {
            let middle = low + (high - low) / 2;
            match entry(&index, middle).map(|entry| entry.timestamp()) {
                Some(timestamp) if timestamp < time => {
                    before = before.max(timestamp);
                    low = middle + 1;
                }
                found => {
                    next = found;
                    high = middle;
                }
            }
        }
    }
    let next = next.or_else(|| segment.end().ok()?.last_timestamp.filter(|last| *last >= time))?;
    Some(if is_far(before, next) { next } else { time })
}

/// Reads an entry of a time index. `None` for unused space at the end of a preallocated index.
pub(crate) fn entry(index: &impl ReadAt, number: u64) -> Option<StoredTimeEntry> {
    let mut bytes = [0; TIME_ENTRY_LEN];
    if files::read_full(index, &mut bytes, number * TIME_ENTRY_LEN as u64).ok()? < bytes.len() {
        return None;
    }
    let stored = StoredTimeEntry::read_from_bytes(&bytes).ok()?;
    (stored.timestamp().0 != 0 || stored.relative_offset() != 0).then_some(stored)
}

/// Returns a timestamp of the first batch.
pub(in crate::log) fn first_time(segment: &Segment) -> Option<Timestamp> {
    let header = first_header(&segment.open().ok()?.0).ok()??;
    let first = if header.has_delete_horizon { header.max_timestamp } else { header.base_timestamp };
    (first.0 >= 0).then_some(first)
}
