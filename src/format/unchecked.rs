//! Reads entries of a `.log` without validating them, as Kafka's tools do when they dump a damaged log.
//!
//! [`batch`](crate::format::batch) refuses invalid entries. Here every field has the value that is stored,
//! and records are read with only the checks of Kafka's own iterators. Use this only to display entries,
//! since none of the data can be trusted.

use zerocopy::FromBytes;

use crate::format::batch::{
    Codec, HEADER_V2_LEN, LOG_APPEND_TIME, Limits, MIN_RECORD_LEN, MIN_SIZE, Prefix, RawHeader,
};
use crate::format::compression::Decoder;
use crate::format::cursor::Cursor;
use crate::format::error::BatchError;
use crate::format::record::{Headers, StoredRecord, TimestampType};

/// Length of the offset and the size, which the size doesn't count.
const PREFIX_TO_SIZE: usize = 12;
/// The position of the attributes in an entry of magic 0 or 1.
const MESSAGE_ATTRIBUTES_AT: usize = 17;

/// The header of an entry, not validated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum UncheckedHeader {
    /// Magic 2 and above.
    Batch(BatchHeader),
    /// Magic 1 and below.
    Message(MessageHeader),
}

/// The header of a batch of magic 2, not validated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct BatchHeader {
    /// The offset of the first record.
    pub base_offset: i64,
    /// The last offset minus the base offset.
    pub last_offset_delta: i32,
    /// -1 if there is none.
    pub leader_epoch: i32,
    /// 2, or a later version.
    pub magic: i8,
    /// The stored CRC-32C.
    pub crc: u32,
    /// The lower byte of the attributes. The upper one is unused.
    pub attributes: u8,
    /// The base timestamp or the delete horizon.
    pub base_timestamp: i64,
    /// The largest timestamp of the records.
    pub max_timestamp: i64,
    /// -1 if there is none.
    pub producer_id: i64,
    /// -1 if there is none.
    pub producer_epoch: i16,
    /// The sequence number of the first record; -1 if there is none.
    pub base_sequence: i32,
    /// The number of records. Negative only if it is damaged.
    pub record_count: i32,
}

/// The header of an entry of magic 0 or 1, not validated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct MessageHeader {
    /// The message's offset. For a compressed message set, that of its last message.
    pub offset: i64,
    /// 0 or 1. Negative only if it is damaged.
    pub magic: i8,
    /// The stored CRC-32.
    pub crc: u32,
    /// The codec and the timestamp type.
    pub attributes: u8,
    /// -1 in magic 0.
    pub timestamp: i64,
}

impl UncheckedHeader {
    /// Reads the header at the start of `bytes`. Returns `None` if there are too few bytes.
    pub(crate) fn read(bytes: &[u8]) -> Option<Self> {
        if Prefix::read(bytes)?.magic >= 2 {
            BatchHeader::read(bytes).map(Self::Batch)
        } else {
            MessageHeader::read(bytes).map(Self::Message)
        }
    }

    /// The last offset that the entry covers.
    pub(crate) const fn last_offset(&self) -> i64 {
        match self {
            Self::Batch(batch) => batch.last_offset(),
            Self::Message(message) => message.offset,
        }
    }
}

impl BatchHeader {
    fn read(bytes: &[u8]) -> Option<Self> {
        let (raw, _) = RawHeader::ref_from_prefix(bytes).ok()?;
        Some(Self {
            base_offset: raw.base_offset.get(),
            last_offset_delta: raw.last_offset_delta.get(),
            leader_epoch: raw.leader_epoch.get(),
            magic: raw.magic,
            crc: raw.crc.get(),
            attributes: raw.attributes,
            base_timestamp: raw.base_timestamp.get(),
            max_timestamp: raw.max_timestamp.get(),
            producer_id: raw.producer_id.get(),
            producer_epoch: raw.producer_epoch.get(),
            base_sequence: raw.base_sequence.get(),
            record_count: raw.record_count.get(),
        })
    }

    /// The last offset that the batch covers.
    pub(crate) const fn last_offset(&self) -> i64 {
        // The delta is 32 bits wide.
        #[expect(clippy::as_conversions, reason = "i32 to i64 loses nothing; From isn't const")]
        self.base_offset.wrapping_add(self.last_offset_delta as i64)
    }

    /// The sequence number of the last record; -1 if there is none.
    pub(crate) const fn last_sequence(&self) -> i32 {
        match self.base_sequence {
            -1 => -1,
            base => sequence_after(base, self.last_offset_delta),
        }
    }

    /// Whether the producer or the broker set the timestamps.
    pub(crate) const fn timestamp_type(&self) -> TimestampType {
        if self.attributes & LOG_APPEND_TIME == 0 {
            TimestampType::CreateTime
        } else {
            TimestampType::LogAppendTime
        }
    }

    /// Whether the batch belongs to a transaction.
    pub(crate) const fn is_transactional(&self) -> bool {
        self.attributes & 0x10 != 0
    }

    /// Whether the records are control records.
    pub(crate) const fn is_control(&self) -> bool {
        self.attributes & 0x20 != 0
    }

    /// The time from which compaction may remove the batch's tombstones and markers (KIP-534).
    pub(crate) const fn delete_horizon(&self) -> Option<i64> {
        if self.attributes & 0x40 == 0 { None } else { Some(self.base_timestamp) }
    }

    /// The codec of the records.
    ///
    /// # Errors
    /// If the stored number belongs to no codec.
    pub(crate) fn codec(&self) -> Result<Codec, BatchError> {
        Codec::of(2, self.attributes)
    }

    /// Iterates over the batch's records. `entry` is the whole batch.
    ///
    /// # Errors
    /// If the records can't be decompressed, or their count is negative.
    pub(crate) fn records<'s>(
        &self,
        entry: &'s [u8],
        decoder: &'s mut Decoder,
        limits: &Limits,
    ) -> Result<UncheckedRecords<'s>, BatchError> {
        let Some(payload) = entry.get(HEADER_V2_LEN..) else {
            return Err(BatchError::Short { expected: HEADER_V2_LEN, got: entry.len() });
        };
        let most = payload.len() / MIN_RECORD_LEN;
        let got = self.record_count;
        let count = u32::try_from(got).map_err(|_| BatchError::RecordCount { got, most })?;
        let codec = if count == 0 { Codec::None } else { self.codec()? };
        let payload = match codec {
            Codec::None => payload,
            codec => decoder.decode(codec, 2, payload, limits)?,
        };
        Ok(UncheckedRecords { header: *self, rest: Cursor::new(payload), count, index: 0 })
    }
}

/// Adds `increment` to a sequence number. Like in Kafka, sequences continue at 0 after the largest number.
const fn sequence_after(sequence: i32, increment: i32) -> i32 {
    if sequence > i32::MAX.wrapping_sub(increment) {
        increment.wrapping_sub(i32::MAX.wrapping_sub(sequence)).wrapping_sub(1)
    } else {
        sequence.wrapping_add(increment)
    }
}

/// A record of a batch of magic 2, not validated.
#[derive(Debug, Clone, Copy)]
pub(crate) struct UncheckedRecord<'a> {
    /// The batch's base offset plus the record's delta.
    pub offset: i64,
    /// In milliseconds since 1970.
    pub timestamp: i64,
    /// -1 if there is none.
    pub sequence: i32,
    /// `None` is a null key.
    pub key: Option<&'a [u8]>,
    /// `None` is a null value.
    pub value: Option<&'a [u8]>,
    /// The headers in order; names may repeat.
    pub headers: Headers<'a>,
}

/// The records of a batch of magic 2, in order. The iterator ends after the first error.
#[derive(Debug)]
pub(crate) struct UncheckedRecords<'s> {
    header: BatchHeader,
    rest: Cursor<'s>,
    count: u32,
    index: u32,
}

impl<'s> Iterator for UncheckedRecords<'s> {
    type Item = Result<UncheckedRecord<'s>, BatchError>;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        if self.index >= self.count {
            return None;
        }
        let record = match StoredRecord::read(&mut self.rest) {
            Ok(stored) => self.resolve(&stored),
            Err(fault) => {
                self.count = 0;
                return Some(Err(BatchError::Record { index: self.index, fault }));
            }
        };
        self.index = self.index.wrapping_add(1);
        let got = self.rest.rest().len();
        // Like Kafka, report the last record as unreadable if there are bytes after it.
        if self.index == self.count && got > 0 {
            return Some(Err(BatchError::LeftOver { got }));
        }
        Some(Ok(record))
    }
}

impl UncheckedRecords<'_> {
    #[inline]
    fn resolve<'a>(&self, stored: &StoredRecord<'a>) -> UncheckedRecord<'a> {
        let header = &self.header;
        let is_append_time = header.attributes & LOG_APPEND_TIME != 0;
        UncheckedRecord {
            offset: header.base_offset.wrapping_add(i64::from(stored.offset_delta)),
            timestamp: if is_append_time {
                header.max_timestamp
            } else {
                header.base_timestamp.wrapping_add(stored.timestamp_delta)
            },
            sequence: match header.base_sequence {
                base if base >= 0 => sequence_after(base, stored.offset_delta),
                _ => -1,
            },
            key: stored.key,
            value: stored.value,
            headers: stored.headers,
        }
    }
}

impl MessageHeader {
    fn read(bytes: &[u8]) -> Option<Self> {
        let prefix = Prefix::read(bytes)?;
        let mut rest = Cursor::new(bytes.get(PREFIX_TO_SIZE..)?);
        let crc = u32::from_be_bytes(rest.take(4).ok()?.try_into().ok()?);
        rest.u8().ok()?;
        let attributes = rest.u8().ok()?;
        let timestamp = if prefix.magic == 0 { -1 } else { rest.i64().ok()? };
        Some(Self { offset: prefix.offset.0, magic: prefix.magic, crc, attributes, timestamp })
    }

    /// Whether the producer or the broker set the timestamp.
    pub(crate) const fn timestamp_type(&self) -> TimestampType {
        match (self.magic, self.attributes & LOG_APPEND_TIME) {
            (0, _) => TimestampType::NoTimestamp,
            (_, 0) => TimestampType::CreateTime,
            _ => TimestampType::LogAppendTime,
        }
    }

    /// The codec of the message.
    ///
    /// # Errors
    /// If the stored number belongs to no codec.
    pub(crate) fn codec(&self) -> Result<Codec, BatchError> {
        // Kafka recognizes the number of zstd here too, although it can't read such a set.
        Codec::of(2, self.attributes)
    }

    /// Iterates over the messages of an entry: the entry itself, or the messages of a compressed set.
    ///
    /// # Errors
    /// If the set can't be decompressed, or is empty.
    pub(crate) fn messages<'s>(
        &self,
        entry: &'s [u8],
        decoder: &'s mut Decoder,
        limits: &Limits,
    ) -> Result<UncheckedMessages<'s>, BatchError> {
        let codec = self.codec()?;
        if codec == Codec::None {
            return Ok(UncheckedMessages { rest: entry, wrapper: None, base: 0 });
        }
        let magic = u8::try_from(self.magic).map_err(|_| BatchError::Magic { got: self.magic })?;
        if codec == Codec::Zstd {
            return Err(BatchError::Codec { magic, got: 4 });
        }
        let value = UncheckedMessage::read(entry)
            .and_then(|wrapper| wrapper.value())
            .ok_or(BatchError::Short { expected: PREFIX_TO_SIZE, got: entry.len() })?;
        let rest = decoder.decode(codec, magic, value.ok_or(BatchError::EmptySet)?, limits)?;
        let (rest, last) = whole_messages(rest)?;
        let base = match magic {
            0 => 0,
            // librdkafka wrote offset 0 into the wrapper. Then the offsets in the set are absolute.
            _ if self.offset == 0 => 0,
            _ if self.offset < last => {
                return Err(BatchError::WrapperOffset { last, got: crate::units::Offset(self.offset) });
            }
            _ => self.offset.wrapping_sub(last),
        };
        Ok(UncheckedMessages { rest, wrapper: Some(*self), base })
    }
}

/// Returns the complete messages of a set, and the offset of the last one. A truncated message at the end is
/// left out.
fn whole_messages(set: &[u8]) -> Result<(&[u8], i64), BatchError> {
    let (mut rest, mut last) = (set, None);
    while let Some((prefix, _, after)) = split_message(rest)? {
        last = Some(prefix);
        rest = after;
    }
    let whole = set.len().saturating_sub(rest.len());
    Ok((set.get(..whole).unwrap_or_default(), last.ok_or(BatchError::EmptySet)?))
}

/// The offset of a message, its bytes, and the bytes after it.
type Split<'a> = (i64, &'a [u8], &'a [u8]);

fn split_message(set: &[u8]) -> Result<Option<Split<'_>>, BatchError> {
    let mut rest = Cursor::new(set);
    let (Ok(offset), Ok(size)) = (rest.i64(), rest.i32()) else { return Ok(None) };
    if size < MIN_SIZE {
        return Err(BatchError::Size { expected: MIN_SIZE, got: size });
    }
    let len = usize::try_from(size).unwrap_or(usize::MAX).saturating_add(PREFIX_TO_SIZE);
    Ok(set.split_at_checked(len).map(|(message, after)| (offset, message, after)))
}

/// A message of magic 0 or 1, not validated. If a field lies outside the message, its method returns `None`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct UncheckedMessage<'a> {
    /// The absolute offset.
    pub offset: i64,
    /// The stored CRC-32.
    pub crc: u32,
    magic: i8,
    attributes: u8,
    append_time: Option<i64>,
    bytes: &'a [u8],
}

impl<'a> UncheckedMessage<'a> {
    fn read(bytes: &'a [u8]) -> Option<Self> {
        let prefix = Prefix::read(bytes)?;
        let crc = Cursor::new(bytes.get(PREFIX_TO_SIZE..)?).take(4).ok()?.try_into().ok()?;
        Some(Self {
            offset: prefix.offset.0,
            crc: u32::from_be_bytes(crc),
            magic: prefix.magic,
            attributes: *bytes.get(MESSAGE_ATTRIBUTES_AT)?,
            append_time: None,
            bytes,
        })
    }

    /// Whether the checksum matches the bytes.
    pub(crate) fn is_valid(&self) -> bool {
        self.crc == crc32fast::hash(self.bytes.get(16..).unwrap_or_default())
    }

    /// In milliseconds since 1970; -1 in magic 0. `None` if the field lies outside the message.
    pub(crate) fn timestamp(&self) -> Option<i64> {
        match (self.magic, self.append_time) {
            (0, _) => Some(-1),
            (_, Some(timestamp)) => Some(timestamp),
            _ => Cursor::new(self.bytes.get(18..)?).i64().ok(),
        }
    }

    /// The size of the key in bytes, negative for null. `None` if the field lies outside the message.
    pub(crate) fn key_size(&self) -> Option<i32> {
        Cursor::new(self.bytes.get(self.key_size_at()..)?).i32().ok()
    }

    /// The size of the value in bytes, negative for null. `None` if the field lies outside the message.
    pub(crate) fn value_size(&self) -> Option<i32> {
        Cursor::new(self.bytes.get(self.value_size_at()?..)?).i32().ok()
    }

    /// The key; `Some(None)` is a null key. `None` if the field lies outside the message.
    pub(crate) fn key(&self) -> Option<Option<&'a [u8]>> {
        Cursor::new(self.bytes.get(self.key_size_at()..)?).nullable_bytes().ok()
    }

    /// The value; `Some(None)` is a null value. `None` if the field lies outside the message.
    pub(crate) fn value(&self) -> Option<Option<&'a [u8]>> {
        Cursor::new(self.bytes.get(self.value_size_at()?..)?).nullable_bytes().ok()
    }

    const fn key_size_at(&self) -> usize {
        if self.magic == 0 { 18 } else { 26 }
    }

    fn value_size_at(&self) -> Option<usize> {
        let key = usize::try_from(self.key_size()?).unwrap_or(0);
        self.key_size_at().checked_add(4)?.checked_add(key)
    }
}

/// The messages of an entry of magic 0 or 1. The iterator ends after the first error.
#[derive(Debug)]
pub(crate) struct UncheckedMessages<'s> {
    rest: &'s [u8],
    wrapper: Option<MessageHeader>,
    /// The base of relative offsets; 0 if they are absolute.
    base: i64,
}

impl<'s> Iterator for UncheckedMessages<'s> {
    type Item = Result<UncheckedMessage<'s>, BatchError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.rest.is_empty() {
            return None;
        }
        let Some(wrapper) = self.wrapper else {
            return UncheckedMessage::read(std::mem::take(&mut self.rest)).map(Ok);
        };
        let (_, bytes, after) = split_message(self.rest).ok().flatten()?;
        self.rest = after;
        let mut message = UncheckedMessage::read(bytes)?;
        message.offset = message.offset.wrapping_add(self.base);
        if message.magic == 1 && wrapper.timestamp_type() == TimestampType::LogAppendTime {
            message.append_time = Some(wrapper.timestamp);
        }
        if message.attributes & 0x07 != 0 {
            self.rest = &[];
            let codec = Codec::of(2, message.attributes);
            return Some(codec.and_then(|codec| Err(BatchError::InnerCodec { codec })));
        }
        Some(Ok(message))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::testing::hex;

    const TWO_RECORDS: &str = "00000000000000050000004400000003025c40b3f900000000000100000000000003e8\
        00000000000003eaffffffffffffffffffffffffffff0000000210000000026b02760012000402010102026801";

    /// The offset and timestamp of a record, or the error in its place.
    type Read = Result<(i64, i64), BatchError>;

    fn records(bytes: &[u8]) -> Result<Vec<Read>, BatchError> {
        let Some(UncheckedHeader::Batch(header)) = UncheckedHeader::read(bytes) else { panic!("no batch") };
        let mut decoder = Decoder::default();
        let records = header.records(bytes, &mut decoder, &Limits::default())?;
        Ok(records.map(|record| record.map(|record| (record.offset, record.timestamp))).collect())
    }

    #[test]
    fn records_before_a_fault_are_returned() {
        let sound = hex(TWO_RECORDS);
        assert_eq!(records(&sound), Ok(vec![Ok((5, 1000)), Ok((6, 1002))]));
        let mut fewer = sound.clone();
        fewer[60] = 1;
        assert_eq!(records(&fewer), Ok(vec![Err(BatchError::LeftOver { got: 10 })]));
        let mut more = sound.clone();
        more[60] = 3;
        assert_eq!(records(&more).unwrap().len(), 3);
        assert!(records(&more).unwrap()[2].is_err());
        let mut negative = sound.clone();
        negative[57] = 0xff;
        assert!(matches!(records(&negative), Err(BatchError::RecordCount { .. })));
        let mut codec = sound;
        codec[22] = 7;
        assert_eq!(records(&codec), Err(BatchError::Codec { magic: 2, got: 7 }));
    }

    #[test]
    fn sequences_wrap_as_in_java() {
        assert_eq!(sequence_after(i32::MAX, 1), 0);
        assert_eq!(sequence_after(i32::MAX - 1, 1), i32::MAX);
        assert_eq!(sequence_after(5, 3), 8);
    }

    #[test]
    fn no_input_panics() {
        let sound = hex(TWO_RECORDS);
        for (at, bit) in (0..sound.len()).flat_map(|at| (0..8).map(move |bit| (at, bit))) {
            let mut bytes = sound.clone();
            bytes[at] ^= 1 << bit;
            for len in [bytes.len(), 62, 61, 60, 26, 18, 17, 0] {
                let bytes = &bytes[..len];
                match UncheckedHeader::read(bytes) {
                    Some(UncheckedHeader::Batch(_)) => drop(records(bytes)),
                    Some(UncheckedHeader::Message(header)) => {
                        let mut decoder = Decoder::default();
                        if let Ok(messages) = header.messages(bytes, &mut decoder, &Limits::default()) {
                            for message in messages.flatten() {
                                let _ = (message.key(), message.value(), message.timestamp());
                                let _ = (message.key_size(), message.value_size(), message.is_valid());
                            }
                        }
                    }
                    None => {}
                }
            }
        }
    }
}
