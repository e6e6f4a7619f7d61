//! Cached results about a sealed segment, which doesn't change any more. With them, a search through thousands of
//! segments can skip most.

use std::sync::OnceLock;

use crate::units::Timestamp;

/// Results about a sealed segment. Each is computed when it is first needed.
#[derive(Debug, Default)]
pub struct Facts {
    /// The largest timestamp of all batches, including transaction markers. The inner `None` means that no batch has one.
    pub largest: OnceLock<Option<Timestamp>>,
    /// The timestamp of the last entry in the time index.
    pub(in crate::log) indexed_largest: OnceLock<Timestamp>,
    /// The last timestamp of a time index on a disk, if the log agrees with it. It proves less than `largest`, so it is never saved.
    pub(in crate::log) checked_largest: OnceLock<Option<Timestamp>>,
    pub(in crate::log) density: OnceLock<Density>,
    pub(in crate::log) lacks_offsets: OnceLock<bool>,
    /// All records, including those of aborted transactions.
    pub all: OnceLock<VisibleRecords>,
    /// The records without aborted transactions, once all transactions have ended.
    pub committed: OnceLock<VisibleRecords>,
}

/// The traces of compaction in a segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::log) enum Density {
    /// Some offsets have no record.
    Thinned,
    /// Each offset has a record.
    Full,
    /// Each offset has a record, and one of them has no key. The cleaner would have dropped that one.
    Keyless,
}

/// A summary of the records that readers see.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct VisibleRecords {
    /// The number of records.
    pub count: u64,
    /// The smallest and the largest timestamp. `None` if there are no records.
    pub times: Option<(Timestamp, Timestamp)>,
}

#[cfg(test)]
mod tests {
    use std::num::NonZeroUsize;

    use super::*;
    use crate::format::batch::Limits;
    use crate::log::segment::Segment;
    use crate::log::source::local::{LocalSource, segment_at};
    use crate::units::Offset;

    #[test]
    fn facts_are_invalid_after_a_segment_becomes_active_again() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let metadata = file.as_file().metadata().unwrap();
        let info = segment_at(file.path().to_owned(), Offset(0), &metadata);
        let source = LocalSource::of_files(NonZeroUsize::MIN, Limits::default());
        let last = Offset(i64::MAX);
        let segment = Segment::new(info, Offset(0), last, source);
        assert!(segment.facts().is_none());
        segment.set_next_segment_offset(last);
        segment.set_next_segment_offset(Offset(7));
        let facts = segment.facts().unwrap();
        facts.all.set(VisibleRecords { count: 7, times: None }).unwrap();
        // A truncation at the segment's end, a new batch, and another new segment.
        segment.set_next_segment_offset(last);
        assert!(segment.facts().is_none());
        segment.set_next_segment_offset(Offset(9));
        assert!(segment.facts().is_none());
    }
}
