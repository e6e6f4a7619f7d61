//! Tells the work of retention and of the cleaner from a difference between two copies of a partition.
//!
//! | a copy may lack a record if its offsets have room for it, and | cause |
//! |---|---|
//! | it has no earlier record, and its limit of time or bytes is reached | retention |
//! | it is compacted, and the record's key ends with the same value in both copies | compaction |

use std::collections::HashMap;

use serde::Serialize;

use super::alignment::{Alignment, Found, Print, Side, hash};
use super::cleanup::Cleanup;
use crate::log::gap::{Cause, Gap};
use crate::reader::piece::NO_END;
use crate::reader::plan::Plan;
use crate::units::{Offset, Timestamp};
use crate::write::append::now;

/// The records that Kafka has removed from one copy, and that the other still has.
#[derive(Debug, Clone, Copy, Default, Serialize)]
pub(crate) struct Removed {
    pub(crate) retention: u64,
    pub(crate) compaction: u64,
}

/// The result of a comparison. Each array has the first copy, and then the second.
#[derive(Default)]
pub(super) struct Tally {
    pub(super) records: [u64; 2],
    pub(super) removed: [Removed; 2],
    /// The limits that explain records, but could not be checked.
    pub(super) assumptions: Vec<Gap>,
    cleanups: [Cleanup; 2],
    /// Retention explains the records before this time. `None` if it has deleted nothing.
    horizons: [Option<Timestamp>; 2],
    /// The timestamp of the first common record.
    first_common: Option<Timestamp>,
    /// The hash of each key's last record; 0 if the key has no value.
    tables: HashMap<u64, [u64; 2]>,
    has_difference: bool,
}

pub(super) enum Verdict {
    Explained(Box<Tally>),
    /// The copies differ in another way, at or after these offsets.
    Different([Offset; 2]),
}

pub(super) fn explain(plans: &[Plan; 2], cleanups: [Cleanup; 2]) -> anyhow::Result<Verdict> {
    let horizons = [horizon(&plans[0], cleanups[0])?, horizon(&plans[1], cleanups[1])?];
    let starts = plans.each_ref().map(|plan| plan.offsets.start);
    if horizons == [None, None] && cleanups.iter().all(|cleanup| !cleanup.compacts) {
        return Ok(Verdict::Different(starts));
    }
    let mut next = starts;
    let mut tally = Tally { cleanups, horizons, ..Tally::default() };
    let side = |index: usize| {
        let Plan { snapshot, offsets, .. } = &plans[index];
        Side::new(snapshot.clone(), Offset(0)..offsets.end, &hash)
            .map(|side| side.may_be_compacted(cleanups[index].compacts))
    };
    let mut alignment = Alignment::new([side(0)?, side(1)?]);
    loop {
        match alignment.advance(|side, print| tally.add_unpaired(side, &print))? {
            Found::Common(pair) if !tally.has_difference => {
                tally.add_common(&pair[0]);
                next = pair.map(|print| print.offset.next());
            }
            Found::Nothing => break,
            _ => return Ok(Verdict::Different(next)),
        }
    }
    for side in [0, 1] {
        alignment.pass(side, NO_END, |print| tally.add_unpaired(side, &print))?;
    }
    if !alignment.settle()? || tally.has_difference {
        return Ok(Verdict::Different(next));
    }
    if let Some(gap) = alignment.sides.iter().flat_map(|side| &side.gaps).find(|gap| gap.is_fault()) {
        anyhow::bail!("{gap}");
    }
    for side in [0, 1].into_iter().filter(|side| tally.removed[*side].retention > 0) {
        tally.assumptions.extend(assumption(&plans[side], cleanups[side]));
    }
    let has_same_table = std::mem::take(&mut tally.tables).values().all(|[one, other]| one == other);
    Ok(if has_same_table { Verdict::Explained(Box::new(tally)) } else { Verdict::Different(starts) })
}

/// A broker leaves at least `retention.bytes`. It tells the size only to a user who may describe the cluster.
fn horizon(Plan { snapshot, offsets, .. }: &Plan, cleanup: Cleanup) -> anyhow::Result<Option<Timestamp>> {
    let partition = &snapshot.partition;
    let listed = partition.segments()?.iter().map(|segment| segment.len).sum();
    let is_reached =
        |limit| partition.stored_bytes(listed).map_or(!offsets.is_empty(), |bytes| bytes >= limit);
    let horizon = if cleanup.retention_bytes.is_some_and(is_reached) {
        Timestamp(i64::MAX)
    } else {
        cleanup.horizon(now())
    };
    Ok((offsets.start > Offset(0)).then_some(horizon))
}

fn assumption(plan: &Plan, cleanup: Cleanup) -> Option<Gap> {
    let partition = &plan.snapshot.partition;
    let limit = if cleanup.retention_bytes.is_some() && partition.stored_bytes(0).is_none() {
        "retention.bytes is assumed to be reached, since the size needs the ACL DESCRIBE on the cluster"
    } else {
        cleanup.is_time_assumed.then_some("retention.ms is not known, and is assumed to be seven days")?
    };
    let text = format!("{limit}. So the first records may be missing for another reason");
    Some(Gap::at(partition.name.topic.as_ref(), Cause::Unexplained, text))
}

impl Tally {
    fn add_common(&mut self, print: &Print) {
        self.first_common.get_or_insert(print.timestamp);
        for side in [0, 1] {
            self.records[side] += 1;
            self.set_value(side, print);
        }
    }

    fn add_unpaired(&mut self, side: usize, print: &Print) {
        let other = 1 - side;
        let compacts = self.cleanups[other].compacts;
        self.records[side] += 1;
        // Among equal records, the first pair may have come too early.
        let is_early = self.first_common.is_none_or(|first| first == print.timestamp && !compacts);
        if is_early && Some(print.timestamp) < self.horizons[other] {
            self.removed[other].retention += 1;
            print.key.inspect(|key| _ = self.tables.remove(key));
        } else if compacts {
            self.removed[other].compaction += 1;
            self.set_value(side, print);
        } else {
            self.has_difference = true;
        }
    }

    /// The cleaner drops all records without a key.
    fn set_value(&mut self, side: usize, print: &Print) {
        if let Some(key) = print.key.filter(|_| self.cleanups.iter().any(|cleanup| cleanup.compacts)) {
            self.tables.entry(key).or_default()[side] =
                if print.is_tombstone { 0 } else { print.hash as u64 };
        }
    }
}
