//! Runs topicfs as root and as an ordinary user.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;

use tempfile::TempDir;

use super::mounted::{has, skip};
use super::process::Run;

/// The user `nobody`, who owns no files and is only in a group of their own.
pub const NOBODY: u32 = 65534;

/// The users that this process can run commands as: root and `nobody`, or only itself if it is not root.
pub fn users() -> Vec<u32> {
    match own_uid() {
        0 if has("setpriv") => vec![0, NOBODY],
        0 => vec![0],
        own => {
            skip("needs root to test root as well");
            vec![own]
        }
    }
}

pub fn own_uid() -> u32 {
    fs::metadata("/proc/self").expect("/proc").uid()
}

/// A command that runs as `user`, in the group with the same number and no others.
pub fn command_as(user: u32, program: impl AsRef<Path>) -> Command {
    let program = program.as_ref();
    let mut command = if user == own_uid() {
        Command::new(program)
    } else {
        let id = user.to_string();
        let mut command = Command::new("setpriv");
        command.args(["--reuid", &id, "--regid", &id, "--clear-groups", "--"]).arg(program);
        command
    };
    command.env_remove("RUST_LOG").env_remove("NOTIFY_SOCKET").env_remove("SUDO_UID").stdin(Stdio::null());
    command
}

pub fn topicfs_as(user: u32) -> Command {
    command_as(user, binary())
}

/// A copy of the binary that all users can reach.
fn binary() -> &'static Path {
    static COPY: OnceLock<(TempDir, PathBuf)> = OnceLock::new();
    let (_, path) = COPY.get_or_init(|| {
        let directory = open_directory();
        let path = directory.path().join("topicfs");
        // If this process wrote the copy, a child of another test could inherit the descriptor ("text file busy").
        Command::new("cp").arg(env!("CARGO_BIN_EXE_topicfs")).arg(&path).succeed();
        (directory, path)
    });
    path
}

pub fn open_directory() -> TempDir {
    let directory = tempfile::tempdir().expect("temporary directory");
    fs::set_permissions(directory.path(), Permissions::from_mode(0o755)).expect("mode can be set");
    directory
}
