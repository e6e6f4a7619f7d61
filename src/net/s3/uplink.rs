//! Keeps uploads from starving each other on a slow link.
//!
//! A gateway takes an upload at once, and is silent until it has passed it on. It goes on with that if the client gives up, so a
//! repetition only adds to its load. Therefore uploads begin in order, and only as many bytes are under way as the link has been
//! seen to carry within the time limit. An upload gets the time that the slowest supported link needs.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

/// So much may always be under way. It has room for two segments of a backup.
const MIN_WINDOW_BYTES: u64 = 36 << 20;
/// The slowest supported link carries this within the time limit. With the default of 30 s, that is 4 Mbit/s.
const SLOWEST_BYTES: u64 = 15_000_000;
/// A limited link may let this much pass at full speed.
const BURST_BYTES: u64 = 8 << 20;
/// The most uploads that a caller should begin at once.
pub(crate) const MAX_UPLOADS: u64 = 16;

/// The uploads to one bucket.
#[derive(Debug)]
pub(super) struct Uplink {
    timeout: Duration,
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug)]
struct State {
    /// The sizes of the uploads that run or wait, by their numbers.
    queue: BTreeMap<u64, u64>,
    next_number: u64,
    /// The uploads below this number have seen another one run out of time, with this error.
    given_up: (u64, String),
    /// The server has confirmed so much within `busy_time`.
    carried_bytes: u64,
    busy_time: Duration,
    measured_until: Instant,
}

/// A place in the queue. An upload keeps it for all its attempts.
pub(super) struct Upload<'a> {
    uplink: &'a Uplink,
    number: u64,
    bytes: u64,
}

impl Uplink {
    pub(super) fn new(timeout: Duration) -> Self {
        let state = State {
            queue: BTreeMap::new(),
            next_number: 0,
            given_up: (0, String::new()),
            carried_bytes: 0,
            busy_time: Duration::ZERO,
            measured_until: Instant::now(),
        };
        Self { timeout, state: Mutex::new(state), changed: Condvar::new() }
    }

    pub(super) fn enqueue(&self, bytes: u64) -> Upload<'_> {
        let mut state = self.state.lock();
        if state.queue.is_empty() {
            state.measured_until = Instant::now();
        }
        let number = state.next_number;
        state.next_number += 1;
        state.queue.insert(number, bytes);
        Upload { uplink: self, number, bytes }
    }
}

impl State {
    /// Returns how many bytes may be under way.
    fn window(&self, timeout: Duration) -> u64 {
        if self.carried_bytes < BURST_BYTES {
            return MIN_WINDOW_BYTES;
        }
        MIN_WINDOW_BYTES.max((self.carried_bytes as f64 * timeout.div_duration_f64(self.busy_time)) as u64)
    }
}

impl Upload<'_> {
    /// Waits until an attempt may begin. Returns how much longer than usual the server may be silent in it.
    ///
    /// # Errors
    /// If another upload has timed out meanwhile. Otherwise each queued upload would wait for the dead server in turn.
    pub(super) fn wait_for_turn(&self) -> Result<Duration, String> {
        let timeout = self.uplink.timeout;
        let mut state = self.uplink.state.lock();
        while self.number >= state.given_up.0 {
            let load: u64 = state.queue.range(..=self.number).map(|(_, bytes)| bytes).sum();
            if load <= state.window(timeout).max(self.bytes) {
                // Later uploads take their shares of the link too. A larger window means a faster link.
                let bytes = (load * MAX_UPLOADS).min(MIN_WINDOW_BYTES).max(self.bytes);
                let seconds = timeout.as_secs_f64() * bytes as f64 / SLOWEST_BYTES as f64;
                return Ok(Duration::try_from_secs_f64(seconds).unwrap_or(timeout));
            }
            self.uplink.changed.wait(&mut state);
        }
        Err(state.given_up.1.clone())
    }

    pub(super) fn note_success(&self) {
        let mut state = self.uplink.state.lock();
        // Older measurements fade, since the speed may change.
        if state.busy_time > self.uplink.timeout {
            state.busy_time /= 2;
            state.carried_bytes /= 2;
        }
        let since = std::mem::replace(&mut state.measured_until, Instant::now());
        state.busy_time += since.elapsed();
        state.carried_bytes += self.bytes;
    }

    /// After a long attempt the link may have become slower, so it is measured anew.
    pub(super) fn note_failure(&self, attempt_time: Duration) {
        if attempt_time > self.uplink.timeout {
            let mut state = self.uplink.state.lock();
            state.carried_bytes = 0;
            state.busy_time = Duration::ZERO;
            state.measured_until = Instant::now();
        }
    }

    /// Makes the uploads that wait fail too.
    pub(super) fn give_up(&self, cause: String) {
        let mut state = self.uplink.state.lock();
        state.given_up = (state.next_number, cause);
    }
}

impl Drop for Upload<'_> {
    fn drop(&mut self) {
        self.uplink.state.lock().queue.remove(&self.number);
        self.uplink.changed.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(30);
    const SEGMENT: u64 = 16 << 20;

    #[test]
    fn those_that_wait_fail_with_the_first_upload_but_later_ones_try_again() {
        let uplink = Uplink::new(TIMEOUT);
        let [first, _second, third] = [SEGMENT, 2 * SEGMENT, SEGMENT].map(|bytes| uplink.enqueue(bytes));
        std::thread::scope(|scope| {
            scope.spawn(|| assert_eq!(third.wait_for_turn(), Err("silence".to_owned())));
            first.give_up("silence".to_owned());
            drop(first);
        });
        drop(third);
        assert!(uplink.enqueue(1).wait_for_turn().is_ok());
    }

    #[test]
    fn a_full_window_passes_in_time_at_any_speed_and_a_fast_link_gets_all_uploads() {
        for megabits in [5, 10, 20, 50, 100, 1000, 10_000] {
            let time_of = |bytes: u64| Duration::from_micros(bytes * 8 / megabits);
            let uplink = Uplink::new(TIMEOUT);
            let window = || uplink.state.lock().window(TIMEOUT);
            let upload = uplink.enqueue(SEGMENT);
            for _ in 0..20 {
                assert!(time_of(window()) < upload.wait_for_turn().unwrap(), "{megabits}");
                uplink.state.lock().busy_time += time_of(SEGMENT);
                upload.note_success();
            }
            assert!(megabits < 1000 || window() >= MAX_UPLOADS * SEGMENT);
            upload.note_failure(3 * TIMEOUT);
            assert_eq!(window(), MIN_WINDOW_BYTES);
        }
    }
}
