//! Bytes that recovery cuts from the end of a segment.

use std::fmt;
use std::path::PathBuf;

use crate::log::batches::scan::{Damage, Tail};
use crate::units::{Offset, Position};

/// The end of a segment, from the first byte that doesn't belong to a sound batch in its place.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cut {
    /// The segment's log.
    pub path: PathBuf,
    /// The position of the first byte to cut.
    pub position: Position,
    /// The number of bytes to cut.
    pub len: u64,
    /// Why they are cut.
    pub kind: CutKind,
    /// What is wrong at `position`.
    pub cause: String,
    /// Sound batches among the bytes.
    pub lost: LostBatches,
}

/// Sound batches that are cut because they lie behind damage.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LostBatches {
    /// The number of batches.
    pub batches: u64,
    /// The first and the last offset.
    pub offsets: Option<(Offset, Offset)>,
}

/// Why bytes are cut.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CutKind {
    /// An incomplete batch, as a crash leaves it.
    Torn,
    /// Zeros: space that was never written, or that wasn't durable before a power failure.
    Zero,
    /// Any other bytes. They may still be useful.
    Damaged,
    /// A whole segment that lies below the log start offset.
    BelowStart,
    /// A whole segment that was replaced by a compacted one, and the compacted one is damaged.
    Replaced,
}

impl Cut {
    /// The cut for a segment's tail; `None` if the tail is clean.
    pub(super) fn of_tail(path: PathBuf, tail: &Tail) -> Option<Self> {
        let (kind, damage) = match tail {
            Tail::Clean => return None,
            Tail::Torn(damage) => (CutKind::Torn, damage),
            Tail::Zero(damage) => (CutKind::Zero, damage),
            Tail::Bad(damage) => (CutKind::Damaged, damage),
        };
        let Damage { position, len, ref fault, .. } = *damage;
        Some(Self { path, position, len, kind, cause: fault.to_string(), lost: LostBatches::default() })
    }

    /// Whether it cuts only what a crash normally leaves: a torn tail or zeros.
    pub fn is_expected(&self) -> bool {
        matches!(self.kind, CutKind::Torn | CutKind::Zero)
    }
}

impl LostBatches {
    pub(super) fn add(&mut self, first: Offset, last: Offset) {
        self.batches += 1;
        self.offsets = Some((self.offsets.map_or(first, |(first, _)| first), last));
    }
}

impl fmt::Display for Cut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = match self.kind {
            CutKind::Torn => "a torn tail",
            CutKind::Zero => "a zero tail",
            CutKind::Damaged => "corrupt data",
            CutKind::Replaced => "a whole segment that compaction replaced with a corrupt one",
            CutKind::BelowStart => "a whole segment below the log start offset",
        };
        write!(f, "{} at byte {}: {what} of {} bytes", self.path.display(), self.position, self.len)?;
        if !self.cause.is_empty() {
            write!(f, " ({})", self.cause)?;
        }
        if let Some((first, last)) = self.lost.offsets {
            let batches = if self.lost.batches == 1 { "batch" } else { "batches" };
            write!(f, ", with {} valid {batches} after it, offsets {first} to {last}", self.lost.batches)?;
        }
        Ok(())
    }
}
