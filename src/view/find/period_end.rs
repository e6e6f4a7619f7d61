//! Decides where to stop reading a live cluster or a bucket for the records of a period.
//!
//! A broker finds the first record of a period, but a late one may be anywhere after it. Finding all of them would download the
//! rest of the log. So the search ends after some batches in a row that are all later than the period. The result depends only
//! on the log, never on how it was cut into fetches.

use std::ops::Range;

use crate::format::batch::Batch;
use crate::log::LogError;
use crate::log::batches::scan::Step;
use crate::log::segment::Segment;
use crate::units::{Offset, Period};
use crate::view::records::snapshot::Snapshot;
use crate::view::records::visible::BatchReader;

/// The search ends after this many bytes of later batches.
const LATER_BYTES: u64 = 256 * 1024;
/// Until a record of the period was found, they must also be this many. A producer's clock may have been ahead.
const LATER_BATCHES: u64 = 4;

/// The state of the search.
#[derive(Debug, Clone, Copy)]
pub(super) struct PeriodEnd {
    pub(super) period: Period,
    has_record: bool,
    /// The later batches in a row: their number and their bytes.
    later: (u64, u64),
    found: Option<Offset>,
}

impl PeriodEnd {
    /// Begins at the first record at or after the period's start.
    pub(super) const fn new(period: Period) -> Self {
        Self { period, has_record: false, later: (0, 0), found: None }
    }

    /// Begins right after a record of the period.
    pub(super) const fn after_record(period: Period) -> Self {
        Self { has_record: true, ..Self::new(period) }
    }

    /// The offset at which the search has ended.
    pub(super) const fn found(&self) -> Option<Offset> {
        self.found
    }

    /// Continues with the batches of a segment that have these offsets. Returns where the search ends, if that is among them.
    pub(super) fn scan(
        &mut self,
        snapshot: &Snapshot,
        segment: &Segment,
        offsets: Range<Offset>,
    ) -> Result<Option<Offset>, LogError> {
        let reader = BatchReader::new(snapshot, segment, None);
        let mut scanner = segment.scan_near(offsets.start)?;
        while self.found.is_none() {
            let batch = match scanner.step().map_err(|error| segment.error(error))? {
                Step::Batch { batch, .. } if batch.header.last_offset.next() >= offsets.end => break,
                Step::Batch { batch, .. } if batch.header.last_offset >= offsets.start => batch,
                Step::Batch { .. } | Step::Damage(_) => continue,
                Step::End(_) => break,
            };
            self.has_record |= self.period.contains(batch.header.max_timestamp);
            let (count, bytes) = self.later;
            self.later = if self.is_later(&reader, &batch)? {
                (count + 1, bytes + batch.bytes.len() as u64)
            } else {
                (0, 0)
            };
            if self.later.1 >= LATER_BYTES && (self.has_record || self.later.0 >= LATER_BATCHES) {
                self.found = Some(batch.header.last_offset.next());
            }
        }
        Ok(self.found)
    }

    /// Whether all records of a batch are later than the period.
    fn is_later(&mut self, reader: &BatchReader<'_>, batch: &Batch<'_>) -> Result<bool, LogError> {
        if batch.header.max_timestamp < self.period.to {
            return Ok(false);
        }
        let visited = reader.view.shared.with_workspace(|workspace| {
            reader.visit(batch, &mut workspace.decoder, |records| {
                records.fold(true, |is_later, record| {
                    self.has_record |= self.period.contains(record.timestamp);
                    is_later && record.timestamp >= self.period.to
                })
            })
        })?;
        Ok(visited.result.unwrap_or(visited.damage.is_none()))
    }
}
