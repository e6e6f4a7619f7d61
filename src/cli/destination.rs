//! The live cluster or the locked data directories that a command writes records to.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::bail;

use super::own::{self, Configs};
use crate::client::Cluster;
use crate::config::Config;
use crate::format::names;
use crate::fs::appending::topics::cluster_of;
use crate::fs::appending::{chosen_config, replicas_warning};
use crate::fs::mounted::Fs;
use crate::fs::options::topic_configs::TopicConfigs;
use crate::log::append::config::LogConfig;
use crate::log::append::owned::OwnedDirectory;
use crate::log::append::remote::RemoteCluster;
use crate::log::append::sink::Sink;
use crate::log::append::topic_log::TopicLog;
use crate::log::append::{topics, written_down};
use crate::log::metadata::{ClusterConfigs, TopicInCluster};
use crate::log::source::services::TopicConfigs as _;
use crate::mount::sys;
use crate::units::{PartitionId, TopicPartition};

/// A place that takes records.
pub(super) struct Destination<'a> {
    /// As SOURCE is written.
    pub(super) spec: &'a str,
    pub(super) config: &'a Config,
    /// `None` for data directories.
    pub(super) cluster: Option<RemoteCluster>,
    directories: Vec<Arc<OwnedDirectory>>,
    configs: Configs<'a>,
}

/// A topic to create.
pub(super) struct NewTopic<'a> {
    pub(super) name: &'a str,
    /// `None` leaves the choice to the brokers. In a directory it means one.
    pub(super) partitions: Option<PartitionId>,
    pub(super) replicas: Option<i16>,
    /// Only a live cluster keeps them.
    pub(super) configs: Vec<(String, String)>,
}

/// Locks and recovers the data directories of a SOURCE.
type Lock = fn(&str, &Config) -> anyhow::Result<Vec<OwnedDirectory>>;

/// Refuses the name of a topic that can't be written to.
pub(super) fn check_topic(topic: &str) -> anyhow::Result<()> {
    if names::INTERNAL_TOPICS.contains(&topic) {
        bail!("{topic}: an internal topic, whose records are Kafka's own");
    }
    Ok(topics::check_name(topic, [].into_iter())?)
}

impl<'a> Destination<'a> {
    pub(super) fn open(spec: &'a str, config: &'a Config, lock: Lock) -> anyhow::Result<Self> {
        let cluster = own::brokers_for_appending(spec, config)?.map(Cluster::new).map(RemoteCluster::new);
        let owned = if cluster.is_some() { Vec::new() } else { lock(spec, config)? };
        owned.iter().for_each(own::warn_about_cluster);
        sys::raise_open_files_limit();
        let directories = owned.into_iter().map(Arc::new).collect();
        Ok(Self { spec, config, cluster, directories, configs: Configs::new(spec, config) })
    }

    /// Calls `work`, and then closes the logs cleanly, even after an error.
    pub(super) fn close_after<T>(self, work: impl FnOnce(&Self) -> anyhow::Result<T>) -> anyhow::Result<T> {
        let result = work(&self);
        let closed = self.directories.iter().try_for_each(|directory| directory.close());
        result.and_then(|result| Ok(closed.map(|()| result)?))
    }

    /// Returns the partitions of a topic in order. There are none if it doesn't exist.
    pub(super) fn partitions(&self, topic: &str) -> anyhow::Result<Vec<PartitionId>> {
        Ok(self.log(topic, LogConfig::KAFKAS)?.partitions().into_iter().map(|(id, _)| id).collect())
    }

    pub(super) fn configs(&self, topic: &str) -> TopicConfigs {
        TopicConfigs::of(&self.config.options.chosen_for(topic), self.own_configs(topic))
    }

    /// Returns the configuration of a topic without the user's options.
    pub(super) fn own_configs(&self, topic: &str) -> TopicInCluster {
        match &self.cluster {
            Some(remote) => remote.cluster.topic(topic),
            None => self.configs.cluster.of_topic(topic),
        }
    }

    pub(super) fn open_for_reading(&self) -> anyhow::Result<Arc<Fs>> {
        super::mount::open(self.spec, self.config).inspect(|fs| fs.source.keep_first_copies())
    }

    /// Returns the cluster's metadata in the data directories; `None` for a live cluster.
    pub(super) fn metadata(&self) -> Option<Arc<ClusterConfigs>> {
        self.cluster.is_none().then(|| self.configs.cluster.now())
    }

    /// Returns the text that tells a topic from an earlier one of its name; `None` before Kafka 2.8.
    pub(super) fn topic_id(&self, topic: &str) -> anyhow::Result<Option<String>> {
        let id = match &self.cluster {
            Some(remote) => remote.cluster.metadata()?.topic(topic).and_then(|topic| topic.id),
            None => self.paths(topic)?.iter().find_map(|path| topics::topic_id(path)),
        };
        Ok(id.map(|id| id.to_string()))
    }

    pub(super) fn log(&self, topic: &str, config: LogConfig) -> anyhow::Result<TopicLog> {
        Ok(match &self.cluster {
            Some(remote) => remote.topic(topic, config)?,
            None => TopicLog::in_directories(&self.directories, topic, config)?,
        })
    }

    /// Opens one partition, which must exist.
    pub(super) fn partition(&self, name: &TopicPartition, configs: &TopicConfigs) -> anyhow::Result<Sink> {
        match &self.cluster {
            Some(remote) => {
                let path = Path::new(self.spec).join(name.to_string());
                Ok(Sink::Cluster(remote.producer(name, &path, chosen_config(configs))?))
            }
            None => Ok(self.log(&name.topic, configs.log_config())?.appender(name.partition)?.into()),
        }
    }

    /// Warns if a data directory has one of several replicas.
    pub(super) fn warn_about_replicas(&self, topic: &str, partition: PartitionId) {
        let name = TopicPartition { topic: topic.to_owned(), partition };
        if let Some(warning) = self.metadata().and_then(|_| replicas_warning(&self.configs.cluster, &name)) {
            eprintln!("topicfs: {warning}");
        }
    }

    /// Creates a topic. In data directories it also adds the partitions behind the topic's last one.
    pub(super) fn create(&self, new: &NewTopic<'_>) -> anyhow::Result<()> {
        if let Some(remote) = &self.cluster {
            let configs: Vec<_> =
                new.configs.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
            return Ok(remote.create_topic_with(new.name, new.partitions, new.replicas, &configs)?);
        }
        let Some(directory) = self.directories.first() else { bail!("{}: no data directory", self.spec) };
        if new.replicas.is_some_and(|replicas| replicas > 1) {
            bail!("--replicas: a data directory holds one replica");
        }
        if cluster_of(directory).is_some() && !self.config.options.allow_cluster_topics {
            bail!(
                "a cluster's directory, whose metadata wouldn't know a new partition; -o allow_cluster_topics makes it"
            );
        }
        topics::check_name(new.name, self.all_partitions()?.iter().map(|(name, _)| &*name.topic))?;
        let others = self.paths(new.name)?;
        let id = others.iter().find_map(|path| topics::topic_id(path)).unwrap_or_else(topics::new_topic_id);
        let next = self.partitions(new.name)?.last().map_or(0, |last| last + 1);
        Ok(directory.create_partitions(new.name, next..new.partitions.unwrap_or(1), id, &others)?)
    }

    /// Returns the directories of a topic's partitions.
    fn paths(&self, topic: &str) -> anyhow::Result<Vec<PathBuf>> {
        Ok(self
            .all_partitions()?
            .into_iter()
            .filter(|(name, _)| name.topic == topic)
            .map(|(_, path)| path)
            .collect())
    }

    fn all_partitions(&self) -> anyhow::Result<Vec<(TopicPartition, PathBuf)>> {
        let each =
            self.directories.iter().map(|directory| written_down::current_partitions(directory.path()));
        Ok(each.collect::<Result<Vec<_>, _>>()?.concat())
    }
}
