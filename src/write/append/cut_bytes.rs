//! Copies bytes of a log into a directory that the user named, before they are cut from the log. The copy is durable first.

use std::path::{Path, PathBuf};

use crate::log::LogError;
use crate::storage::files;
use crate::storage::files::access::{self, Access};
use crate::storage::files::disk::{self, Disk};
use crate::units::Position;

/// Bytes per read and write.
const PIECE: usize = 1024 * 1024;

/// Bytes of a log, and the name of the file that will hold their copy.
#[derive(Debug)]
pub(in crate::write) struct CutBytes<'a> {
    /// The log that the bytes are in.
    pub(in crate::write) path: &'a Path,
    /// The position of the first byte in the log.
    pub(in crate::write) position: Position,
    pub(in crate::write) len: u64,
    /// The file name of the copy.
    pub(in crate::write) name: String,
}

/// Copies `pieces` to `to/<partition>/`, syncs them and returns that directory.
///
/// # Errors
/// If a log can't be read, or a copy can't be written or synced.
pub(in crate::write) fn save<'a>(
    disk: &dyn Disk,
    to: &Path,
    partition: &Path,
    pieces: impl Iterator<Item = CutBytes<'a>>,
) -> Result<PathBuf, LogError> {
    let directory = to.join(partition.file_name().unwrap_or_default());
    let is_new = match disk.create_directory(&directory) {
        Ok(()) => access::keep_private(&directory).map(|()| true)?,
        Err(error) if error.kind() == std::io::ErrorKind::AlreadyExists => false,
        Err(error) => return Err(disk::failed(&directory, "create", error)),
    };
    for piece in pieces {
        piece.copy(disk, &directory)?;
    }
    if is_new {
        give_access(partition, &directory)?;
    }
    for directory in [&*directory, to] {
        disk::sync_directory(disk, directory)?;
    }
    Ok(directory)
}

/// Gives a new file or directory the access of the one that it is copied from.
fn give_access(from: &Path, to: &Path) -> Result<(), LogError> {
    Access::of_copy(from, to).and_then(|access| access.give_to(to)).map_err(access::failed(to))
}

impl CutBytes<'_> {
    /// Copies the bytes. If a file with this name exists, the copy gets a number appended to its name.
    fn copy(&self, disk: &dyn Disk, directory: &Path) -> Result<(), LogError> {
        let more = (2..).map(|number| format!("{}.{number}", self.name));
        let free = std::iter::once(self.name.clone()).chain(more).find(|name| !directory.join(name).exists());
        let to = directory.join(free.as_ref().unwrap_or(&self.name));
        let temporary = disk::temporary(&to);
        let unreadable = |error| LogError::io(self.path, "read", error);
        let unwritable = |error| disk::failed(&temporary, "write", error);
        let from = files::open(self.path).map_err(unreadable)?;
        let copy = disk.open(&temporary).map_err(unwritable)?;
        copy.set_len(0).map_err(unwritable)?;
        // Before the first byte is written: only users who may read the log may read its copy.
        give_access(self.path, &temporary)?;
        let (mut piece, mut done) = (vec![0; PIECE], 0);
        while done < self.len {
            let most = usize::try_from(self.len - done).map_or(PIECE, |left| left.min(PIECE));
            let read =
                files::read_full(&from, &mut piece[..most], self.position.0 + done).map_err(unreadable)?;
            // Zeros stay a hole in the copy: preallocated logs can end in very many of them.
            if piece[..read].iter().any(|byte| *byte != 0) {
                disk::write_all(&*copy, &piece[..read], done).map_err(unwritable)?;
            }
            done += read as u64;
            if read < most {
                break;
            }
        }
        copy.set_len(done).map_err(unwritable)?;
        copy.sync().map_err(unwritable)?;
        disk.rename(&temporary, &to).map_err(|error| disk::failed(&to, "rename", error))
    }
}
