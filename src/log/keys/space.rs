//! The memory and the disk space that the key indexes of a process share.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use indicatif::HumanBytes;
use parking_lot::Mutex;

use super::entry::ENTRY_LEN;
use crate::log::partition::Partition;
use crate::log::sidecar::Sidecars;
use crate::storage::cache::room::nameless_in;

/// The memory limit and the directories for files, shared by all key indexes of a mount.
#[derive(Debug)]
pub struct KeySpace {
    max_memory: u64,
    used: AtomicU64,
    /// Files are created in the first one that is writable.
    directories: Vec<PathBuf>,
    saved: Mutex<BTreeMap<String, SavedTopic>>,
}

/// The bytes that the index of one topic takes in the cache.
#[derive(Debug, Default)]
struct SavedTopic {
    by_partition: BTreeMap<String, u64>,
    total: u64,
    /// Whether a part of the index could not be saved.
    is_refused: bool,
}

impl KeySpace {
    /// Entries above `max_memory` bytes go to nameless files in `directories`.
    pub const fn new(max_memory: u64, directories: Vec<PathBuf>) -> Self {
        Self { max_memory, used: AtomicU64::new(0), directories, saved: Mutex::new(BTreeMap::new()) }
    }

    pub(super) fn is_full(&self) -> bool {
        self.used.load(Ordering::Relaxed) > self.max_memory
    }

    pub(super) const fn max_memory(&self) -> u64 {
        self.max_memory
    }

    /// The number of entries to collect before they are sorted. They need memory in addition to the limit.
    pub(super) fn chunk(&self) -> usize {
        let part = usize::try_from(self.max_memory / 8).unwrap_or(usize::MAX) / ENTRY_LEN;
        part.clamp(1 << 12, 1 << 19)
    }

    pub(super) fn nameless(&self) -> io::Result<File> {
        nameless_in(&self.directories)
    }

    /// Notes the bytes that the index of a partition takes in the cache.
    pub(super) fn note_saved(&self, partition: &Partition, len: u64) {
        self.saved.lock().entry(partition.name.topic.clone()).or_default().set(partition, len);
    }

    /// Like [`Self::note_saved`], unless the topic's index would evict its own files then. Returns false in that case, and warns once.
    pub(super) fn reserve(&self, partition: &Partition, len: u64, cache: &Sidecars) -> bool {
        let capacity = cache.capacity();
        let mut saved = self.saved.lock();
        let topic = saved.entry(partition.name.topic.clone()).or_default();
        let before = topic.set(partition, len);
        // The cache keeps some room free, and has other entries too.
        if topic.total <= capacity / 8 * 7 {
            return true;
        }
        topic.set(partition, before);
        drop(saved);
        if self.refuse(partition) {
            tracing::warn!(
                "{}: the index of keys doesn't fit into the cache of {}, so the next search for a key reads the rest of the topic again. \
                 Raise -o cache_limit. The cache also takes at most half of the free disk space. The index takes {ENTRY_LEN} bytes for each key in each batch",
                partition.name.topic,
                HumanBytes(capacity)
            );
        }
        false
    }

    /// Notes that the index of a partition can't be saved. Returns whether it is the first of its topic.
    pub(super) fn refuse(&self, partition: &Partition) -> bool {
        let mut saved = self.saved.lock();
        !std::mem::replace(&mut saved.entry(partition.name.topic.clone()).or_default().is_refused, true)
    }

    /// Whether the index of some partition of the same topic could not be saved.
    pub(super) fn has_refused(&self, partition: &Partition) -> bool {
        self.saved.lock().get(&partition.name.topic).is_some_and(|topic| topic.is_refused)
    }
}

impl SavedTopic {
    /// Returns the former bytes of the partition.
    fn set(&mut self, partition: &Partition, len: u64) -> u64 {
        let before = self.by_partition.insert(partition.label.clone(), len).unwrap_or(0);
        self.total = self.total - before + len;
        before
    }
}

/// Memory that counts against the limit until it is dropped.
#[derive(Debug)]
pub(super) struct Share {
    space: Arc<KeySpace>,
    bytes: u64,
}

impl Share {
    pub(super) fn new(space: &Arc<KeySpace>, bytes: u64) -> Self {
        space.used.fetch_add(bytes, Ordering::Relaxed);
        Self { space: space.clone(), bytes }
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.space.used.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}
