//! The disk cache: entries of bytes, with one limit and one eviction.
//!
//! | content | where | option for the limit |
//! |---|---|---|
//! | measurements and key indexes, see `log/sidecar.rs` | files in `CACHE` | `cache_limit` |
//! | the batches of clusters, ranges of objects, unpacked tar files | files below `CACHE/clusters`, or parts of a temporary file | `unpack_limit` |
//!
//! Each content has its own [`DiskCache`], so that a large download doesn't evict all measurements. Later processes find the entries
//! that have a name. Any entry may be evicted or deleted at any time, and its owner then makes it again. Files are never synced, so
//! an owner has to check the bytes that an earlier process has left.
//!
//! With `-o cache=off`, no entry has a name, and fetched bytes stay in memory until a reader needs more than that holds.

pub(crate) mod contents;
mod eviction;
mod place;
pub(crate) mod room;

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Read};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use parking_lot::Mutex;
use rustix::fs::{AtFlags, CWD, FsWord, fstatfs, fstatvfs, linkat};

use crate::client::{share_buffer, take_buffer};
use crate::format::crc32c::Crc32c;
use crate::storage::cache::contents::{FETCHED, Label};
use crate::storage::cache::eviction::{Content, EXTENSION, WITH_HOLES};
use crate::storage::cache::place::{BLOCK_BYTES, HeldPlaces, Place, Places, WRITE_BYTES, write_at};
use crate::storage::cache::room::{Room, create_temporary, nameless_in};

/// Leaves room for connections and other files within the usual limit of 1024 descriptors.
const MAX_OPEN: usize = 256;
/// The limit for entries without a name. The directory for temporary files may be in memory.
const MAX_NAMELESS_BYTES: u64 = 512 << 20;
/// Each write to such an entry is remembered, and a follower makes many small ones.
const MAX_NAMELESS_WRITES: usize = 2 << 20;
/// The limit while the cache is off.
const MAX_MEMORY_BYTES: u64 = 256 << 20;
/// The type of a file system in memory.
const TMPFS: FsWord = 0x0102_1994;
/// A process that reads everything once may fill this part of the cache.
const SCAN_SHARE: u64 = 4;
/// An entry counts as at least this many bytes towards that share, since the number of files is limited too.
const MIN_SHARE_BYTES: u64 = 64 << 10;
/// Positions in a temporary file are never used twice, so a new one begins after this many bytes.
const SPOOL_BYTES: u64 = 16 << 30;

/// The cache of one process. By default it holds batches.
#[derive(Debug, Default)]
pub(crate) struct DiskCache {
    content: Content,
    room: Mutex<Room>,
    /// The limit after the last look at the free space; 0 before the first one.
    capacity: AtomicU64,
    /// The bytes that may be added before the next check of the size. It begins at 0, since most runs are short.
    unchecked: AtomicU64,
    /// The bytes of the named entries that this process has saved or loaded, if it may use only a share of the cache.
    used_share: OnceLock<AtomicU64>,
    is_bypassed: AtomicBool,
    source: OnceLock<Label>,
    /// The limit for the temporary file while the cache is off, once it is needed. `None` if it wouldn't be on a disk.
    spool_limit: OnceLock<Option<u64>>,
    open: Mutex<Places>,
    held: Mutex<HeldPlaces>,
    nameless: Mutex<Places>,
    /// The temporary file, and its first unused position.
    spool: Mutex<Option<(Arc<File>, u64)>>,
}

/// Bytes in the cache.
#[derive(Debug)]
pub(crate) struct Entry {
    path: Option<PathBuf>,
    place: Mutex<Weak<Place>>,
}

/// Says which entries [`DiskCache::hold`] keeps readable.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Holding {
    Any,
    /// Only one whose file is open. It may have been deleted, and would be lost when other files take its turn.
    IfOpen,
}

impl DiskCache {
    /// Creates the cache of the measurements in a directory.
    pub(crate) fn for_measurements(directory: &Path, limit_bytes: u64) -> Self {
        let room = Mutex::new(Room { directories: vec![directory.to_owned()], limit_bytes });
        Self { content: Content::Measurements, room, ..Self::default() }
    }

    /// Keeps entries in this room from now on.
    pub(crate) fn move_to(&self, room: Room) {
        *self.room.lock() = room;
    }

    /// Names the source of the entries for `topicfs cache`. Their paths have `id`.
    pub(crate) fn set_source(&self, id: &str, name: String) {
        self.source.get_or_init(|| Label::new(id, name));
    }

    /// Notes that an evicted entry was needed again. While the cache is off, new entries then go to the temporary file, which holds more.
    pub(crate) fn expect_rereading(&self) {
        if self.is_off() && self.spool_limit.get().is_none() {
            let is_on_disk = |file: &File| fstatfs(file).is_ok_and(|system| system.f_type != TMPFS);
            let file = self.create_nameless().ok().filter(is_on_disk);
            self.spool_limit.get_or_init(|| Some(eviction::free_in(fstatvfs(file?))? / 2));
            self.trim();
        }
    }

    fn spool_limit(&self) -> Option<u64> {
        self.spool_limit.get().copied().flatten().filter(|limit| *limit > MAX_MEMORY_BYTES)
    }

    /// Whether no entry may outlive the process.
    pub(crate) fn is_off(&self) -> bool {
        self.room.lock().directories.is_empty()
    }

    /// Returns how many bytes can be expected to stay in the cache.
    pub(crate) fn capacity(&self) -> u64 {
        if self.capacity.load(Ordering::Relaxed) == 0 {
            self.trim();
        }
        self.capacity.load(Ordering::Relaxed)
    }

    /// Limits this process to a share of the cache, which [`Self::take_share`] counts. So a long scan evicts few entries of others, and its
    /// repetition finds the first ones. Loaded entries count too, or each repetition would add a share.
    pub(crate) fn limit_to_share(&self) {
        self.used_share.get_or_init(AtomicU64::default);
    }

    /// Neither finds nor leaves named entries from now on.
    pub(crate) fn bypass(&self) {
        self.is_bypassed.store(true, Ordering::Relaxed);
        self.trim();
    }

    /// Counts an entry towards the share. Returns whether there is room to save it under a name.
    pub(crate) fn take_share(&self, len: u64) -> bool {
        let add = |used: &AtomicU64| used.fetch_add(len.max(MIN_SHARE_BYTES), Ordering::Relaxed) + len;
        !self.is_bypassed.load(Ordering::Relaxed)
            && self.used_share.get().is_none_or(|used| add(used) <= self.capacity() / SCAN_SHARE)
    }

    /// Returns the directory of named entries. The one for temporary files is shared with other users, so it has none.
    fn root(&self) -> Option<PathBuf> {
        let first = self
            .room
            .lock()
            .directories
            .first()
            .filter(|_| !self.is_bypassed.load(Ordering::Relaxed))
            .cloned();
        match self.content {
            Content::Measurements => first,
            Content::Batches => {
                first.filter(|first| *first != std::env::temp_dir()).map(|first| first.join(FETCHED))
            }
        }
    }

    fn path(&self, folder: &Path, name: &str) -> Option<PathBuf> {
        Some(self.root()?.join(folder).join(format!("{name}.{EXTENSION}")))
    }

    /// Lists the names of the entries in a folder.
    pub(crate) fn names(&self, folder: &Path) -> Vec<String> {
        let files =
            self.root().into_iter().flat_map(|root| fs::read_dir(root.join(folder))).flatten().flatten();
        let name = |file: fs::DirEntry| {
            let name = file.file_name().into_string().ok()?;
            Some(name.strip_suffix(EXTENSION)?.strip_suffix('.')?.to_owned())
        };
        files.filter_map(name).collect()
    }

    /// Returns an entry that an earlier process has saved, and its bytes. `None` if it is gone, or longer than `limit`.
    pub(crate) fn load(&self, folder: &Path, name: &str, limit: u64) -> Option<(Entry, Bytes)> {
        let path = self.path(folder, name)?;
        let (file, len) = open_file(&path).ok().filter(|(_, len)| *len <= limit)?;
        let used = usize::try_from(len).ok()?;
        let mut buffer = take_buffer(used);
        buffer.resize(buffer.len().max(used), 0);
        file.read_exact_at(&mut buffer[..used], 0).ok()?;
        let bytes = share_buffer(buffer, used);
        self.take_share(len);
        let place = self.keep_open(file, len);
        Some((Entry { path: Some(path), place: Mutex::new(Arc::downgrade(&place)) }, bytes))
    }

    /// Like [`Self::load`], for a caller that knows the length and the CRC-32C of the bytes. `None` if they differ.
    pub(crate) fn find(&self, folder: &Path, name: &str, len: u64, checksum: u32) -> Option<Entry> {
        let path = self.path(folder, name)?;
        let (mut file, _) = open_file(&path).ok().filter(|(_, own)| *own == len)?;
        // Small pieces stay in the processor's cache.
        let (mut piece, mut sum) = (vec![0; WRITE_BYTES as usize], Crc32c::new());
        while let read @ 1.. = file.read(&mut piece).ok()? {
            sum = sum.and(&piece[..read]);
        }
        let place = (sum.value() == checksum).then(|| self.keep_open(file, len))?;
        Some(Entry { path: Some(path), place: Mutex::new(Arc::downgrade(&place)) })
    }

    /// Deletes a named entry.
    pub(crate) fn remove(&self, folder: &Path, name: &str) {
        self.path(folder, name).inspect(|path| drop(fs::remove_file(path)));
    }

    /// Saves bytes under a name, or without one if that fails. The same name must always stand for the same bytes.
    ///
    /// # Errors
    /// If no directory can take the bytes.
    pub(crate) fn save(&self, folder: &Path, name: &str, bytes: &Bytes) -> io::Result<Entry> {
        let Some(path) = self.path(folder, name) else { return self.set_aside(bytes, 0) };
        let written = write_file(&path, bytes).or_else(|error| {
            if error.kind() != io::ErrorKind::StorageFull {
                return Err(error);
            }
            // Other programs have filled the disk, so older entries make room.
            *self.open.lock() = Places::default();
            self.trim();
            write_file(&path, bytes)
        });
        let file = match written {
            Ok(file) => file,
            Err(error) => {
                tracing::debug!(path = %path.display(), %error, "a cache entry could not be saved");
                return self.set_aside(bytes, 0);
            }
        };
        let place = self.keep_open(file, bytes.len() as u64);
        self.label();
        self.count_added(bytes.len() as u64);
        Ok(Entry { path: Some(path), place: Mutex::new(Arc::downgrade(&place)) })
    }

    /// Fills a temporary file with `write`, and renames it to `path`. So a reader never sees a part of it.
    ///
    /// # Errors
    /// If the file can't be written.
    pub(crate) fn replace<T>(&self, path: &Path, write: impl FnOnce(File) -> io::Result<T>) -> io::Result<T> {
        let (file, temporary) = create_temporary(path)?;
        let written = write(file).and_then(|result| {
            let len = fs::metadata(&temporary)?.len();
            fs::rename(&temporary, path)?;
            self.count_added(len);
            Ok(result)
        });
        written.inspect_err(|_| drop(fs::remove_file(&temporary)))
    }

    /// Opens a file that [`Self::keep_whole`] has named.
    pub(crate) fn open_whole(&self, name: &str) -> Option<File> {
        Some(open_file(&self.path(Path::new(WITH_HOLES), name)?).ok()?.0)
    }

    /// Returns the most bytes that one file may take. Like the whole cache, it leaves half of the free space to others.
    pub(crate) fn room_for_one(&self) -> u64 {
        let free = self.create_nameless().ok().and_then(|file| eviction::free_in(fstatvfs(file)));
        let limit = self.room.lock().limit_bytes;
        // Older entries can make room, too.
        free.map_or(limit, |free| limit.min(free / 2)).max(self.root().map_or(0, |_| self.capacity()))
    }

    /// Creates a file that vanishes when it is closed, unless [`Self::keep_whole`] names it.
    ///
    /// # Errors
    /// If no directory can take it.
    pub(crate) fn create_nameless(&self) -> io::Result<File> {
        nameless_in(&self.room.lock().directories)
    }

    /// Syncs a file of [`Self::create_nameless`] and names it, if that is possible. It replaces an older one.
    pub(crate) fn keep_whole(&self, file: &File, name: &str) {
        let Some(path) = self.path(Path::new(WITH_HOLES), name) else { return };
        let link = || {
            file.sync_data()?;
            let _ = fs::remove_file(&path);
            DirBuilder::new().recursive(true).mode(0o700).create(path.parent().unwrap_or(&path))?;
            io::Result::Ok(linkat(
                CWD,
                format!("/proc/self/fd/{}", file.as_raw_fd()),
                CWD,
                &path,
                AtFlags::SYMLINK_FOLLOW,
            )?)
        };
        match link() {
            Ok(()) => {
                self.label();
                self.trim();
            }
            Err(error) => {
                tracing::debug!(path = %path.display(), %error, "a cache entry could not be saved");
            }
        }
    }

    /// Keeps bytes without a name. The entry can grow to `room` bytes by [`Self::append`].
    ///
    /// # Errors
    /// If no directory can take the bytes.
    pub(crate) fn set_aside(&self, bytes: &Bytes, room: u64) -> io::Result<Entry> {
        if self.is_off() && self.spool_limit().is_none() {
            let place = Arc::new(Place::in_memory(bytes, room));
            self.keep_nameless(&place, bytes.len());
            return Ok(Entry { path: None, place: Mutex::new(Arc::downgrade(&place)) });
        }
        let reserved = room.max(bytes.len() as u64).next_multiple_of(BLOCK_BYTES);
        let place = self.reserve(reserved).map(Arc::new);
        let written = place.and_then(|place| self.write_nameless(&place, bytes, 0).map(|()| place));
        let place = written.map_err(|error| {
            io::Error::new(
                error.kind(),
                format!("{error}; choose another directory with -o cache_dir=DIR, or use -o cache=off"),
            )
        })?;
        Ok(Entry { path: None, place: Mutex::new(Arc::downgrade(&place)) })
    }

    /// Writes more bytes to an entry without a name. Returns false if it is gone, or has no room for them.
    pub(crate) fn append(&self, entry: &Entry, bytes: &[u8], position: u64) -> bool {
        let place = entry.place.lock().upgrade();
        place.is_some_and(|place| self.write_nameless(&place, bytes, position).is_ok())
    }

    fn write_nameless(&self, place: &Arc<Place>, bytes: &[u8], position: u64) -> io::Result<()> {
        place.append(bytes, position).map(|()| self.keep_nameless(place, bytes.len()))
    }

    fn nameless_limit(&self) -> u64 {
        if self.is_off() { self.spool_limit().unwrap_or(MAX_MEMORY_BYTES) } else { MAX_NAMELESS_BYTES }
    }

    fn keep_nameless(&self, place: &Arc<Place>, added: usize) {
        let limit = self.capacity().min(self.nameless_limit());
        self.nameless.lock().add(place, added as u64, limit, MAX_NAMELESS_WRITES);
    }

    /// Writes the name of the source beside a new entry. `topicfs cache --clear` may have removed it since the last one.
    fn label(&self) {
        self.source.get().zip(self.root()).inspect(|(label, root)| label.write(root));
    }

    fn reserve(&self, reserved: u64) -> io::Result<Place> {
        let mut spool = self.spool.lock();
        let (file, position) = match spool.take().filter(|(_, position)| *position < SPOOL_BYTES) {
            Some(current) => current,
            None => (Arc::new(self.create_nameless()?), 0),
        };
        *spool = Some((file.clone(), position + reserved));
        Ok(Place::Spool { file, position, reserved })
    }

    /// Frees an entry in memory before its turn. The next download reuses its pages, which is faster than getting new ones.
    pub(crate) fn release(&self, entry: &Entry) {
        let place = entry.place.lock().upgrade().filter(|place| matches!(**place, Place::Memory { .. }));
        place.inspect(|place| self.nameless.lock().remove(place));
    }

    /// Opens an entry for reading. `None` if it is gone.
    pub(crate) fn open(&self, entry: &Entry) -> Option<Arc<Place>> {
        let mut known = entry.place.lock();
        known.upgrade().or_else(|| {
            let (file, len) = open_file(entry.path.as_ref()?).ok()?;
            let place = self.keep_open(file, len);
            *known = Arc::downgrade(&place);
            Some(place)
        })
    }

    /// Keeps an entry readable for some seconds, even if another process deletes its file. Returns false if it is gone.
    pub(crate) fn hold(&self, entry: &Entry, holding: Holding) -> bool {
        let place = match holding {
            Holding::Any => self.open(entry),
            Holding::IfOpen => entry.place.lock().upgrade(),
        };
        place.iter().filter(|_| entry.has_name()).for_each(|place| self.held.lock().add(place));
        place.is_some() || entry.exists()
    }

    /// Closes the files of named entries if none was opened for this long, so that deleted ones free their disk space.
    pub(crate) fn close_after(&self, idle: Duration) {
        self.held.lock().release_after(idle * 2);
        let mut open = self.open.lock();
        if open.last_added.is_some_and(|added| added.elapsed() >= idle) {
            *open = Places::default();
        }
    }

    fn keep_open(&self, file: File, len: u64) -> Arc<Place> {
        let place = Arc::new(Place::File(file));
        // An open file takes disk space even after its eviction.
        let limit = self.capacity() / 4;
        self.open.lock().add(&place, len, limit, MAX_OPEN);
        place
    }

    /// Counts a new file, and trims the cache if that is due.
    fn count_added(&self, len: u64) {
        let subtract = |left: u64| left.checked_sub(len.max(BLOCK_BYTES));
        if self.unchecked.try_update(Ordering::Relaxed, Ordering::Relaxed, subtract).is_err() {
            self.trim();
        }
    }

    /// Deletes the entries that were used longest ago, until the cache is within its limit.
    fn trim(&self) {
        let limit = self.room.lock().limit_bytes;
        let nameless = self.nameless_limit();
        let capacity =
            self.root().map_or(limit.min(nameless), |root| eviction::trim(&root, self.content, limit));
        self.capacity.store(capacity.max(1), Ordering::Relaxed);
        self.unchecked.store(eviction::headroom(capacity), Ordering::Relaxed);
    }
}

impl Entry {
    /// Whether the entry's bytes are still there.
    pub(crate) fn exists(&self) -> bool {
        self.place.lock().strong_count() > 0 || self.path.as_ref().is_some_and(|path| path.exists())
    }

    /// Whether later processes can find the entry. Such an entry never grows.
    pub(crate) const fn has_name(&self) -> bool {
        self.path.is_some()
    }

    /// Deletes the entry's file, since its bytes are outdated.
    pub(crate) fn remove(&self) {
        self.path.as_ref().inspect(|path| drop(fs::remove_file(path)));
    }
}

/// Opens the file of an entry, and returns its length.
pub(crate) fn open_file(path: &Path) -> io::Result<(File, u64)> {
    let file = File::open(path)?;
    // Eviction deletes the entries that were used longest ago.
    let _ = file.set_modified(SystemTime::now());
    let len = file.metadata()?.len();
    Ok((file, len))
}

fn write_file(path: &Path, bytes: &[u8]) -> io::Result<File> {
    // Another process may be reading a file of this name, so it is overwritten with the same bytes, and never cut.
    let mut options = OpenOptions::new();
    options.read(true).write(true).create(true).truncate(false).mode(0o600);
    let file = options.open(path).or_else(|_| {
        DirBuilder::new().recursive(true).mode(0o700).create(path.parent().unwrap_or(path))?;
        options.open(path)
    })?;
    write_at(&file, bytes, 0).inspect_err(|_| drop(fs::remove_file(path)))?;
    Ok(file)
}
