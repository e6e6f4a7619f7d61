//! Finds the records of a partition that pass a filter.
//!
//! Segments and blocks without such records are skipped, as far as measurements or the headers of batches tell.

use std::ops::Range;
use std::sync::Arc;

use crate::format::record::Record;
use crate::log::LogError;
use crate::log::keys::Ranges;
use crate::log::keys::hash::hash;
use crate::log::partition::Partition;
use crate::log::segment::Segment;
use crate::units::{Offset, Period, Timestamp};
use crate::view::caches::layout::Block;
use crate::view::caches::segment_map::SegmentMap;
use crate::view::error::ViewError;
use crate::view::files::measuring::Goal;
use crate::view::find::period_end::{PeriodEnd, PeriodSearch};
use crate::view::find::shown_key::ShownKey;
use crate::view::find::table::Rows;
use crate::view::formats::renderer::Renderer;
use crate::view::records::partition_view::PartitionView;
use crate::view::records::snapshot::Snapshot;
use crate::view::scope::{CorruptBytes, FETCH_COST, Isolation};

/// Selects records.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Filter {
    /// All records.
    Everything,
    /// Records with a timestamp in this period.
    Period(Period),
    /// Records with this key.
    Key(Arc<[u8]>),
    /// Records whose key is decoded to one of these texts.
    ShownKey(ShownKey),
    /// The latest record of each key, without tombstones.
    Table(Rows),
}

impl Filter {
    /// Does the reading that has to precede any judgement, unless it takes more than `most_bytes`. Returns whether it is done.
    pub(crate) fn prepare(&self, most_bytes: u64) -> Result<bool, ViewError> {
        if let Self::Table(rows) = self { rows.find(most_bytes) } else { Ok(true) }
    }

    pub(crate) const fn period(&self) -> Option<Period> {
        if let Self::Period(period) = self { Some(*period) } else { None }
    }

    /// Whether a record is selected.
    pub(crate) fn passes(&self, renderer: &Renderer, record: &Record<'_>) -> bool {
        match self {
            Self::Everything => true,
            Self::Period(period) => period.contains(record.timestamp),
            Self::Key(key) => record.key == Some(&**key),
            Self::ShownKey(key) => key.is_of(renderer, record),
            Self::Table(rows) => rows.contains(record.offset),
        }
    }

    /// Returns the time by which a record is merged with other partitions. A table has one partition after the other.
    pub(crate) const fn merge_time(&self, timestamp: Timestamp) -> Timestamp {
        if matches!(self, Self::Table(_)) { Timestamp(0) } else { timestamp }
    }

    /// Whether some records of a block pass, and whether all of them do, as far as the measurement tells.
    fn judge(&self, block: &Block) -> (bool, bool) {
        match (self, block.timestamps()) {
            (_, None) => (false, false),
            (Self::Everything, Some(_)) => (true, true),
            (Self::Period(period), Some((smallest, largest))) => {
                let all = smallest.0 >= 0 && period.from <= smallest && largest < period.to;
                (period.overlaps(smallest, largest), all)
            }
            (Self::Key(_) | Self::ShownKey(_), Some(_)) => (true, false),
            (Self::Table(rows), Some(_)) => (rows.count(&(block.base()..block.last().next())) > 0, false),
        }
    }
}

/// The records that pass a filter, within a range of offsets.
#[derive(Debug, Clone)]
pub struct Passing {
    /// The partition.
    pub view: Arc<PartitionView>,
    /// Which records of transactions are shown.
    pub isolation: Isolation,
    /// Selects the records.
    pub filter: Filter,
    /// Records outside this range are ignored.
    pub range: Range<Offset>,
}

impl Snapshot {
    /// Returns the offsets of a live cluster that the index of a look-up by key has ruled out for this filter.
    pub(super) fn fetched_skips(&self, filter: &Filter) -> Result<Ranges, LogError> {
        match filter {
            _ if !self.partition.is_live() => Ok(Ranges::default()),
            Filter::Key(key) => self.keys().skips(&self.partition, &[hash(key)], None),
            Filter::ShownKey(key) => self.shown_keys().skips(&self.partition, &key.hashes(), None),
            Filter::Everything | Filter::Period(_) | Filter::Table(_) => Ok(Ranges::default()),
        }
    }
}

impl Passing {
    /// Returns the offset from which on no record passes. The scan of a table may have gone beyond its range.
    pub(super) fn limit(&self) -> Offset {
        if let Filter::Table(rows) = &self.filter {
            rows.offsets().end.max(self.range.end)
        } else {
            self.range.end
        }
    }

    /// Whether a record is selected and has one of these offsets.
    pub(super) fn wants(&self, record: &Record<'_>, offsets: Range<Offset>) -> bool {
        offsets.contains(&record.offset) && self.filter.passes(&self.view.renderer, record)
    }

    /// Returns the current state of the partition.
    pub(in crate::view) fn snapshot(&self) -> Result<Snapshot, LogError> {
        self.view.snapshot(self.isolation)
    }

    /// Returns the offset after the last record that may pass now.
    ///
    /// # Errors
    /// If the log can't be read.
    pub fn end(&self) -> Result<Offset, LogError> {
        Ok(self.snapshot()?.end()?.min(self.limit()))
    }

    /// Makes one step, unless that reads more than `left` bytes.
    ///
    /// # Errors
    /// If the log can't be read.
    pub(super) fn step(
        &self,
        snapshot: &Snapshot,
        search: Option<&PeriodSearch>,
        walk: &mut Walk,
        left: &mut u64,
    ) -> Result<Step, LogError> {
        let from = walk.finished_to;
        let is_far_period = matches!(self.filter, Filter::Period(_)) && snapshot.partition.has_far_files();
        let step = match walk.map.clone() {
            None if snapshot.partition.is_live() || is_far_period => {
                self.next_fetched_segment(snapshot, search, walk, left)?
            }
            None => self.next_segment(snapshot, walk, left)?,
            Some((map, stop)) => self.next_block(snapshot, walk, left, &map, stop)?,
        };
        snapshot.check_transactions_from(from)?;
        if matches!(step, Step::On | Step::Done)
            && let Some(segment) = self.fails_at_skipped_hole(snapshot, walk)?
        {
            return Ok(Step::Damage(snapshot.segment_map(&segment), segment.next_segment_offset()));
        }
        Ok(step)
    }

    /// Returns the segment before a hole at which the reader has to stop. A period on a disk skips segments, but a hole may have had
    /// records of any time.
    pub(super) fn fails_at_skipped_hole(
        &self,
        snapshot: &Snapshot,
        walk: &mut Walk,
    ) -> Result<Option<Arc<Segment>>, LogError> {
        let is_on_disk = !snapshot.partition.is_live() && !snapshot.partition.has_far_files();
        if !(is_on_disk && matches!(self.filter, Filter::Period(_)) && self.view.scope.stops_at_faults()) {
            return Ok(None);
        }
        let passed = walk.judged_to.max(snapshot.start()?)..walk.finished_to.min(self.limit());
        for segment in snapshot.segments_in(passed.clone())? {
            let segment = segment?;
            if segment.next_segment_offset() <= walk.finished_to
                && self.view.fails_behind(&segment, &passed)?
            {
                return Ok(Some(segment));
            }
        }
        walk.judged_to = walk.finished_to;
        Ok(None)
    }

    /// Finds the next segment that may have records to select, or makes a step towards it.
    fn next_segment(&self, snapshot: &Snapshot, walk: &mut Walk, left: &mut u64) -> Result<Step, LogError> {
        let (from, end) = (walk.finished_to, self.limit().min(snapshot.limit()));
        if from >= end {
            return Ok(Step::Done);
        }
        // The segments are listed again, because another reader with a newer snapshot may have continued this walk.
        let segments = self.view.partition.segments()?;
        let before = *left;
        for segment in segments.iter().skip(Partition::holder(&segments, from)?) {
            // Segments that cost nothing are skipped at once. After any other one the step ends, so that readers get a
            // turn.
            if segment.min_offset() >= end {
                break;
            }
            if *left != before {
                return Ok(Step::On);
            }
            let offsets = match self.filter {
                Filter::Period(period) => snapshot.offsets_of(segment, period, left)?,
                _ => Some((segment.min_offset(), segment.next_segment_offset())),
            };
            let Some((first, stop)) = offsets else {
                return Ok(if walk.finished_to > from { Step::On } else { Step::TooExpensive });
            };
            let (first, stop) =
                (first.max(walk.finished_to), stop.min(end).min(segment.next_segment_offset()));
            if first < stop {
                let map = self.map_from(snapshot, segment, first)?;
                walk.map = Some((map, stop));
                walk.finished_to = first;
                return Ok(Step::On);
            }
            walk.finished_to = segment.next_segment_offset();
        }
        // If the last segment was sealed meanwhile, another one follows that is not in this list.
        Ok(if walk.finished_to > from { Step::On } else { Step::Done })
    }

    /// Returns the first offset that may pass. A cluster or a bucket finds the first record of a period; `None` if it has none.
    pub(super) fn first_offset(&self) -> Result<Option<Offset>, LogError> {
        let Filter::Period(period) = self.filter else { return Ok(Some(self.range.start)) };
        Ok(match self.view.first_by_time_from(period.from, self.range.start)? {
            Some(found) => found.map(|(first, _)| first.max(self.range.start)),
            None => Some(self.range.start),
        })
    }

    /// Like [`Self::next_segment`], for a live cluster, and for periods in a bucket. It reads as little of the log as it can.
    fn next_fetched_segment(
        &self,
        snapshot: &Snapshot,
        search: Option<&PeriodSearch>,
        walk: &mut Walk,
        left: &mut u64,
    ) -> Result<Step, LogError> {
        let partition = &snapshot.partition;
        if let (Filter::Period(_), None) = (&self.filter, &walk.period_end) {
            let Some(first) = self.first_offset()? else { return Ok(Step::Done) };
            // A walk begins after the first record only if it continues behind a record of the period.
            walk.period_end =
                Some(if first < walk.finished_to { PeriodEnd::after_record() } else { PeriodEnd::default() });
            walk.finished_to = walk.finished_to.max(first);
        }
        let log_end = self.limit().min(snapshot.limit());
        let end = walk.period_end.and_then(|search| search.found()).unwrap_or(log_end);
        let skips = match &walk.skips {
            Some(skips) => skips,
            None => walk.skips.insert(Arc::new(snapshot.fetched_skips(&self.filter)?)),
        };
        let Some(Range { start: from, end }) = skips.outside(walk.finished_to..end).next() else {
            return Ok(Step::Done);
        };
        walk.finished_to = from;
        if *left < FETCH_COST && partition.must_fetch(from)? {
            return Ok(Step::TooExpensive);
        }
        let Some(segment) = partition.fetch_segment(from..end)? else { return Ok(Step::Done) };
        let mut stop = end.min(segment.next_segment_offset());
        if let Some((search, period_end)) = search.zip(walk.period_end.as_mut()) {
            let Some(rest) = left.checked_sub(segment.estimated_len()?) else {
                return Ok(Step::TooExpensive);
            };
            *left = rest;
            if let Some(found) = search.scan(period_end, &self.view, &segment, from..end)? {
                stop = found;
                search.conclude(&self.view, *period_end, end);
            }
        }
        walk.map = Some((self.map_from(snapshot, &segment, from)?, stop));
        Ok(Step::On)
    }

    /// Returns the segment map with the blocks of a segment from the offset `first` on.
    fn map_from(
        &self,
        snapshot: &Snapshot,
        segment: &Arc<Segment>,
        first: Offset,
    ) -> Result<Arc<SegmentMap>, LogError> {
        // Records of a period may be anywhere after `first`, so a sealed segment is read completely. Then its
        // measurement is worth keeping.
        let is_for_good = matches!(self.filter, Filter::Period(_)) && !segment.is_active();
        match is_for_good && !snapshot.partition.has_far_files() {
            true => Ok(snapshot.segment_map(segment)),
            false => snapshot.segment_map_near(segment, None, first),
        }
    }

    /// Finds the next block of a segment map that may have records to select.
    fn next_block(
        &self,
        snapshot: &Snapshot,
        walk: &mut Walk,
        left: &mut u64,
        map: &Arc<SegmentMap>,
        stop: Offset,
    ) -> Result<Step, LogError> {
        let next = walk.finished_to;
        // Checked before reading, since the segment may get more records and be sealed meanwhile.
        let stop = stop.min(map.segment.next_segment_offset());
        // Corrupt bytes may follow the last batch of a segment, even if no offset is missing.
        let passes_end = next == map.segment.next_segment_offset() && next < self.limit();
        if next >= stop && (!passes_end || self.view.scope.skips_faults()) {
            self.leave_map(walk, stop);
            return Ok(Step::On);
        }
        let cost = map.cost(snapshot, None, Goal::Offset(next));
        if cost > *left {
            return Ok(Step::TooExpensive);
        }
        *left -= cost;
        map.measure_until(snapshot, None, Goal::Offset(next))?;
        let is_judged =
            |block: &Block| block.base() >= stop || block.is_after_damage() || self.filter.judge(block).0;
        let (next, block) = map.first_block(next, is_judged);
        let block = block.filter(|block| block.base() < stop);
        let gap_end = block.map_or(stop, |block| block.base());
        let is_damaged = match &block {
            Some(block) => block.is_after_damage(),
            None => map.ends_damaged(),
        };
        // A walk within a block has passed the bytes before it.
        let is_ahead = is_damaged && next <= gap_end;
        let wanted = self.range.start..self.limit();
        if is_ahead && CorruptBytes(next..gap_end).lie_in(&wanted) && self.view.stops_at_damage() {
            return Ok(Step::Damage(map.clone(), gap_end));
        }
        let Some(block) = block else {
            // The active segment may still grow, so the walk stays in it.
            if stop == Offset(i64::MAX) {
                // A cluster's new records may be in another segment, which only a new listing shows.
                let partition = &self.view.partition;
                let is_sealed =
                    partition.is_live() && partition.segments().map(|_| !map.segment.is_active())?;
                return Ok(if is_sealed { Step::On } else { Step::Done });
            }
            let has_ended = map.reached().is_none_or(|last| last < next);
            if has_ended && self.view.fails_behind(&map.segment, &(next..stop))? {
                return Ok(Step::Damage(map.clone(), stop));
            }
            self.leave_map(walk, stop);
            return Ok(Step::On);
        };
        walk.finished_to = block.last().next();
        block.count_as_passed();
        let (some, all) = self.filter.judge(&block);
        let until = walk.period_end.and_then(|search| search.found()).unwrap_or_else(|| self.limit());
        Ok(if some {
            Step::Block(Candidate { map: map.clone(), block, from: next, until, all })
        } else {
            Step::On
        })
    }

    /// Leaves a segment map, to continue in the next segment. If only a part of this segment is visible yet, continues in it
    /// later.
    fn leave_map(&self, walk: &mut Walk, stop: Offset) {
        let Some((map, _)) = walk.map.take() else { return };
        walk.finished_to = walk.finished_to.max(stop);
        // No record of the period is after `stop` in a sealed segment.
        if matches!(self.filter, Filter::Period(_)) && !map.segment.is_active() {
            walk.finished_to = walk.finished_to.max(map.segment.next_segment_offset());
        }
    }
}

/// A position between the blocks of a partition.
#[derive(Debug, Clone)]
pub(super) struct Walk {
    /// All records below this offset are finished.
    finished_to: Offset,
    /// See [`Passing::fails_at_skipped_hole`]. It has looked at the offsets below this one.
    judged_to: Offset,
    /// The current segment map, and the offset at which to leave it.
    map: Option<(Arc<SegmentMap>, Offset)>,
    /// On a live cluster: the search for the offset at which to stop reading a period.
    period_end: Option<PeriodEnd>,
    /// On a live cluster: the offsets that can't have the wanted key.
    skips: Option<Arc<Ranges>>,
}

impl Walk {
    /// Begins at an offset.
    pub(super) const fn from(offset: Offset) -> Self {
        Self { finished_to: offset, judged_to: offset, map: None, period_end: None, skips: None }
    }

    pub(super) fn skip_to(&mut self, offset: Offset) {
        if self.finished_to < offset {
            *self = Self { judged_to: self.judged_to, ..Self::from(offset) };
        }
    }

    /// Returns the offset below which all records are finished.
    pub(super) const fn finished_to(&self) -> Offset {
        self.finished_to
    }
}

/// The result of a step.
#[derive(Debug)]
pub(super) enum Step {
    /// Nothing was found yet.
    On,
    /// A block that may have records to select.
    Block(Candidate),
    /// Damage before this offset, with `on_damage=error`.
    Damage(Arc<SegmentMap>, Offset),
    /// The end was reached.
    Done,
    /// The next step would read more than allowed.
    TooExpensive,
}

/// A block that may have records to select.
#[derive(Debug, Clone)]
pub(super) struct Candidate {
    pub(super) map: Arc<SegmentMap>,
    pub(super) block: Block,
    /// The first offset that matters. Records before it were finished when the block was shorter.
    pub(super) from: Offset,
    /// The offset at which the search ends. That may be within the block.
    pub(super) until: Offset,
    /// Whether all records of the block are selected.
    pub(super) all: bool,
}
