//! Saves complete segment maps in the cache directory, and loads them. An entry has both summaries of a map, and then its layout.
//!
//! Both isolation levels share the entry of a segment without transactions. Any other has a second one for `read_committed`, which
//! begins with a checksum of the outcomes that the segment itself doesn't show.
//!
//! If the segment's records name schemas, the formats that depend on them have an entry of their own: the number of schemas (8 bytes),
//! their ids (18 bytes each), and the layout. Its fingerprints include those of the schemas. So a schema that arrives later renews only
//! these formats, and only in the segments that name it.

use std::collections::BTreeSet;

use crate::decode::SchemaId;
use crate::decode::places::without_waiting;
use crate::format::crc32c::crc32c;
use crate::log::LogError;
use crate::log::batches::scan::Start;
use crate::log::sidecar::{open_if_known, open_if_saved, with_saved_id};
use crate::log::transactions::events::TxnEvents;
use crate::units::{Offset, Position};
use crate::view::caches::layout::{Block, Layout};
use crate::view::caches::segment_map::{MeasuredBlocks, MeasuredEnd, SegmentMap};
use crate::view::caches::summary::Summary;
use crate::view::formats::format::Format;
use crate::view::records::snapshot::Snapshot;
use crate::view::scope::Isolation;

/// The names of the entries with all records, and without aborted ones.
const ALL: &str = "all";
const COMMITTED: &str = "committed";

/// Whether the check of an entry may read on to the markers of its last transactions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Lookahead {
    /// Not in a cluster, since that would be too slow for a `stat`.
    IfLocal,
    Always,
}

impl SegmentMap {
    /// Loads the map from the cache, if it was saved for the current content of the file.
    pub(super) fn load(&self, snapshot: &Snapshot, lookahead: Lookahead) {
        if !self.load_entry(snapshot, ALL, lookahead) && snapshot.isolation() == Isolation::ReadCommitted {
            self.load_entry(snapshot, COMMITTED, lookahead);
        }
    }

    /// Returns whether the entry fits.
    fn load_entry(&self, snapshot: &Snapshot, name: &str, lookahead: Lookahead) -> bool {
        let decode = || {
            let sidecars = snapshot.shared.sidecars.as_ref()?;
            let (file, len) = open_if_known(&self.segment)?;
            let payload = sidecars.load(&file, name)?;
            let (saved_outcomes, rest) = match name {
                COMMITTED => payload
                    .bytes()
                    .split_first_chunk()
                    .map(|(sum, rest)| (Some(u32::from_be_bytes(*sum)), rest))?,
                _ => (None, payload.bytes()),
            };
            let (summary, rest) = Summary::decode(rest)?;
            let (last, rest) = Summary::decode(rest)?;
            let (layout, saved_len) = Layout::decode(rest, &first_fingerprints(snapshot, &BTreeSet::new()))?;
            let events = events_of(&summary, &last);
            let is_too_slow =
                lookahead == Lookahead::IfLocal && snapshot.scans_nearby() && !events.open().is_empty();
            let fits = saved_len == len
                && saved_outcomes.is_some() == hides_records(snapshot, &events)
                && !is_too_slow
                && self.outcomes(snapshot, &events).ok()? == saved_outcomes
                && layout.blocks.last().is_none_or(|block| block.last() < snapshot.bound());
            fits.then_some((layout, summary, last, len))
        };
        decode()
            .map(|(layout, summary, last, len)| self.adopt(snapshot, layout, [summary, last], len))
            .is_some()
    }

    fn adopt(&self, snapshot: &Snapshot, layout: Layout, [summary, last]: [Summary; 2], len: u64) {
        // Another thread may have begun to measure, and would add its blocks to the loaded ones.
        let _turn = self.work.lock();
        if self.measured.read().at.is_some() {
            return;
        }
        snapshot.shared.counts.measurements_loaded.add(1);
        if let Some(last) = layout.blocks.last() {
            let (from, to) = last.span();
            self.segment.take_as_read(Position(from), Position(to));
        }
        let saved_columns = Some(layout.complete_columns());
        let position = layout.blocks.last().map_or(self.start.position, |block| Position(block.span().1));
        let expected = layout.blocks.last().map_or(self.start.expected, |block| block.last().next());
        let start = Start::new(position, expected, self.segment.next_segment_offset());
        let version = self.segment.version();
        let ended = Some(MeasuredEnd { len, bound: snapshot.bound(), at: start, unreadable: false, version });
        // The last block may grow, unless there is damage behind it. Then its summary was merged into the other.
        let open = last.batches > 0;
        let (at, after_damage, summarized) = (Some(start), false, layout.blocks.len());
        *self.measured.write() = MeasuredBlocks {
            layout,
            at,
            open,
            after_damage,
            ended,
            saved_columns,
            summary,
            last,
            summarized,
            has_loaded_decoded: false,
        };
    }

    /// Loads the map just before it is measured, if the check of its entry takes a fetch.
    pub(super) fn load_late(&self, snapshot: &Snapshot) {
        if snapshot.scans_nearby() && self.is_whole() && self.measured.read().at.is_none() {
            self.load(snapshot, Lookahead::Always);
        }
    }

    /// Saves the map in the cache if it is complete. A small segment's map is saved only by background work such as
    /// `topicfs index`, because `info` reads too little to count many small segments itself.
    pub(in crate::view) fn save(&self, snapshot: &Snapshot) {
        let Some(sidecars) = snapshot.shared.sidecars.as_ref().filter(|_| self.is_whole()) else { return };
        let open = if snapshot.is_background() { open_if_known } else { open_if_saved };
        let Some((file, len)) = open(&self.segment) else { return };
        let (plain, decoded) = {
            let mut measured = self.measured.write();
            let complete = measured.ended.is_some_and(|ended| {
                let has_all = ended.at.position.0 == len || ended.bound >= self.segment.next_segment_offset();
                ended.len == len && !ended.unreadable && ended.bound > self.last(&measured) && has_all
            });
            let spotless =
                !measured.after_damage && !measured.layout.blocks.iter().any(Block::is_after_damage);
            let columns = measured.layout.complete_columns();
            let is_news = measured.saved_columns.is_none_or(|saved| columns > saved);
            if !complete || !spotless || !is_news {
                return;
            }
            measured.saved_columns = Some(columns);
            let layout = measured.layout.encode(len, &first_fingerprints(snapshot, &self.schemas.lock()));
            let plain = [measured.summary.encode(), measured.last.encode(), layout].concat();
            (plain, self.encode_decoded(snapshot, &measured.layout, len))
        };
        let Ok(outcomes) = self.measured_outcomes(snapshot) else { return };
        let saved = match outcomes {
            None => sidecars.save(&file, ALL, &plain),
            Some(sum) => sidecars.save(&file, COMMITTED, &[sum.to_be_bytes().as_slice(), &plain].concat()),
        };
        let saved = saved.and_then(|()| {
            decoded.map_or(Ok(()), |bytes| sidecars.save(&file, &decoded_name(outcomes), &bytes))
        });
        match saved {
            Ok(()) => snapshot.shared.counts.measurements_saved.add(1),
            Err(error) => {
                tracing::debug!(file = %self.segment.path.display(), %error, "a measurement could not be saved");
            }
        }
    }

    /// Like [`Self::load_decoded`], for a `stat`: only if the schemas are at hand.
    pub(super) fn load_decoded_if_near(&self, snapshot: &Snapshot, format: Option<Format>) {
        without_waiting(|| self.load_decoded(snapshot, format));
    }

    /// Loads the formats that depend on schemas, when the first of them is needed. Other formats never wait for a schema.
    pub(super) fn load_decoded(&self, snapshot: &Snapshot, format: Option<Format>) -> Result<(), LogError> {
        let is_due = |measured: &MeasuredBlocks| {
            measured.saved_columns.is_some()
                && !measured.has_loaded_decoded
                && measured.layout.measured(format) == 0
        };
        if format.and_then(|format| snapshot.renderer.schemas_for(format)).is_none()
            || !is_due(&self.measured.read())
        {
            return Ok(());
        }
        let (file, len) = self.segment.open()?;
        let file = with_saved_id(&self.segment, file);
        let kind = decoded_name(self.measured_outcomes(snapshot)?);
        let payload = snapshot.shared.sidecars.as_ref().and_then(|sidecars| sidecars.load(&file, &kind));
        let (ids, layout) =
            payload.as_ref().and_then(|payload| decode_ids(payload.bytes())).unwrap_or_default();
        snapshot.prepare(format, &ids)?;
        let saved = Layout::decode(layout, &snapshot.renderer.fingerprints_with_schemas(&ids));
        self.schemas.lock().extend(ids);
        // A thread that is measuring would replace the end of a format that it didn't see.
        let _turn = self.work.lock();
        let mut measured = self.measured.write();
        let adopted = saved
            .filter(|(_, saved_len)| *saved_len == len)
            .map_or(0, |(saved, _)| measured.layout.adopt(saved));
        measured.saved_columns = measured.saved_columns.map(|columns| columns + adopted);
        measured.has_loaded_decoded = true;
        Ok(())
    }

    /// Returns the entry for the formats that depend on schemas. `None` if none of them is measured to the end.
    fn encode_decoded(&self, snapshot: &Snapshot, layout: &Layout, len: u64) -> Option<Vec<u8>> {
        let ids = Some(self.schemas.lock()).filter(|ids| !ids.is_empty())?;
        let fingerprints = snapshot.renderer.fingerprints_with_schemas(&ids);
        fingerprints.iter().find(|(format, _)| layout.measured(Some(*format)) == layout.blocks.len())?;
        let count = (ids.len() as u64).to_be_bytes().into_iter();
        Some(
            count
                .chain(ids.iter().flat_map(|id| id.to_bytes()))
                .chain(layout.encode(len, &fingerprints))
                .collect(),
        )
    }

    fn last(&self, measured: &MeasuredBlocks) -> Offset {
        measured.layout.blocks.last().map_or(self.start.expected, Block::last)
    }

    fn measured_outcomes(&self, snapshot: &Snapshot) -> Result<Option<u32>, LogError> {
        let events = {
            let measured = self.measured.read();
            events_of(&measured.summary, &measured.last)
        };
        self.outcomes(snapshot, &events)
    }

    /// Returns a checksum of the outcomes that a segment with these events doesn't show itself. `None` if all its records are visible.
    fn outcomes(&self, snapshot: &Snapshot, events: &TxnEvents) -> Result<Option<u32>, LogError> {
        if !hides_records(snapshot, events) {
            return Ok(None);
        }
        let (segment, visibility) = (&*self.segment, snapshot.visibility(&self.segment)?);
        let mut numbers = Vec::new();
        for open in events.open() {
            let offsets = open.offset..segment.next_segment_offset();
            numbers.push(visibility.outcome(snapshot, segment, open.producer, offsets)? as i64);
        }
        // A cut hides transactions whatever their markers say.
        if let Some(all) = snapshot.transactions() {
            let aborted = all.aborted_between(segment.min_offset(), segment.next_segment_offset());
            numbers.extend(aborted.iter().flat_map(|txn| [txn.producer.0, txn.first.0, txn.last.0]));
        }
        Ok(Some(crc32c(&Vec::from_iter(numbers.into_iter().flat_map(i64::to_be_bytes)))))
    }
}

fn events_of(summary: &Summary, last: &Summary) -> TxnEvents {
    let mut events = summary.transactions.clone();
    events.extend(&last.transactions);
    events
}

/// Whether the isolation level matters for a segment with these events.
fn hides_records(snapshot: &Snapshot, events: &TxnEvents) -> bool {
    snapshot.isolation() == Isolation::ReadCommitted && !events.is_empty()
}

fn decoded_name(outcomes: Option<u32>) -> String {
    outcomes.map_or_else(|| format!("decoded-{ALL}"), |sum| format!("decoded-{COMMITTED}-{sum:08x}"))
}

/// Returns the fingerprints of the formats in the first entry, for a segment whose records name these schemas.
fn first_fingerprints(snapshot: &Snapshot, ids: &BTreeSet<SchemaId>) -> Vec<(Format, u32)> {
    let mut fingerprints = snapshot.renderer.fingerprints_without_schemas();
    if ids.is_empty() {
        fingerprints.extend(snapshot.renderer.fingerprints_with_schemas(ids));
    }
    fingerprints
}

/// Splits the result of [`SegmentMap::encode_decoded`] into the ids and the layout.
fn decode_ids(bytes: &[u8]) -> Option<(BTreeSet<SchemaId>, &[u8])> {
    let (count, rest) = bytes.split_first_chunk()?;
    let (ids, layout) =
        rest.split_at_checked(usize::try_from(u64::from_be_bytes(*count)).ok()?.checked_mul(SchemaId::LEN)?)?;
    Some((ids.as_chunks().0.iter().map(SchemaId::from_bytes).collect::<Option<_>>()?, layout))
}
