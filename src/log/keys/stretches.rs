//! The index of a cluster's partition: its stretches, in memory or in files.
//!
//! A cluster has no lasting segments, and the cache may be far smaller than the log. So this index goes by offsets, and needs none of
//! the records that it was made of. A search that begins at a time, or is interrupted, leaves offsets without a stretch.

use std::cmp::Reverse;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::entries::{Entries, index_error};
use super::ranges::Ranges;
use super::run::{Run, saved_len};
use super::saved::prefix_of;
use super::sorted_file::file_len;
use super::space::KeySpace;
use super::stretch::{Home, Stretch};
use crate::log::LogError;
use crate::log::partition::Partition;
use crate::log::sidecar::Sidecars;
use crate::units::Offset;

/// More stretches than this don't stay in memory, so an interrupted search loses few.
const MAX_IN_MEMORY: usize = 64;
/// New records are saved once they are this share of the indexed ones. Otherwise each look-up would write a file for each partition.
const UNSAVED_SHARE: u64 = 1024;

#[derive(Debug)]
pub(super) struct Stretches {
    space: Arc<KeySpace>,
    /// Sorted by their starts and by their ends. Neighbours may overlap.
    all: Vec<Stretch>,
    /// The beginning of the files' names; `None` if nothing is saved.
    prefix: Option<String>,
    /// `None` until the files are loaded.
    confirmed: Option<Confirmation>,
}

/// The state of the log when the stretches were last found to fit it.
#[derive(Debug, Clone, Copy)]
struct Confirmation {
    at: Instant,
    truncations: usize,
    log_start: Offset,
}

/// The stretches of a partition, and the cache for them.
pub(super) struct Located<'a> {
    pub(super) stretches: &'a mut Stretches,
    pub(super) partition: &'a Partition,
    pub(super) cache: Option<&'a Sidecars>,
}

/// Loads the saved stretches, and drops those that no longer fit their logs. The partitions share their round trips.
///
/// A process that has fetched nothing may not notice a truncation by itself, so it asks again after `max_age`.
pub(super) fn confirm_all(all: &mut [Located<'_>], max_age: Duration) -> Result<(), LogError> {
    let mut due = Vec::new();
    for one in all.iter_mut().filter(|one| !one.is_confirmed(max_age)) {
        due.push((one.begin_confirmation()?, one));
    }
    let compacted = due.iter().map(|(_, one)| one).filter(|one| one.stretches.last_missing().is_some());
    let compacted = Vec::from_iter(compacted.map(|one| one.partition));
    if let Some(live) = compacted.first().and_then(|first| first.live()) {
        live.find_replicas(&Vec::from_iter(compacted.iter().map(|partition| &***partition)));
    }
    due.iter_mut().for_each(|(_, one)| one.drop_compacted_elsewhere());
    // A request names a partition once. Dropping a stretch moves only those that were checked before.
    let rounds = due.iter().map(|(_, one)| one.stretches.all.len()).max().unwrap_or(0);
    for index in (0..rounds).rev() {
        let asked =
            Vec::from_iter(due.iter_mut().map(|(_, one)| one).filter(|one| index < one.stretches.all.len()));
        let batches =
            Vec::from_iter(asked.iter().map(|one| (&**one.partition, one.stretches.all[index].last)));
        let Some(live) = asked.first().and_then(|first| first.partition.live()) else { break };
        let verdicts = live.confirm(&batches)?;
        for (one, _) in asked.into_iter().zip(verdicts).filter(|(_, fits)| !fits) {
            one.stretches.all.remove(index).run.remove_file();
        }
    }
    for (confirmation, one) in due {
        // The source knows of the gaps in later stretches, since it has fetched them.
        let loaded = one.stretches.last_missing().filter(|_| one.stretches.confirmed.is_none());
        if let Some((live, last_missing)) = one.partition.live().zip(loaded) {
            live.note_missing(one.partition, last_missing);
        }
        one.stretches.confirmed = Some(confirmation);
        one.stretches.space.note_saved(one.partition, saved_len(one.stretches.runs()));
    }
    Ok(())
}

impl Stretches {
    pub(super) const fn new(space: Arc<KeySpace>) -> Self {
        Self { space, all: Vec::new(), prefix: None, confirmed: None }
    }

    /// Clears everything, and deletes the files.
    pub(super) fn discard(&mut self) {
        self.all.drain(..).for_each(|one| one.run.remove_file());
    }

    /// Returns the offsets that are indexed.
    pub(super) fn covered(&self) -> Ranges {
        self.all.iter().map(Stretch::offsets).collect()
    }

    pub(super) fn entries(&self, doubtful: Vec<Arc<Run>>) -> Entries {
        Entries::new(self.runs().cloned().chain(doubtful).collect())
    }

    /// Returns the average size of an offset in bytes. It is 0 without a stretch.
    pub(super) fn offset_bytes(&self) -> f64 {
        let offsets: f64 = self.all.iter().map(|one| one.offsets().end.0.abs_diff(one.start.0) as f64).sum();
        log_bytes(&self.all) as f64 / offsets.max(1.0)
    }

    fn last_missing(&self) -> Option<Offset> {
        self.all.iter().filter_map(|one| one.last_missing).max()
    }

    fn drop_if(&mut self, is_outdated: impl Fn(&Stretch) -> bool) {
        self.all.extract_if(.., |one| is_outdated(one)).for_each(|one| one.run.remove_file());
    }

    fn runs(&self) -> impl Iterator<Item = &Arc<Run>> {
        self.all.iter().map(|one| &one.run)
    }

    /// Sorts the stretches, and drops those that lie within another.
    fn sort(&mut self) {
        self.all.sort_by_key(|one| (one.start, Reverse(one.last.last_offset)));
        self.all.dedup_by(|later, earlier| {
            let is_within = later.last.last_offset <= earlier.last.last_offset;
            if is_within {
                later.run.remove_file();
            }
            is_within
        });
    }

    /// Returns the indexes of the first stretches that are in memory and touch each other.
    fn first_in_memory(&self) -> Option<Range<usize>> {
        let is_in_memory = |index: &usize| self.all[*index].run.memory().is_some();
        let first = (0..self.all.len()).find(is_in_memory)?;
        let later = (first + 1..self.all.len())
            .take_while(|index| is_in_memory(index) && self.touches_previous(*index));
        Some(first..first + 1 + later.count())
    }

    fn touches_previous(&self, index: usize) -> bool {
        self.all[index].start <= self.all[index - 1].offsets().end
    }

    /// Moves some stretches to one file.
    fn join(&mut self, span: Range<usize>, home: Option<Home<'_>>) -> io::Result<()> {
        let span = self.with_small_neighbours(span, home.is_some());
        let joined = Stretch::join(&self.space, &self.all[span.clone()], home)?;
        self.all.splice(span, [joined]);
        Ok(())
    }

    /// Adds the neighbours that are not much larger. So a partition has few files, and each entry is written a few times.
    fn with_small_neighbours(&self, mut span: Range<usize>, is_saved: bool) -> Range<usize> {
        let log_start = self.confirmed.map_or(Offset(0), |confirmed| confirmed.log_start);
        loop {
            let entries: u64 = self.all[span.clone()].iter().map(|one| one.run.len()).sum();
            // A stretch that retention has reached must not grow, or its file would never expire.
            let fits = |one: &Stretch| {
                one.run.len() <= 2 * entries
                    && one.run.saved_as.is_some() == is_saved
                    && one.start >= log_start
            };
            if span.start > 0 && self.touches_previous(span.start) && fits(&self.all[span.start - 1]) {
                span.start -= 1;
            } else if self.all.get(span.end).is_some_and(fits) && self.touches_previous(span.end) {
                span.end += 1;
            } else {
                return span;
            }
        }
    }
}

impl Located<'_> {
    /// Returns those of these offsets that the log has, and that are not indexed.
    pub(super) fn holes(&self, Range { start, end }: Range<Offset>) -> Result<Vec<Range<Offset>>, LogError> {
        Ok(self.stretches.covered().outside(self.partition.log_start()?.max(start)..end).collect())
    }

    /// Adds a stretch that was read since the last confirmation.
    ///
    /// # Errors
    /// [`LogError::Stale`] after a truncation, which the older stretches may not have survived. Also if a file can't be written.
    pub(super) fn add(&mut self, stretch: Stretch) -> Result<(), LogError> {
        if !self.is_untruncated() {
            return Err(self.partition.stale());
        }
        self.stretches.all.push(Stretch { origin: self.partition.known_compaction().origin, ..stretch });
        self.stretches.sort();
        let in_memory = self.stretches.runs().filter(|run| run.memory().is_some()).count();
        if in_memory > MAX_IN_MEMORY || self.stretches.space.is_full() {
            self.free_memory().map_err(|error| index_error(self.partition, error))?;
        }
        Ok(())
    }

    /// Writes the unsaved part of the index to the cache, if that part covers enough of the log. It stays in memory if the cache is full.
    pub(super) fn save(&mut self) {
        let unsaved = self.stretches.all.iter().filter(|one| one.run.memory().is_some());
        if log_bytes(unsaved) * UNSAVED_SHARE >= log_bytes(&self.stretches.all) {
            while self.stretches.first_in_memory().is_some_and(|span| self.try_to_save(span)) {}
        }
    }

    /// Moves the unsaved part of the index to the cache, or to a temporary file if the cache doesn't take it.
    fn free_memory(&mut self) -> io::Result<()> {
        while let Some(span) = self.stretches.first_in_memory() {
            if !self.try_to_save(span.clone()) {
                self.stretches.join(span, None)?;
            }
        }
        Ok(())
    }

    /// Returns false if the cache doesn't take these stretches. Each topic gets one warning about that.
    fn try_to_save(&mut self, span: Range<usize>) -> bool {
        let Self { stretches, partition, cache } = self;
        let Some((cache, prefix)) = cache.zip(stretches.prefix.clone()) else { return false };
        let entries = stretches.all[span.clone()].iter().map(|one| one.run.len()).sum();
        if !stretches.space.reserve(partition, saved_len(stretches.runs()) + file_len(entries), cache) {
            return false;
        }
        let Err(error) = stretches.join(span, Some(Home { cache, prefix: &prefix })) else { return true };
        if stretches.space.refuse(partition) {
            let topic = &partition.name.topic;
            tracing::warn!(
                "{topic}: the index of keys can't be saved, so the next search for a key reads the topic again: {error}"
            );
        }
        false
    }

    fn is_untruncated(&self) -> bool {
        self.stretches.confirmed.is_some_and(|known| known.truncations == self.partition.count_truncations())
    }

    fn is_confirmed(&self, max_age: Duration) -> bool {
        let origin = self.partition.known_compaction().origin;
        self.is_untruncated()
            && self.stretches.confirmed.is_some_and(|known| known.at.elapsed() < max_age)
            && !self.stretches.all.iter().any(|one| one.is_compacted_elsewhere(origin))
    }

    fn drop_compacted_elsewhere(&mut self) {
        let origin = self.partition.known_compaction().origin;
        self.stretches.drop_if(|one| one.is_compacted_elsewhere(origin));
    }

    /// Loads the files if that is due, and drops the stretches that need no question.
    fn begin_confirmation(&mut self) -> Result<Confirmation, LogError> {
        let log_start = self.partition.log_start()?;
        let truncations = self.partition.count_truncations();
        let live = self.partition.live();
        if live.is_none() && !self.is_untruncated() {
            self.stretches.discard();
        }
        let stretches = &mut *self.stretches;
        if stretches.prefix.is_none()
            && let Some(cache) = self.cache
            && let Some(id) = live.and_then(|live| live.lasting_id(self.partition))
        {
            let paths = cache.paths_with(stretches.prefix.insert(prefix_of(id)));
            stretches.all.extend(paths.into_iter().filter_map(|path| Stretch::open(&stretches.space, path)));
            stretches.sort();
        }
        stretches.drop_if(|one| one.last.last_offset < log_start);
        Ok(Confirmation { at: Instant::now(), truncations, log_start })
    }
}

fn log_bytes<'a>(stretches: impl IntoIterator<Item = &'a Stretch>) -> u64 {
    stretches.into_iter().map(|one| one.log_bytes).sum()
}
