//! The lock on a data directory that brokers take and respect.
//!
//! It is a write lock of fcntl(2) on the whole file `.lock`. It belongs to our open file (`F_OFD_SETLK`), so closing another
//! descriptor in this process doesn't release it. It conflicts with the lock of a broker (Java's `FileChannel.tryLock`) in both
//! directions.
//!
//! The lock is only useful while the directory and `.lock` keep their names. A stopping broker unlocks and then unlinks the file, and
//! an operator may move the directory away and put a backup in its place. So [`DirectoryLock::lost`] compares both names with the
//! locked files. It is called before each batch and before each change of a file's name. We never unlink the lock file.

use std::fs::{File, Metadata};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::format::names;
use crate::storage::files::{self, FileId, disk, sys};

/// How often to try again if the lock file was unlinked just after it was locked.
const TRIES: u32 = 100;
/// A stopping broker unlinks the file right after unlocking it. After this time it should be gone.
const UNLINK_TIME: Duration = Duration::from_millis(2);

/// A lock that is held until it is dropped, unless the directory or the lock file loses its name.
#[derive(Debug)]
pub struct DirectoryLock {
    file: File,
    path: PathBuf,
    id: FileId,
    directory: PathBuf,
    directory_id: FileId,
}

/// Why a data directory can't be locked.
#[derive(Debug, thiserror::Error)]
pub enum LockError {
    /// A running process holds the lock.
    #[error(
        "{}: locked by {}: a broker, or another mount with --rw, uses this directory; stop it first", path.display(), holder(*.pid)
    )]
    Held {
        /// The lock file.
        path: PathBuf,
        /// The process that holds it, if the kernel knows.
        pid: Option<i32>,
    },
    /// The file system doesn't support locks, for example NFS without a lock daemon.
    #[error("{}: this file system can't lock files ({source}), so nothing keeps a broker from writing at the same time", path.display())]
    NoLocks {
        /// The lock file.
        path: PathBuf,
        /// The error of the call that locks the file.
        source: io::Error,
    },
    /// The lock file can't be opened.
    #[error("{}: {source}", path.display())]
    Io {
        /// The lock file.
        path: PathBuf,
        /// The error of the system call.
        source: io::Error,
    },
}

fn holder(pid: Option<i32>) -> String {
    pid.map_or_else(|| "another process".to_owned(), |pid| format!("process {pid}"))
}

impl DirectoryLock {
    /// Locks a data directory.
    ///
    /// # Errors
    /// If another process holds the lock, or the file can't be opened or locked.
    pub fn acquire(directory: &Path) -> Result<Self, LockError> {
        let path = directory.join(names::LOCK);
        let failed = |source| LockError::Io { path: path.clone(), source };
        for _ in 0..TRIES {
            let directory_id = FileId::of(&std::fs::metadata(directory).map_err(failed)?);
            let file = lock_file(&path)?;
            let id = FileId::of(&file.metadata().map_err(failed)?);
            let lock = Self { file, path: path.clone(), id, directory: directory.to_owned(), directory_id };
            if lock.is_held() {
                std::thread::sleep(UNLINK_TIME);
            }
            if lock.is_held() {
                return Ok(lock);
            }
        }
        Err(LockError::Held { path, pid: None })
    }

    /// Whether another process holds the directory's lock.
    pub fn is_taken(directory: &Path) -> bool {
        files::is_locked(directory)
    }

    /// Whether the directory and the lock file still have their names, so that the lock keeps other writers out.
    pub fn is_held(&self) -> bool {
        self.lost().is_none()
    }

    /// Returns the directory or the lock file if its name no longer leads to the locked one. Another writer may then have locked the
    /// new one. Costs two calls of stat(2).
    pub fn lost(&self) -> Option<&Path> {
        let is_locked = |metadata: Metadata| FileId::of(&metadata) == self.id;
        if !std::fs::metadata(&self.directory)
            .is_ok_and(|metadata| FileId::of(&metadata) == self.directory_id)
        {
            return Some(&self.directory);
        }
        // Don't follow links: `acquire` doesn't either.
        if !std::fs::symlink_metadata(&self.path).is_ok_and(is_locked) {
            return Some(&self.path);
        }
        None
    }

    /// The lock file.
    pub fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for DirectoryLock {
    /// Closing the file isn't enough: a child process that was just forked shares it until it calls execve(2).
    fn drop(&mut self) {
        sys::unlock(&self.file);
    }
}

/// Opens or creates the lock file, and locks it.
fn lock_file(path: &Path) -> Result<File, LockError> {
    let opened = |source| LockError::Io { path: path.to_owned(), source };
    let file = disk::open_or_create(path).map_err(opened)?;
    match sys::try_lock(&file) {
        Ok(true) => Ok(file),
        Ok(false) => {
            Err(LockError::Held { path: path.to_owned(), pid: sys::lock_on(&file).filter(|pid| *pid > 0) })
        }
        Err(source) => Err(LockError::NoLocks { path: path.to_owned(), source }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_lock_at_a_time_and_a_leftover_file_locks_nothing() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join(".lock"), "").unwrap();
        let lock = DirectoryLock::acquire(directory.path()).unwrap();
        let error = DirectoryLock::acquire(directory.path()).unwrap_err().to_string();
        assert!(error.contains(".lock: locked by another process"), "{error}");
        drop(lock);
        assert!(DirectoryLock::acquire(directory.path()).unwrap().is_held());
    }

    #[test]
    fn unlocking_works_while_a_forked_child_shares_the_file() {
        let directory = tempfile::tempdir().unwrap();
        let lock = DirectoryLock::acquire(directory.path()).unwrap();
        let inherited = lock.file.try_clone().unwrap();
        drop(lock);
        assert!(DirectoryLock::acquire(directory.path()).unwrap().is_held());
        drop(inherited);
    }

    #[test]
    fn a_lock_is_lost_when_its_directory_is_moved() {
        let around = tempfile::tempdir().unwrap();
        let (data, old) = (around.path().join("data"), around.path().join("old"));
        std::fs::create_dir(&data).unwrap();
        let lock = DirectoryLock::acquire(&data).unwrap();
        std::fs::rename(&data, &old).unwrap();
        assert_eq!(lock.lost(), Some(&*data));
        // A backup made with hard links (`cp -al`) contains the same lock file.
        std::fs::create_dir(&data).unwrap();
        std::fs::hard_link(old.join(".lock"), data.join(".lock")).unwrap();
        assert_eq!(lock.lost(), Some(&*data));
        std::fs::remove_dir_all(&data).unwrap();
        std::fs::rename(&old, &data).unwrap();
        assert!(lock.is_held(), "it is back");
        std::fs::write(data.join("new"), "").unwrap();
        std::fs::rename(data.join("new"), data.join(".lock")).unwrap();
        assert_eq!(lock.lost(), Some(&*data.join(".lock")));
    }

    #[test]
    fn a_lock_is_lost_when_its_file_is_unlinked() {
        let directory = tempfile::tempdir().unwrap();
        let lock = DirectoryLock::acquire(directory.path()).unwrap();
        assert!(lock.is_held());
        std::fs::remove_file(lock.path()).unwrap();
        assert!(!lock.is_held());
        let next = DirectoryLock::acquire(directory.path()).unwrap();
        assert!(next.is_held() && !lock.is_held());
    }
}
