//! One segment of a live cluster: the batches that were fetched, in a file of the cache.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use parking_lot::{Mutex, RwLock};

use crate::client::{Cluster, ErrorKind, FetchOptions, Fetched};
use crate::format::batch::{Batch, Decoder, Header, Limits, Prefix};
use crate::log::LogError;
use crate::log::batches::scan::{BatchHead, Scanner, Start, Step};
use crate::log::files::ReadAt;
use crate::log::source::cluster::failure;
use crate::log::source::cluster::gaps::Gaps;
use crate::log::source::cluster::reported::FetchedOffsets;
use crate::log::source::cluster::store::{CachedFile, PartitionStore};
use crate::log::source::{FileState, OpenFile, PartitionInfo, SegmentId};
use crate::units::{Offset, Position, Timestamp};

/// The largest size of an answer. Smaller ones take longer on slow networks.
const FETCH_BYTES: i32 = 1_000_000;
const MIN_FETCH_BYTES: i32 = 32_000;
/// How long the broker may wait for records that exist. It needs some time to read a tiered segment.
const FETCH_WAIT: Duration = Duration::from_millis(500);

/// A segment, filled as far as readers have needed it.
#[derive(Debug)]
pub(super) struct FetchedSegment {
    /// The offsets at which its batches begin.
    bounds: Range<Offset>,
    cached: CachedFile,
    filled: RwLock<Filled>,
    /// Locked by the thread that fetches.
    fetching: Mutex<()>,
}

/// Describes the batches in a segment's file.
#[derive(Debug, Clone, Copy)]
struct Filled {
    len: u64,
    /// The smallest offset that belongs to the segment: its bound, or the offset after a batch that crosses the bound.
    first: Offset,
    /// The offset at which the next fetch begins.
    next: Offset,
    /// The last batch and its last offset.
    last: Option<(Offset, BatchHead)>,
    newest: Option<Timestamp>,
    is_complete: bool,
}

/// The whole segments that this process has written or checked. Opening one again needs no scan.
#[derive(Debug, Default)]
pub(super) struct CheckedSegments(Mutex<BTreeMap<Offset, Filled>>);

impl CheckedSegments {
    fn get(&self, base: Offset, cached: &CachedFile, len: u64) -> Option<Filled> {
        let filled = *self.0.lock().get(&base)?;
        (cached.whole_from.is_some() && filled.len == len && filled.is_in(cached)).then_some(filled)
    }

    fn add(&self, base: Offset, filled: &Filled) {
        if filled.is_complete {
            self.0.lock().insert(base, *filled);
        }
    }

    /// Drops the segments that retention has deleted.
    pub(super) fn forget_before(&self, base: Offset) {
        let mut checked = self.0.lock();
        while checked.first_key_value().is_some_and(|(first, _)| *first < base) {
            checked.pop_first();
        }
    }
}

/// The partition that a segment is fetched from, and its directory in the cache.
#[derive(Debug, Clone, Copy)]
pub(super) struct FetchContext<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) partition: &'a PartitionInfo,
    pub(super) store: &'a PartitionStore,
    pub(super) checked: &'a CheckedSegments,
    pub(super) gaps: &'a Gaps,
    pub(super) last_fetch: &'a Mutex<Option<FetchedOffsets>>,
    pub(super) limits: Limits,
}

impl FetchContext<'_> {
    fn fetch(&self, from: Offset, max_bytes: i32, wait: Duration) -> Result<Fetched, LogError> {
        tracing::debug!(partition = %self.partition.name, %from, "fetching");
        let options = FetchOptions { max_bytes, wait, min_bytes: 1, ..FetchOptions::default() };
        let requested = Instant::now();
        let fetched = self.cluster.fetch(&self.partition.name, from, options);
        let fetched = fetched.map_err(|error| failure(self.partition.origin.path(), "fetch", &error))?;
        // With a rack, the answer may come from a follower, whose offsets lag.
        if self.cluster.settings().rack.is_none() {
            let (start, end) = (fetched.log_start, fetched.high_watermark);
            *self.last_fetch.lock() = Some(FetchedOffsets { start, end, requested });
        }
        Ok(fetched)
    }

    fn error(&self, action: &'static str, source: io::Error) -> LogError {
        LogError::Io { path: self.partition.origin.path().to_owned(), action, source }
    }
}

impl FetchedSegment {
    /// Opens the segment whose batches begin within `bounds`. Only sound batches of the cache are used: its files are never
    /// synced, so a power failure can damage them.
    pub(super) fn open(bounds: Range<Offset>, context: &FetchContext<'_>) -> Result<Self, LogError> {
        let open = || loop {
            let cached = context.store.open(&bounds)?;
            let len = cached.file.metadata()?.len();
            let checked = context.checked.get(bounds.start, &cached, len);
            let filled = checked.map_or_else(|| Filled::of(&cached, &bounds, context.limits), Ok)?;
            if filled.len < len {
                // Other processes may be reading a whole file, so it is deleted and not cut.
                if cached.whole_from.is_some() {
                    context.store.forget(&bounds);
                    continue;
                }
                cached.file.set_len(filled.len)?;
            }
            return Ok((cached, filled));
        };
        let (cached, filled) = open().map_err(|error| context.error("cache", error))?;
        context.checked.add(bounds.start, &filled);
        Ok(Self { bounds, cached, filled: RwLock::new(filled), fetching: Mutex::new(()) })
    }

    pub(super) fn is_whole(&self) -> bool {
        self.filled.read().is_complete
    }

    /// Returns how long ago the first batch was fetched.
    pub(super) fn age(&self) -> Duration {
        self.cached.created.elapsed().unwrap_or_default()
    }

    /// Whether the segment has all batches of `old`. A compaction would have moved or changed the last one of them.
    pub(super) fn begins_with(&self, old: &Self) -> bool {
        old.filled.read().is_in(&self.cached)
    }

    /// Whether no batch below `end` is missing.
    pub(super) fn is_filled(&self, end: Offset) -> bool {
        let filled = self.filled.read();
        filled.is_complete || filled.next >= end
    }

    /// Returns the first offset that belongs to the segment; `None` before the first fetch.
    pub(super) fn first(&self) -> Option<Offset> {
        let filled = self.filled.read();
        (filled.next > self.bounds.start || filled.is_complete).then_some(filled.first)
    }

    /// Returns the length of the fetched part, and the time of its newest record.
    pub(super) fn state(&self) -> FileState {
        let filled = self.filled.read();
        state(filled.len, filled.newest)
    }

    /// Fetches the missing batches among the offsets that can be read. `expected_len` only sizes the first fetch.
    ///
    /// # Errors
    /// If the cluster doesn't answer, or the cache can't be written to.
    pub(super) fn fill(
        &self,
        context: &FetchContext<'_>,
        readable: &Range<Offset>,
        expected_len: u64,
    ) -> Result<(), LogError> {
        let mut progressed = Instant::now();
        while !readable.is_empty() && !self.is_filled(readable.end) {
            let _one_at_a_time = self.fetching.lock();
            if self.is_filled(readable.end) {
                break;
            }
            let before = *self.filled.read();
            let max_bytes = before.bytes_until(self.bounds.end, expected_len);
            let fetched = context.fetch(before.next.max(readable.start), max_bytes, FETCH_WAIT)?;
            self.append(&fetched, readable.start, context)?;
            if self.is_filled(before.next.next()) {
                progressed = Instant::now();
            } else if progressed.elapsed() > context.cluster.settings().timeout {
                let cause = "the broker has records, but doesn't send them";
                return Err(context.error("fetch", io::Error::new(io::ErrorKind::TimedOut, cause)));
            }
        }
        Ok(())
    }

    /// Waits for records after `readable`, and appends them. Returns the partition's end.
    ///
    /// # Errors
    /// If the cluster doesn't answer.
    pub(super) fn wait(
        &self,
        context: &FetchContext<'_>,
        readable: &Range<Offset>,
        wait: Duration,
    ) -> Result<Offset, LogError> {
        let fetched = context.fetch(readable.end, FETCH_BYTES, wait)?;
        let _one_at_a_time = self.fetching.lock();
        self.append(&fetched, readable.start, context)?;
        Ok(fetched.high_watermark)
    }

    /// Whether the cluster still has the last batch as the cache has it. `None` if the cache has no batch of the segment.
    ///
    /// # Errors
    /// If the cluster doesn't answer.
    pub(super) fn is_as_in_cluster(
        &self,
        context: &FetchContext<'_>,
        start: Offset,
    ) -> Result<Option<bool>, LogError> {
        let Some((offset, last)) = self.filled.read().last else { return Ok(None) };
        // Retention has deleted the whole segment, and all before it.
        if offset < start {
            return Ok(Some(true));
        }
        let options =
            FetchOptions { max_bytes: 1, wait: FETCH_WAIT, min_bytes: 0, ..FetchOptions::default() };
        match context.cluster.fetch(&context.partition.name, offset, options) {
            Ok(fetched) => Ok(Some(fetched.records.starts_with(&last.head))),
            Err(error) if error.kind() == ErrorKind::Gone => Ok(Some(false)),
            Err(error) => Err(failure(context.partition.origin.path(), "fetch", &error)),
        }
    }

    /// Appends the new batches of an answer that belong to the segment. `start` is the log start offset.
    fn append(&self, fetched: &Fetched, start: Offset, context: &FetchContext<'_>) -> Result<(), LogError> {
        let mut filled = *self.filled.read();
        if filled.is_complete {
            return Ok(());
        }
        let (bytes, position) = (&fetched.records[..], filled.len);
        let mut new = 0..0;
        while let Some(entry) = next_entry(bytes, new.end) {
            let (first, last) = offsets(entry, filled.next, context.limits);
            if first >= self.bounds.end {
                context.gaps.add(filled.next.max(start)..first);
                filled.is_complete = true;
                break;
            }
            // The segment before has such a batch, unless retention has deleted that segment.
            let crosses = filled.last.is_none() && first < self.bounds.start && start < self.bounds.start;
            if crosses {
                filled.first = filled.first.max(last.next());
            }
            // An answer may begin with batches that the segment has already.
            if new.is_empty() && (crosses || last < filled.next) {
                new.start += entry.len();
                filled.next = filled.next.max(last.next());
            } else {
                filled.add(entry, first, last);
            }
            new.end += entry.len();
        }
        filled.is_complete |= filled.next >= self.bounds.end;
        let new = bytes.get(new).unwrap_or_default();
        context.store.write(&self.cached, new, position).map_err(|error| context.error("cache", error))?;
        if filled.is_complete {
            context.store.finish(&self.cached, filled.first.max(self.bounds.start), filled.len);
        }
        *self.filled.write() = filled;
        context.checked.add(self.bounds.start, &filled);
        context.store.count(new.len() as u64);
        Ok(())
    }
}

/// Returns the state of a file whose newest record has this time.
pub(super) fn state(len: u64, newest: Option<Timestamp>) -> FileState {
    let milliseconds = newest.and_then(|newest| u64::try_from(newest.0).ok()).unwrap_or(0);
    let time = SystemTime::UNIX_EPOCH + Duration::from_millis(milliseconds);
    FileState { len, changed: time, modified: time }
}

/// Returns the whole entry at a position. `None` at the end, or where the broker has cut the last one off.
fn next_entry(bytes: &[u8], at: usize) -> Option<&[u8]> {
    let rest = bytes.get(at..)?;
    rest.get(..Prefix::read(rest)?.entry_len()?)
}

/// Returns the first and the last offset of an entry. A damaged one ends at or after `next`, so that reading goes on.
fn offsets(entry: &[u8], next: Offset, limits: Limits) -> (Offset, Offset) {
    let Ok(batch) = Batch::peek(entry) else {
        let offset = Prefix::read(entry).map_or(next, |prefix| prefix.offset);
        return (offset, offset.max(next));
    };
    let last = batch.header.last_offset;
    let first = batch.header.base_offset.or_else(|| batch.first_offset(&mut Decoder::default(), &limits));
    (first.unwrap_or(last), last)
}

impl Filled {
    /// Scans a file of the cache up to its first fault.
    fn of(cached: &CachedFile, bounds: &Range<Offset>, limits: Limits) -> io::Result<Self> {
        let first = cached.whole_from.unwrap_or(bounds.start);
        let mut filled = Self { len: 0, first, next: first, last: None, newest: None, is_complete: false };
        let start = Start::new(Position(0), Offset(0), Offset(i64::MAX));
        let mut scanner =
            Scanner::new(cached.file.try_clone()?, cached.file.metadata()?.len(), start, limits);
        while let Step::Batch { batch, .. } = scanner.step()? {
            let (first, last) = offsets(batch.bytes, filled.next, limits);
            if first >= bounds.end {
                break;
            }
            // The name of a partial file doesn't show whether a batch crosses its bound. No batch can cross offset 0.
            if filled.last.is_none() && cached.whole_from.is_none() && bounds.start > Offset(0) {
                filled.first = first;
            }
            filled.add(batch.bytes, first, last);
        }
        // If the last offsets are missing, only the cluster can tell a compacted segment from a file that was cut.
        filled.is_complete = filled.next >= bounds.end;
        Ok(filled)
    }

    /// Whether a file has the last batch at its position.
    fn is_in(&self, cached: &CachedFile) -> bool {
        self.last.is_none_or(|(_, last)| {
            let mut head = [0; BatchHead::LEN];
            cached.file.read_exact_at(&mut head, last.position).is_ok() && head == last.head
        })
    }

    /// Notes a batch that follows the others.
    fn add(&mut self, entry: &[u8], first: Offset, last: Offset) {
        let position = self.len;
        self.len += entry.len() as u64;
        if position == 0 {
            // The batch that holds the log start offset may begin before the bound.
            self.first = self.first.min(first);
        }
        self.next = self.next.max(last.next());
        self.last =
            entry.first_chunk().map(|head| (last, BatchHead { position, end: self.len, head: *head }));
        self.newest = Header::peek(entry).ok().map(|header| header.max_timestamp).or(self.newest);
    }

    /// Returns the size of the next fetch. Batches from `end` on belong to the next segment, and would be fetched twice.
    fn bytes_until(&self, end: Offset, expected_len: u64) -> i32 {
        let missing = self.last.map_or(expected_len, |(_, last)| {
            let bytes_per_offset = self.len.div_ceil(self.next.0.abs_diff(self.first.0).max(1));
            bytes_per_offset
                .saturating_mul(end.0.abs_diff(self.next.0))
                .saturating_add(last.end - last.position)
        });
        let with_margin = missing.saturating_add(missing / 8);
        i32::try_from(with_margin).unwrap_or(FETCH_BYTES).clamp(MIN_FETCH_BYTES, FETCH_BYTES)
    }
}

/// A segment that a reader has open.
#[derive(Debug)]
pub(super) struct OpenSegment {
    pub(super) segment: Arc<FetchedSegment>,
    pub(super) id: SegmentId,
    pub(super) deleted_below: Offset,
}

impl ReadAt for OpenSegment {
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        ReadAt::read_at(&self.segment.cached.file, buffer, position)
    }
}

impl OpenFile for OpenSegment {
    fn state(&self) -> io::Result<FileState> {
        Ok(self.segment.state())
    }

    fn id(&self) -> Option<SegmentId> {
        self.segment.is_whole().then_some(self.id)
    }

    fn offsets(&self) -> Option<Range<Offset>> {
        let filled = self.segment.filled.read();
        Some(filled.first..filled.next)
    }

    fn deleted_below(&self) -> Offset {
        self.deleted_below
    }
}
