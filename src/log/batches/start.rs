//! The position and the state with which a scan of a segment begins.

use crate::format::batch::Header;
use crate::units::{Offset, Position};

/// Where a scan begins, and which offsets fit there.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Start {
    /// A batch begins here.
    pub position: Position,
    /// The smallest offset that fits.
    pub expected: Offset,
    /// The smallest offset that belongs to the next segment.
    pub next_segment_offset: Offset,
    /// Describes the bytes before `position`.
    pub context: Context,
}

impl Start {
    /// The beginning of a file that may have any offsets.
    pub(crate) const ANY: Self = Self::new(Position(0), Offset(0), Offset(i64::MAX));

    /// Creates a start without knowledge of what precedes it.
    pub const fn new(position: Position, expected: Offset, next_segment_offset: Offset) -> Self {
        let context = Context { in_sets: false, is_after_damage: false };
        Self { position, expected, next_segment_offset, context }
    }

    /// Updates the expected offset and the context after an entry. The caller moves the position.
    pub(super) const fn pass(&mut self, header: &Header) {
        self.expected = header.last_offset.next();
        self.context = Context { in_sets: header.base_offset.is_none(), is_after_damage: false };
    }

    /// Whether another segment follows, so that this one doesn't grow any more. Must be known before the file's length is read: a broker may
    /// append to the last segment and seal it in between.
    pub const fn is_sealed(&self) -> bool {
        self.next_segment_offset.0 != i64::MAX
    }
}

/// Describes the bytes before a position. They change how damage at that position is read, so a scan that continues
/// there needs them, too.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Context {
    /// Whether the previous entry is a compressed message set.
    pub in_sets: bool,
    /// Whether the previous bytes are damaged.
    pub is_after_damage: bool,
}
