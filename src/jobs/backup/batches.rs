//! Collects the batches of a turn as they are: also markers, aborted and empty ones.

use super::facts::{self, Keys};
use crate::archive::backup::facts::RecordFacts;
use crate::archive::backup::names::SegmentName;
use crate::archive::backup::topics::LastBatch;
use crate::format::batch::{Batch, Decoder, Limits};
use crate::format::occupancy::Occupancy;
use crate::format::recut;
use crate::log::LogError;
use crate::log::transactions::events::TxnEvent;
use crate::reader::work::{InBatch, Order, Work};
use crate::units::Offset;
use crate::view::records::visible::BatchDamage;

const TURN_BYTES: usize = 1 << 20;

/// It has an entry for each lane whose batches get their [`RecordFacts`].
pub(super) struct Collecting<'a>(pub(super) &'a [Keys]);

#[derive(Default)]
pub(super) struct Batches {
    pub(super) bytes: Vec<u8>,
    pub(super) facts: Vec<BatchFacts>,
    limits: Limits,
}

pub(super) struct BatchFacts {
    pub(super) len: usize,
    /// The name of a segment with only this batch.
    pub(super) name: SegmentName,
    /// Whether compaction has removed some of its records.
    pub(super) is_thinned: bool,
    pub(super) event: Option<TxnEvent>,
    pub(super) records: Option<RecordFacts>,
}

impl Batches {
    /// Removes the records before `start` from the first batch. `None` if it has none, or can't be cut.
    pub(super) fn cut_before(&mut self, start: Offset) -> Option<()> {
        self.facts.first().filter(|first| first.name.base < start && start < first.name.end)?;
        self.divide_at(start)?;
        self.bytes.drain(..self.facts.remove(0).len);
        Some(())
    }

    /// Makes two of the batch that has records before `offset` and from it on. `None` if there is none, or it can't be cut.
    pub(super) fn divide_at(&mut self, offset: Offset) -> Option<()> {
        let index =
            self.facts.iter().position(|batch| batch.name.base < offset && offset < batch.name.end)?;
        let BatchFacts { len, name, event, .. } = self.facts[index];
        let position: usize = self.facts[..index].iter().map(|batch| batch.len).sum();
        let whole = Batch::peek(&self.bytes[position..]).ok()?;
        let mut bytes = Vec::new();
        let mut parts = Vec::new();
        for offsets in [name.base..offset, offset..name.end] {
            let start = bytes.len();
            recut::cut(&whole, &offsets, &self.limits, &mut bytes)?;
            let part = Batch::peek(&bytes[start..]).ok()?;
            let event = event.map(|event| TxnEvent { offset: offsets.start, ..event });
            let occupancy = Occupancy { first: offsets.start, ..Occupancy::of_header(&part.header)? };
            let records = facts::of_batch(&part, Keys::Checked, &mut Decoder::default(), &self.limits);
            parts.push(BatchFacts::new(&part, occupancy, event, records));
        }
        self.bytes.splice(position..position + len, bytes);
        self.facts.splice(index..=index, parts);
        Some(())
    }

    /// Returns the [`recut::checksum`] of a record in the last batch.
    pub(super) fn checksum_at(&self, offset: Offset) -> Option<u32> {
        let last = &self.bytes[self.bytes.len() - self.facts.last()?.len..];
        recut::checksum_at(&Batch::peek(last).ok()?, offset, &self.limits)
    }
}

impl BatchFacts {
    fn new(
        batch: &Batch<'_>,
        occupancy: Occupancy,
        event: Option<TxnEvent>,
        records: Option<RecordFacts>,
    ) -> Self {
        let header = &batch.header;
        let last = LastBatch::of(header);
        let name = SegmentName {
            end: header.last_offset.next(),
            newest: (header.max_timestamp, header.last_offset),
            last_epoch: last.leader_epoch,
            last_crc: last.crc,
            has_transactions: header.is_transactional,
            ..SegmentName::empty(occupancy.first)
        };
        Self { len: batch.bytes.len(), name, is_thinned: occupancy.is_thinned(), event, records }
    }
}

impl Work for Collecting<'_> {
    type Output = Batches;

    const DONE: &'static str = "saved";

    fn order(&self) -> Order {
        Order::Interleaved
    }

    fn looks_for_compaction(&self) -> bool {
        true
    }

    fn begin(&self, _partitions: usize) -> Batches {
        Batches::default()
    }

    fn add(
        &self,
        InBatch { lane, reader, batch, workspace, .. }: InBatch<'_>,
        batches: &mut Batches,
    ) -> Result<Option<BatchDamage>, LogError> {
        let last = batch.header.last_offset;
        let unreadable = Occupancy { first: last, last, records: 0 };
        let occupancy = reader.occupancy(batch, &mut workspace.decoder)?.unwrap_or(unreadable);
        batches.limits = reader.segment.limits();
        // Readers trust the saved outcomes unless the log has a loss. So a marker that can't be read must become one.
        let event = match reader.event(batch, &mut workspace.decoder)? {
            Ok(event) => event,
            Err(damage) => return Ok(Some(damage)),
        };
        let keys = self.0.get(lane);
        let records =
            keys.and_then(|keys| facts::of_batch(batch, *keys, &mut workspace.decoder, &batches.limits));
        batches.facts.push(BatchFacts::new(batch, occupancy, event, records));
        batches.bytes.extend_from_slice(batch.bytes);
        Ok(None)
    }

    fn is_full(&self, batches: &Batches) -> bool {
        batches.bytes.len() >= TURN_BYTES
    }
}
