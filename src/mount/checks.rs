//! Checks before mounting. They run in the order that gives the most helpful message.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use super::mountinfo::{Mount, Mounts, is_dead, resolve};
use super::unmount::{self, UnmountMode};
use super::{FS_TYPE, MountError, sys};

/// The mount options that change these checks.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct MountpointOptions {
    /// Whether other users may access the mount.
    pub allow_other: bool,
    /// Whether the mountpoint may have content, or another file system mounted on it.
    pub nonempty: bool,
}

/// A mountpoint that passed all checks.
#[derive(Debug)]
pub(crate) struct Mountpoint {
    /// The absolute path without symbolic links.
    pub path: PathBuf,
    /// The dead topicfs mount that was removed from this path, if there was one.
    pub removed_mount: Option<Mount>,
}

/// Checks whether mounting on `path` will work. Removes a dead topicfs mount there.
///
/// # Errors
/// If a check fails. The first failure is reported.
pub(crate) fn mountpoint(path: &Path, options: MountpointOptions) -> Result<Mountpoint, MountError> {
    let unreachable = |cause| MountError::Unreachable { path: path.to_owned(), cause };
    let path = resolve(path).map_err(|cause| match cause.kind() {
        io::ErrorKind::NotFound => MountError::Missing(path.to_owned()),
        io::ErrorKind::NotADirectory => MountError::NotADirectory(path.to_owned()),
        _ => unreachable(cause),
    })?;
    let removed_mount = check_not_mounted(&path, options)?;
    if !fs::metadata(&path).map_err(unreachable)?.is_dir() {
        return Err(MountError::NotADirectory(path));
    }
    let holds_something = fs::read_dir(&path).map_err(unreachable)?.next().is_some();
    if holds_something && !options.nonempty {
        return Err(MountError::NotEmpty(path));
    }
    device()?;
    privileges(options)?;
    Ok(Mountpoint { path, removed_mount })
}

/// Checks that the mountpoint is not inside a source, and no source inside the mountpoint.
///
/// # Errors
/// For the first of `sources` that overlaps. They are absolute paths of files and directories, without
/// symbolic links.
pub(crate) fn check_overlap(path: &Path, sources: &[PathBuf]) -> Result<(), MountError> {
    check_outside_mounts(sources)?;
    for source in sources {
        let source_path = source.clone();
        if path.starts_with(source) {
            return Err(MountError::InsideSource { path: path.to_owned(), source_path });
        }
        if source.starts_with(path) {
            return Err(MountError::HidesSource { path: path.to_owned(), source_path });
        }
    }
    Ok(())
}

/// Checks that no source lies in a topicfs mount.
///
/// # Errors
/// For the first of `sources` that does. They are absolute paths without symbolic links.
pub(crate) fn check_outside_mounts(sources: &[PathBuf]) -> Result<(), MountError> {
    let mounts = Mounts::read().unwrap_or_default();
    for source in sources {
        if let Some(mount) = mounts.containing(source).filter(|mount| mount.fs_type == FS_TYPE) {
            return Err(MountError::SourceInMount {
                source_path: source.clone(),
                mount: mount.point.clone(),
            });
        }
    }
    Ok(())
}

/// Checks that the mount wouldn't hide another mount. Removes a dead topicfs mount at `path` and returns it.
fn check_not_mounted(path: &Path, options: MountpointOptions) -> Result<Option<Mount>, MountError> {
    let mounts = Mounts::read().unwrap_or_default();
    // systemd waits for a mount on its automount points, so they are no obstacle.
    let Some(mount) = mounts.at(path).filter(|mount| mount.fs_type != "autofs") else {
        return Ok(None);
    };
    let path = path.to_owned();
    let ours = mount.fs_type == FS_TYPE;
    let dead = sys::request_attributes(&path).is_err_and(|error| is_dead(&error));
    match (dead, ours) {
        (true, true) => match unmount::release(&path, UnmountMode::Detach) {
            Ok(()) => Ok(Some(mount.clone())),
            Err(_) => Err(MountError::Dead { path, fs_type: mount.fs_type.clone() }),
        },
        (true, false) => Err(MountError::Dead { path, fs_type: mount.fs_type.clone() }),
        (false, true) => Err(MountError::AlreadyOurs { path, source_name: mount.source.clone() }),
        (false, false) if options.nonempty => Ok(None),
        (false, false) => {
            let (source_name, fs_type) = (mount.source.clone(), mount.fs_type.clone());
            Err(MountError::AlreadyMounted { path, source_name, fs_type })
        }
    }
}

/// Checks that there is a FUSE device and that this user may open it.
///
/// # Errors
/// [`MountError::NoDevice`] or [`MountError::DeviceRefused`].
pub(crate) fn device() -> Result<(), MountError> {
    let opened = fs::OpenOptions::new().read(true).write(true).open("/dev/fuse");
    match opened {
        Ok(_) => Ok(()),
        // ENODEV and ENXIO mean that the device node exists, but the kernel module isn't loaded.
        Err(error) if matches!(error.raw_os_error(), Some(libc::ENOENT | libc::ENODEV | libc::ENXIO)) => {
            Err(MountError::NoDevice)
        }
        Err(error) => Err(MountError::DeviceRefused(error)),
    }
}

fn privileges(options: MountpointOptions) -> Result<(), MountError> {
    if sys::effective_uid() == 0 {
        return Ok(());
    }
    if unmount::helper().is_none() {
        return Err(MountError::NoHelper);
    }
    // If the file can't be read, leave the decision to fusermount3.
    let allowed = fs::read_to_string("/etc/fuse.conf").map(|text| permits_allow_other(&text)).unwrap_or(true);
    if options.allow_other && !allowed { Err(MountError::AllowOtherRefused) } else { Ok(()) }
}

/// Parses `/etc/fuse.conf` like fusermount3: a comment can begin anywhere in a line.
fn permits_allow_other(fuse_conf: &str) -> bool {
    let before_comment =
        |line: &str| line.split('#').next().is_some_and(|text| text.trim() == "user_allow_other");
    fuse_conf.lines().any(before_comment)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error(path: &Path) -> String {
        mountpoint(path, MountpointOptions::default()).unwrap_err().to_string()
    }

    #[test]
    fn errors_of_missing_mountpoints_name_the_remedy() {
        assert_eq!(
            error(Path::new("/no/such/place")),
            "mountpoint /no/such/place does not exist; create it with `mkdir -p /no/such/place`"
        );
    }

    #[test]
    fn a_file_is_no_mountpoint() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let shown = file.path().canonicalize().unwrap();
        let shown = shown.display();
        assert_eq!(
            error(file.path()),
            format!("mountpoint {shown} is not a directory; mount on an empty directory")
        );
        let below = file.path().join("below");
        assert!(error(&below).ends_with("is not a directory; mount on an empty directory"));
    }

    #[test]
    fn content_is_only_hidden_on_request() {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("x"), "").unwrap();
        assert!(error(directory.path()).contains("is not empty; use an empty directory, or `-o nonempty`"));
        let nonempty = MountpointOptions { nonempty: true, ..MountpointOptions::default() };
        let checked = mountpoint(directory.path(), nonempty);
        assert!(!matches!(checked, Err(MountError::NotEmpty(_))));
    }

    #[test]
    fn existing_mounts_are_named() {
        assert!(
            error(Path::new("/proc")).starts_with("proc (proc) is already mounted on /proc; use another")
        );
    }

    #[test]
    fn source_and_mountpoint_must_not_overlap() {
        let paths = |paths: &[&str]| paths.iter().map(PathBuf::from).collect::<Vec<_>>();
        let check_overlap =
            |path: &str, sources: &[&str]| super::check_overlap(Path::new(path), &paths(sources));
        assert!(check_overlap("/mnt/k", &["/data/a", "/data/b"]).is_ok());
        assert!(check_overlap("/data/a2", &["/data/a"]).is_ok());
        assert_eq!(
            check_overlap("/data/b/m", &["/data/a", "/data/b"]).unwrap_err().to_string(),
            "mountpoint /data/b/m is inside the source /data/b; use a directory outside it"
        );
        assert!(matches!(check_overlap("/data", &["/data"]), Err(MountError::InsideSource { .. })));
        assert_eq!(
            check_overlap("/data", &["/data/a"]).unwrap_err().to_string(),
            "mountpoint /data would hide the source /data/a; use a directory that doesn't hold it"
        );
    }

    #[test]
    fn comments_in_fuse_conf_are_ignored() {
        assert!(!permits_allow_other("#user_allow_other\nmount_max = 5\n"));
        assert!(permits_allow_other("mount_max = 5\n user_allow_other \n"));
        assert!(permits_allow_other("user_allow_other # for the monitoring\n"));
        assert!(permits_allow_other("user_allow_other\t#\r\n"));
        assert!(!permits_allow_other("mount_max = 5 # user_allow_other\n"));
    }

    #[test]
    fn relative_paths_and_links_are_resolved() {
        let directory = tempfile::tempdir().unwrap();
        let real = directory.path().canonicalize().unwrap();
        fs::create_dir(real.join("d")).unwrap();
        std::os::unix::fs::symlink(real.join("d"), real.join("link")).unwrap();
        assert_eq!(resolve(&directory.path().join("link/../d")).unwrap(), real.join("d"));
        assert!(resolve(Path::new(".")).unwrap().is_absolute());
    }
}
