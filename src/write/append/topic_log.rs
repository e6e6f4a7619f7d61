//! All partitions of a topic that records are appended to, in data directories or in a live cluster.

use std::collections::{BTreeMap, VecDeque};
use std::path::PathBuf;
use std::sync::Arc;

use crate::client::{At, Cluster};
use crate::format::new_batch::NewBatch;
use crate::log::LogError;
use crate::units::{Offset, PartitionId, TopicPartition};
use crate::write::append::appender::{AppendError, Appender};
use crate::write::append::backlog::Backlog;
use crate::write::append::config::LogConfig;
use crate::write::append::load::{Load, Stored, StoredPart, split_large};
use crate::write::append::owned::OwnedDirectory;
use crate::write::append::send_queue::SendQueue;
use crate::write::append::{now, written_down};

/// A topic that is open for appending.
#[derive(Debug)]
pub(crate) struct TopicLog {
    pub(crate) topic: String,
    pub(crate) config: LogConfig,
    place: Place,
    /// Set if the records of a [`TopicSink`](super::topic_sink::TopicSink) count as appended once they are queued for a cluster.
    pub(crate) backlog: Option<Arc<Backlog>>,
}

#[derive(Debug)]
enum Place {
    /// Each partition with its data directory. A partition is opened by its first record.
    Directories(BTreeMap<PartitionId, (Arc<OwnedDirectory>, PathBuf)>),
    Cluster(Cluster, Arc<SendQueue>),
}

impl TopicLog {
    /// Finds the partitions of a topic. There are none if the topic doesn't exist.
    pub(crate) fn in_directories(
        directories: &[Arc<OwnedDirectory>],
        topic: &str,
        config: LogConfig,
    ) -> Result<Self, LogError> {
        let mut partitions = BTreeMap::new();
        for directory in directories {
            let found = written_down::current_partitions(directory.path())?.into_iter();
            let own = found.filter(|(name, _)| name.topic == topic);
            partitions.extend(own.map(|(name, path)| (name.partition, (directory.clone(), path))));
        }
        Ok(Self { topic: topic.to_owned(), config, place: Place::Directories(partitions), backlog: None })
    }

    pub(crate) fn in_cluster(
        producer: Arc<SendQueue>,
        cluster: Cluster,
        topic: &str,
        config: LogConfig,
    ) -> Self {
        Self { topic: topic.to_owned(), config, place: Place::Cluster(cluster, producer), backlog: None }
    }

    /// Returns the partitions in order, and whether each has a leader. A cluster is not asked again.
    pub(crate) fn partitions(&self) -> Vec<(PartitionId, bool)> {
        match &self.place {
            Place::Directories(partitions) => partitions.keys().map(|partition| (*partition, true)).collect(),
            Place::Cluster(cluster, _) => {
                let metadata = cluster.last_metadata();
                let partitions = metadata.topic(&self.topic).into_iter().flat_map(|topic| &topic.partitions);
                partitions.map(|partition| (partition.id, partition.leader.is_some())).collect()
            }
        }
    }

    /// Returns the offset after the last record of each of these partitions.
    pub(crate) fn ends(&self, partitions: &[PartitionId]) -> Result<Vec<Offset>, AppendError> {
        match &self.place {
            Place::Directories(_) => {
                partitions.iter().map(|partition| Ok(self.appender(*partition)?.end())).collect()
            }
            Place::Cluster(cluster, _) => self.ends_in(cluster, partitions),
        }
    }

    /// Like [`Self::ends`], but also counts records that a leader has and its followers still lack. Nobody can read those yet.
    pub(crate) fn unreplicated_ends(&self, partitions: &[PartitionId]) -> Result<Vec<Offset>, AppendError> {
        match &self.place {
            Place::Directories(_) => self.ends(partitions),
            Place::Cluster(cluster, _) => self.ends_in(&cluster.with_unreplicated_records(), partitions),
        }
    }

    fn ends_in(&self, cluster: &Cluster, partitions: &[PartitionId]) -> Result<Vec<Offset>, AppendError> {
        let names: Vec<_> = partitions.iter().map(|partition| self.name(*partition)).collect();
        let ends = cluster.offsets(&names, At::End).into_iter();
        ends.map(|end| Ok(end?.map_or(Offset(0), |(offset, _)| offset))).collect()
    }

    /// Returns the queue that all writers of a cluster's topic share.
    pub(super) const fn queue(&self) -> Option<&Arc<SendQueue>> {
        match &self.place {
            Place::Directories(_) => None,
            Place::Cluster(_, queue) => Some(queue),
        }
    }

    /// Appends batches. A partition that fails doesn't stop the others.
    pub(crate) fn store(&self, load: Load) -> Stored {
        if let Place::Cluster(_, producer) = &self.place {
            return producer.store_batches(load);
        }
        let mut stored = Stored::default();
        for (partition, batches) in load {
            let written = self.write(partition, batches, stored.partitions.entry(partition).or_default());
            if let Err(error) = written {
                stored.fail(partition, error);
            }
        }
        stored
    }

    /// Makes all appended records durable. A cluster's replicas have them already.
    pub(crate) fn flush(&self) -> Result<(), AppendError> {
        let Place::Directories(partitions) = &self.place else { return Ok(()) };
        let directories: BTreeMap<_, _> =
            partitions.values().map(|(owned, _)| (owned.path(), owned)).collect();
        let appenders = directories.values().flat_map(|owned| owned.appenders());
        // Collected first, so that an error doesn't keep the other logs from being flushed.
        let flushed: Vec<_> =
            appenders.filter(|one| one.name().topic == self.topic).map(|one| one.flush()).collect();
        flushed.into_iter().collect()
    }

    fn write(
        &self,
        partition: PartitionId,
        mut batches: VecDeque<NewBatch>,
        stored: &mut StoredPart,
    ) -> Result<(), AppendError> {
        let (appender, limit) = (self.appender(partition)?, self.config.max_batch_bytes());
        let mut appending = appender.begin(now());
        let mut write_all = || {
            while let Some(batch) = batches.front_mut() {
                if batch.len() > limit {
                    split_large(&mut batches, limit, 0)?;
                    continue;
                }
                appending.push_batch(batch)?;
                batches.pop_front();
            }
            Ok(())
        };
        let written: Result<(), AppendError> = write_all();
        stored.end = Some(appending.next_offset());
        let finished;
        (stored.records, finished) = appending.finish();
        written.and(finished)
    }

    /// Opens a partition in a data directory.
    pub(crate) fn appender(&self, partition: PartitionId) -> Result<Arc<Appender>, AppendError> {
        let name = self.name(partition);
        let found = match &self.place {
            Place::Directories(partitions) => partitions.get(&partition),
            Place::Cluster(..) => None,
        };
        let (owned, path) = found.ok_or_else(|| AppendError::Gone { path: name.to_string().into() })?;
        owned
            .appender(&name, path, &self.config)
            .map_err(|error| AppendError::Unopened { cause: error.to_string() })
    }

    fn name(&self, partition: PartitionId) -> TopicPartition {
        TopicPartition { topic: self.topic.clone(), partition }
    }
}
