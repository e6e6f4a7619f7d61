//! The partitions that wait for each broker, and the threads that serve them.
//!
//! Readers never send requests. They note what they want in a partition, queue it, and wait. A broker's thread takes all queued
//! partitions into one request. So threads and connections depend on the number of brokers, never on the number of partitions.
//!
//! A partition without a leader, or whose request has failed, is parked. One thread pauses, renews the metadata, and queues the
//! parked partitions again.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

use crate::client::{BrokerId, reuse_buffers};
use crate::live::partition::ClusterPartition;
use crate::live::shared::Shared;
use crate::net::retry::Pauses;

/// How long a thread waits for more work before it ends.
const IDLE_TIME: Duration = Duration::from_millis(500);

/// The kinds of requests. Each has its own threads, so that a listing never waits behind a download.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Work {
    Offsets,
    Records,
}

/// The work, and its broker or `None` for parked partitions.
type Lane = (Work, Option<BrokerId>);

#[derive(Debug, Default)]
pub(super) struct Queues(Mutex<HashMap<Lane, Queue>>);

#[derive(Debug, Default)]
struct Queue {
    partitions: Vec<Arc<ClusterPartition>>,
    /// The numbers of `partitions`.
    queued: HashSet<u64>,
    threads: usize,
    idle_threads: usize,
    added: Arc<Condvar>,
}

impl Shared {
    /// Returns the broker that does this work for a partition; `None` if it has no leader.
    pub(super) fn broker_for(&self, work: Work, partition: &ClusterPartition) -> Option<BrokerId> {
        match work {
            Work::Offsets => self.cluster.broker_of(&partition.info.name),
            Work::Records => self.cluster.broker_to_fetch(&partition.info.name),
        }
    }

    /// Queues partitions at their brokers.
    pub(super) fn queue(
        self: &Arc<Self>,
        work: Work,
        partitions: impl IntoIterator<Item = Arc<ClusterPartition>>,
    ) {
        let mut by_broker: HashMap<_, Vec<_>> = HashMap::new();
        for partition in partitions {
            by_broker.entry(self.broker_for(work, &partition)).or_default().push(partition);
        }
        by_broker.into_iter().for_each(|(broker, partitions)| self.add((work, broker), partitions));
    }

    /// Queues partitions again after a pause, with new metadata.
    pub(super) fn park(self: &Arc<Self>, work: Work, partitions: Vec<Arc<ClusterPartition>>) {
        if !partitions.is_empty() {
            self.add((work, None), partitions);
        }
    }

    fn add(self: &Arc<Self>, lane: Lane, partitions: Vec<Arc<ClusterPartition>>) {
        let mut queues = self.queues.0.lock();
        let Queue { partitions: waiting, queued, threads, idle_threads, added } =
            queues.entry(lane).or_default();
        waiting.extend(partitions.into_iter().filter(|partition| queued.insert(partition.number)));
        let (name, most_threads) = match lane {
            // While one answer is checked and stored, the broker sends another.
            (Work::Records, Some(_)) => ("fetch", 2),
            (Work::Offsets, Some(_)) => ("offsets", 1),
            (_, None) => ("retry", 1),
        };
        if *idle_threads > 0 {
            added.notify_one();
        } else if *threads < most_threads {
            let shared = self.clone();
            match std::thread::Builder::new().name(name.into()).spawn(move || shared.serve(lane)) {
                Ok(_) => *threads += 1,
                Err(error) => tracing::warn!(%error, "no thread could be started for requests to a broker"),
            }
        }
    }

    fn serve(self: &Arc<Self>, lane: Lane) {
        reuse_buffers();
        let mut pauses = Pauses::new();
        while let Some(partitions) = self.take(lane) {
            let (work, Some(broker)) = lane else {
                self.retry(lane.0, partitions, pauses.take());
                continue;
            };
            let (own, moved): (Vec<_>, Vec<_>) = partitions
                .into_iter()
                .partition(|partition| self.broker_for(work, partition) == Some(broker));
            self.queue(work, moved);
            match work {
                Work::Offsets => self.request_offsets(broker, own),
                Work::Records => self.request_records(broker, own),
            }
        }
    }

    /// Takes all queued partitions. Without any, the thread has to end.
    fn take(&self, lane: Lane) -> Option<Vec<Arc<ClusterPartition>>> {
        let mut queues = self.queues.0.lock();
        let queue = queues.get_mut(&lane)?;
        let added = queue.added.clone();
        queue.idle_threads += 1;
        let is_empty = |queues: &mut HashMap<Lane, Queue>| queues[&lane].partitions.is_empty();
        added.wait_while_for(&mut queues, is_empty, IDLE_TIME);
        let queue = queues.get_mut(&lane)?;
        queue.idle_threads -= 1;
        queue.queued.clear();
        let partitions = std::mem::take(&mut queue.partitions);
        if partitions.is_empty() || self.is_closed.load(Ordering::Relaxed) {
            queue.threads -= 1;
            return None;
        }
        Some(partitions)
    }

    fn retry(self: &Arc<Self>, work: Work, mut partitions: Vec<Arc<ClusterPartition>>, pause: Duration) {
        let failed = Instant::now();
        std::thread::sleep(pause);
        partitions.retain(|partition| {
            let mut state = partition.state.lock();
            match work {
                Work::Offsets if state.questions.keep_if_wanted() => true,
                Work::Offsets => {
                    self.broker_for(work, partition).inspect(|broker| self.outages.forget_silence(*broker));
                    false
                }
                Work::Records => state.wants.keep_if_wanted(),
            }
        });
        if partitions.is_empty() {
            return;
        }
        if let Err(error) = self.cluster.renew_metadata(failed) {
            tracing::debug!(%error, "requests are repeated with the old metadata");
        }
        let metadata = self.cluster.last_metadata();
        partitions.retain(|partition| partition.term_or_abandon(&metadata).is_some());
        self.queue(work, partitions);
    }
}
