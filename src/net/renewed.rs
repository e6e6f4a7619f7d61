//! A secret that expires, such as a token.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::retry::{Contact, Cooldown, Failure};
use super::socket::uptime;

/// The part of its lifetime for which a value is used, as in Java's client.
const USED_LIFETIME: f64 = 0.8;
/// The lifetime that is assumed if the issuer states none.
const UNKNOWN_LIFETIME: Duration = Duration::from_secs(60);
/// An issuer with a cache of its own returns values that are nearly due. They are used this long, or for half of their lifetime.
const SHORTEST_USE: Duration = Duration::from_secs(10);
/// While its issuer fails, a value is used until this long before it expires.
const LAST_USE: Duration = Duration::from_secs(15);

/// A new value, and its lifetime if the issuer states one.
pub(crate) type Issued<T> = Result<(T, Option<Duration>), Failure<String>>;

/// The last value of an issuer.
#[derive(Debug)]
pub(crate) struct Renewed<T> {
    /// A value is renewed at least this long before it expires, if it lives that long.
    margin: Duration,
    /// Locked during a renewal, so that connections share it.
    state: Mutex<(Option<Current<T>>, Cooldown<String>)>,
}

/// The times are those of [`uptime`].
#[derive(Debug)]
struct Current<T> {
    value: T,
    renew_at: Duration,
    usable_until: Duration,
}

impl<T: Clone> Default for Renewed<T> {
    fn default() -> Self {
        Self::with_margin(Duration::ZERO)
    }
}

impl<T: Clone> Renewed<T> {
    pub(crate) fn with_margin(margin: Duration) -> Self {
        Self { margin, state: Mutex::default() }
    }

    /// Returns a value that is valid now. Calls `renew` at most once.
    pub(crate) fn get(
        &self,
        deadline: Instant,
        renew: impl FnOnce(Contact) -> Issued<T>,
    ) -> Result<T, Failure<String>> {
        let mut state = self
            .state
            .try_lock_until(deadline)
            .ok_or_else(|| Failure::unanswered("there was no answer in time".to_owned()))?;
        let (current, cooldown) = &mut *state;
        let now = uptime();
        let contact = match current {
            Some(current) if now < current.renew_at => return Ok(current.value.clone()),
            Some(_) => Contact::Proven,
            None => Contact::First,
        };
        match cooldown.attempt(|| renew(contact)) {
            Ok((value, lifetime)) => {
                let renew_at = now.saturating_add(self.time_of_use(lifetime));
                let usable_until = now.saturating_add(lifetime.unwrap_or_default().saturating_sub(LAST_USE));
                Ok(current.insert(Current { value, renew_at, usable_until }).value.clone())
            }
            Err(failure) => {
                let usable = current.as_ref().filter(|old| uptime() < old.usable_until);
                usable.map(|old| old.value.clone()).ok_or(failure)
            }
        }
    }

    fn time_of_use(&self, lifetime: Option<Duration>) -> Duration {
        let Some(lifetime) = lifetime else { return UNKNOWN_LIFETIME.mul_f64(USED_LIFETIME) };
        lifetime.saturating_sub(self.margin).mul_f64(USED_LIFETIME).max(SHORTEST_USE.min(lifetime / 2))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_outlasts_a_failed_renewal_until_it_expires() {
        for (lifetime_s, expected) in [(Some(3600), Ok(7)), (Some(5), Err(true)), (None, Err(true))] {
            let renewed = Renewed::default();
            renewed.get(Instant::now(), |_| Ok((7, lifetime_s.map(Duration::from_secs)))).unwrap();
            renewed.state.lock().0.as_mut().unwrap().renew_at = Duration::ZERO;
            let result = renewed.get(Instant::now(), |contact| Err(contact.judge("down".to_owned())));
            assert_eq!(result.map_err(|failure| failure.is_passing()), expected);
        }
    }
}
