//! Requests the offsets of many partitions at once, when a program looks at one after the other.
//!
//! `ls -lR` looks at each partition for a moment, and each read of `all/log` looks at all partitions of its topic. With
//! a request for each partition, both would take minutes on a slow network.

use std::collections::{HashMap, HashSet};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::client::{At, Cluster, Partition};
use crate::log::source::TimeAnswer;
use crate::log::source::cluster::reported::{LONGEST_FRESH, fresh_until};
use crate::units::TopicPartition;

/// A program walks if it looks at this many partitions in a row, each within [`PAUSE`] after the one before.
const WALKED: u32 = 4;
const PAUSE: Duration = Duration::from_millis(500);
/// How long a request waits for the slowest broker. Its partitions are then requested one by one.
const TIMEOUT: Duration = Duration::from_millis(500);

/// Which partitions share an answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reach {
    /// All partitions, for a second.
    Cluster,
    /// The partitions of one topic, for as long as an answer about one of them would be fresh.
    Topic,
}

/// Recognises walks, and keeps their answers.
#[derive(Debug)]
pub(super) struct Walks {
    cluster: Cluster,
    reach: Reach,
    walk: Mutex<Walk>,
    /// Locked during a request.
    answers: Mutex<Vec<Answers>>,
}

/// The partitions that were looked at in a row.
#[derive(Debug, Default)]
struct Walk {
    last: Option<(TopicPartition, Instant)>,
    others: u32,
}

/// The offsets of one place in many partitions.
#[derive(Debug)]
struct Answers {
    place: At,
    /// `None` for all topics.
    topic: Option<String>,
    until: Instant,
    /// The number of batches that this process had produced before the request.
    produced: u64,
    found: HashMap<TopicPartition, TimeAnswer>,
}

impl Walks {
    pub(super) fn new(cluster: &Cluster, reach: Reach) -> Self {
        Self {
            cluster: cluster.with_timeout(TIMEOUT),
            reach,
            walk: Mutex::default(),
            answers: Mutex::default(),
        }
    }

    /// Notes a look at a partition. During a walk, returns the partition's part of a shared answer.
    pub(super) fn find(&self, partition: &TopicPartition, at: At) -> Option<TimeAnswer> {
        // The end of a single replica takes a request for each partition anyway.
        let is_shared = self.cluster.settings().replica.is_none() || at != At::End;
        if !self.walk.lock().goes_on(partition) || !is_shared {
            return None;
        }
        let (mut all, topic) = match self.reach {
            Reach::Cluster => (self.answers.lock(), None),
            // Readers don't wait for a request about another topic.
            Reach::Topic => (self.answers.try_lock()?, Some(&partition.topic)),
        };
        let (now, produced) = (Instant::now(), self.cluster.produced());
        all.retain(|answers| now < answers.until && (topic.is_none() || answers.produced == produced));
        if let Some(answers) =
            all.iter().find(|answers| answers.place == at && answers.topic.as_ref() == topic)
        {
            return answers.found.get(partition).copied();
        }
        let found = self.request(topic, at);
        let own = found.get(partition).copied();
        let until = if topic.is_some() { fresh_until(now) } else { Instant::now() + LONGEST_FRESH };
        all.push(Answers { place: at, topic: topic.cloned(), until, produced, found });
        own
    }

    fn request(&self, only: Option<&String>, at: At) -> HashMap<TopicPartition, TimeAnswer> {
        let metadata = self.cluster.last_metadata();
        // A partition without a leader, or on a silent broker, would delay the answer about all others.
        let answering = metadata.brokers.iter().filter(|broker| !self.cluster.is_silent(broker));
        let answering: HashSet<_> = answering.map(|broker| broker.id).collect();
        let is_served = |one: &&Partition| match self.cluster.settings().replica {
            Some(id) => one.replicas.contains(&id) && answering.contains(&id),
            None => one.leader.is_some_and(|id| answering.contains(&id)),
        };
        let mut names = Vec::new();
        for topic in metadata.topics.iter().filter(|topic| only.is_none_or(|only| topic.name == *only)) {
            let served = topic.partitions.iter().filter(is_served);
            names.extend(served.map(|one| TopicPartition { topic: topic.name.clone(), partition: one.id }));
        }
        let answers = self.cluster.offsets(&names, at);
        names.into_iter().zip(answers).filter_map(|(name, answer)| Some((name, answer.ok()?))).collect()
    }
}

impl Walk {
    /// Notes that a program looks at a partition. Returns whether it has come from others.
    fn goes_on(&mut self, partition: &TopicPartition) -> bool {
        let now = Instant::now();
        let is_soon = self.last.as_ref().is_some_and(|(_, at)| now.duration_since(*at) < PAUSE);
        let is_other = self.last.as_ref().is_none_or(|(last, _)| last != partition);
        self.others = if is_soon { self.others.saturating_add(u32::from(is_other)) } else { 0 };
        self.last = Some((partition.clone(), now));
        self.others >= WALKED
    }
}
