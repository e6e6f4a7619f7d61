//! Builds batches of magic 2, as a partition leader writes them after it has assigned offsets.
//!
//! Without a codec the bytes are the same as those of Kafka's `MemoryRecordsBuilder`: the base timestamp is
//! that of the first record, record attributes are 0, and null keys and values have length -1.

use std::io;

use zerocopy::IntoBytes;

use crate::format::batch::{
    CONTROL, Codec, HEADER_V2_LEN, LOG_APPEND_TIME, RawHeader, SIZE_OVERHEAD, TRANSACTIONAL, checksum_v2,
};
use crate::format::compression::encoder::{Compression, Encoder};
use crate::format::control::ControlType;
use crate::format::record::{Header, Record};
use crate::format::written_record::{WrittenHeaders, WrittenRecord, longest_value};
use crate::units::{LeaderEpoch, Offset, ProducerId, Timestamp};

/// A record to append. Its offset follows from its position in the batch.
#[derive(Debug, Clone, Copy)]
pub struct NewRecord<'a> {
    /// When the record was created. Ignored if the batch has a time of appending.
    pub timestamp: Timestamp,
    /// `None` is a null key, which is not an empty one.
    pub key: Option<&'a [u8]>,
    /// `None` makes the record a tombstone.
    pub value: Option<&'a [u8]>,
    /// The headers in order; names may repeat.
    pub headers: &'a [Header<'a>],
}

/// The fields by which a broker recognises a batch that is sent again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BatchProducer {
    /// The producer id that the cluster has assigned.
    pub id: ProducerId,
    /// Increases when a producer begins to count its records anew.
    pub epoch: i16,
    /// The number of the batch's first record among those of this producer and epoch.
    pub base_sequence: i32,
}

impl BatchProducer {
    /// Marks batches whose repetition a broker need not recognise.
    pub const NONE: Self = Self { id: ProducerId(-1), epoch: -1, base_sequence: -1 };
}

/// A batch under construction.
#[derive(Debug)]
pub struct BatchBuilder {
    encoder: Encoder,
    /// Space for the header, then all records uncompressed.
    entry: Vec<u8>,
    /// Space for the header, then the compressed records. Unused without a codec.
    encoded: Vec<u8>,
    count: i32,
    base_timestamp: Timestamp,
    max_timestamp: Timestamp,
    append_time: Option<Timestamp>,
    producer: BatchProducer,
}

impl BatchBuilder {
    /// Creates an empty batch.
    pub fn new(compression: Compression) -> Self {
        Self {
            encoder: Encoder::new(compression),
            entry: vec![0; HEADER_V2_LEN],
            encoded: Vec::new(),
            count: 0,
            base_timestamp: Timestamp::NONE,
            max_timestamp: Timestamp::NONE,
            append_time: None,
            producer: BatchProducer::NONE,
        }
    }

    /// Gives all records the timestamp `time`, whatever their own is
    /// (`message.timestamp.type=LogAppendTime`).
    pub const fn set_append_time(&mut self, time: Timestamp) {
        self.append_time = Some(time);
    }

    pub(crate) const fn append_time(&self) -> Option<Timestamp> {
        self.append_time
    }

    /// Sets the producer of the next batches, until it is set again.
    pub const fn set_producer(&mut self, producer: BatchProducer) {
        self.producer = producer;
    }

    /// The number of records.
    pub const fn len(&self) -> i32 {
        self.count
    }

    /// Whether the batch has no records.
    pub const fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// The timestamp of the first record. The others are stored as differences from it.
    pub const fn base_timestamp(&self) -> Timestamp {
        self.base_timestamp
    }

    /// The encoded records, before compression. Two batches with the same base timestamp and the same bytes here have the
    /// same records.
    pub fn records(&self) -> &[u8] {
        self.entry.get(HEADER_V2_LEN..).unwrap_or_default()
    }

    /// The largest timestamp of the records, as the batch's header will store it.
    pub fn max_timestamp(&self) -> Timestamp {
        self.append_time.unwrap_or(self.max_timestamp)
    }

    /// Adds a record and returns true, unless the batch would then have more than `most` bytes before
    /// compression. Kafka compares `max.message.bytes` with the compressed size, which is hardly ever larger.
    pub fn push(&mut self, record: &NewRecord<'_>, most: usize) -> bool {
        self.put(
            record.timestamp,
            WrittenRecord::first(record.key, record.value, WrittenHeaders::List(record.headers)),
            most,
        )
    }

    /// Like [`Self::push`], for a record of another batch.
    pub(crate) fn push_stored(&mut self, record: &Record<'_>, most: usize) -> bool {
        self.put(
            record.timestamp,
            WrittenRecord::first(record.key, record.value, WrittenHeaders::Stored(record.headers)),
            most,
        )
    }

    /// The size of a batch with only this record, before compression.
    pub(crate) fn len_alone(record: &NewRecord<'_>) -> usize {
        let written = WrittenRecord::first(record.key, record.value, WrittenHeaders::List(record.headers));
        written.len().saturating_add(HEADER_V2_LEN)
    }

    #[inline]
    fn put(&mut self, timestamp: Timestamp, record: WrittenRecord<'_>, most: usize) -> bool {
        let base = if self.is_empty() { timestamp } else { self.base_timestamp };
        let (time_delta, offset_delta) = (timestamp.0.wrapping_sub(base.0), i64::from(self.count));
        let written = WrittenRecord { time_delta, offset_delta, ..record };
        let whole = self.entry.len().saturating_add(written.len());
        let (Some(count), true) = (self.count.checked_add(1), whole <= most && i32::try_from(whole).is_ok())
        else {
            return false;
        };
        written.put(&mut self.entry);
        self.max_timestamp = if self.is_empty() { base } else { self.max_timestamp.max(timestamp) };
        (self.count, self.base_timestamp) = (count, base);
        true
    }

    /// The length of the longest value that fits into a batch of at most `most` bytes, without key and
    /// headers.
    pub fn longest_value(most: usize) -> usize {
        longest_value(most.saturating_sub(HEADER_V2_LEN))
    }

    /// Completes the batch, whose first record gets the offset `base`. The result stays available as
    /// [`Self::batch`] until [`Self::clear`] is called.
    ///
    /// # Errors
    /// If the codec fails, or the batch is larger than 2 GiB.
    pub fn finish(&mut self, base: Offset, epoch: LeaderEpoch) -> io::Result<&[u8]> {
        let header = self.header(base, epoch);
        let entry = match self.encoder.codec() {
            Codec::None => &mut self.entry,
            _ => {
                self.encoded.clear();
                self.encoded.resize(HEADER_V2_LEN, 0);
                self.encoder
                    .encode(self.entry.get(HEADER_V2_LEN..).unwrap_or_default(), &mut self.encoded)?;
                &mut self.encoded
            }
        };
        seal(header, entry)?;
        Ok(entry)
    }

    /// The result of the last [`Self::finish`].
    pub fn batch(&self) -> &[u8] {
        if self.encoder.codec() == Codec::None { &self.entry } else { &self.encoded }
    }

    /// Returns the room for the header, and the uncompressed records behind it.
    pub(super) fn into_entry(self) -> Vec<u8> {
        self.entry
    }

    /// Removes all records and keeps the memory for the next batch.
    pub fn clear(&mut self) {
        self.entry.truncate(HEADER_V2_LEN);
        (self.count, self.base_timestamp, self.max_timestamp) = (0, Timestamp::NONE, Timestamp::NONE);
    }

    /// The header without size and checksum.
    pub(super) fn header(&self, base: Offset, epoch: LeaderEpoch) -> RawHeader {
        let time_type = self.append_time.map_or(0, |_| LOG_APPEND_TIME);
        RawHeader {
            base_offset: base.0.into(),
            size: 0.into(),
            leader_epoch: epoch.0.into(),
            magic: 2,
            crc: 0.into(),
            attributes_high: 0,
            attributes: self.encoder.codec().number() | time_type,
            last_offset_delta: self.count.saturating_sub(1).into(),
            base_timestamp: self.base_timestamp.0.into(),
            max_timestamp: self.max_timestamp().0.into(),
            producer_id: self.producer.id.0.into(),
            producer_epoch: self.producer.epoch.into(),
            base_sequence: self.producer.base_sequence.into(),
            record_count: self.count.into(),
        }
    }
}

/// Builds a transaction marker. Its coordinator epoch is 0, which fences no coordinator.
pub(crate) fn marker(
    control: ControlType,
    producer: BatchProducer,
    (offset, epoch): (Offset, LeaderEpoch),
    timestamp: Timestamp,
) -> io::Result<Vec<u8>> {
    let mut builder = BatchBuilder::new(Compression { codec: Codec::None, level: None });
    builder.set_producer(producer);
    let key = [0, control.id()].map(i16::to_be_bytes).concat();
    builder.push(&NewRecord { timestamp, key: Some(&key), value: Some(&[0; 6]), headers: &[] }, usize::MAX);
    let header = RawHeader { attributes: TRANSACTIONAL | CONTROL, ..builder.header(offset, epoch) };
    let mut entry = builder.into_entry();
    seal(header, &mut entry).map(|()| entry)
}

/// Writes the header to the start of an entry, with its size and checksum. `entry` must have space for the
/// header at its start.
///
/// # Errors
/// If the entry is larger than 2 GiB.
pub(super) fn seal(mut header: RawHeader, entry: &mut [u8]) -> io::Result<()> {
    let size = i32::try_from(entry.len().saturating_sub(SIZE_OVERHEAD)).map_err(io::Error::other)?;
    header.size = size.into();
    header.write_to_prefix(entry).ok().ok_or(io::ErrorKind::InvalidInput)?;
    header.crc = checksum_v2(entry).into();
    header.write_to_prefix(entry).ok().ok_or(io::ErrorKind::InvalidInput)?;
    Ok(())
}
