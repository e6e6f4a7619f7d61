//! A secret that expires, such as a token.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::socket::uptime;

/// The part of its lifetime for which a value is used, as in Java's client.
const USED_LIFETIME: f64 = 0.8;
/// The lifetime that is assumed if the issuer states none.
const UNKNOWN_LIFETIME: Duration = Duration::from_secs(60);

/// The last value, and the [`uptime`] at which to renew it. Locked during a renewal, so that connections share it.
#[derive(Debug)]
pub(crate) struct Renewed<T>(Mutex<Option<(T, Duration)>>);

impl<T> Default for Renewed<T> {
    fn default() -> Self {
        Self(Mutex::new(None))
    }
}

impl<T: Clone> Renewed<T> {
    /// Returns a value that is valid now. `renew` returns a new one with its lifetime. `None` if another thread's
    /// renewal lasts beyond the deadline.
    pub(crate) fn get<E>(
        &self,
        deadline: Instant,
        renew: impl FnOnce() -> Result<(T, Option<Duration>), E>,
    ) -> Option<Result<T, E>> {
        let mut current = self.0.try_lock_until(deadline)?;
        let now = uptime();
        if let Some((value, _)) = current.as_ref().filter(|(_, renew_at)| now < *renew_at) {
            return Some(Ok(value.clone()));
        }
        Some(renew().map(|(value, lifetime)| {
            let used = lifetime.unwrap_or(UNKNOWN_LIFETIME).mul_f64(USED_LIFETIME);
            *current = Some((value.clone(), now.saturating_add(used)));
            value
        }))
    }
}
