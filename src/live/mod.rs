//! Partitions of a live cluster, read by Kafka's protocol.
//!
//! A cluster has no segments that a client can see. So the batches of each answer become a segment here, called a run, and the
//! offsets between runs are listed as missing. Readers say what they want and wait. The threads of each broker put all wants into
//! one request.
//!
//! | module | content |
//! |---|---|
//! | `address` | recognises a SOURCE that names a cluster |
//! | `failures`, `check` | errors; checks the batches of an answer |
//! | `runs`, `store` | the fetched batches of a partition, and the names of their files |
//! | `answers`, `wants`, `readers` | the offsets that are known and asked for; the records that are wanted; the places of readers |
//! | `askers` | since when each program has been asking for offsets, which says how old they may be |
//! | `permission` | whether the brokers still let this process read a topic |
//! | `sweep`, `walks` | recognise programs that read or list one partition after the other |
//! | `topics`, `partition` | the list of partitions; the state of one topic, and of one partition |
//! | `outages`, `sizes`, `followed` | the brokers that don't answer; the sizes on their disks; the partitions that are followed |
//! | `held` | the runs that stay in memory for a command that reads once |
//! | `shared` | all of that state together. The modules below add methods to it |
//! | `queues` | the threads of each broker, and the pauses between attempts |
//! | `offsets` | requests for offsets, and which partitions share one |
//! | `validation` | notices that a new leader lacks records that were fetched |
//! | `history` | validates the batches that an earlier process has read, in the same way |
//! | `compaction`, `removed` | the runs that may have a value whose tombstone is gone; asks the brokers about their records |
//! | `recut` | tells the same records in other batches from a truncation |
//! | `ahead` | fetches what a reader needs now and next: in its partition, and in the following ones |
//! | `fetcher`, `intake` | requests for records; makes a run of an answer |
//! | `lost` | fetches the runs that the cache has lost, for many partitions at once |
//! | `settling` | keeps a new reader from failing at such a run |
//! | `log_end` | finds out whether a log ends in offsets without a batch |
//! | `following` | waits for new records |
//! | `authorising` | asks for that permission before cached records are shown |
//! | `saved`, `files` | runs in the disk cache, and as open files |
//!
//! `docs/development/internals-cluster.md` follows a fetch through these modules.

mod address;
mod ahead;
mod answers;
mod askers;
mod authorising;
mod check;
mod compaction;
mod failures;
mod fetcher;
mod files;
mod followed;
mod following;
mod held;
mod history;
mod intake;
mod live_source;
mod log_end;
mod lost;
mod offsets;
mod outages;
mod partition;
mod permission;
mod queues;
mod readers;
mod recut;
mod removed;
mod runs;
mod saved;
mod settling;
mod shared;
mod sizes;
mod store;
mod sweep;
#[cfg(test)]
mod tests;
mod topics;
mod validation;
mod walks;
mod wants;

pub(crate) use crate::log::source::spec::CLUSTER_SCHEME;
pub(crate) use address::settings_of;
pub(crate) use address::{names_cluster, registry_of, settings_with};
pub(crate) use failures::failure;

use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use crate::caller::{Caller, Freshness};
use crate::client::{Cluster, ErrorKind, Settings};
use crate::format::batch::Limits;
use crate::format::names::FileType;
use crate::live::answers::Question;
use crate::live::files::{JoinedRuns, OpenRun, file_state};
use crate::live::offsets::Patience;
use crate::live::partition::{Bounds, ClusterPartition, Listed};
use crate::live::runs::Run;
use crate::live::shared::Shared;
use crate::log::LogError;
use crate::log::source::live::LiveSource;
use crate::log::source::spec::not_a_source;
use crate::log::source::{
    Bound, FileState, KnownBound, OpenFile, PartitionInfo, PartitionList, ReadCost, SegmentInfo, Source,
    TimeAnswer, TimeQuery, Version,
};
use crate::storage::files::unpacked::Room;
use crate::storage::watch::{Watch, Watched};
use crate::units::{LeaderEpoch, Offset, Timestamp};

/// A live cluster, or the replicas on one of its brokers.
#[derive(Debug)]
pub(crate) struct ClusterSource {
    path: Arc<Path>,
    shared: Arc<Shared>,
}

/// The part of a partition that a listed segment stands for.
enum Part {
    Run(Arc<Run>),
    Missing(Range<Offset>),
}

impl ClusterSource {
    /// Connects to a cluster.
    ///
    /// # Errors
    /// If no broker answers, or if the settings name a broker that isn't running.
    pub(crate) fn open(settings: Settings, limits: Limits) -> Result<Self, LogError> {
        let path: Arc<Path> = address::name_of(&settings).into();
        let cluster = Cluster::new(settings);
        let metadata = cluster.metadata().map_err(|error| failure(&path, "list the topics", &error))?;
        if let Some(id) = cluster.settings().replica.filter(|id| metadata.broker(*id).is_none()) {
            let running: Vec<_> = metadata.brokers.iter().map(|broker| broker.id.to_string()).collect();
            let cause = format!("broker {id} is not running; the running brokers are {}", running.join(", "));
            return Err(not_a_source(&path, &cause));
        }
        Ok(Self { shared: Arc::new(Shared::new(path.clone(), cluster, limits)), path })
    }

    /// Names the cluster in messages: `kafka://HOST:PORT`.
    pub(crate) const fn path(&self) -> &Arc<Path> {
        &self.path
    }

    /// Returns a partition with current offsets, or in an outage with the last known ones.
    fn look(&self, info: &PartitionInfo, patience: Patience) -> Result<Arc<ClusterPartition>, LogError> {
        let partition = self.shared.partition(info);
        self.shared
            .look(&partition, patience)
            .map_err(|failure| partition.error(failure, "ask for offsets"))?;
        Ok(partition)
    }

    /// Returns `None` if the segment is gone.
    fn part(&self, segment: &SegmentInfo) -> Option<(Arc<ClusterPartition>, Part)> {
        let (number, listed) = Listed::from_id(segment.id);
        let partition = self.shared.partition_numbered(number)?;
        let part = match listed {
            Listed::Run(number) => Part::Run(partition.state.lock().run(segment.base, number)?.clone()),
            Listed::MissingUntil(end) => Part::Missing(segment.base..end),
        };
        Some((partition, part))
    }

    fn newest_time(&self, partition: &Arc<ClusterPartition>) -> Option<Timestamp> {
        let (_, time) = self.shared.ask(partition, Question::Largest, Patience::Short).ok()??;
        Some(time)
    }
}

impl Drop for ClusterSource {
    fn drop(&mut self) {
        self.shared.is_closed.store(true, Ordering::Relaxed);
        drop(self.shared.saving.write());
    }
}

impl Source for ClusterSource {
    fn partitions(&self) -> Arc<PartitionList> {
        self.shared.current_partitions()
    }

    fn listing(&self, partition: &PartitionInfo) -> Result<Vec<SegmentInfo>, LogError> {
        Ok(self.look(partition, Patience::Full)?.listing())
    }

    fn open(&self, segment: &SegmentInfo, file: FileType) -> Result<Option<Arc<dyn OpenFile>>, LogError> {
        if file != FileType::Log {
            return Ok(None);
        }
        let (partition, part) =
            self.part(segment).ok_or_else(|| LogError::Stale { path: segment.path.clone() })?;
        Ok(Some(match part {
            Part::Run(run) => {
                run.count_download()
                    .map_err(|cause| LogError::Stopped { path: partition.path().into(), cause })?;
                Arc::new(OpenRun { shared: self.shared.clone(), partition, run })
            }
            Part::Missing(offsets) => {
                let joined = JoinedRuns::fetch(&self.shared, &partition, offsets);
                Arc::new(joined.map_err(|failure| failure.into_error(partition.path(), "fetch"))?)
            }
        }))
    }

    fn watch(&self, partition: &PartitionInfo, watch: &Watch) -> Arc<Watched> {
        self.shared.watch(self.shared.partition(partition), watch)
    }

    fn version(&self, partition: &PartitionInfo) -> Result<Option<Version>, LogError> {
        let partition = self.look(partition, Patience::Full)?;
        let mut state = partition.state.lock();
        state.looked_at = Some(Instant::now());
        // A partition that was forgotten and found again counts from 0.
        let number = (partition.number << 40).wrapping_add(state.version);
        Ok(Some(Version { number, is_young: false }))
    }

    fn state(&self, segment: &SegmentInfo) -> Option<FileState> {
        let (partition, part) = self.part(segment)?;
        let extent = if let Part::Run(run) = part { Some(run.extent()) } else { None };
        let newest = extent
            .and_then(|extent| Some(extent.last?.max_timestamp))
            .or_else(|| self.newest_time(&partition));
        Some(file_state(extent.map_or(0, |extent| extent.len), newest))
    }

    fn bound(&self, partition: &PartitionInfo, bound: Bound) -> Option<KnownBound> {
        let offset: fn(Bounds) -> Offset = match bound {
            Bound::LogStart => |bounds| bounds.start,
            Bound::LogEnd => |bounds| bounds.end,
            // A broker sends no records after the high watermark, so it is the end of the log here.
            Bound::HighWatermark => return None,
        };
        let partition = self.shared.partition(partition);
        // The listing reports the error.
        let _ = self.shared.look(&partition, self.shared.walking_or(Patience::Short));
        let bounds = partition.state.lock().bounds?;
        Some(KnownBound { offset: Some(offset(bounds)), file: self.path.clone() })
    }

    fn last_stable(&self, info: &PartitionInfo) -> Result<Option<Offset>, LogError> {
        let partition = self.shared.partition(info);
        let known = partition.state.lock().answers.stable.map(|(stable, _)| stable);
        // The last known offset only holds if the end hasn't moved. In an outage it has to do, as the end does.
        if known.is_some() {
            self.look(info, Patience::Full)?;
        }
        let known = known.filter(|_| Caller::current().freshness() != Freshness::Current);
        let patience = if known.is_some() { Patience::Short } else { Patience::Full };
        match self.shared.ask(&partition, Question::Stable, patience) {
            Ok(answer) => Ok(answer.map(|(stable, _)| stable)),
            Err(failure) if known.is_some() && failure.kind == io::ErrorKind::TimedOut => Ok(known),
            Err(failure) => Err(partition.error(failure, "ask for offsets")),
        }
    }

    fn find_time(&self, info: &PartitionInfo, time: TimeQuery) -> Result<Option<TimeAnswer>, LogError> {
        let (question, patience) = match time {
            TimeQuery::AtOrAfter(time) => (Question::Time(time.max(Timestamp(0))), Patience::Full),
            // `topics.tsv` needs this time, and has to answer during an outage.
            TimeQuery::Largest => (Question::Largest, self.shared.walking_or(Patience::Short)),
        };
        let partition = self.look(info, patience)?;
        match self.shared.ask(&partition, question, patience) {
            Ok(None) => self
                .shared
                .confirm_no_record(&partition, question)
                .map_err(|error| failure(partition.path(), "find a time", &error)),
            Ok(found) => Ok(Some(found)),
            // Only the records can tell.
            Err(failure) if failure.kind == io::ErrorKind::Unsupported => Ok(None),
            Err(failure) => Err(failure.into_error(partition.path(), "find a time")),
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
        self.shared.sizes.of(&partition.name, self.shared.walks.current().as_ref())
    }

    fn read_cost(&self) -> ReadCost {
        ReadCost::Range
    }

    fn live(&self) -> Option<&dyn LiveSource> {
        Some(self)
    }

    fn is_local(&self, segment: &SegmentInfo) -> bool {
        self.part(segment).is_some_and(|(_, part)| match part {
            Part::Run(run) => run.is_local(),
            Part::Missing(offsets) => offsets.is_empty(),
        })
    }

    fn keep_in(&self, room: &Room) {
        self.shared.cache.move_to(room.clone());
    }

    fn expire(&self, idle: Duration) {
        self.shared.cache.close_after(idle);
    }
}
