//! Aborted and open transactions of a log at one time.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Range;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::log::segment::uid::SegmentUid;
use crate::log::transactions::events::{TxnEvent, TxnEventKind};
use crate::units::{Offset, ProducerId, Timestamp};

/// An aborted transaction. Backups and splits have many, so its JSON is an array of the three numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(from = "(ProducerId, Offset, Offset)", into = "(ProducerId, Offset, Offset)")]
pub struct Aborted {
    /// The producer of the transaction.
    pub producer: ProducerId,
    /// The first offset of its records.
    pub first: Offset,
    /// The offset of its ABORT marker.
    pub last: Offset,
}

impl From<(ProducerId, Offset, Offset)> for Aborted {
    fn from((producer, first, last): (ProducerId, Offset, Offset)) -> Self {
        Self { producer, first, last }
    }
}

impl From<Aborted> for (ProducerId, Offset, Offset) {
    fn from(txn: Aborted) -> Self {
        (txn.producer, txn.first, txn.last)
    }
}

/// A transaction without a marker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct OpenTxn {
    /// The producer of the transaction.
    pub producer: ProducerId,
    /// The producer's epoch.
    pub epoch: i16,
    /// The first offset of its records. They may have been deleted.
    pub first: Offset,
    /// The timestamp of its first batch. If that was deleted, it is the last timestamp in the producer snapshot.
    pub since: Timestamp,
}

/// The state of the transaction that a batch belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    Committed,
    Aborted,
    Open,
    /// No marker can be trusted, since the right one may be lost. Its batches are a fault.
    Unknown,
}

/// The finished and open transactions of a partition at one time.
#[derive(Debug, Clone, Default)]
pub struct TransactionOutcomes {
    /// The first offset and the marker's offset of aborted transactions, in order.
    aborted: HashMap<ProducerId, Vec<(Offset, Offset)>>,
    /// The open transaction of each producer.
    open: HashMap<ProducerId, OpenTxn>,
    /// The first offset of each place at which records are lost.
    gaps: BTreeSet<Offset>,
    /// The first offset of the log.
    floor: Offset,
    /// All records below this offset were taken into account.
    pub scanned_to: Offset,
    cut: LogCut,
    /// `None` unless a scan of the whole log has found the outcomes.
    pub(super) first_listing: Option<Arc<FirstListing>>,
}

/// The segments that a log had when a scan of its transactions began.
#[derive(Debug)]
pub(super) struct FirstListing {
    /// Sorted.
    pub(super) listed: Vec<SegmentUid>,
    /// All later segments have higher numbers.
    pub(super) later_than: SegmentUid,
}

/// The transactions that a consistent cut leaves out of a log. To readers, they are aborted.
#[derive(Debug, Clone, Default)]
pub(super) struct LogCut {
    /// Each producer's first offset.
    pub(super) firsts: BTreeMap<ProducerId, Offset>,
    /// Whether they hold the last stable offset back.
    pub(super) stops_readers: bool,
}

impl LogCut {
    fn has(&self, producer: ProducerId, offset: Offset) -> bool {
        self.firsts.get(&producer).is_some_and(|first| *first <= offset)
    }
}

impl TransactionOutcomes {
    /// Creates a state with only these open transactions, for a log that begins at `floor`.
    pub(crate) fn with(open: impl Iterator<Item = OpenTxn>, floor: Offset) -> Self {
        Self { open: open.map(|txn| (txn.producer, txn)).collect(), floor, ..Self::default() }
    }

    /// Returns the outcomes of a log whose transactions have all ended.
    pub(crate) fn all_ended() -> Self {
        Self { scanned_to: Offset(i64::MAX), ..Self::default() }
    }

    /// Replaces the aborted transactions. Each producer's transactions must be sorted by offset.
    pub(crate) fn with_aborted(mut self, all: impl Iterator<Item = Aborted>) -> Self {
        self.aborted.clear();
        for Aborted { producer, first, last } in all {
            self.aborted.entry(producer).or_default().push((first, last));
        }
        self
    }

    /// Also counts these transactions as aborted. They are sorted by their first offsets.
    pub(crate) fn hiding(mut self: Arc<Self>, in_doubt: &[Aborted]) -> Arc<Self> {
        for Aborted { producer, first, last } in in_doubt.iter().copied() {
            if !self.has_abort_marker(producer, first) {
                let ranges = Arc::make_mut(&mut self).aborted.entry(producer).or_default();
                ranges.insert(ranges.partition_point(|(begin, _)| *begin < first), (first, last));
            }
        }
        self
    }

    pub(super) fn with_cut(&self, cut: LogCut) -> Self {
        let mut outcomes = Self { cut, ..self.clone() };
        outcomes.open.retain(|producer, txn| !outcomes.cut.has(*producer, txn.first));
        outcomes
    }

    /// Whether the scan began after a segment was deleted or replaced. Then its aborted records would pass for committed.
    pub(crate) fn has_missed(&self, segment: SegmentUid) -> bool {
        self.first_listing
            .as_ref()
            .is_some_and(|first| segment < first.later_than && first.listed.binary_search(&segment).is_err())
    }

    /// Returns the first offset that a cut leaves out.
    pub(crate) fn first_of_cut(&self) -> Option<Offset> {
        self.cut.firsts.values().min().copied()
    }

    /// Whether only the cut hides the transactional batch of `producer` at `offset`.
    pub(crate) fn is_cut(&self, producer: ProducerId, offset: Offset) -> bool {
        self.cut.has(producer, offset) && !self.has_abort_marker(producer, offset)
    }

    /// The last stable offset: where the oldest open transaction begins, or else the end of the scanned records.
    pub fn last_stable(&self) -> Offset {
        let of_cut = self.first_of_cut().filter(|_| self.cut.stops_readers);
        let first = self.open.values().map(|txn| txn.first).chain(of_cut).min();
        first.map_or(self.scanned_to, |first| first.max(self.floor))
    }

    /// Whether the transactional batch of `producer` at `offset` belongs to an aborted transaction.
    pub fn is_aborted(&self, producer: ProducerId, offset: Offset) -> bool {
        self.cut.has(producer, offset) || self.has_abort_marker(producer, offset)
    }

    /// Returns the outcome of the transactional batch of `producer` at `offset`, which the scan must have passed.
    pub(crate) fn of(&self, producer: ProducerId, offset: Offset) -> Outcome {
        if self.is_aborted(producer, offset) {
            Outcome::Aborted
        } else if self.open.get(&producer).is_some_and(|txn| txn.first <= offset) {
            Outcome::Open
        } else {
            Outcome::Committed
        }
    }

    /// Adds a transaction that a reader has found open. One that is known may begin earlier.
    pub(super) fn note_open(&mut self, txn: OpenTxn) {
        let known = self.open.entry(txn.producer).or_insert(txn);
        known.first = known.first.min(txn.first);
    }

    fn has_abort_marker(&self, producer: ProducerId, offset: Offset) -> bool {
        self.abort_marker(producer, offset).is_some()
    }

    /// Returns the offset of the marker that aborts the batch of `producer` at `offset`.
    fn abort_marker(&self, producer: ProducerId, offset: Offset) -> Option<Offset> {
        let ranges = self.aborted.get(&producer)?;
        let after = ranges.partition_point(|(first, _)| *first <= offset);
        let (_, last) = ranges.get(after.checked_sub(1)?)?;
        (offset <= *last).then_some(*last)
    }

    /// The aborted transactions that overlap with the offsets `from` to `to`, sorted by their markers.
    pub fn aborted_between(&self, from: Offset, to: Offset) -> Vec<Aborted> {
        let all = self.aborted.iter().flat_map(|(producer, ranges)| {
            ranges.iter().map(|(first, last)| Aborted { producer: *producer, first: *first, last: *last })
        });
        let of_cut = self
            .cut
            .firsts
            .iter()
            .map(|(producer, first)| Aborted::from((*producer, *first, self.scanned_to)));
        let all = all.filter(|txn| !self.cut.has(txn.producer, txn.first)).chain(of_cut);
        let mut touching: Vec<_> = all.filter(|txn| txn.first <= to && txn.last >= from).collect();
        touching.sort_unstable_by_key(|txn| (txn.last, txn.producer));
        touching
    }

    /// The number of aborted transactions.
    pub fn aborted_count(&self) -> u64 {
        self.aborted.values().map(|ranges| ranges.len() as u64).sum()
    }

    /// The open transactions, oldest first.
    pub fn open(&self) -> Vec<OpenTxn> {
        let mut open: Vec<_> = self.open.values().copied().collect();
        open.sort_unstable_by_key(|txn| (txn.first, txn.producer));
        open
    }

    /// Returns the gaps that may have had a commit marker, each with the offsets that may be hidden for lack of it.
    pub(crate) fn in_doubt(&self) -> BTreeMap<Offset, Range<Offset>> {
        let mut doubts = BTreeMap::new();
        if self.gaps.is_empty() {
            return doubts;
        }
        for (first, end) in self.aborted.values().flatten().copied() {
            if let Some(gap) = self.gaps.range(first.next()..).next().filter(|gap| **gap <= end) {
                let hidden = doubts.entry(*gap).or_insert(first..end);
                *hidden = hidden.start.min(first)..hidden.end.max(end);
            }
        }
        doubts
    }

    /// Whether a gap may have had the marker that commits the batch of `producer` at `offset`.
    fn is_in_doubt(&self, producer: ProducerId, offset: Offset) -> bool {
        let Some(gap) = self.gaps.range(offset.next()..).next() else { return false };
        self.abort_marker(producer, offset).is_some_and(|marker| *gap <= marker)
    }

    /// Like [`Self::of`], for a reader that has to fail at a batch which only the loss of a marker may hide.
    pub(crate) fn proven(&self, producer: ProducerId, offset: Offset) -> Outcome {
        match self.of(producer, offset) {
            Outcome::Aborted if self.is_in_doubt(producer, offset) => Outcome::Unknown,
            outcome => outcome,
        }
    }

    /// Aborts the transactions that are open at a gap. Otherwise the producer's next marker would decide about them.
    pub(super) fn abort_at_gap(&mut self, gap: Offset) {
        self.gaps.insert(gap);
        for (producer, OpenTxn { first, .. }) in self.open.drain() {
            self.aborted.entry(producer).or_default().push((first, gap));
        }
    }

    /// Returns the outcomes for a log that will never get its missing markers.
    pub(crate) fn with_open_ones_aborted(&self) -> Self {
        let mut ended = self.clone();
        for (producer, OpenTxn { first, .. }) in ended.open.drain() {
            ended.aborted.entry(producer).or_default().push((first, self.scanned_to));
        }
        ended
    }

    /// Applies the next event. Events of the same producer must come in order.
    pub fn apply(&mut self, event: &TxnEvent) {
        let TxnEvent { kind, producer, epoch, offset, timestamp } = *event;
        match kind {
            TxnEventKind::Data => {
                let begun = OpenTxn { producer, epoch, first: offset, since: timestamp };
                self.open.entry(producer).or_insert(begun);
            }
            TxnEventKind::Commit => {
                self.open.remove(&producer);
            }
            TxnEventKind::Abort => {
                if let Some(OpenTxn { first, .. }) = self.open.remove(&producer) {
                    self.aborted.entry(producer).or_default().push((first, offset));
                }
            }
        }
    }
}
