//! Encodes batches of every magic without using topicfs. The `kafka-protocol` crate writes most batches of
//! magic 2. The rest is encoded by hand: gaps at the start of a batch, repeated header names, and magic 0 and
//! 1.

use kafka_protocol::protocol::StrBytes;
use kafka_protocol::records::{Compression, Record, TimestampType};

use super::codecs::{self, compress};
use super::shown::ShownRecord;

/// A batch before it is encoded.
#[derive(Debug, Clone)]
pub struct Plan {
    /// 0, 1 or 2.
    pub magic: u8,
    /// The codec; zstd for magic 2 only.
    pub codec: Compression,
    /// The batch's base offset; it may lie below the first record. Magic 2 only.
    pub base: i64,
    /// The batch's last offset; it may lie above the last record. Magic 2 only.
    pub last: i64,
    /// Empty for a batch that compaction has emptied.
    pub records: Vec<ShownRecord>,
    /// If set, the broker set this timestamp on all records.
    pub append_time: Option<i64>,
    /// -1 for none.
    pub producer: i64,
    pub is_transactional: bool,
    /// Makes this a transaction marker: true commits, false aborts. `encode` adds the control record.
    pub marker: Option<bool>,
}

impl Plan {
    /// A batch of magic 2 without a producer that holds just `records`.
    pub fn of(records: Vec<ShownRecord>, codec: Compression) -> Self {
        let base = records.first().map_or(0, |record| record.offset);
        let last = records.last().map_or(0, |record| record.offset);
        Self {
            magic: 2,
            codec,
            base,
            last,
            records,
            append_time: None,
            producer: -1,
            is_transactional: false,
            marker: None,
        }
    }

    /// Drops what the older format can't hold: headers, and timestamps in magic 0.
    pub fn with_magic(mut self, magic: u8) -> Self {
        self.magic = magic;
        for record in &mut self.records {
            record.headers.clear();
            record.timestamp = if magic == 0 { -1 } else { record.timestamp };
        }
        self
    }

    /// Encodes the batch, or the messages of magic 0 and 1, as they stand in a `.log`.
    pub fn bytes(&self) -> Vec<u8> {
        encode(self).into_iter().map(|entry| entry.bytes).collect::<Vec<_>>().concat()
    }

    /// The transaction marker of `producer` at `offset`.
    pub fn marker(offset: i64, producer: i64, commits: bool) -> Self {
        let mut plan = Self::of(Vec::new(), Compression::None);
        (plan.base, plan.last, plan.producer) = (offset, offset, producer);
        (plan.is_transactional, plan.marker) = (true, Some(commits));
        plan
    }
}

/// A batch, or a message of magic 0 or 1, as it stands in a `.log`.
#[derive(Debug, Clone)]
pub struct Entry {
    pub bytes: Vec<u8>,
    pub first: i64,
    pub last: i64,
    /// Empty for a transaction marker.
    pub records: Vec<ShownRecord>,
    /// The producer id, if the batch belongs to a transaction.
    pub transaction: Option<i64>,
    /// For transaction markers: true commits, false aborts.
    pub marker: Option<bool>,
}

/// Encodes an uncompressed batch of magic 2 without a producer.
pub fn plain_batch(records: impl IntoIterator<Item = ShownRecord>) -> Vec<u8> {
    batch(&Plan::of(records.into_iter().collect(), Compression::None))
}

/// Gives the first record of a batch a wrong length, and corrects the checksum.
pub fn spoil_records(batch: &mut [u8]) {
    spoil(batch, 61, 0x7e);
}

/// Gives the key of a marker a negative version, and corrects the checksum.
pub fn spoil_control_key(batch: &mut [u8]) {
    spoil(batch, 66, 0x80);
}

fn spoil(batch: &mut [u8], position: usize, byte: u8) {
    batch[position] = byte;
    let checksum = crc32c::crc32c(&batch[21..]);
    batch[17..21].copy_from_slice(&checksum.to_be_bytes());
}

/// Returns one entry; uncompressed messages of magic 0 and 1 make one entry each.
pub fn encode(plan: &Plan) -> Vec<Entry> {
    let entry = |bytes, first, last, records| Entry {
        bytes,
        first,
        last,
        records,
        transaction: plan.is_transactional.then_some(plan.producer),
        marker: plan.marker,
    };
    let mut shown = plan.records.clone();
    if let Some(time) = plan.append_time {
        shown.iter_mut().for_each(|record| record.timestamp = time);
    }
    if plan.magic == 2 {
        let records = if plan.marker.is_some() { Vec::new() } else { shown };
        return vec![entry(batch(plan), plan.base, plan.last, records)];
    }
    if plan.codec == Compression::None {
        let single = |record: ShownRecord| {
            let bytes = message(plan.magic, record.offset, &record, 0, plan.append_time);
            entry(bytes, record.offset, record.offset, vec![record])
        };
        return shown.into_iter().map(single).collect();
    }
    let (Some(first), Some(last)) = (shown.first(), shown.last()) else { return Vec::new() };
    let (first, last) = (first.offset, last.offset);
    vec![entry(wrapper(plan), first, last, shown)]
}

fn batch(plan: &Plan) -> Vec<u8> {
    let mut bytes = match plan.marker {
        Some(commits) => encode_manually(plan, &[marker_record(plan.base, commits)]),
        None if is_plain(plan) => encode_with_kafka_protocol(plan),
        None => encode_manually(plan, &plan.records),
    };
    let mut attributes = bytes[22] & 0x07;
    attributes |= if plan.is_transactional { 0x10 } else { 0 };
    attributes |= if plan.marker.is_some() { 0x20 } else { 0 };
    if let Some(time) = plan.append_time {
        attributes |= 0x08;
        bytes[35..43].copy_from_slice(&time.to_be_bytes());
    }
    bytes[22] = attributes;
    let delta = i32::try_from(plan.last - plan.base).expect("a batch covers fewer than 2^31 offsets");
    bytes[23..27].copy_from_slice(&delta.to_be_bytes());
    seal(&mut bytes);
    bytes
}

/// Updates the size and checksum of a batch of magic 2.
pub fn seal(bytes: &mut [u8]) {
    let size = i32::try_from(bytes.len() - 12).expect("a batch is smaller than 2 GiB");
    bytes[8..12].copy_from_slice(&size.to_be_bytes());
    let crc = crc32c::crc32c(&bytes[21..]);
    bytes[17..21].copy_from_slice(&crc.to_be_bytes());
}

/// Whether the `kafka-protocol` crate can encode the batch.
fn is_plain(plan: &Plan) -> bool {
    let times = plan.records.iter().map(|record| record.timestamp);
    let span = times.clone().max().unwrap_or(0).checked_sub(times.min().unwrap_or(0));
    let headers_fit = plan.records.iter().all(|record| {
        let names: std::collections::HashSet<_> = record.headers.iter().map(|(name, _)| name).collect();
        names.len() == record.headers.len() && names.iter().all(|name| std::str::from_utf8(name).is_ok())
    });
    plan.records.first().is_some_and(|record| record.offset == plan.base)
        && span.is_some_and(|span| span < i64::from(i32::MAX))
        && headers_fit
}

fn encode_with_kafka_protocol(plan: &Plan) -> Vec<u8> {
    let text = |name: &[u8]| StrBytes::from_string(String::from_utf8(name.to_vec()).expect("checked before"));
    let records: Vec<Record> = plan
        .records
        .iter()
        .map(|record| Record {
            transactional: plan.is_transactional,
            control: false,
            partition_leader_epoch: 3,
            delete_horizon: false,
            producer_id: plan.producer,
            producer_epoch: if plan.producer < 0 { -1 } else { 0 },
            timestamp_type: TimestampType::Creation,
            offset: record.offset,
            // The crate starts a new batch at a gap in the sequence numbers.
            sequence: i32::try_from(record.offset - plan.base).expect("few offsets"),
            timestamp: record.timestamp,
            key: record.key.clone().map(Into::into),
            value: record.value.clone().map(Into::into),
            headers: record
                .headers
                .iter()
                .map(|(name, value)| (text(name), value.clone().map(Into::into)))
                .collect(),
        })
        .collect();
    codecs::encode(&records, plan.codec)
}

fn encode_manually(plan: &Plan, records: &[ShownRecord]) -> Vec<u8> {
    let times = || records.iter().map(|record| record.timestamp);
    let (first_time, largest) = (times().next().unwrap_or(-1), times().max().unwrap_or(-1));
    let mut out = plan.base.to_be_bytes().to_vec();
    out.extend([0; 4]);
    out.extend(3_i32.to_be_bytes());
    out.push(2);
    out.extend([0; 4]);
    out.extend((plan.codec as i16).to_be_bytes());
    out.extend([0; 4]);
    out.extend(first_time.to_be_bytes());
    out.extend(largest.to_be_bytes());
    out.extend(plan.producer.to_be_bytes());
    out.extend(if plan.producer < 0 { [0xff; 2] } else { [0; 2] });
    out.extend((-1_i32).to_be_bytes());
    out.extend(i32::try_from(records.len()).expect("few records").to_be_bytes());
    let mut payload = Vec::new();
    for record in records {
        push_record(plan.base, first_time, record, &mut payload);
    }
    out.extend(if records.is_empty() { payload } else { compress(plan.codec, &payload) });
    out
}

fn push_record(base: i64, first_time: i64, record: &ShownRecord, out: &mut Vec<u8>) {
    let mut body = vec![0];
    push_varint(record.timestamp.wrapping_sub(first_time), &mut body);
    push_varint(record.offset - base, &mut body);
    push_nullable(record.key.as_deref(), &mut body);
    push_nullable(record.value.as_deref(), &mut body);
    push_varint(count(record.headers.len()), &mut body);
    for (name, value) in &record.headers {
        push_nullable(Some(name), &mut body);
        push_nullable(value.as_deref(), &mut body);
    }
    push_varint(count(body.len()), out);
    out.extend(body);
}

fn marker_record(offset: i64, commits: bool) -> ShownRecord {
    ShownRecord {
        offset,
        timestamp: 1_700_000_000_000,
        key: Some(vec![0, 0, 0, u8::from(commits)]),
        value: Some(vec![0, 0, 0, 0, 0, 1]),
        headers: Vec::new(),
    }
}

fn push_nullable(bytes: Option<&[u8]>, out: &mut Vec<u8>) {
    push_varint(bytes.map_or(-1, |bytes| count(bytes.len())), out);
    out.extend(bytes.unwrap_or_default());
}

fn push_varint(number: i64, out: &mut Vec<u8>) {
    let mut rest = ((number << 1) ^ (number >> 63)).cast_unsigned();
    while rest >= 0x80 {
        out.push((rest & 0x7f) as u8 | 0x80);
        rest >>= 7;
    }
    out.push(rest as u8);
}

fn count(len: usize) -> i64 {
    i64::try_from(len).expect("a length fits")
}

/// Encodes a message of magic 0 or 1.
fn message(magic: u8, offset: i64, record: &ShownRecord, codec: u8, append_time: Option<i64>) -> Vec<u8> {
    let mut body = vec![magic, codec | if magic == 1 && append_time.is_some() { 0x08 } else { 0 }];
    if magic == 1 {
        body.extend(append_time.unwrap_or(record.timestamp).to_be_bytes());
    }
    for field in [&record.key, &record.value] {
        let len = field.as_ref().map_or(-1, |bytes| i32::try_from(bytes.len()).expect("a short field"));
        body.extend(len.to_be_bytes());
        body.extend(field.as_deref().unwrap_or_default());
    }
    let mut out = offset.to_be_bytes().to_vec();
    out.extend(i32::try_from(body.len() + 4).expect("a short message").to_be_bytes());
    out.extend(crc32fast::hash(&body).to_be_bytes());
    out.extend(body);
    out
}

/// Encodes a compressed message set. It has the offset of its last record; in magic 1, inner offsets are
/// relative (KIP-31).
fn wrapper(plan: &Plan) -> Vec<u8> {
    spoiled_set(plan, |_| ())
}

/// The same, after `spoil` has changed the inner messages. Only the checksum of the set itself is valid then.
pub fn spoiled_set(plan: &Plan, spoil: impl Fn(&mut [Vec<u8>])) -> Vec<u8> {
    let (first, last) = (plan.records.first().expect("a record"), plan.records.last().expect("a record"));
    let relative = if plan.magic == 1 { first.offset } else { 0 };
    let encode = |record: &ShownRecord| message(plan.magic, record.offset - relative, record, 0, None);
    let mut inner: Vec<Vec<u8>> = plan.records.iter().map(encode).collect();
    spoil(&mut inner);
    let inner = inner.concat();
    let value = Some(compress(plan.codec, &inner));
    let largest = plan.records.iter().map(|record| record.timestamp).max().unwrap_or(-1);
    let outer =
        ShownRecord { offset: last.offset, timestamp: largest, key: None, value, headers: Vec::new() };
    message(plan.magic, last.offset, &outer, plan.codec as u8, plan.append_time)
}
