//! Standard output for all commands. It remembers a failed write, so that no command ends as if it had succeeded.
//!
//! [`io::stdout`] is not enough: it ignores `EBADF`, so a write to a read-only descriptor would seem to succeed.

use std::io::{self, IsTerminal as _, Write};
use std::sync::{LazyLock, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{FileType, fdatasync, fstat};
use rustix::io::{Errno, ioctl_fionread, retry_on_intr};

use super::escaping::Escaping;
use super::terminal::{self, Channel};
use crate::mount::sys;

/// How long the reader of a pipe must stay after it has taken the last byte. `head` takes more than it prints, and then ends.
const READER_TIME: Timespec = Timespec { tv_sec: 0, tv_nsec: 50_000_000 };
/// A command that is about to end by itself, as `grep --follow -m 1` is, gets this long to exit with its own status.
const OWN_END_TIME: Duration = Duration::from_millis(250);
/// Linux allows no more by default.
const WIDE_PIPE_BYTES: usize = 1 << 20;

static FAILURE: OnceLock<Errno> = OnceLock::new();
/// `None` unless standard output is a terminal.
static ESCAPING: LazyLock<Option<Mutex<Escaping>>> =
    LazyLock::new(|| io::stdout().is_terminal().then(|| Mutex::new(Escaping::new())));

/// Writes without a buffer. Commands write large pieces, or lines that their readers want at once.
///
/// A producer chooses the bytes of a record, so a terminal gets all output escaped. Pipes and files get the exact bytes.
#[derive(Debug)]
pub(super) struct Stdout;

impl Write for Stdout {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match &*ESCAPING {
            Some(escaping) => Unescaped.write_all(&escaping.lock().escape(bytes)).map(|()| bytes.len()),
            None => Unescaped.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

struct Unescaped;

impl Write for Unescaped {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        terminal::write(Channel::Stdout, bytes, |bytes| {
            rustix::io::write(io::stdout(), bytes).map_err(|errno| {
                // A reader that has ended, as `head` does, wants no more output.
                if !matches!(errno, Errno::PIPE | Errno::INTR) {
                    FAILURE.get_or_init(|| errno);
                }
                errno.into()
            })
        })
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Standard error, for which the line of progress makes room. Each write is whole, so that the lines of several threads don't mix.
#[derive(Debug)]
pub(super) struct Stderr;

impl Write for Stderr {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        terminal::write(Channel::Stderr, bytes, |bytes| io::stderr().write_all(bytes).map(|()| bytes.len()))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Empties the terminal, for a report that replaces the one before it.
pub(super) fn clear_screen() {
    let _ = Unescaped.write_all(b"\x1b[H\x1b[2J");
}

/// Shows the last bytes on a terminal, if they have waited for the rest of a character.
pub(super) fn finish() {
    if let Some(escaping) = &*ESCAPING {
        let _ = Unescaped.write_all(&escaping.lock().finish());
    }
}

/// The error of the first write that has failed.
pub(super) fn failure() -> Option<io::Error> {
    FAILURE.get().map(|errno| (*errno).into())
}

/// Lets a pipe hold more, so that this process and its reader take turns less often. Other outputs stay as they are.
pub(super) fn widen_pipe() {
    let _ = rustix::pipe::fcntl_setpipe_size(io::stdout(), WIDE_PIPE_BYTES);
}

/// Ends the process as a write would, once the reader of its pipe has gone. On a quiet topic, a follower may never write again.
pub(super) fn end_with_reader() -> io::Result<()> {
    let kind = fstat(io::stdout()).map(|stat| FileType::from_raw_mode(stat.st_mode));
    if !matches!(kind, Ok(FileType::Fifo | FileType::Socket)) {
        return Ok(());
    }
    let watch = || {
        let stdout = io::stdout();
        // Without any wanted event, `poll` reports only that the other end is closed.
        if retry_on_intr(|| poll(&mut [PollFd::new(&stdout, PollFlags::empty())], None)).is_ok() {
            std::thread::sleep(OWN_END_TIME);
            sys::end_by(libc::SIGPIPE);
        }
    };
    std::thread::Builder::new().name("output".to_owned()).spawn(watch).map(drop)
}

/// Waits until the output is on its disk, or the reader of its pipe has taken it. Fails if that reader has ended.
pub(super) fn settle() -> io::Result<()> {
    let stdout = io::stdout();
    match FileType::from_raw_mode(fstat(&stdout)?.st_mode) {
        FileType::RegularFile => Ok(fdatasync(&stdout)?),
        kind @ (FileType::Fifo | FileType::Socket) => loop {
            let is_taken = kind == FileType::Socket || ioctl_fionread(&stdout)? == 0;
            // Without any wanted event, `poll` reports only that the other end is closed.
            match poll(&mut [PollFd::new(&stdout, PollFlags::empty())], Some(&READER_TIME)) {
                Ok(0) if is_taken => return Ok(()),
                Ok(0) | Err(Errno::INTR) => {}
                Ok(_) => return Err(Errno::PIPE.into()),
                Err(errno) => return Err(errno.into()),
            }
        },
        _ => Ok(()),
    }
}
