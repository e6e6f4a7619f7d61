//! Measures a segment map as far as a reader needs it, and says how much that would read.

use std::sync::Arc;
use std::time::Instant;

use parking_lot::MutexGuard;

use crate::log::LogError;
use crate::log::batches::scan::{Context, Start};
use crate::log::segment::{LogFile, Segment};
use crate::units::{Offset, Position};
use crate::view::caches::layout::Block;
use crate::view::caches::segment_map::{MeasuredBlocks, MeasuredEnd, SegmentMap};
use crate::view::files::early_output::EarlyOutput;
use crate::view::files::frontier::{Frontier, STEP_BYTES};
use crate::view::files::render::Edge;
use crate::view::files::saved::Lookahead;
use crate::view::formats::format::Format;
use crate::view::records::partition_view::PartitionView;
use crate::view::records::scan::Scan;
use crate::view::records::snapshot::Snapshot;
use crate::view::records::visible::Unprepared;
use crate::view::scope::{CHEAP_BYTES, FETCH_COST, Isolation};

/// Decoding fewer bytes of a segment isn't worth starting a thread.
const PARALLEL_RENDER_BYTES: u64 = 256 * 1024;
/// A step must be larger than a block, since the last block may be measured again.
const FIRST_FAR_STEP_BYTES: u64 = 256 * 1024;

/// How far a reader needs the map to be measured.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Goal {
    /// Until a measured block contains this byte of the output.
    Byte(u64),
    /// Until a measured block reaches this offset.
    Offset(Offset),
    /// Until this many records are counted.
    Records(u64),
    /// To the current end of the segment.
    End,
}

impl PartitionView {
    /// Measures a segment in these formats, and its times, at `max_read_rate`. Several threads can do this for
    /// different segments.
    ///
    /// # Errors
    /// If the segment can't be read.
    pub fn measure_segment(
        self: &Arc<Self>,
        segment: &Arc<Segment>,
        isolation: Isolation,
        formats: &[Format],
    ) -> Result<(), LogError> {
        let snapshot = self.snapshot(isolation)?.in_background(true);
        let map = snapshot.segment_map(segment);
        formats.iter().try_for_each(|format| map.measure_until(&snapshot, *format, Goal::End))?;
        snapshot.times(segment).map(drop)
    }
}

impl Snapshot {
    /// Returns the map of a whole segment, which all readers share.
    pub fn segment_map(&self, segment: &Arc<Segment>) -> Arc<SegmentMap> {
        let key = (segment.uid, self.isolation());
        let mut maps = self.shared.maps.lock();
        if let Some(map) = maps.get(&key) {
            return map.clone();
        }
        let map = Arc::new(SegmentMap::new(segment.clone(), segment.start(), self.isolation()));
        maps.push(key, map.clone());
        drop(maps);
        map.load(self, Lookahead::IfLocal);
        map
    }

    /// Returns a map in which `offset` is cheap to reach. The map of the whole segment is used if it is measured
    /// almost up to `offset`. Otherwise a new map begins near `offset`.
    ///
    /// # Errors
    /// If the segment can't be read.
    pub fn segment_map_near(
        &self,
        segment: &Arc<Segment>,
        format: impl Into<Option<Format>>,
        offset: Offset,
    ) -> Result<Arc<SegmentMap>, LogError> {
        let map = self.segment_map(segment);
        if offset <= segment.min_offset() || map.cost(self, format, Goal::Offset(offset)) <= CHEAP_BYTES {
            return Ok(map);
        }
        let start = segment.start_near(offset)?;
        if start.position == Position(0) {
            return Ok(map);
        }
        Ok(Arc::new(SegmentMap::new(segment.clone(), start, self.isolation())))
    }
}

impl SegmentMap {
    /// Measures until `goal` is reached, or to the current end of the segment. Without a format, only finds the
    /// blocks, which all formats share.
    ///
    /// # Errors
    /// If the segment can't be read. Damage is not an error.
    pub fn measure_until(
        &self,
        snapshot: &Snapshot,
        format: impl Into<Option<Format>>,
        goal: Goal,
    ) -> Result<(), LogError> {
        let format = format.into();
        self.load_late(snapshot);
        self.load_decoded(snapshot, format)?;
        let mut has_worked = false;
        loop {
            if self.is_met(snapshot, format, goal, self.segment.open()?.1) {
                break;
            }
            has_worked = true;
            let mut turn = self.work.lock();
            // Read this before the length, since the segment may grow and be sealed between the two.
            let next_segment_offset = self.segment.next_segment_offset();
            // Another thread may have reached the goal while this one waited for the lock.
            let (file, len) = self.segment.open()?;
            if self.is_met(snapshot, format, goal, len) {
                break;
            }
            let begun = Instant::now();
            let (read, unprepared) = match format {
                Some(format)
                    if self.measured.read().layout.measured(Some(format)) < self.known(snapshot, len) =>
                {
                    (self.measure_known(snapshot, format, len, &mut turn)?, Unprepared::new())
                }
                _ => self.measure_new(snapshot, format, goal, (&file, len), next_segment_offset)?,
            };
            drop(turn);
            snapshot.shared.counts.measured(read, begun.elapsed());
            snapshot.prepare(format, &unprepared)?;
            if snapshot.is_background() {
                snapshot.shared.pace(read);
            }
        }
        if has_worked {
            self.save(snapshot);
        }
        Ok(())
    }

    /// Whether the segment is measured in `format` to its current end.
    pub fn is_complete(&self, snapshot: &Snapshot, format: impl Into<Option<Format>>) -> bool {
        let format = format.into();
        self.segment.open().is_ok_and(|(_, len)| self.is_met(snapshot, format, Goal::End, len))
    }

    /// Returns how many bytes of the segment must be read to measure it to its end. `FETCH_COST` if it first has to be
    /// unpacked or fetched.
    pub fn unmeasured(&self, snapshot: &Snapshot, format: impl Into<Option<Format>>) -> u64 {
        let format = format.into();
        if !self.segment.is_local() {
            return FETCH_COST;
        }
        self.load_decoded_if_near(snapshot, format);
        let Ok((file, len)) = self.segment.open() else { return 0 };
        if self.is_met(snapshot, format, Goal::End, len) {
            return 0;
        }
        let measured = self.measured.read();
        let known = measured.layout.measured(format).checked_sub(1);
        let from = known
            .and_then(|last| measured.layout.blocks.get(last))
            .map_or(self.start.position.0, |b| b.span().1);
        self.segment.unread(&file, len, from)
    }

    /// Returns how many bytes of the segment must be read at most to reach `goal`.
    pub fn cost(&self, snapshot: &Snapshot, format: impl Into<Option<Format>>, goal: Goal) -> u64 {
        let format = format.into();
        /// The distance between two index entries, in bytes. It is larger than the default.
        const INDEX_GRAIN: u64 = 64 * 1024;
        if !self.segment.is_local() {
            return FETCH_COST;
        }
        let Ok((_, len)) = self.segment.open() else { return 0 };
        if self.is_met(snapshot, format, goal, len) {
            return 0;
        }
        let all = self.unmeasured(snapshot, format);
        let Goal::Offset(offset) = goal else { return all };
        match self.segment.start_near(offset) {
            Ok(near) if near.position.0 > 0 => {
                let frontier = len.saturating_sub(all);
                near.position.0.saturating_sub(frontier).saturating_add(INDEX_GRAIN).min(all)
            }
            _ => all,
        }
    }

    /// Whether the end was reached and nothing was appended since, or blocks are measured beyond the snapshot's bound.
    fn has_ended(&self, measured: &MeasuredBlocks, snapshot: &Snapshot, len: u64) -> bool {
        let (bound, version) = (snapshot.bound(), self.segment.version());
        measured.ended.is_some_and(|ended| {
            // A batch that was being written is damage if another segment follows. Then it must be reported.
            let is_judged =
                !ended.unreadable || ended.at.next_segment_offset == self.segment.next_segment_offset();
            let is_same = ended.len >= len && ended.bound == bound && ended.version >= version;
            // Without a bound, the end was that of the file. The first open transaction may have come since.
            (ended.bound > bound && ended.bound < Offset(i64::MAX)) || is_same && is_judged
        })
    }

    fn is_met(&self, snapshot: &Snapshot, format: Option<Format>, goal: Goal, len: u64) -> bool {
        let measured = self.measured.read();
        let known = measured.layout.measured(format);
        let reached = match goal {
            Goal::Byte(at) => format.is_none_or(|format| measured.layout.output(format) > at),
            Goal::Offset(offset) => {
                let last = known.checked_sub(1).and_then(|last| measured.layout.blocks.get(last));
                last.is_some_and(|block| block.last() >= offset)
            }
            Goal::Records(count) => measured.layout.blocks.last().is_some_and(|b| b.records_end() >= count),
            Goal::End => false,
        };
        reached
            || self.has_ended(&measured, snapshot, len) && known >= measured.blocks_below(snapshot.bound())
    }

    /// The number of blocks that can't grow.
    fn known(&self, snapshot: &Snapshot, len: u64) -> usize {
        let measured = self.measured.read();
        let at_end = self.has_ended(&measured, snapshot, len);
        let all = measured.layout.blocks.len() - usize::from(measured.open && !at_end);
        all.min(measured.blocks_below(snapshot.bound()))
    }

    /// Measures `format` in blocks that are known from other formats. Returns the number of read bytes.
    fn measure_known(
        &self,
        snapshot: &Snapshot,
        format: Format,
        len: u64,
        turn: &mut MutexGuard<'_, ()>,
    ) -> Result<u64, LogError> {
        let mut read = 0;
        let known = self.known(snapshot, len);
        let next = || {
            let measured = self.measured.read();
            let index = measured.layout.measured(Some(format));
            measured.layout.blocks.get(index).copied().filter(|_| index < known)
        };
        while read < STEP_BYTES {
            let Some(block) = next() else { break };
            let (start, end) = block.span();
            let measure = || self.output_in_block(snapshot, format, &block, Offset(i64::MAX), Edge::Start);
            // Readers of other formats must not wait for a schema. They may change the map meanwhile.
            let may_wait = snapshot.renderer.schemas_for(format).is_some();
            let output = if may_wait { MutexGuard::unlocked(turn, measure) } else { measure() }?;
            if next() == Some(block) {
                self.measured.write().layout.push_output(format, output);
            }
            read += end - start;
        }
        Ok(read)
    }

    /// Measures new batches, beginning with the last block if it may grow. Returns the number of read bytes, and the schemas that the
    /// next batch needs.
    fn measure_new(
        &self,
        snapshot: &Snapshot,
        format: Option<Format>,
        goal: Goal,
        (file, len): (&LogFile, u64),
        next_segment_offset: Offset,
    ) -> Result<(u64, Unprepared), LogError> {
        if self.reached().is_some_and(|last| last >= snapshot.bound()) {
            return Err(LogError::Overtaken { path: self.segment.path.clone() });
        }
        let version = self.segment.version();
        let Reopened { start, after_damage, index } = self.reopen(next_segment_offset);
        snapshot.problems.forget_from(&self.segment, start.position, snapshot.isolation());
        let reader = snapshot
            .reader_of_blocks(&self.segment, format)?
            .noting_schemas(&self.schemas)
            .within(Offset(i64::MIN)..snapshot.bound());
        let scan = Scan::new(&reader, self.segment.scanner(file.clone(), len, start));
        let mut frontier = Frontier::new(&reader, start, after_damage);
        if format.is_some_and(|format| !format.is_of_batches() && goal == Goal::Byte(self.output(format))) {
            frontier.early = Some(EarlyOutput::new(snapshot.shared.buffers.clone()));
        }
        // Work in the background leaves the other cores to a broker on the same machine.
        let is_urgent =
            goal == Goal::End && !snapshot.is_background() && len > start.position.plus(STEP_BYTES).0;
        let is_slow = frontier.early.is_some()
            && !snapshot.is_background()
            && len > start.position.plus(PARALLEL_RENDER_BYTES).0
            && format.is_some_and(|format| {
                self.measured.read().summary.has_slow_codec()
                    || snapshot.renderer.schemas_for(format).is_some()
                        && snapshot.renderer.has_decoded(format)
            });
        // In a bucket the steps begin small and double, so that a few records don't cost megabytes.
        let least = if snapshot.partition.has_far_files() { FIRST_FAR_STEP_BYTES } else { STEP_BYTES };
        let step = start.position.since(self.start.position).clamp(least, STEP_BYTES);
        match (is_urgent, is_slow) {
            (true, _) => frontier.advance_on_all_cores(scan),
            (_, true) => frontier.render_on_all_cores(scan, step),
            _ => frontier.advance(scan, step),
        }?;
        frontier.offer_output(snapshot, self);
        let Frontier { at, ended, unprepared, .. } = frontier;
        // The last block must not get shorter, which it would if one of its own batches needs a schema.
        if !unprepared.is_empty() && frontier.building.map(|block| block.finish(0).0.last()) < self.reached()
        {
            return Ok((0, unprepared));
        }
        // Change everything under one lock, so that other threads never see a part of the changes.
        let mut measured = self.measured.write();
        measured.open = frontier.building.is_some();
        let blocks: Vec<_> = frontier.full.into_iter().chain(frontier.building).collect();
        measured.layout.replace(index, &blocks, format);
        measured.summary.merge(&frontier.summary);
        measured.last = frontier.last;
        measured.summarized = measured.layout.blocks.len();
        measured.at = Some(at);
        measured.after_damage = frontier.after_damage;
        measured.ended =
            ended.map(|unreadable| MeasuredEnd { len, bound: snapshot.bound(), at, unreadable, version });
        Ok((at.position.since(start.position), unprepared))
    }

    /// Returns the position at which measuring continues. The last block is measured again if it may have grown.
    fn reopen(&self, next_segment_offset: Offset) -> Reopened {
        let mut measured = self.measured.write();
        let start = Start { next_segment_offset, ..measured.at.unwrap_or(self.start) };
        let index = measured.layout.blocks.len();
        let may_grow = |block: &&Block| measured.open && block.span().1 == start.position.0;
        let Some(block) = measured.layout.blocks.last().filter(may_grow).copied() else {
            let last = std::mem::take(&mut measured.last);
            measured.summary.merge(&last);
            measured.open = false;
            return Reopened { start, after_damage: measured.after_damage, index };
        };
        let before = index.checked_sub(2).and_then(|before| measured.layout.blocks.get(before));
        let expected = before.map_or(self.start.expected, |before| before.last().next());
        let after_damage = block.is_after_damage();
        let context = Context { is_after_damage: after_damage, ..start.context };
        let start = Start { position: Position(block.span().0), expected, context, ..start };
        Reopened { start, after_damage, index: index - 1 }
    }
}

/// The position at which measuring continues.
struct Reopened {
    start: Start,
    /// Whether there is damage just before it.
    after_damage: bool,
    /// The index of the block that begins there.
    index: usize,
}
