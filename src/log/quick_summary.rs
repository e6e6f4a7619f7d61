//! A quick summary of a partition. However large it is, this costs a listing, an index look-up and reading the last few batches.

use crate::log::LogError;
use crate::log::partition::Partition;
use crate::log::source::TimeQuery;
use crate::units::{Offset, Timestamp};

/// The most bytes to read after the last index entry. By default, a broker writes an entry every 4 KiB.
const MAX_BYTES: u64 = 4 * 1024 * 1024;
/// The most segments to search for the last batch. New segments are empty.
const MAX_SEGMENTS: usize = 4;

/// A quick summary of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct QuickSummary {
    /// The first offset that may be on disk.
    pub first_on_disk: Offset,
    /// The log start offset.
    pub log_start: Offset,
    /// The log end offset. `None` if finding it would mean unpacking a compressed segment, or scanning a large one without an index.
    pub log_end: Option<Offset>,
    /// The size of the segments where they are stored. `None` if a live cluster doesn't report it.
    pub bytes: Option<u64>,
    /// The largest timestamp of the last batch. `None` if the batch has none, as before Kafka 0.10.
    pub last_timestamp: Option<Timestamp>,
}

impl QuickSummary {
    /// Summarises `partition`. If its segments aren't cached yet, this doesn't cache them, since a source may have very many
    /// partitions.
    ///
    /// # Errors
    /// If the partition can't be listed or read.
    pub(crate) fn of(partition: &Partition) -> Result<Self, LogError> {
        if partition.is_listed() { look(partition) } else { look(&partition.apart()) }
    }
}

fn look(partition: &Partition) -> Result<QuickSummary, LogError> {
    let segments = partition.segments()?;
    let mut ends = Vec::new();
    for segment in segments.iter().rev().take(MAX_SEGMENTS) {
        let end = if segment.is_local() || segment.is_read_by_range() {
            segment.end_within(MAX_BYTES)?
        } else {
            None
        };
        let is_last = end.as_ref().is_none_or(|end| end.last_timestamp.is_some());
        ends.push(end);
        if is_last {
            break;
        }
    }
    let active = ends.first().and_then(Option::as_ref);
    let last = ends.last().and_then(Option::as_ref).and_then(|end| end.last_timestamp);
    Ok(QuickSummary {
        first_on_disk: segments.first().map_or(Offset(0), |first| first.min_offset()),
        log_start: partition.log_start_of(&segments)?,
        log_end: partition.known_end().or_else(|| match segments.is_empty() {
            true => Some(Offset(0)),
            false => active.map(|end| end.next_offset),
        }),
        bytes: partition.stored_bytes(segments.iter().map(|segment| segment.len_now()).sum()),
        last_timestamp: last.or_else(|| reported_time(partition)).filter(|timestamp| !timestamp.is_none()),
    })
}

/// Returns the largest timestamp if the source reports it, as a live cluster does without a download.
fn reported_time(partition: &Partition) -> Option<Timestamp> {
    let (_, time) = partition.find_time(TimeQuery::Largest).ok()???;
    Some(time)
}
