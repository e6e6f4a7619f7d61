//! What only a live cluster can do. It fetches records when they are needed, and has brokers that answer other questions.
//!
//! Such a source lists what it has fetched as segments, and each range between them as one segment with
//! [`Cost::Missing`](super::Cost::Missing). A reader says which offsets it wants, and then finds them in the next listing.

use std::fmt::Debug;
use std::ops::Range;

use roaring::RoaringTreemap;

use crate::client::Cluster;
use crate::format::batch::Batch;
use crate::log::LogError;
use crate::log::source::listing::{PartitionInfo, SegmentInfo};
use crate::storage::files::SegmentId;
use crate::units::{LeaderEpoch, Offset, Position, Timestamp};

/// The optional part of a [`Source`](super::Source). It is a trait so that `log` need not import the layer `live`.
///
/// Its segments are *runs* of fetched batches. They have no indexes, and aren't shown as files. A run that was not used recently
/// is listed as missing. [`Self::fetch`] lists it again, with the same id and the same bytes.
pub trait LiveSource {
    /// Returns the client of the cluster's brokers.
    fn brokers(&self) -> &Cluster;

    /// Waits until a listed segment holds `offsets.start`, unless the log ends before. The rest of `offsets` may be fetched ahead.
    ///
    /// # Errors
    /// [`LogError::Stale`] if retention has deleted the offset. Also if the source doesn't answer.
    fn fetch(&self, partition: &PartitionInfo, offsets: Range<Offset>) -> Result<(), LogError>;

    /// Notes that a reader begins with a listed segment at `offsets.start`, and fetches ahead of it without waiting.
    fn read_on(&self, partition: &PartitionInfo, offsets: Range<Offset>);

    /// Begins to fetch offsets that will be read side by side.
    fn announce(&self, wants: &[(&PartitionInfo, Range<Offset>)]);

    /// Begins to fetch about so many bytes of each range, for readers that are already under way.
    fn fetch_ahead(&self, wants: &[(&PartitionInfo, Range<Offset>)], bytes: u64);

    /// Begins to request a detail of all these partitions.
    fn look_at_all(&self, partitions: &[&PartitionInfo], detail: Detail);

    /// Waits until the partition's end is current. A listing would go on with the last known one.
    ///
    /// # Errors
    /// If the source doesn't answer.
    fn confirm_end(&self, partition: &PartitionInfo) -> Result<(), LogError>;

    /// Checks that the source still lets this process read the topic of these partitions, if it may have cached records of them.
    ///
    /// # Errors
    /// If the source refuses. In an outage, its last answer counts.
    fn check_permission(&self, partitions: &[&PartitionInfo]) -> Result<(), LogError>;

    /// Makes the next [`Self::confirm_end`] ask the source, even if its last answer is recent.
    fn forget_end(&self, partition: &PartitionInfo);

    /// Returns the offset from which each truncation has replaced records, without the first `skipped` truncations.
    fn truncations(&self, partition: &PartitionInfo, skipped: usize) -> Vec<Offset>;

    /// Returns the offsets for which the source has sent only empty answers, and that readers pass over.
    fn unanswered(&self, partition: &PartitionInfo) -> Vec<Range<Offset>>;

    /// Drops fetched records that a compaction may have removed, that were damaged, or that are lost for good. No reader may have the
    /// partition's topic open.
    fn forget_outdated(&self, partition: &PartitionInfo);

    /// Says that the process will read much, and each record once. Its readers get a share of the cache, and go on with the offsets that
    /// are known.
    fn begin_scan(&self);

    /// Says how often the process needs the records that it reads from now on.
    fn expect_reads(&self, reads: Reads);

    /// Says that all records must come from the source itself, and that none may stay in the cache.
    fn bypass_cache(&self);

    /// Forgets the fetched segments within these offsets, since their reader has passed them. With `cache=on`, their files stay.
    fn release(&self, partition: &PartitionInfo, offsets: Range<Offset>);

    /// Returns the probable length of a segment, without fetching it.
    fn estimated_len(&self, segment: &SegmentInfo) -> u64;

    /// Notes what the current caller does. One answer of the source serves a whole walk over directories.
    fn note_visit(&self, visit: Visit<'_>);

    /// Returns the offset after a segment of an earlier listing. `None` if it was deleted or replaced.
    fn end_of(&self, segment: &SegmentInfo) -> Option<Offset>;

    /// Returns the start and the end of the last run that was found to be outdated since the previous call.
    fn take_dropped(&self, partition: &PartitionInfo) -> Option<(Offset, Offset)>;

    /// Returns the position of a batch that ends shortly before `offset`. It stands in for the offset index that a run lacks.
    fn position_before(&self, segment: &SegmentInfo, offset: Offset) -> Option<Position>;

    /// Lists all runs of the partition, also those that were not used recently.
    fn list_all(&self, partition: &PartitionInfo, lasting: Lasting);

    /// Returns a name for the partition that is the same in each process. `None` if the cluster has none.
    fn lasting_id(&self, partition: &PartitionInfo) -> Option<SegmentId>;

    /// Says for each batch whether its log is unchanged up to it, apart from retention and compaction. In doubt the answer is no. The
    /// partitions must differ, and share their round trips.
    ///
    /// # Errors
    /// If the cluster doesn't answer.
    fn confirm(&self, batches: &[(&PartitionInfo, SeenBatch)]) -> Result<Vec<bool>, LogError>;

    /// Asks the leaders which replicas will send the records, if `client.rack` lets them choose. The partitions' offsets must be known.
    fn find_replicas(&self, partitions: &[&PartitionInfo]);

    /// Returns the traces of compaction that this process has met.
    fn compaction(&self, partition: &PartitionInfo) -> KnownCompaction;

    /// Returns the highest last stable offset that a broker has reported, without a request.
    fn last_seen_stable(&self, partition: &PartitionInfo) -> Option<Offset>;

    /// Notes an offset that an earlier process has found missing in the replica that is read now.
    fn note_missing(&self, partition: &PartitionInfo, last_missing: Offset);

    /// Returns those of each log's offsets whose records are cached, but gone from the cluster. The partitions must differ, and
    /// share their round trips.
    ///
    /// # Errors
    /// If the cluster doesn't answer.
    fn removed_among(
        &self,
        logs: &[(&PartitionInfo, &RoaringTreemap)],
        recheck: Recheck,
    ) -> Result<Vec<RoaringTreemap>, LogError>;

    /// Prepares for a new reader of these offsets. It must meet no run that the cache has lost and the cluster has changed, since it
    /// would fail there. `used_from` returns the first offset that earlier readers still need of a partition.
    ///
    /// # Errors
    /// If the cluster doesn't answer.
    fn settle_lost_runs(
        &self,
        wants: &[(&PartitionInfo, Range<Offset>)],
        used_from: &dyn Fn(&PartitionInfo) -> Offset,
    ) -> Result<(), LogError>;
}

/// Says which cached records the brokers are asked about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Recheck {
    /// Those whose tombstones may be among the missing offsets. An earlier answer will do.
    InDoubt,
    /// All, whatever earlier answers had. A later record of their key is gone, and it may have replaced them since.
    All,
}

/// The traces of compaction that this process has met in a cluster's log.
#[derive(Debug, Clone, Copy, Default)]
pub struct KnownCompaction {
    /// Identifies the cleaner whose gaps readers get. It changes with the leader, with the follower that is read, and with `is_mixed`.
    pub(crate) origin: u64,
    /// Whether cached records have the gaps of another replica than the one that is read now.
    pub(crate) is_mixed: bool,
    /// The records that have replaced the missing ones lie below this offset. `None` if no offset was missing.
    pub(crate) log_end: Option<Offset>,
}

/// Identifies a batch that was read.
#[derive(Debug, Clone, Copy)]
pub struct SeenBatch {
    pub(crate) last_offset: Offset,
    pub(crate) epoch: Option<LeaderEpoch>,
    pub(crate) head: [u8; HEAD_LEN],
}

/// The bytes at the beginning of a batch that hold its base offset, length, leader epoch and checksum.
pub(crate) const HEAD_LEN: usize = 21;

impl SeenBatch {
    pub(crate) fn of(batch: &Batch<'_>) -> Self {
        let head = batch.bytes.first_chunk().copied().unwrap_or_default();
        Self { last_offset: batch.header.last_offset, epoch: batch.header.leader_epoch, head }
    }
}

/// How long all runs of a partition stay listed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lasting {
    /// Only the runs that were used recently are listed.
    #[default]
    NoLonger,
    /// For a reader that goes through the listing once.
    UntilNextFetch,
    /// For a reader that would otherwise scan the runs again.
    ForGood,
}

/// How often a process needs a fetched record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reads {
    /// Its readers never go back, and go on with the offsets that are known. The cache may be skipped where it would slow them.
    Once,
    /// Any record may be read again.
    Repeated,
}

/// The runs of more partitions would not fit into memory, so their reader uses the cache even with [`Reads::Once`].
pub(crate) const MAX_UNCACHED_PARTITIONS: usize = 128;

/// The values to request for each partition when many are read together.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Detail {
    /// The start and the end.
    Offsets,
    /// Also the largest timestamp and the size, for which a broker reads its disk.
    Summary,
    /// Also the first record at or after this time.
    Time(Timestamp),
    /// Also the last stable offset.
    Stable,
}

/// A step of a program through the tree. The numbers tell directories apart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Visit<'a> {
    /// It lists the topics.
    Root,
    /// It lists the partitions of a topic.
    Topic(&'a str, u64),
    /// It lists a directory further down.
    Below(u64),
    /// It opens a file.
    File,
}
