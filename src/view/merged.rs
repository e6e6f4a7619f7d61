//! A file with the records of several partitions, merged by time.
//!
//! The merge compares the next record of each partition, and takes the one with the smallest timestamp. If
//! timestamps are equal, the lower partition comes first. So the order within each partition never changes,
//! even if its timestamps are not in order.
//!
//! If the log grows, the merge continues in rounds. A round covers the records that exist when it begins. So
//! the bytes of the file never change, even if a record with an older timestamp is appended later.
//!
//! Checkpoints make seeks cheap. They say for some positions of the file how far each partition was read. The
//! number of checkpoints and the memory for rendered blocks are limited.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::{Buf, Bytes};
use parking_lot::Mutex;

use crate::log::LogError;
use crate::log::files::memory;
use crate::units::{Offset, Timestamp};
use crate::view::filtered::Filtered;
use crate::view::format::Format;
use crate::view::layout::to_index;
use crate::view::partition_view::ViewError;
use crate::view::passing::Walk;
use crate::view::record_file::{Effort, RecordFile};
use crate::view::rendered::Rendered;

/// The initial distance between checkpoints, in bytes of output.
const CHECKPOINT_BYTES: u64 = 256 * 1024;
/// The largest number of checkpoints. If there are more, every other one is removed, and the distance between
/// new ones doubles.
const MAX_CHECKPOINTS: usize = 2048;
/// The largest total size of rendered blocks that a reader keeps, in bytes.
const MAX_BLOCK_BYTES: usize = 64 * 1024 * 1024;
/// The number of readers whose state is kept. They may read different parts of the file.
const KEPT_READERS: usize = 4;
/// The number of rounds whose beginnings are kept.
const KEPT_ROUND_STARTS: usize = 32;
/// After the first [`UNLIMITED_ROUNDS`] rounds of a file, at most one round begins in this time.
const MIN_ROUND_INTERVAL: Duration = Duration::from_secs(1);
const UNLIMITED_ROUNDS: usize = 1000;

/// The records of one partition in the file.
#[derive(Debug)]
pub struct Share {
    /// The records to merge.
    pub records: Filtered,
    /// If the file grows with the log: the same records as a selection, which is used to compute the size.
    pub growing: Option<Arc<RecordFile>>,
}

/// A file with the merged records of several partitions.
#[derive(Debug)]
pub struct Merged {
    shares: Vec<Share>,
    state: Mutex<MergeState>,
}

/// The part of the merge that readers share.
#[derive(Debug, Default)]
struct MergeState {
    /// Sorted by position. The first one is at 0.
    checkpoints: Vec<Checkpoint>,
    spacing: u64,
    /// For each round, the end offsets of the partitions when it began. The round covers the records below
    /// them.
    rounds: Vec<Arc<[Offset]>>,
    /// Where the latest rounds begin. Followers go on from there, even if retention has deleted the records before.
    round_starts: VecDeque<Checkpoint>,
    last_round: Option<Instant>,
    readers: Vec<Reader>,
}

/// A position in the file, and the offset in each partition at which the merge continues there.
#[derive(Debug, Clone)]
struct Checkpoint {
    at: u64,
    offsets: Arc<[Offset]>,
    round: usize,
}

/// The state of a merge at one position of the file.
#[derive(Debug)]
struct Reader {
    /// The position in the file at which the next record begins.
    at: u64,
    /// The end of the previous record, if the last read stopped within it.
    left: Bytes,
    /// The position from which on a new checkpoint may be needed.
    next_checkpoint: u64,
    round: usize,
    /// The end offsets of the partitions in this round. `None` before the round has begun.
    ends: Option<Arc<[Offset]>>,
    cursors: Vec<Cursor>,
    /// The timestamp of the next record of each partition, and the partition's index. Has only partitions
    /// with more records in this round.
    heads: BinaryHeap<Reverse<(Timestamp, usize)>>,
    block_bytes: usize,
}

/// The position in one partition.
#[derive(Debug)]
struct Cursor {
    /// The next offset. All records below it are merged.
    next: Offset,
    walk: Walk,
    block: Option<Rendered>,
}

impl Merged {
    /// Creates the file. `shares` must be sorted by partition, and `starts` are their first offsets.
    pub fn new(shares: Vec<Share>, starts: Arc<[Offset]>) -> Self {
        let first = Checkpoint { at: 0, offsets: starts, round: 0 };
        let state =
            MergeState { checkpoints: vec![first], spacing: CHECKPOINT_BYTES, ..MergeState::default() };
        Self { shares, state: Mutex::new(state) }
    }

    /// Returns the size in bytes. `None` if measuring it needs more than `effort`.
    ///
    /// # Errors
    /// If a partition can't be read.
    pub fn size(&self, effort: Effort) -> Result<Option<u64>, ViewError> {
        // It is unknown how much of the effort each partition needs, so all get an equal part.
        let effort = match effort {
            Effort::Bytes(bytes) => Effort::Bytes(bytes / self.shares.len().max(1) as u64),
            all => all,
        };
        // The size of each share includes the header, but the file has only one.
        let header = self.format().header().len() as u64;
        let mut size = header;
        for share in &self.shares {
            let part = match &share.growing {
                Some(record_file) => record_file.size(effort)?,
                None => share.records.size(effort)?,
            };
            let Some(part) = part else { return Ok(None) };
            size = size.saturating_add(part.saturating_sub(header));
        }
        Ok(Some(size))
    }

    /// Counts the segments that would have to be fetched to measure a growing file, apart from the last one of each partition.
    ///
    /// # Errors
    /// If a partition can't be listed.
    pub fn segments_to_fetch(&self) -> Result<usize, LogError> {
        let files = self.shares.iter().filter_map(|share| share.growing.as_ref());
        files.map(|file| Ok(file.segments_to_fetch()?.saturating_sub(1))).sum()
    }

    /// Appends up to `len` bytes at position `at` to `out`. Fewer only at the end of the file or before
    /// damage.
    ///
    /// # Errors
    /// If a partition can't be read. [`ViewError::Damaged`] at damaged records, if the mount is configured to
    /// report them.
    pub fn read(&self, at: u64, len: usize, out: &mut Vec<u8>) -> Result<(), ViewError> {
        let (at, len) = self.format().read_header(at, len, out);
        let begun = out.len();
        let goal = begun.saturating_add(len);
        let mut reader = self.reader_at(at);
        let from = reader.offsets();
        let mut skip = at - reader.position();
        let rest_len = copy_part(&reader.left, &mut skip, goal, out).len();
        reader.left.advance(reader.left.len() - rest_len);
        while out.len() < goal {
            let mut rest = Vec::new();
            let put =
                |bytes: &[u8]| memory::copy(copy_part(bytes, &mut skip, goal, out)).map(|copy| rest = copy);
            match self.next(&mut reader, put) {
                Ok(Some(_)) => reader.left = rest.into(),
                Ok(None) => break,
                // Return the bytes before the damage first. The next read will fail.
                Err(ViewError::Damaged { .. }) if out.len() > begun => return self.check_from(&from),
                Err(error) => return Err(error),
            }
        }
        if let Err(error) = self.check_from(&from) {
            out.truncate(begun);
            return Err(error);
        }
        self.keep(reader);
        Ok(())
    }

    fn format(&self) -> Format {
        self.shares.first().map_or(Format::Text, |share| share.records.format())
    }

    /// Whether position `at` is at most `distance` bytes behind the part that is already merged. The distance
    /// between checkpoints is always allowed.
    pub fn is_near(&self, at: u64, distance: u64) -> bool {
        let state = self.state.lock();
        let merged = state.checkpoints.last().map_or(0, |last| last.at);
        let read = state.readers.iter().map(|reader| reader.at).max().unwrap_or(0);
        at <= merged.max(read).saturating_add(distance.max(state.spacing))
    }

    /// Fails if a partition has changed from its offset on. Then the bytes that were just read may be wrong.
    fn check_from(&self, offsets: &[Offset]) -> Result<(), ViewError> {
        let mut shares = self.shares.iter().zip(offsets);
        Ok(shares.try_for_each(|(share, offset)| share.records.check_from(*offset))?)
    }

    /// Returns the offset in each partition that follows the first `count` records of the file.
    ///
    /// # Errors
    /// If a partition can't be read.
    pub fn first(&self, count: u64) -> Result<Arc<[Offset]>, ViewError> {
        let (mut reader, mut left) = (self.reader_at(0), count);
        while left > 0 && self.next(&mut reader, |_| Ok(()))?.is_some() {
            left -= 1;
        }
        Ok(reader.cursors.iter().map(|cursor| cursor.next).collect())
    }

    /// Returns the offset in each partition at which the last `count` records of the file begin.
    ///
    /// # Errors
    /// If a partition can't be read.
    pub fn last(&self, count: u64) -> Result<Arc<[Offset]>, ViewError> {
        let mut reader = self.reader_at(0);
        let mut last = VecDeque::new();
        while let Some(given) = self.next(&mut reader, |_| Ok(()))? {
            last.push_back(given);
            if last.len() as u64 > count {
                last.pop_front();
            }
        }
        let mut offsets: Vec<Offset> = reader.cursors.iter().map(|cursor| cursor.next).collect();
        for (number, offset) in last.into_iter().rev() {
            if let Some(first) = offsets.get_mut(number) {
                *first = offset;
            }
        }
        Ok(offsets.into())
    }

    /// Passes the bytes of the next record to `put`. Returns the index of its partition and its offset, or
    /// `None` at the end of the file.
    fn next(
        &self,
        reader: &mut Reader,
        put: impl FnOnce(&[u8]) -> io::Result<()>,
    ) -> Result<Option<(usize, Offset)>, ViewError> {
        while reader.heads.is_empty() {
            if !self.begin_round(reader)? {
                return Ok(None);
            }
        }
        let Some(Reverse((_, number))) = reader.heads.peek().copied() else { return Ok(None) };
        self.load(reader, number)?;
        let Some((share, cursor)) = self.shares.get(number).zip(reader.cursors.get_mut(number)) else {
            return Ok(None);
        };
        let failed = |error| share.records.error(error);
        let taken = cursor.block.as_mut().map_or(Ok(None), Rendered::take).map_err(failed)?;
        let Some((timed, bytes)) = taken else { return Ok(None) };
        put(bytes).map_err(failed)?;
        reader.at += bytes.len() as u64;
        cursor.next = timed.offset.next();
        reader.heads.pop();
        let is_through = cursor.block.as_ref().is_none_or(|block| block.head().is_none());
        if is_through {
            let block = cursor.block.take();
            reader.block_bytes = reader.block_bytes.saturating_sub(block.map_or(0, |block| block.len()));
        }
        self.push_head(reader, number)?;
        self.add_checkpoint(reader);
        Ok(Some((number, timed.offset)))
    }

    /// Begins the next round of a reader. A new reader begins the round of its checkpoint. Returns whether
    /// there is such a round.
    fn begin_round(&self, reader: &mut Reader) -> Result<bool, ViewError> {
        let round = if reader.ends.is_some() { reader.round + 1 } else { reader.round };
        let ends = {
            let mut state = self.state.lock();
            if round >= state.rounds.len() && !self.add_round(&mut state)? {
                return Ok(false);
            }
            if let Some(offsets) = reader.ends.clone()
                && state.round_starts.back().is_none_or(|last| last.round < round)
            {
                if state.round_starts.len() == KEPT_ROUND_STARTS {
                    state.round_starts.pop_front();
                }
                state.round_starts.push_back(Checkpoint { at: reader.at, offsets, round });
            }
            state.rounds.get(round).cloned()
        };
        (reader.round, reader.ends) = (round, ends);
        for number in 0..self.shares.len() {
            if let Some(cursor) = reader.cursors.get_mut(number).filter(|cursor| cursor.block.is_none()) {
                cursor.walk = Walk::from(cursor.next);
            }
            self.push_head(reader, number)?;
        }
        Ok(true)
    }

    /// Adds a round that covers all records up to now. Returns whether there are any new ones. Also returns
    /// `false` if the last round is too recent.
    fn add_round(&self, state: &mut MergeState) -> Result<bool, ViewError> {
        let too_soon = state.rounds.len() > UNLIMITED_ROUNDS
            && state.last_round.is_some_and(|last| last.elapsed() < MIN_ROUND_INTERVAL);
        if too_soon {
            return Ok(false);
        }
        let ends =
            self.shares.iter().map(|share| share.records.end()).collect::<Result<Arc<[Offset]>, _>>()?;
        if state.rounds.last() == Some(&ends) {
            return Ok(false);
        }
        state.rounds.push(ends);
        state.last_round = Some(Instant::now());
        Ok(true)
    }

    /// Adds the next record of a partition to the heap, if it belongs to this round.
    fn push_head(&self, reader: &mut Reader, number: usize) -> Result<(), ViewError> {
        self.load(reader, number)?;
        let end = reader.ends.as_ref().and_then(|ends| ends.get(number).copied());
        let cursor = reader.cursors.get(number);
        let head = cursor.and_then(|cursor| cursor.block.as_ref()).and_then(Rendered::head);
        if let Some(head) = head.filter(|head| end.is_some_and(|end| head.offset < end)) {
            reader.heads.push(Reverse((head.timestamp, number)));
        }
        Ok(())
    }

    /// Renders the next block of a partition, if the reader has none.
    fn load(&self, reader: &mut Reader, number: usize) -> Result<(), ViewError> {
        let (Some(share), Some(cursor)) = (self.shares.get(number), reader.cursors.get_mut(number)) else {
            return Ok(());
        };
        if cursor.block.is_some() {
            return Ok(());
        }
        let rendered = share.records.next_rendered(&mut cursor.walk)?;
        reader.block_bytes += rendered.as_ref().map_or(0, Rendered::len);
        cursor.block = rendered;
        if reader.block_bytes > MAX_BLOCK_BYTES {
            reader.forget_others(number);
        }
        Ok(())
    }

    /// Adds a checkpoint if the reader is far enough behind the last one.
    fn add_checkpoint(&self, reader: &mut Reader) {
        if reader.at < reader.next_checkpoint {
            return;
        }
        let mut state = self.state.lock();
        let last = state.checkpoints.last().map_or(0, |last| last.at);
        reader.next_checkpoint = last.saturating_add(state.spacing);
        if reader.at < reader.next_checkpoint {
            return;
        }
        reader.next_checkpoint = reader.at.saturating_add(state.spacing);
        state.checkpoints.push(Checkpoint { at: reader.at, offsets: reader.offsets(), round: reader.round });
        if state.checkpoints.len() > MAX_CHECKPOINTS {
            let mut index = 0;
            state.checkpoints.retain(|_| {
                index += 1;
                index % 2 == 1
            });
            state.spacing = state.spacing.saturating_mul(2);
        }
    }

    /// Returns a reader at or before position `at`, as close as possible. It continues either a kept reader
    /// or a checkpoint.
    fn reader_at(&self, at: u64) -> Reader {
        let mut state = self.state.lock();
        let index = state.checkpoints.partition_point(|checkpoint| checkpoint.at <= at).saturating_sub(1);
        let round_start = state.round_starts.iter().rfind(|start| start.at <= at);
        let checkpoint =
            state.checkpoints.get(index).into_iter().chain(round_start).max_by_key(|one| one.at).cloned();
        let behind = checkpoint.as_ref().map_or(0, |checkpoint| checkpoint.at);
        let readers = state.readers.iter().enumerate();
        let near = readers
            .filter(|(_, reader)| (behind..=at).contains(&reader.position()))
            .max_by_key(|(_, reader)| reader.at);
        if let Some((index, _)) = near {
            return state.readers.remove(index);
        }
        let (offsets, round) = checkpoint.map_or_else(
            || (vec![Offset(0); self.shares.len()].into(), 0),
            |checkpoint| (checkpoint.offsets, checkpoint.round),
        );
        let cursor = |next: &Offset| Cursor { next: *next, walk: Walk::from(*next), block: None };
        let cursors = offsets.iter().map(cursor).collect();
        Reader {
            at: behind,
            left: Bytes::new(),
            next_checkpoint: 0,
            round,
            ends: None,
            cursors,
            heads: BinaryHeap::new(),
            block_bytes: 0,
        }
    }

    fn keep(&self, reader: Reader) {
        let mut state = self.state.lock();
        state.readers.push(reader);
        if state.readers.len() > KEPT_READERS {
            state.readers.remove(0);
        }
    }
}

/// Appends `bytes` to `out`, without the first `skip` bytes, until `out` has the length `goal`. Returns the
/// rest. Reduces `skip` by the number of skipped bytes.
fn copy_part<'a>(bytes: &'a [u8], skip: &mut u64, goal: usize, out: &mut Vec<u8>) -> &'a [u8] {
    let from = to_index(*skip).min(bytes.len());
    *skip -= from as u64;
    let bytes = bytes.get(from..).unwrap_or_default();
    let (now, rest) = bytes.split_at(bytes.len().min(goal.saturating_sub(out.len())));
    out.extend_from_slice(now);
    rest
}

impl Reader {
    /// The position of the next byte to return.
    fn position(&self) -> u64 {
        self.at - self.left.len() as u64
    }

    fn offsets(&self) -> Arc<[Offset]> {
        self.cursors.iter().map(|cursor| cursor.next).collect()
    }

    /// Drops the blocks of all partitions but one, to free memory. They are rendered again when they are
    /// needed.
    fn forget_others(&mut self, kept: usize) {
        for (number, cursor) in self.cursors.iter_mut().enumerate() {
            if number != kept && cursor.block.take().is_some() {
                cursor.walk = Walk::from(cursor.next);
            }
        }
        let block = self.cursors.get(kept).and_then(|cursor| cursor.block.as_ref());
        self.block_bytes = block.map_or(0, Rendered::len);
    }
}
