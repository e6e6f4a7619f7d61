//! Brings the summaries up to date before a run is committed.
//!
//! A run adds a summary of itself, and joins it with earlier ones that are not much larger. So a reader needs few requests, and a run
//! reads and writes little. It also summarises the runs that have no summary, as those of earlier releases.

use std::collections::{BTreeSet, HashMap};
use std::ops::Range;
use std::time::{Duration, Instant};

use super::checking::Checked;
use crate::archive::backup::history::collected::{Collected, FirstRun};
use crate::archive::backup::history::summaries::{Summaries, Summary};
use crate::archive::backup::history::walk::{Halt, Walk};
use crate::archive::backup::manifest::{Document, Run};
use crate::archive::backup::names::{self, RunNumber};
use crate::archive::backup::runs::{RunFiles, Runs};
use crate::archive::backup::store::or_damage;
use crate::jobs::observer::Observer;
use crate::log::LogError;
use crate::log::wanted::Chosen;
use crate::threads::progress::{Step, Total};

/// So many runs cost a reader little. Neither a new backup nor runs without news get a summary before that.
const FEW_RUNS: RunNumber = 8;
/// A summary of this size is joined with no other. This bounds the memory of a run.
const FULL_SEGMENTS: usize = 400_000;
/// So many earlier runs are summarised at a time.
const MAX_RUNS: RunNumber = 1000;
/// A summary is joined with the next one unless it is so many times larger.
const RATIO: u64 = 4;
/// After this time, a run begins no further summary of earlier runs.
const CATCHING_UP: Duration = Duration::from_secs(30);

/// The summaries while they are changed.
struct Summarising<'a> {
    /// They include the run that is not committed yet.
    runs: &'a Runs,
    observer: Observer<'a>,
    all: Summaries,
    /// The files of new summaries that may still be joined with others, by their paths.
    unsaved: HashMap<String, Vec<u8>>,
}

/// Returns the index for the manifest of `run`, which has that of the previous run so far. A failure costs only time, and so only warns.
pub(super) fn update(runs: &Runs, run: &Run, checked: &Checked, observer: Observer<'_>) -> Option<Document> {
    if run.number < FEW_RUNS {
        return None;
    }
    let _step = Step::begin("summarising runs", Total::Bytes(0));
    let runs = Runs {
        store: runs.store.clone(),
        last: run.number,
        newest: Some(run.clone()),
        kept: run.kept.clone(),
        listed: RunFiles::default(),
    };
    let summarising =
        Summarising { runs: &runs, observer, all: Summaries::default(), unsaved: HashMap::new() };
    summarising.finish(run, checked).unwrap_or_else(|error| {
        observer.warn(format!("this run has no summary, so opening the backup may take longer: {error}"));
        run.contents.summaries.clone()
    })
}

impl Summarising<'_> {
    fn finish(mut self, run: &Run, checked: &Checked) -> Result<Option<Document>, LogError> {
        let store = &self.runs.store;
        let earlier =
            or_damage(Summaries::of(store, &run.contents))?.inspect_err(|damage| self.warn(damage)).ok();
        self.all = earlier.clone().unwrap_or_default();
        self.all
            .drop_damaged(store, |summary| checked.covers(&summary.path))
            .iter()
            .for_each(|damage| self.warn(damage));
        self.all.keep_from(run.kept.first_run);
        let has_news =
            run.contents.documents().any(|document| names::run_of(&document.path) == Some(run.number));
        let is_near = self.all.0.last().is_some_and(|last| run.number < last.runs.end + FEW_RUNS);
        let deadline = Instant::now() + CATCHING_UP;
        for gap in self.gaps() {
            if gap.end <= run.number || has_news || !is_near {
                self.fill(gap, deadline)?;
            }
        }
        self.join()?;
        if earlier.as_ref() == Some(&self.all) {
            return Ok(run.contents.summaries.clone());
        }
        self.unsaved.iter().try_for_each(|(path, file)| store.put(run.number, path, file).map(drop))?;
        self.all.save(store, run.number).map(Some)
    }

    fn warn(&self, damage: &LogError) {
        self.observer.warn(format!("a summary of runs is rebuilt: {damage}"));
    }

    /// Returns the kept runs that are in no summary. Spared runs never get one.
    fn gaps(&self) -> Vec<Range<RunNumber>> {
        let first = self.runs.kept.first_run;
        let ends = self.all.0.iter().map(|summary| summary.runs.end.max(first));
        let starts = self.all.0.iter().map(|summary| summary.runs.start);
        let between = [first].into_iter().chain(ends).zip(starts.chain([self.runs.last + 1]));
        between.map(|(start, end)| start..end).filter(|gap| !gap.is_empty()).collect()
    }

    /// A run whose documents are lost stays without a summary, so that readers of the history report it.
    fn fill(&mut self, mut gap: Range<RunNumber>, deadline: Instant) -> Result<(), LogError> {
        while !gap.is_empty() {
            let index = self.all.0.partition_point(|summary| summary.runs.start < gap.start);
            let mut walk =
                Walk::new(self.runs, Chosen::All, self.all.0[..index].last().map(|last| last.runs.end - 1));
            let is_whole = !walk.leads_to(gap.start);
            let halt = walk.add_runs(gap.start..gap.end.min(gap.start + MAX_RUNS), FULL_SEGMENTS);
            let done = gap.start..walk.last.map_or(0, |last| last + 1);
            gap.start = match halt {
                Err(Halt::Failure(error)) => return Err(error),
                Err(Halt::Damage(run, _)) => run + 1,
                Err(Halt::Full) | Ok(()) if Instant::now() > deadline => gap.end,
                Err(Halt::Full) | Ok(()) => done.end,
            };
            if !done.is_empty() {
                let summary = Summary { is_whole, ..Summary::new(self.runs.last, done) };
                let summary = self.write(summary, [Ok(walk.collected)])?;
                self.all.0.insert(index, summary);
            }
        }
        Ok(())
    }

    /// Fills a new summary. Each topic must be in one of the parts only.
    fn write(
        &mut self,
        mut summary: Summary,
        parts: impl IntoIterator<Item = Result<Collected, LogError>>,
    ) -> Result<Summary, LogError> {
        let store = &self.runs.store;
        let mut file = Vec::new();
        for part in parts {
            summary.add(part?, &mut file).map_err(|error| store.fault(&summary.path, error.to_string()))?;
        }
        if summary.segment_count() < FULL_SEGMENTS {
            self.unsaved.insert(summary.path.clone(), file);
        } else {
            store.put(self.runs.last, &summary.path, &file)?;
        }
        Ok(summary)
    }

    /// Joins small neighbours. It also thins out the summaries of removed runs, when enough new ones have come to pay for that.
    fn join(&mut self) -> Result<(), LogError> {
        let first_run = self.runs.kept.first_run;
        let is_removed = |summary: &Summary| summary.runs.end <= first_run;
        let bytes_of = |is_thinned| -> u64 {
            let removed = self.all.0.iter().filter(|summary| is_removed(summary));
            removed.filter(|summary| summary.is_thinned == is_thinned).map(Summary::bytes).sum()
        };
        let thins_out = bytes_of(false) * RATIO > bytes_of(true);
        let mut first = None;
        for group in groups(std::mem::take(&mut self.all.0)) {
            if group.len() == 1 && !(thins_out && is_removed(&group[0])) {
                self.all.0.extend(group);
                continue;
            }
            if first.is_none() && group[0].runs.start < first_run {
                first = or_damage(FirstRun::read(self.runs))?.ok();
            }
            let cut = first.as_ref().filter(|_| group[0].runs.start < first_run);
            match or_damage(self.rewrite(&group, cut))? {
                Ok(joined) => self.all.0.push(Summary { is_thinned: is_removed(&joined), ..joined }),
                Err(damage) => self.warn(&damage),
            }
        }
        Ok(())
    }

    /// Makes one summary of neighbours. Only one topic is in memory at a time, apart from the compressed files.
    fn rewrite(&mut self, group: &[Summary], first: Option<&FirstRun>) -> Result<Summary, LogError> {
        let store = &*self.runs.store;
        let unsaved = Vec::from_iter(group.iter().map(|summary| self.unsaved.remove(&summary.path)));
        let files =
            group.iter().zip(unsaved).map(|(summary, file)| file.map_or_else(|| summary.get(store), Ok));
        let files = files.collect::<Result<Vec<_>, _>>()?;
        let read_topic = |topic: &String| {
            let mut collected = Collected::default();
            for (summary, file) in group.iter().zip(&files) {
                collected.append(summary.decode_topic(store, file, topic)?);
            }
            // Readers cut a summary too, so it doesn't matter whether a part has stayed.
            first.inspect(|first| _ = collected.begin_with(first));
            Ok(collected)
        };
        let topics = BTreeSet::from_iter(group.iter().flat_map(|summary| summary.topics.keys()));
        let runs = group[0].runs.start..group[group.len() - 1].runs.end;
        let joined = Summary { is_whole: group[0].is_whole, ..Summary::new(self.runs.last, runs) };
        self.write(joined, topics.into_iter().map(read_topic))
    }
}

/// Divides the summaries into the groups that become one.
fn groups(all: Vec<Summary>) -> Vec<Vec<Summary>> {
    let bytes = |group: &[Summary]| group.iter().map(Summary::bytes).sum::<u64>();
    let is_full =
        |group: &[Summary]| group.iter().map(Summary::segment_count).sum::<usize>() >= FULL_SEGMENTS;
    let belong_together = |earlier: &[Summary], later: &[Summary]| {
        let is_next =
            !later[0].is_whole && earlier.last().is_some_and(|last| last.runs.end == later[0].runs.start);
        is_next && !is_full(earlier) && !is_full(later) && bytes(earlier) <= RATIO * bytes(later)
    };
    let mut groups: Vec<Vec<Summary>> = Vec::new();
    for summary in all {
        let mut group = vec![summary];
        while let Some(earlier) = groups.pop_if(|earlier| belong_together(earlier, &group)) {
            group.splice(..0, earlier);
        }
        groups.push(group);
    }
    groups
}
