//! How a partition's log is written. Fields are named after Kafka's topic configurations.

use crate::format::batch::Codec;
use crate::format::batch_builder::{BatchBuilder, NewRecord};
use crate::format::compression::encoder::Compression;
use crate::log::derived::indexing::DEFAULT_INTERVAL_BYTES;
use crate::units::{LeaderEpoch, Offset};

/// The configuration of one log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogConfig {
    /// `compression.type` and `compression.*.level`.
    pub compression: Compression,
    /// `max.message.bytes`: the largest batch, after compression.
    pub max_message_bytes: usize,
    /// `segment.bytes`: the next segment begins before this one would exceed this size.
    pub segment_bytes: u64,
    /// `segment.ms`: the next segment begins when a batch is this much newer than the first batch of this segment.
    pub segment_ms: u64,
    /// `segment.jitter.ms`: each segment ends earlier by a random time up to this, so that segments of many partitions don't end at
    /// once.
    pub segment_jitter_ms: u64,
    /// `segment.index.bytes`: the next segment begins when an index of this one has reached this size.
    pub segment_index_bytes: u64,
    /// `index.interval.bytes`: the bytes of log between two index entries.
    pub index_interval_bytes: u64,
    /// `flush.messages`: the log is synced after this many records.
    pub flush_messages: u64,
    /// `flush.ms`: the log is synced when a record has waited this long.
    pub flush_ms: u64,
    /// `message.timestamp.type=LogAppendTime`: records get the time at which they are appended.
    pub append_time: bool,
    /// Whether records without a key are refused, as in compacted topics.
    pub needs_keys: bool,
    /// Whether records may be appended while a producer's transaction is open. `read_committed` consumers won't see them before it
    /// ends.
    pub into_open_transactions: bool,
}

/// Kafka's value for "never" in `flush.messages` and `flush.ms`.
pub const NEVER: u64 = i64::MAX as u64;

impl LogConfig {
    /// Kafka's defaults, without compression.
    pub const KAFKAS: Self = Self {
        compression: Compression { codec: Codec::None, level: None },
        max_message_bytes: 1024 * 1024 + 12,
        segment_bytes: 1 << 30,
        segment_ms: 7 * 24 * 60 * 60 * 1000,
        segment_jitter_ms: 0,
        segment_index_bytes: 10 * 1024 * 1024,
        index_interval_bytes: DEFAULT_INTERVAL_BYTES,
        flush_messages: NEVER,
        flush_ms: NEVER,
        append_time: false,
        needs_keys: false,
        into_open_transactions: false,
    };

    /// The largest batch that can be appended: it must also fit into one segment.
    pub fn max_batch_bytes(&self) -> usize {
        self.max_message_bytes.min(usize::try_from(self.segment_bytes).unwrap_or(usize::MAX))
    }
}

/// The largest batch before compression if the compressed one may have `limit` bytes. It is a little below, since incompressible data
/// grows when it is compressed.
pub(super) const fn most_uncompressed(codec: Codec, limit: usize) -> usize {
    match codec {
        Codec::None => limit,
        _ => limit.saturating_sub(limit / 64 + 128),
    }
}

/// Whether a record alone makes a batch of at most `limit` bytes. As in a broker, its size counts after compression.
pub(crate) fn fits_alone(record: &NewRecord<'_>, compression: Compression, limit: usize) -> bool {
    let len = BatchBuilder::len_alone(record);
    len <= most_uncompressed(compression.codec, limit)
        || len <= largest_record(compression.codec, limit) && {
            let mut builder = BatchBuilder::new(compression);
            builder.push(record, usize::MAX)
                && builder.finish(Offset(0), LeaderEpoch(-1)).is_ok_and(|batch| batch.len() <= limit)
        }
}

/// The size above which a record is refused without an attempt to compress it to `limit` bytes. It bounds the memory of a writer.
pub(crate) fn largest_record(codec: Codec, limit: usize) -> usize {
    const MAX_COMPRESSED_RECORD: usize = 32 << 20;
    if codec == Codec::None { limit } else { limit.max(MAX_COMPRESSED_RECORD) }
}

impl Default for LogConfig {
    fn default() -> Self {
        Self::KAFKAS
    }
}
