//! Limits the rate at which all threads together move bytes.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// The time until which the bytes that were moved use up the rate.
#[derive(Debug, Default)]
pub(crate) struct Pace(Mutex<Option<Instant>>);

impl Pace {
    pub(crate) const fn new() -> Self {
        Self(Mutex::new(None))
    }

    /// Counts bytes that were moved, and returns the time until which the caller has to wait. Unused time before `since` is lost.
    pub(crate) fn spend(&self, bytes: u64, bytes_per_second: u64, since: Instant) -> Instant {
        let cost = Duration::from_secs_f64(bytes as f64 / bytes_per_second.max(1) as f64);
        let mut paid = self.0.lock();
        let until = paid.map_or(since, |paid| paid.max(since)) + cost;
        *paid = Some(until);
        until
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_is_kept_by_all_that_read_together() {
        let pace = Pace::new();
        let now = Instant::now();
        assert_eq!(pace.spend(500, 1000, now) - now, Duration::from_millis(500));
        assert_eq!(pace.spend(500, 1000, now) - now, Duration::from_secs(1));
        let later = now + Duration::from_secs(60);
        assert_eq!(pace.spend(1000, 1000, later) - later, Duration::from_secs(1));
    }
}
