//! Asks a cluster for offsets: of one partition, or of all at once.
//!
//! A walk such as `ls -lR` looks at each partition for a moment. A request for each of them would take minutes on a slow network. So when a
//! program looks at several partitions in a row, the next request is for all of them, and its answers are good for a second.

use std::collections::{HashMap, HashSet};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::client::{At, BrokerId, ClientError, Cluster, Partition};
use crate::log::source::TimeAnswer;
use crate::units::TopicPartition;

/// How long answers about all partitions are used.
const LASTING: Duration = Duration::from_secs(1);
/// A program walks if it looks at so many partitions one after the other, each within this time after the one before.
const WALKED: u32 = 4;
const PAUSE: Duration = Duration::from_millis(500);

/// The time limit of [`Patience::Short`].
const SHORT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a request about all partitions waits for the slowest broker. Its partitions are then requested one by one.
const WALK_TIMEOUT: Duration = Duration::from_millis(500);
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
    walk: Mutex<Walk>,
    /// The brokers that have not answered their last request. `None` stands for partitions without a leader.
    failed: Mutex<HashMap<Option<BrokerId>, Failure>>,
    /// The last answers about all partitions, one for each place.
    all: Mutex<Vec<Answers>>,
}

#[derive(Debug, Clone)]
struct Failure {
    at: Instant,
    error: ClientError,
    /// The longest wait since the broker's last answer.
    waited: Patience,
}

/// The offsets of one place in all partitions.
#[derive(Debug)]
struct Answers {
    place: At,
    received: Instant,
    found: HashMap<TopicPartition, TimeAnswer>,
}

/// The partitions that were looked at in a row.
#[derive(Debug, Default)]
struct Walk {
    last: Option<(TopicPartition, Instant)>,
    others: u32,
}

impl Offsets {
    pub(super) fn new(cluster: Cluster) -> Self {
        Self { cluster, walk: Mutex::default(), failed: Mutex::default(), all: Mutex::default() }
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
        if self.walk.lock().goes_on(partition)
            && !matches!(at, At::Time(_))
            && let Some(found) = self.recent(partition, at)
        {
            return Ok((found, Precision::Recent));
        }
        let full = self.cluster.settings().timeout;
        let timeout = if patience == Patience::Short { SHORT_TIMEOUT.min(full) } else { full };
        Ok((self.cluster.with_timeout(timeout).offset(partition, at)?, Precision::Now))
    }

    /// Looks a partition up in a recent answer about all partitions.
    fn recent(&self, partition: &TopicPartition, at: At) -> Option<TimeAnswer> {
        // Locked while the cluster is asked, so that other threads wait for the same answer.
        let mut all = self.all.lock();
        all.retain(|answers| answers.received.elapsed() < LASTING);
        if let Some(answers) = all.iter().find(|answers| answers.place == at) {
            return answers.found.get(partition).copied();
        }
        let metadata = self.cluster.last_metadata();
        let topics = metadata.topics.iter();
        // A partition without a leader, or on a silent broker, would delay the answer about all others.
        let answering = metadata.brokers.iter().filter(|broker| !self.cluster.is_silent(broker));
        let answering: HashSet<_> = answering.map(|broker| broker.id).collect();
        let is_served = |one: &&Partition| {
            let broker = self.cluster.settings().replica.or(one.leader);
            broker.is_some_and(|id| {
                answering.contains(&id) && (one.leader == broker || one.replicas.contains(&id))
            })
        };
        let names: Vec<_> = topics
            .flat_map(|topic| {
                topic.partitions.iter().filter(is_served).map(|partition| (topic.name.clone(), partition.id))
            })
            .map(|(topic, partition)| TopicPartition { topic, partition })
            .collect();
        let answers = self.cluster.with_timeout(WALK_TIMEOUT).offsets(&names, at);
        let found: HashMap<_, _> =
            names.into_iter().zip(answers).filter_map(|(name, answer)| Some((name, answer.ok()?))).collect();
        let own = found.get(partition).copied();
        all.push(Answers { place: at, received: Instant::now(), found });
        own
    }
}

impl Walk {
    /// Notes that a program looks at a partition. Returns whether it has come from others.
    fn goes_on(&mut self, partition: &TopicPartition) -> bool {
        let now = Instant::now();
        match &mut self.last {
            Some((last, at)) if last == partition => *at = now,
            last => {
                let is_soon = last.as_ref().is_some_and(|(_, at)| now.duration_since(*at) < PAUSE);
                self.others = if is_soon { self.others.saturating_add(1) } else { 0 };
                *last = Some((partition.clone(), now));
            }
        }
        self.others >= WALKED
    }
}
