//! Finds the faults of each turn of a stream.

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
use crate::reader::piece::{Piece, Progress, Turn};
use crate::reader::plan::Plan;
use crate::view::find::passing::Filter;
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

    pub(super) fn add_plan(&mut self, plan: &Plan, filter: &Filter) -> Result<(), LogError> {
        let Plan { snapshot, gaps, .. } = plan;
        self.faults.add_gaps(snapshot, gaps);
        if let Filter::Table(rows) = filter {
            Tables::add_log(snapshot, rows, &mut self.faults)?;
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
