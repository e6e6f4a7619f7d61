//! Finds one record by its offset, and damage in a range of offsets.

use crate::format::record::Record;
use crate::log::LogError;
use crate::units::Offset;
use crate::view::error::{ViewError, damaged};
use crate::view::files::measuring::Goal;
use crate::view::formats::format::Format;
use crate::view::formats::record_json::RecordPlace;
use crate::view::records::snapshot::Snapshot;
use crate::view::scope::CorruptBytes;

impl Snapshot {
    /// Calls `visit` with the record at `offset`. Returns `None` if there is no visible record: the offset is outside
    /// of the log, or belongs to a control record or to a record that compaction has removed.
    ///
    /// # Errors
    /// If the log can't be read. [`ViewError::Damaged`] if damage may have destroyed the record, with `on_damage=error`.
    pub fn record<T>(
        &self,
        offset: Offset,
        visit: impl FnOnce(&Record<'_>, &RecordPlace<'_>) -> T,
    ) -> Result<Option<T>, ViewError> {
        self.record_for(offset, None, visit)
    }

    /// Like [`Self::record`], for a caller that renders the record in `format`.
    pub(crate) fn record_for<T>(
        &self,
        offset: Offset,
        format: Option<Format>,
        visit: impl FnOnce(&Record<'_>, &RecordPlace<'_>) -> T,
    ) -> Result<Option<T>, ViewError> {
        if offset < self.start()? || offset >= self.limit() || offset >= self.bound() {
            return self.obey(self.gaps_around(&(offset..offset.next()))?).map(|()| None);
        }
        self.check_uploads(offset..offset.next())?;
        let shown = self.record_at(offset, format, visit)?;
        if shown.is_none() {
            self.check_for_damage(offset, offset.next())?;
            self.check_losses(&(offset..offset.next()))?;
        }
        Ok(shown)
    }

    /// Like [`Self::record_for`], without checking bounds and damage.
    pub(in crate::view) fn record_at<T>(
        &self,
        offset: Offset,
        format: Option<Format>,
        visit: impl FnOnce(&Record<'_>, &RecordPlace<'_>) -> T,
    ) -> Result<Option<T>, LogError> {
        let Some(found) = self.partition.find_among(self.segments()?, offset)? else { return Ok(None) };
        let mut visit = Some(visit);
        let shown = self.with_records(&found, format, offset..offset.next(), |records, place| {
            Some(visit.take()?(&records.last()?, place))
        })?;
        Ok(shown.flatten())
    }

    /// Obeys `on_damage` for the corrupt bytes between the offsets `from` and `to`. This may read those offsets.
    pub(crate) fn check_for_damage(&self, from: Offset, to: Offset) -> Result<(), ViewError> {
        if self.scope.skips_faults() { Ok(()) } else { self.check_damage(from, to) }
    }

    /// Like [`Self::check_for_damage`], for offsets that were read before. A sound log is not read again.
    pub(super) fn check_known_damage(&self, from: Offset, to: Offset) -> Result<(), ViewError> {
        if self.problems.is_empty() { Ok(()) } else { self.check_for_damage(from, to) }
    }

    /// Reads the offsets from `from` to `to`, and obeys `on_damage` for their damage.
    pub(super) fn check_damage(&self, from: Offset, to: Offset) -> Result<(), ViewError> {
        for segment in self.segments_in(from..to)? {
            let segment = &segment?;
            let map = self.segment_map_near(segment, None, from)?;
            map.measure_until(self, None, Goal::Offset(to))?;
            // Measuring has logged the damage.
            let mut next = Offset(i64::MIN);
            let fails_in = |corrupt| CorruptBytes(corrupt).lie_in(&(from..to)) && self.stops_at_damage();
            for block in map.blocks() {
                if block.is_after_damage() && fails_in(next..block.base()) {
                    return Err(damaged(&map.segment, block.base()));
                }
                next = block.last().next();
            }
            if map.ends_damaged() && fails_in(next..segment.next_segment_offset()) {
                return Err(damaged(&map.segment, segment.next_segment_offset()));
            }
        }
        Ok(())
    }
}
