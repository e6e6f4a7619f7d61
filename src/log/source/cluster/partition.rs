//! A partition of a live cluster: its current offsets, and the list of its segments.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::Range;
use std::path::Path;
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::client::At;
use crate::format::names::{FileType, SegmentFile};
use crate::log::LogError;
use crate::log::source::cluster::ahead::{self, Ahead};
use crate::log::source::cluster::gaps::EmptySegment;
use crate::log::source::cluster::offsets::{Patience, Precision};
use crate::log::source::cluster::reported::{FRESH, ReportedOffsets, fresh_until};
use crate::log::source::cluster::segment::{self, OpenSegment};
use crate::log::source::cluster::segments::Segments;
use crate::log::source::cluster::{Shared, failure};
use crate::log::source::{Cost, FileState, OpenFile, PartitionInfo, SegmentInfo};
use crate::log::watch::Watched;
use crate::units::{LeaderEpoch, Offset, Timestamp};

/// A partition that a program has looked at.
#[derive(Debug)]
pub(super) struct ClusterPartition {
    pub(super) info: PartitionInfo,
    pub(super) ahead: Ahead,
    /// Counts new records while a program follows the partition.
    pub(super) followed: Mutex<Weak<Watched>>,
    shared: Arc<Shared>,
    /// Created with the first offsets, which decide the distance between the bounds.
    segments: OnceLock<Segments>,
    /// Locked during a request for offsets, so that other threads share its answer.
    reported: Mutex<Option<ReportedOffsets>>,
    /// The last stable offset, and the offsets that were current when it was requested.
    stable: Mutex<Option<(Offset, ReportedOffsets)>>,
    /// The time of the newest record when the partition ended at this offset.
    newest: Mutex<Option<(Offset, Timestamp)>>,
}

impl ClusterPartition {
    pub(super) fn new(info: PartitionInfo, shared: Arc<Shared>) -> Self {
        Self {
            info,
            shared,
            ahead: Ahead::default(),
            followed: Mutex::default(),
            segments: OnceLock::new(),
            reported: Mutex::default(),
            stable: Mutex::default(),
            newest: Mutex::default(),
        }
    }

    /// Returns the offsets that can be read.
    ///
    /// # Errors
    /// If the cluster doesn't answer.
    pub(super) fn offsets(&self, precision: Precision) -> Result<Range<Offset>, LogError> {
        self.reported(precision, Patience::Full).map(|reported| reported.start..reported.end)
    }

    /// Returns recent offsets, unless the broker is slow to report the first ones.
    pub(super) fn offsets_if_quick(&self) -> Option<Range<Offset>> {
        self.reported(Precision::Recent, Patience::Short).ok().map(|reported| reported.start..reported.end)
    }

    fn reported(&self, wanted: Precision, patience: Patience) -> Result<ReportedOffsets, LogError> {
        if !self.shared.has(&self.info) {
            return Err(LogError::Stale { path: self.path().to_owned() });
        }
        let mut reported = self.reported.lock();
        let produced = self.shared.cluster.produced();
        // A program that has appended a record must be able to read it at once.
        let has_produced = reported.is_some_and(|old| old.produced != produced);
        let is_fresh = |old: &ReportedOffsets| {
            let is_precise = wanted == Precision::Recent || old.precision == Precision::Now;
            is_precise && !has_produced && Instant::now() < old.fresh_until
        };
        if let Some(old) = reported.filter(is_fresh) {
            return Ok(old);
        }
        let fetched = self.segments.get().and_then(Segments::last_fetch);
        let renewed = reported.zip(fetched).and_then(|(old, fetched)| old.renewed(fetched, self.epoch()));
        if let Some(new) = renewed.filter(is_fresh) {
            return Ok(*reported.insert(new));
        }
        let precision = if has_produced { Precision::Now } else { wanted };
        let patience = if reported.is_some() { Patience::Short } else { patience };
        let requested = self.request(precision, patience, *reported, produced);
        let new = match (requested, *reported) {
            // A listing shows the last known state. A reader that needs new records waits longer, and gets the error.
            (Err(_), Some(old)) if wanted == Precision::Recent => {
                ReportedOffsets { fresh_until: Instant::now() + FRESH, precision: wanted, produced, ..old }
            }
            (requested, _) => requested?,
        };
        Ok(*reported.insert(new))
    }

    /// Requests the offsets, and compares the cache with the cluster if records may have been replaced since `old`.
    fn request(
        &self,
        wanted: Precision,
        patience: Patience,
        old: Option<ReportedOffsets>,
        produced: u64,
    ) -> Result<ReportedOffsets, LogError> {
        let begun = Instant::now();
        let offset = |at, known: Option<Offset>| {
            let shared =
                (wanted == Precision::Now).then(|| self.shared.offsets.of_topic_walk(&self.info.name, at));
            // A smaller offset is outdated, or shows a truncation. Only a new request can tell.
            match shared.flatten().filter(|shared| known.is_some_and(|known| *shared >= known)) {
                Some(shared) => Ok((shared, Precision::Now)),
                None => self.offset(at, wanted, patience),
            }
        };
        let (mut start, start_precision) = offset(At::Start, old.map(|old| old.start))?;
        let (mut end, end_precision) = offset(At::End, old.map(|old| old.end))?;
        let precision = if start_precision == end_precision { end_precision } else { Precision::Recent };
        if let Some(old) = old.filter(|_| precision == Precision::Recent) {
            // The answer may be older than the last one.
            (start, end) = (start.max(old.start), end.max(old.end));
        }
        end = end.max(start);
        let new = ReportedOffsets {
            start,
            end,
            epoch: self.epoch(),
            has_topic_id: self.info.id.is_some(),
            requested: begun,
            fresh_until: fresh_until(begun),
            precision,
            produced,
        };
        // At first, the cache may come from an earlier run. Later, a new leader may lack records that the old one had.
        if !old.is_some_and(|old| old.is_continued_by(&new)) {
            self.segments(&(start..end)).compare_with_cluster(start)?;
        }
        Ok(new)
    }

    fn epoch(&self) -> Option<LeaderEpoch> {
        self.shared.cluster.last_metadata().partition(&self.info.name)?.leader_epoch
    }

    fn offset(&self, at: At, wanted: Precision, patience: Patience) -> Result<(Offset, Precision), LogError> {
        let answer = self.shared.offsets.find(&self.info.name, at, wanted, patience);
        let (found, precision) = answer.map_err(|error| failure(self.path(), "ask for offsets", &error))?;
        Ok((found.map_or(Offset(0), |(offset, _)| offset), precision))
    }

    /// Returns an offset below which all transactions have ended.
    ///
    /// # Errors
    /// If the cluster doesn't answer.
    pub(super) fn last_stable(&self) -> Result<Offset, LogError> {
        let mut known = self.stable.lock();
        let now = self.reported(Precision::Now, Patience::Full)?;
        let before = match *known {
            Some((stable, then)) if then == now || stable == now.end => return Ok(stable),
            other => other.map_or(Offset(0), |(stable, _)| stable),
        };
        let (answer, _) = self.offset(At::Committed, Precision::Now, Patience::Full)?;
        // A broker never answers with less than the log start. Earlier records may be in the cache, and their
        // transaction may still be open.
        let (start, _) = self.offset(At::Start, Precision::Now, Patience::Full)?;
        let stable = if answer > start { answer } else { before.min(answer) };
        self.grow(stable);
        *known = Some((stable, now));
        Ok(stable)
    }

    fn grow(&self, end: Offset) {
        if let Some(reported) = self.reported.lock().as_mut() {
            reported.end = reported.end.max(end);
        }
    }

    /// Names the partition in messages.
    fn path(&self) -> &Path {
        self.info.origin.path()
    }

    pub(super) fn segments(&self, offsets: &Range<Offset>) -> &Segments {
        self.segments.get_or_init(|| Segments::new(self.info.clone(), self.shared.clone(), offsets))
    }

    /// Lists the segments that hold the offsets which can be read.
    ///
    /// # Errors
    /// If the cluster doesn't answer.
    pub(super) fn listing(&self) -> Result<Vec<SegmentInfo>, LogError> {
        let offsets = self.offsets(Precision::Recent)?;
        let segments = self.segments(&offsets);
        let (first, last) = segments.first_and_last(&offsets);
        let bases = (first.0..=last.0).step_by(usize::try_from(segments.distance).unwrap_or(usize::MAX));
        let info = |base| SegmentInfo {
            base,
            id: segments.id(base),
            path: self.path().join(SegmentFile::live(base, FileType::Log).to_string()),
            len: 0,
            changed: None,
            cost: Cost::Fetched,
        };
        Ok(bases.map(Offset).map(info).collect())
    }

    /// Returns a number that changes with the listing.
    ///
    /// # Errors
    /// If the cluster doesn't answer.
    pub(super) fn version(&self) -> Result<u64, LogError> {
        let offsets = self.offsets(Precision::Recent)?;
        let (segments, mut hasher) = (self.segments(&offsets), DefaultHasher::new());
        (segments.first_and_last(&offsets), segments.replacements()).hash(&mut hasher);
        Ok(hasher.finish())
    }

    /// Opens a listed segment, after fetching its batches up to the partition's end.
    ///
    /// # Errors
    /// [`LogError::Stale`] if its records were replaced. Also if the cluster doesn't answer, or the cache can't be written to.
    pub(super) fn open(self: &Arc<Self>, info: &SegmentInfo) -> Result<Arc<dyn OpenFile>, LogError> {
        let stale = || LogError::Stale { path: info.path.clone() };
        let segments = self.segments.get().ok_or_else(stale)?;
        if segments.is_in_gap(info.base) {
            return Ok(Arc::new(EmptySegment));
        }
        ahead::note(self, info.base, segments.distance);
        let segment = segments.filled(info.base, || self.offsets(Precision::Now))?;
        if segments.id(info.base) != info.id {
            return Err(stale());
        }
        Ok(Arc::new(OpenSegment { segment, id: info.id, deleted_below: segments.deleted_below(info.base) }))
    }

    /// Fetches a segment before a reader needs it, unless the partition ends before it.
    ///
    /// # Errors
    /// If the cluster doesn't answer, or the cache can't be written to.
    pub(super) fn fetch(&self, base: Offset) -> Result<(), LogError> {
        if let Some(segments) = self.segments.get()
            && base < self.last_offsets().end
            && !segments.is_in_gap(base)
        {
            segments.filled(base, || self.offsets(Precision::Now))?;
        }
        Ok(())
    }

    fn last_offsets(&self) -> Range<Offset> {
        self.reported.lock().map(|reported| reported.start..reported.end).unwrap_or_default()
    }

    /// Whether a segment can be read without fetching records.
    pub(super) fn is_filled(&self, base: Offset) -> bool {
        let offsets = self.last_offsets();
        self.segments
            .get()
            .is_some_and(|segments| offsets.is_empty() || segments.is_filled(base, offsets.end))
    }

    /// Returns the length and the time of a segment's fetched part. Without one, the time is that of the newest record.
    pub(super) fn state(&self, base: Offset) -> FileState {
        let fetched = self.segments.get().and_then(|segments| segments.state(base));
        fetched.filter(|state| state.len > 0).unwrap_or_else(|| segment::state(0, self.newest_time()))
    }

    fn newest_time(&self) -> Option<Timestamp> {
        let end = self.offsets_if_quick()?.end;
        let mut newest = self.newest.lock();
        if let Some((_, time)) = newest.filter(|(known, _)| *known == end) {
            return Some(time);
        }
        let (found, _) = self
            .shared
            .offsets
            .find(&self.info.name, At::MaxTimestamp, Precision::Recent, Patience::Short)
            .ok()?;
        let (_, time) = found?;
        *newest = Some((end, time));
        Some(time)
    }

    /// Waits up to `limit` while the partition ends at `known_end`. Returns its end.
    ///
    /// # Errors
    /// If the cluster doesn't answer.
    pub(super) fn wait(&self, known_end: Option<Offset>, limit: Duration) -> Result<Offset, LogError> {
        let offsets = self.offsets(Precision::Now)?;
        if known_end != Some(offsets.end) {
            return Ok(offsets.end);
        }
        let end = self.segments(&offsets).wait(&offsets, limit)?.max(offsets.end);
        self.grow(end);
        Ok(end)
    }
}
