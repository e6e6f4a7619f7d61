//! Gives the files of a backup their names in a directory, also on shares that lack some of a disk's abilities.
//!
//! New files get the owner of the backup. Otherwise one run as root would lock that user out.

use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

use tempfile::TempPath;

use crate::archive::backup::names;
use crate::storage::files::directory_of;
use crate::storage::files::disk::give_to_owner;

/// The end of each refusal of a store.
pub(crate) const SINGLE_WRITER_ADVICE: &str =
    "If runs never overlap, add --single-writer. Two runs at once could then destroy the backup";

/// The type that `statfs` reports for FUSE.
const FUSE_MAGIC: rustix::fs::FsWord = 0x6573_5546;

/// Who may write to a backup at the same time.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Writers {
    /// The store has to refuse a name that is taken.
    #[default]
    Many,
    /// The user has promised that runs never overlap.
    Single,
}

/// The directory of a backup.
#[derive(Clone, Copy)]
pub(super) struct Directory<'a> {
    pub(super) root: &'a Path,
    pub(super) writers: Writers,
}

impl Directory<'_> {
    pub(super) fn draft_in(self, directory: &Path) -> io::Result<(File, TempPath)> {
        self.create_all(directory)?;
        let (file, path) = tempfile::Builder::new().prefix(names::DRAFT).tempfile_in(directory)?.into_parts();
        give_to_owner(&path);
        Ok((file, path))
    }

    /// Makes a draft of `bytes` bytes durable under the name `path`.
    pub(super) fn publish(self, (file, draft): (File, TempPath), bytes: u64, path: &Path) -> io::Result<()> {
        file.sync_data()?;
        // A mounted bucket uploads a file when it is closed.
        drop(file);
        self.create_all(directory_of(path))?;
        match self.writers {
            Writers::Many => {
                draft.persist_noclobber(path).map_err(|failed| explain_naming(failed.error, &failed.path))?;
            }
            Writers::Single if fs::metadata(&draft)?.len() == bytes => draft.persist(path)?,
            Writers::Single => return Err(io::Error::other("the file system has not stored the whole file")),
        }
        self.sync(directory_of(path))
    }

    /// Creates a directory and those above it, each durably.
    fn create_all(self, path: &Path) -> io::Result<()> {
        if path.is_dir() {
            return Ok(());
        }
        if path.parent().is_some_and(|above| !above.as_os_str().is_empty()) {
            self.create_all(directory_of(path))?;
        }
        match DirBuilder::new().recursive(true).mode(0o700).create(path) {
            // The caller would take this kind for a file that is published already.
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {
                return Err(ErrorKind::NotADirectory.into());
            }
            created => created?,
        }
        if !self.root.starts_with(path) {
            give_to_owner(path);
        }
        self.sync(directory_of(path))
    }

    fn sync(self, directory: &Path) -> io::Result<()> {
        match File::open(directory)?.sync_all() {
            Err(error) if is_unsupported(&error) && self.writers == Writers::Single => Ok(()),
            synced => synced.map_err(|error| {
                explain(error, "can't sync a directory, so a power cut may cost the newest run")
            }),
        }
    }
}

fn is_unsupported(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(libc::EINVAL | libc::ENOSYS | libc::EOPNOTSUPP | libc::EPERM))
}

/// Some FUSE file systems, such as older versions of `rclone mount`, answer a hard link with EIO. On a disk that means damage.
fn explain_naming(error: io::Error, draft: &Path) -> io::Error {
    const LACK: &str = "neither hard links nor a rename that refuses to overwrite";
    let is_fuse = || rustix::fs::statfs(draft).is_ok_and(|found| found.f_type == FUSE_MAGIC);
    if error.raw_os_error() == Some(libc::EIO) && is_fuse() {
        return io::Error::other(format!(
            "the file system has failed, or has {LACK} ({error}). {SINGLE_WRITER_ADVICE}"
        ));
    }
    explain(error, &format!("has {LACK}"))
}

fn explain(error: io::Error, lack: &str) -> io::Error {
    if !is_unsupported(&error) {
        return error;
    }
    io::Error::other(format!("the file system {lack} ({error}). {SINGLE_WRITER_ADVICE}"))
}
