//! Programs that keep reading while a file grows. Their output goes to files.

use std::fs::{self, File};
use std::io::{Read, Seek, SeekFrom};
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};

use super::mounted::interruptible;
use super::process::{Process, Run};

/// Reads in a loop and sleeps when there is nothing new, like a script that waits for more data.
const LOOP: &str = "
import os, sys, time
file = os.open(sys.argv[1], os.O_RDONLY)
while True:
    piece = os.read(file, 1 << 16)
    if piece:
        os.write(1, piece)
    else:
        time.sleep(0.05)
";

/// Waits with `poll` before each read, like an event loop.
const POLL: &str = "
import os, select, sys
file = os.open(sys.argv[1], os.O_RDONLY)
poll = select.poll()
poll.register(file, select.POLLIN)
while True:
    poll.poll()
    piece = os.read(file, 1 << 16)
    if not piece:
        sys.exit('the end')
    os.write(1, piece)
";

/// The program that reads the file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Program {
    /// GNU `tail -f`.
    Tail,
    /// GNU `tail -F`.
    TailByName,
    /// busybox's `tail -f`.
    Busybox,
    /// A Python loop that sleeps when there is nothing new.
    Loop,
    /// `cat`.
    Cat,
    /// A Python loop that waits with `poll`.
    Poll,
}

impl Program {
    fn command(self) -> &'static [&'static str] {
        match self {
            Self::Tail => &["tail", "-n", "+1", "-s", "0.1", "-f"],
            Self::TailByName => &["tail", "-n", "+1", "-s", "0.1", "-F"],
            Self::Busybox => &["busybox", "tail", "-n", "+1", "-f"],
            Self::Loop => &["python3", "-c", LOOP],
            Self::Cat => &["cat"],
            Self::Poll => &["python3", "-c", POLL],
        }
    }
}

/// A running program.
#[derive(Debug)]
pub struct Reader {
    child: Process,
    out: PathBuf,
    err: PathBuf,
    /// Program and file, for assertion messages.
    pub name: String,
}

impl Reader {
    /// Starts a program that reads `file`. Its output and its errors go to two new files in `directory`.
    pub fn start(by: Program, file: &Path, directory: &Path) -> Self {
        let number = fs::read_dir(directory).expect("a directory").count();
        let [out, err] = ["out", "err"].map(|kind| directory.join(format!("{number}-{kind}")));
        let [to_out, to_err] = [&out, &err].map(|path| File::create(path).expect("a file can be made"));
        let words = by.command();
        let child = interruptible(words[0])
            .args(&words[1..])
            .arg(file)
            .stdin(Stdio::null())
            .stdout(to_out)
            .stderr(to_err)
            .start();
        Self { child, out, err, name: format!("{by:?} {}", file.display()) }
    }

    pub fn output(&self) -> Vec<u8> {
        fs::read(&self.out).expect("its output")
    }

    /// The size of the output so far.
    pub fn len(&self) -> u64 {
        fs::metadata(&self.out).expect("its output").len()
    }

    /// The last `kib` KiB of the output.
    pub fn last(&self, kib: u64) -> Vec<u8> {
        let mut file = File::open(&self.out).expect("its output");
        file.seek(SeekFrom::Start(self.len().saturating_sub(kib << 10))).expect("it can be sought");
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes).expect("it can be read");
        bytes
    }

    pub fn has_open(&self, file: &Path) -> bool {
        self.child.has_open(file)
    }

    /// The program's standard error.
    pub fn stderr(&self) -> String {
        fs::read_to_string(&self.err).expect("its messages")
    }

    /// The exit status, if the program has ended.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().expect("a child of ours")
    }

    /// Ends the program with a signal. Returns `None` if it had already ended.
    pub fn end(&mut self, signal: i32) -> Option<ExitStatus> {
        if self.ended().is_some() {
            return None;
        }
        self.child.signal(&signal.to_string());
        let status = self.child.end();
        assert!(status.signal() == Some(signal) || status.code().is_some(), "{}: {status}", self.name);
        Some(status)
    }
}
