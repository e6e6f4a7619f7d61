//! Checks that a backup still has its files, before a run takes its time.
//!
//! A large backup is checked in slices, one in each run. A slice only looks for news. If it finds any, the whole check follows at once.

use std::collections::BTreeSet;
use std::ops::Range;

use super::draft::Request;
use super::removal;
use crate::archive::backup::clock::RunTimes;
use crate::archive::backup::manifest::{Check, Run, UnfinishedCheck};
use crate::archive::backup::names::{self, RunNumber};
use crate::archive::backup::runs::Runs;
use crate::archive::backup::store::or_damage;
use crate::archive::backup::survey::Survey;
use crate::jobs::observer::{Observer, counted};
use crate::log::LogError;
use crate::threads::progress::{Step, Total};

/// Each run checks a backup up to these sizes, which takes well under a second.
const SMALL_DIRECTORY_FILES: usize = 20_000;
const SMALL_BUCKET_FILES: usize = 3000;
const SMALL_BUCKET_RUNS: usize = 200;
/// Half a day, so that a daily timer which is a minute early still checks.
const INTERVAL_MS: i64 = 12 * 3600 * 1000;
/// A slice has about so many files or runs, unless the runs are too rare to finish the check within its interval that way.
const SLICE_FILES: usize = 50_000;
const SLICE_RUNS: usize = 200;

/// The part of the backup that a run has checked.
pub(super) enum Checked {
    Nothing,
    /// The directories of these runs, without any news. It has the check for the manifest.
    Slice(Range<RunNumber>, Check),
    Whole(Box<Survey>),
}

impl Checked {
    /// A deletion needs a whole check, and so does a run that takes all records `anew`.
    pub(super) fn now(runs: &Runs, request: &Request, anew: bool, now: &RunTimes) -> Result<Self, LogError> {
        let _step = Step::begin("checking the backup's files", Total::Bytes(0));
        let whole = || Ok(Self::Whole(Box::new(Survey::of(runs)?)));
        let Some((newest, check)) = runs.newest.as_ref().and_then(|run| Some((run, run.check.as_ref()?)))
        else {
            return whole();
        };
        if anew || may_delete(runs, request, now) || is_small(runs, check.files + newest.summary.new_segments)
        {
            return whole();
        }
        if check.unfinished.is_none()
            && (0..INTERVAL_MS).contains(&now.own().0.saturating_sub(check.time_ms.0))
        {
            return Ok(Self::Nothing);
        }
        let begun = check.unfinished.unwrap_or(UnfinishedCheck {
            time_ms: now.own(),
            files: 0,
            cold_files: 0,
            next_run: 0,
        });
        let slice = next_slice(runs, newest, check, now);
        if slice == (0..runs.last + 1) {
            return whole();
        }
        let survey = Survey::of_slice(runs, slice.clone())?;
        if has_news(runs, newest, &survey, &slice)? {
            return whole();
        }
        let files = begun.files + survey.file_count();
        let cold_files = begun.cold_files + survey.cold_count();
        let check = if slice.end > runs.last {
            Check { time_ms: begun.time_ms, files, cold_files, unfinished: None, ..check.clone() }
        } else {
            Check {
                unfinished: Some(UnfinishedCheck { files, cold_files, next_run: slice.end, ..begun }),
                ..check.clone()
            }
        };
        Ok(Self::Slice(slice, check))
    }

    pub(super) fn warn_of_cold_files(&self, observer: Observer<'_>) {
        let count = match self {
            Self::Whole(survey) => survey.cold_count(),
            Self::Slice(_, check) if check.unfinished.is_none() => check.cold_files,
            Self::Slice(..) | Self::Nothing => 0,
        };
        if count > 0 {
            observer.warn(format!(
                "the backup has {} in cold storage. The plan of a restore names the keys to thaw. If JSON \
                 documents are among them, their runs are not checked, and can't be opened",
                counted(count, "file")
            ));
        }
    }

    /// Whether a file lies in the checked part.
    pub(super) fn covers(&self, path: &str) -> bool {
        match self {
            Self::Nothing => false,
            Self::Slice(runs, _) => names::run_of(path).is_some_and(|run| runs.contains(&run)),
            Self::Whole(_) => true,
        }
    }

    pub(super) fn survey(&self) -> Option<&Survey> {
        if let Self::Whole(survey) = self { Some(survey) } else { None }
    }
}

fn may_delete(runs: &Runs, Request { keep, grace, .. }: &Request, now: &RunTimes) -> bool {
    keep.is_some()
        && (grace.is_zero() || removal::waiting(runs).is_some_and(|one| removal::is_over(&one, now, *grace)))
}

fn is_small(runs: &Runs, files: usize) -> bool {
    match runs.store.remote {
        Some(_) => files <= SMALL_BUCKET_FILES && runs.numbers().count() <= SMALL_BUCKET_RUNS,
        None => files <= SMALL_DIRECTORY_FILES,
    }
}

/// The first slice also has the directories of removed runs, from which the first kept one may need files.
fn next_slice(runs: &Runs, newest: &Run, check: &Check, now: &RunTimes) -> Range<RunNumber> {
    let first = runs.kept.first_run;
    let all = runs.numbers().count() as u64;
    let by_files = SLICE_FILES as u64 * all / (check.files + newest.summary.new_segments).max(1) as u64;
    let pause_ms = now.own().0.abs_diff(now.previous().0).min(INTERVAL_MS.unsigned_abs());
    let by_time = (all * pause_ms).div_ceil(INTERVAL_MS.unsigned_abs());
    // Each run adds one more to check.
    let count = by_files.min(SLICE_RUNS as u64).max(by_time) as RunNumber + 2;
    let start = check.unfinished.map(|begun| begun.next_run).filter(|next| *next > first).unwrap_or(0);
    start..start.max(first).saturating_add(count).min(runs.last + 1)
}

/// Whether a slice lacks other files than it did at the last whole check.
fn has_news(runs: &Runs, newest: &Run, survey: &Survey, slice: &Range<RunNumber>) -> Result<bool, LogError> {
    let is_known = |run: &RunNumber| newest.check.as_ref().is_some_and(|check| check.is_damaged(*run));
    if !survey.missing.is_empty() || !survey.unreadable_runs.keys().all(is_known) {
        return Ok(true);
    }
    let known = newest.contents.lost.as_ref().map(|lost| runs.store.read::<BTreeSet<String>>(lost));
    let Ok(known) = or_damage(known.transpose())? else { return Ok(true) };
    let in_slice = |path: &&String| names::run_of(path).is_some_and(|run| slice.contains(&run));
    Ok(!known.iter().flatten().filter(in_slice).eq(survey.lost_segments.keys()))
}
