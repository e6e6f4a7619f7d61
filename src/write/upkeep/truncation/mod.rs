//! Cuts a log at an offset, as a follower does that has more records than its leader.
//!
//! The rules are Kafka's. Segments that begin above the offset are removed. The last remaining segment is cut before the first batch
//! that holds the offset or a later one. If that batch begins below the offset, it is removed as a whole, and the log ends earlier
//! than requested. (A running broker would use the requested offset as the log's end, and find the lower one when it starts again.) If
//! all segments begin above the offset, an empty segment begins there.
//!
//! Indexes, snapshots, leader epochs and checkpoints are adapted. Epochs that begin at the new end are removed, too.
//!
//! Making a [`Truncation`] only reads. Carrying it out has these steps. After a crash, recovery at the next start repairs the log.
//!
//! | step | after a crash in or before this step |
//! |---|---|
//! | save the removed records elsewhere | the old log |
//! | lower the checkpoints to the new end | the old log; the next start reads more of it |
//! | remove segments, the last one first, and sync after each | the old log without its last segments |
//! | cut the last remaining segment | the new log |
//! | write indexes, snapshots and epochs | the new log; the next start rebuilds the indexes of its last segment |

mod apply;
mod gone;

use std::path::{Path, PathBuf};
use std::sync::Arc;

pub use gone::RemovedBatches;

use crate::log::LogError;
use crate::log::batches::scan::Step;
use crate::log::derived::epochs::Epochs;
use crate::log::derived::indexing::{Appended, IndexBuilder, IndexBytes};
use crate::log::derived::producers::Producers;
use crate::log::derived::saved::read_epochs;
use crate::log::segment::Segment;
use crate::units::{Offset, Position, ProducerId, TopicPartition};
use crate::write::append::owned::{OpenError, OwnedDirectory};
use crate::write::append::recovery::files::segments_of;
use crate::write::append::recovery::{Plan, RecoveryInput};
use crate::write::append::replay::{Replay, state_at};

/// A plan to cut a partition's log.
#[derive(Debug)]
pub struct Truncation {
    /// The partition's topic and number.
    pub name: TopicPartition,
    /// The partition's directory.
    pub directory: PathBuf,
    /// The requested offset. The log may end before it, see [`Self::after`].
    pub to: Offset,
    /// The bounds of the log before the cut.
    pub before: Span,
    /// The bounds of the log after the cut.
    pub after: Span,
    /// The records that will be removed.
    pub gone: RemovedBatches,
    /// Transactions that will be open at the new end, with their first offsets, in this order.
    pub open: Vec<(Offset, ProducerId)>,
    /// Segments that will be removed completely.
    segments: Vec<Arc<Segment>>,
    last: LastSegment,
    producers: Producers,
    epochs: Epochs,
    /// Whether leader epochs will be removed.
    has_fewer_epochs: bool,
}

/// The bounds of a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Span {
    /// The log start offset.
    pub start: Offset,
    /// The log end offset.
    pub end: Offset,
}

/// The last segment of the new log.
#[derive(Debug)]
enum LastSegment {
    /// An existing segment.
    Cut(Box<Cut>),
    /// A new, empty segment at the new end.
    New,
}

/// The segment that will be cut, and the part that stays.
#[derive(Debug)]
struct Cut {
    segment: Arc<Segment>,
    len: u64,
    old_len: u64,
    /// The first offset that is removed.
    first_gone: Option<Offset>,
    indexes: IndexBytes,
}

impl Truncation {
    /// Finds out what would be removed from the partition in `directory`. Only reads, so a broker may be running.
    ///
    /// # Errors
    /// If the partition has to be recovered first.
    pub fn new(
        directory: &Path,
        name: &TopicPartition,
        to: Offset,
        input: &RecoveryInput,
    ) -> Result<Self, OpenError> {
        check(directory, name, to, input)?;
        Ok(Self::read(directory, name, to, input)?)
    }

    /// Reads the segments that will be removed or cut.
    fn read(
        directory: &Path,
        name: &TopicPartition,
        to: Offset,
        input: &RecoveryInput,
    ) -> Result<Self, LogError> {
        let segments = segments_of(directory, name, input.limits)?;
        let (kept, whole) = segments.split_at(segments.partition_point(|segment| segment.base <= to));
        let none = input.log_start.unwrap_or(Offset(0));
        let first = segments.first().map_or(none, |segment| segment.base);
        let state_at = |end| Ok::<_, LogError>(state_at(directory, &segments, end, input.limits)?.0);
        let mut gone = RemovedBatches::default();
        let (last, left_end, producers) = match kept.last() {
            Some(segment) => {
                let (cut, end) = Cut::read(segment, to, state_at(segment.base)?, input, &mut gone)?;
                (LastSegment::Cut(Box::new(cut)), end, state_at(end)?)
            }
            None => (LastSegment::New, none, Producers::default()),
        };
        let mut end = gone.end().unwrap_or(left_end);
        for segment in whole {
            end = gone.read_all(segment, input.limits)?;
        }
        let before = Span { start: input.log_start.map_or(first, |start| start.max(first)), end };
        let after = match last {
            LastSegment::New if to >= end => before,
            LastSegment::New => Span { start: to, end: to },
            LastSegment::Cut(_) => Span { start: before.start.min(left_end), end: left_end },
        };
        let old_epochs = read_epochs(directory);
        let is_new = matches!(last, LastSegment::New) && before != after;
        let mut epochs = if is_new { Epochs::default() } else { old_epochs.clone() };
        epochs.truncate_from_end(after.end);
        Ok(Self {
            name: name.clone(),
            directory: directory.to_owned(),
            to,
            before,
            after,
            gone,
            open: producers.open().collect(),
            segments: whole.to_vec(),
            last,
            producers,
            has_fewer_epochs: epochs != old_epochs,
            epochs,
        })
    }

    /// Whether there is nothing to do.
    pub fn is_empty(&self) -> bool {
        !self.cuts() && !self.has_fewer_epochs
    }

    /// Whether records or segments will be removed, not just leader epochs.
    pub fn cuts(&self) -> bool {
        self.before != self.after || !self.segments.is_empty()
    }

    /// The number of segments that will be removed completely.
    pub fn segments(&self) -> usize {
        self.segments.len()
    }
}

impl OwnedDirectory {
    /// Prepares to cut a partition at `to`. First repairs torn tails, zero tails and missing indexes. The partition must not be open
    /// for appending.
    ///
    /// # Errors
    /// If the partition has to be recovered first, or a file can't be read or written.
    pub fn truncation(
        &self,
        name: &TopicPartition,
        directory: &Path,
        to: Offset,
        interval_bytes: u64,
    ) -> Result<Truncation, OpenError> {
        let input = self.recovery_input_of(name, interval_bytes);
        self.repair(name, directory, &input)?;
        let plan = check(directory, name, to, &input)?;
        if !plan.cuts.is_empty() {
            self.carry_out(&plan, None)?;
        }
        Ok(Truncation::read(directory, name, to, &input)?)
    }
}

/// Checks that there is no damage from the segment with offset `to` on. Returns the recovery plan for that part.
fn check(
    directory: &Path,
    name: &TopicPartition,
    to: Offset,
    input: &RecoveryInput,
) -> Result<Plan, OpenError> {
    let segments = segments_of(directory, name, input.limits)?;
    let last = segments.iter().rev().find(|segment| segment.base <= to);
    let from = last.map_or(Offset(0), |last| last.base).min(input.recovery_point);
    let plan = Plan::new(directory, name, &RecoveryInput { recovery_point: from, ..*input })?;
    if plan.needs_quarantine() {
        // The real command checks the log's end first, and a dry run must give the same message.
        Plan::with_end(directory, name, input)?.without_loss()?;
    }
    plan.without_loss()
}

impl Cut {
    /// Reads the segment to cut. Returns the part that stays and its end offset. Adds the removed batches to `gone`.
    fn read(
        segment: &Arc<Segment>,
        to: Offset,
        producers: Producers,
        input: &RecoveryInput,
        gone: &mut RemovedBatches,
    ) -> Result<(Self, Offset), LogError> {
        let indexes = IndexBytes::new(segment.base, IndexBuilder::new(input.index_interval_bytes));
        let (_, old_len) = segment.open()?;
        let mut cut = Self { segment: segment.clone(), len: 0, old_len, first_gone: None, indexes };
        let mut replay = Replay::new(producers, Epochs::default(), input.limits);
        let mut end = segment.base;
        let mut scanner = segment.scan(segment.start())?;
        loop {
            match scanner.step_within_limit().map_err(|error| segment.error(error))? {
                Step::Batch { position, batch } => {
                    let last_offset = batch.header.last_offset;
                    if cut.first_gone.is_some() || last_offset >= to {
                        let first = gone.add(position, &batch, &mut replay, input.limits);
                        cut.first_gone.get_or_insert(first.map_err(|error| segment.error(error))?);
                        continue;
                    }
                    cut.indexes.abort(replay.append(&batch));
                    cut.indexes.append(&Appended::new(position, &batch));
                    (cut.len, end) = (position.0 + batch.bytes.len() as u64, last_offset.next());
                }
                Step::Damage(_) => {}
                Step::End(_) => break,
            }
        }
        cut.indexes.close();
        gone.continue_from(replay);
        Ok((cut, end))
    }

    const fn position(&self) -> Position {
        Position(self.len)
    }
}
