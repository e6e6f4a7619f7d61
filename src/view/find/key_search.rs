//! Lets `--key` use the index of `by-key`.
//!
//! A search skips the offsets that the index rules out, and reads the others as it would without an index. In a live cluster it
//! adds those to the index on its way. So its first records don't wait for a whole index, and its cost stays that of one scan.

use std::ops::Range;
use std::sync::Arc;

use crate::decode::Way;
use crate::log::LogError;
use crate::log::keys::hash::hash;
use crate::log::keys::{self, Collector, Ranges};
use crate::log::partition::{ALL_OFFSETS, announce, look_at_all};
use crate::log::source::live::Detail;
use crate::units::Offset;
use crate::view::records::partition_view::{KEY_TYPES, PartitionView};
use crate::view::records::snapshot::Snapshot;

/// The search for a key in one partition. It saves the index when it is dropped.
#[derive(Debug)]
pub(crate) struct KeySearch {
    view: Arc<PartitionView>,
    /// The offsets that can't have the key.
    pub(crate) skips: Ranges,
}

/// Prepares `by-key` in these logs, and returns the offsets that it may have to index.
pub(crate) fn prepare_look_ups<'a>(
    logs: &[&'a Snapshot],
) -> Result<Vec<(&'a Snapshot, Range<Offset>)>, LogError> {
    if !logs.iter().any(|log| log.partition.is_live()) {
        return Ok(logs.iter().map(|log| (*log, ALL_OFFSETS)).collect());
    }
    look_at_all(logs.iter().map(|log| &*log.partition), Detail::Offsets);
    let whole =
        logs.iter().map(|log| Ok(log.start()?..log.end_of_keys()?)).collect::<Result<Vec<_>, LogError>>()?;
    confirm_indexes(logs)?;
    let mut unindexed = Vec::new();
    let mut wants = Vec::new();
    for (log, whole) in logs.iter().zip(whole) {
        let holes = log.keys().holes_in(whole.clone()).unwrap_or_default();
        // Whole logs are read one after the other. New records are few, and each partition's would take a round trip.
        wants
            .extend(holes.first().filter(|hole| **hole != whole).map(|hole| (&*log.partition, hole.clone())));
        unindexed.extend(holes.into_iter().map(|hole| (*log, hole)));
    }
    announce(wants);
    Ok(unindexed)
}

fn confirm_indexes(logs: &[&Snapshot]) -> Result<(), LogError> {
    let fetched = logs.iter().filter(|log| log.partition.is_live());
    let indexes = Vec::from_iter(fetched.map(|log| (log.keys(), &*log.partition)));
    keys::confirm_all(&indexes, logs.first().and_then(|first| first.shared.sidecars.as_ref()))
}

impl KeySearch {
    /// Returns a search for each log in which the index can serve the key, which is named as in `by-key`. After an error a log is
    /// searched without its index, and its reader reports the error if it lasts.
    pub(crate) fn in_all(logs: &[&Snapshot], name: &[u8]) -> Vec<Option<Arc<Self>>> {
        let hashes = Vec::from_iter(
            logs.iter().map(|log| log.shared.sidecars.as_ref().and_then(|_| hashes_of(log, name))),
        );
        let served = logs.iter().zip(&hashes).filter(|(_, hashes)| hashes.is_some());
        let is_confirmed = confirm_indexes(&Vec::from_iter(served.map(|(log, _)| *log))).is_ok();
        let search = |(log, hashes): (&&Snapshot, Option<Vec<u64>>)| {
            Self::new(&log.listed_anew(), &hashes.filter(|_| is_confirmed)?).map(Arc::new)
        };
        logs.iter().zip(hashes).map(search).collect()
    }

    fn new(log: &Snapshot, hashes: &[u64]) -> Option<Self> {
        let skips = log.keys().skips(&log.partition, hashes, log.shared.sidecars.as_ref()).ok()?;
        // A reader has to meet a hole between segments to report it.
        let is_whole = skips.is_empty() || log.holes_in(&ALL_OFFSETS).ok()?.is_empty();
        is_whole.then(|| Self { view: log.view().clone(), skips })
    }

    /// Returns the collector for a reader that begins at `start`. Files are only indexed by `by-key` and `topicfs index`.
    pub(crate) fn collector(&self, start: Offset) -> Option<Collector> {
        self.view.partition.is_live().then(|| self.view.keys().collector(start))
    }

    /// See [`KeyIndex::learn`](keys::KeyIndex::learn).
    pub(crate) fn learn(&self, collector: &mut Collector) -> bool {
        let cache = self.view.shared.sidecars.as_ref();
        cache.is_some_and(|cache| self.view.keys().learn(&self.view.partition, collector, cache))
    }
}

impl Drop for KeySearch {
    fn drop(&mut self) {
        let cache = self.view.shared.sidecars.as_ref();
        cache.inspect(|cache| self.view.keys().save(&self.view.partition, cache));
    }
}

impl PartitionView {
    /// Whether the index of a cluster has met keys that may name a schema, and there is a place to look it up.
    pub(crate) fn has_met_decodable_keys(&self) -> bool {
        let has_places = self.renderer.schemas.as_ref().is_some_and(|schemas| schemas.has_places());
        has_places && self.partition.is_live() && self.keys().has_met_framed_keys()
    }
}

/// Returns the hashes of all entries whose batches `--key` has to see. `None` if any key may be shown as this name.
fn hashes_of(view: &PartitionView, name: &[u8]) -> Option<Vec<u64>> {
    if view.may_show_key_if(name, || Ok(false)).ok()? {
        return None;
    }
    let renderer = &view.renderer;
    let spellings = renderer.schemas.as_ref().map(|schemas| schemas.key_texts(name));
    let mut hashes = Vec::new();
    for text in spellings.iter().flat_map(|texts| texts.iter()).map(|text| &**text).chain([name]) {
        hashes.push(hash(text));
        hashes.extend(renderer.stored_keys(text).iter().map(|stored| hash(stored)));
    }
    match renderer.encodings.key.way() {
        _ if renderer.encodings.key.is_plain() => {}
        Way::As(plain) => hashes.push(keys::MISFITS.zip(KEY_TYPES).find(|(_, own)| *own == plain)?.0),
        Way::IfPossible | Way::WithSchema => hashes.push(keys::FRAMED),
    }
    hashes.extend(renderer.may_name_payload(name).then_some(keys::ENVELOPED));
    hashes.sort_unstable();
    hashes.dedup();
    Some(hashes)
}
