//! A file of the source. It is opened without leaving traces, and reading it leaves the page cache to others.

use std::fs::{File, Metadata};
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;

use rustix::fs::{CWD, StatVfsMountFlags, fstatvfs};

use crate::storage::files::attached::{self, tree::Content};
use crate::storage::files::identity::{FileId, FileState, SegmentId, Stat, state_of};
use crate::storage::files::open_file::{OpenFile, ReadAt, read_full};
use crate::storage::files::page_cache::ReadTracker;
use crate::storage::files::sys::open_without_trace;
use crate::threads::counter::Counter;

/// The number of bytes that this process has read from sources.
pub static BYTES_READ: Counter = Counter::new();

/// A file of the source.
#[derive(Debug)]
pub struct SourceFile {
    bytes: Bytes,
    /// `None` for a temporary file of our own.
    id: Option<FileId>,
}

#[derive(Debug)]
enum Bytes {
    OnDisk(File, Option<ReadTracker>),
    /// A member of an archive never changes.
    InArchive(Arc<dyn Content>, FileState),
}

impl SourceFile {
    /// Wraps a temporary file that only this process reads.
    pub const fn own(file: File) -> Self {
        Self { bytes: Bytes::OnDisk(file, None), id: None }
    }

    pub(crate) fn in_archive(content: Arc<dyn Content>, state: FileState) -> Self {
        Self { bytes: Bytes::InArchive(content, state), id: None }
    }

    /// Returns the file's metadata. [`OpenFile::state`] works for members of archives too.
    ///
    /// # Errors
    /// If the system call fails, or the file lies in an archive.
    pub fn metadata(&self) -> io::Result<Metadata> {
        self.on_disk().ok_or(io::ErrorKind::Unsupported)?.metadata()
    }

    /// Returns the descriptor, unless the file lies in an archive.
    pub(crate) const fn on_disk(&self) -> Option<&File> {
        match &self.bytes {
            Bytes::OnDisk(file, _) => Some(file),
            Bytes::InArchive(..) => None,
        }
    }

    /// Returns the device that holds the file, unless it is a temporary file of our own.
    pub(super) fn device(&self) -> Option<u64> {
        self.id.map(|id| id.dev)
    }

    /// Whether the file is on a file system that is mounted read-only.
    pub fn is_on_read_only(&self) -> bool {
        self.on_disk()
            .is_some_and(|file| fstatvfs(file).is_ok_and(|on| on.f_flag.contains(StatVfsMountFlags::RDONLY)))
    }
}

/// A member of an archive has no descriptor. It gets one at which every read fails with `EBADF`.
impl AsFd for SourceFile {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.on_disk().map_or(CWD, AsFd::as_fd)
    }
}

impl ReadAt for SourceFile {
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        /// Smaller reads look at one place, and nothing follows them.
        const LOOK: usize = 64 * 1024;
        let (file, reading) = match &self.bytes {
            Bytes::OnDisk(file, reading) => (file, reading),
            Bytes::InArchive(content, _) => return content.read_at(buffer, position),
        };
        if let Some(reading) = reading.as_ref().filter(|_| buffer.len() >= LOOK) {
            reading.will_read(file, position, buffer.len());
        }
        let read = FileExt::read_at(file, buffer, position)?;
        if self.id.is_some() {
            BYTES_READ.add(read as u64);
        }
        Ok(read)
    }

    fn next_data(&self, position: u64) -> Option<u64> {
        match &self.bytes {
            Bytes::OnDisk(file, _) => ReadAt::next_data(file, position),
            Bytes::InArchive(content, _) => content.next_data(position),
        }
    }
}

impl OpenFile for SourceFile {
    fn state(&self) -> io::Result<FileState> {
        match &self.bytes {
            Bytes::OnDisk(file, _) => file.metadata().map(|metadata| state_of(&metadata)),
            Bytes::InArchive(_, state) => Ok(*state),
        }
    }

    fn id(&self) -> Option<SegmentId> {
        self.id.map(Into::into)
    }
}

/// Opens a regular file of the source, see `open_without_trace`.
///
/// # Errors
/// If the file can't be opened; `InvalidInput` if it is no regular file.
pub fn open(path: &Path) -> io::Result<SourceFile> {
    open_with_stat(path).map(|(file, _)| file)
}

/// Opens a file like [`open`], and describes it too.
pub(crate) fn open_with_stat(path: &Path) -> io::Result<(SourceFile, Stat)> {
    let Some(place) = attached::locate(path) else {
        return open_with_metadata(path).map(|(file, metadata)| (file, Stat::from(&metadata)));
    };
    let (content, stat) = place.open()?;
    Ok((SourceFile { bytes: Bytes::InArchive(content, stat.state), id: Some(stat.id) }, stat))
}

/// Opens a file on a disk like [`open`], and returns its metadata too. It never looks into an archive.
///
/// # Errors
/// As for [`open`].
pub fn open_with_metadata(path: &Path) -> io::Result<(SourceFile, Metadata)> {
    let (file, metadata) = open_without_trace(path)?;
    let reading = ReadTracker::new(&file, &metadata, path);
    Ok((SourceFile { bytes: Bytes::OnDisk(file, reading), id: Some(FileId::of(&metadata)) }, metadata))
}

/// Reads a whole small file of the source.
///
/// # Errors
/// If the file can't be read; `FileTooLarge` if it has more than `limit` bytes.
pub fn read_small(path: &Path, limit: u64) -> io::Result<Vec<u8>> {
    let (file, stat) = open_with_stat(path)?;
    let len = stat.len();
    if len > limit {
        return Err(io::Error::new(
            io::ErrorKind::FileTooLarge,
            format!("the file has {len} bytes; the limit is {limit} bytes"),
        ));
    }
    let mut bytes = vec![0; usize::try_from(len).unwrap_or(0)];
    let read = read_full(&file, &mut bytes, 0)?;
    bytes.truncate(read);
    Ok(bytes)
}

/// Reads the first `len` bytes of a file of the source, or fewer if it is shorter.
///
/// # Errors
/// If the file can't be opened or read.
pub fn head_of(path: &Path, len: usize) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; len];
    let read = read_full(&open(path)?, &mut bytes, 0)?;
    bytes.truncate(read);
    Ok(bytes)
}
