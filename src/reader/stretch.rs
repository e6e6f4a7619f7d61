//! Reads ranges of records on the caller's thread, for a caller that compares two logs step by step.

use std::convert::Infallible;
use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use crate::format::batch::{Decoder, Header};
use crate::format::record::Record;
use crate::log::LogError;
use crate::log::gap::Gap;
use crate::log::partition::announce;
use crate::threads::side_by_side::Crew;
use crate::units::Offset;
use crate::view::error::ViewError;
use crate::view::find::cursor::{Cursor, Taken};
use crate::view::records::partition_view::PartitionView;
use crate::view::records::snapshot::Snapshot;

/// Begins to fetch ranges of one source together, so that reading them doesn't take a round trip for each.
pub(crate) fn prepare<'a>(
    ranges: impl Iterator<Item = (&'a Snapshot, Range<Offset>)>,
) -> Result<(), LogError> {
    let mut wants = Vec::new();
    for (snapshot, offsets) in ranges {
        wants.push((&*snapshot.partition, offsets.start.max(snapshot.start()?)..offsets.end));
    }
    announce(wants.into_iter().filter(|(_, offsets)| !offsets.is_empty()));
    Ok(())
}

/// Calls `work` for each partition with its item, side by side. The offsets that `needed` names are fetched together.
pub(crate) fn at_each<I: Sync, T: Send>(
    items: &[(&Arc<PartitionView>, I)],
    needed: impl Fn(&I) -> Range<Offset>,
    work: impl Fn(&Snapshot, &I) -> T + Sync,
) -> Vec<T> {
    let snapshots = Vec::from_iter(items.iter().map(|(view, _)| Snapshot::new(Arc::clone(view))));
    let ranges = snapshots.iter().zip(items).map(|(snapshot, (_, item))| (snapshot, needed(item)));
    // The work meets the error of a partition again, and reports it.
    let _ = prepare(ranges.filter(|(snapshot, _)| snapshot.start().is_ok()));
    let mut results = Vec::new();
    let Ok(()) = Crew::FOR_REQUESTS.each(
        items,
        |(view, item)| work(&Snapshot::new(Arc::clone(view)), item),
        |result| {
            results.push(result);
            Ok::<(), Infallible>(())
        },
    );
    results
}

/// Calls `visit` with each visible record and the header of its batch, until it breaks. Returns the gaps on the way.
pub(crate) fn read(
    snapshot: &Snapshot,
    offsets: Range<Offset>,
    mut visit: impl FnMut(&Header, &Record<'_>) -> ControlFlow<()>,
) -> Result<Vec<Gap>, ViewError> {
    let end = offsets.end;
    Cursor::new(snapshot.view().clone(), offsets).read_to_end(snapshot, |batch, records| {
        records.below(end).try_for_each(|record| visit(&batch.header, &record))
    })
}

/// Whether compaction has removed some of the offsets. Reads only the first segment, which in a live cluster is one answer.
pub(crate) fn begins_thinned(snapshot: &Snapshot, offsets: Range<Offset>) -> Result<bool, ViewError> {
    let mut expected = offsets.start;
    let mut is_thinned = false;
    let mut cursor = Cursor::new(snapshot.view().clone(), offsets.clone());
    let mut decoder = Decoder::default();
    cursor.read_segment(snapshot, None, &mut |reader, batch, _| {
        let occupancy = reader.occupancy(batch, &mut decoder)?;
        is_thinned = occupancy.is_some_and(|own| own.lacks_offsets(expected..offsets.end));
        expected = batch.header.last_offset.next();
        Ok(Taken { damage: None, is_enough: is_thinned || expected >= offsets.end })
    })?;
    Ok(is_thinned)
}
