//! Makes up for the files that a backup has lost.
//!
//! | lost | remedy |
//! |---|---|
//! | a manifest, a document, or the copy of one | it is written again from the other |
//! | a segment | its partition is taken anew |
//! | an inventory and its copy | the partitions with unknown segments are taken anew |

use std::collections::{BTreeMap, BTreeSet, HashMap};

use serde_json::value::RawValue;

use super::draft::DraftRun;
use crate::archive::backup::inventory::{Inventory, LogId, SavedSegment, starts};
use crate::archive::backup::manifest::Document;
use crate::archive::backup::runs::Runs;
use crate::archive::backup::store::{Published, or_damage};
use crate::archive::backup::survey::{Replaceable, Survey};
use crate::archive::backup::topics::Topics;
use crate::jobs::observer::counted;
use crate::jobs::selection::some_of;
use crate::log::LogError;
use crate::log::notes::Loss;
use crate::threads::side_by_side::Crew;
use crate::units::Offset;

/// Notes the lost segments in the logs that need them.
pub(super) fn mark_lost_segments(topics: &mut Topics, inventory: &Inventory, survey: &Survey) {
    for (name, partition, log) in topics.logs_mut() {
        let id = LogId::new(name, partition, log);
        let lost = inventory
            .of(&id)
            .iter()
            .filter(|segment| survey.lost_segments.contains_key(&id.file(segment).path));
        if let Some(writer) = lost.map(|segment| segment.run).min() {
            log.lacks_files = true;
            log.readable_run = log.readable_run.into_iter().chain([writer - 1]).min();
        }
    }
}

impl DraftRun<'_> {
    /// Call this before the partitions are read.
    pub(super) fn mend(&mut self, survey: &mut Survey) -> Result<(), LogError> {
        self.write_missing(survey)?;
        let is_flawed = |document: &Document| self.is_flawed(document, Some(survey));
        let is_sound = survey.lost_segments.is_empty() && survey.unreadable_runs.is_empty();
        if is_sound && !self.inventories.iter().chain(&self.schemas).chain(&self.acls).any(is_flawed) {
            return Ok(());
        }
        self.schemas = self
            .schemas
            .as_ref()
            .map(|schemas| self.take_over(schemas, "schemas", survey))
            .transpose()?
            .flatten();
        self.acls =
            self.acls.as_ref().map(|acls| self.take_over(acls, "acls", survey)).transpose()?.flatten();
        let lists = std::mem::take(&mut self.inventories);
        for list in &lists {
            self.inventories.extend(self.take_over(list, "inventory", survey)?);
        }
        let inventory = Inventory::read(self.store, &self.inventories, &starts(self.topics.all()))?;
        survey.compare_segments(&inventory);
        mark_lost_segments(&mut self.topics, &inventory, survey);
        if self.inventories.len() < lists.len() {
            mark_unknown_segments(&mut self.topics, &inventory);
        }
        Ok(())
    }

    /// Whether a document or its copy may be damaged. `--anew` trusts none, since a listing doesn't show a flipped bit.
    pub(super) fn is_flawed(&self, document: &Document, survey: Option<&Survey>) -> bool {
        let is_missing = |path: &String| survey.is_some_and(|survey| survey.missing.contains_key(path));
        self.anew
            || self.store.has_used_copy(document)
            || is_missing(&document.path)
            || is_missing(&document.copy().path)
    }

    /// Leaves those files in the survey that are there, but damaged. No file is ever replaced.
    fn write_missing(&self, survey: &mut Survey) -> Result<(), LogError> {
        let store = self.store;
        let write = |(path, file): &(&String, &Replaceable)| {
            let bytes = match file {
                Replaceable::Document(document) | Replaceable::FirstCopy(document) => {
                    or_damage(store.get_either(document))?.ok().map(|(_, bytes)| bytes)
                }
                Replaceable::Manifest(other) => store.get(other)?,
            };
            let published = bytes.map(|bytes| store.put(self.number, path, &bytes)).transpose()?;
            Ok::<_, LogError>((published == Some(Published::Created)).then(|| (*path).clone()))
        };
        let mut written = Vec::new();
        Crew::of(8)
            .each(&Vec::from_iter(&survey.missing), write, |path| path.map(|path| written.extend(path)))?;
        written.retain(|path| !matches!(survey.missing.remove(path), Some(Replaceable::FirstCopy(_))));
        if !written.is_empty() {
            let paths: Vec<_> = written.iter().map(String::as_str).collect();
            self.observer.warn(format!(
                "these files of the backup were missing, and are written again: {}",
                some_of(&paths)
            ));
        }
        Ok(())
    }

    /// Returns the document, or a new one in the place of a flawed one. `None` if its content is lost.
    fn take_over(
        &self,
        document: &Document,
        kind: &str,
        survey: &Survey,
    ) -> Result<Option<Document>, LogError> {
        match or_damage(self.store.read::<Box<RawValue>>(document))? {
            Ok(text) if self.is_flawed(document, Some(survey)) => {
                self.store.write(self.number, kind, &text).map(Some)
            }
            Ok(_) => Ok(Some(document.clone())),
            Err(damage) => {
                self.observer.warn(format!("{damage}; this run has only what the source still has of it"));
                Ok(None)
            }
        }
    }

    /// A run is incomplete as long as it shows a topic with lost segments.
    pub(super) fn report_unmended(&mut self) {
        for (name, topic) in
            self.topics.current.iter().filter(|(_, topic)| topic.logs.values().any(|log| log.lacks_files))
        {
            let remedy = match topic.taken_by {
                Some(_) => format!("include it in a run, or add --forget {name}"),
                None => "the next run tries to fetch them again".to_owned(),
            };
            self.faults.push(format!("{name}: the backup has lost segments of this topic; {remedy}"));
        }
    }

    /// Reports the losses that are new, after the partitions are read. Returns the document with all lost segments.
    pub(super) fn report_lost(&mut self, runs: &Runs, survey: &Survey) -> Result<Option<Document>, LogError> {
        let check = self.previous.and_then(|previous| previous.check.as_ref());
        let unreadable = survey
            .unreadable_runs
            .iter()
            .filter(|(run, _)| !check.is_some_and(|check| check.is_damaged(**run)));
        if let Some((run, damage)) = unreadable.clone().next_back() {
            self.observer.warn(format!(
                "{} can't be read, up to run {run}: {damage}",
                counted(unreadable.count(), "run")
            ));
        }
        let earlier = self.previous.and_then(|previous| previous.contents.lost.as_ref());
        let known = or_damage(earlier.map(|earlier| self.store.read(earlier)).transpose())?;
        let known: BTreeSet<String> = known.ok().flatten().unwrap_or_default();
        let new = survey.lost_segments.iter().filter(|(path, _)| !known.contains(*path));
        let paths: Vec<_> = new.clone().map(|(path, _)| path.as_str()).collect();
        if !paths.is_empty() {
            self.observer
                .warn(format!("these segments of the backup are missing or truncated: {}", some_of(&paths)));
            self.report_expired(runs, new.map(|(_, lost)| lost));
        }
        match earlier {
            _ if survey.lost_segments.is_empty() => Ok(None),
            Some(earlier)
                if known.iter().eq(survey.lost_segments.keys()) && !self.is_flawed(earlier, Some(survey)) =>
            {
                Ok(Some(earlier.clone()))
            }
            _ => {
                self.store.write(self.number, "lost", &Vec::from_iter(survey.lost_segments.keys())).map(Some)
            }
        }
    }

    /// Names the records of lost segments that can't be fetched again. A user who types `--anew` knows of the damage already.
    fn report_expired<'a>(&mut self, runs: &Runs, lost: impl Iterator<Item = &'a (LogId, SavedSegment)>) {
        let current: HashMap<_, _> = starts(self.topics.current.iter())
            .into_iter()
            .map(|(log, start)| (log.partition().to_owned(), start))
            .collect();
        let mut by_log: BTreeMap<&LogId, (&SavedSegment, Offset)> = BTreeMap::new();
        for (log, segment) in lost {
            let (_, end) = by_log.entry(log).or_insert((segment, segment.name.end));
            *end = segment.name.end.max(*end);
        }
        let mut starts_by_run = BTreeMap::new();
        for (log, (first, end)) in by_log {
            // The first segment may have older records than any kept run shows.
            let run = runs.numbers().find(|run| *run >= first.run).unwrap_or(runs.last);
            let read = || runs.get(run).and_then(|run| runs.store.read::<Topics>(&run.contents.topics));
            let shown = starts_by_run.entry(run).or_insert_with(|| starts(read().unwrap_or_default().all()));
            let start = shown.get(log).map_or(first.name.base, |start| first.name.base.max(*start));
            let end = current.get(log.partition()).map_or(end, |present| end.min(*present));
            if start < end {
                let text = format!(
                    "{}: the backup has lost segments within the offsets {start}..{end}, and the source no longer has them",
                    log.partition()
                );
                if self.request.anew { self.observer.warn(text) } else { self.losses.push(text) }
            }
        }
    }
}

/// Makes a loss of all offsets for which no inventory that is left has a segment.
fn mark_unknown_segments(topics: &mut Topics, inventory: &Inventory) {
    for (name, partition, log) in topics.logs_mut() {
        let known = inventory
            .of(&LogId::new(name, partition, log))
            .iter()
            .map(|segment| (segment.name.base, segment.name.end));
        let mut next = log.start;
        for (base, end) in known.chain([(log.end, log.end)]) {
            if base > next && log.losses.iter().all(|loss| loss.offsets != (next..base)) {
                let cause = format!("the inventory with the offsets {next}..{base} is lost");
                log.losses.push(Loss { offsets: next..base, cause });
                log.lacks_files = true;
            }
            next = end;
        }
    }
}
