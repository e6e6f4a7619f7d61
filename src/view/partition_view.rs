//! The state of a partition that outlives a request: its renderer, its caches, and the damage that was found.

use std::sync::{Arc, OnceLock};

use parking_lot::{Mutex, MutexGuard};

use crate::log::LogError;
use crate::log::keys::KeyIndex;
use crate::log::partition::Partition;
use crate::log::segment::Segment;
use crate::log::transactions::nearby::NearbyTransactions;
use crate::log::transactions::{TransactionOutcomes, Transactions};
use crate::units::Offset;
use crate::view::format::{Format, Renderer, Rendering};
use crate::view::problems::Problems;
use crate::view::segment_map::Goal;
use crate::view::shared::Shared;
use crate::view::snapshot::{Isolation, Snapshot};
use crate::view::suspects;

/// Reading this many bytes of a segment is cheap, so that even a `stat` may do it.
pub const CHEAP_BYTES: u64 = 1024 * 1024;

/// The cost of a segment that has to be fetched or unpacked first. It exceeds every limit in bytes, but an unlimited budget
/// pays for millions of them.
pub(super) const FETCH_COST: u64 = 1 << 40;

/// Says which records of a partition are shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Scope {
    /// Only records below the high watermark.
    pub up_to_high_watermark: bool,
    /// Also records below the log start offset, if they are still on disk.
    pub from_first_segment: bool,
    /// Reads fail at damage instead of skipping it.
    pub fail_on_damage: bool,
    /// A live cluster is read to its end for the late records of a period.
    pub exact_periods: bool,
}

impl Scope {
    /// The offset before which readers stop, even if the log has more records.
    pub fn limit(self, partition: &Partition) -> Offset {
        let mark = self.up_to_high_watermark.then(|| partition.high_watermark()).flatten();
        mark.unwrap_or(Offset(i64::MAX))
    }
}

/// The state of a partition that outlives a request. A request reads the partition through a [`Snapshot`].
#[derive(Debug)]
pub struct PartitionView {
    /// The partition, which has the segments.
    pub partition: Arc<Partition>,
    /// The damage that was found.
    pub problems: Problems,
    /// Says which records are shown.
    pub scope: Scope,
    /// Renders this partition's records.
    pub renderer: Renderer,
    /// The memory and the caches that all partitions share.
    pub(super) shared: Arc<Shared>,
    transactions: Transactions,
    /// Created by the first read under `read_committed`, if the source knows the last stable offset.
    nearby: OnceLock<Box<NearbyTransactions>>,
    suspects: Mutex<suspects::FoundSuspects>,
    /// Created by the first look-up of a key, since there may be 10,000 partitions.
    keys: OnceLock<Box<KeyIndex>>,
}

/// The reason why records can't be read.
#[derive(Debug, thiserror::Error)]
pub enum ViewError {
    /// The log can't be read, or was replaced.
    #[error(transparent)]
    Log(#[from] LogError),
    /// There is damage, and the user has asked for an error in this case.
    #[error("{file}: damage before offset {offset}, and on_damage is error")]
    Damaged {
        /// The segment's name.
        file: String,
        /// The first offset after the damage.
        offset: Offset,
    },
}

impl PartitionView {
    /// Creates the state of a partition, without reading anything.
    pub fn new(partition: Arc<Partition>, scope: Scope, rendering: Rendering, shared: Arc<Shared>) -> Self {
        let renderer = Renderer::new(&partition.name, rendering);
        let (problems, transactions) = (Problems::default(), Transactions::default());
        let (suspects, keys) = (Mutex::default(), OnceLock::new());
        Self {
            partition,
            problems,
            scope,
            renderer,
            shared,
            transactions,
            nearby: OnceLock::new(),
            suspects,
            keys,
        }
    }

    /// Returns a snapshot for one request.
    ///
    /// # Errors
    /// If `isolation` is `read_committed` and the log can't be read.
    pub fn snapshot(self: &Arc<Self>, isolation: Isolation) -> Result<Snapshot, LogError> {
        Snapshot::new(self.clone()).with_isolation(isolation)
    }

    /// The index of keys. Creates it if needed.
    pub(super) fn keys(&self) -> &KeyIndex {
        self.keys.get_or_init(|| Box::new(KeyIndex::new(self.shared.key_space.clone())))
    }

    /// The index of keys, if a key was ever looked up.
    pub(super) fn known_keys(&self) -> Option<&KeyIndex> {
        self.keys.get().map(|keys| &**keys)
    }

    pub(super) fn lock_suspects(&self) -> MutexGuard<'_, suspects::FoundSuspects> {
        self.suspects.lock()
    }

    /// Returns the transactions that have ended. The first call scans the log.
    pub(super) fn transactions_now(&self) -> Result<Arc<TransactionOutcomes>, LogError> {
        self.transactions.outcomes(&self.partition, self.shared.sidecars.as_ref())
    }

    pub(super) fn nearby_transactions(&self) -> &NearbyTransactions {
        self.nearby.get_or_init(Box::default)
    }

    /// Whether the log was scanned for transactions before. Then `read_committed` is cheap.
    pub fn knows_transactions(&self) -> bool {
        self.transactions.is_known()
    }

    /// Measures a segment in these formats, and its times, at `max_read_rate`. Several threads can do this for
    /// different segments.
    ///
    /// # Errors
    /// If the segment can't be read.
    pub fn measure_segment(
        self: &Arc<Self>,
        segment: &Arc<Segment>,
        formats: &[Format],
    ) -> Result<(), LogError> {
        let snapshot = Snapshot::new(self.clone()).in_background(true);
        let map = snapshot.segment_map(segment);
        formats.iter().try_for_each(|format| map.measure_until(&snapshot, *format, Goal::End))?;
        snapshot.times(segment).map(drop)
    }
}

/// Returns the error for damage before `offset`.
pub(super) fn damaged(segment: &Segment, offset: Offset) -> ViewError {
    ViewError::Damaged { file: segment.file_name(), offset }
}
