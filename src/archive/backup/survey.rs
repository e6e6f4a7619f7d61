//! Compares the listing of a backup with the files that its kept runs need. It reads no segment.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{ControlFlow, Range};

use crate::archive::backup::inventory::{Inventory, LogId, SavedSegment, starts};
use crate::archive::backup::manifest::{Check, Document, Run};
use crate::archive::backup::names::{self, RunNumber};
use crate::archive::backup::runs::Runs;
use crate::archive::backup::store::{Store, or_cold, or_damage, or_unreadable};
use crate::archive::backup::topics::Topics;
use crate::format::names::BACKUP_DATA;
use crate::log::LogError;
use crate::storage::files::attached::tree::hash;
use crate::threads::side_by_side::Crew;
use crate::units::Timestamp;

/// The directories are listed in up to so many parts at once. Each part has at least so many runs.
const MAX_STRIPES: usize = 16;
const STRIPE_RUNS: usize = 32;
/// Each thread has an inventory in memory.
const CREW: Crew = Crew::of(16);

/// The files that a backup lacks. A file with a wrong size counts as missing.
#[derive(Debug, Default)]
pub(crate) struct Survey {
    listing: Listing,
    /// By their paths.
    pub(crate) lost_segments: BTreeMap<String, (LogId, SavedSegment)>,
    /// The runs whose files are unknown, each with the reason.
    pub(crate) unreadable_runs: BTreeMap<RunNumber, String>,
    /// The paths of documents, manifests and their copies that can be written again.
    pub(crate) missing: BTreeMap<String, Replaceable>,
}

#[derive(Debug)]
pub(crate) enum Replaceable {
    Document(Document),
    /// The copy of a document whose writer made none.
    FirstCopy(Document),
    /// A manifest or its copy, with the path of the other one.
    Manifest(String),
}

/// The files in `data/`. A backup may have millions, so only hashes are kept.
#[derive(Debug, Default)]
struct Listing {
    /// The runs whose directories were listed.
    directories: Range<RunNumber>,
    /// Of path and size, in order.
    hashes: Vec<u64>,
    /// The hashes of the files in cold storage, in order.
    cold: Vec<u64>,
    manifests: Vec<RunNumber>,
    manifest_copies: BTreeSet<RunNumber>,
}

/// The segments of a run that are compared.
#[derive(Clone, Copy)]
enum Segments {
    All,
    /// The run before has the others.
    Added,
}

impl Survey {
    pub(crate) fn of(runs: &Runs) -> Result<Self, LogError> {
        let survey = Self::of_slice(runs, 0..runs.last + 1)?;
        if survey.lost_segments.is_empty() && survey.unreadable_runs.is_empty() && survey.missing.is_empty() {
            return Ok(survey);
        }
        // Files that a `--prune` has just deleted are no loss.
        let now = Runs::open(&runs.store)?;
        if now.kept == runs.kept || now.last != runs.last { Ok(survey) } else { Self::of(&now) }
    }

    /// Compares only the files in the directories of these runs. A slice begins at 0, or behind the first run that is not spared.
    pub(crate) fn of_slice(runs: &Runs, slice: Range<RunNumber>) -> Result<Self, LogError> {
        let listing = Listing::of(runs, slice.clone())?;
        let mut survey = Self::default();
        let mut previous = slice.start.checked_sub(1);
        CREW.each(
            &Vec::from_iter(runs.numbers().filter(|run| slice.contains(run))),
            |number| (*number, listing.compare(runs, *number, Segments::Added)),
            |(number, mut found)| {
                if found.is_ok() && previous != Some(number - 1) {
                    found = listing.compare(runs, number, Segments::All);
                }
                match or_damage(found)? {
                    Ok(own) => {
                        previous = Some(number);
                        survey.lost_segments.extend(own.lost_segments);
                        survey.missing.extend(own.missing);
                    }
                    Err(damage) => _ = survey.unreadable_runs.insert(number, damage.to_string()),
                }
                Ok::<(), LogError>(())
            },
        )?;
        Ok(Self { listing, ..survey })
    }

    /// Adds the lost ones among these segments, which may be those of a run that can't be read as a whole.
    pub(crate) fn compare_segments(&mut self, inventory: &Inventory) {
        self.lost_segments.extend(self.listing.lost_segments(inventory));
    }

    /// Returns the result for a manifest.
    pub(crate) fn check(&self, runs: &Runs, time_ms: Timestamp) -> Result<Check, LogError> {
        Ok(Check {
            time_ms,
            files: self.file_count(),
            cold_files: self.cold_count(),
            damaged_runs: self.damaged_runs(runs)?,
            unfinished: None,
        })
    }

    pub(crate) const fn file_count(&self) -> usize {
        self.listing.hashes.len()
    }

    pub(crate) const fn cold_count(&self) -> usize {
        self.listing.cold.len()
    }

    /// Returns the runs that can't be read, or whose current topics lack a segment.
    fn damaged_runs(&self, runs: &Runs) -> Result<Vec<Range<RunNumber>>, LogError> {
        let writers: BTreeSet<_> = self.lost_segments.values().map(|(_, segment)| segment.run).collect();
        let readable: Vec<_> = runs.numbers().filter(|run| !self.unreadable_runs.contains_key(run)).collect();
        let mut damaged: BTreeSet<_> = self.unreadable_runs.keys().copied().collect();
        let mut next = 0;
        // A segment is needed from its run on, and never again after a run without it. So a binary search finds the last one.
        let mut searched_below = 0;
        while let Some(writer) = writers.range(searched_below..).next() {
            next = next.max(readable.partition_point(|run| run < writer));
            let Some(&first) = readable.get(next) else { break };
            let mut failure = None;
            let count = readable[next..].partition_point(|run| {
                self.needs_lost_segment(runs, *run, first)
                    .map_err(|error| failure = Some(error))
                    .unwrap_or(false)
            });
            failure.map_or(Ok(()), Err)?;
            damaged.extend(&readable[next..next + count]);
            next += count;
            searched_below = first + 1;
        }
        Ok(ranges_of(&Vec::from_iter(damaged)))
    }

    /// Counts only the segments that the runs up to `last_writer` have written.
    fn needs_lost_segment(
        &self,
        runs: &Runs,
        run: RunNumber,
        last_writer: RunNumber,
    ) -> Result<bool, LogError> {
        let read = runs.get(run).and_then(|run| {
            let topics: Topics = runs.store.read(&run.contents.topics)?;
            Inventory::read(&runs.store, &run.contents.inventories, &starts(topics.current.iter()))
        });
        let Ok(inventory) = or_unreadable(read)? else { return Ok(true) };
        let mut older = inventory.segments().filter(|(_, segment)| segment.run <= last_writer);
        Ok(older.any(|(log, segment)| self.lost_segments.contains_key(&log.file(segment).path)))
    }
}

/// Returns the newest run that has all its files.
pub(super) fn newest_whole_run(runs: &Runs) -> Result<Option<RunNumber>, LogError> {
    let listing = Listing::of(runs, 0..runs.last + 1)?;
    let mut below = RunNumber::MAX;
    for number in runs.numbers().rev() {
        if number < below
            && let Ok(found) = or_damage(listing.compare(runs, number, Segments::All))?
        {
            let Some(writer) = found.lost_segments.values().map(|(_, segment)| segment.run).min() else {
                return Ok(Some(number));
            };
            below = writer;
        }
    }
    Ok(None)
}

/// Returns those of the files that the listing shows in cold storage.
pub(super) fn listed_as_cold(
    runs: &Runs,
    files: impl Iterator<Item = Document>,
) -> Result<Vec<Document>, LogError> {
    let Listing { cold, .. } = Listing::of(runs, 0..runs.last + 1)?;
    Ok(files.filter(|file| cold.binary_search(&hash((file.path.as_str(), file.bytes))).is_ok()).collect())
}

/// Joins the neighbours among numbers that are in order.
pub(crate) fn ranges_of(runs: &[RunNumber]) -> Vec<Range<RunNumber>> {
    runs.chunk_by(|one, next| one + 1 == *next).map(|chunk| chunk[0]..chunk[chunk.len() - 1] + 1).collect()
}

impl Listing {
    fn of(runs: &Runs, directories: Range<RunNumber>) -> Result<Self, LogError> {
        let store = &runs.store;
        let kept = Vec::from_iter(runs.numbers().filter(|run| directories.contains(run)));
        let mut starts =
            Vec::from_iter(kept.iter().copied().step_by(STRIPE_RUNS.max(kept.len().div_ceil(MAX_STRIPES))));
        starts.first_mut().into_iter().for_each(|first| *first = directories.start);
        starts.push(directories.end);
        let stripes = Vec::from_iter(starts.windows(2).map(|pair| pair[0]..pair[1]));
        let manifests = store.manifests(directories.clone())?;
        let mut listing = Self { directories, manifests, ..Self::default() };
        Crew::of(MAX_STRIPES).each(
            &stripes,
            |stripe| Self::of_stripe(store, stripe),
            |stripe| {
                let stripe = stripe?;
                listing.hashes.extend(stripe.hashes);
                listing.cold.extend(stripe.cold);
                listing.manifest_copies.extend(stripe.manifest_copies);
                Ok::<(), LogError>(())
            },
        )?;
        listing.hashes.sort_unstable();
        listing.cold.sort_unstable();
        Ok(listing)
    }

    fn of_stripe(store: &Store, runs: &Range<RunNumber>) -> Result<Self, LogError> {
        let mut stripe = Self::default();
        _ = store.list_after(BACKUP_DATA, &names::directory(runs.start), &mut |key, file| {
            match names::run_of(key) {
                Some(run) if run >= runs.end => return ControlFlow::Break(()),
                run => stripe.manifest_copies.extend(run.filter(|run| names::manifest_copy(*run) == key)),
            }
            let hash = hash((key, file.bytes));
            stripe.hashes.push(hash);
            stripe.cold.extend(file.is_cold.then_some(hash));
            ControlFlow::Continue(())
        })?;
        Ok(stripe)
    }

    /// A file of another slice counts as present.
    fn has(&self, file: &Document) -> bool {
        self.hashes.binary_search(&hash((file.path.as_str(), file.bytes))).is_ok()
            || names::run_of(&file.path).is_some_and(|run| run < self.directories.start)
    }

    /// Returns the files that one run lacks.
    fn compare(&self, runs: &Runs, number: RunNumber, segments: Segments) -> Result<Survey, LogError> {
        let run = runs.get(number)?;
        let mut missing = self.missing_documents(&runs.store, &run)?;
        let manifest = names::manifest(number);
        let copy = names::manifest_copy(number);
        if self.manifests.binary_search(&number).is_err() {
            missing.insert(manifest, Replaceable::Manifest(copy));
        } else if !self.manifest_copies.contains(&number) {
            missing.insert(copy, Replaceable::Manifest(manifest));
        }
        let inventory = or_cold(match segments {
            Segments::All => Inventory::of_run(&runs.store, &run.contents),
            Segments::Added => Inventory::added_by(&runs.store, &run),
        })?
        .unwrap_or_default();
        Ok(Survey { lost_segments: self.lost_segments(&inventory), missing, ..Survey::default() })
    }

    fn lost_segments(&self, inventory: &Inventory) -> BTreeMap<String, (LogId, SavedSegment)> {
        let lost = inventory.segments().filter(|(log, segment)| !self.has(&log.file(segment)));
        lost.map(|(log, segment)| (log.file(segment).path, (log.clone(), segment.clone()))).collect()
    }

    fn missing_documents(&self, store: &Store, run: &Run) -> Result<BTreeMap<String, Replaceable>, LogError> {
        let mut missing = BTreeMap::new();
        for document in run.contents.documents() {
            let copy = document.copy();
            let (path, replaceable) = match (self.has(document), self.has(&copy)) {
                (true, true) => continue,
                (false, true) => (document.path.clone(), Replaceable::Document(document.clone())),
                (true, false) if run.check.is_none() => (copy.path, Replaceable::FirstCopy(document.clone())),
                (true, false) => (copy.path, Replaceable::Document(document.clone())),
                (false, false) => {
                    return Err(
                        store.fault(&document.path, "this file of the backup is missing or truncated")
                    );
                }
            };
            missing.insert(path, replaceable);
        }
        Ok(missing)
    }
}
