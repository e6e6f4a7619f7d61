//! Chooses the run that a reader wants, and finds its segments.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use crate::archive::backup::history;
use crate::archive::backup::manifest::{Run, Verdict};
use crate::archive::backup::names::{self, RunNumber};
use crate::archive::backup::runs::Runs;
use crate::archive::backup::scope::{RunScope, last_begun_by};
use crate::archive::backup::shown::{ShownLogs, ShownSegment};
use crate::archive::backup::survey::newest_whole_run;
use crate::archive::backup::topics::{FormerTopic, Log, Stamp, Topics, change_commits};
use crate::log::LogError;
use crate::log::gap::{Cause, Gap};
use crate::log::wanted::{Chosen, WantedTopics};
use crate::units::{Offset, Timestamp, TopicPartition};

/// The run that the user wants to read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Wanted {
    Newest,
    Number(RunNumber),
    AsOf(Timestamp),
}

/// The part of a backup that a SOURCE names.
#[derive(Debug, Clone, Copy)]
pub(crate) struct View {
    pub(crate) run: Wanted,
    /// Whether it also has the records of all kept runs before that one.
    pub(crate) is_history: bool,
}

/// A run that is open for reading, or the history up to it.
#[derive(Debug)]
pub(crate) struct OpenRun {
    pub(crate) runs: Runs,
    pub(crate) stamp: Stamp,
    /// The run that has the files. For a deleted run it is the newest one.
    pub(crate) holder: Run,
    pub(crate) topics: Topics,
    /// The runs that `verify` is limited to.
    pub(crate) scope: RunScope,
    /// Of the topics that were opened.
    segments: BTreeMap<TopicPartition, Arc<[ShownSegment]>>,
    view: View,
    /// The first warning about the history of each topic. The newest run's cut knows nothing of such older records.
    doubts: BTreeMap<String, String>,
    /// The topics of the oldest kept run, if they can be read.
    oldest: OnceLock<Option<Topics>>,
    way_out: OnceLock<String>,
}

impl View {
    /// Parses the name behind the path of a backup.
    pub(crate) fn parse(name: &str) -> Option<Self> {
        if let Some(number) = names::parse_shown_run(name) {
            return Some(Self { run: Wanted::Number(number), is_history: false });
        }
        let run = if name == names::HISTORY {
            Wanted::Newest
        } else {
            Wanted::Number(names::parse_history_to(name)?)
        };
        Some(Self { run, is_history: true })
    }
}

impl OpenRun {
    /// With `only`, it may leave out the logs of the other topics.
    pub(in crate::archive) fn new(
        runs: Runs,
        view: View,
        only: Option<&WantedTopics>,
    ) -> Result<(Self, ShownLogs), LogError> {
        let number = match view.run {
            Wanted::Newest => runs.last,
            Wanted::Number(number) => number,
            Wanted::AsOf(time) => {
                last_begun_by(&runs, time).map_err(|error| with_way_out(&runs, error))?.unwrap_or(0)
            }
        };
        let remains =
            if is_stored(&runs, number)? { None } else { Some(remains_of_deleted(&runs, view.run)?) };
        let stamp = remains.as_ref().map(|(stamp, _)| *stamp);
        let read = match remains {
            Some((_, topics)) => read_run(&runs, runs.last, Some(topics), only),
            None if view.is_history && runs.kept.contains(number) => history::read(&runs, number, only),
            None => read_run(&runs, number, None, only),
        };
        let (holder, topics, logs) = read.map_err(|error| with_way_out(&runs, error))?;
        let stamp = stamp.unwrap_or_else(|| holder.stamp());
        let doubts = logs
            .warnings
            .iter()
            .filter_map(|(topic, all)| Some((topic.clone(), all.first()?.clone())))
            .collect();
        Ok((
            Self {
                scope: RunScope::default(),
                segments: logs.logs.iter().map(|(name, log)| (name.clone(), log.segments.clone())).collect(),
                runs,
                stamp,
                holder,
                topics,
                view,
                doubts,
                oldest: OnceLock::new(),
                way_out: OnceLock::new(),
            },
            logs,
        ))
    }

    pub(in crate::archive) fn warn_if_removed(&self) {
        let rest = if self.stamp == self.holder.stamp() {
            "Its files stay only until the end of the grace period"
        } else {
            "It still has only the topics and partitions that were deleted, truncated or left out after it"
        };
        if !self.runs.kept.contains(self.stamp.number) {
            tracing::warn!("run {} was removed. {rest}", self.stamp.number);
        }
    }

    /// Returns the size of the segments in the history of some topics. `None` if that can't be found out quickly.
    pub(crate) fn history_bytes(&self, last: RunNumber, topics: &WantedTopics) -> Option<u64> {
        if self.runs.kept.contains(last) && !history::opens_quickly(&self.runs, last, topics) {
            return None;
        }
        let view = View { run: Wanted::Number(last), is_history: true };
        let (history, _) = Self::new(self.runs.clone(), view, Some(topics)).ok()?;
        let named = BTreeSet::from_iter(&topics.named);
        let logs = history.segments.iter().filter(|(name, _)| named.contains(&name.topic));
        Some(logs.flat_map(|(_, segments)| segments.iter()).map(|segment| segment.saved.bytes).sum())
    }

    pub(in crate::archive) fn obey_cut(&mut self) {
        for topic in self.topics.current.values_mut() {
            change_commits(&mut topic.commits, std::mem::take(&mut topic.cut_commits));
        }
    }

    pub(in crate::archive) fn ignore_cut(&mut self) {
        for topic in self.topics.current.values_mut() {
            if !topic.cut_commits.is_empty() || topic.logs.values().any(|log| !log.cut.is_empty()) {
                self.holder.summary.transactions = Verdict::unknown("-o nocut turns the cut off");
            }
            topic.drop_cut();
        }
    }

    /// Returns the verdict on these topics together.
    pub(crate) fn verdict<'a>(&self, mut topics: impl Iterator<Item = &'a str>) -> Verdict {
        let doubt = |name: &str| {
            let taken_by = self.topics.current.get(name).and_then(|topic| topic.taken_by);
            let removed = (self.stamp != self.holder.stamp()).then_some(self.stamp);
            if let Some(older) = taken_by.or(removed) {
                return Some(format!(
                    "consistency not checked, since {name} was last saved in run {}",
                    older.number
                ));
            }
            self.doubts.get(name).map(|warning| format!("{name}: {warning}"))
        };
        topics.find_map(doubt).map_or_else(|| self.holder.summary.transactions.clone(), Verdict::unknown)
    }

    /// Returns the name under which it is shown in its backup.
    pub(crate) fn name(&self) -> String {
        match self.view.run {
            _ if !self.is_history() => names::shown_run(self.stamp.number),
            Wanted::Number(last) => names::history_to(last),
            Wanted::Newest | Wanted::AsOf(_) => names::HISTORY.to_owned(),
        }
    }

    /// Returns a name for it that needs no `as_of`, and that later runs add nothing to.
    pub(crate) fn pinned_name(&self) -> String {
        if self.is_history() { names::history_to(self.stamp.number) } else { self.name() }
    }

    pub(crate) fn log(&self, partition: &TopicPartition) -> Option<&Log> {
        log_in(&self.topics, partition)
    }

    pub(crate) fn segments(&self, partition: &TopicPartition) -> &[ShownSegment] {
        self.segments.get(partition).map_or(&[], |segments| segments)
    }

    pub(crate) const fn is_history(&self) -> bool {
        self.view.is_history
    }

    /// Whether the user has written `BACKUP/run-N`, which means the same records at any time.
    pub(crate) const fn is_named_by_number(&self) -> bool {
        matches!(self.view, View { run: Wanted::Number(_), is_history: false })
    }

    /// Returns the SOURCE that names it.
    pub(crate) fn address(&self) -> String {
        self.runs.store.root.join(self.name()).display().to_string()
    }

    /// Returns a text that stays the same as long as the records do, also after a move of the backup.
    pub(crate) fn identity(&self) -> String {
        let Stamp { number, time_ms } = self.stamp;
        if self.is_history() {
            format!("history of {} runs to {}", self.runs.kept.up_to(number).count(), time_ms.0)
        } else {
            format!("run of {}", time_ms.0)
        }
    }

    /// Whether earlier runs may have records of a partition that this one lacks.
    pub(crate) fn lacks_older_records(&self, partition: &TopicPartition) -> bool {
        let Some((first, own)) = self.first_earlier_run().zip(log_in(&self.topics, partition)) else {
            return false;
        };
        match self.oldest_topics(first).and_then(|topics| log_in(topics, partition)) {
            Some(oldest) => oldest.start < own.start || oldest.since_run != own.since_run,
            None => own.start > Offset(0) || own.succession.is_some(),
        }
    }

    /// Whether earlier runs have a topic that this one lacks.
    pub(crate) fn lacks_older_topics(&self) -> bool {
        let Some(first) = self.first_earlier_run() else { return false };
        let Topics { current, former, forgetting_run, .. } = &self.topics;
        // The first writers have not noted their `--forget`.
        let has_more = |oldest: &Topics| oldest.current.keys().any(|name| !current.contains_key(name));
        former.iter().any(|former| former.is_whole() && former.last_run.number >= first)
            || *forgetting_run > Some(first)
            || self.oldest_topics(first).is_some_and(has_more)
    }

    fn oldest_topics(&self, first: RunNumber) -> Option<&Topics> {
        let read = || self.runs.store.read(&self.runs.get(first).ok()?.contents.topics).ok();
        self.oldest.get_or_init(read).as_ref()
    }

    /// Returns the warning for a reader who may want the records of earlier runs.
    pub(crate) fn history_advice(&self) -> Gap {
        let history = self.runs.store.root.join(names::HISTORY);
        let text = format!(
            "only run {} is read, and earlier runs may have older records. Use the SOURCE {} to read all runs",
            self.stamp.number,
            history.display()
        );
        Gap::at(&self.runs.store.root, Cause::Unexplained, text)
    }

    /// Returns the end of the message about a lost file. Only a file of the last run is worth a listing of the backup: a copy that
    /// was made during that run may lack it.
    pub(in crate::archive) fn way_out(&self, path: &str) -> &str {
        if names::run_of(path) == Some(self.runs.last) {
            self.way_out.get_or_init(|| way_out(&self.runs))
        } else {
            ""
        }
    }

    fn first_earlier_run(&self) -> Option<RunNumber> {
        self.runs.numbers().next().filter(|first| *first < self.stamp.number && !self.is_history())
    }
}

/// Adds the newest whole run to the error of a damaged one.
pub(crate) fn with_way_out(runs: &Runs, error: LogError) -> LogError {
    match error {
        LogError::NotASource { path, reason } => {
            LogError::NotASource { path, reason: reason + &way_out(runs) }
        }
        other => other,
    }
}

fn way_out(runs: &Runs) -> String {
    let sentence =
        |run| format!(". The newest run with all its files is the SOURCE {}", runs.address_of(run));
    newest_whole_run(runs).ok().flatten().map(sentence).unwrap_or_default()
}

fn log_in<'a>(topics: &'a Topics, partition: &TopicPartition) -> Option<&'a Log> {
    topics.current.get(&partition.topic)?.logs.get(&partition.partition)
}

/// `topics` replaces those of the run.
fn read_run(
    runs: &Runs,
    number: RunNumber,
    topics: Option<Topics>,
    only: Option<&WantedTopics>,
) -> Result<(Run, Topics, ShownLogs), LogError> {
    let run = runs.get(number)?;
    let topics: Topics = topics.map_or_else(|| runs.store.read(&run.contents.topics), Ok)?;
    let chosen = Chosen::new(only, |name| topics.current.contains_key(name));
    let logs = ShownLogs::of_run(&runs.store, &run, &topics, chosen)?;
    Ok((run, topics, logs))
}

/// Whether a run is kept, or waits for the end of its grace period.
fn is_stored(runs: &Runs, number: RunNumber) -> Result<bool, LogError> {
    if runs.kept.contains(number) {
        return Ok(number <= runs.last);
    }
    // A writer that came too late leaves a manifest without a copy.
    Ok(runs.store.get(&names::manifest(number))?.is_some()
        && runs.store.get(&names::manifest_copy(number))?.is_some())
}

/// Of a deleted run, only those topics are left whose last state it had.
fn remains_of_deleted(runs: &Runs, wanted: Wanted) -> Result<(Stamp, Topics), LogError> {
    let Topics { mut former, .. } = runs.store.read(&runs.get(runs.last)?.contents.topics)?;
    let is_wanted = |stamp: &Stamp| match wanted {
        Wanted::Newest => false,
        Wanted::Number(number) => stamp.number == number,
        Wanted::AsOf(time) => stamp.time_ms <= time,
    };
    let Some(stamp) = former.iter().map(|former| former.last_run).rfind(is_wanted) else {
        let which = if matches!(wanted, Wanted::AsOf(_)) { "run at or before as_of" } else { "such run" };
        return Err(runs
            .store
            .fault("", format!("the backup has no {which}; `topicfs backup --list` shows its runs")));
    };
    former.retain(|former| former.last_run == stamp);
    for FormerTopic { topic, .. } in former.iter_mut().filter(|former| !former.is_whole()) {
        // Empty partitions take the place of those that were not truncated, so that a restore keeps the numbers.
        for partition in 0..topic.description.partitions {
            topic.logs.entry(partition).or_default();
        }
    }
    let current = former.into_iter().map(|former| (former.name, former.topic)).collect();
    Ok((stamp, Topics { current, ..Topics::default() }))
}
