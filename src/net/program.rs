//! Runs programs that the user has named: `ssh`, and those that print credentials.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use rustix::fs::MemfdFlags;

use super::socket::remaining;
use super::sys;

/// The most output of a program. Tokens have a few kilobytes.
const MAX_OUTPUT_BYTES: u64 = 1024 * 1024;
/// The standard library can't wait for a process with a time limit.
const POLL_INTERVAL: Duration = Duration::from_millis(2);

static ARE_PROMPTS_FORBIDDEN: AtomicBool = AtomicBool::new(false);

/// From now on, refuses to start programs that may ask for a password.
pub(crate) fn forbid_prompts() {
    ARE_PROMPTS_FORBIDDEN.store(true, Ordering::Relaxed);
}

/// Fails after [`forbid_prompts`].
pub(super) fn check_may_prompt() -> io::Result<()> {
    match ARE_PROMPTS_FORBIDDEN.load(Ordering::Relaxed) {
        true => Err(io::Error::other("the command was not started, since it may ask for a password")),
        false => Ok(()),
    }
}

/// Keeps the output of a program in memory. A pipe would stay open as long as any process that the program leaves behind.
#[derive(Debug)]
pub(super) struct Captured(File);

/// Prepares a program. It gets no standard input, since that may hold the records for `topicfs append`.
pub(crate) fn command(program: &str) -> Command {
    let mut command = Command::new(program);
    sys::unblock_signals(&mut command);
    command.stdin(Stdio::null()).stdout(Stdio::null());
    command
}

/// Returns the standard output of a program that succeeds. Its messages go to the user's terminal.
pub(crate) fn output(command: &mut Command, deadline: Instant) -> io::Result<Vec<u8>> {
    check_may_prompt()?;
    let captured = Captured::new()?;
    match captured.wait_for(command.stdout(captured.stdio()?).spawn()?, deadline)? {
        status if status.success() => captured.bytes(),
        status => Err(io::Error::other(format!("the command failed with {status}"))),
    }
}

impl Captured {
    pub(super) fn new() -> io::Result<Self> {
        Ok(Self(rustix::fs::memfd_create("output", MemfdFlags::CLOEXEC)?.into()))
    }

    pub(super) fn stdio(&self) -> io::Result<Stdio> {
        self.0.try_clone().map(Stdio::from)
    }

    /// Waits for the process that writes here. Kills it at the deadline, or if it writes too much.
    pub(super) fn wait_for(&self, mut child: Child, deadline: Instant) -> io::Result<ExitStatus> {
        loop {
            if let Some(status) = child.try_wait()? {
                return Ok(status);
            }
            if let Err(error) = remaining(deadline).and_then(|_| self.len()) {
                return child.kill().and_then(|()| child.wait()).and(Err(error));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    pub(super) fn bytes(&self) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; self.len()?];
        self.0.read_exact_at(&mut bytes, 0)?;
        Ok(bytes)
    }

    fn len(&self) -> io::Result<usize> {
        let len = Some(self.0.metadata()?.len()).filter(|len| *len <= MAX_OUTPUT_BYTES);
        len.and_then(|len| len.try_into().ok())
            .ok_or_else(|| io::Error::other("the command printed more than 1 MiB"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_that_fails_hangs_or_floods_is_an_error() {
        let run = |script: &str, seconds| {
            let deadline = Instant::now() + Duration::from_secs(seconds);
            output(command("sh").args(["-c", script]), deadline).map_err(|error| error.to_string())
        };
        assert_eq!(run("echo token", 120), Ok(b"token\n".to_vec()));
        assert_eq!(run("echo token; exit 3", 120).unwrap_err(), "the command failed with exit status: 3");
        assert_eq!(run("exec yes", 120).unwrap_err(), "the command printed more than 1 MiB");
        assert_eq!(run("exec sleep 600", 0).unwrap_err(), "timed out");
    }
}
