//! Finds the last record of a range of time, for a caller that needs the end before it reads.

use std::convert::Infallible;

use crate::log::LogError;
use crate::opened::source::Opened;
use crate::reader::piece::{Piece, Turn};
use crate::reader::plan::Plan;
use crate::reader::rounds::{self, Receiver};
use crate::reader::work::{InBatch, Order, Work};
use crate::threads::progress::{Step, Total};
use crate::units::Offset;
use crate::view::records::visible::BatchDamage;

/// Finds the last record of a turn.
struct LastRecord;

/// Ends each plan behind the last record of its range of time. This reads the offsets beyond the range, and adds their gaps.
pub(crate) fn fix_ends<'a>(opened: &Opened, plans: impl Iterator<Item = &'a mut Plan>) {
    let mut plans = Vec::from_iter(plans.filter(|plan| plan.beyond.is_some()));
    let pieces =
        Vec::from_iter(plans.iter_mut().enumerate().filter_map(|(lane, plan)| plan.take_beyond(lane)));
    if !pieces.is_empty() {
        let offsets = pieces.iter().map(Piece::count_wanted).fold(0, u64::saturating_add);
        let _step = Step::begin("searching for late records", Total::ScannedOffsets(offsets));
        let Ok(()) = rounds::read(opened, &LastRecord, pieces, &mut plans);
    }
    for plan in plans {
        plan.limit = plan.offsets.end;
    }
}

impl Work for LastRecord {
    type Output = Option<Offset>;

    const DONE: &'static str = "searched";

    fn order(&self) -> Order {
        Order::Consecutive
    }

    fn begin(&self, _partitions: usize) -> Option<Offset> {
        None
    }

    fn add(&self, batch: InBatch<'_>, last: &mut Option<Offset>) -> Result<Option<BatchDamage>, LogError> {
        batch.visit(|records| *last = records.last().map(|record| record.offset).or(*last))
    }

    fn is_full(&self, _last: &Option<Offset>) -> bool {
        false
    }
}

impl Receiver<Option<Offset>> for Vec<&mut Plan> {
    type Error = Infallible;

    fn take(&mut self, piece: &Piece, turn: Turn<Option<Offset>>) -> Result<(), Infallible> {
        let plan = &mut self[piece.lane];
        plan.offsets.end = turn.output.map_or(plan.offsets.end, Offset::next);
        plan.gaps.extend(turn.gaps);
        Ok(())
    }

    fn is_done(&self) -> bool {
        false
    }
}
