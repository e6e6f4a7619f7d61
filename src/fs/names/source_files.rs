//! Finds the files of a partition in the source, which `segments/` and `dump/` show.

use std::ffi::{OsStr, OsString};
use std::io::ErrorKind;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;

use crate::fs::call::Call;
use crate::fs::error::FsError;
use crate::fs::names::node::PartitionKey;
use crate::log::LogError;
use crate::log::source::Origin;
use crate::storage::files;

pub(crate) fn path_of(call: &Call<'_>, key: &PartitionKey, name: &OsStr) -> Result<PathBuf, FsError> {
    let view = call.view(key)?;
    Ok(view.partition.origin.directory_of_files().ok_or(FsError::NotFound)?.join(name))
}

/// Returns the path and the metadata of a regular file in a partition.
pub(crate) fn find(
    call: &Call<'_>,
    key: &PartitionKey,
    name: &OsStr,
) -> Result<(PathBuf, files::Stat), FsError> {
    if name.as_bytes().contains(&b'/') {
        return Err(FsError::NotFound);
    }
    let view = call.view(key)?;
    let path = path_of(call, key, name)?;
    if !belongs(&view.partition.origin, name) {
        return Err(FsError::NotFound);
    }
    let meta = files::lstat(&path).map_err(|source| match source.kind() {
        ErrorKind::NotFound | ErrorKind::InvalidFilename | ErrorKind::InvalidInput => FsError::NotFound,
        _ => FsError::Source { path: path.display().to_string(), source },
    })?;
    if meta.is_file() { Ok((path, meta)) } else { Err(FsError::NotFound) }
}

/// Returns the sorted names of a partition's files.
pub(super) fn names(call: &Call<'_>, key: &PartitionKey) -> Result<Vec<OsString>, FsError> {
    let view = call.view(key)?;
    let directory = view.partition.origin.directory_of_files().ok_or(FsError::NotFound)?;
    let entries = files::read_dir(directory)
        .and_then(Iterator::collect::<std::io::Result<Vec<_>>>)
        .map_err(|source| LogError::io(directory, "list", source))?;
    let names = entries.iter().map(files::Entry::file_name);
    let mut names: Vec<_> = names.filter(|name| belongs(&view.partition.origin, name)).collect();
    names.sort_unstable();
    Ok(names)
}

/// Whether a file belongs to the source. All files of a partition's directory do. If SOURCE is a single segment, only
/// files with the same name before the first dot do.
pub(crate) fn belongs(origin: &Origin, name: &OsStr) -> bool {
    let Origin::File(file) = origin else { return true };
    let stem = |name: &OsStr| name.as_bytes().split(|byte| *byte == b'.').next().map(<[u8]>::to_vec);
    file.file_name().is_some_and(|own| stem(own) == stem(name))
}
