//! Runs programs, and ends them with the test, also if the test fails.

use std::fs;
use std::io::{Read, Write};
use std::ops::{Deref, DerefMut};
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Output, Stdio};

use super::mounted::{signal, wait_until};

/// Ways to run a command. All of them panic if it can't be started.
pub trait Run {
    fn start(&mut self) -> Process;

    /// Returns the exit code, the output and the messages.
    fn outcome(&mut self) -> (i32, String, String);

    /// Returns the output of a command that must end with status 0.
    fn succeed(&mut self) -> String;

    /// Runs the command with this standard input.
    fn feed(&mut self, input: impl AsRef<[u8]>) -> Output;
}

impl Run for Command {
    fn start(&mut self) -> Process {
        Process(self.spawn().unwrap_or_else(|error| panic!("{self:?}: {error}")))
    }

    fn outcome(&mut self) -> (i32, String, String) {
        let output = self.output().unwrap_or_else(|error| panic!("{self:?}: {error}"));
        let code = output.status.code().unwrap_or_else(|| panic!("{self:?}: {output:?}"));
        (code, lossy(&output.stdout), lossy(&output.stderr))
    }

    #[track_caller]
    fn succeed(&mut self) -> String {
        let (code, output, said) = self.outcome();
        assert_eq!(code, 0, "{self:?}: {output}{said}");
        output
    }

    fn feed(&mut self, input: impl AsRef<[u8]>) -> Output {
        let mut process = self.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).start();
        // The process may exit before it reads its input.
        let _ = process.stdin.take().expect("a pipe").write_all(input.as_ref());
        process.output()
    }
}

/// Converts the output of a program to text. Invalid UTF-8 is replaced.
pub fn lossy(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// A child process. Dropping it kills the process and its descendants.
#[derive(Debug)]
pub struct Process(Child);

impl Process {
    /// Sends a signal, by name or number.
    pub fn signal(&self, name: &str) {
        assert!(signal(&self.id().to_string(), name), "the process has ended before signal {name}");
    }

    pub fn has_ended(&mut self) -> bool {
        self.try_wait().expect("it is a child").is_some()
    }

    /// Waits for the process to end. Panics if it hangs.
    #[track_caller]
    pub fn end(&mut self) -> ExitStatus {
        wait_until("the process ends", || self.has_ended());
        self.wait().expect("it has ended")
    }

    /// Reads the pipes to their ends, and waits for the process. Its messages must fit into their pipe.
    pub fn output(&mut self) -> Output {
        fn drain(pipe: Option<impl Read>) -> Vec<u8> {
            let mut bytes = Vec::new();
            pipe.map(|mut pipe| pipe.read_to_end(&mut bytes)).transpose().expect("a pipe can be read");
            bytes
        }
        let (stdout, stderr) = (drain(self.stdout.take()), drain(self.stderr.take()));
        Output { status: self.end(), stdout, stderr }
    }

    /// Reads a file of the process in `/proc`. The text is empty if the process is gone.
    pub fn proc_file(&self, name: &str) -> String {
        fs::read_to_string(format!("/proc/{}/{name}", self.id())).unwrap_or_default()
    }

    pub fn has_open(&self, file: &Path) -> bool {
        let mut descriptors = fs::read_dir(format!("/proc/{}/fd", self.id())).into_iter().flatten().flatten();
        descriptors.any(|descriptor| fs::read_link(descriptor.path()).is_ok_and(|path| path == file))
    }
}

impl Deref for Process {
    type Target = Child;

    fn deref(&self) -> &Child {
        &self.0
    }
}

impl DerefMut for Process {
    fn deref_mut(&mut self) -> &mut Child {
        &mut self.0
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if self.has_ended() {
            return;
        }
        // A process group would miss programs with a session of their own, such as those that `script` starts.
        let descendants = descendants(&self.id().to_string());
        let _ = self.kill();
        for descendant in descendants {
            signal(&descendant, "KILL");
        }
        // After a failure, the process may be stuck in a mount that is yet to be dropped.
        if !std::thread::panicking() {
            self.end();
        }
    }
}

/// Returns the ids of the children of a process, and those of their descendants.
fn descendants(process: &str) -> Vec<String> {
    let threads = fs::read_dir(format!("/proc/{process}/task")).into_iter().flatten().flatten();
    let children: String =
        threads.filter_map(|thread| fs::read_to_string(thread.path().join("children")).ok()).collect();
    children
        .split_whitespace()
        .flat_map(|child| [vec![child.to_owned()], descendants(child)].concat())
        .collect()
}

#[test]
fn dropping_a_process_ends_descendants_that_ignore_signals_and_have_their_own_session() {
    let script = "trap '' HUP TERM; setsid sh -c 'echo $$; exec sleep 600' & wait";
    let mut process = Command::new("sh").args(["-c", script]).stdout(Stdio::piped()).start();
    let mut lines = std::io::BufRead::lines(std::io::BufReader::new(process.stdout.take().unwrap()));
    let program = format!("/proc/{}/exe", lines.next().unwrap().unwrap());
    assert!(fs::read_link(&program).is_ok());
    drop(process);
    wait_until("the descendant ends", || fs::read_link(&program).is_err());
}
