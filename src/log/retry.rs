//! The one rule for "the log has changed, try again". `net/retry.rs` has the rule for failures of the network.
//!
//! The variant of an error says whether another attempt may succeed, see [`Change`]. Its errno can't tell: `ESTALE` also stands for a
//! handle that doesn't exist.

use crate::log::LogError;

/// Retention comes to each partition of a merged file at its own time, so one more attempt may not be enough. But records that are
/// gone for good fail each attempt, so the number is small.
const MAX_REPLACED: u32 = 4;
/// Far more than ever needed. It only prevents an endless loop.
const MAX_OVERTAKEN: u32 = 100;

/// How a log has changed during an attempt to read it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Change {
    /// Another thread has seen a newer state of the log. The same records can be read from that state.
    Overtaken,
    /// Segments were removed, replaced or truncated. A new listing may have other records.
    Replaced,
}

/// An error that a change of the log may have caused.
pub(crate) trait Changed: Sized {
    fn change(&self) -> Option<Change>;

    /// Turns [`Change::Overtaken`] into an error that is final, so that an outer loop doesn't multiply the attempts.
    fn given_up(self) -> Self;
}

/// Counts the failed attempts of one piece of work.
#[derive(Debug, Default)]
pub(crate) struct Attempts {
    overtaken: u32,
    replaced: u32,
}

/// Calls `work` until it succeeds, or until [`Attempts::retry`] gives up. Each call must list the source anew.
pub(crate) fn retry_if_changed<T, E: Changed>(work: impl FnMut() -> Result<T, E>) -> Result<T, E> {
    Attempts::default().run(work)
}

/// Like [`retry_if_changed`], for work that can't go on with other records, such as a read of an open file.
pub(crate) fn retry_if_overtaken<T, E: Changed>(work: impl FnMut() -> Result<T, E>) -> Result<T, E> {
    Attempts { overtaken: 0, replaced: MAX_REPLACED }.run(work)
}

impl Attempts {
    /// Counts a failed attempt. Returns the error unless another attempt is to be made.
    pub(crate) fn retry<E: Changed>(&mut self, error: E) -> Result<(), E> {
        match error.change() {
            Some(Change::Overtaken) if self.overtaken < MAX_OVERTAKEN => self.overtaken += 1,
            Some(Change::Replaced) if self.replaced < MAX_REPLACED => self.replaced += 1,
            _ => return Err(error.given_up()),
        }
        Ok(())
    }

    fn run<T, E: Changed>(mut self, mut work: impl FnMut() -> Result<T, E>) -> Result<T, E> {
        loop {
            match work() {
                Err(error) => self.retry(error)?,
                done => return done,
            }
        }
    }
}

impl Changed for LogError {
    fn change(&self) -> Option<Change> {
        match self {
            Self::Overtaken { .. } => Some(Change::Overtaken),
            Self::Stale { .. } => Some(Change::Replaced),
            Self::Io { .. } | Self::KeepsChanging { .. } | Self::Stopped { .. } | Self::NotASource { .. } => {
                None
            }
        }
    }

    fn given_up(self) -> Self {
        match self {
            Self::Overtaken { path } => Self::KeepsChanging { path },
            error => error,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::path::PathBuf;

    use super::*;
    use crate::caller::Stopped;

    fn error(kind: u8) -> LogError {
        let path = PathBuf::new();
        match kind {
            0 => LogError::Overtaken { path },
            1 => LogError::Stale { path },
            2 => LogError::io(&path, "read", Stopped::Abandoned.into()),
            _ => LogError::io(&path, "read", io::Error::from_raw_os_error(libc::ESTALE)),
        }
    }

    #[test]
    fn work_succeeds_if_only_few_changes_fail_it_and_ends_at_any_other_error() {
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..1000 {
            let kinds =
                Vec::from_iter((0..random.usize(..12)).map(|_| [0, 0, 0, 1, 1, 1, 2, 3][random.usize(..8)]));
            let replaced = kinds.iter().enumerate().filter(|(_, kind)| **kind == 1);
            let too_many = replaced.map(|(index, _)| index).nth(MAX_REPLACED as usize);
            let last = kinds.iter().position(|kind| *kind > 1).into_iter().chain(too_many).min();
            let mut calls = 0;
            let result = retry_if_changed(|| {
                calls += 1;
                kinds.get(calls - 1).map_or(Ok(()), |kind| Err(error(*kind)))
            });
            assert_eq!(
                (result.is_ok(), calls),
                (last.is_none(), last.unwrap_or(kinds.len()) + 1),
                "{kinds:?}"
            );
        }
    }

    #[test]
    fn an_outer_loop_does_not_repeat_an_inner_one_that_was_always_overtaken() {
        let mut calls = 0;
        let mut work = || {
            calls += 1;
            Err::<(), _>(error(0))
        };
        let result = retry_if_changed(|| retry_if_overtaken(&mut work));
        assert!(matches!(result, Err(LogError::KeepsChanging { .. })), "{result:?}");
        assert_eq!(calls, MAX_OVERTAKEN + 1);
    }

    #[test]
    fn an_open_file_does_not_go_on_after_its_segments_were_replaced() {
        let mut errors = [0, 1].into_iter();
        let result = retry_if_overtaken(|| errors.next().map_or(Ok(()), |kind| Err(error(kind))));
        assert!(matches!(result, Err(LogError::Stale { .. })), "{result:?}");
    }
}
