//! Finds the records that `read_committed` consumers don't see (KIP-98): those of aborted transactions, and all from the last stable
//! offset on.
//!
//! | module | content |
//! |---|---|
//! | [`events`] | begins and ends of transactions in batches |
//! | [`outcomes`] | aborted and open transactions at one time |
//! | `scanned` | scans a segment for transactions, and saves the result in the cache |
//! | `on_demand` | the outcomes of the transactions that readers meet in a broker's files, and the last stable offset there |
//! | `ahead` | reads on from a batch to its marker |
//! | [`nearby`] | the transactions of single segments, for sources that know the last stable offset |
//! | `indexed` | the transactions of a log in a bucket by its indexes, for splits |
//! | `unlisted` | follows the transactions that the indexes don't list to their markers |
//! | `labels` | the records of aborted and open transactions near one offset, for people who look at them |
//! | `lost_markers` | the markers that were in corrupt bytes, for a repair |
//! | `carried` | transactions that began before the log's first segment |
//!
//! The log decides. A transaction index stands in only where the log is corrupt. Readers search for markers only when they meet a
//! transaction. The whole log is scanned for jobs such as a copy, and if a marker may be lost. A backup has saved the outcomes of its
//! transactions.
//!
//! This is also the only place where readers obey a consistent cut: the transactions that `jobs::cut` leaves out are shown as
//! aborted.

mod ahead;
mod carried;
pub(crate) mod events;
mod indexed;
mod labels;
mod lost_markers;
pub(crate) mod nearby;
pub(crate) mod on_demand;
pub(crate) mod outcomes;
mod scanned;
mod unlisted;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;

pub(crate) use carried::{has_markers, open_at_end};
pub(crate) use indexed::{indexed, open_before_each};
pub(crate) use labels::Labels;
pub(crate) use lost_markers::{LostMarker, MarkerSearch, lacks_indexes};
pub(crate) use outcomes::{Aborted, OpenTxn, Outcome, TransactionOutcomes};
pub(crate) use unlisted::{Finding, Unlisted};

use crate::log::LogError;
use crate::log::batches::scan::Start;
use crate::log::partition::{ALL_OFFSETS, Partition};
use crate::log::segment::{Segment, SegmentUid};
use crate::log::sidecar::Sidecars;
use crate::log::source::SegmentId;
use crate::log::transactions::ahead::Searches;
use crate::log::transactions::outcomes::{FirstListing, LogCut};
use crate::log::transactions::scanned::Scanned;
use crate::units::{Offset, ProducerId};

/// The transactions of one partition. They are updated as the log grows.
#[derive(Debug, Default)]
pub(crate) struct Transactions {
    state: Mutex<ScanState>,
    assumed: OnceLock<Arc<TransactionOutcomes>>,
    /// The cut of a log that never grows, and the outcomes with it.
    cut: Mutex<(LogCut, Option<Arc<TransactionOutcomes>>)>,
    on_demand: OnDemand,
    is_for_job: AtomicBool,
}

/// The knowledge of the readers that find outcomes on demand.
#[derive(Debug, Default)]
struct OnDemand {
    state: Mutex<Findings>,
    /// The last stable offset when its tracking began.
    first_stable: OnceLock<Offset>,
}

/// The last segment of a log, and its length in bytes.
type Extent = Option<(SegmentId, u64)>;

#[derive(Debug, Default)]
struct Findings {
    searches: Searches,
    /// The scan from a producer snapshot to the log's end.
    recent: ScanState,
    /// The extent when the first reader came.
    first_extent: Option<Extent>,
    was_locked: bool,
    /// Whether the log has gone on after records were left out.
    was_resumed: bool,
    left_out: BTreeMap<ProducerId, LeftOut>,
    /// The extent and the end of the log when the first of them was left out.
    stopped_at: (Extent, Offset),
}

/// An open transaction in a log that has stopped.
#[derive(Debug)]
struct LeftOut {
    /// The offsets of those of its batches that readers have met.
    met: Range<Offset>,
    /// `Aborted`, or `Unknown` if its marker may be lost.
    outcome: Outcome,
}

/// The transactions so far, and where the next scan continues.
#[derive(Debug, Default)]
struct ScanState {
    outcomes: Arc<TransactionOutcomes>,
    at: Option<(SegmentUid, Start)>,
}

impl ScanState {
    /// Continues the scan to the log's end. It begins anew if its last segment is gone.
    fn advance(
        &mut self,
        partition: &Partition,
        sidecars: Option<&Sidecars>,
    ) -> Result<Arc<TransactionOutcomes>, LogError> {
        if self.at.is_none() {
            partition.compare_uploads(ALL_OFFSETS)?;
        }
        // List the segments while the caller holds its lock. An older listing might lack the segment where the last scan ended.
        let (later_than, segments) = (SegmentUid::next(), partition.segments()?);
        let resume = self.at.and_then(|(uid, start)| {
            segments.iter().position(|segment| segment.uid == uid).map(|index| (index, start))
        });
        let Some((index, start)) = resume else {
            let mut outcomes = self.outcomes_before(&segments, later_than);
            let at = follow(&mut outcomes, partition, &segments, sidecars)?;
            *self = Self { outcomes: Arc::new(outcomes), at };
            return Ok(self.outcomes.clone());
        };
        let (Some(segment), later) = (segments.get(index), segments.get(index + 1..).unwrap_or_default())
        else {
            return Ok(self.outcomes.clone());
        };
        let (scanned, _) = scanned::from(segment, segment.resume(Some(start)))?;
        if scanned.at.position != start.position || !later.is_empty() {
            let mut outcomes = TransactionOutcomes::clone(&self.outcomes);
            apply(&mut outcomes, segment, &scanned);
            abort_at_hole(&mut outcomes, partition, segment, scanned.at)?;
            let at = follow(&mut outcomes, partition, later, sidecars)?.unwrap_or((segment.uid, scanned.at));
            *self = Self { outcomes: Arc::new(outcomes), at: Some(at) };
        }
        Ok(self.outcomes.clone())
    }

    /// Returns the outcomes with which a scan of all these segments begins.
    fn outcomes_before(&self, segments: &[Arc<Segment>], later_than: SegmentUid) -> TransactionOutcomes {
        let Some(first) = segments.first() else { return TransactionOutcomes::default() };
        // Retention has deleted all of an idle log, and open files may still read it.
        if self.at.is_some() && self.outcomes.scanned_to == first.base && self.outcomes.open().is_empty() {
            return TransactionOutcomes::clone(&self.outcomes);
        }
        let mut listed = Vec::from_iter(segments.iter().map(|segment| segment.uid));
        listed.sort_unstable();
        let mut outcomes = TransactionOutcomes::before(first);
        outcomes.first_listing = Some(Arc::new(FirstListing { listed, later_than }));
        outcomes
    }
}

impl Transactions {
    /// Whether the log was scanned before, so that the next scan is short.
    pub(crate) fn is_known(&self) -> bool {
        self.assumed.get().is_some() || self.state.lock().at.is_some()
    }

    /// Takes outcomes that are known in another way. The log is never scanned then.
    pub(crate) fn assume(&self, outcomes: Arc<TransactionOutcomes>) {
        self.assumed.get_or_init(|| outcomes);
    }

    /// Hides each producer's transactions from an offset on. Readers go on behind them, or they would tear other transactions.
    pub(crate) fn set_cut(&self, firsts: BTreeMap<ProducerId, Offset>) {
        *self.cut.lock() = (LogCut { firsts, stops_readers: false }, None);
    }

    /// Ends the log before the cut and before an open transaction, for a reader who remembers an offset. A later run, or a broker that
    /// starts again, may have the records that it would pass.
    pub(crate) fn stop_at_cut(&self) {
        {
            let (cut, outcomes) = &mut *self.cut.lock();
            if std::mem::replace(&mut cut.stops_readers, true) {
                return;
            }
            *outcomes = None;
        }
        // The next reader looks for a sign of transactions, as the first one does.
        self.on_demand.state.lock().first_extent = None;
    }

    /// Whether [`Self::stop_at_cut`] was called.
    pub(crate) fn stops_readers(&self) -> bool {
        self.cut.lock().0.stops_readers
    }

    /// Makes all snapshots know the transactions of the whole log, for a job that plans with them.
    pub(crate) fn scan_for_job(&self) {
        self.is_for_job.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_for_job(&self) -> bool {
        self.is_for_job.load(Ordering::Relaxed)
    }

    /// Whether readers use [`Self::outcome`] instead of [`Self::outcomes`].
    pub(crate) fn are_found_on_demand(&self) -> bool {
        !self.is_for_job() && self.assumed.get().is_none() && self.cut.lock().0.firsts.is_empty()
    }

    /// Returns the current transactions of `partition`. Continues where the last scan ended. The results for sealed segments are saved
    /// in the cache.
    ///
    /// # Errors
    /// If the log can't be read.
    pub(crate) fn outcomes(
        &self,
        partition: &Partition,
        sidecars: Option<&Sidecars>,
    ) -> Result<Arc<TransactionOutcomes>, LogError> {
        let uncut = self.uncut_outcomes(partition, sidecars)?;
        let (cut, outcomes) = &mut *self.cut.lock();
        if cut.firsts.is_empty() {
            return Ok(uncut);
        }
        Ok(outcomes.get_or_insert_with(|| Arc::new(uncut.with_cut(cut.clone()))).clone())
    }

    fn uncut_outcomes(
        &self,
        partition: &Partition,
        sidecars: Option<&Sidecars>,
    ) -> Result<Arc<TransactionOutcomes>, LogError> {
        if let Some(assumed) = self.assumed.get() {
            return Ok(assumed.clone());
        }
        self.state.lock().advance(partition, sidecars)
    }
}

/// Adds the transactions of whole segments. Returns where the last scan ended.
fn follow(
    outcomes: &mut TransactionOutcomes,
    partition: &Partition,
    segments: &[Arc<Segment>],
    sidecars: Option<&Sidecars>,
) -> Result<Option<(SegmentUid, Start)>, LogError> {
    let mut at = None;
    for segment in segments {
        let scanned = scanned::whole(segment, sidecars)?;
        apply(outcomes, segment, &scanned);
        abort_at_hole(outcomes, partition, segment, scanned.at)?;
        at = Some((segment.uid, scanned.at));
    }
    Ok(at)
}

fn apply(outcomes: &mut TransactionOutcomes, segment: &Segment, scanned: &Scanned) {
    scanned.apply_to(outcomes);
    outcomes.scanned_to = scanned.at.expected.max(segment.base);
}

/// Aborts the open transactions if records are lost behind a segment whose scan has ended at `end`.
fn abort_at_hole(
    outcomes: &mut TransactionOutcomes,
    partition: &Partition,
    segment: &Segment,
    end: Start,
) -> Result<(), LogError> {
    let ends_early = end.is_sealed() && end.expected < end.next_segment_offset;
    if ends_early && partition.hole_behind(segment)?.is_some_and(|hole| hole.is_fault()) {
        outcomes.abort_at_gap(outcomes.scanned_to);
    }
    Ok(())
}
