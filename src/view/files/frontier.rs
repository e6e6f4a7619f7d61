//! Measures a segment from some position on: combines batches into blocks, and notes damage.

use crate::format::batch::{BadMessages, Batch, BatchError, Codec};
use crate::log::LogError;
use crate::log::batches::scan::{Scanner, Start, Step, Tail};
use crate::log::files::{ReadAt, memory};
use crate::log::transactions::events::TxnEvent;
use crate::units::Position;
use crate::view::caches::layout::{BatchTotals, OpenBlock};
use crate::view::caches::segment_map::SegmentMap;
use crate::view::caches::shared::Workspace;
use crate::view::caches::summary::{BatchCounts, RecordCounts, Summary};
use crate::view::files::early_output::EarlyOutput;
use crate::view::files::render;
use crate::view::formats::format::Format;
use crate::view::records::snapshot::Snapshot;
use crate::view::records::visible::Visibility;

/// After this many bytes of the segment, other threads that wait for the map get a turn.
pub(super) const STEP_BYTES: u64 = 4 * 1024 * 1024;

/// The result of measuring from some position on.
pub(super) struct Frontier<'a> {
    pub(super) map: &'a SegmentMap,
    /// The format whose output is measured, too.
    pub(super) format: Option<Format>,
    visibility: Visibility,
    /// The complete blocks.
    pub(super) full: Vec<OpenBlock>,
    /// The block to which batches are added.
    pub(super) building: Option<OpenBlock>,
    /// Whether there is damage just before the next batch.
    pub(super) after_damage: bool,
    /// The summary of the complete blocks.
    pub(super) summary: Summary,
    /// The summary of the block to which batches are added.
    pub(super) last: Summary,
    /// Set if the blocks are rendered, too.
    pub(super) early: Option<EarlyOutput>,
}

impl<'a> Frontier<'a> {
    /// Begins without any batch.
    pub(super) fn new(
        map: &'a SegmentMap,
        format: Option<Format>,
        visibility: Visibility,
        after_damage: bool,
    ) -> Self {
        let (summary, last) = (Summary::default(), Summary::default());
        Self {
            map,
            format,
            visibility,
            full: Vec::new(),
            building: None,
            after_damage,
            summary,
            last,
            early: None,
        }
    }

    /// Adds batches until [`STEP_BYTES`] are read or the segment ends. Returns the position of the next batch. If the
    /// segment has ended, also returns whether there are unreadable bytes at its end.
    pub(super) fn advance<F: ReadAt>(
        mut self,
        snapshot: &Snapshot,
        mut scanner: Scanner<F>,
        workspace: &mut Workspace,
    ) -> Result<(Self, Start, Option<bool>), LogError> {
        let segment = &self.map.segment;
        let stop = scanner.at().position.plus(STEP_BYTES);
        loop {
            let at = scanner.at();
            match scanner.step().map_err(|error| segment.error(error))? {
                Step::Batch { batch, .. } if batch.header.last_offset >= snapshot.bound() => {
                    return Ok((self, at, Some(false)));
                }
                Step::Batch { position, batch } => {
                    let closed = self.add_batch(snapshot, &batch, position, workspace)?;
                    if closed && (position >= stop || self.early.as_ref().is_some_and(EarlyOutput::is_full)) {
                        return Ok((self, scanner.at(), None));
                    }
                }
                Step::Damage(damage) => {
                    snapshot.problems.note_damage(segment, &damage);
                    self.close_before_damage();
                }
                Step::End(tail) => {
                    snapshot.problems.note_tail(segment, at, &tail);
                    return Ok((self, at, Some(matches!(tail, Tail::Torn(_) | Tail::Bad(_)))));
                }
            }
        }
    }

    /// Adds a batch to the current block, or begins a new block with it. Returns whether a block was completed.
    fn add_batch(
        &mut self,
        snapshot: &Snapshot,
        batch: &Batch<'_>,
        position: Position,
        workspace: &mut Workspace,
    ) -> Result<bool, LogError> {
        let len = batch.bytes.len() as u64;
        let first = batch.header.first_known();
        let permit = snapshot.shared.permit(batch, &self.map.segment.limits());
        let totals = self.totals(snapshot, batch, position, workspace);
        workspace.decoder.shrink();
        drop(permit);
        memory::check(&mut workspace.decoder).map_err(|error| self.map.segment.error(error))?;
        let (totals, counted) = match totals {
            Ok((totals, counted, None)) => (totals, counted),
            // Some messages of the set are damaged. The others are shown, but count as behind damage.
            Ok((totals, counted, Some(bad))) => {
                snapshot.problems.note_messages(&self.map.segment, position, len, &bad);
                self.close_before_damage();
                (totals, counted)
            }
            Err(error) => {
                snapshot.problems.note_records(&self.map.segment, position, len, first, error);
                if let Some(early) = &mut self.early {
                    early.discard_batch();
                }
                self.close_before_damage();
                return Ok(false);
            }
        };
        let closed = match &mut self.building {
            Some(block) if block.fits(&totals) => {
                block.add(&totals);
                false
            }
            _ => {
                let closed = self.close_block();
                self.building = Some(OpenBlock::new(totals, std::mem::take(&mut self.after_damage)));
                closed
            }
        };
        if let Some(early) = &mut self.early {
            early.accept_batch();
        }
        self.last.add(&batch.header, &counted);
        Ok(closed)
    }

    /// Completes the current block. Returns whether there was one.
    fn close_block(&mut self) -> bool {
        let Some(block) = self.building.take() else { return false };
        self.full.push(block);
        self.summary.merge(&std::mem::take(&mut self.last));
        if let Some(early) = &mut self.early {
            early.close_block();
        }
        true
    }

    fn close_before_damage(&mut self) {
        self.close_block();
        self.after_damage = true;
    }

    /// Hands the blocks that were rendered completely to the cache.
    pub(super) fn offer_output(&mut self, snapshot: &Snapshot) {
        let Some((format, early)) = self.format.zip(self.early.take()) else { return };
        for (block, buffer) in self.full.iter().chain(&self.building).zip(early.into_buffers()) {
            let (block, len) = block.finish(0);
            if len > 0 && len == buffer.len() as u64 {
                snapshot.shared.counts.rendered(buffer.len());
                snapshot.shared.blocks.offer(self.map.rendered_key(format, &block), buffer);
            }
        }
    }

    fn totals(
        &mut self,
        snapshot: &Snapshot,
        batch: &Batch<'_>,
        position: Position,
        workspace: &mut Workspace,
    ) -> Result<(BatchTotals, BatchCounts, Option<BadMessages>), BatchError> {
        let span = (position, position.plus(batch.bytes.len() as u64));
        let first = batch.header.first_known();
        let mut totals = BatchTotals::new(span, (first, batch.header.last_offset));
        let Workspace { decoder, scratch, .. } = workspace;
        totals.output = self.format.map_or(0, |format| {
            render::batch_bytes(format, batch, position, decoder, &self.map.segment, scratch).len() as u64
        });
        let limits = &self.map.segment.limits();
        let bytes = batch.bytes.len() as u64;
        let mut counted = BatchCounts {
            bytes,
            unpacked: (batch.header.codec == Codec::None).then_some(bytes),
            records: RecordCounts::default(),
            event: TxnEvent::of(batch, decoder, limits),
        };
        if !self.visibility.shows(batch) {
            totals.add_hidden(batch);
            return Ok((totals, counted, None));
        }
        let mut records = batch.readable_records(decoder, limits)?;
        counted.unpacked = Some(records.uncompressed_len() as u64);
        for record in records.by_ref() {
            let record = record?;
            // The first offset of a compressed message set is only known after decompression.
            if batch.header.base_offset.is_none() && totals.records == 0 {
                totals.offsets.0 = record.offset;
            }
            let output = self.format.map_or(0, |format| {
                let early =
                    self.early.as_mut().and_then(|early| early.render(&snapshot.renderer, format, &record));
                early.unwrap_or_else(|| snapshot.renderer.measure(format, &record, scratch))
            });
            totals.add(&record, output);
            counted.records.add(&record);
        }
        match records.bad_messages() {
            Some(bad) if totals.records == 0 => Err(bad.error),
            bad => Ok((totals, counted, bad)),
        }
    }
}
