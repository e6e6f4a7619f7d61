//! Reads and writes the files of a backup, in a directory or below a prefix of a bucket.
//!
//! A file appears whole or not at all, and never replaces another. Local files and directories are the user's alone.

use std::collections::HashSet;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::ops::{ControlFlow, Range};
use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;
use tempfile::TempPath;

use crate::archive::backup::directory::{Directory, SINGLE_WRITER_ADVICE, Writers};
use crate::archive::backup::manifest::Document;
use crate::archive::backup::names::{self, RunNumber};
use crate::format::crc32c::{Crc32c, crc32c};
use crate::log::LogError;
use crate::net::s3::writing::Encryption;
use crate::net::s3::{Bucket, Depth, InColdStorage, ListedObject};
use crate::storage::cache::room::nameless_in;
use crate::storage::files;
use crate::storage::files::attached::stored::StoredFile;
use crate::storage::files::disk::failed;

/// The size of Kafka's largest segment. An inventory of this size has over ten million segments.
const MAX_FILE_BYTES: u64 = 2 << 30;

/// The place of a backup.
#[derive(Debug)]
pub(crate) struct Store {
    /// The directory or the address, as the user wrote it.
    pub(crate) root: PathBuf,
    pub(crate) remote: Option<RemoteStore>,
    pub(crate) writers: Writers,
    /// The copies that have stood in for a file.
    used_copies: Mutex<HashSet<String>>,
}

#[derive(Debug)]
pub(crate) struct RemoteStore {
    pub(in crate::archive) bucket: Arc<Bucket>,
    /// It is empty, or ends with a slash.
    pub(in crate::archive) prefix: String,
    /// The directories in which a file may wait for its upload.
    pub(in crate::archive) staging: Vec<PathBuf>,
    pub(crate) encryption: Option<Encryption>,
}

/// A file that is being written. It vanishes unless it is published.
pub(crate) struct Draft {
    file: File,
    /// `None` for a bucket, whose drafts have no name.
    temporary: Option<TempPath>,
    /// Names the place in errors.
    directory: PathBuf,
    pub(crate) bytes: u64,
    checksum: Crc32c,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Published {
    Created,
    /// By another writer, or by an attempt whose answer was lost.
    Taken,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct ListedFile {
    pub(crate) bytes: u64,
    pub(crate) is_cold: bool,
}

/// Gets the path of a file below the root.
type Visit<'a> = &'a mut dyn FnMut(&str, ListedFile) -> ControlFlow<()>;

impl Store {
    pub(crate) fn new(root: PathBuf, remote: Option<RemoteStore>) -> Self {
        Self { root, remote, writers: Writers::default(), used_copies: Mutex::default() }
    }

    fn directory(&self) -> Directory<'_> {
        Directory { root: &self.root, writers: self.writers }
    }

    /// Returns an error about a file's content.
    pub(crate) fn fault(&self, key: &str, reason: impl Into<String>) -> LogError {
        let path = if key.is_empty() { self.root.clone() } else { self.root.join(key) };
        LogError::NotASource { path, reason: reason.into() }
    }

    /// Warns once for each copy.
    pub(super) fn warn_of_copy(&self, damage: &LogError, copy: &str) {
        if self.used_copies.lock().insert(copy.to_owned()) {
            tracing::warn!("{damage}; its copy {copy} is used");
        }
    }

    /// Whether a read has found a document damaged, and has used its copy.
    pub(crate) fn has_used_copy(&self, document: &Document) -> bool {
        self.used_copies.lock().contains(&document.copy().path)
    }

    /// Returns a whole file; `None` if there is none.
    pub(crate) fn get(&self, key: &str) -> Result<Option<Vec<u8>>, LogError> {
        let path = self.path_of(key)?;
        let bytes = match &self.remote {
            Some(remote) => remote.bucket.get(&remote.key(key), MAX_FILE_BYTES),
            None => unless_missing(files::read_small(&path, MAX_FILE_BYTES)),
        };
        bytes.map_err(|error| match error.raw_os_error() {
            Some(libc::EIO) => self.fault(key, format!("the disk can't read this file: {error}")),
            _ => failed(&path, "read", error),
        })
    }

    /// Returns some bytes of a file that has `len` bytes.
    pub(super) fn get_part(&self, key: &str, len: u64, positions: Range<u64>) -> Result<Vec<u8>, LogError> {
        let path = self.path_of(key)?;
        let mut bytes = vec![0; positions.end.saturating_sub(positions.start).min(MAX_FILE_BYTES) as usize];
        let read = match &self.remote {
            Some(remote) => {
                remote.bucket.read(&ListedObject::new(remote.key(key), len), positions.start, &mut bytes)
            }
            None => files::open(&path)
                .and_then(|file| files::read_full(&file, &mut bytes, positions.start))
                .map(|len| bytes.truncate(len)),
        };
        read.map_err(|error| failed(&path, "read", error))?;
        Ok(bytes)
    }

    fn path_of(&self, key: &str) -> Result<PathBuf, LogError> {
        if key.split('/').any(|part| ["", ".."].contains(&part)) {
            return Err(self.fault("", format!("it refers to the file {key}, which is outside the backup")));
        }
        Ok(self.root.join(key))
    }

    /// Describes a file for another process. A bucket is not asked.
    pub(crate) fn stored(&self, file: &Document) -> Result<Option<StoredFile>, LogError> {
        if let Some(remote) = &self.remote {
            let path = format!("{}/{}", remote.bucket.name(), remote.key(&file.path)).into();
            return Ok(Some(StoredFile { path, bytes: file.bytes, version: None, tar: None }));
        }
        let path = self.root.join(&file.path);
        match StoredFile::of(&path).map_err(|error| failed(&path, "stat", error))? {
            Some(stored) if stored.bytes != file.bytes => {
                Err(self.fault(&file.path, "this file of the backup is truncated"))
            }
            stored => Ok(stored),
        }
    }

    /// Returns a file whose size and checksum are right.
    pub(crate) fn get_checked(&self, file: &Document) -> Result<Vec<u8>, LogError> {
        let reason = match self.get(&file.path)? {
            None => "this file of the backup is missing".to_owned(),
            Some(bytes) if bytes.len() as u64 != file.bytes => {
                format!("it was changed: it has {} bytes, not {}", bytes.len(), file.bytes)
            }
            Some(bytes) if crc32c(&bytes) != file.crc32c => {
                "it was changed: its checksum is wrong".to_owned()
            }
            Some(bytes) => return Ok(bytes),
        };
        Err(self.fault(&file.path, reason))
    }

    /// Visits all files below a directory in the order of their names, until `visit` breaks.
    pub(crate) fn list(&self, directory: &str, visit: Visit<'_>) -> Result<(), LogError> {
        let prefix = if directory.is_empty() { String::new() } else { format!("{directory}/") };
        let listed = match &self.remote {
            Some(remote) => remote
                .bucket
                .list(&remote.key(&prefix), Depth::All, |object| Ok(remote.visit(&object, visit))),
            None => self.walk(&prefix, "", visit).map(drop),
        };
        listed.map_err(|error| failed(&self.root.join(directory), "list", error))
    }

    /// Like [`Self::list`], from the name `after` on. That lies right in the directory, and is not the name of a file.
    ///
    /// Returns `Break` if it has stopped. If a server's listing is not in order, it never does.
    pub(super) fn list_after(
        &self,
        directory: &str,
        after: &str,
        visit: Visit<'_>,
    ) -> Result<ControlFlow<()>, LogError> {
        let prefix = format!("{directory}/");
        let listed = match &self.remote {
            Some(remote) => remote
                .bucket
                .list_after(&remote.key(&prefix), &remote.key(after), |object| remote.visit(&object, visit)),
            None => self.walk(&prefix, after, visit),
        };
        listed.map_err(|error| failed(&self.root.join(directory), "list", error))
    }

    fn walk(&self, prefix: &str, after: &str, visit: Visit<'_>) -> io::Result<ControlFlow<()>> {
        let entries = unless_missing(files::read_dir(&self.root.join(prefix)))?.into_iter().flatten();
        let mut names = entries.map(|entry| Ok(entry?.file_name())).collect::<io::Result<Vec<_>>>()?;
        names.sort_unstable();
        // A new volume has this directory, which only root may list.
        for name in names.iter().filter(|name| *name != "lost+found") {
            let key = format!("{prefix}{}", name.display());
            if key.as_str() < after {
                continue;
            }
            let flow = match unless_missing(files::lstat(&self.root.join(prefix).join(name)))? {
                Some(stat) if stat.is_dir() => self.walk(&format!("{key}/"), "", visit)?,
                Some(stat) => visit(&key, ListedFile { bytes: stat.len(), is_cold: false }),
                None => ControlFlow::Continue(()),
            };
            if flow.is_break() {
                return Ok(flow);
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Begins a file of a run.
    pub(crate) fn draft(&self, run: RunNumber) -> Result<Draft, LogError> {
        let directory = match &self.remote {
            Some(remote) => remote.staging.first().cloned().unwrap_or_default(),
            None => self.root.join(names::directory(run)),
        };
        let created = match &self.remote {
            Some(remote) => nameless_in(&remote.staging).map(|file| (file, None)),
            None => self.directory().draft_in(&directory).map(|(file, path)| (file, Some(path))),
        };
        let (file, temporary) = created.map_err(|error| failed(&directory, "create a file", error))?;
        Ok(Draft { file, temporary, directory, bytes: 0, checksum: Crc32c::new() })
    }

    /// Makes a file durable under its name.
    pub(crate) fn publish(&self, draft: Draft, key: &str) -> Result<Published, LogError> {
        let path = self.root.join(key);
        let published = match &self.remote {
            Some(remote) => remote.upload(&draft, key, self.writers),
            None => draft.rename(self.directory(), key),
        };
        match published {
            Ok(()) => Ok(Published::Created),
            Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(Published::Taken),
            Err(error) => Err(failed(&path, "write", error)),
        }
    }

    pub(crate) fn put(&self, run: RunNumber, key: &str, bytes: &[u8]) -> Result<Published, LogError> {
        if self.writers == Writers::Single && self.get(key)?.is_some() {
            return Ok(Published::Taken);
        }
        let mut draft = self.draft(run)?;
        draft.write(bytes)?;
        self.publish(draft, key)
    }

    /// Deletes a file if it is there, and the directories that this leaves empty.
    pub(crate) fn delete(&self, key: &str) -> Result<(), LogError> {
        let path = self.root.join(key);
        let deleted = match &self.remote {
            Some(remote) => remote.bucket.delete(&remote.key(key)),
            None => fs::remove_file(&path).inspect(|()| {
                let mut above = path.ancestors().skip(1).take_while(|above| *above != self.root);
                let _ = above.try_for_each(fs::remove_dir);
            }),
        };
        unless_missing(deleted).map(drop).map_err(|error| failed(&path, "delete", error))
    }
}

impl RemoteStore {
    pub(in crate::archive) fn key(&self, below_root: &str) -> String {
        format!("{}{below_root}", self.prefix)
    }

    fn visit(&self, object: &ListedObject, visit: Visit<'_>) -> ControlFlow<()> {
        let key = object.key.strip_prefix(&self.prefix).filter(|_| !object.key.ends_with('/'));
        key.map_or(ControlFlow::Continue(()), |key| {
            visit(key, ListedFile { bytes: object.len, is_cold: object.is_cold })
        })
    }

    fn upload(&self, draft: &Draft, below_root: &str, writers: Writers) -> io::Result<()> {
        let key = self.key(below_root);
        let encryption = self.encryption.as_ref();
        if writers == Writers::Single {
            return self.bucket.put(&key, &draft.file, encryption);
        }
        self.bucket.create(&key, &draft.file, draft.crc32c(), encryption).map_err(|error| {
            match error.kind() {
                ErrorKind::Unsupported => io::Error::other(format!("{error}. {SINGLE_WRITER_ADVICE}")),
                _ => error,
            }
        })
    }
}

impl Draft {
    pub(crate) fn write(&mut self, bytes: &[u8]) -> Result<(), LogError> {
        self.file.write_all(bytes).map_err(|error| failed(&self.directory, "write", error))?;
        self.bytes += bytes.len() as u64;
        self.checksum = std::mem::take(&mut self.checksum).and(bytes);
        Ok(())
    }

    pub(crate) fn crc32c(&self) -> u32 {
        self.checksum.value()
    }

    fn rename(self, directory: Directory<'_>, key: &str) -> io::Result<()> {
        let temporary = self.temporary.ok_or(ErrorKind::InvalidInput)?;
        directory.publish((self.file, temporary), self.bytes, &directory.root.join(key))
    }
}

/// Keeps the error of a missing or changed file, and returns any other. A store that doesn't answer proves no loss.
pub(crate) fn or_damage<T>(result: Result<T, LogError>) -> Result<Result<T, LogError>, LogError> {
    match result {
        Err(damage @ LogError::NotASource { .. }) => Ok(Err(damage)),
        other => other.map(Ok),
    }
}

/// Keeps the error of a file in cold storage, and returns any other.
pub(crate) fn or_cold<T>(result: Result<T, LogError>) -> Result<Result<T, LogError>, LogError> {
    match result {
        Err(cold) if is_cold(&cold) => Ok(Err(cold)),
        other => other.map(Ok),
    }
}

/// Keeps the errors of both [`or_damage`] and [`or_cold`]. A run can do without such an old file.
pub(crate) fn or_unreadable<T>(result: Result<T, LogError>) -> Result<Result<T, LogError>, LogError> {
    or_cold(or_damage(result)).map(|kept| kept?)
}

pub(crate) fn is_cold(error: &LogError) -> bool {
    matches!(error, LogError::Io { source, .. } if source.get_ref().and_then(|cause| cause.downcast_ref::<InColdStorage>()).is_some())
}

fn unless_missing<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}
