//! Keeps the last listing of each partition, in bounded memory.
//!
//! A mount may have a million segments. Segments of partitions that were not used for a while are reduced to a fourth of their
//! memory: everything that can be read again is dropped. The next use of the partition restores them.

use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use lru::LruCache;
use parking_lot::{Mutex, RwLock};

use crate::format::batch::Limits;
use crate::log::gap::Gap;
use crate::log::segment::resting::IdleSegment;
use crate::log::segment::{Segment, SegmentUid};
use crate::log::source::{SegmentId, Source, Version};

/// The number of segments that are kept in full, unless more are in use. Each takes about half a kilobyte.
const MOST_AWAKE: usize = 10_000;

/// A source, and the state that all of its segments share.
#[derive(Debug)]
pub struct SharedSource {
    /// The source.
    pub source: Arc<dyn Source>,
    /// Names the source to people: its directory, if it has one.
    pub name: Arc<Path>,
    /// Which partitions were used last.
    pub listings: Arc<Listings>,
    /// How much memory one batch may cost.
    pub limits: Limits,
    /// The fault of a cut archive. Such a source may lack any file without a trace.
    pub(crate) cut: Mutex<Option<Gap>>,
}

impl SharedSource {
    pub(crate) fn new(
        source: Arc<dyn Source>,
        name: Arc<Path>,
        listings: Arc<Listings>,
        limits: Limits,
    ) -> Arc<Self> {
        Arc::new(Self { source, name, listings, limits, cut: Mutex::default() })
    }
}

/// A listing of a partition.
#[derive(Debug, Clone)]
pub(in crate::log) struct SegmentListing {
    pub(in crate::log) segments: Arc<[Arc<Segment>]>,
    /// The source's version before the listing.
    pub(in crate::log) version: Option<Version>,
    pub(in crate::log) at: Instant,
    pub(in crate::log) last_check: Arc<Mutex<InPlaceCheck>>,
}

/// The last check of all segments for changes in place, and how long it took.
#[derive(Debug)]
pub(in crate::log) struct InPlaceCheck {
    /// `None` after a changed segment was found.
    pub(in crate::log) at: Option<Instant>,
    pub(in crate::log) took: Duration,
    pub(in crate::log) cuts: u64,
}

impl SegmentListing {
    /// Whether no segment was cut or replaced in place. Such a change doesn't show in the directory. Checks all segments when any
    /// segment was found changed, and now and then.
    pub(in crate::log) fn is_in_place(&self, listings: &Listings) -> bool {
        /// The pause between two checks is at least this many times the duration of a check.
        const SHARE: u32 = 100;
        let last = match is_cheap_to_check(self.segments.len()) {
            true => Some(self.last_check.lock()),
            false => self.last_check.try_lock(),
        };
        let Some(mut last) = last else { return true };
        let cuts = listings.cuts();
        let took = last.took.min(check_duration(self.segments.len()));
        let is_due = last.at.is_none_or(|at| at.elapsed() >= took.saturating_mul(SHARE));
        if last.cuts == cuts && !is_due {
            return true;
        }
        let begun = Instant::now();
        let is_same = |segment: &Arc<Segment>| !segment.was_cut() && (!is_due || segment.is_in_place());
        let is_in_place = self.segments.iter().all(is_same);
        if !is_in_place {
            // The next check must find it too, until the partition is listed again.
            last.at = None;
            return false;
        }
        if is_due {
            (last.at, last.took) = (Some(begun), begun.elapsed());
        }
        last.cuts = cuts;
        true
    }
}

/// A check takes a few microseconds for each segment. A longer time means that the machine was busy.
fn check_duration(segments: usize) -> Duration {
    const PER_SEGMENT: Duration = Duration::from_micros(3);
    PER_SEGMENT.saturating_mul(u32::try_from(segments).unwrap_or(u32::MAX))
}

/// Whether this many segments can be checked at each request.
pub(in crate::log) fn is_cheap_to_check(segments: usize) -> bool {
    const BUDGET: Duration = Duration::from_millis(5);
    check_duration(segments) <= BUDGET
}

/// The last listing of one partition.
#[derive(Debug, Default)]
pub(in crate::log) struct LastListing(RwLock<Option<(SegmentListing, Box<[IdleSegment]>)>>);

impl LastListing {
    /// Makes the next listing begin with new segments.
    pub(in crate::log) fn clear(&self) {
        *self.0.write() = None;
    }

    /// Whether the partition was listed.
    pub(in crate::log) fn is_there(&self) -> bool {
        self.0.read().is_some()
    }

    /// Returns the listing. Restores reduced segments.
    pub(in crate::log) fn get(&self, directory: &Path, shared: &Arc<SharedSource>) -> Option<SegmentListing> {
        if let Some((listed, resting)) = self.0.read().as_ref()
            && resting.is_empty()
        {
            return Some(listed.clone());
        }
        let mut last = self.0.write();
        let (listed, resting) = last.as_mut()?;
        if !resting.is_empty() {
            let wake = |resting: IdleSegment| Arc::new(resting.wake(directory, shared));
            listed.segments = std::mem::take(resting).into_iter().map(wake).collect();
        }
        Some(listed.clone())
    }

    pub(in crate::log) fn set(&self, listed: SegmentListing) {
        *self.0.write() = Some((listed, Box::default()));
    }

    /// The numbers and ids of the segments.
    pub(in crate::log) fn files(&self) -> Vec<(SegmentUid, SegmentId)> {
        let last = self.0.read();
        let Some((listed, resting)) = last.as_ref() else { return Vec::new() };
        let awake = listed.segments.iter().map(|segment| (segment.uid, segment.id));
        awake.chain(resting.iter().map(|resting| (resting.uid, resting.id))).collect()
    }

    /// Reduces the segments, unless one of them is in use.
    pub(in crate::log) fn rest(&self) {
        let Some(mut last) = self.0.try_write() else { return };
        let Some((listed, resting)) = last.as_mut() else { return };
        // No other thread has the listing, so none can get a reference to a segment now.
        let Some(segments) = Arc::get_mut(&mut listed.segments) else { return };
        let rest = |segment: &mut Arc<Segment>| Arc::get_mut(segment)?.rest();
        if let Some(all) = segments.iter_mut().map(rest).collect::<Option<Vec<_>>>() {
            (*resting, listed.segments) = (all.into(), Arc::default());
        }
    }
}

/// The listings of all partitions, sorted by last use, and the segments that were deleted or replaced.
#[derive(Debug, Default)]
pub struct Listings {
    used: Mutex<ListingsByUse>,
    gone: Mutex<Vec<SegmentUid>>,
    cuts: AtomicU64,
}

#[derive(Debug)]
struct ListingsByUse {
    /// The listings by their address in memory, each with its number of segments.
    listings: LruCache<usize, (Weak<LastListing>, usize)>,
    /// The number of segments in all listings.
    segments: usize,
}

impl Default for ListingsByUse {
    fn default() -> Self {
        Self { listings: LruCache::unbounded(), segments: 0 }
    }
}

impl Listings {
    /// How many segments were found to be cut or replaced. When the number goes up, listings are searched for them.
    pub(in crate::log) fn cuts(&self) -> u64 {
        self.cuts.load(Ordering::Acquire)
    }

    /// Counts a segment that was found to be cut or replaced.
    pub(in crate::log) fn count_cut(&self) {
        self.cuts.fetch_add(1, Ordering::Release);
    }

    /// Records the use of a listing that has this many segments. May reduce the segments of other listings.
    pub(in crate::log) fn note(&self, listing: &Arc<LastListing>, segments: usize) {
        // An empty listing counts as one segment, so that the number of listings is bounded too.
        let segments = segments.max(1);
        for unused in self.used.lock().note(listing, segments) {
            unused.rest();
        }
    }

    /// Removes the listing of a deleted partition.
    pub(in crate::log) fn remove(&self, listing: &Arc<LastListing>) {
        self.drop_segments(listing.files().into_iter().map(|(uid, _)| uid));
        self.used.lock().remove(listing);
    }

    /// Notes segments that were deleted or replaced.
    pub(in crate::log) fn drop_segments(&self, gone: impl IntoIterator<Item = SegmentUid>) {
        self.gone.lock().extend(gone);
    }

    /// Returns the segments that were deleted or replaced since the last call.
    pub fn take_gone(&self) -> Vec<SegmentUid> {
        std::mem::take(&mut *self.gone.lock())
    }
}

impl ListingsByUse {
    fn remove(&mut self, listing: &Arc<LastListing>) {
        if let Some((_, segments)) = self.listings.pop(&Arc::as_ptr(listing).addr()) {
            self.segments -= segments;
        }
    }

    /// Notes the use of a listing. Returns the listings whose segments are to be reduced.
    fn note(&mut self, listing: &Arc<LastListing>, segments: usize) -> Vec<Arc<LastListing>> {
        let address = Arc::as_ptr(listing).addr();
        let before = self.listings.put(address, (Arc::downgrade(listing), segments));
        self.segments = self.segments + segments - before.map_or(0, |(_, before)| before);
        let mut unused = Vec::new();
        while self.segments > MOST_AWAKE
            && self.listings.len() > 1
            && let Some((_, (listing, segments))) = self.listings.pop_lru()
        {
            self.segments -= segments;
            unused.extend(listing.upgrade());
        }
        unused
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_least_recently_used_listings_are_reduced_when_there_are_too_many_segments() {
        let [a, b, c, large] = [(); 4].map(|()| Arc::new(LastListing::default()));
        let mut used = ListingsByUse::default();
        let mut note = |listing: &Arc<LastListing>, segments| {
            let unused = used.note(listing, segments);
            let names = [(&a, 'a'), (&b, 'b'), (&c, 'c'), (&large, 'l')];
            let name = |unused: &Arc<LastListing>| names.iter().find(|(one, _)| Arc::ptr_eq(one, unused));
            unused.iter().map(|unused| name(unused).unwrap().1).collect::<String>()
        };
        assert_eq!(note(&a, MOST_AWAKE / 2), "");
        assert_eq!(note(&b, MOST_AWAKE / 2), "");
        assert_eq!(note(&a, MOST_AWAKE / 2), "", "it is counted once");
        assert_eq!(note(&c, 1), "b");
        assert_eq!(note(&large, 3 * MOST_AWAKE), "ac", "whoever is used stays, however large");
        assert_eq!(note(&a, 0), "l");
        assert_eq!((used.segments, used.listings.len()), (0, 1));
        used.remove(&a);
        assert_eq!((used.segments, used.listings.len()), (0, 0));
    }
}
