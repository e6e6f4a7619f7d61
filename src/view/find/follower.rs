//! Reads the new records of one partition, each exactly once.
//!
//! A follower reads one batch after the other. It never goes back, and needs no measuring, so its cost depends only on
//! the number of new records. When the log changes, it continues in the next segment after a roll, and in the new file
//! after a compaction. If the last record that it returned is no longer in the log, or if the next one was deleted, it
//! fails. So it never skips records silently, and never mixes old and new ones.

use std::io;
use std::sync::Arc;

use crate::format::batch::{Batch, Header};
use crate::log::LogError;
use crate::log::batches::scan::{Start, Tail};
use crate::log::partition::{Continuity, LocatedBatch, Partition};
use crate::log::segment::Segment;
use crate::units::{LeaderEpoch, Offset, Position};
use crate::view::caches::rendered::Rendered;
use crate::view::error::{ViewError, damaged};
use crate::view::find::passing::Filter;
use crate::view::formats::format::Format;
use crate::view::records::partition_view::PartitionView;
use crate::view::records::scan::{Found, Scan};
use crate::view::records::snapshot::Snapshot;
use crate::view::records::visible::{BatchReader, Visited};
use crate::view::scope::Isolation;

/// How many bytes of the source are read before other threads get a turn.
const STEP_BYTES: u64 = 4 * 1024 * 1024;
/// How many bytes are rendered at once, roughly.
const FOUND_BYTES: usize = 128 * 1024;

/// The position of a reader in a partition.
#[derive(Debug)]
pub(super) struct Follower {
    view: Arc<PartitionView>,
    isolation: Isolation,
    format: Format,
    filter: Filter,
    /// The next offset to return.
    next: Offset,
    at: Option<NextBatch>,
    last: Option<LastBatch>,
    continuity: Continuity,
}

/// The position at which the next batch begins.
#[derive(Debug)]
struct NextBatch {
    segment: Arc<Segment>,
    start: Start,
}

/// The last batch that was read. If its segment is replaced, the batch must still be in the log.
#[derive(Debug, Clone, Copy)]
struct LastBatch {
    offset: Offset,
    epoch: Option<LeaderEpoch>,
    crc: u32,
    /// Whether a broker could still remove the batch by truncating the log.
    was_active: bool,
}

/// The result of looking for new records.
#[derive(Debug)]
pub(super) enum NewRecords {
    /// New records.
    Records(Rendered),
    /// None so far, but the search isn't finished.
    NotYet,
    /// There are no new records yet.
    Nothing,
}

impl Follower {
    /// Returns the records of `view` that pass `filter`, beginning with the offset `next`.
    pub(super) fn new(
        view: Arc<PartitionView>,
        isolation: Isolation,
        format: Format,
        filter: Filter,
        next: Offset,
    ) -> Self {
        let continuity = Continuity::new(&view.partition);
        Self { view, isolation, format, filter, next, at: None, last: None, continuity }
    }

    /// Looks for the next records.
    ///
    /// # Errors
    /// [`LogError::Stale`] if the log was replaced since the last record. [`ViewError::Damaged`] at damage, if the
    /// mount is configured to report it. Also if the log can't be read.
    pub(super) fn find_next(&mut self) -> Result<NewRecords, ViewError> {
        let mut found = self.view.shared.queue();
        loop {
            // Each segment needs a new snapshot, since there may be more records now.
            let snapshot = self.view.snapshot(self.isolation);
            let reached =
                snapshot.map_err(ViewError::from).and_then(|now| self.read_segment(&now, &mut found));
            match reached {
                Ok(Stop::NextSegment) => {}
                // Records that were found before an error are returned first. The next call fails.
                _ if !found.is_empty() => return Ok(NewRecords::Records(found)),
                Ok(Stop::Enough) => return Ok(NewRecords::NotYet),
                Ok(Stop::End | Stop::Limit) => return Ok(NewRecords::Nothing),
                Err(error) => return Err(error),
            }
        }
    }

    /// Adds the partition's path to an error of reading rendered records.
    pub(super) fn error(&self, error: io::Error) -> LogError {
        LogError::io(self.view.partition.origin.path(), "read", error)
    }

    /// Continues in the current segment.
    fn read_segment(&mut self, snapshot: &Snapshot, found: &mut Rendered) -> Result<Stop, ViewError> {
        // The segments are listed before reading, so that a segment which is sealed by then is read to its end.
        let Some(segment) = self.place(snapshot.segments()?)? else { return Ok(Stop::End) };
        // Checked before reading, since the segment may get more records and be sealed meanwhile.
        let was_sealed = !segment.is_active();
        match self.read(snapshot, &segment, found)? {
            Stop::End if was_sealed => {
                self.next = self.next.max(segment.next_segment_offset());
                self.at = None;
                Ok(Stop::NextSegment)
            }
            // This fails if the cluster refuses to send new records.
            Stop::End if self.view.partition.makes_segments() => {
                self.view.partition.fetch_segment(self.next..Offset(i64::MAX))?;
                Ok(Stop::End)
            }
            reached => Ok(reached),
        }
    }

    /// Returns the segment in which to continue; `None` if there is none yet.
    fn place(&mut self, segments: &[Arc<Segment>]) -> Result<Option<Arc<Segment>>, ViewError> {
        let known = self.at.as_ref().map(|place| &place.segment);
        let is_listed = known.is_some_and(|segment| {
            let found = segments.binary_search_by_key(&segment.base, |listed| listed.base);
            found.is_ok_and(|at| segments.get(at).is_some_and(|listed| listed.uid == segment.uid))
        });
        if !is_listed {
            let was_replaced = known.is_some();
            self.at = self.find(segments, was_replaced)?;
        }
        self.continuity.check(&self.view.partition, self.next)?;
        Ok(self.at.as_ref().map(|place| place.segment.clone()))
    }

    /// Finds the position of the next offset.
    fn find(&self, segments: &[Arc<Segment>], was_replaced: bool) -> Result<Option<NextBatch>, ViewError> {
        let Some(first) = segments.first() else { return Ok(None) };
        let segment = match self.view.partition.makes_segments() {
            // A cluster reports its truncations, so the last batch needn't be compared.
            true => self.view.partition.fetch_segment(self.next..Offset(i64::MAX))?,
            false if first.min_offset() > self.next || was_replaced && !self.goes_on()? => {
                return Err(LogError::Stale { path: first.path.clone() }.into());
            }
            false => segments.get(Partition::holder(segments, self.next)?).cloned(),
        };
        let Some(segment) = segment else { return Ok(None) };
        Ok(Some(NextBatch { start: segment.start_near(self.next)?, segment }))
    }

    /// Whether the log still continues from the last record that was returned.
    fn goes_on(&self) -> Result<bool, LogError> {
        if self.view.partition.log_end()? < self.next {
            return Ok(false);
        }
        let Some(last) = self.last else { return Ok(true) };
        let found = self.view.partition.find(last.offset)?;
        let Some(LocatedBatch { header, .. }) =
            found.filter(|found| found.header.first_known() <= last.offset)
        else {
            // Compaction removes whole batches, but only from sealed segments. Retention deletes from the front, and
            // rolls the active segment before it deletes that.
            return Ok(!last.was_active || self.view.partition.first_on_disk()? > last.offset);
        };
        Ok(header.leader_epoch == last.epoch && (header.crc == last.crc || !last.was_active))
    }

    /// Reads a segment from the current position on.
    fn read(
        &mut self,
        snapshot: &Snapshot,
        segment: &Arc<Segment>,
        found: &mut Rendered,
    ) -> Result<Stop, ViewError> {
        let Some(place) = &self.at else { return Ok(Stop::End) };
        // Checked before the length, for the same reason.
        let start = Start { next_segment_offset: segment.next_segment_offset(), ..place.start };
        let (file, len) = segment.open()?;
        if start.position.0 >= len {
            return Ok(Stop::End);
        }
        let limit = snapshot.bound().min(snapshot.limit());
        let reader = snapshot.reader(segment, Some(self.format))?.within(self.next..limit);
        let mut scan = Scan::new(&reader, segment.scanner(file, len, start));
        loop {
            let step = scan.step(|batch, position| self.take(&reader, batch, position, found))?;
            let fails = self.view.scope.fail_on_damage;
            match step.found {
                Found::Batch(taken) => taken?,
                Found::Damage(damage) if fails => return Err(damaged(segment, damage.expected)),
                Found::Damage(_) => {}
                Found::Limit => return Ok(Stop::Limit),
                Found::End(Tail::Torn(_) | Tail::Bad(_)) if fails && start.is_sealed() => {
                    return Err(damaged(segment, segment.next_segment_offset()));
                }
                Found::End(_) => return Ok(Stop::End),
            }
            self.at = Some(NextBatch { segment: segment.clone(), start: step.after });
            if found.len() >= FOUND_BYTES || step.after.position.since(start.position) >= STEP_BYTES {
                return Ok(Stop::Enough);
            }
        }
    }

    /// Renders the records of a batch that pass the filter, and adds them to `found`.
    fn take(
        &mut self,
        reader: &BatchReader<'_>,
        batch: &Batch<'_>,
        position: Position,
        found: &mut Rendered,
    ) -> Result<(), ViewError> {
        let Header { last_offset: offset, leader_epoch: epoch, crc, .. } = batch.header;
        self.last = Some(LastBatch { offset, epoch, crc, was_active: reader.segment.is_active() });
        if offset < self.next {
            return Ok(());
        }
        let (shared, mut rendered) = (&self.view.shared, self.view.shared.queue());
        let Visited { result, damage } = shared.with_workspace(|workspace| {
            if self.format.is_of_batches() {
                let result =
                    Some(rendered.push_batch(batch, reader.batch_output(batch, position, workspace)?));
                return Ok(Visited { result, damage: None });
            }
            reader.optimistically(|reader| {
                rendered = shared.queue();
                reader.visit(batch, &mut workspace.decoder, |records| {
                    let mut passing = records.filter(|record| self.filter.passes(record));
                    passing.try_for_each(|record| {
                        rendered.push_record(&self.view.renderer, self.format, &record)
                    })
                })
            })
        })?;
        if let Some(damage) = damage {
            let first = batch.header.first_known();
            reader.note(damage, (position, position.plus(batch.bytes.len() as u64)), first);
            if self.view.scope.fail_on_damage {
                return Err(damaged(reader.segment, first));
            }
        }
        if let Some(pushed) = result {
            shared.counts.rendered_bytes.add(rendered.len() as u64);
            pushed.and_then(|()| found.append(rendered)).map_err(|error| reader.error(error))?;
        }
        self.next = offset.next();
        Ok(())
    }
}

/// Why reading stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stop {
    /// Enough was read for one call.
    Enough,
    /// The end of the log was reached.
    End,
    /// The next batch isn't visible yet: its transaction is open, or it isn't replicated.
    Limit,
    /// The segment has ended, and another one follows.
    NextSegment,
}
