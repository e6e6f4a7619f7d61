//! One replica of a partition: its segments now, its first and last offsets, and the batch that holds an offset.

mod by_time;
mod fetching;
mod growth;
mod lineage;
mod losses;
mod noted;
mod samples;
mod witnesses;

pub(crate) use fetching::{ALL_OFFSETS, Continuity, SegmentsIn, announce, fetch_ahead, look_at_all};
pub(crate) use samples::Places;

use std::collections::HashSet;
use std::ops::{Deref, Range};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::{Instant, SystemTime};

use parking_lot::Mutex;

use crate::format::batch::Header;
use crate::log::LogError;
use crate::log::batches::scan::Step;
use crate::log::listed::{InPlaceCheck, LastListing, SegmentListing, SharedSource, is_cheap_to_check};
use crate::log::partition::witnesses::Witnesses;
use crate::log::problem::{Kind, Problem};
use crate::log::segment::{Segment, SegmentUid};
use crate::log::source::{Bound, PartitionInfo, ReadCost, SegmentId, TimeAnswer, TimeQuery, Version};
use crate::storage::files::{self, TIME_GRAIN, memory, text};
use crate::storage::touches::{Touched, Touches};
use crate::storage::watch::{Watch, Watched};
use crate::units::{LeaderEpoch, Offset, Position};

/// One replica of a partition.
#[derive(Debug)]
pub struct Partition {
    info: PartitionInfo,
    shared: Arc<SharedSource>,
    listed: Arc<LastListing>,
    relist: Mutex<()>,
    generation: AtomicU64,
    /// Changes that replaced segments, as a generation and the first offset that the change left as it was. Offsets fall from
    /// entry to entry.
    touched: Mutex<Vec<(u64, Offset)>>,
    /// Which logs of a local directory with many segments were written to since all of them were checked.
    write_watch: Mutex<Option<Arc<Touches>>>,
    /// The number of truncations that a live cluster had reported at the last listing.
    truncations: AtomicUsize,
    growth: Mutex<Option<growth::Growth>>,
    /// The names beside the segments, and the source's version when they were read.
    witnesses: Mutex<Option<(Version, Arc<Witnesses>)>>,
}

/// Gives access to `name`, `label` and `origin`.
impl Deref for Partition {
    type Target = PartitionInfo;

    fn deref(&self) -> &PartitionInfo {
        &self.info
    }
}

/// A batch and where it was found.
#[derive(Debug, Clone)]
pub struct LocatedBatch {
    /// The segment that holds the batch.
    pub segment: Arc<Segment>,
    /// Where the batch begins in the segment.
    pub position: Position,
    /// The batch's bytes. Its checksum has been verified.
    pub bytes: Vec<u8>,
    /// The batch's header.
    pub header: Header,
}

impl Partition {
    /// Creates the partition that a source has listed as `info`.
    pub fn new(info: PartitionInfo, shared: Arc<SharedSource>) -> Self {
        Self {
            info,
            shared,
            listed: Arc::default(),
            relist: Mutex::new(()),
            generation: AtomicU64::new(0),
            touched: Mutex::default(),
            write_watch: Mutex::default(),
            truncations: AtomicUsize::new(0),
            growth: Mutex::default(),
            witnesses: Mutex::default(),
        }
    }

    /// Gives the partition a generation that no other one has had. So files of a deleted partition and of a new one with its name
    /// get different inode numbers.
    #[must_use]
    pub fn made_later(self) -> Self {
        static LATER: AtomicU64 = AtomicU64::new(1);
        /// More changes than one partition ever sees.
        const APART: u64 = 1 << 32;
        let first = LATER.fetch_add(1, Ordering::Relaxed).wrapping_mul(APART);
        Self { generation: AtomicU64::new(first), ..self }
    }

    /// Whether `info` in a new listing means this partition.
    pub fn is_of(&self, info: &PartitionInfo) -> bool {
        self.info == *info
    }

    /// Creates a copy that lists its segments by itself. When the copy is dropped, its listing is freed.
    pub fn apart(&self) -> Self {
        Self::new(self.info.clone(), self.shared.clone())
    }

    /// The error for readers whose records were deleted or replaced.
    pub fn stale(&self) -> LogError {
        LogError::Stale { path: self.origin.path().to_owned() }
    }

    /// The name of the partition's source for messages: its directory, if it has one.
    pub fn source_name(&self) -> &Arc<Path> {
        &self.shared.name
    }

    /// Counts changes of the partition while the result is kept, and raises the signal of `watch` at each.
    pub fn watch(&self, watch: &Watch) -> Arc<Watched> {
        self.shared.source.watch(&self.info, watch)
    }

    /// Whether a listing of the segments is in memory.
    pub fn is_listed(&self) -> bool {
        self.listed.is_there()
    }

    /// Returns the current segments, sorted by offset.
    ///
    /// # Errors
    /// [`LogError::Stale`] if the partition was deleted.
    pub fn segments(&self) -> Result<Arc<[Arc<Segment>]>, LogError> {
        let segments = self.look()?;
        self.shared.listings.note(&self.listed, segments.len());
        Ok(segments)
    }

    /// The last listing, which may be out of date.
    fn last_listed(&self) -> Option<SegmentListing> {
        self.listed.get(self.origin.path(), &self.shared)
    }

    fn look(&self) -> Result<Arc<[Arc<Segment>]>, LogError> {
        let version = self.shared.source.version(&self.info)?;
        if let Some(listed) = self.current(version) {
            return Ok(listed);
        }
        let _one_at_a_time = self.relist.lock();
        if let Some(listed) = self.current(version) {
            return Ok(listed);
        }
        let (begun, cuts) = (Instant::now(), self.shared.listings.cuts());
        let segments = self.list()?;
        let last_check = Arc::new(Mutex::new(InPlaceCheck { at: Some(begun), took: begun.elapsed(), cuts }));
        self.listed.set(SegmentListing { segments: segments.clone(), version, at: begun, last_check });
        Ok(segments)
    }

    /// Checks the segments with these offsets for changes in place, if that is quick. A restore from a backup can write over a
    /// segment, which changes neither its name nor its directory. Called when a file is opened; otherwise such a change is
    /// noticed a little later.
    pub fn check_in_place_changes(&self, offsets: Range<Offset>) -> bool {
        /// Up to this number, checking all segments is quicker than asking the kernel which ones were written to.
        const FEW: usize = 32;
        let Some(listed) = self.last_listed() else { return false };
        let first = Self::floor(&listed.segments, offsets.start);
        let behind = listed.segments.partition_point(|segment| segment.min_offset() < offsets.end);
        let wanted = listed.segments.get(first..behind).unwrap_or_default();
        let is_in_place = match wanted.len() {
            0..=FEW => wanted.iter().all(|segment| segment.is_in_place()),
            _ if is_cheap_to_check(listed.segments.len()) => self.is_untouched(&listed),
            _ => true,
        };
        if !is_in_place {
            listed.last_check.lock().at = None;
        }
        !is_in_place
    }

    /// Whether no segment has changed in place since the last check. Checks only the segments that inotify names, if it can be
    /// used.
    fn is_untouched(&self, listed: &SegmentListing) -> bool {
        // Locked while the segments are checked: another thread must not conclude that nothing was written.
        let mut write_watch = self.write_watch.lock();
        if write_watch.as_ref().is_none_or(|touches| touches.is_over()) {
            *write_watch = self.origin.directory().and_then(Touches::of);
        }
        match write_watch.as_ref().map_or(Touched::Any, |touches| touches.take()) {
            Touched::Any => listed.segments.iter().all(|segment| segment.is_in_place()),
            Touched::Logs(bases) => bases.iter().all(|base| {
                let found = listed.segments.binary_search_by_key(base, |segment| segment.base).ok();
                found.is_none_or(|at| listed.segments[at].is_in_place())
            }),
        }
    }

    /// The last listing, if the source's version says that a new one would be the same.
    fn current(&self, version: Option<Version>) -> Option<Arc<[Arc<Segment>]>> {
        let listed = self.last_listed()?;
        let (version, old) = (version?, listed.version?);
        let is_fresh = !old.is_young || listed.at.elapsed() < TIME_GRAIN;
        let is_whole = || self.is_live() || listed.segments.last().is_none_or(|active| active.is_unchanged());
        let is_current = version.number == old.number
            && is_fresh
            && is_whole()
            && listed.is_in_place(&self.shared.listings);
        is_current.then_some(listed.segments)
    }

    /// Lists the segments. A segment that is still the same keeps its object, and with it everything that is known of it.
    fn list(&self) -> Result<Arc<[Arc<Segment>]>, LogError> {
        let mut files = self.shared.source.listing(&self.info)?;
        files.sort_by_key(|file| file.base);
        files.dedup_by_key(|file| file.base);
        let old = self.last_listed().map(|listed| listed.segments).unwrap_or_default();
        let mut segments: Vec<Arc<Segment>> = Vec::with_capacity(files.len());
        for (index, file) in files.iter().enumerate() {
            let below = files.get(index + 1).map_or(Offset(i64::MAX), |next| next.base);
            let known = old.binary_search_by_key(&file.base, |segment| segment.base).ok();
            match known.map(|at| &old[at]).filter(|segment| segment.is_same(file)) {
                Some(same) => {
                    same.set_next_segment_offset(below);
                    segments.push(same.clone());
                }
                None => {
                    let before = segments.last().map(Arc::as_ref);
                    segments.push(Arc::new(Segment::listed(file, before, below, self.shared.clone())));
                }
            }
        }
        // The name of the next segment may be too high. Its first offset is the right bound.
        for pair in segments.windows(2) {
            pair[0].set_next_segment_offset(pair[1].min_offset());
        }
        if self.has_far_files() {
            Segment::check_when_opened(&segments);
        }
        let unlisted_end = |old: &Segment| self.live()?.end_of(old);
        let present: HashSet<SegmentId> = files.iter().map(|file| file.id).collect();
        let kept: HashSet<SegmentUid> = segments.iter().map(|segment| segment.uid).collect();
        for gone in old.iter().filter(|old| !present.contains(&old.id) && !old.is_missing()) {
            // Retention may close the active segment and delete it at once, together with later ones. Its bound must
            // not cover those, or its readers would skip them without an error.
            let next = || segments.iter().find(|segment| segment.base > gone.base);
            if gone.is_active() && self.is_live() {
                // A fetched segment raises its bound to the end of its last batch. A cluster reports its truncations, so readers that
                // have all of the segment can go on.
                gone.set_next_segment_offset(unlisted_end(gone).unwrap_or(gone.base));
            } else if let Some(next) = gone.is_active().then(next).flatten() {
                gone.set_next_segment_offset(gone.end().map_or(next.min_offset(), |end| end.next_offset));
            }
            self.shared.source.forget(gone.id);
        }
        let dropped = old.iter().map(|old| old.uid).filter(|uid| !kept.contains(uid));
        self.shared.listings.drop_segments(dropped);
        let first = segments.first().map_or(Offset(i64::MAX), |segment| segment.base);
        let gone =
            old.iter().filter(|old| old.base >= first && !kept.contains(&old.uid) && !old.is_missing());
        let replaced = gone.filter(|old| unlisted_end(old).is_none()).map(|old| old.next_segment_offset());
        let outdated = self.live().and_then(|runs| runs.take_dropped(&self.info));
        let outdated = outdated.filter(|(start, _)| *start >= first).map(|(_, end)| end);
        let truncated = self.has_new_truncation().then_some(Offset(i64::MAX));
        if let Some(below) = truncated.or_else(|| replaced.chain(outdated).max()) {
            self.touch(below);
        }
        Ok(segments.into())
    }

    /// Begins a new generation: offsets below `below` were deleted or replaced.
    fn touch(&self, below: Offset) {
        let mut touched = self.touched.lock();
        let generation = self.generation.fetch_add(1, Ordering::Relaxed) + 1;
        while touched.last().is_some_and(|(_, earlier)| *earlier <= below) {
            touched.pop();
        }
        touched.push((generation, below));
    }

    /// Returns the first offset from which the log is unchanged since an earlier generation, apart from growth. Compaction
    /// changes nothing after the segments that it replaces. After a truncation nothing counts as unchanged.
    ///
    /// # Errors
    /// If the partition can't be listed.
    pub fn untouched_since(&self, generation: u64) -> Result<Offset, LogError> {
        self.segments()?;
        let touched = self.touched.lock();
        let first = touched.iter().find(|(later, _)| *later > generation);
        Ok(first.map_or(Offset(i64::MIN), |(_, below)| *below))
    }

    /// Closes the files of all segments, so that a broker can free their disk space.
    pub fn close_files(&self) {
        for (_, segment) in self.listed.files() {
            self.shared.source.forget(segment);
        }
    }

    /// Closes the files and frees the listing of a partition that was deleted.
    pub fn retire(&self) {
        self.close_files();
        self.shared.listings.remove(&self.listed);
    }

    /// Problems of the partition as a whole: archived segments that are not shown, or not whole, and a log start offset after the
    /// log's end.
    pub fn notes(&self) -> Vec<Problem> {
        let mut notes = self.shared.source.problems(&self.info);
        notes.extend(self.start_beyond_end());
        notes
    }

    /// The problem if the checkpointed log start offset lies after the log's end.
    fn start_beyond_end(&self) -> Option<Problem> {
        let (start, end) = (self.ignored_log_start().ok()??, self.log_end().ok()?);
        let path = &self.shared.source.bound(&self.info, Bound::LogStart)?.file;
        let cause = format!(
            "the log start offset of {} is {start}, but its log ends at {end}. It is ignored here; a broker would delete this \
             partition's segments at its next start",
            self.name
        );
        let checkpoint = files::read_small(path, files::MAX_SMALL_BYTES).ok()?;
        let (position, len) = text::place_of_partition(&checkpoint, &self.name);
        Some(Problem::of_file(path, Kind::Checkpoint, cause).at(position, len).about(start))
    }

    /// Counts the changes that replaced or cut segments, as truncation and compaction do. Growth and retention don't change the
    /// number.
    pub fn generation(&self) -> u64 {
        self.generation.load(Ordering::Relaxed)
    }

    /// Returns the log start offset: the checkpoint's, or the first segment's base. Ignores a checkpoint after the log's end, see
    /// [`Self::ignored_log_start`].
    ///
    /// # Errors
    /// If the partition can't be listed or read.
    pub fn log_start(&self) -> Result<Offset, LogError> {
        self.log_start_of(&self.segments()?)
    }

    /// Like [`Self::log_start`], for a caller that has listed the segments.
    pub fn log_start_of(&self, segments: &[Arc<Segment>]) -> Result<Offset, LogError> {
        let stored = self.stored_log_start();
        let Some(first) = segments.first() else { return Ok(stored.unwrap_or(Offset(0))) };
        let start = match stored {
            Some(stored) if self.is_within(segments, stored)? => stored,
            _ => first.start_offset,
        };
        Ok(start.max(first.start_offset))
    }

    /// Returns the checkpointed log start offset if it lies after the log's end, as when files of two backups were restored. A
    /// broker would then delete all segments. Following it here would hide all records.
    ///
    /// # Errors
    /// If the partition can't be listed or read.
    pub fn ignored_log_start(&self) -> Result<Option<Offset>, LogError> {
        let segments = self.segments()?;
        let Some(stored) = self.stored_log_start().filter(|_| !segments.is_empty()) else { return Ok(None) };
        Ok((!self.is_within(&segments, stored)?).then_some(stored))
    }

    pub(crate) fn stored_log_start(&self) -> Option<Offset> {
        self.shared.source.bound(&self.info, Bound::LogStart)?.offset
    }

    /// Whether an offset is at or before the log's end. The end is computed only if the last segment's base doesn't decide it.
    fn is_within(&self, segments: &[Arc<Segment>], offset: Offset) -> Result<bool, LogError> {
        let active = segments.last().map_or(Offset(0), |active| active.base);
        Ok(offset <= active || offset <= self.log_end_of(segments)?)
    }

    /// Returns the record that the source finds by its time, see [`Source::find_time`](crate::log::source::Source::find_time).
    ///
    /// # Errors
    /// If the source doesn't answer.
    pub fn find_time(&self, time: TimeQuery) -> Result<Option<TimeAnswer>, LogError> {
        self.shared.source.find_time(&self.info, time)
    }

    /// See [`Source::end_of_epoch`](crate::log::source::Source::end_of_epoch).
    ///
    /// # Errors
    /// If the source doesn't answer.
    pub fn known_end_of_epoch(&self, epoch: LeaderEpoch) -> Result<Option<Option<Offset>>, LogError> {
        self.shared.source.end_of_epoch(&self.info, epoch)
    }

    /// Returns the last stable offset if the source knows it without reading the log.
    ///
    /// # Errors
    /// If the source doesn't answer.
    pub fn known_last_stable(&self) -> Result<Option<Offset>, LogError> {
        self.shared.source.last_stable(&self.info)
    }

    /// How expensive it is to read records.
    pub fn read_cost(&self) -> ReadCost {
        self.shared.source.read_cost()
    }

    /// Whether the segments are a broker's files that are read over the network, as in a bucket.
    pub(crate) fn has_far_files(&self) -> bool {
        self.read_cost().is_far() && !self.is_live()
    }

    /// Whether the partition is in a live cluster. Its segments are runs of fetched batches, and not a broker's files.
    pub fn is_live(&self) -> bool {
        self.live().is_some()
    }

    /// Returns the smallest offset that may still be on disk.
    ///
    /// # Errors
    /// If the partition can't be listed.
    pub fn first_on_disk(&self) -> Result<Offset, LogError> {
        Ok(self.segments()?.first().map_or(Offset(0), |segment| segment.min_offset()))
    }

    /// The log end offset if the source tells it without reading the log.
    pub fn known_end(&self) -> Option<Offset> {
        self.shared.source.bound(&self.info, Bound::LogEnd)?.offset
    }

    /// Returns the size of the segments where they are stored. `listed` is their size according to the listing. `None`
    /// if the source doesn't report it.
    pub fn stored_bytes(&self, listed: u64) -> Option<u64> {
        self.shared.source.stored_bytes(&self.info, listed)
    }

    /// Returns the log end offset: the offset after the last sound batch, but at least the newest segment's base. Without
    /// segments it is the log start offset, where a broker would begin.
    ///
    /// # Errors
    /// If the partition can't be listed or read.
    pub fn log_end(&self) -> Result<Offset, LogError> {
        self.log_end_of(&self.segments()?)
    }

    /// Like [`Self::log_end`], for a caller that has listed the segments.
    pub fn log_end_of(&self, segments: &[Arc<Segment>]) -> Result<Offset, LogError> {
        if let Some(end) = self.known_end() {
            return Ok(end);
        }
        let Some(active) = segments.last() else { return Ok(self.stored_log_start().unwrap_or(Offset(0))) };
        Ok(active.end()?.next_offset)
    }

    /// Returns the checkpointed high watermark, limited to the offsets between log start and log end, as Kafka does. `None`
    /// without a checkpoint.
    pub fn high_watermark(&self) -> Option<Offset> {
        let stored = self.stored_high_watermark()?;
        let Ok(segments) = self.segments() else { return Some(stored) };
        let at_most = match self.is_within(&segments, stored) {
            Ok(false) => self.log_end_of(&segments).unwrap_or(stored),
            Ok(true) | Err(_) => stored,
        };
        Some(self.log_start_of(&segments).map_or(at_most, |start| at_most.max(start)))
    }

    /// Returns the high watermark as the checkpoint has it.
    pub(crate) fn stored_high_watermark(&self) -> Option<Offset> {
        self.shared.source.bound(&self.info, Bound::HighWatermark)?.offset
    }

    /// Returns when the broker wrote the checkpoint of the high watermark.
    pub(crate) fn high_watermark_time(&self) -> Option<SystemTime> {
        let file = self.shared.source.bound(&self.info, Bound::HighWatermark)?.file;
        Some(files::stat(&file).ok()?.state.modified)
    }

    /// Like [`Self::high_watermark`], but also for a live cluster, whose logs end there.
    pub fn replicated_end(&self) -> Option<Offset> {
        self.high_watermark().or_else(|| self.known_end())
    }

    /// Counts changes of the high watermark's checkpoint while the result is kept. `None` without a checkpoint.
    pub fn watch_high_watermark(&self, watch: &Watch) -> Option<Arc<Watched>> {
        let file = self.shared.source.bound(&self.info, Bound::HighWatermark)?.file;
        Some(watch.watch(file.parent()?))
    }

    /// Returns the index of the segment where a search for `target` begins: the last one that begins at or before it.
    pub fn floor(segments: &[Arc<Segment>], target: Offset) -> usize {
        segments.partition_point(|segment| segment.min_offset() <= target).saturating_sub(1)
    }

    /// Like [`Self::floor`], but opens segments whose exact bounds are not known yet. Use it to read from `target` on:
    /// if a source makes its own segments, a batch may cross their bounds.
    ///
    /// # Errors
    /// If a segment can't be opened.
    pub fn first_to_read(segments: &[Arc<Segment>], target: Offset) -> Result<usize, LogError> {
        segments.get(Self::floor(segments, target)).map_or(Ok(()), |segment| segment.check_bounds())?;
        let mut at = Self::floor(segments, target);
        while at > 0
            && let Some(segment) = segments.get(at)
            && segment.begins_behind(target)?
        {
            at -= 1;
        }
        Ok(at)
    }

    /// Returns the index of the segment that holds `target`, or would hold it. If all segments end before it, returns their
    /// number.
    ///
    /// # Errors
    /// If a segment can't be opened.
    pub fn holder(segments: &[Arc<Segment>], target: Offset) -> Result<usize, LogError> {
        let first = Self::first_to_read(segments, target)?;
        Ok(first
            + usize::from(segments.get(first).is_some_and(|segment| segment.next_segment_offset() <= target)))
    }

    /// Finds the first sound batch whose last offset is `target` or higher.
    ///
    /// # Errors
    /// If the log can't be read.
    pub fn find(&self, target: Offset) -> Result<Option<LocatedBatch>, LogError> {
        self.find_among(&self.segments()?, target)
    }

    /// Like [`Self::find`], for a caller that has listed the segments.
    pub fn find_in(segments: &[Arc<Segment>], target: Offset) -> Result<Option<LocatedBatch>, LogError> {
        for segment in segments.iter().skip(Self::first_to_read(segments, target)?) {
            if let Some(found) = find_in_segment(segment, target)? {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }
}

fn find_in_segment(segment: &Arc<Segment>, target: Offset) -> Result<Option<LocatedBatch>, LogError> {
    let mut scanner = segment.scan_near(target)?;
    loop {
        match scanner.step().map_err(|error| segment.error(error))? {
            Step::Batch { position, batch } if batch.header.last_offset >= target => {
                let bytes = memory::copy(batch.bytes).map_err(|error| segment.error(error))?;
                return Ok(Some(LocatedBatch {
                    segment: segment.clone(),
                    position,
                    bytes,
                    header: batch.header,
                }));
            }
            Step::Batch { .. } | Step::Damage(_) => {}
            Step::End(_) => return Ok(None),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::num::NonZeroUsize;

    use super::*;
    use crate::format::batch::Limits;
    use crate::format::testing::hex;
    use crate::log::source::local::partition_at;
    use crate::units::TopicPartition;

    const TWO_RECORDS: &str = "00000000000000050000004400000003025c40b3f900000000000100000000000003e8\
        00000000000003eaffffffffffffffffffffffffffff0000000210000000026b02760012000402010102026801";

    /// A partition of segments with one batch of two offsets each. All were read, and the directory's last change is old enough.
    fn partition(directory: &Path, segments: i64) -> Partition {
        let mut batch = hex(TWO_RECORDS);
        for base in (0..2 * segments).step_by(2) {
            batch[..8].copy_from_slice(&base.to_be_bytes());
            std::fs::write(directory.join(format!("{base:020}.log")), &batch).unwrap();
        }
        let name = TopicPartition { topic: "t".to_owned(), partition: 0 };
        let partition = partition_at(directory, name, NonZeroUsize::new(8).unwrap(), Limits::default());
        crate::storage::files::wait_until_settled(directory);
        for segment in partition.segments().unwrap().iter() {
            read(segment);
        }
        partition
    }

    fn read(segment: &Segment) {
        assert!(matches!(segment.scan(segment.start()).unwrap().step().unwrap(), Step::Batch { .. }));
    }

    /// Writes over a segment in place. The new one has the same length and another leader epoch, which the checksum doesn't
    /// cover.
    fn restore(segment: &Segment, epoch: u8) {
        let mut other = std::fs::read(&segment.path).unwrap();
        other[15] = epoch;
        std::fs::write(&segment.path, &other).unwrap();
    }

    /// The listing is checked twice before it is renewed: before and after taking the lock.
    #[test]
    fn a_stale_listing_stays_stale_for_the_next_caller() {
        let directory = tempfile::tempdir().unwrap();
        let partition = partition(directory.path(), 2);
        let before = partition.segments().unwrap();
        restore(&before[0], 9);
        partition.check_in_place_changes(Offset(0)..Offset(10));
        let after = partition.segments().unwrap();
        assert_ne!(after[0].uid, before[0].uid);
        assert_eq!(after[1].uid, before[1].uid);
        assert_eq!(partition.generation(), 1);
    }

    #[test]
    fn of_many_segments_the_one_that_was_written_over_is_seen_at_once() {
        let directory = tempfile::tempdir().unwrap();
        let partition = partition(directory.path(), 100);
        let all = Offset(i64::MIN)..Offset(i64::MAX);
        partition.check_in_place_changes(all.clone());
        for (round, at) in [57, 3, 99, 3, 0].into_iter().enumerate() {
            let before = partition.segments().unwrap();
            partition.check_in_place_changes(all.clone());
            assert_eq!(partition.segments().unwrap()[at].uid, before[at].uid);
            restore(&before[at], 100 + u8::try_from(round).unwrap());
            partition.check_in_place_changes(all.clone());
            let after = partition.segments().unwrap();
            let changed = (0..100).filter(|at| after[*at].uid != before[*at].uid);
            assert_eq!(changed.collect::<Vec<_>>(), [at]);
            read(&after[at]);
        }
        let touches = partition.write_watch.lock();
        assert_eq!(touches.as_ref().unwrap().take(), Touched::Logs(BTreeSet::new()));
    }

    #[test]
    fn reduced_segments_keep_their_identity_when_restored() {
        let directory = tempfile::tempdir().unwrap();
        let partition = partition(directory.path(), 5);
        let uids = || partition.segments().unwrap().iter().map(|segment| segment.uid).collect::<Vec<_>>();
        let largest = || partition.segments().unwrap()[1].facts().unwrap().largest.get().copied();
        let rest = || {
            partition.segments().unwrap()[1].facts().unwrap().largest.set(None).unwrap();
            partition.listed.rest();
            assert_eq!(largest(), None, "what can be found out again is given up");
        };
        let before = uids();
        rest();
        let files = partition.listed.files();
        assert_eq!(uids(), before);
        let awake = partition.segments().unwrap();
        assert_eq!(files, awake.iter().map(|segment| (segment.uid, segment.id)).collect::<Vec<_>>());
        drop(awake);
        // A new batch is growth. A changed batch that was read before makes another segment.
        let (first, last) = (partition.segments().unwrap()[0].clone(), partition.log_end().unwrap());
        partition.listed.rest();
        assert_eq!(first.uid, before[0]);
        assert!(Arc::ptr_eq(&first, &partition.segments().unwrap()[0]), "who is in use doesn't rest");
        drop(first);
        rest();
        let path = directory.path().join(format!("{:020}.log", 8));
        let mut batch = hex(TWO_RECORDS);
        batch[..8].copy_from_slice(&last.0.to_be_bytes());
        let grown = [std::fs::read(&path).unwrap(), batch].concat();
        std::fs::write(&path, grown).unwrap();
        assert_eq!((uids(), partition.log_end().unwrap()), (before.clone(), last.plus(2)));
        assert_eq!(partition.generation(), 0);
        rest();
        let third = directory.path().join(format!("{:020}.log", 4));
        let mut other = std::fs::read(&third).unwrap();
        other[15] = 9;
        std::fs::write(&third, &other).unwrap();
        partition.check_in_place_changes(Offset(0)..Offset(10));
        let after = uids();
        assert_eq!((0..5).filter(|at| after[*at] != before[*at]).collect::<Vec<_>>(), [2]);
        assert_eq!(partition.generation(), 1);
        assert_eq!(partition.shared.listings.take_gone(), [before[2]]);
        partition.retire();
        assert_eq!(partition.shared.listings.take_gone(), after);
    }
}
