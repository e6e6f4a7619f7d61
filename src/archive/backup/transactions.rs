//! The aborted and the open transactions of a saved log. With them, a reader of committed records needs no scan.
//!
//! A segment's entry in the inventory lists the transactions that its markers abort. The log has those that are open at its end.

use crate::archive::backup::inventory::SavedSegment;
use crate::archive::backup::manifest::Document;
use crate::archive::backup::store::{Store, or_damage};
use crate::archive::backup::topics::Log;
use crate::format::batch::{Batch, Decoder, Limits};
use crate::log::LogError;
use crate::log::transactions::events::{TxnEvent, TxnEvents};
use crate::log::transactions::outcomes::{Aborted, OpenTxn, TransactionOutcomes};
use crate::units::{Offset, Timestamp};

impl Log {
    /// Moves the end behind a segment with these events. Returns the segment with its aborted transactions.
    pub(crate) fn add(&mut self, segment: &SavedSegment, events: &TxnEvents) -> SavedSegment {
        let has_transactions = segment.name.has_transactions || !events.is_empty();
        let aborted = if has_transactions { self.apply(events) } else { Vec::new() };
        self.move_end(&segment.name, segment.bytes);
        SavedSegment { aborted, ..*segment }
    }

    fn apply(&mut self, events: &TxnEvents) -> Vec<Aborted> {
        let Some(mut outcomes) = self.open_at_end() else { return Vec::new() };
        events.iter().for_each(|event| outcomes.apply(&event));
        self.open_transactions = Some(outcomes.open().iter().map(|txn| (txn.producer, txn.first)).collect());
        outcomes.aborted_between(Offset(i64::MIN), Offset(i64::MAX))
    }

    /// Returns the outcomes that a scan of `segments` would find. `None` if only the scan can tell.
    pub(in crate::archive) fn outcomes(&self, segments: &[SavedSegment]) -> Option<TransactionOutcomes> {
        let mut outcomes = self.open_at_end()?;
        // A marker may be lost, or retention may have deleted all records of a transaction that hangs.
        let first = segments.first().map_or(self.end, |first| first.name.base);
        let is_in_doubt = !self.losses.is_empty() || outcomes.open().iter().any(|txn| txn.first < first);
        if self.has_transactions && is_in_doubt {
            return None;
        }
        outcomes.scanned_to = self.end;
        Some(outcomes.with_aborted(segments.iter().flat_map(|segment| &segment.aborted).copied()))
    }

    /// `None` if the writer of some transactions has not noted them.
    pub(super) fn open_at_end(&self) -> Option<TransactionOutcomes> {
        let open = self.open_transactions.as_deref().or((!self.has_transactions).then_some(&[]))?;
        let open = open.iter().map(|&(producer, first)| OpenTxn {
            producer,
            epoch: -1,
            first,
            since: Timestamp::NONE,
        });
        Some(TransactionOutcomes::with(open, Offset(0)))
    }
}

/// Reads the events of a segment from the offset `from` on. `None` if the file is gone or damaged.
pub(crate) fn events_in(store: &Store, file: &Document, from: Offset) -> Result<Option<TxnEvents>, LogError> {
    let Ok(bytes) = or_damage(store.get_checked(file))? else { return Ok(None) };
    let mut events = TxnEvents::default();
    let mut decoder = Decoder::default();
    let mut rest = &bytes[..];
    while let Ok(batch) = Batch::peek(rest) {
        let Ok(event) = TxnEvent::of(&batch, &mut decoder, &Limits::default()) else { return Ok(None) };
        event.filter(|event| event.offset >= from).inspect(|event| events.add(*event));
        rest = &rest[batch.bytes.len()..];
    }
    Ok(rest.is_empty().then_some(events))
}
