//! Remembers data directories that have stopped answering, for `.topicfs/problems`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use parking_lot::Mutex;

/// Each silent data directory, and the last time at which its waiting requests failed.
#[derive(Debug, Default)]
pub(super) struct Silences(Mutex<BTreeMap<PathBuf, SystemTime>>);

impl Silences {
    pub(super) fn note(&self, directory: &Path) {
        tracing::warn!(directory = %directory.display(), "the source does not respond; requests that wait for it fail");
        self.0.lock().insert(directory.to_owned(), SystemTime::now());
    }

    pub(super) fn all(&self) -> Vec<(PathBuf, SystemTime)> {
        self.0.lock().iter().map(|(path, time)| (path.clone(), *time)).collect()
    }
}
