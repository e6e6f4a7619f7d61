//! Finds the smallest offset that a segment may hold.
//!
//! It is the number in the segment's name, with two exceptions. If the first batch lies below that number, the file was
//! renamed; then it may hold everything that comes after the previous segment. And a compressed message set of magic 0 or 1
//! may begin below it.
//!
//! On a disk, the listing checks this. In a bucket that would take a request for each segment. There a segment is checked
//! when it or the one before it is opened, since the result is also the bound of that one.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::format::batch::Limits;
use crate::format::names::FileType;
use crate::log::LogError;
use crate::log::batches::heads;
use crate::log::listed::SharedSource;
use crate::log::segment::beside::base_of_name;
use crate::log::segment::{LogFile, Segment, Unchecked};
use crate::log::source::{Cost, SegmentInfo};
use crate::units::Offset;

/// The smallest offset of a segment, where it is below the number in the name.
#[derive(Debug, Clone, Copy)]
enum Lower {
    Renamed(Offset),
    /// Readers begin at the name's number all the same.
    WithinSet(Offset),
}

/// `end_before` finds the end of the previous segment.
fn lower(
    log: &LogFile,
    info: &SegmentInfo,
    limits: Limits,
    end_before: impl Fn() -> Option<Offset>,
) -> Option<Lower> {
    if heads::begins_below(log, info.base) {
        let first = || heads::first_offset(log.clone(), info.len, limits).ok().flatten();
        return end_before().or_else(|| Some(first()?.min(info.base))).map(Lower::Renamed);
    }
    let first = heads::begins_within_set(log, info.base, limits)?;
    end_before().is_none_or(|end| end <= first).then_some(Lower::WithinSet(first))
}

impl Segment {
    /// Creates the segment that was listed as `info` and follows the segment `before`.
    pub(in crate::log) fn listed(
        info: &SegmentInfo,
        before: Option<&Self>,
        next_segment_offset: Offset,
        shared: Arc<SharedSource>,
    ) -> Self {
        let limits = shared.limits;
        let log = match info.cost {
            Cost::Fetched | Cost::Missing => None,
            Cost::Local => shared.source.open(info, FileType::Log).ok().flatten(),
        };
        let of = |min_offset| Self::new(info.clone(), min_offset, next_segment_offset, shared);
        let Some(log) = log else { return of(info.base) };
        match lower(&log, info, limits, || Some(before?.end().ok()?.next_offset)) {
            Some(Lower::Renamed(first)) => of(first),
            Some(Lower::WithinSet(first)) => Self { start_offset: info.base, ..of(first) },
            None => of(info.base),
        }
    }

    /// Whether the number in the name is above the first batch.
    pub(crate) fn is_renamed(&self) -> bool {
        self.start_offset < self.base || self.was_found_renamed.load(Ordering::Acquire)
    }

    /// Prepares the checks for a listing of a bucket.
    pub(in crate::log) fn check_when_opened(segments: &[Arc<Self>]) {
        let at = |index: Option<usize>| {
            index.and_then(|index| segments.get(index)).map(Arc::downgrade).unwrap_or_default()
        };
        for (index, segment) in segments.iter().enumerate() {
            *segment.unchecked.lock() =
                Some(Box::new(Unchecked { before: at(index.checked_sub(1)), next: at(Some(index + 1)) }));
        }
    }

    /// Checks both bounds of a segment in a bucket. Does nothing for others, and after the first call.
    ///
    /// # Errors
    /// If the segment can't be read.
    pub(in crate::log) fn check_bounds(&self) -> Result<(), LogError> {
        let Some(around) = self.unchecked.lock().clone() else { return Ok(()) };
        self.check_start(around.before.upgrade().as_deref())?;
        // The next segment may be in cold storage, and that must not make this one unreadable.
        around.next.upgrade().inspect(|next| drop(next.check_start(Some(self))));
        *self.unchecked.lock() = None;
        Ok(())
    }

    fn check_start(&self, before: Option<&Self>) -> Result<(), LogError> {
        // A compressed segment would have to be unpacked, and the names in a tiered store are always right.
        if base_of_name(&self.path).is_none() {
            return Ok(());
        }
        let log = self.open_file(FileType::Log)?.ok_or_else(|| self.stale())?;
        // The checks take a failed read for "no".
        heads::first_header(&log).map_err(|error| self.error(error))?;
        // Opening `before` itself would begin this check again.
        let copy = |of: &Self| Self::new(of.info.clone(), of.min_offset(), self.base, self.shared.clone());
        let first =
            match lower(&log, &self.info, self.limits(), || Some(copy(before?).end().ok()?.next_offset)) {
                Some(Lower::WithinSet(first)) => first,
                // The log's start is fixed by now. So the batches below it stay damage, and are reported.
                Some(Lower::Renamed(first)) if before.is_some() => {
                    self.was_found_renamed.store(true, Ordering::Release);
                    first
                }
                _ => return Ok(()),
            };
        self.min_offset.store(first.0, Ordering::Release);
        before.inspect(|before| before.set_next_segment_offset(first));
        Ok(())
    }
}
