//! The option `write_behind`: a write to a cluster returns once its lines are checked and queued.
//!
//! A directory needs no such option, since its writes only wait for the page cache.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::fs::appending::Writing;
use crate::fs::appending::file::{AppendFile, WaitingTime};
use crate::fs::appending::refusals::{Audience, Destination};
use crate::fs::call::Call;
use crate::write::append::backlog::Backlog;

/// A writer that waits for more than half of this time gets the advice to use the option.
const OBSERVED_TIME: Duration = Duration::from_secs(10);
/// Fewer writes in that time wait for an outage, and not for round trips.
const MIN_WRITES: u32 = 20;

impl Writing {
    /// Returns the backlog of a file. `None` if its writes wait for their records.
    pub(super) fn backlog_for(&self, call: &Call<'_>, file: &AppendFile) -> Option<Arc<Backlog>> {
        let new = || {
            let (refusals, destination) = (self.refusals.clone(), file.destination.clone());
            let path = destination.path(call);
            Arc::new(Backlog::new(self.queued_bytes.clone(), move |cause| {
                refusals.add(&path, cause);
                refusals.note_loss(&destination, Audience::SyncWithoutWrites);
            }))
        };
        (self.cluster.is_some() && call.options.appending.writes_behind)
            .then(|| file.backlog.get_or_init(new).clone())
    }

    /// Waits for the records that the files of these destinations have queued.
    pub(super) fn wait_for_backlogs(&self, is_synced: impl Fn(&Destination) -> bool) {
        let files = self.written.lock().clone();
        let synced = files.iter().filter(|(file, _)| is_synced(&file.destination));
        synced.filter_map(|(file, _)| file.backlog.get()).for_each(|backlog| backlog.wait(None));
    }

    /// Notes a write that has just ended. Names the option in the log once, if a writer would gain much by it.
    pub(super) fn note_waiting(&self, call: &Call<'_>, file: &AppendFile, began: Instant) {
        if self.cluster.is_none() || file.backlog.get().is_some() {
            return;
        }
        let mut progress = file.progress.lock();
        let time =
            progress.waiting.get_or_insert(WaitingTime { since: began, waited: Duration::ZERO, writes: 0 });
        (time.waited, time.writes) = (time.waited + began.elapsed(), time.writes + 1);
        let observed = progress.waiting.take_if(|time| time.since.elapsed() >= OBSERVED_TIME);
        drop(progress);
        if observed.is_some_and(|time| time.writes >= MIN_WRITES && time.waited > time.since.elapsed() / 2) {
            self.write_behind_advice.get_or_init(|| {
                tracing::warn!(
                    "{}: a writer spends most of its time waiting for the brokers to confirm each write; with -o write_behind, \
                     only close and fsync wait",
                    file.destination.path(call).display()
                );
            });
        }
    }
}
