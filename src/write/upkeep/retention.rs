//! Chooses the segments that retention removes, by Kafka's rules. Does no I/O.
//!
//! Segments are removed from the oldest on, up to the first one that has to stay. First go those below the log start offset. Then as
//! many as the log exceeds `retention.bytes`. Then those whose newest record is older than `retention.ms`. A segment with offsets
//! above the high watermark stays, and so does an empty active segment.

use crate::log::LogError;
use crate::units::{Offset, Timestamp};
use crate::write::upkeep::listing::{LargestTimestamp, ListedSegment};
use crate::write::upkeep::policy::Policy;

/// The state of a log that retention looks at.
#[derive(Debug, Clone, Copy)]
pub struct Log<'a> {
    /// The segments, in order.
    pub segments: &'a [ListedSegment],
    /// The log start offset.
    pub start: Offset,
    /// The log end offset.
    pub end: Offset,
    /// The high watermark.
    pub high_watermark: Offset,
    /// The current time.
    pub now: Timestamp,
}

/// Why a segment is removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reason {
    /// All of its records are below the log start offset.
    BelowStart {
        /// The log start offset.
        start: Offset,
    },
    /// The rest of the log still has at least `retention.bytes`.
    TooLarge {
        /// The bytes of the log above `retention.bytes`, with this segment.
        excess: u64,
    },
    /// Its newest record is older than `retention.ms`.
    TooOld {
        /// The largest timestamp in the segment.
        largest: LargestTimestamp,
        /// `retention.ms`
        age_ms: u64,
    },
}

/// Why a segment stays, and all newer ones with it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StayReason {
    /// The topic's `cleanup.policy` doesn't contain `delete`.
    NoPolicy,
    /// It is the active segment, and empty.
    Empty,
    /// It has offsets at or above the high watermark.
    AboveHighWatermark,
    /// `retention.ms` is -1.
    Unlimited,
    /// Its newest record is younger than `retention.ms`.
    Young {
        /// The largest timestamp in the segment.
        largest: LargestTimestamp,
    },
    /// Its largest timestamp is in the future (KAFKA-18929).
    Future {
        /// The largest timestamp in the segment.
        largest: LargestTimestamp,
    },
}

/// Which segments of a log are removed.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Decision {
    /// For each removed segment the reason, from the oldest segment on.
    pub gone: Vec<Reason>,
    /// Why the next segment stays; `None` if all are removed.
    pub stays: Option<StayReason>,
}

impl Decision {
    /// Chooses the segments to remove. `largest` returns the largest timestamp of the segment with a number. It may be slow, so it is
    /// called as seldom as possible.
    ///
    /// # Errors
    /// If `largest` fails.
    pub fn new(
        log: &Log<'_>,
        policy: &Policy,
        mut largest: impl FnMut(usize) -> Result<LargestTimestamp, LogError>,
    ) -> Result<Self, LogError> {
        let mut decision = Self::default();
        let is_below_start = |number| {
            log.next_segment_offset(number)
                .is_some_and(|next_segment_offset| next_segment_offset <= log.start)
        };
        while decision.may_go(log).is_ok() && is_below_start(decision.next()) {
            decision.gone.push(Reason::BelowStart { start: log.start });
        }
        if policy.delete {
            decision.by_size(log, policy);
            while let Some(reason) = decision.too_old(log, policy, &mut largest)? {
                decision.gone.push(reason);
            }
        }
        let next = decision.next();
        if let Some(Err(stay)) = (next < log.segments.len()).then(|| decision.may_go(log)) {
            decision.stays = Some(stay);
        } else if next < log.segments.len() {
            decision.stays = Some(match policy {
                Policy { delete: false, .. } => StayReason::NoPolicy,
                Policy { retention_ms: None, .. } => StayReason::Unlimited,
                _ => young(largest(next)?, log.now),
            });
        }
        Ok(decision)
    }

    /// As in Kafka, segments that are removed for another reason don't count for `retention.bytes`.
    fn by_size(&mut self, log: &Log<'_>, policy: &Policy) {
        let rest = log.segments.get(self.next()..).unwrap_or_default();
        let size: u64 = rest.iter().map(|segment| segment.len).sum();
        let Some(mut excess) = policy.retention_bytes.and_then(|limit| size.checked_sub(limit)) else {
            return;
        };
        while let Some(segment) = log.segments.get(self.next()).filter(|segment| segment.len <= excess) {
            if self.may_go(log).is_err() {
                break;
            }
            self.gone.push(Reason::TooLarge { excess });
            excess -= segment.len;
        }
    }

    fn too_old(
        &self,
        log: &Log<'_>,
        policy: &Policy,
        largest: &mut impl FnMut(usize) -> Result<LargestTimestamp, LogError>,
    ) -> Result<Option<Reason>, LogError> {
        let (Some(age_ms), Ok(())) = (policy.retention_ms, self.may_go(log)) else { return Ok(None) };
        let largest = largest(self.next())?;
        let age = log.now.0.saturating_sub(largest.timestamp.0);
        let is_old = u64::try_from(age).is_ok_and(|age| age > age_ms);
        Ok(is_old.then_some(Reason::TooOld { largest, age_ms }))
    }

    /// Whether the next segment may be removed for any reason.
    fn may_go(&self, log: &Log<'_>) -> Result<(), StayReason> {
        let next = self.next();
        let Some(segment) = log.segments.get(next) else { return Err(StayReason::Empty) };
        let next_segment_offset = log.next_segment_offset(next);
        if next_segment_offset.is_none() && segment.len == 0 {
            return Err(StayReason::Empty);
        }
        if log.high_watermark < next_segment_offset.unwrap_or(log.end) {
            return Err(StayReason::AboveHighWatermark);
        }
        Ok(())
    }

    const fn next(&self) -> usize {
        self.gone.len()
    }
}

impl Log<'_> {
    /// The base offset of the next segment; `None` for the last one.
    fn next_segment_offset(&self, number: usize) -> Option<Offset> {
        self.segments.get(number + 1).map(|segment| segment.base)
    }
}

fn young(largest: LargestTimestamp, now: Timestamp) -> StayReason {
    if largest.timestamp > now { StayReason::Future { largest } } else { StayReason::Young { largest } }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::write::upkeep::listing::TimeSource;

    const DAY: i64 = 24 * 60 * 60 * 1000;

    /// Decides about segments with 100 offsets each. `all` has each one's size, and the day of its largest timestamp.
    fn decide(
        all: &[(u64, i64)],
        policy: &Policy,
        start: i64,
        high_watermark: i64,
    ) -> (Vec<Reason>, Option<StayReason>) {
        let segments: Vec<_> = all
            .iter()
            .enumerate()
            .map(|(number, (len, _))| ListedSegment {
                base: Offset(number as i64 * 100),
                len: *len,
                modified: Timestamp(0),
            })
            .collect();
        let end = Offset(all.len() as i64 * 100);
        let (start, high_watermark, now) = (Offset(start), Offset(high_watermark), Timestamp(100 * DAY));
        let log = Log { segments: &segments, start, end, high_watermark, now };
        let decision = Decision::new(&log, policy, |number| Ok(largest(all[number].1))).unwrap();
        (decision.gone, decision.stays)
    }

    fn largest(day: i64) -> LargestTimestamp {
        LargestTimestamp { timestamp: Timestamp(day * DAY), from: TimeSource::TimeIndex }
    }

    fn old(day: i64) -> Reason {
        Reason::TooOld { largest: largest(day), age_ms: 7 * DAY as u64 }
    }

    const DELETE: Policy = Policy { delete: true, ..Policy::NONE };
    const ALL: i64 = i64::MAX;

    #[test]
    fn a_young_segment_keeps_all_later_ones() {
        let (gone, stays) = decide(&[(10, 1), (10, 2), (10, 99), (10, 3), (10, 4)], &DELETE, 0, ALL);
        assert_eq!((gone, stays), (vec![old(1), old(2)], Some(StayReason::Young { largest: largest(99) })));
        let (gone, stays) = decide(&[(10, 1), (10, 101), (10, 3)], &DELETE, 0, ALL);
        assert_eq!((gone, stays), (vec![old(1)], Some(StayReason::Future { largest: largest(101) })));
        assert_eq!(decide(&[(10, 93), (0, 0)], &DELETE, 0, ALL).0, [], "7 days are not more than 7 days");
    }

    #[test]
    fn the_active_segment_is_removed_unless_it_is_empty() {
        assert_eq!(decide(&[(10, 1), (10, 2)], &DELETE, 0, ALL), (vec![old(1), old(2)], None));
        assert_eq!(decide(&[(10, 1), (0, 2)], &DELETE, 0, ALL), (vec![old(1)], Some(StayReason::Empty)));
    }

    #[test]
    fn segments_above_the_high_watermark_stay() {
        let (gone, stays) = decide(&[(10, 1), (10, 2), (10, 3)], &DELETE, 0, 150);
        assert_eq!((gone, stays), (vec![old(1)], Some(StayReason::AboveHighWatermark)));
    }

    #[test]
    fn the_log_never_gets_smaller_than_retention_bytes() {
        let policy = Policy { retention_ms: None, retention_bytes: Some(100), ..DELETE };
        let (gone, stays) = decide(&[(30, 1), (40, 1), (50, 1), (60, 1)], &policy, 0, ALL);
        let reasons = vec![Reason::TooLarge { excess: 80 }, Reason::TooLarge { excess: 50 }];
        assert_eq!((gone, stays), (reasons, Some(StayReason::Unlimited)));
        let exact = Policy { retention_bytes: Some(150), ..policy };
        assert_eq!(decide(&[(30, 1), (40, 1), (50, 1), (60, 1)], &exact, 0, ALL).0.len(), 1);
    }

    #[test]
    fn segments_below_the_log_start_are_removed_without_any_policy() {
        let start = Offset(250);
        let (gone, stays) = decide(&[(10, 99), (10, 99), (10, 99), (10, 99)], &Policy::NONE, 250, ALL);
        assert_eq!((gone, stays), (vec![Reason::BelowStart { start }; 2], Some(StayReason::NoPolicy)));
    }
}
