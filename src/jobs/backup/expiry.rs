//! Decides which runs `--keep` and `--prune` remove.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::archive::backup::clock::RunTimes;
use crate::archive::backup::kept::Kept;
use crate::archive::backup::manifest::Run;
use crate::archive::backup::names::RunNumber;
use crate::archive::backup::runs::Runs;
use crate::archive::backup::store::or_damage;
use crate::archive::backup::topics::Topics;
use crate::jobs::observer::Observer;
use crate::log::LogError;
use crate::units::Timestamp;

/// The name of a pruning has room for so many numbers.
const MAX_SPARED: usize = 16;
const NOTABLE_JUMP: Duration = Duration::from_secs(24 * 3600);

/// Returns the run behind the last one that is surely older than `keep`. A run with a doubtful time expires with a later one.
pub(super) fn first_young_run(
    runs: &Runs,
    now: &RunTimes,
    keep: Duration,
    observer: Observer<'_>,
) -> Result<RunNumber, LogError> {
    if keep.is_zero() {
        return Ok(runs.last + 1);
    }
    let mut first = runs.numbers().next().unwrap_or(1);
    let mut young_times = Vec::new();
    for run in runs.read(runs.numbers()) {
        let is_dated = |run: &Run| !run.times.may_be_behind() && run.times.own() <= now.at_most();
        let Some(run) = or_damage(run)?.ok().filter(is_dated) else { continue };
        if run.times.own() <= before(now.at_least(), keep) {
            first = run.number + 1;
            young_times.clear();
            continue;
        }
        young_times.push(run.times.own());
        // A single young run may have had a clock that was ahead.
        if young_times.len() > 1 {
            break;
        }
    }
    // A short outage of the timer must not cause warnings for a whole grace period.
    let is_notable = now.at_least() == now.previous() || now.at_least() < before(now.own(), NOTABLE_JUMP);
    if is_notable && young_times.iter().any(|time| *time <= before(now.own(), keep)) {
        observer.warn(
            "an unusually long pause lies between two runs, so the clock may be wrong. --keep leaves that pause out, \
             until the runs after it have spanned the grace period",
        );
    }
    Ok(first)
}

/// Returns the young runs, the newest complete one, and those with the last readable state of a partition.
pub(super) fn kept_runs(
    runs: &Runs,
    newest: &Run,
    topics: &Topics,
    first_young_run: RunNumber,
) -> Result<Kept, LogError> {
    let logs = topics.all().flat_map(|(_, topic)| topic.logs.values());
    let mut spared: BTreeSet<_> = logs.filter_map(|log| log.readable_run).collect();
    spared.extend(newest_complete_run(runs, newest)?);
    spared.extend(runs.kept.spared.iter().filter(|run| **run >= first_young_run));
    let mut first_run = first_young_run.max(runs.kept.first_run).min(newest.number);
    spared.retain(|run| *run < first_run && runs.kept.contains(*run));
    if !spared.is_empty() {
        // If the newest manifest is lost, readers find its copy only from the run right before it.
        first_run = first_run.min(newest.number - 1);
    }
    first_run = spared.iter().nth(MAX_SPARED).map_or(first_run, |run| first_run.min(*run));
    Ok(runs.kept.and(&Kept { first_run, spared: spared.range(..first_run).copied().collect() }))
}

/// Returns the newest kept run that is complete, and had all its files at the last check.
pub(super) fn newest_complete_run(runs: &Runs, newest: &Run) -> Result<Option<RunNumber>, LogError> {
    let is_damaged = |number| newest.check.as_ref().is_some_and(|check| check.is_damaged(number));
    let mut below = RunNumber::MAX;
    for number in runs.kept.up_to(newest.number).rev() {
        if number >= below || is_damaged(number) {
            continue;
        }
        match if number == newest.number { Ok(newest.clone()) } else { or_damage(runs.get(number))? } {
            Ok(run) if run.summary.faults.is_empty() => return Ok(Some(number)),
            Ok(run) => below = number.saturating_sub(run.incomplete_before),
            Err(_) => {}
        }
    }
    Ok(None)
}

pub(super) fn before(time: Timestamp, span: Duration) -> Timestamp {
    Timestamp(time.0.saturating_sub(i64::try_from(span.as_millis()).unwrap_or(i64::MAX)))
}
