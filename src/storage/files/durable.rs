//! Creates complete files in output directories. Each file is written under a temporary name, synced, and
//! then renamed. So a file with its final name is always complete. Never used on a source.

use std::fs::{File, OpenOptions};
use std::io::{BufWriter, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use rustix::fs::{Advice, fadvise};

use crate::storage::error::LogError;
use crate::storage::files::disk::{failed, temporary};

/// The size of the write buffer in bytes.
const BUFFER: usize = 1024 * 1024;

/// A file that is being written. Only its owner can read it until [`access`](super::access) sets other
/// permissions.
#[derive(Debug)]
pub struct NewFile {
    file: BufWriter<File>,
    temporary: PathBuf,
    path: PathBuf,
}

impl NewFile {
    /// Creates a temporary file that [`Self::finish`] will rename to `path`.
    ///
    /// # Errors
    /// If the temporary file exists already or can't be created.
    pub fn create(path: PathBuf) -> Result<Self, LogError> {
        let temporary = temporary(&path);
        // Other users get access when the file is complete.
        let mut options = OpenOptions::new();
        let file = options.write(true).create_new(true).mode(0o600).open(&temporary);
        let file = file.map_err(|error| failed(&temporary, "create", error))?;
        Ok(Self { file: BufWriter::with_capacity(BUFFER, file), temporary, path })
    }

    /// Appends bytes.
    ///
    /// # Errors
    /// If the file can't be written, for example because the disk is full.
    pub fn write(&mut self, bytes: &[u8]) -> Result<(), LogError> {
        self.file.write_all(bytes).map_err(|error| failed(&self.temporary, "write", error))
    }

    /// Sets the modification time, if given, makes the file durable, and renames it. The rename is durable
    /// after [`sync_directory`].
    ///
    /// # Errors
    /// If the file can't be written, synced or renamed.
    pub fn finish(self, modified: Option<SystemTime>) -> Result<(), LogError> {
        let Self { file, temporary, path } = self;
        let file = file.into_inner().map_err(|error| failed(&temporary, "write", error.into_error()))?;
        if let Some(modified) = modified {
            file.set_modified(modified).map_err(|error| failed(&temporary, "set the time of", error))?;
        }
        file.sync_all().map_err(|error| failed(&temporary, "sync", error))?;
        // The file won't be read soon. Drop it from the page cache, to leave room for other files.
        let _ = fadvise(&file, 0, None, Advice::DontNeed);
        std::fs::rename(&temporary, &path).map_err(|error| failed(&path, "rename", error))
    }
}

/// Creates a file with this content.
///
/// # Errors
/// If the file can't be created, written, synced or renamed.
pub fn write(path: PathBuf, bytes: &[u8]) -> Result<(), LogError> {
    let mut file = NewFile::create(path)?;
    file.write(bytes)?;
    file.finish(None)
}

/// Creates a directory and makes it durable.
///
/// # Errors
/// If the directory exists or can't be created, or if its parent can't be synced.
pub fn create_directory(path: &Path) -> Result<(), LogError> {
    std::fs::create_dir(path).map_err(|error| failed(path, "create", error))?;
    sync_directory(super::directory_of(path))
}

/// Makes created, renamed and removed entries of a directory durable.
///
/// # Errors
/// If the directory can't be opened or synced.
pub fn sync_directory(path: &Path) -> Result<(), LogError> {
    File::open(path).and_then(|directory| directory.sync_all()).map_err(|error| failed(path, "sync", error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_gets_its_name_when_it_is_complete() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("a.log");
        let mut file = NewFile::create(path.clone()).unwrap();
        file.write(b"abc").unwrap();
        assert!(!path.exists());
        let modified = SystemTime::UNIX_EPOCH + std::time::Duration::from_secs(1);
        file.finish(Some(modified)).unwrap();
        assert_eq!(std::fs::read(&path).unwrap(), b"abc");
        assert_eq!(std::fs::metadata(&path).unwrap().modified().unwrap(), modified);
        assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 1);
    }

    #[test]
    fn existing_temporary_files_are_not_overwritten() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("a.log");
        let _first = NewFile::create(path.clone()).unwrap();
        let error = NewFile::create(path).unwrap_err().to_string();
        assert!(error.contains("a.log.tmp: create"), "{error}");
    }
}
