//! Compares each file that a kept run needs with its size and its checksum.

use std::collections::BTreeSet;
use std::convert::Infallible;

use crate::format::names::BACKUP_MARK;
use crate::log::LogError;
use crate::log::backup::inventory::{Inventory, starts};
use crate::log::backup::manifest::{Contents, Document, Run};
use crate::log::backup::names::{self, RunNumber};
use crate::log::backup::runs::{MARK_TEXT, Runs};
use crate::log::backup::store::Store;
use crate::log::backup::topics::Topics;
use crate::log::problem::{Kind, Problem};
use crate::log::side_by_side::Crew;

/// Each thread has one file in memory.
const CREW: Crew = Crew::of(8);

/// Returns the missing and the changed files of all runs.
pub(crate) fn check(runs: &Runs) -> Vec<Problem> {
    let store = &runs.store;
    let mut errors = Vec::new();
    let mut problems = Vec::new();
    if store.get(BACKUP_MARK).ok().flatten().as_deref() != Some(MARK_TEXT.as_bytes()) {
        errors.push(store.fault(BACKUP_MARK, "it was changed"));
    }
    let mut previous = None;
    for number in runs.kept() {
        let run = check_manifest(store, number, &mut problems);
        if let Some(run) = &run {
            let files = new_files(store, run, previous.as_ref()).unwrap_or_else(|error| {
                errors.push(error);
                BTreeSet::new()
            });
            let Ok(()) = CREW.each(
                &Vec::from_iter(files),
                |file| store.get_checked(file).err(),
                |error| {
                    errors.extend(error);
                    Ok::<(), Infallible>(())
                },
            );
        }
        previous = run;
    }
    problems.extend(errors.into_iter().map(|error| problem(store, error)));
    problems.sort_by(|a, b| a.file.cmp(&b.file));
    problems.dedup();
    problems
}

/// Returns the documents and the segments that a run needs.
pub(crate) fn needed_files(store: &Store, contents: &Contents) -> Result<BTreeSet<Document>, LogError> {
    let topics: Topics = store.read(&contents.topics)?;
    let segments = Inventory::read(store, &contents.inventories, &starts(topics.all()))?;
    Ok(segments.files().chain(contents.documents().cloned()).collect())
}

/// Returns the files of a run that the run before it doesn't have.
fn new_files(store: &Store, run: &Run, previous: Option<&Run>) -> Result<BTreeSet<Document>, LogError> {
    if previous.is_none() {
        return needed_files(store, &run.contents);
    }
    let is_new = |file: &Document| names::run_of(&file.path) == Some(run.number);
    let list = run.contents.inventories.last().filter(|list| is_new(list));
    let segments: Inventory = list.map(|list| store.read(list)).transpose()?.unwrap_or_default();
    Ok(segments.files().chain(run.contents.documents().cloned()).filter(is_new).collect())
}

fn check_manifest(store: &Store, number: RunNumber, problems: &mut Vec<Problem>) -> Option<Run> {
    let copy = names::manifest_copy(number);
    let mut found = None;
    for key in [&names::manifest(number), &copy] {
        let bytes = store.get(key);
        if *key == copy && matches!(bytes, Ok(None)) {
            let cause = "the copy of a manifest is missing, as after a crash right behind the commit";
            problems.push(Problem::of_file(&store.root.join(key), Kind::Missing, cause));
            continue;
        }
        match bytes.and_then(|bytes| store.decode(key, bytes)) {
            Ok(run) => found = found.or(Some(run)),
            Err(error) => problems.push(problem(store, error)),
        }
    }
    found
}

fn problem(store: &Store, error: LogError) -> Problem {
    match error {
        LogError::NotASource { path, reason } => Problem::of_file(&path, Kind::Backup, reason),
        LogError::Io { path, source, .. } => Problem::unreadable(&path, &source),
        other => Problem::of_file(&store.root, Kind::Unreadable, other.to_string()),
    }
}
