//! Finds transactions that were open at the log's first offset, because retention has deleted the segments in which they began.
//!
//! The log doesn't show them before their marker, but producer snapshots do. If a transaction began below the first segment and is
//! open in a snapshot, it was open at the segment's beginning, too. If it isn't in the snapshot, it has ended in between, and its
//! marker is in the log. So any sound snapshot at or above the first segment's base offset will do. There is usually one with exactly
//! this offset, since a broker writes a snapshot whenever it begins a segment. Snapshots below it are ignored, since the records after
//! them are gone.

use crate::format::snapshot::ProducerEntry;
use crate::log::LogError;
use crate::log::derived::saved::{snapshot_entries, snapshots};
use crate::log::partition::Partition;
use crate::log::segment::Segment;
use crate::log::transactions::outcomes::{OpenTxn, TransactionOutcomes};
use crate::log::transactions::scanned;
use crate::units::Offset;

impl TransactionOutcomes {
    /// The open transactions at the beginning of `first`, the first segment of the log.
    pub fn before(first: &Segment) -> Self {
        Self::with(open_before(first).into_iter(), first.min_offset())
    }
}

fn open_before(first: &Segment) -> Vec<OpenTxn> {
    let Some(directory) = first.path.parent().filter(|_| first.min_offset() > Offset(0)) else {
        return Vec::new();
    };
    let mut later = snapshots(directory).into_iter().filter(|at| *at >= first.min_offset());
    let sound = later.find_map(|at| snapshot_entries(directory, at)).unwrap_or_default();
    sound.iter().filter_map(open).filter(|txn| txn.first < first.min_offset()).collect()
}

/// Returns the open transactions at the end of the log, from the newest producer snapshot and the records after it. Returns `None` if
/// there is no snapshot, or more than `budget` bytes would have to be read.
///
/// # Errors
/// If the log can't be read.
pub(crate) fn open_at_end(
    partition: &Partition,
    budget: u64,
) -> Result<Option<TransactionOutcomes>, LogError> {
    let segments = partition.segments()?;
    let Some((offset, entries)) = newest_snapshot(partition)? else { return Ok(None) };
    let end = partition.log_end()?;
    let floor = segments.first().map_or(Offset(0), |first| first.min_offset());
    let mut decided = TransactionOutcomes::with(entries.iter().filter_map(open), floor);
    decided.scanned_to = end;
    let mut left = budget;
    for segment in segments.iter().skip(Partition::floor(&segments, offset)).filter(|_| offset < end) {
        let (start, len) = (segment.start_near(offset)?, segment.open()?.1);
        let cost = len.saturating_sub(start.position.0);
        if cost > left {
            return Ok(None);
        }
        left -= cost;
        // The scan may begin a little before the snapshot. Applying those events again changes nothing.
        let (scanned, _) = scanned::from(segment, start)?;
        scanned.apply_to(&mut decided);
    }
    Ok(Some(decided))
}

/// Whether the last batch or the newest producer snapshot of a log in files shows that it has transactions.
pub(crate) fn has_markers(partition: &Partition) -> bool {
    let Some(directory) = partition.origin.directory() else { return false };
    let last = partition.log_end().and_then(|end| partition.find(end.plus(-1)));
    let newest = || snapshots(directory).into_iter().rev().find_map(|at| snapshot_entries(directory, at));
    last.is_ok_and(|last| last.is_some_and(|batch| batch.header.is_transactional))
        || newest().is_some_and(|entries| entries.iter().any(|entry| entry.coordinator_epoch >= 0))
}

/// Returns the offset and the entries of the newest sound producer snapshot that doesn't lie behind the log.
pub(super) fn newest_snapshot(
    partition: &Partition,
) -> Result<Option<(Offset, Vec<ProducerEntry>)>, LogError> {
    let segments = partition.segments()?;
    let Some(directory) = segments.last().and_then(|active| active.path.parent()) else { return Ok(None) };
    let end = partition.log_end()?;
    let mut earlier = snapshots(directory).into_iter().rev().filter(|at| *at <= end);
    Ok(earlier.find_map(|at| Some((at, snapshot_entries(directory, at)?))))
}

pub(super) fn open(entry: &ProducerEntry) -> Option<OpenTxn> {
    let ProducerEntry { producer_id, producer_epoch, last_timestamp, .. } = *entry;
    let first = entry.current_txn_first_offset?;
    Some(OpenTxn { producer: producer_id, epoch: producer_epoch, first, since: last_timestamp })
}
