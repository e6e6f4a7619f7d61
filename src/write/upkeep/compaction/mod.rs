//! Compaction, by the rules of Kafka's cleaner: only the last record of each key stays.
//!
//! A round of compaction reads the log twice. First it reads the part that was never compacted and remembers the last offset of each
//! key, in bounded memory. Then it writes all segments up to there anew, without the records that have a successor, and replaces the
//! old segments. If not all keys fit into memory, another round follows.
//!
//! | module | content |
//! |---|---|
//! | `job` | the input, the results and the errors |
//! | [`range`] | which part of a log may be compacted, and whether it is due |
//! | `round` | one round: both passes over the log |
//! | `offset_map` | the last offset of each key |
//! | `reading` | reads segments with several threads |
//! | `progress` | follows transactions, for which batches must be read in order |
//! | `survivors` | which records stay |
//! | `groups` | which segments are merged into one |
//! | `writer`, `cleaned`, `aligned` | write the new segments |
//! | `replacing`, `swap` | replace the old segments by the new ones |
//!
//! A log with damage is not compacted, so nothing unreadable is ever removed.

mod aligned;
mod cleaned;
mod groups;
mod job;
mod offset_map;
mod progress;
pub mod range;
mod reading;
mod replacing;
mod round;
mod survivors;
mod swap;
mod writer;

pub use job::{Callbacks, Compacted, Compaction, CompactionError, RoundCounts, Settings};

use crate::format::names::FileType;
use crate::log::segment::beside::live_path;
use crate::units::Offset;
use crate::write::upkeep::listing::ListedSegment;
use groups::{IndexSizes, SizeLimits, groups};
use offset_map::OffsetMap;
use range::Cleanable;
use round::Round;

/// `log.cleaner.dedupe.buffer.size`
pub const DEFAULT_MAP_BYTES: usize = 128 * 1024 * 1024;

impl Compaction<'_> {
    /// Runs one round, which compacts as much of the log as the map of keys has room for.
    ///
    /// # Errors
    /// If the log can't be compacted. Segments that were already replaced stay replaced.
    pub fn run(&self, callbacks: &Callbacks<'_>) -> Result<Compacted, CompactionError> {
        let mut round = Round::new(self, callbacks)?;
        let map = round.map()?;
        if let Some(offset) = round.without_key {
            return Err(self.without_key(offset));
        }
        round.clean(&map, self.end(&map)?)
    }

    /// Counts the records that a round would remove. Changes nothing.
    ///
    /// # Errors
    /// If the log can't be compacted.
    pub fn count(&self, callbacks: &Callbacks<'_>) -> Result<RoundCounts, CompactionError> {
        let mut round = Round::new(self, callbacks)?;
        let map = round.map()?;
        round.count(&map, self.end(&map)?)
    }

    /// Checks that all records that may be compacted have keys. [`Self::run`] only checks those of its own round.
    ///
    /// # Errors
    /// If a record has no key, or the log can't be read.
    pub fn check_keys(&self, callbacks: &Callbacks<'_>) -> Result<(), CompactionError> {
        Round::new(self, callbacks)?.check_keys()
    }

    /// Whether there may be more keys than the map has room for.
    pub(in crate::write) fn may_take_rounds(&self) -> bool {
        let Cleanable { first_dirty, first_uncleanable, .. } = self.cleanable;
        let offsets =
            usize::try_from(first_uncleanable.0.saturating_sub(first_dirty.0)).unwrap_or(usize::MAX);
        offsets >= OffsetMap::capacity(self.settings.map_bytes)
    }

    /// The offset up to which the map has all keys.
    fn end(&self, map: &OffsetMap) -> Result<Offset, CompactionError> {
        let (path, bytes) = (self.directory.to_owned(), self.settings.map_bytes);
        map.latest().map(Offset::next).ok_or(CompactionError::MapTooSmall { path, bytes })
    }

    fn without_key(&self, offset: Offset) -> CompactionError {
        CompactionError::WithoutKey { path: self.directory.to_owned(), offset }
    }

    /// The number of segments in each group that will be merged. `below_end` are the segments to compact.
    fn groups(&self, below_end: &[ListedSegment]) -> Vec<usize> {
        let Settings { segment_bytes: bytes, segment_index_bytes: index_bytes, .. } = self.settings;
        let len = |segment: &ListedSegment, file_type| {
            let path = live_path(self.directory, segment.base, file_type);
            std::fs::metadata(path).map_or(0, |metadata| metadata.len())
        };
        let sizes = |segment: &ListedSegment| IndexSizes {
            offset_index: len(segment, FileType::OffsetIndex),
            time_index: len(segment, FileType::TimeIndex),
        };
        groups(below_end, self.cleanable.first_uncleanable, SizeLimits { bytes, index_bytes }, sizes)
    }
}
