//! Renders an entry of a log: a line for the batch, then a line for each record. An entry is a batch of magic
//! 2, or a message of magic 0 or 1.
//!
//! ```text
//! baseOffset: 0 lastOffset: 1 count: 2 baseSequence: 0 ... isTransactional: false isControl: false
//!     deleteHorizonMs: OptionalLong.empty position: 0 CreateTime: 17 size: 84 magic: 2 compresscodec: none crc: 9 isvalid: true
//! | offset: 0 CreateTime: 17 keySize: 1 valueSize: 1 sequence: 0 headerKeys: [a,b] key: k payload: v
//! offset: 7 position: 0 NoTimestampType: -1 size: 28 magic: 0 compresscodec: none crc: 9 isvalid: true
//! | offset: 7 NoTimestampType: -1 keySize: 1 valueSize: 1 isValid: true crc: 9 key: k payload: v
//! ```

use std::collections::BTreeMap;

use crate::decode::java::push_text;
use crate::format::batch::{BatchError, Codec, Decoder, HEADER_V2_LEN, Limits};
use crate::format::crc32c::crc32c;
use crate::format::record::{Headers, TimestampType};
use crate::format::schema::InternalTopic;
use crate::format::unchecked::{
    BatchHeader, MessageHeader, UncheckedHeader, UncheckedMessage, UncheckedRecord,
};
use crate::storage::files::memory;
use crate::view::dump::control::{self, ControlFault};
use crate::view::dump::decoded;
use crate::view::formats::json::push_integer;

/// How much of each entry is shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Level {
    /// Only batches.
    Batches,
    /// Batches and records (`--deep-iteration`).
    Records,
    /// Batches and records with keys and values (`--print-data-log`).
    Contents,
}

/// How keys or values are printed. Each variant stands for one of Kafka's decoder classes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum Decoding {
    /// As text.
    #[default]
    String,
    /// The first four bytes as a number.
    Integer,
    /// The first eight bytes as a number.
    Long,
    /// All bytes in hexadecimal. (Kafka only prints the address of a Java object.)
    Bytes,
}

/// Which parts of an entry are shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct ShownParts {
    /// Whether records, keys and values are shown.
    pub level: Level,
    /// Whether offset, timestamp and sizes of records are left out.
    pub skip_record_metadata: bool,
    /// How keys are printed.
    pub keys: Decoding,
    /// How values are printed.
    pub values: Decoding,
    /// The internal topic that the records belong to. Its decoder replaces `keys` and `values`.
    pub topic: Option<InternalTopic>,
}

impl ShownParts {
    /// Shows everything up to this level, with keys and values as text.
    pub const fn all(level: Level) -> Self {
        let (keys, values) = (Decoding::String, Decoding::String);
        Self { level, skip_record_metadata: false, keys, values, topic: None }
    }
}

/// An error at which Kafka's tool stops within an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum EntryFault {
    /// The batch or one of its records can't be read.
    #[error(transparent)]
    Batch(#[from] BatchError),
    /// A control record can't be read.
    #[error(transparent)]
    Control(#[from] ControlFault),
    /// A field of a message extends beyond the end of the message.
    #[error("a message's {part} goes on after its end")]
    Outside {
        /// The name of the field.
        part: &'static str,
    },
    /// A key or value is too short for its decoder.
    #[error("{got} bytes are too few for a number of {expected} bytes")]
    Number {
        /// The number of bytes that the decoder needs.
        expected: usize,
        /// The length of the key or value.
        got: usize,
    },
    /// The entry is larger than `max_batch_bytes`, so its records are not read.
    #[error("the batch has {got} bytes, more than max_batch_bytes = {limit}: its records are left out")]
    TooLarge {
        /// The length of the entry in bytes.
        got: u64,
        /// `max_batch_bytes`.
        limit: usize,
    },
}

/// An entry and its position.
#[derive(Debug, Clone, Copy)]
pub struct EntryInFile<'a> {
    /// The position of the entry in the file.
    pub position: u64,
    /// The length of the entry in bytes.
    pub len: u64,
    /// The bytes that the header is read from. They may extend beyond the end of the entry.
    pub head: &'a [u8],
    /// The bytes of the entry. `None` if it is too large.
    pub bytes: Option<&'a [u8]>,
    /// The checksum, computed from the bytes.
    pub checksum: u32,
}

impl<'a> EntryInFile<'a> {
    /// Describes an entry whose bytes are all in memory.
    pub fn whole(position: u64, head: &'a [u8], bytes: &'a [u8]) -> Self {
        let checksum = match bytes.get(16) {
            Some(magic) if magic.cast_signed() >= 2 => crc32c(bytes.get(21..).unwrap_or_default()),
            _ => crc32fast::hash(bytes.get(16..).unwrap_or_default()),
        };
        Self { position, len: bytes.len() as u64, head, bytes: Some(bytes), checksum }
    }
}

/// Problems found while entries were rendered.
#[derive(Debug, Default)]
pub struct EntryProblems {
    /// Whether any entry had a wrong checksum.
    pub is_damaged: bool,
    /// Gaps between the offsets of records.
    pub gaps: Gaps,
}

/// Collects places where the offset of a record isn't the previous one plus 1.
#[derive(Debug, Default)]
pub struct Gaps {
    /// The offsets before and after a gap.
    pairs: Vec<(i64, i64)>,
    /// The number of gaps that were not added, because the list was full.
    left_out: u64,
    last: Option<i64>,
}

impl Gaps {
    /// The largest number of gaps in the list.
    const MOST: usize = 100_000;

    #[inline]
    fn add_offset(&mut self, offset: i64) {
        if let Some(last) = self.last
            && last.wrapping_add(1) != offset
        {
            self.add_gap(last, offset);
        }
        self.last = Some(offset);
    }

    /// Returns lines that report the gaps in the file at `path`, in Kafka's words. Empty if there are no
    /// gaps.
    ///
    /// Like in Kafka, gaps are sorted by the offset before them. If several have the same offset before them,
    /// only the last one is reported.
    pub fn report(&self, path: &str) -> String {
        let pairs: BTreeMap<i64, i64> = self.pairs.iter().copied().collect();
        if pairs.is_empty() {
            return String::new();
        }
        let mut text = format!("Non-consecutive offsets in {path}\n");
        for (before, after) in pairs {
            text.push_str(&format!("  {before} is followed by {after}\n"));
        }
        if self.left_out > 0 {
            text.push_str(&format!("  and {} more\n", self.left_out));
        }
        text
    }

    fn add_gap(&mut self, last: i64, offset: i64) {
        if self.pairs.len() < Self::MOST {
            self.pairs.push((last, offset));
        } else {
            self.left_out += 1;
        }
    }
}

/// Buffers and limits for rendering.
#[derive(Debug)]
pub struct Tools<'a> {
    /// Decompresses batches.
    pub decoder: &'a mut Decoder,
    /// Limits the memory for one batch.
    pub limits: &'a Limits,
}

/// Appends the lines of an entry. If there is an error, appends what Kafka prints before it stops.
///
/// # Errors
/// If Kafka's tool would stop at this entry. Then the last line may be incomplete.
pub fn push(
    entry: &EntryInFile<'_>,
    shown: &ShownParts,
    tools: &mut Tools<'_>,
    observed: &mut EntryProblems,
    out: &mut Vec<u8>,
) -> Result<(), EntryFault> {
    let short = BatchError::Short { expected: HEADER_V2_LEN, got: entry.head.len() };
    let header = UncheckedHeader::read(entry.head).ok_or(short)?;
    match &header {
        UncheckedHeader::Batch(batch) => push_batch_line(batch, entry, observed, out)?,
        UncheckedHeader::Message(message) => push_message_line(message, entry, observed, out)?,
    }
    if shown.level == Level::Batches {
        return Ok(());
    }
    let too_large = EntryFault::TooLarge { got: entry.len, limit: tools.limits.max_batch_bytes };
    let bytes = entry.bytes.ok_or(too_large)?;
    match &header {
        UncheckedHeader::Batch(batch) => push_records(batch, bytes, shown, tools, &mut observed.gaps, out),
        UncheckedHeader::Message(message) => {
            push_messages(message, bytes, shown, tools, &mut observed.gaps, out)
        }
    }
}

fn push_batch_line(
    batch: &BatchHeader,
    entry: &EntryInFile<'_>,
    observed: &mut EntryProblems,
    out: &mut Vec<u8>,
) -> Result<(), EntryFault> {
    let number = |name: &str, number: i64, out: &mut Vec<u8>| {
        out.extend_from_slice(name.as_bytes());
        push_integer(number, out);
    };
    number("baseOffset: ", batch.base_offset, out);
    number(" lastOffset: ", batch.last_offset(), out);
    number(" count: ", batch.record_count.into(), out);
    number(" baseSequence: ", batch.base_sequence.into(), out);
    number(" lastSequence: ", batch.last_sequence().into(), out);
    number(" producerId: ", batch.producer_id, out);
    number(" producerEpoch: ", batch.producer_epoch.into(), out);
    number(" partitionLeaderEpoch: ", batch.leader_epoch.into(), out);
    push_bool(" isTransactional: ", batch.is_transactional(), out);
    push_bool(" isControl: ", batch.is_control(), out);
    match batch.delete_horizon() {
        None => out.extend_from_slice(b" deleteHorizonMs: OptionalLong.empty"),
        Some(horizon) => {
            number(" deleteHorizonMs: OptionalLong[", horizon, out);
            out.push(b']');
        }
    }
    let end = EndOfLine {
        timestamp_type: batch.timestamp_type(),
        max_timestamp: batch.max_timestamp,
        magic: batch.magic,
        codec: batch.codec()?,
        crc: batch.crc,
        is_valid: entry.len >= HEADER_V2_LEN as u64 && batch.crc == entry.checksum,
    };
    end.push(entry, observed, out);
    Ok(())
}

fn push_message_line(
    message: &MessageHeader,
    entry: &EntryInFile<'_>,
    observed: &mut EntryProblems,
    out: &mut Vec<u8>,
) -> Result<(), EntryFault> {
    out.extend_from_slice(b"offset: ");
    push_integer(message.offset, out);
    if message.magic < 0 {
        return Err(BatchError::Magic { got: message.magic }.into());
    }
    let end = EndOfLine {
        timestamp_type: message.timestamp_type(),
        max_timestamp: message.timestamp,
        magic: message.magic,
        codec: message.codec()?,
        crc: message.crc,
        is_valid: message.crc == entry.checksum,
    };
    end.push(entry, observed, out);
    Ok(())
}

/// The fields at the end of a batch's line, which are the same for all magics.
struct EndOfLine {
    timestamp_type: TimestampType,
    max_timestamp: i64,
    magic: i8,
    codec: Codec,
    crc: u32,
    is_valid: bool,
}

impl EndOfLine {
    fn push(&self, entry: &EntryInFile<'_>, observed: &mut EntryProblems, out: &mut Vec<u8>) {
        observed.is_damaged |= !self.is_valid;
        out.extend_from_slice(b" position: ");
        push_integer(entry.position.cast_signed(), out);
        push_timestamp(self.timestamp_type, self.max_timestamp, out);
        out.extend_from_slice(b" size: ");
        push_integer(entry.len.cast_signed(), out);
        out.extend_from_slice(b" magic: ");
        push_integer(self.magic.into(), out);
        out.extend_from_slice(b" compresscodec: ");
        out.extend_from_slice(self.codec.name().as_bytes());
        out.extend_from_slice(b" crc: ");
        push_integer(self.crc.into(), out);
        push_bool(" isvalid: ", self.is_valid, out);
        out.push(b'\n');
    }
}

fn push_bool(name: &str, value: bool, out: &mut Vec<u8>) {
    out.extend_from_slice(name.as_bytes());
    out.extend_from_slice(if value { b"true" } else { b"false" });
}

/// Appends a number. Faster than [`push_integer`] for up to four digits.
#[inline]
fn push_short(number: i64, out: &mut Vec<u8>) {
    let digit = |number: i64| b'0' + (number % 10) as u8;
    match number {
        0..10 => out.push(digit(number)),
        10..100 => out.extend_from_slice(&[digit(number / 10), digit(number)]),
        100..1000 => out.extend_from_slice(&[digit(number / 100), digit(number / 10), digit(number)]),
        1000..10_000 => out.extend_from_slice(&[
            digit(number / 1000),
            digit(number / 100),
            digit(number / 10),
            digit(number),
        ]),
        _ => push_integer(number, out),
    }
}

#[inline]
fn push_timestamp(timestamp_type: TimestampType, timestamp: i64, out: &mut Vec<u8>) {
    let name: &[u8] = match timestamp_type {
        TimestampType::CreateTime => b" CreateTime: ",
        TimestampType::LogAppendTime => b" LogAppendTime: ",
        TimestampType::NoTimestamp => b" NoTimestampType: ",
    };
    out.extend_from_slice(name);
    push_integer(timestamp, out);
}

/// Appends the records of a batch of magic 2. Kafka reads a compressed batch completely before it prints the
/// first record. So if one record is unreadable, none is shown.
fn push_records(
    batch: &BatchHeader,
    bytes: &[u8],
    shown: &ShownParts,
    tools: &mut Tools<'_>,
    gaps: &mut Gaps,
    out: &mut Vec<u8>,
) -> Result<(), EntryFault> {
    let is_compressed = !matches!(batch.codec(), Ok(Codec::None));
    let before = (out.len(), gaps.pairs.len(), gaps.last, gaps.left_out);
    let mut records = batch.records(bytes, tools.decoder, tools.limits)?;
    let mut result = Ok(());
    for record in records.by_ref() {
        match record {
            Ok(record) => {
                gaps.add_offset(record.offset);
                result = reserve(&record, shown, out).and_then(|()| push_record(batch, &record, shown, out));
            }
            Err(error) => result = Err(error.into()),
        }
        if result.is_err() {
            break;
        }
    }
    let unreadable = match &result {
        Err(EntryFault::Batch(_)) => true,
        Err(_) => records.any(|record| record.is_err()),
        Ok(()) => false,
    };
    if is_compressed && unreadable {
        out.truncate(before.0);
        gaps.pairs.truncate(before.1);
        gaps.last = before.2;
        gaps.left_out = before.3;
    }
    if let Err(EntryFault::Batch(BatchError::NoMemory { bytes })) = result {
        tools.decoder.note_failed_allocation(bytes);
    }
    result
}

/// Makes room for the line of a record, since the text of a huge batch may not fit into memory.
#[inline]
fn reserve(record: &UncheckedRecord<'_>, shown: &ShownParts, out: &mut Vec<u8>) -> Result<(), EntryFault> {
    /// More than the names and numbers of a line.
    const FRAME_BYTES: usize = 256;
    let contents =
        [record.key, record.value].into_iter().flatten().filter(|_| shown.level == Level::Contents);
    // A byte that is not UTF-8 becomes a replacement character of three bytes.
    let bytes = FRAME_BYTES + 3 * contents.map(<[u8]>::len).sum::<usize>();
    memory::reserve(out, bytes).map_err(|_| BatchError::NoMemory { bytes: out.len() + bytes }.into())
}

#[inline]
fn push_record(
    batch: &BatchHeader,
    record: &UncheckedRecord<'_>,
    shown: &ShownParts,
    out: &mut Vec<u8>,
) -> Result<(), EntryFault> {
    let size = |bytes: Option<&[u8]>| bytes.map_or(-1, |bytes| bytes.len().cast_signed() as i64);
    if !shown.skip_record_metadata {
        out.extend_from_slice(b"| offset: ");
        push_integer(record.offset, out);
        push_timestamp(batch.timestamp_type(), record.timestamp, out);
        out.extend_from_slice(b" keySize: ");
        push_short(size(record.key), out);
        out.extend_from_slice(b" valueSize: ");
        push_short(size(record.value), out);
        out.extend_from_slice(b" sequence: ");
        push_short(record.sequence.into(), out);
        push_header_keys(&record.headers, out);
        if batch.is_control() {
            control::push(record.key, record.value, out)?;
        }
    }
    if shown.level == Level::Contents && !batch.is_control() {
        push_contents(record.offset, record.key, record.value, shown, out)?;
    }
    out.push(b'\n');
    Ok(())
}

#[inline]
fn push_header_keys(headers: &Headers<'_>, out: &mut Vec<u8>) {
    if headers.is_empty() {
        out.extend_from_slice(b" headerKeys: []");
        return;
    }
    let mut gap: &[u8] = b" headerKeys: [";
    for header in headers.iter() {
        out.extend_from_slice(gap);
        push_text(header.name, out);
        gap = b",";
    }
    out.push(b']');
}

/// Appends the messages of an entry of magic 0 or 1.
fn push_messages(
    wrapper: &MessageHeader,
    bytes: &[u8],
    shown: &ShownParts,
    tools: &mut Tools<'_>,
    gaps: &mut Gaps,
    out: &mut Vec<u8>,
) -> Result<(), EntryFault> {
    for message in wrapper.messages(bytes, tools.decoder, tools.limits)? {
        let message = message?;
        gaps.add_offset(message.offset);
        push_message(wrapper, &message, shown, out)?;
    }
    Ok(())
}

fn push_message(
    wrapper: &MessageHeader,
    message: &UncheckedMessage<'_>,
    shown: &ShownParts,
    out: &mut Vec<u8>,
) -> Result<(), EntryFault> {
    let outside = |part| EntryFault::Outside { part };
    if !shown.skip_record_metadata {
        let timestamp = message.timestamp().ok_or(outside("timestamp"))?;
        let key_size = message.key_size().ok_or(outside("key"))?;
        let value_size = message.value_size().ok_or(outside("value"))?;
        out.extend_from_slice(b"| offset: ");
        push_integer(message.offset, out);
        push_timestamp(wrapper.timestamp_type(), timestamp, out);
        out.extend_from_slice(b" keySize: ");
        push_integer(key_size.into(), out);
        out.extend_from_slice(b" valueSize: ");
        push_integer(value_size.into(), out);
        push_bool(" isValid: ", message.is_valid(), out);
        out.extend_from_slice(b" crc: ");
        push_integer(message.crc.into(), out);
    }
    if shown.level == Level::Contents {
        let key = message.key().ok_or(outside("key"))?;
        let value = message.value().ok_or(outside("value"))?;
        push_contents(message.offset, key, value, shown, out)?;
    }
    out.push(b'\n');
    Ok(())
}

/// Appends key and value.
#[inline]
fn push_contents(
    offset: i64,
    key: Option<&[u8]>,
    value: Option<&[u8]>,
    shown: &ShownParts,
    out: &mut Vec<u8>,
) -> Result<(), EntryFault> {
    if let Some(topic) = shown.topic {
        if shown.skip_record_metadata {
            out.push(b'|');
        }
        decoded::push(topic, offset, key, value, out);
        return Ok(());
    }
    check(key, shown.keys)?;
    check(value, shown.values)?;
    let mut gap: &[u8] = if shown.skip_record_metadata { b"| " } else { b" " };
    for (name, field, decoding) in [("key: ", key, shown.keys), ("payload: ", value, shown.values)] {
        let Some(bytes) = field else { continue };
        out.extend_from_slice(gap);
        out.extend_from_slice(name.as_bytes());
        push_decoded(bytes, decoding, out);
        gap = b" ";
    }
    Ok(())
}

/// Fails if a key or value is too short for its decoder.
#[inline]
fn check(field: Option<&[u8]>, decoding: Decoding) -> Result<(), EntryFault> {
    let expected = match decoding {
        Decoding::String | Decoding::Bytes => return Ok(()),
        Decoding::Integer => 4,
        Decoding::Long => 8,
    };
    match field {
        Some(bytes) if bytes.len() < expected => Err(EntryFault::Number { expected, got: bytes.len() }),
        _ => Ok(()),
    }
}

#[inline]
fn push_decoded(bytes: &[u8], decoding: Decoding, out: &mut Vec<u8>) {
    match decoding {
        Decoding::String => push_text(bytes, out),
        Decoding::Integer => {
            let number = bytes.first_chunk().map_or(0, |bytes| i32::from_be_bytes(*bytes));
            push_integer(number.into(), out);
        }
        Decoding::Long => {
            push_integer(bytes.first_chunk().map_or(0, |bytes| i64::from_be_bytes(*bytes)), out);
        }
        Decoding::Bytes => {
            for byte in bytes {
                out.extend_from_slice(format!("{byte:02x}").as_bytes());
            }
        }
    }
}
