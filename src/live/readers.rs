//! The places at which a partition is read.

use std::collections::VecDeque;
use std::ops::Range;

use crate::live::wants::Want;
use crate::units::Offset;

/// The number of readers of one partition whose place is remembered.
const REMEMBERED: usize = 8;

/// The places at which a partition was read last.
#[derive(Debug, Default)]
pub(super) struct Readers(pub(super) VecDeque<Reader>);

#[derive(Debug)]
pub(super) struct Reader {
    /// The offsets of the run that it reads. Before the first one, the range is empty and at the offset that it wants.
    pub(super) run: Range<Offset>,
    pub(super) until: Offset,
    /// The bytes of the runs that it has come to.
    pub(super) read_bytes: u64,
    pub(super) fetch_bytes: u64,
    pub(super) max_fetch_bytes: u64,
    /// The value of [`Shared::entered_runs`](super::shared::Shared::entered_runs) when it came to its run.
    pub(super) entered: u64,
    /// About so many runs of all partitions are read for each one of its own.
    pub(super) side_by_side: u64,
    /// Whether it reads other partitions side by side, and none of them has needed a second run yet.
    pub(super) is_in_step: bool,
}

impl Readers {
    /// Returns the reader that has come to an offset, or is in its run.
    pub(super) fn at(&mut self, offset: Offset) -> Option<&mut Reader> {
        let arriving = self.0.iter().rposition(|reader| reader.run.end == offset);
        let index = arriving.or_else(|| self.0.iter().rposition(|reader| reader.run.contains(&offset)))?;
        self.0.get_mut(index)
    }

    pub(super) fn add(&mut self, reader: Reader) {
        if self.0.len() == REMEMBERED {
            self.0.pop_front();
        }
        self.0.push_back(reader);
    }
}

impl Reader {
    pub(super) fn new(offsets: &Range<Offset>, first_bytes: u64, max_fetch_bytes: u64) -> Self {
        let (run, fetch_bytes) = (offsets.start..offsets.start, first_bytes.min(max_fetch_bytes));
        Self {
            run,
            until: offsets.end,
            read_bytes: 0,
            fetch_bytes,
            max_fetch_bytes,
            entered: 0,
            side_by_side: 0,
            is_in_step: false,
        }
    }

    /// Returns the want for the second run, once. The search for a marker needs that run before the other readers have begun.
    pub(super) fn leave_step(&mut self) -> Option<Want> {
        let runs = if self.run.is_empty() { 2 } else { 1 };
        let want = std::mem::take(&mut self.is_in_step).then(|| self.want())?;
        Some(Want { bytes: runs * want.bytes, ..want })
    }

    /// Returns the want for the records after the reader's run.
    pub(super) fn want(&self) -> Want {
        let bytes = self.read_bytes.clamp(self.fetch_bytes, 2 * self.fetch_bytes);
        Want::ahead(self.run.end..self.until, bytes, self.fetch_bytes)
    }
}
