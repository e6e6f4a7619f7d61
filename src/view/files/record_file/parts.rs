//! The parts of a [`RecordFile`], and the segment with which it continues.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};

use crate::log::LogError;
use crate::log::partition::{Continuity, Partition};
use crate::log::segment::Segment;
use crate::log::source::SegmentId;
use crate::units::Offset;
use crate::view::caches::segment_map::SegmentMap;
use crate::view::files::record_file::RecordFile;
use crate::view::formats::format::Format;
use crate::view::records::snapshot::Snapshot;

/// Of a cluster's parts that readers have passed, so many stay open. A terabyte has over 100,000, each with a map of some kilobytes.
const OPEN_PARTS: usize = 8;

/// The known parts of a file. The last one is always open.
#[derive(Debug, Default)]
pub(super) struct Parts {
    slots: Vec<Slot>,
    /// The indexes of the open parts that may be closed, the oldest first.
    passed: VecDeque<usize>,
    /// No part from this index on was ever closed.
    closed_below: usize,
}

#[derive(Debug)]
enum Slot {
    Open(Arc<Part>),
    Closed(ClosedPart),
}

/// All that is needed to make a part again, and to prove that it has the same bytes.
#[derive(Debug, Clone, Copy)]
pub(super) struct ClosedPart {
    segment: SegmentId,
    from: Offset,
    len: u64,
}

/// The records of one segment that belong to the file.
#[derive(Debug)]
pub(super) struct Part {
    pub(super) map: Arc<SegmentMap>,
    /// The first offset that belongs to the part.
    pub(super) from: Offset,
    /// Whether a reader has come to the part.
    pub(super) is_entered: AtomicBool,
    pub(super) continuity: Continuity,
    /// The length of the segment's output before the part's first record.
    pub(super) skip: OnceLock<u64>,
    /// The length of the segment's output before the file's end. Only set if the file has a fixed end.
    pub(super) cut: OnceLock<u64>,
    /// The part's length, once the segment is sealed and measured.
    pub(super) sealed_len: OnceLock<u64>,
}

/// The part that follows the known ones.
#[derive(Debug)]
pub(super) enum NextPart {
    Listed(Arc<Part>),
    /// The file goes on with these offsets, which have to be fetched first.
    Missing(Range<Offset>),
    Closed(ClosedPart),
    End,
}

impl RecordFile {
    /// Returns the part with this index, after fetching its records if necessary. `None` if there is no such segment yet.
    pub(super) fn part(&self, snapshot: &Snapshot, index: usize) -> Result<Option<Arc<Part>>, LogError> {
        loop {
            match self.listed_part(snapshot, index)? {
                NextPart::Listed(part) => return Ok(Some(part)),
                NextPart::End => return Ok(None),
                NextPart::Closed(closed) => return self.reopen(snapshot, index, closed).map(Some),
                // No lock is held, so `stat` doesn't wait for the download.
                NextPart::Missing(offsets) => drop(self.view.partition.fetch_segment(offsets)?),
            }
        }
    }

    fn reopen(&self, snapshot: &Snapshot, index: usize, closed: ClosedPart) -> Result<Arc<Part>, LogError> {
        let partition = &self.view.partition;
        let continuity = Continuity::new(partition);
        let segment = partition.fetch_segment(closed.from..self.current_end(snapshot))?;
        let segment =
            segment.filter(|segment| segment.id == closed.segment).ok_or_else(|| partition.stale())?;
        let part = Part::new(
            self.map_from(snapshot, &segment, closed.from)?,
            closed.from,
            continuity,
            OnceLock::new(),
        );
        if !Self::is_final(snapshot, &part) {
            return Err(LogError::Overtaken { path: segment.path.clone() });
        }
        if self.measured_len(snapshot, &part, &mut { u64::MAX })? != Some(closed.len) {
            return Err(segment.stale());
        }
        let mut parts = self.parts.lock();
        if let Some(slot @ Slot::Closed(_)) = parts.slots.get_mut(index) {
            *slot = Slot::Open(part.clone());
            parts.pass(index);
        }
        Ok(part)
    }

    /// Like [`Self::part`], but never fetches.
    pub(super) fn listed_part(&self, snapshot: &Snapshot, index: usize) -> Result<NextPart, LogError> {
        let mut parts = self.parts.lock();
        match parts.slots.get(index) {
            Some(Slot::Open(part)) => return Ok(NextPart::Listed(part.clone())),
            Some(Slot::Closed(closed)) => return Ok(NextPart::Closed(*closed)),
            None => {}
        }
        if self.is_within_segment && !parts.is_empty() {
            return Ok(NextPart::End);
        }
        // While a transaction that began before the file is open, the file is empty and its first byte is unknown.
        if parts.is_empty() && snapshot.bound() < self.start {
            return Ok(NextPart::End);
        }
        let continuity = Continuity::new(&self.view.partition);
        // Don't use the snapshot's list of segments: another reader may have added a part that is newer.
        let segments = match self.view.partition.segments() {
            // The topic was deleted. Open segments can still be read, but there is no next one.
            Err(LogError::Stale { .. }) if parts.last().is_some_and(|last| last.map.segment.is_pinned()) => {
                return Ok(NextPart::End);
            }
            listed => listed?,
        };
        let from =
            parts.last().map_or(self.start, |last| last.map.segment.next_segment_offset().max(self.start));
        let segment = match self.view.partition.is_live() {
            true => self.next_fetched_segment(snapshot, parts.last(), from, &segments)?,
            false => self.next_segment(snapshot, parts.last(), &segments)?,
        };
        let Some(segment) = segment else { return Ok(NextPart::End) };
        if segment.is_missing() {
            return Ok(NextPart::Missing(from..self.current_end(snapshot)));
        }
        // After a truncation, a cluster's new segment may begin before the end of the last part.
        let (map, skip) = match parts.is_empty() || (self.view.partition.is_live() && segment.base < from) {
            true => (self.map_from(snapshot, segment, from)?, OnceLock::new()),
            false => (snapshot.segment_map(segment), OnceLock::from(0)),
        };
        let part = Part::new(map, from, continuity, skip);
        parts.slots.push(Slot::Open(part.clone()));
        Ok(NextPart::Listed(part))
    }

    fn map_from(
        &self,
        snapshot: &Snapshot,
        segment: &Arc<Segment>,
        from: Offset,
    ) -> Result<Arc<SegmentMap>, LogError> {
        if self.is_near_end
            && let Some(start) = segment.start_from_end(from)?
        {
            return Ok(Arc::new(SegmentMap::new(segment.clone(), start, self.isolation)));
        }
        snapshot.segment_map_near(segment, self.format, from)
    }

    /// Returns the segment of a live cluster that holds `from`, the offset after `last`. Fails if records were replaced or deleted.
    fn next_fetched_segment<'a>(
        &self,
        snapshot: &Snapshot,
        last: Option<&Arc<Part>>,
        from: Offset,
        segments: &'a [Arc<Segment>],
    ) -> Result<Option<&'a Arc<Segment>>, LogError> {
        let partition = &self.view.partition;
        if let Some(last) = last.filter(|last| last.map.segment.is_active()) {
            let is_read =
                last.map.reached().is_some_and(|reached| reached.next() >= self.current_end(snapshot));
            return if is_read || last.is_in(segments) { Ok(None) } else { Err(partition.stale()) };
        }
        // Records that were never read may be replaced, unless the file's name promises them.
        self.continuity.check(partition, self.end.unwrap_or(from))?;
        if from >= self.current_end(snapshot) || from >= partition.log_end_of(segments)? {
            return Ok(None);
        }
        let holder = segments.get(Partition::floor(segments, from)).filter(|holder| holder.base <= from);
        holder.map(Some).ok_or_else(|| partition.stale())
    }

    /// Returns the segment that continues the file after `last`. Fails if the records in between are gone.
    fn next_segment<'a>(
        &self,
        snapshot: &Snapshot,
        last: Option<&Arc<Part>>,
        segments: &'a [Arc<Segment>],
    ) -> Result<Option<&'a Arc<Segment>>, LogError> {
        let (partition, end) = (&self.view.partition, self.current_end(snapshot));
        let next = segments.get(match last {
            None => Partition::first_to_read(segments, self.start)?,
            Some(last) => segments.partition_point(|segment| segment.base <= last.map.segment.base),
        });
        let from = last.map_or(self.start, |last| last.map.segment.next_segment_offset());
        let is_replaced = match self.end {
            // A segment that was truncated or replaced never gets a successor.
            None => last.is_some_and(|last| last.is_cut_from(segments)),
            // Compaction may have dropped records in favour of newer ones beyond the file's end.
            Some(end) => from < end && partition.untouched_since(self.generation)? > from,
        };
        // If `start` equals `end`, the file is empty, even if a batch contains this offset.
        let next = next.filter(|next| self.start < end && next.min_offset().min(from) < end);
        let has_gap = next.is_some_and(|next| match last {
            None => next.min_offset() > self.start,
            Some(last) => !last.is_followed_by(next, segments),
        });
        if is_replaced || has_gap {
            return Err(partition.stale());
        }
        Ok(next.filter(|next| next.min_offset() < end))
    }
}

impl Parts {
    const fn is_empty(&self) -> bool {
        self.slots.is_empty()
    }

    pub(super) fn last(&self) -> Option<&Arc<Part>> {
        self.open(self.slots.len().checked_sub(1)?)
    }

    pub(super) fn open(&self, index: usize) -> Option<&Arc<Part>> {
        if let Slot::Open(part) = self.slots.get(index)? { Some(part) } else { None }
    }

    /// Returns the last offset of the parts whose length is final.
    pub(super) fn last_sealed_offset(&self) -> Option<Offset> {
        let open = (self.closed_below..self.slots.len()).rev().filter_map(|index| self.open(index));
        open.filter(|part| part.sealed_len().is_some()).find_map(|part| part.map.reached())
    }

    /// Returns the lengths of the parts from `index` on, as far as they are measured.
    pub(super) fn known_lens(&self, index: usize, format: Format) -> impl Iterator<Item = u64> {
        self.slots.iter().skip(index).map(move |slot| match slot {
            Slot::Open(part) => part.known_len(format),
            Slot::Closed(closed) => closed.len,
        })
    }

    /// Notes that a part's position in the file is saved, so that only its own readers need it. May close an older part.
    pub(super) fn pass(&mut self, index: usize) {
        self.passed.push_back(index);
        if self.passed.len() > OPEN_PARTS
            && let Some(oldest) = self.passed.pop_front().filter(|oldest| oldest + 1 < self.slots.len())
            && let Some(part) = self.open(oldest)
            && let Some(len) = part.sealed_len()
        {
            self.slots[oldest] =
                Slot::Closed(ClosedPart { segment: part.map.segment.id, from: part.from, len });
            self.closed_below = self.closed_below.max(oldest + 1);
        }
    }

    /// Notes that the positions of the last parts have to be found again. Returns how many parts keep theirs.
    pub(super) fn forget_last_positions(&mut self) -> usize {
        self.passed.retain(|index| *index < self.closed_below);
        self.closed_below
    }
}

impl Part {
    fn new(map: Arc<SegmentMap>, from: Offset, continuity: Continuity, skip: OnceLock<u64>) -> Arc<Self> {
        let is_entered = AtomicBool::new(false);
        Arc::new(Self {
            map,
            from,
            is_entered,
            continuity,
            skip,
            cut: OnceLock::new(),
            sealed_len: OnceLock::new(),
        })
    }

    /// The part's length as far as it is measured.
    fn known_len(&self, format: Format) -> u64 {
        let skip = self.skip.get().copied().unwrap_or(0);
        self.sealed_len.get().copied().unwrap_or_else(|| self.map.output(format).saturating_sub(skip))
    }

    /// The part's length, if it can't change. A truncation can make a sealed segment the active one again.
    pub(super) fn sealed_len(&self) -> Option<u64> {
        self.sealed_len.get().copied().filter(|_| !self.map.segment.is_active())
    }

    /// Whether `next`, the first segment of `segments` after this part's, continues this part. It doesn't if
    /// segments between them were deleted, or if this part's segment was truncated or replaced.
    fn is_followed_by(&self, next: &Segment, segments: &[Arc<Segment>]) -> bool {
        let own = &self.map.segment;
        let reached = || self.map.reached().map_or(own.min_offset(), Offset::next);
        let below = if own.is_active() { reached() } else { own.next_segment_offset() };
        !self.is_cut_from(segments) && (self.is_in(segments) || next.min_offset() <= below)
    }

    /// Whether the part's segment was truncated or replaced: it isn't in `segments`, and wasn't deleted by
    /// retention.
    fn is_cut_from(&self, segments: &[Arc<Segment>]) -> bool {
        let own = &self.map.segment;
        !self.is_in(segments) && segments.first().is_some_and(|first| own.base >= first.base)
    }

    fn is_in(&self, segments: &[Arc<Segment>]) -> bool {
        let own = &self.map.segment;
        let at = segments.binary_search_by_key(&own.base, |segment| segment.base).ok();
        at.and_then(|at| segments.get(at)).is_some_and(|listed| listed.uid == own.uid)
    }
}
