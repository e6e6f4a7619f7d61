//! Samples a topic's newest records. They show by which rule its producers choose partitions, and how they encode.

use std::sync::Arc;

use crate::format::record::Record;
use crate::log::LogError;
use crate::log::partition::{announce, look_at_all};
use crate::log::source::live::Detail;
use crate::units::PartitionId;
use crate::view::records::partition_view::PartitionView;
use crate::view::records::snapshot::Snapshot;
use crate::write::append::routing::KeySample;

/// A live cluster sends a whole batch of each partition, so only a few are read.
const PARTITIONS: usize = 8;
const OFFSETS: i64 = 32;

pub(crate) fn newest_keys(views: &[Arc<PartitionView>]) -> Result<KeySample, LogError> {
    let mut sample = KeySample::new();
    // librdkafka puts an empty key anywhere.
    for_each_newest(views, |partition, record| {
        sample.extend(record.key.filter(|key| !key.is_empty()).map(|key| (partition, key.to_vec())));
    })?;
    Ok(sample)
}

/// Reads the last records of some partitions, in two round trips.
pub(crate) fn for_each_newest(
    views: &[Arc<PartitionView>],
    mut visit: impl FnMut(PartitionId, &Record<'_>),
) -> Result<(), LogError> {
    look_at_all(views.iter().map(|view| &*view.partition), Detail::Offsets);
    let mut filled = Vec::new();
    for view in views {
        let snapshot = Snapshot::new(view.clone());
        let (start, end) = (snapshot.start()?, snapshot.end()?);
        filled.extend((start < end).then(|| (snapshot, end.plus(-OFFSETS).max(start)..end)));
    }
    let chosen: Vec<_> = filled.iter().step_by(filled.len().div_ceil(PARTITIONS).max(1)).collect();
    announce(chosen.iter().map(|(snapshot, offsets)| (&*snapshot.partition, offsets.clone())));
    for (snapshot, offsets) in chosen {
        snapshot
            .for_each_record(offsets.clone(), |record| visit(snapshot.partition.name.partition, record))?;
    }
    Ok(())
}
