//! Remembers input that was not stored, for `.topicfs/problems` and `topicfs umount`.
//!
//! An error of `write` or `close` doesn't prove that anybody has learned of it: shells ignore errors of `close`, and C
//! programs ignore those of the last write when they exit. So each refusal counts until the same input is stored.

use std::collections::VecDeque;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::Path;

use parking_lot::Mutex;

use crate::fs::names::node::PartitionKey;
use crate::log::problem::{Kind, Problem};
use crate::view::lines::LineFormat;

/// How many refusals `.topicfs/problems` shows.
const KEPT_REFUSALS: usize = 100;

/// The refusals of a mount.
#[derive(Debug, Default)]
pub(super) struct Refusals(Mutex<RefusalList>);

#[derive(Debug, Default)]
struct RefusalList {
    recent: VecDeque<(Problem, Loss)>,
    /// Whether lost input is among the refusals that are too old to be kept.
    has_older_losses: bool,
    /// Partitions that have lost input when no call could fail. Their next sync fails.
    unreported: Vec<PartitionKey>,
}

/// What a refusal means for the input.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Loss {
    /// No input was dropped.
    Nothing,
    /// The input is lost, unless a program writes it again.
    UntilRepeated(Fingerprint),
    /// The input is lost.
    Final,
}

/// Recognises a write that begins with the same line as a refused one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Fingerprint {
    len: usize,
    hash: u64,
}

impl Fingerprint {
    /// Makes the fingerprint of the first line in `bytes`.
    pub(super) fn of(format: LineFormat, bytes: &[u8]) -> Self {
        let end = format.terminator().and_then(|terminator| memchr::memchr(terminator, bytes));
        let line = end.and_then(|end| bytes.get(..=end)).unwrap_or(bytes);
        Self { len: line.len(), hash: hash(line) }
    }

    pub(super) fn begins(self, bytes: &[u8]) -> bool {
        bytes.get(..self.len).is_some_and(|line| hash(line) == self.hash)
    }
}

fn hash(bytes: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    bytes.hash(&mut hasher);
    hasher.finish()
}

impl Refusals {
    pub(super) fn add(&self, partition: &Path, cause: &str, loss: Loss) {
        let mut list = self.0.lock();
        if list.recent.len() == KEPT_REFUSALS {
            let oldest = list.recent.pop_front();
            list.has_older_losses |= oldest.is_some_and(|(_, loss)| loss != Loss::Nothing);
        }
        list.recent.push_back((Problem::of_file(partition, Kind::Refused, cause.to_owned()), loss));
    }

    /// Drops the refusals of input that a write has now stored.
    pub(super) fn note_stored(&self, partition: &Path, bytes: &[u8]) {
        self.0.lock().recent.retain(|(problem, loss)| {
            !matches!(loss, Loss::UntilRepeated(line) if *problem.file == *partition && line.begins(bytes))
        });
    }

    /// Returns the most recent refusals.
    pub(super) fn problems(&self) -> Vec<Problem> {
        self.0.lock().recent.iter().map(|(problem, _)| problem.clone()).collect()
    }

    /// Whether any input of this mount was not stored.
    pub(super) fn has_losses(&self) -> bool {
        let list = self.0.lock();
        list.has_older_losses || list.recent.iter().any(|(_, loss)| *loss != Loss::Nothing)
    }

    /// Makes the next sync of a partition fail.
    pub(super) fn fail_next_sync(&self, key: &PartitionKey) {
        let unreported = &mut self.0.lock().unreported;
        if !unreported.contains(key) {
            unreported.push(key.clone());
        }
    }

    /// Whether a sync of the partitions that `is_synced` accepts has to fail. Each loss makes one sync fail.
    pub(super) fn take_unreported(&self, is_synced: impl Fn(&PartitionKey) -> bool) -> bool {
        self.0.lock().unreported.extract_if(.., |key| is_synced(key)).count() > 0
    }
}
