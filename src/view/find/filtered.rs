//! Shows the records that pass a filter as one file.
//!
//! The file is made of pieces, which are found as far as they are needed. A piece is either a part of a segment map's output,
//! in which all records pass, or a block in which some do.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use crate::log::LogError;
use crate::units::Offset;
use crate::view::caches::layout::{Block, to_index};
use crate::view::caches::rendered::Rendered;
use crate::view::caches::reply_bytes::ReplyBytes;
use crate::view::caches::segment_map::SegmentMap;
use crate::view::caches::spool::Spool;
use crate::view::error::{ViewError, damaged};
use crate::view::files::measuring::Goal;
use crate::view::files::place::PlaceInLog;
use crate::view::files::progress::Progress;
use crate::view::files::render::{for_each_batch, for_each_record, visit_measured};
use crate::view::find::passing::{Candidate, Filter, Passing, Step, Walk};
use crate::view::find::period_end::PeriodSearch;
use crate::view::formats::format::Format;
use crate::view::records::snapshot::Snapshot;
use crate::view::records::visible::Visible;
use crate::view::scope::Effort;

/// A block that was rendered to learn its length is kept for the next read if it isn't larger.
const KEPT_BYTES: usize = 16 * 1024;

/// The records in a range of offsets that pass a filter, rendered in one format.
#[derive(Debug)]
pub struct Filtered {
    passing: Passing,
    format: Format,
    search: Option<PeriodSearch>,
    generation: u64,
    /// The file has no record below this offset, so retention there doesn't concern it.
    needed_from: Mutex<Offset>,
    found: Mutex<KnownPieces>,
    rendered: Mutex<Option<(usize, Arc<Spool>)>>,
}

/// The known part of the file.
#[derive(Debug)]
struct KnownPieces {
    pieces: Vec<Piece>,
    walk: Walk,
    is_done: bool,
    /// The position that a read has waited for last. Its block is kept, so that it isn't rendered twice.
    wanted: u64,
    /// The damage at which the file ends, if the mount reports damage as an error.
    damage: Option<(Arc<SegmentMap>, Offset)>,
}

/// A part of the file.
#[derive(Debug, Clone)]
struct Piece {
    map: Arc<SegmentMap>,
    source: PieceSource,
    /// The position in the file at which the piece ends.
    end: u64,
}

/// The source of a piece.
#[derive(Debug, Clone, Copy)]
enum PieceSource {
    /// The output of the segment map from this position on.
    Output(u64),
    /// The records in a block that pass, between these offsets. Those before were read when the block was still shorter.
    Block(Block, Offset, Offset),
}

impl Filtered {
    /// Creates the file with these records. `partitions` is the number of those that are merged into one file.
    pub fn new(passing: Passing, format: Format, partitions: usize) -> Self {
        let search =
            passing.filter.period().and_then(|period| PeriodSearch::new(&passing.view, period, partitions));
        let (pieces, walk) = (Vec::new(), Walk::from(passing.range.start));
        let found = KnownPieces { pieces, walk, is_done: false, wanted: u64::MAX, damage: None };
        let (found, rendered) = (Mutex::new(found), Mutex::default());
        let generation = passing.view.partition.generation();
        Self {
            needed_from: Mutex::new(passing.range.start),
            passing,
            format,
            search,
            generation,
            found,
            rendered,
        }
    }

    /// How many bytes were searched beyond the period; 0 for other filters.
    pub(super) fn searched_bytes(&self) -> u64 {
        self.search.as_ref().map_or(0, PeriodSearch::later_bytes)
    }

    /// Passes the segments of a data directory that lie before a period. Call it when the file is opened, since retention may delete
    /// them before the first read. A cluster's period begins at its first record anyway.
    pub(crate) fn pass_older_segments(&self) -> Result<(), LogError> {
        let (Passing { filter, view, .. }, from) = (&self.passing, *self.needed_from.lock());
        if let Filter::Period(period) = filter
            && !view.partition.is_live()
            && !view.partition.has_far_files()
        {
            let first = self.passing.snapshot()?.pass_segments_before(*period, from)?;
            // A segment that is already gone may have had records of the period.
            self.check_from(from)?;
            *self.needed_from.lock() = first;
        }
        Ok(())
    }

    /// Fails if anything from `offset` on has changed since the file was created.
    ///
    /// # Errors
    /// [`LogError::Stale`], or if the partition can't be listed.
    pub(super) fn check_from(&self, offset: Offset) -> Result<(), LogError> {
        let (partition, offset) = (&self.passing.view.partition, offset.max(*self.needed_from.lock()));
        if partition.untouched_since(self.generation)? > offset || partition.first_on_disk()? > offset {
            return Err(partition.stale());
        }
        Ok(())
    }

    /// Obeys `on_damage` for the late records that a period may lack. Call it at the end of the file.
    pub(super) fn check_end(&self) -> Result<(), ViewError> {
        let Some(fault) = self.search.as_ref().and_then(PeriodSearch::fault) else { return Ok(()) };
        let view = &self.passing.view;
        view.scope.check(vec![fault.clone()], &view.shared.warnings)
    }

    pub(super) fn place(&self, offset: Offset) -> PlaceInLog {
        PlaceInLog { partition: self.passing.view.partition.clone(), generation: self.generation, offset }
    }

    /// Adds the partition's path to an error of reading rendered records.
    pub(in crate::view) fn error(&self, error: std::io::Error) -> LogError {
        LogError::io(self.passing.view.partition.origin.path(), "read", error)
    }

    pub(in crate::view) const fn format(&self) -> Format {
        self.format
    }

    /// Returns the offset after the last record that the file may have now.
    ///
    /// # Errors
    /// If the log can't be read.
    pub fn end(&self) -> Result<Offset, LogError> {
        self.passing.end()
    }

    /// Returns the first offset that the file may have; `None` if a live cluster knows that it has no record.
    pub(super) fn first_offset(&self) -> Result<Option<Offset>, LogError> {
        self.passing.first_offset()
    }

    /// Returns the size in bytes; `None` if measuring it needs more than `effort`.
    ///
    /// # Errors
    /// If the log can't be read.
    pub fn size(&self, effort: Effort) -> Result<Option<u64>, ViewError> {
        let mut left = match effort {
            Effort::Bytes(bytes) => bytes,
            Effort::All | Effort::Background => u64::MAX,
        };
        if !self.passing.filter.prepare(left)? {
            return Ok(None);
        }
        let snapshot = &self.passing.snapshot()?.in_background(effort == Effort::Background);
        loop {
            // The lock is released after each step, so that readers get a turn.
            let mut found = self.found.lock();
            match self.find_next_piece(snapshot, &mut found, &mut left)? {
                Some(true) => {}
                Some(false) => return Ok(Some(found.size() + self.format.header().len() as u64)),
                None => return Ok(None),
            }
        }
    }

    /// A step holds the lock while it downloads, and an estimate must not wait for that. So nothing counts as measured meanwhile.
    pub(crate) fn progress(&self) -> Progress {
        let found = self.found.try_lock_for(Duration::from_millis(50));
        let Some(found) = found else {
            return Progress { len: 0, next_offsets: vec![self.passing.range.start] };
        };
        let next = if found.is_done { self.passing.limit() } else { found.walk.finished_to() };
        Progress { len: found.size(), next_offsets: vec![next] }
    }

    /// Whether byte `at` is known, or can be found by reading at most `distance` bytes of the source.
    ///
    /// # Errors
    /// If the log can't be read.
    pub fn is_near(&self, at: u64, distance: u64) -> Result<bool, ViewError> {
        let (mut left, at) = (distance, at.saturating_sub(self.format.header().len() as u64));
        if !self.passing.filter.prepare(left)? {
            return Ok(false);
        }
        let snapshot = &self.passing.snapshot()?;
        loop {
            let mut found = self.found.lock();
            if found.size() > at {
                return Ok(true);
            }
            match self.find_next_piece(snapshot, &mut found, &mut left)? {
                Some(true) => {}
                Some(false) => return Ok(true),
                None => return Ok(false),
            }
        }
    }

    /// Appends up to `len` bytes at position `at` to `out`. Fewer only at the end.
    ///
    /// # Errors
    /// If the log can't be read. [`ViewError::Damaged`] at damage, with `on_damage=error`.
    pub fn read(&self, at: u64, len: usize, out: &mut ReplyBytes) -> Result<(), ViewError> {
        let (at, len) = self.format.read_header(at, len, out.own());
        self.passing.filter.prepare(u64::MAX)?;
        let snapshot = &self.passing.snapshot()?;
        let (begun, goal) = (out.len(), out.len().saturating_add(len));
        while out.len() < goal {
            let at = at + (out.len() - begun) as u64;
            let Some((index, start, piece)) = self.piece_at(snapshot, at)? else {
                let damage = self.found.lock().damage.clone();
                let end = damage
                    .map_or_else(|| self.check_end(), |(map, offset)| Err(damaged(&map.segment, offset)));
                return if out.len() == begun { end } else { Ok(()) };
            };
            let wanted = (at - start)..(piece.end - start).min(at - start + (goal - out.len()) as u64);
            self.share(snapshot, index, &piece, wanted, out)?;
        }
        Ok(())
    }

    /// Whether the measured file ends at a fault, where a read fails.
    pub(crate) fn fails_at_end(&self) -> bool {
        self.found.lock().damage.is_some() || self.check_end().is_err()
    }

    /// Returns the offsets of the first `count` records that pass, and the offset of the last one.
    ///
    /// # Errors
    /// If the log can't be read.
    pub fn offsets(&self, count: usize) -> Result<(Vec<Offset>, Option<Offset>), ViewError> {
        self.size(Effort::All)?;
        if let Some((map, offset)) = &self.found.lock().damage {
            return Err(damaged(&map.segment, *offset));
        }
        self.check_end()?;
        let pieces = self.found.lock().pieces.clone();
        let (mut first, mut last) = (Vec::new(), None);
        let snapshot = &self.passing.snapshot()?;
        let mut start = 0;
        for (number, piece) in pieces.iter().enumerate() {
            if first.len() < count || number + 1 == pieces.len() {
                self.for_each_record(snapshot, piece, piece.end - start, |offset| {
                    if first.len() < count {
                        first.push(offset);
                    }
                    last = Some(offset);
                })?;
            }
            start = piece.end;
        }
        Ok((first, last))
    }

    /// Says which records the file has.
    pub(in crate::view) const fn passing(&self) -> &Passing {
        &self.passing
    }

    /// Renders the next passing records below the offset `end`; `None` if there are no more. They are from one block,
    /// and weigh about `max_weight` at most, unless the first one is larger.
    ///
    /// # Errors
    /// If the log can't be read. [`ViewError::Damaged`] at damage, with `on_damage=error`.
    pub(super) fn next_rendered(
        &self,
        RecordWalk { walk, block }: &mut RecordWalk,
        end: Offset,
        max_weight: usize,
    ) -> Result<Option<Rendered>, ViewError> {
        self.passing.filter.prepare(u64::MAX)?;
        let snapshot = &self.passing.snapshot()?;
        walk.skip_to(*self.needed_from.lock());
        loop {
            if let Some(rest) = block.as_mut().filter(|rest| rest.from < end.min(rest.block.last().next())) {
                let rendered;
                (rendered, rest.from) = self.render_part(snapshot, rest, end, max_weight)?;
                if !rendered.is_empty() {
                    return Ok(Some(rendered));
                }
            }
            if walk.finished_to() >= end {
                let before_hole = self.passing.fails_at_skipped_hole(snapshot, walk)?;
                return before_hole.map_or(Ok(None), |one| Err(damaged(&one, one.next_segment_offset())));
            }
            match self.passing.step(snapshot, self.search.as_ref(), walk, &mut u64::MAX.clone())? {
                Step::On | Step::TooExpensive => {}
                Step::Done => return Ok(None),
                Step::Damage(map, offset) => return Err(damaged(&map.segment, offset)),
                Step::Block(candidate) => *block = Some(candidate),
            }
        }
    }

    fn for_each_record(
        &self,
        snapshot: &Snapshot,
        piece: &Piece,
        len: u64,
        mut visit: impl FnMut(Offset),
    ) -> Result<(), LogError> {
        let mut visit_block = |block: &Block, offsets: Range<Offset>| {
            piece.map.for_each_record(snapshot, block, |record, _| {
                if self.passing.wants(record, offsets.clone()) {
                    visit(record.offset);
                }
                record.offset < self.passing.limit()
            })
        };
        match piece.source {
            PieceSource::Block(block, from, until) => visit_block(&block, from..until),
            PieceSource::Output(from) => {
                let mut at = from;
                while at < from + len {
                    let Some(in_file) = piece.map.at_output(self.format, at) else { break };
                    visit_block(&in_file.block, self.passing.range.clone())?;
                    at = in_file.end.max(at + 1);
                }
                Ok(())
            }
        }
    }

    /// Returns the piece that contains byte `at`, with its index and its first position; `None` at the end.
    fn piece_at(&self, snapshot: &Snapshot, at: u64) -> Result<Option<(usize, u64, Piece)>, ViewError> {
        loop {
            let mut found = self.found.lock();
            let index = found.pieces.partition_point(|piece| piece.end <= at);
            if let Some(piece) = found.pieces.get(index) {
                let before = index.checked_sub(1).and_then(|before| found.pieces.get(before));
                return Ok(Some((index, before.map_or(0, |before| before.end), piece.clone())));
            }
            found.wanted = at;
            if self.find_next_piece(snapshot, &mut found, &mut u64::MAX.clone())? == Some(false) {
                return Ok(None);
            }
        }
    }

    /// Appends the bytes `wanted` of a piece, or only the first of them.
    fn share(
        &self,
        snapshot: &Snapshot,
        index: usize,
        piece: &Piece,
        wanted: Range<u64>,
        out: &mut ReplyBytes,
    ) -> Result<(), LogError> {
        match piece.source {
            PieceSource::Output(from) => {
                let at = from + wanted.start;
                let in_file = piece.map.at_output(self.format, at).ok_or_else(|| piece.map.stale())?;
                let part = to_index(at - in_file.start)
                    ..to_index((from + wanted.end).min(in_file.end) - in_file.start);
                piece.map.share(snapshot, self.format, &in_file, part, out)
            }
            PieceSource::Block(block, from, until) => {
                let kept = self.rendered.lock().clone().filter(|(number, _)| *number == index);
                let bytes = match kept {
                    Some((_, bytes)) => bytes,
                    None => {
                        let candidate = Candidate { map: piece.map.clone(), block, from, until, all: false };
                        let bytes = Arc::new(self.render(snapshot, &candidate)?.into_bytes());
                        *self.rendered.lock() = Some((index, bytes.clone()));
                        bytes
                    }
                };
                let part = to_index(wanted.start)..to_index(wanted.end);
                if bytes.len() < part.end {
                    return Err(piece.map.stale());
                }
                let mut buffer = snapshot.shared.buffers.take_sized(part.len());
                bytes.read(part.start, &mut buffer).map_err(|error| piece.map.segment.error(error))?;
                out.share(&Arc::new(buffer), 0..part.len());
                Ok(())
            }
        }
    }

    /// Renders the records of a block that pass. For a format of whole batches, renders the batches with such records.
    fn render(&self, snapshot: &Snapshot, candidate: &Candidate) -> Result<Rendered, LogError> {
        Ok(self.render_part(snapshot, candidate, self.passing.limit(), usize::MAX)?.0)
    }

    /// Like [`Self::render`], but stops at the offset `end`, and before a record that would exceed `max_weight`. Also
    /// returns the offset at which the rest of the block begins. Formats of whole batches are always rendered completely.
    fn render_part(
        &self,
        snapshot: &Snapshot,
        candidate: &Candidate,
        end: Offset,
        max_weight: usize,
    ) -> Result<(Rendered, Offset), LogError> {
        let Candidate { map, block, from, until, .. } = candidate;
        let (mut rendered, mut rest) = (snapshot.shared.queue(), block.last().next());
        if self.format.is_of_batches() {
            self.render_batches(snapshot, candidate, &mut rendered)?;
        } else {
            let mut pushed = Ok(());
            let reader = map.reader(snapshot, block, Some(self.format))?.within(*from..Offset(i64::MAX));
            reader.optimistically(|reader| {
                (rendered, rest) = (snapshot.shared.queue(), block.last().next());
                for_each_record(reader, block, |record, _| {
                    let weight = record.key.map_or(0, <[u8]>::len) + record.value.map_or(0, <[u8]>::len);
                    if record.offset >= end || !rendered.is_empty() && rendered.weight() + weight > max_weight
                    {
                        rest = record.offset;
                        return false;
                    }
                    if self.passing.wants(record, *from..*until) {
                        pushed = rendered.push_record(&snapshot.renderer, self.format, record);
                    }
                    pushed.is_ok()
                })
            })?;
            pushed.map_err(|error| map.segment.error(error))?;
        }
        snapshot.shared.counts.rendered_bytes.add(rendered.len() as u64);
        Ok((rendered, rest))
    }

    fn render_batches(
        &self,
        snapshot: &Snapshot,
        Candidate { map, block, from, until, .. }: &Candidate,
        rendered: &mut Rendered,
    ) -> Result<(), LogError> {
        let reader = map.reader(snapshot, block, Some(self.format))?.within(*from..*until);
        for_each_batch(&reader, block, |batch, position, workspace| {
            let has_wanted = |records: &mut Visible<'_>| {
                records.any(|record| self.passing.filter.passes(&self.passing.view.renderer, &record))
            };
            if visit_measured(&reader, batch, workspace, has_wanted)? == Some(true) {
                let bytes = reader.batch_output(batch, position, workspace)?;
                rendered.push_batch(batch, bytes).map_err(|error| reader.error(error))?;
            }
            Ok(true)
        })
    }

    /// Finds the next piece, or makes a step towards it. Returns whether there may be more; `None` if a step costs more
    /// than `left`.
    fn find_next_piece(
        &self,
        snapshot: &Snapshot,
        found: &mut KnownPieces,
        left: &mut u64,
    ) -> Result<Option<bool>, ViewError> {
        if found.is_done {
            return Ok(Some(false));
        }
        // If a step costs too much, the walk stays where it was.
        let mut walk = found.walk.clone();
        walk.skip_to(*self.needed_from.lock());
        let step = self.passing.step(snapshot, self.search.as_ref(), &mut walk, left)?;
        self.check_from(found.walk.finished_to())?;
        match step {
            Step::TooExpensive => return Ok(None),
            Step::On => {}
            Step::Done => found.is_done = true,
            Step::Damage(map, offset) => {
                found.damage = Some((map, offset));
                found.is_done = true;
            }
            Step::Block(candidate) => {
                let cost = self.cost(&candidate);
                if cost > *left {
                    return Ok(None);
                }
                *left -= cost;
                self.add(snapshot, found, &candidate)?;
            }
        }
        found.walk = walk;
        Ok(Some(!found.is_done))
    }

    /// Whether all records of a block are in the file, so that a segment map's output can be used.
    fn is_whole(&self, Candidate { block, from, all, .. }: &Candidate) -> bool {
        let is_inside = *from <= block.base() && block.last() < self.passing.limit();
        *all && is_inside && !self.format.is_of_batches()
    }

    /// Returns how many bytes of the source must be read to add a block.
    fn cost(&self, candidate: &Candidate) -> u64 {
        let (start, end) = candidate.block.span();
        let is_known =
            self.is_whole(candidate) && candidate.map.at_offset(self.format, candidate.block.base()).is_ok();
        if is_known { 0 } else { end - start }
    }

    /// Adds the passing records of a block.
    fn add(
        &self,
        snapshot: &Snapshot,
        found: &mut KnownPieces,
        candidate: &Candidate,
    ) -> Result<(), LogError> {
        let Candidate { map, block, from, until, .. } = candidate;
        // A segment map that is measured up to this block can continue cheaply, and needs no memory here.
        if self.is_whole(candidate) {
            let known = map.at_offset(self.format, block.base()).is_ok();
            if known || map.reaches(self.format, block) {
                map.measure_until(snapshot, self.format, Goal::Offset(block.last()))?;
                // The block may have grown since it was found. Then its new records come with the next step.
                let in_file = map.at_offset(self.format, block.last()).ok();
                if let Some(in_file) = in_file.filter(|in_file| in_file.block.last() == block.last()) {
                    found.push_output(map, in_file.start, in_file.end);
                    return Ok(());
                }
            }
        }
        let bytes = self.render(snapshot, candidate)?.into_bytes();
        if bytes.len() == 0 {
            return Ok(());
        }
        let end = found.size() + bytes.len() as u64;
        if bytes.len() <= KEPT_BYTES || (found.size()..end).contains(&found.wanted) {
            *self.rendered.lock() = Some((found.pieces.len(), Arc::new(bytes)));
        }
        found.pieces.push(Piece { map: map.clone(), source: PieceSource::Block(*block, *from, *until), end });
        Ok(())
    }
}

/// A position between the records of a partition, for [`Filtered::next_rendered`].
#[derive(Debug)]
pub(super) struct RecordWalk {
    walk: Walk,
    /// The block that was found last. Its field `from` says how far it is rendered.
    block: Option<Candidate>,
}

impl RecordWalk {
    /// Begins at an offset.
    pub(super) const fn from(offset: Offset) -> Self {
        Self { walk: Walk::from(offset), block: None }
    }

    /// Goes back to one of the records that were rendered last.
    pub(super) const fn go_back_to(&mut self, offset: Offset) {
        if let Some(block) = &mut self.block {
            block.from = offset;
        }
    }
}

impl KnownPieces {
    fn size(&self) -> u64 {
        self.pieces.last().map_or(0, |piece| piece.end)
    }

    /// Adds a part of a segment map's output. Extends the last piece if it ends there.
    fn push_output(&mut self, map: &Arc<SegmentMap>, from: u64, to: u64) {
        let end = self.size() + (to - from);
        let start = self.pieces.len().checked_sub(2).and_then(|before| self.pieces.get(before));
        let start = start.map_or(0, |before| before.end);
        match self.pieces.last_mut() {
            Some(Piece { map: same, source: PieceSource::Output(first), end: last })
                if Arc::ptr_eq(same, map) && *first + (*last - start) == from =>
            {
                *last = end;
            }
            _ if to > from => {
                self.pieces.push(Piece { map: map.clone(), source: PieceSource::Output(from), end });
            }
            _ => {}
        }
    }
}
