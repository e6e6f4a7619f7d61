//! Recovers a partition after an unclean stop, by the rules of Kafka's loader.
//!
//! Recovery reads all segments from the one with the recovery point on. Each is cut at the first byte that doesn't belong to a sound
//! batch in its place, and gets new indexes. Producer snapshots and leader epochs are written anew. Interrupted swaps are finished or
//! undone. We differ from Kafka where Kafka would lose sound data. `docs/repair.md` has the reasons.
//!
//! | case | Kafka | topicfs |
//! |---|---|---|
//! | more than a torn or zero tail | cuts and loses it | cuts it only if it can be saved in a quarantine directory |
//! | segments behind one that was cut | deletes them | keeps them; the missing offsets look like those of a compacted log |
//! | offsets that go back | empties the segment, but only notices if index entries show it | cuts the segment there |
//! | offsets of the next segment; an offset that the following batches contradict | keeps them | cuts the segment there |
//! | an unknown magic or codec, an impossible record count | keeps it | cuts the segment there |
//! | a segment name above its first offset | refuses the log | renames the segment, or cuts it if the difference exceeds 2^31-1 |
//! | offsets more than 2^31-1 above the base offset | splits the segment | writes no index entries for them |
//! | a damaged `.swap` | deletes the old segments | keeps or quarantines the old segments |
//! | a missing `.timeindex` | creates an empty one, so that look-ups by time miss records | rebuilds it from the log |
//! | an unreadable `.txnindex` | refuses the log | rebuilds it from the log |
//! | malformed leader epochs | refuses the log | rebuilds them |
//! | a leader epoch that begins at the end of the log | removes it | keeps it |
//! | a leader epoch in a single batch only | believes it | ignores it |
//! | a file `x.log` | refuses the log | ignores it |
//! | a `.log` that is no regular file | follows links | refuses the log |
//!
//! Making a plan only reads. [`Plan::apply`] carries it out, in an order that can be started again after a crash at any point.

mod apply;
mod cut;
pub(in crate::write) mod files;

use std::path::{Path, PathBuf};
use std::sync::Arc;

pub use cut::{Cut, CutKind, LostBatches};

use crate::format::batch::{Decoder, Limits};
use crate::format::names::FileType;
use crate::log::LogError;
use crate::log::batches::scan::{Scanner, Step, Tail};
use crate::log::derived::epochs::Epochs;
use crate::log::derived::indexing::{Appended, IndexBuilder, IndexBytes};
use crate::log::derived::producers::Producers;
use crate::log::derived::saved::read_epochs;
use crate::log::segment::Segment;
use crate::log::segment::beside::live_path as path;
use crate::units::{Offset, Position, TopicPartition};
use crate::write::append::replay::Replay;
use crate::write::append::resume::resume;
use files::Files;

/// The offsets and settings that the recovery of a partition needs.
#[derive(Debug, Clone, Copy)]
pub struct RecoveryInput {
    /// All records below this offset were durable. After a clean stop it is `i64::MAX`.
    pub recovery_point: Offset,
    /// The log start offset, if the checkpoint has one.
    pub log_start: Option<Offset>,
    /// `index.interval.bytes`, for the new indexes.
    pub index_interval_bytes: u64,
    /// Limits for the memory that one batch may take.
    pub limits: Limits,
}

/// The changes that recovery will make to a partition.
#[derive(Debug)]
pub struct Plan {
    /// The partition's directory.
    pub directory: PathBuf,
    /// The ends of segments that will be cut.
    pub cuts: Vec<Cut>,
    /// The log start offset after recovery.
    pub start: Offset,
    /// The log end offset after recovery.
    pub end: Offset,
    /// The number of segments in which recovery has not looked for damage.
    pub(crate) unchecked: usize,
    files: Files,
    rebuilt: Vec<Rebuilt>,
    producers: Producers,
    epochs: Epochs,
    /// Whether the whole log lies below the log start offset. It is replaced by an empty segment there.
    is_below_start: bool,
}

/// A segment that was read, and its new indexes.
#[derive(Debug)]
struct Rebuilt {
    base: Offset,
    /// Length of its sound batches.
    len: u64,
    is_cut: bool,
    indexes: IndexBytes,
    /// The producers before its first batch.
    producers: Producers,
}

/// Why a partition can't be recovered.
#[derive(Debug, thiserror::Error)]
pub enum RecoveryError {
    /// A file can't be read or written.
    #[error(transparent)]
    Log(#[from] LogError),
    /// A segment is compressed, or its name isn't one that a broker gives. No broker could append to this log.
    #[error("{}: this segment is in the format of a backup tool or of tiered storage, so topicfs can't append to its partition", path.display())]
    Packed {
        /// The segment.
        path: PathBuf,
    },
    /// A link or directory has the name of a log.
    #[error("{}: is not a regular file; replace it with the segment itself, or remove it", path.display())]
    NoFile {
        /// The link or directory.
        path: PathBuf,
    },
}

/// Why a partition can't be appended to.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// Recovery would cut bytes that may still be useful.
    #[error(
        "{cut}; `topicfs recover --quarantine DIR SOURCE` truncates the log and saves the removed bytes in DIR. With `--repair TOPIC/N`, it keeps the valid batches, and also mends flushed segments"
    )]
    NeedsRecovery {
        /// Describes the first of these cuts.
        cut: String,
    },
    /// The partition can't be recovered.
    #[error(transparent)]
    Recovery(#[from] RecoveryError),
    /// A file can't be read or written.
    #[error(transparent)]
    Log(#[from] LogError),
}

impl Plan {
    /// Reads the segments that need it, and makes a plan. Changes nothing.
    ///
    /// # Errors
    /// If a file can't be read, or the partition can't be recovered.
    pub fn new(
        directory: &Path,
        name: &TopicPartition,
        input: &RecoveryInput,
    ) -> Result<Self, RecoveryError> {
        let segments = loadable_segments(directory, name, input.limits)?;
        let files = Files::list(directory, &segments)?;
        Planner { directory, input, segments: &segments, files, cuts: Vec::new() }.plan()
    }

    /// Like [`Self::new`], but after a clean stop it also recovers the last segment if that doesn't end as a clean stop leaves it.
    /// Nothing could be appended behind it otherwise.
    ///
    /// # Errors
    /// If a file can't be read, or the partition can't be recovered.
    pub(crate) fn with_end(
        directory: &Path,
        name: &TopicPartition,
        input: &RecoveryInput,
    ) -> Result<Self, RecoveryError> {
        let plan = Self::new(directory, name, input)?;
        let segments = files::segments_of(directory, name, input.limits)?;
        let is_unread = |last: &&Arc<Segment>| {
            input.recovery_point == Offset(i64::MAX)
                && plan.rebuilt.last().is_none_or(|read| read.base != last.base)
        };
        match segments.last().filter(is_unread) {
            Some(last) if resume(directory, last, input.index_interval_bytes)?.is_none() => {
                Self::new(directory, name, &RecoveryInput { recovery_point: last.base, ..*input })
            }
            _ => Ok(plan),
        }
    }

    /// Returns the plan if it may be carried out without a quarantine.
    ///
    /// # Errors
    /// If it cuts more than torn and zero tails.
    pub(crate) fn without_loss(self) -> Result<Self, OpenError> {
        match self.cuts.iter().find(|cut| !cut.is_expected()) {
            Some(cut) => Err(OpenError::NeedsRecovery { cut: cut.to_string() }),
            None => Ok(self),
        }
    }

    /// Whether the plan cuts more than torn and zero tails.
    pub fn needs_quarantine(&self) -> bool {
        !self.cuts.iter().all(Cut::is_expected)
    }

    /// Returns the length that a segment will have, if it gets new indexes.
    pub(in crate::write) fn rebuilt_len(&self, base: Offset) -> Option<u64> {
        let index = self.rebuilt.binary_search_by_key(&base, |segment| segment.base).ok()?;
        Some(self.rebuilt[index].len)
    }

    /// Returns the producers at the end of the log, if they get a new snapshot.
    pub(in crate::write) fn rebuilt_producers(&self) -> Option<&Producers> {
        (!self.rebuilt.is_empty()).then_some(&self.producers)
    }

    /// Whether there is nothing to do.
    pub fn is_empty(&self) -> bool {
        self.rebuilt.is_empty() && self.cuts.is_empty() && self.files.is_tidy()
    }

    /// The number of segments that were read and get new indexes.
    pub fn segments(&self) -> usize {
        self.rebuilt.len()
    }
}

/// Lists the segments of a partition.
///
/// # Errors
/// If the directory can't be listed, or has a log that a broker couldn't append to.
pub(in crate::write) fn loadable_segments(
    directory: &Path,
    name: &TopicPartition,
    limits: Limits,
) -> Result<Arc<[Arc<Segment>]>, RecoveryError> {
    if let Some(path) = files::odd_log(directory)? {
        return Err(RecoveryError::NoFile { path });
    }
    let segments = files::segments_of(directory, name, limits)?;
    match segments.iter().find(|segment| segment.is_fetched() || files::name_of(segment).is_none()) {
        Some(packed) => Err(RecoveryError::Packed { path: packed.path.clone() }),
        None => Ok(segments),
    }
}

/// State while a plan is made.
struct Planner<'a> {
    directory: &'a Path,
    input: &'a RecoveryInput,
    segments: &'a [Arc<Segment>],
    files: Files,
    cuts: Vec<Cut>,
}

impl Planner<'_> {
    fn plan(mut self) -> Result<Plan, RecoveryError> {
        let first = self.first_unsure();
        let (replayed_from, producers) = self.first_to_replay(first);
        let epochs = read_epochs(self.directory);
        let mut replay = Replay::new(producers, epochs, self.input.limits);
        let (mut rebuilt, mut end) = (Vec::new(), None);
        for (index, segment) in self.segments.iter().enumerate().skip(replayed_from) {
            let is_unsure = index >= first || self.files.lacks_index(segment.base);
            let is_checked = is_unsure || self.files.is_swapped(segment.base);
            // Prefer the snapshot to the producers found so far: compaction may have removed batches that it still knows.
            if let Some(producers) =
                self.files.producers_at(self.directory, segment.base).filter(|_| index <= first)
            {
                replay.producers = producers;
            }
            let base = if is_unsure { self.name_right(index, segment) } else { segment.base };
            let (read, next) = self.read(segment, base, is_checked, &mut replay)?;
            rebuilt.extend((is_unsure || read.is_cut).then_some(read));
            end = Some(next);
        }
        let end = match (end, self.segments.last()) {
            (Some(end), _) => end,
            (None, Some(last)) => last.end()?.next_offset,
            (None, None) => self.input.log_start.unwrap_or(Offset(0)),
        };
        let first_base = self.segments.first().map_or(end, |segment| segment.base);
        let first_base = rebuilt.first().map_or(first_base, |first: &Rebuilt| first.base.min(first_base));
        self.keep_replaced()?;
        let start = self.input.log_start.map_or(first_base, |start| start.max(first_base));
        let at_end = self.files.producers_at(self.directory, end).filter(|_| self.is_clean());
        replay.producers = at_end.unwrap_or(replay.producers);
        // Epochs before the first segment belong to segments in tiered storage, so they stay.
        let epochs_start = self.input.log_start.unwrap_or(Offset(0));
        let (producers, epochs) = replay.finish(epochs_start, end.max(start));
        let mut plan = Plan {
            directory: self.directory.to_owned(),
            cuts: self.cuts,
            start,
            end,
            unchecked: self.segments.len() - rebuilt.len(),
            files: self.files,
            rebuilt,
            producers,
            epochs,
            is_below_start: false,
        };
        if end < start {
            plan.give_up_all(self.segments)?;
        }
        Ok(plan)
    }

    /// If a compacted segment is damaged, adds the segments that it replaced to the cuts. Their logs then go to quarantine.
    fn keep_replaced(&mut self) -> Result<(), LogError> {
        let is_lossy = |cut: &Cut| {
            let is_swap = |segment: &&Arc<Segment>| segment.path == cut.path && files::is_swap(segment);
            !cut.is_expected() && self.segments.iter().any(|segment| is_swap(&segment))
        };
        if !self.cuts.iter().any(is_lossy) {
            return Ok(());
        }
        for path in self.files.replaced() {
            let len = std::fs::metadata(path).map_err(|error| LogError::io(path, "stat", error))?.len();
            let (path, position) = (path.clone(), Position(0));
            let (kind, cause, lost) = (CutKind::Replaced, String::new(), LostBatches::default());
            if len > 0 {
                self.cuts.push(Cut { path, position, len, kind, cause, lost });
            }
        }
        Ok(())
    }

    /// The index of the first segment that has to be read: the one with the recovery point. After a clean stop there is none.
    fn first_unsure(&self) -> usize {
        let point = self.input.recovery_point;
        if self.is_clean() {
            return self.segments.len();
        }
        self.segments.partition_point(|segment| segment.base <= point).saturating_sub(1)
    }

    /// Whether the log was closed in order.
    fn is_clean(&self) -> bool {
        self.input.recovery_point == Offset(i64::MAX)
    }

    /// Finds the segment from which batches have to be replayed to know the producers, and the producers before it. That is the
    /// segment of the newest sound snapshot before all segments that will be read.
    fn first_to_replay(&self, unsure: usize) -> (usize, Producers) {
        let is_lacking = |base| self.files.lacks_index(base) || self.files.is_swapped(base);
        let lacking = self.segments.iter().position(|segment| is_lacking(segment.base));
        let from = lacking.map_or(unsure, |lacking| lacking.min(unsure));
        let at = |index: usize| {
            let base = self.segments.get(index)?.base;
            Some((index, self.files.producers_at(self.directory, base)?))
        };
        // As for Kafka, a log without snapshots has no producers after a clean stop.
        let none = if self.is_clean() && self.files.snapshots.is_empty() { from } else { 0 };
        (0..=from).rev().find_map(at).unwrap_or((none, Producers::default()))
    }

    /// Returns the base offset for a segment. Plans to rename it if its first offset is below its name, since Kafka's recovery fails
    /// there.
    fn name_right(&mut self, index: usize, segment: &Segment) -> Offset {
        let (named, lower) = (segment.base, segment.start_offset);
        let before = index.checked_sub(1).and_then(|before| self.segments.get(before));
        let is_free = before.is_none_or(|before| before.base < lower);
        if lower >= named || is_far(named, lower) || !is_free || files::is_swap(segment) {
            return named;
        }
        let renamed =
            |file_type| (path(self.directory, named, file_type), path(self.directory, lower, file_type));
        self.files.obsolete.extend(FileType::INDEXES.map(|file_type| renamed(file_type).0));
        self.files.renames.push(renamed(FileType::Log));
        lower
    }

    /// Reads a segment up to its first fault. Returns its new indexes and the offset after its last sound batch.
    fn read(
        &mut self,
        segment: &Segment,
        base: Offset,
        is_checked: bool,
        replay: &mut Replay,
    ) -> Result<(Rebuilt, Offset), LogError> {
        let indexes = IndexBytes::new(base, IndexBuilder::new(self.input.index_interval_bytes));
        let mut read = Rebuilt { base, len: 0, is_cut: false, indexes, producers: replay.producers.clone() };
        let mut start = segment.start();
        if is_far(base, start.expected) {
            start.expected = base;
        }
        let mut scanner = segment.scan(start)?;
        let mut next = base;
        let tail = loop {
            match scanner.step_within_limit().map_err(|error| segment.error(error))? {
                // If two batches have changed places, the scanner returns the second one first. Recovery cuts there.
                Step::Batch { position, batch } if position.0 == read.len => {
                    read.indexes.abort(replay.append(&batch));
                    read.indexes.append(&Appended::new(position, &batch));
                    read.len += batch.bytes.len() as u64;
                    next = batch.header.last_offset.next();
                }
                Step::End(tail) if is_whole(&tail, read.len) => break tail,
                _ => break Tail::Clean,
            }
        };
        read.indexes.close();
        let (_, len) = segment.open()?;
        if is_checked && len > read.len {
            self.cuts.push(match Cut::of_tail(segment.path.clone(), &tail) {
                Some(cut) => cut,
                None => damaged(segment, Position(read.len), len, next)?,
            });
            read.is_cut = true;
        }
        Ok((read, next))
    }
}

/// Whether the first offset is so far below the segment's name that the offset must be damaged, not the name. An index couldn't
/// express the difference.
fn is_far(named: Offset, first: Offset) -> bool {
    named.0.saturating_sub(first.0) > i64::from(i32::MAX)
}

/// Whether the tail begins right behind the first `len` bytes.
fn is_whole(tail: &Tail, len: u64) -> bool {
    tail.damage().is_none_or(|damage| damage.position.0 == len)
}

/// Describes a cut at `position`, with the sound batches behind it that will be lost.
fn damaged(segment: &Segment, position: Position, len: u64, expected: Offset) -> Result<Cut, LogError> {
    let mut start = segment.start();
    (start.position, start.expected) = (position, expected);
    let mut scanner: Scanner<_> = segment.scan(start)?;
    let (mut lost, mut cause) = (LostBatches::default(), String::new());
    let mut decoder = Decoder::default();
    loop {
        match scanner.step_within_limit().map_err(|error| segment.error(error))? {
            Step::Batch { batch, .. } => {
                let first = batch.first_offset(&mut decoder, &segment.limits());
                lost.add(first.unwrap_or(batch.header.last_offset), batch.header.last_offset);
            }
            Step::Damage(damage) if cause.is_empty() => cause = damage.fault.to_string(),
            Step::Damage(_) => {}
            Step::End(tail) => {
                if let (Some(damage), true) = (tail.damage(), cause.is_empty()) {
                    cause = damage.fault.to_string();
                }
                let (path, len) = (segment.path.clone(), len.saturating_sub(position.0));
                return Ok(Cut { path, position, len, kind: CutKind::Damaged, cause, lost });
            }
        }
    }
}

impl Plan {
    /// Plans to cut all segments because they end below the log start offset. Kafka begins an empty log there, too.
    fn give_up_all(&mut self, segments: &[Arc<Segment>]) -> Result<(), LogError> {
        self.cuts.clear();
        self.rebuilt.clear();
        for segment in segments {
            let len = segment.stored_len()?;
            if len > 0 {
                let cause = format!("the log ends at {} and starts at {}", self.end, self.start);
                let lost = LostBatches { batches: 1, offsets: Some((segment.base, self.end)) };
                let (path, kind) = (segment.path.clone(), CutKind::BelowStart);
                self.cuts.push(Cut { path, position: Position(0), len, kind, cause, lost });
            }
        }
        (self.is_below_start, self.end, self.producers) = (true, self.start, Producers::default());
        Ok(())
    }
}
