//! Joins the kept runs up to any one into one source, which has each record once and at its offset.
//!
//! It reads summaries or the documents of each run, and a segment only where two logs of a partition meet within it.
//!
//! | module | content |
//! |---|---|
//! | `stretches`, `collected` | follows a partition through the runs; all topics of some runs |
//! | `summaries` | stores groups of runs by topic |
//! | `walk`, `gathering` | collects runs in their order; all kept runs |
//! | `joining` | chooses the segment for each offset |
//! | `outcomes` | the transactions that are open where two stretches meet |

pub(crate) mod collected;
mod gathering;
mod joining;
mod outcomes;
mod stretches;
pub(crate) mod summaries;
pub(crate) mod walk;

use std::collections::{BTreeMap, BTreeSet};

use crate::archive::backup::manifest::Run;
use crate::archive::backup::names::{self, RunNumber};
use crate::archive::backup::runs::Runs;
use crate::archive::backup::shown::ShownLogs;
use crate::archive::backup::store::or_damage;
use crate::archive::backup::topics::{Topic, Topics};
use crate::log::LogError;
use crate::log::wanted::{Chosen, WantedTopics};
use crate::storage::files::sys::return_free_memory;
use crate::threads::side_by_side::Crew;
use crate::units::TopicPartition;
use crate::units::printable::counted;
use collected::Collected;
use gathering::Gathered;
use joining::Joined;
use stretches::Stretches;
use summaries::Summaries;

/// Each thread may have one segment in memory, or the topics of a run.
const CREW: Crew = Crew::of(8);
/// The most warnings about one topic.
const MAX_WARNINGS: usize = 10;
/// Within these limits, a history opens in a few seconds.
const QUICK_SEGMENTS: usize = 1_000_000;
const QUICK_UNSUMMARISED_RUNS: usize = 1000;

pub(super) fn opens_quickly(runs: &Runs, last: RunNumber, wanted: &WantedTopics) -> bool {
    let Ok(summaries) = runs.get(last).and_then(|run| Summaries::of(&runs.store, &run.contents)) else {
        return false;
    };
    let summarised: usize = summaries.0.iter().map(|summary| summary.runs.len()).sum();
    summaries.segment_count(Chosen::Only(wanted)) <= QUICK_SEGMENTS
        && runs.kept.up_to(last).count() <= summarised + QUICK_UNSUMMARISED_RUNS
}

/// Returns the newest run up to `last` that can be read, and the topics of all these runs.
pub(super) fn read(
    runs: &Runs,
    last: RunNumber,
    wanted: Option<&WantedTopics>,
) -> Result<(Run, Topics, ShownLogs), LogError> {
    let runs = &Runs { last, ..runs.clone() };
    let mut readable =
        runs.numbers().rev().map(|number| or_damage(with_topics(runs, number)).map(Result::ok));
    let Some((newest, topics)) = readable.find_map(Result::transpose).transpose()? else {
        return read_with(runs, Chosen::All, Summaries::default(), None);
    };
    // Spared runs are read from their own documents.
    let is_spared = last < runs.kept.first_run;
    let summaries =
        if is_spared { Summaries::default() } else { Summaries::for_reader(&runs.store, &newest.contents) };
    let chosen = Chosen::new(wanted, |name| {
        topics.all().any(|(known, _)| known == name)
            || summaries.0.iter().any(|summary| summary.topics.contains_key(name))
    });
    let has_summaries = !summaries.0.is_empty();
    match or_damage(read_with(runs, chosen, summaries, Some((newest, topics))))? {
        // The last state of a deleted topic may be in a run that has lost its documents since it was summarised.
        Err(LogError::NotASource { path, .. }) if has_summaries && !path.ends_with(names::HISTORY) => {
            read_with(runs, chosen, Summaries::default(), None)
        }
        read => read,
    }
}

/// `known` is a run that the caller has read already.
fn read_with(
    runs: &Runs,
    chosen: Chosen<'_>,
    summaries: Summaries,
    known: Option<(Run, Topics)>,
) -> Result<(Run, Topics, ShownLogs), LogError> {
    let Gathered { collected, last, faults } = gathering::gather(runs, chosen, summaries)?;
    let fault =
        faults.last().map(|cause| format!("the history lacks {}: {cause}", counted(faults.len(), "run")));
    let last = last.ok_or_else(|| runs.store.fault(names::HISTORY, fault.clone().unwrap_or_default()))?;
    let known = known.filter(|(run, _)| run.number == last);
    let (newest, mut topics) = known.map_or_else(|| with_topics(runs, last), Ok)?;
    add_last_states(runs, &collected, last, &mut topics)?;
    // Without this list, readers still report each lost file that they meet.
    let last_checked = runs.newest.as_ref().unwrap_or(&newest);
    let lost = last_checked.contents.lost.as_ref().map(|lost| runs.store.read(lost)).transpose();
    let lost: BTreeSet<String> = or_damage(lost)?.ok().flatten().unwrap_or_default();
    let shown = join(runs, &collected, &lost, &mut topics)?;
    drop(collected);
    return_free_memory();
    Ok((newest, topics, ShownLogs { fault, ..shown }))
}

fn with_topics(runs: &Runs, number: RunNumber) -> Result<(Run, Topics), LogError> {
    let run = runs.get(number)?;
    let topics = runs.store.read(&run.contents.topics)?;
    Ok((run, topics))
}

/// Makes current topics of those that the `newest` run lacks.
fn add_last_states(
    runs: &Runs,
    collected: &Collected,
    newest: RunNumber,
    topics: &mut Topics,
) -> Result<(), LogError> {
    let mut by_run: BTreeMap<RunNumber, Vec<&String>> = BTreeMap::new();
    for (name, history) in collected.topics.iter().filter(|(_, history)| history.last_run.number != newest) {
        by_run.entry(history.last_run.number).or_default().push(name);
    }
    let read = |(number, names): &(RunNumber, Vec<&String>)| {
        let (run, Topics { mut current, .. }) = with_topics(runs, *number)?;
        current.retain(|name, _| names.contains(&name));
        Ok((run.stamp(), current))
    };
    CREW.each(&Vec::from_iter(by_run), read, |read: Result<_, LogError>| {
        let (run, states) = read?;
        for (name, topic) in states {
            topics.former.retain(|former| former.name != name || former.last_run != run);
            topics.current.insert(name, Topic { taken_by: topic.taken_by.or(Some(run)), ..topic });
        }
        Ok(())
    })
}

/// Replaces the logs of the collected topics by their histories.
fn join(
    runs: &Runs,
    collected: &Collected,
    lost: &BTreeSet<String>,
    topics: &mut Topics,
) -> Result<ShownLogs, LogError> {
    let mut shown = ShownLogs::default();
    let mut partitions = Vec::new();
    for (name, history) in &collected.topics {
        let Some(topic) = topics.current.get(name) else { continue };
        let warning = |run| {
            format!(
                "the records of an earlier topic of this name are only in its own runs, up to {}. {} joins these runs",
                runs.address_of(run),
                runs.address_of_history_to(run)
            )
        };
        shown.warnings.insert(name.clone(), history.earlier_topics.iter().copied().map(warning).collect());
        for (partition, all) in &history.partitions {
            let name = TopicPartition { topic: name.clone(), partition: *partition };
            partitions.push(Stretches { runs, name, topic, all, inventory: &collected.inventory, lost });
        }
    }
    let mut logs = Vec::new();
    CREW.each(
        &partitions,
        |one| joining::join(one).map(|joined| (one.name.clone(), joined)),
        |joined| {
            let (name, Joined { log, shown: own, warnings }) = joined?;
            shown.warnings.entry(name.topic.clone()).or_default().extend(warnings);
            logs.push((name.clone(), log));
            shown.logs.insert(name, own);
            Ok::<(), LogError>(())
        },
    )?;
    for (name, log) in logs {
        topics.current.entry(name.topic).or_default().logs.insert(name.partition, log);
    }
    shown.warnings.values_mut().for_each(shorten);
    Ok(shown)
}

fn shorten(warnings: &mut Vec<String>) {
    warnings.sort_unstable();
    warnings.dedup();
    if let more @ 1.. = warnings.len().saturating_sub(MAX_WARNINGS) {
        warnings.truncate(MAX_WARNINGS);
        warnings.push(format!("its history has {more} more warnings"));
    }
}
