//! The queue of blocks that are rendered ahead of readers, and the limit for their memory.

use std::hash::Hash;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use crate::threads::background::{Kind, Queue};

/// The memory for blocks that are rendered ahead of all readers.
const MAX_BYTES: usize = 16 * 1024 * 1024;

/// More threads than this would have nothing to do.
const MAX_THREADS: usize = 8;

/// How many threads may wait for their disks at the same time.
const MAX_STUCK: usize = 32;

/// A thread waits this long for the next block, so that a sequential reader doesn't start one for each read.
const LINGER: Duration = Duration::from_secs(1);

/// The threads that render ahead, and the memory for their blocks.
#[derive(Debug)]
pub struct Ahead {
    queue: Queue,
    /// The size of all blocks that are queued or rendered, but not read yet.
    bytes: Arc<AtomicUsize>,
}

/// The part of one block in that memory.
#[derive(Debug)]
pub(in crate::view) struct Reservation {
    len: usize,
    all_bytes: Arc<AtomicUsize>,
}

impl Default for Ahead {
    /// Uses one thread less than there are processors. They start when there is something to render.
    fn default() -> Self {
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        let threads = processors.saturating_sub(1).clamp(1, MAX_THREADS);
        let kind = Kind { threads, spare_threads: MAX_STUCK, linger: LINGER, ..Kind::serial("ahead") };
        let bytes = Arc::<AtomicUsize>::default();
        // All sources share the threads, since rendering is limited by the processors.
        Self { queue: kind.queue(Arc::as_ptr(&bytes)), bytes }
    }
}

impl Ahead {
    /// Reserves memory for a block. Returns `None` if there is none left.
    pub(in crate::view) fn reserve(&self, len: usize) -> Option<Reservation> {
        let reserve = |bytes: usize| bytes.checked_add(len).filter(|all| *all <= MAX_BYTES);
        self.bytes.try_update(Ordering::Relaxed, Ordering::Relaxed, reserve).ok()?;
        Some(Reservation { len, all_bytes: self.bytes.clone() })
    }

    /// Queues the rendering of a block. `label` names its segment or topic. Returns whether there is a thread for it.
    pub(in crate::view) fn add(&self, label: impl Hash, render: impl FnOnce() + Send + 'static) -> bool {
        self.queue.try_run(label, render)
    }

    /// Renders the next queued block with this label. Returns whether there was one. Other blocks may be on a
    /// disk that doesn't answer.
    pub(in crate::view) fn help(&self, label: impl Hash) -> bool {
        self.queue.help(label)
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.all_bytes.fetch_sub(self.len, Ordering::Relaxed);
    }
}
