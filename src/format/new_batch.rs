//! A complete batch of magic 2 that has no place in a log yet.
//!
//! Its offsets have no gaps, its timestamps are the records' own, and it belongs to no transaction. Brokers take no other
//! batch from a plain producer.

use std::io;

use bytes::{Bytes, BytesMut};
use zerocopy::FromBytes;

use crate::format::batch::{
    Batch, Codec, Decoder, HEADER_V2_LEN, LOG_APPEND_TIME, Limits, RawHeader, checksum_v2,
};
use crate::format::batch_builder::{BatchBuilder, BatchProducer, seal};
use crate::format::compression::encoder::{Compression, Encoder};
use crate::format::record::{Record, TimestampType};
use crate::units::{LeaderEpoch, Offset, Timestamp};

/// For batches that were made here, or were read within the user's limits.
const NO_LIMITS: Limits = Limits { max_batch_bytes: usize::MAX, max_decoded_bytes: (1 << 31) - 1 };

/// A batch on its way to a log. Its checksum is only valid after [`Self::for_broker`] or [`Self::for_log`].
#[derive(Debug, Clone)]
pub(crate) struct NewBatch {
    bytes: Bytes,
    pub(crate) count: i32,
    pub(crate) max_timestamp: Timestamp,
}

impl NewBatch {
    /// Compresses the records of a builder that has no codec.
    pub(crate) fn compress(builder: BatchBuilder, encoder: &mut Encoder) -> io::Result<Self> {
        let (count, max_timestamp) = (builder.len(), builder.max_timestamp());
        let mut header = builder.header(Offset(0), LeaderEpoch(-1));
        header.attributes = encoder.codec().number();
        let mut bytes = builder.into_entry();
        if encoder.codec() != Codec::None {
            let plain = std::mem::replace(&mut bytes, vec![0; HEADER_V2_LEN]);
            encoder.encode(plain.get(HEADER_V2_LEN..).unwrap_or_default(), &mut bytes)?;
            // An encoder reserves room for data that doesn't compress.
            bytes.shrink_to_fit();
        }
        seal(header, &mut bytes)?;
        Ok(Self { bytes: bytes.into(), count, max_timestamp })
    }

    /// Completes the batch of a builder, which keeps its records.
    pub(crate) fn finish(builder: &mut BatchBuilder) -> io::Result<Self> {
        let bytes = Bytes::copy_from_slice(builder.finish(Offset(0), LeaderEpoch(-1))?);
        Ok(Self { bytes, count: builder.len(), max_timestamp: builder.max_timestamp() })
    }

    /// Copies a stored batch without compressing it again. `None` unless it is such a batch, and `records` are all of its own.
    pub(crate) fn copy<'a>(batch: &Batch<'_>, records: impl Iterator<Item = Record<'a>>) -> Option<Self> {
        let header = &batch.header;
        if header.magic != 2
            || header.has_delete_horizon
            || header.timestamp_type != TimestampType::CreateTime
        {
            return None;
        }
        let add = |(count, max): (i32, Timestamp), record: Record<'_>| {
            (count.saturating_add(1), max.max(record.timestamp))
        };
        let (count, max_timestamp) = records.fold((0, Timestamp::NONE), add);
        let is_whole = header.first_known().plus(i64::from(count)) == header.last_offset.next();
        (is_whole && max_timestamp == header.max_timestamp).then(|| Self {
            bytes: Bytes::copy_from_slice(batch.bytes),
            count,
            max_timestamp,
        })
    }

    /// The size in bytes.
    pub(crate) const fn len(&self) -> usize {
        self.bytes.len()
    }

    pub(crate) fn codec(&self) -> Codec {
        Batch::peek(&self.bytes).map_or(Codec::None, |batch| batch.header.codec)
    }

    /// Returns the bytes that `producer` sends.
    pub(crate) fn for_broker(&mut self, producer: BatchProducer) -> Bytes {
        self.stamp(producer, |_| {})
    }

    /// Returns the bytes as a leader writes them. An `append_time` replaces the timestamps of the records.
    pub(crate) fn for_log(
        &mut self,
        base: Offset,
        epoch: LeaderEpoch,
        append_time: Option<Timestamp>,
    ) -> Bytes {
        self.stamp(BatchProducer::NONE, |header| {
            (header.base_offset, header.leader_epoch) = (base.0.into(), epoch.0.into());
            if let Some(time) = append_time {
                header.attributes |= LOG_APPEND_TIME;
                header.max_timestamp = time.0.into();
            }
        })
    }

    fn stamp(&mut self, producer: BatchProducer, change: impl FnOnce(&mut RawHeader)) -> Bytes {
        /// The bits of the attributes that name the codec.
        const CODEC: u8 = 0x07;
        // This copies the bytes only if a request still refers to them.
        let mut bytes = BytesMut::from(std::mem::take(&mut self.bytes));
        if let Ok((header, _)) = RawHeader::mut_from_prefix(&mut bytes) {
            (header.base_offset, header.leader_epoch) = (0.into(), (-1).into());
            (header.attributes_high, header.attributes) = (0, header.attributes & CODEC);
            (header.producer_id, header.producer_epoch) = (producer.id.0.into(), producer.epoch.into());
            header.base_sequence = producer.base_sequence.into();
            change(header);
        }
        let checksum = checksum_v2(&bytes);
        if let Ok((header, _)) = RawHeader::mut_from_prefix(&mut bytes) {
            header.crc = checksum.into();
        }
        self.bytes = bytes.freeze();
        self.bytes.clone()
    }

    /// Divides a batch of at least two records.
    pub(crate) fn halves(&self) -> io::Result<[Self; 2]> {
        let (batch, mut decoder) = (Batch::peek(&self.bytes).map_err(io::Error::other)?, Decoder::default());
        let mut records = batch.records(&mut decoder, &NO_LIMITS).map_err(io::Error::other)?;
        let mut encoder = Encoder::new(Compression { codec: batch.header.codec, level: None });
        let mut take = |count: usize| {
            let mut builder = BatchBuilder::new(Compression { codec: Codec::None, level: None });
            for record in records.by_ref().take(count) {
                if !builder.push_stored(&record.map_err(io::Error::other)?, usize::MAX) {
                    return Err(io::ErrorKind::InvalidInput.into());
                }
            }
            Self::compress(builder, &mut encoder)
        };
        Ok([take(usize::try_from(self.count / 2).unwrap_or(1))?, take(usize::MAX)?])
    }
}

/// Calls `visit` with each record of a builder, which keeps them.
pub(crate) fn for_each_record(
    builder: &mut BatchBuilder,
    mut visit: impl FnMut(&Record<'_>) -> io::Result<()>,
) -> io::Result<()> {
    let batch = Batch::peek(builder.finish(Offset(0), LeaderEpoch(-1))?).map_err(io::Error::other)?;
    let mut decoder = Decoder::default();
    let mut records = batch.records(&mut decoder, &NO_LIMITS).map_err(io::Error::other)?;
    records.try_for_each(|record| visit(&record.map_err(io::Error::other)?))
}
