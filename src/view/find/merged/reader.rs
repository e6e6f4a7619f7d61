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

use crate::log::LogError;
use crate::log::partition::fetch_ahead;
use crate::units::{Offset, Timestamp};
use crate::view::caches::rendered::Rendered;
use crate::view::error::ViewError;
use crate::view::find::filtered::RecordWalk;
use crate::view::find::merged::ahead::{Chunks, Next};
use crate::view::find::merged::share::{Share, announce_shares};

/// Up to this weight of rendered records, a reader renders whole blocks. Beyond it, each partition may take an equal part
/// of the same weight.
const WHOLE_BLOCKS_WEIGHT: usize = 32 * 1024 * 1024;
/// Each partition may take at least this weight, since a block is read again for each of its parts.
const MIN_PART_WEIGHT: usize = 16 * 1024;
/// Nothing is rendered ahead before this position, so that `head` stays cheap.
const AHEAD_FROM: u64 = 1024 * 1024;
/// After so many loads in a row, a partition has most of the records.
const LONG_STREAK: usize = 16;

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
    /// The index of the partition that was loaded last, and how often in a row.
    streak: (usize, usize),
    /// The position in the file that the last fetch for searches lasts until, and the bytes of the search that has caused it.
    fetched: (u64, u64),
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
    /// Stands in for `walk` in the first round of a reader that has begun with the log.
    chunks: Option<Arc<Chunks>>,
    /// Whether the chunks after `rendered` were asked for.
    has_asked_ahead: bool,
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
            streak: (0, 0),
            fetched: (0, 0),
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
    fn is_between_rounds(&self) -> bool {
        self.heads.is_empty()
    }

    /// Begins the round with the index `next_round`, and finds its first record in each partition.
    pub(super) fn begin_round(&mut self, round: &Round, shares: &[Arc<Share>]) -> Result<(), ViewError> {
        self.next_round += 1;
        let joined = shares.iter().skip(self.cursors.len());
        self.cursors.extend(joined.map(|share| Cursor::new(share, share.range().start)));
        let max_weight = self.equal_part();
        for (index, end) in round.iter() {
            let cursor = &mut self.cursors[*index];
            (cursor.previous_end, cursor.end) = (cursor.end, *end);
            if self.at == 0 {
                cursor.begin_chunks(round.len(), max_weight)?;
            }
        }
        if self.next_round == 1 {
            let mut empty = self.cursors.iter().filter(|cursor| cursor.end <= cursor.share.range().start);
            empty.try_for_each(|cursor| cursor.share.check_lost_end())?;
        }
        let cursors = round.iter().map(|(index, _)| &self.cursors[*index]);
        let unfinished = cursors.filter(|cursor| cursor.next < cursor.end);
        announce_shares(unfinished.map(|cursor| (&*cursor.share, cursor.next)))?;
        round.iter().try_for_each(|(index, _)| self.push_head(*index))
    }

    /// Renders the round's next record again if it was too large to keep. Returns false if the round has no more records.
    #[inline]
    pub(super) fn load_head(&mut self) -> Result<bool, ViewError> {
        while let Some(&Reverse((_, index))) = self.heads.peek() {
            let Cursor { next, rendered: None, .. } = self.cursors[index] else { return Ok(true) };
            self.load(index)?;
            if self.cursors[index].next == next {
                return Ok(true);
            }
            // Retention has deleted that record, so the partition needs a new place.
            self.heads.pop();
            self.cursors[index].restart();
            self.push_head(index)?;
        }
        Ok(false)
    }

    /// Passes the bytes of the round's next record to `put`, with those of its partition that follow it within `max_len` bytes.
    /// Returns the index of the partition, and the last offset. [`Self::load_head`] must have found a record.
    pub(super) fn take(
        &mut self,
        max_len: usize,
        put: impl FnOnce(&[u8]) -> io::Result<()>,
    ) -> Result<(usize, Offset), ViewError> {
        let index = self.heads.pop().map_or(0, |Reverse((_, index))| index);
        if self.at >= AHEAD_FROM {
            self.cursors[index].render_ahead();
        }
        let Cursor { share, next, rendered, .. } = &mut self.cursors[index];
        let failed = |error| share.records.error(error);
        let rival = self.heads.peek().map(|Reverse(rival)| *rival);
        let filter = &share.records.passing().filter;
        let is_due = |timestamp| rival.is_none_or(|rival| (filter.merge_time(timestamp), index) < rival);
        let taken = rendered.as_mut().map_or(Ok(None), |rendered| rendered.take_while(max_len, is_due));
        let (timed, bytes) = taken.map_err(failed)?.ok_or_else(|| share.partition().stale())?;
        put(bytes).map_err(failed)?;
        self.at += bytes.len() as u64;
        *next = timed.offset.next();
        match rendered.as_ref().and_then(Rendered::head) {
            Some(head) => self.heads.push(Reverse((filter.merge_time(head.timestamp), index))),
            None => self.push_head(index)?,
        }
        Ok((index, timed.offset))
    }

    /// Renders the next records of a partition, and adds the first one to the heap, if this round has one.
    fn push_head(&mut self, index: usize) -> Result<(), ViewError> {
        self.unload(index);
        let max_weight = self.max_weight();
        self.load(index)?;
        let cursor = &mut self.cursors[index];
        let Some((head, weight)) = cursor.rendered.as_ref().and_then(|one| Some((one.head()?, one.weight())))
        else {
            cursor.restart();
            // Later rounds have only the records that a running broker has added.
            if self.next_round == 1 {
                cursor.share.check_lost_end()?;
            }
            return self.fetch_for_searches(index);
        };
        let place = Reverse((cursor.share.records.passing().filter.merge_time(head.timestamp), index));
        self.heads.push(place);
        // A large record is rendered again when its turn comes, since each partition may begin with one.
        if weight > 2 * max_weight && self.heads.peek() != Some(&place) {
            match cursor.chunks {
                Some(_) => cursor.restart(),
                None => cursor.walk.go_back_to(head.offset),
            }
            self.unload(index);
        }
        Ok(())
    }

    /// Fetches ahead in the other partitions, after one has searched for late records. They will search about as far, and each
    /// would wait for round trips of its own.
    fn fetch_for_searches(&mut self, ended: usize) -> Result<(), ViewError> {
        let (bytes, (until, last_bytes)) = (self.cursors[ended].share.records.searched_bytes(), self.fetched);
        if bytes == 0 || self.at < until && bytes <= 2 * last_bytes {
            return Ok(());
        }
        let mut wants = Vec::new();
        for Cursor { share, next, .. } in &self.cursors {
            if share.partition().is_live() && share.records.searched_bytes() < bytes {
                let offsets = share.records.first_offset()?.map(|first| first.max(*next)..share.range().end);
                wants.extend(offsets.map(|offsets| (&**share.partition(), offsets)));
            }
        }
        // The rest of the period lies before each search.
        fetch_ahead(&wants, bytes + bytes / 2);
        self.fetched = (self.at + 1 + wants.len() as u64 * bytes / 8, bytes);
        Ok(())
    }

    /// The weight that the next rendered records of one partition may have.
    fn max_weight(&self) -> usize {
        WHOLE_BLOCKS_WEIGHT.saturating_sub(self.weight).max(self.equal_part())
    }

    fn equal_part(&self) -> usize {
        (WHOLE_BLOCKS_WEIGHT / self.cursors.len().max(1)).max(MIN_PART_WEIGHT)
    }

    /// Renders the next records of a partition, if this round has any.
    fn load(&mut self, index: usize) -> Result<(), ViewError> {
        let max_weight = self.max_weight();
        let cursor = &mut self.cursors[index];
        if cursor.next >= cursor.end {
            return Ok(());
        }
        cursor.rendered = cursor.next_rendered(max_weight)?;
        cursor.has_asked_ahead = false;
        self.streak = (index, if self.streak.0 == index { self.streak.1 + 1 } else { 1 });
        if let (Some(chunks), LONG_STREAK) = (&cursor.chunks, self.streak.1) {
            chunks.widen_lead();
        }
        let Cursor { share, next, previous_end, rendered, .. } = cursor;
        self.weight += rendered.as_ref().map_or(0, Rendered::weight);
        // Checked afterwards, since the log may change while it is read.
        share.records.check_from((*next).max(*previous_end))?;
        Ok(())
    }

    fn unload(&mut self, index: usize) {
        self.weight -= self.cursors[index].rendered.take().as_ref().map_or(0, Rendered::weight);
    }
}

impl Cursor {
    fn new(share: &Arc<Share>, next: Offset) -> Self {
        let walk = RecordWalk::from(next);
        Self {
            share: share.clone(),
            next,
            previous_end: next,
            end: next,
            chunks: None,
            has_asked_ahead: false,
            walk,
            rendered: None,
        }
    }

    fn begin_chunks(&mut self, partitions: usize, max_weight: usize) -> Result<(), LogError> {
        if self.share.is_whole_log()? {
            let chunks = Chunks::new(self.share.clone(), self.next..self.end, partitions, max_weight);
            self.chunks = Some(Arc::new(chunks));
        }
        Ok(())
    }

    fn next_rendered(&mut self, max_weight: usize) -> Result<Option<Rendered>, ViewError> {
        match self.chunks.as_ref().map(|chunks| chunks.next()).transpose()? {
            Some(Next::Chunk(rendered)) => return Ok(Some(rendered)),
            Some(Next::End) => return Ok(None),
            Some(Next::GivenUp) => self.restart(),
            None => {}
        }
        self.share.records.next_rendered(&mut self.walk, self.end, max_weight)
    }

    fn render_ahead(&mut self) {
        if let (Some(chunks), Some(current), false) = (&self.chunks, &self.rendered, self.has_asked_ahead)
            && current.untaken_len() <= chunks.lead() + current.head_len()
        {
            self.has_asked_ahead = true;
            chunks.render_ahead_of(current);
        }
    }

    /// Goes on with measured blocks, after the last merged record.
    fn restart(&mut self) {
        self.chunks = None;
        self.walk = RecordWalk::from(self.next);
    }
}
