//! A range of offsets that is searched in turns. Each turn has a bounded output.
//!
//! A local log is split, so that each thread reads, checks and searches its own bytes. A turn in a live cluster is one fetched answer,
//! and the next one arrives while other partitions have theirs. An answer is split only if threads would be idle.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use crate::log::LogError;
use crate::log::segment::Segment;
use crate::units::{Offset, Position};
use crate::view::caches::shared::Workspace;
use crate::view::error::ViewError;
use crate::view::find::cursor::{Cursor, Stop, Taken};
use crate::view::records::snapshot::Snapshot;
use crate::view::search::findings::{Findings, Search};

/// The end of a piece that follows new records.
pub(crate) const NO_END: Offset = Offset(i64::MAX);
/// The size of the pieces of a large segment. Each costs a look-up, and a disk reads it without seeking.
const PIECE_BYTES: u64 = 16 << 20;
/// The least part of a fetched answer that is worth a thread.
const SHARED_ANSWER_BYTES: u64 = 512 << 10;
/// A turn ends when its findings take this much memory.
const FINDINGS_BYTES: usize = 1 << 20;

/// The offsets of a partition that are still to be searched.
#[derive(Debug)]
pub(crate) struct Piece {
    pub(crate) snapshot: Snapshot,
    cursor: Cursor,
    start: Offset,
    /// Whether no other piece of the same range follows.
    pub(crate) is_last: bool,
    pub(crate) progress: Progress,
    /// Whether the next turn needs a new snapshot, which knows of later transactions.
    is_outdated: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Progress {
    Open,
    /// The end of the range is reached, or that of the log.
    Done,
    /// The source doesn't answer. A piece without an end waits for it, since it has missed nothing yet.
    Unanswered,
    Failed,
}

/// The result of a turn.
#[derive(Debug, Default)]
pub(crate) struct Turn {
    pub(crate) found: Findings,
    /// The offsets that the turn has passed.
    pub(crate) offsets: Range<Offset>,
    pub(crate) read_bytes: u64,
    pub(crate) miss: Option<Miss>,
}

/// The reason why records were not searched, apart from damage.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Miss {
    #[error("retention has deleted the offsets {0}..{1} before they were searched")]
    Deleted(Offset, Offset),
    #[error("the log was cut during the search, and no longer reaches offset {0}")]
    Cut(Offset),
    #[error("not searched from offset {0}: {1}")]
    Read(Offset, ViewError),
}

impl Piece {
    pub(crate) fn new(snapshot: Snapshot, offsets: Range<Offset>) -> Self {
        let (start, cursor) = (offsets.start, Cursor::new(snapshot.view().clone(), offsets));
        Self { snapshot, cursor, start, is_last: true, progress: Progress::Open, is_outdated: false }
    }

    /// Opens a piece without an end again, since its log may have grown.
    pub(crate) fn renewed(self) -> Self {
        Self { progress: Progress::Open, is_outdated: true, ..self }
    }

    /// The offsets that are left.
    pub(crate) const fn offsets(&self) -> Range<Offset> {
        self.cursor.next..self.cursor.end
    }

    /// Returns consecutive pieces that threads can search side by side. `threads` is the number of those that have no other partition.
    pub(crate) fn split(self, threads: usize) -> impl Iterator<Item = Self> + Send {
        let Range { start, end } = self.offsets();
        let partition = &self.snapshot.partition;
        // New records are few, and their pieces would need the new snapshot.
        let listed = (!partition.makes_segments() && !self.is_outdated).then(|| partition.segments());
        // The first turn meets the same error, and reports it.
        let segments = listed.and_then(Result::ok).unwrap_or_default();
        let first = segments.partition_point(|segment| segment.next_segment_offset() <= start);
        let wanted = first..segments.partition_point(|segment| segment.min_offset() < end);
        let local = wanted.flat_map(move |index| cuts(&segments[index], start.next()..end));
        let mut cuts = self.cuts_in_next_answer(threads).unwrap_or_default().into_iter().chain(local);
        let mut rest = Some(self);
        std::iter::from_fn(move || {
            let mut piece = rest.take()?;
            if let Some(cut) = cuts.find(|cut| *cut > piece.cursor.next) {
                rest = Some(Self { start: piece.start, ..Self::new(piece.snapshot.clone(), cut..end) });
                (piece.cursor.end, piece.is_last) = (cut, false);
            }
            Some(piece)
        })
    }

    /// Waits for the next answer of a live cluster, and divides it if it is large.
    fn cuts_in_next_answer(&self, threads: usize) -> Option<Vec<Offset>> {
        let (partition, Range { start, end }) = (&self.snapshot.partition, self.offsets());
        let is_divisible =
            threads > 1 && partition.makes_segments() && !self.is_outdated && self.start < start;
        let run = is_divisible.then(|| partition.fetch_segment(start..end).ok())???;
        // An answer has no index, so each piece passes over the batches before it.
        let is_whole = run.base == start && !run.is_active() && run.next_segment_offset() <= end;
        let count = i64::try_from((run.stored_len().ok()? / SHARED_ANSWER_BYTES).min(threads as u64))
            .ok()
            .filter(|_| is_whole)?;
        let step = run.next_segment_offset().0.saturating_sub(start.0).checked_div(count)?;
        Some((1..count).map(|number| start.plus(step * number)).collect())
    }

    /// Searches the next batches.
    pub(crate) fn take_turn(&mut self, search: &Search) -> Turn {
        let (mut turn, from, shared) = (Turn::default(), self.cursor.next, self.snapshot.shared.clone());
        turn.miss = shared
            .with_workspace(|workspace| self.read(search, workspace, &mut turn))
            .unwrap_or_else(|error| self.recover(error));
        turn.offsets = from..self.cursor.next.min(self.cursor.end).max(from);
        if self.is_last {
            self.snapshot.partition.release(self.start..self.cursor.next);
        }
        turn
    }

    fn read(
        &mut self,
        search: &Search,
        workspace: &mut Workspace,
        turn: &mut Turn,
    ) -> Result<Option<Miss>, ViewError> {
        if self.is_outdated {
            self.snapshot = self.snapshot.view().snapshot(self.snapshot.isolation())?;
            self.is_outdated = false;
        }
        let (end, is_fetched) = (self.cursor.end, self.snapshot.partition.makes_segments());
        // A local log is read beyond the last batch, since damage there may have held records.
        let last_wanted = if is_fetched { end.plus(-1) } else { end };
        let is_enough = |turn: &Turn| {
            turn.found.hits >= search.enough_hits
                || turn.found.memory_bytes() >= FINDINGS_BYTES
                || turn.read_bytes >= 2 * PIECE_BYTES
        };
        loop {
            let snapshot = self.snapshot.listed_anew();
            let stop = self.cursor.read_segment(
                &snapshot,
                Some(Search::SCHEMAS),
                &mut |reader, batch, position| {
                    turn.read_bytes += batch.bytes.len() as u64;
                    let damage = match batch.header.base_offset {
                        Some(first) if first >= end => None,
                        _ => search.in_batch(reader, (batch, position), end, workspace, &mut turn.found)?,
                    };
                    Ok(Taken {
                        damage,
                        is_enough: batch.header.last_offset >= last_wanted || is_enough(turn),
                    })
                },
            )?;
            let (next, has_left_segment) = (self.cursor.next, stop == Stop::NextSegment);
            let has_log_ended = matches!(stop, Stop::End | Stop::Limit);
            if has_log_ended && next < end && end < NO_END && snapshot.partition.log_end()? < end {
                self.progress = Progress::Failed;
                return Ok(Some(Miss::Cut(end)));
            }
            if has_log_ended || next > last_wanted || next == end && has_left_segment && !self.is_last {
                self.progress = Progress::Done;
            }
            if self.progress == Progress::Done || is_enough(turn) || is_fetched && has_left_segment {
                return Ok(None);
            }
        }
    }

    /// Goes on behind records that retention has deleted. Any other failure ends the piece.
    fn recover(&mut self, error: ViewError) -> Option<Miss> {
        let Range { start: next, end } = self.offsets();
        let start = match &error {
            ViewError::Log(LogError::Stale { .. }) => self.snapshot.partition.log_start().ok(),
            ViewError::Log(LogError::Io { source, .. })
                if end == NO_END && source.kind() == io::ErrorKind::TimedOut =>
            {
                self.progress = Progress::Unanswered;
                return None;
            }
            _ => None,
        };
        let Some(start) = start.filter(|start| *start > next && next < end) else {
            self.progress = Progress::Failed;
            return Some(Miss::Read(next, error));
        };
        self.cursor = Cursor::new(self.snapshot.view().clone(), start..end);
        self.progress = if start < end { Progress::Open } else { Progress::Done };
        Some(Miss::Deleted(next, start.min(end)))
    }
}

/// Returns the offsets within `wanted` at which pieces of a segment begin.
fn cuts(segment: &Arc<Segment>, wanted: Range<Offset>) -> Vec<Offset> {
    let first = segment.min_offset();
    let inner = || {
        let count = segment.is_local().then(|| segment.stored_len().ok())?? / PIECE_BYTES;
        let count = i64::try_from(count).ok().filter(|count| *count > 1)?;
        let step = segment.end().ok()?.next_offset.0.saturating_sub(first.0) / count;
        let all = (1..count).map(|number| first.plus(step * number));
        let inner: Vec<_> = all.filter(|cut| wanted.contains(cut)).collect();
        // Without an index, each piece would read the segment from its start.
        (segment.start_near(*inner.first()?).ok()?.position > Position(0)).then_some(inner)
    };
    wanted.contains(&first).then_some(first).into_iter().chain(inner().unwrap_or_default()).collect()
}
