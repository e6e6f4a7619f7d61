//! Access to a data directory that stops when the directory's lock is lost.
//!
//! Files are deleted, renamed, created and opened by path. If the directory was moved or its lock file replaced, the path may lead to
//! files of another writer. So each of these calls checks the lock first, and fails if it is lost. Files that are already open stay
//! usable: they are still ours, wherever they are now.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::storage::files::disk::{Disk, DiskFile};
use crate::write::append::lock::DirectoryLock;

/// A [`Disk`] that refuses changes when the lock is lost.
#[derive(Debug)]
pub(super) struct GuardedDisk {
    disk: Arc<dyn Disk>,
    lock: Arc<DirectoryLock>,
    is_used: AtomicBool,
}

impl GuardedDisk {
    pub(super) const fn new(disk: Arc<dyn Disk>, lock: Arc<DirectoryLock>) -> Self {
        Self { disk, lock, is_used: AtomicBool::new(false) }
    }

    /// Whether anything may have been changed through this disk.
    pub(super) fn is_used(&self) -> bool {
        self.is_used.load(Ordering::Relaxed)
    }

    fn check(&self) -> io::Result<()> {
        self.is_used.store(true, Ordering::Relaxed);
        self.lock.lost().map_or(Ok(()), |path| {
            let path = path.display();
            Err(io::Error::other(format!(
                "refused, since {path} was moved, removed or replaced after it was locked"
            )))
        })
    }
}

impl Disk for GuardedDisk {
    fn open(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        self.check()?;
        self.disk.open(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.check()?;
        self.disk.rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.check()?;
        self.disk.remove(path)
    }

    fn create_directory(&self, path: &Path) -> io::Result<()> {
        self.check()?;
        self.disk.create_directory(path)
    }

    fn remove_directory(&self, path: &Path) -> io::Result<()> {
        self.check()?;
        self.disk.remove_directory(path)
    }

    fn sync_directory(&self, path: &Path) -> io::Result<()> {
        self.disk.sync_directory(path)
    }
}
