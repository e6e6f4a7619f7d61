//! Checks a list of aborted transactions against the markers in the log.
//!
//! A lost transaction index looks like a segment in which nothing was aborted. So a reader that trusts the indexes follows each
//! transaction that they don't list to its marker.

use std::collections::HashMap;
use std::sync::Arc;

use crate::format::batch::Decoder;
use crate::log::LogError;
use crate::log::batches::scan::Step;
use crate::log::gap::{Cause, Gap};
use crate::log::partition::Partition;
use crate::log::segment::Segment;
use crate::log::transactions::events::{TxnEvent, TxnEventKind};
use crate::log::transactions::scanned::end_of_data_in;
use crate::units::{Offset, ProducerId};

/// The transactions that count as committed, but whose markers were not seen yet. Each producer has the first offset of one.
#[derive(Debug, Clone, Default)]
pub(crate) struct Unlisted(HashMap<ProducerId, Offset>);

/// The reason why a transaction must not count as committed.
#[derive(Debug)]
pub(crate) enum Finding {
    /// The transaction with this first offset is aborted.
    Aborted(Offset),
    /// Its marker may be lost.
    InDoubt(Gap),
}

impl FromIterator<(ProducerId, Offset)> for Unlisted {
    fn from_iter<T: IntoIterator<Item = (ProducerId, Offset)>>(open: T) -> Self {
        Self(open.into_iter().collect())
    }
}

impl Unlisted {
    /// Takes the markers and the shown batches, in their order.
    pub(crate) fn add(&mut self, event: &TxnEvent) -> Option<Finding> {
        if event.kind == TxnEventKind::Data {
            self.0.entry(event.producer).or_insert(event.offset);
            return None;
        }
        self.0.remove(&event.producer).filter(|_| event.kind == TxnEventKind::Abort).map(Finding::Aborted)
    }

    /// Reads `segments` from the offset `from` on, until all transactions have ended.
    pub(crate) fn read_on(
        mut self,
        partition: &Partition,
        segments: &[Arc<Segment>],
        from: Offset,
    ) -> Result<Option<Finding>, LogError> {
        if self.0.is_empty() {
            return Ok(None);
        }
        let mut decoder = Decoder::default();
        let mut horizon_offset = from.next();
        let mut horizon = partition.read_ahead_until(horizon_offset);
        for segment in segments.iter().filter(|segment| segment.next_segment_offset() > from) {
            let mut scanner = segment.scan_near(from)?;
            loop {
                let before = scanner.at();
                let valid = match scanner.step().map_err(|error| segment.error(error))? {
                    Step::Batch { batch, .. } if batch.header.last_offset < from => continue,
                    Step::Batch { batch, .. } => {
                        TxnEvent::of(&batch, &mut decoder, &segment.limits()).ok().map(|event| (batch, event))
                    }
                    Step::Damage(damage) if end_of_data_in(segment, &damage, before.expected)?.is_some() => {
                        continue;
                    }
                    Step::End(tail) if !tail.may_hide_records(before) => break,
                    Step::Damage(_) | Step::End(_) => None,
                };
                let Some((batch, event)) = valid else {
                    return Ok(self.doubt(segment, Cause::Lost, "corrupt bytes"));
                };
                let aborted = event.filter(|_| batch.header.is_control).and_then(|marker| self.add(&marker));
                if aborted.is_some() || self.0.is_empty() {
                    return Ok(aborted);
                }
                // Most transactions end at once, so a bucket may read ahead only as far as the search has come.
                let reached = batch.header.last_offset;
                if reached >= horizon_offset {
                    drop(horizon.take());
                    horizon_offset = reached.plus(reached.0 - from.0);
                    horizon = partition.read_ahead_until(horizon_offset);
                }
            }
            if let Some(hole) = partition.hole_behind(segment)? {
                return Ok(self.doubt(segment, hole.cause(), "the offsets that are missing after it"));
            }
        }
        Ok(None)
    }

    fn doubt(&self, segment: &Segment, cause: Cause, place: &str) -> Option<Finding> {
        let first = self.0.values().min()?;
        let text = format!(
            "the transaction from offset {first} on may be aborted, since its marker may be in {place}"
        );
        Some(Finding::InDoubt(Gap::at(&segment.path, cause, text)))
    }
}
