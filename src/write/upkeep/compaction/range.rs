//! Finds the part of a log that may be compacted, and decides whether it is due, by Kafka's rules. Does no I/O.
//!
//! A segment may be compacted if it is sealed, lies below the last stable offset, and all its records are older than
//! `min.compaction.lag.ms`. Offsets above the cleaner's checkpoint are called dirty. A log is due when more than
//! `min.cleanable.dirty.ratio` of it is dirty, or when a dirty record is older than `max.compaction.lag.ms`.

use crate::log::LogError;
use crate::units::{Offset, Timestamp};
use crate::write::append::config::NEVER;
use crate::write::upkeep::listing::{LargestTimestamp, ListedSegment};
use crate::write::upkeep::policy::Policy;

/// The state of a log that compaction looks at.
#[derive(Debug, Clone, Copy)]
pub struct Log<'a> {
    /// The segments, in order. The last one is active.
    pub segments: &'a [ListedSegment],
    /// The log start offset.
    pub start: Offset,
    /// The log end offset.
    pub end: Offset,
    /// The last stable offset. It is at most the high watermark.
    pub last_stable: Offset,
    /// The offset up to which the log was compacted, from `cleaner-offset-checkpoint`.
    pub checkpoint: Option<Offset>,
    /// The current time.
    pub now: Timestamp,
}

/// The part of a log that may be compacted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cleanable {
    /// The first dirty offset.
    pub first_dirty: Offset,
    /// The base offset of the first segment that can't be compacted yet.
    pub first_uncleanable: Offset,
    /// Bytes of segments that were compacted before.
    pub clean_bytes: u64,
    /// Bytes of dirty segments that may be compacted.
    pub dirty_bytes: u64,
    /// Why the segments from `first_uncleanable` on can't be compacted yet.
    pub limit: Limit,
    /// By how much the age of the oldest dirty record exceeds `max.compaction.lag.ms`.
    pub delay_ms: u64,
}

/// Why a segment can't be compacted yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Limit {
    /// It is the active segment.
    Active,
    /// It has records above the last stable offset.
    LastStable(Offset),
    /// It has records that are younger than `min.compaction.lag.ms`.
    Young(LargestTimestamp),
}

/// Whether a log is due for compaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// No: there is nothing dirty that may be compacted.
    Nothing,
    /// No: the dirty part is too small.
    TooClean,
    /// Yes: the dirty part is large enough.
    Dirty,
    /// Yes: a dirty record is older than `max.compaction.lag.ms`.
    Overdue,
}

/// Timestamps of segments. `number` is the segment's index in [`Log::segments`].
pub trait Times {
    /// Returns the largest timestamp of a segment.
    ///
    /// # Errors
    /// If the segment can't be read.
    fn largest(&mut self, number: usize) -> Result<LargestTimestamp, LogError>;

    /// Returns the largest timestamp of a segment's first batch.
    ///
    /// # Errors
    /// If the segment can't be read.
    fn first(&mut self, number: usize) -> Result<Option<Timestamp>, LogError>;
}

impl Cleanable {
    /// Finds the part of `log` that may be compacted.
    ///
    /// # Errors
    /// If a timestamp can't be read.
    pub fn new(log: &Log<'_>, policy: &Policy, times: &mut impl Times) -> Result<Self, LogError> {
        let first_dirty = log.checkpoint.filter(|at| (log.start..=log.end).contains(at)).unwrap_or(log.start);
        let sealed = log.segments.len().saturating_sub(1);
        let active = log.segments.last().map_or(log.end, |active| active.base);
        let mut limit = Limit::Active;
        let mut uncleanable = active;
        let dirty = log.floor(first_dirty)..sealed;
        if log.last_stable < uncleanable {
            (limit, uncleanable) = (Limit::LastStable(log.last_stable), log.last_stable);
        }
        if policy.min_compaction_lag_ms > 0 {
            let lag = i64::try_from(policy.min_compaction_lag_ms).unwrap_or(i64::MAX);
            let youngest = log.now.0.saturating_sub(lag);
            for number in dirty.clone() {
                let Some(segment) = log.segments.get(number).filter(|segment| segment.base < uncleanable)
                else {
                    break;
                };
                let largest = times.largest(number)?;
                if largest.timestamp.0 > youngest {
                    (limit, uncleanable) = (Limit::Young(largest), segment.base);
                    break;
                }
            }
        }
        // Round down to whole segments.
        let behind = log.floor(uncleanable.max(first_dirty)).min(sealed);
        let first_uncleanable = log.segments.get(behind).map_or(active, |segment| segment.base);
        let bytes = |segments: &[ListedSegment]| segments.iter().map(|segment| segment.len).sum();
        let from = log.floor(first_dirty.min(first_uncleanable));
        Ok(Self {
            first_dirty,
            first_uncleanable,
            clean_bytes: bytes(log.segments.get(..log.below(first_dirty)).unwrap_or_default()),
            dirty_bytes: bytes(log.segments.get(from..behind).unwrap_or_default()),
            limit,
            delay_ms: delay(log, policy, dirty, times)?,
        })
    }

    /// Whether the log is due, and why.
    pub fn verdict(&self, policy: &Policy) -> Verdict {
        if self.dirty_bytes == 0 {
            return Verdict::Nothing;
        }
        let all = self.clean_bytes.saturating_add(self.dirty_bytes);
        if policy.min_cleanable_dirty_ratio.is_below(self.dirty_bytes, all) {
            return Verdict::Dirty;
        }
        if self.delay_ms > 0 { Verdict::Overdue } else { Verdict::TooClean }
    }

    /// Whether the log is due, and there is something to compact.
    pub fn is_due(&self, policy: &Policy) -> bool {
        matches!(self.verdict(policy), Verdict::Dirty | Verdict::Overdue)
            && self.first_dirty < self.first_uncleanable
    }

    /// The dirty share of the log, from 0 to 1.
    pub fn dirty_ratio(&self) -> f64 {
        let all = self.clean_bytes.saturating_add(self.dirty_bytes);
        if all == 0 { 0.0 } else { self.dirty_bytes as f64 / all as f64 }
    }
}

/// By how much the age of the oldest first batch in the dirty segments exceeds `max.compaction.lag.ms`.
fn delay(
    log: &Log<'_>,
    policy: &Policy,
    dirty: std::ops::Range<usize>,
    times: &mut impl Times,
) -> Result<u64, LogError> {
    if policy.max_compaction_lag_ms >= NEVER {
        return Ok(0);
    }
    let lag = i64::try_from(policy.max_compaction_lag_ms).unwrap_or(i64::MAX);
    let mut oldest = i64::MAX;
    for number in dirty {
        oldest = oldest.min(times.first(number)?.filter(|time| time.0 > 0).map_or(i64::MAX, |time| time.0));
    }
    Ok(u64::try_from(log.now.0.saturating_sub(lag).saturating_sub(oldest)).unwrap_or(0))
}

impl Log<'_> {
    /// The index of the segment with this offset.
    fn floor(&self, offset: Offset) -> usize {
        self.segments.partition_point(|segment| segment.base <= offset).saturating_sub(1)
    }

    /// The number of segments that begin below an offset.
    fn below(&self, offset: Offset) -> usize {
        self.segments.partition_point(|segment| segment.base < offset)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::write::upkeep::listing::TimeSource;

    /// Segments with 100 offsets and 10 bytes each. The last one is active.
    fn segments(count: i64) -> Vec<ListedSegment> {
        let modified = Timestamp(0);
        (0..count).map(|number| ListedSegment { base: Offset(number * 100), len: 10, modified }).collect()
    }

    /// Segment n has the timestamp n seconds.
    struct Seconds;

    impl Times for Seconds {
        fn largest(&mut self, number: usize) -> Result<LargestTimestamp, LogError> {
            let timestamp = Timestamp(number as i64 * 1000);
            Ok(LargestTimestamp { timestamp, from: TimeSource::TimeIndex })
        }

        fn first(&mut self, number: usize) -> Result<Option<Timestamp>, LogError> {
            Ok(Some(Timestamp(number as i64 * 1000)))
        }
    }

    fn cleanable(checkpoint: Option<i64>, last_stable: i64, policy: &Policy) -> Cleanable {
        let segments = segments(6);
        let log = Log {
            segments: &segments,
            start: Offset(0),
            end: Offset(600),
            last_stable: Offset(last_stable),
            checkpoint: checkpoint.map(Offset),
            now: Timestamp(10_000),
        };
        Cleanable::new(&log, policy, &mut Seconds).unwrap()
    }

    fn range(cleanable: &Cleanable) -> (i64, i64, u64, u64) {
        let Cleanable { first_dirty, first_uncleanable, clean_bytes, dirty_bytes, .. } = *cleanable;
        (first_dirty.0, first_uncleanable.0, clean_bytes, dirty_bytes)
    }

    const COMPACT: Policy = Policy { compact: true, ..Policy::NONE };

    #[test]
    fn sealed_segments_below_the_last_stable_offset_may_be_compacted() {
        let all = cleanable(None, 600, &COMPACT);
        assert_eq!((range(&all), all.limit), ((0, 500, 0, 50), Limit::Active));
        assert_eq!(all.verdict(&COMPACT), Verdict::Dirty);
        let some = cleanable(Some(300), 250, &COMPACT);
        assert_eq!((range(&some), some.verdict(&COMPACT)), ((300, 300, 30, 0), Verdict::Nothing));
        let some = cleanable(Some(200), 350, &COMPACT);
        assert_eq!(range(&some), (200, 300, 20, 10));
        assert_eq!(some.limit, Limit::LastStable(Offset(350)));
        assert_eq!(some.verdict(&COMPACT), Verdict::TooClean);
    }

    #[test]
    fn an_impossible_checkpoint_is_ignored() {
        assert_eq!(range(&cleanable(Some(601), 600, &COMPACT)), (0, 500, 0, 50));
        assert_eq!(range(&cleanable(Some(600), 600, &COMPACT)), (600, 500, 60, 0));
    }

    #[test]
    fn compaction_respects_minimum_and_maximum_lag() {
        let policy = Policy { min_compaction_lag_ms: 7000, ..COMPACT };
        let young = cleanable(None, 600, &policy);
        assert_eq!(range(&young), (0, 400, 0, 40), "that of 4 s is younger than 7 s");
        let Limit::Young(largest) = young.limit else { panic!("{young:?}") };
        assert_eq!(largest.timestamp, Timestamp(4000));
        let policy = Policy { max_compaction_lag_ms: 5000, ..COMPACT };
        let overdue = cleanable(Some(400), 600, &policy);
        assert_eq!((overdue.delay_ms, overdue.verdict(&policy)), (1000, Verdict::Overdue));
        assert_eq!(cleanable(Some(500), 600, &policy).verdict(&policy), Verdict::Nothing);
    }
}
