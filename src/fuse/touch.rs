//! Touches growing files through the mount. This makes the kernel send inotify events to programs that watch
//! them, such as log shippers and the `tail -f` of uutils.
//!
//! The kernel doesn't notice changes that a FUSE server makes to its files. But it sends an event for each
//! `utimensat` that comes through the mount, even if the server ignores the new time, as we do. This needs a
//! writable view of the mount, which only this process has.

use std::os::fd::OwnedFd;
use std::sync::Arc;

use rustix::fs::{AtFlags, Timespec, Timestamps, UTIME_NOW, UTIME_OMIT, utimensat};

use crate::fs::mounted::Fs;

/// Starts the thread. [`Fs::end_follows`] ends it, which also closes `root`.
pub(crate) fn begin(fs: Arc<Fs>, root: OwnedFd) {
    fs.open_files.growing.enable();
    let body = move || {
        loop {
            // The count comes first. Otherwise the thread could miss the end, and its view would keep the mount alive.
            let count = fs.signal.count();
            if fs.open_files.is_ending() {
                return;
            }
            fs.open_files.growing.watch_new_partitions(&fs.call());
            let (grown, wait) = fs.open_files.take_grown();
            for path in grown {
                touch(&root, &path);
            }
            fs.signal.wait_beyond(count, wait);
        }
    };
    if let Err(error) = std::thread::Builder::new().name("touch".into()).spawn(body) {
        tracing::warn!(%error, "programs that watch files of the mount are not notified when the files grow");
    }
}

/// Sets the modification time of a file to now. The access time must be left out: if both are set, the kernel
/// only reports changed attributes.
fn touch(root: &OwnedFd, path: &str) {
    let time = |tv_nsec| Timespec { tv_sec: 0, tv_nsec };
    let times = Timestamps { last_access: time(UTIME_OMIT), last_modification: time(UTIME_NOW) };
    if let Err(error) = utimensat(root, path, &times, AtFlags::empty()) {
        tracing::debug!(path, %error, "a growing file could not be touched");
    }
}
