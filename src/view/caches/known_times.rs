//! Keeps the times of segments in memory, within a limit.

use std::sync::Arc;

use lru::LruCache;
use parking_lot::Mutex;

use crate::log::segment::SegmentUid;
use crate::log::segment::times::Times;
use crate::storage::bounded;

/// The memory for the times of all partitions. A segment of 1 GiB needs 250 KB.
const KEPT_BYTES: usize = 32 * 1024 * 1024;

/// The maximum number of segments whose times are kept.
const KEPT_SEGMENTS: usize = 64 * 1024;

/// The times of one segment. They are replaced as a whole when more of the segment is read.
pub(super) type SharedTimes = Arc<Mutex<Arc<Times>>>;

/// The times of all segments that were read.
#[derive(Debug)]
pub struct KnownTimes(Mutex<TimesCache>);

#[derive(Debug)]
struct TimesCache {
    /// Each with the memory that it takes.
    segments: LruCache<SegmentUid, (SharedTimes, usize)>,
    bytes: usize,
}

impl Default for KnownTimes {
    fn default() -> Self {
        Self(Mutex::new(TimesCache { segments: bounded::lru(KEPT_SEGMENTS), bytes: 0 }))
    }
}

impl KnownTimes {
    /// Returns the times of a segment. Calls `load` if they are not in memory.
    pub(in crate::view) fn get(&self, uid: SegmentUid, load: impl FnOnce() -> Option<Times>) -> SharedTimes {
        if let Some((known, _)) = self.0.lock().segments.get(&uid) {
            return known.clone();
        }
        let loaded = load().unwrap_or_default();
        let bytes = loaded.weight();
        self.0.lock().keep(uid, Arc::new(Mutex::new(Arc::new(loaded))), bytes)
    }

    /// Drops the times of a segment.
    pub(super) fn forget(&self, uid: SegmentUid) {
        let mut kept = self.0.lock();
        if let Some((_, bytes)) = kept.segments.pop(&uid) {
            kept.bytes -= bytes;
        }
    }

    /// Updates the memory that a segment's times take, after more of it was read.
    pub(in crate::view) fn grew(&self, uid: SegmentUid, known: &SharedTimes, times: &Times) {
        let mut kept = self.0.lock();
        if let Some((_, before)) = kept.segments.pop(&uid) {
            kept.bytes -= before;
        }
        kept.keep(uid, known.clone(), times.weight());
    }
}

impl TimesCache {
    /// Adds the times of a segment, unless another thread has done so, and returns those that are kept. Drops the least
    /// recently used ones if necessary.
    fn keep(&mut self, uid: SegmentUid, known: SharedTimes, bytes: usize) -> SharedTimes {
        if let Some((known, _)) = self.segments.get(&uid) {
            return known.clone();
        }
        self.bytes += bytes;
        if let Some((_, (_, gone))) = self.segments.push(uid, (known.clone(), bytes)) {
            self.bytes -= gone;
        }
        while self.bytes > KEPT_BYTES
            && self.segments.len() > 1
            && let Some((_, (_, gone))) = self.segments.pop_lru()
        {
            self.bytes -= gone;
        }
        known
    }
}
