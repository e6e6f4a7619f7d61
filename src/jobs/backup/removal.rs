//! `--keep`: removes old runs by a commit, and deletes their files after a grace period for their readers.

use std::collections::HashSet;
use std::ops::ControlFlow;
use std::time::Duration;

use crate::log::LogError;
use crate::log::append::now;
use crate::log::backup::check::needed_files;
use crate::log::backup::manifest::{Removal, Run};
use crate::log::backup::names;
use crate::log::backup::runs::Runs;
use crate::log::backup::store::Store;
use crate::log::side_by_side::Crew;
use crate::units::Timestamp;

/// Sets the first run that stays. Only one removal waits at a time, since each takes a listing of most of the backup.
pub(super) fn plan(runs: &Runs, run: &mut Run, keep: Duration, grace: Duration) -> Result<(), LogError> {
    run.first_run = runs.first_after(ago(keep))?;
    run.removal.take_if(|removal| grace.is_zero() || removal.below <= runs.oldest_file);
    if run.removal.is_none() && run.first_run > runs.oldest_file {
        let needed = if run.first_run == run.number {
            run.contents.clone()
        } else {
            runs.get(run.first_run)?.contents
        };
        run.removal = Some(Removal { below: run.first_run, since_ms: now(), needed });
    }
    Ok(())
}

/// Deletes the files that only removed runs need, and those of their failed attempts. Returns their number.
///
/// A file in the directory of a removed run is needed later only if the first run that stays needs it.
pub(super) fn delete_due(store: &Store, run: &Run, grace: Duration) -> Result<usize, LogError> {
    let Some(removal) = run.removal.as_ref().filter(|removal| removal.since_ms <= ago(grace)) else {
        return Ok(0);
    };
    let mut needed: HashSet<_> =
        needed_files(store, &removal.needed)?.into_iter().map(|file| file.path).collect();
    needed.insert(names::manifest_copy(removal.below));
    let manifests: Vec<_> = store
        .manifests()?
        .into_iter()
        .filter(|number| *number < removal.below)
        .map(names::manifest)
        .collect();
    let mut others = Vec::new();
    store.list(names::DATA, &mut |key, _| {
        match names::run_of(key) {
            Some(number) if number > removal.below => return ControlFlow::Break(()),
            Some(_) if !needed.contains(key) => others.push(key.to_owned()),
            _ => {}
        }
        ControlFlow::Continue(())
    })?;
    // A late reader tells a removed run from a damaged one by its manifest.
    for keys in [&manifests, &others] {
        Crew::FOR_REQUESTS.each(keys, |key| store.delete(key), |deleted| deleted)?;
    }
    Ok(manifests.len() + others.len())
}

fn ago(time: Duration) -> Timestamp {
    Timestamp(now().0.saturating_sub(i64::try_from(time.as_millis()).unwrap_or(i64::MAX)))
}
