//! The segments of one partition: opens them, and drops them when the cluster has replaced their records.
//!
//! The bounds of the segments lie at multiples of a distance, so that they stay the same in later runs. A segment has the batches
//! that begin between its bounds. Retention and compaction can remove batches, but never move one.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::Hash;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use siphasher::sip128::{Hasher128, SipHasher13};

use crate::log::LogError;
use crate::log::source::cluster::Shared;
use crate::log::source::cluster::gaps::Gaps;
use crate::log::source::cluster::open_segments::PartitionUid;
use crate::log::source::cluster::reported::FetchedOffsets;
use crate::log::source::cluster::segment::{CheckedSegments, FetchContext, FetchedSegment};
use crate::log::source::cluster::store::PartitionStore;
use crate::log::source::{FileState, PartitionInfo, SegmentId};
use crate::units::Offset;

/// How long a segment of a compacted topic is used before it is fetched again. Brokers look for logs to clean every 15 s, and
/// find one less often.
const CLEANER_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(super) struct Segments {
    /// From one segment's bound to the next, in offsets.
    pub(super) distance: i64,
    uid: PartitionUid,
    info: PartitionInfo,
    shared: Arc<Shared>,
    store: PartitionStore,
    /// The segments that were filled for readers, each with its [`Self::deleted_below`].
    used: Mutex<BTreeMap<Offset, Offset>>,
    /// The offsets that each truncation or compaction has replaced. Their segments have other ids since.
    replaced: Mutex<Vec<Range<Offset>>>,
    checked: CheckedSegments,
    gaps: Gaps,
    last_fetch: Mutex<Option<FetchedOffsets>>,
    /// The length of the segment that was completed last. The next one is probably similar.
    last_len: AtomicU64,
    is_compacted: OnceLock<bool>,
}

impl Segments {
    /// Finds the partition's directory in the cache. `offsets` are those that can be read now.
    pub(super) fn new(info: PartitionInfo, shared: Arc<Shared>, offsets: &Range<Offset>) -> Self {
        static NEXT_UID: AtomicU64 = AtomicU64::new(0);
        let store = shared.store_of(&info, offsets);
        Self {
            distance: store.distance,
            uid: PartitionUid(NEXT_UID.fetch_add(1, Ordering::Relaxed)),
            info,
            shared,
            store,
            used: Mutex::default(),
            replaced: Mutex::default(),
            checked: CheckedSegments::default(),
            gaps: Gaps::default(),
            last_fetch: Mutex::default(),
            last_len: AtomicU64::new(u64::MAX),
            is_compacted: OnceLock::new(),
        }
    }

    /// Returns the base offsets of the first and the last segment that hold `offsets`.
    pub(super) fn first_and_last(&self, offsets: &Range<Offset>) -> (Offset, Offset) {
        let mut first = self.bound_before(offsets.start);
        let first_offset = |base| {
            let open = self.shared.open.peek(self.uid, base).and_then(|segment| segment.first());
            open.or_else(|| self.store.first_offset(&self.bounds(base)))
        };
        // The log may start in a batch that crosses the bound, and that belongs to an earlier segment.
        while first > Offset(0) && first_offset(first).is_some_and(|own| own > offsets.start) {
            first = first.plus(-self.distance);
        }
        (first, self.bound_before(offsets.end.plus(-1).max(offsets.start)))
    }

    /// Returns an id that changes when the segment's records are replaced.
    pub(super) fn id(&self, base: Offset) -> SegmentId {
        let changes = self.replaced.lock().iter().filter(|offsets| offsets.contains(&base)).count();
        let mut hasher = SipHasher13::new();
        (self.info.id, &self.info.name.topic, self.info.name.partition, base.0, changes).hash(&mut hasher);
        SegmentId(hasher.finish128().as_bytes())
    }

    pub(super) fn last_fetch(&self) -> Option<FetchedOffsets> {
        *self.last_fetch.lock()
    }

    /// Counts the truncations and compactions that were noticed.
    pub(super) fn replacements(&self) -> usize {
        self.replaced.lock().len()
    }

    /// Returns a segment with all its batches up to the partition's end. `offsets` is only called if batches may be missing.
    ///
    /// # Errors
    /// If the cluster doesn't answer, or the cache can't be written to.
    pub(super) fn filled(
        &self,
        base: Offset,
        offsets: impl FnOnce() -> Result<Range<Offset>, LogError>,
    ) -> Result<Arc<FetchedSegment>, LogError> {
        let mut segment = self.open(base)?;
        if self.may_be_compacted(&segment) {
            segment = self.fetch_again(base, &segment, &offsets()?)?;
        } else if !segment.is_whole() {
            segment = self.fill(base, &offsets()?)?;
        }
        if segment.state().len > 0 {
            self.used.lock().entry(base).or_default();
        }
        Ok(segment)
    }

    fn fill(&self, base: Offset, offsets: &Range<Offset>) -> Result<Arc<FetchedSegment>, LogError> {
        let segment = self.open(base)?;
        if !segment.is_filled(offsets.start) {
            self.used.lock().insert(base, offsets.start);
        }
        segment.fill(&self.context(), offsets, self.last_len.load(Ordering::Relaxed))?;
        if segment.is_whole() {
            self.checked.forget_before(self.bound_before(offsets.start));
            self.last_len.store(segment.state().len, Ordering::Relaxed);
        }
        Ok(segment)
    }

    /// Whether a segment is known to be empty. One that a reader has used keeps its bytes until it is replaced.
    pub(super) fn is_in_gap(&self, base: Offset) -> bool {
        self.gaps.cover(&self.bounds(base)) && !self.used.lock().contains_key(&base)
    }

    /// See [`OpenFile::deleted_below`](crate::log::source::OpenFile::deleted_below).
    pub(super) fn deleted_below(&self, base: Offset) -> Offset {
        self.used.lock().get(&base).copied().unwrap_or_default()
    }

    /// Whether a broker may have compacted the segment since it was fetched. An unknown policy may be `compact`.
    fn may_be_compacted(&self, segment: &FetchedSegment) -> bool {
        let is_compacted = || {
            let configs = self.shared.cluster.configs(&self.info.name.topic).unwrap_or_default();
            let policy = configs.into_iter().find(|config| config.name == "cleanup.policy");
            policy.and_then(|policy| policy.value).is_none_or(|policy| policy.contains("compact"))
        };
        segment.age() > CLEANER_INTERVAL && *self.is_compacted.get_or_init(is_compacted)
    }

    /// Fetches a segment again. If a reader may have seen other bytes, the segment gets another id.
    pub(super) fn fetch_again(
        &self,
        base: Offset,
        old: &Arc<FetchedSegment>,
        offsets: &Range<Offset>,
    ) -> Result<Arc<FetchedSegment>, LogError> {
        let was_used = self.used.lock().contains_key(&base);
        let entry = self.shared.open.entry(self.uid, base);
        let mut open = entry.lock();
        // Another thread may have replaced it meanwhile.
        if open.as_ref().is_none_or(|now| Arc::ptr_eq(now, old)) {
            *open = None;
            self.store.forget(&self.bounds(base));
        }
        drop(open);
        let segment = self.fill(base, offsets)?;
        if was_used && !segment.begins_with(old) {
            // A compaction changes many segments. Dropping them together makes readers fail once, not once for each.
            self.replace(Offset(0)..self.bound_before(offsets.end).max(self.bounds(base).end));
        }
        Ok(segment)
    }

    /// Whether a segment can be read up to `end` without fetching records.
    pub(super) fn is_filled(&self, base: Offset, end: Offset) -> bool {
        match self.shared.open.peek(self.uid, base) {
            Some(segment) => segment.is_filled(end) && !self.may_be_compacted(&segment),
            None => self.is_in_gap(base) || self.store.first_offset(&self.bounds(base)).is_some(),
        }
    }

    /// Returns the length and the time of a segment that is open.
    pub(super) fn state(&self, base: Offset) -> Option<FileState> {
        Some(self.shared.open.peek(self.uid, base)?.state())
    }

    /// Waits up to `limit` for records after `offsets`, and adds them to the last segment. Returns the partition's end.
    ///
    /// # Errors
    /// If the cluster doesn't answer.
    pub(super) fn wait(&self, offsets: &Range<Offset>, limit: Duration) -> Result<Offset, LogError> {
        let last = self.filled(self.bound_before(offsets.end), || Ok(offsets.clone()))?;
        last.wait(&self.context(), offsets, limit)
    }

    /// Compares the last batch of the newest cached segments with the cluster's, and drops segments whose records were replaced.
    ///
    /// # Errors
    /// If the cluster doesn't answer.
    pub(super) fn compare_with_cluster(&self, start: Offset) -> Result<(), LogError> {
        let mut bases = BTreeSet::from_iter(self.shared.open.bases(self.uid));
        bases.extend(self.store.segments().into_iter().map(|(offset, _)| self.bound_before(offset)));
        // Segments that have left the cache can't be compared, so everything after the last equal one is replaced.
        let (mut equal_below, mut differs) = (Offset(0), false);
        for base in bases.iter().rev() {
            let is_equal = self.open(*base)?.is_as_in_cluster(&self.context(), start)?;
            if is_equal == Some(true) {
                equal_below = self.bounds(*base).end;
                break;
            }
            differs |= is_equal.is_some();
        }
        if differs {
            self.replace(equal_below..Offset(i64::MAX));
        }
        // The listing depends on the first offset of the first segment, which the name of a partial file doesn't show.
        bases.get(&self.bound_before(start)).map_or(Ok(()), |first| self.open(*first).map(drop))
    }

    /// Drops the segments that begin at these offsets, and gives them other ids.
    fn replace(&self, bases: Range<Offset>) {
        self.gaps.clear();
        self.used.lock().retain(|base, _| !bases.contains(base));
        self.store.forget(&bases);
        for base in self.shared.open.bases(self.uid).into_iter().filter(|base| bases.contains(base)) {
            self.shared.open.close(self.uid, base);
        }
        self.replaced.lock().push(bases);
    }

    /// Opens a segment with the batches that the cache has of it.
    fn open(&self, base: Offset) -> Result<Arc<FetchedSegment>, LogError> {
        let entry = self.shared.open.entry(self.uid, base);
        let mut open = entry.lock();
        if let Some(segment) = &*open {
            return Ok(segment.clone());
        }
        let segment = FetchedSegment::open(self.bounds(base), &self.context())?;
        Ok(open.insert(Arc::new(segment)).clone())
    }

    fn context(&self) -> FetchContext<'_> {
        let Self { info, shared, store, checked, gaps, last_fetch, .. } = self;
        FetchContext {
            cluster: &shared.cluster,
            partition: info,
            store,
            checked,
            gaps,
            last_fetch,
            limits: shared.limits,
        }
    }

    fn bounds(&self, base: Offset) -> Range<Offset> {
        base..base.plus(self.distance)
    }

    const fn bound_before(&self, offset: Offset) -> Offset {
        Offset(offset.0.div_euclid(self.distance) * self.distance)
    }
}
