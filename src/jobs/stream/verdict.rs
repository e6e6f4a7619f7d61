//! Finds the faults of each turn of a stream.

use super::rendering::Rendered;
use super::request::Request;
use crate::decode::Part;
use crate::jobs::faults::Faults;
use crate::jobs::observer::path_of;
use crate::jobs::splits::Watch;
use crate::log::LogError;
use crate::reader::piece::{NO_END, Piece, Progress, Turn};
use crate::reader::plan::Plan;
use crate::units::{Offset, TopicPartition};
use crate::view::columns::Types;
use crate::view::condition::Condition;
use crate::view::find::passing::Filter;
use crate::view::formats::format::Format;
use crate::view::records::partition_view::PartitionView;

pub(super) struct Verdict<'a> {
    pub(super) faults: Faults<'a>,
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
        Self { faults, condition, decoded, split: split.map(Watch::new) }
    }

    /// Retention or a truncation may have removed rows since a table's scan. No turn would reach their offsets.
    pub(super) fn add_plan(&mut self, plan: &Plan, filter: &Filter) -> Result<(), LogError> {
        let Plan { snapshot, gaps, .. } = plan;
        self.faults.add_gaps(snapshot, gaps);
        if let Filter::Table(rows) = filter
            && rows.count(&(snapshot.start()?..snapshot.end()?)) != rows.count(&(Offset(0)..NO_END))
        {
            self.add_removed_rows(&snapshot.partition.name);
        }
        Ok(())
    }

    /// Returns whether this partition has had all schemas that it needs.
    pub(super) fn add_turn(&mut self, piece: &Piece, filter: &Filter, turn: &Turn<Rendered>) -> bool {
        let view = piece.snapshot.view();
        let (passed, fatal) = turn
            .gaps
            .split_at(turn.gaps.len().saturating_sub(usize::from(piece.progress == Progress::Failed)));
        self.faults.add_gaps(view, passed);
        fatal.iter().for_each(|gap| self.faults.add(gap.to_string()));
        let name = || path_of(&view.partition.name);
        if matches!(filter, Filter::Table(rows) if rows.count(&turn.offsets) != turn.output.records) {
            self.add_removed_rows(&view.partition.name);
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

    fn add_removed_rows(&mut self, partition: &TopicPartition) {
        self.faults
            .add(format!("{}: records of the table were removed while it was read", path_of(partition)));
    }
}
