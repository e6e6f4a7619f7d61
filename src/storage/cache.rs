//! The disk cache: entries of bytes, with one limit and one eviction.
//!
//! | content | where | option for the limit |
//! |---|---|---|
//! | measurements and key indexes, see `log/sidecar.rs` | files in `CACHE` | `cache_limit` |
//! | the batches of clusters, ranges of objects, unpacked tar files | parts of a temporary file, or with `cache=on` files below `CACHE/clusters` | `unpack_limit` |
//!
//! Each content has its own [`DiskCache`], so that a large download doesn't evict all measurements. Later processes find the entries
//! that have a name. Any entry may be evicted or deleted at any time, and its owner then makes it again. Files are never synced, so
//! an owner has to check the bytes that an earlier process has left.
//!
//! Records get a name only with [`Lifetime::Lasting`]. Bytes that no disk takes stay in memory, so a full disk fails no read. With
//! `-o cache=off`, fetched bytes stay in memory until a reader needs more than that holds.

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
use std::time::{Duration, Instant, SystemTime};

use bytes::Bytes;
use parking_lot::Mutex;
use rustix::fs::{AtFlags, CWD, FsWord, fstatfs, fstatvfs, linkat};

use crate::client::{share_buffer, take_buffer};
use crate::format::crc32c::Crc32c;
use crate::storage::cache::contents::{FETCHED, Label};
use crate::storage::cache::eviction::{Content, EXTENSION, WITH_HOLES};
use crate::storage::cache::place::{BLOCK_BYTES, HeldPlaces, Place, Places, WRITE_BYTES, write_at};
use crate::storage::cache::room::{
    Lifetime, Room, create_temporary, free_in, nameless_in, nameless_with_space,
};

/// Leaves room for connections and other files within the usual limit of 1024 descriptors.
const MAX_OPEN: usize = 256;
/// The limit for the temporary file beside named entries, and in the directory for temporary files, which may be in memory.
const MAX_NAMELESS_BYTES: u64 = 512 << 20;
/// Each write to such an entry is remembered, and a follower makes many small ones.
const MAX_NAMELESS_WRITES: usize = 2 << 20;
/// The limit for the entries in memory.
const MAX_MEMORY_BYTES: u64 = 256 << 20;
/// After so many new bytes, the entries that a scan has dropped are freed. The system then needn't write them to the disk.
const FREEING_BYTES: u64 = 32 << 20;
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
    /// Whether an evicted entry was needed again.
    is_reread: AtomicBool,
    /// The limit for the temporary file. With 0, entries without a name are in memory.
    spool_limit: AtomicU64,
    open: Mutex<Places>,
    held: Mutex<HeldPlaces>,
    in_spool: Mutex<Places>,
    in_memory: Mutex<Places>,
    /// The temporary file, and its first unused position.
    spool: Mutex<Option<(Arc<File>, u64)>>,
}

/// Bytes in the cache.
#[derive(Debug)]
pub(crate) struct Entry {
    path: Option<PathBuf>,
    place: Mutex<Weak<Place>>,
    may_grow: bool,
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
        let directories = vec![directory.to_owned()];
        let room = Mutex::new(Room { directories, limit_bytes, lifetime: Lifetime::Lasting });
        Self { content: Content::Measurements, room, ..Self::default() }
    }

    /// Keeps entries in this room from now on.
    pub(crate) fn move_to(&self, room: Room) {
        *self.room.lock() = room;
        self.capacity.store(0, Ordering::Relaxed);
    }

    /// Names the source of the entries for `topicfs cache`. Their paths have `id`.
    pub(crate) fn set_source(&self, id: &str, name: String) {
        self.source.get_or_init(|| Label::new(id, name));
    }

    /// Notes that an evicted entry was needed again. While the cache is off, new entries then go to the temporary file, which holds more.
    pub(crate) fn expect_rereading(&self) {
        if !self.is_reread.swap(true, Ordering::Relaxed) && self.is_off() {
            self.trim();
        }
    }

    /// Whether records stay off the disk for as long as the memory will do.
    pub(crate) fn is_off(&self) -> bool {
        self.room.lock().directories.is_empty()
    }

    /// Whether later processes may find the entries of this one.
    pub(crate) fn is_lasting(&self) -> bool {
        self.root().is_some()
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
        self.is_lasting()
            && self.used_share.get().is_none_or(|used| add(used) <= self.capacity() / SCAN_SHARE)
    }

    /// Returns the directory of named entries. The one for temporary files is shared with other users, so it has none.
    fn root(&self) -> Option<PathBuf> {
        let room = self.room.lock();
        let has_names = room.lifetime == Lifetime::Lasting && !self.is_bypassed.load(Ordering::Relaxed);
        let first = room.directories.first().filter(|_| has_names).cloned();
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
        Some((Entry::named(path, &place), bytes))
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
        Some(Entry::named(path, &place))
    }

    /// Deletes a named entry.
    pub(crate) fn remove(&self, folder: &Path, name: &str) {
        self.path(folder, name).inspect(|path| drop(fs::remove_file(path)));
    }

    /// Saves bytes under a name, or without one if that fails. The same name must always stand for the same bytes.
    pub(crate) fn save(&self, folder: &Path, name: &str, bytes: &Bytes) -> Entry {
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
        Entry::named(path, &place)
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
        let free = self.create_nameless().ok().and_then(|file| free_in(fstatvfs(file)));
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
    pub(crate) fn set_aside(&self, bytes: &Bytes, room: u64) -> Entry {
        let place = self.write_to_spool(bytes, room).unwrap_or_else(|| Place::in_memory(bytes, room));
        let place = Arc::new(place);
        // A place without an entry may be freed at once, so the entry comes first.
        let entry = Entry { path: None, place: Mutex::new(Arc::downgrade(&place)), may_grow: room > 0 };
        self.keep_nameless(&place, bytes.len() as u64);
        entry
    }

    fn write_to_spool(&self, bytes: &[u8], room: u64) -> Option<Place> {
        if self.spool_limit() == 0 {
            return None;
        }
        let place = self.reserve(room.max(bytes.len() as u64).next_multiple_of(BLOCK_BYTES));
        let written = place.and_then(|place| place.append(bytes, 0).map(|()| place));
        written.inspect_err(|error| tracing::debug!(%error, "fetched records stay in memory")).ok()
    }

    /// Writes more bytes to an entry without a name. Returns false if it is gone, or has no room for them.
    pub(crate) fn append(&self, entry: &Entry, bytes: &[u8], position: u64) -> bool {
        let place = entry.place.lock().upgrade();
        let grown = place.filter(|place| place.append(bytes, position).is_ok());
        grown.inspect(|place| self.keep_nameless(place, bytes.len() as u64)).is_some()
    }

    fn spool_limit(&self) -> u64 {
        // The first call measures the disk.
        self.capacity().min(self.spool_limit.load(Ordering::Relaxed))
    }

    fn memory_limit(&self) -> u64 {
        self.room.lock().limit_bytes.min(MAX_MEMORY_BYTES)
    }

    fn keep_nameless(&self, place: &Arc<Place>, added: u64) {
        let (places, limit) = match **place {
            Place::Memory { .. } => (&self.in_memory, self.memory_limit()),
            Place::File(_) | Place::Spool { .. } => (&self.in_spool, self.spool_limit()),
        };
        places.lock().add(place, added, limit, MAX_NAMELESS_WRITES);
        if !self.is_lasting() {
            self.count_added(added);
        }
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
        Ok(Place::Spool { file, position, reserved, used: Mutex::new(Instant::now()) })
    }

    /// Frees an entry in memory before its turn. The next download reuses its pages, which is faster than getting new ones.
    pub(crate) fn release(&self, entry: &Entry) {
        let place = entry.place.lock().upgrade().filter(|place| matches!(**place, Place::Memory { .. }));
        place.inspect(|place| self.in_memory.lock().remove(place));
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
        place.iter().filter(|_| entry.path.is_some()).for_each(|place| self.held.lock().add(place));
        place.is_some() || entry.exists()
    }

    /// Closes the files of named entries if none was opened for this long, so that deleted ones free their disk space. Also frees
    /// the unused entries without a name.
    pub(crate) fn close_after(&self, idle: Duration) {
        self.free_unused();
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

    /// Counts new bytes, and trims the cache if that is due.
    fn count_added(&self, len: u64) {
        let subtract = |left: u64| left.checked_sub(len.max(BLOCK_BYTES));
        if self.unchecked.try_update(Ordering::Relaxed, Ordering::Relaxed, subtract).is_err() {
            self.trim();
        }
    }

    /// Deletes the entries that were used longest ago, until the cache is within its limit.
    fn trim(&self) {
        let limit = self.room.lock().limit_bytes;
        let of_spool = match self.content {
            Content::Batches => self.room_for_spool(self.free_unused()).min(limit),
            Content::Measurements => 0,
        };
        let in_memory = self.memory_limit();
        self.spool_limit.store(if of_spool < in_memory { 0 } else { of_spool }, Ordering::Relaxed);
        let (capacity, most_unchecked) = match self.root() {
            Some(root) => (eviction::trim(&root, self.content, limit), u64::MAX),
            None => (of_spool.max(in_memory), FREEING_BYTES),
        };
        self.capacity.store(capacity.max(1), Ordering::Relaxed);
        self.unchecked.store(eviction::headroom(capacity).min(most_unchecked), Ordering::Relaxed);
    }

    /// Frees the entries without a name that nobody needs. Returns the bytes that stay in the temporary file.
    fn free_unused(&self) -> u64 {
        let max_age = match self.room.lock().lifetime {
            Lifetime::Process { max_age } => max_age,
            Lifetime::Lasting => Duration::MAX,
        };
        self.in_memory.lock().free_unused(max_age);
        self.in_spool.lock().free_unused(max_age)
    }

    /// Returns the most bytes for the temporary file, which has `used` now. It leaves half of the free space to others.
    fn room_for_spool(&self, used: u64) -> u64 {
        let half =
            |file: File| free_in(fstatvfs(file)).map_or(u64::MAX, |free| used.saturating_add(free) / 2);
        if self.is_off() {
            let is_on_disk = |file: &File| fstatfs(file).is_ok_and(|system| system.f_type != TMPFS);
            let file = self.is_reread.load(Ordering::Relaxed).then(|| self.create_nameless().ok()).flatten();
            return file.filter(is_on_disk).map_or(0, half);
        }
        let is_whole_cache = !self.is_lasting() && !self.is_bypassed.load(Ordering::Relaxed);
        let first = self.room.lock().directories.first().cloned();
        let own = first.filter(|first| is_whole_cache && *first != std::env::temp_dir());
        match own.and_then(|own| nameless_with_space(&own)) {
            Some(file) => half(file),
            None => self.create_nameless().map_or(0, half).min(MAX_NAMELESS_BYTES),
        }
    }
}

impl Entry {
    fn named(path: PathBuf, place: &Arc<Place>) -> Self {
        Self { path: Some(path), place: Mutex::new(Arc::downgrade(place)), may_grow: false }
    }

    /// Whether the entry's bytes are still there.
    pub(crate) fn exists(&self) -> bool {
        self.place.lock().strong_count() > 0 || self.path.as_ref().is_some_and(|path| path.exists())
    }

    /// Whether the entry has room for [`DiskCache::append`].
    pub(crate) const fn may_grow(&self) -> bool {
        self.may_grow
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
