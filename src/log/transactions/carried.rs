//! Finds transactions that were open at the log's first offset, because retention has deleted the segments in which they began.
//!
//! The log doesn't show them before their marker, but producer snapshots do. If a transaction began below the first segment and is
//! open in a snapshot, it was open at the segment's beginning, too. If it isn't in the snapshot, it has ended in between, and its
//! marker is in the log. So any sound snapshot at or above the first segment's base offset will do. There is usually one with exactly
//! this offset, since a broker writes a snapshot whenever it begins a segment. Snapshots below it are ignored, since the records after
//! them are gone.

use std::path::{Path, PathBuf};

use crate::format::names::{self, FileState, FileType};
use crate::format::snapshot::{self, ProducerEntry};
use crate::log::partition::Partition;
use crate::log::segment::Segment;
use crate::log::transactions::outcomes::{OpenTxn, TransactionOutcomes};
use crate::log::transactions::scanned;
use crate::log::{LogError, files};
use crate::units::Offset;

/// The largest snapshot that is read. It has room for more than a million producers.
const MAX_SNAPSHOT_BYTES: u64 = 64 * 1024 * 1024;

/// The transactions that are open at the beginning of `first`.
pub(super) fn open_before(first: &Segment) -> Vec<OpenTxn> {
    let Some(directory) = first.path.parent().filter(|_| first.min_offset() > Offset(0)) else {
        return Vec::new();
    };
    let mut snapshots = snapshots(directory);
    snapshots.retain(|(offset, _)| *offset >= first.min_offset());
    let sound = snapshots.iter().find_map(|(_, path)| read(path)).unwrap_or_default();
    sound.iter().filter_map(open).filter(|txn| txn.first < first.min_offset()).collect()
}

/// Returns the open transactions at the end of the log, from the newest producer snapshot and the records after it. Returns `None` if
/// there is no snapshot, or more than `budget` bytes would have to be read.
///
/// # Errors
/// If the log can't be read.
pub fn open_at_end(partition: &Partition, budget: u64) -> Result<Option<TransactionOutcomes>, LogError> {
    let segments = partition.segments()?;
    let Some(directory) = segments.last().and_then(|active| active.path.parent()) else { return Ok(None) };
    let end = partition.log_end()?;
    let mut snapshots = snapshots(directory);
    snapshots.retain(|(offset, _)| *offset <= end);
    let newest = snapshots.iter().rev().find_map(|(offset, path)| Some((*offset, read(path)?)));
    let Some((offset, entries)) = newest else { return Ok(None) };
    let mut decided = TransactionOutcomes::with(entries.iter().filter_map(open), &segments);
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
        scanned.events.iter().for_each(|event| decided.apply(&event));
    }
    Ok(Some(decided))
}

fn open(entry: &ProducerEntry) -> Option<OpenTxn> {
    let ProducerEntry { producer_id, producer_epoch, last_timestamp, .. } = *entry;
    let first = entry.current_txn_first_offset?;
    Some(OpenTxn { producer: producer_id, epoch: producer_epoch, first, since: last_timestamp })
}

fn read(path: &Path) -> Option<Vec<ProducerEntry>> {
    snapshot::parse(&files::read_small(path, MAX_SNAPSHOT_BYTES).ok()?).ok()
}

/// The producer snapshots in a directory, sorted by offset.
fn snapshots(directory: &Path) -> Vec<(Offset, PathBuf)> {
    let Ok(entries) = files::read_dir(directory) else { return Vec::new() };
    let snapshot = |path: PathBuf| {
        let file = names::SegmentFile::parse(path.file_name()?.to_str()?)?;
        let is_snapshot = file.file_type == FileType::Snapshot && file.state == FileState::Live;
        is_snapshot.then_some((file.base, path))
    };
    let mut found: Vec<_> = entries.flatten().filter_map(|entry| snapshot(entry.path())).collect();
    found.sort_unstable();
    found
}
