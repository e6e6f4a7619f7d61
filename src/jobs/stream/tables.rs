//! Judges the rows of tables whose logs change while they are read.
//!
//! If retention deletes records before a partition's first row is printed, the table still matches the current log. It is a fault if
//! rows go missing later.

use std::collections::HashSet;
use std::ops::Range;

use super::rendering::TurnOutput;
use crate::jobs::faults::Faults;
use crate::log::LogError;
use crate::log::gap::Gap;
use crate::reader::piece::{NO_END, Piece, Turn};
use crate::units::{Offset, TopicPartition};
use crate::view::find::table::Rows;
use crate::view::records::snapshot::Snapshot;

#[derive(Default)]
pub(super) struct Tables {
    /// The lanes of which rows were read.
    begun: HashSet<usize>,
}

impl Tables {
    /// Notes the changes of a log before its first turn. No turn would reach the offsets that are gone.
    pub(super) fn add_log(snapshot: &Snapshot, rows: &Rows, faults: &mut Faults<'_>) -> Result<(), LogError> {
        let name = &snapshot.partition.name;
        let (start, end) = (snapshot.start()?, snapshot.end()?);
        let scanned = rows.offsets();
        // A partition whose offsets are all gone gets no turn, so its newer keys would be missing too.
        if !rows.is_known() && start >= scanned.end {
            faults.add_deleted(name, scanned);
            return Ok(());
        }
        let has_lost_rows = rows.count(&(Offset(0)..start)) > 0;
        let first = if has_lost_rows { start.min(scanned.end) } else { scanned.start };
        add_expired(name, rows, rows.requested_start()..first, faults);
        if rows.count(&(end..NO_END)) > 0 {
            faults.add_removed_rows(name);
        }
        Ok(())
    }

    /// Compares a turn with the scan. This also judges the offsets that retention has deleted in it.
    pub(super) fn add_turn(
        &mut self,
        piece: &Piece,
        rows: &Rows,
        turn: &Turn<TurnOutput>,
        faults: &mut Faults<'_>,
    ) {
        let name = &piece.snapshot.partition.name;
        if turn.output.records > 0 {
            self.begun.insert(piece.lane);
        }
        let deleted = turn.gaps.iter().find_map(Gap::deleted_offsets).unwrap_or_default();
        let deleted_rows = rows.count(&deleted);
        if rows.count(&turn.offsets) != turn.output.records + deleted_rows || rows.is_truncated() {
            faults.add_removed_rows(name);
        }
        match deleted_rows {
            0 => {}
            _ if self.begun.contains(&piece.lane) => faults.add_deleted(name, deleted),
            _ => add_expired(name, rows, deleted, faults),
        }
    }
}

/// Notes offsets that are gone before the first row of a partition.
fn add_expired(name: &TopicPartition, rows: &Rows, offsets: Range<Offset>, faults: &mut Faults<'_>) {
    if offsets.is_empty() {
        return;
    }
    if rows.follows_retention() {
        faults.add_expired_rows(name, offsets);
    } else {
        faults.add_deleted(name, offsets);
    }
}
