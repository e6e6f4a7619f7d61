//! The batches of a partition that were fetched.
//!
//! A run holds consecutive batches of one answer. It begins where a reader began, and a gap in the offsets takes no space.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::SystemTime;

use bytes::Bytes;
use parking_lot::Mutex;

use crate::caller::{Caller, Stopped};
use crate::client::BrokerId;
use crate::format::batch::Header;
use crate::live::check::{Checked, LastBatch, entries, fingerprint};
use crate::log::source::live::Lasting;
use crate::storage::cache::{DiskCache, Entry, Holding};
use crate::units::{LeaderEpoch, Offset, Position};

/// The guess for the bytes of one offset, until a batch of the partition was seen.
const USUAL_OFFSET_BYTES: u64 = 1024;
/// A listing has so many runs. It is made anew after each fetch, so with all of them a long read would take quadratic time.
const LISTED_RUNS: usize = 32;
/// The least distance between two marks of a run.
const MARK_BYTES: u64 = 32 << 10;

/// Consecutive batches in the cache.
#[derive(Debug)]
pub(super) struct Run {
    /// Identifies the run in this process. It is at least 1.
    pub(super) number: i64,
    pub(super) from: Offset,
    pub(super) fetched: SystemTime,
    pub(super) replica: Replica,
    pub(super) extent: Mutex<Extent>,
    pub(super) stored: Mutex<Stored>,
    /// Locked while the batches are fetched again after an eviction.
    pub(super) restoring: Mutex<()>,
    /// Whether the run is a download that no reader has used yet.
    is_uncounted: AtomicBool,
    /// The last offset and the position of some batches. The first reader that begins within the run makes them.
    marks: OnceLock<Vec<(Offset, Position)>>,
}

/// Identifies a broker's copy of a log in one leader epoch. After an election, the same broker may have a new copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Replica(pub(super) u64);

/// Where the batches of a run are.
#[derive(Debug, Clone)]
pub(super) enum Stored {
    /// In their answer. Readers needn't wait until it is written to the cache.
    InMemory(Bytes),
    /// In an entry of the cache, from this position on.
    Cached(Arc<Entry>, u64),
    /// Their only reader has passed them.
    Nowhere,
}

/// How far a run reaches. Only the last run of a partition that is followed grows.
#[derive(Debug, Clone, Copy)]
pub(super) struct Extent {
    /// The offset at which the next run begins.
    pub(super) next: Offset,
    pub(super) len: u64,
    pub(super) last: Option<LastBatch>,
    pub(super) fingerprint: u64,
    /// Whether the broker's own copy of a batch is damaged.
    pub(super) is_damaged: bool,
    /// The last offset that has no record.
    pub(super) last_missing: Option<Offset>,
}

impl From<Entry> for Stored {
    fn from(entry: Entry) -> Self {
        Self::Cached(Arc::new(entry), 0)
    }
}

impl Replica {
    pub(super) fn new(epoch: Option<LeaderEpoch>, broker: Option<BrokerId>) -> Self {
        let bits = |number: Option<i32>| u64::from(number.unwrap_or(-1).cast_unsigned());
        Self(bits(epoch.map(|epoch| epoch.0)) << 32 | bits(broker))
    }
}

impl Extent {
    /// Describes the checked part of `records`.
    pub(super) fn new(checked: &Checked, records: &[u8]) -> Self {
        Self::empty(checked.offsets.start).continued(checked, records)
    }

    /// Describes offsets up to `next` that have no batch.
    pub(super) const fn empty(next: Offset) -> Self {
        Self { next, len: 0, last: None, fingerprint: 0, is_damaged: false, last_missing: None }
    }

    /// Adds the checked part of `records`.
    pub(super) fn continued(self, checked: &Checked, records: &[u8]) -> Self {
        let bytes = records.get(checked.bytes.clone()).unwrap_or_default();
        Self {
            next: checked.offsets.end,
            len: self.len + bytes.len() as u64,
            last: checked.last.or(self.last),
            fingerprint: fingerprint(self.fingerprint, bytes),
            is_damaged: self.is_damaged || checked.is_damaged,
            last_missing: checked.last_missing.or(self.last_missing),
        }
    }
}

impl Run {
    pub(super) fn new(
        from: Offset,
        extent: Extent,
        stored: Stored,
        fetched: SystemTime,
        replica: Replica,
    ) -> Self {
        static LAST_NUMBER: AtomicI64 = AtomicI64::new(0);
        Self {
            number: LAST_NUMBER.fetch_add(1, Ordering::Relaxed) + 1,
            from,
            fetched,
            replica,
            extent: Mutex::new(extent),
            is_uncounted: AtomicBool::new(matches!(stored, Stored::InMemory(_))),
            stored: Mutex::new(stored),
            restoring: Mutex::default(),
            marks: OnceLock::new(),
        }
    }

    /// Counts the download towards the limit of its first reader. Runs are fetched ahead, so the fetch itself belongs to no request.
    pub(super) fn count_download(&self) -> Result<(), Stopped> {
        if self.is_uncounted.load(Ordering::Relaxed) {
            Caller::current().count_download(self.extent().len)?;
            self.is_uncounted.store(false, Ordering::Relaxed);
        }
        Ok(())
    }

    pub(super) fn extent(&self) -> Extent {
        *self.extent.lock()
    }

    pub(super) fn stored(&self) -> Stored {
        self.stored.lock().clone()
    }

    /// Whether the run has the gaps that the cleaner of another replica has left.
    pub(super) fn is_compacted_elsewhere(&self, current: Replica) -> bool {
        self.replica != current && self.extent().last_missing.is_some()
    }

    /// Deletes the run's file, since the cluster no longer has these batches.
    pub(super) fn discard(&self) {
        if let Stored::Cached(entry, _) = self.stored() {
            entry.remove();
        }
    }

    /// Fills `buffer` with the batches from `position` on. Returns false if the cache has lost them.
    pub(super) fn read(&self, cache: &DiskCache, buffer: &mut [u8], position: u64) -> io::Result<bool> {
        match self.stored() {
            Stored::InMemory(bytes) => copy_from(&bytes, buffer, position).map(|()| true),
            Stored::Cached(entry, start) => {
                cache.open(&entry).map_or(Ok(false), |place| place.read(buffer, start + position))
            }
            Stored::Nowhere => Ok(false),
        }
    }

    /// Returns all batches; `None` if the cache has lost them.
    pub(super) fn read_all(&self, cache: &DiskCache) -> Option<Vec<u8>> {
        let mut bytes = vec![0; usize::try_from(self.extent().len).ok()?];
        self.read(cache, &mut bytes, 0).ok()?.then_some(bytes)
    }

    /// See [`LiveSource::position_before`](crate::log::source::live::LiveSource::position_before).
    pub(super) fn position_before(&self, cache: &DiskCache, offset: Offset) -> Option<Position> {
        let extent = self.extent();
        // A reader has to meet damage to report it.
        if extent.is_damaged || extent.len < 4 * MARK_BYTES {
            return None;
        }
        if self.marks.get().is_none() {
            let _ = self.marks.set(marks_of(&self.read_all(cache)?));
        }
        let marks = self.marks.get()?;
        marks[..marks.partition_point(|(last, _)| *last < offset)].last().map(|(_, position)| *position)
    }

    /// Like [`Self::is_local`], and keeps the run's file open for a while.
    pub(super) fn hold(&self, cache: &DiskCache, holding: Holding) -> bool {
        match self.stored() {
            Stored::Cached(entry, _) => cache.hold(&entry, holding),
            Stored::InMemory(_) | Stored::Nowhere => self.is_local(),
        }
    }

    /// Whether the batches can be read without fetching them again.
    pub(super) fn is_local(&self) -> bool {
        match self.stored() {
            Stored::InMemory(_) => true,
            Stored::Cached(entry, _) => entry.exists(),
            Stored::Nowhere => false,
        }
    }
}

fn marks_of(batches: &[u8]) -> Vec<(Offset, Position)> {
    let mut marks: Vec<(Offset, Position)> = Vec::new();
    let mut position = Position(0);
    for batch in entries(batches) {
        if marks.last().is_none_or(|(_, last)| position.since(*last) >= MARK_BYTES) {
            marks.extend(Header::peek(batch).map(|header| (header.last_offset, position)));
        }
        position = position.plus(batch.len() as u64);
    }
    marks
}

/// Fills `buffer` with `bytes` from `position` on.
pub(super) fn copy_from(bytes: &[u8], buffer: &mut [u8], position: u64) -> io::Result<()> {
    let mut rest = usize::try_from(position).ok().and_then(|at| bytes.get(at..)).unwrap_or_default();
    io::Read::read_exact(&mut rest, buffer)
}

/// The runs of one partition. They never overlap.
#[derive(Debug, Default)]
pub(super) struct Runs {
    all: BTreeMap<Offset, Arc<Run>>,
    /// Where the listed runs begin. The one that was used longest ago comes first.
    recent: VecDeque<Offset>,
    lists_all: Lasting,
    /// See [`LiveSource::take_dropped`](crate::log::source::live::LiveSource::take_dropped).
    pub(super) last_dropped: Option<(Offset, Offset)>,
}

impl Runs {
    /// Returns the runs for a listing, in order. The last run is always among them, since it may grow.
    pub(super) fn listed(&self) -> Vec<&Arc<Run>> {
        if self.lists_all != Lasting::NoLonger {
            return self.iter().collect();
        }
        let mut listed =
            Vec::from_iter(self.recent.iter().filter_map(|from| self.get(*from)).chain(self.last()));
        listed.sort_by_key(|run| run.from);
        listed.dedup_by_key(|run| run.from);
        listed
    }

    /// Lists the run that begins at `from`, in place of the one that was used longest ago. Returns whether the listing has changed.
    pub(super) fn list(&mut self, from: Offset) -> bool {
        let was_listed = self.recent.contains(&from);
        self.recent.retain(|other| *other != from);
        self.recent.push_back(from);
        if self.recent.len() > LISTED_RUNS {
            self.recent.pop_front();
        }
        !was_listed && self.lists_all == Lasting::NoLonger
    }

    /// Lists all runs. Returns whether the listing has changed.
    pub(super) fn list_all(&mut self, lasting: Lasting) -> bool {
        let count = self.listed().len();
        self.lists_all = self.lists_all.max(lasting);
        self.listed().len() != count
    }

    pub(super) fn iter(&self) -> impl DoubleEndedIterator<Item = &Arc<Run>> {
        self.all.values()
    }

    pub(super) fn last(&self) -> Option<&Arc<Run>> {
        self.all.values().next_back()
    }

    pub(super) fn get(&self, from: Offset) -> Option<&Arc<Run>> {
        self.all.get(&from)
    }

    /// Returns the run that holds an offset.
    pub(super) fn holding(&self, offset: Offset) -> Option<&Arc<Run>> {
        self.all.range(..=offset).next_back().map(|(_, run)| run).filter(|run| offset < run.extent().next)
    }

    /// Returns the runs that hold some of these offsets.
    pub(super) fn overlapping(&self, offsets: &Range<Offset>) -> impl Iterator<Item = &Arc<Run>> {
        let first = self.holding(offsets.start).map_or(offsets.start, |run| run.from);
        self.all.range(first..).map(|(_, run)| run).take_while(|run| run.from < offsets.end)
    }

    /// Returns the offsets between the runs before and after an offset; `None` if a run holds it.
    pub(super) fn hole_around(&self, offset: Offset) -> Option<Range<Offset>> {
        let floor = self.all.range(..=offset).next_back().map_or(Offset(0), |(_, run)| run.extent().next);
        let ceiling = self.all.range(offset..).next().map_or(Offset(i64::MAX), |(from, _)| *from);
        (floor <= offset).then_some(floor..ceiling)
    }

    /// Adds a run, unless another thread has added some of its offsets meanwhile.
    pub(super) fn insert(&mut self, run: Run) -> bool {
        let fits = self.hole_around(run.from).is_some_and(|hole| run.extent().next <= hole.end);
        if fits {
            if self.lists_all == Lasting::UntilNextFetch {
                self.lists_all = Lasting::NoLonger;
            }
            self.list(run.from);
            self.all.insert(run.from, Arc::new(run));
        }
        fits
    }

    /// Drops the runs that retention has deleted completely.
    pub(super) fn drop_before(&mut self, start: Offset) {
        while let Some(first) = self.all.first_entry().filter(|first| first.get().extent().next <= start) {
            first.remove().discard();
        }
    }

    /// Drops the runs that are outdated. Returns whether there were any.
    pub(super) fn drop_if(&mut self, is_outdated: impl Fn(&Run) -> bool) -> bool {
        let before = self.all.len();
        self.all.retain(|_, run| {
            let is_outdated = is_outdated(run);
            if is_outdated {
                run.discard();
                // Even a recent run may be in no listing yet.
                self.last_dropped = self.last_dropped.max(Some((run.from, run.extent().next)));
            }
            !is_outdated
        });
        self.all.len() < before
    }

    /// Drops the runs within these offsets, but not their files. Returns whether there were any. The last one with batches stays, since a
    /// new leader's log is compared with it.
    pub(super) fn release(&mut self, offsets: &Range<Offset>) -> bool {
        let within = self.all.range(offsets.start..).take_while(|(_, run)| run.extent().next <= offsets.end);
        let mut passed: Vec<_> =
            within.filter(|(_, run)| run.extent().last.is_some()).map(|(from, _)| *from).collect();
        passed.pop();
        passed.iter().for_each(|from| drop(self.all.remove(from)));
        !passed.is_empty()
    }

    /// Estimates the bytes of a range from the nearest run before it, or else the first one.
    pub(super) fn estimate(&self, offsets: &Range<Offset>) -> u64 {
        let count = offsets.end.0.saturating_sub(offsets.start.0).max(0).unsigned_abs();
        let near = self.all.range(..=offsets.start).next_back().or_else(|| self.all.first_key_value());
        let (len, of) = near.map_or((USUAL_OFFSET_BYTES, 1), |(from, run)| {
            let extent = run.extent();
            (extent.len, extent.next.0.abs_diff(from.0).max(1))
        });
        u64::try_from(u128::from(count) * u128::from(len) / u128::from(of)).unwrap_or(u64::MAX)
    }
}
