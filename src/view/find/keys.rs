//! Finds records by key: the latest one, and the batches that have others.

use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::format::record::Record;
use crate::log::LogError;
use crate::log::gap::Gap;
use crate::log::keys::hash::hash;
use crate::log::keys::{self, BuildOptions, Entries, Entry, KeyIndex};
use crate::log::partition::ALL_OFFSETS;
use crate::log::retry::Attempts;
use crate::log::source::live::Recheck;
use crate::units::Offset;
use crate::view::error::ViewError;
use crate::view::find::shown_key::ShownKey;
use crate::view::formats::format::Format;
use crate::view::formats::record_json::RecordPlace;
use crate::view::formats::renderer::Renderer;
use crate::view::records::partition_view::PartitionView;
use crate::view::records::snapshot::Snapshot;

/// For this long, look-ups of keys trust that a sound log has lost no segment.
const LOSSES_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The key to look for.
#[derive(Clone, Copy)]
pub struct SearchedKey<'a> {
    by: By<'a>,
    format: Option<Format>,
    /// Records with these bytes as their key don't count.
    except: &'a [Vec<u8>],
}

#[derive(Clone, Copy)]
enum By<'a> {
    Stored { hash: u64, is_match: &'a dyn Fn(&[u8]) -> bool },
    Shown(&'a ShownKey),
}

/// The two indexes of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Index {
    Stored,
    Shown,
}

impl<'a> SearchedKey<'a> {
    /// Looks for the key with this `hash` for which `is_match` returns true.
    pub const fn new(hash: u64, is_match: &'a dyn Fn(&[u8]) -> bool) -> Self {
        Self { by: By::Stored { hash, is_match }, format: None, except: &[] }
    }

    /// Looks for the keys that are decoded to one of these texts.
    pub(crate) const fn shown(key: &'a ShownKey) -> Self {
        Self { by: By::Shown(key), format: None, except: &[] }
    }

    /// Says in which format the caller renders the record.
    pub(crate) const fn for_format(self, format: Option<Format>) -> Self {
        Self { format, ..self }
    }

    pub(crate) const fn as_shown(&self) -> Option<&'a ShownKey> {
        if let By::Shown(key) = self.by { Some(key) } else { None }
    }

    const fn index(&self) -> Index {
        if self.as_shown().is_some() { Index::Shown } else { Index::Stored }
    }

    fn hashes(&self) -> Vec<u64> {
        match self.by {
            By::Stored { hash, .. } => vec![hash],
            By::Shown(key) => key.hashes(),
        }
    }

    fn is(&self, renderer: &Renderer, record: &Record<'_>) -> bool {
        match (self.by, record.key.filter(|key| !self.except.iter().any(|other| other == key))) {
            (_, None) => false,
            (By::Stored { is_match, .. }, Some(key)) => is_match(key),
            (By::Shown(key), Some(_)) => key.is_of(renderer, record),
        }
    }
}

/// A key, and the offsets from its first record to the one after its latest record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyRange {
    /// The key's bytes.
    pub key: Arc<[u8]>,
    /// No other record of the key is outside them.
    pub offsets: Range<Offset>,
}

/// The reason why a look-up failed: either the index or the log can't be read.
#[derive(Debug)]
pub(super) enum Failure {
    Index(io::Error),
    View(ViewError),
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        Self::Index(error)
    }
}

impl From<LogError> for Failure {
    fn from(error: LogError) -> Self {
        Self::View(error.into())
    }
}

impl From<ViewError> for Failure {
    fn from(error: ViewError) -> Self {
        Self::View(error)
    }
}

/// A range of offsets. Records outside it are ignored.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Bounds {
    /// The first offset.
    pub start: Offset,
    /// The offset after the last one.
    pub end: Offset,
}

impl Bounds {
    pub(super) const fn range(&self) -> Range<Offset> {
        self.start..self.end
    }
}

impl PartitionView {
    /// Builds the index, or adds new records to it.
    ///
    /// # Errors
    /// If the log can't be read, or if the index can't be written.
    pub fn index_keys(self: &Arc<Self>) -> Result<(), ViewError> {
        Snapshot::new(self.clone()).with_keys(Index::Stored, |_, _| Ok(()))
    }

    /// Whether updating the index takes long.
    ///
    /// # Errors
    /// If the partition can't be listed.
    pub fn is_key_index_far(&self) -> Result<bool, ViewError> {
        Ok(self.keys().is_far(&self.partition)?)
    }

    /// Returns how many bytes of the source were read and how many have to be read, while the index is being built.
    pub fn key_progress(&self) -> Option<(u64, u64)> {
        self.known_keys().find_map(KeyIndex::progress)
    }
}

impl Snapshot {
    /// Calls `visit` with the latest record of a key, which may be a tombstone. Returns `None` if there is none.
    ///
    /// # Errors
    /// If the log can't be read, or if the index can't be built. [`ViewError::Damaged`] if damage may hide a later
    /// record, with `on_damage=error`.
    pub fn latest_of_key<T>(
        &self,
        wanted: SearchedKey<'_>,
        mut visit: impl FnMut(&Record<'_>, &RecordPlace<'_>) -> T,
    ) -> Result<Option<T>, ViewError> {
        let mut log_end = None;
        self.with_keys(wanted.index(), |snapshot, entries| {
            let bounds = snapshot.bounds()?;
            let mut found: Option<(Offset, T)> = None;
            for hash in wanted.hashes() {
                let later = Bounds {
                    start: found.as_ref().map_or(bounds.start, |(offset, _)| offset.next()),
                    ..bounds
                };
                let mut visit =
                    |record: &Record<'_>, place: &RecordPlace<'_>| (record.offset, visit(record, place));
                found = snapshot.latest(entries, later, hash, wanted, &mut visit)?.or(found);
            }
            match found {
                Some(_) => snapshot.warn_of_mixed_replicas(),
                None => {
                    snapshot.retry_if_overtaken(entries, wanted, &mut log_end)?;
                    snapshot.check_hidden_records(entries, wanted)?;
                }
            }
            let from = found.as_ref().map_or(bounds.start, |(offset, _)| *offset);
            snapshot.check_known_damage(from, snapshot.partition.log_end()?.min(bounds.end))?;
            snapshot.check_keys_from(if found.is_some() { from } else { ALL_OFFSETS.start }, entries)?;
            Ok(found.map(|(_, shown)| shown))
        })
    }

    /// Fails as stale if the cleaner of a live cluster may have removed the key's records in favour of one after the searched offsets.
    /// `log_end` is that of the last attempt.
    fn retry_if_overtaken(
        &self,
        entries: &Entries,
        wanted: SearchedKey<'_>,
        log_end: &mut Option<Offset>,
    ) -> Result<(), Failure> {
        let known = self.partition.known_compaction().log_end;
        if std::mem::replace(log_end, known) == known {
            return Ok(());
        }
        for hash in wanted.hashes() {
            if entries.first_from(hash, Offset(0))?.is_some() {
                self.partition.renew_end()?;
                return Err(self.partition.stale().into());
            }
        }
        Ok(())
    }

    /// Obeys `on_damage` if a key has records only after the high watermark. The cleaner may have removed earlier ones in their favour.
    fn check_hidden_records(&self, entries: &Entries, wanted: SearchedKey<'_>) -> Result<(), Failure> {
        let limit = self.limit();
        for hash in wanted.hashes() {
            if limit < ALL_OFFSETS.end && entries.first_from(hash, limit)?.is_some() {
                self.check_keys_before(limit)?;
            }
        }
        Ok(())
    }

    /// Returns a range of offsets that contains all records of a key.
    ///
    /// # Errors
    /// As for [`Self::latest_of_key`].
    pub fn range_of_key(&self, wanted: SearchedKey<'_>) -> Result<Option<KeyRange>, ViewError> {
        let latest = self.latest_of_key(wanted, |record, _| {
            (Arc::<[u8]>::from(record.key.unwrap_or_default()), record.offset.next())
        })?;
        let Some((key, end)) = latest else { return Ok(None) };
        // If the cleaner has overtaken the search, this snapshot doesn't know the transactions of the later records.
        let later = (end > self.bound()).then(|| self.view().snapshot(self.isolation())).transpose()?;
        let start = later.as_ref().unwrap_or(self).with_keys(wanted.index(), |snapshot, entries| {
            snapshot.check_keys_from(ALL_OFFSETS.start, entries)?;
            let bounds = Bounds { end, ..snapshot.bounds()? };
            let firsts =
                wanted.hashes().into_iter().map(|hash| snapshot.first(entries, bounds, hash, wanted));
            Ok(firsts.collect::<Result<Vec<_>, _>>()?.into_iter().flatten().min())
        })?;
        // The first search has found a record, so it was removed since. A newer one may have replaced it.
        let start = start.ok_or_else(|| self.partition.stale())?;
        Ok(Some(KeyRange { key, offsets: start..end }))
    }

    /// Returns the offset and the key's bytes of a value that no later record with the same bytes replaces.
    pub(crate) fn surviving_value(
        &self,
        wanted: SearchedKey<'_>,
    ) -> Result<Option<(Offset, Vec<u8>)>, ViewError> {
        let mut deleted = Vec::new();
        loop {
            let latest = self.latest_of_key(SearchedKey { except: &deleted, ..wanted }, |record, _| {
                (record.value.map(|_| record.offset), record.key.unwrap_or_default().to_vec())
            })?;
            match latest {
                Some((None, key)) if wanted.index() == Index::Shown => deleted.push(key),
                _ => return Ok(latest.and_then(|(offset, key)| Some((offset?, key)))),
            }
        }
    }

    /// Whether some key may name a schema. This builds the index.
    pub(super) fn has_framed_keys(&self) -> Result<bool, ViewError> {
        self.with_keys(Index::Stored, |_, entries| Ok(entries.has_framed_keys()?))
    }

    pub(super) fn has_enveloped_keys(&self) -> Result<bool, ViewError> {
        self.with_keys(Index::Stored, |_, entries| {
            Ok(entries.first_from(keys::ENVELOPED, Offset(0))?.is_some())
        })
    }

    /// Builds the index of decoded keys, or adds new records to it.
    pub(crate) fn index_shown_keys(&self) -> Result<(), ViewError> {
        self.with_keys(Index::Shown, |_, _| Ok(()))
    }

    /// Obeys `on_damage` for the gaps from an offset on. Each of them may have had any key.
    pub(super) fn check_keys_from(&self, from: Offset, entries: &Entries) -> Result<(), Failure> {
        if let Some(damage) = entries.last_damage()? {
            let first = damage.max(from).max(self.start()?);
            self.check_damage(first, first.next())?;
        }
        let checked = *self.keys_checked.lock();
        if checked.is_some_and(|time| self.scope.skips_faults() || time.elapsed() < LOSSES_CHECK_INTERVAL) {
            return Ok(());
        }
        let mut losses = [self.holes_in(&ALL_OFFSETS)?, self.gaps_around(&ALL_OFFSETS)?].concat();
        losses.retain(|gap| !gap.is_torn_end());
        if self.scope.skips_faults() || !losses.iter().any(Gap::is_fault) {
            *self.keys_checked.lock() = Some(Instant::now());
            return Ok(self.obey(losses)?);
        }
        Ok(self.check_losses(&(from..ALL_OFFSETS.end))?)
    }

    /// Calls `work` with an up-to-date index. Tries again with a new snapshot if the index is damaged, or if a broker
    /// deletes segments meanwhile. Also if another replica of a compacted log has taken over.
    pub(super) fn with_keys<T>(
        &self,
        index: Index,
        mut work: impl FnMut(&Self, &Entries) -> Result<T, Failure>,
    ) -> Result<T, ViewError> {
        let shared = &self.shared;
        let pace = |bytes| {
            shared.counts.indexed_bytes.add(bytes);
            shared.pace(bytes);
        };
        let (index, cache) = match index {
            Index::Stored => (self.keys(), shared.sidecars.as_ref()),
            Index::Shown => (self.shown_keys(), None),
        };
        let options = BuildOptions { cache, pace: &pace };
        let mut attempts = Attempts::default();
        let mut later = None;
        if self.partition.compare_uploads(ALL_OFFSETS)? {
            later = Some(self.view().snapshot(self.isolation())?);
        }
        loop {
            let snapshot = later.as_ref().unwrap_or(self);
            // Listed first, so that the index covers all records of the snapshot.
            snapshot.segments()?;
            let origin = self.partition.known_compaction().origin;
            let result = match self.partition.is_live() {
                true => index.entries_below(&self.partition, snapshot.end_of_keys()?, options),
                false => index.entries(&self.partition, options),
            };
            let result = result.map_err(Failure::from);
            match result.and_then(|entries| work(snapshot, &entries)) {
                Ok(done) => match self.partition.known_compaction() {
                    now if now.log_end.is_some() && now.origin != origin => {
                        attempts.retry(self.partition.stale())?;
                    }
                    _ => return Ok(done),
                },
                Err(Failure::Index(error)) => {
                    let partition = &self.partition.name;
                    tracing::warn!(%partition, %error, "rebuilding the key index");
                    index.reset();
                    // A file of the index that was deleted or cut counts like a replaced segment.
                    attempts
                        .retry(self.partition.stale())
                        .map_err(|_| keys::index_error(&self.partition, error))?;
                }
                Err(Failure::View(error)) => attempts.retry(error)?,
            }
            later = Some(self.view().snapshot(self.isolation())?);
        }
    }

    /// A request takes the end of a live cluster's log once. Otherwise each of its steps would fetch the newest records.
    pub(super) fn end_of_keys(&self) -> Result<Offset, LogError> {
        if let Some(end) = self.end_of_keys.get() {
            return Ok(*end);
        }
        self.partition.confirm_end(None)?;
        let end = self.partition.log_end()?;
        Ok(*self.end_of_keys.get_or_init(|| end))
    }

    pub(in crate::view) fn bounds(&self) -> Result<Bounds, LogError> {
        Ok(Bounds { start: self.start()?, end: self.bound().min(self.limit()) })
    }

    /// Returns the latest record of a key within `bounds`.
    pub(super) fn latest<T>(
        &self,
        entries: &Entries,
        bounds: Bounds,
        hash: u64,
        wanted: SearchedKey<'_>,
        visit: &mut dyn FnMut(&Record<'_>, &RecordPlace<'_>) -> T,
    ) -> Result<Option<T>, Failure> {
        // If a batch begins before the end and finishes after it, its entry has an offset after the end. It may still
        // have earlier records of the key.
        let mut next = match bounds.end {
            Offset(i64::MAX) => None,
            end => entries.first_from(hash, end)?,
        };
        let (mut below, mut recheck) = (bounds.end, Recheck::InDoubt);
        loop {
            let entry = match next.take() {
                Some(entry) => entry,
                None => match entries.last_before(hash, below)? {
                    Some(entry) if entry.offset() >= bounds.start => {
                        below = entry.offset();
                        entry
                    }
                    _ => return Ok(None),
                },
            };
            if !self.partition.removed_among([entry.offset()], recheck)?.is_empty() {
                recheck = Recheck::All;
            } else if let Some(shown) = self.last_in_batch(&entry, bounds, wanted, visit)? {
                return Ok(Some(shown));
            }
        }
    }

    /// Returns the offset of the first record of a key within `bounds`.
    fn first(
        &self,
        entries: &Entries,
        bounds: Bounds,
        hash: u64,
        wanted: SearchedKey<'_>,
    ) -> Result<Option<Offset>, Failure> {
        let mut from = bounds.start;
        while let Some(entry) = entries.first_from(hash, from)? {
            for found in keys::batches(&self.partition, &entry, entry.offset())? {
                let first = self.with_records(&found, None, bounds.range(), |records, _| {
                    records.find(|record| wanted.is(&self.renderer, record)).map(|record| record.offset)
                })?;
                if let Some(first) = first.flatten() {
                    return Ok(Some(first));
                }
            }
            if entry.offset() >= bounds.end {
                break;
            }
            from = entry.offset().next();
        }
        Ok(None)
    }

    /// Returns the last record of a key in the batch of `entry`.
    fn last_in_batch<T>(
        &self,
        entry: &Entry,
        bounds: Bounds,
        wanted: SearchedKey<'_>,
        visit: &mut dyn FnMut(&Record<'_>, &RecordPlace<'_>) -> T,
    ) -> Result<Option<T>, LogError> {
        // If the batch of the entry was removed, a later one is found. Its records were judged by their own entries.
        let offsets = bounds.start..bounds.end.min(entry.offset().next());
        for found in keys::batches(&self.partition, entry, entry.offset())?.iter().rev() {
            let last = self.with_records(found, wanted.format, offsets.clone(), |records, place| {
                let last = records.filter(|record| wanted.is(&self.renderer, record)).last();
                last.map(|record| visit(&record, place))
            })?;
            if let Some(shown) = last.flatten() {
                return Ok(Some(shown));
            }
        }
        Ok(None)
    }
}

/// Returns the hash by which the index finds a key.
pub(crate) fn number(key: &[u8]) -> u64 {
    hash(key)
}
