//! Finds out whether the partitions still go on from their marks.

use std::sync::Arc;

use super::file::Mark;
use crate::archive::backup::topics::LastBatch;
use crate::jobs::continuity::{Evidence, batch_before, is_replaced, topic_id};
use crate::log::LogError;
use crate::log::gap::{Cause, Gap};
use crate::opened::source::Opened;
use crate::reader::stretch;
use crate::units::{LeaderEpoch, Offset};
use crate::view::records::partition_view::PartitionView;
use crate::view::records::snapshot::Snapshot;

/// A log that doesn't go on from its mark.
pub(super) struct Break {
    pub(super) gap: Gap,
    /// No unprinted record lies below this offset.
    pub(super) restart: Offset,
}

/// Calls `work` for each partition. The batches before their marks are fetched together.
pub(super) fn at_marks<T: Send>(
    marks: &[(&Arc<PartitionView>, &Mark)],
    work: impl Fn(&Snapshot, &Mark) -> T + Sync,
) -> Vec<T> {
    let before_mark = |mark: &&Mark| {
        let last = mark.last_batch.map_or(mark.next.plus(-1), |last| Offset(last.offset));
        last..last.next()
    };
    stretch::at_each(marks, before_mark, |snapshot, mark| work(snapshot, mark))
}

pub(super) fn find_break(
    opened: &Opened,
    snapshot: &Snapshot,
    mark: &Mark,
) -> Result<Option<Break>, LogError> {
    let partition = &snapshot.partition;
    let start = snapshot.start()?;
    let next = mark.next;
    let is_recreated =
        topic_id(opened, partition).zip(mark.topic_id.as_ref()).is_some_and(|(now, then)| now != *then);
    let (cause, text, restart) = if is_recreated {
        (Cause::Lost, "the topic was deleted and created again since the last run".to_owned(), start)
    } else if is_truncated(snapshot, mark)? {
        let text = format!("the log was truncated below the bookmark's offset {next}");
        (Cause::Lost, text, common_end(snapshot, mark)?.unwrap_or(start))
    } else if next < start {
        (
            Cause::Deleted,
            format!("retention has deleted the offsets {next}..{start} before they were read"),
            start,
        )
    } else {
        return Ok(None);
    };
    let sequel = if snapshot.scope.stops_at_faults() {
        String::new()
    } else {
        format!("; reading continues at offset {restart}")
    };
    Ok(Some(Break { gap: Gap::at(partition.origin.path(), cause, text + &sequel), restart }))
}

fn is_truncated(snapshot: &Snapshot, mark: &Mark) -> Result<bool, LogError> {
    match mark.last_batch {
        _ if mark.next > snapshot.partition.log_end()? => Ok(true),
        // Some services make new batches for each fetch.
        Some(last) if snapshot.partition.is_live() => {
            is_replaced(snapshot, LastBatch { crc: None, ..last }, Evidence::Epoch)
        }
        Some(last) => is_replaced(snapshot, last, Evidence::EpochOrBytes),
        None => Ok(false),
    }
}

/// Returns the offset at which a broker has cut the mark's epoch (KIP-320). Files may be cut and written again within one epoch.
fn common_end(snapshot: &Snapshot, mark: &Mark) -> Result<Option<Offset>, LogError> {
    let epoch = mark.last_batch.and_then(|last| last.leader_epoch).filter(|_| snapshot.partition.is_live());
    let end = epoch.map(|epoch| snapshot.end_of_epoch(LeaderEpoch(epoch))).transpose()?.flatten();
    let Some(end) = end.filter(|end| *end < mark.next && mark.topic_id.is_some()) else { return Ok(None) };
    // If the whole epoch is gone, the logs may have diverged in an earlier one.
    Ok(batch_before(snapshot, end)?.filter(|last| last.leader_epoch == epoch).map(|_| end))
}
