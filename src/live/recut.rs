//! Deals with brokers that make their batches anew for each fetch. The protocol promises the same records, but not the same bytes.
//!
//! Such an answer may overlap a run, or differ from the batch that was fetched before. With Kafka, both mean a truncation. So the
//! records are compared, and only if they differ has the log changed.

use std::ops::Range;
use std::sync::atomic::Ordering;

use bytes::Bytes;

use crate::format::batch::Batch;
use crate::format::recut;
use crate::live::check::{Expected, entries};
use crate::live::partition::ClusterPartition;
use crate::live::runs::Run;
use crate::live::shared::Shared;
use crate::units::Offset;

impl Shared {
    /// Whether a batch has the same records as a run, as far as they overlap. `None` if the cache has none to compare.
    pub(super) fn agrees_with(&self, run: &Run, batch: &Batch<'_>) -> Option<bool> {
        let bytes = run.read_all(&self.cache)?;
        let verdicts =
            entries(&bytes).filter_map(|own| recut::agree(&Batch::peek(own).ok()?, batch, &self.limits));
        verdicts.reduce(|all, one| all && one).inspect(|is_same| {
            self.cuts_anew.fetch_or(*is_same, Ordering::Relaxed);
        })
    }

    /// Notes that a lost run has come back as these other batches. Compaction and retention would have left fewer records.
    pub(super) fn note_other_batches(&self, bytes: &[u8], run: &Run) {
        let extent = run.extent();
        let headers = || entries(bytes).filter_map(|entry| Some(Batch::peek(entry).ok()?.header));
        // No more bytes are fetched than the run had. If the new batches are larger, they end before the run does.
        let last = headers().last().filter(|_| bytes.len() as u64 >= extent.len);
        let end = last.map_or(extent.next, |last| last.last_offset.next());
        let counts = headers().filter_map(|header| header.record_count);
        let has_all = run.from.plus(counts.map(i64::from).sum()) == end;
        self.may_cut_anew.fetch_or(has_all, Ordering::Relaxed);
    }

    /// Whether the brokers can be expected to send the batches of a run a second time.
    pub(super) fn can_restore_runs(&self) -> bool {
        !self.cuts_anew.load(Ordering::Relaxed) && !self.may_cut_anew.load(Ordering::Relaxed)
    }

    /// Removes the records from an answer that the runs before and behind it have. `None` if it has none of them, or different ones.
    pub(super) fn without_overlaps(
        &self,
        partition: &ClusterPartition,
        records: &[u8],
        expected: &Expected,
    ) -> Option<Bytes> {
        self.cut_to(records, &(expected.floor..expected.ceiling), |batch, overlapping| {
            let run = partition.state.lock().runs.holding(overlapping).cloned();
            let verdict = run.and_then(|run| self.agrees_with(&run, batch));
            verdict.unwrap_or_else(|| self.cuts_anew.load(Ordering::Relaxed))
        })
    }

    /// Returns the sound batches of an answer, cut to `offsets`. `None` if none has to be cut, or if `may_cut` refuses one. It gets the
    /// batch, and its nearest offset outside.
    pub(super) fn cut_to(
        &self,
        records: &[u8],
        offsets: &Range<Offset>,
        may_cut: impl Fn(&Batch<'_>, Offset) -> bool,
    ) -> Option<Bytes> {
        let mut kept = Vec::new();
        let mut has_cut = false;
        let sound = entries(records).map_while(|entry| Batch::parse(entry).ok());
        for batch in sound.take_while(|batch| batch.header.first_known() < offsets.end) {
            let before = (batch.header.first_known() < offsets.start).then_some(offsets.start.plus(-1));
            let behind = (batch.header.last_offset >= offsets.end).then_some(offsets.end);
            if before.or(behind).is_none() {
                kept.extend_from_slice(batch.bytes);
            } else if before.into_iter().chain(behind).all(|outside| may_cut(&batch, outside)) {
                recut::cut(&batch, offsets, &self.limits, &mut kept)?;
                has_cut = true;
            } else {
                return None;
            }
        }
        has_cut.then(|| kept.into())
    }
}
