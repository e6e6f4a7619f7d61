//! The dump of a log as a file that can be read at any position.
//!
//! The dump is measured block by block, as far as it is needed. A block has at most one entry more than
//! [`BLOCK_BYTES`]. It is rendered again whenever it is read. When the log grows, the lines about its end are replaced,
//! and everything before them stays the same.

use std::sync::Arc;

use parking_lot::Mutex;

use crate::log::LogError;
use crate::log::segment::{LogFile, Segment};
use crate::units::Position;
use crate::view::caches::layout::to_index;
use crate::view::dump::entry::ShownParts;
use crate::view::dump::kind::{self, Kind};
use crate::view::dump::log::LogDump;
use crate::view::dump::output::push_dumping;

/// A block ends after this many bytes of output.
pub const BLOCK_BYTES: usize = 128 * 1024;
/// How many bytes of the source are measured before other threads get a turn.
const STEP_BYTES: u64 = 4 * 1024 * 1024;

/// A log or KRaft snapshot, and the measured part of its dump.
#[derive(Debug)]
pub struct MeasuredLog {
    segment: Segment,
    /// The path as it is printed.
    path: String,
    name: String,
    kind: Kind,
    shown: ShownParts,
    measured: Mutex<Measured>,
    work: Mutex<()>,
    /// The last rendered block. The next read often needs it, too.
    rendered: Mutex<Option<(Block, Arc<Vec<u8>>)>>,
}

/// A part of the dump, and the part of the log that it shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Block {
    /// The positions in the dump at which it begins and ends.
    output: (u64, u64),
    /// The position in the log at which it begins.
    source: Position,
    /// The length of the log when the block was measured. Its lines may depend on that.
    len: u64,
}

#[derive(Debug, Default)]
struct Measured {
    blocks: Vec<Block>,
    /// The position in the log at which the next block begins.
    next: Position,
    /// The lines about the end of the log; `None` if it wasn't reached.
    end: Option<Block>,
}

impl Measured {
    /// Returns the measured length of the dump, without the lines about the end.
    fn output(&self) -> u64 {
        self.blocks.last().map_or(0, |block| block.output.1)
    }

    fn is_complete(&self, len: u64) -> bool {
        self.end.is_some_and(|end| end.len == len)
    }

    /// Returns the block that contains byte `at`.
    fn block(&self, at: u64) -> Option<Block> {
        let index = self.blocks.partition_point(|block| block.output.1 <= at);
        let block = self.blocks.get(index).copied().or(self.end)?;
        (block.output.0 <= at && at < block.output.1).then_some(block)
    }

    /// Prepares for a log that has grown since its end was reached. A short last block is measured again, with the new
    /// entries.
    fn reopen(&mut self) {
        if self.end.take().is_none() {
            return;
        }
        let is_short = |block: &Block| block.output.1 - block.output.0 < BLOCK_BYTES as u64;
        if let Some(block) = self.blocks.pop_if(|block| is_short(block)) {
            self.next = block.source;
        }
    }
}

impl MeasuredLog {
    /// Creates the dump of `segment`. Its file is printed as `path`.
    pub fn new(segment: Segment, path: String, name: String, kind: Kind, shown: ShownParts) -> Self {
        let (measured, work, rendered) = (Mutex::default(), Mutex::default(), Mutex::default());
        Self { segment, path, name, kind, shown, measured, work, rendered }
    }

    /// Whether the log is still the same file. It may have grown.
    pub fn is_current(&self) -> bool {
        self.segment.open().is_ok()
    }

    /// Returns the size in bytes; `None` if measuring reads more than `most` bytes of the source. Calls `pace` with the
    /// number of bytes after each step.
    ///
    /// # Errors
    /// [`LogError::Stale`] if the log was cut or replaced, or if it can't be read.
    pub fn size(&self, most: u64, pace: impl Fn(u64)) -> Result<Option<u64>, LogError> {
        loop {
            let (file, len) = self.segment.open()?;
            {
                let measured = self.measured.lock();
                if measured.is_complete(len) {
                    return Ok(measured.end.map(|end| end.output.1));
                }
                if len.saturating_sub(measured.next.0) > most {
                    return Ok(None);
                }
            }
            pace(self.measure(&file, len)?);
        }
    }

    /// Appends up to `len` bytes at position `at` to `out`. Fewer only at the end.
    ///
    /// # Errors
    /// [`LogError::Stale`] if the log was cut or replaced, or if it can't be read.
    pub fn read(&self, at: u64, len: usize, out: &mut Vec<u8>) -> Result<(), LogError> {
        let goal = out.len().saturating_add(len);
        let mut at = at;
        while out.len() < goal {
            let (file, source_len) = self.segment.open()?;
            let found = {
                let measured = self.measured.lock();
                let in_blocks = at < measured.output();
                if in_blocks || measured.is_complete(source_len) {
                    measured.block(at).ok_or(true)
                } else {
                    Err(false)
                }
            };
            let block = match found {
                Ok(block) => block,
                Err(true) => return Ok(()),
                Err(false) => {
                    self.measure(&file, source_len)?;
                    continue;
                }
            };
            let bytes = self.render(&file, block)?;
            let from = to_index(at - block.output.0);
            let to = bytes.len().min(from.saturating_add(goal - out.len()));
            out.extend_from_slice(bytes.get(from..to).unwrap_or_default());
            at += (to - from) as u64;
            if at == block.output.1 {
                *self.rendered.lock() = None;
            }
        }
        Ok(())
    }

    /// Measures a part of the log. Returns the number of bytes that were read.
    fn measure(&self, file: &LogFile, len: u64) -> Result<u64, LogError> {
        let _turn = self.work.lock();
        let (begun, mut output) = {
            let mut measured = self.measured.lock();
            if measured.is_complete(len) {
                return Ok(0);
            }
            measured.reopen();
            (measured.next, measured.output())
        };
        let mut dump = self.dump(file, len, begun);
        let mut source = begun;
        let mut lines = self.heading(begun);
        loop {
            let (position, before_step) = (dump.position(), lines.len());
            let goes_on = dump.step(&mut lines).map_err(|error| self.segment.error(error))?;
            let is_full = lines.len() >= BLOCK_BYTES;
            let closed = if goes_on { lines.len() } else { before_step };
            if (is_full || !goes_on) && closed > 0 {
                let end = if goes_on { dump.position() } else { position };
                let block = Block { output: (output, output + closed as u64), source, len };
                (output, source) = (block.output.1, end);
                let mut measured = self.measured.lock();
                measured.blocks.push(block);
                measured.next = end;
            }
            if !goes_on {
                let end_len = (lines.len() - before_step) as u64;
                self.measured.lock().end = Some(Block { output: (output, output + end_len), source, len });
                return Ok(len.saturating_sub(begun.0));
            }
            if is_full {
                lines.clear();
                if source.since(begun) >= STEP_BYTES {
                    return Ok(source.since(begun));
                }
            }
        }
    }

    fn render(&self, file: &LogFile, block: Block) -> Result<Arc<Vec<u8>>, LogError> {
        let kept = self.rendered.lock().clone();
        if let Some((_, bytes)) = kept.filter(|(of, _)| *of == block) {
            return Ok(bytes);
        }
        let wanted = to_index(block.output.1 - block.output.0);
        let mut lines = if block.output.0 == 0 { self.heading(block.source) } else { Vec::new() };
        let mut dump = self.dump(file, block.len, block.source);
        while lines.len() < wanted && dump.step(&mut lines).map_err(|error| self.segment.error(error))? {}
        if lines.len() != wanted {
            return Err(self.segment.stale());
        }
        let bytes = Arc::new(lines);
        *self.rendered.lock() = Some((block, bytes.clone()));
        Ok(bytes)
    }

    /// Returns the lines before the first entry; none for any other position.
    fn heading(&self, at: Position) -> Vec<u8> {
        let mut lines = Vec::new();
        if at == Position(0) {
            push_dumping(&self.path, &mut lines);
            kind::push_heading(&self.name, self.kind, &mut lines);
        }
        lines
    }

    fn dump(&self, file: &LogFile, len: u64, from: Position) -> LogDump<LogFile> {
        LogDump::new(file.clone(), len, from, &self.name, self.shown, self.segment.limits())
    }
}
