//! Appends to the partitions of a live cluster, and creates topics there.

use std::path::Path;
use std::sync::Arc;

use crate::client::ClientError;
use crate::fs::appending::topics::refused;
use crate::fs::error::FsError;
use crate::fs::mounted::Fs;
use crate::fs::names::node::{Node, PartitionKey};
use crate::fs::options::topic_configs::TopicConfigs;
use crate::log::append::appender::AppendError;
use crate::log::append::producer::{ChosenConfig, PartitionProducer};
use crate::log::append::remote::RemoteCluster;
use crate::log::append::topics;
use crate::log::partition::Partition;
use crate::view::lines::writer::WriteError;

/// Kafka's code for a topic that exists.
const TOPIC_ALREADY_EXISTS: i16 = 36;

/// Returns the configs that the user has set for a topic, and that concern a producer.
pub fn chosen_config(configs: &TopicConfigs) -> ChosenConfig {
    let chosen = configs.log_config();
    ChosenConfig {
        compression: configs.is_chosen("compression.type").then_some(chosen.compression),
        max_message_bytes: configs.is_chosen("max.message.bytes").then_some(chosen.max_message_bytes),
    }
}

impl Fs {
    /// Opens a partition for appending, if that wasn't done before.
    pub(super) fn producer(
        &self,
        cluster: &RemoteCluster,
        key: &PartitionKey,
        partition: &Partition,
    ) -> Result<Arc<PartitionProducer>, FsError> {
        let path = partition.origin.path();
        let chosen = chosen_config(&self.configs_of(&key.topic));
        Ok(cluster.producer(&partition.name, path, chosen).map_err(WriteError::from)?)
    }

    /// Creates a topic if `parent` is the root, and waits until the mount shows it.
    pub(super) fn create_in_cluster(
        &self,
        cluster: &RemoteCluster,
        parent: &Node,
        topic: &str,
    ) -> Result<(), FsError> {
        if !matches!(parent, Node::Root) {
            return Err(refused(
                "in a live cluster only topics can be made; kafka-topics --alter adds partitions",
            ));
        }
        let tree = self.source.tree();
        if tree.topics.contains_key(topic) {
            return Err(FsError::Exists);
        }
        topics::check_name(topic, tree.topics.keys().map(String::as_str))?;
        if !self.options.allow_cluster_topics {
            return Err(refused("topics of a live cluster are made with allow_create=true only"));
        }
        cluster.create_topic(topic).map_err(|error| self.creation_error(&error))
    }

    fn creation_error(&self, error: &ClientError) -> FsError {
        if error.code().is_some_and(|code| code.0 == TOPIC_ALREADY_EXISTS) {
            return FsError::Exists;
        }
        self.appending.report_refused(Path::new(&self.source.spec), &error.to_string());
        WriteError::from(AppendError::Cluster(error.clone())).into()
    }
}
