//! Makes a shorter `--keep` wait for a grace period. It applies to all topics, and a removal is final, so one slip would end an archive.

use std::time::Duration;

use super::draft::Request;
use super::expiry::{self, before};
use crate::archive::backup::clock::RunTimes;
use crate::archive::backup::manifest::{Keep, Run, ShorterKeep};
use crate::archive::backup::names::RunNumber;
use crate::archive::backup::runs::Runs;
use crate::archive::backup::store::or_damage;
use crate::jobs::observer::Observer;
use crate::log::LogError;

/// Returns the periods for the manifest of a new run.
pub(super) fn next_keep(runs: &Runs, request: &Request, now: &RunTimes) -> Result<Option<Keep>, LogError> {
    let recorded = runs.newest.as_ref().and_then(|newest| newest.keep);
    let Some(period) = request.keep else { return Ok(recorded) };
    let period_ms = u64::try_from(period.as_millis()).unwrap_or(u64::MAX);
    let is_shorter = match recorded.and_then(|recorded| recorded.period_ms) {
        Some(recorded_ms) => period_ms < recorded_ms,
        None => has_kept_longer(runs, now, period.saturating_add(request.grace))?,
    };
    let recorded = recorded.unwrap_or_default();
    let waiting = recorded.shorter.filter(|shorter| shorter.period_ms == period_ms);
    // A clock that was ahead must not make it wait for ever.
    let since_ms = waiting.map_or(now.at_most(), |shorter| shorter.since_ms.min(now.at_most()));
    if !is_shorter || request.grace.is_zero() || since_ms <= before(now.at_least(), request.grace) {
        return Ok(Some(Keep { period_ms: Some(period_ms), shorter: None }));
    }
    Ok(Some(Keep { shorter: Some(ShorterKeep { period_ms, since_ms }), ..recorded }))
}

/// Without a recorded period, the oldest run tells how long the user has kept runs so far.
fn has_kept_longer(runs: &Runs, now: &RunTimes, period: Duration) -> Result<bool, LogError> {
    for run in runs.read(runs.kept.first_run..=runs.last) {
        let Ok(run) = or_damage(run)? else { continue };
        let is_old = run.times.own() < before(now.previous(), period);
        // A run that seems young may have had a clock that was ahead.
        if is_old || now.are_in_order() {
            return Ok(is_old);
        }
    }
    Ok(false)
}

/// Returns the runs that are older than a waiting `--keep`.
pub(super) fn endangered_runs(
    runs: &Runs,
    run: &Run,
    observer: Observer<'_>,
) -> Result<Vec<RunNumber>, LogError> {
    let Some(shorter) = run.keep.and_then(|keep| keep.shorter) else { return Ok(Vec::new()) };
    let first_young =
        expiry::first_young_run(runs, &run.times, Duration::from_millis(shorter.period_ms), observer)?;
    Ok((run.kept.first_run..first_young).collect())
}
