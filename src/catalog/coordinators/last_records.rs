//! Finds the last record of each key in a partition of an internal topic.
//!
//! Coordinators in Kafka do the same in memory: they read their partition once, and then follow it. A record without a
//! value removes its key. The records of a transaction count when its COMMIT marker is read, unless the key has a newer
//! record or was removed by then. Records of an aborted transaction never count.
//!
//! All keys begin with a type (2 bytes), a length (2 bytes) and a name, which is a group id or a transactional id.
//! Here, the name is called the owner of the record.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::format::batch::{Batch, Decoder, Limits};
use crate::format::record::Record;
use crate::format::schema::InternalTopic;
use crate::log::LogError;
use crate::log::batches::scan::{Start, Step, Tail};
use crate::log::partition::Partition;
use crate::log::segment::{Segment, SegmentUid};
use crate::log::transactions::events::{TxnEvent, TxnEventKind};
use crate::storage::files::memory;
use crate::units::{Offset, ProducerId};

/// The types of keys for committed offsets in `__consumer_offsets`.
pub const OFFSET_COMMITS: [i16; 2] = [0, 1];
/// The type of key for a snapshot in `__share_group_state`.
const SHARE_SNAPSHOT: i16 = 0;

/// The types and values of a snapshot and of the updates after it.
pub(super) type ShareHistory = Vec<(i16, Vec<u8>)>;

/// The last records of one partition, as of the last request.
#[derive(Debug, Default)]
pub struct LastRecords {
    state: Mutex<ReadState>,
}

#[derive(Debug, Default)]
struct ReadState {
    /// The partition's generation when it was read last.
    generation: u64,
    /// Where reading continues; `None` before the first time, and after an error.
    at: Option<(SegmentUid, Start)>,
    table: Table,
}

/// The last records by owner.
#[derive(Debug, Default)]
pub struct Table {
    owners: HashMap<Box<[u8]>, OwnerRecords>,
    /// Records of transactions that are still open, by producer and key.
    undecided: HashMap<ProducerId, HashMap<Box<[u8]>, LastRecord>>,
    /// Whether a part of the log is damaged. Newer records may have been there.
    pub is_damaged: bool,
    /// Whether the damage lies before the log's end. An incomplete last batch may still be completed.
    has_inner_damage: bool,
    is_share_state: bool,
}

/// The records of one owner.
#[derive(Debug, Default)]
pub struct OwnerRecords {
    records: HashMap<Box<[u8]>, LastRecord>,
    /// Committed offsets that were read, also replaced and aborted ones.
    pub commits: u64,
    /// By the snapshot's key. An update in `__share_group_state` adds to the earlier ones, so the last one is not enough.
    pub(super) share_histories: HashMap<Vec<u8>, ShareHistory>,
}

/// The last record of a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LastRecord {
    /// The record's offset in the internal topic.
    pub offset: Offset,
    /// The record's value. Tombstones are not kept.
    pub value: Vec<u8>,
}

impl LastRecords {
    /// Reads the new records of `partition`, and calls `visit` with the last record of each key.
    ///
    /// # Errors
    /// If the partition can't be read.
    pub fn read<T>(&self, partition: &Partition, visit: impl FnOnce(&Table) -> T) -> Result<T, LogError> {
        let mut state = self.state.lock();
        state.follow(partition)?;
        Ok(visit(&state.table))
    }

    /// Returns how many bytes of `partition` have not been read yet. While another thread reads, all bytes count.
    ///
    /// # Errors
    /// If the partition can't be listed.
    pub fn unread(&self, partition: &Partition) -> Result<u64, LogError> {
        let segments = partition.segments()?;
        let resumed = self.state.try_lock().and_then(|state| state.resume(partition, &segments));
        let (first, start) = resumed.unwrap_or_default();
        let mut bytes = 0;
        for segment in segments.iter().skip(first) {
            bytes += segment.stored_len()?;
        }
        Ok(bytes.saturating_sub(start.map_or(0, |start| start.position.0)))
    }
}

impl ReadState {
    /// Returns the index of the segment where reading continues, and the position in it.
    ///
    /// Older segments may have been compacted since. That changes no last record, so they are not read again. A
    /// truncation replaces the segment itself, and then everything is read again. The same happens after damage, which
    /// may have been repaired.
    fn resume(&self, partition: &Partition, segments: &[Arc<Segment>]) -> Option<(usize, Option<Start>)> {
        let is_valid = !self.table.is_damaged || self.generation == partition.generation();
        let (uid, start) = self.at.filter(|_| is_valid)?;
        let index = segments.iter().position(|segment| segment.uid == uid)?;
        Some((index, Some(start)))
    }

    fn follow(&mut self, partition: &Partition) -> Result<(), LogError> {
        let segments = partition.fetched_segments()?;
        let (first, mut resumed) = self.resume(partition, &segments).unwrap_or_else(|| {
            *self = Self::default();
            (0, None)
        });
        self.generation = partition.generation();
        self.table.is_share_state =
            InternalTopic::of_name(&partition.name.topic) == Some(InternalTopic::ShareState);
        // After an error, the next call starts again. Continuing would count some records twice.
        let mut at = self.at.take();
        let mut decoder = Decoder::default();
        let mut ends_damaged = false;
        for segment in segments.iter().skip(first) {
            let (end, tail) = self.table.scan(segment, segment.resume(resumed.take()), &mut decoder)?;
            at = Some((segment.uid, end));
            ends_damaged = tail.may_hide_records(end) && segment.problem_of_tail(end, &tail).is_some();
            let has_hole = end.expected < end.next_segment_offset
                && partition.hole_behind(segment)?.is_some_and(|hole| hole.is_fault());
            if end.is_sealed() && (ends_damaged || has_hole) {
                self.table.has_inner_damage = true;
                // Their markers may be lost.
                self.table.undecided.clear();
            }
        }
        self.table.is_damaged = self.table.has_inner_damage || ends_damaged;
        self.at = at;
        Ok(())
    }
}

impl Table {
    /// Returns the owners that have records, in no particular order.
    pub fn owners(&self) -> impl Iterator<Item = (&[u8], &OwnerRecords)> {
        self.owners
            .iter()
            .filter(|(_, owned)| !owned.records.is_empty())
            .map(|(name, owned)| (&**name, owned))
    }

    /// Returns the records of one owner; `None` if there are none.
    #[cfg(feature = "internals")]
    pub fn owned_by(&self, name: &[u8]) -> Option<&OwnerRecords> {
        self.owners.get(name).filter(|owned| !owned.records.is_empty())
    }

    /// Returns the records of open transactions, by owner.
    pub(super) fn undecided(&self) -> HashMap<&[u8], Vec<(&[u8], &LastRecord)>> {
        let mut all: HashMap<_, Vec<_>> = HashMap::new();
        for (key, record) in self.undecided.values().flatten() {
            all.entry(owner_of(key).unwrap_or_default()).or_default().push((&**key, record));
        }
        all
    }

    /// Adds the batches of a segment from `start` on. Returns where and how they end.
    fn scan(
        &mut self,
        segment: &Segment,
        start: Start,
        decoder: &mut Decoder,
    ) -> Result<(Start, Tail), LogError> {
        let mut scanner = segment.scan(start)?;
        let limits = segment.limits();
        loop {
            match scanner.step().map_err(|error| segment.error(error))? {
                Step::Batch { batch, .. } => self.add_batch(&batch, decoder, &limits),
                Step::Damage(_) => self.has_inner_damage = true,
                Step::End(tail) => return Ok((scanner.at(), tail)),
            }
            memory::check(decoder).map_err(|error| segment.error(error))?;
        }
    }

    fn add_batch(&mut self, batch: &Batch<'_>, decoder: &mut Decoder, limits: &Limits) {
        let header = &batch.header;
        if header.is_control {
            match TxnEvent::of(batch, decoder, limits) {
                Ok(Some(marker)) => self.end_transaction(&marker),
                Ok(None) => {}
                Err(_) => self.has_inner_damage = true,
            }
            return;
        }
        let producer = header.producer_id.filter(|_| header.is_transactional);
        let Ok(records) = batch.readable_records(decoder, limits) else {
            self.has_inner_damage = true;
            return;
        };
        for record in records {
            match record {
                Ok(record) => self.add(&record, producer),
                Err(_) => self.has_inner_damage = true,
            }
        }
    }

    fn add(&mut self, record: &Record<'_>, producer: Option<ProducerId>) {
        let Some((key, owner)) = record.key.and_then(|key| Some((key, owner_of(key)?))) else { return };
        if !self.owners.contains_key(owner) {
            self.owners.insert(owner.into(), OwnerRecords::default());
        }
        let Some(owned) = self.owners.get_mut(owner) else { return };
        if self.is_share_state {
            owned.add_share_state(key, record.value);
        }
        let Some(value) = record.value else {
            owned.records.remove(key);
            self.undecided.values_mut().for_each(|records| drop(records.remove(key)));
            return;
        };
        owned.commits += u64::from(is_offset_commit(key));
        let records = match producer {
            Some(producer) => self.undecided.entry(producer).or_default(),
            None => &mut owned.records,
        };
        match records.get_mut(key) {
            Some(last) => {
                last.offset = record.offset;
                last.value.clear();
                last.value.extend_from_slice(value);
            }
            None => {
                records.insert(key.into(), LastRecord { offset: record.offset, value: value.to_vec() });
            }
        }
    }

    fn end_transaction(&mut self, event: &TxnEvent) {
        let records = self.undecided.remove(&event.producer);
        for (key, record) in records.into_iter().flatten().filter(|_| event.kind == TxnEventKind::Commit) {
            let Some(owned) = owner_of(&key).and_then(|owner| self.owners.get_mut(owner)) else { continue };
            if owned.records.get(&key).is_none_or(|last| last.offset < record.offset) {
                owned.records.insert(key, record);
            }
        }
    }
}

impl OwnerRecords {
    /// Returns the keys and their last records, in no particular order.
    pub fn iter(&self) -> impl Iterator<Item = (&[u8], &LastRecord)> {
        self.records.iter().map(|(key, record)| (&**key, record))
    }

    fn add_share_state(&mut self, key: &[u8], value: Option<&[u8]>) {
        let Some((number, place)) = key.split_first_chunk() else { return };
        let number = i16::from_be_bytes(*number);
        let key = [&SHARE_SNAPSHOT.to_be_bytes(), place].concat();
        if number == SHARE_SNAPSHOT {
            self.share_histories.remove(&key);
        }
        if let Some(value) = value {
            self.share_histories.entry(key).or_default().push((number, value.to_vec()));
        }
    }
}

/// Returns the name at the beginning of a key.
fn owner_of(key: &[u8]) -> Option<&[u8]> {
    let (len, rest) = key.get(2..)?.split_first_chunk()?;
    rest.get(..usize::try_from(i16::from_be_bytes(*len)).ok()?)
}

/// Whether a key of `__consumer_offsets` is that of a group's commit.
pub(crate) fn is_commit_of(key: &[u8], group: &[u8]) -> bool {
    is_offset_commit(key) && owner_of(key) == Some(group)
}

pub(crate) fn is_offset_commit(key: &[u8]) -> bool {
    key.first_chunk().is_some_and(|number| OFFSET_COMMITS.contains(&i16::from_be_bytes(*number)))
}
