//! The facts that a mount and a command both need before they append.

use crate::format::names;
use crate::format::properties::MetaProperties;
use crate::log::metadata::Cluster;
use crate::opened::options::topic_configs::TopicConfigs;
use crate::storage::files;
use crate::units::TopicPartition;
use crate::write::append::owned::OwnedDirectory;
use crate::write::append::producer::ChosenConfig;

/// The largest `meta.properties` that is read, in bytes.
const MAX_PROPERTIES_BYTES: u64 = 64 * 1024;

/// Returns the id of the cluster that a data directory belongs to, from its `meta.properties`.
pub(crate) fn cluster_of(directory: &OwnedDirectory) -> Option<String> {
    let bytes =
        files::read_small(&directory.path().join(names::META_PROPERTIES), MAX_PROPERTIES_BYTES).ok()?;
    MetaProperties::parse(&bytes).ok()?.cluster_id
}

/// Returns the configs that the user has set for a topic, and that concern a producer.
pub(crate) fn chosen_config(configs: &TopicConfigs) -> ChosenConfig {
    let chosen = configs.log_config();
    ChosenConfig {
        compression: configs.is_chosen("compression.type").then_some(chosen.compression),
        max_message_bytes: configs.is_chosen("max.message.bytes").then_some(chosen.max_message_bytes),
    }
}

/// Returns a warning for appending to one of several replicas; `None` if the cluster's metadata knows no other replica.
pub(crate) fn replicas_warning(cluster: &Cluster, name: &TopicPartition) -> Option<String> {
    let TopicPartition { topic, partition } = name;
    let count = cluster.now().replicas(topic, *partition).filter(|count| *count > 1)?;
    Some(format!(
        "{topic}/{partition} has {count} replicas, and the others don't have what is appended here. If one of them \
         becomes leader before it has fetched the new records, they are truncated. Start this broker first, and make it \
         the leader"
    ))
}
