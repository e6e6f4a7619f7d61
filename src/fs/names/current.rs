//! Checks whether a name still stands for the same file.
//!
//! The kernel caches a name for 100 ms. If the name means another file by the time a program opens it or asks for its
//! size, the request fails with `ESTALE`. Then the kernel looks the name up again by itself, and the program gets the
//! new file. Programs that have the old file open keep it.

use crate::fs::call::Call;
use crate::fs::content::merging::stamp;
use crate::fs::error::FsError;
use crate::fs::names::dumps;
use crate::fs::names::node::{AllItem, Item, Node, Number, Records, RecordsKind};
use crate::fs::names::selection::{Coverage, NodeSelection};
use crate::fs::names::tails::{self, TailStart};
use crate::fs::open_files::handles::Handles;
use crate::log::partition::ALL_OFFSETS;
use crate::log::source::live::Visit;
use crate::view::scope::Isolation;

/// Whether a new look-up could return the same node: its segments are still the same, and its first record is not
/// deleted.
///
/// # Errors
/// [`FsError::NotFound`] when the partition is gone, or if it can't be listed.
pub(crate) fn is_current(call: &Call<'_>, handles: &Handles, node: &Node) -> Result<bool, FsError> {
    match node {
        _ if tails::has_expired(handles, node)? => Ok(false),
        Node::Of(key, Item::Records(records)) if records.kind == RecordsKind::Tail => {
            let start = TailStart::of_partition(records);
            Ok(has_same_start(call, node)? || tails::keeps_tail(call, handles, key, records.format, &start)?)
        }
        Node::Of(key, Item::Dump(dump)) => dumps::is_current(call, key, dump),
        Node::OfAll(key, AllItem::Records(records)) if stamp(&call.partitions(key)?)? != records.stamp => {
            Ok(false)
        }
        _ => has_same_start(call, node),
    }
}

/// Checks whether a restore has overwritten segments of `node` in place.
///
/// # Errors
/// [`FsError::NotFound`] when the partition is gone, or if it can't be listed.
pub(crate) fn check_in_place_changes(call: &Call<'_>, node: &Node) -> Result<(), FsError> {
    let has_changed = match node {
        Node::Of(key, item) => {
            let offsets = match item {
                Item::Record(offset, ..) => *offset..offset.next(),
                Item::Records(Records { start, end, .. }) => *start..end.unwrap_or(ALL_OFFSETS.end),
                // The look-up of this name has checked it.
                Item::Number(Number::Exactly(_)) => return Ok(()),
                _ => ALL_OFFSETS,
            };
            call.view(key)?.partition.check_in_place_changes(offsets)
        }
        Node::OfAll(key, _) => {
            let partitions = call.partitions(key)?;
            partitions
                .iter()
                .fold(false, |found, one| one.partition.check_in_place_changes(ALL_OFFSETS) | found)
        }
        _ => false,
    };
    if has_changed {
        call.look_again();
    }
    Ok(())
}

/// Waits for the current end of the partitions, if `node` is a file that reaches it. In an outage, listings go on with
/// the last known end, but a reader must not take that for all records.
///
/// # Errors
/// If a live cluster doesn't answer.
pub(crate) fn confirm_ends(call: &Call<'_>, node: &Node) -> Result<(), FsError> {
    let Some(source) = call.source.live().filter(|_| !node.is_dir()) else { return Ok(()) };
    source.note_visit(Visit::File);
    let Some(selection) = NodeSelection::of(call, node) else { return Ok(()) };
    if let Node::OfAll(key, _) = node {
        call.partitions(key)?.iter().try_for_each(|one| one.partition.confirm_end(None))?;
        return call.snapshots(key).map(drop);
    }
    // The look-up of a record or a key has found all that its file has.
    if selection.coverage == Coverage::OneRecord || matches!(node, Node::Of(_, Item::KeyRecords(_))) {
        return Ok(());
    }
    for (key, offsets) in selection.partitions {
        // Under `read_committed`, the file ends at the last stable offset, which may be far before the end of the log.
        let stable = match key.isolation {
            Isolation::ReadCommitted => call.snapshot(&key)?.bound(),
            Isolation::ReadUncommitted => ALL_OFFSETS.end,
        };
        call.view(&key)?.partition.confirm_end(Some(offsets.end).filter(|end| *end < stable))?;
    }
    Ok(())
}

fn has_same_start(call: &Call<'_>, node: &Node) -> Result<bool, FsError> {
    let Some(NodeSelection { partitions, generation, .. }) = NodeSelection::of_file(call, node) else {
        return Ok(true);
    };
    for (key, offsets) in partitions {
        let log = call.partition(&key)?;
        if generation.is_some() && generation != Some(log.generation()?) || offsets.start < log.start()? {
            return Ok(false);
        }
    }
    Ok(true)
}
