//! Reads ahead of a reader, to the markers of the transactions that it meets.
//!
//! A batch shares the outcome of its producer's next marker. So a search begins at the batch, needs no index, and costs as much as
//! the transaction is long. It goes on where it has stopped, so a sequential reader causes about one more pass.

use std::sync::Arc;

use crate::format::batch::Decoder;
use crate::log::LogError;
use crate::log::batches::scan::{Start, Step, Tail};
use crate::log::partition::Partition;
use crate::log::segment::{Segment, SegmentUid};
use crate::log::transactions::events::TxnEvent;
use crate::log::transactions::outcomes::{Outcome, TransactionOutcomes};
use crate::units::{Offset, ProducerId};

/// Each thread that reads the partition needs a search of its own.
const KEPT_SEARCHES: usize = 32;
const STEP_BYTES: u64 = 256 * 1024;

/// The searches in one partition. The last one was used last.
#[derive(Debug, Default)]
pub(super) struct Searches {
    all: Vec<Search>,
    generation: u64,
    /// Counts the transactions that the partition's notes have in doubt as aborted.
    noted: Option<Arc<TransactionOutcomes>>,
}

/// Says whether a transaction is still open at the log's end. It spares the rest of the log after a long search.
pub(super) type IsOpenAtEnd<'a> = dyn FnMut() -> Result<bool, LogError> + 'a;

#[derive(Debug)]
struct Search {
    /// The search answers for the batches of this segment, from the offset `from` on.
    origin: SegmentUid,
    from: Offset,
    outcomes: TransactionOutcomes,
    /// The segment of `at`, once the search has left its origin.
    later: Option<Arc<Segment>>,
    at: Start,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reached {
    EndOfStep,
    NextSegment,
    EndOfLog,
    /// A marker may be lost here.
    Gap,
}

impl Searches {
    /// Returns the outcome of the transactional batch at `offset`. `None` if its marker may be in corrupt bytes or in a hole.
    pub(super) fn outcome(
        &mut self,
        partition: &Partition,
        segment: &Segment,
        (producer, offset): (ProducerId, Offset),
        is_open_at_end: &mut IsOpenAtEnd<'_>,
    ) -> Result<Option<Outcome>, LogError> {
        if std::mem::replace(&mut self.generation, partition.generation()) != self.generation {
            self.all.clear();
            self.noted = None;
        }
        let noted = match &self.noted {
            Some(noted) => noted,
            None => self
                .noted
                .insert(Arc::<TransactionOutcomes>::default().hiding(&partition.own_notes()?.in_doubt)),
        };
        if noted.is_aborted(producer, offset) {
            return Ok(Some(Outcome::Unknown));
        }
        // A search that fails is dropped.
        let mut search = self.take_nearest(segment, offset)?;
        let outcome = search.outcome(partition, segment, (producer, offset), is_open_at_end)?;
        if self.all.len() == KEPT_SEARCHES {
            self.all.remove(0);
        }
        self.all.push(search);
        Ok(outcome)
    }

    fn take_nearest(&mut self, segment: &Segment, offset: Offset) -> Result<Search, LogError> {
        let may_serve = |search: &Search| search.origin == segment.uid && search.from <= offset;
        let has_passed = |search: &Search| may_serve(search) && offset <= search.outcomes.scanned_to;
        if let Some(index) = self.all.iter().rposition(has_passed) {
            return Ok(self.all.remove(index));
        }
        let at = segment.start_near(offset)?;
        let is_near =
            |search: &Search| may_serve(search) && search.at.position.plus(STEP_BYTES) >= at.position;
        Ok(match self.all.iter().rposition(is_near) {
            Some(index) => self.all.remove(index),
            None => Search {
                origin: segment.uid,
                from: at.expected.min(offset),
                outcomes: TransactionOutcomes::default(),
                later: None,
                at,
            },
        })
    }
}

impl Search {
    fn outcome(
        &mut self,
        partition: &Partition,
        origin: &Segment,
        (producer, offset): (ProducerId, Offset),
        is_open_at_end: &mut IsOpenAtEnd<'_>,
    ) -> Result<Option<Outcome>, LogError> {
        let mut reached = Reached::EndOfStep;
        let mut passed_segments = 0;
        loop {
            let known = (offset < self.outcomes.scanned_to).then(|| self.outcomes.of(producer, offset));
            match (known, reached) {
                (Some(Outcome::Committed | Outcome::Aborted), _) | (Some(_), Reached::EndOfLog) => {
                    return Ok(known);
                }
                (Some(_), Reached::Gap) => return Ok(None),
                // The batch that the reader has seen is gone.
                (None, Reached::NextSegment | Reached::EndOfLog | Reached::Gap) => {
                    return Err(origin.stale());
                }
                (Some(_), Reached::NextSegment) => {
                    passed_segments += 1;
                    if passed_segments == 2 && is_open_at_end()? {
                        return Ok(known);
                    }
                }
                (_, Reached::EndOfStep) => {}
            }
            let later = self.later.clone();
            reached = self.read_on(partition, later.as_deref().unwrap_or(origin), offset)?;
        }
    }

    /// Reads one step. Damage before the offset `wanted` is no concern of its transaction.
    fn read_on(
        &mut self,
        partition: &Partition,
        segment: &Segment,
        wanted: Offset,
    ) -> Result<Reached, LogError> {
        let start = segment.resume(Some(self.at));
        let mut scanner = segment.scan(start)?.expecting(STEP_BYTES);
        let mut decoder = Decoder::default();
        while self.at.position.since(start.position) < STEP_BYTES {
            let valid = match scanner.step().map_err(|error| segment.error(error))? {
                Step::Batch { batch, .. } => TxnEvent::of(&batch, &mut decoder, &segment.limits())
                    .ok()
                    .map(|event| (event, batch.header.last_offset)),
                Step::Damage(_) => None,
                // The next segment is opened only for a transaction that reaches it.
                Step::End(_) if self.at.position != start.position => break,
                Step::End(tail) => return self.pass_end(partition, segment, start, &tail),
            };
            match valid {
                Some((event, last_offset)) => {
                    event.inspect(|event| self.outcomes.apply(event));
                    self.outcomes.scanned_to = last_offset.next();
                }
                None if self.outcomes.scanned_to <= wanted => {
                    self.outcomes = TransactionOutcomes::default();
                    self.from = wanted;
                }
                None => return Ok(Reached::Gap),
            }
            self.at = scanner.at();
        }
        Ok(Reached::EndOfStep)
    }

    fn pass_end(
        &mut self,
        partition: &Partition,
        own: &Segment,
        end: Start,
        tail: &Tail,
    ) -> Result<Reached, LogError> {
        let segments = partition.segments()?;
        let is_listed =
            segments.get(Partition::floor(&segments, own.base)).is_some_and(|one| one.uid == own.uid);
        if !end.is_sealed() {
            return match own.is_active() {
                true if is_listed => Ok(Reached::EndOfLog),
                true => Err(own.stale()),
                false => Ok(Reached::EndOfStep),
            };
        }
        let next = segments.get(segments.partition_point(|one| one.base <= own.base));
        // An open file may keep a segment that is gone. Markers behind it may be gone too.
        let next = next.filter(|next| is_listed || next.min_offset() == end.next_segment_offset);
        let next = next.ok_or_else(|| own.stale())?;
        let may_lack_marker = end.expected < end.next_segment_offset
            && (*tail != Tail::Clean || partition.hole_behind(own)?.is_some_and(|hole| hole.is_fault()));
        if may_lack_marker || next.is_tiered() && partition.compare_uploads(own.base..next.base.next())? {
            return Ok(Reached::Gap);
        }
        self.at = next.start();
        self.later = Some(next.clone());
        Ok(Reached::NextSegment)
    }
}
