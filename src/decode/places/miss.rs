//! The reasons why a place gives no schema, and two ways not to wait for one.

use std::cell::Cell;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// A place that has failed is left alone for this many times as long as the failure took.
const PAUSE_FACTOR: u32 = 4;
const MAX_PAUSE: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(in crate::decode) enum Miss {
    /// The place has no such schema.
    #[error("{0}")]
    Unknown(String),
    /// The schema exists, but it is invalid or incomplete.
    #[error("{0}")]
    Unusable(String),
    /// The place didn't answer. It may later.
    #[error("{0}")]
    Failed(String),
    /// See [`without_waiting`].
    #[error("the schema has not been loaded yet")]
    WouldWait,
}

thread_local! {
    /// Set within [`without_waiting`]: whether a schema was refused.
    static REFUSED: Cell<Option<bool>> = const { Cell::new(None) };
}

/// Runs the work of a listing. Schemas that need the network or a long read are refused meanwhile. `None` if one was.
pub(crate) fn without_waiting<T>(work: impl FnOnce() -> T) -> Option<T> {
    /// A thread goes on to other requests after a panic.
    struct Restore(Option<bool>);
    impl Drop for Restore {
        fn drop(&mut self) {
            REFUSED.set(self.0);
        }
    }
    let _outer = Restore(REFUSED.replace(Some(false)));
    let result = work();
    (REFUSED.get() == Some(false)).then_some(result)
}

impl Miss {
    pub(in crate::decode) fn may_wait() -> bool {
        REFUSED.get().is_none()
    }

    /// Fails within [`without_waiting`].
    pub(in crate::decode) fn before_waiting() -> Result<(), Self> {
        if Self::may_wait() {
            return Ok(());
        }
        REFUSED.set(Some(true));
        Err(Self::WouldWait)
    }
}

/// The last failure of a place, and when to try again. Without it, each schema of a topic would wait for the whole time limit.
#[derive(Debug, Default)]
pub(super) struct Outage(Mutex<Option<(String, Instant)>>);

impl Outage {
    /// Calls `ask`, unless the place has just failed.
    pub(super) fn guard<T>(&self, ask: impl FnOnce() -> Result<T, Miss>) -> Result<T, Miss> {
        let began = Instant::now();
        if let Some((cause, _)) = self.0.lock().as_ref().filter(|(_, until)| began < *until) {
            return Err(Miss::Failed(cause.clone()));
        }
        ask().inspect_err(|miss| {
            // A quick failure is cheap to repeat, and the place may be back at once.
            let took = began.elapsed();
            if let (Miss::Failed(cause), 1..) = (miss, took.as_secs()) {
                *self.0.lock() = Some((cause.clone(), Instant::now() + MAX_PAUSE.min(took * PAUSE_FACTOR)));
            }
        })
    }
}
