//! Finds the offsets at which the last chosen records of each file begin.
//!
//! A log can only be read forwards, so each partition is searched in growing windows from its end. It is done when its window begins
//! before the records that its file has found. As in `tail` without a filter, that takes a later offset for a newer record.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::convert::Infallible;

use super::rendering::{BEFORE_ALL, Rendered, Rendering};
use super::verdict::Verdict;
use crate::fs::mounted::Fs;
use crate::log::gap::Gap;
use crate::reader::piece::{Piece, Progress, Turn};
use crate::reader::plan::Plan;
use crate::reader::rounds::{self, Receiver};
use crate::units::{Offset, Timestamp};

/// Each window costs a round trip, and is this many times as long as the one before.
const GROWTH: i64 = 4;
/// The offsets in the first windows of all partitions together, and the fewest in one.
const FIRST_OFFSETS: usize = 4096;
const MIN_OFFSETS: usize = 16;

/// The time, the lane and the offset of a record.
type Rank = (Timestamp, usize, Offset);

struct Search<'a, 'b> {
    work: &'a Rendering<'a>,
    verdict: &'a mut Verdict<'b>,
    count: usize,
    windows: Vec<Window>,
    /// For each file, its last records so far. The earliest comes first.
    found: BTreeMap<usize, BinaryHeap<Reverse<Rank>>>,
}

/// The offsets of a partition that were searched last.
struct Window {
    start: Offset,
    /// The times of its records are limited to those of the later windows, so that ranks rise with offsets.
    ceiling: Timestamp,
    first_time: Option<Timestamp>,
    newest: Timestamp,
    has_failed: bool,
}

/// Moves the start of each plan, so that each file has at most `count` chosen records.
pub(super) fn narrow(
    fs: &Fs,
    work: &Rendering<'_>,
    verdict: &mut Verdict<'_>,
    plans: &mut [Result<Plan, Gap>],
    count: u64,
) {
    let ends = plans.iter().map(|plan| plan.as_ref().map_or(Offset(0), |plan| plan.offsets.end));
    let windows = ends.map(|end| Window::new(end, Timestamp(i64::MAX))).collect();
    let mut search = Search {
        work,
        verdict,
        count: usize::try_from(count).unwrap_or(usize::MAX),
        windows,
        found: BTreeMap::new(),
    };
    let mut len = (FIRST_OFFSETS / plans.len().max(1)).max(MIN_OFFSETS) as i64;
    loop {
        let pieces = plans
            .iter()
            .enumerate()
            .filter_map(|(lane, plan)| search.next_window(lane, plan.as_ref().ok()?, len));
        let pieces = Vec::from_iter(pieces);
        if pieces.is_empty() {
            break;
        }
        let Ok(()) = rounds::read(fs, work, pieces, &mut search);
        len = len.saturating_mul(GROWTH);
    }
    for plan in plans.iter_mut().flatten() {
        plan.offsets.start = plan.offsets.start.max(plan.offsets.end);
    }
    for Reverse((_, lane, offset)) in search.found.into_values().flatten() {
        if let Ok(plan) = &mut plans[lane] {
            plan.offsets.start = plan.offsets.start.min(offset);
        }
    }
}

impl Window {
    const fn new(start: Offset, ceiling: Timestamp) -> Self {
        Self { start, ceiling, first_time: None, newest: BEFORE_ALL, has_failed: false }
    }
}

impl Search<'_, '_> {
    fn next_window(&mut self, lane: usize, plan: &Plan, len: i64) -> Option<Piece> {
        let found = self.found.entry(self.work.lanes.read()[lane].file).or_default();
        let window = &mut self.windows[lane];
        let end = window.start;
        let ceiling = window.first_time.map_or(window.ceiling, |first| first.min(window.ceiling));
        let may_rank = found.len() < self.count
            || found.peek().is_some_and(|earliest| earliest.0 < (ceiling, lane, end));
        (may_rank && end > plan.offsets.start && !window.has_failed).then(|| {
            *window = Window::new(end.plus(-len).max(plan.offsets.start), ceiling);
            plan.window(lane, window.start..end)
        })
    }
}

impl Receiver<Rendered> for Search<'_, '_> {
    type Error = Infallible;

    fn take(&mut self, piece: &Piece, turn: Turn<Rendered>) -> Result<(), Infallible> {
        let lane = &self.work.lanes.read()[piece.lane];
        self.verdict.add_turn(piece, &lane.records.filter, &turn);
        let window = &mut self.windows[piece.lane];
        let found = self.found.entry(lane.file).or_default();
        for hit in turn.output.hits {
            found.push(Reverse((hit.time.max(window.newest).min(window.ceiling), piece.lane, hit.offset)));
            if found.len() > self.count {
                found.pop();
            }
        }
        window.first_time = window.first_time.or(turn.output.first_time);
        window.newest = window.newest.max(turn.output.newest);
        window.has_failed |= piece.progress == Progress::Failed;
        Ok(())
    }

    fn is_done(&self) -> bool {
        false
    }
}
