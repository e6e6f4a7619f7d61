//! Counters for decoding, rendering and measuring, since the start of the mount.

use std::time::Duration;

use crate::threads::counter::Counter;

/// The counters that all partitions of a mount share.
#[derive(Debug, Default)]
pub struct Counts {
    /// Decoded batches. A batch that is decoded twice counts twice.
    pub decoded_batches: Counter,
    /// Uncompressed bytes of the records in decoded batches.
    pub decoded_bytes: Counter,
    /// Rendered blocks.
    pub rendered_blocks: Counter,
    /// Requests for a block that was cached already, or that another thread was rendering.
    pub rendered_hits: Counter,
    /// Bytes of rendered output.
    pub rendered_bytes: Counter,
    /// Source bytes of measured blocks.
    pub measured_bytes: Counter,
    /// The time that measuring took, in nanoseconds.
    pub measured_ns: Counter,
    /// Segments whose measurement was loaded from the cache.
    pub measurements_loaded: Counter,
    /// Measurements that were saved to the cache.
    pub measurements_saved: Counter,
    /// Source bytes that were scanned to build key indexes.
    pub indexed_bytes: Counter,
}

impl Counts {
    /// Adds the numbers of decoded batches and of their uncompressed bytes.
    pub fn decoded(&self, (batches, bytes): (u64, u64)) {
        self.decoded_batches.add(batches);
        self.decoded_bytes.add(bytes);
    }

    /// Counts a rendered block with `bytes` of output.
    pub fn rendered(&self, bytes: usize) {
        self.rendered_blocks.add(1);
        self.rendered_bytes.add(bytes as u64);
    }

    /// Counts measured source bytes, and the time that measuring took.
    pub fn measured(&self, bytes: u64, took: Duration) {
        self.measured_bytes.add(bytes);
        self.measured_ns.add(u64::try_from(took.as_nanos()).unwrap_or(u64::MAX));
    }
}
