//! The table of archives whose members have paths, much like the system's table of mounts.
//!
//! While an archive is attached, the functions of [`files`](super) find `backup.tar/data/orders-0` or
//! `s3://bucket/data/orders-0` in it. So all code that reads Kafka's files works on archives too, and messages name a file
//! in a way that commands accept. [`archive`](crate::archive) opens archives, `tree` has their members,
//! and `stored` describes a file for another process.
//!
//! The table belongs to the process, because all layers name files by their paths alone. An archive leaves the table when its
//! `Catalog` is dropped.

pub(crate) mod stored;
pub(crate) mod tree;

use std::ffi::OsString;
use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use parking_lot::RwLock;
use rustix::fs::FileType;

use crate::storage::files::attached::stored::StoredFile;
use crate::storage::files::attached::tree::{Content, Tree};
use crate::storage::files::identity::Stat;

/// The oldest is first. An archive is detached when its last owner drops it.
static ATTACHED: RwLock<Vec<Weak<Archive>>> = RwLock::new(Vec::new());

/// A tar file, a prefix in a bucket, or a run of a backup.
pub(crate) struct Archive {
    /// The tar file or `s3://BUCKET`, as the user wrote it.
    pub(crate) root: PathBuf,
    /// The root without symbolic links.
    pub(crate) real_root: PathBuf,
    /// The path below the root that the user has named. A few files around it are known too.
    pub(crate) scope: PathBuf,
    /// Identifies the bucket that has the bytes. `None` if they are on this machine.
    pub(crate) bucket: Option<u64>,
    pub(crate) is_backup: bool,
    /// Returns the current members without waiting.
    pub(crate) tree: Box<dyn Fn() -> Arc<Tree> + Send + Sync>,
}

/// A path in an attached archive. The file need not exist.
#[derive(Debug)]
pub(crate) struct Place<'a> {
    pub(crate) archive: Arc<Archive>,
    /// The path below the archive's root.
    name: &'a Path,
}

/// Finds the archive that `path` lies in. Of several, it is the innermost and then the newest one.
pub(crate) fn locate(path: &Path) -> Option<Place<'_>> {
    let attached = ATTACHED.read();
    let places = attached.iter().filter_map(|archive| archive.upgrade()?.place_of(path));
    places.max_by_key(|place| {
        let is_named = place.is_named();
        (place.archive.real_root.components().count(), is_named, is_named || place.stat().is_ok())
    })
}

/// Whether reading the file at `path` takes requests to a bucket.
pub(crate) fn is_far(path: &Path) -> bool {
    locate(path).is_some_and(|place| place.archive.bucket.is_some())
}

/// Whether `path` lies in a run of a backup, which lacks the files that only a broker needs.
pub(crate) fn is_in_backup(path: &Path) -> bool {
    locate(path).is_some_and(|place| place.archive.is_backup)
}

/// Returns the tar file on this machine that `path` lies in.
pub(crate) fn tar_around(path: &Path) -> Option<PathBuf> {
    locate(path)
        .filter(|place| place.archive.bucket.is_none() && !place.archive.is_backup)
        .map(|place| place.archive.real_root.clone())
}

impl Archive {
    pub(crate) fn attach(self) -> Arc<Self> {
        let (archive, mut attached) = (Arc::new(self), ATTACHED.write());
        attached.retain(|other| other.strong_count() > 0);
        attached.push(Arc::downgrade(&archive));
        archive
    }

    pub(crate) fn place_of(self: Arc<Self>, path: &Path) -> Option<Place<'_>> {
        let name = path.strip_prefix(&self.root).or_else(|_| path.strip_prefix(&self.real_root)).ok()?;
        Some(Place { archive: self, name })
    }
}

impl fmt::Debug for Archive {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.root.join(&self.scope).fmt(f)
    }
}

impl Place<'_> {
    /// Whether the archive knows everything at and below this place.
    pub(crate) fn is_named(&self) -> bool {
        self.name.starts_with(&self.archive.scope)
    }

    pub(super) fn stat(&self) -> io::Result<Stat> {
        (self.archive.tree)().stat(self.name)
    }

    pub(super) fn open(&self) -> io::Result<(Arc<dyn Content>, Stat)> {
        (self.archive.tree)().open(self.name)
    }

    pub(super) fn list(&self) -> io::Result<Vec<(PathBuf, FileType)>> {
        (self.archive.tree)().list(self.name)
    }

    /// Returns the path without symbolic links.
    pub(super) fn real(&self) -> PathBuf {
        let mut real = self.archive.real_root.clone();
        real.extend(self.name);
        real
    }

    /// See [`Content::stored`].
    pub(crate) fn stored(&self) -> io::Result<Option<StoredFile>> {
        self.open()?.0.stored(&self.real())
    }

    /// See [`tree::Computed::opened_names`].
    pub(crate) fn opened_names(&self) -> Option<Vec<OsString>> {
        (self.archive.tree)().opened_names(self.name)
    }

    /// Tells why the file is incomplete, or why its last read has failed.
    pub(crate) fn fault(&self) -> Option<String> {
        self.open().ok()?.0.fault()
    }
}
