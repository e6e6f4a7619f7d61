//! The steps of a run, and its commit.

use std::collections::HashMap;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, anyhow, bail, ensure};

use super::checking::Checked;
use super::draft::{DraftRun, Request};
use super::leftovers::Leftovers;
use super::removal::{self, Obsolete};
use super::{expiry, keep_grace_period, pruning, summarising};
use crate::archive::backup::clock::RunTimes;
use crate::archive::backup::directory::SINGLE_WRITER_ADVICE;
use crate::archive::backup::inventory::{Inventory, starts};
use crate::archive::backup::manifest::{Contents, Document, Run, Summary, Verdict};
use crate::archive::backup::names::{self, RunNumber};
use crate::archive::backup::runs::{MARK_TEXT, Runs};
use crate::archive::backup::store::{Published, Store, or_cold, or_damage};
use crate::archive::backup::survey::Survey;
use crate::archive::backup::topics::{Stamp, Topics};
use crate::decode::places::Export;
use crate::format::names::BACKUP_MARK;
use crate::jobs::observer::Observer;
use crate::log::LogError;
use crate::opened::source::Opened;
use crate::write::append::now;

/// The most faults in a manifest.
const MAX_FAULTS: usize = 20;

/// A run that is committed.
pub(crate) struct Outcome {
    pub(crate) run: Run,
    pub(crate) topics: Topics,
    /// The runs that a shorter `--keep` will remove after its grace period.
    pub(crate) endangered_runs: Vec<RunNumber>,
    /// All reasons why it is incomplete.
    pub(crate) faults: Vec<String>,
    /// Whether a fault has stopped `--keep` and `--forget`.
    pub(crate) is_removal_stopped: bool,
    pub(crate) removed_runs: usize,
    pub(crate) deleted_files: usize,
}

/// The state from which the next run goes on.
pub(super) struct Previous {
    /// The newest run whose topics can be read.
    pub(super) run: Option<Run>,
    pub(super) topics: Topics,
    /// Whether all saved records are fetched again.
    pub(super) anew: bool,
}

pub(crate) fn take(
    opened: &Opened,
    store: &Arc<Store>,
    request: &Request,
    observer: Observer<'_>,
) -> anyhow::Result<Outcome> {
    let runs = Runs::open(store)?;
    let number = runs.last + 1;
    let explain = |error| {
        if store.has_reached(number) { store.overtaken(number).into() } else { with_remedy(&runs, error) }
    };
    let Previous { run: previous, topics, anew } =
        Previous::read(&runs, request, observer).map_err(explain)?;
    let cluster_id = cluster_id(opened, runs.newest.as_ref())?;
    // These two steps may take minutes, and the records of a run should be no later than its time.
    let mut checked = Checked::now(&runs, request, anew, &times_now(&runs, request))
        .map_err(|error| explain(error.into()))?;
    let leftovers = Leftovers::find(store, number, |_| true, observer)?;
    let times = times_now(&runs, request);
    if times.own() < times.previous() {
        observer.warn(format!(
            "the system time is earlier than the time of run {}, so one of the two is wrong; check the clock",
            runs.last
        ));
    }
    let mut draft = DraftRun {
        anew,
        ..DraftRun::new(opened, &runs, request, observer, (previous.as_ref(), topics), &times)?
    };
    let run = draft.make(&runs, cluster_id, times, &mut checked, &leftovers).map_err(explain)?;
    let endangered_runs = keep_grace_period::endangered_runs(&runs, &run, observer)?;
    store.commit(&run).map_err(|error| with_remedy(&runs, error.into()))?;
    leftovers.remove_drafts(store);
    let deleted = draft.delete_due(&runs, &run, checked.survey());
    Ok(Outcome {
        deleted_files: deleted
            .with_context(|| format!("run {number} is committed, but old files can't be deleted"))?,
        removed_runs: runs.numbers().filter(|earlier| !run.kept.contains(*earlier)).count(),
        is_removal_stopped: !draft.faults.is_empty(),
        faults: [draft.faults, draft.losses].concat(),
        topics: draft.topics,
        endangered_runs,
        run,
    })
}

pub(super) fn times_now(runs: &Runs, request: &Request) -> RunTimes {
    RunTimes::new(runs.last + 1, now(), runs.newest.as_ref().map(|newest| &newest.times), request.grace)
}

impl Previous {
    pub(super) fn read(runs: &Runs, request: &Request, observer: Observer<'_>) -> anyhow::Result<Self> {
        let (run, topics) = newest_readable(runs, request, observer)?.unzip();
        // The runs in between may have given up files of the previous one.
        let anew = request.anew || run.as_ref().is_some_and(|run| run.number < runs.last);
        Ok(Self { run, topics: topics.unwrap_or_default(), anew })
    }
}

fn newest_readable(
    runs: &Runs,
    request: &Request,
    observer: Observer<'_>,
) -> anyhow::Result<Option<(Run, Topics)>> {
    for number in runs.numbers().rev() {
        let read = runs.get(number).and_then(|run| Ok((runs.store.read(&run.contents.topics)?, run)));
        match or_damage(read)? {
            Ok((topics, run)) => return Ok(Some((run, topics))),
            Err(damage) if runs.newest.is_none() && !request.anew => {
                bail!(
                    "{damage}. No readable manifest identifies the backup's cluster; if SOURCE is that cluster, add --anew"
                )
            }
            Err(damage) if number == runs.last => {
                observer.warn(format!(
                    "run {number} can't be read, so all topics are fetched again in full: {damage}. If that \
                     run had an earlier topic with the same name, --keep will delete it"
                ));
            }
            Err(_) => {}
        }
    }
    Ok(None)
}

/// A run removes nothing before its commit, so it can't make room for itself.
fn with_remedy(runs: &Runs, error: anyhow::Error) -> anyhow::Error {
    let store = &runs.store;
    match error.downcast_ref::<LogError>() {
        Some(full @ LogError::Io { path, .. })
            if pruning::is_full(full) && path.starts_with(&store.root) && runs.last > 1 =>
        {
            anyhow!(
                "{full}. `topicfs backup --prune --keep TIME --grace 0s {}` shows how much space older runs take",
                store.root.display()
            )
        }
        _ => error,
    }
}

pub(super) fn cluster_id(opened: &Opened, previous: Option<&Run>) -> anyhow::Result<Option<String>> {
    let mut ids = opened.source.cluster_ids();
    ensure!(ids.len() <= 1, "SOURCE has the data of several clusters: {}", Vec::from_iter(ids).join(", "));
    let id = ids.pop_first();
    if let Some(previous) = previous.filter(|previous| previous.cluster_id != id) {
        let [saved, own] = [&previous.cluster_id, &id].map(|id| id.as_deref().unwrap_or("none"));
        bail!(
            "this backup belongs to another cluster: its cluster id is {saved}, but SOURCE has {own}. Choose another DESTINATION"
        );
    }
    Ok(id)
}

impl<'a> DraftRun<'a> {
    pub(super) fn new(
        opened: &'a Opened,
        runs: &'a Runs,
        request: &'a Request,
        observer: Observer<'a>,
        (previous, topics): (Option<&'a Run>, Topics),
        times: &RunTimes,
    ) -> Result<Self, LogError> {
        let contents = previous.map(|previous| &previous.contents);
        let keep = keep_grace_period::next_keep(runs, request, times)?;
        let period = request.keep.and(keep).and_then(|keep| keep.period_ms).map(Duration::from_millis);
        Ok(Self {
            opened,
            store: &runs.store,
            request,
            observer,
            number: runs.last + 1,
            previous,
            topics,
            cleaners: HashMap::new(),
            inventories: contents.map(|contents| contents.inventories.clone()).unwrap_or_default(),
            schemas: contents.and_then(|contents| contents.schemas.clone()),
            acls: contents.and_then(|contents| contents.acls.clone()),
            new_segments: Inventory::default(),
            anew: false,
            keep,
            first_young_run: period
                .map_or(Ok(0), |period| expiry::first_young_run(runs, times, period, observer))?,
            faults: Vec::new(),
            losses: Vec::new(),
            verdict: Verdict::default(),
        })
    }

    /// Writes all files but the manifest, and returns that.
    fn make(
        &mut self,
        runs: &Runs,
        cluster_id: Option<String>,
        times: RunTimes,
        checked: &mut Checked,
        leftovers: &Leftovers,
    ) -> anyhow::Result<Run> {
        let before = self.topics.clone();
        self.topics.infer_losses(self.number - 1);
        let taken = self.choose_topics()?;
        let watch = self.begin_first_round(&taken);
        self.claim_place()?;
        if let Checked::Whole(survey) = checked {
            self.mend(survey)?;
        }
        self.adopt_orphans(Stamp { number: runs.last, time_ms: times.previous() }, &taken)?;
        let shrunk = self.take_partitions(&taken, watch, leftovers)?;
        self.note_accidents(&shrunk, &before, &times)?;
        let (contents, summary) = self.write_documents(runs, checked.survey(), &before)?;
        let check = match &*checked {
            Checked::Nothing => self.previous.and_then(|previous| previous.check.clone()),
            Checked::Slice(_, check) => Some(check.clone()),
            Checked::Whole(survey) => Some(survey.check(runs, times.own())?),
        };
        checked.warn_of_cold_files(self.observer);
        let incomplete = runs.newest.as_ref().filter(|newest| !newest.summary.faults.is_empty());
        let mut run = Run {
            number: self.number,
            attempt: format!("{:016x}", fastrand::u64(..)),
            cluster_id,
            kept: runs.kept.clone(),
            keep: self.keep,
            incomplete_before: incomplete.map_or(0, |newest| newest.incomplete_before + 1),
            check,
            contents,
            removal: removal::waiting(runs),
            summary: Summary { duration_ms: now().0.abs_diff(times.own().0), ..summary },
            times,
        };
        if self.removes_runs() {
            run.kept = expiry::kept_runs(runs, &run, &self.topics, self.first_young_run)?;
        }
        run.contents.summaries = summarising::update(runs, &run, checked, self.observer);
        if self.removes_runs() {
            run.removal = removal::next(runs, &run, self.request.grace)?;
        }
        Ok(run)
    }

    const fn removes_runs(&self) -> bool {
        self.request.keep.is_some() && self.faults.is_empty()
    }

    /// `before` are the topics of the previous run.
    fn write_documents(
        &mut self,
        runs: &Runs,
        survey: Option<&Survey>,
        before: &Topics,
    ) -> anyhow::Result<(Contents, Summary)> {
        let new_segments = self.new_segments.segment_count();
        let new_bytes = self.new_segments.files().map(|file| file.bytes).sum();
        self.merge_small_segments()?;
        let schemas = self.save_schemas()?;
        let acls = self.save_acls()?;
        if self.faults.is_empty() {
            self.forget();
        }
        self.drop_old_losses(&runs.kept);
        self.report_unmended();
        let previous = self.previous.map(|previous| &previous.contents);
        let lost = match survey {
            Some(survey) => self.report_lost(runs, survey)?,
            None => previous.and_then(|previous| previous.lost.clone()),
        };
        let inventories = std::mem::take(&mut self.new_segments).save(
            self.store,
            self.number,
            self.inventories.clone(),
            &starts(self.topics.all()),
        )?;
        let topics = match previous
            .filter(|previous| self.topics == *before && !self.is_flawed(&previous.topics, survey))
        {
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
            faults: self.faults.iter().chain(&self.losses).take(MAX_FAULTS).cloned().collect(),
            transactions: self.verdict.clone(),
        };
        let summaries = previous.and_then(|previous| previous.summaries.clone());
        Ok((Contents { topics, inventories, schemas, acls, lost, summaries }, summary))
    }

    /// Deletes the files whose grace period is over, after the commit. Returns their number.
    fn delete_due(&self, runs: &Runs, run: &Run, survey: Option<&Survey>) -> Result<usize, LogError> {
        // With `--keep`, the manifest takes over the decisions of `--prune`. A decision about runs that an old copy of the backup
        // never had must not remove the new runs of those numbers.
        let prunings = runs.listed.prunings.iter();
        let mut outdated =
            prunings.filter(|pruning| self.removes_runs() || pruning.kept.first_run > runs.last);
        outdated.try_for_each(|pruning| self.store.delete(&pruning.key()))?;
        if !self.removes_runs() {
            return Ok(0);
        }
        let Some(survey) = survey else { return Ok(0) };
        if let Some(obstacle) = removal::obstacle(survey, &run.kept) {
            self.observer.warn(obstacle);
            return Ok(0);
        }
        let due =
            run.removal.as_ref().filter(|removal| removal::is_over(removal, &run.times, self.request.grace));
        let obsolete = due.map(|removal| Obsolete::find(runs, removal)).transpose()?.unwrap_or_default();
        obsolete.delete(self.store).map(|()| obsolete.count())
    }

    /// Marks an empty place as a backup, and proves that it refuses a name which is taken. Commits rely on that.
    pub(super) fn claim_place(&self) -> anyhow::Result<()> {
        let store = self.store;
        let root = store.root.display();
        if self.number == 1 {
            let mut other = None;
            store.list("", &mut |key, _| {
                other = (!key.contains(names::DRAFT)).then(|| key.to_owned());
                if other.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            })?;
            if let Some(other) = other
                && !store.is_backup()?
            {
                bail!(
                    "{root} is not a backup, and is not empty: it has {other}. Choose a new or empty DESTINATION"
                );
            }
        }
        let mark = || store.put(self.number, BACKUP_MARK, MARK_TEXT.as_bytes());
        if mark()? == Published::Created {
            ensure!(
                mark()? == Published::Taken,
                "{root}: the server ignores If-None-Match. {SINGLE_WRITER_ADVICE}"
            );
            if self.number > 1 {
                self.observer.warn(format!("the file {BACKUP_MARK} was missing, and is written again"));
            }
        }
        Ok(())
    }

    /// Returns the document with the registry's schemas. A registry's own topic is saved like any other.
    fn save_schemas(&mut self) -> anyhow::Result<Option<Document>> {
        let earlier = self.schemas.clone();
        let places = self.opened.options.schema_places(&self.opened.source);
        if places.folder.is_some() {
            self.observer.warn("the folder of -o schemas is not saved");
        }
        if places.registry.is_none() && places.saved.is_none() {
            earlier.as_ref().inspect(|_| {
                self.observer.warn("no schema registry is configured, so the saved schemas are those of an earlier run; set -o schema_registry=URL");
            });
            return Ok(earlier);
        }
        let Ok(mut export) = places.export().map_err(|cause| self.faults.push(cause)) else {
            return Ok(earlier);
        };
        let saved: Option<Export> = or_cold(
            earlier.as_ref().map(|earlier| self.store.read(earlier)).transpose(),
        )?
        .unwrap_or_else(|cold| {
            self.observer
                .warn(format!("only earlier runs have the schemas that the registry has purged: {cold}"));
            None
        });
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
}
