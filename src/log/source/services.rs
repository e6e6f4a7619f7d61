//! The optional parts of a source that answer questions which aren't about records.
//!
//! Callers ask for the part that they need, never for the kind of source. Without the part, they read the answer from the
//! source's files and internal topics.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;

use crate::client::{Cluster, Config, ConfigSource, Traffic};
use crate::format::uuid::Uuid;
use crate::log::source::on_demand::{LogHistory, UnlistedRuns};

/// The optional parts of a source. The default has none.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Services<'a> {
    /// Reports the ids and configurations of topics.
    pub configs: Option<Arc<dyn TopicConfigs>>,
    /// Reaches the coordinators of groups and transactions.
    pub coordinators: Option<&'a Cluster>,
    /// Reaches the brokers that take new records.
    pub appends: Option<&'a Cluster>,
    /// Reports the replicas of partitions, and the configurations of many topics at once.
    pub(crate) brokers: Option<&'a Cluster>,
    pub(crate) unlisted_runs: Option<&'a dyn UnlistedRuns>,
    pub(crate) history: Option<&'a dyn LogHistory>,
    /// Counts the requests over the network.
    pub traffic: Option<Traffic>,
}

/// Reports topics without reading a metadata log.
pub trait TopicConfigs: Debug + Send + Sync {
    /// Returns the id and those configurations of a topic that the user may see. The call ends within a time limit.
    fn topic(&self, topic: &str) -> TopicInCluster;
}

/// The id and the configurations of one topic.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TopicInCluster {
    /// The topic's id; `None` if the metadata doesn't have the topic.
    pub id: Option<Uuid>,
    /// For each configuration its value, as Kafka writes it, and where it was set.
    pub configs: BTreeMap<String, (String, Layer)>,
}

/// Where a configuration was set. The first one has the highest priority.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Layer {
    /// In the topic itself.
    Topic,
    /// In the dynamic configuration of this broker.
    Broker,
    /// In the dynamic configuration of all brokers.
    AllBrokers,
    /// In the broker's `server.properties`.
    ServerProperties,
    /// Nowhere: a live cluster reports its own defaults.
    Default,
}

impl<'a> Services<'a> {
    /// Returns all the parts that the brokers of a cluster offer.
    pub fn from_brokers(cluster: &'a Cluster) -> Self {
        Self {
            configs: Some(Arc::new(cluster.clone())),
            coordinators: Some(cluster),
            appends: Some(cluster),
            brokers: Some(cluster),
            unlisted_runs: None,
            history: None,
            traffic: Some(cluster.traffic()),
        }
    }

    pub(crate) const fn is_empty(&self) -> bool {
        matches!(
            self,
            Self {
                configs: None,
                coordinators: None,
                appends: None,
                brokers: None,
                unlisted_runs: None,
                history: None,
                traffic: None
            }
        )
    }
}

impl TopicConfigs for Cluster {
    fn topic(&self, topic: &str) -> TopicInCluster {
        let id = self.metadata().ok().and_then(|metadata| metadata.topic(topic)?.id);
        let configs = self.configs(topic).unwrap_or_else(|error| {
            tracing::debug!(topic, %error, "the topic's configurations are not known");
            Vec::new()
        });
        TopicInCluster::reported(id, configs)
    }
}

impl TopicInCluster {
    pub(crate) fn reported(id: Option<Uuid>, configs: Vec<Config>) -> Self {
        let configs = configs.into_iter().filter_map(|config| {
            let layer = match config.source {
                ConfigSource::Topic => Layer::Topic,
                ConfigSource::Broker => Layer::Broker,
                ConfigSource::AllBrokers => Layer::AllBrokers,
                ConfigSource::File => Layer::ServerProperties,
                ConfigSource::Default | ConfigSource::Other(_) => Layer::Default,
            };
            Some((config.name, (config.value?, layer)))
        });
        Self { id, configs: configs.collect::<BTreeMap<_, _>>() }
    }
}
