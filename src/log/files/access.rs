//! Copies owner, group and mode from a source file to the files made from it, so that nobody can read a copy
//! who can't read the original.

use std::fs::{File, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown, fchown};
use std::path::{Path, PathBuf};

use crate::log::LogError;
use crate::log::files::disk;
use crate::log::files::read_dir;

/// The permission bits of a mode.
const RIGHTS: u32 = 0o777;
const OF_GROUP: u32 = 0o070;
const OF_OTHERS: u32 = 0o007;

/// Owner, group and mode of a file or directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Access {
    uid: u32,
    gid: u32,
    mode: u32,
}

impl Access {
    /// Returns the access of a file or directory. Symbolic links are followed.
    ///
    /// # Errors
    /// If the metadata can't be read.
    pub fn of(path: &Path) -> io::Result<Self> {
        std::fs::metadata(path).map(|metadata| Self::from(&metadata))
    }

    /// Returns the access of a directory, without permissions that have no effect because a directory above
    /// it is closed to the group or to others.
    ///
    /// # Errors
    /// If the metadata of one of the directories can't be read.
    pub fn below_all(path: &Path) -> io::Result<Self> {
        let mut access = Self::of(path)?;
        for above in path.canonicalize()?.ancestors().skip(1) {
            let above = Self::of(above)?;
            let is_open_to_others = above.mode & 0o001 != 0;
            if !is_open_to_others {
                access.mode &= !OF_OTHERS;
            }
            // For members of its group, only the group's permissions of the directory count.
            let is_open_to_group =
                if above.gid == access.gid { above.mode & 0o010 != 0 } else { is_open_to_others };
            if !is_open_to_group {
                access.mode &= !OF_GROUP;
            }
        }
        Ok(access)
    }

    /// Sets owner, group and mode of an open file.
    ///
    /// # Errors
    /// If the mode can't be set. A failure to change the owner is ignored.
    pub fn give(self, file: &File) -> io::Result<()> {
        let has_group =
            fchown(file, Some(self.uid), Some(self.gid)).or_else(|_| fchown(file, None, Some(self.gid)));
        file.set_permissions(self.permissions(has_group.is_ok()))
    }

    /// Sets owner, group and mode of a file or directory.
    ///
    /// # Errors
    /// If the mode can't be set. A failure to change the owner is ignored.
    pub fn give_to(self, path: &Path) -> io::Result<()> {
        let has_group =
            chown(path, Some(self.uid), Some(self.gid)).or_else(|_| chown(path, None, Some(self.gid)));
        std::fs::set_permissions(path, self.permissions(has_group.is_ok()))
    }

    /// Sets owner and group of a new directory, and removes permissions that `self` doesn't have. Adds none,
    /// so the umask stays in force.
    ///
    /// # Errors
    /// If the metadata can't be read or the mode can't be set.
    pub fn narrow(self, path: &Path) -> io::Result<()> {
        Self { mode: self.mode & Self::of(path)?.mode, ..self }.give_to(path)
    }

    /// Returns the permissions to set. If the group couldn't be changed, members of the wrong group get no
    /// more than everybody else.
    fn permissions(self, has_group: bool) -> Permissions {
        let of_others = (self.mode & OF_OTHERS) << 3;
        let mode = if has_group { self.mode } else { self.mode & (!OF_GROUP | of_others) };
        Permissions::from_mode(mode & RIGHTS)
    }
}

impl From<&Metadata> for Access {
    fn from(metadata: &Metadata) -> Self {
        Self { uid: metadata.uid(), gid: metadata.gid(), mode: metadata.mode() }
    }
}

/// Gives each file in `to` the access of the file with the same name in `from`. If there is none, uses the
/// last `.log` file in `from`, or else its first file.
///
/// # Errors
/// If a directory can't be listed, metadata can't be read, or a mode can't be set.
pub fn copy_to_files(from: &Path, to: &Path) -> Result<(), LogError> {
    let files = |directory: &Path| -> Result<Vec<PathBuf>, LogError> {
        let entries = read_dir(directory).map_err(|error| LogError::io(directory, "list", error))?;
        let mut paths: Vec<_> =
            entries.flatten().map(|entry| entry.path()).filter(|path| path.is_file()).collect();
        paths.sort_unstable();
        Ok(paths)
    };
    let known = files(from)?;
    let is_log = |path: &&PathBuf| path.extension().is_some_and(|extension| extension == "log");
    let usual = known.iter().rfind(is_log).or(known.first());
    for path in files(to)? {
        let same = known.iter().find(|known| known.file_name() == path.file_name());
        let Some(like) = same.or(usual) else { continue };
        let given = Access::of(like).and_then(|access| access.give_to(&path));
        given.map_err(|error| disk::failed(&path, "set the rights of", error))?;
    }
    Ok(())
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
        let access = Access { uid: 0, gid: 0, mode: 0o100_764 };
        assert_eq!(access.permissions(false).mode(), 0o744);
        assert_eq!(access.permissions(true).mode(), 0o764);
    }
}
