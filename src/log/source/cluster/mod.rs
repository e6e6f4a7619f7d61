//! Partitions of a live cluster, read by Kafka's protocol.
//!
//! A cluster has no segments that a client can see. So a partition is cut into segments here, at offsets that stay the same. A
//! segment is fetched when a program reads it, as the broker's own batches, and kept in the cache.
//!
//! | module | content |
//! |---|---|
//! | `address` | recognises a SOURCE that names a cluster |
//! | `topics` | the list of partitions |
//! | `partition` | the offsets of one partition, and the list of its segments |
//! | `offsets` | requests for offsets, and their time limits |
//! | `walks`, `sizes` | requests for the offsets and sizes of many partitions at once |
//! | `reported` | decides when reported offsets and cached segments can still be trusted |
//! | `distance` | chooses the size of segments |
//! | `segments` | opens a partition's segments, and notices truncation and compaction |
//! | `segment` | one segment: fetches the batches that are missing |
//! | `gaps` | segments that compaction has left empty |
//! | `store`, `open_segments` | the files of segments in the cache, and the limit for open ones |
//! | `ahead` | fetches the segments that a sequential reader needs next |
//! | `following` | waits for new records |

mod address;
mod ahead;
mod distance;
mod following;
mod gaps;
mod offsets;
mod open_segments;
mod partition;
mod reported;
mod segment;
mod segments;
mod sizes;
mod store;
#[cfg(test)]
mod tests;
mod topics;
mod walks;

pub use address::{CLUSTER_SCHEME, settings_of};

use std::collections::HashMap;
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::client::{At, ClientError, Cluster, ErrorKind, Settings};
use crate::format::batch::Limits;
use crate::format::names::{FileType, PartitionDir};
use crate::format::uuid::Uuid;
use crate::log::LogError;
use crate::log::files::unpacked::Room;
use crate::log::source::cluster::offsets::{Offsets, Patience, Precision};
use crate::log::source::cluster::open_segments::OpenSegments;
use crate::log::source::cluster::partition::ClusterPartition;
use crate::log::source::cluster::sizes::Sizes;
use crate::log::source::cluster::store::{PartitionStore, Store};
use crate::log::source::cluster::topics::Topics;
use crate::log::source::local::roots::not_a_source;
use crate::log::source::{
    Bound, FileState, KnownBound, OpenFile, PartitionInfo, PartitionList, SegmentInfo, Source, TimeAnswer,
    TimeQuery, Version,
};
use crate::log::watch::{Watch, Watched};
use crate::units::{LeaderEpoch, Offset, TopicPartition};

/// A live cluster, or the replicas on one of its brokers.
#[derive(Debug)]
pub struct ClusterSource {
    path: Arc<Path>,
    topics: Topics,
    partitions: Mutex<HashMap<TopicPartition, Arc<ClusterPartition>>>,
    shared: Arc<Shared>,
}

/// The client and the caches that all partitions share.
#[derive(Debug)]
struct Shared {
    cluster: Cluster,
    offsets: Offsets,
    sizes: Sizes,
    store: Arc<Store>,
    open: OpenSegments,
    limits: Limits,
}

/// Converts an error of the client. Its kind decides the errno that readers get.
pub(in crate::log) fn failure(path: &Path, action: &'static str, error: &ClientError) -> LogError {
    let kind = match error.kind() {
        ErrorKind::Gone => return LogError::Stale { path: path.to_owned() },
        ErrorKind::NotAuthorized | ErrorKind::Authentication => io::ErrorKind::PermissionDenied,
        // The client has repeated the request until the time limit.
        _ if error.is_passing() => io::ErrorKind::TimedOut,
        _ => io::ErrorKind::Other,
    };
    LogError::Io { path: path.to_owned(), action, source: io::Error::new(kind, error.to_string()) }
}

impl ClusterSource {
    /// Connects to a cluster.
    ///
    /// # Errors
    /// If no broker answers, or if the settings name a broker that isn't running.
    pub fn open(settings: Settings, limits: Limits) -> Result<Self, LogError> {
        let path: Arc<Path> = address::name_of(&settings).into();
        let cluster = Cluster::new(settings);
        let metadata = cluster.metadata().map_err(|error| failure(&path, "list the topics", &error))?;
        if let Some(id) = cluster.settings().replica.filter(|id| metadata.broker(*id).is_none()) {
            let running: Vec<_> = metadata.brokers.iter().map(|broker| broker.id.to_string()).collect();
            let cause = format!("broker {id} is not running; the running brokers are {}", running.join(", "));
            return Err(not_a_source(&path, &cause));
        }
        let topics = Topics::new(cluster.clone(), path.clone());
        let (offsets, sizes) = (Offsets::new(cluster.clone()), Sizes::new(&cluster));
        let shared =
            Shared { cluster, offsets, sizes, store: Arc::default(), open: OpenSegments::default(), limits };
        Ok(Self { path, topics, partitions: Mutex::default(), shared: Arc::new(shared) })
    }

    /// Names the cluster in messages: `kafka://HOST:PORT`.
    pub const fn path(&self) -> &Arc<Path> {
        &self.path
    }

    fn partition(&self, info: &PartitionInfo) -> Arc<ClusterPartition> {
        let mut partitions = self.partitions.lock();
        if let Some(known) = partitions.get(&info.name).filter(|known| known.info == *info) {
            return known.clone();
        }
        let partition = Arc::new(ClusterPartition::new(info.clone(), self.shared.clone()));
        // A reader of a deleted topic must not displace the new topic with the same name.
        if self.shared.has(info) {
            partitions.insert(info.name.clone(), partition.clone());
        }
        partition
    }

    fn partition_of(&self, segment: &SegmentInfo) -> Option<Arc<ClusterPartition>> {
        let name = PartitionDir::parse(segment.path.parent()?.file_name()?.to_str()?)?.partition;
        self.partitions.lock().get(&name).cloned()
    }
}

impl Shared {
    /// Whether the partition's topic still exists, and wasn't created again.
    fn has(&self, info: &PartitionInfo) -> bool {
        let metadata = self.cluster.last_metadata();
        metadata.topic(&info.name.topic).is_some_and(|topic| topic.id == info.id.map(|id| Uuid(id.0)))
    }

    /// Returns a partition's directory in the cache. Replicas may differ, so each broker's are kept apart.
    fn store_of(&self, info: &PartitionInfo, offsets: &Range<Offset>) -> PartitionStore {
        let cluster = self.cluster.last_metadata().cluster_id.clone().unwrap_or_default();
        let mut topic = info.id.map_or_else(|| "topic".to_owned(), |id| Uuid(id.0).to_string());
        topic.extend(self.cluster.settings().replica.map(|broker| format!(".broker-{broker}")));
        let choose_distance = || distance::distance_for(self.sizes.of(&info.name), offsets);
        self.store.partition([&cluster, &topic, &info.name.to_string()], choose_distance)
    }
}

impl Source for ClusterSource {
    fn partitions(&self) -> Arc<PartitionList> {
        self.topics.partitions()
    }

    fn listing(&self, partition: &PartitionInfo) -> Result<Vec<SegmentInfo>, LogError> {
        self.partition(partition).listing()
    }

    fn open(&self, segment: &SegmentInfo, file: FileType) -> Result<Option<Arc<dyn OpenFile>>, LogError> {
        if file != FileType::Log {
            return Ok(None);
        }
        let stale = || LogError::Stale { path: segment.path.clone() };
        let partition = self.partition_of(segment).ok_or_else(stale)?;
        partition.open(segment).map(Some)
    }

    fn watch(&self, partition: &PartitionInfo, watch: &Watch) -> Arc<Watched> {
        following::watch(self.partition(partition), watch)
    }

    fn version(&self, partition: &PartitionInfo) -> Result<Option<Version>, LogError> {
        let number = self.partition(partition).version()?;
        Ok(Some(Version { number, is_young: false }))
    }

    fn state(&self, segment: &SegmentInfo) -> Option<FileState> {
        Some(self.partition_of(segment)?.state(segment.base))
    }

    fn bound(&self, partition: &PartitionInfo, bound: Bound) -> Option<KnownBound> {
        let offsets = self.partition(partition).offsets_if_quick()?;
        let offset = match bound {
            Bound::LogStart => offsets.start,
            Bound::LogEnd => offsets.end,
            // A broker sends no records after the high watermark, so it is the end of the log here.
            Bound::HighWatermark => return None,
        };
        Some(KnownBound { offset: Some(offset), file: Arc::from(partition.origin.path()) })
    }

    fn last_stable(&self, partition: &PartitionInfo) -> Result<Option<Offset>, LogError> {
        self.partition(partition).last_stable().map(Some)
    }

    fn find_time(&self, partition: &PartitionInfo, time: TimeQuery) -> Result<Option<TimeAnswer>, LogError> {
        let (at, patience) = match time {
            TimeQuery::AtOrAfter(time) => (At::Time(time), Patience::Full),
            // `topics.tsv` needs this time, and has to answer during an outage.
            TimeQuery::Largest => (At::MaxTimestamp, Patience::Short),
        };
        match self.shared.offsets.find(&partition.name, at, Precision::Recent, patience) {
            Ok((found, _)) => Ok(Some(found)),
            // Only the records can tell.
            Err(error) if error.kind() == ErrorKind::Unsupported => Ok(None),
            Err(error) => Err(failure(partition.origin.path(), "find a time", &error)),
        }
    }

    fn end_of_epoch(
        &self,
        partition: &PartitionInfo,
        epoch: LeaderEpoch,
    ) -> Result<Option<Option<Offset>>, LogError> {
        match self.shared.cluster.end_of_epoch(&partition.name, epoch) {
            Ok(end) => Ok(Some(end)),
            Err(error) if error.kind() == ErrorKind::Unsupported => Ok(None),
            Err(error) => Err(failure(partition.origin.path(), "find the end of an epoch", &error)),
        }
    }

    fn stored_bytes(&self, partition: &PartitionInfo, _listed: u64) -> Option<u64> {
        self.shared.sizes.of(&partition.name)
    }

    fn live_cluster(&self) -> Option<&Cluster> {
        Some(&self.shared.cluster)
    }

    fn has_loose_bounds(&self) -> bool {
        true
    }

    fn is_local(&self, segment: &SegmentInfo) -> bool {
        self.partition_of(segment).is_some_and(|partition| partition.is_filled(segment.base))
    }

    fn keep_in(&self, room: &Room) {
        self.shared.store.move_to(room.clone());
    }
}
