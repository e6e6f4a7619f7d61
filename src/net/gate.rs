//! Limits the requests to one HTTP server that are under way.

use parking_lot::{Condvar, Mutex};

use super::retry::Failure;

/// A number of places. A request keeps its place during its pauses, so a busy server gets fewer new ones.
#[derive(Debug)]
pub(crate) struct Gate {
    state: Mutex<State>,
    freed: Condvar,
}

#[derive(Debug)]
struct State {
    free: usize,
    /// The number of requests that have run out of time.
    given_up: u64,
}

/// Frees its place even after a panic.
struct Place<'a>(&'a Gate);

impl Gate {
    pub(crate) const fn new(places: usize) -> Self {
        Self { state: Mutex::new(State { free: places, given_up: 0 }), freed: Condvar::new() }
    }

    /// Runs a request, with all its attempts, as soon as a place is free.
    ///
    /// Returns `None` if another request runs out of time meanwhile. Otherwise a long queue would wait for the time limit many times.
    pub(crate) fn pass<T, E>(
        &self,
        request: impl FnOnce() -> Result<T, Failure<E>>,
    ) -> Option<Result<T, Failure<E>>> {
        let _place = self.enter()?;
        let result = request();
        if result.as_ref().is_err_and(Failure::is_passing) {
            self.state.lock().given_up += 1;
            self.freed.notify_all();
        }
        Some(result)
    }

    fn enter(&self) -> Option<Place<'_>> {
        let mut state = self.state.lock();
        let given_up = state.given_up;
        self.freed.wait_while(&mut state, |state| state.free == 0 && state.given_up == given_up);
        if state.given_up != given_up {
            return None;
        }
        state.free -= 1;
        Some(Place(self))
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        self.0.state.lock().free += 1;
        self.0.freed.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::time::Duration;

    use super::*;

    #[test]
    fn all_requests_pass_but_only_a_few_at_once() {
        let gate = Gate::new(3);
        let open = AtomicUsize::new(0);
        let request = || {
            assert!(open.fetch_add(1, Ordering::SeqCst) < 3);
            std::thread::sleep(Duration::from_millis(2));
            open.fetch_sub(1, Ordering::SeqCst);
            Err::<(), _>(Failure::lasting("no such key"))
        };
        std::thread::scope(|scope| {
            for _ in 0..50 {
                scope.spawn(|| assert!(gate.pass(request).is_some()));
            }
        });
    }
}
