//! The times of runs. Any one of them may come from a wrong clock, so only the runs' numbers give their order.

use serde::{Deserialize, Serialize};

use crate::log::backup::names::RunNumber;
use crate::units::Timestamp;

/// The times of so many runs tell the usual pause.
const EARLIER_TIMES: usize = 5;
/// A pause that exceeds the usual one by less than this, or by less than half, is no jump.
const LEAST_JUMP_MS: i64 = 10 * 60 * 1000;

/// When a run began, and the runs before it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct RunTimes {
    /// It grows from run to run, whatever the clock says. Binary searches rely on that.
    #[serde(rename = "time_ms")]
    pub(super) ordered_ms: Timestamp,
    /// The time of the clock, if it differs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    clock_ms: Option<Timestamp>,
    /// The last run that has a `clock_ms`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) last_unordered_run: Option<RunNumber>,
    /// The newest is first. These runs may be removed.
    #[serde(default)]
    earlier_ms: Vec<Timestamp>,
}

impl RunTimes {
    pub(crate) fn new(run: RunNumber, time: Timestamp, previous: Option<&Self>) -> Self {
        let ordered_ms = previous.map_or(time, |previous| time.max(Timestamp(previous.ordered_ms.0 + 1)));
        let clock_ms = (ordered_ms != time).then_some(time);
        let earlier = previous
            .iter()
            .flat_map(|previous| [previous.own()].into_iter().chain(previous.earlier_ms.clone()));
        Self {
            ordered_ms,
            clock_ms,
            last_unordered_run: clock_ms.map(|_| run).or_else(|| previous?.last_unordered_run),
            earlier_ms: earlier.take(EARLIER_TIMES).collect(),
        }
    }

    pub(crate) fn own(&self) -> Timestamp {
        self.clock_ms.unwrap_or(self.ordered_ms)
    }

    /// Returns the time of the run before, or else the own one.
    pub(crate) fn previous(&self) -> Timestamp {
        self.earlier_ms.first().copied().unwrap_or_else(|| self.own())
    }

    /// Whether the clock has never gone back from one run to the next.
    pub(crate) const fn are_in_order(&self) -> bool {
        self.last_unordered_run.is_none()
    }

    /// Whether the run may be younger than its time says.
    pub(crate) fn may_be_behind(&self) -> bool {
        let later = self.earlier_ms.iter().filter(|time| **time > self.own()).count();
        self.previous() > self.own() || 2 * later > self.earlier_ms.len()
    }

    /// Returns a time that has surely passed. After a jump, it is that of the run before.
    pub(crate) fn at_least(&self) -> Timestamp {
        let mut pauses: Vec<_> =
            self.earlier_ms.windows(2).map(|pair| pair[0].0.saturating_sub(pair[1].0)).collect();
        pauses.sort_unstable();
        let usual = pauses.get(pauses.len().saturating_sub(1) / 2).map_or(0, |median| *median.max(&0));
        let longest = usual.saturating_add(LEAST_JUMP_MS.max(usual / 2));
        if self.own().0.saturating_sub(self.previous().0) > longest { self.previous() } else { self.own() }
    }

    /// Returns a time that is not in the past, even if the clock is behind.
    pub(crate) fn at_most(&self) -> Timestamp {
        self.own().max(self.previous())
    }
}
