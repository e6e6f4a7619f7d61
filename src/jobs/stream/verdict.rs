//! Finds the faults of each turn of a stream.

use std::collections::HashMap;

use super::rendering::Rendered;
use crate::decode::Part;
use crate::jobs::faults::Faults;
use crate::jobs::observer::path_of;
use crate::log::transactions::events::{TxnEvent, TxnEventKind};
use crate::reader::piece::{Piece, Progress, Turn};
use crate::units::{Offset, ProducerId};
use crate::view::condition::Condition;
use crate::view::find::passing::Filter;

pub(super) struct Verdict<'a> {
    pub(super) faults: Faults<'a>,
    condition: &'a Condition,
    /// The parts that are wrong without their schemas.
    decoded: Vec<Part>,
    /// The first offsets of the transactions whose records were shown, and whose markers are still to come.
    shown: HashMap<ProducerId, Offset>,
}

impl<'a> Verdict<'a> {
    pub(super) fn new(faults: Faults<'a>, condition: &'a Condition, typed: &[Part]) -> Self {
        let is_decoded = |part: &Part| typed.contains(part) || condition.parts().contains(part);
        let decoded = Part::BOTH.into_iter().filter(is_decoded).collect();
        Self { faults, condition, decoded, shown: HashMap::new() }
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
            self.faults.add(format!("{}: records of the table were removed while it was read", name()));
        }
        if let Some(first) = turn.output.transactions.iter().find_map(|event| self.shown_but_aborted(event)) {
            self.faults.add(format!(
                "{}: the transaction from offset {first} on is aborted, but no transaction index says so; \
                 `topicfs reindex` rebuilds indexes",
                name()
            ));
        }
        let undecoded = self.condition.undecoded_among(&view.renderer, &self.decoded);
        undecoded.inspect(|cause| self.faults.add(format!("{}: {cause}", name()))).is_none()
    }

    fn shown_but_aborted(&mut self, event: &TxnEvent) -> Option<Offset> {
        if event.kind == TxnEventKind::Data {
            self.shown.entry(event.producer).or_insert(event.offset);
            return None;
        }
        self.shown.remove(&event.producer).filter(|_| event.kind == TxnEventKind::Abort)
    }
}
