//! On a large topic, a question costs about its answer, or shows what it costs.

mod costs;
mod keys;
mod progress;
mod rate;
mod second_key;
mod typed_keys;

use std::fs::{self, File};
use std::path::Path;

use tempfile::TempDir;

use crate::common::mounted::wait_until;
use crate::common::process::{Process, Run, lossy};
use crate::common::script::shell;

/// A script that runs until it is dropped. Its output and its messages go to one file.
struct Running {
    script: String,
    process: Process,
    directory: TempDir,
}

impl Running {
    fn without_terminal(script: &str) -> Self {
        Self::start(script, "exec bash -c \"$SCRIPT\"")
    }

    fn on_terminal(script: &str) -> Self {
        Self::start(script, "SHELL=/bin/bash exec script -qfec \"stty cols 120; $SCRIPT\" /dev/null")
    }

    fn start(script: &str, starter: &str) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let output = File::create(directory.path().join("output")).unwrap();
        let mut command = shell("bash", directory.path(), starter);
        command.env("SCRIPT", script).stderr(output.try_clone().unwrap()).stdout(output);
        Self { script: script.to_owned(), process: command.start(), directory }
    }

    fn path(&self) -> &Path {
        self.directory.path()
    }

    fn output(&self) -> String {
        lossy(&fs::read(self.path().join("output")).unwrap())
    }

    /// Returns the output once it has `text`.
    #[track_caller]
    fn wait_for(&mut self, text: &str) -> String {
        wait_until(&format!("{text:?} from {}", self.script), || {
            self.process.has_ended() || self.output().contains(text)
        });
        let output = self.output();
        assert!(output.contains(text), "no {text:?} from {}: {output:.2000}", self.script);
        output
    }

    /// Returns the output of a script that has to succeed.
    #[track_caller]
    fn finish(mut self) -> String {
        assert!(self.process.end().success(), "{:.2000}", self.output());
        self.output()
    }
}

/// Returns the bytes of the first size after `prefix`, such as `1.50 GiB`.
#[track_caller]
fn size_after(prefix: &str, text: &str) -> f64 {
    let (_, rest) = text.split_once(prefix).unwrap_or_else(|| panic!("no {prefix:?} in {text:.2000}"));
    let (number, unit) = rest.split_once(' ').unwrap();
    let power = ["B", "KiB", "MiB", "GiB", "TiB"].iter().position(|name| unit.starts_with(name)).unwrap();
    number.parse::<f64>().unwrap() * 1024_f64.powi(power as i32)
}
