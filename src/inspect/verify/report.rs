//! The results of checks. Problems are collected in bounded memory, because a damaged partition may have a million of them.

use std::path::PathBuf;

use crate::log::problem::{Kind, Problem, Severity};

/// The number of problems kept for one partition. More are only counted.
const MAX_KEPT: usize = 10_000;

/// Called with the number of bytes that were just read, by any thread.
pub(super) type Progress<'a> = &'a (dyn Fn(u64) + Sync);

/// How much was checked, and how many problems were found.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Counts {
    /// The number of checked partitions.
    pub partitions: u64,
    /// The number of checked segments.
    pub segments: u64,
    /// Sound batches.
    pub batches: u64,
    /// Records, including control records.
    pub records: u64,
    /// Bytes of logs.
    pub bytes: u64,
    /// The number of problems, without notes.
    pub problems: u64,
    /// The number of notes.
    pub notes: u64,
}

impl Counts {
    /// Adds other counts.
    pub fn add(&mut self, other: &Self) {
        self.partitions += other.partitions;
        self.segments += other.segments;
        self.batches += other.batches;
        self.records += other.records;
        self.bytes += other.bytes;
        self.problems += other.problems;
        self.notes += other.notes;
    }

    /// The count for a severity.
    pub(crate) const fn of(&mut self, severity: Severity) -> &mut u64 {
        match severity {
            Severity::Problem => &mut self.problems,
            Severity::Note => &mut self.notes,
        }
    }
}

/// The result for a partition, the top of a data directory, or a single file.
#[derive(Debug, Default)]
pub struct Report {
    /// The problems and notes, sorted by file and position.
    pub problems: Vec<Problem>,
    /// How much was checked.
    pub counts: Counts,
}

impl Report {
    pub(crate) fn of(problems: impl IntoIterator<Item = Problem>) -> Self {
        let (mut found, mut counts) = (ProblemList::default(), Counts::default());
        found.extend(problems);
        Self { problems: found.finish(&mut counts), counts }
    }
}

/// The problems and notes of a partition.
#[derive(Debug, Default)]
pub(super) struct ProblemList {
    kept: Vec<Problem>,
    left_out: Vec<(Severity, u64)>,
    last_file: PathBuf,
}

impl ProblemList {
    pub(super) fn add(&mut self, problem: Problem) {
        if self.kept.len() < MAX_KEPT {
            self.kept.push(problem);
            return;
        }
        let severity = problem.kind.severity();
        self.last_file = problem.file;
        self.leave_out(severity, 1);
    }

    pub(super) fn extend(&mut self, problems: impl IntoIterator<Item = Problem>) {
        problems.into_iter().for_each(|problem| self.add(problem));
    }

    /// Adds the problems of another collection.
    pub(super) fn merge(&mut self, other: Self) {
        self.extend(other.kept);
        for (severity, count) in other.left_out {
            self.last_file.clone_from(&other.last_file);
            self.leave_out(severity, count);
        }
    }

    fn leave_out(&mut self, severity: Severity, count: u64) {
        match self.left_out.iter_mut().find(|(of, _)| *of == severity) {
            Some((_, left_out)) => *left_out += count,
            None => self.left_out.push((severity, count)),
        }
    }

    /// Returns the problems in the order of files and positions, and adds their number to `counts`.
    pub(super) fn finish(mut self, counts: &mut Counts) -> Vec<Problem> {
        self.kept.sort_by(|a, b| (&a.file, a.position, a.kind).cmp(&(&b.file, b.position, b.kind)));
        self.kept.dedup();
        for problem in &self.kept {
            *counts.of(problem.kind.severity()) += 1;
        }
        let all: u64 = self.left_out.iter().map(|(_, count)| count).sum();
        for (severity, count) in self.left_out {
            *counts.of(severity) += count;
        }
        if all > 0 {
            let cause = format!("and {all} more that are not listed");
            self.kept.push(Problem::of_file(&self.last_file, Kind::More, cause));
        }
        self.kept
    }
}
