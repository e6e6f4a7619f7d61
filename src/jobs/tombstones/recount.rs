//! Settles doubts about tombstones by reading logs again.
//!
//! A value goes before its tombstone. So if the source still has all records that a job has read, the job has missed no tombstone. That
//! spares users with READ alone a false alarm for each small compacted topic.

use std::collections::{BTreeMap, HashMap};
use std::convert::Infallible;
use std::ops::Range;
use std::sync::Arc;

use crate::jobs::observer::Observer;
use crate::log::LogError;
use crate::opened::source::Opened;
use crate::reader::piece::{NO_END, Piece, Turn};
use crate::reader::plan::{self, Wanted};
use crate::reader::rounds::{self, Receiver};
use crate::reader::work::{InBatch, Order, Work};
use crate::units::{Offset, TopicPartition};
use crate::view::records::partition_view::PartitionView;
use crate::view::records::visible::BatchDamage;
use crate::view::scope::Isolation;

/// The most that one backup or one topic of a copy downloads again. Beyond that, a warning does less harm.
pub(in crate::jobs) const MAX_BYTES: u64 = 256 << 20;
/// A turn keeps nothing, so this only lets the partitions share their round trips.
const TURN_BYTES: usize = 1 << 20;

/// The part of a log that consecutive turns have read.
#[derive(Debug, Clone, Default)]
pub(in crate::jobs) struct Tally {
    pub(in crate::jobs) offsets: Range<Offset>,
    pub(in crate::jobs) records: i64,
    pub(in crate::jobs) bytes: u64,
}

/// All that a job has read in this process, and its open doubts.
#[derive(Debug, Clone, Default)]
pub(crate) struct Recount {
    read: HashMap<TopicPartition, Tally>,
    doubts: BTreeMap<TopicPartition, Doubt>,
    /// The bytes of all doubts, also of the settled ones.
    bytes: u64,
}

#[derive(Debug, Clone)]
struct Doubt {
    view: Arc<PartitionView>,
    tally: Tally,
    reason: String,
}

struct Counting;

struct Counts<'a> {
    /// By lane.
    records: Vec<i64>,
    observer: Observer<'a>,
}

impl Tally {
    pub(in crate::jobs) fn of<T>(turn: &Turn<T>) -> Self {
        Self { offsets: turn.offsets.clone(), records: turn.stored_records, bytes: turn.read_bytes }
    }
}

impl Recount {
    /// Adds a turn of a partition whose records the job has from `first` on. Returns the turn's `risk`, unless [`Self::settle`] will judge it.
    pub(in crate::jobs) fn add_turn(
        &mut self,
        view: &Arc<PartitionView>,
        turn: Tally,
        first: Offset,
        risk: Option<String>,
    ) -> Option<String> {
        let name = &view.partition.name;
        // A cluster keeps the last answer with batches, so only those before it can be fetched again.
        let has_batches = turn.bytes > 0;
        let tally = self.read.entry(name.clone()).or_default();
        *tally = if tally.offsets.end == turn.offsets.start {
            let offsets = tally.offsets.start..turn.offsets.end;
            Tally { offsets, records: tally.records + turn.records, bytes: tally.bytes + turn.bytes }
        } else {
            turn
        };
        let reason = risk?;
        let earlier_bytes = self.doubts.get(name).map_or(0, |doubt| doubt.tally.bytes);
        let bytes = self.bytes - earlier_bytes + tally.bytes;
        if !has_batches || tally.offsets.start > first || bytes > MAX_BYTES {
            return Some(reason);
        }
        self.bytes = bytes;
        self.doubts.insert(name.clone(), Doubt { view: view.clone(), tally: tally.clone(), reason });
        None
    }

    /// Drops a partition whose records the job has given up.
    pub(in crate::jobs) fn forget(&mut self, name: &TopicPartition) {
        self.read.remove(name);
        self.doubts.remove(name);
    }

    /// Drops the doubts of which the user has been warned.
    pub(in crate::jobs) fn drop_doubts(&mut self, reason: &str) {
        self.doubts.retain(|_, doubt| doubt.reason != reason);
    }

    pub(in crate::jobs) const fn has_room(&self, bytes: u64) -> bool {
        self.bytes + bytes <= MAX_BYTES
    }

    /// Returns the reason for one of the open doubts.
    pub(in crate::jobs) fn open_reason(&self) -> Option<String> {
        self.doubts.values().next().map(|doubt| doubt.reason.clone())
    }

    /// Returns the doubts that remain, each as its partition and its reason. A log that can't be read again stays in doubt.
    pub(in crate::jobs) fn settle(
        &mut self,
        opened: &Opened,
        observer: Observer<'_>,
    ) -> Vec<(TopicPartition, String)> {
        let doubts = Vec::from_iter(std::mem::take(&mut self.doubts).into_values());
        let wanted = doubts.iter().map(|doubt| Wanted::all(doubt.view.clone(), Isolation::ReadUncommitted));
        let mut pieces = Vec::new();
        for (lane, plan) in plan::plan(opened, &Vec::from_iter(wanted)).into_iter().enumerate() {
            let Doubt { view, tally, .. } = &doubts[lane];
            view.partition.release(Offset(0)..NO_END);
            pieces.extend(plan.ok().map(|plan| plan.window(lane, tally.offsets.clone())));
        }
        let mut counts = Counts { records: vec![0; doubts.len()], observer };
        let Ok(()) = rounds::read(opened, &Counting, pieces, &mut counts);
        let changed =
            doubts.into_iter().zip(counts.records).filter(|(doubt, now)| *now != doubt.tally.records);
        changed.map(|(doubt, _)| (doubt.view.partition.name.clone(), doubt.reason)).collect()
    }
}

impl Work for Counting {
    /// The bytes of the turn.
    type Output = usize;

    const DONE: &'static str = "read";

    fn order(&self) -> Order {
        Order::Interleaved
    }

    fn looks_for_compaction(&self) -> bool {
        true
    }

    fn begin(&self, _partitions: usize) -> usize {
        0
    }

    fn add(&self, input: InBatch<'_>, bytes: &mut usize) -> Result<Option<BatchDamage>, LogError> {
        *bytes += input.batch.bytes.len();
        Ok(None)
    }

    fn is_full(&self, bytes: &usize) -> bool {
        *bytes >= TURN_BYTES
    }
}

impl Receiver<usize> for Counts<'_> {
    type Error = Infallible;

    fn take(&mut self, piece: &Piece, turn: Turn<usize>) -> Result<(), Infallible> {
        self.records[piece.lane] += turn.stored_records;
        Ok(())
    }

    fn is_done(&self) -> bool {
        (self.observer.is_stopped)()
    }
}
