//! Describes a file of the source, on a disk or in an [`attached`] archive.

use std::io;
use std::path::Path;

use crate::storage::files::attached;
use crate::storage::files::identity::Stat;

/// Follows symbolic links. A link in an archive leads nowhere.
///
/// # Errors
/// If there is no such file, or the system call fails.
pub(crate) fn stat(path: &Path) -> io::Result<Stat> {
    match attached::locate(path) {
        Some(place) => place.stat().and_then(|stat| match stat.is_symlink() {
            true => Err(io::Error::new(io::ErrorKind::NotFound, "a link in an archive is not followed")),
            false => Ok(stat),
        }),
        None => std::fs::metadata(path).map(|metadata| Stat::from(&metadata)),
    }
}

/// Like [`stat`], but describes a symbolic link itself.
///
/// # Errors
/// As for [`stat`].
pub(crate) fn lstat(path: &Path) -> io::Result<Stat> {
    match attached::locate(path) {
        Some(place) => place.stat(),
        None => std::fs::symlink_metadata(path).map(|metadata| Stat::from(&metadata)),
    }
}

pub(crate) fn exists(path: &Path) -> bool {
    stat(path).is_ok()
}

pub(crate) fn is_file(path: &Path) -> bool {
    stat(path).is_ok_and(|stat| stat.is_file())
}

pub(crate) fn is_dir(path: &Path) -> bool {
    stat(path).is_ok_and(|stat| stat.is_dir())
}
