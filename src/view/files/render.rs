//! Reads the blocks of a segment: renders them, measures parts of them, and walks over their records.

use std::ops::Range;
use std::sync::atomic::Ordering;

use crate::format::batch::{Batch, Decoder};
use crate::format::record::Record;
use crate::log::LogError;
use crate::storage::files::{self, memory};
use crate::units::{Offset, Position};
use crate::view::caches::layout::Block;
use crate::view::caches::rendered_blocks::RenderedKey;
use crate::view::caches::reply_bytes::ReplyBytes;
use crate::view::caches::segment_map::{BlockInFile, SegmentMap};
use crate::view::caches::shared::Workspace;
use crate::view::caches::spool::{HUGE_BYTES, Spool};
use crate::view::formats::format::Format;
use crate::view::records::snapshot::Snapshot;
use crate::view::records::visible::{BatchDamage, BatchReader, Visible, Visited};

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
        let (reader, begun, len) =
            (self.reader(snapshot, &in_file.block, Some(format))?.of_measured(), out.len(), in_file.len());
        memory::reserve(out, len.min(HUGE_BYTES)).map_err(|error| reader.error(error))?;
        if format.is_of_batches() {
            for_each_batch(&reader, &in_file.block, |batch, position, workspace| {
                out.extend_from_slice(reader.batch_output(batch, position, workspace)?);
                Ok(true)
            })?;
        } else {
            for_each_record(&reader, &in_file.block, |record, _| {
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
        let reader = self.reader(snapshot, &in_file.block, Some(format))?.of_measured();
        let failed = |error| reader.error(error);
        if format.is_of_batches() {
            for_each_batch(&reader, &in_file.block, |batch, position, workspace| {
                out.push(reader.batch_output(batch, position, workspace)?).map(|()| true).map_err(failed)
            })?;
        } else {
            let mut pushed = Ok(());
            for_each_record(&reader, &in_file.block, |record, _| {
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
        for_each_record(&self.reader(snapshot, block, None)?, block, visit)
    }

    /// Returns the reader for the batches of a measured block.
    pub(in crate::view) fn reader<'a>(
        &'a self,
        snapshot: &'a Snapshot,
        block: &Block,
        format: Option<Format>,
    ) -> Result<BatchReader<'a>, LogError> {
        let reader = snapshot.reader_of_blocks(&self.segment, format)?.of_stable_batches(block.last())?;
        Ok(reader.noting_schemas(&self.schemas))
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
        let (reader, mut output) = (self.reader(snapshot, block, Some(format))?, 0);
        if format.is_of_batches() {
            for_each_batch(&reader, block, |batch, position, workspace| {
                let first_offset =
                    |decoder: &mut Decoder| batch.first_offset(decoder, &self.segment.limits());
                let first = match edge {
                    Edge::Start => None,
                    Edge::End => reader.with_memory(batch, &mut workspace.decoder, first_offset)?,
                };
                let before = first.unwrap_or(batch.header.last_offset) < offset;
                if before {
                    output += reader.batch_output(batch, position, workspace)?.len() as u64;
                }
                Ok(before)
            })?;
        } else {
            let mut scratch = Vec::new();
            reader.optimistically(|reader| {
                output = 0;
                for_each_record(reader, block, |record, _| {
                    let before = record.offset < offset;
                    output +=
                        if before { snapshot.renderer.measure(format, record, &mut scratch) } else { 0 };
                    before
                })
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

/// Calls `visit` with each visible record of a measured block, until it returns false.
pub(in crate::view) fn for_each_record(
    reader: &BatchReader<'_>,
    block: &Block,
    mut visit: impl FnMut(&Record<'_>, &Batch<'_>) -> bool,
) -> Result<(), LogError> {
    for_each_batch(reader, block, |batch, _, workspace| {
        let goes_on =
            visit_measured(reader, batch, workspace, |records| records.all(|record| visit(&record, batch)))?;
        Ok(goes_on.unwrap_or(true))
    })
}

/// Calls `work` with the visible records of a measured batch. They were readable then, so damage means that the file has changed.
pub(in crate::view) fn visit_measured<T>(
    reader: &BatchReader<'_>,
    batch: &Batch<'_>,
    workspace: &mut Workspace,
    work: impl FnMut(&mut Visible<'_>) -> T,
) -> Result<Option<T>, LogError> {
    match reader.visit(batch, &mut workspace.decoder, work)? {
        Visited { damage: Some(BatchDamage::Records(_)), .. } => Err(reader.segment.stale()),
        Visited { result, .. } => Ok(result),
    }
}

/// Calls `visit` with each batch of a measured block and its position, until it returns false.
pub(in crate::view) fn for_each_batch(
    reader: &BatchReader<'_>,
    block: &Block,
    mut visit: impl FnMut(&Batch<'_>, Position, &mut Workspace) -> Result<bool, LogError>,
) -> Result<(), LogError> {
    let (segment, (start, end)) = (reader.segment, block.span());
    let (file, _) = segment.open()?;
    let len = usize::try_from(end.saturating_sub(start)).map_err(|_| segment.stale())?;
    reader.view.shared.with_workspace(|workspace| {
        let mut input = std::mem::take(&mut workspace.input);
        let read = memory::resize(&mut input, len).and_then(|()| files::read_full(&file, &mut input, start));
        // The file may have been truncated and written again during the read.
        if read.map_err(|error| segment.error(error))? < len || segment.open().is_err() {
            return Err(segment.stale());
        }
        let (mut rest, mut position) = (input.as_slice(), Position(start));
        while !rest.is_empty() {
            let batch = Batch::parse(rest).map_err(|_| segment.stale())?;
            if !visit(&batch, position, workspace)? {
                break;
            }
            rest = rest.get(batch.bytes.len()..).unwrap_or_default();
            position = position.plus(batch.bytes.len() as u64);
        }
        workspace.input = input;
        Ok(())
    })
}
