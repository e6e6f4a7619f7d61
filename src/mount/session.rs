//! Mounts with the right flags, and serves until the file system is unmounted.

use std::fmt;
use std::fs::File;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::thread;
use std::time::{Duration, Instant};

use fuser::{Config, Filesystem, MountOption, Notifier, Session, SessionACL};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::CWD;
use rustix::io::Errno;
use rustix::mount::{MountFlags, OpenTreeFlags, mount_remount, open_tree};

use super::mountinfo::MountIdentity;
use super::unmount::{self, UnmountMode, one_line};
use super::{FIRST_REPLY_TIMEOUT, FS_TYPE, MountError, sys};
use crate::fuse::request_threads;

/// How long readers have to close their files before a busy mount is detached.
const BUSY_TIMEOUT: Duration = Duration::from_millis(400);

/// How long running requests may take after the connection to the kernel has ended.
const LAST_REPLIES_TIMEOUT: Duration = Duration::from_secs(2);

/// The source, the mountpoint and the options of a mount.
#[derive(Debug, Clone)]
pub(crate) struct MountPlan {
    /// The mountpoint. `checks::mountpoint` has checked it.
    pub path: PathBuf,
    /// The name of the source in mountinfo and `df`.
    pub source_name: String,
    /// Whether other users may access the mount.
    pub allow_other: bool,
    /// Whether users can append records.
    pub is_writable: bool,
}

/// A mount that is being served.
#[derive(Debug)]
pub(crate) struct Mounted {
    unmounter: Unmounter,
    /// A detached, writable view of the mount. The mount that users see can be read-only.
    writable: Option<OwnedFd>,
    notifier: Notifier,
    /// The connection to the kernel. Polling it tells whether it has ended.
    connection: OwnedFd,
    events: Receiver<Event>,
}

/// An event that leads to the end of serving.
enum Event {
    /// The file system was unmounted. Programs may still have its files open.
    Unmounted,
    /// All requests were answered, and the kernel has closed the connection.
    Ended(io::Result<()>),
}

/// Unmounts one mount. The identity ensures that it never unmounts a later mount at the same path.
#[derive(Clone)]
pub(crate) struct Unmounter {
    path: PathBuf,
    identity: Option<MountIdentity>,
    /// Ends reads of `follow` files, which would otherwise keep the mount busy for ever.
    end_follows: Arc<dyn Fn() + Send + Sync>,
}

/// The result of unmounting.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Unmounted {
    /// The mount has ended.
    Gone,
    /// The mount is no longer visible. It ends when the last program closes its files.
    Detached,
}

/// Mounts and serves. Returns after a first request through the mount has been answered.
///
/// `end_follows` must end reads that could last for ever, such as those of `follow`. It is called before unmounting,
/// and after another process has unmounted the file system.
///
/// # Errors
/// If mounting fails. Nothing stays mounted then.
pub(crate) fn mount<F: Filesystem>(
    filesystem: F,
    plan: &MountPlan,
    end_follows: impl Fn() + Send + Sync + 'static,
) -> Result<Mounted, MountError> {
    let refused = |cause: &io::Error| MountError::Refused { path: plan.path.clone(), cause: explain(cause) };
    let mut config = config(plan);
    let has_views = can_make_views(&plan.path);
    if has_views {
        // Mount it writable now. `keep_writable` makes it read-only for everybody else below.
        config.mount_options.retain(|option| *option != MountOption::RO);
    }
    let session = Session::new(filesystem, &plan.path, &config).map_err(|cause| refused(&cause))?;
    let connection = session.as_fd().try_clone_to_owned().map_err(|cause| refused(&cause))?;
    let session = session.spawn().map_err(|cause| refused(&cause))?;
    let notifier = session.notifier();
    let (happened, events) = mpsc::channel();
    let ended = happened.clone();
    // `join` drops the session after its connection has ended. So fuser doesn't unmount by path, which could
    // hit another mount.
    thread::spawn(move || ended.send(Event::Ended(session.join())));

    let identity = MountIdentity::at(&plan.path).unwrap_or_default();
    let unmounter = Unmounter { path: plan.path.clone(), identity, end_follows: Arc::new(end_follows) };
    let keep = if plan.is_writable { view_of } else { keep_writable };
    let writable = match has_views.then(|| keep(&plan.path)).transpose() {
        Ok(writable) => writable,
        Err(cause) => {
            let _ = unmount::release(&plan.path, UnmountMode::Detach);
            return Err(refused(&cause));
        }
    };
    match await_first_reply(&plan.path) {
        Ok(()) => {
            unmounter.watch(happened);
            Ok(Mounted { unmounter, writable, notifier, connection, events })
        }
        Err(cause) => {
            let _ = unmount::release(&plan.path, UnmountMode::Detach);
            Err(MountError::Silent { path: plan.path.clone(), cause })
        }
    }
}

impl Mounted {
    /// Returns the root directory of the writable view, if there is one. Serving doesn't end while it is
    /// open.
    pub(crate) fn take_writable(&mut self) -> Option<OwnedFd> {
        self.writable.take()
    }

    /// Notifies the kernel of changes.
    pub(crate) fn notifier(&self) -> Notifier {
        self.notifier.clone()
    }

    /// Returns an object that can unmount from another thread.
    pub(crate) fn unmounter(&self) -> Unmounter {
        self.unmounter.clone()
    }

    /// Waits until the file system is unmounted and no program uses it any more.
    ///
    /// # Errors
    /// If serving fails. The file system is unmounted then.
    pub(crate) fn wait(self) -> Result<(), MountError> {
        let ended = loop {
            match self.events.recv() {
                Ok(Event::Unmounted) => {
                    if let Some(ended) = self.wait_for_last_user() {
                        break ended;
                    }
                }
                Ok(Event::Ended(ended)) => break ended,
                Err(_) => break Err(io::Error::other("a thread panicked")),
            }
        };
        ended.map_err(|cause| {
            let _ = self.unmounter.unmount();
            MountError::Ended { path: self.unmounter.path, cause }
        })
    }

    /// Waits until the connection of an unmounted file system ends. Requests that wait for a dead source
    /// could keep the process alive for ever. So this returns [`LAST_REPLIES_TIMEOUT`] after the connection
    /// has ended, even if requests are still running.
    fn wait_for_last_user(&self) -> Option<io::Result<()>> {
        let mut ended_at = None;
        loop {
            match self.events.recv_timeout(BUSY_TIMEOUT / 4) {
                Ok(Event::Ended(ended)) => return Some(ended),
                Ok(Event::Unmounted) | Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return None,
            }
            let mut connection = [PollFd::new(&self.connection, PollFlags::empty())];
            let is_ended = poll(&mut connection, Some(&Timespec::default())).is_ok_and(|errors| errors > 0);
            if is_ended && ended_at.get_or_insert_with(Instant::now).elapsed() >= LAST_REPLIES_TIMEOUT {
                tracing::warn!(
                    "requests still wait for a source that does not answer; the mount ends without them"
                );
                return Some(Ok(()));
            }
        }
    }
}

impl Unmounter {
    /// Unmounts the file system. If it stays busy for a short time, it is detached instead.
    ///
    /// # Errors
    /// If the kernel or fusermount3 refuses.
    pub(crate) fn unmount(&self) -> io::Result<Unmounted> {
        (self.end_follows)();
        let begun = Instant::now();
        loop {
            if !self.is_mounted()? {
                return Ok(Unmounted::Gone);
            }
            match unmount::release(&self.path, UnmountMode::IfUnused) {
                Err(error) if error.kind() == io::ErrorKind::ResourceBusy => {}
                other => return other.map(|()| Unmounted::Gone),
            }
            if begun.elapsed() >= BUSY_TIMEOUT {
                return unmount::release(&self.path, UnmountMode::Detach).map(|()| Unmounted::Detached);
            }
            thread::sleep(BUSY_TIMEOUT / 20);
        }
    }

    fn is_mounted(&self) -> io::Result<bool> {
        Ok(self.identity.is_some() && MountIdentity::at(&self.path)? == self.identity)
    }

    /// Starts a thread that notices when the file system is unmounted, even if files are still open.
    fn watch(&self, happened: Sender<Event>) {
        let unmounter = self.clone();
        let body = move || {
            let Ok(mounts) = File::open("/proc/self/mountinfo") else { return };
            while unmounter.is_mounted().unwrap_or(false) {
                // The kernel reports a change of mounts as an urgent condition (see proc(5)).
                let mut change = [PollFd::new(&mounts, PollFlags::PRI)];
                match poll(&mut change, None) {
                    Ok(_) | Err(Errno::INTR) => {}
                    Err(error) => {
                        return tracing::warn!(%error, "can't watch the mount table for a lazy unmount");
                    }
                }
            }
            (unmounter.end_follows)();
            let _ = happened.send(Event::Unmounted);
        };
        if let Err(error) = thread::Builder::new().name("mounts".to_owned()).spawn(body) {
            tracing::warn!(%error, "can't start a thread, so programs that follow a file keep waiting after a lazy unmount");
        }
    }

    /// The path that the file system was mounted on.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }
}

impl fmt::Debug for Unmounter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Unmounter")
            .field("path", &self.path)
            .field("identity", &self.identity)
            .finish_non_exhaustive()
    }
}

/// The mount options. They prevent harm from a source that an attacker has prepared: no programs, devices or
/// setuid files.
fn config(plan: &MountPlan) -> Config {
    let mut config = Config::default();
    config.mount_options = vec![
        MountOption::FSName(fs_name(&plan.source_name, sys::effective_uid())),
        MountOption::Subtype(FS_TYPE.trim_start_matches("fuse.").to_owned()),
        if plan.is_writable { MountOption::RW } else { MountOption::RO },
        MountOption::NoSuid,
        MountOption::NoDev,
        MountOption::NoExec,
        MountOption::NoAtime,
        MountOption::DefaultPermissions,
    ];
    config.acl = if plan.allow_other { SessionACL::All } else { SessionACL::Owner };
    config.n_threads = Some(request_threads());
    config.clone_fd = true;
    config
}

/// The name of the source as the mount option needs it. Users mount through fusermount3, which expects
/// escaped commas.
fn fs_name(source: &str, user: u32) -> String {
    match user {
        0 => source.to_owned(),
        _ => source.replace('\\', "\\\\").replace(',', "\\,"),
    }
}

/// Whether this process may clone mounts, which needs CAP_SYS_ADMIN.
fn can_make_views(path: &Path) -> bool {
    view(path).is_ok()
}

fn view(path: &Path) -> rustix::io::Result<OwnedFd> {
    open_tree(CWD, path, OpenTreeFlags::OPEN_TREE_CLONE | OpenTreeFlags::OPEN_TREE_CLOEXEC)
}

/// Returns a detached view of a mount.
fn view_of(path: &Path) -> io::Result<OwnedFd> {
    Ok(view(path)?)
}

/// Makes a mount read-only, except through the returned view, which no other process can see.
fn keep_writable(path: &Path) -> io::Result<OwnedFd> {
    let view = view(path)?;
    let harmless = MountFlags::NOSUID | MountFlags::NODEV | MountFlags::NOEXEC | MountFlags::NOATIME;
    mount_remount(path, MountFlags::BIND | MountFlags::RDONLY | harmless, "")?;
    Ok(view)
}

/// Requests the root directory through the mount, as the first user would.
fn await_first_reply(path: &Path) -> io::Result<()> {
    let (path, (sender, receiver)) = (path.to_owned(), mpsc::channel());
    // Use a separate thread, since the request hangs if the mount doesn't answer.
    thread::spawn(move || sender.send(sys::request_attributes(&path)));
    match receiver.recv_timeout(FIRST_REPLY_TIMEOUT) {
        Ok(answer) => answer,
        Err(_) => Err(io::Error::from(io::ErrorKind::TimedOut)),
    }
}

/// Formats an error of the kernel or fusermount3, with a hint if the remedy is known.
fn explain(cause: &io::Error) -> String {
    let text = one_line(&cause.to_string());
    let hint = if text.contains("Operation not permitted") || text.contains("EPERM") {
        "; a container needs `--cap-add SYS_ADMIN --device /dev/fuse`"
    } else if text.to_lowercase().contains("permission denied") {
        "; AppArmor may forbid this mount. Docker then needs `--security-opt apparmor=unconfined`, and Ubuntu lets users mount only \
         below their home, /mnt, /media, /tmp and /run/user"
    } else if text.contains("too many FUSE filesystems") {
        "; raise `mount_max` in /etc/fuse.conf"
    } else {
        ""
    };
    format!("{text}{hint}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commas_of_a_source_are_escaped_for_fusermount3_only() {
        assert_eq!(fs_name("/a,/b", 0), "/a,/b");
        assert_eq!(fs_name("/a,/b\\c", 1000), "/a\\,/b\\\\c");
    }

    #[test]
    fn refusals_name_the_remedy() {
        let refused = io::Error::other("fusermount3: mount failed: Operation not permitted\n");
        assert_eq!(
            explain(&refused),
            "mount failed: Operation not permitted; a container needs `--cap-add SYS_ADMIN --device /dev/fuse`"
        );
    }

    #[test]
    fn every_mount_is_read_only_and_harmless() {
        let plan = MountPlan {
            path: "/mnt".into(),
            source_name: "/data".to_owned(),
            allow_other: false,
            is_writable: false,
        };
        let config = config(&plan);
        for option in [
            MountOption::RO,
            MountOption::NoSuid,
            MountOption::NoDev,
            MountOption::NoExec,
            MountOption::DefaultPermissions,
        ] {
            assert!(config.mount_options.contains(&option), "{option:?}");
        }
        assert_eq!(config.acl, SessionACL::Owner);
        assert!(config.n_threads.is_some_and(|threads| threads >= 4));
    }
}
