//! Lists directories of the source. Leaves their access time unchanged, if that is permitted.

use std::ffi::{OsStr, OsString};
use std::fs::Metadata;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use rustix::fs::{AtFlags, CWD, Dir, FileType, Mode, OFlags, openat, statat};
use rustix::io::Errno;

use crate::format::names::SegmentFile;
use crate::storage::error::LogError;
use crate::storage::files::attached;

/// Iterates over the entries of a directory like [`std::fs::ReadDir`]: in no particular order, without `.`
/// and `..`.
#[derive(Debug)]
pub struct ReadDir {
    entries: Entries,
    directory: PathBuf,
}

#[derive(Debug)]
enum Entries {
    OnDisk(Dir),
    InArchive(std::vec::IntoIter<(PathBuf, FileType)>),
}

/// An entry of a directory.
#[derive(Debug)]
pub struct Entry {
    path: PathBuf,
    file_type: FileType,
}

/// Lists a directory of the source.
///
/// # Errors
/// If it can't be opened.
pub fn read_dir(directory: &Path) -> io::Result<ReadDir> {
    if let Some(place) = attached::locate(directory) {
        return Ok(ReadDir {
            entries: Entries::InArchive(place.list()?.into_iter()),
            directory: directory.to_owned(),
        });
    }
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
    let open = |flags| -> rustix::io::Result<OwnedFd> { openat(CWD, directory, flags, Mode::empty()) };
    // O_NOATIME is only permitted for the owner of the directory and for root.
    let opened = match open(flags | OFlags::NOATIME) {
        Err(Errno::PERM) => open(flags)?,
        other => other?,
    };
    Ok(ReadDir { entries: Entries::OnDisk(Dir::new(opened)?), directory: directory.to_owned() })
}

/// Lists a directory, and leaves out entries that can't be read.
///
/// # Errors
/// If it can't be opened.
pub(crate) fn list(directory: &Path) -> Result<impl Iterator<Item = Entry> + use<>, LogError> {
    Ok(read_dir(directory).map_err(|error| LogError::io(directory, "list", error))?.flatten())
}

impl Iterator for ReadDir {
    type Item = io::Result<Entry>;

    fn next(&mut self) -> Option<Self::Item> {
        let entries = match &mut self.entries {
            Entries::OnDisk(entries) => entries,
            Entries::InArchive(members) => {
                return members
                    .next()
                    .map(|(name, file_type)| Ok(Entry { path: self.directory.join(name), file_type }));
            }
        };
        loop {
            let entry = match entries.read()? {
                Ok(entry) => entry,
                Err(error) => return Some(Err(error.into())),
            };
            let name = entry.file_name().to_bytes();
            if name != b"." && name != b".." {
                let path = self.directory.join(OsStr::from_bytes(name));
                return Some(Ok(Entry { path, file_type: entry.file_type() }));
            }
        }
    }
}

impl Entry {
    /// The path of the directory, joined with the entry's name.
    pub fn path(&self) -> PathBuf {
        self.path.clone()
    }

    /// The name without the directory.
    pub fn file_name(&self) -> OsString {
        self.path.file_name().unwrap_or_default().to_owned()
    }

    /// Parses the name; `None` if the entry is no file of a segment.
    pub(crate) fn segment_file(&self) -> Option<SegmentFile> {
        SegmentFile::parse(self.path.file_name()?.to_str()?)
    }

    /// Returns the metadata. Symbolic links are not followed.
    ///
    /// # Errors
    /// If the entry no longer exists or its metadata can't be read.
    pub fn metadata(&self) -> io::Result<Metadata> {
        std::fs::symlink_metadata(&self.path)
    }

    /// Returns the file type. Symbolic links are not followed.
    ///
    /// # Errors
    /// If the listing doesn't have the type and the metadata can't be read.
    pub fn file_type(&self) -> io::Result<FileType> {
        match self.file_type {
            FileType::Unknown => {
                let metadata = statat(CWD, &self.path, AtFlags::SYMLINK_NOFOLLOW)?;
                Ok(FileType::from_raw_mode(metadata.st_mode))
            }
            known => Ok(known),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::fs::{self, File, FileTimes};
    use std::time::{Duration, SystemTime};

    use super::*;

    #[test]
    fn listing_keeps_the_access_time() {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("file"), "").unwrap();
        fs::create_dir(directory.path().join("directory")).unwrap();
        std::os::unix::fs::symlink("directory", directory.path().join("link")).unwrap();
        // A normal listing would update such an old access time, unless the file system is mounted with
        // noatime.
        let old = SystemTime::now() - Duration::from_secs(7 * 24 * 3600);
        File::open(directory.path()).unwrap().set_times(FileTimes::new().set_accessed(old)).unwrap();
        let accessed = || fs::metadata(directory.path()).unwrap().accessed().unwrap();
        let before = accessed();
        let entries = read_dir(directory.path()).unwrap().map(Result::unwrap);
        let listed: BTreeMap<_, _> = entries
            .map(|entry| (entry.file_name(), (entry.path(), entry.file_type().unwrap().is_dir())))
            .collect();
        assert_eq!(accessed(), before);
        let entries = fs::read_dir(directory.path()).unwrap().map(Result::unwrap);
        let expected: BTreeMap<_, _> = entries
            .map(|entry| (entry.file_name(), (entry.path(), entry.file_type().unwrap().is_dir())))
            .collect();
        assert_eq!(listed, expected);
        assert_eq!(listed.len(), 3);
        assert_eq!(
            read_dir(&directory.path().join("file")).unwrap_err().kind(),
            io::ErrorKind::NotADirectory
        );
    }
}
