//! The runs that count, after `--keep` or `--prune` has removed others.

use serde::{Deserialize, Serialize};

use crate::archive::backup::names::{self, RunNumber};
use crate::units::Timestamp;

/// All runs from one on, and a few earlier ones.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Kept {
    pub(crate) first_run: RunNumber,
    /// Earlier runs that stay because later ones lack something. They are in order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) spared: Vec<RunNumber>,
}

/// The decision of a `--prune`. It is stored as the name of an empty file, for which a full disk usually has room.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Pruning {
    pub(crate) kept: Kept,
    pub(crate) time: Timestamp,
}

impl Kept {
    pub(crate) const ALL: Self = Self { first_run: 1, spared: Vec::new() };

    pub(crate) fn contains(&self, run: RunNumber) -> bool {
        run >= self.first_run || self.spared.contains(&run)
    }

    /// Returns the runs in order, up to and with `last`.
    pub(crate) fn up_to(&self, last: RunNumber) -> impl DoubleEndedIterator<Item = RunNumber> {
        self.spared.iter().copied().filter(move |run| *run <= last).chain(self.first_run..=last)
    }

    /// Returns the runs that both keep.
    pub(crate) fn and(&self, other: &Self) -> Self {
        let (wider, narrower) = if self.first_run <= other.first_run { (self, other) } else { (other, self) };
        let spared = narrower.spared.iter().copied().filter(|run| wider.contains(*run)).collect();
        Self { first_run: narrower.first_run, spared }
    }
}

impl Pruning {
    pub(super) fn parse(key: &str) -> Option<Self> {
        let (time, first_run, spared) = names::parse_pruning(key)?;
        Some(Self { kept: Kept { first_run, spared }, time })
    }

    pub(crate) fn key(&self) -> String {
        names::pruning(self.time, self.kept.first_run, &self.kept.spared)
    }
}
