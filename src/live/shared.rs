//! The state of a live cluster, with the partitions that programs have looked at.

use std::collections::HashMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::{Condvar, Mutex, RwLock};

use crate::client::Cluster;
use crate::format::batch::Limits;
use crate::live::followed::Followed;
use crate::live::held::Held;
use crate::live::outages::Outages;
use crate::live::partition::{ClusterPartition, Term};
use crate::live::queues::Queues;
use crate::live::sizes::Sizes;
use crate::live::topics::{self, ClusterTopic, Topics};
use crate::live::walks::Walks;
use crate::log::source::{PartitionInfo, PartitionList, SegmentId};
use crate::storage::cache::DiskCache;
use crate::units::{PartitionId, TopicPartition};

/// The state that readers share with the threads of the brokers.
#[derive(Debug)]
pub(super) struct Shared {
    pub(super) path: Arc<Path>,
    pub(super) cluster: Cluster,
    pub(super) limits: Limits,
    pub(super) cache: DiskCache,
    pub(super) topics: Topics,
    known: Mutex<KnownPartitions>,
    pub(super) queues: Queues,
    pub(super) followed: Followed,
    pub(super) outages: Outages,
    pub(super) walks: Walks,
    pub(super) sizes: Arc<Sizes>,
    /// Set when the source is dropped, so that nothing more is fetched ahead.
    pub(super) is_closed: AtomicBool,
    /// See [`LiveSource::begin_scan`](crate::log::source::live::LiveSource::begin_scan).
    pub(super) is_scan: AtomicBool,
    /// See [`Reads::Once`](crate::log::source::live::Reads::Once).
    pub(super) reads_once: AtomicBool,
    pub(super) held: Held,
    /// Set once a broker has sent the same records in other batches, see [`recut`](super::recut).
    pub(super) cuts_anew: AtomicBool,
    /// Like `cuts_anew`, when the earlier records were no longer there to compare.
    pub(super) may_cut_anew: AtomicBool,
    /// How often a reader has come to its next run.
    pub(super) entered_runs: AtomicU64,
    /// Shared by the threads that write runs to the cache. A command waits for them before it ends.
    pub(super) saving: RwLock<()>,
}

#[derive(Debug, Default)]
struct KnownPartitions {
    by_name: HashMap<TopicPartition, Arc<ClusterPartition>>,
    by_number: HashMap<u64, Arc<ClusterPartition>>,
    topics: HashMap<(String, Option<SegmentId>), Arc<ClusterTopic>>,
    last_number: u64,
    /// The list for which deleted partitions were dropped last.
    list: Arc<PartitionList>,
}

impl Shared {
    pub(super) fn new(path: Arc<Path>, cluster: Cluster, limits: Limits) -> Self {
        let cache = DiskCache::default();
        cache.set_source(
            cluster.last_metadata().cluster_id.as_deref().unwrap_or_default(),
            path.display().to_string(),
        );
        Self {
            topics: Topics::new(cluster.clone(), path.clone()),
            outages: Outages::new(&cluster),
            sizes: Arc::new(Sizes::new(&cluster)),
            path,
            cluster,
            limits,
            cache,
            cuts_anew: AtomicBool::new(false),
            may_cut_anew: AtomicBool::new(false),
            known: Mutex::default(),
            queues: Queues::default(),
            followed: Followed::default(),
            walks: Walks::default(),
            is_closed: AtomicBool::new(false),
            is_scan: AtomicBool::new(false),
            reads_once: AtomicBool::new(false),
            held: Held::default(),
            entered_runs: AtomicU64::new(0),
            saving: RwLock::default(),
        }
    }

    /// Whether a long read keeps its batches in memory. The reader of a far cluster waits for the network, and has time to fill the cache.
    pub(super) fn skips_cache(&self) -> bool {
        self.reads_once_nearby() && !self.held.is_too_wide()
    }

    pub(super) fn reads_once_nearby(&self) -> bool {
        self.reads_once.load(Ordering::Relaxed) && self.cluster.is_near()
    }

    /// Returns the term of a partition in the newest metadata; `None` if its topic was deleted, or created again.
    pub(super) fn term_of(&self, partition: &ClusterPartition) -> Option<Term> {
        partition.term_in(&self.cluster.last_metadata())
    }

    pub(super) fn partition(&self, info: &PartitionInfo) -> Arc<ClusterPartition> {
        let mut known = self.known.lock();
        if let Some(partition) =
            known.by_name.get(&info.name).filter(|partition| partition.info.id == info.id)
        {
            return partition.clone();
        }
        known.last_number += 1;
        let key = (info.name.topic.clone(), info.id);
        let topic = known
            .topics
            .get(&key)
            .cloned()
            .unwrap_or_else(|| Arc::new(ClusterTopic::new(&self.cluster, info)));
        let (number, info, state, changed) =
            (known.last_number, info.clone(), Mutex::default(), Condvar::new());
        let partition = Arc::new(ClusterPartition { number, info, topic: topic.clone(), state, changed });
        // A reader of a deleted topic must not displace the new topic with the same name.
        if self.term_of(&partition).is_some() {
            known.topics.insert(key, topic);
            known.by_name.insert(partition.info.name.clone(), partition.clone());
            known.by_number.insert(number, partition.clone());
        }
        partition
    }

    pub(super) fn partition_numbered(&self, number: u64) -> Option<Arc<ClusterPartition>> {
        self.known.lock().by_number.get(&number).cloned()
    }

    pub(super) fn partition_named(
        &self,
        topic: &str,
        partition: PartitionId,
    ) -> Option<Arc<ClusterPartition>> {
        let id = self.cluster.last_metadata().topic(topic)?.id;
        Some(self.partition(&topics::info(
            &self.path,
            TopicPartition { topic: topic.to_owned(), partition },
            id,
        )))
    }

    /// Returns the partitions of a topic, or of all topics.
    pub(super) fn partitions_of(&self, topic: Option<&str>) -> Vec<Arc<ClusterPartition>> {
        let list = self.topics.partitions();
        // The list is sorted by topic.
        let first =
            topic.map_or(0, |topic| list.partitions.partition_point(|info| info.name.topic.as_str() < topic));
        let own = list
            .partitions
            .iter()
            .skip(first)
            .take_while(|info| topic.is_none_or(|topic| info.name.topic == topic));
        own.map(|info| self.partition(info)).collect()
    }

    /// Returns the partitions that exist, and forgets the others.
    pub(super) fn current_partitions(&self) -> Arc<PartitionList> {
        let (list, mut known) = (self.topics.partitions(), self.known.lock());
        if !Arc::ptr_eq(&list, &known.list) {
            let metadata = self.cluster.last_metadata();
            known.by_name.retain(|_, partition| partition.term_in(&metadata).is_some());
            known.by_number.retain(|_, partition| partition.term_in(&metadata).is_some());
            known.topics.retain(|_, topic| Arc::strong_count(topic) > 1);
            known.list = list.clone();
        }
        list
    }
}
