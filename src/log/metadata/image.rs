//! Builds the topics and configurations of a cluster from the records of `__cluster_metadata`.
//!
//! The records of a transaction (KIP-868) are held back until it ends. If it is aborted or never ends, they are ignored.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use crate::format::metadata_record::{MetadataRecord, Resource};
use crate::format::node_record::NodeRecord;
use crate::format::uuid::Uuid;
use crate::log::metadata::synonyms;
use crate::units::Timestamp;

/// Configuration values by name.
pub type Configs = BTreeMap<String, String>;

/// A topic in the cluster's metadata.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Topic {
    /// The topic's id.
    pub id: Uuid,
    /// The configurations that were set for this topic.
    pub configs: Configs,
}

/// All topics, and the brokers' defaults for topics. Clones share the topics.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Metadata {
    topics: HashMap<Arc<str>, Arc<Topic>>,
    names: HashMap<Uuid, Arc<str>>,
    /// Configurations that came before their topic, as Kafka 2.8 wrote them.
    early: HashMap<String, Configs>,
    /// Configurations by broker id. The empty id stands for all brokers.
    brokers: HashMap<String, Configs>,
}

/// A change of topics or configurations.
#[derive(Debug)]
enum Change {
    Topic { name: String, id: Uuid },
    RemoveTopic { id: Uuid },
    TopicConfig { topic: String, name: String, value: Option<String> },
    BrokerConfig { broker: String, name: String, value: Option<String> },
}

/// The state after the metadata records that were read so far.
#[derive(Debug, Default)]
pub struct Replay {
    metadata: Arc<Metadata>,
    /// The changes of the open transaction, if there is one.
    held: Option<Vec<Change>>,
    nodes: BTreeSet<i32>,
    newest: Option<Timestamp>,
    replicas: Arc<Replicas>,
}

/// The number of replicas of each partition, by topic id and partition number.
pub type Replicas = HashMap<(Uuid, i32), usize>;

impl Metadata {
    /// Returns the topic with this name.
    pub fn topic(&self, name: &str) -> Option<&Topic> {
        self.topics.get(name).map(|topic| &**topic)
    }

    /// The name of the topic with this id.
    pub fn topic_name(&self, id: Uuid) -> Option<&str> {
        self.names.get(&id).map(|name| &**name)
    }

    /// The configurations of the broker with this id. The empty id stands for all brokers.
    pub fn broker(&self, id: &str) -> Option<&Configs> {
        self.brokers.get(id)
    }

    fn apply(&mut self, change: Change) {
        match change {
            Change::Topic { name, id } => {
                let configs = self.early.remove(&name).unwrap_or_default();
                let name: Arc<str> = name.into();
                if let Some(old) = self.topics.insert(name.clone(), Arc::new(Topic { id, configs })) {
                    self.names.remove(&old.id);
                }
                self.names.insert(id, name);
            }
            Change::RemoveTopic { id } => {
                if let Some(name) = self.names.remove(&id) {
                    self.topics.remove(&name);
                }
            }
            Change::TopicConfig { topic, name, value } => {
                let configs = match self.topics.get_mut(&*topic) {
                    Some(known) => &mut Arc::make_mut(known).configs,
                    None => self.early.entry(topic).or_default(),
                };
                set(configs, name, value);
            }
            Change::BrokerConfig { broker, name, value } => {
                set(self.brokers.entry(broker).or_default(), name, value);
            }
        }
    }
}

fn set(configs: &mut Configs, name: String, value: Option<String>) {
    match value {
        Some(value) => configs.insert(name, value),
        None => configs.remove(&name),
    };
}

impl Replay {
    /// Topics and configurations, without those of an open transaction.
    pub const fn metadata(&self) -> &Arc<Metadata> {
        &self.metadata
    }

    /// The ids of all brokers and controllers in the records.
    pub const fn nodes(&self) -> &BTreeSet<i32> {
        &self.nodes
    }

    /// The timestamp of the newest batch; `None` before the first.
    pub const fn newest(&self) -> Option<Timestamp> {
        self.newest
    }

    /// Updates [`Self::newest`] with the timestamp of a batch.
    pub fn add_time(&mut self, time: Timestamp) {
        self.newest = self.newest.max(Some(time).filter(|time| time.0 >= 0));
    }

    /// Adds the voters of the metadata quorum to the nodes.
    pub fn add_voters(&mut self, voters: impl IntoIterator<Item = i32>) {
        self.nodes.extend(voters);
    }

    /// Adds or removes a node, or stores the number of a partition's replicas.
    pub fn add_node(&mut self, record: NodeRecord) {
        match record {
            NodeRecord::Registered(id) => _ = self.nodes.insert(id),
            NodeRecord::Unregistered(id) => _ = self.nodes.remove(&id),
            NodeRecord::Replicas { topic, partition, count } => {
                Arc::make_mut(&mut self.replicas).insert((topic, partition), count);
            }
        }
    }

    /// The number of replicas of each partition.
    pub const fn replicas(&self) -> &Arc<Replicas> {
        &self.replicas
    }

    /// Applies the next record.
    pub fn apply(&mut self, record: &MetadataRecord<'_>) {
        match record {
            MetadataRecord::BeginTransaction => self.held = Some(Vec::new()),
            MetadataRecord::AbortTransaction => self.held = None,
            MetadataRecord::EndTransaction => {
                let metadata = Arc::make_mut(&mut self.metadata);
                self.held.take().into_iter().flatten().for_each(|change| metadata.apply(change));
            }
            _ => {
                let Some(change) = Change::of(record) else { return };
                match &mut self.held {
                    Some(held) => held.push(change),
                    None => Arc::make_mut(&mut self.metadata).apply(change),
                }
            }
        }
    }
}

impl Change {
    /// The change that a record makes; `None` if it isn't about topics. Of a broker's configurations, only defaults for topics are
    /// kept: others may be passwords.
    fn of(record: &MetadataRecord<'_>) -> Option<Self> {
        let owned = |value: &Option<&str>| value.map(str::to_owned);
        match record {
            MetadataRecord::Topic { name, id } => Some(Self::Topic { name: (*name).to_owned(), id: *id }),
            MetadataRecord::RemoveTopic { id } => Some(Self::RemoveTopic { id: *id }),
            MetadataRecord::Config { resource: Resource::Topic(topic), name, value } => {
                let (topic, name) = ((*topic).to_owned(), (*name).to_owned());
                Some(Self::TopicConfig { topic, name, value: owned(value) })
            }
            MetadataRecord::Config { resource: Resource::Broker(broker), name, value }
                if synonyms::is_default_of_topics(name) =>
            {
                let (broker, name) = ((*broker).to_owned(), (*name).to_owned());
                Some(Self::BrokerConfig { broker, name, value: owned(value) })
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: Uuid = Uuid([1; 16]);
    const TWO: Uuid = Uuid([2; 16]);

    fn config<'a>(topic: &'a str, value: Option<&'a str>) -> MetadataRecord<'a> {
        MetadataRecord::Config { resource: Resource::Topic(topic), name: "retention.ms", value }
    }

    fn topic(name: &str, id: Uuid) -> MetadataRecord<'_> {
        MetadataRecord::Topic { name, id }
    }

    fn after(records: &[MetadataRecord<'_>]) -> Arc<Metadata> {
        let mut replay = Replay::default();
        records.iter().for_each(|record| replay.apply(record));
        replay.metadata().clone()
    }

    fn retention(metadata: &Metadata, topic: &str) -> Option<String> {
        metadata.topic(topic)?.configs.get("retention.ms").cloned()
    }

    #[test]
    fn configs_are_removed_with_their_topic() {
        let begun = [topic("a", ONE), config("a", Some("1"))];
        assert_eq!(retention(&after(&begun), "a").as_deref(), Some("1"));
        let taken_away = [&begun[..], &[config("a", None)]].concat();
        assert_eq!(retention(&after(&taken_away), "a"), None);
        let removed = [&begun[..], &[MetadataRecord::RemoveTopic { id: ONE }]].concat();
        assert_eq!(after(&removed).topic("a"), None);
        let made_again = [&removed[..], &[topic("a", TWO)]].concat();
        assert_eq!(after(&made_again).topic("a"), Some(&Topic { id: TWO, configs: Configs::new() }));
        // The record that removes the old topic can be lost.
        let lost = [&begun[..], &[topic("a", TWO)]].concat();
        assert_eq!(after(&lost), after(&[topic("a", TWO)]));
    }

    #[test]
    fn configs_may_come_before_their_topic() {
        let metadata = after(&[config("a", Some("1")), topic("a", ONE)]);
        assert_eq!(retention(&metadata, "a").as_deref(), Some("1"));
        assert_eq!(after(&[config("a", Some("1"))]).topic("a"), None);
    }

    #[test]
    fn changes_of_a_transaction_apply_when_it_ends() {
        let begun = [topic("a", ONE), MetadataRecord::BeginTransaction, config("a", Some("1"))];
        let and = |record| [&begun[..], &[record]].concat();
        assert_eq!(retention(&after(&begun), "a"), None);
        assert_eq!(retention(&after(&and(MetadataRecord::EndTransaction)), "a").as_deref(), Some("1"));
        let aborted = [and(MetadataRecord::AbortTransaction), vec![config("a", Some("2"))]].concat();
        assert_eq!(retention(&after(&aborted), "a").as_deref(), Some("2"));
        let begun_again =
            [&and(MetadataRecord::BeginTransaction)[..], &[MetadataRecord::EndTransaction]].concat();
        assert_eq!(retention(&after(&begun_again), "a"), None);
    }

    #[test]
    fn only_broker_configs_with_defaults_for_topics_are_kept() {
        let of = |name| MetadataRecord::Config { resource: Resource::Broker("1"), name, value: Some("x") };
        let metadata = after(&[of("log.retention.ms"), of("ssl.key.password")]);
        assert_eq!(metadata.broker("1").map(Configs::len), Some(1));
    }
}
