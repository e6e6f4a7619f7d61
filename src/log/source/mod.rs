//! Where partitions come from.
//!
//! A [`Source`] must implement four calls: which partitions there are, which segments one of them has, open a segment, and watch for
//! new records. The others have a default, which is right for a source on this machine whose segments only grow.
//!
//! Code above the sources asks what a read costs ([`ReadCost`]), or for the part that only a live cluster has ([`Source::live`]).
//!
//! | module | content |
//! |---|---|
//! | `listing` | partitions and segments, as a source lists them |
//! | `live` | the trait for that part |
//! | `spec` | splits SOURCE into paths |
//! | [`local`] | the source for directories; the layer `live` has the one for a cluster |
//!
//! Features that need files, such as `segments/`, `dump/`, `clean` and `recover`, ask for the `Origin` of a partition. A partition
//! without a directory doesn't have these features.

mod listing;
pub(crate) mod live;
pub mod local;
pub(crate) mod spec;

pub use listing::{Cost, Origin, PartitionInfo, PartitionList, SegmentInfo};
pub use spec::CLUSTER_HAS_NO_FILES;

pub use crate::storage::files::{FileState, OpenFile, SegmentId};

use std::fmt::Debug;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crate::format::names::FileType;
use crate::log::LogError;
use crate::log::problem::Problem;
use crate::log::source::live::LiveSource;
use crate::log::source::local::checkpoints::Checkpoints;
use crate::storage::files::unpacked::Room;
use crate::storage::watch::{Watch, Watched};
use crate::units::{LeaderEpoch, Offset, Timestamp};

/// Where partitions come from. Each call may block: it runs on the thread of the request that needs it.
pub trait Source: Debug + Send + Sync {
    /// The partitions that exist now. Returns the same `Arc` until something has changed.
    fn partitions(&self) -> Arc<PartitionList>;

    /// The segments of a partition, in any order. A segment keeps its id while its bytes stay the same, or only grow.
    ///
    /// # Errors
    /// [`LogError::Stale`] if the partition is gone.
    fn listing(&self, partition: &PartitionInfo) -> Result<Vec<SegmentInfo>, LogError>;

    /// Opens the log of a segment, or a file beside it, such as an index. `None` if the source has no such file.
    ///
    /// # Errors
    /// [`LogError::Stale`] if the segment is gone.
    fn open(&self, segment: &SegmentInfo, file: FileType) -> Result<Option<Arc<dyn OpenFile>>, LogError>;

    /// Counts changes of a partition as long as the result is kept, and raises the signal of `watch` at each.
    fn watch(&self, partition: &PartitionInfo, watch: &Watch) -> Arc<Watched>;

    /// Tells cheaply whether [`Self::listing`] would return the same as before. `None` if only a new listing can tell.
    ///
    /// # Errors
    /// [`LogError::Stale`] if the partition is gone.
    fn version(&self, _partition: &PartitionInfo) -> Result<Option<Version>, LogError> {
        Ok(None)
    }

    /// The state of a segment's log, `None` if the segment is gone or was replaced. The default opens the segment.
    fn state(&self, segment: &SegmentInfo) -> Option<FileState> {
        self.open(segment, FileType::Log).ok()??.state().ok()
    }

    /// An offset that is kept beside the records, if the source has one.
    fn bound(&self, _partition: &PartitionInfo, _bound: Bound) -> Option<KnownBound> {
        None
    }

    /// Returns the checkpoints that apply to a partition in a data directory.
    fn checkpoints(&self, _partition: &PartitionInfo) -> Option<&Checkpoints> {
        None
    }

    /// Reads the ends of these segments of a tiered store and of their rivals. Returns whether the next listing knows more.
    ///
    /// # Errors
    /// If the partition can't be listed.
    fn examine_uploads(
        &self,
        _partition: &PartitionInfo,
        _wanted: &[&SegmentInfo],
    ) -> Result<bool, LogError> {
        Ok(false)
    }

    /// Returns the offset behind the last batch of an upload that was examined. It may lie within the next segment.
    fn upload_end(&self, _upload: &SegmentInfo) -> Option<Offset> {
        None
    }

    /// Returns an offset below which all transactions have ended. `None` if only a scan of the log can find it.
    ///
    /// # Errors
    /// If the source doesn't answer.
    fn last_stable(&self, _partition: &PartitionInfo) -> Result<Option<Offset>, LogError> {
        Ok(None)
    }

    /// The first record at or after a time, or with the largest time of all, as a source knows it without reading its records. The outer
    /// `None` means that only the records can tell.
    ///
    /// # Errors
    /// If the source doesn't answer.
    fn find_time(
        &self,
        _partition: &PartitionInfo,
        _time: TimeQuery,
    ) -> Result<Option<TimeAnswer>, LogError> {
        Ok(None)
    }

    /// Returns the offset at which a leader epoch ended, or `Some(None)` if the epoch hasn't begun. `None` if only the
    /// partition's files can tell.
    ///
    /// # Errors
    /// If the source doesn't answer.
    fn end_of_epoch(
        &self,
        _partition: &PartitionInfo,
        _epoch: LeaderEpoch,
    ) -> Result<Option<Option<Offset>>, LogError> {
        Ok(None)
    }

    /// The size of a partition's segments where they are stored. `listed` is the sum of their lengths in the listing. `None` if it isn't
    /// known.
    fn stored_bytes(&self, _partition: &PartitionInfo, listed: u64) -> Option<u64> {
        Some(listed)
    }

    /// How expensive it is to read records. A single segment may cost more, see [`SegmentInfo::cost`].
    fn read_cost(&self) -> ReadCost {
        ReadCost::Local
    }

    /// Whether a segment can be read without fetching or unpacking it first.
    fn is_local(&self, segment: &SegmentInfo) -> bool {
        segment.cost == Cost::Local
    }

    /// Returns the problems of a partition that are not in its records.
    fn problems(&self, _partition: &PartitionInfo) -> Vec<Problem> {
        Vec::new()
    }

    /// Returns the part that only a live cluster has. Its listings have segments with [`Cost::Missing`].
    fn live(&self) -> Option<&dyn LiveSource> {
        None
    }

    /// Closes the files of a segment that is gone, so that their disk space becomes free.
    fn forget(&self, _segment: SegmentId) {}

    /// Keeps fetched segments in this room from now on.
    fn keep_in(&self, _room: &Room) {}

    /// Closes the files that were unused for `idle`.
    fn expire(&self, _idle: Duration) {}
}

/// How expensive it is to read records of a source, from the cheapest to the most expensive.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum ReadCost {
    /// The bytes are on this machine.
    #[default]
    Local,
    /// A read fetches about the requested range over the network.
    Range,
}

impl ReadCost {
    /// Whether a read may wait for the network. Then listings and `stat` must not read records.
    pub fn is_far(self) -> bool {
        self != Self::Local
    }
}

/// Which record to find by its time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TimeQuery {
    /// The first one at or after this time.
    AtOrAfter(Timestamp),
    /// The first one with the largest time.
    Largest,
}

/// The offset and the time of the record that was found, if there is one.
pub type TimeAnswer = Option<(Offset, Timestamp)>;

/// An offset that a source may keep beside the records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Bound {
    /// The first offset that readers may see.
    LogStart,
    /// The offset up to which all replicas have the log.
    HighWatermark,
    /// The offset after the last record. Directories don't keep it: the log tells.
    LogEnd,
}

/// The value of a [`Bound`], and where it is stored.
#[derive(Debug, Clone)]
pub struct KnownBound {
    /// `None` if it has not been written yet.
    pub offset: Option<Offset>,
    /// The file that has the offset.
    pub file: Arc<Path>,
}

/// Which listing of a partition this is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Version {
    /// Changes with the listing.
    pub number: u64,
    /// Whether the last change is so recent that another one may follow without a new number.
    pub is_young: bool,
}
