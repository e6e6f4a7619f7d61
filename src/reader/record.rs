//! A record of the public API, and the buffer in which records travel from the reading threads to the caller's.

use std::ops::Range;

use crate::format::record::{self, Headers};
use crate::log::LogError;
use crate::reader::work::{InBatch, Order, Work};
use crate::units::{Offset, Timestamp, TopicPartition};
use crate::view::records::visible::BatchDamage;

/// A turn ends when its records take this much memory.
const TURN_BYTES: usize = 1 << 20;

/// A record, with its key and value as they are stored.
#[derive(Debug, Clone, Copy)]
pub struct Record<'a> {
    name: &'a TopicPartition,
    stored: record::Record<'a>,
}

/// Copies the records of each turn.
pub(super) struct Buffering;

/// The records of one turn.
#[derive(Default)]
pub(super) struct Buffer {
    records: Vec<Buffered>,
    bytes: Vec<u8>,
}

/// A record whose fields lie in the bytes of a [`Buffer`].
struct Buffered {
    offset: Offset,
    timestamp: Timestamp,
    key: Option<Range<usize>>,
    value: Option<Range<usize>>,
    header_count: usize,
    headers: Range<usize>,
}

impl<'a> Record<'a> {
    /// Returns the name of the topic.
    pub fn topic(&self) -> &'a str {
        &self.name.topic
    }

    /// Returns the number of the partition.
    pub const fn partition(&self) -> i32 {
        self.name.partition
    }

    /// Returns the offset in the partition.
    pub const fn offset(&self) -> i64 {
        self.stored.offset.0
    }

    /// Returns the milliseconds since 1970; `None` if the record has no timestamp.
    pub fn timestamp(&self) -> Option<i64> {
        (!self.stored.timestamp.is_none()).then_some(self.stored.timestamp.0)
    }

    /// Returns the key. `None` is a null key, which is not an empty one.
    pub const fn key(&self) -> Option<&'a [u8]> {
        self.stored.key
    }

    /// Returns the value; `None` for a tombstone.
    pub const fn value(&self) -> Option<&'a [u8]> {
        self.stored.value
    }

    /// Returns the names and values of the headers in order. Names may repeat.
    pub fn headers(&self) -> impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)> + use<'a> {
        self.stored.headers.iter().map(|header| (header.name, header.value))
    }
}

impl Work for Buffering {
    type Output = Buffer;

    const DONE: &'static str = "read";

    fn order(&self) -> Order {
        Order::Consecutive
    }

    fn begin(&self, _partitions: usize) -> Buffer {
        Buffer::default()
    }

    fn add(&self, batch: InBatch<'_>, buffer: &mut Buffer) -> Result<Option<BatchDamage>, LogError> {
        batch.visit(|records| records.for_each(|record| buffer.push(&record)))
    }

    fn is_full(&self, buffer: &Buffer) -> bool {
        buffer.bytes.len() + size_of_val(&*buffer.records) >= TURN_BYTES
    }
}

impl Buffer {
    pub(super) fn records<'a>(&'a self, name: &'a TopicPartition) -> impl Iterator<Item = Record<'a>> {
        let bytes = |range: &Range<usize>| &self.bytes[range.clone()];
        self.records.iter().map(move |buffered| {
            let stored = record::Record {
                offset: buffered.offset,
                timestamp: buffered.timestamp,
                key: buffered.key.as_ref().map(bytes),
                value: buffered.value.as_ref().map(bytes),
                headers: Headers::from_parts(buffered.header_count, bytes(&buffered.headers)),
            };
            Record { name, stored }
        })
    }

    fn push(&mut self, record: &record::Record<'_>) {
        let mut keep = |bytes: &[u8]| {
            let start = self.bytes.len();
            self.bytes.extend_from_slice(bytes);
            start..self.bytes.len()
        };
        self.records.push(Buffered {
            offset: record.offset,
            timestamp: record.timestamp,
            key: record.key.map(&mut keep),
            value: record.value.map(&mut keep),
            header_count: record.headers.len(),
            headers: keep(record.headers.bytes()),
        });
    }
}
