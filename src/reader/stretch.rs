//! Reads ranges of records on the caller's thread, for a caller that compares two logs step by step.

use std::ops::{ControlFlow, Range};

use crate::format::batch::Header;
use crate::format::record::Record;
use crate::log::LogError;
use crate::log::gap::Gap;
use crate::log::partition::announce;
use crate::units::Offset;
use crate::view::error::ViewError;
use crate::view::find::cursor::Cursor;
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
