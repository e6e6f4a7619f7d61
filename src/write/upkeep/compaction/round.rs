//! One round of compaction: first collects the keys of the dirty part, then writes the segments anew.

use std::ops::ControlFlow;
use std::sync::Arc;

use crate::format::batch::{BatchError, Decoder};
use crate::format::batch_rewriter::BatchRewriter;
use crate::log::LogError;
use crate::log::batches::scan::too_large::TooLarge;
use crate::log::partition::Partition;
use crate::log::segment::Segment;
use crate::storage::files::disk;
use crate::units::{Offset, Timestamp};
use crate::write::append::recovery::files::partition_of;
use crate::write::upkeep::compaction::job::{
    Callbacks, Compacted, Compaction, CompactionError, RoundCounts, Settings,
};
use crate::write::upkeep::compaction::offset_map::{KeyHash, OffsetMap};
use crate::write::upkeep::compaction::progress::TxnProgress;
use crate::write::upkeep::compaction::range::Cleanable;
use crate::write::upkeep::compaction::reading::{self, FoundBatch, StretchResult};
use crate::write::upkeep::compaction::replacing::{self, ReplaceQueue};
use crate::write::upkeep::compaction::survivors::{CandidateBatch, LastBatch, Remains, Scratch, Survivors};
use crate::write::upkeep::compaction::writer::{Cleaned, Writer};
use crate::write::upkeep::listing::ListedSegment;

/// One round of compaction.
pub(super) struct Round<'a> {
    compaction: &'a Compaction<'a>,
    segments: Arc<[Arc<Segment>]>,
    progress: TxnProgress,
    callbacks: &'a Callbacks<'a>,
    /// The first record without a key that [`Self::map`] found.
    pub(super) without_key: Option<Offset>,
}

/// The keys of consecutive batches.
#[derive(Default)]
struct Keys {
    hashes: Vec<(KeyHash, Offset)>,
    /// For each batch: the number of hashes up to its end, and its last offset.
    batches: Vec<(usize, Offset)>,
    /// The first record without a key.
    without_key: Option<Offset>,
}

/// The remains of consecutive batches.
#[derive(Default)]
struct CleanedStretch {
    cleaned: Cleaned,
    /// The number of records before compaction.
    records: u64,
}

impl<'a> Round<'a> {
    pub(super) fn new(
        compaction: &'a Compaction<'a>,
        callbacks: &'a Callbacks<'a>,
    ) -> Result<Self, LogError> {
        let limits = compaction.settings.limits;
        let partition = partition_of(compaction.directory, compaction.name, limits);
        let segments = partition.segments()?;
        let progress = TxnProgress::new(partition, limits);
        Ok(Self { compaction, segments, progress, callbacks, without_key: None })
    }

    /// Collects the last offset of each key in the dirty part, until the map is full.
    ///
    /// # Errors
    /// If a segment can't be read.
    pub(super) fn map(&mut self) -> Result<OffsetMap, CompactionError> {
        let Cleanable { first_dirty: from, first_uncleanable: below, .. } = self.compaction.cleanable;
        let Settings { map_bytes, limits, .. } = self.compaction.settings;
        let offsets = u64::try_from(below.0.saturating_sub(from.0)).unwrap_or(0);
        let mut map = OffsetMap::new(map_bytes, offsets);
        let hasher = map.hasher();
        let dirty = self.dirty();
        let first_without_key = &mut self.without_key;
        let find_keys = |decoder: &mut Decoder, found: FoundBatch<'_>, keys: &mut Keys| {
            let header = &found.batch.header;
            if header.last_offset < from {
                return Ok(());
            }
            if !header.is_control && !found.verdict.can_discard {
                let unreadable = |error| undecodable(&found, &error);
                for record in found.batch.records(decoder, &limits).map_err(unreadable)? {
                    let record = record.map_err(unreadable)?;
                    match record.key {
                        _ if record.offset < from => {}
                        Some(key) => keys.hashes.push((hasher.hash(key), record.offset)),
                        None => _ = keys.without_key.get_or_insert(record.offset),
                    }
                }
            }
            keys.batches.push((keys.hashes.len(), header.last_offset));
            Ok(())
        };
        let (callbacks, directory) = (self.callbacks, self.compaction.directory);
        reading::read((&dirty, from), &mut self.progress, find_keys, |done: &mut StretchResult<Keys>| {
            callbacks.report_read(done.bytes, directory)?;
            let Keys { hashes, batches, without_key } = &mut done.result;
            *first_without_key = first_without_key.or(without_key.take());
            let mut begin = 0;
            for (end, last) in batches.drain(..) {
                let of_batch = hashes.get(begin..end).unwrap_or_default();
                map.touch(of_batch.iter().map(|(hash, _)| *hash));
                if !of_batch.iter().all(|(hash, offset)| map.put(*hash, *offset)) {
                    return Ok(ControlFlow::Break(()));
                }
                map.set_latest(last);
                begin = end;
            }
            hashes.clear();
            if done.is_last {
                // The last offsets of the segment may be missing, so that no batch reaches them.
                map.set_latest(done.segment.next_segment_offset().min(below).plus(-1));
            }
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(map)
    }

    /// The segments from the first dirty offset up to the last one that may be compacted.
    fn dirty(&self) -> Vec<Arc<Segment>> {
        let Cleanable { first_dirty: from, first_uncleanable: below, .. } = self.compaction.cleanable;
        let dirty = Partition::floor(&self.segments, from)..self.below(below);
        self.segments.get(dirty).unwrap_or_default().to_vec()
    }

    /// Checks that all dirty records have keys.
    ///
    /// # Errors
    /// If a record has no key, or the log can't be read.
    pub(super) fn check_keys(&mut self) -> Result<(), CompactionError> {
        let (from, limits) = (self.compaction.cleanable.first_dirty, self.compaction.settings.limits);
        let check = |decoder: &mut Decoder, found: FoundBatch<'_>, (): &mut ()| {
            if found.batch.header.is_control || found.verdict.can_discard {
                return Ok(());
            }
            let unreadable = |error| undecodable(&found, &error);
            for record in found.batch.records(decoder, &limits).map_err(unreadable)? {
                let record = record.map_err(unreadable)?;
                if record.key.is_none() && record.offset >= from {
                    return Err(self.compaction.without_key(record.offset));
                }
            }
            Ok(())
        };
        let (callbacks, directory) = (self.callbacks, self.compaction.directory);
        reading::read((&self.dirty(), from), &mut self.progress, check, |done| {
            callbacks.report_read(done.bytes, directory)?;
            Ok(ControlFlow::Continue(()))
        })
    }

    /// The number of segments that begin below an offset.
    fn below(&self, offset: Offset) -> usize {
        self.segments.partition_point(|segment| segment.base < offset)
    }

    /// Writes the segments below `end` anew, and replaces the old ones.
    ///
    /// # Errors
    /// If a file can't be read or written.
    pub(super) fn clean(&mut self, map: &OffsetMap, end: Offset) -> Result<Compacted, CompactionError> {
        let compaction = self.compaction;
        let (listed, sources) = self.below_end(end)?;
        let survivors = self.survivors(map);
        let old_horizon = self.old_tombstone_horizon();
        let judge = |(scratch, rewriter): &mut (Scratch, BatchRewriter),
                     found: FoundBatch<'_>,
                     cleaned_stretch: &mut CleanedStretch| {
            let left = judge(&survivors, &found, listed, old_horizon, scratch)?;
            cleaned_stretch.records += u64::from(found.batch.header.record_count.unwrap_or(0));
            let appended =
                cleaned_stretch.cleaned.append(&found.batch, left, found.verdict.aborted, rewriter);
            appended.map_err(|error| disk::failed(&found.segment.path, "compress", error).into())
        };
        let mut compacted = Compacted { end, ..Compacted::default() };
        let (callbacks, progress) = (self.callbacks, &mut self.progress);
        let replaced = replacing::replace_each(compaction, callbacks.set_aside, |replacing| {
            let mut groups = Groups {
                compaction,
                counts: compaction.groups(listed).into_iter(),
                rest: listed,
                current: None,
            };
            reading::read((&sources, Offset(i64::MIN)), progress, judge, |done| {
                callbacks.report_read(done.bytes, compaction.directory)?;
                let CleanedStretch { cleaned, records } = &mut done.result;
                compacted.records.0 += std::mem::take(records);
                compacted.records.1 += std::mem::take(&mut cleaned.records);
                groups.write(cleaned, done.is_last, replacing)?;
                Ok(ControlFlow::Continue(()))
            })
        })?;
        compacted.bytes = (listed.iter().map(|listed| listed.len).sum(), replaced.bytes);
        compacted.segments = replaced.segments;
        Ok(compacted)
    }

    /// Counts the records below `end`, and those that [`Self::clean`] would keep.
    ///
    /// # Errors
    /// If the log can't be read.
    pub(super) fn count(&mut self, map: &OffsetMap, end: Offset) -> Result<RoundCounts, CompactionError> {
        let (listed, sources) = self.below_end(end)?;
        let survivors = self.survivors(map);
        let old_horizon = self.old_tombstone_horizon();
        let count = |scratch: &mut Scratch, found: FoundBatch<'_>, (all, left): &mut (u64, u64)| {
            *left += judge(&survivors, &found, listed, old_horizon, scratch)?.records();
            *all += u64::from(found.batch.header.record_count.unwrap_or(0));
            Ok(())
        };
        let mut counted = RoundCounts { end, records: 0, left: 0, without_key: self.without_key };
        let (callbacks, directory) = (self.callbacks, self.compaction.directory);
        reading::read((&sources, Offset(i64::MIN)), &mut self.progress, count, |done| {
            callbacks.report_read(done.bytes, directory)?;
            let (all, left) = std::mem::take(&mut done.result);
            (counted.records, counted.left) = (counted.records + all, counted.left + left);
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(counted)
    }

    /// The segments below `end`, once from the listing and once opened for reading.
    fn below_end(&self, end: Offset) -> Result<(&'a [ListedSegment], Vec<Arc<Segment>>), LogError> {
        let compaction = self.compaction;
        let count = compaction.segments.partition_point(|segment| segment.base < end);
        let listed = compaction.segments.get(..count).unwrap_or_default();
        let first = listed.first().map_or(end, |first| first.base);
        let sources = self.segments.get(self.below(first)..self.below(end)).unwrap_or_default();
        if !sources.iter().map(|segment| segment.base).eq(listed.iter().map(|listed| listed.base)) {
            return Err(LogError::Stale { path: compaction.directory.to_owned() });
        }
        Ok((listed, sources.to_vec()))
    }

    fn survivors<'m>(&self, map: &'m OffsetMap) -> Survivors<'m> {
        let Compaction { producers, high_watermark, settings, .. } = *self.compaction;
        Survivors {
            map,
            now: settings.now,
            delete_retention_ms: settings.delete_retention_ms,
            high_watermark,
            producers: LastBatch::of_all(producers, settings.now, settings.producer_expiration_ms),
            limits: settings.limits,
        }
    }

    /// For magic 0 and 1: tombstones are removed if their segment's file is older than this.
    fn old_tombstone_horizon(&self) -> Timestamp {
        let compaction = self.compaction;
        let first_dirty = compaction.cleanable.first_dirty;
        let clean = compaction.segments.partition_point(|segment| segment.base < first_dirty);
        let last = clean.checked_sub(1).and_then(|last| compaction.segments.get(last));
        let retention = i64::try_from(compaction.settings.delete_retention_ms).unwrap_or(i64::MAX);
        last.map_or(Timestamp(0), |last| Timestamp(last.modified.0.saturating_sub(retention)))
    }
}

/// Decides what remains of a batch.
fn judge<'b>(
    survivors: &Survivors<'_>,
    found: &'b FoundBatch<'b>,
    listed: &[ListedSegment],
    old_horizon: Timestamp,
    scratch: &'b mut Scratch,
) -> Result<Remains<'b>, CompactionError> {
    let keeps_old_tombstones = listed.get(found.number).is_some_and(|listed| listed.modified > old_horizon);
    let candidate =
        CandidateBatch { batch: &found.batch, can_discard: found.verdict.can_discard, keeps_old_tombstones };
    survivors.judge(candidate, scratch).map_err(|error| undecodable(found, &error))
}

/// Old segments in groups. Each group is merged into one new segment, or more if offsets or bytes don't fit.
struct Groups<'a> {
    compaction: &'a Compaction<'a>,
    counts: std::vec::IntoIter<usize>,
    /// Segments of later groups.
    rest: &'a [ListedSegment],
    current: Option<Group<'a>>,
}

/// The group whose segments are being read.
struct Group<'a> {
    listed: &'a [ListedSegment],
    /// The number of its segments that were read completely.
    read: usize,
    writer: Writer<'a>,
}

impl<'a> Groups<'a> {
    /// Writes the remains of consecutive batches. `is_last` says that a segment ends with them. After the last segment of a group,
    /// queues the group's replacement.
    fn write(
        &mut self,
        cleaned: &mut Cleaned,
        is_last: bool,
        replacing: &mut ReplaceQueue<'a>,
    ) -> Result<(), CompactionError> {
        let mut group = match self.current.take() {
            Some(group) => group,
            None => self.next()?,
        };
        group.writer.write(cleaned, replacing)?;
        group.read += usize::from(is_last);
        if group.read == group.listed.len() {
            return replacing.replace(group.listed, group.writer);
        }
        self.current = Some(group);
        Ok(())
    }

    fn next(&mut self) -> Result<Group<'a>, LogError> {
        let count = self.counts.next().unwrap_or(self.rest.len());
        let (listed, behind) = self.rest.split_at_checked(count).unwrap_or((self.rest, &[]));
        self.rest = behind;
        let stale = || LogError::Stale { path: self.compaction.directory.to_owned() };
        let base = listed.first().ok_or_else(stale)?.base;
        Ok(Group { listed, read: 0, writer: Writer::new(self.compaction, base)? })
    }
}

fn undecodable(found: &FoundBatch<'_>, error: &BatchError) -> CompactionError {
    let (path, position) = (found.segment.path.clone(), found.position);
    match TooLarge::check(position, error) {
        Ok(()) => CompactionError::Damaged { path, position, cause: error.to_string() },
        Err(too_large) => found.segment.error(too_large).into(),
    }
}
