//! Computes how fast the partitions of a group are written and read, from the last looks at it.

use std::collections::{HashMap, VecDeque};
use std::time::{Duration, Instant};

use serde::Serialize;

use crate::units::PartitionId;
use crate::view::reports::coordinators::standing::GroupStanding;

/// The time over which rates are taken. Consumers commit every few seconds, so a shorter one would jump.
const WINDOW: Duration = Duration::from_secs(60);

/// The rates of a group in offsets per second; `None` before the second look.
#[derive(Debug, Default, PartialEq, Serialize)]
pub(super) struct Rates {
    pub(super) produced_per_s: Option<f64>,
    pub(super) consumed_per_s: Option<f64>,
    /// `None` also if the lag doesn't shrink.
    pub(super) caught_up_in_s: Option<f64>,
}

/// The progress of one group.
#[derive(Debug, Default)]
pub(super) struct Progress {
    /// The end of each log and the committed offset, as they were known last.
    last: HashMap<(String, PartitionId), [Option<i64>; 2]>,
    /// The offsets that were produced and consumed since the first look, after each look.
    totals: VecDeque<(Instant, [i64; 2])>,
}

impl Progress {
    /// Adds a look. A partition counts from its second one on, so a new partition or a first commit is no jump.
    pub(super) fn add(&mut self, group: &GroupStanding<'_>, at: Instant) -> Rates {
        let mut totals = self.totals.back().map_or([0, 0], |(_, totals)| *totals);
        for one in group.partitions.iter().filter(|one| !one.left) {
            let last = self.last.entry((one.topic.to_owned(), one.partition)).or_default();
            for (index, now) in [one.log_end, one.offset].into_iter().enumerate() {
                let step = now.zip(last[index]).map(|(now, before)| now.saturating_sub(before));
                totals[index] = totals[index].saturating_add(step.unwrap_or(0));
                last[index] = now.or(last[index]);
            }
        }
        self.totals.push_back((at, totals));
        while self.totals.get(1).is_some_and(|(second, _)| at - *second >= WINDOW) {
            self.totals.pop_front();
        }
        let Some((since, first)) = self.totals.front().filter(|(since, _)| *since < at) else {
            return Rates::default();
        };
        let rate =
            |index: usize| totals[index].saturating_sub(first[index]) as f64 / (at - *since).as_secs_f64();
        let consumed_per_s = (!group.partitions.is_empty()).then(|| rate(1));
        let knows_ends = group.partitions.iter().all(|one| one.log_end.is_some());
        let produced_per_s = (consumed_per_s.is_some() && knows_ends).then(|| rate(0));
        let gain = consumed_per_s.zip(produced_per_s).map(|(consumed, produced)| consumed - produced);
        let left_behind = group.partitions.iter().filter(|one| one.left).filter_map(|one| one.lag);
        let lag = group.lag.map(|all| left_behind.fold(all, i64::saturating_sub));
        let caught_up_in_s = match group.waiting {
            Some(false) => Some(0.0),
            _ => lag.zip(gain.filter(|gain| *gain > 0.0)).map(|(lag, gain)| lag as f64 / gain),
        };
        Rates { produced_per_s, consumed_per_s, caught_up_in_s }
    }
}
