//! `.json` of a single record: the record and its batch as formatted JSON.

use serde::ser::SerializeMap;
use serde::{Serialize, Serializer};
use serde_json::value::RawValue;

use crate::decode::Part;
use crate::decode::headers::{NumberType, number_in};
use crate::format::batch::{Batch, Header};
use crate::format::record::{self, Record, TimestampType};
use crate::log::segment::Segment;
use crate::units::Position;
use crate::units::printable::escape_controls;
use crate::view::formats::encoding::Encoding;
use crate::view::formats::json::{as_json, push_minified};
use crate::view::formats::renderer::Renderer;

/// The batch that contains a record, and its position.
#[derive(Debug, Clone, Copy)]
pub struct RecordPlace<'a> {
    /// The batch.
    pub batch: &'a Batch<'a>,
    /// The position of the batch in its segment.
    pub position: Position,
    /// The segment.
    pub segment: &'a Segment,
}

/// Bytes as a JSON string, or encoded if they are not UTF-8 or if the topic's options say so.
pub(in crate::view) enum Bytes<'a> {
    Text(&'a str),
    Encoded(Encoding, &'a [u8]),
    Number(NumberType, i64),
}

impl<'a> Bytes<'a> {
    pub(in crate::view) fn new(bytes: &'a [u8]) -> Self {
        std::str::from_utf8(bytes).map_or(Self::Encoded(Encoding::Base64, bytes), Self::Text)
    }

    fn of_header(renderer: &Renderer, header: record::Header<'a>) -> Option<Self> {
        let number = number_in(header).filter(|_| renderer.shows_numbers);
        number.map(|(of, number)| Self::Number(of, number)).or(header.value.map(Self::new))
    }

    fn encoded(encoding: Encoding, bytes: &'a [u8]) -> Self {
        if encoding.is_plain() { Self::Encoded(encoding, bytes) } else { Self::new(bytes) }
    }
}

impl Serialize for Bytes<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Text(text) => text.serialize(serializer),
            Self::Number(of, number) => serializer.collect_map([(of.name(), number)]),
            Self::Encoded(encoding, bytes) => {
                let mut text = Vec::with_capacity(encoding.len(bytes));
                encoding.push(bytes, &mut text);
                let mut object = serializer.serialize_map(Some(1))?;
                object.serialize_entry(encoding.name(), &String::from_utf8_lossy(&text))?;
                object.end()
            }
        }
    }
}

/// A key or a value. With the encoding `json`, valid JSON is inlined. Bytes with a schema have their JSON beside them.
struct Payload<'a> {
    bytes: Option<Option<Bytes<'a>>>,
    json: Option<Box<RawValue>>,
    schema: Option<Box<RawValue>>,
    message: Option<String>,
}

impl<'a> Payload<'a> {
    fn new(renderer: &Renderer, record: &Record<'a>, part: Part) -> Self {
        let (encoding, bytes) =
            (part.choose([renderer.encodings.key, renderer.encodings.value]), part.of(record));
        let (mut json, mut schema) = (Vec::new(), Vec::new());
        if let Some(inlined) = bytes.filter(|_| encoding == Encoding::Json).and_then(as_json) {
            push_minified(inlined, &mut json);
            return Self { bytes: None, json: raw(json), schema: None, message: None };
        }
        let decoded = renderer
            .schemas
            .as_ref()
            .and_then(|_| renderer.decode(record, part, &mut json))
            .unwrap_or_default();
        decoded.schema.inspect(|name| name.push_json(&mut schema));
        let message = decoded.message.map(|message| message.full_name().to_owned());
        Self {
            bytes: Some(bytes.map(|bytes| Bytes::encoded(encoding, bytes))),
            json: raw(json),
            schema: raw(schema),
            message,
        }
    }
}

/// Returns `None` for an empty text.
fn raw(json: Vec<u8>) -> Option<Box<RawValue>> {
    RawValue::from_string(String::from_utf8(json).ok()?).ok()
}

/// The whole document.
#[derive(Serialize)]
struct Document<'a> {
    topic: &'a str,
    partition: i32,
    offset: i64,
    timestamp: Option<i64>,
    timestamp_type: &'static str,
    timestamp_iso: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<Option<Bytes<'a>>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key_json: Option<Box<RawValue>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key_schema: Option<Box<RawValue>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key_message: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<Option<Bytes<'a>>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value_json: Option<Box<RawValue>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value_schema: Option<Box<RawValue>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value_message: Option<String>,
    headers: Vec<(Bytes<'a>, Option<Bytes<'a>>)>,
    tombstone: bool,
    key_size: Option<usize>,
    key_position: Option<u64>,
    value_size: Option<usize>,
    value_position: Option<u64>,
    sequence: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    transaction: Option<&'static str>,
    batch: BatchMember,
}

/// The member `batch`.
#[derive(Serialize)]
struct BatchMember {
    file: String,
    position: u64,
    size: usize,
    magic: u8,
    attributes: i16,
    crc: u32,
    codec: &'static str,
    base_offset: Option<i64>,
    last_offset: i64,
    records: Option<u32>,
    base_timestamp: Option<i64>,
    max_timestamp: Option<i64>,
    delete_horizon: Option<i64>,
    leader_epoch: Option<i32>,
    producer_id: Option<i64>,
    producer_epoch: Option<i16>,
    base_sequence: Option<i32>,
    transactional: bool,
}

/// Renders `record`, which belongs to the batch at `place`. Says if the record's transaction is aborted or open.
pub(crate) fn render(
    renderer: &Renderer,
    record: &Record<'_>,
    place: &RecordPlace<'_>,
    transaction: Option<&'static str>,
) -> Vec<u8> {
    let header = &place.batch.header;
    let [key, value] = Part::BOTH.map(|part| Payload::new(renderer, record, part));
    let document = Document {
        topic: &renderer.name.topic,
        partition: renderer.name.partition,
        offset: record.offset.0,
        timestamp: (!record.timestamp.is_none()).then_some(record.timestamp.0),
        timestamp_type: timestamp_type_name(header.timestamp_type),
        timestamp_iso: renderer.iso(record.timestamp.0),
        key: key.bytes,
        key_json: key.json,
        key_schema: key.schema,
        key_message: key.message,
        value: value.bytes,
        value_json: value.json,
        value_schema: value.schema,
        value_message: value.message,
        headers: record.headers.iter().map(|h| (Bytes::new(h.name), Bytes::of_header(renderer, h))).collect(),
        tombstone: record.value.is_none(),
        key_size: record.key.map(<[u8]>::len),
        key_position: record.key.and_then(|key| position_of(key, place)),
        value_size: record.value.map(<[u8]>::len),
        value_position: record.value.and_then(|value| position_of(value, place)),
        sequence: sequence(header, record),
        transaction,
        batch: batch(header, place),
    };
    let mut out = serde_json::to_vec_pretty(&document).unwrap_or_default();
    escape_controls(&mut out);
    out.push(b'\n');
    out
}

/// Returns the position of `bytes` in the segment; `None` if they are compressed there.
fn position_of(bytes: &[u8], place: &RecordPlace<'_>) -> Option<u64> {
    let batch = place.batch.bytes;
    let start = bytes.as_ptr().addr().checked_sub(batch.as_ptr().addr())?;
    (start + bytes.len() <= batch.len()).then(|| place.position.0 + start as u64)
}

/// Returns the attributes as they are stored: one byte in a message, two in a record batch.
fn attributes(magic: u8, batch: &[u8]) -> i16 {
    match (magic, batch.get(17), batch.get(21..23)) {
        (2, _, Some(&[high, low])) => i16::from_be_bytes([high, low]),
        (_, Some(attributes), _) => i16::from(*attributes),
        _ => 0,
    }
}

fn batch(header: &Header, place: &RecordPlace<'_>) -> BatchMember {
    let time = |ms: i64| (ms != -1).then_some(ms);
    BatchMember {
        file: place.segment.file_name(),
        position: place.position.0,
        size: place.batch.bytes.len(),
        magic: header.magic,
        attributes: attributes(header.magic, place.batch.bytes),
        crc: header.crc,
        codec: header.codec.name(),
        base_offset: header.base_offset.map(|offset| offset.0),
        last_offset: header.last_offset.0,
        records: header.record_count,
        base_timestamp: time(header.base_timestamp.0).filter(|_| !header.has_delete_horizon),
        max_timestamp: time(header.max_timestamp.0),
        delete_horizon: header.has_delete_horizon.then_some(header.base_timestamp.0),
        leader_epoch: header.leader_epoch.map(|epoch| epoch.0),
        producer_id: header.producer_id.map(|id| id.0),
        producer_epoch: (header.producer_epoch >= 0).then_some(header.producer_epoch),
        base_sequence: (header.base_sequence >= 0).then_some(header.base_sequence),
        transactional: header.is_transactional,
    }
}

/// Returns the record's sequence number. It wraps from 2^31-1 to 0 (KAFKA-7692).
fn sequence(header: &Header, record: &Record<'_>) -> Option<i32> {
    let base = header.base_offset?;
    if header.base_sequence < 0 {
        return None;
    }
    let sequence = i64::from(header.base_sequence).checked_add(record.offset.0.checked_sub(base.0)?)?;
    i32::try_from(sequence % (i64::from(i32::MAX) + 1)).ok()
}

/// Returns Kafka's name for a timestamp type.
pub const fn timestamp_type_name(kind: TimestampType) -> &'static str {
    match kind {
        TimestampType::NoTimestamp => "NoTimestampType",
        TimestampType::CreateTime => "CreateTime",
        TimestampType::LogAppendTime => "LogAppendTime",
    }
}

/// Formats a timestamp as ISO 8601 in UTC; `None` if there is none, or if it is outside the range of the calendar.
pub fn iso(ms: i64) -> Option<String> {
    if ms == -1 {
        return None;
    }
    jiff::Timestamp::from_millisecond(ms).ok().map(|time| format!("{time:.3}"))
}
