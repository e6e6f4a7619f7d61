//! Runs topicfs with a temporary home directory and an empty environment.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

use crate::common::mounted::interruptible;
use crate::common::process::Run;

/// The value of the first record that the driver's `produce` writes, as a line.
pub const RECORD: &str = "more 0\n";

/// The driver's records are years old, so a broker would delete them half a minute after its start.
pub const KEEP: &str = "retention.ms=-1";

pub struct User {
    home: TempDir,
    /// The whole environment, apart from the directories.
    pub variables: Vec<(&'static str, String)>,
    /// The words in front of topicfs, such as `unshare --net`.
    pub prefix: Vec<&'static str>,
}

impl User {
    pub fn new() -> Self {
        Self { home: tempfile::tempdir().unwrap(), variables: Vec::new(), prefix: Vec::new() }
    }

    pub fn home(&self) -> &Path {
        self.home.path()
    }

    pub fn read(&self, name: &str) -> String {
        fs::read_to_string(self.home().join(name)).unwrap()
    }

    /// Writes a file, in which `HOME/` becomes the home directory.
    pub fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.home().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, self.expand(text)).unwrap();
        path
    }

    pub fn expand(&self, text: &str) -> String {
        text.replace("HOME/", &format!("{}/", self.home().display()))
    }

    /// Prepares topicfs. No variable of this process reaches it, and it never asks a cloud's metadata for credentials.
    pub fn topicfs(&self) -> Command {
        let words = [&self.prefix[..], &[env!("CARGO_BIN_EXE_topicfs")]].concat();
        let mut command = interruptible(words[0]);
        command.args(&words[1..]).current_dir(self.home()).env_clear();
        command.env("HOME", self.home()).env("XDG_RUNTIME_DIR", self.home());
        command.env("PATH", format!("{}/bin:{}", self.home().display(), std::env::var("PATH").unwrap()));
        command.env("AWS_EC2_METADATA_DISABLED", "true").envs(self.variables.clone());
        command
    }

    /// Runs `topicfs cat`. Returns the exit code, the output and the messages.
    pub fn cat(&self, words: &[&str]) -> (i32, String, String) {
        let cache = tempfile::tempdir().unwrap();
        let option = format!("cache_dir={}", cache.path().display());
        self.topicfs().args(["cat", "-o", &option]).args(words).outcome()
    }

    /// Checks that these arguments read the record of the topic `t`, without a message.
    #[track_caller]
    pub fn reads(&self, words: &[&str]) {
        assert_eq!(
            self.cat(&[words, &["t/0/log"]].concat()),
            (0, RECORD.to_owned(), String::new()),
            "{words:?}"
        );
    }

    /// Checks that these arguments fail for this cause. Every secret of the tests has the word `secret` after a dash.
    #[track_caller]
    pub fn fails(&self, words: &[&str], cause: &str) -> String {
        let (code, output, said) = self.cat(&[words, &["t/0/log"]].concat());
        assert!(code == 2 && output.is_empty() && said.contains(cause), "{words:?}: {code}: {output}{said}");
        assert!(!said.contains("-secret"), "{said}");
        said
    }
}
