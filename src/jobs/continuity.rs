//! Finds out whether a log still has a batch that was read earlier. A log that was cut and has grown again looks fine by its offsets.

use std::path::Path;

use crate::archive::backup::topics::LastBatch;
use crate::format::batch::Batch;
use crate::format::recut;
use crate::log::LogError;
use crate::log::partition::Partition;
use crate::opened::source::Opened;
use crate::units::{LeaderEpoch, Offset};
use crate::view::records::snapshot::Snapshot;
use crate::write::append::topics;

/// The differences that count as a truncation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Evidence {
    /// A broker begins a new epoch at each truncation, and some services make new batches for each fetch.
    Epoch,
    EpochOrBytes,
}

pub(super) fn is_replaced(
    snapshot: &Snapshot,
    last: LastBatch,
    evidence: Evidence,
) -> Result<bool, LogError> {
    let offset = Offset(last.offset);
    let found = match (offset >= snapshot.start()?).then(|| snapshot.partition.find(offset)) {
        // Retention may come between the two requests.
        Some(Err(LogError::Stale { .. })) if offset < snapshot.partition.log_start()? => None,
        found => found.transpose()?.flatten(),
    };
    let Some(found) = found.filter(|found| found.header.first_known() <= offset) else {
        // Retention or compaction has removed the batch, but the log still knows where its epoch has ended.
        let Some(epoch) = last.leader_epoch else { return Ok(false) };
        return Ok(snapshot.end_of_epoch(LeaderEpoch(epoch))?.is_some_and(|end| end <= offset));
    };
    let current = LastBatch::of(&found.header);
    // Files keep their batches, but a service may send the same records in another one.
    if let Some(saved) = last.record_crc.filter(|_| snapshot.partition.is_live() && current.crc != last.crc)
        && let Some(now) = recut::checksum_at(
            &Batch { bytes: &found.bytes, header: found.header },
            offset,
            &found.segment.limits(),
        )
    {
        return Ok(current.leader_epoch != last.leader_epoch || now != saved);
    }
    let is_comparable =
        evidence == Evidence::EpochOrBytes || last.leader_epoch.is_none() && current.offset == last.offset;
    let has_other_bytes =
        is_comparable && current.crc.zip(last.crc).is_some_and(|(current, last)| current != last);
    Ok(current.leader_epoch != last.leader_epoch || has_other_bytes)
}

/// Returns the batch with the offset before `next`, if the log has one.
pub(super) fn batch_before(snapshot: &Snapshot, next: Offset) -> Result<Option<LastBatch>, LogError> {
    let found = if next > snapshot.start()? { snapshot.partition.find(next.plus(-1))? } else { None };
    Ok(found.filter(|found| found.header.first_known() < next).map(|found| LastBatch::of(&found.header)))
}

/// Returns the text that tells a topic from an earlier one of its name; `None` before Kafka 2.8.
pub(super) fn topic_id(opened: &Opened, partition: &Partition) -> Option<String> {
    let id = match opened.source.brokers() {
        Some(cluster) => cluster.last_metadata().topic(&partition.name.topic)?.id,
        None => topics::topic_id(partition.origin.directory()?),
    };
    id.map(|id| id.to_string())
}

/// A cluster stays the same under another address, and a directory under another spelling.
pub(super) fn source_identity(opened: &Opened) -> String {
    if let Some(id) = opened.source.brokers().and_then(|cluster| cluster.last_metadata().cluster_id.clone()) {
        return format!("cluster {id}");
    }
    let absolute = |place: &str| {
        Path::new(place)
            .canonicalize()
            .map_or_else(|_| place.trim_end_matches('/').to_owned(), |path| path.display().to_string())
    };
    Vec::from_iter(opened.source.spec.split(',').map(absolute)).join(",")
}
