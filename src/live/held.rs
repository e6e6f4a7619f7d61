//! Keeps runs in memory until their reader has passed them, for a command that reads a near cluster once.
//!
//! Writing these batches to the cache would take longer than fetching them. Above a limit, the oldest unread runs move to the
//! cache's temporary file, so nothing is fetched twice.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use parking_lot::Mutex;

use crate::live::runs::{Run, Runs, Stored};
use crate::log::source::live::MAX_UNCACHED_PARTITIONS;
use crate::storage::cache::DiskCache;
use crate::units::Offset;

/// The bytes that are fetched ahead of such a command, and the largest answer. Short round trips need no more.
pub(super) const AHEAD_BYTES: u64 = 12 << 20;
pub(super) const ANSWER_BYTES: u64 = 4 << 20;
/// Partitions are read unevenly, so this leaves some room.
const MAX_HELD_BYTES: usize = 24 << 20;
/// With `cache=on`, a short read is saved as usual, which takes a few milliseconds.
const CACHED_BYTES: u64 = 32 << 20;

#[derive(Debug, Default)]
pub(super) struct Held {
    /// Each run with its length. The oldest comes first.
    runs: Mutex<VecDeque<(Weak<Run>, usize)>>,
    fetched_bytes: AtomicU64,
    is_too_wide: AtomicBool,
}

impl Held {
    /// Notes how many partitions are read side by side.
    pub(super) fn note_partitions(&self, count: usize) {
        self.is_too_wide.fetch_or(count > MAX_UNCACHED_PARTITIONS, Ordering::Relaxed);
    }

    pub(super) fn is_too_wide(&self) -> bool {
        self.is_too_wide.load(Ordering::Relaxed)
    }

    /// Counts an answer. Returns whether the read is too long for the cache.
    pub(super) fn count(&self, len: u64) -> bool {
        self.fetched_bytes.fetch_add(len, Ordering::Relaxed) >= CACHED_BYTES
    }

    /// Takes the runs of an answer.
    pub(super) fn add(&self, new: &[Arc<Run>], cache: &DiskCache) {
        for run in new {
            let Some(bytes) = in_memory(run) else { continue };
            if (bytes.len() as u64) < ANSWER_BYTES * 3 / 4 {
                // A partition that is read late would keep the memory of the whole answer.
                let copy = Bytes::copy_from_slice(&bytes);
                *run.stored.lock() = Stored::InMemory(copy);
            }
            self.runs.lock().push_back((Arc::downgrade(run), bytes.len()));
        }
        for run in self.take_excess() {
            if let Some(bytes) = in_memory(&run) {
                *run.stored.lock() = cache.set_aside(&bytes, 0).into();
            }
        }
    }

    fn take_excess(&self) -> Vec<Arc<Run>> {
        let mut runs = self.runs.lock();
        runs.retain(|(run, _)| run.upgrade().is_some_and(|run| in_memory(&run).is_some()));
        let mut held_bytes: usize = runs.iter().map(|(_, len)| len).sum();
        let mut excess = Vec::new();
        while held_bytes > MAX_HELD_BYTES
            && let Some((oldest, len)) = runs.pop_front()
        {
            held_bytes -= len;
            excess.extend(oldest.upgrade());
        }
        excess
    }
}

/// Frees the batches that a reader has passed when it comes to `offset`. Their run stays listed.
pub(super) fn free_passed(runs: &Runs, offset: Offset) {
    // Another thread may still render the run that the reader leaves, but not the one before that.
    let passed = runs.holding(offset.plus(-1)).and_then(|left| runs.holding(left.from.plus(-1)));
    if let Some(passed) = passed.filter(|run| in_memory(run).is_some()) {
        *passed.stored.lock() = Stored::Nowhere;
    }
}

fn in_memory(run: &Run) -> Option<Bytes> {
    if let Stored::InMemory(bytes) = run.stored() { Some(bytes) } else { None }
}
