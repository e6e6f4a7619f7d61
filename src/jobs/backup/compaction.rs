//! Finds the saved logs that have records which the cleaner has removed since.
//!
//! Such a log is taken anew once in each period of `--keep`. So it stops growing, and an erased value leaves with the older runs.
//! Only the records tell: a user with READ alone doesn't see the topic's policy. The reading ends at the first missing offset.

use std::convert::Infallible;

use super::batches::{Batches, Collecting};
use super::draft::DraftRun;
use super::lane::{Lane, Renewal};
use crate::archive::backup::topics::Topic;
use crate::jobs::observer::Observer;
use crate::log::gap::{Cause, Gap};
use crate::reader::piece::{Piece, Turn};
use crate::reader::plan::{self, Wanted, count};
use crate::reader::rounds::{self, Receiver};
use crate::units::Offset;
use crate::view::scope::Isolation;

#[derive(Clone, Copy)]
enum Finding {
    /// The source has a record for each offset below this one.
    WholeBelow(Offset),
    Compacted,
    /// The source has a fault, so it may have less than the backup. The next run looks again.
    Unknown,
}

struct Comparison<'a> {
    observer: Observer<'a>,
    findings: Vec<Finding>,
}

pub(super) fn find_outdated(draft: &DraftRun<'_>, lanes: &mut [Lane]) {
    let mut due = Vec::new();
    for lane in lanes.iter_mut().filter(|lane| lane.renewal.is_none()) {
        let Some(saved) = &mut lane.saved else { continue };
        // A topic that is no longer compacted is compared one last time.
        saved.clean_run = saved.clean_run.or(lane.empty.clean_run.map(|_| saved.since_run));
        if saved.clean_run.is_some_and(|run| run < draft.first_young_run) {
            due.push(lane);
        }
    }
    for (finding, lane) in compare(draft, &due).into_iter().zip(due) {
        match (finding, &mut lane.saved) {
            (Finding::Compacted, _) => lane.renewal = Some(Renewal::Outdated),
            (Finding::WholeBelow(_), Some(saved)) => saved.clean_run = lane.empty.clean_run,
            _ => {}
        }
    }
}

fn compare(draft: &DraftRun<'_>, lanes: &[&mut Lane]) -> Vec<Finding> {
    let wanted: Vec<_> =
        lanes.iter().map(|lane| Wanted::all(lane.view.clone(), Isolation::ReadUncommitted)).collect();
    let mut comparison =
        Comparison { observer: draft.observer, findings: vec![Finding::Unknown; lanes.len()] };
    let mut pieces = Vec::new();
    for (index, plan) in plan::plan(draft.opened, &wanted).into_iter().enumerate() {
        let (Ok(plan), Some(saved)) = (plan, &lanes[index].saved) else { continue };
        if plan.gaps.iter().any(Gap::is_fault) {
            continue;
        }
        let offsets = plan.offsets.start..plan.offsets.end.min(saved.end);
        let is_compacted =
            draft.topics.current.get(&lanes[index].name().topic).is_some_and(Topic::is_compacted);
        // The first saved segment may have erased values before the log's start.
        if is_compacted && offsets.start > Offset(0) && !offsets.is_empty() {
            comparison.findings[index] = Finding::Compacted;
        } else {
            comparison.findings[index] = Finding::WholeBelow(offsets.start);
            pieces.extend((!offsets.is_empty()).then(|| plan.window(index, offsets)));
        }
    }
    draft.observer.begin("comparing", pieces.iter().map(|piece| count(&piece.offsets())).sum());
    let Ok(()) = rounds::read(draft.opened, &Collecting(&[]), pieces, &mut comparison);
    comparison.findings
}

impl Receiver<Batches> for Comparison<'_> {
    type Error = Infallible;

    fn take(
        &mut self,
        piece: &Piece,
        Turn { output, offsets, mut gaps, .. }: Turn<Batches>,
    ) -> Result<(), Infallible> {
        self.observer.advance(count(&offsets));
        let Finding::WholeBelow(mut next) = self.findings[piece.lane] else { return Ok(()) };
        let mut is_compacted = false;
        for batch in &output.facts {
            is_compacted |= batch.is_thinned || batch.name.base > next;
            next = batch.name.end;
        }
        let deleted = gaps.pop_if(|gap| gap.cause() == Cause::Deleted).and_then(|gap| gap.offsets());
        next = deleted.map_or(next, |deleted| Offset(deleted.end));
        self.findings[piece.lane] = if gaps.iter().any(Gap::is_fault) {
            Finding::Unknown
        } else if is_compacted || !piece.is_open() && next < offsets.end {
            Finding::Compacted
        } else {
            Finding::WholeBelow(next)
        };
        Ok(())
    }

    fn wants(&self, lane: usize) -> bool {
        matches!(self.findings[lane], Finding::WholeBelow(_))
    }

    fn is_done(&self) -> bool {
        false
    }
}
