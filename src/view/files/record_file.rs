//! A range of a partition's records as the bytes of one file, such as `log` or `100..200.jsonl`.
//!
//! The file consists of one part for each segment, in order. The first part may begin in the middle of its
//! segment, and the last part may end there.

mod parts;
mod places;

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use parking_lot::{Mutex, MutexGuard};

use crate::log::LogError;
use crate::log::partition::{Continuity, Partition};
use crate::units::Offset;
use crate::view::caches::layout::to_index;
use crate::view::caches::reply_bytes::ReplyBytes;
use crate::view::caches::segment_map::{BlockInFile, SegmentMap};
use crate::view::error::{ViewError, damaged};
use crate::view::files::ahead::{BlockToRender, Reader};
use crate::view::files::measuring::Goal;
use crate::view::files::progress::Progress;
use crate::view::files::record_file::parts::{NextPart, Part, Parts};
use crate::view::files::render::Edge;
use crate::view::formats::format::Format;
use crate::view::records::partition_view::PartitionView;
use crate::view::records::snapshot::Snapshot;
use crate::view::scope::CorruptBytes;
use crate::view::scope::{CHEAP_BYTES, Effort, Isolation};

/// A file with the records between two offsets, or from one offset to the log's end, in one format.
#[derive(Debug)]
pub struct RecordFile {
    view: Arc<PartitionView>,
    isolation: Isolation,
    format: Format,
    start: Offset,
    end: Option<Offset>,
    /// The partition's generation when the file was created.
    generation: u64,
    continuity: Continuity,
    /// Whether the file ends with the segment in which it begins.
    is_within_segment: bool,
    /// Whether the file begins shortly before the end of a stored log.
    is_near_end: bool,
    parts: Mutex<Parts>,
    ends: Mutex<Ends>,
}

/// The positions at which the first parts end in the file, as far as they can't change. So a read in the
/// middle of 100,000 segments only looks at the segments that it needs.
#[derive(Debug, Default)]
struct Ends {
    /// The partition's generation. After a truncation, parts may change again.
    generation: u64,
    ends: Vec<u64>,
}

impl RecordFile {
    /// Creates the file. It ends before the offset `end`, or grows with the log if that is `None`.
    pub fn new(
        view: Arc<PartitionView>,
        isolation: Isolation,
        format: Format,
        start: Offset,
        end: Option<Offset>,
    ) -> Self {
        Self {
            generation: view.partition.generation(),
            continuity: Continuity::new(&view.partition),
            view,
            isolation,
            format,
            start,
            end,
            is_within_segment: false,
            is_near_end: false,
            parts: Mutex::default(),
            ends: Mutex::default(),
        }
    }

    /// Ends the file with the segment in which it begins, even if the log goes on.
    #[must_use]
    pub fn within_its_segment(self) -> Self {
        Self { is_within_segment: true, ..self }
    }

    /// If the first segment has no index, the search for the first record begins near its end.
    pub(crate) fn near_end(self) -> Self {
        Self { is_near_end: !self.view.partition.is_live(), ..self }
    }

    /// Finds the first segment, so that it stays readable after retention has deleted it.
    ///
    /// # Errors
    /// If the partition can't be listed.
    pub fn begin(&self) -> Result<(), LogError> {
        self.listed_part(&self.snapshot()?, 0).map(drop)
    }

    fn snapshot(&self) -> Result<Snapshot, LogError> {
        self.view.snapshot(self.isolation)
    }

    /// Returns the size in bytes. `None` if measuring it needs more than `effort`.
    ///
    /// # Errors
    /// If a segment can't be read.
    pub fn size(&self, effort: Effort) -> Result<Option<u64>, ViewError> {
        self.size_in(&self.snapshot()?.in_background(effort == Effort::Background), effort)
    }

    /// Like [`Self::size`], for a file that grows. Also returns the offset before which the counted records end.
    pub(in crate::view) fn size_with_end(&self, effort: Effort) -> Result<Option<(u64, Offset)>, ViewError> {
        let snapshot = self.snapshot()?.in_background(effort == Effort::Background);
        // The end is cheap to find only in a measured log.
        if self.size_in(&snapshot, effort)?.is_none() {
            return Ok(None);
        }
        let mut end = snapshot.listed_anew().end()?.max(self.start);
        loop {
            let size = self.size_in(&snapshot.up_to(end), effort)?;
            // A sealed part counts whole, and a thread with a newer snapshot may have measured one that reaches further.
            match self.parts.lock().last_sealed_offset() {
                Some(last) if last >= end => end = last.next(),
                _ => return Ok(size.map(|size| (size, end))),
            }
        }
    }

    fn size_in(&self, snapshot: &Snapshot, effort: Effort) -> Result<Option<u64>, ViewError> {
        let mut left = match effort {
            Effort::Bytes(bytes) => bytes,
            Effort::All | Effort::Background => u64::MAX,
        };
        let _horizon = self.view.partition.read_ahead_until(self.current_end(snapshot));
        let (mut index, mut total) = self.part_before(u64::MAX);
        loop {
            let part = match effort {
                Effort::Bytes(_) => match self.listed_part(snapshot, index)? {
                    NextPart::Listed(part) => Some(part),
                    NextPart::Missing(_) | NextPart::Closed(_) => return Ok(None),
                    NextPart::End => None,
                },
                Effort::All | Effort::Background => self.part(snapshot, index)?,
            };
            let Some(part) = part else { break };
            let was_final = Self::is_final(snapshot, &part);
            let Some(len) = self.measured_len(snapshot, &part, &mut left)? else { return Ok(None) };
            if !was_final && self.is_followed(snapshot, &part, index)? {
                // The segment was sealed meanwhile. First measure the records that came before that.
                continue;
            }
            total += len;
            // Measuring has noted the damage in the segment. So the partition's problems have all faults of a measured file.
            self.view.hole_behind(&part.map.segment, &self.offsets_behind(snapshot, &part))?;
            if !was_final || self.ends_in(snapshot, &part) {
                break;
            }
            self.note_end(&part, index, total);
            index += 1;
        }
        Ok(Some(total + self.format.header().len() as u64))
    }

    /// Returns the index of the part to begin at when looking for byte `at`, and the part's position in the file. A read
    /// at the end of a part begins with that part, so that it meets the gap behind it.
    fn part_before(&self, at: u64) -> (usize, u64) {
        let Ends { ends, .. } = &*self.ends();
        let index = ends.partition_point(|end| *end < at);
        (index, index.checked_sub(1).and_then(|before| ends.get(before)).copied().unwrap_or(0))
    }

    /// Saves the position at which a part ends, if neither it nor the parts before it can change.
    fn note_end(&self, part: &Part, index: usize, end: u64) {
        let mut ends = self.ends();
        if part.sealed_len().is_some() && ends.ends.len() == index {
            ends.ends.push(end);
            if self.view.partition.live().is_some() {
                self.parts.lock().pass(index);
            }
        }
    }

    fn ends(&self) -> MutexGuard<'_, Ends> {
        let generation = self.view.partition.generation();
        let mut ends = self.ends.lock();
        let last = ends.ends.len().checked_sub(1).and_then(|last| self.parts.lock().open(last).cloned());
        if ends.generation != generation || last.is_some_and(|last| last.sealed_len().is_none()) {
            ends.generation = generation;
            ends.ends.truncate(self.parts.lock().forget_last_positions());
        }
        ends
    }

    /// Measures a part as far as the file needs it, and returns its length. `None` if that reads more than `left`
    /// bytes.
    fn measured_len(
        &self,
        snapshot: &Snapshot,
        part: &Part,
        left: &mut u64,
    ) -> Result<Option<u64>, LogError> {
        if let Some(len) = part.sealed_len.get() {
            return Ok(Some(*len));
        }
        let goal = self.goal(snapshot, part);
        let cost = part.map.cost(snapshot, self.format, goal);
        if cost > *left {
            return Ok(None);
        }
        *left -= cost;
        match part.map.measure_until(snapshot, self.format, goal) {
            Err(LogError::Stale { .. }) if self.has_all_of_deleted(&part.map) => {}
            extended => extended?,
        }
        self.part_len(snapshot, part).map(Some)
    }

    /// Whether a deleted segment is measured to its end. If it was the last one, only a new listing tells where it has ended.
    fn has_all_of_deleted(&self, map: &SegmentMap) -> bool {
        // The search for the next part reports a failed listing.
        let _ = self.view.partition.segments();
        map.is_known_to_its_end(self.format)
    }

    /// Whether a part's segment is sealed, and readers may see all of it.
    fn is_final(snapshot: &Snapshot, part: &Part) -> bool {
        let segment = &part.map.segment;
        !segment.is_active() && segment.next_segment_offset() <= snapshot.bound()
    }

    /// Whether a part's segment, which was the last one before, was sealed meanwhile.
    fn is_followed(&self, snapshot: &Snapshot, part: &Part, index: usize) -> Result<bool, LogError> {
        Ok(!matches!(self.listed_part(snapshot, index + 1)?, NextPart::End) && Self::is_final(snapshot, part))
    }

    /// Whether byte `at` is at most `distance` bytes behind the measured part of the file.
    pub fn is_near(&self, at: u64, distance: u64) -> bool {
        let from = at.saturating_sub(distance).saturating_sub(self.format.header().len() as u64);
        let (index, start) = self.part_before(from);
        let mut left = from - start;
        left == 0
            || self.parts.lock().known_lens(index, self.format).any(|len| {
                left = left.saturating_sub(len);
                left == 0
            })
    }

    pub(crate) fn progress(&self) -> Progress {
        let (index, start) = self.part_before(u64::MAX);
        let parts = self.parts.lock();
        let len = start + parts.known_lens(index, self.format).sum::<u64>();
        let next = parts.last().map_or(self.start, |last| {
            let last_block = last.map.at_output(self.format, last.map.output(self.format).saturating_sub(1));
            last_block.map_or(last.from, |in_file| in_file.block.last().next())
        });
        // The map may be measured far beyond the file's end.
        if self.end.is_some_and(|end| end < next) {
            return Progress {
                len: start,
                next_offsets: Vec::from_iter(parts.open(index).map(|part| part.from)),
            };
        }
        Progress { len, next_offsets: vec![next] }
    }

    /// Measures the segments of the file from the last to the first, while another thread begins with the first.
    ///
    /// # Errors
    /// If a segment can't be read.
    pub fn measure_backward(&self) -> Result<(), ViewError> {
        // A cluster's segments are fetched ahead of one sequential reader, which a second thread would disturb.
        if self.is_within_segment || self.view.partition.is_live() {
            return Ok(());
        }
        let snapshot = &self.snapshot()?.in_background(true);
        let segments = snapshot.segments()?;
        let first = Partition::floor(segments, self.start);
        let end = self.current_end(snapshot);
        for segment in segments.iter().skip(first + 1).rev().filter(|segment| segment.min_offset() < end) {
            let map = snapshot.segment_map(segment);
            if map.is_complete(snapshot, self.format) {
                break;
            }
            map.measure_until(snapshot, self.format, Goal::End)?;
        }
        Ok(())
    }

    /// Appends up to `len` bytes at position `at` to `out`. Fewer only at the end of the file or before damage.
    ///
    /// # Errors
    /// If a segment can't be read. [`ViewError::Damaged`] at damage, with `on_damage=error`.
    pub fn read(&self, at: u64, len: usize, out: &mut ReplyBytes) -> Result<(), ViewError> {
        let (at, len) = self.format.read_header(at, len, out.own());
        let snapshot = &self.snapshot()?;
        let _horizon = self.view.partition.read_ahead_until(self.current_end(snapshot));
        let begun = out.len();
        let goal = begun.saturating_add(len);
        let (mut index, mut part_start) = self.part_before(at);
        while out.len() < goal {
            let Some(part) = self.part(snapshot, index)? else { break };
            let known = part.sealed_len();
            let next = at + (out.len() + len - goal) as u64;
            let was_final = known.is_some() || Self::is_final(snapshot, &part);
            if known.is_none_or(|known| part_start + known > next) {
                match self.read_part(snapshot, &part, next - part_start, goal, out) {
                    // If the segment was sealed meanwhile, first read the records that came before that. If not,
                    // nothing behind it may be read yet.
                    Ok(PartRead::Ended) if !was_final => {
                        if self.is_followed(snapshot, &part, index)? {
                            continue;
                        }
                        if out.len() == begun
                            && part.map.ends_damaged()
                            && self.fails_behind(snapshot, &part)?
                        {
                            return Err(damaged(&part.map.segment, snapshot.end()?));
                        }
                        break;
                    }
                    Ok(PartRead::Ended) => {}
                    Ok(PartRead::Full) => break,
                    // Return the bytes before the damage. The next read fails.
                    Err(ViewError::Damaged { .. }) if out.len() > begun => break,
                    Err(error) => return Err(error),
                }
            }
            part_start += self.part_len(snapshot, &part)?;
            if part_start >= at {
                snapshot.check_transactions_from(part.from)?;
            }
            if part_start >= at && self.fails_behind(snapshot, &part)? {
                let segment = &part.map.segment;
                return if out.len() > begun {
                    Ok(())
                } else {
                    Err(damaged(segment, segment.next_segment_offset()))
                };
            }
            self.note_end(&part, index, part_start);
            index += 1;
        }
        Ok(())
    }

    /// Whether the measured file ends at damage, where a read fails.
    pub(crate) fn fails_at_end(&self) -> bool {
        let fails_at =
            |size| matches!(self.read(size, 1, &mut ReplyBytes::default()), Err(ViewError::Damaged { .. }));
        !self.view.problems.is_empty()
            && self.size(Effort::Bytes(CHEAP_BYTES)).ok().flatten().is_some_and(fails_at)
    }

    /// Called after a read of `len` bytes at `at`. If `reader` reads sequentially, measures and renders the
    /// blocks that it needs next.
    pub fn read_ahead(&self, reader: &Reader, at: u64, len: usize) {
        let (at, len) = self.format.read_header(at, len, &mut Vec::new());
        let Some(wanted) = reader.record_read(at, len) else { return };
        let Some(_one_at_a_time) = reader.reading_ahead.try_lock() else { return };
        // If the reader comes to the same error, it gets it as the result of its read.
        if let Err(error) = self.render_ahead(reader, wanted) {
            tracing::debug!(%error, "nothing is read ahead");
        }
    }

    /// Hands the blocks that contain these bytes to the threads that render ahead.
    fn render_ahead(&self, reader: &Reader, bytes: Range<u64>) -> Result<(), ViewError> {
        let snapshot = &self.snapshot()?;
        let _horizon = self.view.partition.read_ahead_until(self.current_end(snapshot));
        let mut at = bytes.start;
        let (mut index, mut part_start) = self.part_before(at);
        while at < bytes.end {
            // Fetching the next segment is not the job of the thread that serves the reader.
            let NextPart::Listed(part) = self.listed_part(snapshot, index)? else { break };
            if !part.map.segment.is_local() {
                break;
            }
            let skip = self.skip(snapshot, &part)?;
            // One step is measured while other threads render the queued blocks.
            if !self.ends_in(snapshot, &part) {
                part.map.measure_until(
                    snapshot,
                    self.format,
                    Goal::Byte(at.saturating_sub(part_start) + skip),
                )?;
            }
            let part_end = part_start + self.part_len(snapshot, &part)?;
            while at < bytes.end.min(part_end) {
                let Some(in_file) = part.map.at_output(self.format, at - part_start + skip) else {
                    return Ok(());
                };
                let end = (part_start + in_file.end).saturating_sub(skip);
                let wanted = BlockToRender {
                    view: self.view.clone(),
                    map: part.map.clone(),
                    isolation: self.isolation,
                    format: self.format,
                    in_file,
                };
                if !reader.make(&snapshot.shared.ahead, wanted, end) {
                    return Ok(());
                }
                at = end;
            }
            // Where the next part begins is known only when this one is measured to its end.
            if part.sealed_len().is_none() {
                break;
            }
            part_start = part_end;
            index += 1;
        }
        Ok(())
    }

    /// Appends bytes of a part from position `at` on, until `out` has `goal` bytes or the part ends.
    fn read_part(
        &self,
        snapshot: &Snapshot,
        part: &Part,
        at: u64,
        goal: usize,
        out: &mut ReplyBytes,
    ) -> Result<PartRead, ViewError> {
        let (map, format) = (&part.map, self.format);
        if !part.is_entered.swap(true, Ordering::Relaxed) {
            self.view.partition.read_on(part.from..self.current_end(snapshot));
        }
        let mut at = at + self.skip(snapshot, part)?;
        while out.len() < goal {
            match map.measure_until(snapshot, format, Goal::Byte(at)) {
                // A reader that has all of a deleted segment can go on with the next one.
                Err(LogError::Stale { .. }) if self.has_all_of_deleted(map) && map.output(format) <= at => {
                    return Ok(PartRead::Ended);
                }
                extended => extended?,
            }
            snapshot.check_transactions_from(part.from)?;
            if let Some(behind) = self.damage_at(snapshot, map, at)
                && self.view.stops_at_damage()
            {
                return Err(damaged(&map.segment, behind));
            }
            let Some(in_file) = map.at_output(format, at) else { return Ok(PartRead::Ended) };
            let end = self.end_in_block(snapshot, part, &in_file)?;
            if at >= end {
                return Ok(PartRead::Ended);
            }
            let below = in_file.block.last().next().min(self.current_end(snapshot));
            part.continuity.check_within_segment(&self.view.partition, below)?;
            let from = to_index(at - in_file.start);
            let to = to_index(end - in_file.start).min(from.saturating_add(goal - out.len()));
            map.share(snapshot, format, &in_file, from..to, out)?;
            at += (to - from) as u64;
            if at == in_file.end {
                in_file.block.count_as_passed();
            }
        }
        Ok(PartRead::Full)
    }

    /// Returns the offset behind the damage that a read of a map's byte `at` passes.
    fn damage_at(&self, snapshot: &Snapshot, map: &SegmentMap, at: u64) -> Option<Offset> {
        let blocks = (!self.view.scope.skips_faults()).then(|| map.behind_damage_at(self.format, at))?;
        let is_in_file = |one: &&BlockInFile| self.passes(snapshot, one.before, one.block.base());
        blocks.iter().rfind(is_in_file).map(|one| one.block.base())
    }

    /// Obeys `on_damage` for damage or a hole behind the last batch of a part. Returns whether the read has to fail.
    fn fails_behind(&self, snapshot: &Snapshot, part: &Part) -> Result<bool, LogError> {
        let map = &part.map;
        let is_damaged = self.damage_at(snapshot, map, map.output(self.format)).is_some()
            || map.ends_damaged() && self.passes(snapshot, map.reached(), map.segment.next_segment_offset());
        if is_damaged {
            return Ok(self.view.stops_at_damage());
        }
        self.view.fails_behind(&map.segment, &self.offsets_behind(snapshot, part))
    }

    /// Returns the offsets that the file wants behind the last batch of a part.
    fn offsets_behind(&self, snapshot: &Snapshot, part: &Part) -> Range<Offset> {
        let next = part.map.reached().map_or(part.from, Offset::next).max(part.from);
        if self.is_within_segment || part.map.ends_damaged() {
            next..next
        } else {
            next..self.current_end(snapshot)
        }
    }

    /// Whether the file passes corrupt bytes between the offsets `last` and `next`.
    fn passes(&self, snapshot: &Snapshot, last: Option<Offset>, next: Offset) -> bool {
        CorruptBytes(last.map_or(Offset(i64::MIN), Offset::next)..next)
            .lie_in(&(self.start..self.current_end(snapshot)))
    }

    /// Returns the position at which the file ends in this block, or the end of the block.
    fn end_in_block(&self, snapshot: &Snapshot, part: &Part, in_file: &BlockInFile) -> Result<u64, LogError> {
        let end = self.current_end(snapshot);
        if in_file.block.last() < end {
            return Ok(in_file.end);
        }
        Ok(self.cut(snapshot, part, end)?.min(in_file.end))
    }

    fn cut(&self, snapshot: &Snapshot, part: &Part, end: Offset) -> Result<u64, LogError> {
        if self.end != Some(end) {
            // The file ends at the high watermark, which moves. So the result can't be kept.
            return part.map.output_before(snapshot, self.format, end, Edge::End);
        }
        if let Some(cut) = part.cut.get() {
            return Ok(*cut);
        }
        let cut = part.map.output_before(snapshot, self.format, end, Edge::End)?;
        Ok(*part.cut.get_or_init(|| cut))
    }

    /// Returns the part's length as far as the segment is measured.
    fn part_len(&self, snapshot: &Snapshot, part: &Part) -> Result<u64, LogError> {
        if let Some(len) = part.sealed_len() {
            return Ok(len);
        }
        let end = self.current_end(snapshot);
        // Check this before reading the length, since the length can grow until then.
        let map = &part.map;
        let is_complete = Self::is_final(snapshot, part)
            && (map.is_complete(snapshot, self.format) || map.is_known_to_its_end(self.format));
        let reaches_end = map.at_offset(self.format, end).is_ok();
        let output = if reaches_end { self.cut(snapshot, part, end)? } else { map.output(self.format) };
        let len = output.saturating_sub(self.skip(snapshot, part)?);
        if is_complete && !reaches_end {
            return Ok(*part.sealed_len.get_or_init(|| len));
        }
        Ok(len)
    }

    fn skip(&self, snapshot: &Snapshot, part: &Part) -> Result<u64, LogError> {
        if let Some(skip) = part.skip.get() {
            return Ok(*skip);
        }
        // This snapshot can't measure up to the file's start. A request with a newer one has added the part.
        if snapshot.bound() < part.from {
            return Err(LogError::Overtaken { path: part.map.segment.path.clone() });
        }
        part.map.measure_until(snapshot, self.format, Goal::Offset(part.from))?;
        let skip = part.map.output_before(snapshot, self.format, part.from, Edge::Start)?;
        Ok(*part.skip.get_or_init(|| skip))
    }

    /// The offset before which the file ends now.
    fn current_end(&self, snapshot: &Snapshot) -> Offset {
        self.end.unwrap_or(Offset(i64::MAX)).min(snapshot.limit())
    }

    fn goal(&self, snapshot: &Snapshot, part: &Part) -> Goal {
        if self.ends_in(snapshot, part) { Goal::Offset(self.current_end(snapshot)) } else { Goal::End }
    }

    fn ends_in(&self, snapshot: &Snapshot, part: &Part) -> bool {
        let end = self.current_end(snapshot);
        end <= part.map.segment.next_segment_offset() && end != Offset(i64::MAX)
    }
}

/// The reason why reading a part has stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PartRead {
    /// All requested bytes were read.
    Full,
    /// The part has ended.
    Ended,
}
