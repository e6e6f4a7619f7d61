//! Finds, reads and commits the manifests of a backup. The newest one says which runs there are.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use crate::archive::backup::kept::{Kept, Pruning};
use crate::archive::backup::manifest::Run;
use crate::archive::backup::names::{self, RunNumber};
use crate::archive::backup::store::{Published, Store, or_damage};
use crate::archive::backup::topics::Stamp;
use crate::format::names::BACKUP_MARK;
use crate::format::names::{BACKUP_DATA, BACKUP_RUNS};
use crate::log::LogError;
use crate::threads::side_by_side::Crew;
use crate::units::Timestamp;

/// The content of [`BACKUP_MARK`].
pub(crate) const MARK_TEXT: &str =
    "This is a backup of Kafka topics. `topicfs backup --list` shows its runs.\n";

/// The number of keys in a page of a bucket's listing.
const PAGE: RunNumber = 1000;

/// The runs of a backup.
#[derive(Debug, Clone)]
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
#[derive(Debug, Clone, Default)]
pub(crate) struct RunFiles {
    /// In order. The first ones may be of removed runs. Of the many runs in a bucket, only the first and the last ones are here.
    pub(crate) manifests: Vec<RunNumber>,
    pub(crate) prunings: Vec<Pruning>,
}

impl Runs {
    pub(crate) fn open(store: &Arc<Store>) -> Result<Self, LogError> {
        let listed = store.run_files(0)?;
        let mut last =
            listed.manifests.last().map_or_else(|| store.last_manifest_copy(), |last| Ok(*last))?;
        // A run may have been committed since the listing, or its manifest may be lost.
        while store.get(&names::manifest_copy(last + 1))?.is_some() {
            last += 1;
        }
        let newest = store.newest_readable(last)?;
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
            _ => Err(store.fault("", format!("this is not a backup: it has no file {BACKUP_MARK}"))),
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

    /// Returns the SOURCE that names the history up to a run.
    pub(crate) fn address_of_history_to(&self, run: RunNumber) -> String {
        self.store.root.join(names::history_to(run)).display().to_string()
    }
}

impl RunFiles {
    /// Finds the first and the last page of a listing, since a year has up to a hundred. See [`Store::page_from`].
    fn search(
        first: RunNumber,
        mut page_from: impl FnMut(RunNumber) -> Result<(Self, bool), LogError>,
    ) -> Result<Self, LogError> {
        let mut files = Self::default();
        let mut from = first;
        let mut listed_below = first;
        let mut none_from = None;
        let mut leap = 4 * PAGE;
        loop {
            let (mut page, is_last) = page_from(from)?;
            match page.manifests.last() {
                None if from > listed_below => none_from = Some(from),
                last => {
                    listed_below = last.map_or(from, |last| last + 1);
                    files.manifests.append(&mut page.manifests);
                    if is_last {
                        return Ok(Self { prunings: page.prunings, ..files });
                    }
                }
            }
            from = match none_from.map(|end: RunNumber| end.saturating_sub(listed_below)) {
                None => listed_below.saturating_add(leap).min(names::MAX_RUN).max(listed_below),
                Some(0..PAGE) => listed_below,
                Some(open) => listed_below + open / 2,
            };
            leap = leap.saturating_mul(2);
        }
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
        self.run_files(0)?.manifests.pop().map_or(Ok(false), |last| Ok(self.run(last)?.is_ok()))
    }

    /// Lists `runs/` from a run on.
    fn run_files(&self, first: RunNumber) -> Result<RunFiles, LogError> {
        RunFiles::search(first, |from| self.page_from(from))
    }

    /// Also returns whether the listing has ended. A directory is read whole in any case, so it has one page.
    fn page_from(&self, first: RunNumber) -> Result<(RunFiles, bool), LogError> {
        let mut page = RunFiles::default();
        let flow = self.list_after(BACKUP_RUNS, &names::before_manifest(first), &mut |key, _| {
            page.manifests.extend(names::run_of(key));
            page.prunings.extend(Pruning::parse(key));
            let is_full = self.remote.is_some() && page.manifests.len() >= PAGE as usize;
            if is_full { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        page.manifests.sort_unstable();
        Ok((page, flow.is_continue()))
    }

    /// Returns those of the runs that have a manifest, in order.
    pub(crate) fn manifests(&self, runs: Range<RunNumber>) -> Result<Vec<RunNumber>, LogError> {
        let mut found = Vec::new();
        _ = self.list_after(BACKUP_RUNS, &names::before_manifest(runs.start), &mut |key, _| {
            match names::run_of(key) {
                Some(run) if run >= runs.end => return ControlFlow::Break(()),
                run => found.extend(run),
            }
            ControlFlow::Continue(())
        })?;
        found.sort_unstable();
        Ok(found)
    }

    fn newest_readable(&self, last: RunNumber) -> Result<Option<Run>, LogError> {
        if last == 0 {
            return Ok(None);
        }
        if let Ok(run) = self.run(last)? {
            return Ok(Some(run));
        }
        let mut earlier = self.manifests(0..last)?.into_iter().rev();
        earlier.find_map(|number| self.run(number).map(Result::ok).transpose()).transpose()
    }

    /// Finds the last run of a backup whose only manifest is lost. 0 if there is none.
    fn last_manifest_copy(&self) -> Result<RunNumber, LogError> {
        let mut last = 0;
        self.list(BACKUP_DATA, &mut |key, _| {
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
        let RunFiles { mut manifests, prunings } = self.run_files(run.number)?;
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
        self.page_from(run).is_ok_and(|(page, _)| !page.manifests.is_empty())
    }

    pub(crate) fn overtaken(&self, run: RunNumber) -> LogError {
        self.fault(
            "",
            format!("another writer has committed run {run} first, so this run is not part of the backup"),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_search_finds_the_first_and_the_last_manifest_and_the_prunings_in_few_pages() {
        let mut random = fastrand::Rng::with_seed(1);
        let pruning = Pruning { kept: Kept::ALL, time: Timestamp(0) };
        for _ in 0..300 {
            let first = random.u32(1..200_000);
            let count = [0, 1, PAGE, 2 * PAGE, 5 * PAGE, random.u32(..110_000)][random.usize(..6)];
            let lost = first + random.u32(..=count)..first + random.u32(..=count);
            let spared = random.bool().then_some(first / 2);
            let all = Vec::from_iter(
                spared.into_iter().chain(first..first + count).filter(|run| !lost.contains(run)),
            );
            let mut pages = 0;
            let page_from = |from| {
                pages += 1;
                let rest = &all[all.partition_point(|run| *run < from)..];
                let manifests = Vec::from_iter(rest.iter().copied().take(PAGE as usize));
                let is_last = rest.len() < PAGE as usize;
                Ok((
                    RunFiles { manifests, prunings: Vec::from_iter(is_last.then(|| pruning.clone())) },
                    is_last,
                ))
            };
            let found = RunFiles::search(0, page_from).unwrap();
            assert_eq!([found.manifests.first(), found.manifests.last()], [all.first(), all.last()]);
            assert!(found.prunings.len() == 1 && pages <= 16, "{pages}");
        }
    }
}
