//! The steps of a run, and its commit.

use std::ops::ControlFlow;
use std::sync::Arc;

use anyhow::{Context as _, bail, ensure};

use super::draft::{DraftRun, Request};
use super::leftovers::Leftovers;
use super::removal;
use crate::decode::places::Export;
use crate::format::names::BACKUP_MARK;
use crate::fs::mounted::Fs;
use crate::jobs::observer::Observer;
use crate::log::append::now;
use crate::log::backup::directory::SINGLE_WRITER_ADVICE;
use crate::log::backup::inventory::{Inventory, starts};
use crate::log::backup::manifest::{Contents, Document, Run, Summary};
use crate::log::backup::names::{self, RunNumber};
use crate::log::backup::runs::{MARK_TEXT, Runs};
use crate::log::backup::store::{Published, Store};
use crate::log::backup::topics::Topics;
use crate::units::Timestamp;

/// The most faults in a manifest.
const MAX_FAULTS: usize = 20;

/// A run that is committed.
pub(crate) struct Outcome {
    pub(crate) run: Run,
    /// All reasons why it is incomplete.
    pub(crate) faults: Vec<String>,
    pub(crate) removed_runs: RunNumber,
    pub(crate) deleted_files: usize,
}

pub(crate) fn take(
    fs: &Fs,
    store: &Arc<Store>,
    request: &Request,
    observer: Observer<'_>,
) -> anyhow::Result<Outcome> {
    let begun = now();
    let runs = Runs::open(store)?;
    let previous = runs.as_ref().map(|runs| &runs.newest);
    let cluster_id = cluster_id(fs, previous)?;
    let number = previous.map_or(1, |previous| previous.number + 1);
    let topics =
        previous.map(|previous| store.read(&previous.contents.topics)).transpose()?.unwrap_or_default();
    let mut draft = DraftRun {
        fs,
        store,
        request,
        observer,
        number,
        previous,
        topics,
        new_segments: Inventory::default(),
        faults: Vec::new(),
    };
    let leftovers = Leftovers::find(store, number, observer)?;
    let explain = |error| if store.has_reached(number) { store.overtaken(number).into() } else { error };
    let (contents, summary) = draft.write(&leftovers).map_err(explain)?;
    let first_run = previous.map_or(1, |previous| previous.first_run);
    let mut run = Run {
        number,
        attempt: format!("{:016x}", fastrand::u64(..)),
        time_ms: draft.time_after_previous(begun),
        cluster_id,
        first_run,
        contents,
        removal: previous.and_then(|previous| previous.removal.clone()),
        summary: Summary { duration_ms: now().0.abs_diff(begun.0), ..summary },
    };
    let keep = request.keep.filter(|_| draft.faults.is_empty());
    if let Some((runs, keep)) = runs.as_ref().zip(keep) {
        removal::plan(runs, &mut run, keep, request.grace).map_err(|error| explain(error.into()))?;
    }
    store.commit(&run)?;
    leftovers.remove_drafts(store);
    let deleted = keep.map_or(Ok(0), |_| removal::delete_due(store, &run, request.grace));
    let deleted_files =
        deleted.with_context(|| format!("run {number} is committed, but old files can't be deleted"))?;
    Ok(Outcome { removed_runs: run.first_run - first_run, run, faults: draft.faults, deleted_files })
}

fn cluster_id(fs: &Fs, previous: Option<&Run>) -> anyhow::Result<Option<String>> {
    let mut ids = fs.source.cluster_ids();
    ensure!(ids.len() <= 1, "SOURCE has the data of several clusters: {}", Vec::from_iter(ids).join(", "));
    let id = ids.pop_first();
    if let Some(previous) = previous.filter(|previous| previous.cluster_id != id) {
        let [saved, own] = [&previous.cluster_id, &id].map(|id| id.as_deref().unwrap_or("none"));
        bail!(
            "this backup is of another cluster: its cluster id is {saved}, and that of SOURCE is {own}. Choose another DESTINATION"
        );
    }
    Ok(id)
}

impl DraftRun<'_> {
    /// Writes all files but the manifest.
    fn write(&mut self, leftovers: &Leftovers) -> anyhow::Result<(Contents, Summary)> {
        let before = self.topics.clone();
        let taken = self.choose_topics()?;
        self.claim_place()?;
        self.take_partitions(&taken, leftovers)?;
        let new_segments = self.new_segments.files().count();
        let new_bytes = self.new_segments.files().map(|file| file.bytes).sum();
        self.merge_small_segments()?;
        let schemas = self.save_schemas()?;
        if self.faults.is_empty() {
            self.forget();
        }
        let previous = self.previous.map(|previous| &previous.contents);
        let lists = previous.map(|previous| previous.inventories.clone()).unwrap_or_default();
        let inventories = std::mem::take(&mut self.new_segments).save(
            self.store,
            self.number,
            lists,
            &starts(self.topics.all()),
        )?;
        let topics = match previous.filter(|_| self.topics == before) {
            Some(previous) => previous.topics.clone(),
            None => self.store.write(self.number, "topics", &self.topics)?,
        };
        let Topics { current, .. } = &self.topics;
        let summary = Summary {
            duration_ms: 0,
            topics: current.len(),
            partitions: current.values().map(|topic| topic.logs.len()).sum(),
            groups: self.topics.groups().len(),
            new_segments,
            new_bytes,
            faults: self.faults.iter().take(MAX_FAULTS).cloned().collect(),
        };
        Ok((Contents { topics, inventories, schemas }, summary))
    }

    /// Marks an empty place as a backup, and proves that it refuses a name which is taken. Commits rely on that.
    fn claim_place(&self) -> anyhow::Result<()> {
        let store = self.store;
        let root = store.root.display();
        if self.previous.is_none() {
            let mut other = None;
            store.list("", &mut |key, _| {
                other = (!key.contains(names::DRAFT)).then(|| key.to_owned());
                if other.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            })?;
            if let Some(other) = other
                && !store.is_backup()?
            {
                bail!("{root} is no backup, and is not empty: it has {other}");
            }
        }
        let mark = || store.put(self.number, BACKUP_MARK, MARK_TEXT.as_bytes());
        ensure!(
            mark()? == Published::Taken || mark()? == Published::Taken,
            "{root}: the server ignores If-None-Match. {SINGLE_WRITER_ADVICE}"
        );
        Ok(())
    }

    /// Returns the document with the registry's schemas. A registry's own topic is saved like any other.
    fn save_schemas(&mut self) -> anyhow::Result<Option<Document>> {
        let earlier = self.previous.and_then(|previous| previous.contents.schemas.clone());
        let places = self.fs.options.schema_places(&self.fs.source);
        if places.folder.is_some() {
            self.observer.warn("the folder of -o schemas is not saved");
        }
        if places.registry.is_none() && places.saved.is_none() {
            earlier.as_ref().inspect(|_| {
                self.observer.warn("no registry is named, so the saved schemas are those of an earlier run");
            });
            return Ok(earlier);
        }
        let Ok(mut export) = places.export().map_err(|cause| self.faults.push(cause)) else {
            return Ok(earlier);
        };
        let saved: Option<Export> = earlier.as_ref().map(|earlier| self.store.read(earlier)).transpose()?;
        for id in saved.iter().flat_map(|saved| export.keep_deleted(saved)) {
            self.observer.warn(format!(
                "the registry has given the id {id} to another schema; earlier runs have the old one"
            ));
        }
        if saved.as_ref() == Some(&export) {
            return Ok(earlier);
        }
        Ok(Some(self.store.write(self.number, "schemas", &export)?))
    }

    /// Runs are found by a binary search, so their times must grow.
    fn time_after_previous(&self, time: Timestamp) -> Timestamp {
        let Some(previous) = self.previous.filter(|previous| previous.time_ms >= time) else { return time };
        self.observer.warn(format!(
            "the clock is behind the time of run {}, so as_of may choose other runs than you mean",
            previous.number
        ));
        Timestamp(previous.time_ms.0 + 1)
    }
}
