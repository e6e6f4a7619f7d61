//! The runs of a backup, and the topics of which it keeps only the last state.

use std::sync::Arc;

use crate::log::LogError;
use crate::log::backup::manifest::Run;
use crate::log::backup::runs::Runs;
use crate::log::backup::store::Store;
use crate::log::backup::topics::{FormerTopic, Topics};
use crate::log::side_by_side::Crew;

pub(crate) struct Listing {
    pub(crate) runs: Vec<Run>,
    pub(crate) former: Vec<FormerTopic>,
    /// The files that can't be read. The other runs are listed all the same.
    pub(crate) errors: Vec<LogError>,
}

pub(crate) fn list(store: &Arc<Store>) -> Result<Listing, LogError> {
    let all = Runs::open_existing(store)?;
    let mut runs = Vec::new();
    let mut errors = Vec::new();
    Crew::FOR_REQUESTS.each(
        &Vec::from_iter(all.kept()),
        |number| all.get(*number),
        |run| {
            runs.extend(run.map_err(|error| errors.push(error)));
            Ok::<(), LogError>(())
        },
    )?;
    let Topics { former, .. } =
        store.read(&all.newest.contents.topics).map_err(|error| errors.push(error)).unwrap_or_default();
    Ok(Listing { runs, former, errors })
}
