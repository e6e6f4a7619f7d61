//! Tells who waits for an exact size: in the mount's log, and in `.topicfs/builds`.

use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use indicatif::HumanBytes;
use parking_lot::Mutex;

use crate::caller::CHEAP_PATHS;
use crate::units::printable::Printable;

const LOG_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(crate) struct SizeWaits(Mutex<Vec<Weak<Mutex<SizeWait>>>>);

/// A program that waits until a file is measured.
#[derive(Debug)]
pub(super) struct SizeWait {
    program: String,
    path: String,
    done_bytes: u64,
    expected_bytes: u64,
    logged: Option<Instant>,
}

impl SizeWaits {
    /// Lists a wait while the result is kept.
    pub(super) fn begin(&self, program: &str, path: &str) -> Arc<Mutex<SizeWait>> {
        let program = Printable(program).to_string();
        let path = Printable(path).to_string();
        let wait =
            Arc::new(Mutex::new(SizeWait { program, path, done_bytes: 0, expected_bytes: 0, logged: None }));
        let mut all = self.0.lock();
        all.retain(|wait| wait.strong_count() > 0);
        all.push(Arc::downgrade(&wait));
        wait
    }

    /// Returns the lines for `.topicfs/builds`.
    pub(in crate::fs) fn lines(&self) -> String {
        let line = |wait: Arc<Mutex<SizeWait>>| {
            let SizeWait { program, path, done_bytes, expected_bytes, .. } = &*wait.lock();
            let percent = done_bytes.saturating_mul(100) / expected_bytes.max(&1);
            format!("{path}\tsize for {program}\t{done_bytes}\t{expected_bytes}\t{percent}%\n")
        };
        self.0.lock().iter().filter_map(Weak::upgrade).map(line).collect()
    }
}

impl SizeWait {
    pub(super) fn update(&mut self, done_bytes: u64, expected_bytes: u64) {
        self.done_bytes = done_bytes;
        self.expected_bytes = expected_bytes.max(done_bytes);
    }

    /// Writes the wait to the log, unless that has just happened.
    pub(super) fn log(&mut self) {
        if self.logged.is_some_and(|logged| logged.elapsed() < LOG_INTERVAL) {
            return;
        }
        self.logged = Some(Instant::now());
        tracing::warn!(
            "{} waits for the exact size of {}: {} of about {} are measured. {CHEAP_PATHS}. `topicfs index` measures logs beforehand",
            self.program,
            self.path,
            HumanBytes(self.done_bytes),
            HumanBytes(self.expected_bytes)
        );
    }
}
