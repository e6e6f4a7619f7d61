//! Collects the statistics for `info`, for records between the log start and the visible end. Reads only as much as is
//! cheap.

use std::sync::Arc;

use crate::format::record::Record;
use crate::log::LogError;
use crate::log::partition::Partition;
use crate::log::segment::Segment;
use crate::log::source::ReadCost;
use crate::log::source::live::Lasting;
use crate::units::Offset;
use crate::view::caches::layout::Block;
use crate::view::caches::segment_map::SegmentMap;
use crate::view::caches::summary::{RecordCounts, Summary};
use crate::view::files::measuring::Goal;
use crate::view::formats::format::Format;
use crate::view::records::snapshot::Snapshot;
use crate::view::scope::CHEAP_BYTES;

/// The offset and the timestamp of a record.
type OffsetAndTime = (i64, i64);

/// The statistics of the measured part.
#[derive(Debug, Default)]
pub(super) struct Measured {
    /// Statistics of whole batches. They also cover segments that are only partly visible.
    pub(super) summary: Summary,
    /// The number of visible records.
    pub(super) records: u64,
    /// Null keys, null values and steps back in time of visible records; `None` if a bound lies far inside a segment.
    pub(super) counts: Option<RecordCounts>,
    /// The smallest and the largest timestamp.
    pub(super) timestamps: Option<(i64, i64)>,
    /// The first visible record.
    pub(super) first: Option<OffsetAndTime>,
    /// The offset after the measured part.
    pub(super) measured_to: Offset,
    /// The first measured segment.
    pub(super) from: Option<Arc<Segment>>,
    /// Whether the whole log is measured.
    pub(super) is_whole: bool,
}

/// The visible offsets.
#[derive(Debug, Clone, Copy)]
struct Bounds {
    start: Offset,
    end: Offset,
}

impl Bounds {
    fn holds(&self, offset: Offset) -> bool {
        offset >= self.start && offset < self.end
    }

    fn holds_all(&self, block: &Block) -> bool {
        block.base() >= self.start && block.last() < self.end
    }

    fn holds_none(&self, block: &Block) -> bool {
        block.last() < self.start || block.base() >= self.end
    }
}

impl Measured {
    /// Measures from the log start on, using earlier measurements. Reads at most `budget` bytes.
    pub(super) fn of(snapshot: &Snapshot, mut budget: u64) -> Result<Self, LogError> {
        snapshot.partition.list_all_runs(Lasting::UntilNextFetch);
        let snapshot = &if snapshot.partition.is_live() { snapshot.listed_anew() } else { snapshot.clone() };
        let bounds = Bounds { start: snapshot.start()?, end: snapshot.end()? };
        let counts = Some(RecordCounts::default());
        let mut measured = Self { measured_to: bounds.start, counts, ..Self::default() };
        for segment in
            snapshot.segments()?.iter().filter(|segment| segment.next_segment_offset() > bounds.start)
        {
            if segment.min_offset() >= bounds.end && !segment.is_active() {
                return Ok(measured);
            }
            let map = snapshot.segment_map(segment);
            let cost = map.unmeasured(snapshot, None);
            let is_complete = cost <= budget;
            if is_complete && cost > 0 {
                budget -= cost;
                // The size of `log` comes for free, unless it needs schemas.
                let format = Some(Format::Text).filter(|text| snapshot.renderer.schemas_for(*text).is_none());
                map.measure_until(snapshot, format, Goal::End)?;
            }
            let (blocks, summary) = map.summarized();
            measured.from.get_or_insert_with(|| segment.clone());
            measured.add(snapshot, &map, &blocks, &summary, bounds)?;
            if !is_complete {
                let reached = blocks.last().map_or(bounds.start, |block| block.last().next());
                measured.measured_to = measured.measured_to.max(reached.min(bounds.end));
                return Ok(measured);
            }
            measured.measured_to = segment.next_segment_offset().min(bounds.end);
            measured.is_whole = segment.is_active();
        }
        Ok(measured)
    }

    /// Whether anything is known. Otherwise `info` must not say that the log has 0 records.
    pub(super) const fn has_begun(&self) -> bool {
        self.is_whole || self.from.is_none() || self.summary.batches > 0
    }

    /// Adds the statistics of the next segment.
    fn add(
        &mut self,
        snapshot: &Snapshot,
        map: &SegmentMap,
        blocks: &[Block],
        summary: &Summary,
        bounds: Bounds,
    ) -> Result<(), LogError> {
        self.summary.merge(summary);
        let inside = inside(snapshot, map, blocks, summary, bounds)?;
        self.counts = self.counts.zip(inside).map(|(mut all, more)| {
            all.merge(&more);
            all
        });
        let mut records_before = 0;
        for block in blocks {
            let records = block.records_end() - records_before;
            records_before = block.records_end();
            if records == 0 || bounds.holds_none(block) {
                continue;
            }
            let times = block.timestamps().map(|(min, max)| (min.0, max.0));
            let is_plain = bounds.holds_all(block) && times.is_some_and(|(min, _)| min != -1);
            if is_plain && self.first.is_some() {
                self.records += records;
                self.take_times(times);
                continue;
            }
            map.for_each_record(snapshot, block, |record, _| {
                if bounds.holds(record.offset) {
                    self.records += 1;
                    self.first.get_or_insert((record.offset.0, record.timestamp.0));
                    let time = record.timestamp;
                    self.take_times((!time.is_none()).then_some((time.0, time.0)));
                }
                true
            })?;
        }
        Ok(())
    }

    fn take_times(&mut self, times: Option<(i64, i64)>) {
        let Some((min, max)) = times else { return };
        let (low, high) = self.timestamps.unwrap_or((min, max));
        self.timestamps = Some((low.min(min), high.max(max)));
    }
}

/// Returns the counts of visible records: those of all blocks, minus the records outside the bounds. `None` if counting
/// these would read many bytes.
fn inside(
    snapshot: &Snapshot,
    map: &SegmentMap,
    blocks: &[Block],
    summary: &Summary,
    bounds: Bounds,
) -> Result<Option<RecordCounts>, LogError> {
    let touches = |index: Option<usize>| {
        index.and_then(|index| blocks.get(index)).is_some_and(|block| !bounds.holds_all(block))
    };
    let mut left = CHEAP_BYTES;
    let mut outside = RecordCounts::default();
    let mut before: Option<(i64, bool)> = None;
    for (index, block) in blocks.iter().enumerate() {
        // A step back in time may also lie between two blocks.
        if !touches(Some(index)) && !touches(index.checked_sub(1)) && !touches(Some(index + 1)) {
            before = None;
            continue;
        }
        let (start, end) = block.span();
        if end - start > left && touches(Some(index)) {
            return Ok(None);
        }
        left = left.saturating_sub(end - start);
        map.for_each_record(snapshot, block, |record, _| {
            count_outside(&mut outside, &mut before, record, !bounds.holds(record.offset));
            true
        })?;
    }
    Ok(Some(summary.records.without(&outside)))
}

fn count_outside(
    outside: &mut RecordCounts,
    before: &mut Option<(i64, bool)>,
    record: &Record<'_>,
    is_outside: bool,
) {
    if is_outside {
        outside.records += 1;
        outside.null_keys += u64::from(record.key.is_none());
        outside.null_values += u64::from(record.value.is_none());
    }
    if record.timestamp.is_none() {
        return;
    }
    let time = record.timestamp.0;
    if before.is_some_and(|(earlier, was_outside)| time < earlier && (is_outside || was_outside)) {
        outside.backward += 1;
    }
    *before = Some((time, is_outside));
}

/// Finds the first visible record by reading at most a few batches.
pub(super) fn first_record(snapshot: &Snapshot) -> Result<Option<OffsetAndTime>, LogError> {
    const MOST_BATCHES: usize = 64;
    let (mut target, end) = (snapshot.start()?, snapshot.end()?);
    let segments = snapshot.segments()?;
    if !segments.get(Partition::floor(segments, target)).is_some_and(|first| is_quick(snapshot, first)) {
        return Ok(None);
    }
    for _ in 0..MOST_BATCHES {
        let Some(found) = snapshot.partition.find_among(segments, target)?.filter(|_| target < end) else {
            return Ok(None);
        };
        let first = snapshot.with_records(&found, None, target..end, |records, _| {
            records.next().map(|first| (first.offset.0, first.timestamp.0))
        })?;
        if let Some(first) = first.flatten() {
            return Ok(Some(first));
        }
        target = found.header.last_offset.next();
    }
    Ok(None)
}

/// Finds the last visible record, unless much of a segment has to be read for it.
pub(super) fn last_record(snapshot: &Snapshot) -> Result<Option<OffsetAndTime>, LogError> {
    let segments = snapshot.segments()?;
    let Some(active) = segments.last().filter(|active| is_quick(snapshot, active)) else { return Ok(None) };
    if !snapshot.partition.is_live() {
        let near = active.start_before(Offset(i64::MAX), CHEAP_BYTES / 4)?.position;
        if active.end()?.position.since(near) > CHEAP_BYTES {
            return Ok(None);
        }
    }
    let Some(offset) = snapshot.nth_from_end(1)? else { return Ok(None) };
    let found = snapshot.record_at(offset, None, |record, _| record.timestamp.0)?;
    Ok(found.map(|timestamp| (offset.0, timestamp)))
}

/// `info` may fetch a range over the network, which is small. It doesn't unpack an archive, which may have a gigabyte.
fn is_quick(snapshot: &Snapshot, segment: &Segment) -> bool {
    segment.is_local() || snapshot.partition.read_cost() == ReadCost::Range
}
