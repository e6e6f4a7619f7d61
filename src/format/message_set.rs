//! The differences of magic 0 and 1: entries are single messages, or compressed messages that contain a
//! message set.
//!
//! | at | bytes | magic 0 (0.8) | magic 1 (KIP-32) |
//! |---|---|---|---|
//! | 17 | 1 | attributes: codec | codec, LogAppendTime (8) |
//! | 18 | 8 | | timestamp |
//! | 18 or 26 | 4 + n | key | key |
//! | after it | 4 + n | value | value |
//!
//! A compressed message is a wrapper. Its value decompresses to whole entries, each with its own prefix and
//! checksum. The wrapper's offset is that of its last message.
//!
//! In a wrapper of magic 1 the offsets of the messages are relative (KIP-31). They become absolute by means
//! of the last one, which has the wrapper's offset. After compaction there are gaps between them.
//!
//! A wrapper can contain messages of the other magic (KAFKA-4298). Then the wrapper's magic decides how to
//! read offsets, and the message's own magic how to read its fields.

use std::fmt;

use zerocopy::byteorder::big_endian::{I32, I64, U32};
use zerocopy::{FromBytes, Immutable, KnownLayout, Unaligned};

use crate::format::batch::{Batch, Codec, Header, Limits, MIN_SIZE, PREFIX_LEN, Prefix};
use crate::format::compression::Decoder;
use crate::format::cursor::Cursor;
use crate::format::error::{BatchError, RecordFault};
use crate::format::record::{Headers, Record, TimestampType};
use crate::units::{Offset, Timestamp};

/// The smallest `size` of an entry of magic 1.
const MIN_SIZE_V1: i32 = 22;

/// The header fields of a message of magic 0 or 1 that [`Record`] doesn't have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct MessageInfo {
    /// The version of the format: 0 or 1.
    magic: u8,
    /// The stored checksum.
    crc: u32,
    timestamp_type: TimestampType,
}

/// Reads and validates the header of an entry of magic 0 or 1.
pub(super) fn peek(prefix: Prefix, bytes: &[u8]) -> Result<Header, BatchError> {
    let message = MessageStart::read(prefix, bytes)?;
    if prefix.offset.0 < 0 {
        return Err(BatchError::NegativeOffset { got: prefix.offset.0 });
    }
    let is_single = message.codec == Codec::None;
    Ok(Header {
        magic: message.info.magic,
        base_offset: is_single.then_some(prefix.offset),
        last_offset: prefix.offset,
        leader_epoch: None,
        crc: message.info.crc,
        codec: message.codec,
        timestamp_type: message.info.timestamp_type,
        base_timestamp: message.timestamp,
        max_timestamp: message.timestamp,
        producer_id: None,
        producer_epoch: -1,
        base_sequence: -1,
        is_transactional: false,
        is_control: false,
        has_delete_horizon: false,
        record_count: is_single.then_some(1),
    })
}

/// The fields of a message up to its timestamp.
struct MessageStart<'a> {
    info: MessageInfo,
    codec: Codec,
    timestamp: Timestamp,
    /// The bytes of the key and the value.
    rest: Cursor<'a>,
}

#[derive(FromBytes, KnownLayout, Immutable, Unaligned)]
#[repr(C)]
struct RawMessage {
    offset: I64,
    size: I32,
    crc: U32,
    magic: i8,
    attributes: u8,
}

const RAW_MESSAGE_LEN: usize = 18;
const _: () = assert!(size_of::<RawMessage>() == RAW_MESSAGE_LEN);

impl<'a> MessageStart<'a> {
    fn read(prefix: Prefix, bytes: &'a [u8]) -> Result<Self, BatchError> {
        let magic = match prefix.magic {
            0 => 0,
            1 if prefix.size < MIN_SIZE_V1 => {
                return Err(BatchError::Size { expected: MIN_SIZE_V1, got: prefix.size });
            }
            1 => 1,
            got => return Err(BatchError::InnerMagic { got }),
        };
        let short = |expected| BatchError::Short { expected, got: bytes.len() };
        let (raw, rest) = RawMessage::ref_from_prefix(bytes).map_err(|_| short(RAW_MESSAGE_LEN))?;
        let mut rest = Cursor::new(rest);
        let timestamp = match magic {
            0 => Timestamp::NONE,
            _ => Timestamp(rest.i64().map_err(|_| short(RAW_MESSAGE_LEN.saturating_add(8)))?),
        };
        let timestamp_type = match (magic, raw.attributes & 0x08) {
            (0, _) => TimestampType::NoTimestamp,
            (_, 0) => TimestampType::CreateTime,
            _ => TimestampType::LogAppendTime,
        };
        let info = MessageInfo { magic, crc: raw.crc.get(), timestamp_type };
        Ok(Self { info, codec: Codec::of(magic, raw.attributes)?, timestamp, rest })
    }
}

/// A message whose key and value are parsed. Its offset may still be relative.
struct Message<'a> {
    start: MessageStart<'a>,
    key: Option<&'a [u8]>,
    value: Option<&'a [u8]>,
}

impl<'a> Message<'a> {
    /// Parses one entry. It is an error if the value doesn't end at the end of the entry.
    fn read(prefix: Prefix, entry: &'a [u8], index: u32) -> Result<Self, BatchError> {
        let start = MessageStart::read(prefix, entry)?;
        let mut rest = start.rest;
        let fail = |fault| BatchError::Record { index, fault };
        let key = rest.nullable_bytes().map_err(fail)?;
        let value = rest.nullable_bytes().map_err(fail)?;
        if rest.rest().is_empty() { Ok(Self { start, key, value }) } else { Err(fail(RecordFault::LeftOver)) }
    }
}

/// Counts the unreadable messages in a compressed message set that is otherwise sound.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BadMessages {
    /// The number of unreadable messages.
    pub count: u32,
    /// The offset of the first unreadable message.
    pub offset: Offset,
    /// The reason why the first one can't be read.
    pub error: BatchError,
}

impl fmt::Display for BadMessages {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { count, offset, error } = self;
        write!(
            f,
            "the message with offset {offset} in a compressed set can't be read, the others can: {error}"
        )?;
        match count.saturating_sub(1) {
            0 => Ok(()),
            more => write!(f, "; the same goes for {more} more"),
        }
    }
}

/// The handling of an unreadable message in a compressed set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum OnBadMessage {
    /// Return an error and stop. Writers need this, so that they never drop a message silently.
    Fail,
    /// Count the message in [`BadMessages`] and continue with the next one.
    Skip,
}

/// Iterates over the records of an entry of magic 0 or 1: a single message, or the messages in a wrapper.
#[derive(Debug, Clone)]
pub(super) struct Messages<'s> {
    /// The entries that are not read yet.
    rest: &'s [u8],
    /// The compressed message that contains the set. `None` for a single message.
    wrapper: Option<Wrapper>,
    before: Option<Offset>,
    index: u32,
    on_bad_message: OnBadMessage,
    bad: Option<BadMessages>,
}

#[derive(Debug, Clone, Copy)]
struct Wrapper {
    /// The base of the relative offsets in the set; 0 if they are absolute.
    base: i64,
    /// The largest offset that a message in the set may have.
    last: Offset,
    timestamp: Timestamp,
    timestamp_type: TimestampType,
}

impl<'s> Messages<'s> {
    pub(super) fn decode(
        batch: &Batch<'s>,
        decoder: &'s mut Decoder,
        limits: &Limits,
        on_bad_message: OnBadMessage,
    ) -> Result<Self, BatchError> {
        let header = &batch.header;
        let single =
            Self { rest: batch.bytes, wrapper: None, before: None, index: 0, on_bad_message, bad: None };
        if header.codec == Codec::None {
            decoder.note_decoded(batch.bytes.len());
            return Ok(single);
        }
        let (prefix, entry, _) = split_entry(batch.bytes)?;
        let value = Message::read(prefix, entry, 0)?.value.ok_or(BatchError::EmptySet)?;
        let rest = decoder.decode(header.codec, header.magic, value, limits)?;
        let wrapper = Wrapper::new(header, last_offset(rest)?)?;
        Ok(Self { rest, wrapper: Some(wrapper), ..single })
    }

    /// The messages that are not read yet.
    pub(super) const fn rest(&self) -> &'s [u8] {
        self.rest
    }

    pub(super) const fn bad_messages(&self) -> Option<BadMessages> {
        self.bad
    }

    pub(super) fn next(&mut self) -> Option<Result<Record<'s>, BatchError>> {
        while !self.rest.is_empty() {
            let result = self.read();
            self.index = self.index.saturating_add(1);
            match result {
                Err(error) if self.skip_bad_message(&error) => {}
                Err(error) => {
                    self.rest = &[];
                    return Some(Err(error));
                }
                record => return Some(record),
            }
        }
        None
    }

    /// Counts the last message as unreadable and returns true, if the other messages can still be trusted.
    /// They can't if an offset is wrong: all their offsets are computed from the wrapper's offset, which no
    /// checksum protects.
    fn skip_bad_message(&mut self, error: &BatchError) -> bool {
        let is_local_fault = matches!(
            error,
            BatchError::InnerChecksum { .. }
                | BatchError::InnerCodec { .. }
                | BatchError::InnerMagic { .. }
                | BatchError::Record { .. }
        );
        let Some(offset) =
            self.before.filter(|_| is_local_fault && self.on_bad_message == OnBadMessage::Skip)
        else {
            return false;
        };
        let bad = self.bad.get_or_insert(BadMessages { count: 0, offset, error: *error });
        bad.count = bad.count.saturating_add(1);
        true
    }

    fn read(&mut self) -> Result<Record<'s>, BatchError> {
        let (prefix, entry, rest) = split_entry(self.rest)?;
        let offset = match self.wrapper {
            Some(wrapper) => self.absolute_offset(prefix.offset, wrapper)?,
            None => prefix.offset,
        };
        self.rest = rest;
        self.before = self.wrapper.map(|_| offset);
        let message = Message::read(prefix, entry, self.index)?;
        let info = message.start.info;
        let mut record = Record {
            offset,
            timestamp: message.start.timestamp,
            key: message.key,
            value: message.value,
            headers: Headers::default(),
        };
        if let Some(wrapper) = self.wrapper {
            if message.start.codec != Codec::None {
                return Err(BatchError::InnerCodec { codec: message.start.codec });
            }
            wrapper.stamp(&mut record, &info);
            check_crc(&info, entry, record.offset)?;
        }
        Ok(record)
    }

    /// Computes the absolute offset of a message in the set and checks that it is in range and in order.
    fn absolute_offset(&self, inner: Offset, wrapper: Wrapper) -> Result<Offset, BatchError> {
        let Wrapper { base, last, .. } = wrapper;
        let offset = match base.checked_add(inner.0).map(Offset) {
            Some(offset) if offset.0 >= base && offset <= last => offset,
            _ => {
                let got = base.saturating_add(inner.0);
                return Err(BatchError::OffsetRange { first: Offset(base), last, got });
            }
        };
        match self.before {
            Some(before) if offset <= before => Err(BatchError::OffsetOrder { before, got: offset }),
            _ => Ok(offset),
        }
    }

    pub(super) fn size_hint(&self) -> (usize, Option<usize>) {
        (0, Some(self.rest.len() / PREFIX_LEN))
    }
}

impl Wrapper {
    fn new(header: &Header, last_inner: Offset) -> Result<Self, BatchError> {
        let outer = header.last_offset;
        let (base, last) = match outer.0.checked_sub(last_inner.0) {
            _ if header.magic == 0 => (0, outer),
            // librdkafka wrote offset 0 into the wrapper. Then the offsets in the set are absolute.
            _ if outer.0 == 0 => (0, last_inner),
            Some(base) if base >= 0 => (base, outer),
            _ => return Err(BatchError::WrapperOffset { last: last_inner.0, got: outer }),
        };
        Ok(Self { base, last, timestamp: header.max_timestamp, timestamp_type: header.timestamp_type })
    }

    /// Applies the wrapper's timestamp type to a message. Messages of magic 0 have no timestamp.
    fn stamp(self, record: &mut Record<'_>, info: &MessageInfo) {
        if info.magic == 0 {
            return;
        }
        if self.timestamp_type == TimestampType::LogAppendTime {
            record.timestamp = self.timestamp;
        }
    }
}

/// The offset of the last entry in a set. A set with a truncated entry is an error, before any of its records
/// is returned.
fn last_offset(mut set: &[u8]) -> Result<Offset, BatchError> {
    let mut last = None;
    while !set.is_empty() {
        let (prefix, _, rest) = split_entry(set)?;
        last = Some(prefix.offset);
        set = rest;
    }
    last.ok_or(BatchError::EmptySet)
}

/// Splits a set into its first entry and the rest.
fn split_entry(set: &[u8]) -> Result<(Prefix, &[u8], &[u8]), BatchError> {
    let prefix =
        Prefix::read(set).ok_or(BatchError::InnerTruncated { expected: PREFIX_LEN, got: set.len() })?;
    let expected = prefix.entry_len().ok_or(BatchError::Size { expected: MIN_SIZE, got: prefix.size })?;
    let (entry, rest) =
        set.split_at_checked(expected).ok_or(BatchError::InnerTruncated { expected, got: set.len() })?;
    Ok((prefix, entry, rest))
}

fn check_crc(info: &MessageInfo, entry: &[u8], offset: Offset) -> Result<(), BatchError> {
    let got = crc32fast::hash(entry.get(16..).unwrap_or_default());
    if got == info.crc { Ok(()) } else { Err(BatchError::InnerChecksum { offset, expected: info.crc, got }) }
}

#[cfg(test)]
mod tests;
