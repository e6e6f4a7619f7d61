//! Reads the ids and configurations of topics from the cluster's metadata log `__cluster_metadata` (KIP-500) and from
//! `server.properties`. A source that knows them, such as a live cluster, is asked instead.
//!
//! | module | content |
//! |---|---|
//! | [`broker_files`] | finds the metadata log, and reads the broker's own files |
//! | [`metadata_log`] | reads the newest complete snapshot and the metadata log |
//! | [`image`] | builds topics and configurations from metadata records |
//! | [`synonyms`] | a broker's names for default topic configurations |
//! | `reported` | caches the configurations that a source reports itself |
//!
//! Nothing here returns an error. Whatever can be read is used, and the rest is reported as a [`Problem`].

pub mod broker_files;
pub mod image;
pub mod metadata_log;
pub mod reported;
pub mod synonyms;

pub use crate::log::metadata::reported::{Layer, TopicInCluster};

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::client;
use crate::format::uuid::Uuid;
use crate::log::metadata::broker_files::BrokerFiles;
use crate::log::metadata::image::{Configs, Metadata, Replicas};
use crate::log::metadata::metadata_log::MetadataLog;
use crate::log::metadata::reported::ReportedConfigs;
use crate::log::problem::Problem;
use crate::log::source::spec::SourceOptions;
use crate::storage::files::attached;
use crate::units::{PartitionId, Timestamp};

/// The cluster to which a source belongs. Nothing is read before the first call.
#[derive(Debug)]
pub struct Cluster {
    spec: String,
    options: SourceOptions,
    state: Mutex<CachedConfigs>,
    reported: Option<ReportedConfigs>,
}

#[derive(Debug, Default)]
struct CachedConfigs {
    broker_files: Option<BrokerFiles>,
    logs: BTreeMap<PathBuf, MetadataLog>,
    checked_at: Option<Instant>,
    configs: Arc<ClusterConfigs>,
}

/// The topics and configurations of a cluster at one time.
#[derive(Debug, Default)]
pub struct ClusterConfigs {
    /// Topics and configurations; `None` if there is no metadata log.
    metadata: Option<Arc<Metadata>>,
    replicas: Arc<Replicas>,
    /// The broker's id. `None` if the data directories have different ones.
    node_id: Option<String>,
    server: Configs,
    /// Whether `server.properties` was read, so that all defaults of the broker are known.
    pub has_server: bool,
    /// The timestamp of the newest metadata record.
    pub newest: Option<Timestamp>,
    /// Whether the cluster has other nodes than the source's own. They may change topics while this one is stopped, so the metadata
    /// here may be outdated.
    pub has_other_nodes: bool,
    /// Whether the source belongs to a cluster, even if its metadata can't be read.
    pub is_cluster: bool,
    /// Whether the source's broker uses tiered storage (KIP-405).
    pub has_tiered_store: bool,
    /// How long the broker keeps committed offsets that are no longer used, in milliseconds; `None` if its
    /// `server.properties` doesn't set this.
    pub offsets_retention_ms: Option<i64>,
    /// Describes the files and records that can't be read.
    pub problems: Vec<Problem>,
}

impl Cluster {
    /// The cluster of the source that `spec` names.
    pub fn new(spec: &str, options: SourceOptions) -> Self {
        Self { spec: spec.to_owned(), options, state: Mutex::default(), reported: None }
    }

    /// Like [`Self::new`], for the directories and files of a source.
    pub(crate) fn of_parts(parts: &[String], options: SourceOptions) -> Self {
        let state =
            CachedConfigs { broker_files: Some(BrokerFiles::of_parts(parts)), ..CachedConfigs::default() };
        Self { state: Mutex::new(state), ..Self::new(&parts.join(","), options) }
    }

    /// Asks the source for configurations, if it knows them.
    pub(crate) fn reported_by(self, brokers: Option<&client::Cluster>) -> Self {
        Self { reported: brokers.cloned().map(ReportedConfigs::new), ..self }
    }

    /// Whether each call ends within a time limit. Reading files has none, since a file system may hang.
    pub const fn has_time_limit(&self) -> bool {
        self.reported.is_some()
    }

    /// The id and the configurations of a topic, see [`ClusterConfigs::of_topic`]. A source that knows them is asked.
    pub fn of_topic(&self, topic: &str) -> TopicInCluster {
        match &self.reported {
            Some(reported) => reported.of_topic(topic),
            None => self.now().of_topic(topic),
        }
    }

    /// Whether [`Self::of_topic`] reads at most `bytes`: because it was called before, or because the metadata is
    /// small. Always false if the source has to be asked, or is a bucket that was not read yet.
    pub fn is_near(&self, bytes: u64) -> bool {
        if self.reported.is_some() {
            return false;
        }
        let mut state = self.state.lock();
        if state.checked_at.is_some() {
            return true;
        }
        let broker_files = state.broker_files.get_or_insert_with(|| BrokerFiles::of(&self.spec));
        let partitions = broker_files.metadata_partitions(self.options.follow_symlinks);
        !partitions.iter().any(|path| attached::is_far(path))
            && partitions.iter().map(|path| metadata_log::size(path)).fold(0, u64::saturating_add) <= bytes
    }

    /// Returns the current configurations. The files are checked at most once a second, and only new records are read.
    pub fn now(&self) -> Arc<ClusterConfigs> {
        const INTERVAL: Duration = Duration::from_secs(1);
        let mut state = self.state.lock();
        if state.checked_at.is_none_or(|at| at.elapsed() >= INTERVAL) {
            state.refresh(&self.spec, self.options);
            state.checked_at = Some(Instant::now());
        }
        state.configs.clone()
    }
}

impl CachedConfigs {
    fn refresh(&mut self, spec: &str, options: SourceOptions) {
        let broker_files = self.broker_files.get_or_insert_with(|| BrokerFiles::of(spec));
        let found = broker_files.metadata_partitions(options.follow_symlinks);
        let before = self.logs.len();
        self.logs.retain(|path, _| found.contains(path));
        let mut has_changed = self.checked_at.is_none() || self.logs.len() != before;
        for path in found {
            let log = self.logs.entry(path.clone()).or_insert_with(|| MetadataLog::new(path, options.limits));
            has_changed |= log.refresh();
        }
        if has_changed {
            let newest = self.logs.values().max_by_key(|log| log.end());
            let problems = newest.iter().flat_map(|log| log.problems());
            let node_id = broker_files.node_id();
            let nodes = newest.map(MetadataLog::nodes).unwrap_or_default();
            let own: Option<i32> = node_id.as_ref().and_then(|id| id.parse().ok());
            self.configs = Arc::new(ClusterConfigs {
                metadata: newest.map(MetadataLog::metadata),
                replicas: newest.map(MetadataLog::replicas).unwrap_or_default(),
                newest: newest.and_then(MetadataLog::newest),
                // A source with several brokers has no id of its own.
                has_other_nodes: match own {
                    Some(own) => nodes.iter().any(|id| *id != own),
                    None => nodes.len() > 1,
                },
                is_cluster: broker_files.is_cluster(),
                has_tiered_store: broker_files.has_tiered_store(),
                node_id,
                server: broker_files.server.clone(),
                has_server: broker_files.has_server,
                offsets_retention_ms: broker_files.offsets_retention_ms,
                problems: broker_files.problems.iter().chain(problems).cloned().collect(),
            });
        }
    }
}

impl ClusterConfigs {
    /// The name of the topic with this id, if the metadata has it.
    pub fn topic_name(&self, id: Uuid) -> Option<&str> {
        self.metadata.as_ref()?.topic_name(id)
    }

    /// How many partitions a topic has; `None` if the metadata doesn't know it.
    pub fn partitions(&self, topic: &str) -> Option<PartitionId> {
        (0..).find(|partition| self.replicas(topic, *partition).is_none()).filter(|count| *count > 0)
    }

    /// The number of a partition's replicas; `None` if the metadata doesn't have the partition.
    pub fn replicas(&self, topic: &str, partition: i32) -> Option<usize> {
        let id = self.metadata.as_ref()?.topic(topic)?.id;
        self.replicas.get(&(id, partition)).copied()
    }

    /// Returns the configurations of a topic. For unknown topics, these are the defaults of the broker.
    pub fn of_topic(&self, topic: &str) -> TopicInCluster {
        let mut configs = BTreeMap::new();
        let brokers = |name: &str| self.metadata.as_ref().and_then(|metadata| metadata.broker(name));
        let of_node = self.node_id.as_deref().and_then(brokers);
        for (layer, broker) in [
            (Layer::ServerProperties, Some(&self.server)),
            (Layer::AllBrokers, brokers("")),
            (Layer::Broker, of_node),
        ] {
            let set = broker.into_iter().flat_map(synonyms::topic_configs);
            configs.extend(set.map(|(name, value)| (name.to_owned(), (value, layer))));
        }
        let known = self.metadata.as_ref().and_then(|metadata| metadata.topic(topic));
        let own = known.iter().flat_map(|topic| &topic.configs);
        configs.extend(own.map(|(name, value)| (name.clone(), (value.clone(), Layer::Topic))));
        TopicInCluster { id: known.map(|topic| topic.id), configs }
    }
}
