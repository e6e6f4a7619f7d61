//! Finds, reads and commits the manifests of a backup. The newest one says which runs there are.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::ops::ControlFlow;
use std::sync::Arc;

use crate::format::names::BACKUP_MARK;
use crate::log::LogError;
use crate::log::backup::kept::{Kept, Pruning};
use crate::log::backup::manifest::Run;
use crate::log::backup::names::{self, RunNumber};
use crate::log::backup::store::{Published, Store, or_damage};
use crate::log::backup::topics::Stamp;
use crate::threads::side_by_side::Crew;
use crate::units::Timestamp;

/// The content of [`BACKUP_MARK`].
pub(crate) const MARK_TEXT: &str =
    "This is a backup of Kafka topics. `topicfs backup --list` shows its runs.\n";

/// The runs of a backup.
#[derive(Debug)]
pub(crate) struct Runs {
    pub(crate) store: Arc<Store>,
    /// The last run that was committed; 0 if there is none.
    pub(crate) last: RunNumber,
    /// The newest manifest that can be read.
    pub(crate) newest: Option<Run>,
    pub(crate) kept: Kept,
    pub(crate) listed: RunFiles,
}

/// The files in `runs/`.
#[derive(Debug, Default)]
pub(crate) struct RunFiles {
    /// In order. The first ones may be of removed runs.
    pub(crate) manifests: Vec<RunNumber>,
    pub(crate) prunings: Vec<Pruning>,
}

impl Runs {
    pub(crate) fn open(store: &Arc<Store>) -> Result<Self, LogError> {
        let listed = store.run_files()?;
        let mut last =
            listed.manifests.last().map_or_else(|| store.last_manifest_copy(), |last| Ok(*last))?;
        // A run may have been committed since the listing, or its manifest may be lost.
        while store.get(&names::manifest_copy(last + 1))?.is_some() {
            last += 1;
        }
        let earlier = listed.manifests.iter().copied().filter(|number| *number < last);
        let mut candidates = earlier.chain((last > 0).then_some(last)).rev();
        let newest =
            candidates.find_map(|number| store.run(number).map(Result::ok).transpose()).transpose()?;
        // A copy of a backup may have a pruning without the runs that it keeps.
        let prunings = listed.prunings.iter().filter(|pruning| pruning.kept.first_run <= last);
        let decisions = newest.iter().map(|run| &run.kept).chain(prunings.map(|pruning| &pruning.kept));
        let kept = decisions.fold(Kept::ALL, |kept, other| kept.and(other));
        Ok(Self { store: store.clone(), last, newest, kept, listed })
    }

    /// Like [`Self::open`], for a reader.
    pub(crate) fn open_existing(store: &Arc<Store>) -> Result<Self, LogError> {
        match Self::open(store)? {
            runs if runs.last > 0 => Ok(runs),
            _ if store.is_backup()? => Err(store.fault("", "no run of this backup has finished yet")),
            _ => Err(store.fault("", format!("this is no backup: it has no file {BACKUP_MARK}"))),
        }
    }

    /// Returns the kept runs, the oldest first.
    pub(crate) fn numbers(&self) -> impl DoubleEndedIterator<Item = RunNumber> {
        self.kept.up_to(self.last)
    }

    pub(crate) fn get(&self, number: RunNumber) -> Result<Run, LogError> {
        match self.newest.as_ref().filter(|newest| newest.number == number) {
            Some(newest) => Ok(newest.clone()),
            None => self.store.run(number)?,
        }
    }

    /// Reads manifests in this order. It reads further ahead the longer the caller goes on.
    pub(crate) fn read(
        &self,
        mut numbers: impl Iterator<Item = RunNumber>,
    ) -> impl Iterator<Item = Result<Run, LogError>> {
        let mut ready = VecDeque::new();
        let mut ahead = 1;
        std::iter::from_fn(move || {
            if ready.is_empty() {
                ahead = (4 * ahead).min(Crew::FOR_REQUESTS.waiting);
                let next: Vec<_> = numbers.by_ref().take(ahead).collect();
                let add = |run| {
                    ready.push_back(run);
                    Ok::<(), Infallible>(())
                };
                let Ok(()) = Crew::FOR_REQUESTS.each(&next, |number| self.get(*number), add);
            }
            ready.pop_front()
        })
    }

    /// Returns the SOURCE that names a run of this backup.
    pub(crate) fn address_of(&self, run: RunNumber) -> String {
        self.store.root.join(names::shown_run(run)).display().to_string()
    }
}

impl Run {
    pub(crate) fn stamp(&self) -> Stamp {
        Stamp { number: self.number, time_ms: self.times.own() }
    }

    /// Returns the time by which the run had read all its records.
    pub(crate) fn end_time(&self) -> Timestamp {
        Timestamp(self.times.own().0.saturating_add_unsigned(self.summary.duration_ms))
    }
}

impl Store {
    /// Whether the place has the mark, or else a manifest.
    pub(crate) fn is_backup(&self) -> Result<bool, LogError> {
        if self.get(BACKUP_MARK)?.is_some() {
            return Ok(true);
        }
        self.run_files()?.manifests.pop().map_or(Ok(false), |last| Ok(self.run(last)?.is_ok()))
    }

    pub(crate) fn run_files(&self) -> Result<RunFiles, LogError> {
        let mut files = RunFiles::default();
        self.list(names::RUNS, &mut |key, _| {
            files.manifests.extend(names::run_of(key));
            files.prunings.extend(Pruning::parse(key));
            ControlFlow::Continue(())
        })?;
        files.manifests.sort_unstable();
        Ok(files)
    }

    /// Finds the last run of a backup whose only manifest is lost. 0 if there is none.
    fn last_manifest_copy(&self) -> Result<RunNumber, LogError> {
        let mut last = 0;
        self.list(names::DATA, &mut |key, _| {
            let run = names::run_of(key).filter(|run| names::manifest_copy(*run) == key);
            last = last.max(run.unwrap_or(0));
            ControlFlow::Continue(())
        })?;
        Ok(last)
    }

    /// Reads a manifest. Its copy stands in for it, with a warning. The inner error says that both are damaged.
    fn run(&self, number: RunNumber) -> Result<Result<Run, LogError>, LogError> {
        let key = names::manifest(number);
        let bytes = or_damage(self.get(&key))?;
        if let Ok(Some(bytes)) = &bytes {
            Run::check_not_newer(bytes).map_err(|reason| self.fault(&key, reason))?;
        }
        or_damage(bytes.and_then(|bytes| self.decode(&key, bytes)).or_else(|error| {
            let copy = names::manifest_copy(number);
            let Ok(run) = self.decode(&copy, self.get(&copy)?) else { return Err(error) };
            self.warn_of_copy(&error, &copy);
            Ok(run)
        }))
    }

    pub(super) fn decode(&self, key: &str, bytes: Option<Vec<u8>>) -> Result<Run, LogError> {
        let bytes = bytes.ok_or_else(|| self.fault(key, "this manifest is missing"))?;
        let run = Run::decode(&bytes).map_err(|reason| self.fault(key, reason))?;
        if Some(run.number) != names::run_of(key) {
            return Err(self.fault(key, format!("it is the manifest of run {}", run.number)));
        }
        Ok(run)
    }

    /// Makes a run count. Of several writers of one number, only the first succeeds.
    pub(crate) fn commit(&self, run: &Run) -> Result<(), LogError> {
        let key = names::manifest(run.number);
        let text = run.encode().map_err(|error| self.fault(&key, error.to_string()))?;
        let published = self.put(run.number, &key, text.as_bytes());
        let is_ours = matches!(published, Ok(Published::Created))
            || self.get(&key)?.as_deref() == Some(text.as_bytes());
        if is_ours || !self.has_reached(run.number) {
            published?;
        }
        // While a writer has stalled, others may have used its number, and deleted that manifest again.
        let RunFiles { mut manifests, prunings } = self.run_files()?;
        let later = manifests.pop().filter(|newest| *newest > run.number);
        let later = later.map(|newest| self.run(newest)?).transpose()?;
        let is_pruned = prunings.iter().any(|pruning| !pruning.kept.contains(run.number));
        if !is_ours || later.is_some_and(|newest| is_pruned || !newest.kept.contains(run.number)) {
            return Err(self.overtaken(run.number));
        }
        if let Err(error) = self.put(run.number, &names::manifest_copy(run.number), text.as_bytes()) {
            tracing::warn!("the run is committed, but its manifest has no copy: {error}");
        }
        Ok(())
    }

    /// Whether this run or a later one is committed. Its writer removes the files of the others, which then fail in any way.
    pub(crate) fn has_reached(&self, run: RunNumber) -> bool {
        self.run_files().is_ok_and(|all| all.manifests.last() >= Some(&run))
    }

    pub(crate) fn overtaken(&self, run: RunNumber) -> LogError {
        self.fault("", format!("another writer has committed run {run} first, so this one doesn't count"))
    }
}
