//! Appends to the partitions of a live cluster, and creates topics there.

use std::path::Path;
use std::sync::Arc;

use crate::client::ClientError;
use crate::fs::appending::refusals::Refusals;
use crate::fs::call::Call;
use crate::fs::error::FsError;
use crate::fs::names::node::{Node, PartitionKey};
use crate::input::writer::WriteError;
use crate::log::partition::Partition;
use crate::opened::writers::chosen_config;
use crate::write::append::appender::AppendError;
use crate::write::append::producer::PartitionProducer;
use crate::write::append::remote::RemoteCluster;
use crate::write::append::topics;

/// Kafka's code for a topic that exists.
const TOPIC_ALREADY_EXISTS: i16 = 36;

/// Opens a partition for appending, if that wasn't done before.
pub(super) fn producer(
    call: &Call<'_>,
    cluster: &RemoteCluster,
    key: &PartitionKey,
    partition: &Partition,
) -> Result<Arc<PartitionProducer>, FsError> {
    let path = partition.origin.path();
    let chosen = chosen_config(&call.configs_of(&key.topic));
    Ok(cluster.producer(&partition.name, path, chosen).map_err(WriteError::from)?)
}

/// Creates a topic if `parent` is the root, and waits until the mount shows it.
pub(super) fn create_in_cluster(
    call: &Call<'_>,
    cluster: &RemoteCluster,
    refusals: &Refusals,
    parent: &Node,
    topic: &str,
) -> Result<(), FsError> {
    if !matches!(parent, Node::Root) {
        return Err(FsError::refused(
            "in a live cluster, mkdir only creates topics; add partitions with kafka-topics --alter",
        ));
    }
    check_new_topic(call, topic)?;
    if !call.options.appending.allow_create {
        return Err(FsError::refused("to create topics in a live cluster, mount with -o allow_create=true"));
    }
    cluster.create_topic(topic).map_err(|error| creation_error(call, refusals, &error))
}

fn creation_error(call: &Call<'_>, refusals: &Refusals, error: &ClientError) -> FsError {
    if error.code().is_some_and(|code| code.0 == TOPIC_ALREADY_EXISTS) {
        return FsError::Exists;
    }
    refusals.add(Path::new(&call.source.spec), &error.to_string());
    WriteError::from(AppendError::Cluster(error.clone())).into()
}

/// Checks that a topic of this name may be added to the source.
pub(super) fn check_new_topic(call: &Call<'_>, topic: &str) -> Result<(), FsError> {
    let tree = call.source.tree();
    if tree.topics.contains_key(topic) {
        return Err(FsError::Exists);
    }
    Ok(topics::check_name(topic, tree.topics.keys().map(String::as_str))?)
}
