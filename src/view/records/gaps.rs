//! The verdict on whether a range of a partition's offsets is whole.
//!
//! A reader meets damage and holes on its way, so a sound log costs no extra read. [`Snapshot::gaps_around`] has the gaps that
//! no reader meets. Its range is the one that the user has asked for, which may reach beyond the log.

use std::ops::Range;

use crate::log::LogError;
use crate::log::gap::{Cause, Gap, Warnings};
use crate::log::problem::Kind;
use crate::log::segment::Segment;
use crate::log::source::Bound;
use crate::units::{Offset, Timestamp};
use crate::view::error::ViewError;
use crate::view::records::isolation::TransactionState;
use crate::view::records::partition_view::PartitionView;
use crate::view::records::snapshot::Snapshot;
use crate::view::scope::{OnDamage, Scope};

impl Scope {
    /// Whether a read fails at this gap.
    pub(crate) const fn fails_at(self, gap: &Gap) -> bool {
        self.stops_at_faults() && gap.is_fault()
    }

    /// Obeys `on_damage` for gaps, and names those that the read passes.
    pub(crate) fn check(self, gaps: Vec<Gap>, warnings: &Warnings) -> Result<(), ViewError> {
        // A file ends before an incomplete last batch, which may still be written. A lost end is a gap of its own.
        for gap in gaps.into_iter().filter(|gap| !gap.is_torn_end()) {
            if gap.is_fault() && self.stops_here(warnings) {
                return Err(ViewError::Incomplete(Box::new(gap)));
            }
            // The partition's problems have logged a gap with a position.
            if gap.problem.len == 0 {
                warnings.add(&gap);
            }
        }
        Ok(())
    }

    /// Decides about a fault that concerns the answer. Every reader asks here, so that none passes a fault unnoticed.
    fn stops_here(self, warnings: &Warnings) -> bool {
        if self.on_damage == OnDamage::Report {
            warnings.pass_fault();
        }
        self.stops_at_faults()
    }
}

impl PartitionView {
    /// Obeys `on_damage` for corrupt bytes or a hole that a read has reached. Returns whether the read has to fail.
    pub(in crate::view) fn stops_at_damage(&self) -> bool {
        self.problems.note_failure();
        self.scope.stops_here(&self.shared.warnings)
    }

    /// See [`Scope::check`].
    pub(crate) fn obey(&self, gaps: Vec<Gap>) -> Result<(), ViewError> {
        self.problems.note_faults(&gaps);
        self.scope.check(gaps, &self.shared.warnings)
    }

    /// Returns the hole between a segment and the next one, if it has offsets that the reader still wants. Also warns of it.
    pub(in crate::view) fn hole_behind(
        &self,
        segment: &Segment,
        wanted: &Range<Offset>,
    ) -> Result<Option<Gap>, LogError> {
        if wanted.start >= segment.next_segment_offset().min(wanted.end) {
            return Ok(None);
        }
        let mut hole = self.partition.hole_in_doubt(segment)?.filter(|hole| hole.touches(wanted));
        if let Some(hole) = &mut hole {
            self.shared.warnings.add(hole);
            hole.is_logged = true;
            if hole.is_fault() {
                self.problems.keep(&hole.problem);
            }
        }
        Ok(hole)
    }

    /// Obeys `on_damage` for the [hole behind a segment](Self::hole_behind). Returns whether the read has to fail.
    pub(in crate::view) fn fails_behind(
        &self,
        segment: &Segment,
        wanted: &Range<Offset>,
    ) -> Result<bool, LogError> {
        Ok(self.hole_behind(segment, wanted)?.is_some_and(|hole| hole.is_fault() && self.stops_at_damage()))
    }
}

impl Snapshot {
    /// Returns the gaps at both ends of the log, and those that concern all of its records.
    pub(crate) fn gaps_around(&self, wanted: &Range<Offset>) -> Result<Vec<Gap>, LogError> {
        let mut gaps = self.gaps_before(wanted)?;
        gaps.extend(self.losses_after(wanted)?);
        Ok(gaps)
    }

    /// Whether the log has no record before an offset. Compaction and markers may put the first one behind the log's start.
    pub(crate) fn has_nothing_before(&self, offset: Offset) -> Result<bool, LogError> {
        if offset <= self.start()? {
            return Ok(true);
        }
        // An offset far into the log must not cost a download of its start.
        let is_near = self.segments()?.partition_point(|segment| segment.base <= offset) <= 2;
        Ok(is_near && self.first_at(Timestamp(0))?.is_none_or(|first| offset <= first))
    }

    /// Warns if the offsets before `limit` go past records that a cut hides. A reader who remembers an offset would never get those.
    pub(crate) fn passed_cut(&self, limit: Offset) -> Result<Option<Gap>, LogError> {
        const TEXT: &str = "this backup run hides unfinished transactions, and a later run may show their records before this end offset. \
            To resume from here later, use --bookmark or -o nocut";
        let Some(first) = self.transactions().and_then(|outcomes| outcomes.first_of_cut()) else {
            return Ok(None);
        };
        let is_passed = first < self.end()?.min(limit);
        Ok(is_passed.then(|| Gap::at(self.partition.name.topic.as_ref(), Cause::Unexplained, TEXT)))
    }

    /// Returns the gaps that are known before reading.
    pub(crate) fn gaps_before(&self, wanted: &Range<Offset>) -> Result<Vec<Gap>, LogError> {
        let partition = &self.partition;
        if partition.is_live() {
            return Ok(Vec::new());
        }
        let mut gaps = partition.noted_gaps();
        gaps.extend(partition.repaired_gaps()?);
        gaps.extend(partition.unfinished());
        if !self.scope.from_first_segment {
            gaps.extend(partition.unreadable_bound(Bound::LogStart));
        }
        if self.scope.up_to_high_watermark {
            gaps.extend(partition.unreadable_bound(Bound::HighWatermark));
        }
        if wanted.start < self.start()? {
            gaps.extend(partition.start_in_doubt()?);
        }
        if let Some(outcomes) = self.transactions() {
            gaps.extend(self.doubts(outcomes.in_doubt(), self.start()?));
            gaps.extend(partition.noted_doubts()?);
        }
        gaps.retain(|gap| gap.touches(wanted));
        Ok(gaps)
    }

    /// Returns the gaps that are cheap to find after reading.
    pub(crate) fn gaps_after(&self, wanted: &Range<Offset>) -> Result<Vec<Gap>, LogError> {
        let mut gaps = self.losses_after(wanted)?;
        gaps.extend(self.doubt_about_end(wanted, self.limit())?);
        Ok(gaps)
    }

    /// Returns the gaps for the open transactions that were left out of these offsets. Their reader may stop before the log's end, and
    /// another thread may have reached that end first.
    pub(crate) fn gaps_of_left_out(&self, read: &Range<Offset>) -> Result<Vec<Gap>, LogError> {
        let overlaps = |open: &Range<Offset>| open.start < read.end && read.start < open.end;
        let has_open = matches!(self.transactions, TransactionState::OnDemand { .. })
            && self.log_transactions().left_out().iter().any(overlaps);
        if has_open { self.listed_anew().losses_after(read) } else { Ok(Vec::new()) }
    }

    fn losses_after(&self, wanted: &Range<Offset>) -> Result<Vec<Gap>, LogError> {
        let partition = &self.partition;
        let mut gaps = partition.unanswered();
        if !partition.is_live() {
            gaps.extend(self.gaps_of_unpacking(wanted)?);
        }
        if matches!(self.transactions, TransactionState::OnDemand { .. }) {
            gaps.extend(self.doubts(self.log_transactions().met_doubts(), self.start()?));
            gaps.extend(partition.noted_doubts()?);
        }
        let open = self.open_transactions(&self.transactions)?;
        let has_open = wanted.end > self.bound() || open.iter().any(|gap| gap.touches(wanted));
        gaps.extend(open);
        gaps.retain(|gap| gap.touches(wanted));
        // The marker of an open transaction may be lost with the end.
        let end = if has_open { Offset(i64::MAX) } else { wanted.end };
        if !partition.is_live() && self.segments()?.last().is_none_or(|last| last.base < end) {
            // A witness only tells how far the log has reached at least.
            let at_end = self.damaged_end()?.into_iter().chain(partition.lost_end()?);
            gaps.extend(at_end.filter(|gap| gap.problem.offset < Some(end)));
            // The last segment of a backup's log is empty, and begins at its end.
            if let Some(last) = self.segments()?.last() {
                gaps.extend(partition.noted_losses(&(last.base..end)));
            }
            if let Some(cut) = partition.cut_of_archive()
                && end > self.end()?
            {
                gaps.push(cut);
            }
            gaps.extend(partition.unreadable_witness().filter(|_| !self.scope.up_to_high_watermark));
        }
        Ok(gaps)
    }

    /// Returns the holes in a range, for a reader that doesn't pass all of its segments. This reads the end of each.
    pub(crate) fn holes_in(&self, wanted: &Range<Offset>) -> Result<Vec<Gap>, LogError> {
        let mut holes = Vec::new();
        if !self.partition.is_live() {
            let visible = wanted.start.max(self.start()?)..wanted.end;
            for segment in self.segments_in(visible.clone())? {
                holes.extend(self.hole_behind(&*segment?, &visible)?);
            }
        }
        Ok(holes)
    }

    /// Obeys `on_damage` for the records of a range that no segment has.
    pub(crate) fn check_losses(&self, wanted: &Range<Offset>) -> Result<(), ViewError> {
        self.obey([self.holes_in(wanted)?, self.gaps_around(wanted)?].concat())
    }

    /// Returns the fault if the first offset that was asked for is deleted. It names only the topic, so that it is given once.
    pub(crate) fn deleted_start(&self, from: Offset) -> Result<Option<Gap>, LogError> {
        let is_deleted = from < self.start()?;
        let text =
            "the requested start offset is deleted in some partitions, so their first records are missing";
        Ok(is_deleted.then(|| Gap::at(self.partition.name.topic.as_ref(), Cause::OutOfRange, text)))
    }

    fn damaged_end(&self) -> Result<Option<Gap>, LogError> {
        let Some(last) = self.segments()?.last() else { return Ok(None) };
        let is_visible = |gap: &Gap| gap.problem.offset < Some(self.limit());
        Ok(last.corrupt_end()?.filter(is_visible).inspect(|gap| self.problems.note(&gap.problem)))
    }

    /// Returns the compressed segments that could not be unpacked to their end.
    fn gaps_of_unpacking(&self, wanted: &Range<Offset>) -> Result<Vec<Gap>, LogError> {
        let segments = self.segments()?;
        if !segments.iter().any(|segment| segment.is_fetched()) {
            return Ok(Vec::new());
        }
        let is_wanted = |gap: &Gap| {
            let segment = segments.iter().find(|segment| segment.path == gap.place());
            segment.is_some_and(|segment| {
                segment.base < wanted.end && segment.next_segment_offset() > wanted.start
            })
        };
        let packed = self.partition.notes().into_iter().filter(|note| note.kind == Kind::Packed);
        Ok(packed.filter_map(Gap::of_damage).filter(is_wanted).collect())
    }
}
