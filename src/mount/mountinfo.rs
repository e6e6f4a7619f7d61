//! Reads the mounts from `/proc/self/mountinfo` (see proc(5)). This doesn't access the mounts themselves, so
//! it can't hang at a dead one. Also finds the path under which it lists a mountpoint.

use std::ffi::OsString;
use std::io;
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};

use crate::storage::files::directory_of;

const MOUNTINFO: &str = "/proc/self/mountinfo";

/// A line of mountinfo.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Mount {
    /// Unique while the file system is mounted. The kernel may reuse it afterwards.
    pub id: u64,
    /// The mountpoint.
    pub point: PathBuf,
    /// The file system type, such as `ext4` or `fuse.topicfs`.
    pub fs_type: String,
    /// The name of the source, which the file system chooses.
    pub source: String,
    /// Whether the mount has the option `rw`.
    pub is_writable: bool,
}

/// The mounts in the namespace of this process. If several have the same mountpoint, the last one is visible.
#[derive(Debug, Clone, Default)]
pub(crate) struct Mounts(Vec<Mount>);

impl Mounts {
    /// Reads the current mounts.
    pub(crate) fn read() -> io::Result<Self> {
        Ok(Self::parse(&std::fs::read(MOUNTINFO)?))
    }

    /// Parses mountinfo. Malformed lines are skipped.
    fn parse(text: &[u8]) -> Self {
        Self(text.split(|byte| *byte == b'\n').filter_map(parse_line).collect())
    }

    /// The visible mount whose mountpoint is exactly `path`.
    pub(crate) fn at(&self, path: &Path) -> Option<&Mount> {
        self.0.iter().rev().find(|mount| mount.point == path)
    }

    /// The mount that contains `path`.
    pub(crate) fn containing(&self, path: &Path) -> Option<&Mount> {
        path.ancestors().find_map(|ancestor| self.at(ancestor))
    }
}

/// Tells a mount from a later one at the same path. The kernel reuses the id at once after an unmount. But it reuses the device
/// number only when the file system has ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct MountIdentity {
    id: u64,
    device: Vec<u8>,
}

impl MountIdentity {
    /// Returns that of the visible mount whose mountpoint is exactly `path`.
    pub(super) fn at(path: &Path) -> io::Result<Option<Self>> {
        let of_line = |line: &[u8]| {
            let id = parse_line(line).filter(|mount| mount.point == path)?.id;
            Some(Self { id, device: line.split(|byte| *byte == b' ').nth(2)?.to_vec() })
        };
        Ok(std::fs::read(MOUNTINFO)?.rsplit(|byte| *byte == b'\n').find_map(of_line))
    }
}

/// Parses `36 35 98:0 /root /point opts tag:1 - type source superopts`.
fn parse_line(line: &[u8]) -> Option<Mount> {
    let mut fields = line.split(|byte| *byte == b' ');
    let id = std::str::from_utf8(fields.next()?).ok()?.parse().ok()?;
    let point = PathBuf::from(OsString::from_vec(unescape(fields.nth(3)?)));
    let is_writable = fields.next()?.split(|byte| *byte == b',').any(|option| option == b"rw");
    let mut rest = fields.skip_while(|field| *field != b"-").skip(1);
    let mut text = || rest.next().map(|field| String::from_utf8_lossy(&unescape(field)).into_owned());
    Some(Mount { id, point, fs_type: text()?, source: text()?, is_writable })
}

/// Replaces octal escapes such as `\040`. mountinfo uses them for blanks, newlines and backslashes.
fn unescape(field: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(field.len());
    let mut rest = field;
    while let Some((first, after)) = rest.split_first() {
        let octal = after.get(..3).and_then(|digits| std::str::from_utf8(digits).ok());
        match octal.and_then(|digits| u8::from_str_radix(digits, 8).ok()) {
            Some(byte) if *first == b'\\' => {
                bytes.push(byte);
                rest = after.get(3..).unwrap_or_default();
            }
            _ => {
                bytes.push(*first);
                rest = after;
            }
        }
    }
    bytes
}

/// Returns the absolute path without symbolic links. This also works for mountpoints of dead mounts and of
/// other users' mounts, which can't be accessed.
pub(super) fn resolve(path: &Path) -> io::Result<PathBuf> {
    match path.canonicalize() {
        Err(error) if is_dead(&error) || error.kind() == io::ErrorKind::PermissionDenied => {
            let name = path.file_name().ok_or(error)?;
            Ok(directory_of(path).canonicalize()?.join(name))
        }
        resolved => resolved,
    }
}

/// Whether the error means that the process of a FUSE mount has ended.
pub(super) fn is_dead(error: &io::Error) -> bool {
    error.raw_os_error() == Some(libc::ENOTCONN)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &[u8] = b"22 1 254:0 / / rw,relatime shared:1 - ext4 /dev/vda rw\n\
        30 22 0:50 / /mnt rw - autofs systemd-1 rw,fd=1\n\
        31 30 0:51 / /mnt ro,nosuid master:3 shared:4 - fuse.topicfs /data/a,/data/b ro,user_id=0\n\
        32 22 0:52 / /with\\040space\\134x rw - tmpfs tmp\\011fs rw\n\
        not a mount\n";

    #[test]
    fn optional_fields_are_skipped() {
        let mounts = Mounts::parse(TEXT);
        assert_eq!(mounts.0.len(), 4);
        let root = mounts.at(Path::new("/")).unwrap();
        assert_eq!((root.id, root.fs_type.as_str(), root.source.as_str()), (22, "ext4", "/dev/vda"));
        let odd = mounts.at(Path::new("/with space\\x")).unwrap();
        assert_eq!((odd.fs_type.as_str(), odd.source.as_str()), ("tmpfs", "tmp\tfs"));
    }

    #[test]
    fn the_topmost_mount_is_returned() {
        let mounts = Mounts::parse(TEXT);
        let topmost = mounts.at(Path::new("/mnt")).unwrap();
        assert_eq!((&*topmost.fs_type, topmost.is_writable), ("fuse.topicfs", false));
        assert!(mounts.at(Path::new("/")).unwrap().is_writable);
        assert_eq!(mounts.at(Path::new("/mnt/a")), None);
        assert_eq!(mounts.containing(Path::new("/mnt/a/b")).unwrap().id, 31);
        assert_eq!(mounts.containing(Path::new("/mnt2")).unwrap().id, 22);
    }

    #[test]
    fn this_machine_has_mounts() {
        assert!(Mounts::read().unwrap().containing(Path::new("/")).is_some());
    }
}
