//! How long a call may take.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// A time limit below this is not divided between attempts.
const SHORTEST_ATTEMPT: Duration = Duration::from_secs(2);

/// A deadline that moves while an answer arrives, and while a broker demands a pause. Clones move together.
#[derive(Debug, Clone)]
pub(super) struct TimeLimit {
    deadline: Instant,
    excused: Arc<Excused>,
    /// The part of `excused` that had passed when `deadline` was set.
    excused_before: Duration,
}

/// The time that doesn't count against a limit, and the end of its last period.
#[derive(Debug, Default)]
pub(super) struct Excused(Mutex<(Duration, Option<Instant>)>);

impl TimeLimit {
    pub(super) fn new(deadline: Instant) -> Self {
        Self::moving_with(deadline, Arc::default())
    }

    /// A limit that moves with all others that have the same `excused`.
    pub(super) fn moving_with(deadline: Instant, excused: Arc<Excused>) -> Self {
        let excused_before = excused.0.lock().0;
        Self { deadline, excused, excused_before }
    }

    /// The deadline as it is now.
    pub(super) fn end(&self) -> Instant {
        self.deadline.checked_add(self.gained()).unwrap_or(self.deadline)
    }

    pub(super) fn remaining(&self) -> Duration {
        self.end().saturating_duration_since(Instant::now())
    }

    /// How far the deadline has moved.
    pub(super) fn gained(&self) -> Duration {
        self.excused.0.lock().0 - self.excused_before
    }

    /// Moves the deadline by the length of a period. Periods that overlap count once.
    pub(super) fn excuse(&self, from: Instant, to: Instant) {
        let (total, last_end) = &mut *self.excused.0.lock();
        *total += to.saturating_duration_since(last_end.map_or(from, |end| end.max(from)));
        *last_end = Some(to).max(*last_end);
    }

    /// Gives an attempt half of the time that is left. A broker that has died without closing its connections thus
    /// leaves time to ask its successor.
    pub(super) fn of_attempt(&self) -> Self {
        let half = self.remaining() / 2;
        let deadline = if half < SHORTEST_ATTEMPT { self.end() } else { Instant::now() + half };
        Self::moving_with(deadline, self.excused.clone())
    }
}
