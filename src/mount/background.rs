//! Moves a mount to the background without losing its errors.
//!
//! The process forks before it starts threads. The child mounts and serves. The parent waits until the child
//! serves, or prints the child's error.

use std::io::{self, PipeReader, PipeWriter, Read, Write};
use std::os::unix::process::ExitStatusExt;

use super::sys::{self, ClosedPipe, Fork};

/// Which of the two processes this is.
#[derive(Debug)]
pub(crate) enum Process {
    /// The process that the shell waits for.
    Parent(Waiter),
    /// The process that mounts and serves.
    Child(Reporter),
}

/// Waits in the parent until the child serves.
#[derive(Debug)]
pub(crate) struct Waiter {
    pipe: PipeReader,
    child: i32,
}

/// Tells the parent whether mounting succeeded.
#[derive(Debug)]
pub(crate) enum Reporter {
    /// There is no parent that waits: the user started this process in the foreground.
    Foreground,
    /// The parent reads from this pipe.
    Background(PipeWriter),
}

/// The byte that reports success. Any other data is the text of an error.
const SERVES: u8 = 0;

/// Forks the process.
///
/// # Errors
/// If the process has threads already, or the system has no resources.
pub(crate) fn split() -> io::Result<Process> {
    let (reader, writer) = io::pipe()?;
    match sys::fork()? {
        Fork::Parent(child) => Ok(Process::Parent(Waiter { pipe: reader, child })),
        Fork::Child => {
            sys::on_closed_pipe(ClosedPipe::Fails);
            sys::leave_session()?;
            Ok(Process::Child(Reporter::Background(writer)))
        }
    }
}

impl Waiter {
    /// Waits until the child serves.
    ///
    /// # Errors
    /// With the text of the child's error, or with its exit status if it sent none.
    pub(crate) fn wait(mut self) -> Result<(), String> {
        let mut error_text = Vec::new();
        let mut first = [0];
        let is_serving = self.pipe.read(&mut first).and_then(|count| match (count, first) {
            (1, [SERVES]) => Ok(true),
            (0, _) => Ok(false),
            _ => {
                error_text.extend(first);
                self.pipe.read_to_end(&mut error_text).map(|_| false)
            }
        });
        match is_serving {
            Ok(true) => Ok(()),
            Ok(false) if !error_text.is_empty() => Err(String::from_utf8_lossy(&error_text).into_owned()),
            _ => Err(self.describe_exit()),
        }
    }

    fn describe_exit(&self) -> String {
        match sys::wait_for(self.child).map(|status| (status.signal(), status.code())) {
            Ok((Some(signal), _)) => {
                format!("the mount process was killed by signal {signal} before the mount was ready")
            }
            Ok((_, Some(code))) => {
                format!("the mount process exited with status {code} before the mount was ready")
            }
            Ok((None, None)) | Err(_) => "the mount process exited before the mount was ready".to_owned(),
        }
    }
}

impl Reporter {
    /// Reports success. In the background, this also detaches the process from the terminal and from the
    /// working directory.
    ///
    /// # Errors
    /// If the parent has ended, since the user interrupted it. The mount must end then, too.
    pub(crate) fn report_success(self) -> io::Result<()> {
        if let Self::Background(mut pipe) = self {
            std::env::set_current_dir("/")?;
            sys::drop_stdio()?;
            pipe.write_all(&[SERVES])?;
        }
        Ok(())
    }

    /// Reports an error. Returns true if the parent will print it, and false if this process has to.
    pub(crate) fn report_failure(&self, text: &str) -> bool {
        match self {
            Self::Foreground => false,
            Self::Background(pipe) => {
                let mut pipe: &PipeWriter = pipe;
                pipe.write_all(text.as_bytes()).is_ok()
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pair() -> (Waiter, Reporter) {
        let (pipe, writer) = io::pipe().unwrap();
        // No process has this id, so waiting for it fails at once.
        (Waiter { pipe, child: i32::MAX }, Reporter::Background(writer))
    }

    #[test]
    fn errors_arrive_unchanged() {
        let (waiter, reporter) = pair();
        assert!(reporter.report_failure("no such data directory; ä"));
        drop(reporter);
        assert_eq!(waiter.wait(), Err("no such data directory; ä".to_owned()));
    }

    #[test]
    fn ending_without_a_report_is_an_error() {
        let (waiter, reporter) = pair();
        drop(reporter);
        assert_eq!(waiter.wait(), Err("the mount process exited before the mount was ready".to_owned()));
    }

    #[test]
    fn in_the_foreground_errors_are_left_to_the_caller() {
        assert!(!Reporter::Foreground.report_failure("x"));
        assert!(Reporter::Foreground.report_success().is_ok());
    }
}
