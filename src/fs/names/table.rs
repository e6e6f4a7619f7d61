//! `table`: the latest record of each key, now or at the end of a period. Its end is fixed when the name is looked up.

use crate::fs::call::Call;
use crate::fs::content::merging::{ends_of, stamp, starts_of};
use crate::fs::error::FsError;
use crate::fs::names::grammar;
use crate::fs::names::node::{AllItem, AllKey, AllKind, AllRecords, Item, Node, PartitionKey, PeriodFile};
use crate::units::Period;
use crate::view::formats::format::Format;

/// Returns the format of `table` or `table.EXTENSION`. A whole batch would have outdated records too.
pub(super) fn format_of(call: &Call<'_>, name: &str) -> Option<Format> {
    grammar::format_of(name, "table", call.formats()).filter(|format| !format.is_of_batches())
}

/// Whether the directory of a period has a table.
pub(super) fn exists_in(period: Period) -> bool {
    period.from == Period::ALL.from
}

pub(super) fn of_partition(
    call: &Call<'_>,
    key: &PartitionKey,
    period: Period,
    format: Format,
) -> Result<Node, FsError> {
    check(period)?;
    let snapshot = call.snapshot(key)?;
    let file = PeriodFile {
        period,
        format,
        start: snapshot.start()?,
        end: snapshot.end()?,
        generation: snapshot.generation()?,
    };
    Ok(Node::Of(key.clone(), Item::Table(file)))
}

pub(super) fn of_topic(
    call: &Call<'_>,
    key: &AllKey,
    period: Period,
    format: Format,
) -> Result<Node, FsError> {
    check(period)?;
    let snapshots = call.snapshots(key)?;
    let records = AllRecords {
        kind: AllKind::Table(period),
        format,
        starts: starts_of(&snapshots)?,
        ends: Some(ends_of(&snapshots)?),
        stamp: stamp(&snapshots)?,
    };
    Ok(Node::OfAll(key.clone(), AllItem::Records(records)))
}

fn check(period: Period) -> Result<(), FsError> {
    exists_in(period).then_some(()).ok_or(FsError::NotFound)
}
