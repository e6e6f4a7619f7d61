//! Cuts the offsets of a partition into pieces that threads read side by side.
//!
//! The turns of a piece are taken one after the other. So a piece should need only one, or the other threads would wait for it. A
//! cut lies between two batches, so that no batch is decoded twice.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::log::batches::scan::Start;
use crate::log::segment::Segment;
use crate::units::{Offset, Position};

/// The largest piece of a segment. Each costs a look-up, and a disk reads it without seeking.
pub(super) const MAX_PIECE_BYTES: u64 = 16 << 20;
/// The first piece, if the size of its output is not known yet.
const FIRST_PIECE_BYTES: u64 = 128 << 10;
/// A smaller piece would spend much of its time on the look-up.
const MIN_PIECE_BYTES: u64 = 32 << 10;
/// Batches differ, so a piece aims at this part of a turn's output.
const FULLNESS: f64 = 0.75;

/// The stored bytes of the next pieces. It follows the output of the earlier ones.
pub(super) struct PieceSize(AtomicU64);

/// The offset at which a piece begins.
pub(super) struct PieceStart {
    pub(super) offset: Offset,
    /// The place of its first batch, unless that begins a segment.
    pub(super) place: Option<(Arc<Segment>, Start)>,
}

impl PieceSize {
    pub(super) const fn new(has_large_output: bool) -> Self {
        Self(AtomicU64::new(if has_large_output { FIRST_PIECE_BYTES } else { MAX_PIECE_BYTES }))
    }

    pub(super) fn bytes(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    /// Notes that so many stored bytes have filled this part of a turn's output.
    pub(super) fn learn(&self, read_bytes: u64, fullness: f64) {
        if read_bytes > 0 {
            let bytes = (read_bytes as f64 * FULLNESS / fullness) as u64;
            self.0.store(bytes.clamp(MIN_PIECE_BYTES, MAX_PIECE_BYTES), Ordering::Relaxed);
        }
    }
}

/// Returns where the second piece of `wanted` begins; `None` if one piece is enough. The first one gets about `bytes`, and at
/// most one segment. `first_place` is that of the first piece, if an earlier cut has found it.
pub(super) fn next_cut(
    segments: &[Arc<Segment>],
    wanted: &Range<Offset>,
    first_place: Option<&(Arc<Segment>, Start)>,
    bytes: u64,
) -> Option<PieceStart> {
    let holder = segments.partition_point(|segment| segment.next_segment_offset() <= wanted.start);
    let (segment, later) = segments[holder..].split_first()?;
    let from = first_place
        .filter(|(holder, _)| holder.uid == segment.uid)
        .map_or(Position(0), |(_, start)| start.position);
    let cut = if let Some(start) = cut_within(segment, wanted, from, bytes) {
        PieceStart { offset: start.expected, place: Some((segment.clone(), start)) }
    } else {
        let offset = later.iter().map(|segment| segment.min_offset()).find(|first| *first > wanted.start)?;
        PieceStart { offset, place: None }
    };
    (cut.offset < wanted.end).then_some(cut)
}

/// After an error there is no cut. The piece's turn meets the same error, and reports it.
fn cut_within(segment: &Segment, wanted: &Range<Offset>, from: Position, bytes: u64) -> Option<Start> {
    // In a bucket, the index would cost a round trip, even if the segment is cached.
    if !segment.is_local() || segment.is_read_by_range() {
        return None;
    }
    let len = segment.open().ok().map(|(_, len)| len).filter(|len| *len >= 2 * bytes)?;
    let end =
        if segment.is_active() { segment.end().ok()?.next_offset } else { segment.next_segment_offset() };
    let (first, last) = (wanted.start.max(segment.min_offset()), wanted.end.min(end));
    let mut step = (end.0.saturating_sub(segment.min_offset().0) / (len / bytes).cast_signed()).max(1);
    // Behind a large batch, or without entries in the index, the next place that can be found is further away.
    while first.plus(step).plus(step / 2) < last {
        // A backup has no indexes.
        if segment.is_on_disk() && !segment.has_listed_index() {
            return segment.start_by_lengths(from, first, bytes);
        }
        let start = segment.start_near(first.plus(step)).ok()?;
        if start.position > Position(0) && start.expected > first {
            return Some(start);
        }
        step = step.saturating_mul(2);
    }
    None
}
