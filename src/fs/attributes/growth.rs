//! Tells a file that has outgrown its estimate from one whose estimate was too small from the start.

use std::ops::Range;

use crate::fs::attributes::caching::grows;
use crate::fs::attributes::estimates;
use crate::fs::call::Call;
use crate::fs::content::content_cache::ContentCache;
use crate::fs::names::node::{Node, PartitionKey};
use crate::log::batches::scan::{Start, Step};
use crate::units::{Offset, Position};
use crate::view::files::record_file::RecordFile;
use crate::view::scope::{CHEAP_BYTES, Effort};

/// How many bytes of batches one comparison may measure. A reader waits for it.
const MAX_MEASURED_BYTES: u64 = 16 * CHEAP_BYTES;

/// Where the partitions of a growing file ended when its size was estimated.
#[derive(Debug)]
pub(super) struct EarlierEnds(Vec<LogEnd>);

/// The end of a log, in a form that a listing finds without a read or a request.
#[derive(Debug, Clone, Copy)]
enum LogEnd {
    Reported(Offset),
    InSegment { base: Offset, position: Position },
}

impl EarlierEnds {
    /// Notes the current ends. `None` if `node` is no growing file of records, or an end is unknown.
    pub(super) fn of(call: &Call<'_>, node: &Node) -> Option<Self> {
        node.format().filter(|_| grows(node))?;
        call.partitions_in(node).iter().map(|key| LogEnd::of(call, key)).collect::<Option<_>>().map(Self)
    }

    /// Returns the size that the file had then, from its measured part and the records between that part's end and the earlier one.
    /// `None` if too many of the earlier records are still unmeasured.
    pub(super) fn size(&self, call: &Call<'_>, contents: &ContentCache, node: &Node) -> Option<u64> {
        let format = node.shown(node.format()?);
        let header_bytes = format.header().len() as u64;
        let selections = estimates::selections(call, node).ok()?;
        let effort = Effort::Bytes(MAX_MEASURED_BYTES.checked_div(selections.len() as u64)?);
        let size_of = |key: &PartitionKey, offsets: Range<Offset>| {
            let file = RecordFile::new(
                call.view(key).ok()?,
                key.isolation,
                format,
                offsets.start,
                Some(offsets.end),
            );
            file.size(effort).ok()??.checked_sub(header_bytes)
        };
        let progress = contents.progress(node);
        let mut earlier_bytes = header_bytes + progress.len;
        let mut added_bytes = 0_u64;
        for (index, (key, offsets)) in selections.iter().enumerate() {
            let measured_end = progress.next_offsets.get(index).copied().unwrap_or(offsets.start);
            // A partition that was added since has only new records.
            let end = self
                .0
                .get(index)
                .map_or(Some(offsets.start), |end| end.offset(call, key))?
                .max(offsets.start);
            if measured_end < end {
                earlier_bytes += size_of(key, measured_end..end)?;
            } else if end < measured_end {
                // If the new records are too many to measure, they explain that a reader has come so far.
                added_bytes = added_bytes.saturating_add(size_of(key, end..measured_end).unwrap_or(u64::MAX));
            }
        }
        Some(earlier_bytes.saturating_sub(added_bytes))
    }
}

impl LogEnd {
    fn of(call: &Call<'_>, key: &PartitionKey) -> Option<Self> {
        let log = call.partition(key).ok()?;
        if log.partition.is_live() {
            return log.partition.known_end().map(Self::Reported);
        }
        Some(log.segments().ok()?.last().map_or(Self::Reported(Offset(0)), |last| Self::InSegment {
            base: last.base,
            position: Position(last.len_now()),
        }))
    }

    /// Returns the offset from which records were added. It is the largest possible one if none were.
    fn offset(self, call: &Call<'_>, key: &PartitionKey) -> Option<Offset> {
        let (base, position) = match self {
            Self::Reported(offset) => return Some(offset),
            Self::InSegment { base, position } => (base, position),
        };
        let log = call.partition(key).ok()?;
        let segment = log.segments().ok()?.iter().find(|segment| segment.base == base)?;
        if segment.len_now() <= position.0 {
            return Some(segment.next_segment_offset());
        }
        let mut scanner = segment.scan(Start { position, ..segment.start() }).ok()?;
        loop {
            match scanner.step().ok()? {
                Step::Batch { batch, .. } => return batch.header.base_offset,
                // The position may lie in a batch that was being written.
                Step::Damage(_) => {}
                Step::End(_) => return Some(segment.next_segment_offset()),
            }
        }
    }
}
