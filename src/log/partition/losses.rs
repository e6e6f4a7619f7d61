//! Finds the records that a partition has had, and that no segment has. Readers and `verify` share these rules.
//!
//! | lost | proof |
//! |---|---|
//! | the start | an index without its log; after an orderly stop, a checkpointed log start below the first segment |
//! | the middle | an index without its log; missing offsets between two segments that compaction doesn't explain |
//! | the end | a checkpoint, a producer snapshot or an index beyond the log's end |
//!
//! A running broker changes its logs before its checkpoints, and one file after the other. So in its directory, names and
//! checkpoints prove nothing until the partition has been unchanged for a while.

use std::cell::LazyCell;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use crate::format::names;
use crate::log::LogError;
use crate::log::batches::scan::Tail;
use crate::log::derived::saved::read_epochs;
use crate::log::gap::{Cause, Gap};
use crate::log::metadata::broker_files::has_tiered_store;
use crate::log::partition::Partition;
use crate::log::partition::witnesses::Witnesses;
use crate::log::problem::{Kind, Problem};
use crate::log::segment::Segment;
use crate::log::segment::facts::Density;
use crate::log::source::Bound;
use crate::log::source::local::checkpoints::{CheckpointFile, Checkpoints};
use crate::log::source::local::tiered;
use crate::storage::files;
use crate::storage::files::tiered::stated_end;
use crate::units::{Offset, PartitionId};

/// How long a broker may take from one renaming or deletion of a partition's files to the next.
const RENAMING_TIME: Duration = Duration::from_secs(10);
/// How long a broker's checkpoints may lag behind a truncation. It writes them at least once a minute by default.
const CHECKPOINT_LAG: Duration = Duration::from_secs(300);
/// The shortest `leader-epoch-checkpoint` with an entry.
const ONLY_FIRST_EPOCH: &str = "0\n1\n0 0\n";

/// An offset that the log has reached, and the file that says so.
type WitnessedEnd = (Offset, String);

impl Partition {
    /// Returns the offsets that are lost before the first segment.
    pub(crate) fn lost_start(&self) -> Result<Option<Gap>, LogError> {
        let first = self.first_on_disk()?;
        let stored = self.stored_log_start();
        if self.origin.directory().is_none() || stored.unwrap_or(Offset(0)) >= first {
            return Ok(None);
        }
        let lone_index = self.witnesses().lone_indexes.range(..first).next().copied();
        let (start, witness) = match (lone_index, stored) {
            (Some(base), _) => (base.max(stored.unwrap_or(base)), "an index without its log"),
            // A broker lists a log only after records were deleted within a segment, so 0 is somebody's placeholder.
            (None, Some(stored @ Offset(1..))) if self.has_exact_log_start() => (stored, names::LOG_STARTS),
            _ => return Ok(None),
        };
        let text = format!(
            "the first segment begins at offset {first}, but {witness} says that the log begins at {start}"
        );
        let Some(segment) = self.segments()?.first().cloned() else { return Ok(None) };
        let problem = Problem::of_file(&segment.path, Kind::Hole, text);
        Ok((!self.may_be_renaming()).then(|| Gap::new(Cause::Lost, problem).with_offsets(start..first)))
    }

    /// The checkpoint lags behind retention until an orderly stop. With a tiered store, the log begins before the local segments.
    fn has_exact_log_start(&self) -> bool {
        self.checkpoints().is_some_and(|checkpoints| {
            checkpoints.lie_beside(names::CLEAN_SHUTDOWN)
                && !checkpoints.directory.as_deref().is_some_and(has_tiered_store)
        })
    }

    /// Returns the offsets that are missing between a segment and the next one, unless compaction or damage explains them.
    pub(crate) fn hole_behind(&self, segment: &Segment) -> Result<Option<Gap>, LogError> {
        if self.is_live() {
            return Ok(self.unanswered().into_iter().find(|gap| gap.problem.offset == Some(segment.base)));
        }
        match self.find_hole(segment) {
            // The segment was deleted meanwhile. Its reader notices that when it looks for the next one.
            Err(LogError::Stale { .. }) => Ok(None),
            found => found,
        }
    }

    fn find_hole(&self, segment: &Segment) -> Result<Option<Gap>, LogError> {
        let below = segment.next_segment_offset();
        if segment.is_active() {
            return Ok(None);
        }
        let is_cut = || segment.indexed_lost_end().is_some();
        let is_proven =
            LazyCell::new(|| (self.has_lone_index_behind(segment) || is_cut()) && !self.may_be_renaming());
        // Most segments of a compacted log end early.
        if self.cleaned_below().is_some_and(|cleaned| below <= cleaned) && !*is_proven {
            return Ok(None);
        }
        let end = segment.end()?;
        if end.next_offset >= below || end.tail != Tail::Clean {
            return Ok(None);
        }
        let cause = if *is_proven { Some(Cause::Lost) } else { self.cause_of_hole(segment)? };
        Ok(cause.map(|cause| {
            let missing = format!("offsets {} to {} are missing after it", end.next_offset, below.plus(-1));
            let (kind, text) = match cause {
                Cause::Lost => (Kind::Hole, missing),
                _ => (
                    Kind::Gap,
                    format!(
                        "{missing}, and no {} shows whether compaction removed them",
                        names::CLEANER_OFFSETS
                    ),
                ),
            };
            let problem = Problem::of_file(&segment.path, kind, text).at(end.position, 0);
            Gap::new(cause, problem).with_offsets(end.next_offset..below)
        }))
    }

    /// Returns the fault of the source's archive. It may have taken any segment, together with the files that would tell of it.
    pub(crate) fn cut_of_archive(&self) -> Option<Gap> {
        self.shared.cut.lock().clone()
    }

    /// Like [`Self::lost_start`], for a reader. In a cut archive, only a checkpoint shows that retention has deleted the start.
    pub(crate) fn start_in_doubt(&self) -> Result<Option<Gap>, LogError> {
        let lost = self.lost_start()?;
        let Some(cut) = self.cut_of_archive().filter(|_| lost.is_none()) else { return Ok(lost) };
        let missing = self.stored_log_start().unwrap_or(Offset(0))..self.first_on_disk()?;
        Ok((!missing.is_empty()).then(|| cut.with_offsets(missing)))
    }

    /// Like [`Self::hole_behind`], for a reader. In a cut archive, a lost segment may look like the work of the cleaner.
    pub(crate) fn hole_in_doubt(&self, segment: &Segment) -> Result<Option<Gap>, LogError> {
        let hole = self.hole_behind(segment)?;
        let Some(cut) = self.cut_of_archive().filter(|_| hole.is_none() && !segment.is_active()) else {
            return Ok(hole);
        };
        let end = segment.end()?;
        let missing = end.next_offset..segment.next_segment_offset();
        Ok((end.tail == Tail::Clean && !missing.is_empty()).then(|| cut.with_offsets(missing)))
    }

    /// Whether the listing alone points to a hole behind a segment. This reads no file.
    pub(crate) fn is_hole_listed(&self, segment: &Segment) -> bool {
        segment.len == 0 || self.has_lone_index_behind(segment)
    }

    fn has_lone_index_behind(&self, segment: &Segment) -> bool {
        let next = self.witnesses().lone_indexes.range(segment.base..).next().copied();
        next.is_some_and(|base| base < segment.next_segment_offset())
    }

    /// Judges missing offsets that the cleaner's checkpoint doesn't cover. Returns `None` if compaction has removed them.
    fn cause_of_hole(&self, segment: &Segment) -> Result<Option<Cause>, LogError> {
        let segments = self.segments()?;
        let next = segments.get(segments.partition_point(|other| other.base <= segment.base));
        let cleaned = self.cleaned_below();
        // The cleaner keeps the first segment even if it is empty, and its checkpoint may have been set back since.
        let cleaner = self.checkpoints().and_then(|checkpoints| checkpoints.cleaner.as_ref());
        let is_empty_start =
            segment.len == 0 && segments.first().is_some_and(|first| first.base == segment.base);
        if is_empty_start && cleaner.is_some_and(|cleaner| cleaner.offsets().contains_key(&self.name)) {
            return Ok(None);
        }
        // The work that the checkpoint knows of ends before the next segment, so its traces explain nothing.
        let density = if cleaned > Some(segment.base) { Density::Full } else { segment.density()? };
        if density == Density::Thinned
            || next.map(|next| next.density()).transpose()? == Some(Density::Thinned)
        {
            return Ok(None);
        }
        // The cleaner writes its checkpoint only after it has replaced the segments.
        let may_be_cleaning =
            || self.may_be_renaming() || self.witnesses().last_leftover >= Some(segment.base);
        if density == Density::Full && may_be_cleaning() {
            return Ok(None);
        }
        // Kafka uploads no compacted topic to a tiered store.
        let is_known = segment.is_tiered() || cleaned.is_some() || self.cut_of_archive().is_some();
        Ok(Some(if is_known { Cause::Lost } else { Cause::Unexplained }))
    }

    /// Returns the offset below which the cleaner has worked; `None` without its checkpoint.
    pub(crate) fn cleaned_below(&self) -> Option<Offset> {
        let offsets = self.checkpoints()?.cleaner.as_ref()?.sound_offsets()?;
        Some(offsets.get(&self.name).copied().unwrap_or(Offset(0)))
    }

    /// Whether the cleaner has left traces that are quick to find. The leftovers of retention lie before the first segment.
    pub(crate) fn shows_compaction(&self) -> Result<bool, LogError> {
        let Some(first) = self.segments()?.first().cloned() else { return Ok(false) };
        if self.cleaned_below() > Some(Offset(0)) || self.witnesses().last_leftover >= Some(first.base) {
            return Ok(true);
        }
        match first.density() {
            // The cleaner or retention is at work just now.
            Err(LogError::Stale { .. }) => Ok(true),
            density => Ok(first.len == 0 || density? == Density::Thinned),
        }
    }

    /// Returns the offsets that are lost behind the last batch. The log may have had still more.
    pub(crate) fn lost_end(&self) -> Result<Option<Gap>, LogError> {
        if let Some(lost) = self.lost_end_without_epochs()? {
            return Ok(Some(lost));
        }
        self.lost_end_by(|_| Some((self.last_epoch_start()?, names::LEADER_EPOCHS.to_owned())))
    }

    /// Whether batches may be lost behind the last valid one. An incomplete last batch alone is no loss, since no producer got an
    /// answer for it.
    pub(crate) fn may_lack_end(&self) -> Result<bool, LogError> {
        if let Some(last) = self.segments()?.last() {
            let is_cut = |note: &Problem| note.kind == Kind::Packed && note.file == last.path;
            if last.corrupt_end()?.is_some_and(|gap| !gap.is_torn_end()) || self.notes().iter().any(is_cut) {
                return Ok(true);
            }
        }
        Ok(self.cut_of_archive().is_some() || self.lost_end()?.is_some_and(|gap| gap.is_fault()))
    }

    /// Like [`Self::lost_end`], for `verify`, which compares the leader epochs with all batches.
    pub(crate) fn lost_end_without_epochs(&self) -> Result<Option<Gap>, LogError> {
        self.lost_end_by(|segments| self.witnessed_end(segments))
    }

    fn lost_end_by(
        &self,
        ask: impl Fn(&[Arc<Segment>]) -> Option<WitnessedEnd>,
    ) -> Result<Option<Gap>, LogError> {
        // A broker deletes the files of a leftover in any order.
        let is_current = |directory: &&Path| self.has_bounds || tiered::of_directory(directory).is_some();
        let Some(directory) = self.origin.directory().filter(is_current) else { return Ok(None) };
        let segments = self.segments()?;
        let Some((known_end, witness)) = ask(&segments) else { return Ok(None) };
        if known_end <= self.stored_log_start().unwrap_or(Offset(0)) {
            return Ok(None);
        }
        // A writer may have added a segment before the witness was read, so the log is listed again.
        let end = self.log_end()?;
        let may_lag = |last: &Arc<Segment>| {
            [directory, &last.path].iter().any(|path| self.is_busy(path, CHECKPOINT_LAG))
        };
        if known_end <= end || segments.last().is_some_and(may_lag) || !files::exists(directory) {
            return Ok(None);
        }
        let state = match &*segments {
            [] => "it has no segments".to_owned(),
            all if all.iter().all(|segment| segment.len_now() == 0) => "its segments are empty".to_owned(),
            _ => format!("its log ends at offset {end}"),
        };
        let text = format!("{state}, but {witness} says that it had records below offset {known_end}");
        let gap = match self.doubt_about(&witness, segments.len()) {
            Some(doubt) => Gap::at(directory, Cause::Unexplained, format!("{text}. {doubt}")),
            None => Gap::new(Cause::Lost, Problem::of_file(directory, Kind::LostEnd, text)),
        };
        Ok(Some(gap.with_offsets(end..known_end)))
    }

    /// Returns the reason why a file may lie beyond the end of a sound log with this many segments.
    fn doubt_about(&self, witness: &str, segments: usize) -> Option<&'static str> {
        match (witness, segments) {
            (names::HIGH_WATERMARKS, 1) if self.is_newer_than_checkpoints()? => {
                Some("That file is older than the partition, so it may refer to a deleted topic of this name")
            }
            (names::LEADER_EPOCHS, 1..) => {
                Some("This also happens if a broker is killed right after a truncation")
            }
            _ => None,
        }
    }

    /// Whether the broker was killed right after it had created the partition. It forgets the recovery point of a deleted topic at
    /// once, but its high watermark only some seconds later.
    fn is_newer_than_checkpoints(&self) -> Option<bool> {
        let checkpoints = self.checkpoints().filter(|all| !all.lie_beside(names::CLEAN_SHUTDOWN))?;
        let point = checkpoints.recovery_point.as_ref()?.sound_offsets()?.get(&self.name).copied();
        let written = |path: &Path| Some(files::stat(path).ok()?.state.modified);
        let created = written(&self.origin.path().join(names::PARTITION_METADATA))?;
        Some(point <= Some(Offset(0)) && written(&checkpoints.high_watermark.as_ref()?.path)? < created)
    }

    /// Returns the highest offset that the log has reached according to another file.
    fn witnessed_end(&self, segments: &[Arc<Segment>]) -> Option<WitnessedEnd> {
        let none = Checkpoints::default();
        let Checkpoints { high_watermark, recovery_point, cleaner, .. } = self.checkpoints().unwrap_or(&none);
        // Some releases keep the cleaner's offset of a deleted topic, so it counts only if all segments are gone.
        let cleaner = cleaner.iter().filter(|_| segments.is_empty());
        let stored = high_watermark.iter().chain(recovery_point).chain(cleaner).filter_map(|checkpoint| {
            Some((*checkpoint.offsets().get(&self.name)?, files::name_of(&checkpoint.path).to_owned()))
        });
        let witnesses = self.witnesses();
        let snapshot = witnesses.last_snapshot.map(|offset| (offset, format!("{:020}.snapshot", offset.0)));
        let index =
            witnesses.lone_indexes.last().map(|base| (base.next(), "an index without its log".to_owned()));
        let own = segments.last().and_then(|last| match stated_end(&last.path) {
            Some(end) => Some((end.last_offset.next(), "the manifest of its last segment".to_owned())),
            None => Some((self.indexed_end_of(last)?, "the index of its last segment".to_owned())),
        });
        stored.chain(snapshot).chain(index).chain(own).max()
    }

    /// A broker completes the last time index when it stops, and then writes its checkpoints. In a bucket they spare that request.
    fn indexed_end_of(&self, last: &Segment) -> Option<Offset> {
        if self.has_far_files() && self.stored_high_watermark().is_some() {
            last.lost_end_by_offset_index()
        } else {
            last.indexed_lost_end()
        }
    }

    /// Returns the offset at which the newest leader epoch began. The log had reached it.
    fn last_epoch_start(&self) -> Option<Offset> {
        let directory = self.origin.directory()?;
        // In a bucket, the size spares a request for a partition that has had only one leader.
        let len = files::stat(&directory.join(names::LEADER_EPOCHS)).ok()?.len();
        if self.has_far_files() && len <= ONLY_FIRST_EPOCH.len() as u64 {
            return None;
        }
        Some(read_epochs(directory).entries().last()?.start_offset)
    }

    /// Returns the offsets for which a live cluster has sent only empty answers.
    pub(crate) fn unanswered(&self) -> Vec<Gap> {
        let gap = |offsets: Range<Offset>| {
            let text = format!(
                "the broker sends no batch for the offsets {}..{}. Compaction may have removed them (KAFKA-17076), or its \
                 storage doesn't answer",
                offsets.start, offsets.end
            );
            Gap::at(self.origin.path(), Cause::Unreadable, text).with_offsets(offsets)
        };
        self.live().into_iter().flat_map(|source| source.unanswered(self)).map(gap).collect()
    }

    /// Reports a checkpoint that exists, but can't be read. Readers then see records that it would hide.
    pub(crate) fn unreadable_bound(&self, bound: Bound) -> Option<Gap> {
        let checkpoints = self.checkpoints()?;
        let (checkpoint, hidden) = match bound {
            Bound::LogStart => (checkpoints.log_start.as_ref()?, "deleted"),
            Bound::HighWatermark => (checkpoints.high_watermark.as_ref()?, "unreplicated"),
            Bound::LogEnd => return None,
        };
        unreadable(checkpoint, Cause::Unreadable, &format!("{hidden} records may be shown"))
    }

    /// Warns if the high watermarks can't be read. Often no other file tells where a log has ended.
    pub(crate) fn unreadable_witness(&self) -> Option<Gap> {
        let checkpoint = self.checkpoints()?.high_watermark.as_ref()?;
        unreadable(checkpoint, Cause::Unexplained, "the loss of a log's end may go unnoticed")
    }

    /// Reports a partition in the output of a salvage that has not finished.
    pub(crate) fn unfinished(&self) -> Option<Gap> {
        let checkpoints =
            self.checkpoints().filter(|checkpoints| checkpoints.lie_beside(names::UNFINISHED))?;
        let text = "topicfs salvage has not finished here, so records may be missing";
        Some(Gap::at(checkpoints.directory.as_ref()?, Cause::Lost, text))
    }

    /// Returns the files with batches in the partition's directory that are none of its segments.
    pub(crate) fn unread_logs(&self) -> Vec<PathBuf> {
        let mut paths = self.witnesses().unread_logs.clone();
        let segments = self.segments().unwrap_or_default();
        paths.retain(|path| {
            segments.iter().all(|segment| segment.path != *path)
                && files::stat(path).is_ok_and(|stat| stat.len() > 0)
        });
        paths.sort_unstable();
        paths
    }

    /// Returns the highest partition of the topic that the data directory's checkpoint lists.
    pub(crate) fn last_checkpointed_sibling(&self) -> Option<PartitionId> {
        let offsets = self.checkpoints()?.high_watermark.as_ref()?.offsets();
        let mut sibling = self.name.clone();
        // A search through all entries would take quadratic time for all topics.
        loop {
            sibling.partition = sibling.partition.checked_add(1)?;
            if !offsets.contains_key(&sibling) {
                return Some(sibling.partition - 1);
            }
        }
    }

    fn checkpoints(&self) -> Option<&Checkpoints> {
        self.shared.source.checkpoints(self)
    }

    /// Whether a broker or another writer has locked the data directory.
    pub(crate) fn is_in_use(&self) -> bool {
        let directory = self.checkpoints().and_then(|checkpoints| checkpoints.directory.as_deref());
        directory.or_else(|| self.origin.path().parent()).is_some_and(files::is_locked)
    }

    /// Whether a broker may apply retention and compaction to the log at any time.
    pub(crate) fn has_running_broker(&self) -> bool {
        self.is_live() || self.is_in_use()
    }

    fn may_be_renaming(&self) -> bool {
        self.is_busy(self.origin.path(), RENAMING_TIME)
    }

    /// Whether the data directory is in use, and `path` has changed within `time`.
    fn is_busy(&self, path: &Path, time: Duration) -> bool {
        is_younger(path, time) && self.is_in_use()
    }

    /// Whether the data directory or the last segment has changed within `time`.
    pub(crate) fn was_written_within(&self, time: Duration) -> Result<bool, LogError> {
        let segments = self.segments()?;
        let last = segments.last().map(|last| last.path.as_ref());
        Ok(self.origin.path().parent().into_iter().chain(last).any(|path| is_younger(path, time)))
    }

    fn witnesses(&self) -> Arc<Witnesses> {
        let version = self.shared.source.version(self).ok().flatten().filter(|version| !version.is_young);
        let known = self.witnesses.lock().clone().filter(|(known, _)| Some(*known) == version);
        if let Some((_, witnesses)) = known {
            return witnesses;
        }
        let witnesses = Arc::new(self.origin.directory().map(Witnesses::of).unwrap_or_default());
        *self.witnesses.lock() = version.map(|version| (version, witnesses.clone()));
        witnesses
    }
}

/// A file of unknown age counts as young.
fn is_younger(path: &Path, time: Duration) -> bool {
    let age = files::stat(path).ok().and_then(|stat| stat.state.modified.elapsed().ok());
    age.is_none_or(|age| age < time)
}

fn unreadable(checkpoint: &CheckpointFile, cause: Cause, consequence: &str) -> Option<Gap> {
    let text = format!("it can't be read, so {consequence}: {}", checkpoint.fault()?);
    let mut gap = Gap::at(&checkpoint.path, cause, text);
    gap.is_logged = checkpoint.has_logged_fault();
    Some(gap)
}
