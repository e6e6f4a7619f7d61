//! Unpacks segments that a backup tool has compressed into temporary files.
//!
//! The files have no names, so the system removes them when they are closed, even after a crash. Their total size is
//! limited; files without readers make room for others. If a compressed file is damaged, the readable beginning is used
//! and a problem is reported. A segment is at most 2 GiB long, which also bounds the size of an unpacked file.

use std::collections::HashMap;
use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use lru::LruCache;
use parking_lot::Mutex;

use crate::format::names::Packing;
pub use crate::storage::cache::room::Room;
use crate::storage::cache::room::nameless_in;
use crate::storage::files::decompress::{self, Unpacked, Unpacking};
use crate::storage::files::tiered::TieredFiles;
use crate::storage::files::{self, SegmentId, SourceFile};

/// The largest size of a segment: positions in it have 31 bits.
const MAX_SEGMENT_BYTES: u64 = 1 << 31;
/// The size of the pieces in which files are unpacked.
const PIECE: usize = 256 * 1024;
/// The largest number of files that are kept, since each needs a descriptor.
const MAX_KEPT: usize = 64;
/// How long an unused file is kept.
const IDLE: Duration = Duration::from_secs(600);

/// Unpacked segments.
#[derive(Debug, Default)]
pub struct UnpackedFiles {
    room: Mutex<Room>,
    state: Mutex<UnpackedSet>,
    /// Segments of a tiered store are decoded piece by piece, and take no room.
    pub(crate) tiered: TieredFiles,
}

/// Bytes in a file without a name.
#[derive(Debug)]
pub struct SetAside {
    file: File,
    len: u64,
    files: Arc<UnpackedFiles>,
}

impl SetAside {
    /// Fills `buffer` with the bytes from `at` on.
    ///
    /// # Errors
    /// If the file can't be read, or ends before.
    pub fn read(&self, buffer: &mut [u8], at: u64) -> io::Result<()> {
        self.file.read_exact_at(buffer, at)
    }

    /// Adds bytes at the end. After an error the file has the same content as before.
    pub(crate) fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        let (limit, len) = (self.files.room.lock().limit_bytes, bytes.len() as u64);
        {
            let mut state = self.files.state.lock();
            if state.bytes() + len > limit {
                return Err(io::Error::new(io::ErrorKind::StorageFull, "unpack_limit is reached"));
            }
            state.in_progress += len;
        }
        let written = self.file.write_all_at(bytes, self.len);
        match written {
            Ok(()) => self.len += len,
            Err(_) => self.files.state.lock().in_progress -= len,
        }
        written
    }
}

impl Drop for SetAside {
    fn drop(&mut self) {
        self.files.state.lock().in_progress -= self.len;
    }
}

/// The unpacked files, and the work in progress.
#[derive(Debug)]
struct UnpackedSet {
    kept: LruCache<SegmentId, CachedFile>,
    /// Files that are no longer kept, but still read.
    loose: Vec<(SegmentId, Weak<SourceFile>, u64)>,
    /// Bytes of files that are being unpacked, and of those that were set aside.
    in_progress: u64,
    /// One lock for each file that is being unpacked, so that no file is unpacked twice.
    turns: HashMap<SegmentId, Arc<Mutex<()>>>,
    problems: HashMap<SegmentId, String>,
}

/// An unpacked file, its size and its last use.
#[derive(Debug)]
struct CachedFile {
    file: Arc<SourceFile>,
    bytes: u64,
    used: Instant,
}

impl Default for UnpackedSet {
    fn default() -> Self {
        Self {
            kept: LruCache::unbounded(),
            loose: Vec::new(),
            in_progress: 0,
            turns: HashMap::new(),
            problems: HashMap::new(),
        }
    }
}

impl UnpackedSet {
    fn find(&mut self, id: SegmentId) -> Option<Arc<SourceFile>> {
        if let Some(kept) = self.kept.get_mut(&id) {
            kept.used = Instant::now();
            return Some(kept.file.clone());
        }
        let at = self.loose.iter().position(|(loose, ..)| *loose == id)?;
        let (_, file, bytes) = self.loose.swap_remove(at);
        let file = file.upgrade()?;
        self.kept.put(id, CachedFile { file: file.clone(), bytes, used: Instant::now() });
        Some(file)
    }

    fn give_up(&mut self, id: SegmentId, kept: CachedFile) {
        let CachedFile { file, bytes, .. } = kept;
        self.loose.push((id, Arc::downgrade(&file), bytes));
        drop(file);
        self.loose.retain(|(_, file, _)| file.strong_count() > 0);
    }

    /// Gives up the file that was used longest ago. Returns whether there was one.
    fn give_up_oldest(&mut self) -> bool {
        self.kept.pop_lru().map(|(id, kept)| self.give_up(id, kept)).is_some()
    }

    fn bytes(&self) -> u64 {
        let kept: u64 = self.kept.iter().map(|(_, kept)| kept.bytes).sum();
        let loose: u64 = self.loose.iter().filter(|(_, f, _)| f.strong_count() > 0).map(|(.., b)| b).sum();
        kept + loose + self.in_progress
    }
}

impl UnpackedFiles {
    /// Stores files in this room.
    pub fn new(room: Room) -> Self {
        Self { room: Mutex::new(room), ..Self::default() }
    }

    /// Stores new files in this room from now on.
    pub fn move_to(&self, room: Room) {
        *self.room.lock() = room;
    }

    /// Returns the unpacked copy of the file `id` if there is one.
    pub fn find(&self, id: SegmentId) -> Option<Arc<SourceFile>> {
        self.state.lock().find(id)
    }

    /// Returns the damage that was found when the file `id` was unpacked.
    pub fn problem(&self, id: SegmentId) -> Option<String> {
        let of_copy = self.state.lock().problems.get(&id).cloned();
        of_copy.or_else(|| self.tiered.problem(id))
    }

    /// Returns the unpacked copy of the file at `path`, which must have the identity `id`.
    ///
    /// # Errors
    /// If the file can't be read or written; `StorageFull` if the copy doesn't fit; `NotFound` if `path` names another file now.
    pub fn get(&self, path: &Path, id: SegmentId, packing: Packing) -> io::Result<Arc<SourceFile>> {
        let turn = {
            let mut state = self.state.lock();
            if let Some(file) = state.find(id) {
                return Ok(file);
            }
            state.turns.entry(id).or_default().clone()
        };
        let _my_turn = turn.lock();
        if let Some(file) = self.state.lock().find(id) {
            return Ok(file);
        }
        let (packed, stat) = files::open_with_stat(path)?;
        if SegmentId::from(stat.id) != id {
            return Err(io::Error::new(io::ErrorKind::NotFound, "the file was replaced"));
        }
        let mut share = Share { files: self, bytes: 0 };
        let (file, problem) = self.unpack(&packed, packing, &mut share)?;
        let file = Arc::new(SourceFile::own(file));
        let mut state = self.state.lock();
        state.in_progress -= std::mem::take(&mut share.bytes);
        state.turns.remove(&id);
        let bytes = file.metadata()?.len();
        state.kept.put(id, CachedFile { file: file.clone(), bytes, used: Instant::now() });
        while state.kept.len() > MAX_KEPT {
            state.give_up_oldest();
        }
        if let Some(problem) = problem {
            tracing::warn!(file = %path.display(), problem, "a compressed segment is corrupt");
            state.problems.insert(id, problem);
        }
        Ok(file)
    }

    /// Writes `bytes` to a file without a name, which takes its part of the room until it is dropped. Takes nothing away from unpacked segments.
    ///
    /// # Errors
    /// `StorageFull` where the room is full, or the system's error.
    pub fn set_aside(self: &Arc<Self>, bytes: &[u8]) -> io::Result<SetAside> {
        let mut aside = SetAside { file: self.nameless()?, len: 0, files: self.clone() };
        aside.append(bytes).map(|()| aside)
    }

    /// Drops the unpacked copy of the file `id`, for example after the file was deleted.
    pub fn forget(&self, id: SegmentId) {
        self.tiered.forget(id);
        let mut state = self.state.lock();
        if let Some(kept) = state.kept.pop(&id) {
            state.give_up(id, kept);
        }
    }

    /// Drops copies that were not read for a while.
    pub fn expire(&self) {
        let mut state = self.state.lock();
        while state.kept.peek_lru().is_some_and(|(_, kept)| kept.used.elapsed() >= IDLE) {
            state.give_up_oldest();
        }
    }

    fn unpack(
        &self,
        packed: &SourceFile,
        packing: Packing,
        share: &mut Share<'_>,
    ) -> io::Result<(File, Option<String>)> {
        let mut file = self.nameless()?;
        let mut from = Unpacking::new(packed, packing)?;
        let mut piece = vec![0; PIECE];
        loop {
            let problem = match from.next(&mut piece)? {
                Unpacked::End => return Ok((file, None)),
                Unpacked::Bytes(read) if share.bytes + read as u64 > MAX_SEGMENT_BYTES => {
                    format!(
                        "it unpacks to more than {MAX_SEGMENT_BYTES} bytes, which is too large for a segment; the rest is left out"
                    )
                }
                Unpacked::Bytes(read) => {
                    share.grow(read as u64)?;
                    file.write_all(&piece[..read])?;
                    continue;
                }
                Unpacked::Damage(error) => format!("{} bytes could be unpacked, then: {error}", share.bytes),
            };
            return Ok((file, Some(problem)));
        }
    }

    fn nameless(&self) -> io::Result<File> {
        let room = self.room.lock().clone();
        nameless_in(&room.directories)
    }
}

/// The room that a file takes while it is being unpacked. Released if that fails.
struct Share<'a> {
    files: &'a UnpackedFiles,
    bytes: u64,
}

impl Share<'_> {
    /// Reserves room for `bytes` more. Drops copies without readers if necessary.
    fn grow(&mut self, bytes: u64) -> io::Result<()> {
        let limit = self.files.room.lock().limit_bytes;
        let mut state = self.files.state.lock();
        while state.bytes() + bytes > limit {
            if !state.give_up_oldest() {
                let message = format!(
                    "unpacked segments take more than unpack_limit = {limit} bytes: raise it, or unpack the file \
                     with gunzip or zstd -d"
                );
                return Err(io::Error::new(io::ErrorKind::StorageFull, message));
            }
        }
        state.in_progress += bytes;
        self.bytes += bytes;
        Ok(())
    }
}

impl Drop for Share<'_> {
    fn drop(&mut self) {
        self.files.state.lock().in_progress -= self.bytes;
    }
}

/// Unpacks the first `len` bytes of a compressed file, as far as possible.
pub fn head(path: &Path, packing: Packing, len: u64) -> io::Result<Vec<u8>> {
    decompress::head(&files::open(path)?, packing, len)
}

#[cfg(test)]
mod tests {
    use std::fs::OpenOptions;
    use std::path::PathBuf;

    use super::*;
    use crate::storage::files::{FileId, read_full};

    fn gz(directory: &Path, name: &str, bytes: &[u8]) -> (PathBuf, SegmentId) {
        let path = directory.join(name);
        let mut to = flate2::write::GzEncoder::new(File::create(&path).unwrap(), flate2::Compression::fast());
        to.write_all(bytes).unwrap();
        to.finish().unwrap();
        let id = FileId::of(&std::fs::metadata(&path).unwrap()).into();
        (path, id)
    }

    fn contents(file: &SourceFile) -> Vec<u8> {
        let mut bytes = vec![0; usize::try_from(file.metadata().unwrap().len()).unwrap()];
        read_full(file, &mut bytes, 0).unwrap();
        bytes
    }

    fn files(directory: &Path, limit_bytes: u64) -> UnpackedFiles {
        UnpackedFiles::new(Room {
            directories: vec![directory.join("cache")],
            limit_bytes,
            ..Room::default()
        })
    }

    #[test]
    fn only_files_without_readers_are_evicted() {
        let dir = tempfile::tempdir().unwrap();
        let files = files(dir.path(), 25_000);
        let packed: Vec<_> = (0..4).map(|n| gz(dir.path(), &n.to_string(), &[n; 10_000])).collect();
        let get = |n: usize| files.get(&packed[n].0, packed[n].1, Packing::Gzip);
        let first = get(0).unwrap();
        for n in 1..4 {
            assert_eq!(contents(&get(n).unwrap()), vec![u8::try_from(n).unwrap(); 10_000]);
        }
        assert!(files.find(packed[3].1).is_some() && files.find(packed[1].1).is_none());
        assert_eq!(contents(&first), [0; 10_000], "it is read still");
        let second = get(1).unwrap();
        let refused = get(2).unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::StorageFull, "two are in use");
        assert!(refused.to_string().contains("unpack_limit = 25000 bytes"), "{refused}");
        drop((first, second));
        assert!(get(2).is_ok());
        assert_eq!(std::fs::read_dir(dir.path().join("cache")).unwrap().count(), 0, "none has a name");
    }

    #[test]
    fn one_that_can_never_fit_leaves_nothing_behind() {
        let dir = tempfile::tempdir().unwrap();
        let files = files(dir.path(), 1_000_000);
        let (bomb, id) = gz(dir.path(), "bomb", &vec![0; 10_000_000]);
        for _ in 0..3 {
            let error = files.get(&bomb, id, Packing::Gzip).unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::StorageFull);
        }
        let (small, id) = gz(dir.path(), "small", &[1; 1_000_000]);
        assert!(files.get(&small, id, Packing::Gzip).is_ok(), "all of the room is free again");
    }

    #[test]
    fn the_readable_beginning_of_a_damaged_file_is_unpacked() {
        let dir = tempfile::tempdir().unwrap();
        let files = files(dir.path(), 1 << 20);
        let bytes: Vec<u8> =
            (0..100_000_u32).flat_map(|n| (n.wrapping_mul(2_654_435_761)).to_be_bytes()).collect();
        let (path, id) = gz(dir.path(), "cut", &bytes);
        let len = std::fs::metadata(&path).unwrap().len();
        OpenOptions::new().write(true).open(&path).unwrap().set_len(len / 2).unwrap();
        let unpacked = contents(&files.get(&path, id, Packing::Gzip).unwrap());
        assert!(unpacked.len() > 100_000 && bytes.starts_with(&unpacked), "{}", unpacked.len());
        let problem = files.problem(id).unwrap();
        assert!(
            problem.starts_with(&format!("{} bytes could be unpacked, then: ", unpacked.len())),
            "{problem}"
        );
    }

    #[test]
    fn bytes_that_are_set_aside_take_room_until_they_are_dropped() {
        let dir = tempfile::tempdir().unwrap();
        let files = Arc::new(files(dir.path(), 1000));
        let first = files.set_aside(&[7; 600]).unwrap();
        assert_eq!(files.set_aside(&[8; 600]).unwrap_err().kind(), io::ErrorKind::StorageFull);
        let mut piece = [0; 100];
        first.read(&mut piece, 500).unwrap();
        assert_eq!(piece, [7; 100]);
        assert!(first.read(&mut piece, 501).is_err(), "it ends before");
        drop(first);
        assert!(files.set_aside(&[8; 600]).is_ok());
        assert_eq!(files.state.lock().bytes(), 0);
    }

    #[test]
    fn where_the_first_directory_takes_nothing_the_next_one_does() {
        let dir = tempfile::tempdir().unwrap();
        let (path, id) = gz(dir.path(), "a", b"bytes");
        let directories = vec![path.join("no-directory"), dir.path().to_owned()];
        let files = UnpackedFiles::new(Room { directories, limit_bytes: 5, ..Room::default() });
        assert_eq!(contents(&files.get(&path, id, Packing::Gzip).unwrap()), b"bytes");
    }
}
