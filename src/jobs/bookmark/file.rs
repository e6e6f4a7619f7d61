//! The file of a bookmark. `docs/development/internals-sources.md` describes the format, which later
//! releases have to read.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};
use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;
use serde::{Deserialize, Serialize};

use crate::archive::backup::topics::LastBatch;
use crate::format::unicode;
use crate::units::Offset;

pub(super) const VERSION: u32 = 1;
/// The bookmark of 100,000 partitions takes 30 MB.
const MAX_BYTES: u64 = 256 << 20;

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Content {
    pub(super) topicfs_bookmark: u32,
    /// The id of a cluster, or else the absolute SOURCE.
    pub(super) source: String,
    pub(super) selection: Vec<String>,
    pub(super) start: Option<String>,
    /// By names such as `orders/0`.
    pub(super) partitions: BTreeMap<String, Mark>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Mark {
    /// All chosen records below this offset are printed.
    pub(super) next: Offset,
    pub(super) isolation: String,
    pub(super) topic_id: Option<String>,
    pub(super) last_batch: Option<LastBatch>,
    /// Whether a run has reported that the source lacks the partition.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) gone: bool,
}

#[derive(Deserialize)]
struct Version {
    topicfs_bookmark: u32,
}

/// A bookmark that no other process uses. The lock is a file of its own, since each write replaces the bookmark.
pub(super) struct LockedFile {
    pub(super) path: PathBuf,
    _lock: File,
}

impl LockedFile {
    pub(super) fn lock(path: &Path) -> anyhow::Result<Self> {
        // A symbolic link must not be replaced.
        let path = if path.is_symlink() { path.canonicalize() } else { std::path::absolute(path) }?;
        if let Ok(found) = path.metadata() {
            ensure!(
                found.is_file() && found.len() <= MAX_BYTES,
                "this is not a bookmark file; choose a new file name"
            );
        }
        let lock = File::options().append(true).create(true).open(beside(&path, ".lock"))?;
        match flock(&lock, FlockOperation::NonBlockingLockExclusive) {
            Err(Errno::WOULDBLOCK) => bail!("another process is using it"),
            locked => locked.context("locking it")?,
        }
        Ok(Self { path, _lock: lock })
    }

    /// Returns `None` for a missing file, and for an empty one as `mktemp` makes it.
    pub(super) fn read(&self) -> anyhow::Result<Option<Content>> {
        let bytes = match fs::read(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Ok(bytes) if bytes.is_empty() => return Ok(None),
            read => read?,
        };
        let json = unicode::decode(&bytes)?;
        let Version { topicfs_bookmark } =
            serde_json::from_str(&json).context("this is not a bookmark file, or it is corrupt")?;
        ensure!(
            topicfs_bookmark == VERSION,
            "its format {topicfs_bookmark} needs a later release of topicfs"
        );
        serde_json::from_str(&json).context("the file is corrupt")
    }

    /// After a crash, the file has the old or the new content.
    pub(super) fn write(&self, content: &Content) -> io::Result<()> {
        let unfinished = beside(&self.path, ".topicfs-new");
        // A killed process may have left it. If it can't be removed, creating it fails.
        let _ = fs::remove_file(&unfinished);
        let mut file = File::create_new(&unfinished)?;
        if let Ok(old) = self.path.metadata() {
            file.set_permissions(old.permissions())?;
        }
        file.write_all((serde_json::to_string_pretty(content)? + "\n").as_bytes())?;
        file.sync_all()?;
        fs::rename(&unfinished, &self.path)?;
        self.path.parent().map_or(Ok(()), |directory| File::open(directory)?.sync_all())
    }
}

fn beside(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}
