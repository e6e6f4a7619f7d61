//! A live cluster that records are appended to.
//!
//! It is for a cluster what [`OwnedDirectory`](super::owned::OwnedDirectory) is for a data directory. The brokers do
//! everything that needs the files, such as retention and recovery.

use std::collections::HashMap;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::client::{At, ClientError, Cluster, ErrorKind, Intent};
use crate::net::retry::Pauses;
use crate::units::{PartitionId, TopicPartition};
use crate::write::append::appender::AppendError;
use crate::write::append::config::LogConfig;
use crate::write::append::producer::{ChosenConfig, PartitionProducer};
use crate::write::append::send_queue::SendQueue;
use crate::write::append::topic_log::TopicLog;
use crate::write::append::topic_producer::TopicProducer;

/// How long a new topic may be unknown to the broker that is asked.
const MAX_CREATION_WAIT: Duration = Duration::from_secs(10);

/// A cluster, and its partitions that were appended to.
#[derive(Debug)]
pub struct RemoteCluster {
    pub(crate) cluster: Cluster,
    producers: Mutex<HashMap<TopicPartition, Arc<PartitionProducer>>>,
    topics: Mutex<HashMap<String, Arc<SendQueue>>>,
}

impl RemoteCluster {
    /// Appends through `cluster`. Readers that share this client see new records and topics at once.
    pub fn new(cluster: Cluster) -> Self {
        Self { cluster, producers: Mutex::default(), topics: Mutex::default() }
    }

    /// Opens a partition for appending, or returns its producer if it is open already. `path` names the partition to
    /// people.
    ///
    /// # Errors
    /// If the cluster doesn't answer, or has no such topic.
    pub fn producer(
        &self,
        name: &TopicPartition,
        path: &Path,
        chosen: ChosenConfig,
    ) -> Result<Arc<PartitionProducer>, AppendError> {
        let any_of_topic = |all: &HashMap<TopicPartition, Arc<PartitionProducer>>| {
            all.get(name).or_else(|| all.values().find(|other| other.serves(&name.topic, chosen))).cloned()
        };
        // Not locked meanwhile, so that a slow broker delays no writers of other partitions.
        let known = any_of_topic(&self.producers.lock());
        let known = match known {
            Some(known) => known.refresh_config().map(|()| known)?,
            None => Arc::new(PartitionProducer::open(name.clone(), path, self.cluster.clone(), chosen)?),
        };
        let mut all = self.producers.lock();
        let known = any_of_topic(&all).unwrap_or(known);
        Ok(all.entry(name.clone()).or_insert_with(|| Arc::new(known.sibling(name.clone(), path))).clone())
    }

    /// Opens a topic for appending. All its writers share one producer id, since brokers keep each for a day.
    pub(crate) fn topic(&self, topic: &str, config: LogConfig) -> Result<TopicLog, ClientError> {
        self.cluster.metadata()?;
        let new = || SendQueue::new(topic.into(), TopicProducer::new(self.cluster.clone(), topic));
        let producer = self.topics.lock().entry(topic.to_owned()).or_insert_with(new).clone();
        Ok(TopicLog::in_cluster(producer, self.cluster.clone(), topic, config))
    }

    /// Creates a topic, with as many partitions and replicas as the brokers' configuration says. Returns when its first
    /// partition has a leader.
    ///
    /// # Errors
    /// If the cluster refuses the name, has such a topic already, or doesn't answer.
    pub fn create_topic(&self, topic: &str) -> Result<(), ClientError> {
        self.create_topic_with(topic, None, None, &[])
    }

    /// Like [`Self::create_topic`], with choices that replace the brokers' defaults.
    pub(crate) fn create_topic_with(
        &self,
        topic: &str,
        partitions: Option<PartitionId>,
        replicas: Option<i16>,
        configs: &[(&str, &str)],
    ) -> Result<(), ClientError> {
        self.cluster.create_topic(topic, partitions, replicas, configs)?;
        self.wait_for_leaders(topic, partitions.unwrap_or(1))
    }

    /// Adds partitions until the topic has `count`. Returns when all have a leader.
    pub(crate) fn add_partitions(&self, topic: &str, count: PartitionId) -> Result<(), ClientError> {
        self.cluster.add_partitions(topic, count, Intent::Change)?;
        self.wait_for_leaders(topic, count)
    }

    fn wait_for_leaders(&self, topic: &str, partitions: PartitionId) -> Result<(), ClientError> {
        let name = |partition| TopicPartition { topic: topic.to_owned(), partition };
        let names: Vec<_> = (0..partitions).map(name).collect();
        let (deadline, mut pauses) = (Instant::now() + MAX_CREATION_WAIT, Pauses::new());
        loop {
            // A broker learns of the topic a moment after the controller has created it.
            let ends = self.cluster.offsets(&names, At::End).into_iter().try_for_each(|end| end.map(drop));
            let known = ends.and_then(|()| match self.cluster.configs(topic) {
                // The right to create a topic doesn't include this one.
                Err(error) if error.kind() != ErrorKind::NotAuthorized => Err(error),
                _ => Ok(()),
            });
            match known {
                Err(error) if error.kind() == ErrorKind::Gone && pauses.sleep_before(deadline, &error) => {}
                known => return known,
            }
        }
    }

    /// Waits until the batches that are queued are answered. All partitions refuse records from now on.
    pub fn close(&self) {
        let producers: Vec<_> = self.producers.lock().values().cloned().collect();
        for producer in producers {
            producer.close();
        }
        let topics: Vec<_> = self.topics.lock().values().cloned().collect();
        for producer in topics {
            producer.close();
        }
    }
}
