//! Renders blocks ahead of programs that read sequentially.
//!
//! A few threads do that for all readers. The thread that serves a request renders too: it renders its own block if no
//! other thread has begun to, and while it waits for a block that another thread is making, it makes the next one. So
//! there is one thread less here than there are processors. The memory for blocks that were rendered ahead is limited,
//! for each reader and for all together.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::view::caches::ahead_queue::{Ahead, Reservation};
use crate::view::caches::rendered_blocks::RenderedKey;
use crate::view::caches::segment_map::{BlockInFile, SegmentMap};
use crate::view::formats::format::Format;
use crate::view::records::partition_view::PartitionView;
use crate::view::scope::Isolation;

/// How many bytes ahead of a reader are rendered, at least. Larger reads raise this number.
const WINDOW: u64 = 1024 * 1024;
/// How many bytes ahead are rendered at most, unless blocks are larger.
const MAX_WINDOW: u64 = 4 * 1024 * 1024;
/// How many blocks are rendered ahead, however large they are: one can be read while the next is made.
const MIN_BLOCKS: usize = 2;
/// How many sequential reads it takes until blocks are rendered ahead.
const READS_IN_A_ROW: u32 = 2;

/// A block that is to be rendered.
#[derive(Debug)]
pub(super) struct BlockToRender {
    pub(super) view: Arc<PartitionView>,
    pub(super) map: Arc<SegmentMap>,
    pub(super) isolation: Isolation,
    pub(super) format: Format,
    pub(super) in_file: BlockInFile,
}

/// A block that was rendered ahead, or will be. It is dropped when it has been read, or when the reader continues
/// elsewhere.
#[derive(Debug)]
struct BlockAhead {
    /// The position in the file at which the block ends.
    end: u64,
    key: RenderedKey,
    is_wanted: Arc<AtomicBool>,
    view: Arc<PartitionView>,
    _memory: Reservation,
}

/// A program that reads a file, and the blocks that are rendered ahead of it.
#[derive(Debug, Default)]
pub struct Reader {
    pattern: Mutex<ReadPattern>,
    /// Locked while a thread reads ahead. Threads of later reads would only wait for the same measurement.
    pub(super) reading_ahead: Mutex<()>,
    /// Whether a read has found the end without an error. `tail -f` finds it again and again.
    pub(crate) has_ended: AtomicBool,
    /// The position after the furthest byte that was read.
    pub(crate) furthest: AtomicU64,
}

#[derive(Debug, Default)]
struct ReadPattern {
    /// The position at which the next read is expected.
    next: u64,
    /// The number of sequential reads so far.
    streak: u32,
    /// The position up to which blocks are rendered ahead.
    until: u64,
    made: VecDeque<BlockAhead>,
    /// The time of the last read.
    last: Option<Instant>,
}

impl Drop for BlockAhead {
    fn drop(&mut self) {
        self.is_wanted.store(false, Ordering::Relaxed);
        self.view.shared.blocks.forget_unread(&self.key);
    }
}

impl BlockToRender {
    /// Queues the block, which ends at position `end` of its file. Returns `None` if there is no memory left for it.
    fn queue(self, ahead: &Ahead, end: u64) -> Option<BlockAhead> {
        let (key, segment) = (self.map.rendered_key(self.format, &self.in_file.block), self.map.segment.uid);
        let memory = ahead.reserve(usize::try_from(self.in_file.end - self.in_file.start).ok()?)?;
        let (is_wanted, view) = (Arc::new(AtomicBool::new(true)), self.view.clone());
        let made = BlockAhead { end, key, is_wanted: is_wanted.clone(), view, _memory: memory };
        let render = move || {
            if is_wanted.load(Ordering::Relaxed) {
                self.render();
            }
        };
        (made.view.shared.blocks.contains(&key) || ahead.add(segment, render)).then_some(made)
    }

    /// Renders the block unless it exists already. The reader will meet any error itself, and report it.
    fn render(&self) {
        let snapshot = self.view.snapshot(self.isolation);
        let rendered =
            snapshot.and_then(|snapshot| self.map.render_ahead(&snapshot, self.format, &self.in_file));
        if let Err(error) = rendered {
            tracing::debug!(%error, "nothing is rendered ahead");
        }
    }
}

impl Reader {
    /// Records a read of `len` bytes at `at`. Returns the range of the file that has to be rendered ahead now.
    pub(super) fn record_read(&self, at: u64, len: usize) -> Option<Range<u64>> {
        let len = len as u64;
        let window = len.saturating_mul(4).clamp(WINDOW, MAX_WINDOW);
        let mut pattern = self.pattern.lock();
        // The kernel may send several reads at once, and they may arrive in another order.
        let is_near = at <= pattern.next.saturating_add(window) && at.saturating_add(window) >= pattern.next;
        let last = Some(Instant::now());
        if !is_near || len == 0 {
            *pattern = ReadPattern { next: at.saturating_add(len), last, ..ReadPattern::default() };
            return None;
        }
        pattern.last = last;
        pattern.streak = pattern.streak.saturating_add(1);
        pattern.next = pattern.next.max(at.saturating_add(len));
        let next = pattern.next;
        while pattern.made.front().is_some_and(|made| made.end <= next) {
            pattern.made.pop_front();
        }
        pattern.until = pattern.until.max(next);
        let is_short = pattern.until - next <= window / 2 || pattern.made.len() < MIN_BLOCKS;
        let end = next.saturating_add(window).max(pattern.until.saturating_add(1));
        (pattern.streak >= READS_IN_A_ROW && is_short).then_some(pattern.until..end)
    }

    /// Drops the blocks ahead of a program that has not read for this time, so that others can use the memory.
    pub fn expire(&self, idle: Duration) {
        let mut pattern = self.pattern.lock();
        if !pattern.made.is_empty() && pattern.last.is_some_and(|last| last.elapsed() >= idle) {
            *pattern = ReadPattern { next: pattern.next, last: pattern.last, ..ReadPattern::default() };
        }
    }

    /// Queues a block that ends at position `end` of the file. Returns whether there was memory for it.
    pub(super) fn make(&self, ahead: &Ahead, wanted: BlockToRender, end: u64) -> bool {
        let made = wanted.queue(ahead, end);
        let mut pattern = self.pattern.lock();
        let is_made = made.is_some();
        if is_made && pattern.until < end {
            pattern.until = end;
            pattern.made.extend(made);
        }
        is_made
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_reader_that_goes_on_is_read_ahead_of() {
        const KIB: usize = 1024;
        let reader = Reader::default();
        assert_eq!(reader.record_read(0, 128 * KIB), None, "it may be `head`");
        assert_eq!(reader.record_read(128 * 1024, 128 * KIB), Some(256 * 1024..256 * 1024 + WINDOW));
        // No block was made of the last range, so it is returned again.
        assert_eq!(reader.record_read(256 * 1024, 128 * KIB), Some(384 * 1024..384 * 1024 + WINDOW));
        let (gib, mib) = (1 << 30, 1024 * KIB);
        assert_eq!(reader.record_read(gib, mib), None, "it went elsewhere");
        assert_eq!(reader.record_read(gib + 2 * WINDOW, mib), None, "and may be looking for something");
        let next = gib + 3 * WINDOW;
        assert_eq!(reader.record_read(gib + WINDOW, mib), Some(next..next + MAX_WINDOW), "out of order");
        reader.expire(Duration::ZERO);
        assert_eq!(reader.record_read(next, mib), Some(next + WINDOW..next + WINDOW + MAX_WINDOW));
    }
}
