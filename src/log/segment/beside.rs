//! Finds and reads the files that belong to the same segment. Their names are equal up to the first dot.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::format::names::{FileState, FileType, SegmentFile};
use crate::log::LogError;
use crate::storage::files::real;
use crate::storage::files::{self, FileId, SourceFile};
use crate::units::Offset;

/// The largest index that is read, in bytes. Kafka's default is 10 MiB (`segment.index.bytes`).
pub const MAX_INDEX_BYTES: u64 = 256 * 1024 * 1024;

/// Returns the path of a segment's file that is in use, so without a suffix like `.deleted`.
pub(crate) fn live_path(directory: &Path, base: Offset, file_type: FileType) -> PathBuf {
    directory.join(SegmentFile::live(base, file_type).to_string())
}

/// A small file that is read as a whole. The dump of an index also depends on other files of its segment.
#[derive(Debug, Clone)]
pub struct WholeFile {
    /// The path of the file.
    pub path: PathBuf,
    /// Tells whether another file has taken this path.
    pub id: FileId,
    /// Whether the file is an index, which is compared with the log and the offset index of its segment.
    pub is_index: bool,
}

impl WholeFile {
    /// Reads the file. If it is an index, also opens the log and reads the offset index of its segment.
    ///
    /// # Errors
    /// [`LogError::Stale`] if the file was deleted or replaced, or an I/O error if a file can't be read.
    pub fn read(&self) -> Result<(Vec<u8>, SiblingFiles), LogError> {
        let meta = files::lstat(&self.path).map_err(|error| self.error(error))?;
        if meta.id != self.id {
            return Err(LogError::Stale { path: self.path.clone() });
        }
        let bytes = files::read_small(&self.path, MAX_INDEX_BYTES).map_err(|error| self.error(error))?;
        let beside = if self.is_index { SiblingFiles::open(&self.path) } else { Ok(SiblingFiles::default()) };
        Ok((bytes, beside.map_err(|error| self.error(error))?))
    }

    /// Adds the path to an I/O error.
    pub fn error(&self, error: io::Error) -> LogError {
        LogError::io(&self.path, "read", error)
    }

    /// Returns how many bytes [`Self::read`] and the comparison may read: the size on the disk of all files,
    /// without holes.
    pub fn cost(&self) -> u64 {
        self.all().filter_map(|path| files::stat(&path).ok()).map(|stat| stat.blocks * 512).sum()
    }

    /// Returns a number that changes when one of the files changes.
    pub fn stamp(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        for path in self.all() {
            files::stat(&path).ok().map(|stat| (stat.len(), stat.state.modified)).hash(&mut hasher);
        }
        hasher.finish()
    }

    fn all(&self) -> impl Iterator<Item = PathBuf> {
        let beside = self.is_index.then(|| ["log", "index"].map(|of| sibling(&self.path, of)));
        std::iter::once(self.path.clone()).chain(beside.into_iter().flatten())
    }
}

/// The files of a segment that an index is compared with.
#[derive(Debug, Clone, Default)]
pub struct SiblingFiles {
    /// The log, and its length in bytes.
    pub log: Option<(Arc<SourceFile>, u64)>,
    /// The bytes of the offset index.
    pub index: Option<Vec<u8>>,
}

impl SiblingFiles {
    /// Opens the log, and reads the offset index, of the segment that the index at `path` belongs to. The
    /// files must have the same state suffix: for `.index.deleted`, this opens `.log.deleted`.
    ///
    /// # Errors
    /// If a file exists and can't be read.
    pub fn open(path: &Path) -> io::Result<Self> {
        let log = absent_is_none(files::open_with_stat(&real(&sibling(path, "log"))))?;
        let log = log.map(|(file, metadata)| (Arc::new(file), metadata.len()));
        let index = absent_is_none(files::read_small(&real(&sibling(path, "index")), MAX_INDEX_BYTES))?;
        Ok(Self { log, index })
    }
}

/// Returns the path of another file of the same segment, with the same state suffix. `file_type` is an
/// extension without a dot.
pub fn sibling(path: &Path, file_type: &str) -> PathBuf {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let stem = name.split('.').next().unwrap_or_default();
    let state = [".deleted", ".swap", ".cleaned"].into_iter().find(|state| name.ends_with(state));
    path.with_file_name(format!("{stem}.{file_type}{}", state.unwrap_or_default()))
}

fn absent_is_none<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// The base offset in the name of a `.log`; `None` if it is no segment's name.
pub fn base_of_name(path: &Path) -> Option<Offset> {
    let file = SegmentFile::parse(path.file_name()?.to_str()?)?;
    (file.file_type == FileType::Log && file.state == FileState::Live).then_some(file.base)
}

/// The path of the index or other file that belongs to the log at `path`.
pub(crate) fn beside(log: &Path, file_type: FileType) -> PathBuf {
    match SegmentFile::beside_log(files::name_of(log), file_type) {
        Some(other) => log.with_file_name(other.to_string()),
        None => log.with_extension(file_type.suffix().trim_start_matches('.')),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn siblings_have_the_same_state() {
        let sibling = |name, of| sibling(Path::new(name), of).display().to_string();
        assert_eq!(sibling("a/0001.timeindex", "log"), "a/0001.log");
        assert_eq!(sibling("0001.index.deleted", "log"), "0001.log.deleted");
        assert_eq!(sibling("0001-id.timeindex", "index"), "0001-id.index");
    }
}
