//! Finds out whether a log ends in offsets without a batch (KAFKA-17076).
//!
//! A fetch there gets an empty answer, but so does a fetch from a broker that can't read its log. `ListOffsets` can't tell the two
//! apart: it never finds a record that is older than one before it. So the broker has to send the last batch before these offsets,
//! in an answer that has room for more. After that, all fetches and searches by time must still find nothing later.
//!
//! A broker whose tiered store is slow can pass all these checks. So readers go on, but they report the offsets as a gap.

use std::ops::Range;
use std::time::{Duration, Instant};

use bytes::Bytes;

use crate::client::{At, Cluster, ErrorKind, FetchOptions};
use crate::format::batch::{Batch, Header};
use crate::live::check::entries;
use crate::units::{Offset, Timestamp, TopicPartition};

/// The size of a fetch, beyond a batch that is known to come first.
const ROOM_BYTES: usize = 1 << 20;

/// Offsets at the end of a log that seem to have no batch.
pub(super) struct SilentEnd<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) partition: &'a TopicPartition,
    pub(super) log_start: Offset,
    /// From the offset that got empty answers to the high watermark.
    pub(super) gap: Range<Offset>,
    /// How long the broker may wait for records in each fetch.
    pub(super) wait: Duration,
}

impl SilentEnd<'_> {
    /// Whether the broker shows that the log has no batch in the gap or after it. Any error counts as no.
    pub(super) fn is_confirmed(&self) -> bool {
        let finds_nothing = |at| match self.cluster.offset(self.partition, at) {
            Ok(found) => found.is_none_or(|(offset, _)| offset < self.gap.start),
            // Brokers before 3.0 don't know the largest timestamp.
            Err(error) => at == At::MaxTimestamp && error.kind() == ErrorKind::Unsupported,
        };
        if !finds_nothing(At::MaxTimestamp) {
            return false;
        }
        let Some((last, len)) = self.last_batch() else {
            // Only a log without any record has no batch to show.
            return matches!(self.cluster.offset(self.partition, At::Time(Timestamp(0))), Ok(None));
        };
        let sends = |from, len| self.fetch(from, len).is_some_and(|records| records.len() == len);
        // An answer ends with the broker's segment, so later segments need fetches of their own.
        last.last_offset < self.gap.start
            && sends(last.last_offset, len)
            && [self.gap.start, self.gap.end.plus(-1)].into_iter().all(|from| sends(from, 0))
            && finds_nothing(At::Time(Timestamp(last.max_timestamp.0.saturating_add(1).max(0))))
    }

    /// Returns the header and the length of the last batch that the broker sends, or of one in the gap. `None` if it sends
    /// none, or fails.
    fn last_batch(&self) -> Option<(Header, usize)> {
        let (mut from, mut last, began) = (self.gap.start.plus(-1).max(self.log_start), None, Instant::now());
        // The reader may have begun far behind the last batch. So the search goes back until it gets a batch, then forward.
        let mut steps_back = (0..62).map(|power| 1_i64 << power);
        while began.elapsed() < self.cluster.settings().timeout {
            let records = self.fetch(from, 0)?;
            match entries(&records).last() {
                Some(entry) => {
                    let header = Batch::parse(entry).ok()?.header;
                    (from, last) = (header.last_offset.next(), Some((header, entry.len())));
                }
                None if last.is_some() || from <= self.log_start => return last,
                None => from = from.plus(-steps_back.next()?).max(self.log_start),
            }
            if from > self.gap.start {
                return last;
            }
        }
        None
    }

    /// Fetches with room for more than `len` bytes.
    fn fetch(&self, from: Offset, len: usize) -> Option<Bytes> {
        let max_bytes = i32::try_from(len + ROOM_BYTES).ok()?;
        // Only offsets in the gap are worth waiting for. An empty answer before it leads the search further back.
        let wait = if self.gap.contains(&from) { self.wait } else { Duration::ZERO };
        let options = FetchOptions { max_bytes, wait, min_bytes: 1, ..FetchOptions::default() };
        Some(self.cluster.fetch(self.partition, from, options).ok()?.records)
    }
}

/// Returns the largest timestamp of the batch that holds `offset`. `None` if the broker sends no such batch, or fails.
pub(super) fn time_of_batch(
    cluster: &Cluster,
    partition: &TopicPartition,
    offset: Offset,
) -> Option<Timestamp> {
    // A broker sends the first batch whole, whatever the limit is.
    let options = FetchOptions { max_bytes: 1, wait: Duration::ZERO, ..FetchOptions::default() };
    let records = cluster.fetch(partition, offset, options).ok()?.records;
    Some(Batch::parse(entries(&records).next()?).ok()?.header.max_timestamp)
}
