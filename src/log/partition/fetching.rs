//! Reads partitions whose source fetches records when they are needed, see [`LiveSource`].
//!
//! For other sources these functions use the listing as it is. In a bucket, they read the places of many partitions side by
//! side, so that the caller's loop finds the bytes in the cache.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::SystemTime;

use roaring::RoaringTreemap;

use crate::log::LogError;
use crate::log::partition::growth::Growth;
use crate::log::partition::{LocatedBatch, Partition, find_in_segment};
use crate::log::segment::Segment;
use crate::log::source::live::{Detail, KnownCompaction, Lasting, LiveSource, Recheck};
use crate::storage::files::horizon::Horizon;
use crate::threads::side_by_side::Crew;
use crate::units::Offset;

/// The offsets of any log.
pub(crate) const ALL_OFFSETS: Range<Offset> = Offset(i64::MIN)..Offset(i64::MAX);

/// Without an index, the end of a segment is left to the caller.
const MAX_READ_FOR_END: u64 = 4 << 20;

/// Tells a reader whether a live cluster has replaced records that matter to it.
#[derive(Debug)]
pub(crate) struct Continuity {
    /// The number of truncations that are known not to concern the reader.
    harmless: AtomicUsize,
}

/// The segments with a range of offsets, in order.
#[derive(Debug)]
pub(crate) struct SegmentsIn<'a> {
    partition: &'a Partition,
    /// The offsets that are left.
    offsets: Range<Offset>,
    rest: Rest,
}

#[derive(Debug)]
enum Rest {
    /// A listing, and the index of the next segment.
    Listed(Arc<[Arc<Segment>]>, usize),
    Fetched(Continuity),
}

/// Begins to request a detail of all these partitions, in one round trip.
pub(crate) fn look_at_all<'a>(partitions: impl IntoIterator<Item = &'a Partition>, detail: Detail) {
    look_at_each(&mut partitions.into_iter(), detail);
}

/// Takes a trait object, so that it isn't compiled again for each caller.
fn look_at_each(partitions: &mut dyn Iterator<Item = &Partition>, detail: Detail) {
    // A live cluster is never combined with another source.
    let mut partitions = partitions.peekable();
    if let Some(source) = partitions.peek().and_then(|first| first.live()) {
        source.look_at_all(&partitions.map(|partition| &partition.info).collect::<Vec<_>>(), detail);
        return;
    }
    let far = partitions.filter(|partition| partition.has_far_files());
    match detail {
        Detail::Time(time) => {
            side_by_side(far, |partition| {
                let start = partition.end_of_old_uploads(time)?.unwrap_or(Offset(0));
                partition.first_by_time(time, start).map(drop)
            });
        }
        Detail::Offsets | Detail::Summary | Detail::Stable => {
            // A summary has the time of the last batch, and the last segment of a backup is always empty.
            let is_needed = |segment: &&Arc<Segment>| detail != Detail::Summary || segment.len > 0;
            let last = far.filter(|partition| partition.known_end().is_none()).filter_map(|partition| {
                let segments = partition.segments().ok()?;
                Some((partition, segments.iter().rfind(is_needed).or(segments.last())?.clone()))
            });
            side_by_side(
                last.filter(|(_, last)| last.is_read_by_range() && !last.has_known_end()),
                |(partition, last)| match last.end_within(MAX_READ_FOR_END)? {
                    // The verdict on the end needs some small files too.
                    Some(_) => partition.lost_end().map(drop),
                    None => Ok(()),
                },
            );
        }
    }
}

/// Begins to fetch offsets that will be read side by side.
pub(crate) fn announce<'a>(wants: impl IntoIterator<Item = (&'a Partition, Range<Offset>)>) {
    announce_each(&mut wants.into_iter());
}

/// Takes a trait object, like [`look_at_each`].
fn announce_each(wants: &mut dyn Iterator<Item = (&Partition, Range<Offset>)>) {
    let mut wants = wants.peekable();
    if let Some(source) = wants.peek().and_then(|(first, _)| first.live()) {
        source.announce(&wants.map(|(partition, offsets)| (&partition.info, offsets)).collect::<Vec<_>>());
        return;
    }
    let holders =
        wants.filter(|(partition, _)| partition.has_far_files()).filter_map(|(partition, offsets)| {
            let segments = partition.segments().ok()?;
            Some((segments.get(Partition::floor(&segments, offsets.start))?.clone(), offsets.start))
        });
    side_by_side(
        holders.filter(|(holder, _)| holder.is_read_by_range() && !holder.is_local()),
        |(holder, start)| find_in_segment(holder, *start).map(drop),
    );
}

/// See [`LiveSource::fetch_ahead`].
pub(crate) fn fetch_ahead(wants: &[(&Partition, Range<Offset>)], bytes: u64) {
    if let Some(source) = wants.first().and_then(|(first, _)| first.live()) {
        let wants = wants.iter().map(|(partition, offsets)| (&partition.info, offsets.clone()));
        source.fetch_ahead(&Vec::from_iter(wants), bytes);
    }
}

/// Stops at the first error, since the store may be down. The caller meets the error itself.
fn side_by_side<T: Sync>(items: impl Iterator<Item = T>, read: impl Fn(&T) -> Result<(), LogError> + Sync) {
    let items: Vec<T> = items.collect();
    if items.len() > 1 {
        let _ = Crew::FOR_REQUESTS.each(&items, read, |result| result);
    }
}

impl Partition {
    /// Returns the live cluster that has this partition.
    pub(crate) fn live(&self) -> Option<&dyn LiveSource> {
        self.shared.source.live()
    }

    /// Returns when the log has grown last. `newest` is the time that its last segment has.
    pub(crate) fn grown_at(&self, newest: SystemTime) -> SystemTime {
        let end = self.is_live().then(|| self.known_end()).flatten();
        end.map_or(newest, |end| Growth::note(&mut self.growth.lock(), end, newest))
    }

    /// Makes a live cluster list all that it has fetched.
    pub(crate) fn list_all_runs(&self, lasting: Lasting) {
        self.live().inspect(|runs| runs.list_all(&self.info, lasting));
    }

    pub(crate) fn known_compaction(&self) -> KnownCompaction {
        self.live().map(|live| live.compaction(&self.info)).unwrap_or_default()
    }

    /// See [`LiveSource::removed_among`].
    pub(crate) fn removed_among(
        &self,
        offsets: impl IntoIterator<Item = Offset>,
        recheck: Recheck,
    ) -> Result<RoaringTreemap, LogError> {
        let Some(live) = self.live() else { return Ok(RoaringTreemap::new()) };
        let offsets = offsets.into_iter().map(|offset| offset.0.cast_unsigned()).collect();
        Ok(live.removed_among(&[(&self.info, &offsets)], recheck)?.pop().unwrap_or_default())
    }

    /// Counts the truncations that a live cluster has reported to this process.
    pub(in crate::log) fn count_truncations(&self) -> usize {
        self.truncations_after(0).len()
    }

    /// Returns the segment that holds `offsets.start`, after fetching it. The rest of `offsets` may be fetched ahead. `None` if
    /// the log ends before.
    ///
    /// # Errors
    /// [`LogError::Stale`] if retention has deleted the offset. Also if the source doesn't answer.
    pub(crate) fn fetch_segment(&self, offsets: Range<Offset>) -> Result<Option<Arc<Segment>>, LogError> {
        if self.has_far_files() {
            // Finding the log's end would take requests for another segment.
            let segments = self.segments()?;
            return Ok(segments.get(Self::holder(&segments, offsets.start)?).cloned());
        }
        loop {
            self.live().map_or(Ok(()), |source| source.fetch(&self.info, offsets.clone()))?;
            // The end is taken first, so that the listing reaches it.
            let is_at_end = offsets.start >= self.log_end()?;
            let segments = self.segments()?;
            match segments.get(Self::floor(&segments, offsets.start)) {
                _ if is_at_end => return Ok(None),
                Some(holder) if holder.base > offsets.start => return Err(self.stale()),
                // The log has grown, or was truncated, since the fetch.
                Some(holder) if holder.is_missing() => {}
                holder => return Ok(holder.cloned()),
            }
        }
    }

    /// Whether reading at an offset would wait for a download.
    pub(crate) fn must_fetch(&self, offset: Offset) -> Result<bool, LogError> {
        let segments = self.segments()?;
        Ok(segments.get(Self::floor(&segments, offset)).is_some_and(|holder| !holder.is_local()))
    }

    /// Notes that a reader begins with the listed segment at `offsets.start`, so that the following ones are fetched.
    pub(crate) fn read_on(&self, offsets: Range<Offset>) {
        self.live().inspect(|source| source.read_on(&self.info, offsets));
    }

    /// See [`LiveSource::release`].
    pub(crate) fn release(&self, offsets: Range<Offset>) {
        self.live().inspect(|source| source.release(&self.info, offsets));
    }

    /// Returns the segments that may have these offsets, up to the current end of the log. `listed` is the caller's listing. The
    /// segments of a live cluster are fetched one after the other.
    pub(crate) fn segments_in(
        &self,
        listed: Arc<[Arc<Segment>]>,
        offsets: Range<Offset>,
    ) -> Result<SegmentsIn<'_>, LogError> {
        if self.live().is_none() {
            let first = Self::first_to_read(&listed, offsets.start)?;
            return Ok(SegmentsIn { partition: self, offsets, rest: Rest::Listed(listed, first) });
        }
        let rest = Rest::Fetched(Continuity::new(self));
        // Offsets that retention has deleted since the caller's listing make the first step fail.
        let start = listed.first().map_or(offsets.start, |first| first.base.max(offsets.start));
        Ok(SegmentsIn { partition: self, offsets: start..offsets.end.min(self.log_end_of(&listed)?), rest })
    }

    /// Like [`Self::segments`], but fetches all segments of a live cluster.
    pub(crate) fn fetched_segments(&self) -> Result<Arc<[Arc<Segment>]>, LogError> {
        self.list_all_runs(Lasting::ForGood);
        let listed = self.segments()?;
        if !listed.iter().any(|segment| segment.is_missing() && !segment.is_local()) {
            return Ok(listed);
        }
        self.segments_in(listed, ALL_OFFSETS)?.collect()
    }

    /// Like [`Self::find_in`], but fetches only as much of a live cluster as it needs.
    pub(crate) fn find_among(
        &self,
        listed: &[Arc<Segment>],
        target: Offset,
    ) -> Result<Option<LocatedBatch>, LogError> {
        if self.live().is_none() {
            return Self::find_in(listed, target);
        }
        let mut from = listed.first().map_or(target, |first| first.base.max(target));
        while let Some(segment) = self.fetch_segment(from..from.next())? {
            from = segment.next_segment_offset();
            if let Some(found) = find_in_segment(&segment, target)? {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    /// Returns how many offsets to read first when `count` records are counted back. A live cluster has to send all of them.
    pub(crate) fn first_distance_back(&self, count: u64) -> i64 {
        self.live().and_then(|_| i64::try_from(count).ok()).unwrap_or(i64::MAX)
    }

    /// Waits for the current end of a live cluster's log, unless a reader ends before the known one.
    pub(crate) fn confirm_end(&self, reader_end: Option<Offset>) -> Result<(), LogError> {
        let reaches_end = |_: &&dyn LiveSource| {
            reader_end.is_none_or(|end| self.known_end().is_none_or(|known| end >= known))
        };
        self.live().filter(reaches_end).map_or(Ok(()), |source| source.confirm_end(&self.info))
    }

    /// Waits for an end of a live cluster's log that is newer than this call.
    pub(crate) fn renew_end(&self) -> Result<(), LogError> {
        self.forget_end();
        self.confirm_end(None)
    }

    /// See [`LiveSource::forget_end`].
    pub(crate) fn forget_end(&self) {
        self.live().inspect(|source| source.forget_end(&self.info));
    }

    /// Keeps a bucket from reading ahead of `end` for this thread, while the result is kept.
    pub(crate) fn read_ahead_until(&self, end: Offset) -> Option<Horizon> {
        let segments = (end < ALL_OFFSETS.end && self.has_far_files()).then(|| self.segments().ok())??;
        let last = segments.get(Self::floor(&segments, end.plus(-1)))?.clone();
        Some(Horizon::set(last.path.clone(), move || last.indexed_position(end)))
    }

    /// See [`LiveSource::forget_outdated`].
    pub(crate) fn forget_outdated(&self) {
        self.live().inspect(|source| source.forget_outdated(&self.info));
    }

    fn truncations_after(&self, skipped: usize) -> Vec<Offset> {
        self.live().map(|source| source.truncations(&self.info, skipped)).unwrap_or_default()
    }

    /// Whether a live cluster has reported a truncation since the last listing.
    pub(super) fn has_new_truncation(&self) -> bool {
        let new = self.truncations_after(self.truncations.load(Ordering::Relaxed)).len();
        self.truncations.fetch_add(new, Ordering::Relaxed);
        new > 0
    }
}

impl Continuity {
    /// Begins with the partition as it is now.
    pub(crate) fn new(partition: &Partition) -> Self {
        Self { harmless: AtomicUsize::new(partition.truncations_after(0).len()) }
    }

    /// Like [`Self::check`], for a reader that goes on in the same segment: a truncation may concern it later.
    pub(crate) fn check_within_segment(&self, partition: &Partition, offset: Offset) -> Result<(), LogError> {
        Self { harmless: AtomicUsize::new(self.harmless.load(Ordering::Relaxed)) }.check(partition, offset)
    }

    /// Checks that no record below `offset` was replaced since the last check. Call it after taking a segment.
    ///
    /// # Errors
    /// [`LogError::Stale`], from then on at each call.
    pub(crate) fn check(&self, partition: &Partition, offset: Offset) -> Result<(), LogError> {
        let harmless = self.harmless.load(Ordering::Relaxed);
        let new = partition.truncations_after(harmless);
        if new.iter().any(|replaced| *replaced < offset) {
            return Err(partition.stale());
        }
        self.harmless.fetch_max(harmless + new.len(), Ordering::Relaxed);
        Ok(())
    }
}

impl Iterator for SegmentsIn<'_> {
    type Item = Result<Arc<Segment>, LogError>;

    fn next(&mut self) -> Option<Self::Item> {
        match &mut self.rest {
            Rest::Listed(listed, index) => {
                let segment = listed.get(*index).filter(|segment| segment.min_offset() < self.offsets.end)?;
                *index += 1;
                Some(Ok(segment.clone()))
            }
            Rest::Fetched(_) if self.offsets.is_empty() => None,
            Rest::Fetched(continuity) => {
                let fetched = self.partition.fetch_segment(self.offsets.clone());
                let checked = fetched
                    .and_then(|segment| continuity.check(self.partition, self.offsets.end).map(|()| segment));
                // The next offset is taken before the caller reads the segment, which may grow and be sealed meanwhile.
                let next = checked.iter().flatten().next().map(|segment| segment.next_segment_offset());
                self.offsets.start = next.unwrap_or(self.offsets.end);
                checked.transpose()
            }
        }
    }
}
