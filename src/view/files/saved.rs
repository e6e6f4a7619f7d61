//! Saves complete segment maps in the cache directory, and loads them. An entry has both summaries of a map, and then its layout.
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
use crate::units::{Offset, Position};
use crate::view::caches::layout::{Block, Layout};
use crate::view::caches::segment_map::{MeasuredBlocks, MeasuredEnd, SegmentMap};
use crate::view::caches::summary::Summary;
use crate::view::formats::format::Format;
use crate::view::records::snapshot::Snapshot;

impl SegmentMap {
    /// Loads the map from the cache, if it was saved for the current content of the file.
    pub fn load(&self, snapshot: &Snapshot) {
        let Some(sidecars) = &snapshot.shared.sidecars else { return };
        let Some((file, len)) = open_if_known(&self.segment) else { return };
        let Ok(kind) = self.kind(snapshot) else { return };
        let Some(payload) = sidecars.load(&file, &kind) else { return };
        let Some((summary, rest)) = Summary::decode(payload.bytes()) else { return };
        let Some((last, rest)) = Summary::decode(rest) else { return };
        let layout = Layout::decode(rest, &first_fingerprints(snapshot, &BTreeSet::new()));
        let Some((layout, _)) = layout.filter(|(_, saved_len)| *saved_len == len) else { return };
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

    /// Loads the map just before it is measured, if the name of its entry takes a scan. That would be too slow for a `stat`.
    pub(super) fn load_late(&self, snapshot: &Snapshot) {
        if snapshot.scans_nearby() && self.is_whole() && self.measured.read().at.is_none() {
            self.load(snapshot);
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
                ended.len == len && !ended.unreadable && ended.bound > self.last(&measured)
            });
            let spotless = !measured.layout.blocks.iter().any(Block::is_after_damage);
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
        let Ok(kind) = self.kind(snapshot) else { return };
        let saved = sidecars.save(&file, &kind, &plain).and_then(|()| {
            decoded.map_or(Ok(()), |bytes| sidecars.save(&file, &format!("decoded-{kind}"), &bytes))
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
        let kind = format!("decoded-{}", self.kind(snapshot)?);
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

    /// The name of the cache entry. Under `read_committed` it depends on the aborted transactions.
    fn kind(&self, snapshot: &Snapshot) -> Result<String, LogError> {
        Ok(match snapshot.outcomes_in(&self.segment)? {
            None => "all".to_owned(),
            Some(outcomes) => {
                let aborted =
                    outcomes.aborted_between(self.segment.min_offset(), self.segment.next_segment_offset());
                let mut bytes =
                    snapshot.bound().min(self.segment.next_segment_offset()).0.to_be_bytes().to_vec();
                for txn in aborted {
                    for number in [txn.producer.0, txn.first.0, txn.last.0] {
                        bytes.extend_from_slice(&number.to_be_bytes());
                    }
                }
                format!("committed-{:08x}", crc32c(&bytes))
            }
        })
    }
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
