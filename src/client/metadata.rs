//! The brokers, topics and partitions of a cluster.

use kafka_protocol::messages::MetadataResponse;
use kafka_protocol::messages::metadata_response::{MetadataResponsePartition, MetadataResponseTopic};

use super::error::ErrorCode;
use crate::format::uuid::Uuid;
use crate::units::{LeaderEpoch, PartitionId, TopicPartition};

/// The number of a broker in its cluster (`node.id`).
pub(crate) type BrokerId = i32;

/// The brokers and topics of a cluster, as a broker knows them.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Metadata {
    /// The same string as in the brokers' `meta.properties`.
    pub cluster_id: Option<String>,
    /// The broker that creates topics. With KRaft it is any broker, which forwards requests.
    pub controller: Option<BrokerId>,
    /// The brokers that are running.
    pub brokers: Vec<Broker>,
    /// The topics that the user may describe, sorted by name.
    pub topics: Vec<Topic>,
}

/// A running broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Broker {
    /// Unique in the cluster.
    pub id: BrokerId,
    /// The name or address that the broker advertises on the listener that was asked.
    pub host: String,
    /// The port of that listener.
    pub port: u16,
    /// `broker.rack`, for example an availability zone.
    pub rack: Option<String>,
}

/// A topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Topic {
    /// Unique in the cluster.
    pub name: String,
    /// Brokers before 2.8 have no topic ids.
    pub id: Option<Uuid>,
    /// Whether it is a topic of Kafka itself, such as `__consumer_offsets`.
    pub is_internal: bool,
    /// The reason why the broker can't describe the topic.
    pub error: Option<ErrorCode>,
    /// Sorted by number.
    pub partitions: Vec<Partition>,
}

/// A partition of a topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Partition {
    /// Counted from 0.
    pub id: PartitionId,
    /// `None` if no replica can lead, so that the partition can't be read.
    pub leader: Option<BrokerId>,
    /// Brokers before 2.1 don't report it.
    pub leader_epoch: Option<LeaderEpoch>,
    /// The brokers that have a copy, the preferred leader first.
    pub replicas: Vec<BrokerId>,
    /// The replicas that are in sync.
    pub isr: Vec<BrokerId>,
    /// A problem of the partition, such as `LEADER_NOT_AVAILABLE`.
    pub error: Option<ErrorCode>,
}

impl Metadata {
    /// The topic with this name.
    pub fn topic(&self, name: &str) -> Option<&Topic> {
        let index = self.topics.binary_search_by(|topic| topic.name.as_str().cmp(name)).ok()?;
        self.topics.get(index)
    }

    /// The partition, if its topic has it.
    pub fn partition(&self, partition: &TopicPartition) -> Option<&Partition> {
        let partitions = &self.topic(&partition.topic)?.partitions;
        partitions.get(partitions.binary_search_by_key(&partition.partition, |found| found.id).ok()?)
    }

    /// The running broker with this number.
    pub fn broker(&self, id: BrokerId) -> Option<&Broker> {
        self.brokers.iter().find(|broker| broker.id == id)
    }

    pub(super) fn of(answer: MetadataResponse) -> Self {
        let brokers = answer.brokers.iter().filter_map(|broker| {
            let rack = broker.rack.as_ref().map(ToString::to_string);
            let port = u16::try_from(broker.port).ok()?;
            Some(Broker { id: broker.node_id.0, host: broker.host.to_string(), port, rack })
        });
        let mut topics: Vec<_> = answer.topics.into_iter().filter_map(topic).collect();
        topics.sort_unstable_by(|one, other| one.name.cmp(&other.name));
        Self {
            cluster_id: answer.cluster_id.map(|id| id.to_string()),
            controller: known(answer.controller_id.0),
            brokers: brokers.collect(),
            topics,
        }
    }
}

impl Broker {
    /// As `host:port`, with brackets around an IPv6 address.
    pub fn address(&self) -> String {
        if self.host.contains(':') {
            format!("[{}]:{}", self.host, self.port)
        } else {
            format!("{}:{}", self.host, self.port)
        }
    }
}

/// Kafka writes -1 for a number that is not known.
fn known(number: i32) -> Option<i32> {
    (number >= 0).then_some(number)
}

fn topic(topic: MetadataResponseTopic) -> Option<Topic> {
    let mut partitions: Vec<_> = topic.partitions.iter().map(partition).collect();
    partitions.sort_unstable_by_key(|partition| partition.id);
    Some(Topic {
        name: topic.name?.to_string(),
        id: (!topic.topic_id.is_nil()).then(|| Uuid(topic.topic_id.into_bytes())),
        is_internal: topic.is_internal,
        error: ErrorCode::of(topic.error_code),
        partitions,
    })
}

fn partition(partition: &MetadataResponsePartition) -> Partition {
    Partition {
        id: partition.partition_index,
        leader: known(partition.leader_id.0),
        leader_epoch: known(partition.leader_epoch).map(LeaderEpoch),
        replicas: partition.replica_nodes.iter().map(|id| id.0).collect(),
        isr: partition.isr_nodes.iter().map(|id| id.0).collect(),
        error: ErrorCode::of(partition.error_code),
    }
}
