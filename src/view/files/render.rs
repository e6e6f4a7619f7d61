//! Reads the blocks of a segment: renders them, measures parts of them, and walks over their records.

use std::ops::Range;
use std::sync::atomic::Ordering;

use crate::format::batch::{Batch, Decoder};
use crate::format::record::Record;
use crate::log::LogError;
use crate::log::files::{self, memory};
use crate::log::segment::Segment;
use crate::units::{Offset, Position};
use crate::view::caches::layout::Block;
use crate::view::caches::rendered_blocks::RenderedKey;
use crate::view::caches::reply_bytes::ReplyBytes;
use crate::view::caches::segment_map::{BlockInFile, SegmentMap};
use crate::view::caches::shared::Workspace;
use crate::view::caches::spool::{HUGE_BYTES, Spool};
use crate::view::dump;
use crate::view::dump::entry::Tools;
use crate::view::formats::format::Format;
use crate::view::records::snapshot::Snapshot;

/// Appends a batch to `out` in a format that shows whole batches. Appends nothing in other formats.
fn push_batch(
    format: Format,
    batch: &Batch<'_>,
    position: Position,
    decoder: &mut Decoder,
    segment: &Segment,
    out: &mut Vec<u8>,
) {
    match format {
        Format::Log => out.extend_from_slice(batch.bytes),
        Format::Dump => {
            let limits = &segment.limits();
            dump::push_sound(batch, position, &mut Tools { decoder, limits }, out);
        }
        Format::Text | Format::Jsonl | Format::Tsv | Format::Csv | Format::Template(_) => {}
    }
}

/// Returns the bytes that [`push_batch`] appends. Overwrites `scratch`.
pub(in crate::view) fn batch_bytes<'a>(
    format: Format,
    batch: &Batch<'a>,
    position: Position,
    decoder: &mut Decoder,
    segment: &Segment,
    scratch: &'a mut Vec<u8>,
) -> &'a [u8] {
    if format == Format::Log {
        return batch.bytes;
    }
    scratch.clear();
    push_batch(format, batch, position, decoder, segment, scratch);
    scratch
}

/// The edge of a file. If it is in the middle of a batch, formats that show whole batches include this batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Edge {
    /// The start of the file, before the batch.
    Start,
    /// The end of the file, after the batch.
    End,
}

impl SegmentMap {
    /// Appends a part of a block's output to `out`. Renders the block unless it is in the cache.
    ///
    /// # Errors
    /// [`LogError::Stale`] if the block has changed since it was measured.
    pub fn share(
        &self,
        snapshot: &Snapshot,
        format: Format,
        in_file: &BlockInFile,
        part: Range<usize>,
        out: &mut ReplyBytes,
    ) -> Result<(), LogError> {
        let (key, shared) = (self.rendered_key(format, &in_file.block), &snapshot.shared);
        shared.was_used.store(true, Ordering::Relaxed);
        let (help, part) = (|| shared.ahead.help(self.segment.uid), (part, in_file.len()));
        let is_made_here = if in_file.len() > HUGE_BYTES {
            let render = |spool: &mut Spool| self.render_huge(snapshot, format, in_file, spool);
            shared.blocks.read_huge(key, part, out, |error| self.segment.error(error), render)?
        } else {
            shared
                .blocks
                .read(key, part, out, help, |buffer| self.render(snapshot, format, in_file, buffer))?
        };
        if !is_made_here {
            shared.counts.rendered_hits.add(1);
        }
        Ok(())
    }

    /// Renders a block into the cache, before a reader needs it.
    ///
    /// # Errors
    /// [`LogError::Stale`] if the block has changed since it was measured.
    pub(super) fn render_ahead(
        &self,
        snapshot: &Snapshot,
        format: Format,
        in_file: &BlockInFile,
    ) -> Result<(), LogError> {
        let key = self.rendered_key(format, &in_file.block);
        snapshot
            .shared
            .blocks
            .make_ahead(key, in_file.len(), |buffer| self.render(snapshot, format, in_file, buffer))
    }

    /// The key of a block's output in the cache.
    pub(super) fn rendered_key(&self, format: Format, block: &Block) -> RenderedKey {
        let span = block.span();
        RenderedKey { segment: self.segment.uid, span, format, isolation: self.isolation }
    }

    /// Appends a block's output to `out`.
    fn render(
        &self,
        snapshot: &Snapshot,
        format: Format,
        in_file: &BlockInFile,
        out: &mut Vec<u8>,
    ) -> Result<(), LogError> {
        let begun = out.len();
        let len = in_file.len();
        memory::reserve(out, len.min(HUGE_BYTES)).map_err(|error| self.segment.error(error))?;
        if format.is_of_batches() {
            self.for_each_batch(snapshot, &in_file.block, |batch, position, decoder| {
                push_batch(format, batch, position, decoder, &self.segment, out);
                Ok(true)
            })?;
        } else {
            self.for_each_record(snapshot, &in_file.block, |record, _| {
                snapshot.renderer.render(format, record, out);
                true
            })?;
        }
        if out.len() - begun != len {
            out.truncate(begun);
            return Err(self.stale());
        }
        snapshot.shared.counts.rendered(len);
        Ok(())
    }

    /// Like [`Self::render`], for a block whose output should not be in memory beside its decoded batch.
    fn render_huge(
        &self,
        snapshot: &Snapshot,
        format: Format,
        in_file: &BlockInFile,
        out: &mut Spool,
    ) -> Result<(), LogError> {
        let failed = |error| self.segment.error(error);
        if format.is_of_batches() {
            let mut scratch = Vec::new();
            self.for_each_batch(snapshot, &in_file.block, |batch, position, decoder| {
                let bytes = batch_bytes(format, batch, position, decoder, &self.segment, &mut scratch);
                out.push(bytes).map(|()| true).map_err(failed)
            })?;
        } else {
            let mut pushed = Ok(());
            self.for_each_record(snapshot, &in_file.block, |record, _| {
                pushed = out.push_record(&snapshot.renderer, format, record);
                pushed.is_ok()
            })?;
            pushed.map_err(failed)?;
        }
        snapshot.shared.counts.rendered(out.len());
        if out.len() == in_file.len() { Ok(()) } else { Err(self.stale()) }
    }

    /// Calls `visit` with each visible record of a block, until it returns false.
    ///
    /// # Errors
    /// [`LogError::Stale`] if the block has changed since it was measured.
    pub fn for_each_record(
        &self,
        snapshot: &Snapshot,
        block: &Block,
        visit: impl FnMut(&Record<'_>, &Batch<'_>) -> bool,
    ) -> Result<(), LogError> {
        self.for_each_record_from(snapshot, block, Offset(i64::MIN), visit)
    }

    /// Like [`Self::for_each_record`], but doesn't decode batches that end before the offset `from`.
    pub(in crate::view) fn for_each_record_from(
        &self,
        snapshot: &Snapshot,
        block: &Block,
        from: Offset,
        mut visit: impl FnMut(&Record<'_>, &Batch<'_>) -> bool,
    ) -> Result<(), LogError> {
        let visibility = snapshot.visibility(&self.segment)?;
        self.for_each_batch(snapshot, block, |batch, _, decoder| {
            if batch.header.last_offset < from || !visibility.shows(batch) {
                return Ok(true);
            }
            for record in batch.readable_records(decoder, &self.segment.limits()).map_err(|_| self.stale())? {
                if !visit(&record.map_err(|_| self.stale())?, batch) {
                    return Ok(false);
                }
            }
            Ok(true)
        })
    }

    /// Calls `visit` with each batch of a block and its position, until it returns false.
    pub(in crate::view) fn for_each_batch(
        &self,
        snapshot: &Snapshot,
        block: &Block,
        mut visit: impl FnMut(&Batch<'_>, Position, &mut Decoder) -> Result<bool, LogError>,
    ) -> Result<(), LogError> {
        // Transactions behind the bound may be aborted, but this snapshot doesn't know that.
        if block.last() >= snapshot.bound() {
            return Err(LogError::TransactionsChanged { path: self.segment.path.clone() });
        }
        let (file, _) = self.segment.open()?;
        snapshot.shared.with_workspace(|workspace| {
            let Workspace { input, decoder, .. } = workspace;
            let (start, end) = block.span();
            let len = usize::try_from(end.saturating_sub(start)).map_err(|_| self.stale())?;
            memory::resize(input, len).map_err(|error| self.segment.error(error))?;
            let read = files::read_full(&file, input, start).map_err(|error| self.segment.error(error))?;
            // The file may have been truncated and written again during the read.
            if read < len || self.segment.open().is_err() {
                return Err(self.stale());
            }
            let (mut rest, mut position) = (input.as_slice(), Position(start));
            while !rest.is_empty() {
                let batch = Batch::parse(rest).map_err(|_| self.stale())?;
                rest = rest.get(batch.bytes.len()..).unwrap_or_default();
                let permit = snapshot.shared.permit(&batch, &self.segment.limits());
                let visited = visit(&batch, position, decoder);
                decoder.shrink();
                drop(permit);
                memory::check(decoder).map_err(|error| self.segment.error(error))?;
                if !visited? {
                    break;
                }
                position = position.plus(batch.bytes.len() as u64);
            }
            Ok(())
        })
    }

    /// Returns the length of the output before `offset`, as far as it is measured. In formats that show whole batches,
    /// `edge` says whether a batch with records on both sides counts.
    ///
    /// # Errors
    /// The errors of [`Self::for_each_record`].
    pub fn output_before(
        &self,
        snapshot: &Snapshot,
        format: Format,
        offset: Offset,
        edge: Edge,
    ) -> Result<u64, LogError> {
        match self.at_offset(format, offset) {
            Err(output) => Ok(output),
            Ok(in_file) if in_file.block.base() >= offset => Ok(in_file.start),
            Ok(BlockInFile { start, block, .. }) => {
                Ok(start + self.output_in_block(snapshot, format, &block, offset, edge)?)
            }
        }
    }

    /// Like [`Self::output_before`], for the output of one block.
    pub(super) fn output_in_block(
        &self,
        snapshot: &Snapshot,
        format: Format,
        block: &Block,
        offset: Offset,
        edge: Edge,
    ) -> Result<u64, LogError> {
        let (start, end) = block.span();
        if format == Format::Log && block.last() < offset {
            return Ok(end - start);
        }
        let (mut output, mut scratch) = (0, Vec::new());
        if format.is_of_batches() {
            self.for_each_batch(snapshot, block, |batch, position, decoder| {
                let before = match edge {
                    Edge::Start => batch.header.last_offset < offset,
                    Edge::End => {
                        let first = batch.first_offset(decoder, &self.segment.limits());
                        first.unwrap_or(batch.header.last_offset) < offset
                    }
                };
                if before {
                    output += batch_bytes(format, batch, position, decoder, &self.segment, &mut scratch).len()
                        as u64;
                }
                Ok(before)
            })?;
        } else {
            self.for_each_record(snapshot, block, |record, _| {
                let before = record.offset < offset;
                output += if before { snapshot.renderer.measure(format, record, &mut scratch) } else { 0 };
                before
            })?;
        }
        Ok(output)
    }

    /// Returns the number of records before `offset`, as far as they are measured.
    ///
    /// # Errors
    /// The errors of [`Self::for_each_record`].
    pub fn records_before(&self, snapshot: &Snapshot, offset: Offset) -> Result<u64, LogError> {
        let Some((block, mut records)) = self.block_at(offset) else { return Ok(self.records()) };
        if block.is_dense(records) && block.base() < offset {
            return Ok(records.saturating_add(offset.0.abs_diff(block.base().0)));
        }
        if block.base() < offset {
            self.for_each_record(snapshot, &block, |record, _| {
                let before = record.offset < offset;
                records += u64::from(before);
                before
            })?;
        }
        Ok(records)
    }

    /// Returns the offset of the record with this index. `None` if it isn't measured.
    ///
    /// # Errors
    /// The errors of [`Self::for_each_record`].
    pub fn offset_of_record(&self, snapshot: &Snapshot, number: u64) -> Result<Option<Offset>, LogError> {
        let Some((block, before)) = self.at_record(number) else { return Ok(None) };
        let mut left = number - before;
        if block.is_dense(before) {
            return Ok(i64::try_from(left).ok().map(|left| block.base().plus(left)));
        }
        let mut found = None;
        self.for_each_record(snapshot, &block, |record, _| {
            found = (left == 0).then_some(record.offset);
            left = left.saturating_sub(1);
            found.is_none()
        })?;
        Ok(found)
    }
}
