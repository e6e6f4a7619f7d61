//! Updates the runs of one partition: drops runs of changed segments, scans new records, and merges runs when there are many.
//!
//! A run never has entries of both the active segment and sealed ones, so that runs of sealed segments can be saved.

use std::collections::HashSet;
use std::io;
use std::sync::Arc;

use super::collector::EntryCollector;
use super::entry::{ENTRY_LEN, Entry, sorted};
use super::keying::Keying;
use super::run::{CoveredSegment, Merged, Run, saved_len};
use super::saved;
use super::sorted_file::{SortedFile, StoredSegment, file_len};
use super::space::KeySpace;
use crate::caller::Caller;
use crate::format::batch::Decoder;
use crate::log::LogError;
use crate::log::batches::scan::{Start, Step, Tail};
use crate::log::partition::Partition;
use crate::log::segment::{Segment, SegmentUid};
use crate::log::sidecar::Sidecars;
use crate::storage::files::memory;
use crate::threads::progress;
use crate::units::{Offset, Position};

/// Progress is reported after this many bytes.
const STEP_BYTES: u64 = 4 * 1024 * 1024;
/// Runs of fewer bytes are not saved, since indexing again is fast.
const WORTH_SAVING: u64 = 64 * 1024;
/// Runs in memory with up to this many entries are merged at once. Larger ones are merged once, at the end.
const SMALL: usize = 1 << 15;
/// The number of files above which they are merged.
const MAX_FILES: usize = 12;

/// The runs of a partition, and the state of its scan.
#[derive(Debug, Default)]
pub(super) struct RunSet {
    /// Sorted by their segments.
    runs: Vec<Arc<Run>>,
    /// Segments that were scanned. All of them are complete, except the one in `at`.
    scanned: HashSet<SegmentUid>,
    /// The segment that was active during the last scan, and where the next scan continues.
    at: Option<(SegmentUid, Start)>,
    has_loaded: bool,
    keying: Arc<Keying>,
}

impl RunSet {
    pub(super) fn new(keying: Arc<Keying>) -> Self {
        Self { keying, ..Self::default() }
    }

    pub(super) fn runs(&self) -> &[Arc<Run>] {
        &self.runs
    }

    /// Clears everything, and deletes saved files.
    pub(super) fn discard(&mut self) {
        self.runs.iter().for_each(|run| run.remove_file());
        *self = Self::new(self.keying.clone());
    }

    /// Drops the runs of segments that were cut or replaced. Runs of segments that retention deleted may stay: look-ups ignore offsets
    /// below the log start.
    pub(super) fn drop_stale(&mut self, segments: &[Arc<Segment>]) {
        let present: HashSet<SegmentUid> = segments.iter().map(|segment| segment.uid).collect();
        let first = segments.first().map_or(Offset(i64::MAX), |segment| segment.base);
        self.runs.retain(|run| run.covers.iter().any(|cover| present.contains(&cover.uid)));
        let covers = self.runs.iter().flat_map(|run| &run.covers);
        let stale = covers.filter(|cover| !present.contains(&cover.uid) && cover.base >= first);
        let stale: HashSet<SegmentUid> = stale.map(|cover| cover.uid).collect();
        self.forget(stale);
        self.scanned.retain(|uid| present.contains(uid));
        self.at = self.at.filter(|(uid, _)| self.scanned.contains(uid));
    }

    /// Drops the runs with entries of these segments. Other segments in these runs have to be scanned again.
    fn forget(&mut self, mut stale: HashSet<SegmentUid>) {
        loop {
            let is_stale = |run: &Arc<Run>| run.covers.iter().any(|cover| stale.contains(&cover.uid));
            let gone: Vec<_> = self.runs.extract_if(.., |run| is_stale(run)).collect();
            if gone.is_empty() {
                break;
            }
            for run in gone {
                stale.extend(run.covers.iter().map(|cover| cover.uid));
                run.remove_file();
            }
        }
        self.scanned.retain(|uid| !stale.contains(uid));
        self.at = self.at.filter(|(uid, _)| !stale.contains(uid));
    }

    /// Loads the runs that an earlier mount has saved. Only the first call does something.
    pub(super) fn load(
        &mut self,
        space: &Arc<KeySpace>,
        partition: &Partition,
        segments: &[Arc<Segment>],
        cache: Option<&Sidecars>,
    ) {
        let Some(cache) = cache.filter(|_| !std::mem::replace(&mut self.has_loaded, true)) else { return };
        for run in saved::load(space, cache, partition, segments) {
            self.scanned.extend(run.covers.iter().map(|cover| cover.uid));
            self.insert(Arc::new(run));
        }
        space.note_saved(partition, saved_len(&self.runs));
    }

    pub(super) fn has_scanned(&self, segment: &Segment) -> bool {
        self.scanned.contains(&segment.uid)
    }

    /// The segments that have to be scanned. The active one is always among them, since it may have grown.
    pub(super) fn todo(&self, segments: &[Arc<Segment>]) -> Vec<Arc<Segment>> {
        let is_done = |segment: &Segment| {
            let is_partial = self.at.is_some_and(|(uid, _)| uid == segment.uid);
            self.scanned.contains(&segment.uid) && !is_partial && !segment.is_active()
        };
        segments.iter().filter(|segment| !is_done(segment)).cloned().collect()
    }

    /// The number of bytes in a segment that were not scanned yet.
    pub(super) fn unread(&self, segment: &Segment) -> u64 {
        let from = self.at.filter(|(uid, _)| *uid == segment.uid).map_or(0, |(_, start)| start.position.0);
        segment.estimated_len().map_or(0, |len| len.saturating_sub(from))
    }

    /// Scans a segment up to its current end. Returns its length, or `None` if its end isn't clean, so that the last bytes may still
    /// change.
    pub(super) fn scan(
        &mut self,
        space: &Arc<KeySpace>,
        segment: &Arc<Segment>,
        cache: Option<&Sidecars>,
        read: &(dyn Fn(u64) + Sync),
    ) -> Result<Option<u64>, LogError> {
        let known = self.at.filter(|(uid, _)| *uid == segment.uid).map(|(_, start)| start);
        let start = known.map_or_else(
            || segment.start(),
            |at| Start { next_segment_offset: segment.next_segment_offset(), ..at },
        );
        let is_active = segment.is_active();
        self.scanned.insert(segment.uid);
        if is_active {
            self.at = Some((segment.uid, start));
        }
        let saved =
            cache.filter(|_| known.is_none()).and_then(|cache| saved::SavedSegment::new(cache, segment));
        match self.scan_from(space, segment, start, saved, read) {
            Ok((at, len, tail)) => {
                self.at = self.at.filter(|(uid, _)| *uid != segment.uid);
                if is_active {
                    self.at = Some((segment.uid, at));
                }
                Ok((tail == Tail::Clean).then_some(len))
            }
            Err(error) => {
                self.forget(HashSet::from([segment.uid]));
                Err(error)
            }
        }
    }

    fn scan_from(
        &mut self,
        space: &Arc<KeySpace>,
        segment: &Arc<Segment>,
        start: Start,
        mut saved: Option<saved::SavedSegment<'_>>,
        read: &(dyn Fn(u64) + Sync),
    ) -> Result<(Start, u64, Tail), LogError> {
        stop_if_abandoned(segment)?;
        let (file, len) = segment.open()?;
        if let Some(entries) = saved.as_ref().and_then(saved::SavedSegment::load) {
            self.add(space, segment, entries)?;
            return Ok((Start { position: Position(len), ..start }, len, Tail::Clean));
        }
        let mut scanner = segment.scanner(file, len, start);
        let mut collected = EntryCollector::default();
        let mut decoder = Decoder::default();
        let mut reported = start;
        let mut report = |at: Start| {
            let bytes = at.position.since(reported.position);
            progress::count_batches(bytes, at.expected.0.abs_diff(reported.expected.0));
            reported = at;
            read(bytes);
        };
        let mut due = start.position.plus(STEP_BYTES);
        let tail = loop {
            match scanner.step().map_err(|error| segment.error(error))? {
                Step::Batch { position, batch } => {
                    let added =
                        collected.add(&self.keying, &batch, &mut decoder, &segment.limits(), |_| position);
                    added.and_then(|()| memory::check(&mut decoder)).map_err(|error| segment.error(error))?;
                    if position >= due {
                        stop_if_abandoned(segment)?;
                        report(scanner.at());
                        due = position.plus(STEP_BYTES);
                    }
                }
                Step::Damage(damage) => collected.add_damage(damage.expected, damage.position),
                Step::End(tail) => break tail,
            }
            if collected.entries.len() >= space.chunk() {
                self.add(space, segment, std::mem::take(&mut collected.entries))?;
                // Saving would need all entries in memory.
                saved = None;
            }
        };
        if let Some(damage) = tail.damage().filter(|_| start.is_sealed()) {
            collected.add_damage(damage.expected, damage.position);
        }
        report(scanner.at());
        saved.filter(|_| tail == Tail::Clean).inspect(|saved| saved.save(&collected.entries));
        self.add(space, segment, collected.entries)?;
        Ok((scanner.at(), len, tail))
    }

    /// Adds entries of a segment as a new run, and merges it with earlier runs of similar size.
    fn add(&mut self, space: &Arc<KeySpace>, segment: &Segment, entries: Vec<Entry>) -> Result<(), LogError> {
        if entries.is_empty() {
            return Ok(());
        }
        let run = Run::in_memory(space, vec![CoveredSegment::of(segment)], sorted(&entries));
        drop(entries);
        let mut at = self.insert(Arc::new(run));
        while let Some(before) = at.checked_sub(1) {
            let Some([left, right]) = self.runs.get(before..=at) else { break };
            let (Some(older), Some(newer)) = (left.memory(), right.memory()) else { break };
            if !self.is_alike(left, right) || older.len() > 2 * newer.len() || newer.len() > SMALL {
                break;
            }
            // A stable sort is fast here, since both halves are already sorted.
            let mut both = [older, newer].concat();
            both.sort_by_key(Entry::order);
            let merged = Run::in_memory(space, joined(&[left.clone(), right.clone()]), both);
            self.runs.splice(before..=at, [Arc::new(merged)]);
            at = before;
        }
        if space.is_full() {
            self.spill(space).map_err(|error| LogError::Io {
                path: segment.path.clone(),
                action: "index by key",
                source: error,
            })?;
        }
        Ok(())
    }

    /// Inserts a run in the order of segments. Returns its index.
    fn insert(&mut self, run: Arc<Run>) -> usize {
        let base = |run: &Run| run.covers.first().map_or(Offset(0), |cover| cover.base);
        let at = self.runs.partition_point(|before| base(before) <= base(&run));
        self.runs.insert(at, run);
        at
    }

    /// Whether both runs are of the active segment, or both of sealed ones.
    fn is_alike(&self, left: &Run, right: &Run) -> bool {
        self.is_of_active(left) == self.is_of_active(right)
    }

    fn is_of_active(&self, run: &Run) -> bool {
        self.at.is_some_and(|(uid, _)| run.covers(uid))
    }

    /// Writes all runs in memory to files. Neighbouring runs go to one file.
    fn spill(&mut self, space: &Arc<KeySpace>) -> io::Result<()> {
        let mut from = 0;
        while from < self.runs.len() {
            let group = self.runs.get(from..).unwrap_or_default();
            let Some(first) = group.first().filter(|run| run.memory().is_some()) else {
                from += 1;
                continue;
            };
            let fits = |run: &&Arc<Run>| run.memory().is_some() && self.is_alike(first, run);
            let count = group.iter().take_while(fits).count();
            self.merge(space, from, from + count, None)?;
            from += 1;
            self.limit_files(space, from)?;
        }
        Ok(())
    }

    /// If there are more than [`MAX_FILES`] files before run `to`, merges the last ones, smaller ones first.
    fn limit_files(&mut self, space: &Arc<KeySpace>, to: usize) -> io::Result<()> {
        let runs = self.runs.get(..to).unwrap_or_default();
        let Some(last) = runs.last() else { return Ok(()) };
        let is_one =
            |run: &&Arc<Run>| run.memory().is_none() && run.saved_as.is_none() && self.is_alike(run, last);
        if runs.iter().rev().take_while(is_one).count() <= MAX_FILES {
            return Ok(());
        }
        let mut entries = 0;
        let is_small = |run: &&Arc<Run>| {
            let fits = entries == 0 || run.len() <= 2 * entries;
            entries += run.len();
            fits
        };
        let count = runs.iter().rev().take_while(is_one).take_while(is_small).count();
        if count > 1 { self.merge(space, to - count, to, None) } else { Ok(()) }
    }

    /// Merges the runs of sealed segments if there are many, or if they are worth saving in the cache.
    pub(super) fn tidy(
        &mut self,
        space: &Arc<KeySpace>,
        partition: &Partition,
        segments: &[Arc<Segment>],
        cache: Option<&Sidecars>,
    ) -> io::Result<()> {
        let sealed = self.runs.iter().take_while(|run| !self.is_of_active(run)).count();
        let runs = self.runs.get(..sealed).unwrap_or_default();
        let Some(mut from) = runs.iter().position(|run| run.saved_as.is_none()) else { return Ok(()) };
        let unsaved = runs.get(from..).unwrap_or_default();
        let mut entries: u64 = unsaved.iter().map(|run| run.len()).sum();
        let files = unsaved.iter().filter(|run| run.memory().is_none()).count();
        let is_scattered = files > 1 || unsaved.len() > MAX_FILES;
        let cache = cache.filter(|_| entries * ENTRY_LEN as u64 >= WORTH_SAVING);
        if cache.is_none() && !is_scattered {
            return Ok(());
        }
        while let Some(before) = from.checked_sub(1).and_then(|at| runs.get(at)) {
            if before.len() > 2 * entries {
                break;
            }
            entries += before.len();
            from -= 1;
        }
        let saved_run = cache.and_then(|cache| {
            let covers = joined(runs.get(from..).unwrap_or_default());
            let len = saved_len(runs.get(..from).unwrap_or_default()) + file_len(entries);
            saved::SavedRun::of(cache, partition, segments, &covers)
                .filter(|_| space.reserve(partition, len, cache))
        });
        if saved_run.is_none() && !is_scattered {
            return Ok(());
        }
        self.merge(space, from, sealed, saved_run)
    }

    /// Merges the runs `from..to` into one file.
    fn merge(
        &mut self,
        space: &Arc<KeySpace>,
        from: usize,
        to: usize,
        saved_run: Option<saved::SavedRun<'_>>,
    ) -> io::Result<()> {
        let runs = self.runs.get(from..to).unwrap_or_default();
        let covers = joined(runs);
        let count = runs.iter().map(|run| run.len()).sum();
        let entries = Merged::new(runs, (0, 0))?;
        // The old files stay open. They go first, so that the cache evicts nothing for the new one.
        runs.iter().for_each(|run| run.remove_file());
        let (file, saved_as) = match saved_run {
            None => (SortedFile::write::<StoredSegment>(space.nameless()?, &[], count, entries)?, None),
            Some(saved_run) => {
                let (file, path) = saved_run.write(count, entries)?;
                (file, Some(path))
            }
        };
        let run = Run::in_file(space, covers, file, saved_as);
        self.runs.splice(from..to, [Arc::new(run)]);
        Ok(())
    }
}

/// Ends a download that no program waits for. The scan of a disk goes on, so that the next look-up finds its result.
fn stop_if_abandoned(segment: &Segment) -> Result<(), LogError> {
    if !segment.is_read_by_range() {
        return Ok(());
    }
    Caller::current().check_waiting().map_err(|cause| LogError::Stopped { path: segment.path.clone(), cause })
}

/// The segments of neighbouring runs, without duplicates.
fn joined(runs: &[Arc<Run>]) -> Vec<CoveredSegment> {
    let mut covers: Vec<CoveredSegment> = runs.iter().flat_map(|run| run.covers.iter().copied()).collect();
    covers.dedup();
    covers
}
