//! Creates the directories that get data from a source, such as a quarantine.

use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use anyhow::Context as _;

use crate::storage::files::access::Access;
use crate::write::upkeep::destination;

/// Creates a directory for data from the data directories `sources`. It may exist if it is empty. A new
/// directory is not accessible to users who can't access the first source. Without one, it is private.
///
/// # Errors
/// If the directory is not empty, or lies inside a data directory.
pub(crate) fn create_empty_directory(what: &str, path: &Path, sources: &[PathBuf]) -> anyhow::Result<()> {
    check_empty_directory(what, path, sources)?;
    let explain = || format!("{what} {}", path.display());
    if !path.is_dir() {
        let mode = if sources.is_empty() { 0o700 } else { 0o777 };
        DirBuilder::new().recursive(true).mode(mode).create(path).with_context(explain)?;
        let around = sources.first().map(|source| Access::below_all(source)).transpose();
        around
            .and_then(|access| access.map_or(Ok(()), |access| access.narrow(path)))
            .with_context(explain)?;
    }
    Ok(())
}

/// For dry runs: makes the checks of [`create_empty_directory`].
///
/// # Errors
/// If the directory is not empty, lies inside a data directory, or can't be written to.
pub(crate) fn check_empty_directory(what: &str, path: &Path, sources: &[PathBuf]) -> anyhow::Result<()> {
    destination::check(path, sources).context(what.to_owned())
}
