//! Finds records by time. The times of segments are kept in memory and in the cache.
//!
//! A sealed segment is skipped if its time index shows that it is too old. With `by_time=exact`, no index on a disk is used.

use std::sync::Arc;

use crate::log::LogError;
use crate::log::partition::{ALL_OFFSETS, Partition};
use crate::log::segment::times::{TimeMatch, Times};
use crate::log::segment::{Segment, time_hint};
use crate::log::sidecar::open_if_final;
use crate::log::source::{TimeAnswer, TimeQuery};
use crate::units::{Offset, Period, Timestamp};
use crate::view::find::shown;
use crate::view::records::partition_view::PartitionView;
use crate::view::records::snapshot::Snapshot;
use crate::view::scope::{CHEAP_BYTES, FETCH_COST};

/// The kind of these entries in the cache.
const KIND: &str = "times";
/// A scan of this many bytes costs little more than the check of a time index.
const SMALL_SCAN_BYTES: u64 = 256 * 1024;

/// Finds the first record of a time in one segment, from an offset on.
type Search = fn(&Snapshot, &Segment, Timestamp, Offset) -> Result<Option<Offset>, LogError>;

impl PartitionView {
    /// See [`Partition::first_by_time`](crate::log::partition::Partition::first_by_time).
    pub(super) fn first_by_time_from(
        &self,
        time: Timestamp,
        start: Offset,
    ) -> Result<Option<TimeAnswer>, LogError> {
        let first_searched = self.unsearched_below(time)?.map_or(start, |end| end.max(start));
        self.partition.first_by_time(time, first_searched)
    }

    /// Returns the offset below which a tiered store isn't searched for `time`.
    pub(super) fn unsearched_below(&self, time: Timestamp) -> Result<Option<Offset>, LogError> {
        if self.scope.exact_periods { Ok(None) } else { self.partition.end_of_old_uploads(time) }
    }
}

impl Snapshot {
    /// Returns how many bytes [`Self::times`] would read; `FETCH_COST` if the segment has to be unpacked.
    pub fn times_cost(&self, segment: &Segment) -> u64 {
        if segment.known_largest().is_some() {
            return 0;
        }
        if !segment.is_local() {
            return FETCH_COST;
        }
        let Ok((file, len)) = segment.open() else { return 0 };
        self.shared.times.get(segment.uid, || load(self, segment)).lock().unread(segment, &file, len)
    }

    /// Like [`Self::times_cost`], for a search that begins at `time`. An index that was not checked yet doesn't lower the cost.
    fn search_cost(&self, segment: &Segment, time: Timestamp) -> u64 {
        let is_skipped = segment.known_checked_largest().is_some_and(|largest| largest < time);
        if is_skipped && !self.scope.exact_periods { 0 } else { self.times_cost(segment) }
    }

    /// Whether the time index may replace a scan. The result of an earlier scan always wins.
    fn may_use_index(&self, segment: &Segment) -> bool {
        !self.scope.exact_periods && segment.is_on_disk() && self.times_cost(segment) > SMALL_SCAN_BYTES
    }

    /// Whether the time index shows that a segment has nothing at or after `time`. That includes its corrupt batches.
    pub(super) fn is_older_by_index(&self, segment: &Segment, time: Timestamp) -> bool {
        self.may_use_index(segment) && segment.checked_largest().is_some_and(|largest| largest < time)
    }

    /// Returns the times of a whole segment.
    ///
    /// # Errors
    /// If the segment can't be read.
    pub fn times(&self, segment: &Segment) -> Result<Arc<Times>, LogError> {
        let known = self.shared.times.get(segment.uid, || load(self, segment));
        let mut has_worked = false;
        loop {
            let mut times = known.lock();
            // Checked first, since the segment may get more records and be sealed meanwhile.
            let facts = segment.facts();
            let (file, len) = segment.open()?;
            if times.unread(segment, &file, len) == 0 {
                if let Some(facts) = facts.filter(|_| times.is_all() && times.first_damage(segment).is_none())
                {
                    let _ = facts.largest.set(times.largest());
                }
                let times = times.clone();
                if has_worked {
                    self.shared.times.grew(segment.uid, &known, &times);
                    save(self, segment, &times);
                }
                return Ok(times);
            }
            let read = Arc::make_mut(&mut times).extend(segment)?;
            drop(times);
            has_worked = true;
            if self.is_background() {
                self.shared.pace(read);
            }
        }
    }

    /// Returns a range of offsets in a segment that contains all its records of a period; `None` if that reads more
    /// than `left` bytes. Damage may have had records of any time, so it lies within the range.
    ///
    /// # Errors
    /// If the segment can't be read.
    pub(super) fn offsets_of(
        &self,
        segment: &Arc<Segment>,
        period: Period,
        left: &mut u64,
    ) -> Result<Option<(Offset, Offset)>, LogError> {
        let none = (segment.next_segment_offset(), segment.next_segment_offset());
        let all = (segment.min_offset(), segment.next_segment_offset());
        if let Some(shown) = self.shown(segment) {
            let touches = shown.times.is_some_and(|(smallest, largest)| period.overlaps(smallest, largest));
            let has_damage =
                || shown::known(self, segment).is_none() && self.segment_map(segment).has_damage();
            return Ok(Some(if touches || has_damage() { all } else { none }));
        }
        let cost = self.search_cost(segment, period.from);
        if cost > *left {
            return Ok(None);
        }
        *left -= cost;
        if self.is_older_by_index(segment, period.from) {
            return Ok(Some(none));
        }
        let times = self.times(segment)?;
        Ok(Some(if times.first_damage(segment).is_some() {
            all
        } else {
            times.offsets_of(period).unwrap_or(none)
        }))
    }

    /// Returns the end of the sealed segments from `from` on that have no record of a period, as far as that is cheap to find out.
    pub(super) fn pass_segments_before(&self, period: Period, mut from: Offset) -> Result<Offset, LogError> {
        let (segments, mut cheap) = (self.segments()?, CHEAP_BYTES);
        let later = segments.iter().skip(Partition::holder(segments, from)?);
        for segment in later.take_while(|segment| !segment.is_active()) {
            let mut unlimited = u64::MAX;
            let left = if self.is_older_by_index(segment, period.from) { &mut unlimited } else { &mut cheap };
            if self.offsets_of(segment, period, left)?.is_none_or(|(first, stop)| first < stop) {
                break;
            }
            from = segment.next_segment_offset();
        }
        Ok(from)
    }

    /// Returns the first record at or after `time`, like a broker that answers ListOffsets. Transaction markers and
    /// records of aborted transactions count, too. `None` if there is none before the visible end.
    ///
    /// # Errors
    /// If the log can't be read.
    pub fn first_at(&self, time: Timestamp) -> Result<Option<Offset>, LogError> {
        self.first_visible(time, Self::first_by_scan)
    }

    /// Like [`Self::first_at`], but also uses the time index within the segment that has the record. That scans no segment, and
    /// learns nothing of its damage. So it is only for overviews.
    pub(crate) fn quick_first_at(&self, time: Timestamp) -> Result<Option<Offset>, LogError> {
        self.first_visible(time, Self::first_by_index)
    }

    fn first_visible(&self, time: Timestamp, search: Search) -> Result<Option<Offset>, LogError> {
        let found = self.first_in_log(time, search)?;
        // The end is read last, so that a record which has just arrived counts.
        let end = self.end()?;
        Ok(found.filter(|offset| *offset < end))
    }

    /// See [`Partition::first_by_time`](crate::log::partition::Partition::first_by_time).
    fn first_by_time(&self, time: Timestamp) -> Result<Option<TimeAnswer>, LogError> {
        let start = if self.partition.has_far_files() { self.start()? } else { Offset(0) };
        self.view().first_by_time_from(time, start)
    }

    /// As [`Self::first_at`], but also returns records after the visible end.
    fn first_in_log(&self, time: Timestamp, search: Search) -> Result<Option<Offset>, LogError> {
        if let Some(found) = self.first_by_time(time)? {
            return Ok(found.map(|(offset, _)| offset));
        }
        let start = self.start()?;
        let segments = self.segments()?;
        let older = if self.scope.exact_periods { 0 } else { self.partition.older_in_backup(segments, time) };
        for segment in segments[older..].iter().filter(|segment| segment.next_segment_offset() > start) {
            let is_older = |largest: Option<Timestamp>| largest.is_none_or(|largest| largest < time);
            if segment.known_largest().is_some_and(is_older) || self.is_older_by_index(segment, time) {
                continue;
            }
            if let Some(found) = search(self, segment, time, start)? {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    fn first_by_scan(
        &self,
        segment: &Segment,
        time: Timestamp,
        start: Offset,
    ) -> Result<Option<Offset>, LogError> {
        Ok(self.times(segment)?.first_at(segment, time, start)?.map(|found| found.offset))
    }

    fn first_by_index(
        &self,
        segment: &Segment,
        time: Timestamp,
        start: Offset,
    ) -> Result<Option<Offset>, LogError> {
        if self.may_use_index(segment)
            && let Some(found) = segment.first_by_index(time, start)?
        {
            return Ok(found.map(|(offset, _)| offset));
        }
        self.first_by_scan(segment, time, start)
    }

    /// Returns how many bytes [`Self::first_at`] has to read to find the times of segments.
    ///
    /// # Errors
    /// If the partition can't be listed.
    pub fn first_at_cost(&self, time: Timestamp) -> Result<u64, LogError> {
        if self.partition.has_far_files() || self.first_by_time(time)?.is_some() {
            return Ok(0);
        }
        let mut cost: u64 = 0;
        for segment in self.segments()?.iter() {
            match segment.known_largest() {
                Some(Some(largest)) if largest >= time => break,
                Some(_) => {}
                None => cost = cost.saturating_add(self.search_cost(segment, time)),
            }
        }
        Ok(cost)
    }

    /// Returns the first record with the largest timestamp (KIP-734). Like in a broker's answer, it may be below the
    /// log start.
    ///
    /// # Errors
    /// If the log can't be read.
    pub fn first_largest(&self) -> Result<Option<Offset>, LogError> {
        if let Some(found) = self.partition.find_time(TimeQuery::Largest)? {
            return Ok(found.map(|(offset, _)| offset));
        }
        let mut best: Option<(TimeMatch, Arc<Segment>)> = None;
        for segment in self.segments_in(ALL_OFFSETS)? {
            let segment = &segment?;
            let times = self.times(segment)?;
            let Some(largest) = times.largest() else { continue };
            if best.as_ref().is_some_and(|(best, _)| best.timestamp >= largest) {
                continue;
            }
            if let Some(found) = times.first_largest(segment)? {
                best = Some((found, segment.clone()));
            }
        }
        // Read last, as in `first_at`.
        let end = self.end()?;
        Ok(best.map(|(found, _)| found.offset).filter(|offset| *offset < end))
    }

    /// Returns the first time at or after `time` at which there may be records. That is cheap but not exact: a large
    /// segment that was not read counts for all times from its first batch to the last entry of its time index.
    ///
    /// # Errors
    /// If the partition can't be listed.
    pub fn next_time(&self, time: Timestamp) -> Result<Option<Timestamp>, LogError> {
        if let Some(found) = self.first_by_time(time)? {
            return Ok(found.map(|(_, time)| time));
        }
        let start = self.start()?;
        let mut next: Option<Timestamp> = None;
        for segment in self.segments()?.iter().filter(|segment| segment.next_segment_offset() > start) {
            let found = if self.times_cost(segment) <= CHEAP_BYTES {
                self.times(segment)?.next_time(time)
            } else {
                time_hint::next_time(segment, time)
            };
            next = [next, found].into_iter().flatten().min();
        }
        Ok(next)
    }
}

fn load(snapshot: &Snapshot, segment: &Segment) -> Option<Times> {
    let sidecars = snapshot.shared.sidecars.as_ref()?;
    let (file, len) = open_if_final(segment)?;
    Times::decode(sidecars.load(&file, KIND)?.bytes(), len)
}

/// Saves the times of a sealed segment, if it is large enough.
fn save(snapshot: &Snapshot, segment: &Segment, times: &Times) {
    let Some(sidecars) = &snapshot.shared.sidecars else { return };
    let Some((file, _)) = open_if_final(segment) else { return };
    let Some(payload) = times.encode() else { return };
    if let Err(error) = sidecars.save(&file, KIND, &payload) {
        tracing::debug!(file = %segment.path.display(), %error, "times could not be saved");
    }
}
