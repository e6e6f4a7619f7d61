//! The entries of a partition at one time, and how a hash is found in them.

use std::io;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use super::entry::{self, Entry};
use super::run::{Merged, Run};
use crate::log::LogError;
use crate::log::partition::{ALL_OFFSETS, Partition};
use crate::units::Offset;

/// The entries of a partition at one time.
#[derive(Debug, Clone, Default)]
pub(crate) struct Entries {
    pub(super) runs: Arc<[Arc<Run>]>,
    last_damage: Arc<OnceLock<Option<Offset>>>,
}

impl Entries {
    pub(super) fn new(runs: Arc<[Arc<Run>]>) -> Self {
        Self { runs, last_damage: Arc::default() }
    }

    /// Returns the first offset of the log's last damaged place.
    pub(crate) fn last_damage(&self) -> io::Result<Option<Offset>> {
        if let Some(known) = self.last_damage.get() {
            return Ok(*known);
        }
        let found = self.last_before(entry::DAMAGE, ALL_OFFSETS.end)?;
        Ok(*self.last_damage.get_or_init(|| found.map(|entry| entry.offset())))
    }

    /// Whether some key may name a schema.
    pub(crate) fn has_framed_keys(&self) -> io::Result<bool> {
        Ok(self.first_from(entry::FRAMED, Offset(0))?.is_some())
    }

    /// Returns the entry with this hash that has the largest offset below `offset`.
    ///
    /// # Errors
    /// If a file of the index can't be read, or is damaged.
    pub(crate) fn last_before(&self, hash: u64, offset: Offset) -> io::Result<Option<Entry>> {
        let mut last: Option<Entry> = None;
        for run in self.runs.iter() {
            let found = run.last_before(hash, offset)?;
            last = match (last, found) {
                (Some(a), Some(b)) => Some(if a.offset() >= b.offset() { a } else { b }),
                (a, b) => a.or(b),
            };
        }
        Ok(last)
    }

    /// Returns the entry with this hash that has the smallest offset at or above `offset`.
    ///
    /// # Errors
    /// Like [`Self::last_before`].
    pub(crate) fn first_from(&self, hash: u64, offset: Offset) -> io::Result<Option<Entry>> {
        let mut first: Option<Entry> = None;
        for run in self.runs.iter() {
            let found = run.first_from(hash, offset)?;
            first = match (first, found) {
                (Some(a), Some(b)) => Some(if a.offset() <= b.offset() { a } else { b }),
                (a, b) => a.or(b),
            };
        }
        Ok(first)
    }

    /// Returns all entries from `hash` on, sorted by hash, then by offset.
    ///
    /// # Errors
    /// Like [`Self::last_before`].
    pub(crate) fn in_order(&self, hash: u64) -> io::Result<Merged> {
        Merged::new(self.runs.iter(), (hash, 0))
    }
}

/// Turns an error in the index's own files into an error of the partition.
pub(crate) fn index_error(partition: &Partition, error: io::Error) -> LogError {
    let path: &Path = partition.origin.path();
    LogError::Io { path: path.to_owned(), action: "index by key", source: error }
}
