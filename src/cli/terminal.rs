//! The line of progress on the terminal. It gives way to all other output, and to pagers and prompts.

use std::io::{self, IsTerminal as _, Write as _};
use std::os::fd::{AsFd as _, BorrowedFd};
use std::os::unix::fs::MetadataExt as _;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustix::fs::fstat;
use rustix::io::ioctl_fionread;
use rustix::process::{Pid, getpgid, getpgrp, getpid};
use rustix::termios::{LocalModes, tcgetattr, tcgetpgrp, tcgetwinsize};

use crate::caller::ThreadId;
use crate::units::printable::Printable;

/// The line stays away for so long after other output. A program behind a pipe prints within this time.
const PAUSE: Duration = Duration::from_millis(500);
const USUAL_WIDTH: usize = 80;

static SCREEN: Mutex<Screen> = Mutex::new(Screen::new());

/// The two outputs of a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Channel {
    Stdout,
    Stderr,
}

struct Screen {
    /// The characters of the line that is shown.
    drawn_width: usize,
    /// By [`Channel`].
    outputs: [Output; 2],
    /// Whether standard output may reach the terminal; `None` until the line is due. A pipeline is complete by then.
    shows_stdout: Option<bool>,
}

#[derive(Clone, Copy)]
struct Output {
    writers: usize,
    ended: Option<Instant>,
    is_within_line: bool,
}

/// Takes the line away, and writes `bytes`. The lock is not held meanwhile, since a pager may keep the write waiting.
pub(super) fn write(
    channel: Channel,
    bytes: &[u8],
    write: impl FnOnce(&[u8]) -> io::Result<usize>,
) -> io::Result<usize> {
    let mut screen = SCREEN.lock();
    if channel == Channel::Stderr || screen.shows_stdout != Some(false) {
        screen.draw("");
    }
    screen.outputs[channel as usize].writers += 1;
    drop(screen);
    let written = write(bytes);
    let output = &mut SCREEN.lock().outputs[channel as usize];
    output.writers -= 1;
    output.ended = Some(Instant::now());
    if let Some(last) = written.as_ref().ok().and_then(|len| bytes[..*len].last()) {
        output.is_within_line = *last != b'\n';
    }
    written
}

/// Replaces the line, unless something else needs the terminal. An empty text takes it away.
pub(super) fn show(text: &str) {
    let mut screen = SCREEN.lock();
    let is_shown = !text.is_empty() && is_ours() && screen.is_quiet();
    screen.draw(if is_shown { text } else { "" });
}

/// Whether advice can be printed without disturbing the records or a pager. With `nohup` or `2>&1`, it would land among the records.
pub(super) fn has_room_for_advice() -> bool {
    let place = |output: BorrowedFd<'_>| fstat(output).map(|stat| (stat.st_dev, stat.st_ino));
    let is_among_records = place(io::stdout().as_fd()) == place(io::stderr().as_fd());
    if !io::stderr().is_terminal() {
        return !is_among_records;
    }
    is_ours() && (!is_among_records || SCREEN.lock().is_quiet())
}

/// Whether the command runs in the foreground, and no pager, editor or prompt for a password has set up the terminal for itself.
fn is_ours() -> bool {
    let is_usual = |modes: LocalModes| modes.contains(LocalModes::ICANON | LocalModes::ECHO);
    // A terminal that doesn't control this process has no foreground for it.
    let is_in_foreground = tcgetpgrp(io::stderr()).ok().is_none_or(|group| group == getpgrp());
    is_in_foreground && tcgetattr(io::stderr()).is_ok_and(|settings| is_usual(settings.local_modes))
}

impl Screen {
    const fn new() -> Self {
        let output = Output { writers: 0, ended: None, is_within_line: false };
        Self { drawn_width: 0, outputs: [output; 2], shows_stdout: None }
    }

    /// Whether no output is under way that may reach the terminal.
    fn is_quiet(&mut self) -> bool {
        let [stdout, stderr] = self.outputs;
        let is_pipe_empty = || io::stdout().is_terminal() || !matches!(ioctl_fionread(io::stdout()), Ok(1..));
        let shows_stdout = *self.shows_stdout.get_or_insert_with(may_stdout_reach_terminal);
        stderr.is_quiet() && (!shows_stdout || stdout.is_quiet() && is_pipe_empty())
    }

    /// Overwrites the line with blanks, which also works on a terminal without escape sequences.
    fn draw(&mut self, text: &str) {
        if text.is_empty() && self.drawn_width == 0 {
            return;
        }
        let columns = tcgetwinsize(io::stderr()).map_or(0, |size| usize::from(size.ws_col));
        let room = if columns == 0 { USUAL_WIDTH } else { columns } - 1;
        // A line that wraps could not be taken away. Its figures are at its end.
        let text = Printable(text).to_string();
        let text = String::from_iter(text.chars().skip(text.chars().count().saturating_sub(room)));
        let old_width = std::mem::replace(&mut self.drawn_width, text.chars().count()).min(room);
        let _ = io::stderr().write_all(format!("\r{:old_width$}\r{text}", "").as_bytes());
    }
}

impl Output {
    fn is_quiet(self) -> bool {
        self.writers == 0 && !self.is_within_line && self.ended.is_none_or(|ended| ended.elapsed() >= PAUSE)
    }
}

/// Whether standard output is the terminal, or a pipe in a pipeline that prints there. `topicfs cat ... | gzip > FILE` is neither.
fn may_stdout_reach_terminal() -> bool {
    let is_pipe = rustix::pipe::fcntl_getpipe_size(io::stdout()).is_ok();
    io::stdout().is_terminal() || is_pipe && has_neighbour_on_terminal().unwrap_or(true)
}

/// Whether another process of the same job has the terminal as its standard output. `None` if that can't be found out.
fn has_neighbour_on_terminal() -> Option<bool> {
    let terminal = fstat(io::stderr()).ok()?.st_rdev;
    let is_in_job = |pid: Pid| pid != getpid() && getpgid(Some(pid)) == Ok(getpgrp());
    let is_neighbour = |process: &ThreadId| Pid::from_raw(process.0.cast_signed()).is_some_and(is_in_job);
    let mut neighbours = ThreadId::of_all_processes().ok()?.filter(is_neighbour);
    Some(neighbours.any(|process| match process.stat_output() {
        Ok(output) => output.rdev() == terminal,
        Err(error) => error.kind() != io::ErrorKind::NotFound,
    }))
}
