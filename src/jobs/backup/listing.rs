//! The runs of a backup, and the topics of which it keeps only the last state.

use std::sync::Arc;

use crate::log::LogError;
use crate::log::backup::kept::Kept;
use crate::log::backup::manifest::Run;
use crate::log::backup::opening::with_way_out;
use crate::log::backup::runs::Runs;
use crate::log::backup::store::Store;
use crate::log::backup::topics::Topics;

pub(crate) struct Listing {
    pub(crate) runs: Vec<Run>,
    pub(crate) kept: Kept,
    /// The topics of the newest run.
    pub(crate) topics: Topics,
    /// The files that can't be read. The other runs are listed all the same.
    pub(crate) errors: Vec<LogError>,
}

pub(crate) fn list(store: &Arc<Store>) -> Result<Listing, LogError> {
    let all = Runs::open_existing(store)?;
    let mut errors = Vec::new();
    let runs =
        all.read(all.numbers()).filter_map(|run| run.map_err(|error| errors.push(error)).ok()).collect();
    let topics = all.newest.as_ref().map(|newest| store.read(&newest.contents.topics)).transpose();
    let topics = topics.map_err(|error| errors.push(with_way_out(&all, error)));
    let mut topics: Topics = topics.ok().flatten().unwrap_or_default();
    topics.infer_losses(all.last);
    Ok(Listing { runs, kept: all.kept, topics, errors })
}
