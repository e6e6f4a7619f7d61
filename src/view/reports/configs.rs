//! The Kafka configs of a topic, as `info` shows them: names, values, and where they are set.

use std::collections::BTreeMap;

use serde::{Serialize, Serializer};

use crate::format::uuid::Uuid;
use crate::log::metadata::Layer;

/// Where a config is set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConfigSource {
    /// In the configuration of the mount.
    Mount,
    /// In the cluster's metadata, or in the broker's `server.properties`.
    Cluster(Layer),
    /// Nowhere: it has Kafka's default value.
    Default,
}

/// The value of a config and where it is set.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ConfigRow {
    /// The value, as Kafka writes it.
    pub value: String,
    /// Where the config is set.
    pub source: ConfigSource,
}

/// Details of a topic that `info` shows besides its partitions.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TopicDetails<'a> {
    /// The topic id from the cluster's metadata.
    pub id: Option<Uuid>,
    /// The configs by name.
    pub configs: &'a BTreeMap<String, ConfigRow>,
}

impl From<Layer> for ConfigSource {
    fn from(layer: Layer) -> Self {
        if layer == Layer::Default { Self::Default } else { Self::Cluster(layer) }
    }
}

impl ConfigSource {
    /// The text that is shown to users.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Mount => "mount configuration",
            Self::Cluster(Layer::Topic) => "__cluster_metadata: topic",
            Self::Cluster(Layer::Broker) => "__cluster_metadata: broker",
            Self::Cluster(Layer::AllBrokers) => "__cluster_metadata: all brokers",
            Self::Cluster(Layer::ServerProperties) => "server.properties",
            Self::Cluster(Layer::Default) | Self::Default => "default",
        }
    }
}

impl Serialize for ConfigSource {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

impl TopicDetails<'_> {
    /// Returns a line for each config that doesn't have its default value: `name=value (source)`.
    pub(super) fn lines(&self) -> impl Iterator<Item = String> {
        let set = self.configs.iter().filter(|(_, row)| row.source != ConfigSource::Default);
        set.map(|(name, row)| format!("{name}={} ({})", one_line(&row.value), row.source.name()))
    }

    /// Returns the topic id from the cluster's metadata if the partition has a different one. Then the
    /// partition belongs to an older topic with the same name.
    pub(super) fn other_id(&self, of_partition: Option<&str>) -> Option<String> {
        let id = self.id.map(|id| id.to_string());
        id.filter(|id| of_partition.is_some_and(|of_partition| of_partition != id))
    }
}

/// Escapes control characters, so that a value fits on one line.
fn one_line(value: &str) -> String {
    value.escape_debug().to_string()
}
