//! Keeps the index of a cluster's partition: fills its holes, and takes the batches that a search reads anyway.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::entries::Entries;
use super::index::{BuildOptions, KeyIndex};
use super::run::Run;
use super::stretch::{Collected, Collector};
use super::stretches::{self, Located};
use crate::caller::Caller;
use crate::format::batch::Decoder;
use crate::log::LogError;
use crate::log::batches::scan::{Step, Tail};
use crate::log::partition::Partition;
use crate::log::segment::Segment;
use crate::log::sidecar::Sidecars;
use crate::storage::files::memory;
use crate::threads::progress;
use crate::units::Offset;

/// A search begins with a check for log truncation, unless the last check is younger than this.
const AGE_AT_START: Duration = Duration::from_secs(1);
/// The same for its later steps. They go through the partitions one by one, so each question would take a round trip.
const AGE_ON_THE_WAY: Duration = Duration::from_secs(60);
/// How often the index goes on to a later end. The cleaner leaves the newest records alone, so one more pass usually suffices.
const MAX_PASSES: usize = 10;

/// Fills the holes of one partition's index.
struct Filling<'a> {
    index: &'a KeyIndex,
    own: Located<'a>,
    pace: &'a (dyn Fn(u64) + Sync),
    decoder: Decoder,
    doubtful: Vec<Arc<Run>>,
    offsets_left: u64,
}

/// Loads and checks the indexes of a cluster's partitions, in a few round trips for all of them.
pub(crate) fn confirm_all(all: &[(&KeyIndex, &Partition)], cache: Option<&Sidecars>) -> Result<(), LogError> {
    // An index that is locked is in use already, or is named twice. Its next user checks it.
    let mut locked = Vec::from_iter(
        all.iter().filter_map(|(index, partition)| Some((index.stretches.try_lock()?, *partition))),
    );
    let located = locked.iter_mut().map(|(stretches, partition)| Located { stretches, partition, cache });
    stretches::confirm_all(&mut Vec::from_iter(located), AGE_AT_START)
}

impl KeyIndex {
    /// Returns entries that cover a cluster's log up to `end`. Reads the offsets that are not indexed yet.
    pub(crate) fn entries_below(
        &self,
        partition: &Partition,
        end: Offset,
        options: BuildOptions<'_>,
    ) -> Result<Entries, LogError> {
        let mut stretches = self.stretches.lock();
        let mut own = Located { stretches: &mut stretches, partition, cache: options.cache };
        stretches::confirm_all(std::slice::from_mut(&mut own), AGE_ON_THE_WAY)?;
        let mut filling = Filling {
            index: self,
            own,
            pace: options.pace,
            decoder: Decoder::default(),
            doubtful: Vec::new(),
            offsets_left: 0,
        };
        self.done.store(0, Ordering::Relaxed);
        let filled = filling.fill_below(end);
        self.total.store(0, Ordering::Relaxed);
        // An interrupted download goes on from here.
        filling.own.save();
        filled.map(|()| filling.own.stretches.entries(filling.doubtful))
    }

    /// Returns the parts of these offsets that are not indexed. `None` while another thread uses the index.
    pub(crate) fn holes_in(&self, offsets: Range<Offset>) -> Option<Vec<Range<Offset>>> {
        Some(self.stretches.try_lock()?.covered().outside(offsets).collect())
    }

    /// Whether the indexed offsets have keys that may name a schema. False while another thread uses the index.
    pub(crate) fn has_met_framed_keys(&self) -> bool {
        let entries = self.stretches.try_lock().map(|stretches| stretches.entries(Vec::new()));
        entries.is_some_and(|entries| entries.has_framed_keys().unwrap_or(false))
    }

    /// Returns a collector for a reader that begins at `start`.
    pub(crate) fn collector(&self, start: Offset) -> Collector {
        Collector::new(self.keying.clone(), self.space.clone(), start)
    }

    /// Adds the entries of a collector. Returns false if the reader needn't collect any more, since the index can't keep them.
    pub(crate) fn learn(&self, partition: &Partition, collector: &mut Collector, cache: &Sidecars) -> bool {
        if self.space.has_refused(partition) {
            return false;
        }
        let Some(Collected::Sound(stretch)) = collector.take(partition) else { return true };
        let mut own = Located { stretches: &mut self.stretches.lock(), partition, cache: Some(cache) };
        own.add(stretch).is_ok()
    }

    /// Saves the entries that [`Self::learn`] has added.
    pub(crate) fn save(&self, partition: &Partition, cache: &Sidecars) {
        Located { stretches: &mut self.stretches.lock(), partition, cache: Some(cache) }.save();
    }
}

impl Filling<'_> {
    /// Goes on beyond `end` if the cleaner may have removed records in favour of later ones. Their keys would be missing otherwise.
    fn fill_below(&mut self, end: Offset) -> Result<(), LogError> {
        let mut offsets = Offset(0)..end;
        for _ in 0..MAX_PASSES {
            let holes = self.own.holes(offsets.clone())?;
            self.offsets_left = holes.iter().map(|hole| hole.end.0.abs_diff(hole.start.0)).sum();
            holes.into_iter().try_for_each(|hole| self.fill(hole))?;
            offsets = offsets.end..self.own.partition.known_compaction().log_end.unwrap_or(end);
            if offsets.is_empty() {
                return Ok(());
            }
        }
        Err(self.own.partition.stale())
    }

    fn fill(&mut self, hole: Range<Offset>) -> Result<(), LogError> {
        let partition = self.own.partition;
        let mut collector = self.index.collector(hole.start);
        let mut segments = partition.segments_in(partition.segments()?, hole)?;
        let caller = Caller::current();
        loop {
            caller
                .check_waiting()
                .map_err(|cause| LogError::Stopped { path: partition.origin.path().into(), cause })?;
            let Some(segment) = segments.next() else { return Ok(()) };
            self.scan(&*segment?, &mut collector)?;
        }
    }

    fn scan(&mut self, segment: &Segment, collector: &mut Collector) -> Result<(), LogError> {
        let failed = |error| segment.error(error);
        let mut scanner = segment.scan_near(collector.start.max(segment.min_offset()))?;
        let is_sealed = scanner.at().is_sealed();
        let tail = loop {
            match scanner.step().map_err(failed)? {
                Step::Batch { batch, .. } => {
                    collector.add(&batch, &mut self.decoder, &segment.limits()).map_err(failed)?;
                    memory::check(&mut self.decoder).map_err(failed)?;
                }
                Step::Damage(damage) => collector.collected.add_damage(damage.expected, damage.position),
                Step::End(tail) => break tail,
            }
            if collector.is_full() {
                self.hand_over(collector)?;
            }
        };
        if let Some(damage) = tail.damage().filter(|_| is_sealed) {
            collector.collected.add_damage(damage.expected, damage.position);
        }
        self.hand_over(collector)?;
        if tail != Tail::Clean {
            collector.restart(segment.next_segment_offset());
        }
        Ok(())
    }

    fn hand_over(&mut self, collector: &mut Collector) -> Result<(), LogError> {
        let (start, bytes) = (collector.start, collector.log_bytes);
        match collector.take(self.own.partition) {
            Some(Collected::Sound(stretch)) => self.own.add(stretch)?,
            Some(Collected::Doubtful(run)) => self.doubtful.push(run),
            None => {}
        }
        let offsets = collector.start.0.abs_diff(start.0);
        progress::count_batches(bytes, offsets);
        (self.pace)(bytes);
        self.offsets_left = self.offsets_left.saturating_sub(offsets);
        let bytes_left = (self.offsets_left as f64 * self.own.stretches.offset_bytes()) as u64;
        let done = self.index.done.fetch_add(bytes, Ordering::Relaxed) + bytes;
        self.index.total.store(done.saturating_add(bytes_left), Ordering::Relaxed);
        Caller::current().expect_download(|| bytes_left);
        Ok(())
    }
}
