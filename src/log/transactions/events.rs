//! The begins and ends of transactions in a part of a log, reduced to what later parts need.
//!
//! A transaction that begins and is committed within the part is left out. The first transaction of each producer is kept, since it
//! may have begun before.
//!
//! Format in the cache, big-endian: producer id (8 bytes), offset (8), timestamp (8), producer epoch (2), kind (1), zeros (5).

use std::collections::HashMap;

use zerocopy::byteorder::big_endian::{I16, I64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::format::batch::{Batch, BatchError, Decoder, Limits};
use crate::format::control::ControlType;
use crate::units::{Offset, ProducerId, Timestamp};

/// What a batch means for its producer's transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum TxnEventKind {
    /// The batch has records of a transaction. It begins one if none is open.
    Data,
    /// The batch commits the open transaction.
    Commit,
    /// The batch aborts the open transaction.
    Abort,
}

/// A batch that belongs to a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct TxnEvent {
    /// What the batch means for the transaction.
    pub kind: TxnEventKind,
    /// The producer of the transaction.
    pub producer: ProducerId,
    /// The producer's epoch.
    pub epoch: i16,
    /// The first offset of the records, or the offset of the marker.
    pub offset: Offset,
    /// The batch's largest timestamp.
    pub timestamp: Timestamp,
}

impl TxnEvent {
    /// The event of a batch; `None` if the batch doesn't belong to a transaction.
    ///
    /// # Errors
    /// If a control batch can't be read, although its checksum is right. Its marker then counts as lost. To pass over it would give
    /// its transaction the outcome of the producer's next one.
    pub fn of(batch: &Batch<'_>, decoder: &mut Decoder, limits: &Limits) -> Result<Option<Self>, BatchError> {
        let header = &batch.header;
        // Control batches are markers even without the transactional flag, as for brokers and consumers.
        let (kind, offset) = if header.is_control {
            // The cleaner may have emptied the batch.
            let Some(record) = batch.records(decoder, limits)?.next().transpose()? else { return Ok(None) };
            let kind = match ControlType::parse(record.key.unwrap_or_default()) {
                Ok(ControlType::Commit) => TxnEventKind::Commit,
                Ok(ControlType::Abort) => TxnEventKind::Abort,
                Ok(_) => return Ok(None),
                Err(_) => return Err(BatchError::ControlKey),
            };
            (kind, header.last_offset)
        } else if header.is_transactional {
            (TxnEventKind::Data, header.first_known())
        } else {
            return Ok(None);
        };
        let (epoch, timestamp) = (header.producer_epoch, header.max_timestamp);
        Ok(header.producer_id.map(|producer| Self { kind, producer, epoch, offset, timestamp }))
    }
}

/// The events in a part of a log. Events of the same producer are in order.
#[derive(Debug, Clone, Default)]
pub struct TxnEvents {
    kept: Vec<TxnEvent>,
    producers: HashMap<ProducerId, ProducerTxn>,
}

/// The state of a producer.
#[derive(Debug, Clone, Copy, Default)]
struct ProducerTxn {
    /// The first record batch since its last marker.
    open: Option<TxnEvent>,
    has_marker: bool,
}

impl TxnEvents {
    /// Adds the next event.
    pub fn add(&mut self, event: TxnEvent) {
        let txn = self.producers.entry(event.producer).or_default();
        match event.kind {
            TxnEventKind::Data => {
                txn.open.get_or_insert(event);
            }
            TxnEventKind::Commit | TxnEventKind::Abort => {
                let open = txn.open.take();
                let is_news = event.kind == TxnEventKind::Abort && open.is_some();
                if is_news || !txn.has_marker {
                    self.kept.extend(open);
                    self.kept.push(event);
                }
                txn.has_marker = true;
            }
        }
    }

    /// Whether a transaction of this producer has ended in this part of the log.
    pub(crate) fn has_marker(&self, producer: ProducerId) -> bool {
        self.producers.get(&producer).is_some_and(|txn| txn.has_marker)
    }

    /// Adds the events of the following part of the log.
    pub fn extend(&mut self, later: &Self) {
        later.iter().for_each(|event| self.add(event));
    }

    /// The events. Those of the same producer are in order.
    pub fn iter(&self) -> impl Iterator<Item = TxnEvent> {
        self.kept.iter().copied().chain(self.open())
    }

    /// The first batch of each transaction whose marker lies behind this part, in order.
    pub(crate) fn open(&self) -> Vec<TxnEvent> {
        let mut open: Vec<_> = self.producers.values().filter_map(|txn| txn.open).collect();
        open.sort_unstable_by_key(|event| (event.offset, event.producer));
        open
    }

    /// The offset at which the open transaction of `producer` begins, if it begins in this part.
    pub fn open_since(&self, producer: ProducerId) -> Option<Offset> {
        self.producers.get(&producer)?.open.map(|event| event.offset)
    }

    /// Whether there were no transactional batches.
    pub fn is_empty(&self) -> bool {
        self.producers.is_empty()
    }

    /// The events in the format of the cache.
    pub fn encode(&self) -> Vec<u8> {
        self.iter().flat_map(|event| StoredEvent::of(&event).as_bytes().to_vec()).collect()
    }

    /// Reads the result of [`Self::encode`]; `None` for any other bytes.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let mut events = Self::default();
        for stored in <[StoredEvent]>::ref_from_bytes(bytes).ok()? {
            events.add(stored.resolve()?);
        }
        Some(events)
    }
}

/// An event in the format of the cache.
#[derive(Debug, Clone, Copy, FromBytes, IntoBytes, Immutable, KnownLayout, Unaligned)]
#[repr(C)]
struct StoredEvent {
    producer: I64,
    offset: I64,
    timestamp: I64,
    epoch: I16,
    kind: u8,
    zeros: [u8; 5],
}

const _: () = assert!(size_of::<StoredEvent>() == 32);

impl StoredEvent {
    fn of(event: &TxnEvent) -> Self {
        Self {
            producer: event.producer.0.into(),
            offset: event.offset.0.into(),
            timestamp: event.timestamp.0.into(),
            epoch: event.epoch.into(),
            kind: match event.kind {
                TxnEventKind::Data => 0,
                TxnEventKind::Commit => 1,
                TxnEventKind::Abort => 2,
            },
            zeros: [0; 5],
        }
    }

    fn resolve(&self) -> Option<TxnEvent> {
        let kind = match self.kind {
            0 => TxnEventKind::Data,
            1 => TxnEventKind::Commit,
            2 => TxnEventKind::Abort,
            _ => return None,
        };
        Some(TxnEvent {
            kind,
            producer: ProducerId(self.producer.get()),
            epoch: self.epoch.get(),
            offset: Offset(self.offset.get()),
            timestamp: Timestamp(self.timestamp.get()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::TxnEventKind::{Abort, Commit, Data};
    use super::*;

    fn events(all: &[(TxnEventKind, i64, i64)]) -> TxnEvents {
        let mut events = TxnEvents::default();
        for (kind, producer, offset) in all.iter().copied() {
            let (producer, offset, timestamp) = (ProducerId(producer), Offset(offset), Timestamp(offset));
            events.add(TxnEvent { kind, producer, epoch: 3, offset, timestamp });
        }
        events
    }

    fn plain(events: &TxnEvents) -> Vec<(TxnEventKind, i64, i64)> {
        events.iter().map(|event| (event.kind, event.producer.0, event.offset.0)).collect()
    }

    #[test]
    fn only_events_that_later_parts_need_are_kept() {
        let mut all = vec![(Data, 1, 0), (Data, 1, 1), (Commit, 1, 2)];
        for n in 0..1000 {
            all.extend([(Data, 1, 3 + 2 * n), (Commit, 1, 4 + 2 * n)]);
        }
        all.extend([(Data, 1, 3000), (Abort, 1, 3001), (Abort, 1, 3002), (Data, 1, 3003), (Data, 1, 3004)]);
        let kept = [(Data, 1, 0), (Commit, 1, 2), (Data, 1, 3000), (Abort, 1, 3001), (Data, 1, 3003)];
        assert_eq!(plain(&events(&all)), kept);
        let (first, second) = all.split_at(777);
        let mut joined = events(first);
        joined.extend(&events(second));
        assert_eq!(plain(&joined), kept);
    }

    #[test]
    fn saved_events_are_read_back_and_other_bytes_refused() {
        let all = [(Commit, 7, 0), (Data, 1, 1), (Abort, 1, 4), (Data, 2, 5)];
        let bytes = events(&all).encode();
        assert_eq!(plain(&TxnEvents::decode(&bytes).unwrap()), all);
        assert!(TxnEvents::decode(&bytes[1..]).is_none());
        let mut wrong = bytes;
        wrong[26] = 3;
        assert!(TxnEvents::decode(&wrong).is_none());
    }
}
