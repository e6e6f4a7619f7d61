//! An unused segment, reduced to what can't be read again from the file. It takes a fourth of the memory.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicI64;

use parking_lot::Mutex;

use crate::format::names::FileType;
use crate::log::batches::scan::BatchHead;
use crate::log::listed::SharedSource;
use crate::log::segment::beside::live_path;
use crate::log::segment::file_state::LastFileState;
use crate::log::segment::{Segment, SegmentEnd, SegmentUid};
use crate::log::source::{Cost, SegmentId, SegmentInfo};
use crate::units::Offset;

/// An unused segment.
#[derive(Debug)]
pub(in crate::log) struct IdleSegment {
    pub(in crate::log) id: SegmentId,
    pub(in crate::log) uid: SegmentUid,
    base: Offset,
    min_offset: Offset,
    start_offset: Offset,
    next_segment_offset: Offset,
    file_state: LastFileState,
    last_read: Option<BatchHead>,
    /// Only for the last segment, whose end is needed often.
    end: Option<Box<SegmentEnd>>,
}

impl Segment {
    /// Reduces the segment. `None` if it is compressed, or its path can't be restored from its base offset.
    pub(in crate::log) fn rest(&self) -> Option<IdleSegment> {
        let directory = self.path.parent()?;
        if self.is_fetched() || self.path != live_path(directory, self.base, FileType::Log) {
            return None;
        }
        Some(IdleSegment {
            id: self.id,
            uid: self.uid,
            base: self.base,
            min_offset: self.min_offset(),
            start_offset: self.start_offset,
            next_segment_offset: self.next_segment_offset(),
            file_state: self.file_state.lock().clone(),
            last_read: self.last_read.get().and_then(|last_read| *last_read.lock()),
            end: self.end.lock().clone().filter(|_| self.is_active()),
        })
    }
}

impl IdleSegment {
    /// Restores the segment.
    pub(in crate::log) fn wake(self, directory: &Path, shared: &Arc<SharedSource>) -> Segment {
        let Self { id, uid, base, min_offset, start_offset, next_segment_offset, file_state, last_read, end } =
            self;
        let path = live_path(directory, base, FileType::Log);
        let info = SegmentInfo { base, path, id, len: 0, changed: None, cost: Cost::Local };
        Segment {
            uid,
            start_offset,
            next_segment_offset: AtomicI64::new(next_segment_offset.0),
            file_state: Mutex::new(file_state),
            last_read: Arc::new(Mutex::new(last_read)).into(),
            end: Mutex::new(end),
            ..Segment::new(info, min_offset, next_segment_offset, shared.clone())
        }
    }
}
