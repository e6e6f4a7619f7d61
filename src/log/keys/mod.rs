//! The index for `by-key`: says which batches of a partition have a key. One scan builds it; later scans continue where the last one
//! ended.
//!
//! An entry has 20 bytes: 64 bits of the key's hash, the offset of the key's last record in a batch, and the position of that batch.
//! There is one entry per key and batch. For a topic of many small records, that is about a fifth of the memory of a hash map with all
//! keys. Keys aren't stored. A look-up reads the batch and compares the real key. So hash collisions, compacted batches and aborted
//! transactions only cost time, and never give a wrong answer.
//!
//! Entries are sorted in runs. Each run belongs to neighbouring segments. New runs are in memory, and are merged when there are many.
//! They move to files when all indexes of the mount take more than `by_key.max_memory`. The entries of sealed segments are saved in
//! the cache, where the next mount finds them. A saved file names its segments by device, inode, size, ctime and checksums of their
//! first and last bytes. The entries of a cluster's log are saved for each fetched segment.
//!
//! We don't use a store such as RocksDB or redb. It would add a log, transactions and recovery for data that is written once, in
//! order, and can be rebuilt.
//!
//! | module | content |
//! |---|---|
//! | `hash` | the 64-bit hash of a key |
//! | `entry` | an entry of the index |
//! | `keying` | whether keys are indexed as stored or as shown |
//! | `batch` | reads the batch of an entry |
//! | `run` | sorted entries in memory or in a file, and merging them |
//! | `sorted_file` | the format of files with entries |
//! | `saved` | saves runs in the cache, and loads them |
//! | `latest` | finds the latest record of all keys at once, for tables |
//! | `run_set` | updates the runs of a partition |
//!
//! A second index has the hashes of decoded keys. `view::find::shown_key` uses it.

mod batch;
mod entry;
pub mod hash;
mod keying;
pub(crate) mod latest;
mod run;
mod run_set;
mod saved;
mod sorted_file;

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;

use crate::log::LogError;
use crate::log::partition::{ALL_OFFSETS, Partition};
use crate::log::segment::Segment;
use crate::log::sidecar::Sidecars;
use crate::log::source::on_demand::Lasting;
use crate::threads::allowance::{self, Allowance};
use crate::threads::sys;
use crate::units::Offset;

pub use batch::batch;
pub use entry::Entry;
pub(crate) use entry::FIRST_KEY_HASH;
pub(crate) use keying::Keying;
use run::Run;
pub use run::{KeySpace, Merged};
use run_set::RunSet;

#[doc(hidden)]
pub use BuildOptions as Means;

/// A scan of up to this many bytes of log runs on the calling thread.
const AT_ONCE: u64 = 1024 * 1024;
/// How often to start again if segments are deleted during a scan.
const ATTEMPTS: u32 = 5;

/// The index of one partition's keys.
#[derive(Debug)]
pub struct KeyIndex {
    space: Arc<KeySpace>,
    work: Mutex<RunSet>,
    known: Mutex<CurrentEntries>,
    done: AtomicU64,
    total: AtomicU64,
}

/// The entries that were found last, and the log for which they are valid.
#[derive(Debug, Default)]
struct CurrentEntries {
    segments: Option<Arc<[Arc<Segment>]>>,
    /// The length of the active segment. `None` if more than growth may change its content, for example after a torn end.
    active_len: Option<u64>,
    entries: Entries,
}

/// The entries of a partition at one time.
#[derive(Debug, Clone, Default)]
pub struct Entries {
    runs: Arc<[Arc<Run>]>,
    last_damage: Arc<OnceLock<Option<Offset>>>,
}

/// The caller's settings for building an index.
#[derive(Clone, Copy)]
pub struct BuildOptions<'a> {
    /// The cache in which runs of sealed segments are saved.
    pub cache: Option<&'a Sidecars>,
    /// Called with the number of bytes read since its last call. It may sleep to limit the read rate.
    pub pace: &'a (dyn Fn(u64) + Sync),
}

impl KeyIndex {
    /// An empty index. Nothing is read yet.
    pub fn new(space: Arc<KeySpace>) -> Self {
        Self::with_keying(space, Keying::default())
    }

    pub(crate) fn with_keying(space: Arc<KeySpace>, keying: Keying) -> Self {
        let (done, total) = (AtomicU64::new(0), AtomicU64::new(0));
        Self { space, work: Mutex::new(RunSet::new(keying)), known: Mutex::default(), done, total }
    }

    /// Returns the entries for the partition's current records, and reads new records first. Other callers wait meanwhile.
    ///
    /// # Errors
    /// If the partition can't be read, or a file of the index can't be written.
    pub fn entries(&self, partition: &Partition, options: BuildOptions<'_>) -> Result<Entries, LogError> {
        partition.confirm_end(None)?;
        if let Some(entries) = self.current(partition)? {
            return Ok(entries);
        }
        let mut work = self.work.lock();
        if let Some(entries) = self.current(partition)? {
            return Ok(entries);
        }
        let mut attempt = 1;
        loop {
            match self.catch_up(&mut work, partition, options) {
                // A broker has deleted or replaced a segment during the scan.
                Err(LogError::Stale { .. }) if attempt < ATTEMPTS => attempt += 1,
                result => {
                    self.total.store(0, Ordering::Relaxed);
                    // A refused index must not slow down later readers of the log.
                    if self.known.lock().segments.is_none() {
                        partition.list_all_runs(Lasting::NoLonger);
                    }
                    return result;
                }
            }
        }
    }

    /// Clears the index, for example after an error in one of its files.
    pub fn reset(&self) {
        let mut work = self.work.lock();
        work.discard();
        *self.known.lock() = CurrentEntries::default();
    }

    /// Whether [`Self::entries`] would take long, or is running on another thread.
    ///
    /// # Errors
    /// If the partition can't be listed.
    pub fn is_far(&self, partition: &Partition) -> Result<bool, LogError> {
        if self.current(partition)?.is_some() {
            return Ok(false);
        }
        let segments = partition.segments()?;
        let Some(work) = self.work.try_lock() else { return Ok(true) };
        let unread: u64 = work.todo(&segments).iter().map(|segment| work.unread(segment)).sum();
        Ok(unread > AT_ONCE)
    }

    /// The number of bytes read and the total, while an index is being built.
    pub fn progress(&self) -> Option<(u64, u64)> {
        let (done, total) = (self.done.load(Ordering::Relaxed), self.total.load(Ordering::Relaxed));
        (total > 0).then_some((done.min(total), total))
    }

    fn current(&self, partition: &Partition) -> Result<Option<Entries>, LogError> {
        let segments = partition.segments()?;
        let len = match segments.last() {
            Some(active) if active.is_missing() && !active.is_local() => return Ok(None),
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
        partition.list_all_runs(Lasting::ForGood);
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
        // The cache may be smaller than the log, so each part of a cluster's log is scanned as soon as it has arrived.
        let (segments, todo) = match segments.iter().any(|segment| segment.is_missing()) {
            true => {
                for segment in partition.segments_in(segments, ALL_OFFSETS)? {
                    let todo = work.todo(&[segment?]);
                    self.scan(work, &todo, 0, options.cache, &read)?;
                    allowance::expect(|| partition.missing_bytes());
                }
                let segments = partition.fetched_segments()?;
                (segments.clone(), work.todo(&segments))
            }
            false => {
                allowance::expect(|| if partition.has_far_files() { bytes } else { 0 });
                // A cluster fetches the following partitions ahead only while it learns which ones were read.
                todo.first().inspect(|first| partition.read_on(first.base..ALL_OFFSETS.end));
                (segments, todo)
            }
        };
        let active_len = self.scan(work, &todo, bytes, options.cache, &read)?;
        work.tidy(&self.space, partition, &segments, options.cache)
            .map_err(|error| index_error(partition, error))?;
        let entries = Entries { runs: work.runs().into(), ..Entries::default() };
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
        let allowance = Allowance::of_thread();
        let in_background = || {
            let _allowance = allowance.enter();
            sys::lower_io_priority();
            scan()
        };
        std::thread::scope(|scope| match scope.spawn(in_background).join() {
            Ok(result) => result,
            Err(panic) => std::panic::resume_unwind(panic),
        })
    }
}

impl Entries {
    /// Returns the first offset of the log's last damaged place.
    pub(crate) fn last_damage(&self) -> io::Result<Option<Offset>> {
        if let Some(known) = self.last_damage.get() {
            return Ok(*known);
        }
        let found = self.last_before(entry::DAMAGE, ALL_OFFSETS.end)?;
        Ok(*self.last_damage.get_or_init(|| found.map(|entry| entry.offset())))
    }

    /// Whether some key may name a schema.
    pub(crate) fn has_framed_keys(&self) -> io::Result<bool> {
        Ok(self.first_from(entry::FRAMED, Offset(0))?.is_some())
    }

    /// Returns the entry with this hash that has the largest offset below `offset`.
    ///
    /// # Errors
    /// If a file of the index can't be read, or is damaged.
    pub fn last_before(&self, hash: u64, offset: Offset) -> io::Result<Option<Entry>> {
        let mut last: Option<Entry> = None;
        for run in self.runs.iter() {
            let found = run.last_before(hash, offset)?;
            last = match (last, found) {
                (Some(a), Some(b)) => Some(if a.offset() >= b.offset() { a } else { b }),
                (a, b) => a.or(b),
            };
        }
        Ok(last)
    }

    /// Returns the entry with this hash that has the smallest offset at or above `offset`.
    ///
    /// # Errors
    /// Like [`Self::last_before`].
    pub fn first_from(&self, hash: u64, offset: Offset) -> io::Result<Option<Entry>> {
        let mut first: Option<Entry> = None;
        for run in self.runs.iter() {
            let found = run.first_from(hash, offset)?;
            first = match (first, found) {
                (Some(a), Some(b)) => Some(if a.offset() <= b.offset() { a } else { b }),
                (a, b) => a.or(b),
            };
        }
        Ok(first)
    }

    /// Returns all entries from `hash` on, sorted by hash, then by offset.
    ///
    /// # Errors
    /// Like [`Self::last_before`].
    pub fn in_order(&self, hash: u64) -> io::Result<Merged> {
        Merged::new(self.runs.iter(), (hash, 0))
    }
}

/// Turns an error in the index's own files into an error of the partition.
pub fn index_error(partition: &Partition, error: io::Error) -> LogError {
    let path: &Path = partition.origin.path();
    LogError::Io { path: path.to_owned(), action: "index by key", source: error }
}
