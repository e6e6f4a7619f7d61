//! Finds, reads and commits the manifests of a backup. The newest one says which runs there are.

use std::ops::{ControlFlow, RangeInclusive};
use std::sync::Arc;

use crate::format::names::BACKUP_MARK;
use crate::log::LogError;
use crate::log::backup::manifest::Run;
use crate::log::backup::names::{self, RunNumber};
use crate::log::backup::store::{Published, Store};
use crate::log::backup::topics::{Stamp, Topics};
use crate::units::Timestamp;

/// The content of [`BACKUP_MARK`].
pub(crate) const MARK_TEXT: &str =
    "This is a backup of Kafka topics. `topicfs backup --list` shows its runs.\n";

/// A backup with at least one run.
#[derive(Debug)]
pub(crate) struct Runs {
    pub(crate) store: Arc<Store>,
    pub(crate) newest: Run,
    /// The first manifest that is not deleted. Its run may be removed.
    pub(crate) oldest_file: RunNumber,
}

/// The run that the user wants to read.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Wanted {
    Newest,
    Number(RunNumber),
    AsOf(Timestamp),
}

/// A run that is open for reading.
#[derive(Debug)]
pub(crate) struct OpenRun {
    pub(crate) runs: Runs,
    pub(crate) stamp: Stamp,
    /// The run that has the files. For a removed run it is the newest one.
    pub(crate) holder: Run,
    pub(crate) topics: Topics,
}

impl Runs {
    /// Reads the newest manifest. `None` if no run was committed yet.
    pub(crate) fn open(store: &Arc<Store>) -> Result<Option<Self>, LogError> {
        let numbers = store.manifests()?;
        let mut last = numbers.last().copied().unwrap_or(0);
        // A run may have been committed since the listing, or its manifest may be lost.
        while store.get(&names::manifest_copy(last + 1))?.is_some() {
            last += 1;
        }
        if last == 0 {
            return Ok(None);
        }
        let oldest_file = numbers.first().copied().unwrap_or(last);
        Ok(Some(Self { store: store.clone(), newest: store.run(last)?, oldest_file }))
    }

    /// Like [`Self::open`], for a reader.
    pub(crate) fn open_existing(store: &Arc<Store>) -> Result<Self, LogError> {
        match Self::open(store)? {
            Some(runs) => Ok(runs),
            None if store.is_backup()? => Err(store.fault("", "no run of this backup has finished yet")),
            None => Err(store.fault("", format!("this is no backup: it has no file {BACKUP_MARK}"))),
        }
    }

    pub(crate) const fn kept(&self) -> RangeInclusive<RunNumber> {
        self.newest.first_run..=self.newest.number
    }

    pub(crate) fn get(&self, number: RunNumber) -> Result<Run, LogError> {
        if number == self.newest.number { Ok(self.newest.clone()) } else { self.store.run(number) }
    }

    /// Returns the first kept run that began after a time, or else the number of the next run.
    pub(crate) fn first_after(&self, time: Timestamp) -> Result<RunNumber, LogError> {
        let mut low = self.newest.first_run;
        let mut high = self.newest.number + 1;
        while low < high {
            let middle = low.midpoint(high);
            if self.get(middle)?.time_ms > time {
                high = middle;
            } else {
                low = middle + 1;
            }
        }
        Ok(low)
    }

    pub(crate) fn choose(self, wanted: Wanted) -> Result<OpenRun, LogError> {
        let number = match wanted {
            Wanted::Newest => self.newest.number,
            Wanted::Number(number) => number,
            Wanted::AsOf(time) => self.first_after(time)?.saturating_sub(1),
        };
        if !self.kept().contains(&number) {
            return self.choose_removed(wanted);
        }
        let holder = self.get(number)?;
        let topics = self.store.read(&holder.contents.topics)?;
        Ok(OpenRun { runs: self, stamp: holder.stamp(), holder, topics })
    }

    /// Of a removed run, only those topics are left whose last state it had.
    fn choose_removed(self, wanted: Wanted) -> Result<OpenRun, LogError> {
        let Topics { mut former, .. } = self.store.read(&self.newest.contents.topics)?;
        let is_wanted = |stamp: &Stamp| match wanted {
            Wanted::Newest => false,
            Wanted::Number(number) => stamp.number == number,
            Wanted::AsOf(time) => stamp.time_ms <= time,
        };
        let Some(stamp) = former.iter().map(|former| former.last_run).rfind(is_wanted) else {
            let which = if matches!(wanted, Wanted::AsOf(_)) { "run as old as as_of" } else { "such run" };
            return Err(self
                .store
                .fault("", format!("the backup has no {which}; `topicfs backup --list` shows its runs")));
        };
        former.retain(|former| former.last_run == stamp);
        tracing::warn!(
            "run {} was removed. Only the topics whose last state it had are left of it",
            stamp.number
        );
        let current = former.into_iter().map(|former| (former.name, former.topic)).collect();
        Ok(OpenRun {
            holder: self.newest.clone(),
            runs: self,
            stamp,
            topics: Topics { current, ..Topics::default() },
        })
    }
}

impl OpenRun {
    /// Returns the SOURCE that names a run of this backup.
    pub(crate) fn address_of(&self, run: Stamp) -> String {
        self.runs.store.root.join(names::shown_run(run.number)).display().to_string()
    }
}

impl Run {
    pub(crate) const fn stamp(&self) -> Stamp {
        Stamp { number: self.number, time_ms: self.time_ms }
    }
}

impl Store {
    pub(crate) fn is_backup(&self) -> Result<bool, LogError> {
        Ok(self.get(BACKUP_MARK)?.is_some())
    }

    /// Returns the numbers of all manifests, in order.
    pub(crate) fn manifests(&self) -> Result<Vec<RunNumber>, LogError> {
        let mut numbers = Vec::new();
        self.list(names::RUNS, &mut |key, _| {
            numbers.extend(names::run_of(key));
            ControlFlow::Continue(())
        })?;
        numbers.sort_unstable();
        Ok(numbers)
    }

    /// Reads a manifest. Its copy stands in for it, with a warning.
    fn run(&self, number: RunNumber) -> Result<Run, LogError> {
        let key = names::manifest(number);
        let bytes = self.get(&key)?;
        if let Some(bytes) = &bytes {
            Run::check_not_newer(bytes).map_err(|reason| self.fault(&key, reason))?;
        }
        self.decode(&key, bytes).or_else(|error| {
            let copy = names::manifest_copy(number);
            let Ok(run) = self.decode(&copy, self.get(&copy)?) else { return Err(error) };
            tracing::warn!("{error}; its copy {copy} is used");
            Ok(run)
        })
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
        let later = self.manifests()?.pop().filter(|newest| *newest > run.number);
        let first_run =
            later.map(|newest| self.run(newest)).transpose()?.map_or(0, |newest| newest.first_run);
        if !is_ours || first_run > run.number {
            return Err(self.overtaken(run.number));
        }
        if let Err(error) = self.put(run.number, &names::manifest_copy(run.number), text.as_bytes()) {
            tracing::warn!("the run is committed, but its manifest has no copy: {error}");
        }
        Ok(())
    }

    /// Whether this run or a later one is committed. Its writer removes the files of the others, which then fail in any way.
    pub(crate) fn has_reached(&self, run: RunNumber) -> bool {
        self.manifests().is_ok_and(|all| all.last() >= Some(&run))
    }

    pub(crate) fn overtaken(&self, run: RunNumber) -> LogError {
        self.fault("", format!("another writer has committed run {run} first, so this one doesn't count"))
    }
}
