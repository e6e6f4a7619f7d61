//! The live cluster or the locked data directories that a command writes records to.

use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use anyhow::bail;

use crate::client::{Cluster, Intent, Settings};
use crate::config::Config;
use crate::format::names;
use crate::jobs::directories::recovery::lock_for_appending;
use crate::jobs::observer::Observer;
use crate::jobs::refused_configs;
use crate::log::metadata::{self, ClusterConfigs, TopicInCluster};
use crate::log::notes::{Notes, TopicNote};
use crate::opened::options::Cache;
use crate::opened::options::topic_configs::TopicConfigs;
use crate::opened::options::topic_options::TopicPattern;
use crate::opened::source::Opened;
use crate::opened::writers::cluster_of;
use crate::opened::writers::{chosen_config, replicas_warning};
use crate::reader::opening;
use crate::units::{PartitionId, TopicPartition};
use crate::write::append::config::LogConfig;
use crate::write::append::owned::OwnedDirectory;
use crate::write::append::remote::RemoteCluster;
use crate::write::append::sink::Sink;
use crate::write::append::topic_log::TopicLog;
use crate::write::append::{topics, written_down};

/// A place that takes records.
pub(crate) struct Destination<'a> {
    /// As SOURCE is written.
    pub(crate) spec: &'a str,
    pub(crate) config: &'a Config,
    /// `None` for data directories.
    pub(crate) cluster: Option<RemoteCluster>,
    directories: Vec<Arc<OwnedDirectory>>,
    stored_metadata: metadata::Cluster,
}

/// A topic to create.
pub(crate) struct NewTopic<'a> {
    pub(crate) name: &'a str,
    /// `None` leaves the choice to the brokers. In a directory it means one.
    pub(crate) partitions: Option<PartitionId>,
    pub(crate) replicas: Option<i16>,
    /// Only a live cluster keeps them.
    pub(crate) configs: Vec<(String, String)>,
    /// The source of the copy that will fill it. A directory notes that first, so that the empty topic never passes for whole.
    pub(crate) copy_of: Option<&'a str>,
}

/// The destination of a writing command, which is opened for reading when that is first needed.
pub(crate) struct LazySource {
    spec: String,
    config: Config,
    /// It must stay open as long as its schemas are read.
    opened: OnceLock<Result<Arc<Opened>, String>>,
}

impl LazySource {
    pub(crate) fn new(spec: &str, config: &Config) -> Arc<Self> {
        let mut config = config.clone();
        // A writer samples the records of other producers, which its user hasn't asked for.
        if config.options.cache.mode == Cache::On {
            config.options.cache.mode = Cache::Sizes;
        }
        Arc::new(Self { spec: spec.to_owned(), config, opened: OnceLock::new() })
    }

    pub(crate) fn get(&self) -> Result<Arc<Opened>, String> {
        self.opened
            .get_or_init(|| {
                opening::open(&self.spec, &self.config).map(Arc::new).map_err(|error| error.to_string())
            })
            .clone()
    }
}

/// Returns the settings for appending through the brokers that a SOURCE names. `None` if it names data directories.
///
/// # Errors
/// If the address can't be used, or names the replicas of one broker.
pub(crate) fn brokers_for_appending(source: &str, config: &Config) -> anyhow::Result<Option<Settings>> {
    let settings = config.options.cluster_settings(source)?;
    match settings.as_ref().and_then(|settings| settings.replica) {
        Some(id) => {
            bail!("{source}: a single replica can only be read; leave out /broker-{id} to append")
        }
        None => Ok(settings),
    }
}

/// Refuses the name of a topic that can't be written to.
pub(crate) fn check_topic(topic: &str) -> anyhow::Result<()> {
    if names::INTERNAL_TOPICS.contains(&topic) {
        bail!("{topic} is an internal topic, which only Kafka may write to");
    }
    Ok(topics::check_name(topic, [].into_iter())?)
}

impl<'a> Destination<'a> {
    /// Opens the live cluster of `brokers`. Without them, it locks and recovers the data directories of `spec`.
    pub(crate) fn open(
        spec: &'a str,
        config: &'a Config,
        brokers: Option<Settings>,
        observer: Observer<'_>,
    ) -> anyhow::Result<Self> {
        let owned = if brokers.is_some() { Vec::new() } else { lock_for_appending(spec, config, observer)? };
        Ok(Self::new(spec, config, brokers, owned))
    }

    /// Takes a live cluster, or else data directories that are locked and recovered.
    pub(crate) fn new(
        spec: &'a str,
        config: &'a Config,
        brokers: Option<Settings>,
        owned: Vec<OwnedDirectory>,
    ) -> Self {
        Self {
            spec,
            config,
            cluster: brokers.map(Cluster::new).map(RemoteCluster::new),
            directories: owned.into_iter().map(Arc::new).collect(),
            stored_metadata: metadata::Cluster::new(spec, config.options.of_source()),
        }
    }

    /// Calls `work`, and then closes the logs cleanly, even after an error.
    pub(crate) fn close_after<T>(self, work: impl FnOnce(&Self) -> anyhow::Result<T>) -> anyhow::Result<T> {
        let result = work(&self);
        let closed = self.directories.iter().try_for_each(|directory| directory.close());
        result.and_then(|result| Ok(closed.map(|()| result)?))
    }

    /// Returns the partitions of a topic in order. There are none if it doesn't exist.
    pub(crate) fn partitions(&self, topic: &str) -> anyhow::Result<Vec<PartitionId>> {
        Ok(self.log(topic, LogConfig::KAFKAS)?.partitions().into_iter().map(|(id, _)| id).collect())
    }

    pub(crate) fn configs(&self, topic: &str) -> TopicConfigs {
        TopicConfigs::of(&self.config.options.chosen_for(topic), self.own_configs(topic))
    }

    /// Returns the configuration of a topic without the user's options.
    pub(crate) fn own_configs(&self, topic: &str) -> TopicInCluster {
        match &self.cluster {
            Some(remote) => TopicInCluster::ask(&remote.cluster, topic),
            None => self.stored_metadata.of_topic(topic),
        }
    }

    pub(crate) fn open_for_reading(&self) -> anyhow::Result<Arc<Opened>> {
        let opened = opening::open_uncached(self.spec, self.config)?;
        opened.source.keep_first_copies();
        Ok(Arc::new(opened))
    }

    /// Returns the cluster's metadata in the data directories; `None` for a live cluster.
    pub(crate) fn metadata(&self) -> Option<Arc<ClusterConfigs>> {
        self.cluster.is_none().then(|| self.stored_metadata.now())
    }

    /// Returns the text that tells a topic from an earlier one of its name; `None` before Kafka 2.8.
    pub(crate) fn topic_id(&self, topic: &str) -> anyhow::Result<Option<String>> {
        let id = match &self.cluster {
            Some(remote) => remote.cluster.metadata()?.topic(topic).and_then(|topic| topic.id),
            None => self.paths(topic)?.iter().find_map(|path| topics::topic_id(path)),
        };
        Ok(id.map(|id| id.to_string()))
    }

    pub(crate) fn log(&self, topic: &str, config: LogConfig) -> anyhow::Result<TopicLog> {
        Ok(match &self.cluster {
            Some(remote) => remote.topic(topic, config)?,
            None => TopicLog::in_directories(&self.directories, topic, config)?,
        })
    }

    /// Opens one partition, which must exist.
    pub(crate) fn partition(&self, name: &TopicPartition, configs: &TopicConfigs) -> anyhow::Result<Sink> {
        match &self.cluster {
            Some(remote) => {
                let path = Path::new(self.spec).join(name.to_string());
                Ok(Sink::Cluster(remote.producer(name, &path, chosen_config(configs))?))
            }
            None => Ok(self.log(&name.topic, configs.log_config())?.appender(name.partition)?.into()),
        }
    }

    /// Returns a warning if a data directory has one of several replicas.
    pub(crate) fn replicas_warning(&self, topic: &str, partition: PartitionId) -> Option<String> {
        let name = TopicPartition { topic: topic.to_owned(), partition };
        self.metadata().and_then(|_| replicas_warning(&self.stored_metadata, &name))
    }

    /// Returns the note of a topic in a data directory.
    pub(super) fn note(&self, topic: &str) -> anyhow::Result<Option<TopicNote>> {
        let Some(directory) = self.directories.first() else { return Ok(None) };
        Ok(Notes::read(directory.path())?.topics.remove(topic))
    }

    /// Changes the note of a topic in all data directories. That of an earlier topic of its name is dropped.
    pub(super) fn change_note(
        &self,
        topic: &str,
        id: Option<&str>,
        change: impl Fn(&mut TopicNote),
    ) -> anyhow::Result<()> {
        for directory in &self.directories {
            let mut notes = Notes::read(directory.path())?;
            let note = notes.topics.entry(topic.to_owned()).or_default();
            if note.id.as_deref() != id {
                *note = TopicNote { id: id.map(str::to_owned), ..TopicNote::default() };
            }
            change(note);
            notes.write(directory.path())?;
        }
        Ok(())
    }

    /// Creates a topic. In data directories it also adds the partitions behind the topic's last one.
    pub(crate) fn create(&self, new: &NewTopic<'_>) -> anyhow::Result<()> {
        if let Some(remote) = &self.cluster {
            let configs = new.configs.iter().map(|(name, value)| (name.as_str(), value.as_str()));
            let configs: Vec<_> = configs.filter(|(name, _)| !self.omits(new.name, name)).collect();
            let validate = |configs: &[(&str, &str)]| {
                remote
                    .cluster
                    .request_topic(new.name, new.partitions, new.replicas, configs, Intent::Validate)
                    .map(drop)
            };
            let created = remote.create_topic_with(new.name, new.partitions, new.replicas, &configs);
            return Ok(created.map_err(|error| refused_configs::explain(error, &configs, validate))?);
        }
        let Some(directory) = self.directories.first() else { bail!("{}: no data directory", self.spec) };
        if new.replicas.is_some_and(|replicas| replicas > 1) {
            bail!("--replicas: a data directory holds one replica");
        }
        if cluster_of(directory).is_some() && !self.config.options.appending.allow_cluster_topics {
            bail!(
                "can't create the topic in a cluster's data directory: the broker would treat it as stray. \
                 Use an empty directory, or force it with -o allow_cluster_topics"
            );
        }
        topics::check_name(new.name, self.all_partitions()?.iter().map(|(name, _)| &*name.topic))?;
        let others = self.paths(new.name)?;
        let id = others.iter().find_map(|path| topics::topic_id(path)).unwrap_or_else(topics::new_topic_id);
        if let Some(source) = new.copy_of {
            self.change_note(new.name, Some(&id.to_string()), |note| {
                note.copies.entry(source.to_owned()).or_default().is_finished = false;
            })?;
        }
        let next = self.partitions(new.name)?.last().map_or(0, |last| last + 1);
        Ok(directory.create_partitions(new.name, next..new.partitions.unwrap_or(1), id, &others)?)
    }

    /// Whether the user wants a cluster's own default for this setting of a topic.
    pub(super) fn omits(&self, topic: &str, config: &str) -> bool {
        self.config.options.appending.omitted_configs.iter().any(|entry| match entry.split_once(':') {
            Some((topics, name)) => {
                name == config && TopicPattern::parse(topics).is_ok_and(|topics| topics.matches(topic))
            }
            None => entry == config,
        })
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
