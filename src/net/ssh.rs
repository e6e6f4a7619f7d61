//! Connections through the user's own `ssh`, with its configuration.
//!
//! One master process logs in. Each connection is an `ssh -W` that uses the master, and speaks on one end of a socket
//! pair. So there is one login for all connections, and no port that other users of this machine could use. The master
//! ends by itself when it was unused for a minute, also if topicfs was killed.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder};
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::process::{Child, Command};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::program::{self, Captured};
use super::retry::{Cooldown, Failure};

/// The failed logins, by destination. Locked during a login, so that a password is asked for only once.
static LOGINS: Mutex<BTreeMap<String, Logins>> = Mutex::new(BTreeMap::new());

/// The words with which `ssh` says that it has not reached the server. No server counts that as a failed login.
const UNREACHED: [&str; 2] = ["connect to host", "Could not resolve hostname"];

/// The options of the master. Keep-alives end it when the network has changed, so that the next connection logs in again.
const MASTER: [&str; 6] = [
    "-f",
    "-N",
    "-oControlMaster=auto",
    "-oControlPersist=60",
    "-oClearAllForwardings=yes",
    "-oServerAliveInterval=10",
];

/// A destination of `ssh`: `USER@HOST`, a name in its configuration, or `ssh://USER@HOST:PORT`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Ssh {
    destination: String,
}

/// The process behind one connection. It is killed when this value is dropped.
#[derive(Debug)]
pub(super) struct Forwarder {
    child: Child,
    messages: Captured,
}

/// The pauses between the logins at one destination.
struct Logins {
    /// Servers ban an address after a few refused logins, so these pauses get long.
    refused: Cooldown<String>,
    unreached: Cooldown<String>,
}

impl Logins {
    fn new() -> Self {
        Self {
            refused: Cooldown::new(Duration::from_secs(4), Duration::from_secs(300)),
            unreached: Cooldown::default(),
        }
    }

    fn attempt(&mut self, log_in: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        let is_unreached =
            |failure: &Failure<String>| UNREACHED.iter().any(|words| failure.error.contains(words));
        let result = self.refused.attempt(|| {
            match self.unreached.attempt(|| log_in().map_err(|error| Failure::passing(error.to_string()))) {
                Err(failure) if !is_unreached(&failure) => Err(failure),
                not_refused => Ok(not_refused),
            }
        });
        result.and_then(|not_refused| not_refused).map_err(|failure| io::Error::other(failure.error))
    }
}

impl Ssh {
    pub(crate) fn new(destination: &str) -> Result<Self, &'static str> {
        let user = destination.trim_start_matches("ssh://").rsplit_once('@').map_or("", |(user, _)| user);
        if destination.starts_with('-') || destination.contains(char::is_whitespace) || user.contains(':') {
            return Err(
                "expected USER@HOST; passwords can't be given here, and options belong in ~/.ssh/config",
            );
        }
        Ok(Self { destination: destination.to_owned() })
    }

    pub(crate) fn destination(&self) -> &str {
        &self.destination
    }

    /// Logs in, unless a master runs. Returns the option that names the master, or `None` if it is the user's own.
    pub(super) fn log_in(&self, deadline: Instant) -> io::Result<Option<String>> {
        let mut logins = LOGINS.try_lock_until(deadline).ok_or(io::ErrorKind::TimedOut)?;
        let own = format!("-oControlPath={}/%C", socket_directory()?.display());
        if self.run(&[&own, "-Ocheck"], deadline).is_ok() {
            return Ok(Some(own));
        }
        if self.run(&["-Ocheck"], deadline).is_ok() {
            return Ok(None);
        }
        program::check_may_prompt()?;
        let logins = logins.entry(self.destination.clone()).or_insert_with(Logins::new);
        logins.attempt(|| self.run(&[&MASTER[..], &[&own]].concat(), deadline))?;
        Ok(Some(own))
    }

    /// Opens a connection to `host:port`. If that fails on the far side, the socket is closed before its first byte.
    pub(super) fn connect(&self, address: &str, deadline: Instant) -> io::Result<(OwnedFd, Forwarder)> {
        let master = self.log_in(deadline)?;
        let mut options = vec!["-oControlMaster=no", "-oBatchMode=yes", "-W", address];
        options.extend(master.as_deref());
        let ((ours, theirs), messages) = (UnixStream::pair()?, Captured::new()?);
        let mut command = self.command(&options);
        command
            .stdin(OwnedFd::from(theirs.try_clone()?))
            .stdout(OwnedFd::from(theirs))
            .stderr(messages.stdio()?);
        Ok((ours.into(), Forwarder { child: command.spawn()?, messages }))
    }

    fn run(&self, options: &[&str], deadline: Instant) -> io::Result<()> {
        let messages = Captured::new()?;
        let child = self.command(options).stderr(messages.stdio()?).spawn();
        let reason = match child.and_then(|child| messages.wait_for(child, deadline)) {
            Ok(status) if status.success() => return Ok(()),
            Ok(status) => last_line(&messages).unwrap_or_else(|| status.to_string()),
            Err(error) => error.to_string(),
        };
        Err(io::Error::other(format!("ssh {}: {reason}", self.destination)))
    }

    fn command(&self, options: &[&str]) -> Command {
        let mut command = program::command("ssh");
        // The master outlives topicfs, and would keep the file system of its working directory busy.
        command.args(options).args(["--", &self.destination]).current_dir("/");
        command
    }
}

impl Forwarder {
    /// Returns the error that `ssh` has reported, once it has closed the connection.
    pub(super) fn failure(&self) -> Option<io::Error> {
        let line = last_line(&self.messages)?;
        Some(io::Error::other(format!(
            "the ssh server can't reach this address, or forbids forwarding: {line}"
        )))
    }
}

impl Drop for Forwarder {
    fn drop(&mut self) {
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}

fn last_line(messages: &Captured) -> Option<String> {
    let bytes = messages.bytes().ok()?;
    String::from_utf8_lossy(&bytes).lines().map(str::trim).rfind(|line| !line.is_empty()).map(str::to_owned)
}

/// Returns a directory that only this user can enter. Whoever can use a master's socket is logged in.
fn socket_directory() -> io::Result<PathBuf> {
    let uid = rustix::process::geteuid().as_raw();
    let runtime = std::env::var_os("XDG_RUNTIME_DIR").map(PathBuf::from);
    let parent = runtime.filter(|path| path.metadata().is_ok_and(|found| found.uid() == uid));
    let directory = parent.unwrap_or_else(|| "/tmp".into()).join(format!("topicfs-ssh-{uid}"));
    let created = DirBuilder::new().mode(0o700).create(&directory);
    let reason = match fs::symlink_metadata(&directory) {
        Ok(found) if found.is_dir() && found.uid() == uid && found.mode() & 0o077 == 0 => {
            return Ok(directory);
        }
        Ok(_) => "it is not a private directory of this user".to_owned(),
        Err(error) => created.err().unwrap_or(error).to_string(),
    };
    Err(io::Error::other(format!("can't use {} for ssh's control sockets: {reason}", directory.display())))
}
