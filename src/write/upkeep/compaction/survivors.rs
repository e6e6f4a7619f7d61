//! Decides which records survive a compaction, by the rules of Kafka's cleaner.
//!
//! - A record survives if no later record in the map has the same key.
//! - A tombstone also needs a delete horizon in the future (KIP-534), or for magic 0 and 1 a segment file that is new enough.
//! - Records of aborted transactions are removed.
//! - A record without a key survives. Kafka's cleaner removes it, but such records only exist if the topic has the wrong policy.
//! - A transaction marker survives while its transaction has records, and then until its delete horizon.
//! - A batch without remaining records survives if it has its producer's last sequence number or epoch, or ends at the high watermark.

use std::collections::HashMap;

use crate::format::batch::{Batch, BatchError, Decoder, Header, Limits};
use crate::format::record::Record;
use crate::format::snapshot::ProducerEntry;
use crate::units::{Offset, ProducerId, Timestamp};
use crate::write::upkeep::compaction::offset_map::{KeyHash, OffsetMap};

/// The part of a batch that survives compaction.
#[derive(Debug)]
pub(super) enum Remains<'a> {
    /// The batch is removed.
    Nothing,
    /// The batch stays unchanged.
    Whole {
        /// The number of its records.
        records: usize,
    },
    /// These records remain, at least one. The second value is the delete horizon of the new batch.
    Some(Vec<Record<'a>>, Option<Timestamp>),
    /// Only the header remains, to keep the producer's state.
    Empty,
}

/// The state that decides which records survive.
#[derive(Debug)]
pub(super) struct Survivors<'a> {
    pub(super) map: &'a OffsetMap,
    pub(super) now: Timestamp,
    /// `delete.retention.ms`
    pub(super) delete_retention_ms: u64,
    pub(super) high_watermark: Offset,
    /// The last batch of each producer that may still write.
    pub(super) producers: HashMap<ProducerId, LastBatch>,
    pub(super) limits: Limits,
}

/// Buffers that are reused for each batch.
#[derive(Debug, Default)]
pub(super) struct Scratch {
    decoder: Decoder,
    /// The hashes of the batch's keys.
    hashes: Vec<Option<KeyHash>>,
}

/// The batch that has a producer's latest state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LastBatch {
    /// The data batch with this last offset.
    Data(Offset),
    /// A transaction marker with this producer epoch.
    Marker(i16),
}

/// A batch to decide about.
#[derive(Debug, Clone, Copy)]
pub(super) struct CandidateBatch<'a> {
    pub(super) batch: &'a Batch<'a>,
    /// Whether its transaction allows to discard it, whatever keys its records have.
    pub(super) can_discard: bool,
    /// Whether its tombstones stay because the segment file is new. Only for magic 0 and 1.
    pub(super) keeps_old_tombstones: bool,
}

impl Remains<'_> {
    /// The number of remaining records.
    pub(super) const fn records(&self) -> u64 {
        match self {
            Self::Nothing | Self::Empty => 0,
            Self::Whole { records } => *records as u64,
            Self::Some(records, _) => records.len() as u64,
        }
    }
}

impl Survivors<'_> {
    /// Decides what remains of a batch.
    ///
    /// # Errors
    /// If its records can't be read.
    pub(super) fn judge<'b>(
        &self,
        candidate: CandidateBatch<'b>,
        Scratch { decoder, hashes }: &'b mut Scratch,
    ) -> Result<Remains<'b>, BatchError> {
        let CandidateBatch { batch, can_discard, keeps_old_tombstones } = candidate;
        let header = &batch.header;
        let records = batch.records(decoder, &self.limits)?;
        let horizon = header.has_delete_horizon.then_some(header.base_timestamp);
        let is_over = horizon.is_some_and(|horizon| horizon <= self.now);
        let discards = can_discard && (!header.is_control || is_over);
        let keeps_empty =
            self.is_last_of_producer(header) || header.last_offset.next() == self.high_watermark;
        if discards {
            return Ok(if keeps_empty { Remains::Empty } else { Remains::Nothing });
        }
        let mut kept = Vec::new();
        hashes.clear();
        for record in records {
            let record = record?;
            hashes.push(record.key.filter(|_| !header.is_control).map(|key| self.map.hasher().hash(key)));
            kept.push(record);
        }
        self.map.touch(hashes.iter().copied().flatten());
        let all = kept.len();
        let mut of_each = hashes.iter();
        kept.retain(|record| {
            let hash = of_each.next().copied().flatten();
            header.is_control || self.keeps(header, record, hash, keeps_old_tombstones)
        });
        if kept.is_empty() {
            return Ok(if keeps_empty { Remains::Empty } else { Remains::Nothing });
        }
        let has_tombstone = kept.iter().any(|record| record.value.is_none());
        let needs_horizon = horizon.is_none() && (has_tombstone || header.is_control && can_discard);
        if kept.len() == all && header.magic == 2 && !needs_horizon {
            return Ok(Remains::Whole { records: all });
        }
        let after = i64::try_from(self.delete_retention_ms).unwrap_or(i64::MAX);
        let horizon = if needs_horizon { Some(Timestamp(self.now.0.saturating_add(after))) } else { horizon };
        Ok(Remains::Some(kept, horizon))
    }

    fn keeps(
        &self,
        header: &Header,
        record: &Record<'_>,
        hash: Option<KeyHash>,
        keeps_old_tombstones: bool,
    ) -> bool {
        if self.map.latest().is_none_or(|latest| record.offset > latest) {
            return true;
        }
        let Some(hash) = hash else { return true };
        if self.map.get(hash).is_some_and(|last| record.offset < last) {
            return false;
        }
        let keeps_tombstone = match header.magic {
            2 => !header.has_delete_horizon || self.now < header.base_timestamp,
            _ => keeps_old_tombstones,
        };
        record.value.is_some() || keeps_tombstone
    }

    /// Whether this batch has its producer's latest state.
    fn is_last_of_producer(&self, header: &Header) -> bool {
        let last = header.producer_id.and_then(|producer| self.producers.get(&producer));
        match last {
            Some(LastBatch::Data(last)) => header.last_offset == *last,
            Some(LastBatch::Marker(epoch)) => header.is_control && header.producer_epoch == *epoch,
            None => false,
        }
    }
}

impl LastBatch {
    /// Returns the last batches of producers that may still write. Producers without an open transaction expire after `expiration_ms`
    /// without a batch.
    pub(super) fn of_all(
        producers: &[ProducerEntry],
        now: Timestamp,
        expiration_ms: i64,
    ) -> HashMap<ProducerId, Self> {
        let is_active = |entry: &&ProducerEntry| {
            entry.current_txn_first_offset.is_some()
                || now.0.saturating_sub(entry.last_timestamp.0) < expiration_ms
        };
        let last = |entry: &ProducerEntry| match entry.last_batch {
            Some(batch) => Self::Data(batch.last_offset),
            None => Self::Marker(entry.producer_epoch),
        };
        producers.iter().filter(is_active).map(|entry| (entry.producer_id, last(entry))).collect()
    }
}
