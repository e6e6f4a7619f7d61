//! The document that describes the topics of a run.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::archive::backup::names::{RunNumber, SegmentName};
use crate::format::batch::Header;
use crate::format::record::Record;
use crate::format::recut;
use crate::log::notes::{Description, Loss};
use crate::units::{Offset, PartitionId, ProducerId, Timestamp};

/// A segment below this size costs a reader more in requests than in bytes.
pub(crate) const SMALL_SEGMENT_BYTES: u64 = 256 << 10;

/// Kafka's default for [`Topic::tombstone_time`].
pub(crate) const DEFAULT_TOMBSTONE_TIME: Duration = Duration::from_secs(24 * 3600);

/// The offsets that groups have committed in one topic, by group.
pub(crate) type Commits = BTreeMap<String, BTreeMap<PartitionId, Commit>>;

/// The offsets that replace some of [`Commits`]. `None` removes one.
pub(crate) type CommitChanges = BTreeMap<String, BTreeMap<PartitionId, Option<Commit>>>;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Topics {
    pub(crate) current: BTreeMap<String, Topic>,
    /// The last states of the topics that have vanished, were created again or were truncated, the oldest first.
    pub(crate) former: Vec<FormerTopic>,
    /// Faults of the source that may concern any topic.
    pub(crate) source_faults: Vec<String>,
    /// The reasons why groups are missing or outdated.
    pub(crate) group_faults: Vec<String>,
    /// The reasons why there may have been other groups.
    pub(crate) group_warnings: Vec<String>,
    /// The reason why this run has not read the ACLs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) acl_warning: Option<String>,
    /// The last run in which `--forget` has dropped a topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) forgetting_run: Option<RunNumber>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) source_losses: Vec<SourceLoss>,
    /// False for a writer that doesn't know `source_losses`.
    #[serde(default)]
    pub(crate) has_judged_losses: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Topic {
    pub(crate) id: Option<String>,
    pub(crate) description: Description,
    pub(crate) logs: BTreeMap<PartitionId, Log>,
    pub(crate) commits: Commits,
    /// The offsets that belong to the cut. A reader who doesn't obey it must not use them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) cut_commits: CommitChanges,
    /// The last run that has taken the topic, if this one has not.
    pub(crate) taken_by: Option<Stamp>,
    /// The runs up to this one may have records whose deletion was an accident, although no loss names them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) unjudged_run: Option<RunNumber>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FormerTopic {
    pub(crate) name: String,
    /// The last run that shows it.
    pub(crate) last_run: Stamp,
    pub(crate) topic: Topic,
    /// Set if the topic still existed, and only its truncated logs are here. It is the size of their segments.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) truncated_bytes: Option<u64>,
    /// The first run that has another topic of this name. Earlier writers have not noted it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) recreated_by: Option<RunNumber>,
}

/// Saved records of one topic that the source has lost.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SourceLoss {
    pub(crate) topic: String,
    pub(crate) kind: LossKind,
    /// The last run that shows the records.
    pub(crate) last_run: RunNumber,
    pub(crate) noticed_by: RunNumber,
    /// Each with its deleted offsets. The place of a truncation is not known.
    pub(crate) partitions: BTreeMap<PartitionId, Option<Range<Offset>>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum LossKind {
    /// The log no longer goes on from its last saved batch.
    Truncation,
    /// The log start offset has moved further than retention or Kafka Streams explains.
    Deletion,
    /// Another topic has taken the name. Earlier releases can't parse this kind and the next, so both are derived from the former topics.
    Recreation,
    /// The topic was deleted or hidden. Deleting a topic is usually intended, so JSON has it in `gone_topics`, not in `source_losses`.
    Gone,
}

/// Names a run, also after it was removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Stamp {
    pub(crate) number: RunNumber,
    pub(crate) time_ms: Timestamp,
}

/// The saved part of a partition.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Log {
    /// The run that has last taken the partition from its start. It tells the segments from those of earlier logs.
    pub(crate) since_run: RunNumber,
    pub(crate) start: Offset,
    pub(crate) end: Offset,
    pub(crate) last_batch: Option<LastBatch>,
    /// The link of the last segment.
    pub(crate) link: u32,
    /// The epoch of the leader before the partition was last read.
    pub(crate) leader_epoch: Option<i32>,
    pub(crate) has_transactions: bool,
    /// The producer and the first offset of each transaction without a marker. `None` if no writer has noted a transaction.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) open_transactions: Option<Vec<(ProducerId, Offset)>>,
    /// The offset from which on the run's cut leaves each producer's transactions out. The next run doesn't build on it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) cut: Vec<(ProducerId, Offset)>,
    /// The number of small segments at the end that were not merged yet.
    pub(crate) small_segments: usize,
    /// Records below `end` that the source couldn't give.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) losses: Vec<Loss>,
    /// The reasons why the last attempt may have missed records. The next run tries again.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) faults: Vec<String>,
    /// The last offsets that the source has deleted before any run saved them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) missed: Option<Range<Offset>>,
    /// Kafka Streams has deleted records below this offset after processing them, and before any run saw them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) purged_below: Option<Offset>,
    /// How the log goes on from the one before `since_run`. `None` if there was none, or its writer hasn't told.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) succession: Option<Succession>,
    /// The last run at which the log had no record that the cleaner had removed. `None` if the topic is not compacted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) clean_run: Option<RunNumber>,
    /// Whether the backup has lost some of its segments. The next run takes the partition anew.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) lacks_files: bool,
    /// The last run in which the partition can be read without a fault, if this is none. That run is never removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) readable_run: Option<RunNumber>,
}

/// The relation of a log that was taken anew to the log before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Succession {
    /// An offset means the same record in both.
    Same,
    /// The same, but the cleaner has removed records that no run has seen.
    Compacted,
    /// The source was truncated or replaced.
    Diverged,
}

/// The last batch that was read of a partition. The source has to go on from it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LastBatch {
    /// Its last offset.
    pub(crate) offset: i64,
    pub(crate) leader_epoch: Option<i32>,
    /// `None` if compaction has rewritten the batch.
    pub(crate) crc: Option<u32>,
    /// The [`recut::checksum`] of the record at `offset`, if it is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) record_crc: Option<u32>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Commit {
    pub(crate) offset: Offset,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) metadata: String,
}

impl Topics {
    /// Returns the current and the former topics.
    pub(crate) fn all(&self) -> impl Iterator<Item = (&String, &Topic)> {
        self.current.iter().chain(self.former.iter().map(|former| (&former.name, &former.topic)))
    }

    /// Returns the logs of the current and the former topics.
    pub(crate) fn logs_mut(&mut self) -> impl Iterator<Item = (&String, PartitionId, &mut Log)> {
        let former = self.former.iter_mut().map(|former| (&former.name, &mut former.topic));
        let topics = self.current.iter_mut().chain(former);
        topics.flat_map(|(name, topic)| {
            topic.logs.iter_mut().map(move |(partition, log)| (name, *partition, log))
        })
    }

    pub(crate) fn groups(&self) -> BTreeSet<&String> {
        self.current.values().flat_map(|topic| topic.commits.keys()).collect()
    }
}

pub(crate) fn change_commits(commits: &mut Commits, changes: CommitChanges) {
    for (group, changes) in changes {
        let own = commits.entry(group).or_default();
        own.retain(|partition, _| !changes.contains_key(partition));
        own.extend(changes.into_iter().filter_map(|(partition, commit)| Some((partition, commit?))));
    }
    commits.retain(|_, own| !own.is_empty());
}

impl Topic {
    pub(crate) fn drop_cut(&mut self) {
        self.cut_commits.clear();
        self.logs.values_mut().for_each(|log| log.cut.clear());
    }

    /// Returns `delete.retention.ms`, for which the cleaner keeps tombstones and markers.
    pub(crate) fn tombstone_time(&self) -> Option<Duration> {
        self.config("delete.retention.ms")?.parse().ok().map(Duration::from_millis)
    }

    /// Whether the source has deleted the beginning of a log, or has replaced a log.
    pub(crate) fn has_shrunk(&self) -> bool {
        self.logs.values().any(|log| log.start > Offset(0) || log.succession == Some(Succession::Diverged))
    }

    pub(crate) fn may_be_compacted(&self) -> bool {
        self.config("cleanup.policy").is_none_or(|policy| policy.contains("compact"))
    }

    pub(crate) fn is_compacted(&self) -> bool {
        self.config("cleanup.policy").is_some() && self.may_be_compacted()
    }

    pub(crate) fn config(&self, name: &str) -> Option<&String> {
        self.description.configs.as_ref()?.get(name)
    }
}

impl FormerTopic {
    pub(crate) const fn new(name: String, last_run: Stamp, topic: Topic) -> Self {
        Self { name, last_run, topic, truncated_bytes: None, recreated_by: None }
    }

    pub(crate) const fn is_whole(&self) -> bool {
        self.truncated_bytes.is_none()
    }
}

impl Log {
    /// Whether an offset surely means the same record as in an earlier `run`. A log tells only of the one right before it.
    pub(crate) fn continues_run(&self, run: RunNumber) -> bool {
        self.since_run <= run
            || self.since_run == run + 1 && self.succession.is_some_and(|kind| kind != Succession::Diverged)
    }

    pub(crate) fn move_end(&mut self, name: &SegmentName, bytes: u64) {
        self.end = name.end;
        self.link = name.link;
        self.last_batch = Some(LastBatch {
            offset: name.end.plus(-1).0,
            leader_epoch: name.last_epoch,
            crc: name.last_crc,
            record_crc: None,
        });
        self.has_transactions |= name.has_transactions;
        self.small_segments = if bytes < SMALL_SEGMENT_BYTES { self.small_segments + 1 } else { 0 };
    }
}

impl LastBatch {
    pub(crate) fn of(header: &Header) -> Self {
        let leader_epoch = header.leader_epoch.map(|epoch| epoch.0);
        Self {
            offset: header.last_offset.0,
            leader_epoch,
            crc: header.is_as_written().then_some(header.crc),
            record_crc: None,
        }
    }

    /// Adds the checksum of a record, if it is the last one of the batch.
    pub(crate) fn ending_with(self, record: &Record<'_>) -> Self {
        Self { record_crc: (record.offset.0 == self.offset).then(|| recut::checksum(record)), ..self }
    }
}
