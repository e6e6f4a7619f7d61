//! The one rule for trying again, for brokers, registries, buckets, credentials and ssh.
//!
//! Pauses double, and vary a little, so that clients which have failed together don't come back together. A call has one deadline for
//! all its attempts. Once it has waited a few seconds, the user is told why.

use std::fmt::Display;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

const FIRST_PAUSE: Duration = Duration::from_millis(50);
const LONGEST_PAUSE: Duration = Duration::from_secs(1);
/// A pause is shortened by up to this part of it.
const JITTER: f64 = 0.25;
/// A call that has failed for this long says so.
const QUIET_TIME: Duration = Duration::from_secs(5);
/// An outage makes hundreds of calls wait, and one message is enough for all.
const NOTICE_INTERVAL: Duration = Duration::from_secs(60);

/// The error of one attempt, and whether another one may succeed.
#[derive(Debug, Clone)]
pub(crate) struct Failure<E> {
    pub(crate) error: E,
    /// The least pause before another attempt. `None` if repeating doesn't help.
    pub(crate) retry_after: Option<Duration>,
    /// Whether the time ran out without any answer, so that a longer time limit may help.
    pub(crate) is_unanswered: bool,
}

/// The growing pauses between the attempts of one call.
#[derive(Debug, Clone)]
pub(crate) struct Pauses {
    next: Duration,
    longest: Duration,
    began: Instant,
}

/// Spaces out the logins of all calls. Servers lock out a user who fails too often.
#[derive(Debug)]
pub(crate) struct Cooldown<E> {
    first: Duration,
    longest: Duration,
    /// The last failure, the end of its pause, and the following pauses.
    failed: Option<(Failure<E>, Instant, Pauses)>,
}

/// Tells the user why a call that began at `began` still waits, if that is due.
pub(crate) fn notice(began: Instant, cause: &dyn Display) {
    static LAST: Mutex<Option<Instant>> = Mutex::new(None);
    let mut last = LAST.lock();
    if began.elapsed() >= QUIET_TIME && last.is_none_or(|last| last.elapsed() >= NOTICE_INTERVAL) {
        *last = Some(Instant::now());
        tracing::warn!("still trying: {cause}");
    }
}

impl<E> Failure<E> {
    pub(crate) const fn new(error: E, retry_after: Option<Duration>) -> Self {
        Self { error, retry_after, is_unanswered: false }
    }

    pub(crate) const fn passing(error: E) -> Self {
        Self::new(error, Some(Duration::ZERO))
    }

    pub(crate) const fn lasting(error: E) -> Self {
        Self::new(error, None)
    }

    pub(crate) const fn unanswered(error: E) -> Self {
        Self { error, retry_after: Some(Duration::ZERO), is_unanswered: true }
    }

    pub(crate) const fn is_passing(&self) -> bool {
        self.retry_after.is_some()
    }

    pub(crate) fn map<F>(self, change: impl FnOnce(E) -> F) -> Failure<F> {
        Failure {
            error: change(self.error),
            retry_after: self.retry_after,
            is_unanswered: self.is_unanswered,
        }
    }
}

/// Whether a server or a program has ever given this process an answer.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Contact {
    #[default]
    First,
    Proven,
}

impl Contact {
    /// Judges an error such as a refused connection. At first it means a wrong setting, and later an outage.
    pub(crate) const fn judge<E>(self, error: E) -> Failure<E> {
        match self {
            Self::First => Failure::lasting(error),
            Self::Proven => Failure::passing(error),
        }
    }
}

impl Pauses {
    pub(crate) fn new() -> Self {
        Self { next: FIRST_PAUSE, longest: LONGEST_PAUSE, began: Instant::now() }
    }

    /// Returns the next pause, for a caller that waits in its own way.
    pub(crate) fn take(&mut self) -> Duration {
        let pause = self.next;
        self.next = self.longest.min(pause * 2);
        pause.mul_f64(1.0 - JITTER * fastrand::f64())
    }

    /// Sleeps and returns true, unless no time would be left for another attempt. `cause` says what the caller waits for.
    pub(crate) fn sleep_before(&mut self, deadline: Instant, cause: &dyn Display) -> bool {
        self.sleep_after(&Failure::passing(cause), deadline)
    }

    /// Like [`Self::sleep_before`], and obeys the failure's own pause. Returns false for a lasting failure.
    pub(crate) fn sleep_after(&mut self, failure: &Failure<impl Display>, deadline: Instant) -> bool {
        let Some(demanded) = failure.retry_after else { return false };
        let pause = demanded.saturating_add(self.take());
        if pause >= deadline.saturating_duration_since(Instant::now()) {
            return false;
        }
        tracing::debug!(error = %failure.error, ?pause, "a request is repeated");
        // The user learns of a long pause before it begins.
        notice(self.began.checked_sub(demanded).unwrap_or(self.began), &failure.error);
        std::thread::sleep(pause);
        true
    }
}

/// Adds the time limit and its option to the message of a request that has got no answer.
pub(crate) fn timeout_advice(message: &str, timeout: Duration) -> String {
    format!("{message} ({timeout:?}); to wait longer, raise -o cluster_timeout")
}

impl<E: Clone> Cooldown<E> {
    pub(crate) const fn new(first: Duration, longest: Duration) -> Self {
        Self { first, longest, failed: None }
    }

    /// Makes an attempt. During the pause after a failure, returns that failure instead.
    pub(crate) fn attempt<T>(
        &mut self,
        attempt: impl FnOnce() -> Result<T, Failure<E>>,
    ) -> Result<T, Failure<E>> {
        let mut pauses = match &self.failed {
            Some((failure, until, _)) if Instant::now() < *until => return Err(failure.clone()),
            Some((.., pauses)) => pauses.clone(),
            None => Pauses { next: self.first, longest: self.longest, began: Instant::now() },
        };
        self.failed = None;
        attempt().inspect_err(|failure| {
            let pause = pauses.take().max(failure.retry_after.unwrap_or_default());
            self.failed = Some((failure.clone(), Instant::now() + pause, pauses));
        })
    }
}

/// The pauses for an issuer of credentials. They stay short, since the user may log in again at any time.
impl<E: Clone> Default for Cooldown<E> {
    fn default() -> Self {
        Self::new(FIRST_PAUSE, Duration::from_secs(10))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);

    #[test]
    fn pauses_grow_to_their_limit_and_differ_between_calls() {
        let mut all = BTreeSet::new();
        for _ in 0..100 {
            let mut pauses = Pauses::new();
            let taken = [(); 20].map(|()| pauses.take());
            assert!(taken[..5].is_sorted() && taken[0] <= FIRST_PAUSE, "{taken:?}");
            assert!(
                taken[5..].iter().all(|pause| (LONGEST_PAUSE / 2..=LONGEST_PAUSE).contains(pause)),
                "{taken:?}"
            );
            all.insert(taken);
        }
        assert_eq!(all.len(), 100);
    }

    #[test]
    fn no_pause_reaches_beyond_the_deadline() {
        let sleeps =
            |retry_after| Pauses::new().sleep_after(&Failure::new("", retry_after), Instant::now() + HOUR);
        assert!(sleeps(Some(Duration::ZERO)));
        assert!(!sleeps(None) && !sleeps(Some(HOUR)) && !sleeps(Some(Duration::MAX)));
    }

    #[test]
    fn a_failure_is_repeated_to_callers_during_its_pause() {
        for (own, retry_after, expected) in [
            (HOUR, None, Err("refused")),
            (Duration::ZERO, Some(HOUR), Err("refused")),
            (Duration::ZERO, None, Ok(())),
        ] {
            let mut cooldown = Cooldown::new(own, own);
            assert!(cooldown.attempt::<()>(|| Err(Failure::new("refused", retry_after))).is_err());
            assert_eq!(cooldown.attempt(|| Ok(())).map_err(|failure| failure.error), expected);
        }
    }
}
