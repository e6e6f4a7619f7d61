//! The inodes through which `tail` reads the ends of logs.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::fs::names::node::Node;

/// By inode number. Each inode has one handle.
#[derive(Debug, Default)]
pub(crate) struct EndReaders(Mutex<HashMap<u64, EndReader>>);

#[derive(Debug, Clone)]
pub(super) struct EndReader {
    pub(super) handle: u64,
    /// The whole log, as the look-up has found it.
    pub(super) log: Arc<Node>,
    /// The inode number that the program sees.
    pub(super) shown_ino: u64,
    /// Whether the program may still turn out to want the whole log.
    pub(super) is_undecided: bool,
}

impl EndReaders {
    pub(super) fn add(&self, ino: u64, reader: EndReader) {
        self.0.lock().insert(ino, reader);
    }

    pub(super) fn get(&self, ino: u64) -> Option<EndReader> {
        self.0.lock().get(&ino).cloned()
    }

    pub(in crate::fs) fn contains(&self, ino: u64) -> bool {
        self.0.lock().contains_key(&ino)
    }

    pub(super) fn remove(&self, ino: u64) {
        self.0.lock().remove(&ino);
    }

    /// Returns the readers of the name of `log`, the oldest first.
    pub(super) fn of_name(&self, log: &Node) -> Vec<EndReader> {
        let has_name = |reader: &&EndReader| {
            reader.log.partition() == log.partition() && reader.log.format() == log.format()
        };
        let mut readers = Vec::from_iter(self.0.lock().values().filter(has_name).cloned());
        readers.sort_by_key(|reader| reader.handle);
        readers
    }

    /// Notes that the program has the file that it wants.
    pub(super) fn decide(&self, ino: u64) {
        self.0.lock().entry(ino).and_modify(|reader| reader.is_undecided = false);
    }
}
