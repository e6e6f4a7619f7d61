//! The list of a cluster's partitions, and what the partitions of a topic share. A thread renews the list, so that a silent
//! cluster doesn't delay look-ups.

use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Once};
use std::time::{Duration, Instant, SystemTime};

use parking_lot::Mutex;

use crate::client::{BrokerId, Cluster, Metadata};
use crate::format::uuid::Uuid;
use crate::live::askers::Askers;
use crate::live::check::Checked;
use crate::live::compaction::is_older_than_a_cleaning;
use crate::live::permission::Permission;
use crate::live::store::TopicStore;
use crate::live::sweep::Sweep;
use crate::log::cleaner::Cleaner;
use crate::log::problem::{Kind, Problem};
use crate::log::source::{Origin, PartitionInfo, PartitionList, SegmentId};
use crate::units::{PartitionId, TopicPartition};

/// How often the client may be asked for newer metadata.
const REFRESH_INTERVAL: Duration = Duration::from_secs(1);
/// How long a topic's configuration is believed, and how long a request for it may take.
const POLICY_AGE: Duration = Duration::from_secs(300);
const POLICY_TIMEOUT: Duration = Duration::from_secs(2);
/// If questions about two partitions follow each other within this time, the other partitions are asked about too.
const NEIGHBOUR_TIME: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(super) struct Topics {
    cluster: Cluster,
    path: Arc<Path>,
    last: Mutex<ListedMetadata>,
    is_refreshing: Arc<AtomicBool>,
}

#[derive(Debug)]
struct ListedMetadata {
    metadata: Arc<Metadata>,
    list: Arc<PartitionList>,
    refreshed: Instant,
}

impl Topics {
    /// `path` names the cluster in messages.
    pub(super) fn new(cluster: Cluster, path: Arc<Path>) -> Self {
        let last =
            ListedMetadata { metadata: Arc::default(), list: Arc::default(), refreshed: Instant::now() };
        Self { cluster, path, last: Mutex::new(last), is_refreshing: Arc::default() }
    }

    /// Returns the partitions of the client's newest metadata. The `Arc` stays the same while the metadata does.
    pub(super) fn partitions(&self) -> Arc<PartitionList> {
        let mut last = self.last.lock();
        let metadata = self.cluster.last_metadata();
        if !Arc::ptr_eq(&metadata, &last.metadata) && metadata != last.metadata {
            last.list = Arc::new(list(&metadata, &self.path, self.cluster.settings().replica));
        }
        last.metadata = metadata;
        if last.refreshed.elapsed() >= REFRESH_INTERVAL && !self.is_refreshing.swap(true, Ordering::AcqRel) {
            last.refreshed = Instant::now();
            self.refresh_in_background();
        }
        last.list.clone()
    }

    fn refresh_in_background(&self) {
        let (cluster, is_refreshing) = (self.cluster.clone(), self.is_refreshing.clone());
        let spawned = std::thread::Builder::new().name("topics".into()).spawn(move || {
            if let Err(error) = cluster.metadata() {
                tracing::debug!(%error, "the list of topics could not be refreshed");
            }
            is_refreshing.store(false, Ordering::Release);
        });
        if spawned.is_err() {
            self.is_refreshing.store(false, Ordering::Release);
        }
    }
}

/// Lists all partitions, or only those that have a replica on `broker`.
fn list(metadata: &Metadata, path: &Path, broker: Option<BrokerId>) -> PartitionList {
    let mut list = PartitionList { cluster_id: metadata.cluster_id.clone(), ..PartitionList::default() };
    // The cluster may stop answering, like a network file system.
    list.remote.insert(path.to_owned(), u64::MAX);
    for topic in &metadata.topics {
        if let Some(error) = topic.error {
            let cause = format!("topic {}: {error}", topic.name);
            list.failed_topics.insert(list.problems.len(), topic.name.clone());
            list.problems.push(Problem::of_file(path, Kind::Unreadable, cause));
        }
        let shown = topic.partitions.iter().filter(|one| broker.is_none_or(|id| one.replicas.contains(&id)));
        let info = |id| info(path, TopicPartition { topic: topic.name.clone(), partition: id }, topic.id);
        list.partitions.extend(shown.map(|partition| info(partition.id)));
    }
    list
}

/// Describes a partition of the cluster that `path` names.
pub(super) fn info(path: &Path, name: TopicPartition, topic_id: Option<Uuid>) -> PartitionInfo {
    PartitionInfo {
        label: name.partition.to_string(),
        origin: Origin::Elsewhere(path.join(name.to_string())),
        name,
        distinction: None,
        id: topic_id.map(|id| SegmentId(id.0)),
        has_bounds: true,
    }
}

/// What the partitions of one topic share.
#[derive(Debug)]
pub(super) struct ClusterTopic {
    name: String,
    /// Whether the replicas on one broker are read instead of the leaders.
    pub(super) is_one_replica: bool,
    pub(super) store: TopicStore,
    pub(super) sweep: Mutex<Sweep>,
    pub(super) askers: Askers,
    pub(super) permission: Permission,
    /// When a reader has last missed a lost run, and how many bytes could be fetched then.
    pub(super) last_miss: Mutex<Option<(Instant, u64)>>,
    /// The size of the largest batch in the last answer; 0 before the first one.
    batch_bytes: AtomicU64,
    policy: Mutex<Option<Policy>>,
    /// The partition that a broker was asked about last, or `None` for all of them, and when.
    last_question: Mutex<Option<(Option<PartitionId>, Instant)>>,
    /// Limits the warning about a search by time to one for the topic.
    pub(super) unconfirmed_time: Once,
}

/// The configuration of a topic's compaction.
#[derive(Debug, Clone, Copy)]
struct Policy {
    cleaner: Cleaner,
    requested: Instant,
}

impl ClusterTopic {
    pub(super) fn new(cluster: &Cluster, partition: &PartitionInfo) -> Self {
        let (name, replica) = (partition.name.topic.clone(), cluster.settings().replica);
        let cluster_id = cluster.last_metadata().cluster_id.clone().unwrap_or_default();
        let mut folder = partition.id.map_or_else(|| format!("topic-{name}"), |id| Uuid(id.0).to_string());
        // Replicas may differ, so each broker's are kept apart.
        folder.extend(replica.map(|broker| format!(".broker-{broker}")));
        Self {
            name,
            is_one_replica: replica.is_some(),
            store: TopicStore::new([&cluster_id, &folder]),
            sweep: Mutex::default(),
            askers: Askers::default(),
            permission: Permission::default(),
            last_miss: Mutex::default(),
            batch_bytes: AtomicU64::new(0),
            policy: Mutex::default(),
            last_question: Mutex::default(),
            unconfirmed_time: Once::new(),
        }
    }

    pub(super) fn batch_bytes(&self) -> u64 {
        self.batch_bytes.load(Ordering::Relaxed)
    }

    /// Learns from the batches of one partition what to expect of the others.
    pub(super) fn note_batches(&self, checked: &Checked) {
        if checked.largest_batch > 0 {
            self.batch_bytes.store(checked.largest_batch as u64, Ordering::Relaxed);
        }
    }

    /// Notes a question about one partition, or about all. Returns whether it follows one about others.
    pub(super) fn note_question(&self, partition: Option<PartitionId>) -> bool {
        let last = self.last_question.lock().replace((partition, Instant::now()));
        last.is_some_and(|(other, at)| other != partition && at.elapsed() < NEIGHBOUR_TIME)
    }

    /// Whether a broker may have compacted records since they were fetched. An unknown policy may be `compact`.
    pub(super) fn may_have_compacted(&self, cluster: &Cluster, fetched: SystemTime) -> bool {
        is_older_than_a_cleaning(fetched) && self.may_compact(cluster)
    }

    pub(super) fn may_compact(&self, cluster: &Cluster) -> bool {
        !self.policy(cluster).cleaner.is_off
    }

    /// See [`Cleaner::time_after_values`]. Old brokers need no request for it.
    pub(super) fn tombstone_time(&self, cluster: &Cluster) -> Duration {
        if cluster.has_old_cleaner() {
            Duration::ZERO
        } else {
            self.policy(cluster).cleaner.time_after_values()
        }
    }

    fn policy(&self, cluster: &Cluster) -> Policy {
        let mut known = self.policy.lock();
        let request = || {
            let configs = cluster.with_timeout(POLICY_TIMEOUT).configs(&self.name).unwrap_or_default();
            Policy {
                cleaner: Cleaner::new(|name| {
                    configs.iter().find(|config| config.name == name)?.value.as_deref()
                }),
                requested: Instant::now(),
            }
        };
        let policy = known.filter(|policy| policy.requested.elapsed() < POLICY_AGE).unwrap_or_else(request);
        *known.insert(policy)
    }
}
