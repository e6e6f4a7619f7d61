//! Measures a segment from some position on: combines batches into blocks, and notes damage.

use std::ops::ControlFlow;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use crate::format::batch::{Batch, Codec, Header};
use crate::format::record::Record;
use crate::log::LogError;
use crate::log::batches::scan::Start;
use crate::units::Position;
use crate::view::caches::layout::{BatchTotals, OpenBlock};
use crate::view::caches::segment_map::SegmentMap;
use crate::view::caches::shared::Workspace;
use crate::view::caches::summary::{BatchCounts, RecordCounts, Summary};
use crate::view::files::early_output::{EarlyOutput, STEP_OUTPUT_BYTES};
use crate::view::formats::format::Format;
use crate::view::records::scan::{Found, Scan, Scanned};
use crate::view::records::snapshot::Snapshot;
use crate::view::records::visible::{BatchDamage, BatchReader, Unprepared, Visited};

/// After this many bytes of the segment, other threads that wait for the map get a turn.
pub(super) const STEP_BYTES: u64 = 4 * 1024 * 1024;
/// The same for a step on all cores, which drops the work that its threads have done ahead.
const PARALLEL_STEP_BYTES: u64 = 8 * STEP_BYTES;

/// The result of measuring from some position on.
pub(super) struct Frontier<'a> {
    reader: &'a BatchReader<'a>,
    /// The position of the next batch.
    pub(super) at: Start,
    /// Set if the segment has ended: whether there are unreadable bytes at its end.
    pub(super) ended: Option<bool>,
    /// The schemas that the next batch needs.
    pub(super) unprepared: Unprepared,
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

/// The measurement of one batch. It depends on no other batch.
struct MeasuredBatch {
    header: Header,
    totals: BatchTotals,
    counts: BatchCounts,
    damage: Option<BatchDamage>,
}

type Measuring = Result<Result<MeasuredBatch, Unprepared>, LogError>;

impl<'a> Frontier<'a> {
    /// Begins without any batch.
    pub(super) fn new(reader: &'a BatchReader<'a>, at: Start, after_damage: bool) -> Self {
        let (summary, last, unprepared) = Default::default();
        Self {
            reader,
            at,
            ended: None,
            unprepared,
            full: Vec::new(),
            building: None,
            after_damage,
            summary,
            last,
            early: None,
        }
    }

    /// Adds batches until `bytes` are read, the segment ends, or a schema is needed.
    pub(super) fn advance(&mut self, mut scan: Scan<'_>, bytes: u64) -> Result<(), LogError> {
        let (reader, stop) = (self.reader, self.at.position.plus(bytes));
        reader.view.shared.with_workspace(|workspace| {
            loop {
                let step = scan.step(|batch, position| {
                    reader.optimistically(|reader| {
                        self.early.iter_mut().for_each(EarlyOutput::discard_batch);
                        let render = |format, record: &Record<'_>| {
                            self.early.as_mut()?.render(&reader.view.renderer, format, record)
                        };
                        measure(reader, batch, position, workspace, render)
                    })
                })?;
                if self.add(step, stop)?.is_break() {
                    return Ok(());
                }
            }
        })
    }

    /// Like [`Self::advance`], on all cores. Renders nothing.
    pub(super) fn advance_on_all_cores(&mut self, scan: Scan<'_>) -> Result<(), LogError> {
        let (reader, stop) = (self.reader, self.at.position.plus(PARALLEL_STEP_BYTES));
        scan.on_all_cores(
            |batch, position, workspace| {
                reader.optimistically(|reader| measure(reader, batch, position, workspace, |_, _| None))
            },
            |step| self.add(step, stop),
        )
    }

    /// Like [`Self::advance`], on all cores. This pays if records are decoded or have a slow codec, which takes much longer than copying their output.
    pub(super) fn render_on_all_cores(&mut self, scan: Scan<'_>, bytes: u64) -> Result<(), LogError> {
        let (reader, stop) = (self.reader, self.at.position.plus(bytes));
        let (is_enough, all_bytes) = (AtomicBool::new(false), AtomicUsize::new(0));
        let work = |batch: &Batch<'_>, position, workspace: &mut Workspace| {
            // Batches beyond these limits are only measured, and rendered when a reader needs them.
            let (mut out, has_room) = (Vec::new(), all_bytes.load(Ordering::Relaxed) < 3 * STEP_OUTPUT_BYTES);
            let render = |format, record: &Record<'_>| {
                let (before, len) =
                    (out.len(), record.key.map_or(0, <[u8]>::len) + record.value.map_or(0, <[u8]>::len));
                (has_room && before + len < STEP_OUTPUT_BYTES).then(|| {
                    reader.view.renderer.render(format, record, &mut out);
                    (out.len() - before) as u64
                })
            };
            let measured = measure(reader, batch, position, workspace, render);
            all_bytes.fetch_add(out.len(), Ordering::Relaxed);
            (measured, out)
        };
        scan.until(&is_enough).on_all_cores(work, |step| {
            let step = step.map(|(measured, out)| {
                let is_rendered = matches!(measured, Ok(Ok(_)));
                self.early.iter_mut().filter(|_| is_rendered).for_each(|early| early.put_batch(&out));
                measured
            });
            is_enough.fetch_or(self.add(step, stop)?.is_break(), Ordering::Relaxed);
            Ok(if self.is_blocked() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
        })
    }

    /// Whether the segment has ended, or the next batch needs a schema.
    fn is_blocked(&self) -> bool {
        self.ended.is_some() || !self.unprepared.is_empty()
    }

    /// Adds a step of the scan. Breaks after the first block that is completed behind `stop`.
    fn add(&mut self, step: Scanned<Measuring>, stop: Position) -> Result<ControlFlow<()>, LogError> {
        let mut is_enough = false;
        match step.found {
            Found::Batch(measured) => match measured? {
                Ok(batch) => {
                    let position = batch.totals.span.0;
                    is_enough = self.add_batch(batch)
                        && (position >= stop || self.early.as_ref().is_some_and(EarlyOutput::is_full));
                }
                Err(unprepared) => self.unprepared = unprepared,
            },
            Found::Damage(_) => self.close_before_damage(),
            Found::Limit => self.ended = Some(false),
            Found::End(tail) => self.ended = Some(tail.may_hide_records(self.at)),
        }
        let is_blocked = self.is_blocked();
        self.at = if is_blocked { step.before } else { step.after };
        Ok(if is_blocked || is_enough { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
    }

    /// Adds a batch to the current block, or begins a new block with it. Returns whether a block was completed.
    fn add_batch(&mut self, MeasuredBatch { header, totals, counts, damage }: MeasuredBatch) -> bool {
        if let Some(damage) = damage {
            // The sound messages of a damaged set are shown, but count as behind damage.
            let is_shown = matches!(damage, BatchDamage::Messages(_));
            self.reader.note(damage, totals.span, header.first_known());
            if let Some(early) = self.early.as_mut().filter(|_| !is_shown) {
                early.discard_batch();
            }
            self.close_before_damage();
            if !is_shown {
                return false;
            }
        }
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
        self.last.add(&header, &counts);
        closed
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
    pub(super) fn offer_output(&mut self, snapshot: &Snapshot, map: &SegmentMap) {
        let Some((format, early)) = self.reader.format.zip(self.early.take()) else { return };
        for (block, buffer) in self.full.iter().chain(&self.building).zip(early.into_buffers()) {
            let (block, len) = block.finish(0);
            if len > 0 && len == buffer.len() as u64 {
                snapshot.shared.counts.rendered(buffer.len());
                snapshot.shared.blocks.offer(map.rendered_key(format, &block), buffer);
            }
        }
    }
}

/// Measures a batch. `render` may render a record, and then returns its length.
fn measure(
    reader: &BatchReader<'_>,
    batch: &Batch<'_>,
    position: Position,
    workspace: &mut Workspace,
    mut render: impl FnMut(Format, &Record<'_>) -> Option<u64>,
) -> Measuring {
    let (header, bytes, renderer) = (batch.header, batch.bytes.len() as u64, &reader.view.renderer);
    let mut totals =
        BatchTotals::new((position, position.plus(bytes)), (header.first_known(), header.last_offset));
    totals.output = reader.batch_output(batch, position, workspace)?.len() as u64;
    let Workspace { decoder, scratch, .. } = workspace;
    let event = reader.event(batch, decoder)?.unwrap_or_default();
    let unpacked = (header.codec == Codec::None).then_some(bytes);
    let mut counts = BatchCounts { bytes, unpacked, records: RecordCounts::default(), event };
    let visited = reader.visit_if_prepared(batch, decoder, |records| {
        counts.unpacked = Some(records.uncompressed_len() as u64);
        for record in records {
            // The first offset of a compressed message set is only known after decompression.
            if header.base_offset.is_none() && totals.records == 0 {
                totals.offsets.0 = record.offset;
            }
            let output = reader.format.map_or(0, |format| {
                render(format, &record).unwrap_or_else(|| renderer.measure(format, &record, scratch))
            });
            totals.add(&record, output);
            counts.records.add(&record);
        }
    })?;
    Ok(visited.map(|Visited { result, mut damage }| {
        match (result, &damage) {
            (None, None) => totals.add_hidden(batch),
            (_, Some(BatchDamage::Messages(bad))) if totals.records == 0 => {
                damage = Some(BatchDamage::Records(bad.error));
            }
            _ => {}
        }
        MeasuredBatch { header, totals, counts, damage }
    }))
}
