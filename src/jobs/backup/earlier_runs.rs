//! Finds the earlier runs that have something which the run of a restore lacks. A timer goes on after an accident, and saves that too.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::expiry::newest_complete_run;
use super::rescues::{self, Rescue, is_selected};
use crate::archive::backup::manifest::{Run, Verdict};
use crate::archive::backup::names::RunNumber;
use crate::archive::backup::opening::OpenRun;
use crate::archive::backup::store::{or_damage, or_unreadable};
use crate::archive::backup::topics::{Log, LossKind, SourceLoss, Stamp, Topic, Topics};
use crate::jobs::selection::Selection;
use crate::log::LogError;
use crate::reader::plan::count;
use crate::units::{Offset, TopicPartition};

/// So many runs are searched for one with a consistent cut.
const RECENT_RUNS: usize = 100;

/// An earlier run that the user may restore in the place of the chosen one.
pub(crate) struct Replacement {
    pub(crate) stamp: Stamp,
    pub(crate) gain: Gain,
    pub(crate) lack: Lack,
}

/// The things in the selected topics that only the earlier run has. A number of records is an upper limit.
pub(crate) enum Gain {
    /// Records that the source has lost.
    Lost(u64),
    /// Records that the chosen run has failed to save or to keep.
    Missing(u64),
    /// A consistent cut. It has the reason why the chosen run has none.
    Cut(String),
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
    topics: Topics,
    /// Of the selected topics.
    losses: Vec<SourceLoss>,
}

impl<'a> Chosen<'a> {
    /// `None` for the remains of a removed run.
    pub(crate) fn new(run: &'a OpenRun, selection: &'a Selection) -> Option<Self> {
        if run.stamp != run.holder.stamp() {
            return None;
        }
        let (topics, mut losses) = run.topics_and_losses();
        losses.retain(|loss| is_selected(selection, &loss.topic));
        Some(Self { run, selection, topics, losses })
    }

    pub(crate) fn selected(&self) -> impl Iterator<Item = (&String, &Topic)> {
        self.topics.current.iter().filter(|(name, _)| is_selected(self.selection, name))
    }

    /// A topic that is merely gone has a rescue only if the user has named it, no records are left, or it went with an accident.
    pub(crate) fn rescues(&self) -> Result<Vec<Rescue>, LogError> {
        let is_empty =
            self.selected().flat_map(|(_, topic)| topic.logs.values()).all(|log| log.start >= log.end);
        let urgent = self
            .losses
            .iter()
            .filter(|loss| loss.kind != LossKind::Gone || is_empty || self.selection.spells(&loss.topic));
        let runs = BTreeSet::from_iter(urgent.map(|loss| loss.last_run));
        let wanted = self.losses.iter().filter(|loss| runs.contains(&loss.last_run));
        rescues::of(&self.run.runs, &self.topics, wanted.cloned().collect())
    }

    /// Returns the selected topics that only earlier runs have.
    pub(crate) fn gone_topics(&self) -> BTreeSet<&str> {
        let names =
            self.topics.former.iter().filter(|former| former.is_whole()).map(|former| former.name.as_str());
        names.filter(|name| self.selection.has(name) && !self.topics.current.contains_key(*name)).collect()
    }

    pub(crate) fn may_be_compacted(&self, topics: &BTreeSet<&str>) -> bool {
        self.topics.all().any(|(name, topic)| topics.contains(name.as_str()) && topic.may_be_compacted())
    }

    /// Returns the topics that may have lost older records for a reason that the backup doesn't know, each with the last run before that.
    pub(crate) fn unjudged_topics(&self) -> BTreeMap<&str, RunNumber> {
        let truncations = self.losses.iter().filter(|loss| loss.kind == LossKind::Truncation);
        let truncated_after = BTreeMap::from_iter(truncations.map(|loss| (&loss.topic, loss.last_run)));
        let mut unjudged = BTreeMap::new();
        for (name, topic) in self.selected() {
            let run = topic.unjudged_run.filter(|run| Some(run) > truncated_after.get(name));
            let Some(run) = run.and_then(|run| self.run.runs.kept.up_to(run).next_back()) else { continue };
            let mut partitions =
                topic.logs.keys().map(|id| TopicPartition { topic: name.clone(), partition: *id });
            // The chosen run may still have all records of a topic that was compacted by mistake. Its restore would not keep them.
            if topic.is_compacted() || partitions.any(|partition| self.run.lacks_older_records(&partition)) {
                unjudged.insert(name.as_str(), run);
            }
        }
        unjudged
    }

    /// Returns the last run of a rescue, if it may take the place of the chosen run.
    pub(crate) fn before_accident(&self, rescue: &Rescue) -> Result<Option<Replacement>, LogError> {
        let number = rescue.end.number;
        if self.run.is_history() || !self.run.runs.kept.contains(number) {
            return Ok(None);
        }
        let Some(earlier) = self.topics_of(&self.run.runs.get(number)?)? else { return Ok(None) };
        let mut gain = 0;
        for SourceLoss { topic, partitions, .. } in
            rescue.losses.iter().filter(|loss| loss.last_run >= number)
        {
            for (partition, log) in earlier.current.get(topic).iter().flat_map(|topic| &topic.logs) {
                let lost =
                    partitions.get(partition).map(|deleted| deleted.clone().unwrap_or(log.start..log.end));
                gain += lost.map_or(0, |lost| count_in(log, &lost));
            }
        }
        let lack = self.lack_of(number, &earlier);
        // A deletion may be routine, and must not cost newer records.
        let is_worth_it = gain > 0 && (rescue.kind() != LossKind::Deletion || lack == Lack::default());
        Ok(is_worth_it.then_some(Replacement { stamp: rescue.end, gain: Gain::Lost(gain), lack }))
    }

    /// Returns an earlier run that has the selected topics without the holes of the chosen one, or with a consistent cut.
    pub(crate) fn before_flaw(&self) -> Result<Option<Replacement>, LogError> {
        let runs = &self.run.runs;
        // The open run has another verdict with `-o nocut`. The newest check knows most about lost files.
        let check = runs.newest.as_ref().and_then(|newest| newest.check.clone());
        let own = Run { check, ..runs.get(self.run.stamp.number)? };
        let has_transactions =
            self.selected().flat_map(|(_, topic)| topic.logs.values()).any(|log| log.has_transactions);
        let doubt = match &own.summary.transactions {
            Verdict::Unknown { reason } if has_transactions => Some(reason.clone()),
            _ => None,
        };
        let holes = self.holes()?;
        if self.run.is_history() || holes.is_empty() && doubt.is_none() {
            return Ok(None);
        }
        let Some(run) = self.flawless_run(&own, has_transactions)? else { return Ok(None) };
        let Some(earlier) = self.topics_of(&run)? else { return Ok(None) };
        let filled = holes.iter().filter_map(|(name, hole)| {
            let log = earlier.current.get(&name.topic)?.logs.get(&name.partition)?;
            log.losses.iter().all(|loss| loss.offsets != *hole).then(|| count_in(log, hole))
        });
        let gain = match filled.sum() {
            0 => doubt.filter(|_| !run.summary.transactions.is_unknown()).map(Gain::Cut),
            records => Some(Gain::Missing(records)),
        };
        Ok(gain.map(|gain| Replacement {
            stamp: run.stamp(),
            gain,
            lack: self.lack_of(run.number, &earlier),
        }))
    }

    /// `None` if they are corrupt or cold.
    fn topics_of(&self, run: &Run) -> Result<Option<Topics>, LogError> {
        Ok(or_unreadable(self.run.runs.store.read(&run.contents.topics))?.ok())
    }

    /// Returns the offsets of the selected topics that the source couldn't give, or whose segments are lost.
    fn holes(&self) -> Result<Vec<(TopicPartition, Range<Offset>)>, LogError> {
        let runs = &self.run.runs;
        let list = runs.newest.as_ref().and_then(|newest| newest.contents.lost.as_ref());
        let lost = or_unreadable(list.map(|list| runs.store.read(list)).transpose())?;
        let lost: BTreeSet<String> = lost.ok().flatten().unwrap_or_default();
        let mut holes = Vec::new();
        for (topic, Topic { logs, .. }) in self.selected() {
            for (partition, log) in logs {
                let name = TopicPartition { topic: topic.clone(), partition: *partition };
                let segments = self.run.segments(&name).iter().map(|segment| &segment.saved);
                let segments = segments
                    .filter(|one| !lost.is_empty() && lost.contains(&one.file(&name.to_string()).path));
                let own = segments
                    .map(|one| one.name.base..one.name.end)
                    .chain(log.losses.iter().map(|loss| loss.offsets.clone()));
                holes.extend(own.map(|hole| (name.clone(), hole)));
            }
        }
        Ok(holes)
    }

    /// Returns a recent run with a consistent cut, or else the newest complete one before `own`.
    fn flawless_run(&self, own: &Run, has_transactions: bool) -> Result<Option<Run>, LogError> {
        let runs = &self.run.runs;
        let is_damaged = |number| own.check.as_ref().is_some_and(|check| check.is_damaged(number));
        let recent =
            runs.kept.up_to(own.number - 1).rev().take(if has_transactions { RECENT_RUNS } else { 0 });
        for run in runs.read(recent.filter(|number| !is_damaged(*number))) {
            if let Ok(run) = or_damage(run)?
                && run.summary.faults.is_empty()
                && !run.summary.transactions.is_unknown()
            {
                return Ok(Some(run));
            }
        }
        let complete = newest_complete_run(runs, own)?.filter(|number| *number < own.number);
        complete.map(|number| runs.get(number)).transpose()
    }

    fn lack_of(&self, run: RunNumber, earlier: &Topics) -> Lack {
        let mut lack = Lack::default();
        for (name, topic) in self.selected() {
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

/// Returns how many of these offsets a log has.
fn count_in(log: &Log, offsets: &Range<Offset>) -> u64 {
    count(&(offsets.start.max(log.start)..offsets.end.min(log.end)))
}
