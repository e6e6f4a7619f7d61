//! A partition as one request sees it.
//!
//! A snapshot lists the segments when they are first needed, and keeps the list for the rest of the request. Work that
//! takes long takes a new snapshot from time to time.

use std::cell::OnceCell;
use std::ops::{Deref, Range};
use std::sync::Arc;

use crate::format::batch::Batch;
use crate::log::LogError;
use crate::log::partition::LocatedBatch;
use crate::log::retry::retry_if_overtaken;
use crate::log::segment::Segment;
use crate::log::transactions::TransactionOutcomes;
use crate::units::Offset;
use crate::view::formats::format::Format;
use crate::view::formats::record_json::RecordPlace;
use crate::view::records::isolation::{TransactionState, Visibility};
use crate::view::records::partition_view::PartitionView;
use crate::view::records::visible::{BatchReader, Visible};
use crate::view::scope::Isolation;

/// The segments of a partition in the order of their offsets.
type Segments = Arc<[Arc<Segment>]>;

/// A partition as one request sees it. It dereferences to the [`PartitionView`], which outlives the request.
#[derive(Debug, Clone)]
pub struct Snapshot {
    view: Arc<PartitionView>,
    /// The segments and the partition's generation.
    segments: OnceCell<(Segments, u64)>,
    start: OnceCell<Offset>,
    limit: OnceCell<Offset>,
    /// The offset up to which look-ups by key search a live cluster.
    pub(in crate::view) end_of_keys: OnceCell<Offset>,
    pub(super) transactions: TransactionState,
    /// Whether no user waits for the result. Then `max_read_rate` limits reading.
    is_background: bool,
}

impl Deref for Snapshot {
    type Target = PartitionView;

    fn deref(&self) -> &PartitionView {
        &self.view
    }
}

impl Snapshot {
    /// Creates a snapshot that shows the records of all transactions.
    pub fn new(view: Arc<PartitionView>) -> Self {
        let (segments, start, limit) = (OnceCell::new(), OnceCell::new(), OnceCell::new());
        Self {
            view,
            segments,
            start,
            limit,
            end_of_keys: OnceCell::new(),
            transactions: TransactionState::Ignored,
            is_background: false,
        }
    }

    /// Returns the same snapshot with another isolation level.
    ///
    /// # Errors
    /// If the log can't be read.
    pub fn with_isolation(&self, isolation: Isolation) -> Result<Self, LogError> {
        let transactions = match isolation {
            Isolation::ReadUncommitted => TransactionState::Ignored,
            Isolation::ReadCommitted => match self.partition.known_last_stable()? {
                Some(offset) => TransactionState::StableBelow(offset),
                None => return self.with_stored_transactions(),
            },
        };
        Ok(Self { transactions, ..self.clone() })
    }

    /// The segments must not be from a later compaction than the last stable offset. The cleaner may have removed a key's records in
    /// favour of one after that offset, and readers would get neither.
    fn with_stored_transactions(&self) -> Result<Self, LogError> {
        let all = self.log_transactions();
        retry_if_overtaken(|| {
            let generation = self.partition.generation();
            let transactions = if all.are_found_on_demand() {
                let stable = all.tracked_stable(&self.partition, self.shared.sidecars.as_ref())?;
                TransactionState::OnDemand { stable, is_followed: false }
            } else {
                TransactionState::Scanned(self.transactions_now()?)
            };
            let mut scanned = Self { transactions, ..self.clone() };
            match scanned.transactions {
                TransactionState::OnDemand { stable: None, .. } => return Ok(scanned),
                TransactionState::Scanned(_) if !all.is_for_job() && !all.stops_readers() => {
                    scanned = scanned.past_open_transactions();
                }
                _ => {}
            }
            // No cleaner works in a bucket, and its partitions are listed side by side later.
            if self.partition.has_far_files() || scanned.generation()? <= generation {
                return Ok(scanned);
            }
            Err(LogError::Overtaken { path: self.partition.origin.path().to_owned() })
        })
    }

    /// Also shows the committed records behind open transactions, unless a broker may still end these.
    pub(crate) fn past_open_transactions(mut self) -> Self {
        if let TransactionState::Scanned(outcomes) = &mut self.transactions
            && !outcomes.open().is_empty()
            && !self.view.partition.is_in_use()
        {
            *outcomes = Arc::new(outcomes.with_open_ones_aborted());
        }
        self
    }

    /// Makes the snapshot of a reader that follows the log. It waits for an open transaction even if the broker has stopped.
    pub(crate) const fn following(mut self) -> Self {
        if let TransactionState::OnDemand { is_followed, .. } = &mut self.transactions {
            *is_followed = true;
        }
        self
    }

    /// Returns the offset at which a `read_committed` consumer would stop. In a broker's files, this scans the whole log.
    pub(crate) fn last_stable(&self) -> Result<Offset, LogError> {
        let stable = match self.partition.known_last_stable()? {
            Some(stable) => stable,
            None => self.transactions_now()?.last_stable(),
        };
        let end = self.partition.log_end_of(self.segments()?)?.min(self.limit());
        Ok(end.min(stable.max(self.start()?)))
    }

    /// Returns a snapshot that lists the segments again, but keeps what this one knows of transactions.
    pub(crate) fn listed_anew(&self) -> Self {
        Self { segments: OnceCell::new(), ..self.clone() }
    }

    /// Returns the same snapshot of a log that doesn't grow beyond `end`.
    pub(in crate::view) fn up_to(&self, end: Offset) -> Self {
        Self { limit: OnceCell::from(end), ..self.clone() }
    }

    /// Says whether no user waits for the result. Then `max_read_rate` limits reading.
    #[must_use]
    pub fn in_background(self, is_background: bool) -> Self {
        Self { is_background, ..self }
    }

    /// Whether `max_read_rate` limits reading.
    pub const fn is_background(&self) -> bool {
        self.is_background
    }

    /// The state that outlives the request.
    pub const fn view(&self) -> &Arc<PartitionView> {
        &self.view
    }

    /// The isolation level.
    pub const fn isolation(&self) -> Isolation {
        match self.transactions {
            TransactionState::Ignored => Isolation::ReadUncommitted,
            _ => Isolation::ReadCommitted,
        }
    }

    /// The transactions of the whole log, if a job has scanned it or a backup has saved them.
    pub const fn transactions(&self) -> Option<&Arc<TransactionOutcomes>> {
        match &self.transactions {
            TransactionState::Scanned(outcomes) => Some(outcomes),
            _ => None,
        }
    }

    fn listing(&self) -> Result<&(Segments, u64), LogError> {
        if let Some(listing) = self.segments.get() {
            return Ok(listing);
        }
        // Old segments must not be paired with a generation that another thread's listing has begun.
        retry_if_overtaken(|| {
            let generation = self.partition.generation();
            let segments = self.partition.segments()?;
            if generation == self.partition.generation() {
                return Ok(self.segments.get_or_init(|| (segments, generation)));
            }
            Err(LogError::Overtaken { path: self.partition.origin.path().to_owned() })
        })
    }

    /// The segments, in the order of their offsets.
    ///
    /// # Errors
    /// If the partition's directory can't be listed.
    pub fn segments(&self) -> Result<&Segments, LogError> {
        self.listing().map(|(segments, _)| segments)
    }

    /// Whether the log is in a tiered store, where each upload takes requests of its own.
    pub(crate) fn is_in_far_store(&self) -> Result<bool, LogError> {
        Ok(self.partition.has_far_files() && self.segments()?.iter().any(|one| one.is_tiered()))
    }

    /// Returns the segments with these offsets, see [`Partition::segments_in`](crate::log::partition::Partition::segments_in).
    pub(crate) fn segments_in(
        &self,
        offsets: Range<Offset>,
    ) -> Result<impl Iterator<Item = Result<Arc<Segment>, LogError>>, LogError> {
        self.partition.segments_in(self.segments()?.clone(), offsets)
    }

    /// The partition's generation, see [`Partition::generation`](crate::log::partition::Partition::generation).
    ///
    /// # Errors
    /// If the partition's directory can't be listed.
    pub fn generation(&self) -> Result<u64, LogError> {
        self.listing().map(|(_, generation)| *generation)
    }

    /// Whether segments were deleted or replaced since this snapshot listed them.
    pub fn has_lost_segments(&self) -> bool {
        let Some((then, generation)) = self.segments.get() else { return false };
        let first = |segments: &Segments| segments.first().map(|segment| segment.base);
        let now = self.partition.segments();
        now.is_ok_and(|now| first(&now) != first(then) || self.partition.generation() != *generation)
    }

    /// The first offset that readers see.
    ///
    /// # Errors
    /// If the partition can't be listed, or its last segment read.
    pub fn start(&self) -> Result<Offset, LogError> {
        if let Some(start) = self.start.get() {
            return Ok(*start);
        }
        let segments = self.segments()?;
        // A cluster sends no records below the log start.
        let start = match self.scope.from_first_segment && !self.partition.is_live() {
            true => segments.first().map_or(Offset(0), |first| first.min_offset()),
            false => self.partition.log_start_of(segments)?,
        };
        Ok(*self.start.get_or_init(|| start))
    }

    /// The offset after the last one that readers see. It grows with the log, also during the request.
    ///
    /// # Errors
    /// If the partition can't be listed, or its last segment read.
    pub fn end(&self) -> Result<Offset, LogError> {
        let end = self.partition.log_end_of(self.segments()?)?.min(self.limit());
        // If a transaction began before the log start and is still open, no record is visible.
        Ok(if end <= self.bound() { end } else { end.min(self.bound().max(self.start()?)) })
    }

    /// Like [`Self::end`], for a caller that needs no offset above `wanted`. In a bucket that may spare the last segment.
    pub(crate) fn end_up_to(&self, wanted: Offset) -> Result<Offset, LogError> {
        let is_cheap = self.partition.has_far_files();
        match self.segments()?.last().filter(|last| is_cheap && (wanted..=self.bound()).contains(&last.base))
        {
            Some(last) => Ok(last.base.min(self.limit())),
            None => self.end(),
        }
    }

    /// The offset before which readers stop, see [`Scope::limit`](crate::view::scope::Scope::limit). Just after a compaction, this
    /// may wait for the broker's next checkpoint.
    pub fn limit(&self) -> Offset {
        *self.limit.get_or_init(|| {
            if !self.scope.up_to_high_watermark {
                return Offset(i64::MAX);
            }
            // The segments must not be from a later compaction than the checkpoint. Their reader reports a failed listing.
            let _ = self.listing();
            self.settled_high_watermark().unwrap_or(Offset(i64::MAX))
        })
    }

    /// The last stable offset if it limits readers, otherwise `i64::MAX`. In a running broker's files, it falls once from there when
    /// a reader meets the log's first open transaction.
    pub fn bound(&self) -> Offset {
        self.transactions.bound(self)
    }

    /// Returns which batches of `segment` are visible.
    pub(in crate::view) fn visibility(&self, segment: &Segment) -> Result<Visibility, LogError> {
        if self.transactions().is_some_and(|outcomes| outcomes.has_missed(segment.uid) && segment.is_pinned())
        {
            return Err(segment.stale());
        }
        Ok(Visibility::new(self.transactions.clone()))
    }

    /// Whether `read_committed` scans the transactions of each segment apart. That may fetch the following segments.
    pub(in crate::view) const fn scans_nearby(&self) -> bool {
        matches!(self.transactions, TransactionState::StableBelow(_))
    }

    /// Fails if the records from `from` on may lack a committed transaction that retention has deleted. Call it after reading them.
    pub(in crate::view) fn check_transactions_from(&self, from: Offset) -> Result<(), LogError> {
        if self.scans_nearby() { self.check_not_expired(from) } else { Ok(()) }
    }

    /// Returns the reader for the records of `segment` that have these offsets. `format` is the one in which the caller renders.
    pub(crate) fn reader<'a>(
        &'a self,
        segment: &'a Segment,
        format: Option<Format>,
        offsets: Range<Offset>,
    ) -> Result<BatchReader<'a>, LogError> {
        let mut reader = self.reader_of_blocks(segment, format)?;
        reader.visibility.checked_from = Some(offsets.start);
        self.check_transactions_from(offsets.start)?;
        Ok(reader.within(offsets))
    }

    /// Like [`Self::reader`], for the blocks of a segment map. All files share these, and a block may begin below the log start.
    /// So each file calls [`Self::check_transactions_from`] with its own offset.
    pub(in crate::view) fn reader_of_blocks<'a>(
        &'a self,
        segment: &'a Segment,
        format: Option<Format>,
    ) -> Result<BatchReader<'a>, LogError> {
        Ok(BatchReader { visibility: self.visibility(segment)?, ..BatchReader::new(self, segment, format) })
    }

    /// Calls `work` with the visible records of a batch that have these offsets. `None` if the batch is hidden or damaged.
    pub(crate) fn with_records<T>(
        &self,
        found: &LocatedBatch,
        format: Option<Format>,
        offsets: Range<Offset>,
        mut work: impl FnMut(&mut Visible<'_>, &RecordPlace<'_>) -> T,
    ) -> Result<Option<T>, LogError> {
        let batch = Batch { bytes: &found.bytes, header: found.header };
        let place = RecordPlace { batch: &batch, position: found.position, segment: &found.segment };
        let reader = self.reader(&found.segment, format, offsets)?;
        let visited = self.shared.with_workspace(|workspace| {
            reader.visit(&batch, &mut workspace.decoder, |records| {
                let result = work(records, &place);
                // A batch shows no record unless all of its records can be read.
                records.for_each(drop);
                result
            })
        });
        Ok(visited?.result)
    }
}

impl PartitionView {
    /// Returns a snapshot for one request.
    ///
    /// # Errors
    /// If `isolation` is `read_committed` and the log can't be read.
    pub fn snapshot(self: &Arc<Self>, isolation: Isolation) -> Result<Snapshot, LogError> {
        Snapshot::new(self.clone()).with_isolation(isolation)
    }
}
