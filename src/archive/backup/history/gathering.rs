//! Collects all kept runs for a reader. It uses the summaries, and reads the documents of the runs that they lack.

use std::ops::Range;

use super::collected::{Collected, FirstRun};
use super::summaries::Summaries;
use super::walk::{Halt, Walk};
use crate::archive::backup::names::{self, RunNumber};
use crate::archive::backup::runs::Runs;
use crate::archive::backup::store::or_damage;
use crate::log::LogError;
use crate::log::wanted::Chosen;

/// A segment takes about 400 bytes of memory until its partition is listed. So many full ones have 335 TB.
const MAX_SEGMENTS: usize = 20_000_000;

pub(super) struct Gathered {
    pub(super) collected: Collected,
    /// The last run that can be read.
    pub(super) last: Option<RunNumber>,
    /// The damage of the runs that are left out.
    pub(super) faults: Vec<String>,
}

pub(super) fn gather(
    runs: &Runs,
    chosen: Chosen<'_>,
    mut summaries: Summaries,
) -> Result<Gathered, LogError> {
    let first = runs.kept.first_run;
    summaries.keep_from(first);
    if summaries.segment_count(chosen) > MAX_SEGMENTS {
        return Err(too_large(runs));
    }
    let mut faults = Vec::new();
    let mut add_runs = |walk: &mut Walk<'_>, numbers| add_runs(runs, walk, numbers, &mut faults);
    let mut spared = Walk::new(runs, chosen, None);
    for run in runs.kept.spared.iter().filter(|run| **run <= runs.last) {
        add_runs(&mut spared, *run..run + 1)?;
    }
    let mut parts = summaries.read(&runs.store, chosen);
    summaries.keep_from(first);
    let mut summaries = summaries
        .0
        .into_iter()
        .filter_map(|summary| Some((parts.remove(&summary.path)?, summary)))
        .peekable();
    let mut walk = Walk::new(runs, chosen, None);
    while let Some((part, summary)) = summaries.next_if(|(_, summary)| summary.runs.start < first) {
        walk.add_summary(part, summary.runs.end - 1);
    }
    if walk.last.is_some()
        && !or_damage(FirstRun::read(runs))?.is_ok_and(|run| walk.collected.begin_with(&run))
    {
        walk = Walk::new(runs, chosen, None);
    }
    let mut next = walk.last.map_or(first, |last| last + 1);
    for (part, summary) in summaries {
        add_runs(&mut walk, next..summary.runs.start)?;
        next = summary.runs.start;
        if summary.is_whole || walk.leads_to(next) {
            next = summary.runs.end;
            walk.add_summary(part, next - 1);
        }
    }
    add_runs(&mut walk, next..runs.last + 1)?;
    let last = walk.last.filter(|last| *last >= first).or(spared.last);
    spared.collected.append(walk.collected);
    Ok(Gathered { collected: spared.collected, last, faults })
}

fn add_runs(
    runs: &Runs,
    walk: &mut Walk<'_>,
    mut numbers: Range<RunNumber>,
    faults: &mut Vec<String>,
) -> Result<(), LogError> {
    loop {
        match walk.add_runs(numbers.clone(), MAX_SEGMENTS) {
            Ok(()) => return Ok(()),
            Err(Halt::Damage(run, damage)) => {
                faults.push(damage.to_string());
                numbers.start = run + 1;
            }
            Err(Halt::Full) => return Err(too_large(runs)),
            Err(Halt::Failure(error)) => return Err(error),
        }
    }
}

fn too_large(runs: &Runs) -> LogError {
    let reason = format!(
        "these topics have more than {MAX_SEGMENTS} segments, which is the limit. Select fewer topics by their exact \
         names, without wildcards"
    );
    runs.store.fault(names::HISTORY, reason)
}
