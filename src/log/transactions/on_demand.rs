//! Finds the outcomes in a broker's files when a reader meets a transaction. A log without transactions is read only once.
//!
//! | the log | an open transaction |
//! |---|---|
//! | has stopped | Its own records are left out, which is a fault if its marker may be lost. If the log goes on after all, its segments count as replaced. |
//! | may go on | The log ends before it. |
//!
//! The last stable offset takes a scan from the newest producer snapshot on. So it is tracked only from the first sign of a
//! transaction. Until then readers have no bound, and the first one that meets an open transaction sets it.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use crate::log::LogError;
use crate::log::batches::scan::Step;
use crate::log::partition::{ALL_OFFSETS, LocatedBatch, Partition};
use crate::log::segment::{Segment, SegmentUid};
use crate::log::sidecar::Sidecars;
use crate::log::transactions::outcomes::{OpenTxn, Outcome, TransactionOutcomes};
use crate::log::transactions::{Extent, Findings, LeftOut, ScanState, Transactions, carried};
use crate::units::{Offset, ProducerId, Timestamp};

/// So much of a running broker's log is searched for a sign of transactions.
const PROBED_BYTES: u64 = 64 * 1024;
/// A broker that has written nothing for this long has stopped. A running one writes a checkpoint every five seconds by default.
const RESTART_TIME: Duration = Duration::from_secs(300);

/// A transactional batch that a reader has met.
#[derive(Debug, Clone, Copy)]
pub(crate) struct MetBatch<'a> {
    pub(crate) segment: &'a Segment,
    pub(crate) producer: ProducerId,
    pub(crate) offset: Offset,
    /// The offset behind its records.
    pub(crate) end: Offset,
    /// Whether the reader follows the log. It never passes an open transaction.
    pub(crate) is_followed: bool,
}

impl Transactions {
    /// Returns the offset before which a new reader stops; `None` if no transaction is known to hold readers back.
    pub(crate) fn tracked_stable(
        &self,
        partition: &Partition,
        sidecars: Option<&Sidecars>,
    ) -> Result<Option<Offset>, LogError> {
        let state = &mut *self.on_demand.state.lock();
        let mut is_tracked = self.first_stable().is_some();
        // A reader reports a log that can't be read.
        if state.first_extent.is_none()
            && let Ok(extent) = extent_of(partition)
        {
            state.first_extent = Some(extent);
            is_tracked |= self.may_go_on(state, partition)? && shows_transactions(partition).unwrap_or(false);
        }
        self.replace_if_resumed(state, partition)?;
        if !is_tracked && !state.was_resumed {
            return Ok(None);
        }
        let may_go_on = self.may_go_on(state, partition)?;
        let outcomes = state.recent.advance_near_end(partition, sidecars)?;
        let stable = if may_go_on { outcomes.last_stable() } else { outcomes.scanned_to };
        self.on_demand.first_stable.get_or_init(|| stable);
        Ok(Some(stable))
    }

    /// Begins a new generation if the log goes on after records were left out. Call it before a name is tied to a generation.
    pub(crate) fn notice_resumption(&self, partition: &Partition) -> Result<(), LogError> {
        // A look-up must not wait for a search. Its reader notices the change too.
        let Some(mut state) = self.on_demand.state.try_lock() else { return Ok(()) };
        self.replace_if_resumed(&mut state, partition)
    }

    fn replace_if_resumed(&self, state: &mut Findings, partition: &Partition) -> Result<(), LogError> {
        if !state.left_out.is_empty()
            && (self.may_go_on(state, partition)? || extent_of(partition)? != state.stopped_at.0)
        {
            state.left_out.clear();
            state.was_resumed = true;
            partition.replace_segments();
        }
        Ok(())
    }

    /// The bound of the readers that began without one.
    pub(crate) fn first_stable(&self) -> Option<Offset> {
        self.on_demand.first_stable.get().copied()
    }

    /// Returns the transactions at the log's end as the last reader has found them, if they are tracked.
    pub(crate) fn tracked(&self) -> Option<Arc<TransactionOutcomes>> {
        self.first_stable().map(|_| self.on_demand.state.lock().recent.outcomes.clone())
    }

    /// Returns the offsets between which readers have left out the records of each open transaction.
    pub(crate) fn left_out(&self) -> Vec<Range<Offset>> {
        self.on_demand.state.lock().left_out.values().map(|txn| txn.met.clone()).collect()
    }

    /// See [`TransactionOutcomes::in_doubt`]. It has only the gaps that scans have met.
    pub(crate) fn met_doubts(&self) -> BTreeMap<Offset, Range<Offset>> {
        let mut doubts = self.on_demand.state.lock().recent.outcomes.in_doubt();
        doubts.append(&mut self.state.lock().outcomes.in_doubt());
        doubts
    }

    /// Returns the outcome of a batch. An open transaction of a log that has stopped counts as aborted, unless its marker may be lost.
    pub(crate) fn outcome(
        &self,
        partition: &Partition,
        sidecars: Option<&Sidecars>,
        batch: MetBatch<'_>,
    ) -> Result<Outcome, LogError> {
        let MetBatch { producer, offset, is_followed, .. } = batch;
        let state = &mut *self.on_demand.state.lock();
        let (_, end) = state.stopped_at;
        let is_left_out = |txn: &&mut LeftOut| !is_followed && (txn.met.start..end).contains(&offset);
        if let Some(LeftOut { met, outcome }) = state.left_out.get_mut(&producer).filter(is_left_out) {
            met.end = met.end.max(batch.end);
            return Ok(*outcome);
        }
        let outcome = self.search(state, partition, sidecars, batch)?;
        if outcome != Outcome::Open || is_followed {
            return Ok(outcome);
        }
        if self.may_go_on(state, partition)? {
            return self.end_log_before(state, partition, sidecars, batch);
        }
        if state.left_out.is_empty() {
            state.stopped_at = (extent_of(partition)?, partition.log_end()?);
        }
        // The log may have got the marker just before its extent was taken.
        let outcome = self.search(state, partition, sidecars, batch)?;
        if outcome != Outcome::Open {
            return Ok(outcome);
        }
        let outcome = if partition.may_lack_end()? { Outcome::Unknown } else { Outcome::Aborted };
        let known = state.left_out.get(&producer).map_or(offset..batch.end, |txn| txn.met.clone());
        let met = known.start.min(offset)..known.end.max(batch.end);
        state.left_out.insert(producer, LeftOut { met, outcome });
        Ok(outcome)
    }

    /// Tracks the last stable offset from now on, unless the batch's transaction has ended meanwhile.
    fn end_log_before(
        &self,
        state: &mut Findings,
        partition: &Partition,
        sidecars: Option<&Sidecars>,
        batch: MetBatch<'_>,
    ) -> Result<Outcome, LogError> {
        state.recent.advance_near_end(partition, sidecars)?;
        let outcome = self.search(state, partition, sidecars, batch)?;
        if outcome == Outcome::Open {
            // The log decides, also against a producer snapshot that lacks the transaction.
            let open =
                OpenTxn { producer: batch.producer, epoch: -1, first: batch.offset, since: Timestamp::NONE };
            Arc::make_mut(&mut state.recent.outcomes).note_open(open);
            self.on_demand.first_stable.get_or_init(|| state.recent.outcomes.last_stable());
        }
        Ok(outcome)
    }

    fn search(
        &self,
        Findings { searches, recent, .. }: &mut Findings,
        partition: &Partition,
        sidecars: Option<&Sidecars>,
        MetBatch { segment, producer, offset, .. }: MetBatch<'_>,
    ) -> Result<Outcome, LogError> {
        let mut is_open_at_end = || {
            let is_cheap = recent.at.is_some() || carried::newest_snapshot(partition)?.is_some();
            Ok(is_cheap
                && recent.advance_near_end(partition, sidecars)?.of(producer, offset) == Outcome::Open)
        };
        let mut search_in =
            |segment: &Segment| searches.outcome(partition, segment, (producer, offset), &mut is_open_at_end);
        let found = match search_in(segment) {
            // The cleaner has replaced a segment. If it has removed the batch, that was aborted or outdated.
            Err(LogError::Stale { .. })
                if partition.first_on_disk()? <= offset && offset < partition.log_end()? =>
            {
                let is_same = |found: &LocatedBatch| {
                    found.header.producer_id == Some(producer) && found.header.first_known() == offset
                };
                match partition.find(offset)?.filter(is_same) {
                    Some(found) => search_in(&found.segment)?,
                    None if segment.is_pinned() => return Err(segment.stale()),
                    None => Some(Outcome::Aborted),
                }
            }
            found => found?,
        };
        if let Some(outcome) = found {
            return Ok(outcome);
        }
        // Only the scan of the whole log knows how indexes stand in for lost markers.
        Ok(self.outcomes(partition, sidecars)?.proven(producer, offset))
    }

    /// Whether readers wait for the markers of a log that no broker has at the moment.
    pub(crate) fn waits_for_markers(&self) -> bool {
        self.stops_readers() || self.on_demand.state.lock().was_locked
    }

    /// Whether a marker may still come, or the reader will come back for it. A broker that was running a moment ago is probably
    /// restarting, and its followers must go on afterwards. A log may also grow without a lock, as the target of rsync does.
    fn may_go_on(&self, state: &mut Findings, partition: &Partition) -> Result<bool, LogError> {
        let is_locked = !partition.has_far_files() && partition.is_in_use();
        state.was_locked |= is_locked;
        if is_locked || self.stops_readers() {
            return Ok(true);
        }
        let extent = extent_of(partition)?;
        let was_running = state.was_locked || state.first_extent.is_some_and(|first| first != extent);
        Ok(was_running && partition.was_written_within(RESTART_TIME)?)
    }
}

impl ScanState {
    /// Like [`Self::advance`], but skips to the newest producer snapshot if that spares a segment.
    fn advance_near_end(
        &mut self,
        partition: &Partition,
        sidecars: Option<&Sidecars>,
    ) -> Result<Arc<TransactionOutcomes>, LogError> {
        let segments = partition.segments()?;
        let is_recent = |uid: SegmentUid| segments.iter().rev().take(2).any(|segment| segment.uid == uid);
        if !self.at.is_some_and(|(uid, _)| is_recent(uid))
            && let Some((offset, entries)) = carried::newest_snapshot(partition)?
            && let Some(first) = segments.first().filter(|first| first.min_offset() <= offset)
        {
            let segment = &segments[Partition::floor(&segments, offset)];
            let mut outcomes =
                TransactionOutcomes::with(entries.iter().filter_map(carried::open), first.min_offset());
            outcomes.scanned_to = offset;
            // The scan may begin a little before the snapshot. Applying those events again changes nothing.
            *self =
                Self { outcomes: Arc::new(outcomes), at: Some((segment.uid, segment.start_near(offset)?)) };
        }
        self.advance(partition, sidecars)
    }
}

/// The files of a bucket never change, and their listing takes a request.
fn extent_of(partition: &Partition) -> Result<Extent, LogError> {
    if partition.has_far_files() {
        return Ok(None);
    }
    Ok(partition.segments()?.last().map(|last| (last.id, last.len_now())))
}

/// Whether the newest producer snapshot or the last batches have a sign of transactions.
pub(crate) fn shows_transactions(partition: &Partition) -> Result<bool, LogError> {
    let (snapshot, entries) = carried::newest_snapshot(partition)?.unzip();
    if entries
        .iter()
        .flatten()
        .any(|entry| entry.coordinator_epoch >= 0 || entry.current_txn_first_offset.is_some())
    {
        return Ok(true);
    }
    let (mut left, snapshot) = (PROBED_BYTES, snapshot.unwrap_or(ALL_OFFSETS.start));
    for segment in partition.segments()?.iter().rev() {
        if has_transaction_near_end(segment, left)? {
            return Ok(true);
        }
        left = left.saturating_sub(segment.len_now());
        if left == 0 || segment.base <= snapshot {
            break;
        }
    }
    Ok(false)
}

fn has_transaction_near_end(segment: &Segment, bytes: u64) -> Result<bool, LogError> {
    let mut scanner = segment.scan(segment.start_before(ALL_OFFSETS.end, bytes)?)?;
    loop {
        match scanner.step().map_err(|error| segment.error(error))? {
            Step::Batch { batch, .. } if batch.header.is_transactional => return Ok(true),
            Step::Batch { .. } | Step::Damage(_) => {}
            Step::End(_) => return Ok(false),
        }
    }
}
