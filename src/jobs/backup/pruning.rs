//! `--prune`: removes old runs without a source. It commits no run, so it needs no space.

use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{bail, ensure};

use super::expiry::{self, before};
use super::mending::mark_lost_segments;
use super::removal::{self, Obsolete};
use crate::archive::backup::clock::RunTimes;
use crate::archive::backup::inventory::Inventory;
use crate::archive::backup::kept::{Kept, Pruning};
use crate::archive::backup::manifest::Run;
use crate::archive::backup::names::RunNumber;
use crate::archive::backup::opening::with_way_out;
use crate::archive::backup::runs::Runs;
use crate::archive::backup::store::{Store, or_damage};
use crate::archive::backup::survey::Survey;
use crate::archive::backup::topics::{SourceLoss, Topics};
use crate::jobs::observer::Observer;
use crate::log::LogError;
use crate::write::append::now;

/// The changes of a `--prune`.
pub(crate) struct Plan {
    runs: Runs,
    pub(crate) kept: Kept,
    /// The files whose grace period is over.
    pub(crate) due: Obsolete,
    /// The size of the other files that no kept run needs.
    pub(crate) waiting_bytes: u64,
    /// The losses of the source whose records only the removed runs have.
    pub(crate) removed_losses: Vec<SourceLoss>,
    /// `None` if an earlier one says the same.
    new: Option<Pruning>,
    /// The runs that still have their files afterwards.
    stored: Kept,
}

impl Plan {
    pub(crate) fn new(
        store: &Arc<Store>,
        keep: Duration,
        grace: Duration,
        observer: Observer<'_>,
    ) -> anyhow::Result<Self> {
        let runs = Runs::open_existing(store)?;
        let survey = Survey::of(&runs)?;
        let (newest, mut topics) = newest_run(&runs, &survey).map_err(|error| with_way_out(&runs, error))?;
        let now = RunTimes::new(runs.last + 1, now(), Some(&newest.times), grace);
        let first_young_run = expiry::first_young_run(&runs, &now, keep, observer)?;
        let kept = expiry::kept_runs(&runs, &newest, &topics, first_young_run)?;
        if let Some(obstacle) = removal::obstacle(&survey, &kept) {
            bail!("{obstacle}");
        }
        let is_damaged = newest.check.as_ref().is_some_and(|check| check.is_damaged(newest.number));
        ensure!(
            !is_damaged || expiry::newest_complete_run(&runs, &newest)?.is_some(),
            "no file is deleted, since no complete run has all its files. Take a new run first"
        );
        let of_run =
            removal::waiting(&runs).map(|removal| Pruning { kept: removal.kept(), time: removal.since_ms });
        let earlier = runs.listed.prunings.iter().cloned().chain(of_run);
        let earlier: Vec<_> =
            earlier.filter(|one| one.time <= now.at_most() && one.kept.and(&kept) == kept).collect();
        let is_new = kept != runs.kept
            || removal::has_files(&runs, &kept) && earlier.iter().all(|one| one.kept != kept);
        let new = is_new.then(|| Pruning { kept: kept.clone(), time: now.at_most() });
        let due = earlier.iter().filter(|one| one.time <= before(now.own(), grace));
        let stored =
            if grace.is_zero() { kept.clone() } else { due.fold(Kept::ALL, |all, one| all.and(&one.kept)) };
        let find = |kept: &Kept| Obsolete::find(&runs, &removal::of(&runs, &newest, kept, now.own())?);
        let all = find(&kept)?;
        let all_bytes = all.bytes();
        // The manifest of a removed run may be that of a writer which came too late, so it alone decides nothing.
        let due =
            if stored == kept { all } else { or_damage(find(&stored))?.unwrap_or_default().within(&all) };
        topics.infer_losses(newest.number);
        let mut removed_losses = topics.recoverable_losses(&runs.kept);
        removed_losses.retain(|loss| {
            let [before, after] = [&runs.kept, &kept].map(|kept| kept.up_to(loss.last_run).next_back());
            before != after && topics.last_state(loss).is_none()
        });
        Ok(Self { kept, removed_losses, waiting_bytes: all_bytes - due.bytes(), due, new, stored, runs })
    }

    pub(crate) fn removed_runs(&self) -> Vec<RunNumber> {
        self.runs.numbers().filter(|run| !self.kept.contains(*run)).collect()
    }

    pub(crate) fn kept_runs(&self) -> Vec<RunNumber> {
        self.kept.up_to(self.runs.last).collect()
    }

    pub(crate) fn execute(&self) -> anyhow::Result<()> {
        let store = &self.runs.store;
        // The manifest of a run that was removed meanwhile may be that of a writer which came too late.
        ensure!(
            Runs::open(store)?.kept == self.runs.kept,
            "another command has removed runs meanwhile, so this one has changed nothing; run it again"
        );
        let record =
            || self.new.iter().try_for_each(|new| store.put(self.runs.last, &new.key(), &[]).map(drop));
        let recorded = match record() {
            Err(error) if !is_full(&error) => return Err(error.into()),
            recorded => recorded,
        };
        self.due.delete(store)?;
        recorded.or_else(|_| record())?;
        // The last pruning that is done stays, since no manifest may know of it.
        let is_outdated =
            |one: &&Pruning| one.kept != self.stored && one.kept.and(&self.stored) == self.stored;
        Ok(self
            .runs
            .listed
            .prunings
            .iter()
            .filter(is_outdated)
            .try_for_each(|one| store.delete(&one.key()))?)
    }
}

pub(super) fn is_full(error: &LogError) -> bool {
    matches!(error, LogError::Io { source, .. } if matches!(source.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded))
}

/// Returns the newest run and its topics, with the losses that the survey has found.
fn newest_run(runs: &Runs, survey: &Survey) -> Result<(Run, Topics), LogError> {
    let run = runs.get(runs.last)?;
    let mut topics = runs.store.read(&run.contents.topics)?;
    mark_lost_segments(&mut topics, &Inventory::of_run(&runs.store, &run.contents)?, survey);
    let check = survey.check(runs, now())?;
    Ok((Run { check: Some(check), ..run }, topics))
}
