//! Describes the records that a backup's source has lost, and that an earlier run still has.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::ls::with_unit;
use super::named::Named;
use crate::archive::backup::kept::Kept;
use crate::archive::backup::names::shown_run;
use crate::archive::backup::opening::OpenRun;
use crate::archive::backup::topics::{LossKind, SourceLoss, Topics};
use crate::jobs::selection::some_of;
use crate::units::TopicPartition;

/// Returns a sentence with all these losses, the newest first.
pub(super) fn describe<'a>(losses: impl IntoIterator<Item = &'a SourceLoss>) -> String {
    let mut by_accident: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for SourceLoss { topic, kind, partitions, last_run, .. } in losses {
        let names = by_accident.entry((Reverse(*last_run), *kind)).or_default();
        match kind {
            LossKind::Recreation | LossKind::Gone => names.push(topic.clone()),
            LossKind::Truncation | LossKind::Deletion => {
                names.extend(partitions.iter().map(|(partition, offsets)| match offsets {
                    Some(offsets) => {
                        format!("{topic}/{partition} (offsets {}..{})", offsets.start, offsets.end)
                    }
                    None => format!("{topic}/{partition}"),
                }));
            }
        }
    }
    let clauses = by_accident.into_iter().map(|((Reverse(run), kind), names)| {
        let verb = if names.len() == 1 { "was" } else { "were" };
        let names = some_of(&Vec::from_iter(names.iter().map(String::as_str)));
        match kind {
            LossKind::Truncation => format!("{names} {verb} truncated or replaced after run {run}"),
            LossKind::Deletion => format!("unexpired records of {names} were deleted after run {run}"),
            LossKind::Recreation => format!("{names} {verb} created again after run {run}"),
            LossKind::Gone => format!("{names} {verb} deleted or hidden after run {run}"),
        }
    });
    Vec::from_iter(clauses).join(", and ")
}

/// Prints a line for each accident. A dead disk may take hundreds of topics at once.
pub(super) fn report(losses: &[SourceLoss], topics: &Topics, kept: &Kept, backup: &Path) {
    let mut accidents: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for loss in losses.iter().filter(|loss| loss.kind != LossKind::Gone) {
        accidents.entry((loss.last_run, topics.last_state(loss).is_some())).or_default().push(loss);
    }
    for ((run, has_last_state), losses) in accidents {
        let source = backup.join(shown_run(run));
        let remedy = if has_last_state {
            format!("The SOURCE {} has the lost records until --forget TOPIC", source.display())
        } else if kept.contains(run) {
            format!("The SOURCE {} has the records until --keep removes that run", source.display())
        } else if let Some(older) = kept.up_to(run).next_back() {
            let source = backup.join(shown_run(older));
            format!(
                "--keep has removed that run, but the SOURCE {} may have some of the records",
                source.display()
            )
        } else {
            "--keep has removed that run".to_owned()
        };
        eprintln!("topicfs: {}. {remedy}", describe(losses));
    }
}

/// Warns a user who compares a run with a restored cluster: both may lack the same records.
pub(super) fn report_of_run(run: &OpenRun, named: &Named) {
    let (topics, mut losses) = run.topics_and_losses();
    losses.retain(|loss| {
        loss.partitions
            .keys()
            .any(|id| named.has(&TopicPartition { topic: loss.topic.clone(), partition: *id }))
    });
    report(&losses, &topics, &run.runs.kept, &run.runs.store.root);
}

/// Names the truncated logs that outlive their runs. They take space, and may have values that the cluster has erased since.
pub(super) fn report_last_states(topics: &Topics, kept: &Kept) {
    let states =
        topics.former.iter().filter(|former| !former.is_whole() && !kept.contains(former.last_run.number));
    let names: BTreeSet<_> = states.clone().map(|former| former.name.as_str()).collect();
    if let Some(first) = names.first() {
        eprintln!(
            "topicfs: the truncated logs of {} stay beyond --keep, and take {}. A run with --forget {first} drops those of one topic",
            some_of(&Vec::from_iter(names.iter().copied())),
            with_unit(states.filter_map(|former| former.truncated_bytes).sum())
        );
    }
}
