//! The directories in which a user's programs keep their files, by the XDG rules.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// Returns topicfs's directory for files that can be made again. `None` without `HOME`.
pub(crate) fn cache() -> Option<PathBuf> {
    if !rustix::process::geteuid().is_root() {
        return own_directory("XDG_CACHE_HOME", ".cache");
    }
    // After `sudo -E`, `XDG_CACHE_HOME` names the calling user's directory. That user could replace root's cache there.
    let chosen =
        absolute("XDG_CACHE_HOME").filter(|parent| is_roots(parent)).map(|parent| parent.join("topicfs"));
    Some(chosen.filter(|own| is_roots(own)).unwrap_or_else(|| "/var/cache/topicfs".into()))
}

/// Whether only root can write to a directory, or create it if it is missing.
fn is_roots(directory: &Path) -> bool {
    let nearest = directory.ancestors().find_map(|path| path.metadata().ok());
    nearest.is_some_and(|found| found.uid() == 0 && found.mode() & 0o022 == 0)
}

/// Returns topicfs's directory for logs and for the state of copies. `None` without `HOME`.
pub(crate) fn state() -> Option<PathBuf> {
    own_directory("XDG_STATE_HOME", ".local/state")
}

fn own_directory(variable: &str, below_home: &str) -> Option<PathBuf> {
    Some(absolute(variable).or_else(|| Some(absolute("HOME")?.join(below_home)))?.join("topicfs"))
}

fn absolute(variable: &str) -> Option<PathBuf> {
    std::env::var_os(variable).map(PathBuf::from).filter(|path| path.is_absolute())
}
