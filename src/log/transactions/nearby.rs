//! Finds the aborted transactions of one segment without reading the log from its start, which would download it.
//!
//! A batch is aborted if its producer's next marker is an ABORT. So the scan begins at the segment, and ends when all
//! transactions in it have their marker. That needs a last stable offset from the source: the scan can't see transactions that
//! began earlier and are still open.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use lru::LruCache;
use parking_lot::Mutex;
use roaring::RoaringTreemap;

use crate::log::LogError;
use crate::log::batches::scan::Step;
use crate::log::partition::Partition;
use crate::log::segment::{Segment, SegmentUid};
use crate::log::sidecar::Sidecars;
use crate::log::source::SegmentId;
use crate::log::source::live::Recheck;
use crate::log::transactions::events::{TxnEvent, TxnEventKind};
use crate::log::transactions::{OpenTxn, ScanState, TransactionOutcomes, apply, scanned};
use crate::storage::bounded;
use crate::units::Offset;

/// The number of segments in a partition whose results are kept.
const KEPT_SEGMENTS: usize = 64;
const KEPT_CONFIRMATIONS: usize = 16_384;
/// The replica that is read now may have records whose marker another one had removed.
const MIXED: &str = "the leader of a compacted partition has changed since some of its records were fetched. Each replica compacts \
    independently, so a record of an aborted transaction may show. Close the topic's files, and read again";

/// The scans that began at the segments which were read last.
#[derive(Debug)]
pub(crate) struct NearbyTransactions {
    scans: Mutex<(LruCache<SegmentUid, ScanState>, Confirmations)>,
    /// See [`Self::expired_below`]. It is outside the lock, since a scan may wait for a broker.
    expired_below: Arc<AtomicI64>,
}

#[derive(Debug)]
struct Confirmations {
    /// Whether a cluster had lost the transaction with a first offset, after a later segment was fetched. A repeated scan must not ask
    /// again, since another answer would change the bytes of a file.
    is_gone: LruCache<(Offset, SegmentId), bool>,
    expired_below: Arc<AtomicI64>,
    has_warned: bool,
}

impl Default for NearbyTransactions {
    fn default() -> Self {
        let expired_below = Arc::new(AtomicI64::new(i64::MIN));
        let confirmed = Confirmations {
            is_gone: bounded::lru(KEPT_CONFIRMATIONS),
            expired_below: expired_below.clone(),
            has_warned: false,
        };
        Self { scans: Mutex::new((bounded::lru(KEPT_SEGMENTS), confirmed)), expired_below }
    }
}

impl NearbyTransactions {
    /// Returns the offset below which the outcomes may hide committed records, since retention has deleted them before their marker
    /// was read. It is at most the log start.
    pub(crate) fn expired_below(&self) -> Offset {
        Offset(self.expired_below.load(Ordering::Relaxed))
    }

    /// Returns outcomes that are right for the batches of `segment` below `last_stable`. Saves those of whole segments in the cache.
    ///
    /// # Errors
    /// If the log can't be read, or if a transaction that has ended has no readable marker.
    pub(crate) fn outcomes(
        &self,
        partition: &Partition,
        segment: &Segment,
        last_stable: Offset,
        sidecars: Option<&Sidecars>,
    ) -> Result<Arc<TransactionOutcomes>, LogError> {
        let needed = last_stable.min(segment.next_segment_offset());
        let (scans, confirmed) = &mut *self.scans.lock();
        let state = scans.get_or_insert_mut(segment.uid, ScanState::default);
        if state.outcomes.last_stable() >= needed {
            return Ok(state.outcomes.clone());
        }
        scan_on((state, confirmed), partition, segment, needed, sidecars)?;
        if state.outcomes.last_stable() < needed && partition.is_live() {
            // For a fetch response, a broker reads its high watermark a moment before its last stable offset.
            partition.renew_end()?;
            scan_on((state, confirmed), partition, segment, needed, sidecars)?;
        }
        if let Some(open) = state.outcomes.open().first().filter(|open| open.first < needed) {
            let cause =
                format!("the transaction at offset {} has ended, but its marker can't be read", open.first);
            return Err(segment.error(io::Error::new(io::ErrorKind::InvalidData, cause)));
        }
        Ok(state.outcomes.clone())
    }
}

/// Continues the scan that began at `segment`, until all transactions below `needed` have their marker, or to the known end of the log.
fn scan_on(
    (state, confirmed): (&mut ScanState, &mut Confirmations),
    partition: &Partition,
    segment: &Segment,
    needed: Offset,
    sidecars: Option<&Sidecars>,
) -> Result<(), LogError> {
    let segments = partition.segments()?;
    let listed = |uid| segments.iter().find(|listed| listed.uid == uid).map(|listed| listed.base);
    let resumed = state.at.and_then(|(uid, _)| listed(uid));
    if resumed.is_none() {
        *state = ScanState::default();
    }
    let unlisted = || partition.live()?.end_of(segment).map(|_| segment.base);
    let first = resumed.or_else(|| listed(segment.uid)).or_else(unlisted).ok_or_else(|| segment.stale())?;
    for next in partition.segments_in(segments.clone(), first..Offset(i64::MAX))? {
        let next = &next?;
        if next.uid != segment.uid {
            hide_cleaned(&mut state.outcomes, confirmed, partition, segment, next.id)?;
        }
        let scanned = match state.at.filter(|(uid, _)| *uid == next.uid) {
            Some((_, at)) => scanned::from(next, next.resume(Some(at)))?.0,
            None => scanned::whole(next, sidecars)?,
        };
        apply(Arc::make_mut(&mut state.outcomes), next, &scanned);
        state.at = Some((next.uid, scanned.at));
        if state.outcomes.last_stable() >= needed {
            break;
        }
    }
    Ok(())
}

/// Aborts the open transactions whose records in `segment` the cluster no longer has. Call it after fetching the segment `next`.
///
/// The cleaner removes a marker after the records of its transaction. So a newer segment may lack the marker of cached records, and the
/// producer's next COMMIT would show them. A record that is gone was aborted or replaced, so hiding it loses nothing.
fn hide_cleaned(
    outcomes: &mut Arc<TransactionOutcomes>,
    confirmed: &mut Confirmations,
    partition: &Partition,
    segment: &Segment,
    next: SegmentId,
) -> Result<(), LogError> {
    let end = segment.next_segment_offset();
    let mut open = outcomes.open();
    open.retain(|txn| txn.first < end && confirmed.is_gone.get(&(txn.first, next)) != Some(&false));
    if open.is_empty() {
        return Ok(());
    }
    let compaction = partition.known_compaction();
    let gone = match compaction.log_end {
        Some(_) => partition.removed_among(open.iter().map(|txn| txn.first), Recheck::InDoubt)?,
        None => RoaringTreemap::new(),
    };
    let is_all_gone = |txn: &OpenTxn| -> Result<bool, LogError> {
        let offsets = offsets_of(txn, segment)?;
        Ok(partition.removed_among(offsets.iter().copied(), Recheck::All)?.len() == offsets.len() as u64)
    };
    for txn in &open {
        let is_known = confirmed.is_gone.contains(&(txn.first, next));
        let is_gone = is_known || gone.contains(txn.first.0.cast_unsigned()) && is_all_gone(txn)?;
        if is_gone && !is_known {
            confirmed.check_not_expired(partition, segment, txn)?;
        }
        confirmed.is_gone.put((txn.first, next), is_gone);
        if is_gone {
            let OpenTxn { producer, epoch, since: timestamp, .. } = *txn;
            let abort =
                TxnEvent { kind: TxnEventKind::Abort, producer, epoch, offset: end.plus(-1), timestamp };
            Arc::make_mut(outcomes).apply(&abort);
        } else if compaction.is_mixed && !std::mem::replace(&mut confirmed.has_warned, true) {
            tracing::warn!("{}: {MIXED}", partition.name);
        }
    }
    Ok(())
}

impl Confirmations {
    /// Fails if retention has deleted the records of a transaction, since they may have been committed. New readers need a segment
    /// that reaches beyond the log start. So there only the earlier readers fail, see [`NearbyTransactions::expired_below`].
    fn check_not_expired(
        &self,
        partition: &Partition,
        segment: &Segment,
        txn: &OpenTxn,
    ) -> Result<(), LogError> {
        let (start, first) = (partition.log_start()?, txn.first);
        if segment.next_segment_offset() <= start {
            return Err(segment.stale());
        }
        if first < start {
            self.expired_below.fetch_max(start.0, Ordering::Relaxed);
            tracing::warn!(
                "{}: the transaction at offset {first} was deleted before its marker was read. Readers that began earlier don't get its records",
                partition.name
            );
        }
        Ok(())
    }
}

/// Returns the offsets of the batches that an open transaction has in a segment.
fn offsets_of(txn: &OpenTxn, segment: &Segment) -> Result<Vec<Offset>, LogError> {
    let mut scanner = segment.scan(segment.start_near(txn.first)?)?;
    let mut offsets = Vec::new();
    loop {
        match scanner.step().map_err(|error| segment.error(error))? {
            Step::Batch { batch, .. }
                if batch.header.producer_id == Some(txn.producer)
                    && batch.header.last_offset >= txn.first =>
            {
                offsets.extend((batch.header.first_known().0..=batch.header.last_offset.0).map(Offset));
            }
            Step::Batch { .. } | Step::Damage(_) => {}
            Step::End(_) => return Ok(offsets),
        }
    }
}
