//! Asks a cluster for the offsets of one partition, or uses an answer about many.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::client::{At, BrokerId, ClientError, Cluster};
use crate::log::source::TimeAnswer;
use crate::log::source::cluster::walks::{Reach, Walks};
use crate::units::{Offset, TopicPartition};

/// The time limit of [`Patience::Short`].
const SHORT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long other listings fail at once after a broker didn't answer one.
const SILENCE: Duration = Duration::from_secs(2);
/// How long a broker that has exceeded the full time limit gets only the short one. A walk would otherwise wait the
/// full time for each of its partitions.
const OUTAGE: Duration = Duration::from_secs(60);

/// Which answers are good enough.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Precision {
    /// Only one that the cluster gives now.
    Now,
    /// During a walk also one that is up to a second old.
    Recent,
}

/// How long a request with [`Precision::Recent`] waits for a broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Patience {
    /// A few seconds, since the caller can do without an answer.
    Short,
    /// The user's time limit, which outlasts a change of leader.
    Full,
}

/// Asks for the offsets of partitions.
#[derive(Debug)]
pub(super) struct Offsets {
    cluster: Cluster,
    /// Shares answers among the partitions of a listing such as `ls -lR`.
    listings: Walks,
    /// Shares answers among the partitions that a reader of `all/` compares.
    reads: Walks,
    /// The brokers that have not answered their last request. `None` stands for partitions without a leader.
    failed: Mutex<HashMap<Option<BrokerId>, Failure>>,
}

#[derive(Debug, Clone)]
struct Failure {
    at: Instant,
    error: ClientError,
    /// The longest wait since the broker's last answer.
    waited: Patience,
}

impl Offsets {
    pub(super) fn new(cluster: Cluster) -> Self {
        let [listings, reads] = [Reach::Cluster, Reach::Topic].map(|reach| Walks::new(&cluster, reach));
        Self { cluster, listings, reads, failed: Mutex::default() }
    }

    /// Returns an offset with [`Precision::Now`], if a current answer about the partition's whole topic has it.
    pub(super) fn of_topic_walk(&self, partition: &TopicPartition, at: At) -> Option<Offset> {
        let (offset, _) = self.reads.find(partition, at)??;
        Some(offset)
    }

    /// Returns the offset of a place in a partition, and how precise the answer is.
    pub(super) fn find(
        &self,
        partition: &TopicPartition,
        at: At,
        precision: Precision,
        patience: Patience,
    ) -> Result<(TimeAnswer, Precision), ClientError> {
        if precision == Precision::Now {
            return Ok((self.cluster.offset(partition, at)?, Precision::Now));
        }
        let broker = self.cluster.broker_of(partition);
        let earlier = self.failed.lock().get(&broker).cloned();
        let earlier = earlier.filter(|failure| failure.waited >= patience && failure.at.elapsed() < OUTAGE);
        let found = match &earlier {
            Some(failure) if failure.at.elapsed() < SILENCE => return Err(failure.error.clone()),
            Some(_) => self.listed(partition, at, Patience::Short),
            None => self.listed(partition, at, patience),
        };
        match &found {
            Err(error) if error.is_passing() => {
                let waited = earlier.map_or(patience, |failure| failure.waited);
                self.failed
                    .lock()
                    .insert(broker, Failure { at: Instant::now(), error: error.clone(), waited })
            }
            _ => self.failed.lock().remove(&broker),
        };
        found
    }

    /// Returns an answer for a listing, which may be part of a walk.
    fn listed(
        &self,
        partition: &TopicPartition,
        at: At,
        patience: Patience,
    ) -> Result<(TimeAnswer, Precision), ClientError> {
        // Searching a time makes a broker read its disk, so it is never requested for all partitions.
        if !matches!(at, At::Time(_))
            && let Some(found) = self.listings.find(partition, at)
        {
            return Ok((found, Precision::Recent));
        }
        let full = self.cluster.settings().timeout;
        let timeout = if patience == Patience::Short { SHORT_TIMEOUT.min(full) } else { full };
        Ok((self.cluster.with_timeout(timeout).offset(partition, at)?, Precision::Now))
    }
}
