//! Finds the n-th record after an offset, before an offset, or from the end. Missing offsets don't count.
//!
//! Segments with a known number of records are skipped. In a measured segment, this takes a search and reading at
//! most one block. Otherwise a part of the segment is measured. When counting backwards, this part begins shortly
//! before the offset and grows until it has enough records.

use std::sync::Arc;

use crate::log::LogError;
use crate::log::segment::Segment;
use crate::units::{Offset, Position};
use crate::view::caches::segment_map::SegmentMap;
use crate::view::files::measuring::Goal;
use crate::view::find::shown;
use crate::view::records::snapshot::Snapshot;
use crate::view::scope::CHEAP_BYTES;

impl Snapshot {
    /// Returns the offset of the `count`-th record from the end. 1 is the last record. `None` if there are fewer.
    ///
    /// # Errors
    /// If the log can't be read.
    pub fn nth_from_end(&self, count: u64) -> Result<Option<Offset>, LogError> {
        self.nth_before(Offset(i64::MAX), count)
    }

    /// Returns the offset of the `count`-th record before `offset`. 1 is the nearest one. `None` if there are fewer.
    ///
    /// # Errors
    /// If the log can't be read.
    pub fn nth_before(&self, offset: Offset, count: u64) -> Result<Option<Offset>, LogError> {
        if count == 0 {
            return Ok(None);
        }
        let (start, mut end) = (self.start()?, self.end()?.min(offset));
        let (mut left, mut distance) = (count, self.partition.first_distance_back(count));
        while start < end {
            let from = end.plus(-distance).max(start);
            match self.nth_before_between((from, end), left)? {
                Ok(found) => return Ok(Some(found)),
                Err(counted) => left -= counted,
            }
            (end, distance) = (from, distance.saturating_mul(8));
        }
        Ok(None)
    }

    /// Counts records backwards between two offsets. If there are too few, `Err` is their number.
    fn nth_before_between(
        &self,
        (start, end): (Offset, Offset),
        count: u64,
    ) -> Result<Result<Offset, u64>, LogError> {
        let segments = match self.partition.is_live() {
            true => self.segments_in(start..end)?.collect::<Result<_, _>>()?,
            false => self.segments()?.clone(),
        };
        let mut left = count;
        for segment in segments.iter().rev().filter(|segment| segment.min_offset() < end) {
            match self.nth_before_in(segment, (start, end), left)? {
                Ok(found) => return Ok(Ok(found)),
                Err(counted) => left -= counted,
            }
            if segment.min_offset() <= start {
                break;
            }
        }
        Ok(Err(count - left))
    }

    /// Counts records backwards within one segment. If it has too few records, `Err` is their number.
    fn nth_before_in(
        &self,
        segment: &Arc<Segment>,
        (start, end): (Offset, Offset),
        count: u64,
    ) -> Result<Result<Offset, u64>, LogError> {
        const FIRST_DISTANCE: u64 = 256 * 1024;
        let below = segment.next_segment_offset();
        let is_all_wanted = start <= segment.min_offset() && below <= end;
        if let Some(records) = shown::known(self, segment).filter(|_| is_all_wanted).map(|shown| shown.count)
        {
            if records < count {
                return Ok(Err(records));
            }
            // No offset is missing, so the result can be computed.
            if i64::try_from(records).is_ok_and(|records| segment.min_offset().plus(records) == below) {
                return Ok(Ok(below.plus(-i64::try_from(count).unwrap_or(i64::MAX))));
            }
        }
        let whole = self.segment_map(segment);
        let goal = if end < segment.next_segment_offset() { Goal::Offset(end) } else { Goal::End };
        let mut distance = FIRST_DISTANCE;
        loop {
            let cheap = whole.cost(self, None, goal) <= CHEAP_BYTES;
            let from = if cheap { segment.start() } else { segment.start_before(end, distance)? };
            let map = match from.position {
                Position(0) => whole.clone(),
                _ => Arc::new(SegmentMap::new(segment.clone(), from, self.isolation())),
            };
            map.measure_until(self, None, goal)?;
            let before_start = map.records_before(self, start)?;
            let before_end = map.records_before(self, end)?;
            let counted = before_end.saturating_sub(before_start);
            if counted >= count {
                let found = map.offset_of_record(self, before_end - count)?;
                return Ok(found.ok_or(counted));
            }
            if map.is_whole() {
                shown::note(self, segment, &map);
                return Ok(Err(counted));
            }
            distance = distance.saturating_mul(8);
        }
    }

    /// Returns the offset of the record with index `count`, counted from `from` on. `None` if there are fewer.
    ///
    /// # Errors
    /// If the log can't be read.
    pub fn nth_at(&self, from: Offset, count: u64) -> Result<Option<Offset>, LogError> {
        let (from, end) = (from.max(self.start()?), self.end()?);
        let mut left = count;
        for segment in self.segments_in(from..end)? {
            let segment = &segment?;
            if let Some(shown) = shown::known(self, segment).filter(|_| from <= segment.min_offset())
                && shown.count <= left
            {
                left -= shown.count;
                continue;
            }
            let map = self.segment_map_near(segment, None, from)?;
            map.measure_until(self, None, Goal::Offset(from))?;
            let before = map.records_before(self, from)?;
            let target = before.saturating_add(left);
            map.measure_until(self, None, Goal::Records(target.saturating_add(1)))?;
            if let Some(found) = map.offset_of_record(self, target)? {
                return Ok(Some(found).filter(|found| *found < end));
            }
            shown::note(self, segment, &map);
            left = left.saturating_sub(map.records().saturating_sub(before));
        }
        Ok(None)
    }
}
