//! Keeps the problems that the check of all files has found, so that a prediction needs no second pass over the segments.

use std::collections::HashMap;
use std::path::{Path, PathBuf};

use crate::inspect::verify::small;
use crate::inspect::verify::start::finding::Prediction;
use crate::inspect::verify::start::node::Log;
use crate::log::problem::{Kind, Problem, Severity};
use crate::storage::files::real;

/// The problems that the check of all files has found, by the real path of their file.
#[derive(Debug, Default)]
pub(crate) struct Evidence(HashMap<PathBuf, Vec<Problem>>);

impl Evidence {
    /// Keeps the first problem of each kind in a file, but all of a checkpoint, which has a line for each partition.
    pub(crate) fn add(&mut self, problems: &[Problem]) {
        for problem in problems.iter().filter(|problem| problem.kind.severity() == Severity::Problem) {
            let kept = self.0.entry(real(&problem.file)).or_default();
            if problem.kind == Kind::Checkpoint || kept.iter().all(|other| other.kind != problem.kind) {
                kept.push(problem.clone());
            }
        }
    }

    pub(crate) fn of(&self, file: &Path) -> &[Problem] {
        if self.0.is_empty() { &[] } else { self.0.get(&real(file)).map_or(&[], Vec::as_slice) }
    }

    /// Returns the first reason why a file of a partition was not read.
    pub(super) fn unread_in(&self, log: &Log) -> Option<&Problem> {
        log.files.iter().chain([&log.path]).flat_map(|path| self.of(path)).find(|problem| is_unread(problem))
    }
}

pub(super) const fn is_unread(problem: &Problem) -> bool {
    matches!(problem.kind, Kind::Unreadable | Kind::TooLarge | Kind::More)
}

/// Reads a small file. A failure leaves the verdict open.
pub(super) fn read(path: &Path, prediction: &mut Prediction) -> Option<Vec<u8>> {
    small::read(path).inspect_err(|problem| prediction.unread(path, &problem.cause)).ok()?
}
