//! Scans a segment for transactions. The results for sealed segments are saved in the cache.
//!
//! The transaction index can't replace the scan: if an entry is missing, only the log shows it, and records of an aborted transaction
//! would become visible. The index is only used where the log is damaged. There, its entries stand in for lost ABORT markers. After
//! damage that may have hidden a COMMIT marker, they say where an aborted transaction began.
//!
//! Format in the cache, big-endian: version (4 bytes), zeros (4), file length (8), first possible offset (8), base offset of the next
//! segment (8), position (8) and offset (8) at which the scan ended, then events.

use std::sync::Arc;

use zerocopy::byteorder::big_endian::{I64, U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::format::batch::Decoder;
use crate::format::index::AbortedTxn;
use crate::format::names::FileType;
use crate::log::LogError;
use crate::log::batches::scan::{Start, Step, Tail};
use crate::log::segment::Segment;
use crate::log::sidecar::{Sidecars, open_if_final};
use crate::log::transactions::events::{TxnEvent, TxnEventKind, TxnEvents};
use crate::log::transactions::outcomes::TransactionOutcomes;
use crate::units::{Offset, Position};

/// The kind of these entries in the cache.
const KIND: &str = "transactions";
const VERSION: u32 = 2;

/// The result of a scan to the end of a segment.
#[derive(Debug)]
pub(super) struct Scanned {
    /// The first offset of each damaged place. If no index stands in for it, also the events before it.
    pub(super) before_gaps: Vec<(Option<TxnEvents>, Offset)>,
    /// All later events.
    pub(super) events: TxnEvents,
    /// Where the scan ended, and the next one continues.
    pub(super) at: Start,
}

impl Scanned {
    pub(super) fn apply_to(&self, outcomes: &mut TransactionOutcomes) {
        for (events, gap) in &self.before_gaps {
            match events {
                Some(events) => {
                    events.iter().for_each(|event| outcomes.apply(&event));
                    outcomes.abort_at_gap(*gap);
                }
                None => outcomes.note_gap(*gap),
            }
        }
        self.events.iter().for_each(|event| outcomes.apply(&event));
    }
}

#[derive(FromBytes, IntoBytes, Immutable, KnownLayout, Unaligned)]
#[repr(C)]
struct Stored {
    version: U32,
    zeros: U32,
    len: U64,
    lower: I64,
    below: I64,
    position: U64,
    expected: I64,
}

/// Returns the transactions of a whole segment, from the cache or by a scan.
pub(super) fn whole(segment: &Arc<Segment>, sidecars: Option<&Sidecars>) -> Result<Scanned, LogError> {
    let Some((sidecars, (file, len))) =
        sidecars.and_then(|sidecars| Some((sidecars, open_if_final(segment)?)))
    else {
        return from(segment, segment.start()).map(|(scanned, _)| scanned);
    };
    let saved = sidecars.load(&file, KIND);
    if let Some(scanned) = saved.and_then(|payload| load(payload.bytes(), segment, len)) {
        return Ok(scanned);
    }
    let (scanned, is_clean) = from(segment, segment.start())?;
    if is_clean {
        let saved = sidecars.save(&file, KIND, &encode(&scanned, segment, len));
        if let Err(error) = saved {
            tracing::debug!(file = %segment.path.display(), %error, "transactions could not be saved");
        }
    }
    Ok(scanned)
}

/// Scans a segment from `start` to its end. Also returns whether it has no damage.
pub(super) fn from(segment: &Arc<Segment>, start: Start) -> Result<(Scanned, bool), LogError> {
    let mut scanner = segment.scan(start)?;
    let mut decoder = Decoder::default();
    let mut events = TxnEvents::default();
    let mut index: Option<Vec<AbortedTxn>> = None;
    let mut expected = start.expected;
    let mut before_gaps = Vec::new();
    let mut is_after_bad_marker = false;
    let is_clean = loop {
        let is_after_damage = scanner.at().context.is_after_damage || is_after_bad_marker;
        match scanner.step().map_err(|error| segment.error(error))? {
            Step::Batch { batch, .. } => {
                let event = TxnEvent::of(&batch, &mut decoder, &segment.limits());
                is_after_bad_marker = event.is_err();
                let Ok(event) = event else {
                    index.get_or_insert_with(|| segment.aborted_transactions());
                    continue;
                };
                if let Some(index) = &index {
                    add_lost(index, segment, (expected, batch.header.first_known()), &mut events);
                }
                if is_after_damage && expected < batch.header.first_known() {
                    before_gaps.push((lacks_indexes(segment).then(|| std::mem::take(&mut events)), expected));
                }
                if let Some(event) = event {
                    begin_as_indexed(index.as_deref().unwrap_or_default(), &event, &mut events);
                    events.add(event);
                }
                expected = batch.header.last_offset.next();
            }
            Step::Damage(_) => {
                index.get_or_insert_with(|| segment.aborted_transactions());
            }
            Step::End(tail) => break index.is_none() && tail == Tail::Clean,
        }
    };
    // Don't do this for an active segment: its next markers may not be written yet. If it is sealed during the scan, it is scanned
    // again later. A marker that can't be read is complete, so it is lost there too.
    let has_ended = start.is_sealed() || is_after_bad_marker;
    let lost = if is_clean || !has_ended { Vec::new() } else { segment.aborted_transactions() };
    add_lost(&lost, segment, (expected, start.next_segment_offset), &mut events);
    if !is_clean && has_ended && expected < start.next_segment_offset {
        before_gaps.push((lacks_indexes(segment).then(|| std::mem::take(&mut events)), expected));
    }
    Ok((Scanned { before_gaps, events, at: scanner.at() }, is_clean))
}

/// Whether the indexes of a segment were not kept or fetched. Otherwise a missing transaction index means that nothing was aborted.
pub(crate) fn lacks_indexes(segment: &Segment) -> bool {
    let indexes = [FileType::TxnIndex, FileType::OffsetIndex];
    !segment.has_files_beside() || indexes.into_iter().all(|index| segment.open_beside(index).is_none())
}

/// Adds ABORT markers that were lost in damage, with offsets from `gap.0` to below `gap.1`. Index entries that contradict the log are
/// ignored.
fn add_lost(index: &[AbortedTxn], segment: &Segment, gap: (Offset, Offset), events: &mut TxnEvents) {
    for entry in index.iter().filter(|entry| entry.last_offset >= gap.0 && entry.last_offset < gap.1) {
        // A transaction of an earlier segment may have more batches in this one.
        let is_carried = entry.first_offset < segment.min_offset() && !events.has_marker(entry.producer_id);
        if is_carried || events.open_since(entry.producer_id) == Some(entry.first_offset) {
            events.add(event_of(entry, TxnEventKind::Abort, entry.last_offset));
        }
    }
}

/// Handles a COMMIT marker that was lost in damage. If the index says that the aborted transaction began later than the open one, ends
/// the open one first.
fn begin_as_indexed(index: &[AbortedTxn], event: &TxnEvent, events: &mut TxnEvents) {
    if event.kind != TxnEventKind::Abort {
        return;
    }
    let is_match =
        |entry: &&AbortedTxn| entry.producer_id == event.producer && entry.last_offset == event.offset;
    let Some(entry) = index.iter().find(is_match) else { return };
    if events.open_since(event.producer).is_some_and(|since| since < entry.first_offset) {
        events.add(event_of(entry, TxnEventKind::Commit, entry.first_offset));
        events.add(event_of(entry, TxnEventKind::Data, entry.first_offset));
    }
}

const fn event_of(entry: &AbortedTxn, kind: TxnEventKind, offset: Offset) -> TxnEvent {
    let timestamp = crate::units::Timestamp::NONE;
    TxnEvent { kind, producer: entry.producer_id, epoch: -1, offset, timestamp }
}

fn encode(scanned: &Scanned, segment: &Segment, len: u64) -> Vec<u8> {
    let stored = Stored {
        version: VERSION.into(),
        zeros: 0.into(),
        len: len.into(),
        lower: segment.min_offset().0.into(),
        below: segment.next_segment_offset().0.into(),
        position: scanned.at.position.0.into(),
        expected: scanned.at.expected.0.into(),
    };
    [stored.as_bytes(), &scanned.events.encode()].concat()
}

/// Reads an entry of the cache. Returns `None` if the segment or its neighbours have changed.
fn load(bytes: &[u8], segment: &Segment, len: u64) -> Option<Scanned> {
    let (stored, events) = Stored::ref_from_prefix(bytes).ok()?;
    let is_same = stored.version.get() == VERSION
        && stored.len.get() == len
        && stored.lower.get() == segment.min_offset().0
        && stored.below.get() == segment.next_segment_offset().0;
    let events = TxnEvents::decode(events).filter(|_| is_same)?;
    let (position, expected) = (Position(stored.position.get()), Offset(stored.expected.get()));
    Some(Scanned {
        before_gaps: Vec::new(),
        events,
        at: Start::new(position, expected, segment.next_segment_offset()),
    })
}

#[cfg(test)]
mod tests {
    use std::num::NonZeroUsize;

    use super::*;
    use crate::format::batch::Limits;
    use crate::log::source::local::{LocalSource, segment_at};

    #[test]
    fn markers_are_not_taken_for_lost_if_the_segment_is_sealed_during_the_scan() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("00000000000000000010.log");
        let half = [10_i64.to_be_bytes().as_slice(), &100_i32.to_be_bytes(), &[0, 0, 0, 0, 2]].concat();
        std::fs::write(&path, half).unwrap();
        // Version 0, producer 7, first offset 3, marker at 12, last stable offset 13.
        let numbers = [7_i64, 3, 12, 13].map(i64::to_be_bytes).concat();
        std::fs::write(path.with_extension("txnindex"), [&[0, 0], numbers.as_slice()].concat()).unwrap();
        let metadata = std::fs::metadata(&path).unwrap();
        let source = LocalSource::of_files(NonZeroUsize::MIN, Limits::default());
        let info = segment_at(path, Offset(10), &metadata);
        let segment = Arc::new(Segment::new(info, Offset(10), Offset(i64::MAX), source));
        let markers = |start| from(&segment, start).unwrap().0.events.iter().count();
        let start = segment.start();
        segment.set_next_segment_offset(Offset(20));
        assert_eq!(markers(start), 0);
        assert_eq!(markers(segment.start()), 1);
    }
}
