//! The number of a segment within a process.

use std::sync::atomic::{AtomicU64, Ordering};

/// Identifies a segment in this process. A segment that was cut or replaced gets a new number, even if its id stays the same.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SegmentUid(u64);

impl SegmentUid {
    /// Returns a number that was never used.
    pub fn next() -> Self {
        static LAST: AtomicU64 = AtomicU64::new(0);
        Self(LAST.fetch_add(1, Ordering::Relaxed))
    }
}
