//! The facts about a segment's records that the plan of a restore needs. With them, it doesn't have to download the segment.

use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::format::batch::Codec;
use crate::units::{Offset, Timestamp};

const CODECS: [Codec; 5] = [Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd];

/// Describes consecutive batches. Aborted records count like others, and markers don't count.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RecordFacts {
    pub(crate) records: u32,
    /// The smallest timestamp among the first records of the batches. All records have a timestamp.
    pub(crate) oldest: Timestamp,
    /// No record needs more bytes in a batch of its own, with the same codec.
    pub(crate) largest: u32,
    /// A bit for the number of each codec.
    pub(crate) codecs: u8,
    /// Whether all records are known to have a key.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_keys: bool,
    /// The number of records before the last gap between two records.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(crate) before_gap: u32,
    /// The number of offsets behind the last record.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(crate) unused_offsets: u32,
    /// The size of the batches without records.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(crate) unused_bytes: u32,
}

impl RecordFacts {
    /// Returns the facts of a batch without records.
    pub(crate) const fn unused(bytes: u32) -> Self {
        Self {
            records: 0,
            oldest: Timestamp::NONE,
            largest: 0,
            codecs: 0,
            has_keys: false,
            before_gap: 0,
            unused_offsets: 0,
            unused_bytes: bytes,
        }
    }

    pub(crate) const fn bit_of(codec: Codec) -> u8 {
        1 << codec.number()
    }

    pub(crate) fn codecs(self) -> impl Iterator<Item = Codec> {
        CODECS.into_iter().filter(move |codec| self.codecs & Self::bit_of(*codec) != 0)
    }

    /// Returns the last records that have consecutive offsets. The batches end at `end`.
    pub(crate) fn gapless(self, end: Offset) -> Range<Offset> {
        let end = end.plus(-i64::from(self.unused_offsets));
        end.plus(i64::from(self.before_gap) - i64::from(self.records))..end
    }

    /// Adds the next batches. Each side comes with its end. `None` if a number gets too large.
    pub(crate) fn join((first, first_end): (Self, Offset), (next, end): (Self, Offset)) -> Option<Self> {
        let unused_bytes = first.unused_bytes.checked_add(next.unused_bytes)?;
        if first.records == 0 {
            return Some(Self { unused_bytes, ..next });
        }
        let own = first.gapless(first_end);
        if next.records == 0 {
            return Some(Self {
                unused_bytes,
                unused_offsets: (end.0 - own.end.0).try_into().ok()?,
                ..first
            });
        }
        let records = first.records.checked_add(next.records)?;
        let goes_on = next.gapless(end).start == own.end;
        Some(Self {
            records,
            oldest: first.oldest.min(next.oldest),
            largest: first.largest.max(next.largest),
            codecs: first.codecs | next.codecs,
            has_keys: first.has_keys && next.has_keys,
            before_gap: if goes_on { first.before_gap } else { first.records + next.before_gap },
            unused_offsets: next.unused_offsets,
            unused_bytes,
        })
    }
}

const fn is_zero(number: &u32) -> bool {
    *number == 0
}
