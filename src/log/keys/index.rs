//! The index of one partition, and how it catches up with a log in files. `fetched` does that for a cluster.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use super::entries::{Entries, index_error};
use super::keying::Keying;
use super::run_set::RunSet;
use super::space::KeySpace;
use super::stretches::Stretches;
use crate::caller::Caller;
use crate::log::LogError;
use crate::log::partition::Partition;
use crate::log::segment::Segment;
use crate::log::sidecar::Sidecars;
use crate::threads::sys;

/// A scan of up to this many bytes of log runs on the calling thread.
const AT_ONCE: u64 = 1024 * 1024;

/// The index of one partition's keys.
#[derive(Debug)]
pub(crate) struct KeyIndex {
    pub(super) space: Arc<KeySpace>,
    pub(super) keying: Arc<Keying>,
    /// The entries of a live cluster. Other sources use `work` and `known`.
    pub(super) stretches: Mutex<Stretches>,
    work: Mutex<RunSet>,
    known: Mutex<CurrentEntries>,
    pub(super) done: AtomicU64,
    pub(super) total: AtomicU64,
}

/// The entries that were found last, and the log for which they are valid.
#[derive(Debug, Default)]
struct CurrentEntries {
    segments: Option<Arc<[Arc<Segment>]>>,
    /// The length of the active segment. `None` if more than growth may change its content, for example after a torn end.
    active_len: Option<u64>,
    entries: Entries,
}

/// The caller's settings for building an index.
#[derive(Clone, Copy)]
pub(crate) struct BuildOptions<'a> {
    /// The cache in which runs of sealed segments are saved.
    pub cache: Option<&'a Sidecars>,
    /// Called with the number of bytes read since its last call. It may sleep to limit the read rate.
    pub pace: &'a (dyn Fn(u64) + Sync),
}

impl KeyIndex {
    pub(crate) fn new(space: Arc<KeySpace>, keying: Keying) -> Self {
        let (done, total) = (AtomicU64::new(0), AtomicU64::new(0));
        let keying = Arc::new(keying);
        let stretches = Mutex::new(Stretches::new(space.clone()));
        let work = Mutex::new(RunSet::new(keying.clone()));
        Self { space, keying, stretches, work, known: Mutex::default(), done, total }
    }

    /// Returns the entries for the partition's current records, and reads new records first. Other callers wait meanwhile.
    ///
    /// # Errors
    /// If the partition can't be read, or a file of the index can't be written.
    pub(crate) fn entries(
        &self,
        partition: &Partition,
        options: BuildOptions<'_>,
    ) -> Result<Entries, LogError> {
        if partition.is_live() {
            partition.confirm_end(None)?;
            return self.entries_below(partition, partition.log_end()?, options);
        }
        if let Some(entries) = self.current(partition)? {
            return Ok(entries);
        }
        let mut work = self.work.lock();
        if let Some(entries) = self.current(partition)? {
            return Ok(entries);
        }
        let entries = self.catch_up(&mut work, partition, options);
        self.total.store(0, Ordering::Relaxed);
        entries
    }

    /// Clears the index, for example after an error in one of its files.
    pub(crate) fn reset(&self) {
        self.stretches.lock().discard();
        let mut work = self.work.lock();
        work.discard();
        *self.known.lock() = CurrentEntries::default();
    }

    /// Whether [`Self::entries`] would take long, or is running on another thread.
    ///
    /// # Errors
    /// If the partition can't be listed.
    pub(crate) fn is_far(&self, partition: &Partition) -> Result<bool, LogError> {
        if partition.is_live() {
            let holes = self.holes_in(partition.log_start()?..partition.log_end()?);
            return Ok(holes.is_none_or(|holes| !holes.is_empty()));
        }
        if self.current(partition)?.is_some() {
            return Ok(false);
        }
        let segments = partition.segments()?;
        let Some(work) = self.work.try_lock() else { return Ok(true) };
        let unread: u64 = work.todo(&segments).iter().map(|segment| work.unread(segment)).sum();
        Ok(unread > AT_ONCE)
    }

    /// The number of bytes read and the total, while an index is being built.
    pub(crate) fn progress(&self) -> Option<(u64, u64)> {
        let (done, total) = (self.done.load(Ordering::Relaxed), self.total.load(Ordering::Relaxed));
        (total > 0).then_some((done.min(total), total))
    }

    fn current(&self, partition: &Partition) -> Result<Option<Entries>, LogError> {
        let segments = partition.segments()?;
        let len = match segments.last() {
            Some(active) => active.open()?.1,
            None => 0,
        };
        let known = self.known.lock();
        let is_same = known.segments.as_ref().is_some_and(|seen| Arc::ptr_eq(seen, &segments));
        Ok((is_same && known.active_len == Some(len)).then(|| known.entries.clone()))
    }

    fn catch_up(
        &self,
        work: &mut RunSet,
        partition: &Partition,
        options: BuildOptions<'_>,
    ) -> Result<Entries, LogError> {
        let segments = partition.segments()?;
        work.drop_stale(&segments);
        work.load(&self.space, partition, &segments, options.cache);
        let todo = work.todo(&segments);
        let bytes = todo.iter().map(|segment| work.unread(segment)).sum();
        self.done.store(0, Ordering::Relaxed);
        self.total.store(bytes, Ordering::Relaxed);
        let read = |bytes| {
            self.done.fetch_add(bytes, Ordering::Relaxed);
            (options.pace)(bytes);
        };
        Caller::current().expect_download(|| if partition.has_far_files() { bytes } else { 0 });
        let active_len = self.scan(work, &todo, bytes, options.cache, &read)?;
        work.tidy(&self.space, partition, &segments, options.cache)
            .map_err(|error| index_error(partition, error))?;
        let entries = Entries::new(work.runs().into());
        *self.known.lock() =
            CurrentEntries { segments: Some(segments), active_len, entries: entries.clone() };
        Ok(entries)
    }

    /// Scans segments. A long scan runs on a separate thread with idle I/O priority.
    fn scan(
        &self,
        work: &mut RunSet,
        todo: &[Arc<Segment>],
        bytes: u64,
        cache: Option<&Sidecars>,
        read: &(dyn Fn(u64) + Sync),
    ) -> Result<Option<u64>, LogError> {
        let mut scan = || {
            let mut active_len = Some(0);
            for segment in todo {
                active_len = work.scan(&self.space, segment, cache, read)?;
            }
            Ok(active_len)
        };
        if bytes <= AT_ONCE {
            return scan();
        }
        let caller = Caller::current();
        let in_background = || {
            let _entered = caller.enter();
            sys::lower_io_priority();
            scan()
        };
        std::thread::scope(|scope| match scope.spawn(in_background).join() {
            Ok(result) => result,
            Err(panic) => std::panic::resume_unwind(panic),
        })
    }
}
