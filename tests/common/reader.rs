//! A program that reads from a mount during a test, with its output so far.

use std::io::Read;
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::Arc;

use parking_lot::Mutex;

use super::mounted::{interruptible, wait_until};
use super::process::{Process, Run, lossy};

/// A running program. When this is dropped, the program and all its children are killed.
#[derive(Debug)]
pub struct Reader {
    process: Process,
    file: PathBuf,
    printed: Arc<Mutex<Vec<u8>>>,
    said: Arc<Mutex<Vec<u8>>>,
}

impl Reader {
    /// Starts a program; `words` are its name and arguments, and `file` is the last argument.
    pub fn start(words: &[&str], file: &Path) -> Self {
        Self::spawn(interruptible(words[0]).args(&words[1..]).arg(file), file)
    }

    /// Starts a shell script. `$f` is the file.
    pub fn script(script: &str, file: &Path) -> Self {
        Self::spawn(interruptible("sh").args(["-c", script]).env("f", file), file)
    }

    /// `file` is the file that the program will open; see `is_waiting`.
    pub fn spawn(command: &mut Command, file: &Path) -> Self {
        let mut process = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).start();
        let printed = collect(process.stdout.take().expect("a pipe"));
        let said = collect(process.stderr.take().expect("a pipe"));
        Self { process, file: file.to_owned(), printed, said }
    }

    /// The program's output so far.
    pub fn printed(&self) -> Vec<u8> {
        self.printed.lock().clone()
    }

    /// The program's output so far, as text.
    pub fn text(&self) -> String {
        lossy(&self.printed.lock())
    }

    /// Whether the output so far is exactly `bytes`.
    pub fn has_printed(&self, bytes: &[u8]) -> bool {
        *self.printed.lock() == bytes
    }

    /// The program's standard error so far.
    pub fn stderr(&self) -> String {
        lossy(&self.said.lock())
    }

    /// Whether the program has opened its file and is waiting for a FUSE request.
    pub fn is_waiting(&self) -> bool {
        self.has_open(&self.file)
            && ["request_wait", "fuse"].iter().any(|name| self.proc_file("wchan").contains(name))
    }

    pub fn watches(&self) -> bool {
        let infos = std::fs::read_dir(format!("/proc/{}/fdinfo", self.id())).into_iter().flatten().flatten();
        let mut texts = infos.filter_map(|info| std::fs::read_to_string(info.path()).ok());
        texts.any(|text| text.contains("inotify wd:"))
    }

    /// Waits for the program to end, and for the rest of its output. Panics if it hangs.
    #[track_caller]
    pub fn end(&mut self) -> ExitStatus {
        let is_complete = |bytes| Arc::strong_count(bytes) == 1;
        wait_until("the program closes its output", || is_complete(&self.printed) && is_complete(&self.said));
        self.process.end()
    }
}

impl Deref for Reader {
    type Target = Process;

    fn deref(&self) -> &Process {
        &self.process
    }
}

/// Returns a buffer that a thread fills from a pipe. The thread drops its reference at the end of the pipe.
fn collect(mut pipe: impl Read + Send + 'static) -> Arc<Mutex<Vec<u8>>> {
    let bytes = Arc::new(Mutex::new(Vec::new()));
    let filled = bytes.clone();
    std::thread::spawn(move || {
        let mut piece = [0; 4096];
        while let Ok(count @ 1..) = pipe.read(&mut piece) {
            filled.lock().extend_from_slice(&piece[..count]);
        }
    });
    bytes
}
