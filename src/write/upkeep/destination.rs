//! Checks directories into which commands write copies of a source. They must be new or empty, and outside of all data directories: a
//! broker doesn't start if its data directory contains a directory that is no partition.

use std::ffi::OsStr;
use std::io;
use std::path::{Component, Path, PathBuf};

use rustix::fs::{Access, AtFlags, CWD, accessat};
use rustix::io::Errno;

use crate::format::names::{self, FileType, PartitionDir, SegmentFile};
use crate::storage::files;

/// Why a command can't write to a directory.
#[derive(Debug, thiserror::Error)]
#[error("{}: {reason}", path.display())]
pub struct DestinationError {
    /// The refused directory.
    pub path: PathBuf,
    /// Explains why the directory is refused.
    pub reason: String,
}

/// Checks that `path` is new or empty, can be written to, and doesn't overlap with any of `sources` or another data directory. Creates nothing.
///
/// # Errors
/// If the directory can't be used.
pub fn check<P: AsRef<Path>>(path: &Path, sources: &[P]) -> Result<(), DestinationError> {
    let refuse = |reason: String| Err(DestinationError { path: path.to_owned(), reason });
    let real = match real_path(path) {
        Ok(real) => real,
        Err(error) => return refuse(error.to_string()),
    };
    for source in sources.iter().map(AsRef::as_ref) {
        let source = files::real(source);
        if real.starts_with(&source) || source.starts_with(&real) {
            return refuse(format!(
                "overlaps with the source {}: choose a directory outside of it",
                source.display()
            ));
        }
    }
    if let Some(above) = real.ancestors().find(|above| is_data_directory(above)) {
        return refuse(format!(
            "{} is a broker's data directory: choose a place outside of it",
            above.display()
        ));
    }
    if let Some(above) = real.ancestors().find(|above| above.join(names::BACKUP_MARK).exists()) {
        return refuse(format!("{} is a backup, which only `topicfs backup` writes to", above.display()));
    }
    if let Some(there) = real.ancestors().find(|above| above.exists()).filter(|there| there.is_dir())
        && let Err(error @ (Errno::ACCESS | Errno::PERM | Errno::ROFS)) =
            accessat(CWD, there, Access::WRITE_OK | Access::EXEC_OK, AtFlags::EACCESS)
    {
        return refuse(format!("{} can't be written to: {}", there.display(), io::Error::from(error)));
    }
    match files::read_dir(path).map(|mut entries| entries.next()) {
        Ok(None) => Ok(()),
        Ok(Some(_)) if path.join(UNFINISHED).exists() => refuse(
            "holds the output of an interrupted salvage: remove it, or choose a new directory".to_owned(),
        ),
        Ok(Some(_)) => refuse("is not empty: choose a new or empty directory".to_owned()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => refuse(error.to_string()),
    }
}

/// The name of a directory that stays in a new data directory until all files are written. No broker starts with it, since it is no
/// partition.
pub const UNFINISHED: &str = crate::format::names::UNFINISHED;

/// Whether `path` has a file that only data directories have, or is a partition's directory with a log in it.
fn is_data_directory(path: &Path) -> bool {
    let marks = [names::META_PROPERTIES, names::CLEAN_SHUTDOWN].into_iter();
    if marks.chain(names::OFFSET_CHECKPOINTS).any(|name| path.join(name).is_file()) {
        return true;
    }
    let is_partition = path.file_name().and_then(OsStr::to_str).and_then(PartitionDir::parse).is_some();
    let is_log = |file: SegmentFile| file.file_type == FileType::Log;
    is_partition
        && files::list(path)
            .is_ok_and(|mut entries| entries.any(|entry| entry.segment_file().is_some_and(is_log)))
}

/// The absolute path without links. The directory and its parents need not exist.
fn real_path(path: &Path) -> io::Result<PathBuf> {
    let path = std::path::absolute(path)?;
    let is_there = |path: &&Path| path.symlink_metadata().is_ok();
    let there = path.ancestors().find(is_there).unwrap_or(Path::new("/"));
    let missing = path.strip_prefix(there).unwrap_or(Path::new(""));
    if missing.components().any(|part| part == Component::ParentDir) {
        return Err(io::Error::other("has `..` after a directory that doesn't exist"));
    }
    Ok(there.canonicalize()?.join(missing))
}
