//! Compares each file that a kept run needs with its size and its checksum.

use std::collections::BTreeSet;
use std::convert::Infallible;

use crate::archive::backup::history::summaries::Summaries;
use crate::archive::backup::inventory::Inventory;
use crate::archive::backup::manifest::{Document, Run};
use crate::archive::backup::names::{self, RunNumber};
use crate::archive::backup::runs::{MARK_TEXT, Runs};
use crate::archive::backup::store::Store;
use crate::format::names::{BACKUP_MARK, PartitionDir};
use crate::log::LogError;
use crate::log::problem::{Kind, Problem};
use crate::threads::progress::{Step, Total, count_batches};
use crate::threads::side_by_side::Crew;
use crate::units::TopicPartition;

/// Each thread has one file in memory.
const CREW: Crew = Crew::of(8);

/// Says whether the segments of a partition are checked.
pub(crate) type Wanted<'a> = &'a (dyn Fn(&TopicPartition) -> bool + Sync);

/// Returns the missing and the changed files that these runs need.
pub(crate) fn check(runs: &Runs, numbers: &[RunNumber], is_wanted: Wanted<'_>) -> Vec<Problem> {
    let store = &runs.store;
    let step = Step::begin("comparing checksums", Total::Offsets(numbers.len() as u64));
    let mut errors = Vec::new();
    let mut problems = Vec::new();
    if store.get(BACKUP_MARK).ok().flatten().as_deref() != Some(MARK_TEXT.as_bytes()) {
        errors.push(store.fault(BACKUP_MARK, "it is missing or was changed"));
    }
    let mut previous = None;
    let compare = |(run, mut found): (Option<Run>, Vec<Problem>)| {
        problems.append(&mut found);
        if let Some(run) = &run {
            let files = new_files(store, run, previous.as_ref(), is_wanted).unwrap_or_else(|error| {
                errors.push(error);
                BTreeSet::new()
            });
            let Ok(()) = CREW.each(
                &Vec::from_iter(files),
                |file| store.get_checked(file).inspect(|bytes| count_batches(bytes.len() as u64, 0)).err(),
                |error| {
                    errors.extend(error);
                    Ok::<(), Infallible>(())
                },
            );
        }
        previous = run;
        step.advance(1);
        Ok::<(), Infallible>(())
    };
    let Ok(()) = CREW.each(numbers, |number| check_manifest(store, *number), compare);
    problems.extend(previous.iter().flat_map(|last| check_summaries(store, last)));
    problems.extend(errors.into_iter().map(|error| problem(store, error)));
    problems.sort_by(|a, b| a.file.cmp(&b.file));
    problems.dedup();
    problems
}

/// Returns the files of a run that the run before it doesn't have.
fn new_files(
    store: &Store,
    run: &Run,
    previous: Option<&Run>,
    is_wanted: Wanted<'_>,
) -> Result<BTreeSet<Document>, LogError> {
    let mut segments = match previous.filter(|previous| previous.number + 1 == run.number) {
        Some(_) => Inventory::added_by(store, run)?,
        None => Inventory::of_run(store, &run.contents)?,
    };
    segments
        .retain(|log, _| PartitionDir::parse(log.partition()).is_none_or(|name| is_wanted(&name.partition)));
    let known = previous.map(documents_of).unwrap_or_default();
    Ok(documents_of(run).difference(&known).cloned().chain(segments.files()).collect())
}

fn documents_of(run: &Run) -> BTreeSet<Document> {
    let copies = run.contents.documents().filter(|_| run.check.is_some()).map(Document::copy);
    run.contents.documents().cloned().chain(copies).collect()
}

/// Only the last run's summaries are checked, since later runs build on no others.
fn check_summaries(store: &Store, run: &Run) -> Vec<Problem> {
    let damage = match Summaries::of(store, &run.contents) {
        Ok(mut summaries) => summaries.drop_damaged(store, |_| true),
        Err(damage) => vec![damage],
    };
    let cause = "a summary is missing or corrupt. That costs only time, and a later run rebuilds it";
    let file_of = |error| problem(store, error).file;
    damage.into_iter().map(|error| Problem::of_file(&file_of(error), Kind::Missing, cause)).collect()
}

fn check_manifest(store: &Store, number: RunNumber) -> (Option<Run>, Vec<Problem>) {
    let mut problems = Vec::new();
    let copy = names::manifest_copy(number);
    let mut found = None;
    for key in [&names::manifest(number), &copy] {
        let bytes = store.get(key);
        if *key == copy && matches!(bytes, Ok(None)) {
            let cause = "the copy of a manifest is missing, as after a crash right after the commit";
            problems.push(Problem::of_file(&store.root.join(key), Kind::Missing, cause));
            continue;
        }
        match bytes.and_then(|bytes| store.decode(key, bytes)) {
            Ok(run) => found = found.or(Some(run)),
            Err(error) => problems.push(problem(store, error)),
        }
    }
    (found, problems)
}

fn problem(store: &Store, error: LogError) -> Problem {
    match error {
        LogError::NotASource { path, reason } => Problem::of_file(&path, Kind::Backup, reason),
        LogError::Io { path, source, .. } => Problem::unreadable(&path, &source),
        other => Problem::of_file(&store.root, Kind::Unreadable, other.to_string()),
    }
}
