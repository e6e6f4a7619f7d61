//! Joins all kept runs into one source, which has each record once and at its offset.
//!
//! Nothing is stored for it. It reads the documents of each run, and a segment only where two logs of a partition meet within it.
//!
//! | module | content |
//! |---|---|
//! | `stretches` | follows each partition through the runs |
//! | `joining` | chooses the segment for each offset |
//! | `outcomes` | the transactions that are open where two stretches meet |

mod joining;
mod outcomes;
mod stretches;

use std::collections::BTreeSet;

use crate::log::LogError;
use crate::log::backup::manifest::Run;
use crate::log::backup::runs::Runs;
use crate::log::backup::shown::ShownLogs;
use crate::log::backup::store::or_damage;
use crate::log::backup::topics::Topics;
use crate::threads::side_by_side::Crew;
use crate::units::TopicPartition;
use joining::Joined;
use stretches::{Collected, Stretches};

/// Each thread may have one segment in memory.
const CREW: Crew = Crew::of(8);
/// The most warnings about one topic.
const MAX_WARNINGS: usize = 10;

/// Returns the newest run that can be read, and the topics of all runs.
pub(super) fn read(runs: &Runs) -> Result<(Run, Topics, ShownLogs), LogError> {
    let (newest, mut topics, collected) = Collected::read(runs)?;
    // Without this list, readers still report each lost file that they meet.
    let lost = newest.contents.lost.as_ref().map(|lost| runs.store.read(lost)).transpose();
    let lost: BTreeSet<String> = or_damage(lost)?.ok().flatten().unwrap_or_default();
    let mut shown = ShownLogs { fault: collected.fault(), ..ShownLogs::default() };
    let mut partitions = Vec::new();
    for (name, history) in &collected.topics {
        let mut topic = history.last.clone();
        if history.last_run != newest.stamp() {
            topic.taken_by.get_or_insert(history.last_run);
            topics.former.retain(|former| former.name != *name || former.last_run != history.last_run);
        }
        topics.current.insert(name.clone(), topic);
        let warning = |run| {
            format!(
                "the records of an earlier topic of this name are only in its own runs, up to {}",
                runs.address_of(run)
            )
        };
        shown.warnings.insert(name.clone(), history.earlier_topics.iter().copied().map(warning).collect());
        for (partition, all) in &history.partitions {
            let name = TopicPartition { topic: name.clone(), partition: *partition };
            partitions.push(Stretches {
                runs,
                name,
                topic: &history.last,
                all,
                inventory: &collected.inventory,
                lost: &lost,
            });
        }
    }
    CREW.each(
        &partitions,
        |one| joining::join(one).map(|joined| (one.name.clone(), joined)),
        |joined| {
            let (name, Joined { log, shown: own, warnings }) = joined?;
            shown.warnings.entry(name.topic.clone()).or_default().extend(warnings);
            topics.current.entry(name.topic.clone()).or_default().logs.insert(name.partition, log);
            shown.logs.insert(name, own);
            Ok::<(), LogError>(())
        },
    )?;
    shown.warnings.values_mut().for_each(shorten);
    Ok((newest, topics, shown))
}

fn shorten(warnings: &mut Vec<String>) {
    warnings.sort_unstable();
    warnings.dedup();
    if let more @ 1.. = warnings.len().saturating_sub(MAX_WARNINGS) {
        warnings.truncate(MAX_WARNINGS);
        warnings.push(format!("its history has {more} more warnings"));
    }
}
