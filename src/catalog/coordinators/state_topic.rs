//! Reads an internal topic like a coordinator: the last record of each key, in all partitions of the source.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::catalog::Tree;
use crate::catalog::coordinators::last_records::{LastRecords, Table};
use crate::log::LogError;
use crate::log::gap::Gap;
use crate::log::partition::Partition;
use crate::threads::side_by_side::Crew;
use crate::units::PartitionId;

/// An internal topic. New records are read at each request.
#[derive(Debug)]
pub struct StateTopic {
    pub(super) name: &'static str,
    known: Mutex<ReadPartitions>,
}

/// The partitions that were read, and the time of the last request.
#[derive(Debug, Default)]
struct ReadPartitions {
    partitions: BTreeMap<PartitionId, StatePartition>,
    used: Option<Instant>,
}

/// A partition and its last records.
#[derive(Debug, Clone)]
struct StatePartition {
    partition: Arc<Partition>,
    records: Arc<LastRecords>,
}

/// A partition that can't be read.
#[derive(Debug)]
pub struct Unreadable {
    /// The number of the partition.
    pub partition: PartitionId,
    /// The error that reading it returned.
    pub error: LogError,
}

impl StateTopic {
    /// Creates the state of the topic `name`. Reads nothing.
    pub(super) fn new(name: &'static str) -> Self {
        Self { name, known: Mutex::default() }
    }

    /// Whether the source has any partition of the topic.
    pub fn is_in(&self, tree: &Tree) -> bool {
        tree.numbered(self.name).next().is_some()
    }

    /// Reads the new records of all partitions, several at a time. Then calls `visit` for each partition in order, with
    /// its last records. Returns the partitions that can't be read.
    pub fn read(&self, tree: &Tree, mut visit: impl FnMut(PartitionId, &Table)) -> Vec<Unreadable> {
        let partitions: Vec<_> = self.current(tree).into_iter().collect();
        let mut unreadable = Vec::new();
        let follow =
            |(_, state): &(PartitionId, StatePartition)| state.records.read(&state.partition, |_| ()).err();
        let is_far = partitions.iter().any(|(_, state)| state.partition.has_far_files());
        let crew = if is_far { Crew::FOR_REQUESTS } else { Crew::of_all_processors() };
        let Ok(()) = crew.each(&partitions, follow, |_| Ok::<_, Infallible>(()));
        for (number, state) in partitions {
            let has_no_segments = state.partition.segments().is_ok_and(|segments| segments.is_empty());
            let lost = has_no_segments.then(|| state.partition.lost_end().ok()?).flatten();
            let lost = lost.map(|Gap { problem, .. }| {
                LogError::io(&problem.file, "read", io::Error::other(problem.cause))
            });
            if let Some(error) =
                lost.or_else(|| state.records.read(&state.partition, |table| visit(number, table)).err())
            {
                unreadable.push(Unreadable { partition: number, error });
            }
        }
        unreadable
    }

    /// Whether at most `bytes` would have to be read.
    pub fn is_near(&self, tree: &Tree, bytes: u64) -> bool {
        let current = self.current(tree);
        let unread = current.values().map(|state| state.records.unread(&state.partition).unwrap_or(u64::MAX));
        unread.fold(0, u64::saturating_add) <= bytes
    }

    /// Drops all records if they were not used for this time.
    pub(super) fn expire(&self, idle: Duration) {
        let mut known = self.known.lock();
        if known.used.is_some_and(|used| used.elapsed() > idle) {
            *known = ReadPartitions::default();
        }
    }

    /// Returns the partitions that exist now, and drops the records of others.
    fn current(&self, tree: &Tree) -> BTreeMap<PartitionId, StatePartition> {
        let copies = copies(tree, self.name);
        let mut known = self.known.lock();
        let state = |partition: Arc<Partition>| match known.partitions.get(&partition.name.partition) {
            Some(state) if Arc::ptr_eq(&state.partition, &partition) => state.clone(),
            _ => StatePartition { partition, records: Arc::default() },
        };
        let current: BTreeMap<_, _> =
            copies.into_iter().map(|(number, partition)| (number, state(partition))).collect();
        *known = ReadPartitions { partitions: current.clone(), used: Some(Instant::now()) };
        current
    }
}

/// Returns the partitions of a topic. Of several copies, it returns the one that Kafka would serve.
pub fn copies(tree: &Tree, topic: &str) -> BTreeMap<PartitionId, Arc<Partition>> {
    tree.numbered(topic).map(|partition| (partition.name.partition, partition.clone())).collect()
}
