//! Finds the histories that have the records which a backup's source has lost.
//!
//! A history shows nothing before a truncation, or before a topic was created again. So each such accident has a rescue of its own:
//! the history up to the last run before it. A history does show deleted records, so the next rescue of their topic has those too.

use std::collections::{BTreeMap, BTreeSet};

use crate::archive::backup::names::RunNumber;
use crate::archive::backup::opening::OpenRun;
use crate::archive::backup::runs::Runs;
use crate::archive::backup::store::{or_cold, or_damage};
use crate::archive::backup::topics::{LossKind, SourceLoss, Stamp, Topics};
use crate::jobs::selection::{Selection, is_service_topic};
use crate::log::LogError;

/// A history, and the losses whose records it has.
pub(crate) struct Rescue {
    /// Its last run. Of a removed one, only the last state of the lost logs is left.
    pub(crate) end: Stamp,
    pub(crate) losses: Vec<SourceLoss>,
}

impl Rescue {
    pub(crate) fn topics(&self) -> BTreeSet<&str> {
        self.losses.iter().map(|loss| loss.topic.as_str()).collect()
    }

    /// Returns the gravest kind of its losses.
    pub(crate) fn kind(&self) -> LossKind {
        let mut kinds = [LossKind::Truncation, LossKind::Recreation, LossKind::Deletion].into_iter();
        kinds.find(|kind| self.losses.iter().any(|loss| loss.kind == *kind)).unwrap_or(LossKind::Gone)
    }
}

/// Returns the selected topics whose lost records are in the history up to this run.
pub(crate) fn affected_topics(run: &OpenRun, selection: &Selection) -> Result<BTreeSet<String>, LogError> {
    let runs = &run.runs;
    let mut topics: Topics = runs.store.read(&runs.get(runs.last)?.contents.topics)?;
    topics.infer_losses(runs.last);
    let mut losses = topics.recoverable_losses(&runs.kept);
    losses.retain(|loss| loss.last_run >= run.stamp.number && is_selected(selection, &loss.topic));
    let own = by_end(runs, &topics, losses)?.remove(&run.stamp.number);
    Ok(own.into_iter().flat_map(|rescue| rescue.losses).map(|loss| loss.topic).collect())
}

/// A restore leaves out the topics of services, unless the user names them.
pub(super) fn is_selected(selection: &Selection, topic: &str) -> bool {
    selection.has(topic) && (!is_service_topic(topic) || selection.spells(topic))
}

/// Returns the fewest rescues that have the records of these losses, the newest first.
pub(super) fn of(runs: &Runs, topics: &Topics, losses: Vec<SourceLoss>) -> Result<Vec<Rescue>, LogError> {
    let mut all: Vec<Rescue> = Vec::new();
    // The index of the next rescue of each topic. The last state of a removed run has no older records.
    let mut next: BTreeMap<String, usize> = BTreeMap::new();
    for rescue in by_end(runs, topics, losses)?.into_values().rev() {
        if rescue.losses.iter().all(|loss| loss.kind == LossKind::Deletion && next.contains_key(&loss.topic))
        {
            for loss in rescue.losses {
                all[next[&loss.topic]].losses.push(loss);
            }
            continue;
        }
        if runs.kept.contains(rescue.end.number) {
            next.extend(rescue.losses.iter().map(|loss| (loss.topic.clone(), all.len())));
        }
        all.push(rescue);
    }
    Ok(all)
}

/// If the last run before a loss was removed, both its last state and an older run may have some of the records.
fn by_end(
    runs: &Runs,
    topics: &Topics,
    losses: Vec<SourceLoss>,
) -> Result<BTreeMap<RunNumber, Rescue>, LogError> {
    let mut by_run: BTreeMap<RunNumber, Vec<SourceLoss>> = BTreeMap::new();
    for loss in losses {
        by_run.entry(loss.last_run).or_default().push(loss);
    }
    let mut rescues = BTreeMap::new();
    for (last_run, losses) in by_run {
        let readable = last_readable_run(runs, last_run)?;
        for loss in losses {
            let kept = readable
                .as_ref()
                .filter(|(_, own)| own.as_ref().is_none_or(|own| own.current.contains_key(&loss.topic)))
                .map(|(end, _)| *end);
            let removed = topics
                .last_state(&loss)
                .filter(|_| !runs.kept.contains(last_run))
                .map(|former| former.last_run);
            for end in kept.into_iter().chain(removed) {
                rescues
                    .entry(end.number)
                    .or_insert_with(|| Rescue { end, losses: Vec::new() })
                    .losses
                    .push(loss.clone());
            }
        }
    }
    Ok(rescues)
}

/// Returns the last kept run up to `last` that is not corrupt. Its topics are `None` if they are in cold storage.
fn last_readable_run(runs: &Runs, last: RunNumber) -> Result<Option<(Stamp, Option<Topics>)>, LogError> {
    for number in runs.kept.up_to(last).rev() {
        let read = runs
            .get(number)
            .and_then(|run| Ok((run.stamp(), or_cold(runs.store.read(&run.contents.topics))?.ok())));
        match or_damage(read)? {
            Ok(found) => return Ok(Some(found)),
            Err(damage) => tracing::warn!(
                "the source has lost records of run {number}, but that run can't be read: {damage}"
            ),
        }
    }
    Ok(None)
}
