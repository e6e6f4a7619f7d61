//! Recognises file systems that may stop answering, because they depend on a server or another program.

use std::collections::BTreeSet;
use std::path::Path;

use parking_lot::RwLock;

/// How reliable a file system is, judged by its type.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileSystem {
    /// The file system answers as long as its disk does, and inotify reports all changes.
    Local,
    /// The file system is local, but inotify doesn't report changes that are made in the layers below it.
    Overlay,
    /// The file system may stop answering, and inotify doesn't report writes of other machines.
    Remote,
}

/// Device numbers of remote file systems that have partitions, from the last listings.
static REMOTE_DEVICES: RwLock<BTreeSet<u64>> = RwLock::new(BTreeSet::new());

impl FileSystem {
    /// Returns the kind of file system that `path` is on. If statfs(2) fails, it counts as local.
    pub fn of(path: &Path) -> Self {
        const OVERLAY: i64 = 0x794c_7630;
        /// NFS, SMB (two numbers), CIFS, 9P, FUSE, Ceph, AFS, Lustre and vboxsf. The numbers are from
        /// `linux/magic.h` and the sources of these file systems.
        const REMOTE: [i64; 10] = [
            0x6969,
            0x517b,
            0xfe53_4d42,
            0xff53_4d42,
            0x0102_1997,
            0x6573_5546,
            0x00c3_6400,
            0x5346_414f,
            0x0bd0_0bd0,
            0x786f_4256,
        ];
        #[allow(clippy::unnecessary_cast, reason = "the type differs between architectures")]
        match rustix::fs::statfs(path).map(|fs| fs.f_type as i64) {
            Ok(OVERLAY) => Self::Overlay,
            Ok(number) if REMOTE.contains(&number) => Self::Remote,
            _ => Self::Local,
        }
    }
}

/// Checks whether `path`, which is on `device`, is on a remote file system. Remembers the result for
/// [`is_remote`].
pub(crate) fn note_device(device: u64, path: &Path) -> bool {
    let is_remote = FileSystem::of(path) == FileSystem::Remote;
    if self::is_remote(device) != is_remote {
        let mut devices = REMOTE_DEVICES.write();
        if is_remote {
            devices.insert(device)
        } else {
            devices.remove(&device)
        };
    }
    is_remote
}

/// Whether [`note_device`] found `device` to be remote. Makes no system call.
pub(in crate::storage) fn is_remote(device: u64) -> bool {
    REMOTE_DEVICES.read().contains(&device)
}
