//! A run while it is made.

use std::collections::HashMap;
use std::time::Duration;

use crate::archive::backup::inventory::Inventory;
use crate::archive::backup::manifest::{Document, Keep, Run, Verdict};
use crate::archive::backup::names::RunNumber;
use crate::archive::backup::store::Store;
use crate::archive::backup::topics::Topics;
use crate::jobs::observer::Observer;
use crate::jobs::selection::Selection;
use crate::log::cleaner::Cleaner;
use crate::opened::source::Opened;

/// The user's choices.
#[derive(Debug)]
pub(crate) struct Request {
    pub(crate) selection: Selection,
    /// Whether the saved records are fetched again.
    pub(crate) anew: bool,
    pub(crate) keep: Option<Duration>,
    pub(crate) grace: Duration,
    pub(crate) forget: Vec<String>,
}

pub(super) struct DraftRun<'a> {
    pub(super) opened: &'a Opened,
    pub(super) store: &'a Store,
    pub(super) request: &'a Request,
    pub(super) observer: Observer<'a>,
    pub(super) number: RunNumber,
    /// The newest run whose topics can be read.
    pub(super) previous: Option<&'a Run>,
    /// They begin as those of the previous run.
    pub(super) topics: Topics,
    /// Those of the topics that the run takes.
    pub(super) cleaners: HashMap<String, Cleaner>,
    /// The documents that the run takes over.
    pub(super) inventories: Vec<Document>,
    pub(super) schemas: Option<Document>,
    pub(super) acls: Option<Document>,
    pub(super) new_segments: Inventory,
    /// Whether all saved records are fetched again.
    pub(super) anew: bool,
    pub(super) keep: Option<Keep>,
    /// The runs before this one are older than `--keep`.
    pub(super) first_young_run: RunNumber,
    /// The reasons why the run is incomplete that a later run may not have. They stop `--keep`.
    pub(super) faults: Vec<String>,
    /// The other reasons: records that no run can get any more.
    pub(super) losses: Vec<String>,
    pub(super) verdict: Verdict,
}
