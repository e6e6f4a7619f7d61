//! The partitions that programs have looked at.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::{Condvar, Mutex};

use crate::log::source::cluster::Shared;
use crate::log::source::cluster::partition::{ClusterPartition, Term};
use crate::log::source::cluster::topics::{self, ClusterTopic};
use crate::log::source::{PartitionInfo, PartitionList, SegmentId};
use crate::units::{PartitionId, TopicPartition};

#[derive(Debug, Default)]
pub(super) struct KnownPartitions {
    by_name: HashMap<TopicPartition, Arc<ClusterPartition>>,
    by_number: HashMap<u64, Arc<ClusterPartition>>,
    topics: HashMap<(String, Option<SegmentId>), Arc<ClusterTopic>>,
    last_number: u64,
    /// The list for which deleted partitions were dropped last.
    list: Arc<PartitionList>,
}

impl Shared {
    /// Returns the term of a partition in the newest metadata; `None` if its topic was deleted, or created again.
    pub(super) fn term_of(&self, partition: &ClusterPartition) -> Option<Term> {
        partition.term_in(&self.cluster.last_metadata())
    }

    pub(super) fn partition(&self, info: &PartitionInfo) -> Arc<ClusterPartition> {
        let mut known = self.known.lock();
        if let Some(partition) =
            known.by_name.get(&info.name).filter(|partition| partition.info.id == info.id)
        {
            return partition.clone();
        }
        known.last_number += 1;
        let key = (info.name.topic.clone(), info.id);
        let topic = known
            .topics
            .get(&key)
            .cloned()
            .unwrap_or_else(|| Arc::new(ClusterTopic::new(&self.cluster, info)));
        let (number, info, state, changed) =
            (known.last_number, info.clone(), Mutex::default(), Condvar::new());
        let partition = Arc::new(ClusterPartition { number, info, topic: topic.clone(), state, changed });
        // A reader of a deleted topic must not displace the new topic with the same name.
        if self.term_of(&partition).is_some() {
            known.topics.insert(key, topic);
            known.by_name.insert(partition.info.name.clone(), partition.clone());
            known.by_number.insert(number, partition.clone());
        }
        partition
    }

    pub(super) fn partition_numbered(&self, number: u64) -> Option<Arc<ClusterPartition>> {
        self.known.lock().by_number.get(&number).cloned()
    }

    pub(super) fn partition_named(
        &self,
        topic: &str,
        partition: PartitionId,
    ) -> Option<Arc<ClusterPartition>> {
        let id = self.cluster.last_metadata().topic(topic)?.id;
        Some(self.partition(&topics::info(
            &self.path,
            TopicPartition { topic: topic.to_owned(), partition },
            id,
        )))
    }

    /// Returns the partitions of a topic, or of all topics.
    pub(super) fn partitions_of(&self, topic: Option<&str>) -> Vec<Arc<ClusterPartition>> {
        let list = self.topics.partitions();
        // The list is sorted by topic.
        let first =
            topic.map_or(0, |topic| list.partitions.partition_point(|info| info.name.topic.as_str() < topic));
        let own = list
            .partitions
            .iter()
            .skip(first)
            .take_while(|info| topic.is_none_or(|topic| info.name.topic == topic));
        own.map(|info| self.partition(info)).collect()
    }

    /// Returns the partitions that exist, and forgets the others.
    pub(super) fn current_partitions(&self) -> Arc<PartitionList> {
        let (list, mut known) = (self.topics.partitions(), self.known.lock());
        if !Arc::ptr_eq(&list, &known.list) {
            let metadata = self.cluster.last_metadata();
            known.by_name.retain(|_, partition| partition.term_in(&metadata).is_some());
            known.by_number.retain(|_, partition| partition.term_in(&metadata).is_some());
            known.topics.retain(|_, topic| Arc::strong_count(topic) > 1);
            known.list = list.clone();
        }
        list
    }
}
