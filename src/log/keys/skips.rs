//! Finds the offsets that a search for a key needn't read. It uses only the part of the index that exists.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use super::batch::batch;
use super::entries::Entries;
use super::entry::{DAMAGE, Entry, MISFITS};
use super::index::KeyIndex;
use super::ranges::Ranges;
use super::run::Merged;
use super::run_set::RunSet;
use crate::log::LogError;
use crate::log::partition::Partition;
use crate::log::segment::Segment;
use crate::log::sidecar::Sidecars;
use crate::units::Offset;

/// So many batches of a key are read one by one, however near they are to each other.
const SINGLE_BATCHES: usize = 64;
/// A key with more than [`SINGLE_BATCHES`] batches is read in ranges. A range includes gaps up to this size, to save round trips.
const NEAR_BYTES: f64 = 2e6;

impl KeyIndex {
    /// Returns offsets whose records have none of these hashes. The index of a cluster must be confirmed. A corrupt index is
    /// deleted, and rules nothing out. Neither does one that has any of the [`MISFITS`] among the hashes.
    pub(crate) fn skips(
        &self,
        partition: &Partition,
        hashes: &[u64],
        cache: Option<&Sidecars>,
    ) -> Result<Ranges, LogError> {
        if !partition.is_live() {
            return self.skips_on_disk(partition, hashes, cache);
        }
        let mut stretches = self.stretches.lock();
        let places = stretches.entries(Vec::new()).places(hashes, stretches.offset_bytes());
        let Ok(Some(places)) = places.inspect_err(|_| stretches.discard()) else {
            return Ok(Ranges::default());
        };
        let places = places.into_iter().map(|(first, end)| first.first_fetched_offset()..end);
        Ok(stretches.covered().without(&places.collect()))
    }

    fn skips_on_disk(
        &self,
        partition: &Partition,
        hashes: &[u64],
        cache: Option<&Sidecars>,
    ) -> Result<Ranges, LogError> {
        let segments = partition.segments()?;
        let mut saved = RunSet::default();
        saved.load(&self.space, partition, &segments, cache);
        // How much of an upload is read depends on the next one.
        let covered =
            Vec::from_iter(segments.iter().filter(|one| saved.has_scanned(one) && !one.is_tiered()));
        let found = Entries::new(saved.runs().into()).places(hashes, offset_bytes(&covered));
        let Ok(Some(found)) = found.inspect_err(|_| saved.discard()) else { return Ok(Ranges::default()) };
        let mut places = Vec::new();
        for (first, end) in found {
            let batch = batch(partition, &first)?;
            // A compressed message set tells only its last offset.
            let start =
                batch.map_or(end, |batch| batch.header.base_offset.unwrap_or(batch.segment.min_offset()));
            places.push(start..end);
        }
        Ok(covered.into_iter().map(offsets_of).collect::<Ranges>().without(&places.into_iter().collect()))
    }
}

impl Entries {
    /// Returns the entries with these hashes in groups that are read in one go: the first entry of each, and the offset after it.
    /// `None` if there is damage or a key of the wrong type. A reader has to meet those to report them.
    fn places(&self, hashes: &[u64], offset_bytes: f64) -> io::Result<Option<Vec<(Entry, Offset)>>> {
        for fault in hashes.iter().filter(|hash| MISFITS.contains(hash)).chain([&DAMAGE]) {
            if self.first_from(*fault, Offset(0))?.is_some() {
                return Ok(None);
            }
        }
        let near = (NEAR_BYTES / offset_bytes) as u64;
        let mut all = Vec::new();
        for hash in hashes {
            let mut own: Vec<(Entry, Offset)> = Vec::new();
            for entry in Merged::new(self.runs.iter(), (*hash, 0))? {
                let Some(entry) = Some(entry?).filter(|entry| entry.hash() == *hash) else { break };
                let are_many = own.len() > SINGLE_BATCHES;
                match own.last_mut() {
                    Some((_, end)) if are_many && entry.offset().0.abs_diff(end.0) <= near => {
                        *end = entry.offset().next();
                    }
                    _ => own.push((entry, entry.offset().next())),
                }
            }
            all.append(&mut own);
        }
        Ok(Some(all))
    }
}

fn offsets_of(segment: &Arc<Segment>) -> Range<Offset> {
    segment.min_offset()..segment.next_segment_offset()
}

fn offset_bytes(segments: &[&Arc<Segment>]) -> f64 {
    let bytes: u64 = segments.iter().map(|segment| segment.len_now()).sum();
    let offsets: f64 =
        segments.iter().map(|one| one.next_segment_offset().0.abs_diff(one.min_offset().0) as f64).sum();
    bytes as f64 / offsets.max(1.0)
}
