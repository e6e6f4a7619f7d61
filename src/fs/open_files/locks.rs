//! The locks of flock(2) and fcntl(2) in a mount for appending.
//!
//! The kernel keeps locks by inode, and each writer gets an inode of its own for an append file. So the mount has to keep them. The
//! kernel only allows that for all files at once.

use std::collections::HashMap;

/// A lock on bytes of a file, or a request for one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Lock {
    /// The inode number that programs see.
    pub(crate) file: u64,
    /// The kernel's number for a process or an open file.
    pub(crate) owner: u64,
    pub(crate) handle: u64,
    pub(crate) pid: u32,
    pub(crate) family: LockFamily,
    pub(crate) mode: LockMode,
    pub(crate) first: u64,
    pub(crate) last: u64,
}

/// Locks of different families never conflict.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LockFamily {
    Flock,
    Fcntl,
}

/// The type of a lock: `F_UNLCK`, `F_RDLCK` or `F_WRLCK`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LockMode {
    Unlocked,
    Shared,
    Exclusive,
}

/// The locks that are held, by file.
#[derive(Debug, Default)]
pub(crate) struct LockTable(HashMap<u64, Vec<Lock>>);

impl Lock {
    fn overlaps(&self, other: &Self) -> bool {
        self.family == other.family && self.first <= other.last && other.first <= self.last
    }
}

impl LockTable {
    /// Returns a lock of another owner that is in the way.
    pub(crate) fn conflict(&self, wanted: &Lock) -> Option<Lock> {
        let mut held =
            self.0.get(&wanted.file).filter(|_| wanted.mode != LockMode::Unlocked)?.iter().copied();
        held.find(|held| {
            held.owner != wanted.owner
                && held.overlaps(wanted)
                && [held.mode, wanted.mode].contains(&LockMode::Exclusive)
        })
    }

    /// Replaces what the owner has of the range. The caller has checked that there is no conflict.
    pub(crate) fn set(&mut self, new: Lock) {
        let locks = self.0.entry(new.file).or_default();
        let replaced =
            Vec::from_iter(locks.extract_if(.., |old| old.owner == new.owner && old.overlaps(&new)));
        for old in replaced {
            locks.extend((old.first < new.first).then(|| Lock { last: new.first - 1, ..old }));
            locks.extend((old.last > new.last).then(|| Lock { first: new.last + 1, ..old }));
        }
        locks.extend((new.mode != LockMode::Unlocked).then_some(new));
        self.0.retain(|_, locks| !locks.is_empty());
    }

    pub(crate) fn remove_if(&mut self, is_removed: impl Fn(&Lock) -> bool) {
        self.0.retain(|_, locks| {
            locks.retain(|lock| !is_removed(lock));
            !locks.is_empty()
        });
    }
}
