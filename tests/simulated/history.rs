//! All that a partition has ever held, and what a reader may get from it.
//!
//! topicfs learns of a change a little later than it happens. So a reader may see any state from the last one that
//! its process is known to have seen. An unclean election begins a new branch, and a reader must stay on one branch.

use std::collections::HashSet;
use std::ops::Range;
use std::rc::Rc;

/// Counts the steps of a test.
pub(super) type Step = usize;

/// The records of a partition that a file shows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Selection {
    Offsets(Range<i64>),
    Last(usize),
    /// The records that are appended after the file is opened.
    New,
}

/// When things happened to a reader.
#[derive(Debug, Clone, Copy)]
pub(super) struct Times {
    /// The reader's process has seen the state of this step.
    pub(super) known: Step,
    pub(super) opened: Step,
    /// The first read has returned. A file's first record is fixed by then.
    pub(super) begun: Step,
}

/// A line of `.tsv` with its offset.
pub(super) type Line<'a> = (i64, &'a str);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Change {
    Append,
    Truncation,
    Compaction,
    Retention,
}

/// The log after a change.
#[derive(Debug, Clone, Copy)]
struct State {
    step: Step,
    change: Change,
    branch: usize,
    start: i64,
    end: i64,
}

pub(super) struct History {
    /// The lines of each branch, by offset.
    branches: Vec<Vec<Rc<str>>>,
    compacted: HashSet<Rc<str>>,
    states: Vec<State>,
}

impl History {
    pub(super) fn new() -> Self {
        let empty = State { step: 0, change: Change::Append, branch: 0, start: 0, end: 0 };
        Self { branches: vec![Vec::new()], compacted: HashSet::new(), states: vec![empty] }
    }

    pub(super) fn append(&mut self, step: Step, lines: impl Iterator<Item = String>) {
        self.branches.last_mut().unwrap().extend(lines.map(Rc::from));
        self.note(step, Change::Append, self.offsets().start);
    }

    pub(super) fn truncate(&mut self, step: Step, end: i64) {
        self.branches.push(self.branches.last().unwrap()[..end as usize].to_vec());
        self.note(step, Change::Truncation, self.offsets().start);
    }

    pub(super) fn compact(&mut self, step: Step, offsets: &[i64]) {
        let lines = self.branches.last().unwrap();
        self.compacted.extend(offsets.iter().map(|offset| lines[*offset as usize].clone()));
        self.note(step, Change::Compaction, self.offsets().start);
    }

    pub(super) fn delete_before(&mut self, step: Step, start: i64) {
        self.note(step, Change::Retention, start);
    }

    fn note(&mut self, step: Step, change: Change, start: i64) {
        let branch = self.branches.len() - 1;
        self.states.push(State { step, change, branch, start, end: self.branches[branch].len() as i64 });
    }

    /// From the log's present start to its end.
    pub(super) fn offsets(&self) -> Range<i64> {
        let now = self.states.last().unwrap();
        now.start..now.end
    }

    pub(super) fn ends_with(&self, line: &str) -> bool {
        self.branches.last().unwrap().last().is_some_and(|last| **last == *line)
    }

    /// The state at `step`, and all later ones.
    fn since(&self, step: Step) -> &[State] {
        &self.states[self.states.partition_point(|state| state.step <= step) - 1..]
    }

    pub(super) fn has_changed_since(&self, step: Step) -> bool {
        self.since(step).len() > 1
    }

    /// Whether a truncation has removed records of the selection, or retention some that the reader has yet to get.
    pub(super) fn explains_stale(&self, selection: &Selection, times: Times, got: &[Line<'_>]) -> bool {
        let states = self.since(times.known);
        let wanted = match selection {
            Selection::Offsets(offsets) => offsets.clone(),
            Selection::Last(_) => 0..i64::MAX,
            Selection::New => states[0].end..i64::MAX,
        };
        let next = got.last().map_or(wanted.start, |(offset, _)| offset + 1);
        states[1..].iter().any(|state| match state.change {
            Change::Truncation => state.end < wanted.end,
            Change::Retention => state.start > next,
            Change::Append | Change::Compaction => false,
        })
    }

    /// Checks that `got` is the beginning of the selection on one branch.
    pub(super) fn check_beginning(
        &self,
        selection: &Selection,
        times: Times,
        got: &[Line<'_>],
    ) -> Result<(), String> {
        self.on_any_branch(times, |branch| self.check(branch, selection, times, got, i64::MIN))
    }

    /// Checks that `got` is the whole selection on one branch.
    pub(super) fn check_whole(
        &self,
        selection: &Selection,
        times: Times,
        got: &[Line<'_>],
    ) -> Result<(), String> {
        let states = self.since(times.known);
        self.on_any_branch(times, |branch| {
            let end = states.iter().find(|state| state.branch == branch).unwrap().end;
            // Compaction may remove records of a tail after its beginning was chosen.
            let is_short = matches!(selection, Selection::Last(count) if got.len() < *count)
                && states[1..].iter().all(|state| state.change == Change::Append);
            let selection = if is_short { &Selection::Offsets(0..i64::MAX) } else { selection };
            self.check(branch, selection, times, got, end)
        })
    }

    fn on_any_branch(&self, times: Times, check: impl Fn(usize) -> Result<(), String>) -> Result<(), String> {
        let mut reasons = Vec::new();
        for branch in self.since(times.known)[0].branch..self.branches.len() {
            match check(branch) {
                Ok(()) => return Ok(()),
                Err(reason) => reasons.push(format!("on branch {branch}, {reason}")),
            }
        }
        Err(reasons.join("; "))
    }

    /// Checks `got` against one branch. No record may be missing before its last one, nor before `end`.
    fn check(
        &self,
        branch: usize,
        selection: &Selection,
        times: Times,
        got: &[Line<'_>],
        end: i64,
    ) -> Result<(), String> {
        let lines = &self.branches[branch];
        let (allowed, latest_first) = self.bounds(branch, selection, times);
        if matches!(selection, Selection::Last(count) if got.len() > *count) {
            return Err(format!("{} records are too many", got.len()));
        }
        let mut next = got.first().map_or(latest_first, |(first, _)| latest_first.min(*first));
        let check_gap =
            |gap: Range<i64>| match gap.into_iter().find(|at| !self.compacted.contains(&lines[*at as usize]))
            {
                Some(missing) => Err(format!("offset {missing} is missing")),
                None => Ok(()),
            };
        for (offset, line) in got {
            if *offset < next || !allowed.contains(offset) {
                return Err(format!("offset {offset} is repeated or outside {allowed:?}"));
            }
            if lines.get(*offset as usize).is_none_or(|expected| **expected != **line) {
                return Err(format!("there is no record {:?}", &line[..line.len().min(60)]));
            }
            check_gap(next..*offset)?;
            next = offset + 1;
        }
        check_gap(next..end.min(allowed.end))
    }

    /// Returns the offsets that a reader of `branch` may get, and the offset from which it must get all.
    fn bounds(&self, branch: usize, selection: &Selection, times: Times) -> (Range<i64>, i64) {
        let states = self.since(times.known);
        let start_when_begun = self.since(times.begun)[0].start;
        match selection {
            Selection::Offsets(offsets) => {
                (offsets.start.max(states[0].start)..offsets.end, offsets.start.max(start_when_begun))
            }
            Selection::Last(count) => {
                let ends = states.iter().filter(|state| state.step <= times.begun).map(|state| state.end);
                (states[0].start..i64::MAX, (ends.max().unwrap() - *count as i64).max(start_when_begun))
            }
            Selection::New => {
                let lowest_end = |states: &[State]| {
                    states.iter().filter(|state| state.branch <= branch).map(|state| state.end).min()
                };
                // Records that replace others are new too.
                let first_new = lowest_end(self.since(times.opened)).unwrap_or(i64::MAX);
                (lowest_end(states).unwrap()..i64::MAX, first_new)
            }
        }
    }
}
