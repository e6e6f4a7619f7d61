//! Tells a partition's own history from others of its name: a deleted topic, or the uploads of a deposed leader.

use std::ops::Range;

use crate::format::uuid::Uuid;
use crate::format::{names, partition_metadata};
use crate::log::LogError;
use crate::log::partition::Partition;
use crate::log::source::SegmentInfo;
use crate::log::source::live::LiveSource;
use crate::log::source::local::tiered;
use crate::storage::files;
use crate::units::Offset;

impl Partition {
    /// Returns the id of the topic; `None` before Kafka 2.8.
    pub(crate) fn topic_id(&self) -> Option<Uuid> {
        if let Some(cluster) = self.live().map(LiveSource::brokers) {
            return cluster.last_metadata().topic(&self.name.topic)?.id;
        }
        let directory = self.origin.directory()?;
        match files::read_small(&directory.join(names::PARTITION_METADATA), files::MAX_SMALL_BYTES) {
            Ok(bytes) => partition_metadata::parse(&bytes).ok(),
            Err(_) => tiered::of_directory(directory).map(|found| found.topic_id),
        }
    }

    /// Compares the segments of a tiered store that may have these offsets, which a listing does only for plain local files.
    ///
    /// Returns whether others have superseded some of them. Then a new generation begins, and the caller has to look again.
    pub(crate) fn compare_uploads(&self, offsets: Range<Offset>) -> Result<bool, LogError> {
        // A broker's own partitions need no listing for this.
        if self.has_bounds && self.id.is_some() || self.origin.directory().is_none() {
            return Ok(false);
        }
        let segments = self.segments()?;
        let first = Self::floor(&segments, offsets.start);
        let wanted = segments[first..].iter().take_while(|segment| segment.base < offsets.end);
        let wanted: Vec<&SegmentInfo> =
            wanted.take_while(|segment| segment.is_tiered()).map(|segment| &***segment).collect();
        let _one_at_a_time = self.relist.lock();
        if !self.shared.source.examine_uploads(self, &wanted)? {
            return Ok(false);
        }
        let mut listed = self.shared.source.listing(self)?;
        listed.sort_by_key(|segment| segment.base);
        if listed.iter().map(|segment| segment.id).eq(segments.iter().map(|segment| segment.id)) {
            return Ok(false);
        }
        // The segments that stay may reach further now, so nothing that was measured of them holds.
        self.forget_segments();
        Ok(true)
    }

    /// Treats all segments as replaced, since the same batches show other records now. Their open files fail.
    pub(in crate::log) fn replace_segments(&self) {
        let _one_at_a_time = self.relist.lock();
        self.last_listed()
            .iter()
            .flat_map(|listed| listed.segments.iter())
            .for_each(|segment| segment.give_up());
        self.forget_segments();
    }

    fn forget_segments(&self) {
        self.retire();
        self.listed.clear();
        self.touch(Offset(i64::MAX));
    }
}
