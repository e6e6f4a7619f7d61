//! Standard output for all commands. It remembers a failed write, so that no command ends as if it had succeeded.
//!
//! [`io::stdout`] is not enough: it ignores `EBADF`, so a write to a read-only descriptor would seem to succeed.

use std::io::{self, Write};
use std::sync::OnceLock;

use rustix::io::Errno;

static FAILURE: OnceLock<Errno> = OnceLock::new();

/// Writes without a buffer. Commands write large pieces, or lines that their readers want at once.
#[derive(Debug)]
pub(super) struct Stdout;

impl Write for Stdout {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        rustix::io::write(io::stdout(), bytes).map_err(|errno| {
            // A reader that has ended, as `head` does, wants no more output.
            if !matches!(errno, Errno::PIPE | Errno::INTR) {
                FAILURE.get_or_init(|| errno);
            }
            errno.into()
        })
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The error of the first write that has failed.
pub(super) fn failure() -> Option<io::Error> {
    FAILURE.get().map(|errno| (*errno).into())
}
