//! Finds the aborted transactions of one segment without reading the log from its start, which would download it.
//!
//! A batch is aborted if its producer's next marker is an ABORT. So the scan begins at the segment, and ends when all
//! transactions in it have their marker. That needs a last stable offset from the source: the scan can't see transactions that
//! began earlier and are still open.

use std::io;
use std::sync::Arc;

use lru::LruCache;
use parking_lot::Mutex;

use crate::log::LogError;
use crate::log::partition::Partition;
use crate::log::segment::{Segment, SegmentUid};
use crate::log::sidecar::Sidecars;
use crate::log::transactions::{ScanState, TransactionOutcomes, apply, scanned};
use crate::storage::bounded;
use crate::units::Offset;

/// The number of segments in a partition whose results are kept.
const KEPT_SEGMENTS: usize = 64;

/// The scans that began at the segments which were read last.
#[derive(Debug)]
pub struct NearbyTransactions(Mutex<LruCache<SegmentUid, ScanState>>);

impl Default for NearbyTransactions {
    fn default() -> Self {
        Self(Mutex::new(bounded::lru(KEPT_SEGMENTS)))
    }
}

impl NearbyTransactions {
    /// Returns outcomes that are right for the batches of `segment` below `last_stable`.
    ///
    /// # Errors
    /// If the log can't be read, or if a transaction that has ended has no readable marker.
    pub fn of(
        &self,
        partition: &Partition,
        segment: &Segment,
        last_stable: Offset,
    ) -> Result<Arc<TransactionOutcomes>, LogError> {
        self.outcomes(partition, segment, last_stable, None)
    }

    /// Like [`Self::of`], and saves the results for whole segments in the cache.
    pub(crate) fn outcomes(
        &self,
        partition: &Partition,
        segment: &Segment,
        last_stable: Offset,
        sidecars: Option<&Sidecars>,
    ) -> Result<Arc<TransactionOutcomes>, LogError> {
        let needed = last_stable.min(segment.next_segment_offset());
        let mut scans = self.0.lock();
        let state = scans.get_or_insert_mut(segment.uid, ScanState::default);
        if state.outcomes.last_stable() >= needed {
            return Ok(state.outcomes.clone());
        }
        let segments = partition.segments()?;
        let listed = |uid| segments.iter().find(|listed| listed.uid == uid).map(|listed| listed.base);
        let resumed = state.at.and_then(|(uid, _)| listed(uid));
        if resumed.is_none() {
            *state = ScanState::default();
        }
        let unlisted = || partition.unlisted_runs()?.end_of(segment).map(|_| segment.base);
        let first =
            resumed.or_else(|| listed(segment.uid)).or_else(unlisted).ok_or_else(|| segment.stale())?;
        for next in partition.segments_in(segments.clone(), first..Offset(i64::MAX))? {
            let next = &next?;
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
        if let Some(open) = state.outcomes.open().first().filter(|open| open.first < needed) {
            let cause =
                format!("the transaction at offset {} has ended, but its marker can't be read", open.first);
            return Err(segment.error(io::Error::new(io::ErrorKind::InvalidData, cause)));
        }
        Ok(state.outcomes.clone())
    }
}
