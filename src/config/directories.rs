//! The directories in which a user's programs keep their files, by the XDG rules.

use std::path::PathBuf;

/// Returns topicfs's directory for files that can be made again. `None` without `HOME`.
pub(crate) fn cache() -> Option<PathBuf> {
    own_directory("XDG_CACHE_HOME", ".cache")
}

/// Returns topicfs's directory for logs and for the state of copies. `None` without `HOME`.
pub(crate) fn state() -> Option<PathBuf> {
    own_directory("XDG_STATE_HOME", ".local/state")
}

fn own_directory(variable: &str, below_home: &str) -> Option<PathBuf> {
    let absolute = |name: &str| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    Some(absolute(variable).or_else(|| Some(absolute("HOME")?.join(below_home)))?.join("topicfs"))
}
