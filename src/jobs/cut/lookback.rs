//! Searches the records before the journals for the producers of old open transactions. It keeps no other record, and does no I/O.
//!
//! Such a transaction matters only if its coordinator has prepared it, since other partitions may then have its markers. A batch
//! doesn't name its transactional id, so any partition of `__transaction_state` may have the producer's last record.
//!
//! Each step goes on in the partitions whose unread records are the newest, and doubles what is read of them. So the cost depends on
//! the records since the transaction began. Wrong clocks can make a search longer, but they can't change what it finds.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::ops::Range;

use super::evidence::{Doubt, Evidence};
use crate::catalog::coordinators::transactional_ids::TransactionalId;
use crate::units::{Offset, PartitionId, ProducerId, Timestamp};

/// The records of a partition's first step, and those of all partitions in one step.
const FIRST_RECORDS: i64 = 2048;
const STEP_RECORDS: i64 = 64 * FIRST_RECORDS;
/// This is enough to go back by a million records. Doubling reads up to twice as many, and seven steps may have room for older ones.
const MAX_RECORDS: i64 = 3_000_000;

#[derive(Default)]
pub(super) struct Lookback {
    partitions: BTreeMap<PartitionId, Progress>,
    wanted: HashSet<ProducerId>,
    last_records: HashMap<ProducerId, LastRecord>,
}

#[derive(Default)]
struct Progress {
    unread: Range<Offset>,
    journal_end: Offset,
    /// The earliest time that was read.
    time: Option<Timestamp>,
    records: i64,
    /// The last step has fewer records than offsets if the log is compacted there.
    step_offsets: i64,
    step_records: i64,
}

struct LastRecord {
    partition: PartitionId,
    offset: Offset,
    is_prepare: bool,
}

impl Lookback {
    pub(super) fn new(evidence: &Evidence<'_>) -> Self {
        let partitions = evidence.journals.iter().map(|(partition, journal)| {
            let progress = Progress {
                unread: journal.unread.clone(),
                journal_end: journal.offsets.end,
                time: journal.first.map(|stamp| stamp.time),
                ..Progress::default()
            };
            (*partition, progress)
        });
        Self {
            partitions: partitions.collect(),
            wanted: evidence.unknown_open_transactions().map(|(_, producer, _)| producer).collect(),
            last_records: HashMap::new(),
        }
    }

    /// Returns the offsets to read next, or `None` at the end of the search. The step before must have been read whole.
    pub(super) fn next_step(&mut self) -> Option<BTreeMap<PartitionId, Range<Offset>>> {
        if self.has_found_all() {
            return None;
        }
        let mut unfinished =
            Vec::from_iter(self.partitions.iter_mut().filter(|(_, one)| !one.unread.is_empty()));
        unfinished.sort_by_key(|(_, one)| Reverse(one.time.unwrap_or(Timestamp(i64::MAX))));
        let mut step = BTreeMap::new();
        let mut room = STEP_RECORDS;
        for (partition, progress) in unfinished {
            let records = progress.records.max(FIRST_RECORDS).min(room);
            if records == 0 {
                break;
            }
            room -= records;
            step.insert(*partition, progress.go_back(records));
        }
        (!step.is_empty()).then_some(step)
    }

    pub(super) fn has_found_all(&self) -> bool {
        self.last_records.len() == self.wanted.len()
    }

    /// Counts the records of a batch.
    pub(super) fn count(&mut self, partition: PartitionId, time: Timestamp, records: i64) {
        let progress = self.partitions.entry(partition).or_default();
        progress.time = Some(progress.time.map_or(time, |earliest| earliest.min(time)));
        progress.records += records;
        progress.step_records += records;
    }

    pub(super) fn is_beyond_limit(&self) -> bool {
        self.partitions.values().map(|one| one.records).sum::<i64>() > MAX_RECORDS
    }

    /// Fails if a producer has records only after its journal. The cleaner may then have removed a Prepare record in their favour.
    pub(super) fn add(
        &mut self,
        partition: PartitionId,
        offset: Offset,
        state: &TransactionalId,
    ) -> Result<(), Doubt> {
        if !self.wanted.contains(&state.producer) {
            return Ok(());
        }
        let known = self.last_records.get(&state.producer);
        if offset >= self.partitions[&partition].journal_end {
            return if known.is_some() { Ok(()) } else { Err(Doubt::Overtaken) };
        }
        if known.is_none_or(|known| known.offset < offset) {
            let is_prepare = state.state.starts_with("Prepare");
            self.last_records.insert(state.producer, LastRecord { partition, offset, is_prepare });
        }
        Ok(())
    }

    /// Returns the offset that a journal must reach back to, for the Prepare records that were found.
    pub(super) fn first_prepare(&self, partition: PartitionId) -> Option<Offset> {
        let own = self.last_records.values().filter(|last| last.is_prepare && last.partition == partition);
        own.map(|last| last.offset).min()
    }

    /// Returns the producers for which a finished search has found another last record than a Prepare, or none.
    pub(super) fn unprepared(&self) -> HashSet<ProducerId> {
        let is_unprepared =
            |producer: &ProducerId| self.last_records.get(producer).is_none_or(|last| !last.is_prepare);
        self.wanted.iter().copied().filter(is_unprepared).collect()
    }
}

impl Progress {
    /// Takes the last unread offsets that should have so many records.
    fn go_back(&mut self, records: i64) -> Range<Offset> {
        let offsets_per_record = (self.step_offsets / self.step_records.max(1)).max(1);
        self.step_offsets = records.saturating_mul(offsets_per_record);
        self.step_records = 0;
        let end = self.unread.end;
        self.unread.end = end.plus(-self.step_offsets).max(self.unread.start);
        self.unread.end..end
    }
}
