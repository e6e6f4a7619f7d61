//! The offsets of a batch that have a record. Missing ones show that the cleaner has been at work.

use std::ops::Range;

use crate::format::batch::{Batch, Decoder, Header, Limits};
use crate::units::Offset;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Occupancy {
    pub(crate) first: Offset,
    pub(crate) last: Offset,
    pub(crate) records: i64,
}

impl Occupancy {
    /// Returns `None` for a compressed message set, whose header has only the last offset.
    pub(crate) fn of_header(header: &Header) -> Option<Self> {
        Some(Self {
            first: header.base_offset?,
            last: header.last_offset,
            records: header.record_count?.into(),
        })
    }

    /// Decompresses a message set. Returns `None` if none of its messages can be read.
    pub(crate) fn of(batch: &Batch<'_>, decoder: &mut Decoder, limits: &Limits) -> Option<Self> {
        Self::of_header(&batch.header).or_else(|| {
            let mut readable = batch.readable_records(decoder, limits).ok()?.flatten();
            let first = readable.next()?.offset;
            let records = i64::try_from(readable.count()).ok()?.checked_add(1)?;
            Some(Self { first, last: batch.header.last_offset, records })
        })
    }

    pub(crate) fn is_thinned(self) -> bool {
        self.first.plus(self.records) <= self.last
    }

    /// Whether offsets are missing in the batch, or between the start of `wanted` and the batch.
    pub(crate) fn lacks_offsets(self, wanted: Range<Offset>) -> bool {
        self.first.min(wanted.end) > wanted.start || self.first < wanted.end && self.is_thinned()
    }

    /// Returns the last offset that has no record, in the batch or between `expected` and the batch. A count doesn't tell which of its
    /// offsets that is, so the batch's last offset stands in.
    pub(crate) fn last_missing(self, expected: Offset) -> Option<Offset> {
        if self.is_thinned() {
            return Some(self.last);
        }
        (self.first > expected).then(|| self.first.plus(-1))
    }
}
