//! Packs the records of a partition's turn into batches for the destination.
//!
//! A large batch is passed on as it is. Small ones are merged, since a request has room for only one batch of each partition.

use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::offset_map::Ranges;
use crate::archive::backup::topics::LastBatch;
use crate::decode::{Meanings, NewIds};
use crate::format::batch::{Batch, Codec};
use crate::format::new_batch::NewBatch;
use crate::format::record::{Record, TimestampType};
use crate::log::LogError;
use crate::query::condition::Condition;
use crate::reader::work::{InBatch, Order, Work};
use crate::units::Timestamp;
use crate::view::records::partition_view::PartitionView;
use crate::view::records::visible::{BatchDamage, Visible};
use crate::write::append::appender::AppendError;
use crate::write::append::config::LogConfig;
use crate::write::append::load::Packer;

/// The size of a load. The next is made while one is stored.
const LOAD_BYTES: usize = 16 << 20;
/// The least that a partition gets in its turn.
const MIN_TURN_BYTES: usize = 64 << 10;

/// A smaller batch is never passed on as it is.
pub(in crate::jobs) const SMALL: usize = 4 << 10;

/// The way in which the destination takes batches.
pub(super) struct Packing<'a> {
    pub(super) condition: &'a Condition,
    pub(super) config: LogConfig,
    /// Whether the destination leaves the codec to its producers.
    pub(super) keeps_codec: bool,
    pub(super) cost: BatchCost,
    /// `None` if the source has no schemas.
    pub(super) meanings: Option<Meanings>,
    pub(super) new_ids: &'a NewIds,
    /// The number of topics that are transferred side by side. They share the memory of one.
    pub(super) transfers: &'a AtomicUsize,
}

/// The price of each batch in the destination.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum BatchCost {
    Write,
    Request,
    /// A request, but only tiny batches are compressed again.
    Restore,
    /// Without idempotence, a batch is sent when the one before it is confirmed.
    RoundTrip,
}

/// The batches of one turn.
pub(super) struct Packed {
    pub(super) packer: Packer,
    /// The source's offsets of the packed records.
    pub(super) records: Ranges,
    /// The oldest of the largest timestamps of the source's batches.
    pub(super) oldest: Option<Timestamp>,
    pub(super) last: Option<LastBatch>,
    read_bytes: usize,
    turn_bytes: usize,
}

impl Work for Packing<'_> {
    type Output = Packed;

    const DONE: &'static str = "copied";

    /// A load with many partitions needs few round trips.
    fn order(&self) -> Order {
        Order::Interleaved
    }

    fn looks_for_compaction(&self) -> bool {
        true
    }

    fn begin(&self, partitions: usize) -> Packed {
        let turn_bytes = (self.load_bytes() / partitions).max(MIN_TURN_BYTES);
        Packed {
            packer: Packer::new(&self.config),
            records: Ranges::default(),
            oldest: None,
            last: None,
            read_bytes: 0,
            turn_bytes,
        }
    }

    fn add(&self, input: InBatch<'_>, packed: &mut Packed) -> Result<Option<BatchDamage>, LogError> {
        let InBatch { reader, batch, .. } = input;
        let mut result = Ok(());
        let mut new_ids = Vec::new();
        let mut last = LastBatch::of(&batch.header);
        let damage = input.visit(|records| {
            // With an epoch, a later run needs no record to notice a truncation.
            if let Some(record) = last.leader_epoch.is_none().then(|| records.clone().last()).flatten() {
                last = last.ending_with(&record);
            }
            new_ids = self
                .meanings
                .as_ref()
                .map(|meanings| meanings.first_uses(records.clone()))
                .unwrap_or_default();
            result = self.pack(reader.view, batch, records, packed);
        })?;
        result.map_err(|error| LogError::io(&reader.segment.path, "copy", error))?;
        for warning in new_ids.iter().filter_map(|first| self.meanings.as_ref()?.check(first)) {
            tracing::warn!("{warning}");
        }
        packed.read_bytes += batch.bytes.len();
        packed.last = Some(last);
        Ok(damage)
    }

    fn is_full(&self, packed: &Packed) -> bool {
        packed.read_bytes.max(packed.packer.bytes()) >= packed.turn_bytes
    }
}

impl Packing<'_> {
    pub(super) fn load_bytes(&self) -> usize {
        LOAD_BYTES / self.transfers.load(Ordering::Relaxed).max(1)
    }

    fn pack(
        &self,
        view: &PartitionView,
        batch: &Batch<'_>,
        records: Visible<'_>,
        packed: &mut Packed,
    ) -> io::Result<()> {
        let id = view.partition.name.partition;
        let mut chooser = self.condition.chooser(&view.renderer);
        if self.config.needs_keys
            && let Some(record) = records.clone().find(|record| record.key.is_none() && chooser.takes(record))
        {
            const WAYS: &str = "A new copy with --where '.key != null' leaves such records out, and one with --create -o cleanup.policy=delete keeps them";
            return Err(io::Error::other(format!(
                "offset {}: {}. {WAYS}",
                record.offset,
                AppendError::NoKey
            )));
        }
        let time = Some(batch.header.max_timestamp).filter(|time| !time.is_none());
        packed.oldest = packed.oldest.into_iter().chain(time).min();
        let codec = batch.header.codec;
        let sizes = least_unchanged(self.cost, codec, packed.turn_bytes)..=self.config.max_batch_bytes();
        if sizes.contains(&batch.bytes.len())
            && self.condition.takes_all()
            && (self.keeps_codec || codec == self.config.compression.codec)
            && (self.new_ids.is_empty() || !records.clone().any(|record| self.new_ids.change(&record)))
            && let Some(whole) = NewBatch::copy(batch, records.clone())
        {
            packed.records.add(batch.header.first_known()..batch.header.last_offset.next());
            packed.packer.push_batch(id, whole);
            return Ok(());
        }
        if self.keeps_codec {
            packed.packer.prefer(codec);
        }
        records.filter(|record| chooser.takes(record)).try_for_each(|record| {
            packed.records.add(record.offset..record.offset.next());
            // The open batch may have another codec, with which the record would not fit.
            if self.keeps_codec && may_exceed(&record, self.config.max_batch_bytes()) {
                packed.packer.end_batch(id);
                packed.packer.prefer(codec);
            }
            if self.new_ids.change(&record) {
                return self
                    .new_ids
                    .apply(&record, |new| packed.packer.push(id, |open, most| open.push(new, most)))?;
            }
            packed.packer.push(id, |open, most| open.push_stored(&record, most))
        })
    }
}

/// Whether a record alone may make a batch of more than `limit` bytes. Snappy adds up to a sixth to incompressible data.
pub(in crate::jobs) fn may_exceed(record: &Record<'_>, limit: usize) -> bool {
    most_bytes(record) > limit
}

/// Returns the largest size that a batch with only this record can have.
pub(in crate::jobs) fn most_bytes(record: &Record<'_>) -> usize {
    const FRAMING_BYTES: usize = 256;
    let bytes = payload_bytes(record);
    bytes + bytes / 4 + FRAMING_BYTES
}

/// Returns the most bytes that a restore needs for a record of this batch, if it keeps the codec. `None` if only the records can tell.
///
/// Small batches are packed anew, so the highest ratio of their codec counts.
pub(in crate::jobs) fn largest_by_header(batch: &Batch<'_>) -> Option<usize> {
    let header = &batch.header;
    let is_plain = header.magic == 2
        && header.is_as_written()
        && !header.is_transactional
        && (Timestamp(0)..=header.max_timestamp).contains(&header.base_timestamp)
        && header.timestamp_type == TimestampType::CreateTime;
    let bytes = batch.bytes.len();
    match header.codec {
        _ if !is_plain => None,
        _ if bytes >= SMALL => Some(bytes),
        Codec::None => Some(bytes),
        Codec::Lz4 | Codec::Snappy => Some(256 * bytes),
        Codec::Gzip | Codec::Zstd => None,
    }
}

pub(in crate::jobs) fn payload_bytes(record: &Record<'_>) -> usize {
    record.key.map_or(0, <[u8]>::len) + record.value.map_or(0, <[u8]>::len) + record.headers.bytes().len()
}

/// Returns the size from which a batch is worth a write or a request of its own. The more partitions share a load, the smaller their turns
/// are, and the more batches share each request.
fn least_unchanged(cost: BatchCost, codec: Codec, turn_bytes: usize) -> usize {
    match (cost, codec) {
        (BatchCost::Write, _) => SMALL,
        // Merging costs little without a codec, and much with gzip.
        (BatchCost::RoundTrip, _) | (_, Codec::None) => 64 * SMALL,
        (BatchCost::Restore, _) | (_, Codec::Gzip) => SMALL,
        _ => SMALL.max(turn_bytes / 256),
    }
}
