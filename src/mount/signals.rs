//! Handles the signals of a mount process.
//!
//! | signal | in the foreground | in the background |
//! |---|---|---|
//! | SIGINT (^C), SIGTERM, and others that would end the process | unmounts | unmounts |
//! | SIGHUP | unmounts, since the terminal was closed | reopens the log file |
//!
//! A second signal during unmounting ends the process without waiting for the programs that use the mount.

use std::io;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use parking_lot::Mutex;

use super::log_file::LogFile;
use super::session::{Mounted, Unmounted, Unmounter};
use super::sys::{self, SignalSet};
use super::unmount::describe_users;

/// How long programs may continue to use a detached mount before the process ends.
const GRACE: Duration = Duration::from_secs(5);

/// The effect of SIGHUP.
#[derive(Debug)]
pub(crate) enum Hangup {
    /// Unmounts, like SIGTERM.
    Unmounts,
    /// Reopens the log file, if there is one.
    Reopens(Option<LogFile>),
}

/// Handles signals in a thread of its own.
pub(crate) struct Signals {
    mounted: Arc<Mutex<Option<Unmounter>>>,
}

impl Signals {
    /// Starts to handle signals. Call this before the process has other threads: they would receive the
    /// signals, and the process would be killed.
    ///
    /// Before the file system is mounted, the first signal ends the process. Later it unmounts, which ends
    /// serving. The process is ended here if that isn't enough: a program continues to read, the kernel
    /// refuses, or a second signal arrives. `last` is called before that.
    ///
    /// # Errors
    /// If the thread can't be started, or the signals can't be blocked.
    pub(crate) fn take(last: impl FnOnce() + Send + 'static) -> io::Result<Self> {
        Self::take_with(Hangup::Unmounts, last)
    }

    /// Like [`Self::take`], with a choice for SIGHUP.
    ///
    /// # Errors
    /// If the thread can't be started, or the signals can't be blocked.
    pub(crate) fn take_with(hangup: Hangup, last: impl FnOnce() + Send + 'static) -> io::Result<Self> {
        if matches!(hangup, Hangup::Reopens(_)) {
            // A mount in the background has no terminal, so nobody else sends this signal.
            sys::stop_ignoring(libc::SIGHUP);
        }
        let signals = SignalSet::block(&sys::ending_signals())?;
        let mounted = Arc::new(Mutex::new(None));
        let shared = Arc::clone(&mounted);
        let body = move || {
            let code = run(signals, &hangup, &shared);
            last();
            std::process::exit(code);
        };
        thread::Builder::new().name("signals".to_owned()).spawn(body)?;
        Ok(Self { mounted })
    }

    /// Calls `mount`. A signal that arrives during the call is handled after it, so that no dead mount is
    /// left behind.
    ///
    /// # Errors
    /// If `mount` fails.
    pub(crate) fn hold_during<E>(&self, mount: impl FnOnce() -> Result<Mounted, E>) -> Result<Mounted, E> {
        let mut slot = self.mounted.lock();
        let mounted = mount()?;
        *slot = Some(mounted.unmounter());
        Ok(mounted)
    }
}

/// Handles the signals of this process. Returns the status to exit with.
fn run(signals: SignalSet, hangup: &Hangup, mounted: &Mutex<Option<Unmounter>>) -> i32 {
    let Some(signal) = next(signals, None, hangup) else { return 2 };
    let mounted = mounted.lock().clone();
    let Some(unmounter) = mounted else { return 128 + signal };
    let (limit, code) = unmount(&unmounter);
    match next(signals, limit, hangup) {
        Some(signal) => 128 + signal,
        None => code,
    }
}

/// Waits for the next signal that unmounts, at most for `limit`. Handles signals that reopen the log file.
fn next(signals: SignalSet, limit: Option<Duration>, hangup: &Hangup) -> Option<i32> {
    loop {
        let signal = signals.wait(limit)?;
        match hangup {
            Hangup::Reopens(log) if signal == libc::SIGHUP => reopen(log.as_ref()),
            _ => return Some(signal),
        }
    }
}

fn reopen(log: Option<&LogFile>) {
    match log.map(LogFile::reopen) {
        Some(Err(error)) => tracing::warn!(%error, "the log file could not be reopened"),
        Some(Ok(())) => tracing::info!("the log file was reopened"),
        None => {}
    }
}

/// Unmounts. Returns how long serving may take to end by itself, and the status to exit with after that time.
fn unmount(unmounter: &Unmounter) -> (Option<Duration>, i32) {
    let path = unmounter.path().display();
    tracing::info!("unmounting {path}");
    let holders = describe_users(unmounter.path());
    match unmounter.unmount() {
        Ok(Unmounted::Gone) => (None, 0),
        Ok(Unmounted::Detached) => {
            tracing::warn!("{path} is busy{holders}: they have {} s to finish", GRACE.as_secs());
            (Some(GRACE), 0)
        }
        Err(error) => {
            tracing::error!("unmounting {path} failed: {error}; a second signal ends the process");
            (None, 2)
        }
    }
}
