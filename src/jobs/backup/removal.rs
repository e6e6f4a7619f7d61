//! Deletes the files of removed runs, after a grace period for their readers.

use std::collections::{BTreeMap, HashSet};
use std::ops::ControlFlow;
use std::time::Duration;

use super::expiry::before;
use super::orphans::Orphans;
use crate::archive::backup::clock::RunTimes;
use crate::archive::backup::history::summaries::Summaries;
use crate::archive::backup::inventory::{Inventory, starts};
use crate::archive::backup::kept::Kept;
use crate::archive::backup::manifest::{Removal, Run};
use crate::archive::backup::names;
use crate::archive::backup::runs::Runs;
use crate::archive::backup::store::{Store, or_damage};
use crate::archive::backup::survey::Survey;
use crate::archive::backup::topics::Topics;
use crate::format::names::BACKUP_DATA;
use crate::log::LogError;
use crate::threads::side_by_side::Crew;
use crate::units::Timestamp;

/// The files that only removed runs need, and those of their failed attempts.
#[derive(Debug, Default)]
pub(crate) struct Obsolete {
    manifests: Vec<String>,
    /// Each with its size.
    others: BTreeMap<String, u64>,
}

/// Returns the removal that an earlier run has begun, unless it is done.
pub(super) fn waiting(runs: &Runs) -> Option<Removal> {
    runs.newest.as_ref()?.removal.clone().filter(|removal| has_files(runs, &removal.kept()))
}

/// Whether runs that are not kept still have files.
pub(super) fn has_files(runs: &Runs, kept: &Kept) -> bool {
    runs.listed.manifests.iter().any(|run| !kept.contains(*run))
}

/// Whether the grace period of a removal has surely passed.
pub(super) fn is_over(removal: &Removal, now: &RunTimes, grace: Duration) -> bool {
    grace.is_zero() || removal.since_ms <= before(now.at_least(), grace)
}

/// Returns the removal for the manifest of a run. Only one waits at a time, since each takes a listing of most of the backup.
pub(super) fn next(runs: &Runs, run: &Run, grace: Duration) -> Result<Option<Removal>, LogError> {
    // The grace period begins with the commit.
    let now = Timestamp(run.times.at_most().0.saturating_add_unsigned(run.summary.duration_ms));
    // A removal whose own documents are lost could never finish, so a new one takes its place.
    let is_stuck = |removal: &Removal| {
        is_over(removal, &run.times, grace) && matches!(or_damage(needed_files(runs, removal)), Ok(Err(_)))
    };
    match waiting(runs).filter(|removal| !grace.is_zero() && !is_stuck(removal)) {
        // A clock that was ahead must not make it wait for ever.
        Some(removal) => Ok(Some(Removal { since_ms: removal.since_ms.min(now), ..removal })),
        None if has_files(runs, &run.kept) => Ok(or_damage(of(runs, run, &run.kept, now))?.ok()),
        None => Ok(None),
    }
}

/// Returns the removal of all runs but the `kept` ones. `newest` need not be committed yet.
pub(super) fn of(runs: &Runs, newest: &Run, kept: &Kept, since_ms: Timestamp) -> Result<Removal, LogError> {
    let below = kept.first_run;
    let needed = if below == newest.number { newest.contents.clone() } else { runs.get(below)?.contents };
    Ok(Removal { below, spared: kept.spared.clone(), since_ms, needed })
}

/// Returns the reason why no file may be deleted.
pub(super) fn obstacle(survey: &Survey, kept: &Kept) -> Option<String> {
    let (run, damage) = survey.unreadable_runs.iter().rfind(|(run, _)| kept.contains(**run))?;
    Some(format!("no file is deleted while run {run} is kept, since its files are unknown: {damage}"))
}

impl Obsolete {
    /// A file in the directory of a removed run is needed later only if a spared run or the run `below` needs it.
    pub(super) fn find(runs: &Runs, removal: &Removal) -> Result<Self, LogError> {
        let store = &runs.store;
        let kept = removal.kept();
        let (needed, orphans) = needed_files(runs, removal)?;
        let removed = store.manifests(0..removal.below)?.into_iter().filter(|run| !kept.contains(*run));
        let mut obsolete = Self { manifests: removed.map(names::manifest).collect(), ..Self::default() };
        store.list(BACKUP_DATA, &mut |key, file| {
            match names::run_of(key) {
                Some(number) if number > removal.below => return ControlFlow::Break(()),
                Some(_) if !needed.contains(&names::hash_of(key)) && !orphans.contains(key) => {
                    obsolete.others.insert(key.to_owned(), file.bytes);
                }
                _ => {}
            }
            ControlFlow::Continue(())
        })?;
        Ok(obsolete)
    }

    /// Keeps only the files that `other` has too.
    pub(super) fn within(mut self, other: &Self) -> Self {
        self.others.retain(|key, _| other.others.contains_key(key));
        self
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.others.values().sum()
    }

    pub(crate) fn count(&self) -> usize {
        self.manifests.len() + self.others.len()
    }

    pub(super) fn delete(&self, store: &Store) -> Result<(), LogError> {
        // A late reader tells a removed run from a damaged one by its manifest.
        for keys in [Vec::from_iter(&self.manifests), Vec::from_iter(self.others.keys())] {
            Crew::FOR_REQUESTS.each(&keys, |key| store.delete(key), |deleted| deleted)?;
        }
        Ok(())
    }
}

/// Returns the hashes of the paths that stay. Two paths with one hash only keep a file for longer.
fn needed_files(runs: &Runs, removal: &Removal) -> Result<(HashSet<u64>, Orphans), LogError> {
    let mut orphans = Orphans::default();
    let mut needed = HashSet::new();
    for run in removal.kept().up_to(removal.below) {
        let contents = if run == removal.below { removal.needed.clone() } else { runs.get(run)?.contents };
        let topics: Topics = runs.store.read(&contents.topics)?;
        orphans.add(&topics, run);
        let segments = Inventory::read(&runs.store, &contents.inventories, &starts(topics.all()))?;
        let documents = contents.documents().flat_map(|document| [document.clone(), document.copy()]);
        needed.extend(segments.files().chain(documents).map(|file| names::hash_of(&file.path)));
        needed.insert(names::hash_of(&names::manifest_copy(run)));
        // Without their index, the summaries are of no use.
        let summaries = or_damage(Summaries::of(&runs.store, &contents))?.unwrap_or_default();
        let paths = summaries.0.iter().map(|summary| &summary.path);
        needed.extend(
            paths.chain(contents.summaries.iter().map(|index| &index.path)).map(|path| names::hash_of(path)),
        );
    }
    Ok((needed, orphans))
}
