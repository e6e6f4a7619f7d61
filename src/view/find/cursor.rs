//! A position in a partition from which each batch is read exactly once.
//!
//! A cursor goes back at most into its last batch, and needs no measuring. When the log changes, it continues in the next segment after a roll,
//! and in the new file after a compaction. If the last batch that it read is no longer in the log, or if the next one was
//! deleted, it fails. So it never skips records silently, and never mixes old and new ones.

use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use crate::format::batch::{Batch, Header};
use crate::log::LogError;
use crate::log::batches::scan::{Damage, Start};
use crate::log::gap::{Cause, Gap};
use crate::log::partition::{ALL_OFFSETS, Continuity, LocatedBatch, Partition};
use crate::log::problem::{Kind, Problem};
use crate::log::segment::Segment;
use crate::threads::progress;
use crate::units::{LeaderEpoch, Offset, Position};
use crate::view::error::{ViewError, damaged};
use crate::view::formats::format::Format;
use crate::view::records::partition_view::PartitionView;
use crate::view::records::scan::{Found, Scan};
use crate::view::records::snapshot::Snapshot;
use crate::view::records::visible::{BatchDamage, BatchReader, Visible};
use crate::view::scope::CorruptBytes;

/// How many bytes of the source are read before other threads get a turn.
const STEP_BYTES: u64 = 4 * 1024 * 1024;

/// The position of a reader in a partition.
#[derive(Debug)]
pub(crate) struct Cursor {
    pub(crate) view: Arc<PartitionView>,
    /// The next offset to read.
    pub(crate) next: Offset,
    /// A live cluster is fetched ahead up to here.
    pub(crate) end: Offset,
    /// The damage and the hole that the last read has passed.
    pub(crate) gaps: Vec<Gap>,
    /// About so many bytes of the log will be read next; 0 if that is unknown.
    pub(crate) expected_bytes: u64,
    /// The first offset that the reader has wanted, perhaps of an earlier cursor.
    pub(crate) start: Offset,
    at: Option<NextBatch>,
    /// The place of the last batch that was read.
    previous: Option<Start>,
    last: Option<LastBatch>,
    continuity: Continuity,
    /// The offset from which a live cluster was last fetched a second time.
    refetched: Option<Offset>,
}

/// The position at which the next batch begins.
#[derive(Debug)]
struct NextBatch {
    segment: Arc<Segment>,
    start: Start,
}

/// The last batch that was read. If its segment is replaced, the batch must still be in the log.
#[derive(Debug, Clone, Copy)]
struct LastBatch {
    offset: Offset,
    epoch: Option<LeaderEpoch>,
    crc: u32,
    /// Whether a broker could still remove the batch by truncating the log.
    was_active: bool,
}

/// Why reading stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stop {
    /// Enough was read for one call.
    Enough,
    /// The end of the log was reached.
    End,
    /// The next batch isn't visible yet: its transaction is open, or it isn't replicated.
    Limit,
    /// The segment has ended, and another one follows.
    NextSegment,
}

/// The result of working with a batch.
pub(crate) struct Taken {
    pub(crate) damage: Option<BatchDamage>,
    /// Whether the cursor stops behind the batch.
    pub(crate) is_enough: bool,
}

/// Works with the next batch.
type Take<'a> = dyn FnMut(&BatchReader<'_>, &Batch<'_>, Position) -> Result<Taken, LogError> + 'a;

impl Cursor {
    pub(crate) fn new(view: Arc<PartitionView>, offsets: Range<Offset>) -> Self {
        let continuity = Continuity::new(&view.partition);
        Self {
            view,
            next: offsets.start,
            end: offsets.end,
            gaps: Vec::new(),
            expected_bytes: 0,
            start: offsets.start,
            at: None,
            previous: None,
            last: None,
            continuity,
            refetched: None,
        }
    }

    /// Spares the search for the first batch, which begins at `start`.
    pub(crate) fn begin_at(&mut self, segment: Arc<Segment>, start: Start) {
        self.at = Some(NextBatch { segment, start });
    }

    /// Goes on after a failed read, if retention or compaction explains it. Returns the offsets that retention has deleted,
    /// which may be none. `None` if the error stands.
    pub(crate) fn recover(&mut self, error: &ViewError) -> Option<Range<Offset>> {
        let (next, end) = (self.next, self.end);
        if !matches!(error, ViewError::Log(LogError::Stale { .. })) || next >= end {
            return None;
        }
        let start = self.view.partition.log_start().ok()?;
        if start > next {
            *self = Self::new(self.view.clone(), start..end);
            return Some(next..start.min(end));
        }
        self.find_again().then_some(next..next)
    }

    /// Makes the next read look for its batch again, since a segment was replaced during the last one. The cache may have evicted batches
    /// that the cluster has compacted since. Returns false if the reader has to fail.
    pub(super) fn find_again(&mut self) -> bool {
        let is_first_failure = self.refetched.replace(self.next) != Some(self.next);
        if !self.view.partition.is_live() || !is_first_failure || !self.leader_has_last_batch() {
            return false;
        }
        self.at = None;
        true
    }

    /// Whether the leader of a live cluster proves that no truncation has reached the last batch.
    fn leader_has_last_batch(&self) -> bool {
        let Some(LastBatch { offset, epoch, .. }) = self.last else { return true };
        let end = epoch.and_then(|epoch| self.view.partition.known_end_of_epoch(epoch).ok()??);
        end.is_some_and(|end| end > offset)
    }

    /// Continues in the current segment, and calls `visit` with each batch that shows records, until it breaks. The records
    /// include those behind [`Self::end`]. Damage is added to the partition's problems.
    fn read_records(
        &mut self,
        snapshot: &Snapshot,
        mut visit: impl FnMut(&Batch<'_>, Visible<'_>) -> ControlFlow<()>,
    ) -> Result<Stop, ViewError> {
        let end = self.end;
        self.read_segment(snapshot, None, &mut |reader, batch, _| {
            let mut flow = ControlFlow::Continue(());
            let visited = snapshot.shared.with_workspace(|workspace| {
                reader.visit(batch, &mut workspace.decoder, |records| {
                    // A batch shows no record unless all of its records can be read.
                    let all = records.clone();
                    if records.is_readable_to_end() {
                        flow = visit(batch, all);
                    }
                })
            })?;
            Ok(Taken {
                damage: visited.damage,
                is_enough: flow.is_break() || batch.header.last_offset.next() >= end,
            })
        })
    }

    /// Like [`Self::read_records`], but goes on through all segments up to [`Self::end`]. Returns the gaps on the way.
    pub(crate) fn read_to_end(
        &mut self,
        snapshot: &Snapshot,
        mut visit: impl FnMut(&Batch<'_>, Visible<'_>) -> ControlFlow<()>,
    ) -> Result<Vec<Gap>, ViewError> {
        let mut gaps = Vec::new();
        let (mut flow, mut stop) = (ControlFlow::Continue(()), Stop::Enough);
        while flow.is_continue() && self.next < self.end && !matches!(stop, Stop::End | Stop::Limit) {
            stop = self.read_records(&snapshot.listed_anew(), |batch, records| {
                flow = visit(batch, records);
                flow
            })?;
            gaps.append(&mut self.gaps);
        }
        Ok(gaps)
    }

    /// Continues in the current segment. `take` renders in `format`.
    pub(crate) fn read_segment(
        &mut self,
        snapshot: &Snapshot,
        format: Option<Format>,
        take: &mut Take<'_>,
    ) -> Result<Stop, ViewError> {
        self.gaps.clear();
        // The segments are listed before reading, so that a segment which is sealed by then is read to its end.
        let Some(segment) = self.place(snapshot.segments()?)? else { return Ok(Stop::End) };
        // Checked before reading, since the segment may get more records and be sealed meanwhile.
        let was_sealed = !segment.is_active();
        let (from, mut bytes) = (self.next, 0);
        let stop = self.read(snapshot, &segment, format, &mut |reader, batch, position| {
            bytes += batch.bytes.len() as u64;
            take(reader, batch, position)
        });
        progress::count_batches(bytes, self.next.min(self.end).max(from).0.abs_diff(from.0));
        match stop? {
            Stop::End if was_sealed => {
                if let Some(hole) = self.view.hole_behind(&segment, &(self.next..self.end))? {
                    self.pass(hole, &segment, segment.next_segment_offset())?;
                }
                self.next = self.next.max(segment.next_segment_offset());
                self.at = None;
                Ok(Stop::NextSegment)
            }
            // This fails if the cluster refuses to send new records.
            Stop::End if self.view.partition.is_live() => {
                self.view.partition.fetch_segment(self.next..self.end)?;
                Ok(Stop::End)
            }
            reached => Ok(reached),
        }
    }

    /// Like [`Self::read_segment`], but a live cluster is fetched ahead only up to `until`.
    pub(crate) fn read_segment_until(
        &mut self,
        until: Offset,
        snapshot: &Snapshot,
        format: Option<Format>,
        take: &mut Take<'_>,
    ) -> Result<Stop, ViewError> {
        let end = std::mem::replace(&mut self.end, until);
        let stop = self.read_segment(snapshot, format, take);
        self.end = end;
        stop
    }

    /// Goes on at a later offset, without reading the batches before it.
    pub(crate) fn skip_to(&mut self, offset: Offset) {
        self.next = offset;
        self.at = None;
    }

    /// Goes back to an offset within the batch at which the last read has stopped.
    pub(crate) const fn go_back_to(&mut self, offset: Offset) {
        if let (Some(place), Some(start)) = (&mut self.at, self.previous) {
            place.start = start;
            self.next = offset;
        }
    }

    /// Returns the segment in which to continue; `None` if there is none yet.
    fn place(&mut self, segments: &[Arc<Segment>]) -> Result<Option<Arc<Segment>>, ViewError> {
        let known = self.at.as_ref().map(|place| &place.segment);
        let is_listed = known.is_some_and(|segment| {
            let found = segments.binary_search_by_key(&segment.base, |listed| listed.base);
            found.is_ok_and(|at| segments.get(at).is_some_and(|listed| listed.uid == segment.uid))
        });
        if !is_listed {
            let was_replaced = known.is_some();
            self.at = self.find(segments, was_replaced)?;
        }
        self.continuity.check(&self.view.partition, self.next)?;
        Ok(self.at.as_ref().map(|place| place.segment.clone()))
    }

    /// Finds the position of the next offset.
    fn find(&self, segments: &[Arc<Segment>], was_replaced: bool) -> Result<Option<NextBatch>, ViewError> {
        let Some(first) = segments.first() else { return Ok(None) };
        let segment = match self.view.partition.is_live() {
            // A cluster reports its truncations, so the last batch needn't be compared.
            true => self.view.partition.fetch_segment(self.next..self.end)?,
            false if first.min_offset() > self.next || was_replaced && !self.goes_on()? => {
                return Err(LogError::Stale { path: first.path.clone() }.into());
            }
            false => segments.get(Partition::holder(segments, self.next)?).cloned(),
        };
        let Some(segment) = segment else { return Ok(None) };
        Ok(Some(NextBatch { start: segment.start_near(self.next)?, segment }))
    }

    /// Whether the log still continues from the last record that was returned.
    fn goes_on(&self) -> Result<bool, LogError> {
        if self.view.partition.log_end()? < self.next {
            return Ok(false);
        }
        let Some(last) = self.last else { return Ok(true) };
        let found = self.view.partition.find(last.offset)?;
        let Some(LocatedBatch { header, .. }) =
            found.filter(|found| found.header.first_known() <= last.offset)
        else {
            // Compaction removes whole batches, but only from sealed segments. Retention deletes from the front, and
            // rolls the active segment before it deletes that.
            return Ok(!last.was_active
                || self.view.partition.first_on_disk()? > last.offset
                || self.may_be_cleaned(last)?);
        };
        Ok(header.leader_epoch == last.epoch
            && (header.crc == last.crc
                || !last.was_active
                || !header.is_as_written() && self.may_be_cleaned(last)?))
    }

    /// Whether the segment of a batch has been sealed since it was read, and no later leader has replaced the batch.
    fn may_be_cleaned(&self, last: LastBatch) -> Result<bool, LogError> {
        let now = Snapshot::new(self.view.clone());
        let is_sealed = now.segments()?.last().is_some_and(|active| active.base > last.offset);
        let Some(epoch) = last.epoch.filter(|_| is_sealed) else { return Ok(is_sealed) };
        Ok(now.end_of_epoch(epoch)?.is_some_and(|end| end > last.offset))
    }

    /// Reads a segment from the current position on.
    fn read(
        &mut self,
        snapshot: &Snapshot,
        segment: &Arc<Segment>,
        format: Option<Format>,
        take: &mut Take<'_>,
    ) -> Result<Stop, ViewError> {
        let Some(place) = &self.at else { return Ok(Stop::End) };
        // Checked before the length, for the same reason.
        let start = Start { next_segment_offset: segment.next_segment_offset(), ..place.start };
        let (file, len) = segment.open()?;
        if start.position.0 >= len {
            return Ok(Stop::End);
        }
        let limit = snapshot.bound().min(snapshot.limit());
        let reader = snapshot.reader(segment, format, self.next..limit)?;
        let mut scan = Scan::new(&reader, segment.scanner(file, len, start).expecting(self.expected_bytes));
        // Only the next step tells which offsets they may hide.
        let mut corrupt = Vec::new();
        loop {
            let step = scan.step(|batch, position| {
                self.pass_corrupt(&mut corrupt, segment, batch.header.first_known())?;
                self.take(&reader, batch, position, take)
            })?;
            if matches!(step.found, Found::Limit | Found::End(_)) {
                self.pass_corrupt(&mut corrupt, segment, ALL_OFFSETS.end)?;
            }
            let is_enough = match step.found {
                Found::Batch(taken) => taken?,
                Found::Damage(damage) => {
                    corrupt.push(damage);
                    continue;
                }
                Found::Limit => return Ok(Stop::Limit),
                Found::End(tail) => {
                    // The last segment may still grow, so `Snapshot::gaps_after` judges its end.
                    let problem = segment
                        .problem_of_tail(start, &tail)
                        .filter(|_| start.is_sealed() && tail.may_hide_records(start));
                    if let Some(gap) = problem.and_then(Gap::of_damage) {
                        let end = segment.next_segment_offset();
                        self.pass(gap.ending_at(end), segment, end)?;
                    }
                    return Ok(Stop::End);
                }
            };
            self.previous = self
                .at
                .replace(NextBatch { segment: segment.clone(), start: step.after })
                .map(|place| place.start);
            if is_enough || step.after.position.since(start.position) >= STEP_BYTES {
                return Ok(Stop::Enough);
            }
        }
    }

    /// Passes the corrupt bytes before the offset `next`. The search for the first batch may have met some that are no concern.
    fn pass_corrupt(
        &mut self,
        all: &mut Vec<Damage>,
        segment: &Segment,
        next: Offset,
    ) -> Result<(), ViewError> {
        for damage in all.drain(..) {
            if CorruptBytes(damage.expected..next).lie_in(&(self.start..ALL_OFFSETS.end)) {
                let problem = Problem::of_damage(&segment.path, &damage, Kind::of_fault(&damage.fault));
                self.pass(Gap::new(Cause::Damage, problem), segment, damage.expected)?;
            }
        }
        Ok(())
    }

    /// Notes a gap before `offset`, and obeys `on_damage`.
    fn pass(&mut self, gap: Gap, segment: &Segment, offset: Offset) -> Result<(), ViewError> {
        let fails = gap.is_fault() && self.view.stops_at_damage();
        self.gaps.push(gap);
        if fails { Err(damaged(segment, offset)) } else { Ok(()) }
    }

    fn take(
        &mut self,
        reader: &BatchReader<'_>,
        batch: &Batch<'_>,
        position: Position,
        take: &mut Take<'_>,
    ) -> Result<bool, ViewError> {
        let Header { last_offset: offset, leader_epoch: epoch, crc, .. } = batch.header;
        self.last = Some(LastBatch { offset, epoch, crc, was_active: reader.segment.is_active() });
        if offset < self.next {
            return Ok(false);
        }
        let Taken { damage, is_enough } = take(reader, batch, position)?;
        if let Some(damage) = damage {
            let first = batch.header.first_known();
            let problem = reader.note(damage, (position, position.plus(batch.bytes.len() as u64)), first);
            self.pass(Gap::new(Cause::Damage, problem), reader.segment, first)?;
        }
        self.next = offset.next();
        Ok(is_enough)
    }
}
