//! Decides which neighbouring segments are merged: as many as fit into one segment, by Kafka's rules.

use crate::units::Offset;
use crate::write::upkeep::listing::ListedSegment;

/// Sizes of a segment's indexes in bytes.
#[derive(Debug, Clone, Copy)]
pub(super) struct IndexSizes {
    pub(super) offset_index: u64,
    pub(super) time_index: u64,
}

/// Limits for the size of a segment.
#[derive(Debug, Clone, Copy)]
pub(super) struct SizeLimits {
    /// `segment.bytes`
    pub(super) bytes: u64,
    /// `segment.index.bytes`
    pub(super) index_bytes: u64,
}

/// Returns the number of segments in each group. `below` is the first offset that isn't compacted. `sizes` returns the index sizes of
/// a segment.
pub(super) fn groups(
    segments: &[ListedSegment],
    below: Offset,
    limits: SizeLimits,
    sizes: impl Fn(&ListedSegment) -> IndexSizes,
) -> Vec<usize> {
    let mut counts = Vec::new();
    let mut rest = segments;
    while let Some((first, behind)) = rest.split_first() {
        let IndexSizes { mut offset_index, mut time_index } = sizes(first);
        let mut len = first.len;
        let mut count = 1;
        for (number, segment) in behind.iter().enumerate() {
            // Use the next segment's base offset: finding the real last offset would mean reading the log.
            let last = behind.get(number + 1).map_or(below, |next| next.base).plus(-1);
            let added = sizes(segment);
            len += segment.len;
            offset_index += added.offset_index;
            time_index += added.time_index;
            let is_near = segment.len == 0 || last.0.saturating_sub(first.base.0) <= i64::from(i32::MAX);
            if len > limits.bytes
                || offset_index > limits.index_bytes
                || time_index > limits.index_bytes
                || !is_near
            {
                break;
            }
            count += 1;
        }
        counts.push(count);
        rest = rest.get(count..).unwrap_or_default();
    }
    counts
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::units::Timestamp;

    fn counts(all: &[(i64, u64)], below: i64, index: u64) -> Vec<usize> {
        let modified = Timestamp(0);
        let segments: Vec<_> = all
            .iter()
            .map(|(base, len)| ListedSegment { base: Offset(*base), len: *len, modified })
            .collect();
        let limits = SizeLimits { bytes: 100, index_bytes: 50 };
        groups(&segments, Offset(below), limits, |_| IndexSizes { offset_index: index, time_index: 1 })
    }

    #[test]
    fn neighbouring_segments_are_merged_up_to_the_segment_size() {
        assert_eq!(counts(&[(0, 40), (10, 60), (20, 1), (30, 99), (40, 1)], 50, 1), [2, 2, 1]);
        assert_eq!(counts(&[(0, 300), (10, 1)], 50, 1), [1, 1], "one that is too large alone stays alone");
        assert_eq!(counts(&[(0, 1), (10, 1), (20, 1)], 50, 20), [2, 1], "their indexes must fit too");
    }

    #[test]
    fn merged_offsets_fit_into_31_bits() {
        let far = i64::from(i32::MAX);
        assert_eq!(counts(&[(0, 1), (10, 1)], far + 1, 1), [2]);
        assert_eq!(counts(&[(0, 1), (10, 1)], far + 2, 1), [1, 1]);
        assert_eq!(counts(&[(0, 1), (10, 1), (far + 2, 1)], far + 3, 1), [1, 2]);
        assert_eq!(counts(&[(0, 1), (10, 0)], far + 2, 1), [2], "an empty one is in nobody's way");
    }
}
