//! Tells by its indexes that a log was cut. The log itself doesn't show a cut between two batches.
//!
//! An index may be damaged, or belong to another log. So it counts only if it fits the batches that are left.

use crate::format::index::TIME_ENTRY_LEN;
use crate::format::names::FileType;
use crate::log::batches::scan::Tail;
use crate::log::segment::nearby::IndexReader;
use crate::log::segment::{Segment, time_hint};
use crate::units::Offset;

/// The number of entries behind the cut that have to be in order.
const CHECKED_ENTRIES: usize = 64;
/// The longest time from the last batch that is left to a lost one. Random bytes hardly ever give a time in this span.
const MAX_LOST_SPAN_MS: i64 = 366 * 24 * 3600 * 1000;
/// Without an offset index, a look-up would read whole segments that it doesn't need.
const MAX_READ_FOR_END: u64 = 4 << 20;

impl Segment {
    /// Returns an offset that the log has reached, if an index lists batches behind its last one.
    pub(in crate::log) fn indexed_lost_end(&self) -> Option<Offset> {
        self.lost_end_by_offset_index().or_else(|| self.lost_end_by_time_index())
    }

    /// Like [`Self::indexed_lost_end`], without reading the time index.
    pub(in crate::log) fn lost_end_by_offset_index(&self) -> Option<Offset> {
        let (file, index_len) = self.open_beside(FileType::OffsetIndex)?;
        let mut index = IndexReader::new(&file, index_len);
        let used = self.count_entries(&mut index, |_, _| true);
        let (last_offset, last_position) = index.entry(used.checked_sub(1)?)?;
        // A broker writes the log first, so the length is read last.
        if self.written_len()? > last_position {
            return None;
        }
        let end = self.end().ok()?;
        let kept = self.count_entries(&mut index, |_, position| position < end.position.0);
        if let Some(last_kept) = kept.checked_sub(1) {
            self.step_behind(&mut self.scan(self.start()).ok()?, &index.hint(last_kept)?).ok()??;
        }
        let lost: Vec<_> =
            (kept..used).take(CHECKED_ENTRIES).map(|number| index.entry(number)).collect::<Option<_>>()?;
        let continues_log = self.base.plus(lost.first()?.0) >= end.next_offset;
        let is_in_order = lost.is_sorted_by(|one, next| one.0 < next.0 && one.1 < next.1);
        (continues_log && is_in_order).then(|| self.base.plus(last_offset).next())
    }

    /// A broker ends the time index with the newest record when it closes a segment. The offset index may end some batches before.
    fn lost_end_by_time_index(&self) -> Option<Offset> {
        let (index, len) = self.open_beside(FileType::TimeIndex)?;
        let last = time_hint::entry(&index, (len / TIME_ENTRY_LEN as u64).checked_sub(1)?)?;
        let offset = self.base.plus(last.relative_offset().into());
        let end = self
            .end_within(MAX_READ_FOR_END)
            .ok()?
            .filter(|end| end.next_offset <= offset && !matches!(end.tail, Tail::Bad(_)))?;
        let is_next_in_time = end.last_timestamp.map_or(self.len == 0, |kept| {
            (1..=MAX_LOST_SPAN_MS).contains(&last.timestamp().0.saturating_sub(kept.0))
        });
        is_next_in_time.then(|| offset.next())
    }

    /// Returns the length without the zeros of a preallocated log.
    fn written_len(&self) -> Option<u64> {
        if self.is_active()
            && let Tail::Zero(zeros) = self.end().ok()?.tail
        {
            return Some(zeros.position.0);
        }
        self.open().ok().map(|(_, len)| len)
    }
}
