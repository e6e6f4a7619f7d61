//! Lists the keys whose latest record is no tombstone.
//!
//! Keys are sorted by their hashes. So a listing can stop anywhere and continue later without remembering the keys that
//! it has returned. It uses the index as it was at the beginning, so that each key is listed once even if the log
//! grows. If two keys have the same hash, which happens for one in 10^12 pairs, only the later one is listed.

use std::collections::HashMap;

use crate::log::LogError;
use crate::log::keys::hash::hash;
use crate::log::keys::{self, Entries, Entry};
use crate::log::partition::ALL_OFFSETS;
use crate::log::source::live::Recheck;
use crate::units::Offset;
use crate::view::error::ViewError;
use crate::view::find::keys::{Bounds, Failure, Index, SearchedKey};
use crate::view::records::snapshot::Snapshot;
use crate::view::records::visible::Visible;
use crate::view::scope::Isolation;

/// A page fails if the cleaner overtakes it this often.
const MAX_OVERTAKINGS: usize = 10;

/// The keys of a partition at one moment.
#[derive(Debug, Clone)]
pub struct KeysAt {
    entries: Entries,
    bounds: Bounds,
    generation: u64,
    pub(in crate::view) isolation: Isolation,
}

/// A key that has a value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LiveKey {
    /// The hash of the key, by which the listing is sorted.
    pub hash: u64,
    /// The offset of its latest record.
    pub offset: Offset,
    /// The key's bytes.
    pub key: Vec<u8>,
}

/// Some keys, sorted by hash.
#[derive(Debug, Clone, Default)]
pub struct KeyPage {
    /// The keys of the page. Their number depends on how hashes are divided into pages.
    pub keys: Vec<LiveKey>,
    /// The hash at which the next page begins; `None` at the end.
    pub next: Option<u64>,
}

impl Snapshot {
    /// Returns the current keys.
    ///
    /// # Errors
    /// If the log can't be read, or if building the index fails.
    pub fn keys_at(&self) -> Result<KeysAt, ViewError> {
        self.with_keys(Index::Stored, |snapshot, entries| {
            snapshot.check_keys_from(ALL_OFFSETS.start, entries)?;
            let bounds = snapshot.bounds()?;
            snapshot.check_keys_before(snapshot.limit())?;
            let end = bounds.end.min(snapshot.partition.log_end()?);
            Ok(KeysAt {
                entries: entries.clone(),
                bounds: Bounds { end, ..bounds },
                generation: snapshot.generation()?,
                isolation: snapshot.isolation(),
            })
        })
    }

    /// Returns about `count` keys from the hash `from` on. Keys for whose hashes `place` returns the same value are
    /// never divided between two pages.
    ///
    /// # Errors
    /// If the log can't be read.
    pub fn live_keys(
        &self,
        at: &KeysAt,
        from: u64,
        count: usize,
        place: fn(u64) -> u64,
    ) -> Result<KeyPage, ViewError> {
        let index_error = |error| ViewError::Log(keys::index_error(&self.partition, error));
        let (mut latest, mut next): (Vec<Entry>, _) = (Vec::new(), None);
        for entry in at.entries.in_order(from.max(keys::FIRST_KEY_HASH)).map_err(index_error)? {
            let entry = entry.map_err(index_error)?;
            let is_enough = latest.len() >= count;
            match latest.last_mut() {
                Some(last) if last.hash() == entry.hash() => *last = entry,
                Some(last) if is_enough && place(last.hash()) != place(entry.hash()) => {
                    next = Some(entry.hash());
                    break;
                }
                _ => latest.push(entry),
            }
        }
        latest.sort_unstable_by_key(Entry::offset);
        let mut keys = self.of_entries(at, &latest).map_err(|failure| match failure {
            Failure::Index(error) => index_error(error),
            Failure::View(error) => error,
        })?;
        keys.sort_by_key(|key| key.hash);
        Ok(KeyPage { keys, next })
    }

    /// Returns the keys of index entries, which must be sorted by offset. Each batch is read once.
    fn of_entries(&self, at: &KeysAt, latest: &[Entry]) -> Result<Vec<LiveKey>, Failure> {
        let (mut keys, mut gone, mut rest) = (Vec::new(), Vec::new(), latest);
        let removed = self.partition.removed_among(latest.iter().map(Entry::offset), Recheck::InDoubt)?;
        while let Some((first, last)) = rest.first().zip(rest.last()) {
            if self.partition.is_live() && first.offset() >= self.start()? {
                // Most batches have some key of the page, so they are fetched ahead.
                self.partition.fetch_segment(first.offset()..last.offset().next())?;
            }
            let found = keys::batch(&self.partition, first)?;
            let last = found.as_ref().map_or(first.offset(), |found| found.header.last_offset);
            let count = rest.partition_point(|entry| entry.offset() <= last).max(1);
            let (of_batch, behind) = rest.split_at_checked(count).unwrap_or((rest, &[]));
            rest = behind;
            let mut last_records: HashMap<u64, Option<LiveKey>> = match &found {
                Some(found) => self.with_records(found, None, at.bounds.range(), |records, _| {
                    last_records(records, of_batch)
                })?,
                None => None,
            }
            .unwrap_or_default();
            for entry in of_batch {
                let known = last_records.remove(&entry.hash());
                let known = known.filter(|_| !removed.contains(entry.offset().0.cast_unsigned()));
                match known.map_or_else(|| self.older(at, entry.hash()), |known| Ok(Some(known)))? {
                    Some(known) => keys.extend(known),
                    None => gone.push(entry.hash()),
                }
            }
        }
        keys.extend(self.replacements(at.clone(), gone)?);
        self.warn_of_mixed_replicas();
        Ok(keys)
    }

    /// Returns the keys that have a value again, after the cleaner has removed the records that `at` knows of.
    fn replacements(&self, mut at: KeysAt, mut gone: Vec<u64>) -> Result<Vec<LiveKey>, Failure> {
        let mut keys = Vec::new();
        for _ in 0..MAX_OVERTAKINGS {
            if gone.is_empty() || !self.is_overtaken(&at)? {
                return Ok(keys);
            }
            let snapshot = self.view().snapshot(at.isolation)?;
            at = snapshot.keys_at()?;
            for hash in std::mem::take(&mut gone) {
                match snapshot.older(&at, hash)? {
                    Some(latest) => keys.extend(latest),
                    None => gone.push(hash),
                }
            }
            // The later records of a live cluster were fetched just now, and its cleaner doesn't change the cache.
            if self.partition.is_live() {
                return Ok(keys);
            }
        }
        Err(self.partition.stale().into())
    }

    /// Whether the cleaner may have used records that `at` doesn't know of.
    fn is_overtaken(&self, at: &KeysAt) -> Result<bool, LogError> {
        if self.partition.is_live() {
            return Ok(self.partition.known_compaction().log_end.is_some_and(|end| end > at.bounds.end));
        }
        Ok(self.listed_anew().generation()? != at.generation)
    }

    /// Returns the key with this hash if its latest index entry is outside the visible range, but an earlier one is
    /// inside. The outer `None` means that the key has no record there, and the inner one stands for a tombstone.
    fn older(&self, at: &KeysAt, number: u64) -> Result<Option<Option<LiveKey>>, Failure> {
        let is_match = |key: &[u8]| hash(key) == number;
        self.latest(&at.entries, at.bounds, number, SearchedKey::new(number, &is_match), &mut |record, _| {
            let key = record.key.filter(|_| record.value.is_some());
            key.map(|key| LiveKey { hash: number, offset: record.offset, key: key.to_vec() })
        })
    }
}

/// Returns for each wanted hash the key of its last record, if that record has a value.
fn last_records(records: &mut Visible<'_>, wanted: &[Entry]) -> HashMap<u64, Option<LiveKey>> {
    let wanted: std::collections::HashSet<u64> = wanted.iter().map(Entry::hash).collect();
    let mut last = HashMap::new();
    for record in records {
        let Some(key) = record.key else { continue };
        let number = hash(key);
        if wanted.contains(&number) {
            let live = || LiveKey { hash: number, offset: record.offset, key: key.to_vec() };
            last.insert(number, record.value.map(|_| live()));
        }
    }
    last
}
