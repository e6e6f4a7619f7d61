//! The outcomes of the transactions in a partition's history.
//!
//! Each stretch has saved its own. A transaction that is open at the end of one gets its marker from the next. If that marker
//! may be missing, the transaction counts as aborted: the producer's next marker must not decide about it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use super::stretches::{Stretch, Stretches};
use crate::archive::backup::topics::{DEFAULT_TOMBSTONE_TIME, Log};
use crate::archive::backup::transactions::events_in;
use crate::log::LogError;
use crate::log::transactions::events::TxnEventKind;
use crate::log::transactions::outcomes::{Aborted, TransactionOutcomes};
use crate::units::{Offset, ProducerId};

const UNDECIDED: &str =
    "the markers of some transactions may be in no run, so the history doesn't count them as committed";
const DOUBTFUL: &str = "compaction may have removed markers between two runs, so a transaction that was open then may have a wrong outcome";

#[derive(Default)]
struct Transactions {
    /// The first offset of each producer's transaction.
    open: BTreeMap<ProducerId, Offset>,
    /// Each with its first and its last offset.
    aborted: BTreeSet<(ProducerId, Offset, Offset)>,
}

/// `parts` has the valid offsets of each stretch. Returns `None` if only a scan can tell.
pub(super) fn outcomes(
    stretches: &Stretches<'_>,
    parts: &[(&Stretch, Range<Offset>)],
    warnings: &mut BTreeSet<String>,
) -> Result<Option<TransactionOutcomes>, LogError> {
    let known_time = stretches.topic.tombstone_time();
    let has_outlasted = |earlier: &Stretch, later: &Stretch, unknown_time| {
        stretches.topic.may_be_compacted()
            && later.may_have_missed_expiry(earlier, known_time.unwrap_or(unknown_time))
    };
    let may_lack_markers = |earlier: &Stretch, later: &Stretch| has_outlasted(earlier, later, Duration::ZERO);
    if parts.iter().any(|(stretch, offsets)| needs_scan(&stretch.log, offsets)) {
        warnings.extend(
            parts.windows(2).any(|pair| may_lack_markers(pair[0].0, pair[1].0)).then(|| DOUBTFUL.to_owned()),
        );
        return Ok(None);
    }
    let mut all = Transactions::default();
    let mut previous: Option<&Stretch> = None;
    for (stretch, offsets) in parts {
        if let Some(earlier) = previous.filter(|_| !all.open.is_empty()) {
            let seam = earlier.log.end;
            if offsets.start > seam
                || has_outlasted(earlier, stretch, DEFAULT_TOMBSTONE_TIME)
                || !all.read_markers(stretches, stretch, seam)?
            {
                warnings.insert(UNDECIDED.to_owned());
                let undecided = std::mem::take(&mut all.open).into_iter();
                all.aborted.extend(undecided.map(|(producer, first)| (producer, first, seam.plus(-1))));
            } else if may_lack_markers(earlier, stretch) {
                // The time is not known. Hiding the records for that would harm all users who have READ alone.
                warnings.insert(DOUBTFUL.to_owned());
            }
        }
        let aborted = stretches.segments(stretch, offsets).iter().flat_map(|segment| &segment.aborted);
        all.aborted.extend(aborted.map(|txn| (txn.producer, txn.first, txn.last)));
        for (producer, first) in stretch.log.open_transactions.iter().flatten() {
            all.open.entry(*producer).or_insert(*first);
        }
        previous = Some(stretch);
    }
    Ok(previous.and_then(|last| all.finish(&last.log, warnings)))
}

/// Nothing tells the transactions that were open at a loss or at a truncation.
fn needs_scan(log: &Log, valid: &Range<Offset>) -> bool {
    log.has_transactions && (log.open_transactions.is_none() || !log.losses.is_empty() || valid.end < log.end)
}

impl Transactions {
    /// Ends the open transactions whose markers a stretch has from the offset `from` on. Returns false if it meets a lost file.
    fn read_markers(
        &mut self,
        stretches: &Stretches<'_>,
        stretch: &Stretch,
        from: Offset,
    ) -> Result<bool, LogError> {
        // A transaction that hangs must not cost a reading of the whole log.
        let still_open = stretch.log.open_transactions.as_deref().unwrap_or_default();
        self.open.retain(|producer, first| !still_open.contains(&(*producer, *first)));
        for segment in stretches.segments(stretch, &(from..stretch.log.end)) {
            if self.open.is_empty() || !segment.name.has_transactions {
                continue;
            }
            let Some(events) = events_in(&stretches.runs.store, &stretch.id.file(segment), from)? else {
                return Ok(false);
            };
            for marker in events.iter().filter(|event| event.kind != TxnEventKind::Data) {
                let first = self.open.remove(&marker.producer).filter(|_| marker.kind == TxnEventKind::Abort);
                self.aborted.extend(first.map(|first| (marker.producer, first, marker.offset)));
            }
        }
        Ok(true)
    }

    /// `last` is the log of the last stretch.
    fn finish(mut self, last: &Log, warnings: &mut BTreeSet<String>) -> Option<TransactionOutcomes> {
        // A transaction that hangs before the source's log would hide all later records for ever.
        for (producer, first) in self.open.iter().filter(|(_, first)| **first < last.start) {
            warnings.insert(UNDECIDED.to_owned());
            self.aborted.insert((*producer, *first, last.end));
        }
        self.open.retain(|_, first| *first >= last.start);
        let log = Log { open_transactions: Some(self.open.into_iter().collect()), ..Log::default() };
        let mut outcomes = log.open_at_end()?;
        outcomes.scanned_to = last.end;
        Some(outcomes.with_aborted(self.aborted.into_iter().map(Aborted::from)))
    }
}
