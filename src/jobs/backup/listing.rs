//! The runs of a backup, and the topics of which it keeps only the last state.

use std::sync::Arc;

use crate::archive::backup::kept::Kept;
use crate::archive::backup::manifest::{Check, Keep, Run};
use crate::archive::backup::opening::with_way_out;
use crate::archive::backup::runs::Runs;
use crate::archive::backup::scope::{RunScope, last_begun_by};
use crate::archive::backup::store::Store;
use crate::archive::backup::topics::Topics;
use crate::log::LogError;
use crate::units::Timestamp;

pub(crate) struct Listing {
    pub(crate) runs: Vec<Run>,
    /// The last check of the files. It may be later than these runs.
    pub(crate) check: Option<Check>,
    /// The `--keep` of the newest run.
    pub(crate) keep: Option<Keep>,
    pub(crate) kept: Kept,
    /// The topics of the newest run.
    pub(crate) topics: Topics,
    /// The files that can't be read. The other runs are listed all the same.
    pub(crate) errors: Vec<LogError>,
}

/// `as_of` ends a limited `scope`.
pub(crate) fn list(
    store: &Arc<Store>,
    scope: RunScope,
    as_of: Option<Timestamp>,
) -> Result<Listing, LogError> {
    let all = Runs::open_existing(store)?;
    let last = match as_of.filter(|_| scope.is_limited()) {
        Some(time) => last_begun_by(&all, time)?.unwrap_or(0),
        None => all.last,
    };
    let numbers = scope.select(&all, last)?;
    let mut errors = Vec::new();
    let runs = all
        .read(numbers.into_iter())
        .filter_map(|run| run.map_err(|error| errors.push(error)).ok())
        .collect();
    let topics = all.newest.as_ref().map(|newest| store.read(&newest.contents.topics)).transpose();
    let topics = topics.map_err(|error| errors.push(with_way_out(&all, error)));
    let mut topics: Topics = topics.ok().flatten().unwrap_or_default();
    topics.infer_losses(all.last);
    let (check, keep) = all.newest.map(|newest| (newest.check, newest.keep)).unwrap_or_default();
    Ok(Listing { runs, check, keep, kept: all.kept, topics, errors })
}
