//! Saves measurements of source files in a cache directory outside the source.
//!
//! ```text
//! position  bytes
//! 0         8      "topicfs" and the version of this format
//! 8         16     the file's id
//! 24        8      file size in bytes
//! 32        16     last change: seconds, nanoseconds
//! 48        4      CRC-32C of the file's first 4 KiB
//! 52        4      CRC-32C of the file's last 4 KiB
//! 56        4      CRC-32C of the payload
//! 60        4      CRC-32C of the bytes 0 to 59
//! 64        ...    payload
//! ```
//!
//! The id of a cluster's run is a hash of its content, so other bytes never have the same entry.
//!
//! The answers of a schema registry are saved here too: the first 8 bytes, a CRC-32C of the rest, the time in seconds, and the body.
//!
//! An entry is ignored if its file has changed or one of its own checksums is wrong. You can delete entries at any time.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use memmap2::Mmap;
use parking_lot::Mutex;
use sha2::{Digest, Sha256};
use zerocopy::byteorder::big_endian::{I64, U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::format::crc32c::crc32c;
use crate::log::segment::{LogFile, Segment};
use crate::log::source::{FileState, OpenFile, SegmentId};
use crate::storage::cache::{DiskCache, open_file};
use crate::storage::files::{self, ReadAt};
use crate::units::Offset;

const MAGIC: [u8; 8] = *b"topicfs\x02";
/// Readers don't save their measurements of smaller local files, since reading one of these takes little time.
pub const WORTH_SAVING: u64 = 1024 * 1024;
const SAMPLE_LEN: u64 = 4096;
const HEADER_LEN: usize = 64;
/// How long a listing of the directory is used. Otherwise each of a thousand partitions would list the files of all others.
const LISTING_AGE: Duration = Duration::from_secs(1);

/// The header of an entry. See the table above.
#[derive(Debug, Clone, Copy, PartialEq, Eq, FromBytes, IntoBytes, Immutable, KnownLayout, Unaligned)]
#[repr(C)]
struct Header {
    magic: [u8; 8],
    file: FileIdentity,
    payload_crc: U32,
    header_crc: U32,
}
const _: () = assert!(size_of::<Header>() == HEADER_LEN);

impl Header {
    /// Creates the header for a payload that belongs to `file`.
    fn of(file: &impl OpenFile, payload: &[u8]) -> io::Result<Self> {
        let (file, payload_crc) = (FileIdentity::of(file)?, crc32c(payload).into());
        let mut header = Self { magic: MAGIC, file, payload_crc, header_crc: 0.into() };
        header.header_crc = crc32c(&header.as_bytes()[..HEADER_LEN - 4]).into();
        Ok(header)
    }
}

/// Identifies a version of a file. Other formats in the cache use it, too.
#[derive(Debug, Clone, Copy, PartialEq, Eq, FromBytes, IntoBytes, Immutable, KnownLayout, Unaligned)]
#[repr(C)]
pub(super) struct FileIdentity {
    id: [u8; 16],
    size: U64,
    changed_s: I64,
    changed_ns: I64,
    head_crc: U32,
    tail_crc: U32,
}

impl FileIdentity {
    /// The current identity of `file`.
    pub(super) fn of(file: &impl OpenFile) -> io::Result<Self> {
        let (id, state) = (id_of(file)?, file.state()?);
        let (size, changed) = (state.len, state.changed.duration_since(SystemTime::UNIX_EPOCH));
        let changed = changed.unwrap_or(Duration::ZERO);
        Ok(Self {
            id: id.0,
            size: size.into(),
            changed_s: changed.as_secs().cast_signed().into(),
            changed_ns: i64::from(changed.subsec_nanos()).into(),
            head_crc: sample(file, 0)?.into(),
            tail_crc: sample(file, size.saturating_sub(SAMPLE_LEN))?.into(),
        })
    }

    /// Whether this is the segment `id`, which may have changed.
    pub(super) fn is_of(&self, id: SegmentId) -> bool {
        self.id == id.0
    }
}

/// Opens a segment if measurements are saved for it, and returns its length. Never fetches or unpacks it.
pub(crate) fn open_if_saved(segment: &Segment) -> Option<(LogFile, u64)> {
    // A wide topic of a cluster consists of many small runs.
    let least = if segment.is_fetched() { 1 } else { WORTH_SAVING };
    open_if_known(segment).filter(|(_, len)| *len >= least)
}

/// Like [`open_if_saved`], but also opens a small segment.
pub(crate) fn open_if_known(segment: &Segment) -> Option<(LogFile, u64)> {
    let opened = segment.is_local().then(|| segment.open().ok())?;
    let (file, len) = opened.filter(|(file, len)| *len > 0 && file.id().is_some())?;
    Some((with_saved_id(segment, file), len))
}

/// Gives the open log of a segment the id under which its measurements are saved.
pub(crate) fn with_saved_id(segment: &Segment, file: LogFile) -> LogFile {
    if segment.is_tiered() { Arc::new(Upload { file, end: segment.next_segment_offset() }) } else { file }
}

/// A segment of a tiered store. It is read only up to the next upload, which may turn out to be superseded. So each end has its own
/// id, and its own entries.
#[derive(Debug)]
struct Upload {
    file: LogFile,
    end: Offset,
}

impl ReadAt for Upload {
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        self.file.read_at(buffer, position)
    }
}

impl OpenFile for Upload {
    fn state(&self) -> io::Result<FileState> {
        self.file.state()
    }

    fn id(&self) -> Option<SegmentId> {
        let hash = Sha256::new().chain_update(self.file.id()?.0).chain_update(self.end.0.to_be_bytes());
        hash.finalize().first_chunk().copied().map(SegmentId)
    }
}

/// Like [`open_if_saved`], for measurements that aren't saved while a segment grows. A fetched file with an id never does.
pub(crate) fn open_if_final(segment: &Segment) -> Option<(LogFile, u64)> {
    (segment.is_fetched() || !segment.is_active()).then(|| open_if_saved(segment))?
}

fn id_of(file: &impl OpenFile) -> io::Result<SegmentId> {
    file.id().ok_or_else(|| io::Error::new(io::ErrorKind::Unsupported, "this file can't be recognised later"))
}

fn sample(file: &impl OpenFile, position: u64) -> io::Result<u32> {
    let mut bytes = [0; 4096];
    let read = files::read_full(file, &mut bytes, position)?;
    Ok(crc32c(&bytes[..read]))
}

/// The payload of a valid entry.
#[derive(Debug)]
pub struct Payload(Mmap);

impl Payload {
    /// The payload's bytes.
    pub fn bytes(&self) -> &[u8] {
        self.0.get(HEADER_LEN..).unwrap_or_default()
    }
}

/// A cache directory with limited size, which only its user can write to.
#[derive(Debug)]
pub struct Sidecars {
    directory: PathBuf,
    cache: DiskCache,
    /// The sorted names of the entries, and when they were listed.
    listing: Mutex<Option<(Vec<String>, Instant)>>,
}

impl Sidecars {
    /// Opens a cache directory. Creates it with mode 0700 if it is missing.
    ///
    /// # Errors
    /// If it can't be created. `PermissionDenied` if it belongs to another user, or others can write to it.
    pub fn open(directory: &Path, limit_bytes: u64) -> io::Result<Self> {
        let sidecars = Self {
            directory: directory.to_owned(),
            cache: DiskCache::for_measurements(directory, limit_bytes),
            listing: Mutex::default(),
        };
        sidecars.make_directory()?;
        Ok(sidecars)
    }

    /// Creates the directory if it is missing. Users may delete it while a mount uses it.
    fn make_directory(&self) -> io::Result<()> {
        fs::DirBuilder::new().recursive(true).mode(0o700).create(&self.directory)?;
        let meta = fs::symlink_metadata(&self.directory)?;
        if !meta.is_dir()
            || meta.uid() != crate::storage::files::sys::effective_uid()
            || meta.mode() & 0o022 != 0
        {
            let message = "the cache directory must be yours and writable by nobody else";
            return Err(io::Error::new(io::ErrorKind::PermissionDenied, message));
        }
        Ok(())
    }

    /// Loads the payload that was saved for `file` and `kind`. Returns `None` if there is none or the file has changed.
    pub fn load(&self, file: &impl OpenFile, kind: &str) -> Option<Payload> {
        let path = self.path(file, kind).ok()?;
        let (entry, _) = open_file(&path).ok()?;
        // SAFETY: the cache is this user's alone (mode 0700) and its files are replaced whole by a rename, never
        // truncated or written in place; only saving and eviction touch them.
        let map = unsafe { Mmap::map(&entry) }.ok()?;
        let (header, payload) = Header::ref_from_prefix(&map).ok()?;
        (*header == Header::of(file, payload).ok()?).then_some(Payload(map))
    }

    /// Saves a payload for `file` and `kind`. If the cache is too large then, deletes the entries that were used longest ago.
    ///
    /// # Errors
    /// If a file can't be read or written.
    pub fn save(&self, file: &impl OpenFile, kind: &str, payload: &[u8]) -> io::Result<()> {
        let header = Header::of(file, payload)?;
        self.replace(&self.path(file, kind)?, |mut entry| {
            entry.write_all(&[header.as_bytes(), payload].concat())
        })
    }

    /// Returns a server's answer to the request that `key` identifies, and the time when it was saved.
    pub(crate) fn load_answer(&self, key: &str) -> Option<(Vec<u8>, SystemTime)> {
        let mut bytes = Vec::new();
        open_file(&self.answer_path(key)).ok()?.0.read_to_end(&mut bytes).ok()?;
        let (crc, rest) = bytes.strip_prefix(&MAGIC)?.split_first_chunk()?;
        let (seconds, body) =
            rest.split_first_chunk().filter(|_| crc32c(rest) == u32::from_be_bytes(*crc))?;
        Some((
            body.to_vec(),
            SystemTime::UNIX_EPOCH.checked_add(Duration::from_secs(u64::from_be_bytes(*seconds)))?,
        ))
    }

    pub(crate) fn save_answer(&self, key: &str, body: &[u8]) -> io::Result<()> {
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
        let rest = [&now.to_be_bytes(), body].concat();
        self.replace(&self.answer_path(key), |mut entry| {
            entry.write_all(&[&MAGIC[..], &crc32c(&rest).to_be_bytes(), &rest].concat())
        })
    }

    fn answer_path(&self, key: &str) -> PathBuf {
        let hash = Sha256::digest(key).iter().take(16).fold(0, |hash, byte| hash << 8 | u128::from(*byte));
        self.directory.join(format!("{hash:032x}-answer"))
    }

    /// See [`DiskCache::replace`].
    pub(super) fn replace<T>(&self, path: &Path, write: impl FnOnce(File) -> io::Result<T>) -> io::Result<T> {
        self.make_directory()?;
        self.cache.replace(path, write)
    }

    /// Lists the cache files whose names begin with `prefix`. A file that is younger than [`LISTING_AGE`] may be missing.
    pub(super) fn paths_with(&self, prefix: &str) -> Vec<PathBuf> {
        let mut listing = self.listing.lock();
        listing.take_if(|(_, listed)| listed.elapsed() >= LISTING_AGE);
        let (names, _) = listing.get_or_insert_with(|| {
            let entries = fs::read_dir(&self.directory).into_iter().flatten().flatten();
            let mut names = Vec::from_iter(entries.filter_map(|entry| entry.file_name().into_string().ok()));
            // A file with an extension is still being written.
            names.retain(|name| !name.contains('.'));
            names.sort_unstable();
            (names, Instant::now())
        });
        let first = names.partition_point(|name| name.as_str() < prefix);
        let own = names[first..].iter().take_while(|name| name.starts_with(prefix));
        own.map(|name| self.directory.join(name)).collect()
    }

    pub(super) fn directory(&self) -> &Path {
        &self.directory
    }

    /// The size limit for all entries together.
    pub(super) fn capacity(&self) -> u64 {
        self.cache.capacity()
    }

    fn path(&self, file: &impl OpenFile, kind: &str) -> io::Result<PathBuf> {
        let id = u128::from_be_bytes(id_of(file)?.0);
        Ok(self.directory.join(format!("{id:032x}-{kind}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fixture() -> (tempfile::TempDir, Sidecars, PathBuf) {
        let dir = tempfile::tempdir().unwrap();
        let source = dir.path().join("source");
        fs::write(&source, vec![7; 10_000]).unwrap();
        let sidecars = Sidecars::open(&dir.path().join("cache"), 1 << 20).unwrap();
        (dir, sidecars, source)
    }

    #[test]
    fn an_entry_is_only_loaded_for_its_own_unchanged_file() {
        let (_dir, sidecars, source) = fixture();
        let file = files::open(&source).unwrap();
        sidecars.save(&file, "a", b"payload").unwrap();
        assert_eq!(sidecars.load(&file, "a").unwrap().bytes(), b"payload");
        assert!(sidecars.load(&file, "b").is_none());
        let mut bytes = vec![7; 10_000];
        bytes[9_999] = 8;
        fs::write(&source, bytes).unwrap();
        assert!(sidecars.load(&files::open(&source).unwrap(), "a").is_none());
    }

    #[test]
    fn a_damaged_entry_is_ignored() {
        let (dir, sidecars, source) = fixture();
        let file = files::open(&source).unwrap();
        sidecars.save(&file, "a", b"payload").unwrap();
        let path = fs::read_dir(dir.path().join("cache")).unwrap().next().unwrap().unwrap().path();
        let sound = fs::read(&path).unwrap();
        for at in 0..sound.len() {
            let mut bytes = sound.clone();
            bytes[at] ^= 0x10;
            fs::write(&path, bytes).unwrap();
            assert!(sidecars.load(&file, "a").is_none(), "byte {at}");
        }
        for len in 0..sound.len() {
            fs::write(&path, &sound[..len]).unwrap();
            assert!(sidecars.load(&file, "a").is_none(), "cut at {len}");
        }
    }

    #[test]
    fn the_cache_stays_below_its_limit() {
        let (dir, _, source) = fixture();
        let sidecars = Sidecars::open(&dir.path().join("cache"), 3000).unwrap();
        let file = files::open(&source).unwrap();
        for kind in ["a", "b", "c", "d", "e"] {
            sidecars.save(&file, kind, &[0; 1000]).unwrap();
        }
        let total: u64 = fs::read_dir(dir.path().join("cache"))
            .unwrap()
            .map(|e| e.unwrap().metadata().unwrap().len())
            .sum();
        assert!(total <= 3000, "{total}");
        assert!(sidecars.load(&file, "e").is_some());
    }

    #[test]
    fn a_directory_that_others_can_write_to_is_refused() {
        use std::os::unix::fs::PermissionsExt;
        let dir = tempfile::tempdir().unwrap();
        fs::set_permissions(dir.path(), fs::Permissions::from_mode(0o777)).unwrap();
        assert_eq!(Sidecars::open(dir.path(), 1).unwrap_err().kind(), io::ErrorKind::PermissionDenied);
    }
}
