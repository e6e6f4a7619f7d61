//! The directories and files of an archive, in memory. No name leads outside it.

use std::collections::{BTreeMap, HashMap};
use std::ffi::{OsStr, OsString};
use std::fmt::Debug;
use std::hash::{Hash, Hasher};
use std::io;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use rustix::fs::FileType;
use rustix::io::Errno;
use siphasher::sip::SipHasher13;

use crate::storage::files::attached::stored::StoredFile;
use crate::storage::files::identity::{FileId, FileState, Stat};
use crate::storage::files::open_file::ReadAt;

/// A broker with 100,000 segments has half a million files. Each takes less than a kilobyte of memory.
const MAX_MEMBERS: usize = 5_000_000;
/// The limit of Linux. A longer path can't have come from a disk.
const MAX_NAME_BYTES: usize = 4096;
/// Each directory is kept under its whole path, so the cost of a name grows with the square of its depth.
const MAX_DEPTH: usize = 100;
const MAX_FAULTS: usize = 1000;

/// The bytes of a file in an archive.
pub(crate) trait Content: ReadAt + Debug + Send + Sync {
    /// Tells why the file is incomplete, or why its last read has failed.
    fn fault(&self) -> Option<String>;

    /// Tells where the bytes of the member at `path` are stored. `None` if they exist only in this process.
    fn stored(&self, path: &Path) -> io::Result<Option<StoredFile>>;
}

/// The files of a directory that are too many to keep an entry for each.
pub(crate) trait Computed: Debug + Send + Sync {
    fn names(&self) -> Vec<OsString>;

    /// Returns the names of the files that were opened. No other file of the directory has a fault.
    fn opened_names(&self) -> Vec<OsString>;

    fn file(self: Arc<Self>, name: &OsStr) -> Option<File>;
}

/// The members of an archive.
#[derive(Debug, Default)]
pub(crate) struct Tree {
    /// Tells this archive from others, also in later runs.
    device: u64,
    /// By path. The root's is empty.
    folders: HashMap<PathBuf, Folder>,
    count: usize,
    pub(crate) faults: Vec<Fault>,
}

/// Damage of the archive, or a member that is left out.
#[derive(Debug)]
pub(crate) struct Fault {
    pub(crate) position: u64,
    pub(crate) len: u64,
    pub(crate) cause: String,
}

#[derive(Debug, Default)]
struct Folder {
    members: BTreeMap<OsString, Member>,
    /// A member wins over a computed file of the same name.
    computed: Option<Arc<dyn Computed>>,
    /// A hash of the members.
    version: u64,
    newest: Option<SystemTime>,
}

/// An entry of a directory.
#[derive(Debug, Clone)]
pub(crate) enum Member {
    Folder,
    File(File),
    /// A symbolic link, a device or a FIFO. It is listed, and never opened.
    Other(FileType),
}

/// A regular file.
#[derive(Debug, Clone)]
pub(crate) struct File {
    /// Differs for other bytes, also in later runs.
    pub(crate) number: u64,
    pub(crate) len: u64,
    /// The length without holes.
    pub(crate) stored_len: u64,
    pub(crate) modified: SystemTime,
    pub(crate) content: Arc<dyn Content>,
}

/// Returns a hash that is the same in each run, since measurements and ranges are saved under it.
pub(crate) fn hash(value: impl Hash) -> u64 {
    let mut hasher = SipHasher13::new();
    value.hash(&mut hasher);
    hasher.finish()
}

impl Tree {
    pub(crate) fn new(device: u64) -> Self {
        Self { device, folders: [(PathBuf::new(), Folder::default())].into(), ..Self::default() }
    }

    /// Adds a member, which replaces an earlier one of its name. A name that can't be shown becomes a fault.
    ///
    /// # Errors
    /// If there are too many members.
    pub(crate) fn add(&mut self, name: &Path, member: Member) -> io::Result<()> {
        self.add_unlimited(name, member);
        if self.count > MAX_MEMBERS {
            return Err(io::Error::other(format!(
                "it has more than {MAX_MEMBERS} files, which is the limit"
            )));
        }
        Ok(())
    }

    /// Like [`Self::add`], for a backup, which must open however large it has grown.
    pub(crate) fn add_unlimited(&mut self, name: &Path, member: Member) {
        let Some(path) = inside(name) else {
            let name = name.to_string_lossy().chars().take(200).collect::<String>();
            self.note(0, 0, format!("{name} is not shown: its name has `..`, or is too long or too deep"));
            return;
        };
        let (mut path, mut member) = (path.as_path(), member);
        while let Some((parent, name)) = path.parent().zip(path.file_name()) {
            let has_parent = self.folders.contains_key(parent);
            self.put(parent, name, member);
            if has_parent {
                break;
            }
            (path, member) = (parent, Member::Folder);
        }
    }

    /// Adds a directory with computed files. `newest` is the latest of their times.
    pub(crate) fn add_computed(&mut self, name: &Path, files: Arc<dyn Computed>, newest: SystemTime) {
        self.add_unlimited(name, Member::Folder);
        if let Some(folder) = self.folders.get_mut(name) {
            folder.computed = Some(files);
            folder.newest = folder.newest.max(Some(newest));
        }
    }

    /// A directory wins over a file of the same name. Tools that mount buckets mark directories with empty objects.
    fn put(&mut self, parent: &Path, name: &OsStr, member: Member) {
        if let Member::Folder = member {
            self.folders.entry(parent.join(name)).or_default();
        }
        let folder = self.folders.entry(parent.to_owned()).or_default();
        let file = if let Member::File(file) = &member { Some((file.number, file.modified)) } else { None };
        folder.version = hash((folder.version, name, file));
        folder.newest = folder.newest.max(file.map(|(_, modified)| modified));
        let hidden = match (folder.members.get(name), member) {
            (Some(Member::Folder), member) => Some(member),
            (_, member @ Member::Folder) => folder.members.insert(name.to_owned(), member),
            (_, member) => folder.members.insert(name.to_owned(), member).and(None),
        };
        self.count += 1;
        if matches!(hidden, Some(Member::File(file)) if file.len > 0) {
            let cause =
                format!("{} is not shown: a directory has the same name", parent.join(name).display());
            self.note(0, 0, cause);
        }
    }

    /// Notes a fault in `len` bytes of the archive. Of very many, the last one is kept too, since it says where the archive ends.
    pub(crate) fn note(&mut self, position: u64, len: u64, cause: String) {
        self.faults.truncate(MAX_FAULTS - 1);
        self.faults.push(Fault { position, len, cause });
    }

    /// Returns the member with a name as the archive spells it.
    pub(crate) fn find(&self, name: &Path) -> Option<Member> {
        self.member(&inside(name)?).ok()
    }

    /// `None` if `directory` has no computed files.
    pub(super) fn opened_names(&self, directory: &Path) -> Option<Vec<OsString>> {
        Some(self.folders.get(directory)?.computed.as_ref()?.opened_names())
    }

    fn member(&self, path: &Path) -> io::Result<Member> {
        let find = || {
            let Some((parent, name)) = path.parent().zip(path.file_name()) else {
                return self.folders.get(path).map(|_| Member::Folder);
            };
            let folder = self.folders.get(parent)?;
            folder
                .members
                .get(name)
                .cloned()
                .or_else(|| folder.computed.clone()?.file(name).map(Member::File))
        };
        Ok(find().ok_or(Errno::NOENT)?)
    }

    pub(super) fn stat(&self, path: &Path) -> io::Result<Stat> {
        let epoch = SystemTime::UNIX_EPOCH;
        let mut stat = Stat {
            file_type: FileType::Directory,
            id: FileId { dev: self.device, ino: 0, born: None },
            state: FileState { len: 0, changed: epoch, modified: epoch },
            blocks: 0,
            owner_and_mode: None,
        };
        match self.member(path)? {
            Member::File(file) => {
                stat.state = FileState { len: file.len, changed: file.modified, modified: file.modified };
                (stat.file_type, stat.id.ino) = (FileType::RegularFile, file.number);
                stat.blocks = file.stored_len.div_ceil(512);
            }
            member => {
                stat.file_type = member.file_type();
                stat.id.ino = hash(path.components().collect::<Vec<_>>());
                // Listings are renewed when this time differs, and trusted if it is old. So the version becomes a time before 1973.
                if let Some(folder) = self.folders.get(path) {
                    stat.state.changed += Duration::from_nanos(folder.version >> 8);
                    stat.state.modified = folder.newest.unwrap_or(epoch);
                }
            }
        }
        Ok(stat)
    }

    pub(super) fn open(&self, path: &Path) -> io::Result<(Arc<dyn Content>, Stat)> {
        match self.member(path)? {
            Member::File(file) => Ok((file.content, self.stat(path)?)),
            _ => Err(io::Error::new(io::ErrorKind::InvalidInput, "not a regular file")),
        }
    }

    /// Returns the names in a directory.
    pub(super) fn list(&self, path: &Path) -> io::Result<Vec<(PathBuf, FileType)>> {
        self.member(path)?;
        let Folder { members, computed, .. } = self.folders.get(path).ok_or(Errno::NOTDIR)?;
        let computed =
            computed.iter().flat_map(|files| files.names()).filter(|name| !members.contains_key(name));
        let members = members.iter().map(|(name, member)| (name.into(), member.file_type()));
        Ok(computed.map(|name| (name.into(), FileType::RegularFile)).chain(members).collect())
    }
}

impl Member {
    const fn file_type(&self) -> FileType {
        match self {
            Self::Folder => FileType::Directory,
            Self::File(_) => FileType::RegularFile,
            Self::Other(file_type) => *file_type,
        }
    }
}

/// Drops a leading slash, as tar does. `None` for a name with `..`.
fn inside(name: &Path) -> Option<PathBuf> {
    let is_sound = name.as_os_str().len() <= MAX_NAME_BYTES
        && name.components().count() <= MAX_DEPTH
        && !name.components().any(|part| part == Component::ParentDir);
    is_sound.then(|| name.components().filter(|part| matches!(part, Component::Normal(_))).collect())
}
