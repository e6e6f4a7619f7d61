//! Decides how long a reader waits for a broker that doesn't answer.
//!
//! A read has one time limit, however many partitions it touches. After a reader has waited that long for a broker, others
//! fail at once for a moment, or until it is back.

use std::collections::HashMap;
use std::io;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::client::{BrokerId, Cluster};
use crate::live::failures::Failure;
use crate::live::partition::{ClusterPartition, State};

/// How long other calls fail at once after one has waited the whole time limit.
const GIVEN_UP_FOR: Duration = Duration::from_secs(2);
/// How often a waiting thread checks whether its topic still exists.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// The brokers that don't answer.
#[derive(Debug)]
pub(super) struct Outages {
    cluster: Cluster,
    /// Since when each broker has left requests for offsets unanswered, and when it got the last one.
    silent: Mutex<HashMap<BrokerId, (Instant, Instant)>>,
    /// When a reader has last given a broker up. `None` stands for partitions without a leader.
    gave_up: Mutex<HashMap<Option<BrokerId>, GivenUp>>,
}

#[derive(Debug)]
struct GivenUp {
    noted: (Instant, Failure),
    /// Whether requests for offsets had no answer either. Otherwise the next such answer says nothing about the records.
    was_silent: bool,
}

impl Outages {
    pub(super) fn new(cluster: &Cluster) -> Self {
        Self { cluster: cluster.clone(), silent: Mutex::default(), gave_up: Mutex::default() }
    }

    pub(super) fn note_request(&self, broker: BrokerId) {
        let now = Instant::now();
        let since = self.silent_since(broker).unwrap_or(now);
        self.silent.lock().insert(broker, (since, now));
    }

    pub(super) fn note_answer(&self, broker: BrokerId) {
        self.forget_silence(broker);
        self.gave_up.lock().retain(|given_up, how| *given_up != Some(broker) || !how.was_silent);
    }

    /// Notes that a broker is no longer asked.
    pub(super) fn forget_silence(&self, broker: BrokerId) {
        self.silent.lock().remove(&broker);
    }

    /// Returns since when a broker has been asked in vain. A broker that has lost its partitions is no longer asked, and may be back.
    pub(super) fn silent_since(&self, broker: BrokerId) -> Option<Instant> {
        let (since, asked) = *self.silent.lock().get(&broker)?;
        // A request and the renewals of the metadata before and after it may each take the whole time limit.
        (asked.elapsed() < self.cluster.settings().timeout.saturating_mul(3)).then_some(since)
    }

    /// Fails if the partition is gone, or if a reader has just waited for it or its broker in vain.
    pub(super) fn check_worth_waiting(
        &self,
        partition: &ClusterPartition,
        state: &State,
    ) -> Result<(), Failure> {
        partition.term_in(&self.cluster.last_metadata()).ok_or_else(Failure::gone)?;
        let broker = self.cluster.broker_of(&partition.info.name);
        let of_broker = self.gave_up.lock().get(&broker).map(|how| how.noted.clone());
        let recent =
            state.gave_up.clone().into_iter().chain(of_broker).find(|(at, _)| at.elapsed() < GIVEN_UP_FOR);
        recent.map_or(Ok(()), |(_, failure)| Err(failure))
    }

    /// Notes that a reader has waited the whole time limit.
    pub(super) fn give_up(&self, partition: &ClusterPartition, state: &mut State, failure: &Failure) {
        let noted = (Instant::now(), failure.clone());
        if failure.is_of_partition {
            state.gave_up = Some(noted);
        } else {
            let broker = self.cluster.broker_of(&partition.info.name);
            let was_silent = broker.is_some_and(|broker| self.silent_since(broker).is_some());
            self.gave_up.lock().insert(broker, GivenUp { noted, was_silent });
        }
    }

    /// Returns the error for a wait that has ended without an answer. `last` is the error of the last attempt.
    pub(super) fn time_out(&self, partition: &ClusterPartition, last: Option<&Failure>) -> Failure {
        let metadata = self.cluster.last_metadata();
        let broker = self.cluster.broker_of(&partition.info.name);
        let cause = match (broker, last) {
            (Some(_), Some(last)) => return last.clone(),
            (Some(id), None) => {
                let address =
                    metadata.broker(id).map_or_else(|| id.to_string(), crate::client::Broker::address);
                format!("broker {address}: there was no answer in time")
            }
            (None, _) => "LEADER_NOT_AVAILABLE: the partition has no leader".to_owned(),
        };
        Failure {
            is_of_partition: false,
            is_unanswered: broker.is_some(),
            ..Failure::new(io::ErrorKind::TimedOut, &cause)
        }
    }
}
