//! Copies owner, group, mode and ACL from a source file to the files made from it, so that nobody can read a copy
//! who can't read the original. An ACL that the copy has inherited from its directory is removed.

pub(crate) mod rules;

use std::collections::BTreeSet;
use std::fs::{File, Metadata, OpenOptions, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use rustix::fs::{XattrFlags, fgetxattr, fremovexattr, fsetxattr, getxattr};
use rustix::io::Errno;

use crate::format::names;
use crate::storage::error::LogError;
use crate::storage::files::{attached, canonical, is_dir, is_file, list, stat, sys};
use rules::Rules;

/// The permission bits of a mode.
const RIGHTS: u32 = 0o777;
const OF_OWNER: u32 = 0o700;
/// The bit with which a directory passes its group on to new files.
const SET_GID: u32 = 0o2000;

/// The extended attributes with a file's ACL, and with the ACL that a directory passes on to new files.
pub(crate) const ACL: &str = "system.posix_acl_access";
const DEFAULT_ACL: &str = "system.posix_acl_default";

/// Owner, group, mode and ACLs of a file or directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Access {
    uid: u32,
    gid: u32,
    mode: u32,
    /// Empty if there is none.
    acl: &'static [u8],
    default_acl: &'static [u8],
}

impl Access {
    /// Returns the access of a file or directory. Symbolic links are followed.
    ///
    /// # Errors
    /// If the metadata or an ACL can't be read.
    pub fn of(path: &Path) -> io::Result<Self> {
        if attached::locate(path).is_some() {
            // The modes of members say nothing about who may read the archive, so copies are the user's alone.
            let mode = if stat(path)?.is_dir() { OF_OWNER } else { OF_OWNER & 0o666 };
            let (uid, gid) = (rustix::process::geteuid().as_raw(), rustix::process::getegid().as_raw());
            return Ok(Self { uid, gid, mode, acl: &[], default_acl: &[] });
        }
        let metadata = std::fs::metadata(path)?;
        let default_acl = if metadata.is_dir() { shared(&read_acl(path, DEFAULT_ACL)?) } else { &[] };
        Ok(Self { acl: shared(&read_acl(path, ACL)?), default_acl, ..Self::from(&metadata) })
    }

    /// Returns the access of a directory, without permissions that have no effect because a directory above
    /// it is closed to some users.
    ///
    /// # Errors
    /// If the metadata of one of the directories can't be read.
    pub fn below_all(path: &Path) -> io::Result<Self> {
        Ok(closed_above(path)?.into_iter().fold(Self::of(path)?, Self::behind))
    }

    /// Returns the access for `to`, an existing copy of `from`. If the directories above `from` keep users out whom those above `to`
    /// let in, the copy itself keeps them out.
    ///
    /// # Errors
    /// If the metadata of one of the directories can't be read.
    pub(crate) fn of_copy(from: &Path, to: &Path) -> io::Result<Self> {
        let (access, above_copy) = (Self::of(from)?, closed_above(to)?);
        let trusted = [0, sys::effective_uid(), access.uid];
        let is_matched = |closed: &Self| {
            above_copy.iter().any(|other| {
                let is_alike = (other.gid, other.acl) == (closed.gid, closed.acl);
                let may_enter = other.mode & 0o011 & !if is_alike { closed.mode } else { 0 };
                may_enter == 0 && (other.uid == closed.uid || trusted.contains(&other.uid))
            })
        };
        Ok(closed_above(from)?.into_iter().filter(|closed| !is_matched(closed)).fold(access, Self::behind))
    }

    /// Returns the access that permits only what all `paths` permit, with the owner of the first one. `None` if there is no path.
    ///
    /// # Errors
    /// If the metadata of one of them can't be read.
    pub(crate) fn of_all(paths: impl IntoIterator<Item = impl AsRef<Path>>) -> io::Result<Option<Self>> {
        let all: io::Result<Vec<Self>> = paths.into_iter().map(|path| Self::of(path.as_ref())).collect();
        Ok(all?.into_iter().reduce(Self::and))
    }

    /// The access that permits only what both permit, with the owner of `self`.
    pub(crate) fn and(self, other: Self) -> Self {
        if (self.gid, self.acl) == (other.gid, other.acl) {
            return self.within(other.mode);
        }
        self.limited(&other.rules(), other.acl)
    }

    /// Removes the permissions of group and others that `mode` doesn't have.
    pub(crate) const fn within(self, mode: u32) -> Self {
        Self { mode: self.mode & (mode | OF_OWNER), ..self }
    }

    /// The access for a new file that is like this file or directory. Its owner can write to it.
    pub(crate) const fn for_new_file(self) -> Self {
        Self { mode: self.mode & 0o666 | 0o600, default_acl: &[], ..self }
    }

    /// The access for a new directory that is like this one. Its owner can write to it.
    pub(crate) const fn for_new_directory(self) -> Self {
        Self { mode: self.mode | OF_OWNER, ..self }
    }

    /// The permission bits.
    pub(crate) const fn mode(self) -> u32 {
        self.mode & RIGHTS
    }

    /// Sets owner, group, mode and ACLs of an open file. If it can't have the owner, the group or an ACL, it is open to fewer users.
    ///
    /// # Errors
    /// If the mode can't be set. A failure to change the owner is ignored.
    pub fn give(self, file: &File) -> io::Result<()> {
        let _ = fchown(file, Some(self.uid), Some(self.gid)).or_else(|_| fchown(file, None, Some(self.gid)));
        let now = file.metadata()?;
        let is_ours = (now.uid(), now.gid()) == (self.uid, self.gid);
        let rules = if self.acl.is_empty() { Self { uid: now.uid(), ..self } } else { self }.rules();
        let rules = rules.owned_by(now.uid(), now.gid());
        let (mode, acl) = if is_ours || self.acl.is_empty() {
            (self.mode(), self.acl.to_vec())
        } else {
            rules.mode_and_acl()
        };
        let mode = if write_acl(file, ACL, &acl)? { mode } else { rules.mode_alone() };
        if !now.is_dir() {
            return file.set_permissions(Permissions::from_mode(mode));
        }
        write_acl(file, DEFAULT_ACL, self.default_acl)?;
        file.set_permissions(Permissions::from_mode(mode | now.mode() & SET_GID))
    }

    /// Like [`Self::give`], for a file or directory that is not open. Doesn't follow a symbolic link.
    ///
    /// # Errors
    /// If it can't be opened, or the mode can't be set. A failure to change the owner is ignored.
    pub fn give_to(self, path: &Path) -> io::Result<()> {
        // Without a slash at the end, which would make the kernel follow a link.
        let path: PathBuf = path.components().collect();
        self.give(
            &OpenOptions::new().read(true).custom_flags(libc::O_NOFOLLOW | libc::O_NONBLOCK).open(path)?,
        )
    }

    /// Sets owner and group of a new directory, and removes permissions of other users that `self` doesn't have. Adds none
    /// to its mode, so the umask stays in force.
    ///
    /// # Errors
    /// If the metadata can't be read or the mode can't be set.
    pub fn narrow(self, path: &Path) -> io::Result<()> {
        self.for_new_directory().within(std::fs::metadata(path)?.mode()).give_to(path)
    }

    fn rules(self) -> Rules {
        Rules::new(self.uid, self.gid, self.mode, self.acl)
    }

    /// Removes the permissions of users who may not enter `directory`.
    fn behind(self, directory: Self) -> Self {
        self.limited(&directory.rules().below(), directory.acl)
    }

    /// Removes the permissions that `limit` doesn't have. The result only has an ACL if `self` or the limit has one.
    fn limited(self, limit: &Rules, acl_of_limit: &[u8]) -> Self {
        let rules = self.rules().and(limit);
        if self.acl.is_empty() && acl_of_limit.is_empty() {
            return Self { mode: rules.mode_alone(), ..self };
        }
        let (mode, acl) = rules.mode_and_acl();
        Self { mode, acl: shared(&acl), ..self }
    }
}

impl From<&Metadata> for Access {
    /// The metadata doesn't have the ACLs. [`Access::of`] reads them, too.
    fn from(metadata: &Metadata) -> Self {
        Self { uid: metadata.uid(), gid: metadata.gid(), mode: metadata.mode(), acl: &[], default_acl: &[] }
    }
}

/// The directories above `path` that not everybody may enter.
fn closed_above(path: &Path) -> io::Result<Vec<Access>> {
    if attached::locate(path).is_some() {
        return Ok(Vec::new());
    }
    let mut above =
        path.canonicalize()?.ancestors().skip(1).map(Access::of).collect::<io::Result<Vec<_>>>()?;
    above.retain(|directory| !directory.rules().below().is_open());
    Ok(above)
}

/// Keeps one copy of each different ACL until the process ends, so that an [`Access`] can be copied. A source has only a few.
fn shared(acl: &[u8]) -> &'static [u8] {
    static KNOWN: Mutex<BTreeSet<&[u8]>> = Mutex::new(BTreeSet::new());
    let mut known = KNOWN.lock();
    let kept = known.get(acl).copied().unwrap_or_else(|| acl.to_vec().leak());
    known.insert(kept);
    kept
}

/// Returns an ACL; an empty one if there is none.
pub(crate) fn read_acl(path: &Path, name: &str) -> io::Result<Vec<u8>> {
    let read = |most: usize| {
        let mut acl = vec![0_u8; most];
        getxattr(path, name, &mut acl[..]).map(|len| acl[..len].to_vec())
    };
    // Most ACLs are short. No extended attribute has more than 64 KiB.
    match read(1024).or_else(|error| if error == Errno::RANGE { read(64 * 1024) } else { Err(error) }) {
        Err(Errno::NODATA | Errno::NOTSUP | Errno::NOSYS) => Ok(Vec::new()),
        read => Ok(read?),
    }
}

/// Replaces an ACL. Returns whether the file has one now: it doesn't if `acl` is empty, or the file system can't store it.
fn write_acl(file: &File, name: &str, acl: &[u8]) -> io::Result<bool> {
    if !acl.is_empty() {
        match fsetxattr(file, name, acl, XattrFlags::empty()) {
            Ok(()) => return Ok(true),
            // An ACL is invalid if it names a user who is not in our user namespace.
            Err(Errno::NOTSUP | Errno::NOSYS | Errno::INVAL) => {}
            Err(error) => return Err(error.into()),
        }
    }
    if matches!(fgetxattr(file, name, &mut [0_u8; 1]), Ok(_) | Err(Errno::RANGE)) {
        fremovexattr(file, name)?;
    }
    Ok(false)
}

/// Adds the path to an error of setting the access.
pub(crate) fn failed(path: &Path) -> impl Fn(io::Error) -> LogError {
    move |source| LogError::Io { path: path.to_owned(), action: "set the permissions of", source }
}

/// Closes a new directory to other users while it is filled.
///
/// # Errors
/// If the mode can't be set.
pub(crate) fn keep_private(directory: &Path) -> Result<(), LogError> {
    let mode = std::fs::metadata(directory).map_err(failed(directory))?.mode();
    std::fs::set_permissions(directory, Permissions::from_mode(OF_OWNER | mode & SET_GID))
        .map_err(failed(directory))
}

/// Gives the directory `to` and its files the access of `from`, the partition's directory or single segment that they were made from.
///
/// # Errors
/// If a directory can't be listed, metadata can't be read, or a mode can't be set.
pub(crate) fn copy_to_partition(from: &Path, to: &Path) -> Result<(), LogError> {
    if is_dir(from) {
        copy_to_files(from, to)?;
        return Access::of_copy(from, to).and_then(|access| access.give_to(to)).map_err(failed(to));
    }
    let real = canonical(from).map_err(failed(to))?;
    let access = Access::of(&real).map_err(failed(to))?;
    files_in(to)?.iter().try_for_each(|path| access.give_to(path).map_err(failed(path)))?;
    let around = Access::of_copy(real.parent().unwrap_or(&real), to).map_err(failed(to))?;
    // The segment may lie in a directory of all users, such as /tmp. The copy's directory belongs to the segment's owner.
    Access { uid: access.uid, mode: around.mode & 0o055 | OF_OWNER, ..around }.give_to(to).map_err(failed(to))
}

/// Gives each file in `to` the access of the file with the same name in `from`. If there is none, it may be made from any log there,
/// so it gets what all logs permit. Without logs, it gets what all files permit.
///
/// # Errors
/// If a directory can't be listed, metadata can't be read, or a mode can't be set.
pub fn copy_to_files(from: &Path, to: &Path) -> Result<(), LogError> {
    let mut known = files_in(from)?;
    known.retain(|path| !path.ends_with(names::LOCK));
    let is_log =
        |path: &&PathBuf| path.file_name().is_some_and(|name| name.to_string_lossy().contains(".log"));
    let has_logs = known.iter().any(|path| is_log(&path));
    // A running broker may have deleted a file since.
    let models = known.iter().rev().filter(|path| !has_logs || is_log(path));
    let usual = models.filter_map(|path| Access::of(path).ok()).reduce(Access::and);
    for path in files_in(to)? {
        let same = from.join(path.file_name().unwrap_or_default());
        let access = if is_file(&same) { Access::of_copy(&same, &path).ok() } else { None };
        access.or(usual).map_or(Ok(()), |access| access.give_to(&path)).map_err(failed(&path))?;
    }
    Ok(())
}

/// The files in a directory, sorted by name.
fn files_in(directory: &Path) -> Result<Vec<PathBuf>, LogError> {
    let mut paths: Vec<_> = list(directory)?.map(|entry| entry.path()).filter(|path| is_file(path)).collect();
    paths.sort_unstable();
    Ok(paths)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mode(path: &Path) -> u32 {
        std::fs::metadata(path).unwrap().mode() & RIGHTS
    }

    #[test]
    fn a_copy_has_the_mode_of_its_original() {
        let directory = tempfile::tempdir().unwrap();
        let (from, to) = (directory.path().join("from"), directory.path().join("to"));
        std::fs::write(&from, "").unwrap();
        let copy = File::create(&to).unwrap();
        for bits in [0o600, 0o640, 0o644, 0o444] {
            std::fs::set_permissions(&from, Permissions::from_mode(bits)).unwrap();
            Access::of(&from).unwrap().give(&copy).unwrap();
            assert_eq!(mode(&to), bits);
        }
    }

    #[test]
    fn a_closed_parent_directory_removes_permissions() {
        let directory = tempfile::tempdir().unwrap();
        let (closed, data) = (directory.path().join("closed"), directory.path().join("closed/data"));
        std::fs::create_dir_all(&data).unwrap();
        std::fs::set_permissions(directory.path(), Permissions::from_mode(0o755)).unwrap();
        std::fs::set_permissions(&data, Permissions::from_mode(0o755)).unwrap();
        for (of_parent, left) in [(0o711, 0o755), (0o710, 0o750), (0o705, 0o705), (0o700, 0o700)] {
            std::fs::set_permissions(&closed, Permissions::from_mode(of_parent)).unwrap();
            assert_eq!(Access::below_all(&data).unwrap().mode & RIGHTS, left, "{of_parent:o}");
        }
    }

    #[test]
    fn another_group_gets_no_more_than_others() {
        let in_group = |mode, gid| Rules::new(0, 0, mode, &[]).owned_by(0, gid).mode_alone();
        assert_eq!(in_group(0o100_764, 1), 0o744);
        assert_eq!(in_group(0o100_764, 0), 0o764);
        assert_eq!(in_group(0o604, 1), 0o600, "the members of the old group are among the others now");
    }
}
