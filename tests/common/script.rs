//! Runs shell scripts that use topicfs, in a temporary directory.

use std::path::PathBuf;
use std::process::{Command, Stdio};

use tempfile::TempDir;

use super::{sample, users};

/// A directory that all users may enter, in which scripts run.
pub struct Scripts(TempDir);

impl Scripts {
    pub fn new() -> Self {
        Self(users::open_directory())
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    pub fn shell(&self, script: &str) -> Command {
        let mut command = sample::shell(&format!("umask 022; {script}"), self.0.path());
        command.env_remove("RUST_LOG").stdin(Stdio::null());
        command
    }

    /// Returns the exit status, and the output followed by the messages.
    pub fn run(&self, script: &str) -> (i32, String) {
        let output = self.shell(script).output().expect("sh runs");
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        (output.status.code().expect("no signal"), text)
    }

    /// Returns the output of a script that must end with status 0.
    pub fn succeed(&self, script: &str) -> String {
        let output = self.shell(script).output().expect("sh runs");
        assert!(output.status.success(), "{script}: {output:?}");
        String::from_utf8_lossy(&output.stdout).into_owned()
    }
}
