//! The offsets that a cluster has reported for a partition, and the rules for trusting the cache between two reports.

use std::time::{Duration, Instant};

use crate::log::source::cluster::offsets::Precision;
use crate::units::{LeaderEpoch, Offset};

/// Offsets that are younger than this are not requested again.
pub(super) const FRESH: Duration = Duration::from_millis(10);
/// On a slow network, offsets stay fresh for this many times the duration of their request.
const FRESH_REQUESTS: u32 = 10;
/// The limit for that, since a request may have waited for a broker's restart.
pub(super) const LONGEST_FRESH: Duration = Duration::from_secs(1);
/// Brokers without topic ids don't show that a topic was deleted, created again and filled beyond its old end. That may
/// have happened in any pause of this length between two requests.
const RECREATION_TIME: Duration = Duration::from_secs(2);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ReportedOffsets {
    pub(super) start: Offset,
    pub(super) end: Offset,
    pub(super) epoch: Option<LeaderEpoch>,
    pub(super) has_topic_id: bool,
    pub(super) requested: Instant,
    pub(super) fresh_until: Instant,
    pub(super) precision: Precision,
    /// The number of batches that this process had produced before the request.
    pub(super) produced: u64,
}

/// The partition's offsets in the answer to a fetch.
#[derive(Debug, Clone, Copy)]
pub(super) struct FetchedOffsets {
    pub(super) start: Offset,
    pub(super) end: Offset,
    pub(super) requested: Instant,
}

/// Returns the time until which the answer to a request is fresh. The answer has just arrived.
pub(super) fn fresh_until(requested: Instant) -> Instant {
    let took = requested.elapsed();
    requested + took.saturating_mul(FRESH_REQUESTS).clamp(FRESH, took + LONGEST_FRESH)
}

impl ReportedOffsets {
    /// Whether no record can have been replaced between this report and `new`.
    pub(super) fn is_continued_by(&self, new: &Self) -> bool {
        let is_same_topic = self.has_topic_id || new.requested < self.requested + RECREATION_TIME;
        is_same_topic && self.epoch == new.epoch && self.end <= new.end
    }

    /// Takes the offsets from a later fetch, so that a sequential reader needn't wait for `ListOffsets`. `None` if
    /// anything but an append may have happened.
    pub(super) fn renewed(self, fetched: FetchedOffsets, epoch: Option<LeaderEpoch>) -> Option<Self> {
        let FetchedOffsets { start, end, requested } = fetched;
        let new = Self { end, epoch, requested, fresh_until: requested + FRESH, ..self };
        (requested > self.requested && start == self.start && self.is_continued_by(&new)).then_some(new)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fetch_renews_the_offsets_only_if_the_log_has_at_most_grown() {
        let (now, epoch) = (Instant::now(), Some(LeaderEpoch(3)));
        let old = ReportedOffsets {
            start: Offset(10),
            end: Offset(20),
            epoch,
            has_topic_id: true,
            requested: now,
            fresh_until: now,
            precision: Precision::Now,
            produced: 0,
        };
        let fetched = FetchedOffsets { start: Offset(10), end: Offset(25), requested: now + RECREATION_TIME };
        let new = old.renewed(fetched, epoch).unwrap();
        assert_eq!((new.end, new.fresh_until), (Offset(25), fetched.requested + FRESH));

        assert_eq!(new.renewed(FetchedOffsets { requested: now, ..fetched }, epoch), None, "an older fetch");
        assert_eq!(old.renewed(FetchedOffsets { start: Offset(11), ..fetched }, epoch), None, "retention");
        assert_eq!(old.renewed(FetchedOffsets { end: Offset(19), ..fetched }, epoch), None, "a truncation");
        assert_eq!(old.renewed(fetched, Some(LeaderEpoch(4))), None, "another leader");
        assert_eq!(ReportedOffsets { has_topic_id: false, ..old }.renewed(fetched, epoch), None, "a pause");
    }
}
