//! Topic ids and configurations as the brokers of a live cluster report them.

use std::collections::{BTreeMap, HashMap};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::client::{Cluster, Config, ConfigSource};
use crate::format::uuid::Uuid;

/// Configurations that are older than this are requested again.
const AGE: Duration = Duration::from_secs(2);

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

/// Caches the configurations of recently requested topics.
#[derive(Debug)]
pub(super) struct ReportedConfigs {
    brokers: Cluster,
    topics: Mutex<HashMap<String, (TopicInCluster, Instant)>>,
}

impl ReportedConfigs {
    pub(super) fn new(brokers: Cluster) -> Self {
        Self { brokers, topics: Mutex::default() }
    }

    /// Returns the id and the configurations of a topic, without configurations that the user may not see.
    pub(super) fn of_topic(&self, topic: &str) -> TopicInCluster {
        self.topics.lock().retain(|_, (_, at)| at.elapsed() < AGE);
        if let Some((known, _)) = self.topics.lock().get(topic) {
            return known.clone();
        }
        let answer = TopicInCluster::ask(&self.brokers, topic);
        self.topics.lock().insert(topic.to_owned(), (answer.clone(), Instant::now()));
        answer
    }
}

impl TopicInCluster {
    /// Requests the id and those configurations of a topic that the user may see. The call ends within a time limit.
    pub(crate) fn ask(brokers: &Cluster, topic: &str) -> Self {
        let id = brokers.metadata().ok().and_then(|metadata| metadata.topic(topic)?.id);
        let configs = brokers.configs(topic).unwrap_or_else(|error| {
            tracing::debug!(topic, %error, "the topic's configurations are not known");
            Vec::new()
        });
        Self::reported(id, configs)
    }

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
