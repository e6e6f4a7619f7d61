//! Runs the scripts of the matrix.

use std::env;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};

use crate::common::mounted::{has, interruptible, skip};

/// The directory with the `coreutils` binary of uutils: `TOPICFS_UUTILS`, or a directory in `PATH`.
fn uutils() -> Option<PathBuf> {
    let given = env::var_os("TOPICFS_UUTILS").map(PathBuf::from);
    let path = env::var_os("PATH").unwrap_or_default();
    let mut directories = given.into_iter().chain(env::split_paths(&path));
    directories.find(|directory| directory.join("coreutils").is_file())
}

/// Whether a program is installed; `coreutils` means the one of uutils. If not, the test is reported as
/// skipped.
pub fn is_installed(program: &str) -> bool {
    if program != "coreutils" {
        return has(program);
    }
    let found = uutils().is_some();
    if !found {
        skip("uutils are not installed: name a directory that has `coreutils` in TOPICFS_UUTILS");
    }
    found
}

/// `PATH` for the scripts, with uutils at the end.
pub fn path() -> OsString {
    let path = env::var_os("PATH").unwrap_or_default();
    env::join_paths(env::split_paths(&path).chain(uutils())).expect("a path")
}

/// Runs a script in `directory`. `$f` is `file`, `$p` is the same file below `plain`, and `$w` is an empty
/// directory. The script is killed after ten minutes.
pub fn run(script: &str, directory: &Path, file: &str, plain: &Path) -> Output {
    let scratch = tempfile::tempdir().expect("temporary directory");
    interruptible("timeout")
        .args(["-s", "KILL", "600", "sh", "-c", script])
        .current_dir(directory)
        .env("f", file)
        .env("p", plain.join(file))
        .env("w", scratch.path())
        .env("LC_ALL", "C")
        .env("PATH", path())
        .stdin(Stdio::null())
        .output()
        .expect("sh can be started")
}

/// Status and output of a program, shortened for assertion messages.
pub fn describe_output(output: &Output) -> String {
    let text = |bytes: &[u8]| String::from_utf8_lossy(&bytes[..bytes.len().min(500)]).into_owned();
    format!("{}: {}{}", output.status, text(&output.stdout), text(&output.stderr))
}
