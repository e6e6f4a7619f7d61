//! Compares the abort markers in a split with its line. A lost transaction index makes the line lack aborted transactions.

use std::collections::HashMap;

use super::split::Split;
use crate::log::transactions::events::{TxnEvent, TxnEventKind};
use crate::units::{Offset, ProducerId};

pub(in crate::jobs) struct Markers<'a> {
    split: &'a Split,
    /// For each producer so far, the first shown offset behind its last marker.
    shown: HashMap<ProducerId, Option<Offset>>,
}

/// An aborted transaction that the line lacks.
pub(in crate::jobs) enum Unlisted {
    /// This split has shown its records.
    Shown { first: Offset },
    /// An earlier split has shown its records, unless it has none. Kafka doesn't index an empty transaction.
    Earlier { marker: Offset },
}

impl<'a> Markers<'a> {
    pub(in crate::jobs) fn new(split: &'a Split) -> Self {
        Self { split, shown: HashMap::new() }
    }

    /// Takes the markers and the shown transactional batches, in their order.
    pub(in crate::jobs) fn add(&mut self, event: &TxnEvent) -> Option<Unlisted> {
        if event.kind == TxnEventKind::Data {
            self.shown.entry(event.producer).or_default().get_or_insert(event.offset);
            return None;
        }
        match self.shown.insert(event.producer, None) {
            _ if event.kind == TxnEventKind::Commit => None,
            Some(shown) => shown.map(|first| Unlisted::Shown { first }),
            None => self.is_in_doubt(event.offset).then_some(Unlisted::Earlier { marker: event.offset }),
        }
    }

    /// Any listed marker in the same segment proves that its index was there.
    fn is_in_doubt(&self, marker: Offset) -> bool {
        let Split { files: Some(files), is_indexed: true, aborted, first, from, .. } = self.split else {
            return false;
        };
        let segment = files.segment_with(marker);
        first < from && aborted.iter().all(|(_, _, listed)| files.segment_with(*listed) != segment)
    }
}
