//! Decides whether a file has only grown since the last check, or was truncated or replaced.
//!
//! A broker that appends leaves existing bytes as they are. A truncation, a restore or a new file with the same name shows in one of three
//! things: the length, the last bytes that were seen, or the header of the last batch that was read, with its checksum.
//! Bytes that no scan has returned may disappear. After a crash a broker cuts off an incomplete batch, and it trims preallocated space.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::num::NonZeroU64;
use std::path::Path;
use std::time::SystemTime;

use crate::log::batches::scan::BatchHead;
use crate::storage::files::{self, ReadAt};

/// How many bytes before the known end are compared.
const LAST_LEN: usize = 64;

/// The state of a file at the last check.
#[derive(Debug, Clone)]
pub(in crate::log) struct LastFileState {
    len: u64,
    changed: Option<SystemTime>,
    /// Incremented with each change that was noticed.
    version: u32,
    /// The hash of the last bytes. `None` if there are too few, or only zeros: a broker may write into those.
    last: Option<NonZeroU64>,
    /// Never reset. The segment is replaced by another object.
    was_cut: bool,
}

impl LastFileState {
    /// Creates the state of a file that was listed, but not opened.
    pub(in crate::log) const fn new(len: u64) -> Self {
        Self { len, changed: None, version: 0, last: None, was_cut: false }
    }

    /// Creates the state of a file that never changes. Its last bytes aren't compared, so they need not be fetched.
    pub(in crate::log) const fn fixed(len: u64, changed: SystemTime) -> Self {
        Self { changed: Some(changed), version: 1, ..Self::new(len) }
    }

    /// Increases with each change that was noticed.
    pub(in crate::log) fn version(&self) -> u64 {
        u64::from(self.version)
    }

    /// Whether the file was truncated or replaced.
    pub(in crate::log) const fn was_cut(&self) -> bool {
        self.was_cut
    }

    /// Makes the file count as cut, although its bytes are the same.
    pub(in crate::log) const fn give_up(&mut self) {
        self.was_cut = true;
    }

    /// Whether the file was opened before.
    pub(in crate::log) const fn is_known(&self) -> bool {
        self.changed.is_some()
    }

    /// Whether length and modification time are unchanged.
    pub(in crate::log) fn is_as_it_was(&self, len: u64, changed: SystemTime) -> bool {
        !self.was_cut && (self.len, self.changed) == (len, Some(changed))
    }

    /// Whether the file is at least as long as before.
    pub(in crate::log) const fn may_have_grown_to(&self, len: u64) -> bool {
        !self.was_cut && len >= self.len
    }

    /// Updates the state from the file. Returns whether all bytes that were read before are still there. `last_read` is the last
    /// batch that was read.
    pub(in crate::log) fn goes_on(
        &mut self,
        file: &impl ReadAt,
        len: u64,
        changed: SystemTime,
        last_read: impl FnOnce() -> Option<BatchHead>,
    ) -> bool {
        if self.is_as_it_was(len, changed) {
            return true;
        }
        let last_read = last_read();
        let is_there = |reached: BatchHead| {
            let mut head = [0; BatchHead::LEN];
            let read = files::read_full(file, &mut head, reached.position);
            len >= reached.end && read.is_ok_and(|read| read == head.len()) && head == reached.head
        };
        self.was_cut |= !last_read.is_none_or(is_there);
        // The bytes after the last batch that was read may be an incomplete batch or preallocated space, and may change.
        let is_shorter = len < self.len && last_read.is_none();
        let is_read = last_read.is_none_or(|reached| reached.end >= self.len);
        let last = self.last.filter(|_| is_read);
        self.was_cut |= is_shorter || last.is_some_and(|last| last_bytes(file, self.len) != Some(last));
        if !self.was_cut {
            let (version, last) = (self.version.wrapping_add(1), last_bytes(file, len));
            *self = Self { len, changed: Some(changed), version, last, was_cut: false };
        }
        !self.was_cut
    }
}

/// The hash of the last bytes before `end`.
fn last_bytes(file: &impl ReadAt, end: u64) -> Option<NonZeroU64> {
    let mut bytes = [0; LAST_LEN];
    let from = end.checked_sub(LAST_LEN as u64)?;
    let read = files::read_full(file, &mut bytes, from).ok()?;
    let tells = read == LAST_LEN && bytes.iter().any(|byte| *byte != 0);
    let hash = || BuildHasherDefault::<DefaultHasher>::default().hash_one(bytes);
    tells.then(|| NonZeroU64::new(hash()).unwrap_or(NonZeroU64::MAX))
}

/// Whether a broker may be writing the last batch of this log right now: a broker has locked the data directory, and the log was
/// written to in the last seconds. In a copy of a running broker's files an incomplete batch is damage.
pub fn may_be_written(log: &Path) -> bool {
    files::is_young(log)
        && std::fs::canonicalize(log).is_ok_and(|log| {
            let data_directory = log.parent().and_then(Path::parent);
            data_directory.is_some_and(files::is_locked)
        })
}
