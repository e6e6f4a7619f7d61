//! Finds the transactions that a salvaged log no longer shows right, and notes them for its readers.
//!
//! In the source, corrupt bytes or a hole tell a reader that a marker may be lost. The copy has neither, so there the producer's next
//! marker would decide.

use std::sync::Arc;

use crate::inspect::salvage::plan::Job;
use crate::log::LogError;
use crate::log::partition::ALL_OFFSETS;
use crate::log::segment::Segment;
use crate::log::transactions::events::TxnEvent;
use crate::log::transactions::{Aborted, LostMarker, Outcome, TransactionOutcomes, Transactions};
use crate::units::Offset;

/// The transactions of the copied batches.
#[derive(Debug, Default)]
pub(super) struct CopiedTransactions {
    outcomes: TransactionOutcomes,
    /// `None` in a log without transactions.
    last_event: Option<Offset>,
}

impl CopiedTransactions {
    pub(super) fn new(segments: &[Arc<Segment>]) -> Self {
        let outcomes = segments.first().map(|first| TransactionOutcomes::before(first)).unwrap_or_default();
        Self { outcomes, last_event: None }
    }

    pub(super) fn add(&mut self, event: &TxnEvent) {
        self.outcomes.apply(event);
        self.last_event = Some(event.offset);
    }

    /// Returns the transactions that are in doubt in the source, or have another outcome there. It reads the source again if that has
    /// both transactions and losses. `is_whole` says that all of its bytes were copied.
    pub(super) fn in_doubt(&self, job: &Job, is_whole: bool, markers: &[LostMarker]) -> Vec<Aborted> {
        let find = || {
            if self.last_event.is_none() || is_whole && !has_hole(job)? {
                return Ok(Vec::new());
            }
            let scan = || Transactions::default().outcomes(&job.partition, None);
            Ok(self.differences(&*job.saved_outcomes.clone().map_or_else(scan, Ok)?))
        };
        // A reader stops at a page that the disk can't read.
        find().unwrap_or_else(|_: LogError| markers.iter().map(LostMarker::batches).collect())
    }

    fn differences(&self, source: &TransactionOutcomes) -> Vec<Aborted> {
        // A running broker may have added transactions since.
        let last = self.last_event.unwrap_or_default();
        let [mut shown, mut hidden] =
            [source, &self.outcomes].map(|log| log.aborted_between(ALL_OFFSETS.start, last));
        shown.retain(|txn| {
            source.proven(txn.producer, txn.first) == Outcome::Unknown
                || !self.outcomes.is_aborted(txn.producer, txn.first)
        });
        hidden.retain(|txn| !source.is_aborted(txn.producer, txn.first));
        [shown, hidden].concat()
    }
}

fn has_hole(Job { partition, .. }: &Job) -> Result<bool, LogError> {
    for segment in partition.segments()?.iter() {
        if partition.hole_behind(segment)?.is_some_and(|hole| hole.is_fault()) {
            return Ok(true);
        }
    }
    Ok(!partition.noted_gaps().is_empty())
}
