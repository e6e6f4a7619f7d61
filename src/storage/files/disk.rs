//! All operations that write to a log. They go through the traits [`Disk`] and [`DiskFile`], so that tests
//! can make each operation fail, and simulate a crash after each.

use std::fmt;
use std::fs::{File, Metadata, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime};

use rustix::fs::{FallocateFlags, StatVfsMountFlags, fallocate, fstatvfs, statvfs};
use rustix::process::{Resource, getrlimit};

use crate::storage::error::LogError;
use crate::storage::files::{ReadAt, neighbours, sys};
use crate::threads::counter::Counter;
use crate::units::Timestamp;

/// The suffix of a file that isn't complete yet. Kafka uses the same one for its checkpoints.
pub const TEMPORARY: &str = ".tmp";

/// The number of times that [`SystemDisk`] has synced a file or directory.
pub static SYNCS: Counter = Counter::new();

/// Changes files and directories. Implemented by [`SystemDisk`], and by faulty disks in tests.
pub trait Disk: fmt::Debug + Send + Sync {
    /// Opens a file for reading and writing. Creates it if it doesn't exist.
    ///
    /// # Errors
    /// If the system call fails.
    fn open(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>>;

    /// Renames a file or directory. An existing file named `to` is replaced.
    ///
    /// # Errors
    /// If the system call fails.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// Removes a file.
    ///
    /// # Errors
    /// If the system call fails.
    fn remove(&self, path: &Path) -> io::Result<()>;

    /// Creates a directory.
    ///
    /// # Errors
    /// If the system call fails.
    fn create_directory(&self, path: &Path) -> io::Result<()>;

    /// Removes an empty directory.
    ///
    /// # Errors
    /// If the system call fails.
    fn remove_directory(&self, path: &Path) -> io::Result<()>;

    /// Makes created, renamed and removed entries of a directory durable.
    ///
    /// # Errors
    /// If the system call fails.
    fn sync_directory(&self, path: &Path) -> io::Result<()>;
}

/// A file that is open for reading and writing.
pub trait DiskFile: ReadAt + fmt::Debug + Send + Sync {
    /// Writes at a position. Returns the number of bytes written, which may be fewer than all.
    ///
    /// # Errors
    /// If the system call fails.
    fn write_at(&self, bytes: &[u8], position: u64) -> io::Result<usize>;

    /// Truncates the file, or extends it with zeros.
    ///
    /// # Errors
    /// If the system call fails.
    fn set_len(&self, len: u64) -> io::Result<()>;

    /// Returns the length in bytes.
    ///
    /// # Errors
    /// If the system call fails.
    fn size(&self) -> io::Result<u64>;

    /// Makes the file's bytes and length durable.
    ///
    /// # Errors
    /// If the system call fails.
    fn sync(&self) -> io::Result<()>;

    /// Sets the modification time. It isn't synced, so a power failure may undo the change.
    ///
    /// # Errors
    /// If the system call fails.
    fn set_modified(&self, time: Timestamp) -> io::Result<()>;

    /// Asks the kernel to start writing these bytes to the disk, so that a later [`Self::sync`] is faster.
    /// Doesn't wait, and guarantees nothing.
    fn begin_sync(&self, position: u64, len: u64) {
        let _ = (position, len);
    }

    /// Allocates disk blocks for bytes that are about to be written. Failures are ignored. The length doesn't
    /// change, and [`Self::set_len`] frees blocks behind the end.
    fn allocate(&self, position: u64, len: u64) {
        let _ = (position, len);
    }

    /// Reserves disk space for a later write, so that this write can't fail because the disk is full. The
    /// length doesn't change, and [`Self::set_len`] frees the space behind the end.
    ///
    /// # Errors
    /// If the disk is full, or if the file would exceed the file size limit of this process.
    fn reserve(&self, position: u64, len: u64) -> io::Result<()> {
        let _ = (position, len);
        Ok(())
    }
}

/// Writes to the real file system.
///
/// New files get owner, mode and ACL from existing files, and new directories get the
/// owner of their parent. So a broker can write to files that root has created, and other users can't read
/// more than before.
#[derive(Debug, Clone, Copy)]
pub struct SystemDisk;

impl Disk for SystemDisk {
    fn open(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        Ok(Arc::new(open_or_create(path)?))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        std::fs::rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        std::fs::remove_file(path)
    }

    fn create_directory(&self, path: &Path) -> io::Result<()> {
        std::fs::create_dir(path)?;
        give_to_owner(path);
        Ok(())
    }

    fn remove_directory(&self, path: &Path) -> io::Result<()> {
        std::fs::remove_dir(path)
    }

    fn sync_directory(&self, path: &Path) -> io::Result<()> {
        SYNCS.add(1);
        File::open(path)?.sync_all()
    }
}

impl DiskFile for File {
    fn write_at(&self, bytes: &[u8], position: u64) -> io::Result<usize> {
        FileExt::write_at(self, bytes, position)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        Self::set_len(self, len)
    }

    fn size(&self) -> io::Result<u64> {
        Ok(self.metadata()?.len())
    }

    fn sync(&self) -> io::Result<()> {
        SYNCS.add(1);
        self.sync_data()
    }

    fn set_modified(&self, time: Timestamp) -> io::Result<()> {
        let since = Duration::from_millis(u64::try_from(time.0).unwrap_or(0));
        Self::set_modified(self, SystemTime::UNIX_EPOCH + since)
    }

    fn begin_sync(&self, position: u64, len: u64) {
        sys::begin_writing_out(self, position, len);
    }

    fn allocate(&self, position: u64, len: u64) {
        // If the disk is full, the write itself will fail. If the file system can't allocate, the write works
        // without it.
        let _ = fallocate(self, FallocateFlags::KEEP_SIZE, position, len);
    }

    fn reserve(&self, position: u64, len: u64) -> io::Result<()> {
        if position.saturating_add(len) > longest_file() {
            return Err(io::Error::from_raw_os_error(libc::EFBIG));
        }
        let Err(error) = fallocate(self, FallocateFlags::KEEP_SIZE, position, len) else { return Ok(()) };
        let error = io::Error::from(error);
        match error.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded | io::ErrorKind::FileTooLarge => {
                Err(error)
            }
            // If the file system can't reserve space, at least check how much is free.
            _ => match fstatvfs(self) {
                Ok(free) if free.f_bavail.saturating_mul(free.f_frsize) < len => {
                    Err(io::Error::from_raw_os_error(libc::ENOSPC))
                }
                _ => Ok(()),
            },
        }
    }
}

/// Whether this user can't write a small file in `directory`, for lack of blocks or inodes.
pub(crate) fn is_full(directory: &Path) -> bool {
    /// Enough for a checkpoint of some thousand partitions.
    const NEEDED_BYTES: u64 = 256 << 10;
    has_less_than(directory, NEEDED_BYTES, 1)
}

/// Whether a call has failed for lack of blocks or inodes.
pub(crate) fn lacks_space(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// Whether this user has fewer free bytes or fewer free inodes in `directory`.
pub(crate) fn has_less_than(directory: &Path, bytes: u64, inodes: u64) -> bool {
    let Ok(space) = statvfs(directory) else { return false };
    let free_blocks = if rustix::process::geteuid().is_root() { space.f_bfree } else { space.f_bavail };
    // A total of 0 means that the file system doesn't report it.
    let lacks_blocks = space.f_blocks > 0 && free_blocks.saturating_mul(space.f_frsize) < bytes;
    let lacks_inodes = space.f_files > 0 && space.f_ffree < inodes;
    (lacks_blocks || lacks_inodes) && !space.f_flag.contains(StatVfsMountFlags::RDONLY)
}

/// Returns the largest file size that this process may write (`ulimit -f`). fallocate(2) doesn't check this
/// limit.
fn longest_file() -> u64 {
    static LIMIT: OnceLock<u64> = OnceLock::new();
    *LIMIT.get_or_init(|| getrlimit(Resource::Fsize).current.unwrap_or(u64::MAX))
}

/// Opens a file for reading and writing. If it doesn't exist, creates it with the access of its neighbours.
///
/// # Errors
/// If the file can't be opened or created.
pub(crate) fn open_or_create(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.read(true).write(true).custom_flags(libc::O_NOFOLLOW);
    let file = match options.open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            match create_like_neighbours(path, options.clone()) {
                // Another process was faster, as may happen with the lock file.
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => options.open(path)?,
                created => return created,
            }
        }
        opened => opened?,
    };
    // A temporary file that a crash has left may be older than the rights of its neighbours.
    if path.as_os_str().as_encoded_bytes().ends_with(TEMPORARY.as_bytes())
        && let Some(access) = neighbours::access_for(path)?
    {
        access.give(&file)?;
    }
    Ok(file)
}

/// Creates a file with the access of its neighbours, or else with the owner and at most the mode of its directory.
fn create_like_neighbours(path: &Path, mut options: OpenOptions) -> io::Result<File> {
    options.create_new(true);
    if let Some(access) = neighbours::access_for(path)? {
        let file = options.mode(0o600).open(path)?;
        // The next attempt would take a file that is left for a finished one.
        return access.give(&file).inspect_err(|_| _ = std::fs::remove_file(path)).map(|()| file);
    }
    let around = path.parent().map(std::fs::metadata).transpose()?;
    let file = options.mode(around.map_or(0o666, |around| around.mode() & 0o666)).open(path)?;
    give_to_owner(path);
    Ok(file)
}

/// Changes the owner of a new file or directory to that of its parent directory. Does nothing if that isn't
/// permitted.
pub fn give_to_owner(path: &Path) {
    let Some(Ok(around)) = path.parent().map(std::fs::metadata) else { return };
    let has_same_owner = |own: Metadata| (own.uid(), own.gid()) == (around.uid(), around.gid());
    if !std::fs::symlink_metadata(path).is_ok_and(has_same_owner) {
        // Only root can change the owner. For other users, this fails and the file stays their own.
        let _ = std::os::unix::fs::lchown(path, Some(around.uid()), Some(around.gid()));
    }
}

/// Writes all bytes at a position.
///
/// # Errors
/// If the disk is full or fails. Some of the bytes may have been written.
pub fn write_all(file: &dyn DiskFile, bytes: &[u8], position: u64) -> io::Result<()> {
    let mut written = 0;
    while written < bytes.len() {
        match file.write_at(&bytes[written..], position + written as u64) {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(count) => written += count,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Replaces a file atomically: after a crash, either the old or the new content is there. The new content is
/// synced under a temporary name, then renamed. The rename is durable after [`Disk::sync_directory`].
///
/// # Errors
/// If the new file can't be written or renamed.
pub fn replace(disk: &dyn Disk, path: &Path, bytes: &[u8]) -> Result<(), LogError> {
    let temporary = temporary(path);
    write_whole(disk, &temporary, bytes)?;
    disk.rename(&temporary, path).map_err(|error| failed(path, "rename", error))
}

/// Overwrites a file and makes it durable. A crash may leave a partial file. So use it only for names that
/// mark a file as unfinished.
///
/// # Errors
/// If the file can't be written.
pub fn write_whole(disk: &dyn Disk, path: &Path, bytes: &[u8]) -> Result<(), LogError> {
    let write = || {
        let file = disk.open(path)?;
        file.set_len(0)?;
        write_all(&*file, bytes, 0)?;
        file.sync()
    };
    write().map_err(|error| failed(path, "write", error))
}

/// Truncates a file to `len`, if given, and makes it durable.
///
/// # Errors
/// If the file can't be truncated or synced.
pub fn cut(disk: &dyn Disk, path: &Path, len: Option<u64>) -> Result<(), LogError> {
    let cut = || {
        let file = disk.open(path)?;
        len.map_or(Ok(()), |len| file.set_len(len))?;
        file.sync()
    };
    cut().map_err(|error| failed(path, "truncate or sync", error))
}

/// Returns the name that a file has until it is complete.
pub(crate) fn temporary(path: &Path) -> PathBuf {
    let mut name = path.to_owned().into_os_string();
    name.push(TEMPORARY);
    PathBuf::from(name)
}

/// Makes created, renamed and removed entries of a directory durable.
///
/// # Errors
/// If the directory can't be synced.
pub fn sync_directory(disk: &dyn Disk, path: &Path) -> Result<(), LogError> {
    disk.sync_directory(path).map_err(|error| failed(path, "sync", error))
}

/// Removes a file, if it exists.
///
/// # Errors
/// If the file exists and can't be removed.
pub fn remove_if_there(disk: &dyn Disk, path: &Path) -> Result<(), LogError> {
    match disk.remove(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(failed(path, "remove", error)),
        _ => Ok(()),
    }
}

/// Renames a file, if it exists. Returns whether it existed.
///
/// # Errors
/// If the file exists and can't be renamed.
pub fn rename_if_there(disk: &dyn Disk, from: &Path, to: &Path) -> Result<bool, LogError> {
    match disk.rename(from, to) {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(failed(from, "rename", error)),
    }
}

/// Adds the path and the action to an I/O error of a write. Unlike with [`LogError::io`], a missing file
/// doesn't become [`LogError::Stale`].
pub fn failed(path: &Path, action: &'static str, source: io::Error) -> LogError {
    LogError::Io { path: path.to_owned(), action, source }
}

#[cfg(test)]
mod tests {
    use std::fs::Permissions;
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn mode(path: &Path) -> u32 {
        std::fs::metadata(path).unwrap().mode() & 0o777
    }

    #[test]
    fn new_files_get_the_mode_of_existing_files() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        let set =
            |name: &str, mode| std::fs::set_permissions(path(name), Permissions::from_mode(mode)).unwrap();
        set("", 0o700);
        SystemDisk.open(&path("00000000000000000000.log")).unwrap();
        assert_eq!(mode(&path("00000000000000000000.log")), 0o600, "the directory is closed");
        set("", 0o755);
        for open in [0o600, 0o640, 0o644] {
            set("00000000000000000000.log", open);
            let new = path(&format!("{open}.index"));
            SystemDisk.open(&new).unwrap();
            assert_eq!(mode(&new), open, "the log beside it");
        }
        std::fs::write(path("checkpoint"), "old").unwrap();
        set("checkpoint", 0o660);
        replace(&SystemDisk, &path("checkpoint"), b"new").unwrap();
        assert_eq!(mode(&path("checkpoint")), 0o660, "the file that it replaces");
    }

    #[test]
    fn reserving_space_keeps_the_length() {
        let file = tempfile::tempfile().unwrap();
        file.reserve(0, 100_000).unwrap();
        assert_eq!(file.metadata().unwrap().len(), 0);
        let error = file.reserve(0, 1 << 62).unwrap_err();
        assert!(matches!(error.raw_os_error(), Some(libc::ENOSPC | libc::EFBIG)), "{error}");
    }
}
