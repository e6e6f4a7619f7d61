//! Mounts and unmounts a file system: checks, serving, and signals.
//!
//! | module | content |
//! |---|---|
//! | [`checks`] | checks before mounting, with messages that say what would work |
//! | [`session`] | mounts with the right flags, serves, and verifies that the mount answers |
//! | [`background`] | forks into a process that serves and one that waits until it does |
//! | [`signals`] | unmounts on ^C and SIGTERM, reopens the log file on SIGHUP |
//! | [`log_file`] | the log file that can be reopened |
//! | [`unmount`] | `topicfs umount`, also for busy and dead mounts |
//! | [`mountinfo`] | the mounts of this system |
//! | [`ready`] | systemd's readiness protocol |
//! | [`sys`] | safe wrappers of libc calls |
//!
//! This layer knows nothing about Kafka. A source is a list of paths, and any [`fuser::Filesystem`] can be
//! mounted.

pub(crate) mod background;
pub(crate) mod checks;
pub(crate) mod log_file;
pub(crate) mod mountinfo;
pub(crate) mod ready;
pub(crate) mod session;
pub(crate) mod signals;
pub mod sys;
pub(crate) mod unmount;

use std::io;
use std::path::PathBuf;
use std::time::Duration;

/// The file system type of topicfs mounts in mountinfo. `findmnt -t fuse.topicfs` lists them.
pub(crate) const FS_TYPE: &str = "fuse.topicfs";

/// The reason why mounting failed. The message is one line that names the object, the cause and a remedy.
#[derive(Debug, thiserror::Error)]
pub(crate) enum MountError {
    /// The mountpoint doesn't exist.
    #[error("mountpoint {path} does not exist; create it with `mkdir -p {path}`", path = .0.display())]
    Missing(PathBuf),
    /// The mountpoint is not a directory.
    #[error("mountpoint {path} is not a directory; mount on an empty directory", path = .0.display())]
    NotADirectory(PathBuf),
    /// The mountpoint can't be accessed.
    #[error("mountpoint {}: {cause}", path.display())]
    Unreachable {
        /// The mountpoint.
        path: PathBuf,
        /// The I/O error.
        cause: io::Error,
    },
    /// The mountpoint is not empty.
    #[error(
        "mountpoint {path} is not empty; use an empty directory, or `-o nonempty` to hide what it holds",
        path = .0.display()
    )]
    NotEmpty(PathBuf),
    /// There is a topicfs mount at the mountpoint.
    #[error(
        "{source_name} is already mounted on {path}; `topicfs umount {path}` frees it",
        path = path.display()
    )]
    AlreadyOurs {
        /// The mountpoint.
        path: PathBuf,
        /// The name of the mounted source.
        source_name: String,
    },
    /// There is a mount of another file system at the mountpoint.
    #[error(
        "{source_name} ({fs_type}) is already mounted on {}; use another directory, or `-o nonempty` to \
         mount over it",
        path.display()
    )]
    AlreadyMounted {
        /// The mountpoint.
        path: PathBuf,
        /// The name of the mounted source.
        source_name: String,
        /// The file system type.
        fs_type: String,
    },
    /// There is a mount whose process has ended.
    #[error(
        "{path} is a dead {fs_type} mount (transport endpoint is not connected); `umount -l {path}` as root \
         or `fusermount3 -uz {path}` as its owner frees it",
        path = path.display()
    )]
    Dead {
        /// The mountpoint.
        path: PathBuf,
        /// The file system type.
        fs_type: String,
    },
    /// The mountpoint lies inside the source, so the mount would contain itself.
    #[error(
        "mountpoint {} is inside the source {}; use a directory outside it",
        path.display(), source_path.display()
    )]
    InsideSource {
        /// The mountpoint.
        path: PathBuf,
        /// The source.
        source_path: PathBuf,
    },
    /// The source lies below the mountpoint, so the mount would hide it.
    #[error(
        "mountpoint {} would hide the source {}; use a directory that doesn't hold it",
        path.display(), source_path.display()
    )]
    HidesSource {
        /// The mountpoint.
        path: PathBuf,
        /// The source.
        source_path: PathBuf,
    },
    /// The source lies inside a topicfs mount.
    #[error(
        "{} is inside the topicfs mount on {}: use ls, cat and tail there",
        source_path.display(), mount.display()
    )]
    SourceInMount {
        /// The source.
        source_path: PathBuf,
        /// The mountpoint of that mount.
        mount: PathBuf,
    },
    /// The kernel or the container has no FUSE device.
    #[error(
        "/dev/fuse does not exist; run `modprobe fuse`, or start the container with `--device /dev/fuse --cap-add \
         SYS_ADMIN`; `topicfs ls`, `cat` and `tail` work without it"
    )]
    NoDevice,
    /// This user may not open the FUSE device.
    #[error(
        "/dev/fuse: {0}; `chmod 666 /dev/fuse` as root lets users mount; `topicfs ls`, `cat` and `tail` \
         work without it"
    )]
    DeviceRefused(io::Error),
    /// The user isn't root, and fusermount3 isn't installed.
    #[error(
        "mounting without root needs fusermount3, which was not found; install the package fuse3, or mount as root"
    )]
    NoHelper,
    /// Only root may use `allow_other` here.
    #[error(
        "only root may use allow_other; add the line `user_allow_other` to /etc/fuse.conf, or mount as root"
    )]
    AllowOtherRefused,
    /// The kernel or fusermount3 refused to mount.
    #[error("mounting on {} failed: {cause}", path.display())]
    Refused {
        /// The mountpoint.
        path: PathBuf,
        /// The error message, with a hint if the remedy is known.
        cause: String,
    },
    /// Mounting succeeded, but the mount doesn't answer.
    #[error("mounted on {}, but the mount does not respond: {cause}", path.display())]
    Silent {
        /// The mountpoint.
        path: PathBuf,
        /// The error of the first request, or a timeout.
        cause: io::Error,
    },
    /// Serving ended with an error.
    #[error("serving {} failed: {cause}", path.display())]
    Ended {
        /// The mountpoint.
        path: PathBuf,
        /// The I/O error.
        cause: io::Error,
    },
}

/// How long to wait for the answer to the first request through a new mount.
const FIRST_REPLY_TIMEOUT: Duration = Duration::from_secs(10);
