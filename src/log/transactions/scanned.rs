//! Scans a segment for transactions. The results for sealed segments are saved in the cache.
//!
//! The transaction index can't replace the scan: if an entry is missing, only the log shows it, and records of an aborted transaction
//! would become visible. The index is only used where the log is damaged, and only for the entries that it has. A missing entry proves
//! no commit, since the index may be lost, outdated, or rebuilt from the damaged log.
//!
//! Format in the cache, big-endian: version (4 bytes), zeros (4), file length (8), first possible offset (8), base offset of the next
//! segment (8), position (8) and offset (8) at which the scan ended, then events.

use std::ops::Range;
use std::sync::Arc;

use zerocopy::byteorder::big_endian::{I64, U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::format::batch::{Decoder, HEADER_V2_LEN, Header, Prefix};
use crate::format::index::AbortedTxn;
use crate::log::LogError;
use crate::log::batches::scan::{Damage, Start, Step, Tail};
use crate::log::segment::Segment;
use crate::log::sidecar::{Sidecars, open_if_final};
use crate::log::transactions::events::{TxnEvent, TxnEventKind, TxnEvents};
use crate::log::transactions::outcomes::TransactionOutcomes;
use crate::storage::files::read_full;
use crate::units::{Offset, Position};

/// The kind of these entries in the cache.
const KIND: &str = "transactions";
const VERSION: u32 = 2;
/// The length of every transaction marker that Kafka writes.
const MARKER_BYTES: u64 = 78;

/// The result of a scan to the end of a segment.
#[derive(Debug)]
pub(super) struct Scanned {
    /// For each place that may have had an unknown marker: the events before it, and its first offset.
    pub(super) before_gaps: Vec<(TxnEvents, Offset)>,
    /// All later events.
    pub(super) events: TxnEvents,
    /// Where the scan ended, and the next one continues.
    pub(super) at: Start,
}

impl Scanned {
    pub(super) fn apply_to(&self, outcomes: &mut TransactionOutcomes) {
        for (events, gap) in &self.before_gaps {
            events.iter().for_each(|event| outcomes.apply(&event));
            outcomes.abort_at_gap(*gap);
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
    let mut bad_marker_end = None;
    let tail = loop {
        let is_after_damage = scanner.at().context.is_after_damage || bad_marker_end.is_some();
        match scanner.step().map_err(|error| segment.error(error))? {
            Step::Batch { batch, .. } => {
                let event = TxnEvent::of(&batch, &mut decoder, &segment.limits());
                bad_marker_end = event.is_err().then(|| batch.header.last_offset.next());
                let Ok(event) = event else {
                    index.get_or_insert_with(|| segment.aborted_transactions());
                    continue;
                };
                let (entries, first) = (index.as_deref().unwrap_or_default(), batch.header.first_known());
                if is_after_damage {
                    before_gaps.extend(pass_lost(entries, segment, expected..first, &mut events));
                }
                if let Some(event) = event {
                    if let Some(before) =
                        before_gaps.last_mut().filter(|_| !events.has_marker(event.producer))
                    {
                        commit_as_indexed(entries, &event, before);
                    }
                    events.add(event);
                }
                expected = batch.header.last_offset.next();
            }
            Step::Damage(damage) => {
                index.get_or_insert_with(|| segment.aborted_transactions());
                expected = end_of_data_in(segment, &damage, expected)?.unwrap_or(expected);
            }
            Step::End(tail) => break tail,
        }
    };
    let is_clean = index.is_none() && tail == Tail::Clean;
    // Don't do this for an active segment: its next markers may not be written yet. If it is sealed during the scan, it is scanned
    // again later. A marker that can't be read is complete, so it is lost there too.
    let end = if start.is_sealed() { Some(start.next_segment_offset) } else { bad_marker_end };
    if let Some(end) = end.filter(|_| !is_clean) {
        if let Tail::Bad(damage) = &tail {
            expected = end_of_data_in(segment, damage, expected)?.unwrap_or(expected);
        }
        before_gaps.extend(pass_lost(&segment.aborted_transactions(), segment, expected..end, &mut events));
    }
    Ok((Scanned { before_gaps, events, at: scanner.at() }, is_clean))
}

/// Returns the offset behind corrupt bytes that are a single batch of records from `first` on, and thus hide no marker. No checksum
/// vouches for its header, but the length and the first offset have to fit.
pub(super) fn end_of_data_in(
    segment: &Segment,
    damage: &Damage,
    first: Offset,
) -> Result<Option<Offset>, LogError> {
    let mut bytes = [0; HEADER_V2_LEN];
    read_full(&segment.open()?.0, &mut bytes, damage.position.0).map_err(|error| segment.error(error))?;
    let len = Prefix::read(&bytes).and_then(|prefix| prefix.entry_len()).map(|len| len as u64);
    let header = Header::peek(&bytes).ok().filter(|_| len == Some(damage.len) && damage.len != MARKER_BYTES);
    let of_records = header.filter(|header| !header.is_control && header.base_offset == Some(first));
    Ok(of_records.map(|header| header.last_offset.next()))
}

/// Adds the ABORT markers that the index has at lost offsets. Entries that contradict the log are ignored. Unless these markers account
/// for all of the offsets, it takes the events so far, and returns them with the gap.
fn pass_lost(
    index: &[AbortedTxn],
    segment: &Segment,
    lost: Range<Offset>,
    events: &mut TxnEvents,
) -> Option<(TxnEvents, Offset)> {
    let mut known = 0;
    for entry in index.iter().filter(|entry| lost.contains(&entry.last_offset)) {
        // A transaction of an earlier segment may have more batches in this one.
        let is_carried = entry.first_offset < segment.min_offset() && !events.has_marker(entry.producer_id);
        if is_carried || events.open_since(entry.producer_id) == Some(entry.first_offset) {
            events.add(event_of(entry, TxnEventKind::Abort, entry.last_offset));
            known += 1;
        }
    }
    (lost.start.plus(known) < lost.end).then(|| (std::mem::take(events), lost.start))
}

/// Takes a producer's first marker behind a gap. If the index says that it aborts a later transaction, the index was written while the
/// earlier one still had its marker. So that was a COMMIT, unless the index lists it.
fn commit_as_indexed(index: &[AbortedTxn], marker: &TxnEvent, (before, gap): &mut (TxnEvents, Offset)) {
    if marker.kind != TxnEventKind::Abort {
        return;
    }
    let next = index.iter().find(|entry| entry.producer_id == marker.producer && entry.last_offset >= *gap);
    if let Some(entry) = next.filter(|entry| entry.last_offset == marker.offset && entry.first_offset > *gap)
    {
        before.add(event_of(entry, TxnEventKind::Commit, *gap));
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
        let markers = |start| {
            let Scanned { before_gaps, events, .. } = from(&segment, start).unwrap().0;
            before_gaps.iter().flat_map(|(before, _)| before.iter()).chain(events.iter()).count()
        };
        let start = segment.start();
        segment.set_next_segment_offset(Offset(20));
        assert_eq!(markers(start), 0);
        assert_eq!(markers(segment.start()), 1);
    }
}
