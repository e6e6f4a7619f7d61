//! Runs shell scripts that use topicfs.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use tempfile::TempDir;

use super::mounted::interruptible;
use super::process::Run;
use super::users;

/// Prepares a script to run in `directory`, where `topicfs` is the binary and has a cache of its own.
pub fn shell(program: &str, directory: &Path, script: &str) -> Command {
    let is_fixture = directory.iter().any(|part| part.as_encoded_bytes().starts_with(b"fixtures-"));
    assert!(!is_fixture, "the cache of an ordinary user would change fixtures that other tests read");
    let binaries = Path::new(env!("CARGO_BIN_EXE_topicfs")).parent().expect("a directory");
    let path = format!("{}:{}", binaries.display(), std::env::var("PATH").expect("PATH"));
    let mut command = interruptible(program);
    command.args(["-c", &format!("umask 022; {script}")]).current_dir(directory).stdin(Stdio::null());
    command.env("PATH", path).env("XDG_CACHE_HOME", directory.join("cache"));
    command.env("XDG_STATE_HOME", directory.join("state")).env("LC_ALL", "C").env_remove("RUST_LOG");
    command
}

/// Prepares a script for the POSIX shell.
pub fn sh(directory: &Path, script: &str) -> Command {
    shell("sh", directory, script)
}

/// Runs a script with bash. Returns the exit code, the output and the messages.
pub fn bash(directory: &Path, script: &str) -> (i32, String, String) {
    shell("bash", directory, script).outcome()
}

/// Returns a new directory in which a bash script has run without an error.
pub fn made_by(script: &str) -> TempDir {
    let directory = tempfile::tempdir().expect("temporary directory");
    shell("bash", directory.path(), &format!("set -e; {script}")).succeed();
    directory
}

/// A directory that all users may enter, in which scripts run.
pub struct Scripts(TempDir);

impl Scripts {
    pub fn new() -> Self {
        Self(users::open_directory())
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// Returns the exit status, and the output followed by the messages.
    pub fn run(&self, script: &str) -> (i32, String) {
        let (code, output, said) = sh(self.0.path(), script).outcome();
        (code, output + &said)
    }

    /// Returns the output of a script that must end with status 0.
    pub fn succeed(&self, script: &str) -> String {
        sh(self.0.path(), script).succeed()
    }
}
