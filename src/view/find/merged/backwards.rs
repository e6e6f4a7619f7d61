//! Serves a program that reads a merged file backwards, as `tac` and `tail` do.
//!
//! A merge runs only forwards, and each new start renders a block of every partition. These programs ask for 8 KiB at a
//! time. So the bytes before such a read are merged in the same pass, and kept for the next reads.

use std::ops::Range;

use bytes::Bytes;

use crate::view::caches::layout::to_index;

/// Fewer steps in a row may come from programs that read forwards, each just after the other.
const MIN_STEPS: usize = 4;
/// The first window is small, since `tail` may soon have enough. Each further one is twice as long.
const MIN_WINDOW_BYTES: u64 = 256 * 1024;
const MAX_WINDOW_BYTES: u64 = 16 * 1024 * 1024;

/// The direction of the latest reads of a file, and the bytes that were merged for the next ones.
#[derive(Debug, Default)]
pub(super) struct Backwards {
    /// Where the latest read began.
    last_start: u64,
    /// How many reads in a row have ended where the previous one began.
    steps: usize,
    window_start: u64,
    window: Bytes,
}

/// How to answer a read.
pub(super) enum Advice {
    /// These are its bytes.
    Kept(Bytes),
    /// Merge this range, which ends with the read, and pass it to [`Backwards::keep`].
    Widen(Range<u64>),
    /// Merge only what the read asks for.
    Plain,
}

impl Backwards {
    pub(super) fn note_read(&mut self, at: u64, len: usize) -> Advice {
        let end = at.saturating_add(len as u64);
        if len == 0 || end != self.last_start {
            *self = Self { last_start: at, ..Self::default() };
            return Advice::Plain;
        }
        self.last_start = at;
        self.steps += 1;
        let window_len = self.window.len() as u64;
        if self.window_start <= at && end <= self.window_start + window_len {
            let from = to_index(at - self.window_start);
            return Advice::Kept(self.window.slice(from..from + len));
        }
        if self.steps < MIN_STEPS {
            return Advice::Plain;
        }
        self.window = Bytes::new();
        let next_len = (2 * window_len).clamp(MIN_WINDOW_BYTES, MAX_WINDOW_BYTES);
        Advice::Widen(at.saturating_sub(next_len)..end)
    }

    pub(super) fn keep(&mut self, start: u64, window: Bytes) {
        self.window_start = start;
        self.window = window;
    }
}
