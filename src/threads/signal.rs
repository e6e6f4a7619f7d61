//! Wakes waiting threads after an event. Each thread checks for itself what has changed.

use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

/// Counts events, and wakes threads that wait for the next one.
#[derive(Debug, Default)]
pub struct Signal {
    count: Mutex<u64>,
    raised: Condvar,
}

impl Signal {
    /// Adds an event, and wakes all waiting threads.
    pub fn raise(&self) {
        *self.count.lock() += 1;
        self.raised.notify_all();
    }

    /// The number of events so far. Get it before you check for changes, then pass it to [`Self::wait_beyond`]. So an event in between
    /// is not missed.
    pub fn count(&self) -> u64 {
        *self.count.lock()
    }

    /// Waits until there are more events than `seen`, or until `limit` is over.
    pub fn wait_beyond(&self, seen: u64, limit: Option<Duration>) {
        let deadline = limit.and_then(|limit| Instant::now().checked_add(limit));
        let mut count = self.count.lock();
        while *count == seen {
            match deadline {
                None => self.raised.wait(&mut count),
                Some(deadline) => {
                    if self.raised.wait_until(&mut count, deadline).timed_out() {
                        return;
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[test]
    fn an_event_before_waiting_is_not_missed() {
        let signal = Arc::new(Signal::default());
        let seen = signal.count();
        signal.raise();
        signal.wait_beyond(seen, None);
        let seen = signal.count();
        let other = signal.clone();
        let thread = std::thread::spawn(move || other.wait_beyond(seen, None));
        signal.raise();
        thread.join().unwrap();
        signal.wait_beyond(signal.count(), Some(Duration::from_millis(1)));
    }
}
