//! Merges the records of one round, in limited memory.
//!
//! A reader keeps some rendered records of each partition. If there are many partitions, it renders each block in several
//! parts. It checks a partition for changes only when it has rendered a part. So the cost of a read depends on the
//! records that it returns, and not on the number of partitions.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::io;
use std::sync::Arc;

use bytes::Bytes;

use crate::units::{Offset, Timestamp};
use crate::view::caches::rendered::Rendered;
use crate::view::error::ViewError;
use crate::view::find::filtered::RecordWalk;
use crate::view::find::merged::share::{Share, announce_shares};

/// Up to this weight of rendered records, a reader renders whole blocks. Beyond it, each partition may take an equal part
/// of the same weight.
const WHOLE_BLOCKS_WEIGHT: usize = 32 * 1024 * 1024;
/// Each partition may take at least this weight, since a block is read again for each of its parts.
const MIN_PART_WEIGHT: usize = 16 * 1024;

/// The shares that have new records in a round: the index of each, and the offset at which the round ends there.
pub(super) type Round = Arc<[(usize, Offset)]>;

/// The state of a merge at one position of the file.
#[derive(Debug)]
pub(super) struct Reader {
    /// The position in the file at which the next record begins.
    pub(super) at: u64,
    /// The end of the previous record, if the last read stopped within it.
    pub(super) left: Bytes,
    /// The position from which on a new checkpoint may be needed.
    pub(super) next_checkpoint: u64,
    /// The index of the round that the reader begins next.
    pub(super) next_round: usize,
    cursors: Vec<Cursor>,
    /// The timestamp of the next record of each partition, and the partition's index. Has only partitions
    /// with more records in this round.
    heads: BinaryHeap<Reverse<(Timestamp, usize)>>,
    /// The weight of the rendered records of all cursors.
    weight: usize,
}

/// The position in one partition.
#[derive(Debug)]
struct Cursor {
    share: Arc<Share>,
    /// The next offset. All records below it are merged.
    next: Offset,
    /// The end of the previous round. Retention may delete everything below it, also transaction markers after `next`.
    previous_end: Offset,
    /// The end of this round.
    end: Offset,
    walk: RecordWalk,
    rendered: Option<Rendered>,
}

/// A position in the file, and the offset in each partition at which the merge continues there. Partitions that have
/// joined later have no offset.
#[derive(Debug)]
pub(super) struct Checkpoint {
    pub(super) at: u64,
    pub(super) offsets: Arc<[Offset]>,
    /// The index of the round that has the next record.
    pub(super) round: usize,
}

impl Reader {
    /// Creates a reader that continues at a checkpoint.
    pub(super) fn new(checkpoint: &Checkpoint, shares: &[Arc<Share>]) -> Self {
        let cursors = shares.iter().zip(checkpoint.offsets.iter());
        Self {
            at: checkpoint.at,
            left: Bytes::new(),
            next_checkpoint: 0,
            next_round: checkpoint.round,
            cursors: cursors.map(|(share, next)| Cursor::new(share, *next)).collect(),
            heads: BinaryHeap::new(),
            weight: 0,
        }
    }

    /// The position of the next byte to return.
    pub(super) fn position(&self) -> u64 {
        self.at - self.left.len() as u64
    }

    /// The next offset of each partition.
    pub(super) fn offsets(&self) -> impl Iterator<Item = Offset> {
        self.cursors.iter().map(|cursor| cursor.next)
    }

    /// Returns the checkpoint before the next record.
    pub(super) fn checkpoint(&self) -> Checkpoint {
        let (offsets, round) = if self.is_between_rounds() {
            (self.cursors.iter().map(|cursor| cursor.next.max(cursor.end)).collect(), self.next_round)
        } else {
            (self.offsets().collect(), self.next_round - 1)
        };
        Checkpoint { at: self.at, offsets, round }
    }

    /// Whether the reader has to begin a round before it can take a record.
    pub(super) fn is_between_rounds(&self) -> bool {
        self.heads.is_empty()
    }

    /// Begins the round with the index `next_round`, and finds its first record in each partition.
    pub(super) fn begin_round(&mut self, round: &Round, shares: &[Arc<Share>]) -> Result<(), ViewError> {
        self.next_round += 1;
        let joined = shares.iter().skip(self.cursors.len());
        self.cursors.extend(joined.map(|share| Cursor::new(share, share.range().start)));
        for (index, end) in round.iter() {
            let cursor = &mut self.cursors[*index];
            (cursor.previous_end, cursor.end) = (cursor.end, *end);
        }
        let cursors = round.iter().map(|(index, _)| &self.cursors[*index]);
        let unfinished = cursors.filter(|cursor| cursor.next < cursor.end);
        announce_shares(unfinished.map(|cursor| (&*cursor.share, cursor.next)))?;
        round.iter().try_for_each(|(index, _)| self.push_head(*index))
    }

    /// Passes the bytes of the round's next record to `put`. Returns the index of its partition and its offset. The
    /// reader must not be between rounds.
    pub(super) fn take(
        &mut self,
        put: impl FnOnce(&[u8]) -> io::Result<()>,
    ) -> Result<(usize, Offset), ViewError> {
        let index = self.heads.pop().map_or(0, |Reverse((_, index))| index);
        if self.cursors[index].rendered.is_none() {
            self.load(index)?;
        }
        let Cursor { share, next, rendered, .. } = &mut self.cursors[index];
        let failed = |error| share.records.error(error);
        let taken = rendered.as_mut().map_or(Ok(None), Rendered::take).map_err(failed)?;
        let (timed, bytes) = taken.ok_or_else(|| share.partition().stale())?;
        put(bytes).map_err(failed)?;
        self.at += bytes.len() as u64;
        *next = timed.offset.next();
        self.push_head(index)?;
        Ok((index, timed.offset))
    }

    /// Adds the next record of a partition to the heap, if this round has one.
    fn push_head(&mut self, index: usize) -> Result<(), ViewError> {
        if let Some(head) = self.cursors[index].rendered.as_ref().and_then(Rendered::head) {
            self.heads.push(Reverse((
                self.cursors[index].share.records.passing().filter.merge_time(head.timestamp),
                index,
            )));
            return Ok(());
        }
        self.unload(index);
        let max_weight = self.max_weight();
        self.load(index)?;
        let cursor = &mut self.cursors[index];
        let Some((head, weight)) = cursor.rendered.as_ref().and_then(|one| Some((one.head()?, one.weight())))
        else {
            cursor.walk = RecordWalk::from(cursor.next);
            return Ok(());
        };
        let place = Reverse((cursor.share.records.passing().filter.merge_time(head.timestamp), index));
        self.heads.push(place);
        // A large record is rendered again when its turn comes, since each partition may begin with one.
        if weight > 2 * max_weight && self.heads.peek() != Some(&place) {
            cursor.walk.go_back_to(head.offset);
            self.unload(index);
        }
        Ok(())
    }

    /// The weight that the next rendered records of one partition may have.
    fn max_weight(&self) -> usize {
        let equal_part = (WHOLE_BLOCKS_WEIGHT / self.cursors.len().max(1)).max(MIN_PART_WEIGHT);
        WHOLE_BLOCKS_WEIGHT.saturating_sub(self.weight).max(equal_part)
    }

    /// Renders the next records of a partition, if this round has any.
    fn load(&mut self, index: usize) -> Result<(), ViewError> {
        let max_weight = self.max_weight();
        let Cursor { share, next, previous_end, end, walk, rendered } = &mut self.cursors[index];
        if next >= end {
            return Ok(());
        }
        *rendered = share.records.next_rendered(walk, *end, max_weight)?;
        self.weight += rendered.as_ref().map_or(0, Rendered::weight);
        // Checked afterwards, since the log may change while it is read.
        Ok(share.records.check_from(*next.max(previous_end))?)
    }

    fn unload(&mut self, index: usize) {
        self.weight -= self.cursors[index].rendered.take().as_ref().map_or(0, Rendered::weight);
    }
}

impl Cursor {
    fn new(share: &Arc<Share>, next: Offset) -> Self {
        let walk = RecordWalk::from(next);
        Self { share: share.clone(), next, previous_end: next, end: next, walk, rendered: None }
    }
}
