//! Finds the faults of each turn of a stream.

use std::ops::Range;

use super::lanes::Lane;
use super::rendering::TurnOutput;
use super::request::{Request, Start};
use super::tables::Tables;
use crate::decode::Part;
use crate::jobs::faults::Faults;
use crate::jobs::observer::path_of;
use crate::jobs::splits::Watch;
use crate::log::LogError;
use crate::log::gap::{Cause, Gap};
use crate::query::columns::Types;
use crate::query::condition::Condition;
use crate::reader::key_order::KeyOrder;
use crate::reader::piece::{NO_END, Piece, Progress, Turn};
use crate::reader::plan::Plan;
use crate::units::Offset;
use crate::view::find::passing::{Filter, Passing};
use crate::view::formats::format::Format;
use crate::view::records::partition_view::PartitionView;

pub(super) struct Verdict<'a> {
    pub(super) faults: Faults<'a>,
    pub(super) key_order: Option<KeyOrder>,
    tables: Tables,
    condition: &'a Condition,
    /// The parts that are wrong without their schemas.
    decoded: Vec<Part>,
    split: Option<Watch<'a>>,
}

impl<'a> Verdict<'a> {
    pub(super) fn new(faults: Faults<'a>, request: &Request<'a>) -> Self {
        let Request { condition, types, split, .. } = *request;
        let typed = types.map(Types::decoded_parts).unwrap_or_default();
        let is_decoded = |part: &Part| typed.contains(part) || condition.parts().contains(part);
        let decoded = Part::BOTH.into_iter().filter(is_decoded).collect();
        let count = match request.start {
            Start::After(0) => request.limit,
            Start::After(count) | Start::Last(count) | Start::LastNearby(count) => count,
        };
        let key_order = (!request.only_counts).then(|| KeyOrder::new(count));
        Self {
            faults,
            key_order,
            tables: Tables::default(),
            condition,
            decoded,
            split: split.map(Watch::new),
        }
    }

    pub(super) fn add_plan(&mut self, plan: &Plan, records: &Passing) -> Result<(), LogError> {
        let Plan { snapshot, gaps, .. } = plan;
        self.faults.add_gaps(snapshot, gaps);
        let range = &records.range;
        match &records.filter {
            Filter::Table(rows) => Tables::add_log(snapshot, rows, &mut self.faults),
            // A period and a log mean whatever the log has at the moment.
            Filter::Period(_) => Ok(()),
            _ if range.end == NO_END || range.is_empty() => Ok(()),
            _ => self.add_lost_offsets(plan, range),
        }
    }

    /// Reports the offsets that a file had at its look-up, and that the log has lost since. No turn would reach them.
    fn add_lost_offsets(&mut self, plan: &Plan, range: &Range<Offset>) -> Result<(), LogError> {
        let partition = &plan.snapshot.partition;
        let log_start = plan.snapshot.start()?;
        if plan.offsets.start <= log_start {
            self.faults.add_deleted(&partition.name, range.start..log_start.min(range.end));
        }
        if partition.log_end()? < range.end {
            let path = path_of(&partition.name);
            self.faults
                .add(format!("{path}: the log was truncated, and no longer reaches offset {}", range.end));
        }
        Ok(())
    }

    /// Returns whether this partition has had all schemas that it needs.
    pub(super) fn add_turn(&mut self, piece: &Piece, lane: &Lane, turn: &Turn<TurnOutput>) -> bool {
        if let Some(key_order) = &mut self.key_order {
            key_order.add(lane.file, piece, turn.output.hits.len() as u64);
        }
        let view = piece.snapshot.view();
        let (passed, fatal) = turn
            .gaps
            .split_at(turn.gaps.len().saturating_sub(usize::from(piece.progress == Progress::Failed)));
        if let Some(rows) = lane.rows() {
            self.tables.add_turn(piece, rows, turn, &mut self.faults);
        }
        // A table judges its deletions itself. Before a failure, a gap that has had its warning needs no second message.
        let is_told = |gap: &&Gap| {
            let has_warning = gap.is_logged || gap.cause() == Cause::Damage;
            lane.rows().is_some() && gap.deleted_offsets().is_some() || has_warning && !fatal.is_empty()
        };
        self.faults.add_gaps(view, &Vec::from_iter(passed.iter().filter(|gap| !is_told(gap)).cloned()));
        fatal.iter().for_each(|gap| self.faults.add(gap.to_string()));
        let name = || path_of(&view.partition.name);
        if let Some(offset) = removed_last_record(piece, lane, turn) {
            let cause =
                "was removed before it was read. If its key has a later record, a new look-up finds that one";
            self.faults.add(format!("{}: the record at offset {offset} {cause}", name()));
        }
        if let Some(split) = &mut self.split {
            split.add_turn(piece, turn, &turn.output.transactions, &mut self.faults);
        }
        let undecoded = self.condition.undecoded_among(&view.renderer, &self.decoded);
        undecoded.inspect(|cause| self.faults.add(format!("{}: {cause}", name()))).is_none()
    }

    /// Returns whether this partition's output is decoded as `format` should be. A bookmark would never print the records again.
    pub(super) fn check_output(&mut self, view: &PartitionView, format: Format) -> bool {
        let undecoded = self.condition.undecoded_in_output(&view.renderer, format);
        undecoded
            .inspect(|cause| self.faults.add(format!("{}: {cause}", path_of(&view.partition.name))))
            .is_none()
    }
}

/// Returns the offset of the record with which a file had ended, if this turn has found it gone. The cleaner has removed the earlier
/// records of its key too, so the file would pass for that of a key without records.
fn removed_last_record(piece: &Piece, lane: &Lane, turn: &Turn<TurnOutput>) -> Option<Offset> {
    let end = lane.records.range.end;
    let last = end.plus(-1);
    let is_read = turn.offsets.contains(&last) && piece.skips().count_outside(last..end) > 0;
    // Retention has a message of its own.
    let is_deleted = turn.gaps.iter().any(|gap| gap.deleted_offsets().is_some());
    let is_removed = lane.ends_with_record && is_read && !is_deleted && turn.output.records == 0;
    is_removed.then_some(last)
}
