//! Finds the offsets at which the last chosen records of each file begin.
//!
//! A log can only be read forwards, so each partition is searched in growing windows from its end. It is done when its window begins
//! before the records that its file has found. As in `tail` without a filter, that takes a later offset for a newer record.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::convert::Infallible;
use std::time::{Duration, Instant};

use indicatif::HumanBytes;

use super::rendering::{BEFORE_ALL, RenderWork, TurnOutput};
use super::verdict::Verdict;
use crate::log::gap::Gap;
use crate::opened::source::Opened;
use crate::reader::piece::{Piece, Progress, Turn};
use crate::reader::plan::Plan;
use crate::reader::rounds::{self, Receiver};
use crate::units::{Offset, Timestamp};
use crate::view::formats::record_json::iso;

/// Each window costs a round trip, and is this many times as long as the one before.
const GROWTH: i64 = 4;
/// The offsets in the first windows of all partitions together, and the fewest in one.
const FIRST_OFFSETS: usize = 4096;
const MIN_OFFSETS: usize = 16;
/// A search near the end of the logs reads about this many bytes.
const NEARBY_BYTES: u64 = 64 << 20;
/// On a slow link, that search stops after this time, once it has read a sixteenth of those bytes.
const NEARBY_TIME: Duration = Duration::from_secs(2);

/// How far back a search may go.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reach {
    WholeLogs,
    Nearby,
}

/// The time, the lane and the offset of a record.
type Rank = (Timestamp, usize, Offset);

struct Search<'a, 'b> {
    work: &'a RenderWork<'a>,
    verdict: &'a mut Verdict<'b>,
    count: usize,
    windows: Vec<Window>,
    /// For each file, its last records so far. The earliest comes first.
    found: BTreeMap<usize, BinaryHeap<Reverse<Rank>>>,
    read_bytes: u64,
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

/// Moves the start of each plan, so that each file has at most `count` chosen records. Returns a message if the search was cut short.
pub(super) fn narrow(
    opened: &Opened,
    work: &RenderWork<'_>,
    verdict: &mut Verdict<'_>,
    plans: &mut [Result<Plan, Gap>],
    count: u64,
    reach: Reach,
) -> Option<String> {
    let ends = plans.iter().map(|plan| plan.as_ref().map_or(Offset(0), |plan| plan.offsets.end));
    let windows = ends.map(|end| Window::new(end, Timestamp(i64::MAX))).collect();
    let mut search = Search {
        work,
        verdict,
        count: usize::try_from(count).unwrap_or(usize::MAX),
        windows,
        found: BTreeMap::new(),
        read_bytes: 0,
    };
    let shortfall = search.run(opened, plans, reach);
    // The search near the end is that of a follower, which gets all later records anyway.
    if reach == Reach::WholeLogs {
        search.add_later_records(opened, plans);
    }
    // The records are chosen now, and must not count again when they are printed.
    search.verdict.key_order = None;
    for plan in plans.iter_mut().flatten() {
        plan.offsets.start = plan.offsets.start.max(plan.offsets.end);
    }
    for Reverse((_, lane, offset)) in search.found.into_values().flatten() {
        if let Ok(plan) = &mut plans[lane] {
            plan.offsets = plan.offsets.start.min(offset)..plan.offsets.end.max(offset.next());
        }
    }
    shortfall
}

impl Window {
    const fn new(start: Offset, ceiling: Timestamp) -> Self {
        Self { start, ceiling, first_time: None, newest: BEFORE_ALL, has_failed: false }
    }
}

impl Search<'_, '_> {
    fn run(&mut self, opened: &Opened, plans: &[Result<Plan, Gap>], reach: Reach) -> Option<String> {
        let begun = Instant::now();
        let mut len = (FIRST_OFFSETS / plans.len().max(1)).max(MIN_OFFSETS) as i64;
        let mut searched_len = 0_i64;
        loop {
            let pieces = plans
                .iter()
                .enumerate()
                .filter_map(|(lane, plan)| self.next_window(lane, plan.as_ref().ok()?, len));
            let pieces = Vec::from_iter(pieces);
            if pieces.is_empty() {
                return None;
            }
            if reach == Reach::Nearby && self.is_far(begun) {
                return Some(self.shortfall(&pieces, searched_len));
            }
            let Ok(()) = rounds::read(opened, self.work, pieces, self);
            searched_len = searched_len.saturating_add(len);
            len = len.saturating_mul(GROWTH);
            if reach == Reach::Nearby {
                let rest =
                    NEARBY_BYTES.saturating_sub(self.read_bytes) as f64 / self.read_bytes.max(1) as f64;
                len = len.min((searched_len as f64 * rest) as i64).max(1);
            }
        }
    }

    /// Searches the records that were written meanwhile, if they may have replaced older ones.
    fn add_later_records(&mut self, opened: &Opened, plans: &mut [Result<Plan, Gap>]) {
        let later = |(lane, plan): (_, &mut Result<Plan, Gap>)| plan.as_mut().ok()?.take_later_window(lane);
        let pieces = Vec::from_iter(plans.iter_mut().enumerate().filter_map(later));
        let lanes = Vec::from_iter(pieces.iter().map(|piece| piece.lane));
        for piece in &pieces {
            let found = self.found.entry(self.work.lanes.read()[piece.lane].file).or_default();
            let newest = found.iter().map(|Reverse((time, ..))| *time).max().unwrap_or(BEFORE_ALL);
            self.windows[piece.lane] =
                Window { newest, ..Window::new(piece.offsets().start, Timestamp(i64::MAX)) };
        }
        let Ok(()) = rounds::read(opened, self.work, pieces, self);
        for lane in lanes {
            let Ok(plan) = &mut plans[lane] else { continue };
            // The old snapshot knows nothing of later transactions.
            match plan.snapshot.view().snapshot(plan.snapshot.isolation()) {
                Ok(snapshot) => plan.snapshot = snapshot.listed_anew(),
                Err(error) => self.verdict.faults.add(error.to_string()),
            }
        }
    }

    /// Whether a search near the end has to stop. A window for the last quarter would not be worth its round trip.
    fn is_far(&self, begun: Instant) -> bool {
        let is_slow = self.read_bytes >= NEARBY_BYTES / 16 && begun.elapsed() >= NEARBY_TIME;
        is_slow || self.read_bytes >= NEARBY_BYTES / 4 * 3
    }

    /// Says how far the search has come. `unread` has the windows that would be next.
    fn shortfall(&self, unread: &[Piece], searched_len: i64) -> String {
        let reached = unread.iter().map(|piece| self.windows[piece.lane].ceiling).max();
        let time =
            reached.and_then(|time| iso(time.0)).map(|time| format!(", back to {time}")).unwrap_or_default();
        format!(
            "only the last {searched_len} offsets of each partition were searched for earlier records ({}{time}); -n {} searches further",
            HumanBytes(self.read_bytes),
            self.count
        )
    }

    fn next_window(&mut self, lane: usize, plan: &Plan, len: i64) -> Option<Piece> {
        let found = self.found.entry(self.work.lanes.read()[lane].file).or_default();
        let window = &mut self.windows[lane];
        let end = window.start;
        let ceiling = window.first_time.map_or(window.ceiling, |first| first.min(window.ceiling));
        let may_rank = found.len() < self.count
            || found.peek().is_some_and(|earliest| earliest.0 < (ceiling, lane, end));
        (may_rank && end > plan.offsets.start && !window.has_failed).then(|| {
            *window = Window::new(plan.skips().go_back(end, len).max(plan.offsets.start), ceiling);
            plan.window(lane, window.start..end)
        })
    }
}

impl Receiver<TurnOutput> for Search<'_, '_> {
    type Error = Infallible;

    fn take(&mut self, piece: &Piece, turn: Turn<TurnOutput>) -> Result<(), Infallible> {
        let lane = &self.work.lanes.read()[piece.lane];
        self.verdict.add_turn(piece, lane, &turn);
        self.read_bytes += turn.read_bytes;
        let window = &mut self.windows[piece.lane];
        let found = self.found.entry(lane.file).or_default();
        for hit in &turn.output.hits {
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
