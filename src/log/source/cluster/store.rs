//! Keeps fetched segments in the cache.
//!
//! ```text
//! CACHE/clusters/CLUSTER-ID/TOPIC-ID/8192/orders-0/00000000000000008192.log      a whole segment
//!                                                  00000000000000016384.partial  one that is being fetched
//!                                                  fetched                       marks the directory as a cache
//! ```
//!
//! `8192` is the distance from one segment's bound to the next. Processes may choose different distances, and would miss
//! records in each other's segments.
//!
//! A directory has the form of a broker's own, so topicfs and Kafka's tools can read it. Any of it may be deleted at any time.

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io;
use std::ops::Range;
use std::os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::SystemTime;

use parking_lot::Mutex;
use rustix::fs::{FlockOperation, flock};

use crate::format::names::{FileType, SegmentFile};
use crate::log::files::disk;
use crate::log::files::unpacked::{Room, UnpackedFiles};
use crate::units::Offset;

/// An empty file that allows deleting the segments beside it.
const MARKER: &str = "fetched";
/// The name that a segment has until it is whole.
const PARTIAL: &str = "partial";
/// The size of the cache is checked this many times while as many bytes as its limit are added.
const CHECKS: u64 = 32;
/// The kernel allocates page cache in pieces as large as a write. Pieces of a megabyte slow a first read by a tenth.
const WRITE_BYTES: u64 = 128 * 1024;

/// All fetched segments.
#[derive(Debug, Default)]
pub(super) struct Store {
    room: Mutex<Room>,
    /// The bytes that may be added before the next check of the size. It begins at 0, since most runs are short.
    unchecked: AtomicU64,
}

/// The fetched segments of one partition.
#[derive(Debug)]
pub(super) struct PartitionStore {
    store: Arc<Store>,
    /// `None` if no directory can be written to. Segments are then files without a name.
    directory: Option<PathBuf>,
    /// The first offsets of whole segments.
    whole: Mutex<BTreeSet<Offset>>,
    /// From one segment's bound to the next, in offsets.
    pub(super) distance: i64,
}

/// The file of one segment.
#[derive(Debug)]
pub(super) struct CachedFile {
    pub(super) file: File,
    /// The first offset of a whole segment.
    pub(super) whole_from: Option<Offset>,
    /// The name to give up when the segment is whole. Other processes can't use the file before.
    partial: Option<PathBuf>,
    /// When the first batch was fetched.
    pub(super) created: SystemTime,
}

impl CachedFile {
    fn new(file: File, whole_from: Option<Offset>, partial: Option<PathBuf>) -> io::Result<Self> {
        let metadata = file.metadata()?;
        // On a file system without times of birth, a file may have any age.
        let birth = metadata.created().unwrap_or(SystemTime::UNIX_EPOCH);
        let created = if metadata.len() == 0 { SystemTime::now() } else { birth };
        Ok(Self { file, whole_from, partial, created })
    }

    fn write_at(&self, mut bytes: &[u8], mut position: u64) -> io::Result<()> {
        // This is faster than reserving each block during the write.
        disk::DiskFile::allocate(&self.file, position, bytes.len() as u64);
        while !bytes.is_empty() {
            let until_aligned = usize::try_from(WRITE_BYTES - position % WRITE_BYTES).unwrap_or(usize::MAX);
            let (piece, rest) = bytes.split_at(bytes.len().min(until_aligned));
            self.file.write_all_at(piece, position)?;
            (bytes, position) = (rest, position + piece.len() as u64);
        }
        Ok(())
    }
}

impl Store {
    /// Keeps segments in this room from now on.
    pub(super) fn move_to(&self, room: Room) {
        *self.room.lock() = room;
    }

    /// Opens a partition's directory. `names` are the cluster's id, the topic's id and the partition's name.
    /// `choose_distance` is called if the cache has no segments of the partition.
    pub(super) fn partition(
        self: &Arc<Self>,
        names: [&str; 3],
        choose_distance: impl FnOnce() -> i64,
    ) -> PartitionStore {
        let is_plain =
            |name: &&str| name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
        // A cluster chooses its names. They must not lead out of the cache.
        let is_safe = names.iter().all(|name| is_plain(name) && !name.is_empty() && !name.starts_with('.'));
        let [cluster, topic, partition] = names;
        let directories = if is_safe { self.room.lock().directories.clone() } else { Vec::new() };
        let own = directories.iter().filter(|directory| is_private(directory));
        let topics: Vec<_> = own.map(|cache| cache.join("clusters").join(cluster).join(topic)).collect();
        let cached = topics.iter().find_map(|topic| cached_distance(topic, partition));
        let distance = cached.unwrap_or_else(choose_distance);
        let mut paths = topics.iter().map(|topic| topic.join(distance.to_string()).join(partition));
        let directory = paths.find(|path| create_directory(path).is_ok());
        let whole = directory.iter().flat_map(fs::read_dir).flatten().flatten();
        let whole = whole.filter_map(|entry| first_offset(&entry.path())).collect();
        PartitionStore { store: self.clone(), directory, whole: Mutex::new(whole), distance }
    }

    /// Counts new bytes, and checks the size of the cache from time to time.
    fn add(&self, bytes: u64) {
        let count = |left: u64| left.checked_sub(bytes);
        if self.unchecked.fetch_update(Ordering::Relaxed, Ordering::Relaxed, count).is_err() {
            self.trim();
        }
    }

    /// Deletes the segments that were opened longest ago, until the cache is within its limit.
    fn trim(&self) {
        let Room { directories, limit_bytes } = self.room.lock().clone();
        self.unchecked.store(limit_bytes / CHECKS, Ordering::Relaxed);
        for directory in directories.iter().filter(|directory| is_private(directory)) {
            let mut files = Vec::new();
            find_segments(&directory.join("clusters"), &mut files);
            files.sort_unstable_by_key(|(used, ..)| *used);
            let mut total: u64 = files.iter().map(|(_, len, _)| len).sum();
            // The cache leaves as much space free as it takes, since other programs need the disk too.
            let share = free_bytes(directory).map_or(u64::MAX, |free| total.saturating_add(free) / 2);
            let limit_bytes = limit_bytes.min(share);
            self.unchecked.fetch_min(limit_bytes / CHECKS, Ordering::Relaxed);
            for (_, len, path) in files {
                if total <= limit_bytes {
                    break;
                }
                // A reader that has the file open can go on.
                if fs::remove_file(&path).is_ok() {
                    total -= len;
                }
            }
        }
    }
}

impl PartitionStore {
    /// The first offset of a whole segment.
    pub(super) fn first_offset(&self, bounds: &Range<Offset>) -> Option<Offset> {
        self.whole.lock().range(bounds.clone()).next().copied()
    }

    /// Lists the whole and the partial files, each with the offset in its name.
    pub(super) fn segments(&self) -> Vec<(Offset, PathBuf)> {
        let paths =
            self.directory.iter().flat_map(fs::read_dir).flatten().flatten().map(|entry| entry.path());
        paths.filter_map(|path| Some((offset_in_name(&path)?, path))).collect()
    }

    /// Opens the file of the segment whose batches begin within `bounds`. It may have some of its batches already, or all.
    pub(super) fn open(&self, bounds: &Range<Offset>) -> io::Result<CachedFile> {
        let Some(directory) = &self.directory else { return self.nameless() };
        if let Some(first) = self.first_offset(bounds) {
            let path = directory.join(log_name(first));
            match OpenOptions::new().read(true).write(true).open(&path) {
                Ok(file) => {
                    // The time tells which segments were not used for long.
                    let _ = file.set_modified(SystemTime::now());
                    return CachedFile::new(file, Some(first), None);
                }
                Err(_) => self.whole.lock().remove(&first),
            };
        }
        // The cache may have been deleted.
        if !directory.join(MARKER).exists() {
            let _ = create_directory(directory);
        }
        let path = directory.join(format!("{:020}.{PARTIAL}", bounds.start.0));
        let file =
            OpenOptions::new().read(true).write(true).create(true).truncate(false).mode(0o600).open(&path);
        match file {
            // Another process may be fetching the same segment.
            Ok(file)
                if flock(&file, FlockOperation::NonBlockingLockExclusive).is_ok() && is_at(&file, &path) =>
            {
                CachedFile::new(file, None, Some(path))
            }
            _ => self.nameless(),
        }
    }

    fn nameless(&self) -> io::Result<CachedFile> {
        let file = UnpackedFiles::new(self.store.room.lock().clone()).nameless()?;
        CachedFile::new(file, None, None)
    }

    /// Notes that a segment is whole.
    pub(super) fn finish(&self, cached: &CachedFile, first: Offset, len: u64) {
        let (Some(directory), Some(partial)) = (&self.directory, &cached.partial) else { return };
        // The file may have been deleted, and its name may belong to another one by now.
        if !is_at(&cached.file, partial) {
            return;
        }
        let path = directory.join(log_name(first));
        // A batch may cover all offsets of a segment, which then is empty.
        let finished = if len == 0 { fs::remove_file(partial) } else { fs::rename(partial, &path) };
        match finished {
            Ok(()) if len > 0 => {
                self.whole.lock().insert(first);
            }
            Ok(()) => {}
            Err(error) => tracing::debug!(path = %path.display(), %error, "a segment will be fetched again"),
        }
    }

    /// Writes batches to a segment's file. If other programs have filled the disk, older segments make room.
    pub(super) fn write(&self, cached: &CachedFile, bytes: &[u8], position: u64) -> io::Result<()> {
        let is_full = |error: &io::Error| error.kind() == io::ErrorKind::StorageFull;
        let mut written = cached.write_at(bytes, position);
        if written.as_ref().is_err_and(is_full) {
            self.store.trim();
            written = cached.write_at(bytes, position);
        }
        written.map_err(|error| {
            let directory = self.directory.clone().unwrap_or_else(std::env::temp_dir);
            let cause =
                format!("{}: {error}; the option cache_dir chooses another place", directory.display());
            io::Error::new(error.kind(), cause)
        })
    }

    /// Counts bytes that were added to a segment.
    pub(super) fn count(&self, bytes: u64) {
        self.store.add(bytes);
    }

    /// Deletes the segments that begin at these offsets.
    pub(super) fn forget(&self, offsets: &Range<Offset>) {
        self.whole.lock().retain(|first| !offsets.contains(first));
        for (_, path) in self.segments().iter().filter(|(offset, _)| offsets.contains(offset)) {
            let _ = fs::remove_file(path);
        }
    }
}

/// Whether the open file still has this name: another process may have finished the segment meanwhile.
fn is_at(file: &File, path: &Path) -> bool {
    use std::os::unix::fs::MetadataExt;
    let same = |own: fs::Metadata, named: fs::Metadata| (own.dev(), own.ino()) == (named.dev(), named.ino());
    file.metadata().ok().zip(fs::symlink_metadata(path).ok()).is_some_and(|(own, named)| same(own, named))
}

/// Returns the space that an ordinary user can still fill. `None` if the file system doesn't report its size.
fn free_bytes(directory: &Path) -> Option<u64> {
    let space = rustix::fs::statvfs(directory).ok().filter(|space| space.f_blocks > 0)?;
    Some(space.f_bavail.saturating_mul(space.f_frsize))
}

/// The directory for temporary files is shared with other users, so no segment is stored or deleted there by name.
fn is_private(directory: &Path) -> bool {
    directory != std::env::temp_dir()
}

/// Returns the distance with which most records of a partition are cached.
fn cached_distance(topic: &Path, partition: &str) -> Option<i64> {
    let candidates = fs::read_dir(topic).ok()?.flatten().filter_map(|entry| {
        let distance: i64 = entry.file_name().to_str()?.parse().ok()?;
        let mut segments = Vec::new();
        find_segments(&entry.path().join(partition), &mut segments);
        let bytes: u64 = segments.iter().map(|(_, len, _)| len).sum();
        (distance > 0 && bytes > 0).then_some((bytes, distance))
    });
    candidates.max().map(|(_, distance)| distance)
}

fn log_name(first: Offset) -> String {
    SegmentFile::live(first, FileType::Log).to_string()
}

fn create_directory(directory: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
    fs::write(directory.join(MARKER), "")
}

/// The offset in the name of a whole segment.
fn first_offset(path: &Path) -> Option<Offset> {
    let name = SegmentFile::parse(path.file_name()?.to_str()?)?;
    (name.file_type == FileType::Log).then_some(name.base)
}

/// The offset in the name of a whole or a partial segment.
fn offset_in_name(path: &Path) -> Option<Offset> {
    match path.extension()? == PARTIAL {
        true => path.file_stem()?.to_str()?.parse().ok().map(Offset),
        false => first_offset(path),
    }
}

/// Adds the segments below a directory, with their last use and their size. Only a directory with a [`MARKER`] was made here:
/// logs in others may be the user's data.
fn find_segments(directory: &Path, found: &mut Vec<(SystemTime, u64, PathBuf)>) {
    let is_ours = directory.join(MARKER).is_file();
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        let Ok(metadata) = entry.metadata() else { continue };
        if metadata.is_dir() {
            find_segments(&entry.path(), found);
        } else if is_ours && offset_in_name(&entry.path()).is_some() {
            found.push((metadata.modified().unwrap_or(SystemTime::UNIX_EPOCH), metadata.len(), entry.path()));
        }
    }
}
