//! The recent markers of a partition, each with the first offset of its transaction.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;

use super::clocks::Stamp;
use crate::archive::backup::topics::Log;
use crate::log::transactions::events::{TxnEvent, TxnEventKind};
use crate::units::{Offset, PartitionId, ProducerId, Timestamp};

/// An offset for each partition of an internal topic.
pub(in crate::jobs) type Positions = Arc<BTreeMap<PartitionId, Offset>>;

#[derive(Debug, Clone, Default)]
pub(in crate::jobs) struct Trail {
    /// All markers with these offsets are listed.
    pub(super) offsets: Range<Offset>,
    pub(super) markers: VecDeque<Marker>,
    /// The first offset of each transaction without a marker.
    pub(super) open: BTreeMap<ProducerId, Offset>,
    pub(super) earlier: Earlier,
    /// Whether the cleaner has removed records, perhaps in favour of recent ones.
    pub(super) is_cleaned: bool,
    /// The time of each producer's last marker, if compacted offsets have followed it.
    pub(super) unlisted: BTreeMap<ProducerId, Timestamp>,
    /// The log had reached each offset before `__transaction_state` went beyond its positions.
    anchors: Vec<(Offset, Positions)>,
}

/// The records before the first batch of a trail.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Earlier {
    /// Their open transactions are known.
    #[default]
    Known,
    /// They belong to no transaction that was prepared behind an anchor, or they are deleted.
    Finished,
    Unread,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Marker {
    pub(super) offset: Offset,
    pub(super) producer: ProducerId,
    pub(super) epoch: i16,
    pub(super) is_commit: bool,
    pub(super) stamp: Stamp,
    /// `None` if the transaction has no records here, or if a coordinator has repeated its marker.
    pub(super) first: Option<Offset>,
}

impl Trail {
    pub(super) fn new(start: Offset, earlier: Earlier) -> Self {
        let earlier = if start == Offset(0) { Earlier::Known } else { earlier };
        Self { offsets: start..start, earlier, ..Self::default() }
    }

    /// Begins again behind a log that was saved before the first anchor.
    pub(in crate::jobs) fn continue_log(&mut self, log: &Log) {
        let is_known = log.open_transactions.is_some() || !log.has_transactions;
        *self = Self {
            open: log.open_transactions.iter().flatten().copied().collect(),
            anchors: self.anchors.drain(..).map(|(_, positions)| (log.end, positions)).collect(),
            ..Self::new(log.end, if is_known { Earlier::Known } else { Earlier::Unread })
        };
    }

    /// Goes on at the log's start, after all earlier offsets were deleted.
    pub(in crate::jobs) fn skip_to(&mut self, start: Offset) {
        self.open.clear();
        if start != self.offsets.end {
            *self = Self::new(start, Earlier::Finished);
        }
    }

    /// Goes on at `next`. Offsets before it that had no batch are compacted.
    pub(in crate::jobs) fn reach(&mut self, next: Offset) {
        if next > self.offsets.end {
            self.offsets = next..next;
            self.unlisted.extend(self.markers.drain(..).map(|marker| (marker.producer, marker.stamp.time)));
            self.is_cleaned = true;
        }
    }

    /// Adds a batch. `whole` are its last offsets that compaction has not touched.
    pub(in crate::jobs) fn add(
        &mut self,
        whole: Range<Offset>,
        leader_epoch: Option<i32>,
        event: Option<TxnEvent>,
    ) {
        self.reach(whole.start);
        self.offsets.end = whole.end;
        let Some(TxnEvent { kind, producer, epoch, offset, timestamp }) = event else { return };
        if kind == TxnEventKind::Data {
            self.open.entry(producer).or_insert(offset);
            return;
        }
        self.unlisted.remove(&producer);
        self.markers.push_back(Marker {
            offset,
            producer,
            epoch,
            is_commit: kind == TxnEventKind::Commit,
            stamp: Stamp { time: timestamp, leader_epoch },
            first: self.open.remove(&producer),
        });
    }

    pub(in crate::jobs) fn keep_last(&mut self, count: usize) {
        if let Some(last) = self.markers.drain(..self.markers.len().saturating_sub(count)).next_back() {
            self.offsets.start = last.offset.next();
            self.anchors.retain(|(offset, _)| *offset > last.offset);
        }
    }

    /// Notes ends of `__transaction_state` that were read after all batches so far.
    pub(in crate::jobs) fn add_anchor(&mut self, positions: &Positions) {
        self.add_anchor_at(self.offsets.end, positions);
    }

    pub(super) fn add_anchor_at(&mut self, offset: Offset, positions: &Positions) {
        self.anchors.push((offset, positions.clone()));
    }

    /// Returns positions in `__transaction_state` from which on no transaction has its marker before the trail.
    pub(super) fn anchor(&self) -> Option<&Positions> {
        self.anchors.iter().find(|(offset, _)| *offset >= self.offsets.start).map(|(_, positions)| positions)
    }

    /// Returns the first offset that may have been written after the last anchor.
    pub(super) fn recent_start(&self) -> Offset {
        self.anchors.last().map_or(Offset(0), |(offset, _)| *offset)
    }

    /// Whether a transaction is open, or has ended since a time.
    pub(in crate::jobs) fn is_active(&self, since_ms: i64) -> bool {
        !self.open.is_empty() || self.markers.back().is_some_and(|last| last.stamp.time.0 >= since_ms)
    }
}
