//! Finds the transaction markers that were in the corrupt parts of a log.
//!
//! Without its marker, a transaction hangs, or shares the outcome of its producer's next one. The broker's other files tell:
//!
//! | between two valid batches of a producer | the lost marker |
//! |---|---|
//! | a transaction index has the abort of the open transaction | an ABORT, at the offset that the index has |
//! | an index or the newest producer snapshot shows that it has ended in another way | a COMMIT, at any of the lost offsets |
//!
//! Other lost COMMIT markers don't matter, since the producer's next COMMIT has the same effect.
//!
//! No file proves a commit: a segment without aborts has no transaction index, and neither has one whose index was deleted. So the
//! search returns each transaction that spans lost offsets, even if its marker is valid. An index may also have been rebuilt since the loss.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use crate::format::control::ControlType;
use crate::format::names::FileType;
use crate::log::derived::saved::{snapshot_entries, snapshots};
use crate::log::segment::Segment;
use crate::log::transactions::carried;
use crate::log::transactions::events::{TxnEvent, TxnEventKind};
use crate::log::transactions::outcomes::{Aborted, OpenTxn, TransactionOutcomes};
use crate::units::{Offset, ProducerId};

/// A transaction whose marker is lost, or may be.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LostMarker {
    pub(crate) txn: OpenTxn,
    /// The valid batches that the marker decides lie before this offset.
    pub(crate) end: Offset,
    /// The type of the marker, and an offset for it. `None` if the files don't tell.
    pub(crate) known: Option<(ControlType, Offset)>,
    /// Whether `known` is the producer's next valid marker. Otherwise its offset is a lost one.
    pub(crate) is_in_log: bool,
}

impl LostMarker {
    const fn in_doubt(txn: OpenTxn, end: Offset) -> Self {
        Self { txn, end, known: None, is_in_log: false }
    }

    /// Returns the batches that the marker decides.
    pub(crate) const fn batches(&self) -> Aborted {
        Aborted { producer: self.txn.producer, first: self.txn.first, last: self.end }
    }

    pub(crate) const fn is_abort(&self) -> bool {
        matches!(self.known, Some((ControlType::Abort, _)))
    }
}

/// Takes the valid batches and the lost offsets of a log, in their order.
#[derive(Debug, Default)]
pub(crate) struct MarkerSearch {
    /// The first offset of each aborted transaction, by its producer and its marker's offset.
    aborted: BTreeMap<(ProducerId, Offset), Offset>,
    /// Whether the indexes may lack an aborted transaction.
    lacks_aborts: bool,
    /// The offset of the newest snapshot, and the first offsets of its open transactions.
    snapshot: (Offset, BTreeMap<ProducerId, Offset>),
    /// Each has the offset of its last valid batch.
    open: BTreeMap<ProducerId, (OpenTxn, Offset)>,
    lost: Vec<Range<Offset>>,
    /// No batch from this offset on is lost so far.
    whole_from: Offset,
    /// The lost offsets that have a marker already.
    taken: BTreeSet<Offset>,
    found: Vec<LostMarker>,
}

impl MarkerSearch {
    /// Reads the transaction indexes and the newest producer snapshot.
    pub(crate) fn new(segments: &[Arc<Segment>]) -> Self {
        let Some(first) = segments.first() else { return Self::default() };
        let entries = segments.iter().flat_map(|segment| segment.aborted_transactions());
        let (aborted, corrupt): (Vec<_>, Vec<_>) = entries.partition(|txn| txn.version == 0);
        let snapshot = first.path.parent().and_then(|directory| {
            snapshots(directory).into_iter().rev().find_map(|at| Some((at, snapshot_entries(directory, at)?)))
        });
        let (at, producers) = snapshot.unwrap_or_default();
        let still_open = producers.iter().filter_map(carried::open).map(|txn| (txn.producer, txn.first));
        let carried = TransactionOutcomes::before(first).open().into_iter();
        Self {
            aborted: aborted
                .iter()
                .map(|txn| ((txn.producer_id, txn.last_offset), txn.first_offset))
                .collect(),
            lacks_aborts: !corrupt.is_empty() || segments.iter().any(|segment| lacks_indexes(segment)),
            snapshot: (at, still_open.collect()),
            open: carried.map(|txn| (txn.producer, (txn, txn.first))).collect(),
            taken: aborted.iter().map(|txn| txn.last_offset).collect(),
            ..Self::default()
        }
    }

    pub(crate) fn lose(&mut self, offsets: Range<Offset>) {
        if !offsets.is_empty() {
            self.whole_from = self.whole_from.max(offsets.end);
            self.lost.push(offsets);
        }
    }

    /// Notes that the log may have had batches behind all known offsets.
    pub(crate) const fn lose_end(&mut self) {
        self.whole_from = Offset(i64::MAX);
    }

    /// Notes that whole segments may be missing from this offset on, and with them the indexes that knew their aborts.
    pub(crate) fn lose_segments(&mut self, from: Offset) {
        for open in std::mem::take(&mut self.open).into_values() {
            let in_doubt = self.end_before(open, from);
            self.found.extend(in_doubt.map(|txn| LostMarker::in_doubt(txn, from)));
        }
    }

    pub(crate) fn add(&mut self, event: &TxnEvent) {
        let TxnEvent { kind, producer, epoch, offset, timestamp } = *event;
        let open = self.open.remove(&producer).and_then(|open| self.end_before(open, offset));
        match (kind, open) {
            (TxnEventKind::Data, _) => {
                let begun = OpenTxn { producer, epoch, first: offset, since: timestamp };
                self.open.insert(producer, (open.unwrap_or(begun), offset));
            }
            (_, Some(txn)) => {
                let is_abort = kind == TxnEventKind::Abort;
                self.lacks_aborts |= is_abort && !self.aborted.contains_key(&(producer, offset));
                if txn.first < self.whole_from {
                    let control = if is_abort { ControlType::Abort } else { ControlType::Commit };
                    self.found.push(LostMarker {
                        txn,
                        end: offset,
                        known: Some((control, offset)),
                        is_in_log: true,
                    });
                }
            }
            (_, None) => {}
        }
    }

    /// Returns the lost markers, in the order in which their transactions began. The valid batches lie before `end`.
    pub(crate) fn finish(mut self, end: Offset) -> Vec<LostMarker> {
        for open in std::mem::take(&mut self.open).into_values() {
            let spanning = self.end_before(open, Offset(i64::MAX)).filter(|txn| txn.first < self.whole_from);
            // A snapshot behind all losses confirms that the transaction is open.
            let in_doubt = spanning.filter(|_| self.snapshot.0 < self.whole_from);
            self.found.extend(in_doubt.map(|txn| LostMarker::in_doubt(txn, end)));
        }
        for marker in &mut self.found {
            marker.end = marker.end.min(end);
            if self.lacks_aborts && (marker.is_in_log || !marker.is_abort()) {
                *marker = LostMarker::in_doubt(marker.txn, marker.end);
            }
        }
        self.found.sort_unstable_by_key(|marker| marker.txn.first);
        self.found
    }

    /// Notes the marker of a transaction that has ended between its last valid batch and `next`. Otherwise returns the transaction.
    fn end_before(&mut self, (txn, last_batch): (OpenTxn, Offset), next: Offset) -> Option<OpenTxn> {
        let producer = txn.producer;
        let next_abort = self.aborted.range((producer, last_batch)..=(producer, Offset(i64::MAX))).next();
        let next_abort = next_abort.map(|((_, marker), first)| (*first, *marker));
        let (at, still_open) = &self.snapshot;
        // Just before these offsets, the producer had no open transaction.
        let idle = [next_abort.map(|(first, _)| first), Some(*still_open.get(&producer).unwrap_or(at))];
        let lost = &self.lost[self.lost.partition_point(|lost| lost.end <= last_batch)..];
        let known = match next_abort.filter(|(first, _)| *first <= last_batch) {
            Some((_, marker)) if marker >= next => return Some(txn),
            Some((_, marker)) => {
                lost.iter().any(|lost| lost.contains(&marker)).then_some((ControlType::Abort, marker))
            }
            None if idle.into_iter().flatten().any(|idle| last_batch < idle && idle <= next) => {
                let mut offsets = lost.iter().flat_map(|lost| lost.start.0..lost.end.0).map(Offset);
                offsets.find(|offset| self.taken.insert(*offset)).map(|offset| (ControlType::Commit, offset))
            }
            None => return Some(txn),
        };
        let end = lost.first().map_or(next, |lost| lost.start);
        self.found.push(LostMarker { txn, end, known, is_in_log: false });
        None
    }
}

/// Whether the indexes of a segment were not kept. Otherwise a repair takes a missing transaction index to mean that nothing was aborted.
pub(crate) fn lacks_indexes(segment: &Segment) -> bool {
    [FileType::TxnIndex, FileType::OffsetIndex].into_iter().all(|index| segment.open_beside(index).is_none())
}

impl fmt::Display for LostMarker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the transaction of producer {} from offset {} on ", self.txn.producer.0, self.txn.first)?;
        f.write_str(match self.known {
            Some((ControlType::Abort, _)) if self.is_in_log => {
                "spans lost offsets, and counts as aborted since a .txnindex has its abort"
            }
            Some((ControlType::Abort, _)) => "has lost its ABORT marker",
            Some(_) if self.is_in_log => {
                "spans lost offsets, and counts as committed since no .txnindex has its abort"
            }
            Some(_) => "has lost its marker, which counts as a COMMIT since no .txnindex has its abort",
            None => "may have lost its marker, and then the producer's next marker commits or aborts it",
        })
    }
}
