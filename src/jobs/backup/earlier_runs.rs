//! Finds the earlier runs that have something which the run of a restore lacks. A timer goes on after an accident, and saves that too.

use std::collections::BTreeMap;

use super::expiry::newest_complete_run;
use crate::jobs::selection::Selection;
use crate::log::LogError;
use crate::log::backup::manifest::{Run, Verdict};
use crate::log::backup::names::RunNumber;
use crate::log::backup::opening::OpenRun;
use crate::log::backup::store::or_damage;
use crate::log::backup::topics::{Log, SourceLoss, Stamp, Topics};
use crate::reader::plan::count;
use crate::units::{Offset, TopicPartition};

/// So many runs are searched for one with a consistent cut.
const RECENT_RUNS: usize = 100;

pub(crate) struct EarlierRun {
    pub(crate) stamp: Stamp,
    pub(crate) reason: Reason,
    /// `None` if the run can't take the place of the chosen one, since it was removed or can't be read.
    pub(crate) lacks: Option<Lack>,
}

/// The flaw of the chosen run.
pub(crate) enum Reason {
    /// The losses after a run. The earlier run is an older one if that run was removed or can't be read.
    Losses(RunNumber, Vec<SourceLoss>),
    Incomplete(String),
    NoVerdict(String),
}

/// The things in the selected topics that only the chosen run has.
#[derive(Default, PartialEq, Eq)]
pub(crate) struct Lack {
    /// An upper limit, since markers count too, and all of a log that may have been truncated.
    pub(crate) records: u64,
    pub(crate) partitions: usize,
}

/// The chosen run of a restore.
pub(crate) struct Chosen<'a> {
    run: &'a OpenRun,
    selection: &'a Selection,
    /// Its topics, with the losses that can still be recovered.
    topics: Topics,
}

impl<'a> Chosen<'a> {
    /// `None` for the remains of a removed run.
    pub(crate) fn new(run: &'a OpenRun, selection: &'a Selection) -> Option<Self> {
        if run.stamp != run.holder.stamp() {
            return None;
        }
        Some(Self { run, selection, topics: run.topics_with_losses() })
    }

    /// Returns the runs before losses, the newest first. A complete or a consistent run comes last.
    pub(crate) fn earlier_runs(&self) -> Result<Vec<EarlierRun>, LogError> {
        let mut by_run: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for loss in self.topics.source_losses.iter().filter(|loss| self.selection.has(&loss.topic)) {
            let is_removed = !self.run.runs.kept.contains(loss.last_run);
            let remains =
                self.topics.last_state(loss).filter(|_| is_removed).map(|former| former.last_run.time_ms);
            by_run.entry((loss.last_run, remains)).or_default().push(loss.clone());
        }
        let mut all = Vec::new();
        for ((number, remains), losses) in by_run.into_iter().rev() {
            let reason = Reason::Losses(number, losses);
            if let Some(time_ms) = remains {
                all.push(EarlierRun { stamp: Stamp { number, time_ms }, reason, lacks: None });
            } else if let Some(run) = self.last_readable_run(number)? {
                all.push(self.compare(&run, reason)?);
            }
        }
        if !self.run.is_history()
            && let Some((run, reason)) = self.flawless_run()?
        {
            all.extend(Some(self.compare(&run, reason)?).filter(|earlier| earlier.lacks.is_some()));
        }
        Ok(all)
    }

    /// Returns the topics that may have lost older records for a reason that the backup doesn't know, each with the last run before that.
    pub(crate) fn unjudged_topics(&self) -> BTreeMap<&str, RunNumber> {
        let mut unjudged = BTreeMap::new();
        for (name, topic) in self.topics.current.iter().filter(|(name, _)| self.selection.has(name)) {
            let Some(run) = topic.unjudged_run.and_then(|run| self.run.runs.kept.up_to(run).next_back())
            else {
                continue;
            };
            if topic.logs.keys().any(|id| {
                self.run.lacks_older_records(&TopicPartition { topic: name.clone(), partition: *id })
            }) {
                unjudged.insert(name.as_str(), run);
            }
        }
        unjudged
    }

    fn last_readable_run(&self, last: RunNumber) -> Result<Option<Run>, LogError> {
        for number in self.run.runs.kept.up_to(last).rev() {
            match or_damage(self.run.runs.get(number))? {
                Ok(run) => return Ok(Some(run)),
                Err(damage) => tracing::warn!(
                    "the source has lost records of run {number}, but that run can't be read: {damage}"
                ),
            }
        }
        Ok(None)
    }

    fn flawless_run(&self) -> Result<Option<(Run, Reason)>, LogError> {
        let runs = &self.run.runs;
        // The open run has another verdict with `-o nocut`. The newest check knows most about lost files.
        let check = runs.newest.as_ref().and_then(|newest| newest.check.clone());
        let own = Run { check, ..runs.get(self.run.stamp.number)? };
        let is_damaged = |number| own.check.as_ref().is_some_and(|check| check.is_damaged(number));
        let selected = self.topics.current.iter().filter(|(name, _)| self.selection.has(name));
        let has_transactions =
            selected.flat_map(|(_, topic)| topic.logs.values()).any(|log| log.has_transactions);
        let reason = match (own.summary.faults.first(), &own.summary.transactions) {
            (Some(fault), _) => Reason::Incomplete(fault.clone()),
            _ if is_damaged(own.number) => {
                Reason::Incomplete("the backup has lost some of its files".to_owned())
            }
            (None, Verdict::Unknown { reason }) if has_transactions => Reason::NoVerdict(reason.clone()),
            _ => return Ok(None),
        };
        let recent =
            runs.kept.up_to(own.number - 1).rev().take(if has_transactions { RECENT_RUNS } else { 0 });
        for run in runs.read(recent.filter(|number| !is_damaged(*number))) {
            if let Ok(run) = or_damage(run)?
                && run.summary.faults.is_empty()
                && !run.summary.transactions.is_unknown()
            {
                return Ok(Some((run, reason)));
            }
        }
        let complete = newest_complete_run(runs, &own)?
            .filter(|number| *number < own.number && matches!(reason, Reason::Incomplete(_)));
        complete.map(|number| Ok((runs.get(number)?, reason))).transpose()
    }

    fn compare(&self, run: &Run, reason: Reason) -> Result<EarlierRun, LogError> {
        // The history also has older records than any single run.
        let topics = if self.run.is_history() {
            None
        } else {
            or_damage(self.run.runs.store.read(&run.contents.topics))?.ok()
        };
        Ok(EarlierRun {
            stamp: run.stamp(),
            reason,
            lacks: topics.map(|topics| self.lack_of(run.number, &topics)),
        })
    }

    fn lack_of(&self, run: RunNumber, earlier: &Topics) -> Lack {
        let mut lack = Lack::default();
        for (name, topic) in self.topics.current.iter().filter(|(name, _)| self.selection.has(name)) {
            for (partition, log) in &topic.logs {
                let old = earlier
                    .current
                    .get(name)
                    .filter(|old| old.id == topic.id)
                    .and_then(|old| old.logs.get(partition));
                lack.partitions += usize::from(old.is_none());
                let is_beginning = |old: &&Log| {
                    log.continues_run(run)
                        && !old.lacks_files
                        && old.losses.iter().all(|loss| log.losses.contains(loss))
                };
                let first_new = match old.filter(is_beginning) {
                    // The earlier run has left out the transactions that were unfinished then.
                    Some(old) if old.end < log.end || old.cut != log.cut => {
                        let unfinished = old.open_transactions.iter().flatten().chain(&old.cut);
                        unfinished.map(|(_, first)| *first).fold(old.end, Offset::min)
                    }
                    Some(old) => old.end,
                    None => log.start,
                };
                lack.records = lack.records.saturating_add(count(&(first_new.max(log.start)..log.end)));
            }
        }
        lack
    }
}
