//! Searches beyond a range of time for its late records.
//!
//! The offsets of a plan end at the first record that is later than the range. Its last piece reads on, by the rule of
//! [`period_end`](crate::view::find::period_end). A caller that needs the end before it reads calls [`fix_ends`](super::late_ends::fix_ends).

use std::ops::Range;
use std::sync::Arc;

use crate::format::batch::{Batch, Decoder};
use crate::log::LogError;
use crate::log::gap::Gap;
use crate::units::Offset;
use crate::view::find::period_end::{BatchTimes, PeriodEnd, PeriodSearch};
use crate::view::records::partition_view::PartitionView;
use crate::view::records::visible::BatchReader;

/// The part of a log behind a range of time.
#[derive(Debug)]
pub(crate) struct Beyond {
    /// From the first later record to the end of the log.
    pub(crate) offsets: Range<Offset>,
    /// `None` if all of these offsets are read.
    pub(super) search: Option<PeriodSearch>,
}

/// A piece's part in a search that may end before the log does.
#[derive(Debug)]
pub(super) struct LateSearch {
    search: Arc<PeriodSearch>,
    /// The offsets of [`Beyond`]. Only the last piece has any of them.
    pub(super) beyond: Range<Offset>,
    end: PeriodEnd,
    /// The batches of the last turn. They wait until all earlier pieces are done.
    passed: Vec<BatchTimes>,
    /// A turn may end within a batch, and the next one reads it again.
    next: Offset,
}

impl LateSearch {
    pub(super) fn new(Beyond { offsets, search }: Beyond) -> Option<Self> {
        let search = Arc::new(search?);
        Some(Self { search, beyond: offsets, end: PeriodEnd::default(), passed: Vec::new(), next: Offset(0) })
    }

    /// Returns the part of the next piece.
    pub(super) fn sequel(&self) -> Self {
        Self { search: self.search.clone(), beyond: self.beyond.clone(), passed: Vec::new(), ..*self }
    }

    /// The offset at which the search has ended.
    pub(super) const fn found(&self) -> Option<Offset> {
        self.end.found()
    }

    /// Takes the next batch. Returns whether all of its records are later than the range.
    pub(super) fn pass(
        &mut self,
        reader: &BatchReader<'_>,
        batch: &Batch<'_>,
        decoder: &mut Decoder,
    ) -> Result<bool, LogError> {
        let end = batch.header.last_offset.next();
        if end <= self.next || end >= self.beyond.end {
            return Ok(false);
        }
        let times = self.search.times_of(reader.view, reader.segment, batch, decoder)?;
        self.next = end;
        self.end.pass(&self.search, &times);
        self.passed.push(times);
        Ok(times.is_later)
    }

    /// Returns the fault of a search that has ended. Call it after each turn, in the order of the log.
    pub(super) fn judge_turn(&mut self, view: &PartitionView) -> Option<Gap> {
        std::mem::take(&mut self.passed).iter().for_each(|times| self.search.note_lateness(times));
        self.search.conclude(view, self.end, self.beyond.end)
    }
}
