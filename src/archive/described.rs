//! Describes files for another process, and attaches the described files without a listing.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::SystemTime;

use crate::archive::backup_segments::MadeFile;
use crate::archive::object::{Object, Remote, Use};
use crate::archive::sparse::{Extents, SparseMap, TarFile};
use crate::archive::{Access, Archives, cache_in, split_address};
use crate::format::crc32c::crc32c;
use crate::log::LogError;
use crate::net::s3::{ListedObject, SCHEME};
use crate::storage::files::archive_paths::is_bucket;
use crate::storage::files::attached::stored::{InTar, StoredFile, Version, changed};
use crate::storage::files::attached::tree::{Content, File, Member, Tree, hash};
use crate::storage::files::attached::{self, Archive};
use crate::storage::files::{self, FileState, OpenFile as _, SourceFile, read_full};

/// These bytes have the end of the last batch, which a truncation or a compaction would change or move.
const CHECKED_END_BYTES: u64 = 4096;

/// Collects files that lie in buckets and tar files.
pub(crate) struct Attaching<'a> {
    access: &'a Access,
    remotes: BTreeMap<String, Arc<Remote>>,
    /// By their roots, each with its bucket.
    trees: BTreeMap<PathBuf, (Tree, Option<Arc<Remote>>)>,
    local_tars: BTreeMap<PathBuf, Arc<TarFile>>,
    last_log: Weak<Object>,
}

impl StoredFile {
    /// Describes a file as it is now. `None` for one that exists only in this process.
    pub(in crate::archive) fn of(path: &Path) -> io::Result<Option<Self>> {
        match attached::locate(path) {
            Some(place) => place.stored(),
            None => Ok(Some(Self::on_disk(&std::path::absolute(path)?, files::stat(path)?.state))),
        }
    }

    /// Describes the first `bytes` of a file on a disk, which may still grow.
    pub(in crate::archive) fn growing(self, bytes: u64) -> io::Result<Self> {
        let checksum = checksum_before(&files::open(&self.path)?, bytes)?;
        Ok(Self { bytes, version: Some(Version::EndCrc32c(checksum)), ..self })
    }

    pub(crate) fn is_on_disk(&self) -> bool {
        self.tar.is_none() && !is_bucket(&self.path)
    }

    /// Opens a file on a disk, unless it has changed.
    pub(in crate::archive) fn open_on_disk(&self) -> io::Result<SourceFile> {
        let (file, _) = files::open_with_metadata(&self.path.canonicalize()?)?;
        let state = file.state()?;
        let is_same = match self.version {
            Some(Version::EndCrc32c(then)) => {
                state.len >= self.bytes && checksum_before(&file, self.bytes)? == then
            }
            _ => Self::on_disk(&self.path, state) == *self,
        };
        if is_same { Ok(file) } else { Err(changed()) }
    }
}

fn checksum_before(file: &SourceFile, end: u64) -> io::Result<u32> {
    let start = end.saturating_sub(CHECKED_END_BYTES);
    let mut bytes = vec![0; (end - start) as usize];
    read_full(file, &mut bytes, start)?;
    Ok(crc32c(&bytes))
}

impl<'a> Attaching<'a> {
    pub(crate) fn new(access: &'a Access) -> Self {
        Self {
            access,
            remotes: BTreeMap::new(),
            trees: BTreeMap::new(),
            local_tars: BTreeMap::new(),
            last_log: Weak::new(),
        }
    }

    /// Sends no request. The logs that are scanned must come in their order. A file on a disk needs no archive.
    pub(crate) fn add(&mut self, file: &StoredFile, usage: Use) -> Result<(), LogError> {
        let added = match &file.tar {
            _ if file.is_on_disk() => Ok(()),
            Some(tar) => self.add_member(file, tar, usage),
            None => self.add_object(file, usage),
        };
        added.map_err(|source| LogError::Io { path: file.path.clone(), action: "open", source })
    }

    /// Adds a file with this content to the directory `root`, which exists nowhere else.
    pub(in crate::archive) fn add_made(&mut self, root: &Path, name: &str, bytes: Vec<u8>) {
        let len = bytes.len() as u64;
        self.put(root.to_owned(), None, &root.join(name), len, Arc::new(MadeFile(bytes)));
    }

    pub(crate) fn finish(self) -> Archives {
        let mut archives = Archives::default();
        for (root, (tree, remote)) in self.trees {
            let tree = Arc::new(tree);
            let archive = Archive {
                real_root: root.clone(),
                root,
                scope: PathBuf::new(),
                bucket: remote.as_ref().map(|remote| remote.id),
                is_backup: false,
                tree: Box::new(move || tree.clone()),
            };
            match remote {
                Some(remote) => archives.buckets.push((archive.attach(), remote)),
                None => archives.tars.push(archive.attach()),
            }
        }
        archives
    }

    fn add_object(&mut self, file: &StoredFile, usage: Use) -> io::Result<()> {
        let (remote, listed) = self.listed(file)?;
        let number = hash(&listed);
        let object = Object::within(listed, number, remote.clone(), 0..file.bytes, usage);
        if usage == Use::Any && object.is_log() {
            let last = std::mem::replace(&mut self.last_log, Arc::downgrade(&object));
            last.upgrade().inspect(|last| last.set_next(&object));
        }
        self.put(remote.bucket.name().into(), Some(remote), &file.path, file.bytes, object);
        Ok(())
    }

    /// Each member in a bucket gets an object of its own, so that nothing is fetched ahead of its end.
    fn add_member(&mut self, member: &StoredFile, place: &InTar, usage: Use) -> io::Result<()> {
        let InTar { file, start, parts } = place;
        let stored_len = parts.iter().fold(0_u64, |sum, (_, len)| sum.saturating_add(*len));
        let (tar, remote) = if is_bucket(&file.path) {
            let (remote, listed) = self.listed(file)?;
            let state = FileState { len: listed.len, changed: listed.modified, modified: listed.modified };
            let span = *start..start.saturating_add(stored_len).min(file.bytes);
            let object = Object::within(listed, hash(&member.path), remote.clone(), span, usage);
            (Arc::new(TarFile::in_place(SourceFile::in_archive(object, state), None)?), Some(remote))
        } else if let Some(known) = self.local_tars.get(&file.path) {
            (known.clone(), None)
        } else {
            let tar = Arc::new(TarFile::in_place(file.open_on_disk()?, None)?);
            self.local_tars.insert(file.path.clone(), tar.clone());
            (tar, None)
        };
        let map = SparseMap { parts: parts.clone(), len: member.bytes, skipped: 0 };
        let extents = Extents::new(tar, *start, stored_len, map).map_err(io::Error::other)?;
        self.put(file.path.clone(), remote, &member.path, extents.len, Arc::new(extents));
        Ok(())
    }

    fn listed(&mut self, file: &StoredFile) -> io::Result<(Arc<Remote>, ListedObject)> {
        let (name, key) = split_address(file.path.to_str().unwrap_or(SCHEME));
        let remote = match self.remotes.get(name) {
            Some(known) => known.clone(),
            None => Arc::new(Remote::new(self.access.bucket(name)?, cache_in(&self.access.room))),
        };
        self.remotes.insert(name.to_owned(), remote.clone());
        let etag = if let Some(Version::Etag(etag)) = &file.version { Some(etag.clone()) } else { None };
        Ok((remote, ListedObject { etag, ..ListedObject::new(key.to_owned(), file.bytes) }))
    }

    fn put(
        &mut self,
        root: PathBuf,
        remote: Option<Arc<Remote>>,
        path: &Path,
        len: u64,
        content: Arc<dyn Content>,
    ) {
        let name = path.strip_prefix(&root).unwrap_or(path).to_owned();
        let device = hash(&root);
        let (tree, _) = self.trees.entry(root).or_insert_with(|| (Tree::new(device), remote));
        let file =
            File { number: hash(path), len, stored_len: len, modified: SystemTime::UNIX_EPOCH, content };
        tree.add_unlimited(&name, Member::File(file));
    }
}
