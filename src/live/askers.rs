//! Remembers since when each program has been asking for the offsets of a topic.
//!
//! A program that opens a file gets an end that is at most a tenth of a second old. But `cat */log` would then pay a round trip ten
//! times a second. So the age counts from the program's first question, for as long as it keeps asking.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::caller::{Caller, ThreadId};
use crate::units::PartitionId;

/// A program that has paused for this long counts as a new one.
const PAUSE: Duration = Duration::from_secs(2);

/// The programs that have recently asked about one topic, by the id of their thread.
#[derive(Debug, Default)]
pub(super) struct Askers(Mutex<HashMap<ThreadId, Asker>>);

#[derive(Debug, Clone, Copy)]
pub(super) struct Asker {
    /// When the request with the first question began.
    pub(super) since: Instant,
    pub(super) first_partition: PartitionId,
    last_question: Instant,
}

impl Askers {
    /// Notes a question about a partition. Programs that the mount can't see are new at each request. `None` without a mount.
    pub(super) fn note(&self, caller: &Caller, partition: PartitionId) -> Option<Asker> {
        let began = caller.began()?;
        let now = Instant::now();
        let new = Asker { since: began, first_partition: partition, last_question: now };
        if !caller.thread().is_known() {
            return Some(new);
        }
        let mut askers = self.0.lock();
        let is_active = |asker: &Asker| began.saturating_duration_since(asker.last_question) < PAUSE;
        if let Some(known) = askers.get_mut(&caller.thread()).filter(|known| is_active(known)) {
            known.last_question = now;
            return Some(*known);
        }
        askers.retain(|_, asker| is_active(asker));
        askers.insert(caller.thread(), new);
        Some(new)
    }
}
