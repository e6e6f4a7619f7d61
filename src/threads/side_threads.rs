//! Runs work that may hang on other threads than those that serve requests.
//!
//! Each kind of work has one thread of the background pool for each file system. A caller waits only while it makes progress.

use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::Duration;

use crate::threads::background::{Kind, Queue};

/// Identifies a thread by its kind of work, and by the file system or directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum SideThread {
    /// Closes files of the device with this number, and drops them from the page cache.
    Close(u64),
    /// Lists the data directory with this address in memory.
    List(usize),
    /// Summarises partitions of a device for `topics.tsv` and `info`.
    Summarize(u64),
    /// Checks small files of a device.
    Check(u64),
    /// Reads the metadata of the cluster with this address in memory.
    Cluster(usize),
}

impl SideThread {
    /// Queues `work` for this thread, and starts it if necessary.
    pub(crate) fn run(self, work: impl FnOnce() + Send + 'static) {
        self.queue().run(work);
    }

    fn queue(self) -> Queue {
        Kind::serial("source").queue(self)
    }

    /// Returns the result of `work`, or `None` if this thread makes no progress for `patience`.
    pub(crate) fn ask<T: Send + 'static>(
        self,
        patience: Duration,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        self.ask_each(patience, [work], |work| work()).pop()
    }

    /// Returns the results of `work` for each item. The result is shorter if this thread makes no progress for `patience`.
    pub(crate) fn ask_each<I, T: Send + 'static>(
        self,
        patience: Duration,
        items: impl IntoIterator<Item = I, IntoIter: ExactSizeIterator> + Send + 'static,
        work: impl Fn(I) -> T + Send + 'static,
    ) -> Vec<T> {
        // Don't queue more work for a thread that hangs.
        if self.queue().is_silent_for(patience) {
            return Vec::new();
        }
        let (sender, results) = channel();
        self.run(move || {
            for item in items {
                if sender.send(work(item)).is_err() {
                    return;
                }
                self.queue().note_progress();
            }
        });
        std::iter::from_fn(|| self.wait_for(&results, patience)).collect()
    }

    fn wait_for<T>(self, results: &Receiver<T>, patience: Duration) -> Option<T> {
        loop {
            match results.recv_timeout(patience) {
                Ok(result) => return Some(result),
                Err(RecvTimeoutError::Disconnected) => return None,
                Err(RecvTimeoutError::Timeout) if self.queue().is_silent_for(patience) => return None,
                Err(RecvTimeoutError::Timeout) => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use super::*;

    const PATIENCE: Duration = Duration::from_millis(200);
    /// Much longer than the work takes, even on a busy machine.
    const LONG: Duration = Duration::from_secs(60);

    #[test]
    fn a_thread_that_hangs_delays_only_its_own_work() {
        let (hanging, other) = (SideThread::Summarize(u64::MAX), SideThread::Summarize(u64::MAX - 1));
        let (release, released) = channel::<()>();
        let answers = hanging.ask_each(PATIENCE, [1, 2, 3], move |number| {
            if number == 3 {
                let _ = released.recv();
            }
            number * 10
        });
        assert_eq!(answers, [10, 20]);
        let begun = Instant::now();
        assert_eq!(hanging.ask(PATIENCE, || 7), None);
        assert!(begun.elapsed() < PATIENCE, "nobody waits for a thread that is known to hang");
        assert_eq!(other.ask(LONG, || 7), Some(7));
        drop(release);
        assert_eq!(hanging.ask(LONG, || 7), Some(7));
    }

    #[test]
    fn work_after_a_panic_is_done() {
        let thread = SideThread::Close(u64::MAX);
        assert_eq!(thread.ask(LONG, || assert!(std::hint::black_box(false))), None);
        assert_eq!(thread.ask(LONG, || 7), Some(7));
    }
}
