//! The times of runs. Any one of them may come from a wrong clock, so only the runs' numbers give their order.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::archive::backup::names::RunNumber;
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
    #[serde(default, skip_serializing_if = "Option::is_none")]
    jump: Option<Jump>,
}

/// An unusually long pause between two runs. It may be a wrong clock, so it counts only after later runs have spanned a grace period.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Jump {
    ms: i64,
    /// The time of the first run after it.
    since_ms: Timestamp,
}

impl RunTimes {
    pub(crate) fn new(run: RunNumber, time: Timestamp, previous: Option<&Self>, grace: Duration) -> Self {
        let ordered_ms = previous.map_or(time, |previous| time.max(Timestamp(previous.ordered_ms.0 + 1)));
        let clock_ms = (ordered_ms != time).then_some(time);
        let earlier = previous
            .iter()
            .flat_map(|previous| [previous.own()].into_iter().chain(previous.earlier_ms.clone()));
        let times = Self {
            ordered_ms,
            clock_ms,
            last_unordered_run: clock_ms.map(|_| run).or_else(|| previous?.last_unordered_run),
            earlier_ms: earlier.take(EARLIER_TIMES).collect(),
            jump: None,
        };
        Self { jump: previous.and_then(|previous| times.jump_after(previous, grace)), ..times }
    }

    fn jump_after(&self, previous: &Self, grace: Duration) -> Option<Jump> {
        let own = self.own();
        // A clock that goes back may have been corrected, so the time before its jump counts again.
        let before = if own < previous.own() { previous.at_least() } else { previous.own() };
        let is_waiting = |jump: &Jump| {
            own >= previous.own() && Duration::from_millis(own.0.abs_diff(jump.since_ms.0)) < grace
        };
        let pause = Jump { ms: own.0.saturating_sub(before.0), since_ms: own };
        previous.jump.filter(is_waiting).or_else(|| (pause.ms > self.longest_pause_ms()).then_some(pause))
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

    /// Returns a time that has surely passed. It leaves out a jump that doesn't count yet.
    pub(crate) fn at_least(&self) -> Timestamp {
        Timestamp(self.own().0.saturating_sub(self.jump.map_or(0, |jump| jump.ms)))
    }

    /// Returns the longest pause that is no jump.
    fn longest_pause_ms(&self) -> i64 {
        let mut pauses: Vec<_> =
            self.earlier_ms.windows(2).map(|pair| pair[0].0.saturating_sub(pair[1].0)).collect();
        pauses.sort_unstable();
        let usual = pauses.get(pauses.len().saturating_sub(1) / 2).map_or(0, |median| *median.max(&0));
        usual.saturating_add(LEAST_JUMP_MS.max(usual / 2))
    }

    /// Returns a time that is not in the past, even if the clock is behind.
    pub(crate) fn at_most(&self) -> Timestamp {
        self.own().max(self.previous())
    }
}
