//! Merges the partitions of a topic, and finds where the merged records begin and end.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

use crate::fs::call::Call;
use crate::fs::error::FsError;
use crate::fs::names::node::{AllKey, AllKind, AllRecords};
use crate::log::partition::{Partition, announce, look_at_all};
use crate::log::source::live::Detail;
use crate::units::{Offset, Period};
use crate::view::find::merged::{Merged, Share};
use crate::view::find::passing::{Filter, Passing};
use crate::view::find::table::Rows;
use crate::view::formats::format::Format;
use crate::view::records::partition_view::PartitionView;
use crate::view::records::snapshot::Snapshot;
use crate::view::scope::Isolation;

/// Where the records of a tail begin in each partition.
pub(crate) fn last_records(
    call: &Call<'_>,
    key: &AllKey,
    snapshots: &[Rc<Snapshot>],
    stamp: u64,
    ends: &Arc<[Offset]>,
) -> Result<Arc<[Offset]>, FsError> {
    let count = call.of_topic(&key.topic).options.tail_records;
    last_of(snapshots, key.isolation, stamp, ends, count)
}

/// Returns the partitions of a merged file, and the file with the starts that its look-up has left open.
pub(crate) fn resolved(
    call: &Call<'_>,
    key: &AllKey,
    records: &AllRecords,
) -> Result<(Vec<Rc<Snapshot>>, AllRecords), FsError> {
    let partitions = call.partitions(key)?;
    if stamp(&partitions)? != records.stamp {
        return Err(FsError::Renewed);
    }
    let mut found = records.clone();
    if records.begins_at_opening() {
        let snapshots = call.snapshots(key)?;
        found.starts = last_records(call, key, &snapshots, records.stamp, &ends_of(&snapshots)?)?;
    }
    Ok((partitions, found))
}

/// Adds the partitions that were created after a growing file was.
pub(crate) fn add_new_partitions(call: &Call<'_>, merged: &Merged) -> Result<(), FsError> {
    merged.add_new_partitions(|| call.tree(), |partition| call.view_of(partition))
}

/// Returns the first offset of each partition.
pub(crate) fn starts_of(snapshots: &[Rc<Snapshot>]) -> Result<Arc<[Offset]>, FsError> {
    Ok(snapshots.iter().map(|snapshot| snapshot.start()).collect::<Result<_, _>>()?)
}

/// Returns the log end offset of each partition.
pub(crate) fn ends_of(snapshots: &[Rc<Snapshot>]) -> Result<Arc<[Offset]>, FsError> {
    look_at_all(in_buckets(snapshots), Detail::Offsets);
    Ok(snapshots.iter().map(|snapshot| snapshot.end()).collect::<Result<_, _>>()?)
}

/// Returns the partitions that [`Call::look_at_topic`] leaves out.
pub(crate) fn in_buckets(snapshots: &[Rc<Snapshot>]) -> impl Iterator<Item = &Partition> {
    snapshots.iter().map(|snapshot| &*snapshot.partition).filter(|partition| partition.has_far_files())
}

/// Returns the offset in each partition at which the last `count` records of the topic begin.
pub(crate) fn last_of(
    snapshots: &[Rc<Snapshot>],
    isolation: Isolation,
    stamp: u64,
    ends: &Arc<[Offset]>,
    count: u64,
) -> Result<Arc<[Offset]>, FsError> {
    // Even if all of them are in one partition, it has no more than `count`.
    let back = -i64::try_from(count).unwrap_or(i64::MAX);
    let firsts = starts_of(snapshots)?;
    let lasts = firsts.iter().zip(ends.iter()).map(|(first, end)| end.plus(back).max(*first)..*end);
    let wants = snapshots.iter().map(|snapshot| &*snapshot.partition).zip(lasts);
    announce(wants.filter(|(_, offsets)| !offsets.is_empty()));
    let starts =
        snapshots.iter().zip(ends.iter()).map(|(snapshot, end)| snapshot.start_of_last_before(*end, count));
    let records = range(stamp, Format::Blank, starts.collect::<Result<_, _>>()?, ends.clone());
    Ok(merge(snapshots, isolation, &records).last(count)?)
}

pub(crate) const fn range(
    stamp: u64,
    format: Format,
    starts: Arc<[Offset]>,
    ends: Arc<[Offset]>,
) -> AllRecords {
    AllRecords { kind: AllKind::Range, format, starts, ends: Some(ends), stamp }
}

/// Returns the records of these partitions as one file.
pub(crate) fn merge(partitions: &[Rc<Snapshot>], isolation: Isolation, records: &AllRecords) -> Merged {
    let shares = passing_of(partitions, isolation, records)
        .into_iter()
        .map(|passing| Share::new(passing, records.format, partitions.len()));
    Merged::new(shares.collect(), records.starts.clone())
}

/// Returns the records that a merged file has of each partition.
pub(crate) fn passing_of(
    partitions: &[Rc<Snapshot>],
    isolation: Isolation,
    records: &AllRecords,
) -> Vec<Passing> {
    let views = partitions.iter().map(|partition| partition.view().clone());
    passing_in(views.zip(records.offsets()).collect(), isolation, &records.kind)
}

/// Returns the records that a file of this kind has of each range.
pub(crate) fn passing_in(
    ranges: Vec<(Arc<PartitionView>, Range<Offset>)>,
    isolation: Isolation,
    kind: &AllKind,
) -> Vec<Passing> {
    let for_all = |filter| vec![filter; ranges.len()];
    let filters = match kind {
        AllKind::Log | AllKind::Tail | AllKind::Range => for_all(Filter::Everything),
        AllKind::Period(period) => for_all(Filter::Period(*period)),
        AllKind::Key(key) => for_all(Filter::Key(key.clone())),
        AllKind::ShownKey(key) => for_all(Filter::ShownKey(key.clone())),
        AllKind::Table(period) => {
            let time = Some(period.to).filter(|time| *time < Period::ALL.to);
            Rows::of_table(ranges.clone(), isolation, time).map(Filter::Table).collect()
        }
    };
    ranges
        .into_iter()
        .zip(filters)
        .map(|((view, range), filter)| Passing { view, isolation, filter, range })
        .collect()
}

/// Returns a hash of the partitions and their generations.
pub(crate) fn stamp(partitions: &[Rc<Snapshot>]) -> Result<u64, FsError> {
    let mut hasher = DefaultHasher::new();
    for snapshot in partitions {
        (&snapshot.partition.label, snapshot.generation()?).hash(&mut hasher);
    }
    Ok(hasher.finish())
}
