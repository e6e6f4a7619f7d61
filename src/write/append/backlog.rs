//! Tracks the records that one writer has queued with `write_behind`, until a cluster has stored them.
//!
//! The first failure is final: no later record of the writer is sent. So each partition gets a prefix of the writer's records.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use parking_lot::{Condvar, Mutex};

use crate::write::append::load::Stored;

/// A writer waits while it has more bytes queued or under way. It is room for two full rounds.
const WRITER_BYTES: u64 = 32 << 20;
/// While all writers together have more, each write waits for its records.
const MOUNT_BYTES: u64 = 128 << 20;

/// Gets the cause of a writer's failure, before the writer can learn of it.
type Report = Box<dyn Fn(&str) + Send + Sync>;

/// The queued records of one writer.
pub(crate) struct Backlog {
    state: Mutex<BacklogState>,
    changed: Condvar,
    /// The bytes in all backlogs of the mount.
    of_mount: Arc<AtomicU64>,
    report: Report,
}

#[derive(Debug, Default)]
struct BacklogState {
    /// All bytes that were ever queued.
    queued: u64,
    /// The first ones of those, which are stored or given up.
    settled: u64,
    stored_records: u64,
    failure: Option<String>,
}

/// The share of one parcel in a backlog. If it is dropped without an outcome, the writer fails.
#[derive(Debug)]
pub(super) struct Queued {
    pub(super) backlog: Arc<Backlog>,
    bytes: u64,
    outcome: Option<Stored>,
}

impl Backlog {
    pub(crate) fn new(of_mount: Arc<AtomicU64>, report: impl Fn(&str) + Send + Sync + 'static) -> Self {
        Self { state: Mutex::default(), changed: Condvar::new(), of_mount, report: Box::new(report) }
    }

    /// Says why the writer takes no more records, and how many are stored.
    pub(crate) fn failure(&self) -> Option<String> {
        self.state.lock().failure.clone()
    }

    /// Waits for the records that are queued now, but not beyond `deadline`.
    pub(crate) fn wait(&self, deadline: Option<Instant>) {
        let mut state = self.state.lock();
        let queued = state.queued;
        let is_waiting = |state: &mut BacklogState| state.settled < queued;
        match deadline {
            Some(deadline) => drop(self.changed.wait_while_until(&mut state, is_waiting, deadline)),
            None => self.changed.wait_while(&mut state, is_waiting),
        }
    }

    pub(super) fn wait_for_room(&self) {
        self.changed.wait_while(&mut self.state.lock(), |state| {
            let is_mount_full = self.of_mount.load(Ordering::Relaxed) > MOUNT_BYTES;
            state.queued - state.settled > if is_mount_full { 0 } else { WRITER_BYTES }
        });
    }
}

impl fmt::Debug for Backlog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Backlog").field("state", &self.state).finish_non_exhaustive()
    }
}

impl Queued {
    pub(super) const fn new(backlog: Arc<Backlog>) -> Self {
        Self { backlog, bytes: 0, outcome: None }
    }

    pub(super) fn add(&mut self, bytes: usize) {
        let bytes = bytes as u64;
        self.bytes += bytes;
        self.backlog.state.lock().queued += bytes;
        self.backlog.of_mount.fetch_add(bytes, Ordering::Relaxed);
    }

    pub(super) fn settle(mut self, stored: Stored) {
        self.outcome = Some(stored);
    }
}

impl Drop for Queued {
    fn drop(&mut self) {
        let Backlog { state, changed, of_mount, report } = &*self.backlog;
        let mut state = state.lock();
        let parts = self.outcome.iter().flat_map(|stored| stored.partitions.values());
        state.stored_records += parts.map(|part| part.records).sum::<u64>();
        let cause = match &self.outcome {
            Some(stored) => stored.error.as_ref().map(ToString::to_string),
            None => Some("queued records were not sent".to_owned()),
        };
        if let Some(cause) = cause.filter(|_| state.failure.is_none()) {
            let failure = format!(
                "{cause}. The file was written with write_behind, and takes no more input. Each partition has the beginning of its \
                 lines; at least {} records are stored",
                state.stored_records
            );
            report(state.failure.insert(failure));
        }
        state.settled += self.bytes;
        of_mount.fetch_sub(self.bytes, Ordering::Relaxed);
        changed.notify_all();
    }
}
