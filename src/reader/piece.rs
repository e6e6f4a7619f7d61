//! A range of offsets that is read in turns. Each turn has a bounded output.
//!
//! A local log is split, so that each thread reads and checks its own bytes. A turn in a live cluster is one fetched answer,
//! and the next one arrives while other partitions have theirs. An answer is split only if it is compressed, and threads would be idle.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use crate::archive::backup::topics::LastBatch;
use crate::format::batch::{Batch, Codec};
use crate::log::LogError;
use crate::log::batches::heads::first_header;
use crate::log::gap::{Cause, Gap};
use crate::log::keys::{Collector, Ranges};
use crate::log::segment::Segment;
use crate::reader::cutting::{MAX_PIECE_BYTES, PieceSize, PieceStart, next_cut};
use crate::reader::late::{Beyond, LateSearch};
use crate::reader::overtaking::Overtaking;
use crate::reader::work::{InBatch, Work};
use crate::units::{Offset, Period};
use crate::view::caches::shared::Workspace;
use crate::view::error::ViewError;
use crate::view::find::cursor::{Cursor, Stop, Taken};
use crate::view::find::key_search::KeySearch;
use crate::view::records::snapshot::Snapshot;
use crate::view::records::visible::BatchReader;

/// The end of a piece that follows new records.
pub(crate) const NO_END: Offset = Offset(i64::MAX);
/// The least part of a fetched answer that is worth a thread, if its output is small.
const SHARED_ANSWER_BYTES: u64 = 512 << 10;

/// The offsets of a partition that are still to be read.
#[derive(Debug)]
pub(crate) struct Piece {
    /// The caller's number for the partition.
    pub(crate) lane: usize,
    pub(crate) snapshot: Snapshot,
    cursor: Cursor,
    start: Offset,
    /// The end that the user has asked for. It may lie beyond the log.
    limit: Offset,
    /// The size of the last turn; `None` until the source is told to fetch the piece.
    pub(super) turn_bytes: Option<u64>,
    /// Whether the gaps at the log's end were reported. A piece that follows new records reaches the end many times.
    is_end_checked: bool,
    /// Whether no other piece of the same range follows.
    pub(crate) is_last: bool,
    pub(crate) progress: Progress,
    /// Whether the next turn needs a new snapshot, which knows of later transactions.
    is_outdated: bool,
    /// Records with other timestamps are left out.
    period: Option<Period>,
    late: Option<Box<LateSearch>>,
    key_search: Option<Arc<KeySearch>>,
    /// Collects the keys of the batches that a search for a key reads.
    collector: Option<Box<Collector>>,
    /// `None` if the end is fixed.
    pub(super) overtaking: Option<Overtaking>,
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
pub(crate) struct Turn<T> {
    pub(crate) output: T,
    /// The offsets that the turn has passed.
    pub(crate) offsets: Range<Offset>,
    pub(crate) read_bytes: u64,
    pub(crate) last_batch: Option<LastBatch>,
    /// Whether the log has no record or marker for some of the offsets, as after compaction. See [`Work::looks_for_compaction`].
    pub(crate) lacks_offsets: bool,
    /// The records of its batches, whether they are visible or not. See the same method.
    pub(crate) stored_records: i64,
    /// Another turn may report the same gap again. If the piece has failed, the last one says why.
    pub(crate) gaps: Vec<Gap>,
}

impl Piece {
    pub(super) fn new(lane: usize, snapshot: Snapshot, offsets: Range<Offset>, limit: Offset) -> Self {
        Self {
            lane,
            start: offsets.start,
            cursor: Cursor::new(snapshot.view().clone(), offsets),
            snapshot,
            limit,
            turn_bytes: None,
            is_end_checked: false,
            is_last: true,
            progress: Progress::Open,
            is_outdated: false,
            period: None,
            late: None,
            key_search: None,
            collector: None,
            overtaking: None,
        }
    }

    pub(super) fn choosing(self, period: Option<Period>, key_search: Option<Arc<KeySearch>>) -> Self {
        // The index of keys saves each stretch of offsets apart. A follower reads a few records at a time, and would make thousands.
        let collecting = key_search.as_ref().filter(|_| self.cursor.end < NO_END);
        let collector = collecting.and_then(|search| search.collector(self.start)).map(Box::new);
        Self { period, key_search, collector, ..self }
    }

    pub(super) fn searching_beyond(self, beyond: Option<Beyond>) -> Self {
        Self { late: beyond.and_then(LateSearch::new).map(Box::new), ..self }
    }

    /// See [`LateSearch::judge_turn`].
    pub(super) fn judge_late_records(&mut self) -> Option<Gap> {
        self.late.as_mut()?.judge_turn(&self.snapshot)
    }

    /// Returns a piece with some of this one's offsets.
    pub(crate) fn window(&self, offsets: Range<Offset>) -> Self {
        let limit = if offsets.end == self.cursor.end { self.limit } else { offsets.end };
        Self::new(self.lane, self.snapshot.clone(), offsets, limit)
            .choosing(self.period, self.key_search.clone())
    }

    /// Opens a piece without an end again, since its log may have grown.
    pub(crate) fn renewed(self) -> Self {
        Self { progress: Progress::Open, is_outdated: true, turn_bytes: None, ..self }
    }

    /// Returns a piece for the records after this one's end, if they may have replaced some before it.
    pub(crate) fn into_later_window(mut self) -> Option<Self> {
        let (end, mut overtaking) = (self.cursor.end, self.overtaking.take()?);
        let later = overtaking.later_end(&self.snapshot.partition, end)?;
        Some(Self { overtaking: Some(overtaking), ..self.window(end..later).renewed() })
    }

    /// Moves the end of a piece that is done, if later records may have replaced some of its own. Returns a fault if it gives that up.
    pub(super) fn go_on_if_overtaken(&mut self) -> Option<Gap> {
        let overtaking = self.overtaking.as_mut().filter(|_| self.progress == Progress::Done)?;
        let later = overtaking.later_end(&self.snapshot.partition, self.cursor.end)?;
        if overtaking.has_moved_too_often() {
            let text = format!(
                "compaction has overtaken the reader {} times, so keys that were written again meanwhile \
                 may be missing. For a copy, --resume adds them",
                Overtaking::MAX_MOVES
            );
            return Some(Gap::at(self.snapshot.partition.name.topic.as_ref(), Cause::Deleted, text));
        }
        // After a gap at the old end, the cursor has passed the next batch without showing it.
        if self.cursor.next > self.cursor.end {
            self.cursor.skip_to(self.cursor.end);
        }
        self.cursor.end = later;
        self.limit = self.limit.max(later);
        self.progress = Progress::Open;
        self.is_outdated = true;
        self.is_end_checked = false;
        self.turn_bytes = None;
        None
    }

    pub(crate) fn is_open(&self) -> bool {
        self.progress == Progress::Open
    }

    /// Whether the source has yet to learn which offsets come next. A new round tells it, for all its pieces in one request.
    pub(crate) const fn needs_new_round(&self) -> bool {
        self.turn_bytes.is_none()
    }

    /// Whether the records come from a live cluster.
    pub(crate) fn is_fetched(&self) -> bool {
        self.snapshot.partition.is_live()
    }

    /// The offsets that are left.
    pub(crate) const fn offsets(&self) -> Range<Offset> {
        self.cursor.next..self.cursor.end
    }

    /// The offsets that are not read, since they can't have the wanted key.
    pub(crate) fn skips(&self) -> &Ranges {
        self.key_search.as_ref().map_or(Ranges::NONE, |search| &search.skips)
    }

    /// Returns the next offsets that have to be read without a break.
    pub(super) fn next_wanted(&self) -> Range<Offset> {
        self.skips().first_outside(self.cursor.next..self.expected_end().unwrap_or(self.cursor.end))
    }

    /// Returns the offset behind the first record that is later than the period, until that is read. The search may end there.
    fn expected_end(&self) -> Option<Offset> {
        let end = self.late.as_ref()?.beyond.start.next();
        (end < self.cursor.end && self.skips().count_outside(self.cursor.next.min(end)..end) > 0)
            .then_some(end)
    }

    /// Counts the offsets that have to be read up to the current end of the log.
    pub(crate) fn count_wanted(&self) -> u64 {
        let Range { start, end } = self.offsets();
        let end = if end == NO_END { self.snapshot.end().unwrap_or(start) } else { end };
        // A search for late records is short, whatever the log has behind it.
        let end = self.late.as_ref().map_or(end, |late| late.beyond.start.max(start).min(end));
        self.skips().count_outside(start..end)
    }

    /// Returns consecutive pieces that threads can read side by side. `threads` is the number of those that have no other partition.
    pub(super) fn split(self, threads: usize, size: &PieceSize) -> impl Iterator<Item = Self> + Send {
        let segments = self.segments_to_split(threads).unwrap_or_default();
        // Even with little output, the threads share a fetched answer.
        let most_bytes = match (self.is_fetched(), segments.first()) {
            (true, Some(run)) => {
                (run.open().map_or(0, |(_, len)| len) / threads as u64).max(SHARED_ANSWER_BYTES)
            }
            _ => MAX_PIECE_BYTES,
        };
        let (mut rest, mut first_place) = (Some(self), None);
        std::iter::from_fn(move || {
            let mut piece = rest.take()?;
            let (end, bytes) = (piece.cursor.end, size.bytes().min(most_bytes));
            // One piece has to read all that lies beyond a period, to know where to stop.
            let wanted = piece.next_wanted().start..piece.late.as_ref().map_or(end, |late| late.beyond.start);
            if let Some(PieceStart { offset, place }) =
                next_cut(&segments, &wanted, first_place.as_ref(), bytes)
            {
                tracing::trace!(%offset, "another piece begins");
                first_place.clone_from(&place);
                let overtaking = piece.overtaking.take();
                let late = piece.late.as_ref().map(|late| Box::new(late.sequel()));
                let next =
                    rest.insert(Self { start: piece.start, overtaking, late, ..piece.window(offset..end) });
                next.cursor.start = piece.cursor.start;
                if let Some((segment, start)) = place {
                    next.cursor.begin_at(segment, start);
                    piece.cursor.expected_bytes = bytes;
                }
                (piece.cursor.end, piece.is_last) = (offset, false);
            }
            Some(piece)
        })
    }

    /// Returns the segments of a directory, or waits for the next answer of a live cluster. After an error, the next turn meets
    /// the same one, and reports it.
    fn segments_to_split(&self, threads: usize) -> Option<Arc<[Arc<Segment>]>> {
        let partition = &self.snapshot.partition;
        // New records are few, and their pieces would need the new snapshot.
        if self.is_outdated {
            return None;
        }
        if !self.is_fetched() {
            return partition.segments().ok();
        }
        if threads == 1 || self.cursor.next == self.start || self.key_search.is_some() {
            return None;
        }
        let run = partition.fetch_segment(self.offsets()).ok().flatten()?;
        // For uncompressed records, a second thread costs more in cache misses than it saves.
        let header = first_header(&run.open().ok()?.0).ok()??;
        (header.codec != Codec::None).then(|| [run].into())
    }

    /// Reads the next batches. `partitions` is the number of those that share the round.
    pub(super) fn take_turn<W: Work>(&mut self, work: &W, partitions: usize) -> Turn<W::Output> {
        let from = self.cursor.next;
        let mut turn = Turn {
            output: work.begin(partitions),
            offsets: from..from,
            read_bytes: 0,
            last_batch: None,
            lacks_offsets: false,
            stored_records: 0,
            gaps: Vec::new(),
        };
        let expected_end = self.expected_end();
        let _horizon = self.snapshot.partition.read_ahead_until(expected_end.unwrap_or(self.limit));
        let shared = self.snapshot.shared.clone();
        let read = shared.with_workspace(|workspace| self.read(work, workspace, &mut turn));
        let passed = from..self.cursor.next.min(self.cursor.end);
        let gaps = |()| Ok([self.snapshot.gaps_of_left_out(&passed)?, self.gaps_at_end(W::DONE)?].concat());
        match read.and_then(gaps) {
            Ok(gaps) => turn.gaps.extend(gaps),
            Err(error) => turn.gaps.extend(self.recover(&error, W::DONE)),
        }
        turn.offsets.end = self.cursor.next.min(self.cursor.end).max(from);
        self.cursor.expected_bytes = turn.read_bytes;
        // After skipped offsets, and beyond a period, the source has to be told again.
        let is_announced =
            self.next_wanted().start <= self.cursor.next && self.expected_end() == expected_end;
        self.turn_bytes = is_announced.then_some(turn.read_bytes);
        turn
    }

    /// Lets a live cluster drop the batches that were read. Call it once all earlier pieces of the lane are done.
    pub(super) fn release_passed(&self) {
        if self.is_last {
            self.snapshot.partition.release(self.start..self.cursor.next);
        }
    }

    fn read<W: Work>(
        &mut self,
        work: &W,
        workspace: &mut Workspace,
        turn: &mut Turn<W::Output>,
    ) -> Result<(), ViewError> {
        if self.is_outdated {
            let now = self.snapshot.view().snapshot(self.snapshot.isolation())?;
            self.snapshot = if self.cursor.end == NO_END { now.following() } else { now };
            self.is_outdated = false;
        }
        let end = self.cursor.end;
        // A local piece is read one step beyond its last batch, since no other piece would meet damage there.
        let last_wanted = if self.is_fetched() || end == self.limit { end.plus(-1) } else { end };
        loop {
            let wanted = self.next_wanted();
            if wanted.start > self.cursor.next {
                self.skip_to(wanted.start);
                if wanted.start > last_wanted || wanted.start == end && !self.is_last {
                    self.progress = Progress::Done;
                    return Ok(());
                }
            }
            let last = if wanted.end < end { wanted.end.plus(-1) } else { last_wanted };
            let stop = self.read_batches(work, workspace, turn, wanted.end, last)?;
            if let Some(rest) = work.unfinished(&turn.output) {
                self.cursor.go_back_to(rest);
                return Ok(());
            }
            if let Some(found) = self.late.as_ref().and_then(|late| late.found()) {
                (self.cursor.end, self.limit) = (found, found);
                self.progress = Progress::Done;
                return Ok(());
            }
            let is_at_next_piece = self.cursor.next == end && stop == Stop::NextSegment && !self.is_last;
            if matches!(stop, Stop::End | Stop::Limit) || self.cursor.next > last_wanted || is_at_next_piece {
                self.progress = Progress::Done;
            }
            // The next answer of a cluster arrives while the other partitions have their turns.
            // But if the previous turn has taken the answer's last batch, an empty turn would stop a merge for one more round.
            let needs_answer = stop == Stop::NextSegment && turn.read_bytes > 0 || self.cursor.next > last;
            // A bucket is read ahead only up to the horizon of the turn.
            let is_beyond = self.late.is_some() && self.cursor.next > last;
            if !self.is_open() || is_full(work, turn) || is_beyond || self.is_fetched() && needs_answer {
                return Ok(());
            }
        }
    }

    /// Reads on in the current segment, at most up to the batch with the offset `last`. A live cluster is fetched ahead up to `until`.
    fn read_batches<W: Work>(
        &mut self,
        work: &W,
        workspace: &mut Workspace,
        turn: &mut Turn<W::Output>,
        until: Offset,
        last: Offset,
    ) -> Result<Stop, ViewError> {
        let Range { start: mut expected, end } = self.offsets();
        let snapshot = self.snapshot.listed_anew();
        let stop =
            self.cursor.read_segment_until(until, &snapshot, W::SCHEMAS, &mut |reader, batch, position| {
                turn.read_bytes += batch.bytes.len() as u64;
                if work.looks_for_compaction()
                    && let Some(occupancy) = reader.occupancy(batch, &mut workspace.decoder)?
                {
                    turn.lacks_offsets |= occupancy.lacks_offsets(expected..end);
                    turn.stored_records += if occupancy.first < end { occupancy.records } else { 0 };
                }
                expected = batch.header.last_offset.next();
                let add = |workspace: &mut Workspace| {
                    if batch.header.base_offset.is_some_and(|first| first >= end) {
                        return Ok(None);
                    }
                    turn.last_batch = Some(LastBatch::of(&batch.header));
                    if let Some(late) = &mut self.late
                        && late.pass(reader, batch, &mut workspace.decoder)?
                    {
                        return Ok(None);
                    }
                    let reader = &reader.clone().during(self.period);
                    work.add(
                        InBatch { lane: self.lane, reader, batch, position, end, workspace },
                        &mut turn.output,
                    )
                };
                let damage = collecting_keys(self.collector.as_deref_mut(), reader, batch, workspace, add)?;
                let has_many_keys = self.collector.as_ref().is_some_and(|collector| collector.is_full());
                let is_last = batch.header.last_offset >= last
                    || self.late.as_ref().is_some_and(|late| late.found().is_some());
                Ok(Taken { damage, is_enough: is_last || is_full(work, turn) || has_many_keys })
            });
        self.hand_keys_over(stop.is_ok() && self.cursor.gaps.is_empty());
        turn.gaps.append(&mut self.cursor.gaps);
        turn.lacks_offsets |= stop.is_ok() && expected < self.cursor.next.min(end);
        stop
    }

    fn skip_to(&mut self, offset: Offset) {
        self.cursor.skip_to(offset);
        self.hand_keys_over(false);
    }

    /// Adds the keys of the last batches to the index, if no batch before or after them was left out.
    fn hand_keys_over(&mut self, are_whole: bool) {
        let Some((search, collector)) = self.key_search.as_ref().zip(self.collector.as_mut()) else { return };
        if !are_whole {
            collector.restart(self.cursor.next);
        } else if !search.learn(collector) {
            self.collector = None;
        }
    }

    /// Returns the gaps that show when a piece is done.
    fn gaps_at_end(&mut self, done: &str) -> Result<Vec<Gap>, LogError> {
        let Range { start: next, end } = self.offsets();
        if self.is_open() {
            return Ok(Vec::new());
        }
        if next < end && end < NO_END && self.snapshot.partition.log_end()? < end {
            self.progress = Progress::Failed;
            let text = format!(
                "the log was truncated while it was being {done}, and no longer reaches offset {end}"
            );
            return Ok(vec![self.gap(Cause::Unreadable, next..end, text)]);
        }
        // The plan didn't know of the log's first open transaction, and other threads have read on behind it.
        if !self.is_last && next < end && self.snapshot.bound() < end {
            self.progress = Progress::Failed;
            let text = format!("not {done} from offset {next}, since a transaction is open there");
            return Ok(vec![self.gap(Cause::Unreadable, next..end, text)]);
        }
        if !self.is_last || std::mem::replace(&mut self.is_end_checked, true) {
            return Ok(Vec::new());
        }
        self.snapshot.listed_anew().gaps_after(&(self.start..self.limit))
    }

    /// Goes on after retention or compaction. Any other failure ends the piece.
    fn recover(&mut self, error: &ViewError, done: &str) -> Option<Gap> {
        let Range { start: next, end } = self.offsets();
        if let ViewError::Log(LogError::Io { source, .. }) = error
            && end == NO_END
            && source.kind() == io::ErrorKind::TimedOut
        {
            self.progress = Progress::Unanswered;
            return None;
        }
        let Some(deleted) = self.cursor.recover(error) else {
            self.progress = Progress::Failed;
            return Some(self.gap(
                Cause::Unreadable,
                next..end,
                format!("not {done} from offset {next}: {error}"),
            ));
        };
        self.hand_keys_over(false);
        self.progress = if deleted.end < end { Progress::Open } else { Progress::Done };
        if deleted.is_empty() {
            return None;
        }
        let text =
            format!("retention has deleted the offsets {next}..{} before they were {done}", deleted.end);
        Some(self.gap(Cause::Deleted, deleted, text))
    }

    fn gap(&self, cause: Cause, offsets: Range<Offset>, text: String) -> Gap {
        Gap::at(self.snapshot.partition.origin.path(), cause, text).with_offsets(offsets)
    }
}

fn is_full<W: Work>(work: &W, turn: &Turn<W::Output>) -> bool {
    work.is_full(&turn.output) || turn.read_bytes >= 2 * MAX_PIECE_BYTES
}

/// Calls `work`, and adds the keys of the batch to the collector. Both share one decompression.
fn collecting_keys<T>(
    collector: Option<&mut Collector>,
    reader: &BatchReader<'_>,
    batch: &Batch<'_>,
    workspace: &mut Workspace,
    work: impl FnOnce(&mut Workspace) -> Result<T, LogError>,
) -> Result<T, LogError> {
    let Some(collector) = collector else { return work(workspace) };
    workspace.decoder.begin_reuse();
    let done = work(workspace);
    let limits = reader.segment.limits();
    let collected =
        reader.with_memory(batch, &mut workspace.decoder, |decoder| collector.add(batch, decoder, &limits));
    workspace.decoder.end_reuse();
    collected?.map_err(|error| reader.error(error))?;
    done
}
