//! Divides a partition into the parts that a backup describes well enough, and those that the plan has to read.

use std::ops::Range;

use super::findings::{Rules, Scan};
use super::plan::Restore;
use super::survey::Lane;
use crate::archive::backup::shown::ShownSegment;
use crate::units::Offset;
use crate::view::records::snapshot::Snapshot;
use crate::view::scope::Isolation;

pub(super) enum Part {
    Described(Box<Scan>),
    Unknown(Range<Offset>),
}

impl Restore<'_> {
    /// Returns the parts in their order.
    pub(super) fn parts_of(&self, lane: &Lane, offsets: Range<Offset>, rules: &Rules) -> Vec<Part> {
        let snapshot = &lane.plan.snapshot;
        let first = if rules.needs_first_key { offsets.start.next() } else { offsets.start };
        let mut hidden = hidden_offsets(snapshot).into_iter().peekable();
        let mut parts = Vec::new();
        let mut next = offsets.start;
        for ShownSegment { saved, .. } in self.trusted_segments(snapshot) {
            let own = saved.name.base.max(first)..saved.name.end.min(offsets.end);
            while hidden.next_if(|hidden| hidden.end <= own.start).is_some() {}
            let may_hide =
                saved.name.has_transactions && hidden.peek().is_some_and(|hidden| hidden.start < own.end);
            let Some(scan) = rules.describe(saved, own.clone()).filter(|_| !own.is_empty() && !may_hide)
            else {
                continue;
            };
            parts.extend((next < own.start).then_some(Part::Unknown(next..own.start)));
            match parts.last_mut() {
                Some(Part::Described(earlier)) => earlier.append(scan),
                _ => parts.push(Part::Described(Box::new(scan))),
            }
            next = own.end;
        }
        parts.extend((next < offsets.end).then_some(Part::Unknown(next..offsets.end)));
        parts
    }

    /// Leaves out the segments that may be lost, as far as that is known without a request.
    fn trusted_segments(&self, snapshot: &Snapshot) -> Vec<&ShownSegment> {
        let Some(run) = self.source.source.backup().filter(|_| !self.request.scans_all) else {
            return Vec::new();
        };
        let name = &snapshot.partition.name;
        let check = run.runs.newest.as_ref().and_then(|newest| newest.check.as_ref());
        if check.is_some_and(|check| check.is_damaged(run.holder.number))
            || run.log(name).is_none_or(|log| log.lacks_files)
        {
            return Vec::new();
        }
        let directory = name.to_string();
        let is_there =
            |segment: &ShownSegment| run.runs.store.stored(&segment.saved.file(&directory)).is_ok();
        run.segments(name).iter().filter(|segment| segment.is_whole() && is_there(segment)).collect()
    }
}

/// Returns the transactions whose records the reader doesn't get, in the order of their starts.
fn hidden_offsets(snapshot: &Snapshot) -> Vec<Range<Offset>> {
    let all = Offset(i64::MIN)..Offset(i64::MAX);
    let Some(outcomes) = snapshot.transactions() else {
        return Vec::from_iter((snapshot.isolation() == Isolation::ReadCommitted).then_some(all));
    };
    let aborted = outcomes
        .aborted_between(all.start, all.end)
        .into_iter()
        .map(|txn| txn.first..txn.last.max(txn.first).plus(1));
    let open = outcomes.open().into_iter().map(|txn| txn.first).chain(outcomes.first_of_cut());
    let mut hidden = Vec::from_iter(aborted.chain(open.map(|first| first..all.end)));
    hidden.sort_unstable_by_key(|offsets| offsets.start);
    hidden
}
