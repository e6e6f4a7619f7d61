//! Follows transactions, to decide which batches compaction can discard. Only for this must batches be read in order.

use std::collections::HashSet;
use std::sync::Arc;

use crate::format::batch::{Batch, Decoder, Header, Limits};
use crate::format::control::ControlType;
use crate::format::index::AbortedTxn;
use crate::log::LogError;
use crate::log::partition::Partition;
use crate::log::segment::Segment;
use crate::log::transactions::{TransactionOutcomes, Transactions};
use crate::units::ProducerId;

/// The transactions up to the current position in the log.
pub(super) struct TxnProgress {
    partition: Partition,
    limits: Limits,
    /// Which transactions were aborted. Loaded when the first transactional batch is read.
    decided: Option<Arc<TransactionOutcomes>>,
    decoder: Decoder,
    committed: HashSet<ProducerId>,
    aborted: HashSet<ProducerId>,
    /// The transaction index of the current segment, once it was needed.
    index: Option<Vec<AbortedTxn>>,
}

/// The effect of a batch's transaction on compaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct TxnVerdict {
    /// Whether the batch can be discarded, whatever keys its records have.
    pub(super) can_discard: bool,
    /// For the marker of an aborted transaction with remaining data: its entry for the new transaction index.
    pub(super) aborted: Option<AbortedTxn>,
}

impl TxnProgress {
    pub(super) fn new(partition: Partition, limits: Limits) -> Self {
        Self {
            partition,
            limits,
            decided: None,
            decoder: Decoder::default(),
            committed: HashSet::new(),
            aborted: HashSet::new(),
            index: None,
        }
    }

    /// Starts again at the beginning of the log.
    pub(super) fn begin_again(&mut self) {
        self.committed.clear();
        self.aborted.clear();
        self.index = None;
    }

    /// Call this after the last batch of a segment.
    pub(super) fn end_segment(&mut self) {
        self.index = None;
    }

    /// Takes the next batch into account. Its checksum need not have been verified: if it is wrong, the compaction fails later.
    ///
    /// # Errors
    /// If the transactions of the log can't be read.
    pub(super) fn add(&mut self, segment: &Segment, batch: Batch<'_>) -> Result<TxnVerdict, LogError> {
        let header = &batch.header;
        let verdict = |can_discard| Ok(TxnVerdict { can_discard, aborted: None });
        let Some(producer) = header.producer_id else { return verdict(false) };
        if !header.is_control {
            if header.is_transactional {
                let is_aborted = self.decided()?.is_aborted(producer, header.first_known());
                let with_data = if is_aborted { &mut self.aborted } else { &mut self.committed };
                with_data.insert(producer);
                return verdict(is_aborted);
            }
            return verdict(false);
        }
        match self.marker(batch) {
            // The transaction's records are all gone, and so is the marker's own record.
            None => verdict(true),
            Some(ControlType::Abort) => {
                let aborted =
                    self.aborted.remove(&producer).then(|| self.aborted_by(segment, header, producer));
                Ok(TxnVerdict { can_discard: aborted.is_none(), aborted })
            }
            Some(ControlType::Commit) => verdict(!self.committed.remove(&producer)),
            Some(_) => verdict(false),
        }
    }

    fn decided(&mut self) -> Result<&TransactionOutcomes, LogError> {
        let decided = match self.decided.take() {
            Some(decided) => decided,
            None => Transactions::default().outcomes(&self.partition, None)?,
        };
        Ok(self.decided.insert(decided))
    }

    /// The type of a control batch; `None` if it has no record.
    fn marker(&mut self, batch: Batch<'_>) -> Option<ControlType> {
        // A marker that can't be read doesn't end a transaction, and stays.
        let unknown = ControlType::Unknown(-1);
        let Ok(mut records) = batch.records(&mut self.decoder, &self.limits) else { return Some(unknown) };
        let key = records.next()?.ok().and_then(|first| first.key);
        Some(key.and_then(|key| ControlType::parse(key).ok()).unwrap_or(unknown))
    }

    /// The transaction index entry for an abort marker.
    fn aborted_by(&mut self, segment: &Segment, marker: &Header, producer_id: ProducerId) -> AbortedTxn {
        let at = marker.last_offset;
        let index = self.index.get_or_insert_with(|| segment.aborted_transactions());
        let is_its = |entry: &&AbortedTxn| entry.producer_id == producer_id && entry.last_offset == at;
        if let Some(entry) = index.iter().find(is_its) {
            return *entry;
        }
        let all = self.decided.as_ref().map(|decided| decided.aborted_between(at, at)).unwrap_or_default();
        let txn = all.iter().find(|txn| txn.producer == producer_id && txn.last == at);
        let first_offset = txn.map_or(at, |txn| txn.first);
        AbortedTxn { version: 0, producer_id, first_offset, last_offset: at, last_stable_offset: at.next() }
    }
}
