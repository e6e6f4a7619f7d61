//! Unmounts file systems, as root or with fusermount3, including busy and dead ones.

use crate::caller::ThreadId;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use super::mountinfo::{Mount, Mounts, is_dead, resolve};
use super::{FS_TYPE, sys};

/// The reason why nothing was unmounted. The message is one line.
#[derive(Debug, thiserror::Error)]
pub(crate) enum UnmountError {
    /// The path can't be accessed.
    #[error("{}: {cause}", path.display())]
    Unreachable {
        /// The path that the user gave.
        path: PathBuf,
        /// The I/O error.
        cause: io::Error,
    },
    /// Nothing is mounted on this directory.
    #[error("nothing is mounted on {path}", path = .0.display())]
    NotMounted(PathBuf),
    /// The path lies inside a mount, but isn't its mountpoint.
    #[error(
        "{} is not a mountpoint, but is inside the mount on {mount}; use `topicfs umount {mount}`",
        path.display(), mount = mount.display()
    )]
    Inside {
        /// The path that the user gave.
        path: PathBuf,
        /// The mountpoint of the mount around it.
        mount: PathBuf,
    },
    /// The mount belongs to another file system.
    #[error(
        "{path} is a mount of type {fs_type}, not a topicfs mount; use `umount {path}`",
        path = path.display()
    )]
    NotOurs {
        /// The path that the user gave.
        path: PathBuf,
        /// The file system type.
        fs_type: String,
    },
    /// A process uses the mount.
    #[error(
        "{path} is busy{holders}; `topicfs umount --lazy {path}` lets them finish",
        path = path.display()
    )]
    Busy {
        /// The mountpoint.
        path: PathBuf,
        /// `: held by ...` with the processes that this user may see, or empty.
        holders: String,
    },
    /// The kernel or fusermount3 refused to unmount.
    #[error("unmounting {} failed: {cause}", path.display())]
    Refused {
        /// The mountpoint.
        path: PathBuf,
        /// The error of the kernel or fusermount3.
        cause: io::Error,
    },
}

/// How to handle a mount that processes still use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum UnmountMode {
    /// Fail with an error and keep the mount.
    IfUnused,
    /// Detach it: it disappears now and ends when it is no longer used.
    Detach,
}

/// Implements `topicfs umount`: unmounts the topicfs mount on `path`.
///
/// A busy mount is detached if its process has ended, or if `endless` is true for all its open files. Readers
/// of such files then get the end of the file. Otherwise [`UnmountMode::IfUnused`] fails.
///
/// # Errors
/// [`UnmountError`] with the reason.
pub(crate) fn unmount(
    path: &Path,
    how: UnmountMode,
    endless: impl Fn(&Path) -> bool,
) -> Result<Mount, UnmountError> {
    let point = resolve(path).map_err(|cause| UnmountError::Unreachable { path: path.to_owned(), cause })?;
    let mounts = Mounts::read().unwrap_or_default();
    let Some(mount) = mounts.at(&point) else {
        return Err(match mounts.containing(&point).filter(|around| around.fs_type == FS_TYPE) {
            Some(around) => UnmountError::Inside { path: point, mount: around.point.clone() },
            None => UnmountError::NotMounted(point),
        });
    };
    if mount.fs_type != FS_TYPE {
        return Err(UnmountError::NotOurs { path: point, fs_type: mount.fs_type.clone() });
    }
    let released = match release(&point, how) {
        Err(error)
            if error.kind() == io::ErrorKind::ResourceBusy
                && (looks_dead(&point) || is_open_only_for(&point, endless)) =>
        {
            release(&point, UnmountMode::Detach).map_err(|cause| UnmountError::Refused { path: point, cause })
        }
        Err(error) if error.kind() == io::ErrorKind::ResourceBusy => {
            Err(UnmountError::Busy { holders: describe_users(&point), path: point })
        }
        other => other.map_err(|cause| UnmountError::Refused { path: point, cause }),
    };
    released.map(|()| mount.clone())
}

/// Unmounts whatever is mounted on `point`, as root or with fusermount3.
pub(super) fn release(point: &Path, how: UnmountMode) -> io::Result<()> {
    match sys::unmount(point, how == UnmountMode::Detach) {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => through_helper(point, how),
        other => other,
    }
}

fn through_helper(point: &Path, how: UnmountMode) -> io::Result<()> {
    let missing = || {
        io::Error::new(
            io::ErrorKind::NotFound,
            "unmounting without root needs fusermount3, which was not found; install the package fuse3",
        )
    };
    let mut command = Command::new(helper().ok_or_else(missing)?);
    command.arg("-u").args((how == UnmountMode::Detach).then_some("-z")).arg("--").arg(point);
    let output = command.stdin(Stdio::null()).output()?;
    if output.status.success() {
        return Ok(());
    }
    let text = String::from_utf8_lossy(&output.stderr);
    let busy = text.contains("resource busy");
    let kind = if busy { io::ErrorKind::ResourceBusy } else { io::ErrorKind::Other };
    Err(io::Error::new(kind, one_line(&text)))
}

/// Finds fusermount3, the program that mounts and unmounts for users.
pub(super) fn helper() -> Option<PathBuf> {
    if let Some(path) = std::env::var_os("FUSERMOUNT_PATH").filter(|path| !path.is_empty()) {
        return Some(PathBuf::from(path));
    }
    let path = std::env::var_os("PATH").unwrap_or_default();
    let directories: Vec<PathBuf> =
        std::env::split_paths(&path).chain(["/bin", "/sbin"].map(PathBuf::from)).collect();
    let names = ["fusermount3", "fusermount"];
    names
        .iter()
        .find_map(|name| directories.iter().map(|directory| directory.join(name)).find(|it| it.is_file()))
}

/// Joins the lines of another program's error message, and removes the program's name at its start.
pub(super) fn one_line(text: &str) -> String {
    let lines: Vec<&str> = text.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
    lines.join("; ").trim_start_matches("fusermount3: ").trim_start_matches("fusermount: ").to_owned()
}

/// Whether the process behind a mount has ended. If there is no answer in time, the process is assumed to be
/// alive.
fn looks_dead(point: &Path) -> bool {
    let (point, (sender, receiver)) = (point.to_owned(), mpsc::channel());
    thread::spawn(move || sender.send(sys::request_attributes(&point).is_err_and(|error| is_dead(&error))));
    receiver.recv_timeout(Duration::from_secs(2)).unwrap_or(false)
}

/// Formats `: held by less (pid 12), bash (pid 7)`. Empty if `/proc` shows no such process to this user.
pub(super) fn describe_users(point: &Path) -> String {
    const SHOWN: usize = 5;
    let holders = holders(point, std::process::id());
    let shown = holders.iter().take(SHOWN).cloned().collect::<Vec<_>>().join(", ");
    match holders.len() {
        0 => String::new(),
        count if count > SHOWN => format!(": held by {shown} and {} more", count - SHOWN),
        _ => format!(": held by {shown}"),
    }
}

/// Whether `kind` is true for every open file of a mount. Only files that `/proc` shows to this user count.
fn is_open_only_for(point: &Path, kind: impl Fn(&Path) -> bool) -> bool {
    let held: Vec<_> = processes().flat_map(|pid| held(pid, point)).collect();
    !held.is_empty() && held.iter().all(|path| kind(path))
}

fn processes() -> impl Iterator<Item = ThreadId> {
    ThreadId::of_all_processes().into_iter().flatten()
}

/// The names of the processes that use a mount, without the process `this_one`.
fn holders(point: &Path, this_one: u32) -> Vec<String> {
    let holding = processes().filter(|pid| pid.0 != this_one && held(*pid, point).next().is_some());
    let described = holding.map(|pid| format!("{} (pid {pid})", pid.name().unwrap_or_default()));
    described.collect()
}

/// The directories and files of the mount that a process uses.
fn held(pid: ThreadId, point: &Path) -> impl Iterator<Item = PathBuf> {
    let used = pid.directories().chain(pid.open_files().into_iter().flatten());
    used.filter(move |target| target.starts_with(point))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mounts_of_other_file_systems_are_kept() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().canonicalize().unwrap();
        let error = |path: &Path| unmount(path, UnmountMode::IfUnused, |_| false).unwrap_err().to_string();
        assert_eq!(error(&path), format!("nothing is mounted on {}", path.display()));
        assert_eq!(
            error(Path::new("/proc")),
            "/proc is a mount of type proc, not a topicfs mount; use `umount /proc`"
        );
        assert_eq!(
            error(&path.join("x")),
            format!("{}/x: No such file or directory (os error 2)", path.display())
        );
    }

    #[test]
    fn open_files_keep_a_mount_busy() {
        let directory = tempfile::tempdir().unwrap();
        let _file = std::fs::File::create(directory.path().join("f")).unwrap();
        let point = directory.path().canonicalize().unwrap();
        let (this_one, nobody) = (std::process::id(), 0);
        let all = holders(&point, nobody);
        assert!(all.iter().any(|holder| holder.ends_with(&format!("(pid {this_one})"))), "{all:?}");
        assert_eq!(describe_users(&point), "", "unmounting is not what keeps a mount busy");
    }

    #[test]
    fn messages_of_helpers_become_one_line() {
        assert_eq!(
            one_line("fusermount3: failed to unmount /x: Device or resource busy\n"),
            "failed to unmount /x: Device or resource busy"
        );
        assert_eq!(one_line("a\n\n b\n"), "a; b");
    }
}
