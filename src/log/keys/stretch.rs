//! The entries for a range of offsets in a cluster's log, and their file in the cache.
//!
//! A stretch stays true while retention and the cleaner remove records: it then names batches in vain, but misses none. A
//! truncation makes it wrong. So it keeps its last batch, by which the cluster can tell.
//!
//! Each replica compacts by itself. So a stretch of compacted offsets also lacks records that another replica may still have.

use std::fs;
use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

use zerocopy::byteorder::big_endian::{I32, I64, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use super::collector::EntryCollector;
use super::entry::{position_of_fetched, sorted};
use super::keying::Keying;
use super::run::{Merged, Run};
use super::sorted_file::SortedFile;
use super::space::KeySpace;
use crate::format::batch::{Batch, Decoder, Limits};
use crate::format::occupancy::Occupancy;
use crate::log::partition::Partition;
use crate::log::sidecar::Sidecars;
use crate::log::source::live::{HEAD_LEN, SeenBatch};
use crate::storage::cache::open_file;
use crate::units::{LeaderEpoch, Offset};

/// The entries of all batches from `start` up to `last`.
#[derive(Debug)]
pub(super) struct Stretch {
    pub(super) start: Offset,
    pub(super) last: SeenBatch,
    /// The size of the batches.
    pub(super) log_bytes: u64,
    /// The last offset that had no record.
    pub(super) last_missing: Option<Offset>,
    /// See [`KnownCompaction::origin`](crate::log::source::live::KnownCompaction::origin). It is set when the stretch is added to
    /// an index.
    pub(super) origin: u64,
    pub(super) run: Arc<Run>,
}

/// The place of a partition's files.
#[derive(Clone, Copy)]
pub(super) struct Home<'a> {
    pub(super) cache: &'a Sidecars,
    pub(super) prefix: &'a str,
}

/// A stretch in the header of its file.
#[derive(Debug, Clone, Copy, FromBytes, IntoBytes, Immutable, KnownLayout, Unaligned)]
#[repr(C)]
struct Stored {
    start: I64,
    log_bytes: U64,
    last_offset: I64,
    /// -1 if the batch has none.
    epoch: I32,
    head: [u8; HEAD_LEN],
    /// -1 if each offset had a record.
    last_missing: I64,
    origin: U64,
}

/// Makes stretches of the batches that a reader passes, in the order of the log.
#[derive(Debug)]
pub(crate) struct Collector {
    keying: Arc<Keying>,
    space: Arc<KeySpace>,
    /// No batch from this offset on was left out.
    pub(super) start: Offset,
    last: Option<SeenBatch>,
    last_missing: Option<Offset>,
    pub(super) log_bytes: u64,
    pub(super) collected: EntryCollector,
}

/// The result of a collector.
pub(super) enum Collected {
    Sound(Stretch),
    /// A broker may be repaired, so offsets with damage or without an answer are read again each time.
    Doubtful(Arc<Run>),
}

impl Stretch {
    pub(super) fn offsets(&self) -> Range<Offset> {
        self.start..self.last.last_offset.next()
    }

    /// Whether the stretch lacks the records that the cleaner of another replica has removed.
    pub(super) const fn is_compacted_elsewhere(&self, origin: u64) -> bool {
        self.last_missing.is_some() && self.origin != origin
    }

    /// Opens a file of an earlier process. One that is corrupt, or has another version, is deleted.
    pub(super) fn open(space: &Arc<KeySpace>, path: PathBuf) -> Option<Self> {
        let (file, _) = open_file(&path).ok()?;
        let opened =
            SortedFile::open::<Stored>(file).ok().and_then(|(file, all)| Some((file, *all.first()?)));
        let Some((file, stored)) = opened else {
            let _ = fs::remove_file(path);
            return None;
        };
        let epoch = Some(LeaderEpoch(stored.epoch.get())).filter(|epoch| epoch.0 >= 0);
        Some(Self {
            start: Offset(stored.start.get()),
            last: SeenBatch { last_offset: Offset(stored.last_offset.get()), epoch, head: stored.head },
            log_bytes: stored.log_bytes.get(),
            last_missing: Some(Offset(stored.last_missing.get())).filter(|offset| offset.0 >= 0),
            origin: stored.origin.get(),
            run: Arc::new(Run::in_file(space, Vec::new(), file, Some(path))),
        })
    }

    /// Merges stretches, each of which touches the one before. Without a home, their file gets no name.
    pub(super) fn join(space: &Arc<KeySpace>, all: &[Self], home: Option<Home<'_>>) -> io::Result<Self> {
        let (first, Self { last, .. }) = all.first().zip(all.last()).ok_or(io::ErrorKind::InvalidInput)?;
        let log_bytes: u64 = all.iter().map(|one| one.log_bytes).sum();
        let last_missing = all.iter().filter_map(|one| one.last_missing).max();
        // The gaps of different replicas fit none of them.
        let origin = all.iter().find(|one| one.last_missing.is_some()).unwrap_or(first).origin;
        let origin = if all.iter().any(|one| one.is_compacted_elsewhere(origin)) { 0 } else { origin };
        let stored = Stored {
            start: first.start.0.into(),
            log_bytes: log_bytes.into(),
            last_offset: last.last_offset.0.into(),
            epoch: last.epoch.map_or(-1, |epoch| epoch.0).into(),
            head: last.head,
            last_missing: last_missing.map_or(-1, |offset| offset.0).into(),
            origin: origin.into(),
        };
        let count = all.iter().map(|one| one.run.len()).sum();
        let entries = Merged::new(all.iter().map(|one| &one.run), (0, 0))?;
        let write = |file| SortedFile::write(file, &[stored], count, entries);
        // The old files stay open. They go first, so that the cache evicts nothing for the new one.
        all.iter().for_each(|one| one.run.remove_file());
        let run = match home {
            Some(Home { cache, prefix }) => {
                let path =
                    cache.directory().join(format!("{prefix}{:x}-{:x}", first.start.0, last.last_offset.0));
                Run::in_file(space, Vec::new(), cache.replace(&path, write)?, Some(path))
            }
            None => Run::in_file(space, Vec::new(), write(space.nameless()?)?, None),
        };
        Ok(Self { start: first.start, last: *last, log_bytes, last_missing, origin, run: Arc::new(run) })
    }
}

impl Collector {
    pub(super) fn new(keying: Arc<Keying>, space: Arc<KeySpace>, start: Offset) -> Self {
        Self {
            keying,
            space,
            start,
            last: None,
            last_missing: None,
            log_bytes: 0,
            collected: EntryCollector::default(),
        }
    }

    /// Adds the next batch, unless it was added before.
    pub(crate) fn add(
        &mut self,
        batch: &Batch<'_>,
        decoder: &mut Decoder,
        limits: &Limits,
    ) -> io::Result<()> {
        if batch.header.last_offset < self.start {
            return Ok(());
        }
        self.collected.add(&self.keying, batch, decoder, limits, position_of_fetched)?;
        let expected = self.last.map_or(self.start, |last| last.last_offset.next());
        let missing = Occupancy::of(batch, decoder, limits).and_then(|own| own.last_missing(expected));
        self.last_missing = missing.or(self.last_missing);
        self.last = Some(SeenBatch::of(batch));
        self.log_bytes += batch.bytes.len() as u64;
        Ok(())
    }

    /// Whether the entries have to be handed over, to bound their memory.
    pub(crate) fn is_full(&self) -> bool {
        self.collected.entries.len() >= self.space.chunk()
    }

    /// Drops the entries, since the reader has left some batches before `start` out.
    pub(crate) fn restart(&mut self, start: Offset) {
        *self = Self::new(self.keying.clone(), self.space.clone(), start);
    }

    /// Returns the entries so far, and goes on after their last batch.
    pub(super) fn take(&mut self, partition: &Partition) -> Option<Collected> {
        let EntryCollector { entries, has_damage, .. } = std::mem::take(&mut self.collected);
        let run = Arc::new(Run::in_memory(&self.space, Vec::new(), sorted(&entries)));
        let Some(last) = self.last else { return has_damage.then_some(Collected::Doubtful(run)) };
        let Self { start, log_bytes, last_missing, .. } = *self;
        let stretch = Stretch { start, last, log_bytes, last_missing, origin: 0, run };
        self.restart(stretch.offsets().end);
        if has_damage || partition.unanswered().iter().any(|gap| gap.touches(&stretch.offsets())) {
            return Some(Collected::Doubtful(stretch.run));
        }
        Some(Collected::Sound(stretch))
    }
}
