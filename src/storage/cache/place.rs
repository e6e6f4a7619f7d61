//! Where the bytes of an entry are while it can be read.

use std::collections::{HashMap, VecDeque};
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use parking_lot::{Mutex, RwLock};
use rustix::fs::{FallocateFlags, fallocate};
use rustix::process::{Resource, getrlimit};

use crate::storage::files::disk::DiskFile;
use crate::storage::files::read_full;

/// Disk space is freed in whole blocks.
pub(super) const BLOCK_BYTES: u64 = 4096;
/// The kernel allocates page cache in pieces as large as a write. Pieces of a megabyte slow a first read by a tenth.
pub(super) const WRITE_BYTES: u64 = 128 * 1024;

/// The bytes of an entry. They stay readable while this value is kept.
#[derive(Debug)]
pub(crate) enum Place {
    /// The open file of a named entry.
    File(File),
    /// A part of the temporary file, which is freed with this value.
    Spool {
        file: Arc<File>,
        position: u64,
        reserved: u64,
        /// When it was read or written last.
        used: Mutex<Instant>,
    },
    Memory {
        bytes: RwLock<Bytes>,
        reserved: u64,
    },
}

/// Keeps places readable, the oldest first, each with its bytes.
#[derive(Debug, Default)]
pub(super) struct Places {
    kept: VecDeque<(Arc<Place>, u64)>,
    bytes: u64,
    pub(super) last_added: Option<Instant>,
}

/// The files that readers are about to need, by the address of their place, and when that was said last.
#[derive(Debug, Default)]
pub(super) struct HeldPlaces(HashMap<usize, (Arc<Place>, Instant)>);

impl HeldPlaces {
    /// Does nothing for a new place once a quarter of the process's descriptors are held.
    pub(super) fn add(&mut self, place: &Arc<Place>) {
        let address = Arc::as_ptr(place).addr();
        let has_room =
            || getrlimit(Resource::Nofile).current.is_none_or(|most| (self.0.len() as u64) < most / 4);
        if self.0.contains_key(&address) || has_room() {
            self.0.insert(address, (place.clone(), Instant::now()));
        }
    }

    pub(super) fn release_after(&mut self, time: Duration) {
        self.0.retain(|_, (_, since)| since.elapsed() < time);
    }
}

impl Place {
    /// The entry can grow to `room` bytes.
    pub(super) fn in_memory(bytes: &Bytes, room: u64) -> Self {
        // A few bytes must not keep the memory of a whole answer.
        let is_small = (bytes.len() as u64) < WRITE_BYTES;
        let bytes = if is_small || room > 0 { Bytes::copy_from_slice(bytes) } else { bytes.clone() };
        Self::Memory { bytes: RwLock::new(bytes), reserved: room }
    }

    /// Fills `buffer` with the entry's bytes from `at` on. Returns false if another program has cut the file.
    ///
    /// # Errors
    /// If the file can't be read.
    pub(crate) fn read(&self, buffer: &mut [u8], at: u64) -> io::Result<bool> {
        let read = match self {
            Self::File(file) => read_full(file, buffer, at),
            Self::Spool { file, position, used, .. } => {
                *used.lock() = Instant::now();
                read_full(&**file, buffer, position + at)
            }
            Self::Memory { bytes, .. } => {
                bytes.read().get(usize::try_from(at).unwrap_or(usize::MAX)..).unwrap_or_default().read(buffer)
            }
        };
        Ok(read? == buffer.len())
    }

    /// Writes bytes behind the `len` bytes that an entry without a name has.
    pub(super) fn append(&self, new: &[u8], len: u64) -> io::Result<()> {
        let end = len + new.len() as u64;
        match self {
            Self::Spool { file, position, reserved, used } if end <= *reserved => {
                *used.lock() = Instant::now();
                write_at(file, new, position + len)
            }
            Self::Memory { bytes, reserved } if end <= *reserved && bytes.read().len() as u64 == len => {
                let mut bytes = bytes.write();
                let mut longer = BytesMut::from(std::mem::take(&mut *bytes));
                longer.extend_from_slice(new);
                *bytes = longer.freeze();
                Ok(())
            }
            _ => Err(io::ErrorKind::FileTooLarge.into()),
        }
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        if let Self::Spool { file, position, reserved: reserved @ 1.., .. } = self {
            let free = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
            let _ = fallocate(&**file, free, *position, *reserved);
        }
    }
}

impl Places {
    pub(super) fn remove(&mut self, place: &Arc<Place>) {
        self.retain(|kept| !Arc::ptr_eq(kept, place));
    }

    /// Frees the places whose entries were dropped, or that were not used for `max_age`. Returns the bytes of the others.
    pub(super) fn free_unused(&mut self, max_age: Duration) -> u64 {
        let now = Instant::now();
        let is_old =
            |place: &Place| matches!(place, Place::Spool { used, .. } if now - *used.lock() >= max_age);
        self.retain(|kept| Arc::weak_count(kept) > 0 && !is_old(kept));
        self.bytes
    }

    fn retain(&mut self, stays: impl Fn(&Arc<Place>) -> bool) {
        self.kept.retain(|(kept, _)| stays(kept));
        self.bytes = self.kept.iter().map(|(_, len)| len).sum();
    }

    /// Keeps a place that has got `len` more bytes, and drops the oldest ones above the limits.
    pub(super) fn add(&mut self, place: &Arc<Place>, len: u64, max_bytes: u64, max_count: usize) {
        /// A reader needs the entry that was added last, however low the limit is.
        const LEAST_KEPT: usize = 4;
        /// So many followed partitions can take turns, and each still has one item in the list.
        const RECENT: usize = 64;
        // Many small writes to the same entries must not make the list long.
        let len = len.max(BLOCK_BYTES / 16);
        let recent = self.kept.iter().rev().take(RECENT).position(|(kept, _)| Arc::ptr_eq(kept, place));
        let earlier = recent.and_then(|back| self.kept.remove(self.kept.len() - 1 - back));
        self.kept.push_back((place.clone(), len + earlier.map_or(0, |(_, bytes)| bytes)));
        (self.bytes, self.last_added) = (self.bytes + len, Some(Instant::now()));
        while self.kept.len() > LEAST_KEPT && (self.bytes > max_bytes || self.kept.len() > max_count) {
            self.bytes -= self.kept.pop_front().map_or(0, |(_, len)| len);
        }
    }
}

pub(super) fn write_at(file: &File, mut bytes: &[u8], mut position: u64) -> io::Result<()> {
    if bytes.len() as u64 > WRITE_BYTES {
        // This is faster than reserving each block during the write.
        DiskFile::allocate(file, position, bytes.len() as u64);
    }
    while !bytes.is_empty() {
        let until_aligned = usize::try_from(WRITE_BYTES - position % WRITE_BYTES).unwrap_or(usize::MAX);
        let (piece, rest) = bytes.split_at(bytes.len().min(until_aligned));
        file.write_all_at(piece, position)?;
        (bytes, position) = (rest, position + piece.len() as u64);
    }
    Ok(())
}
