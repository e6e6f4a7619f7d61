//! The state of idempotent and transactional producers (KIP-98), as Kafka's recovery rebuilds it from batches: the last batch of each
//! producer, open transactions, and aborted transactions for the transaction index.

use std::collections::{BTreeMap, BTreeSet};

use crate::format::batch::{Batch, BatchError, Decoder, Header, Limits};
use crate::format::control::{ControlType, EndTxnMarker};
use crate::format::index::AbortedTxn;
use crate::format::snapshot::{LastBatch, ProducerEntry};
use crate::units::{Offset, ProducerId, Timestamp};

/// The producer state at one offset of a partition.
#[derive(Debug, Clone, Default)]
pub struct Producers {
    entries: BTreeMap<ProducerId, ProducerEntry>,
    /// Open transactions, sorted by their first offset.
    open: BTreeSet<(Offset, ProducerId)>,
}

/// The content of a transaction marker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Marker {
    /// `Abort` or `Commit`. Any other value is not a marker.
    pub control: ControlType,
    /// The epoch of the transaction coordinator that wrote the marker.
    pub coordinator_epoch: i32,
    /// In milliseconds since 1970.
    pub timestamp: Timestamp,
}

/// The content of a batch, as far as producer state depends on it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Contents {
    /// The number of records, with control records.
    pub records: u64,
    /// The first offset of the batch.
    pub first_offset: Offset,
    /// The transaction marker in a control batch; `None` if the batch is empty.
    pub marker: Option<Marker>,
}

impl Contents {
    /// Decodes all records of a batch.
    ///
    /// # Errors
    /// If a record can't be decoded.
    pub fn of(batch: &Batch<'_>, decoder: &mut Decoder, limits: &Limits) -> Result<Self, BatchError> {
        let mut contents = Self { records: 0, first_offset: batch.header.first_known(), marker: None };
        for record in batch.records(decoder, limits)? {
            let record = record?;
            if contents.records == 0 {
                contents.first_offset = batch.header.base_offset.unwrap_or(record.offset);
                if batch.header.is_control {
                    contents.marker = Some(Marker::read(record.key, record.value, record.timestamp));
                }
            }
            contents.records += 1;
        }
        Ok(contents)
    }
}

impl Marker {
    const fn is_end(&self) -> bool {
        matches!(self.control, ControlType::Abort | ControlType::Commit)
    }

    fn read(key: Option<&[u8]>, value: Option<&[u8]>, timestamp: Timestamp) -> Self {
        let none = ControlType::Unknown(-1);
        let control = key.and_then(|key| ControlType::parse(key).ok()).unwrap_or(none);
        match value.and_then(|value| EndTxnMarker::parse(value).ok()) {
            Some(EndTxnMarker { coordinator_epoch }) => Self { control, coordinator_epoch, timestamp },
            None => Self { control: none, coordinator_epoch: -1, timestamp },
        }
    }
}

/// Why a batch can't follow the batches before it. Kafka's loader refuses a log with such a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ProducerFault {
    /// The producer has a transaction open, and this batch doesn't belong to it.
    #[error(
        "producer {} has a transaction open since offset {since}, and this batch is outside of it", producer.0
    )]
    OutsideTransaction {
        /// The producer of the batch.
        producer: ProducerId,
        /// The first offset of the transaction.
        since: Offset,
    },
    /// The control batch of a producer is no transaction marker.
    #[error("a control batch of producer {} is not a transaction marker", producer.0)]
    NoMarker {
        /// The producer of the batch.
        producer: ProducerId,
    },
}

impl Producers {
    /// Restores the state from a producer snapshot.
    pub fn from_snapshot(entries: &[ProducerEntry]) -> Self {
        let open = |entry: &ProducerEntry| Some((entry.current_txn_first_offset?, entry.producer_id));
        Self {
            entries: entries.iter().map(|entry| (entry.producer_id, *entry)).collect(),
            open: entries.iter().filter_map(open).collect(),
        }
    }

    /// The entries for a producer snapshot, sorted by producer id.
    pub fn snapshot(&self) -> Vec<ProducerEntry> {
        self.entries.values().copied().collect()
    }

    /// The open transactions, oldest first.
    pub fn open(&self) -> impl ExactSizeIterator<Item = (Offset, ProducerId)> {
        self.open.iter().copied()
    }

    /// Checks that a batch may follow the ones before it.
    ///
    /// # Errors
    /// If a broker would refuse to load a log with this batch.
    pub fn check(&self, batch: &Header, contents: &Contents) -> Result<(), ProducerFault> {
        let Some(producer) = batch.producer_id else { return Ok(()) };
        let open = self.entries.get(&producer).and_then(|entry| entry.current_txn_first_offset);
        match (open, contents.marker) {
            (Some(since), _) if !batch.is_control && !batch.is_transactional => {
                Err(ProducerFault::OutsideTransaction { producer, since })
            }
            (_, Some(marker)) if !marker.is_end() => Err(ProducerFault::NoMarker { producer }),
            _ => Ok(()),
        }
    }

    /// Adds a batch. If it is an abort marker, returns the aborted transaction.
    ///
    /// # Errors
    /// If [`Self::check`] fails. The state is then unchanged.
    pub fn append(
        &mut self,
        batch: &Header,
        contents: &Contents,
    ) -> Result<Option<AbortedTxn>, ProducerFault> {
        self.check(batch, contents)?;
        let Some(producer) = batch.producer_id else { return Ok(None) };
        if !batch.is_control {
            self.append_data(producer, batch, contents.first_offset);
            return Ok(None);
        }
        // If the control batch is empty, compaction has removed the whole transaction.
        Ok(contents.marker.and_then(|marker| self.end(producer, batch, contents.first_offset, marker)))
    }

    fn append_data(&mut self, producer: ProducerId, batch: &Header, first: Offset) {
        let mut entry = self.entry(producer);
        if batch.is_transactional && entry.current_txn_first_offset.is_none() {
            entry.current_txn_first_offset = Some(first);
            self.open.insert((first, producer));
        }
        let delta = i32::try_from(batch.last_offset.0.saturating_sub(first.0)).unwrap_or(i32::MAX);
        entry.producer_epoch = batch.producer_epoch;
        entry.last_timestamp = batch.max_timestamp;
        entry.last_batch = Some(LastBatch {
            last_sequence: last_sequence(batch.base_sequence, delta),
            last_offset: batch.last_offset,
            offset_delta: delta,
        });
        self.entries.insert(producer, entry);
    }

    fn end(
        &mut self,
        producer: ProducerId,
        batch: &Header,
        offset: Offset,
        marker: Marker,
    ) -> Option<AbortedTxn> {
        let mut entry = self.entry(producer);
        if entry.producer_epoch != batch.producer_epoch {
            // Sequence numbers begin again with each producer epoch. Since KIP-890, a marker has the next epoch.
            entry.last_batch = None;
        }
        let first = entry.current_txn_first_offset.take();
        entry.producer_epoch = batch.producer_epoch;
        entry.coordinator_epoch = marker.coordinator_epoch;
        entry.last_timestamp = marker.timestamp;
        self.entries.insert(producer, entry);
        let first_offset = first?;
        self.open.remove(&(first_offset, producer));
        (marker.control == ControlType::Abort).then(|| AbortedTxn {
            version: 0,
            producer_id: producer,
            first_offset,
            last_offset: offset,
            last_stable_offset: self.open.first().map_or(offset.next(), |(first, _)| *first),
        })
    }

    fn entry(&self, producer_id: ProducerId) -> ProducerEntry {
        self.entries.get(&producer_id).copied().unwrap_or(ProducerEntry {
            producer_id,
            producer_epoch: -1,
            coordinator_epoch: -1,
            current_txn_first_offset: None,
            last_timestamp: Timestamp::NONE,
            last_batch: None,
        })
    }
}

/// The sequence number of a batch's last record. After `i32::MAX` comes 0.
pub(crate) const fn last_sequence(base: i32, delta: i32) -> i32 {
    if base < 0 {
        return -1;
    }
    match base.checked_add(delta) {
        Some(last) => last,
        None => base.wrapping_add(delta).wrapping_sub(i32::MIN),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::batch::Codec;
    use crate::format::record::TimestampType;

    fn data(producer: i64, first: i64, last: i64, is_transactional: bool) -> (Header, Contents) {
        let header = Header {
            magic: 2,
            base_offset: Some(Offset(first)),
            last_offset: Offset(last),
            leader_epoch: None,
            crc: 0,
            codec: Codec::None,
            timestamp_type: TimestampType::CreateTime,
            base_timestamp: Timestamp(first),
            max_timestamp: Timestamp(last),
            producer_id: Some(ProducerId(producer)),
            producer_epoch: 1,
            base_sequence: 10,
            is_transactional,
            is_control: false,
            has_delete_horizon: false,
            record_count: Some(1),
        };
        (header, Contents { records: 1, first_offset: Offset(first), marker: None })
    }

    fn marker(producer: i64, at: i64, control: ControlType) -> (Header, Contents) {
        let (header, contents) = data(producer, at, at, true);
        let marker = Marker { control, coordinator_epoch: 5, timestamp: Timestamp(at) };
        (Header { is_control: true, ..header }, Contents { marker: Some(marker), ..contents })
    }

    fn append(producers: &mut Producers, (header, contents): (Header, Contents)) -> Option<AbortedTxn> {
        producers.append(&header, &contents).unwrap()
    }

    #[test]
    fn an_abort_records_where_the_oldest_open_transaction_begins() {
        let mut producers = Producers::default();
        for batch in [data(1, 0, 4, true), data(2, 5, 6, true), data(1, 7, 7, true)] {
            assert_eq!(append(&mut producers, batch), None);
        }
        let aborted = append(&mut producers, marker(2, 8, ControlType::Abort)).unwrap();
        assert_eq!((aborted.first_offset, aborted.last_offset), (Offset(5), Offset(8)));
        assert_eq!(aborted.last_stable_offset, Offset(0));
        assert_eq!(producers.open().collect::<Vec<_>>(), [(Offset(0), ProducerId(1))]);
        let restored = Producers::from_snapshot(&producers.snapshot());
        let aborted = append(&mut restored.clone(), marker(1, 9, ControlType::Abort)).unwrap();
        assert_eq!((aborted.first_offset, aborted.last_stable_offset), (Offset(0), Offset(10)));
        assert_eq!(append(&mut producers, marker(1, 9, ControlType::Commit)), None);
        assert_eq!(append(&mut producers, marker(1, 10, ControlType::Abort)), None, "there was none open");
        assert_eq!(producers.open().len(), 0);
    }

    #[test]
    fn invalid_batches_are_refused_and_change_nothing() {
        let mut producers = Producers::default();
        append(&mut producers, data(1, 0, 4, true));
        let before = producers.snapshot();
        let (header, contents) = data(1, 5, 5, false);
        let (producer, since) = (ProducerId(1), Offset(0));
        let refused = producers.append(&header, &contents);
        assert_eq!(refused, Err(ProducerFault::OutsideTransaction { producer, since }));
        let (header, contents) = marker(1, 6, ControlType::LeaderChange);
        assert_eq!(producers.append(&header, &contents), Err(ProducerFault::NoMarker { producer }));
        assert_eq!(producers.snapshot(), before);
    }

    #[test]
    fn sequence_numbers_wrap_to_zero() {
        assert_eq!(last_sequence(-1, 3), -1);
        assert_eq!(last_sequence(7, 3), 10);
        assert_eq!(last_sequence(i32::MAX, 0), i32::MAX);
        assert_eq!(last_sequence(i32::MAX, 1), 0);
        assert_eq!(last_sequence(i32::MAX - 1, 3), 1);
    }
}
