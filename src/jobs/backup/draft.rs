//! A run while it is made.

use std::time::Duration;

use crate::fs::mounted::Fs;
use crate::jobs::observer::Observer;
use crate::jobs::selection::Selection;
use crate::log::backup::inventory::Inventory;
use crate::log::backup::manifest::Run;
use crate::log::backup::names::RunNumber;
use crate::log::backup::store::Store;
use crate::log::backup::topics::Topics;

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
    pub(super) fs: &'a Fs,
    pub(super) store: &'a Store,
    pub(super) request: &'a Request,
    pub(super) observer: Observer<'a>,
    pub(super) number: RunNumber,
    pub(super) previous: Option<&'a Run>,
    /// They begin as those of the previous run.
    pub(super) topics: Topics,
    pub(super) new_segments: Inventory,
    /// The reasons why the run is incomplete.
    pub(super) faults: Vec<String>,
}
