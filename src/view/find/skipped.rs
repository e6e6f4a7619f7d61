//! Judges the offsets that a look-up by time or by count has skipped. No reader of its result would meet their gaps.

use std::ops::{ControlFlow, Range};
use std::path::PathBuf;

use crate::log::LogError;
use crate::log::gap::{Cause, Gap};
use crate::log::partition::ALL_OFFSETS;
use crate::log::segment::Segment;
use crate::units::{Offset, Timestamp};
use crate::view::error::ViewError;
use crate::view::find::cursor::Cursor;
use crate::view::records::snapshot::Snapshot;

impl Snapshot {
    /// Returns the gaps before the offset to which `time` has led.
    ///
    /// Timestamps may be out of order, so each of them may have had records of that time, unless a time index rules that out.
    pub(crate) fn gaps_skipped_by_time(&self, time: Timestamp, offset: Offset) -> Result<Vec<Gap>, LogError> {
        if self.partition.is_live() {
            return Ok(Vec::new());
        }
        let mut gaps = self.partition.noted_losses(&(ALL_OFFSETS.start..self.start()?));
        let Some(previous) = self.previous_record(offset)? else {
            gaps.extend(self.partition.start_in_doubt()?);
            gaps.extend(self.gaps_in(self.start()?..offset)?);
            return Ok(gaps);
        };
        let earlier = self.first_fault_before(time, previous)?.map(|place| {
            let text =
                "records are missing or corrupt before the start time, and their timestamps may be later";
            Gap::at(&place, Cause::Lost, text)
        });
        gaps.extend(earlier.into_iter().chain(self.unsearched_uploads(time)?));
        gaps.extend(self.gaps_in(previous.next()..offset)?);
        Ok(gaps)
    }

    /// The warning names only the topic, so that it is given once for a thousand partitions.
    pub(crate) fn unsearched_uploads(&self, time: Timestamp) -> Result<Option<Gap>, LogError> {
        const TEXT: &str = "segments that were uploaded over an hour before the requested time were not searched. They matter if \
            timestamps are in the future; -o by_time=exact searches them";
        let topic = self.partition.name.topic.as_ref();
        Ok(self.unsearched_below(time)?.map(|_| Gap::at(topic, Cause::Unexplained, TEXT)))
    }

    /// Like [`Self::first_at`], and obeys `on_damage` for the gaps that may hide an earlier answer.
    pub(crate) fn checked_first_at(&self, time: Timestamp) -> Result<Option<Offset>, ViewError> {
        let found = self.first_at(time)?;
        let offset = found.map_or_else(|| self.end(), Ok)?;
        self.check_uploads(offset.plus(-1)..offset.next())?;
        let mut gaps = self.gaps_skipped_by_time(time, offset)?;
        if found.is_none() {
            gaps.extend(self.gaps_after(&(offset..ALL_OFFSETS.end))?);
        }
        self.obey(gaps).map(|()| found)
    }

    /// Obeys `on_damage` for an answer that depends on the times of all records.
    pub(crate) fn check_all_times(&self) -> Result<(), ViewError> {
        self.check_uploads(ALL_OFFSETS)?;
        for segment in self.segments()?.iter().filter(|_| !self.partition.is_live()) {
            if self.first_damage(segment)?.is_some() {
                self.check_damage(segment.min_offset(), segment.next_segment_offset())?;
            }
        }
        self.check_losses(&ALL_OFFSETS)
    }

    /// Returns the offset at which the last `count` records begin. If there are fewer, a lost start of the log concerns them.
    pub(crate) fn start_of_last(&self, count: u64) -> Result<Offset, ViewError> {
        self.start_of_last_before(ALL_OFFSETS.end, count)
    }

    /// Like [`Self::start_of_last`], for a caller that has already chosen its end. The log may have grown since.
    pub(crate) fn start_of_last_before(&self, end: Offset, count: u64) -> Result<Offset, ViewError> {
        let found = self.nth_before(end, count)?;
        let wanted = found.unwrap_or(ALL_OFFSETS.start)..ALL_OFFSETS.end;
        self.check_uploads(wanted.clone())?;
        self.obey(self.gaps_before(&wanted)?)?;
        Ok(found.map_or_else(|| self.start(), Ok)?)
    }

    /// Obeys `on_damage` for offsets whose records were counted. Counting has logged their damage.
    pub(crate) fn check_counted(&self, offsets: Range<Offset>) -> Result<(), ViewError> {
        self.check_uploads(offsets.clone())?;
        self.check_known_damage(offsets.start.max(self.start()?), self.end_up_to(offsets.end)?)?;
        self.check_losses(&offsets)
    }

    /// Fails as stale if a tiered store has other segments for these offsets than the snapshot. The caller then looks again.
    pub(crate) fn check_uploads(&self, offsets: Range<Offset>) -> Result<(), LogError> {
        if self.partition.compare_uploads(offsets)? { Err(self.partition.stale()) } else { Ok(()) }
    }

    fn previous_record(&self, offset: Offset) -> Result<Option<Offset>, LogError> {
        // Counting backwards reads more, and the record is nearly always there.
        let is_adjacent =
            offset > self.start()? && self.record_at(offset.plus(-1), None, |_, _| ())?.is_some();
        if is_adjacent { Ok(Some(offset.plus(-1))) } else { self.nth_before(offset, 1) }
    }

    /// Reads a range of offsets, and returns its gaps.
    fn gaps_in(&self, offsets: Range<Offset>) -> Result<Vec<Gap>, LogError> {
        let mut cursor = Cursor::new(self.view().clone(), offsets);
        match cursor.read_to_end(self, |_, _| ControlFlow::Continue(())) {
            Ok(gaps) => Ok(gaps),
            Err(ViewError::Log(error)) => Err(error),
            Err(ViewError::Damaged { .. } | ViewError::Incomplete(_)) => Ok(cursor.gaps),
        }
    }

    /// Returns the place of a fault that a look-up by time has passed. In a bucket it has only listed the earlier segments.
    fn first_fault_before(&self, time: Timestamp, offset: Offset) -> Result<Option<PathBuf>, LogError> {
        if let Some(lost) = self.partition.start_in_doubt()? {
            return Ok(Some(lost.problem.file));
        }
        let start = self.start()?;
        let is_read = !self.partition.has_far_files();
        let passed = self.segments()?.iter().take_while(|segment| segment.base <= offset);
        for segment in passed.filter(|segment| segment.next_segment_offset() > start) {
            let has_hole = segment.next_segment_offset() <= offset
                && (is_read || self.partition.is_hole_listed(segment))
                && self.partition.hole_in_doubt(segment)?.is_some_and(|hole| hole.is_fault());
            let is_scanned = is_read && !self.is_older_by_index(segment, time);
            if has_hole || is_scanned && self.first_damage(segment)?.is_some_and(|damage| damage < offset) {
                return Ok(Some(segment.path.clone()));
            }
        }
        Ok(None)
    }

    fn first_damage(&self, segment: &Segment) -> Result<Option<Offset>, LogError> {
        // Only a sound segment keeps its largest timestamp.
        if segment.known_largest().is_some() {
            Ok(None)
        } else {
            Ok(self.times(segment)?.first_damage(segment))
        }
    }
}
