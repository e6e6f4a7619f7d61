//! Decides which entries the offset index and the time index of a segment get. Does no I/O.
//!
//! This is the rule of Kafka 4 for leaders, followers, the cleaner and recovery. When more than `index.interval.bytes` were appended
//! since the last entry, the next batch gets an entry. So the first batch of a segment never has one, and position 0 is in no index.
//! At the same time, the time index gets an entry with the largest timestamp so far, if that has increased. It gets another one when
//! the segment is closed.

use crate::format::batch::Batch;
use crate::format::index::{AbortedTxn, OffsetEntry, TimeEntry};
use crate::format::names::FileType;
use crate::units::{Offset, Position, Timestamp};

/// Kafka's default of `index.interval.bytes`.
pub const DEFAULT_INTERVAL_BYTES: u64 = 4096;

/// The largest segment that Kafka opens, and the largest position in an index.
pub const MAX_SEGMENT_BYTES: u64 = i32::MAX as u64;

/// A batch that was appended to the segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Appended {
    /// The position of the batch in the segment.
    pub position: Position,
    /// The length of the batch in bytes.
    pub len: u64,
    /// The last offset of the batch.
    pub last_offset: Offset,
    /// The largest timestamp in the batch's header.
    pub max_timestamp: Timestamp,
}

impl Appended {
    /// Describes the batch that begins at `position`.
    pub(crate) const fn new(position: Position, Batch { bytes, header }: &Batch<'_>) -> Self {
        Self {
            position,
            len: bytes.len() as u64,
            last_offset: header.last_offset,
            max_timestamp: header.max_timestamp,
        }
    }
}

/// New index entries for a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NewEntries {
    /// The entry for the offset index.
    pub offset: OffsetEntry,
    /// The entry for the time index; `None` if the largest timestamp is already there.
    pub time: Option<TimeEntry>,
}

/// The state of the indexes of one segment.
#[derive(Debug, Clone)]
pub struct IndexBuilder {
    interval_bytes: u64,
    since_entry: u64,
    largest: TimeEntry,
    /// The timestamp in the last entry of the time index.
    written: Timestamp,
}

impl IndexBuilder {
    /// The state for an empty segment.
    pub const fn new(interval_bytes: u64) -> Self {
        let none = TimeEntry { timestamp: Timestamp::NONE, offset: Offset(-1) };
        Self { interval_bytes, since_entry: 0, largest: none, written: Timestamp::NONE }
    }

    /// The state for an existing segment. `last` is the last entry of its time index. Call [`Self::count`] next with all batches from
    /// the last entry of its offset index on.
    pub const fn resume(interval_bytes: u64, last: TimeEntry) -> Self {
        Self { interval_bytes, since_entry: 0, largest: last, written: last.timestamp }
    }

    /// Adds a batch. Returns its index entries if it gets any.
    pub fn append(&mut self, batch: &Appended) -> Option<NewEntries> {
        let is_due = self.since_entry > self.interval_bytes;
        if is_due {
            self.since_entry = 0;
        }
        self.count(batch);
        is_due.then(|| NewEntries {
            offset: OffsetEntry { offset: batch.last_offset, position: batch.position },
            time: self.due_time(),
        })
    }

    /// Adds a batch that has its index entries already, or gets none.
    pub fn count(&mut self, batch: &Appended) {
        if batch.max_timestamp > self.largest.timestamp {
            self.largest = TimeEntry { timestamp: batch.max_timestamp, offset: batch.last_offset };
        }
        self.since_entry = self.since_entry.saturating_add(batch.len);
    }

    /// The largest timestamp so far.
    pub const fn largest(&self) -> Timestamp {
        self.largest.timestamp
    }

    /// Returns the last entry for the time index. Call this when the segment is closed.
    pub fn close(&mut self) -> Option<TimeEntry> {
        self.due_time()
    }

    fn due_time(&mut self) -> Option<TimeEntry> {
        let is_due = self.largest.timestamp > self.written;
        self.written = self.written.max(self.largest.timestamp);
        is_due.then_some(self.largest)
    }
}

/// The indexes of one segment, and the bytes of their new entries.
#[derive(Debug, Clone)]
pub struct IndexBytes {
    base: Offset,
    builder: IndexBuilder,
    /// Entries for the offset index.
    pub offsets: Vec<u8>,
    /// Entries for the time index.
    pub times: Vec<u8>,
    /// Entries for the transaction index. A segment has that file only if there are any.
    pub(crate) transactions: Vec<u8>,
}

impl IndexBytes {
    /// The indexes of the segment with this base offset, without entries.
    pub const fn new(base: Offset, builder: IndexBuilder) -> Self {
        Self { base, builder, offsets: Vec::new(), times: Vec::new(), transactions: Vec::new() }
    }

    /// Adds a batch and its index entries. An entry whose relative offset or position exceeds 31 bits is left out.
    pub fn append(&mut self, batch: &Appended) {
        let Some(due) = self.builder.append(batch) else { return };
        self.offsets.extend(due.offset.encode(self.base).into_iter().flatten());
        self.push_time(due.time);
    }

    /// The largest timestamp so far.
    pub const fn largest(&self) -> Timestamp {
        self.builder.largest()
    }

    /// Adds the last entry of the time index.
    pub fn close(&mut self) {
        let last = self.builder.close();
        self.push_time(last);
    }

    /// Adds the transaction that a marker in this segment has aborted, if there is one.
    pub(crate) fn abort(&mut self, aborted: Option<AbortedTxn>) {
        self.transactions.extend(aborted.into_iter().flat_map(AbortedTxn::encode));
    }

    /// Returns the type and the content of each file that the segment needs.
    pub(crate) fn files(&self) -> impl Iterator<Item = (FileType, &[u8])> {
        let always = [(FileType::OffsetIndex, &*self.offsets), (FileType::TimeIndex, &*self.times)];
        always
            .into_iter()
            .chain((!self.transactions.is_empty()).then_some((FileType::TxnIndex, &*self.transactions)))
    }

    fn push_time(&mut self, entry: Option<TimeEntry>) {
        let bytes = entry.and_then(|entry| entry.encode(self.base));
        self.times.extend(bytes.into_iter().flatten());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch(position: u64, len: u64, last_offset: i64, time: i64) -> Appended {
        let (last_offset, max_timestamp) = (Offset(last_offset), Timestamp(time));
        Appended { position: Position(position), len, last_offset, max_timestamp }
    }

    fn due(offset: i64, position: u64, time: Option<(i64, i64)>) -> Option<NewEntries> {
        let time =
            time.map(|(time, offset)| TimeEntry { timestamp: Timestamp(time), offset: Offset(offset) });
        Some(NewEntries {
            offset: OffsetEntry { offset: Offset(offset), position: Position(position) },
            time,
        })
    }

    #[test]
    fn an_entry_is_due_when_more_than_the_interval_was_appended() {
        let mut index = IndexBuilder::new(100);
        assert_eq!(index.append(&batch(0, 100, 3, 50)), None, "the first batch never has one");
        assert_eq!(index.append(&batch(100, 1, 4, 40)), None, "100 is not more than 100");
        assert_eq!(index.append(&batch(101, 200, 9, 40)), due(9, 101, Some((50, 3))));
        assert_eq!(index.append(&batch(301, 10, 10, 50)), due(10, 301, None), "no larger timestamp has come");
        assert_eq!(index.append(&batch(311, 10, 11, 60)), None);
        let last = TimeEntry { timestamp: Timestamp(60), offset: Offset(11) };
        assert_eq!(index.close(), Some(last));
        assert_eq!(index.close(), None);
    }

    #[test]
    fn batches_without_timestamps_leave_the_time_index_empty() {
        let mut index = IndexBuilder::new(10);
        index.append(&batch(0, 100, 0, -1));
        assert_eq!(index.append(&batch(100, 100, 1, -1)), due(1, 100, None));
        assert_eq!(index.close(), None);
    }
}
