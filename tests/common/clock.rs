//! Waits for clocks, in tests whose subject is time. A busy machine makes these waits longer, and that fails no test.

use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

use super::mounted::wait_until;

/// Waits until the clock of file times has ticked. The next change of a directory then gives it a new time, so
/// topicfs must notice the change at once.
pub fn wait_for_new_file_times() {
    let now = clock_gettime(ClockId::Realtime);
    wait_until("the clock of file times ticks", || clock_gettime(ClockId::RealtimeCoarse) > now);
}

/// Lets a period of topicfs expire. Use this only where polling would change the result.
pub fn outlast(period: Duration) {
    std::thread::sleep(period + Duration::from_millis(30));
}
