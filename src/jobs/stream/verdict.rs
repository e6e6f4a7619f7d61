//! Warns of the gaps of a stream, or counts them as faults.

use std::collections::HashSet;

use super::rendering::Rendered;
use crate::jobs::observer::{counted, path_of};
use crate::jobs::status::{self, Reading};
use crate::log::gap::Gap;
use crate::reader::piece::{Piece, Progress, Turn};
use crate::view::condition::Condition;
use crate::view::find::passing::Filter;
use crate::view::records::partition_view::PartitionView;

/// A missing right would otherwise be named for each of a thousand partitions.
const MAX_MESSAGES: usize = 20;

pub(super) struct Verdict<'a> {
    pub(super) condition: &'a Condition,
    pub(super) has_bookmark: bool,
    pub(super) on_fault: &'a (dyn Fn(&str) + Sync),
    pub(super) faults: HashSet<String>,
}

impl Verdict<'_> {
    pub(super) fn add_gaps(&mut self, view: &PartitionView, gaps: &[Gap]) {
        let command = if self.has_bookmark { Reading::Bookmark } else { Reading::Stream(view.scope) };
        for gap in gaps {
            let is_harmless = gap.is_torn_end() || status::of_gap(command, gap) == 0;
            if !is_harmless || view.scope.check(vec![gap.clone()], &view.shared.warnings).is_err() {
                self.add_fault(gap.to_string());
            }
        }
    }

    /// Returns whether the condition has had all schemas that it needs in this partition.
    pub(super) fn add_turn(&mut self, piece: &Piece, filter: &Filter, turn: &Turn<Rendered>) -> bool {
        let view = piece.snapshot.view();
        let (passed, fatal) = turn
            .gaps
            .split_at(turn.gaps.len().saturating_sub(usize::from(piece.progress == Progress::Failed)));
        self.add_gaps(view, passed);
        fatal.iter().for_each(|gap| self.add_fault(gap.to_string()));
        let name = || path_of(&view.partition.name);
        if matches!(filter, Filter::Table(rows) if rows.count(&turn.offsets) != turn.output.records) {
            self.add_fault(format!("{}: records of the table were removed while it was read", name()));
        }
        let undecoded = self.condition.undecoded_in(&view.renderer);
        undecoded.inspect(|cause| self.add_fault(format!("{}: {cause}", name()))).is_none()
    }

    pub(super) fn add_fault(&mut self, text: String) {
        if self.faults.len() < MAX_MESSAGES && !self.faults.contains(&text) {
            (self.on_fault)(&text);
        }
        self.faults.insert(text);
    }

    /// Returns whether there was no fault.
    pub(super) fn finish(self) -> bool {
        if let more @ 1.. = self.faults.len().saturating_sub(MAX_MESSAGES) {
            (self.on_fault)(&format!("{} not shown", counted(more, "more message")));
        }
        self.faults.is_empty()
    }
}
