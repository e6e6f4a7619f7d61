//! Finds the first record of a time without reading the log before it.
//!
//! A live cluster knows the answer. In a bucket, the time indexes lead to it, and they are trusted as a broker trusts them.
//! On a disk, an index counts only if the log agrees with it. Otherwise the headers of all batches are read, see
//! [`times`](crate::log::segment::times).
//!
//! Each index costs a request. So in a large tiered store, the times of the uploads rule out most segments first.

use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use crate::format::batch::Decoder;
use crate::format::index::{StoredTimeEntry, TIME_ENTRY_LEN};
use crate::format::names::FileType;
use crate::log::LogError;
use crate::log::batches::scan::Step;
use crate::log::partition::Partition;
use crate::log::segment::times::first_in;
use crate::log::segment::{Segment, time_hint};
use crate::log::source::local::uploads::CLOCK_SKEW;
use crate::log::source::{TimeAnswer, TimeQuery};
use crate::storage::files::horizon::Horizon;
use crate::storage::files::{attached, memory};
use crate::threads::side_by_side::Crew;
use crate::units::{Offset, Timestamp};

/// A log of this size takes one request, just as its index does.
const SMALL_LOG_BYTES: u64 = 256 * 1024;
/// The indexes of this many old uploads are read in any case, since that takes one round trip.
const FEW_UPLOADS: usize = 32;

impl Partition {
    /// Returns the first record or marker at or after `time`, from the offset `start` on. A live cluster begins at its log's
    /// start. The outer `None` means that the caller has to read the log.
    ///
    /// # Errors
    /// If the source doesn't answer.
    pub(crate) fn first_by_time(
        &self,
        time: Timestamp,
        start: Offset,
    ) -> Result<Option<TimeAnswer>, LogError> {
        let known = self.find_time(TimeQuery::AtOrAfter(time))?;
        if known.is_none() && self.is_live() {
            return self.first_in_fetched(time).map(Some);
        }
        if known.is_some() || !self.has_far_files() {
            return Ok(known);
        }
        let segments = self.segments()?;
        let first = Self::floor(&segments, start).max(self.older_in_backup(&segments, time));
        for group in segments[first..].chunks(Crew::FOR_REQUESTS.threads) {
            let mut candidates = Vec::new();
            let may_have =
                |segment: &Arc<Segment>| indexed_largest(segment).is_none_or(|largest| largest >= time);
            Crew::FOR_REQUESTS.each(group, may_have, |may_have| {
                candidates.push(may_have);
                Ok::<(), LogError>(())
            })?;
            for (segment, _) in group.iter().zip(candidates).filter(|(_, may_have)| *may_have) {
                if let Some(found) = first_in_segment(segment, time, start)? {
                    return Ok(Some(Some(found)));
                }
            }
        }
        Ok(Some(None))
    }

    /// Counts the leading segments of a backup whose records are all before `time`. Each file there has the time of its newest record.
    pub(crate) fn older_in_backup(&self, segments: &[Arc<Segment>], time: Timestamp) -> usize {
        if !attached::is_in_backup(self.origin.path()) {
            return 0;
        }
        let time = SystemTime::UNIX_EPOCH + Duration::from_millis(u64::try_from(time.0).unwrap_or(0));
        segments.iter().take_while(|segment| segment.changed.is_some_and(|newest| newest < time)).count()
    }

    /// Returns the offset before which a tiered store got its segments long before `time`, if those are many. A record among them
    /// can only be as new as `time` if its timestamp was far in the future.
    ///
    /// # Errors
    /// If the source doesn't answer.
    pub(crate) fn end_of_old_uploads(&self, time: Timestamp) -> Result<Option<Offset>, LogError> {
        if self.is_live() || !self.has_far_files() {
            return Ok(None);
        }
        let since_1970 = Duration::from_millis(u64::try_from(time.0).unwrap_or(0)).saturating_sub(CLOCK_SKEW);
        let is_old = |stored: SystemTime| {
            stored.duration_since(SystemTime::UNIX_EPOCH).is_ok_and(|at| at < since_1970)
        };
        let segments = self.segments()?;
        let old = segments
            .iter()
            .take_while(|segment| segment.is_tiered() && segment.modified().is_some_and(is_old));
        let Some(last) = old.skip(FEW_UPLOADS).last() else { return Ok(None) };
        // The last one shows whether the clocks of the producers and the store agree.
        let is_older = indexed_largest(last).is_some_and(|largest| largest < time)
            || first_in_segment(last, time, last.base)?.is_none();
        Ok(is_older.then_some(last.base))
    }

    /// Returns offsets between which the log reaches a time, if its timestamps are in order. This is for estimates, and scans nothing.
    pub(crate) fn offsets_around(&self, time: Timestamp) -> Option<Range<Offset>> {
        if self.is_live() {
            let found = self.find_time(TimeQuery::AtOrAfter(time)).ok()??;
            let offset = found.map_or(Offset(i64::MAX), |(offset, _)| offset);
            return Some(offset..offset);
        }
        let segments = self.segments().ok()?;
        if segments.iter().any(|segment| segment.is_fetched() && !segment.is_read_by_range()) {
            return None;
        }
        let earlier = segments
            .partition_point(|segment| time_hint::first_time(segment).is_some_and(|first| first < time));
        let segment = segments.get(earlier.saturating_sub(1))?;
        Some(
            indexed_floor(segment, time)
                .map_or(segment.base..segment.next_segment_offset(), |floor| floor..floor),
        )
    }

    /// Searches a live log from its start. A broker fails on times of deleted records, so the first batch is usually the answer.
    fn first_in_fetched(&self, time: Timestamp) -> Result<TimeAnswer, LogError> {
        let mut next = self.log_start()?;
        let end = self.log_end()?;
        while next < end
            && let Some(segment) = self.fetch_segment(next..next.next())?
        {
            if let Some(found) = first_in_segment(&segment, time, next)? {
                return Ok(Some(found));
            }
            next = segment.next_segment_offset().max(next.next());
        }
        Ok(None)
    }
}

impl Segment {
    /// Returns the first record or marker at or after `time` by the time index, from the offset `start` on. The outer `None` means
    /// that the log doesn't agree with the index.
    pub(crate) fn first_by_index(
        &self,
        time: Timestamp,
        start: Offset,
    ) -> Result<Option<TimeAnswer>, LogError> {
        // With an index that is cut, each call would read the rest of the segment.
        if !self.is_active() && self.checked_largest().is_none() {
            return Ok(None);
        }
        let is_near = match last_entry_before(self, time) {
            Some(entry) => self.agrees_with(entry),
            None => time_hint::first_time(self).is_some_and(|first| first >= time),
        };
        is_near.then(|| first_in_segment(self, time, start)).transpose()
    }
}

/// A broker ends the time index with the largest timestamp when it seals a segment, and cuts off the unused entries. An index
/// that was copied before that ends with zeros.
fn indexed_largest(segment: &Segment) -> Option<Timestamp> {
    let facts = segment.facts().filter(|_| segment.len > SMALL_LOG_BYTES)?;
    if let Some(known) = facts.indexed_largest.get() {
        return Some(*known);
    }
    let (index, len) = segment.open_beside(FileType::TimeIndex)?;
    let last = time_hint::entry(&index, (len / TIME_ENTRY_LEN as u64).checked_sub(1)?)?;
    Some(*facts.indexed_largest.get_or_init(|| last.timestamp()))
}

/// Returns the offset of the last entry before `time`. No record up to it is as new as `time`.
fn indexed_floor(segment: &Segment, time: Timestamp) -> Option<Offset> {
    last_entry_before(segment, time).map(|entry| segment.offset_of(entry))
}

fn last_entry_before(segment: &Segment, time: Timestamp) -> Option<StoredTimeEntry> {
    let (index, len) =
        (segment.len > SMALL_LOG_BYTES).then(|| segment.open_beside(FileType::TimeIndex))??;
    let (mut low, mut high, mut floor) = (0, len / TIME_ENTRY_LEN as u64, None);
    while low < high {
        let middle = low + (high - low) / 2;
        match time_hint::entry(&index, middle).filter(|entry| entry.timestamp() < time) {
            Some(entry) => (low, floor) = (middle + 1, Some(entry)),
            None => high = middle,
        }
    }
    floor
}

fn first_in_segment(segment: &Segment, time: Timestamp, start: Offset) -> Result<TimeAnswer, LogError> {
    // The record is nearly always in this segment, so a bucket needn't fetch the next ones.
    let _horizon = Horizon::set(segment.path.clone(), || None);
    let mut scanner =
        segment.scan_near(indexed_floor(segment, time).map_or(start, |floor| floor.max(start)))?;
    let mut decoder = Decoder::default();
    loop {
        match scanner.step().map_err(|error| segment.error(error))? {
            Step::Batch { batch, .. } if batch.header.max_timestamp >= time => {
                let found = first_in(&batch, &mut decoder, segment, |one| {
                    one.timestamp >= time && one.offset >= start
                });
                memory::check(&mut decoder).map_err(|error| segment.error(error))?;
                if let Some(found) = found {
                    return Ok(Some((found.offset, found.timestamp)));
                }
            }
            Step::Batch { .. } | Step::Damage(_) => {}
            Step::End(_) => return Ok(None),
        }
    }
}
