//! The limit of idempotence: a broker recognises a repeated batch only while it remembers the producer.
//!
//! It judges a producer's age by the timestamps of its last batch, not by the time at which that arrived. So its next periodic
//! check makes it forget a producer of old records.

use crate::format::batch_builder::BatchBuilder;
use crate::units::{Offset, PartitionId, Timestamp};
use crate::write::append::now;

/// A broker may forget a producer whose last record is older. The default of `producer.id.expiration.ms` is longer.
const REMEMBERED_MS: i64 = 10 * 60 * 1000;

/// A batch that was sent, with the data that is needed to recognise a repeated write of its records.
#[derive(Debug)]
pub(super) struct SentBatch {
    count: i32,
    /// The encoded records. They have no absolute timestamps.
    records: Vec<u8>,
    base_timestamp: Timestamp,
    /// When the batch was made. Records without a timestamp of their own have this one.
    made: Timestamp,
}

impl SentBatch {
    pub(super) fn new(builder: &BatchBuilder, made: Timestamp) -> Self {
        let (count, base_timestamp) = (builder.len(), builder.base_timestamp());
        Self { count, records: builder.records().to_vec(), base_timestamp, made }
    }

    /// Whether a program has written the same records again, so that `builder` has them with the time `now`.
    pub(super) fn has_records_of(&self, builder: &BatchBuilder, now: Timestamp) -> bool {
        let base = builder.base_timestamp();
        let has_same_time = base == self.base_timestamp || self.base_timestamp == self.made && base == now;
        builder.len() == self.count && has_same_time && builder.records() == self.records
    }
}

/// Warns if the log may get a batch twice that was confirmed after an attempt without a clear answer.
///
/// The offset in the answer settles nothing, since the first attempt may arrive later than the second.
pub(super) fn warn_if_in_doubt(
    topic: &str,
    partition: PartitionId,
    timestamp: Timestamp,
    base_offset: Offset,
) {
    if may_be_forgotten(timestamp) {
        tracing::warn!(
            "{topic}/{partition}: the batch at offset {base_offset} was sent again because no response arrived. Brokers don't always \
             recognise a repeated batch with old timestamps, so the log may have its records twice"
        );
    }
}

/// Whether a broker may forget the producer right after a batch with this timestamp.
pub(crate) fn may_be_forgotten(timestamp: Timestamp) -> bool {
    timestamp.0 < now().0 - REMEMBERED_MS
}
