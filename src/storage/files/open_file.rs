//! Traits for everything that has bytes at positions, wherever it is stored.

use std::fmt::Debug;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use crate::storage::files::identity::{FileState, SegmentId};
use crate::storage::files::sys;
use crate::units::Offset;

/// Something with bytes at positions: a file, or a faulty file in tests.
pub trait ReadAt {
    /// Reads up to `buffer.len()` bytes at `position`. Returns 0 at the end.
    ///
    /// # Errors
    /// If the system call fails.
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize>;

    /// Returns the first position at or after `position` that may hold anything but zeros, `None` if there is none.
    fn next_data(&self, position: u64) -> Option<u64> {
        Some(position)
    }
}

impl ReadAt for File {
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        FileExt::read_at(self, buffer, position)
    }

    fn next_data(&self, position: u64) -> Option<u64> {
        sys::next_data(self, position).unwrap_or(Some(position))
    }
}

impl<T: ReadAt + ?Sized> ReadAt for Arc<T> {
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        (**self).read_at(buffer, position)
    }

    fn next_data(&self, position: u64) -> Option<u64> {
        (**self).next_data(position)
    }
}

/// An open file of a source. It stays readable while it is open.
pub trait OpenFile: ReadAt + Debug + Send + Sync {
    /// The file's length and last change.
    ///
    /// # Errors
    /// If the source doesn't answer.
    fn state(&self) -> io::Result<FileState>;

    /// Identifies the file in later runs of topicfs, so that measurements can be saved for it. `None` if nothing can.
    fn id(&self) -> Option<SegmentId>;

    /// The smallest offset that belongs to a segment, and the offset after its last batch. `None` if the listing has told them.
    fn offsets(&self) -> Option<Range<Offset>> {
        None
    }
}

impl<T: OpenFile + ?Sized> OpenFile for Arc<T> {
    fn state(&self) -> io::Result<FileState> {
        (**self).state()
    }

    fn id(&self) -> Option<SegmentId> {
        (**self).id()
    }

    fn offsets(&self) -> Option<Range<Offset>> {
        (**self).offsets()
    }
}

/// Reads until `buffer` is full or the file ends. Returns the number of bytes.
///
/// # Errors
/// If the system call fails.
pub fn read_full(file: &impl ReadAt, buffer: &mut [u8], position: u64) -> io::Result<usize> {
    let mut filled = 0;
    while filled < buffer.len() {
        match file.read_at(&mut buffer[filled..], position + filled as u64) {
            Ok(0) => break,
            Ok(read) => filled += read,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(filled)
}
