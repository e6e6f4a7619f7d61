//! Remembers since when each program has been asking for the offsets of a topic.
//!
//! A program that opens a file gets an end that is at most a tenth of a second old. But `cat */log` would then pay a round trip ten
//! times a second. So the age counts from the program's first question, for as long as it keeps asking.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::log::source::live::ProgramRequest;
use crate::units::PartitionId;

/// A program that has paused for this long counts as a new one.
const PAUSE: Duration = Duration::from_secs(2);

/// The programs that have recently asked about one topic, by the id of their thread.
#[derive(Debug, Default)]
pub(super) struct Askers(Mutex<HashMap<u32, Asker>>);

#[derive(Debug, Clone, Copy)]
pub(super) struct Asker {
    /// When the request with the first question began.
    pub(super) since: Instant,
    pub(super) first_partition: PartitionId,
    last_question: Instant,
}

impl Askers {
    /// Notes a question about a partition. Programs that the mount can't see are new at each request.
    pub(super) fn note(&self, request: ProgramRequest, partition: PartitionId) -> Asker {
        let now = Instant::now();
        let new = Asker { since: request.began, first_partition: partition, last_question: now };
        if request.caller == 0 {
            return new;
        }
        let mut askers = self.0.lock();
        let is_active = |asker: &Asker| request.began.saturating_duration_since(asker.last_question) < PAUSE;
        if let Some(known) = askers.get_mut(&request.caller).filter(|known| is_active(known)) {
            known.last_question = now;
            return *known;
        }
        askers.retain(|_, asker| is_active(asker));
        askers.insert(request.caller, new);
        new
    }
}
