//! The limit of idempotence: a broker recognises a repeated batch only while it remembers the producer.
//!
//! It judges a producer's age by the timestamps of its last batch, not by the time at which that arrived. So its next periodic
//! check makes it forget a producer of old records.

use crate::log::append::now;
use crate::units::{Offset, PartitionId, Timestamp};

/// A broker may forget a producer whose last record is older. The default of `producer.id.expiration.ms` is longer.
const REMEMBERED_MS: i64 = 10 * 60 * 1000;

/// A batch that was confirmed after an earlier attempt had got no clear answer.
pub(super) struct Repetition<'a> {
    pub(super) topic: &'a str,
    pub(super) partition: PartitionId,
    pub(super) timestamp: Timestamp,
    /// The offset behind the producer's batch before this one, if there was one.
    pub(super) earlier_end: Option<Offset>,
    pub(super) base_offset: Offset,
}

impl Repetition<'_> {
    /// Warns if the log may have the batch twice. Only reading would tell, and a writer may lack that right.
    pub(super) fn warn_if_in_doubt(&self) {
        let Self { topic, partition, timestamp, earlier_end, base_offset } = *self;
        if may_be_forgotten(timestamp) && base_offset > earlier_end.unwrap_or(Offset(0)) {
            tracing::warn!(
                "{topic}/{partition}: the batch at offset {base_offset} was sent again for lack of an answer. Brokers don't always \
                 recognise a repeated batch with old timestamps, so the log may have its records twice"
            );
        }
    }
}

/// Whether a broker may forget the producer right after a batch with this timestamp.
pub(super) fn may_be_forgotten(timestamp: Timestamp) -> bool {
    timestamp.0 < now().0 - REMEMBERED_MS
}
