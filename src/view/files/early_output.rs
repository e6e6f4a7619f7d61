//! Renders blocks while they are measured, for a reader that needs them next.
//!
//! Measuring and rendering both read, check and decode each batch. When a reader has reached the end of the measured
//! part, one pass does both jobs. That is the usual case in a live cluster, and in a first `topicfs cat`.

use crate::format::record::Record;
use crate::view::caches::buffers::{Buffer, Buffers};
use crate::view::formats::format::Format;
use crate::view::formats::renderer::Renderer;

/// A batch with more output is rendered later, within the memory limit for large blocks.
const MAX_BATCH_BYTES: usize = 1024 * 1024;
/// A step of measuring ends after this much output, however well its batches are compressed.
pub(super) const STEP_OUTPUT_BYTES: usize = 4 * 1024 * 1024;

/// The output of the blocks that one step has measured.
#[derive(Debug)]
pub(super) struct EarlyOutput {
    buffers: Buffers,
    /// One buffer for each complete block. A buffer that is shorter than the block's measured output lacks records.
    complete: Vec<Buffer>,
    complete_bytes: usize,
    /// The output of the open block, followed by the output of the current batch.
    open: Buffer,
    /// The position in `open` at which the current batch begins.
    batch_start: usize,
    /// Set when a limit was reached. The rest of the step is only measured, since its batches are probably similar.
    has_stopped: bool,
}

impl EarlyOutput {
    pub(super) fn new(buffers: Buffers) -> Self {
        Self {
            open: buffers.take(),
            buffers,
            complete: Vec::new(),
            complete_bytes: 0,
            batch_start: 0,
            has_stopped: false,
        }
    }

    /// Renders a record of the current batch, and returns its length. `None` if the batch or the step is too large.
    // Not inlined, since that would slow down plain measuring.
    #[inline(never)]
    pub(super) fn render(&mut self, renderer: &Renderer, format: Format, record: &Record<'_>) -> Option<u64> {
        let input_len = record.key.map_or(0, <[u8]>::len) + record.value.map_or(0, <[u8]>::len);
        let before = self.open.len();
        self.has_stopped |= self.is_full() || before - self.batch_start + input_len > MAX_BATCH_BYTES;
        if self.has_stopped {
            return None;
        }
        renderer.render(format, record, &mut self.open);
        Some((self.open.len() - before) as u64)
    }

    /// Takes the output of the current batch from another thread.
    pub(super) fn put_batch(&mut self, output: &[u8]) {
        self.open.extend_from_slice(output);
    }

    /// Makes the current batch a part of the open block.
    pub(super) fn accept_batch(&mut self) {
        self.batch_start = self.open.len();
    }

    /// Drops the output of the current batch.
    pub(super) fn discard_batch(&mut self) {
        self.open.truncate(self.batch_start);
    }

    /// Completes the open block before the current batch.
    pub(super) fn close_block(&mut self) {
        let mut next = self.buffers.take();
        next.extend_from_slice(&self.open[self.batch_start..]);
        self.discard_batch();
        self.complete_bytes += self.open.len();
        self.complete.push(std::mem::replace(&mut self.open, next));
        self.batch_start = 0;
    }

    /// Whether the step should end.
    pub(super) fn is_full(&self) -> bool {
        self.complete_bytes >= STEP_OUTPUT_BYTES
    }

    /// Returns the buffers of the complete blocks, and then the buffer of the open block.
    pub(super) fn into_buffers(self) -> impl Iterator<Item = Buffer> {
        self.complete.into_iter().chain([self.open])
    }
}
