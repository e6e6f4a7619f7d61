//! Merges the partitions of a topic, and finds where the merged records begin and end.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::rc::Rc;
use std::sync::Arc;

use crate::fs::call::Call;
use crate::fs::error::FsError;
use crate::fs::names::node::{AllKey, AllKind, AllRecords};
use crate::log::partition::{Partition, announce, look_at_all};
use crate::log::source::on_demand::Detail;
use crate::units::Offset;
use crate::view::find::merged::{Merged, Share};
use crate::view::find::passing::{Filter, Passing};
use crate::view::formats::format::Format;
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
    let starts = snapshots.iter().map(|snapshot| snapshot.start_of_last(count)).collect::<Result<_, _>>()?;
    let records = range(stamp, Format::Blank, starts, ends.clone());
    Ok(merge(snapshots, isolation, &records, &Filter::Everything).last(count)?)
}

pub(crate) const fn range(
    stamp: u64,
    format: Format,
    starts: Arc<[Offset]>,
    ends: Arc<[Offset]>,
) -> AllRecords {
    AllRecords { kind: AllKind::Range, format, starts, ends: Some(ends), stamp }
}

/// Returns the records of these partitions that pass `filter`, as one file.
pub(crate) fn merge(
    partitions: &[Rc<Snapshot>],
    isolation: Isolation,
    records: &AllRecords,
    filter: &Filter,
) -> Merged {
    let AllRecords { format, ref starts, ref ends, .. } = *records;
    let share = |(number, (partition, start)): (usize, (&Rc<Snapshot>, &Offset))| {
        let end = ends.as_ref().and_then(|ends| ends.get(number).copied());
        let (view, range) = (partition.view(), *start..end.unwrap_or(Offset(i64::MAX)));
        Share::new(Passing { view: view.clone(), isolation, filter: filter.clone(), range }, format)
    };
    Merged::new(partitions.iter().zip(starts.iter()).enumerate().map(share).collect(), starts.clone())
}

/// Returns a hash of the partitions and their generations.
pub(crate) fn stamp(partitions: &[Rc<Snapshot>]) -> Result<u64, FsError> {
    let mut hasher = DefaultHasher::new();
    for snapshot in partitions {
        (&snapshot.partition.label, snapshot.generation()?).hash(&mut hasher);
    }
    Ok(hasher.finish())
}
