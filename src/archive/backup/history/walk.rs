//! Collects runs in their order, from their own documents or from summaries.

use std::ops::Range;

use super::collected::Collected;
use crate::archive::backup::inventory::{Inventory, starts};
use crate::archive::backup::manifest::{Document, Run};
use crate::archive::backup::names::{self, RunNumber};
use crate::archive::backup::runs::Runs;
use crate::archive::backup::store::or_damage;
use crate::archive::backup::topics::Topics;
use crate::log::LogError;
use crate::log::wanted::Chosen;
use crate::threads::side_by_side::Crew;

/// Each thread has the documents of a run in memory.
const CREW: Crew = Crew { threads: 24, waiting: 24 };

pub(crate) struct Walk<'a> {
    runs: &'a Runs,
    chosen: Chosen<'a>,
    pub(crate) collected: Collected,
    /// The last run that was added.
    pub(crate) last: Option<RunNumber>,
    /// The topics of the last run that was read. Later runs may share them.
    topics: Option<(Document, Topics)>,
}

/// A run, and what it has changed.
struct Change {
    run: Run,
    /// `None` if they are those of an earlier run.
    topics: Option<Topics>,
    segments: Inventory,
}

/// The reason why a walk has ended before its last run.
pub(crate) enum Halt {
    /// It has enough segments.
    Full,
    /// The documents of this run are lost.
    Damage(RunNumber, LogError),
    Failure(LogError),
}

impl<'a> Walk<'a> {
    /// `last` is a run whose segments the caller has elsewhere. Of a run behind any other one, all segments are read.
    pub(crate) fn new(runs: &'a Runs, chosen: Chosen<'a>, last: Option<RunNumber>) -> Self {
        Self { runs, chosen, collected: Collected::default(), last, topics: None }
    }

    /// Whether the walk needs only the segments that this run has added.
    pub(crate) fn leads_to(&self, run: RunNumber) -> bool {
        self.last.is_some_and(|last| last + 1 == run)
    }

    pub(super) fn add_summary(&mut self, collected: Collected, last: RunNumber) {
        self.collected.append(collected);
        self.last = Some(last);
    }

    /// Adds runs, until the walk has more than `max_segments`.
    pub(crate) fn add_runs(&mut self, numbers: Range<RunNumber>, max_segments: usize) -> Result<(), Halt> {
        let runs = self.runs;
        let chosen = self.chosen;
        CREW.each(
            &Vec::from_iter(numbers),
            |number| (*number, Change::read(runs, *number, chosen)),
            |(number, change)| match or_damage(change.and_then(|change| self.add(change))) {
                Ok(Ok(())) if self.collected.segment_count() > max_segments => Err(Halt::Full),
                Ok(added) => added.map_err(|damage| Halt::Damage(number, damage)),
                Err(error) => Err(Halt::Failure(error)),
            },
        )
    }

    fn add(&mut self, Change { run, topics, mut segments }: Change) -> Result<(), LogError> {
        let store = &self.runs.store;
        let document = &run.contents.topics;
        let shared = self.topics.take().filter(|(known, _)| known == document).map(|(_, topics)| topics);
        let topics = topics.or(shared).map_or_else(|| store.read(document), Ok)?;
        if !self.leads_to(run.number) {
            let needed = starts(topics.all().filter(|(name, _)| self.chosen.has(name)));
            segments = Inventory::read(store, &run.contents.inventories, &needed)?;
        }
        self.collected.append(Collected::of_run(&run, &topics, segments, |name| self.chosen.has(name)));
        self.last = Some(run.number);
        self.topics = Some((run.contents.topics, topics));
        Ok(())
    }
}

impl Change {
    fn read(runs: &Runs, number: RunNumber, chosen: Chosen<'_>) -> Result<Self, LogError> {
        let run = runs.get(number)?;
        let own = Some(&run.contents.topics).filter(|topics| names::run_of(&topics.path) == Some(number));
        let topics = own.map(|own| runs.store.read(own)).transpose()?;
        let mut segments = Inventory::added_by(&runs.store, &run)?;
        segments.retain(|log, _| chosen.has(log.topic()));
        Ok(Self { run, topics, segments })
    }
}
