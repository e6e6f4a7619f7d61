//! Limits the bytes that all connections of the process move in each direction (`max_rate`).
//!
//! A socket moves a small slice and then waits for its turn. So no connection is silent for long, and the limit acts like a slow link.

use std::time::{Duration, Instant};

use crate::threads::pace::Pace;

/// A slice takes this part of a second.
const SLICES_PER_SECOND: u64 = 100;
/// So much unused time may be made up for, since a thread wakes late and has other work.
const CREDIT: Duration = Duration::from_millis(100);

pub(super) static DOWNLOADS: Direction = Direction::new();
pub(super) static UPLOADS: Direction = Direction::new();

/// The traffic in one direction.
#[derive(Debug)]
pub(super) struct Direction {
    all: Pace,
    urgent: Pace,
}

/// The limit of one connection.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Rate {
    pub(super) bytes_per_second: Option<u64>,
    pub(super) priority: Priority,
}

/// Which transfers a connection waits for.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) enum Priority {
    /// It takes turns with all others.
    #[default]
    Bulk,
    /// It waits only for other urgent ones. Questions about offsets and metadata have time limits that a download must not use up.
    Urgent,
}

impl Direction {
    const fn new() -> Self {
        Self { all: Pace::new(), urgent: Pace::new() }
    }
}

impl Rate {
    /// Returns how many of `len` bytes may be moved at once.
    pub(super) fn slice(self, len: usize) -> usize {
        let most = self.bytes_per_second.map_or(u64::MAX, |rate| rate.div_ceil(SLICES_PER_SECOND));
        len.min(usize::try_from(most).unwrap_or(usize::MAX))
    }

    /// Waits after a transfer of `len` bytes, and returns the length of that pause.
    pub(super) fn pause(self, direction: &Direction, len: usize) -> Duration {
        let Some(rate) = self.bytes_per_second else { return Duration::ZERO };
        let now = Instant::now();
        let since = now.checked_sub(CREDIT).unwrap_or(now);
        let turn_of_all = direction.all.spend(len as u64, rate, since);
        let turn = match self.priority {
            Priority::Bulk => turn_of_all,
            Priority::Urgent => direction.urgent.spend(len as u64, rate, since),
        };
        let pause = turn.saturating_duration_since(now);
        std::thread::sleep(pause);
        pause
    }
}
