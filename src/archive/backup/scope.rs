//! Finds runs by their times, and the runs that `--list` and `verify` are limited to.

use crate::archive::backup::names::RunNumber;
use crate::archive::backup::runs::Runs;
use crate::archive::backup::store::or_damage;
use crate::log::LogError;
use crate::units::Timestamp;

/// The options `last_runs` and `runs_since`. The default has all kept runs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct RunScope {
    pub(crate) count: Option<usize>,
    pub(crate) since: Option<Timestamp>,
}

impl RunScope {
    pub(crate) fn is_limited(self) -> bool {
        self != Self::default()
    }

    /// Returns the kept runs in the scope. A limited one ends with the run `last`.
    pub(crate) fn select(self, runs: &Runs, last: RunNumber) -> Result<Vec<RunNumber>, LogError> {
        if !self.is_limited() {
            return Ok(runs.numbers().collect());
        }
        let before = self.since.map(|time| last_readable_begun_by(runs, Timestamp(time.0.saturating_sub(1))));
        let before = before.transpose()?.and_then(|(number, _)| number);
        let mut selected = Vec::from_iter(runs.kept.up_to(last).filter(|run| Some(*run) > before));
        selected.drain(..self.count.map_or(0, |count| selected.len().saturating_sub(count)));
        if selected.is_empty() {
            return Err(runs
                .store
                .fault("", "the backup has no run in this period; `topicfs backup --list` shows all runs"));
        }
        Ok(selected)
    }
}

/// Returns the last kept run that began by a time. It fails if a corrupt run may be that one.
pub(crate) fn last_begun_by(runs: &Runs, time: Timestamp) -> Result<Option<RunNumber>, LogError> {
    let (number, unreadable) = last_readable_begun_by(runs, time)?;
    unreadable.map_or(Ok(number), Err)
}

/// Also returns the error of a later run whose time is not known.
fn last_readable_begun_by(
    runs: &Runs,
    time: Timestamp,
) -> Result<(Option<RunNumber>, Option<LogError>), LogError> {
    let numbers: Vec<_> = runs.numbers().collect();
    let unordered = runs.newest.as_ref().and_then(|newest| newest.times.last_unordered_run);
    let is_surely_later = |number: RunNumber| {
        Some(number) > unordered && runs.get(number).is_ok_and(|run| run.times.ordered_ms > time)
    };
    let candidates = numbers.partition_point(|number| !is_surely_later(*number));
    let mut next_time = Timestamp(jiff::Timestamp::now().as_millisecond());
    let mut unreadable = None;
    for run in runs.read(numbers[..candidates].iter().rev().copied()) {
        let Ok(run) = or_damage(run)?.map_err(|damage| unreadable = Some(damage)) else { continue };
        let own = run.times.own();
        // If the run before is also later than the run after, it is the one with the wrong clock.
        let is_behind = own < run.times.previous() && run.times.previous() <= next_time;
        match (own <= time, is_behind) {
            (true, false) => return Ok((Some(run.number), unreadable)),
            (true, true) => tracing::warn!(
                "as_of skips run {}, whose start time is before that of the previous run",
                run.number
            ),
            (false, _) => (next_time, unreadable) = (own, None),
        }
    }
    Ok((None, unreadable))
}
