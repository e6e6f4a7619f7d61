//! Takes the transactions of a log in a bucket from its indexes, as a broker does. A scan would download the whole log.

use std::sync::Arc;

use crate::format::index::{TXN_ENTRY_LEN, TxnIndex};
use crate::format::names::FileType;
use crate::format::snapshot;
use crate::log::LogError;
use crate::log::partition::{ALL_OFFSETS, Partition};
use crate::log::segment::Segment;
use crate::log::segment::beside::MAX_INDEX_BYTES;
use crate::log::transactions::carried::{self, open_at_end};
use crate::log::transactions::outcomes::{Aborted, OpenTxn, TransactionOutcomes};
use crate::log::transactions::scanned;
use crate::storage::files::MAX_SMALL_BYTES;
use crate::threads::side_by_side::Crew;
use crate::units::Offset;

/// Returns `None` if only a scan can tell: the indexes or the producer snapshots were not kept, or are malformed.
pub(crate) fn indexed(partition: &Partition) -> Result<Option<TransactionOutcomes>, LogError> {
    partition.compare_uploads(ALL_OFFSETS)?;
    let segments = partition.segments()?;
    if !segments.iter().all(|segment| segment.len == 0 || segment.has_listed_index()) {
        return Ok(None);
    }
    let Some(open) = open_transactions(partition, &segments)? else { return Ok(None) };
    let mut lists = Vec::new();
    Crew::FOR_REQUESTS.each(
        &segments,
        |segment| aborted_in(segment),
        |list| list.map(|list| lists.push(list)),
    )?;
    let lists: Option<Vec<_>> = lists.into_iter().collect();
    Ok(lists.map(|lists| open.with_aborted(lists.into_iter().flatten())))
}

/// Returns the transactions that are open where some segments begin. `wanted` has their places in `segments`, in ascending order.
///
/// Without a producer snapshot, the segments since the last wanted one are scanned. That scan misses transactions that have no
/// records in `segments`.
pub(crate) fn open_before_each(
    segments: &[Arc<Segment>],
    wanted: &[usize],
) -> Result<Vec<Vec<OpenTxn>>, LogError> {
    let mut all = Vec::new();
    let mut outcomes = TransactionOutcomes::default();
    let mut reached = 0;
    let read = |place: &usize| (*place, saved_before(&segments[..*place], &segments[*place]));
    Crew::FOR_REQUESTS.each(wanted, read, |(place, saved)| {
        if let Some(open) = saved? {
            outcomes = TransactionOutcomes::with(open.into_iter(), Offset(0));
            reached = place;
        }
        for segment in &segments[reached..place] {
            scanned::whole(segment, None)?.apply_to(&mut outcomes);
        }
        reached = place;
        all.push(outcomes.open());
        Ok::<(), LogError>(())
    })?;
    Ok(all)
}

/// A broker names a producer snapshot after the segment that follows it. A tiered store keeps it with the one before.
fn saved_before(earlier: &[Arc<Segment>], segment: &Segment) -> Result<Option<Vec<OpenTxn>>, LogError> {
    let Some(previous) = earlier.last() else { return Ok(Some(Vec::new())) };
    if previous.upload_end() == Some(segment.min_offset()) {
        return open_in_snapshot(previous);
    }
    if segment.is_tiered() || segment.is_renamed() { Ok(None) } else { open_in_snapshot(segment) }
}

/// `None` if the snapshot beside the segment is missing or malformed.
fn open_in_snapshot(segment: &Segment) -> Result<Option<Vec<OpenTxn>>, LogError> {
    let bytes = segment.try_read_beside(FileType::Snapshot, MAX_SMALL_BYTES)?;
    let entries = bytes.and_then(|bytes| snapshot::parse(&bytes).ok());
    Ok(entries.map(|entries| entries.iter().filter_map(carried::open).collect()))
}

/// A tiered store has the producer snapshot of each segment's end.
fn open_transactions(
    partition: &Partition,
    segments: &[Arc<Segment>],
) -> Result<Option<TransactionOutcomes>, LogError> {
    let Some((first, last)) = segments.first().zip(segments.last()) else { return Ok(None) };
    if !last.is_tiered() {
        return open_at_end(partition, u64::MAX);
    }
    let Some(open) = open_in_snapshot(last)? else { return Ok(None) };
    let mut outcomes = TransactionOutcomes::with(open.into_iter(), first.min_offset());
    outcomes.scanned_to = partition.log_end()?;
    Ok(Some(outcomes))
}

/// A segment without a transaction index has no abort marker.
fn aborted_in(segment: &Segment) -> Result<Option<Vec<Aborted>>, LogError> {
    let bytes = segment.try_read_beside(FileType::TxnIndex, MAX_INDEX_BYTES)?.unwrap_or_default();
    let all = Vec::from_iter(TxnIndex::new(&bytes).entries());
    let is_sound = bytes.len() == all.len() * TXN_ENTRY_LEN
        && all.is_sorted_by(|one, next| one.last_offset < next.last_offset)
        && all.iter().all(|entry| {
            entry.version == 0 && entry.first_offset <= entry.last_offset && entry.last_offset >= segment.base
        });
    // Another upload may have replaced the end of this one.
    let shown = all.iter().filter(|entry| entry.last_offset < segment.next_segment_offset());
    let aborted = shown.map(|entry| Aborted {
        producer: entry.producer_id,
        first: entry.first_offset,
        last: entry.last_offset,
    });
    Ok(is_sound.then(|| aborted.collect()))
}
