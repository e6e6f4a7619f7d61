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
    pub(super) thread: u32,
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

    /// Returns the reader that a thread has opened first under the name of `log`.
    pub(super) fn first_of(&self, thread: u32, log: &Node) -> Option<EndReader> {
        let is_own = |reader: &&EndReader| {
            reader.thread == thread
                && reader.log.partition() == log.partition()
                && reader.log.format() == log.format()
        };
        self.0.lock().values().filter(is_own).min_by_key(|reader| reader.handle).cloned()
    }

    /// Notes that the program has the file that it wants.
    pub(super) fn decide(&self, ino: u64) {
        self.0.lock().entry(ino).and_modify(|reader| reader.is_undecided = false);
    }
}
