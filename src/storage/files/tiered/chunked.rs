//! A log whose chunks are decrypted and unpacked while it is read.
//!
//! A chunk that can't be decoded reads as bytes that begin no batch. So readers report damage there, and go on behind it.

use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use lru::LruCache;
use parking_lot::Mutex;

use crate::storage::files::identity::{FileState, SegmentId};
use crate::storage::files::memory;
use crate::storage::files::open_file::{OpenFile, ReadAt, read_full};
use crate::storage::files::source_file::{self, SourceFile};
use crate::storage::files::tiered::keys::DataKey;
use crate::storage::files::tiered::manifest::Chunks;

/// The plug-in recommends chunks of 4 MiB. Each is decoded as a whole, in memory.
const MAX_CHUNK_BYTES: u64 = 256 << 20;
const KEPT_BYTES: u64 = 128 << 20;
/// A batch may lie in two chunks, and two threads may read different ones.
const LEAST_KEPT: usize = 4;
/// Zeros would pass for unused space at the end of a log.
const FILLING: u8 = 0xff;

/// The steps that the plug-in has applied to each chunk.
#[derive(Debug)]
pub(super) struct Transform {
    pub(super) is_compressed: bool,
    pub(super) key: Option<Arc<DataKey>>,
}

/// An open log.
#[derive(Debug)]
pub(super) struct ChunkedLog {
    stored: SourceFile,
    id: SegmentId,
    /// The state at opening. The chunk index belongs to it.
    state: FileState,
    chunks: Chunks,
    transform: Transform,
    decoded: Arc<Mutex<DecodedChunks>>,
    problem: OnceLock<String>,
}

/// Empty until the chunk is decoded. The lock makes a second reader wait for the first.
type Slot = Arc<Mutex<Option<Arc<Vec<u8>>>>>;

/// A log, its state, and the index of a chunk in it.
type ChunkId = (SegmentId, FileState, usize);

/// The chunks that were used last.
#[derive(Debug)]
pub(super) struct DecodedChunks {
    /// Each with its length.
    slots: LruCache<ChunkId, (Slot, u64)>,
    bytes: u64,
}

impl Default for DecodedChunks {
    fn default() -> Self {
        Self { slots: LruCache::unbounded(), bytes: 0 }
    }
}

impl DecodedChunks {
    fn slot(&mut self, id: ChunkId, len: u64) -> Slot {
        let new = || {
            self.bytes += len;
            (Slot::default(), len)
        };
        let slot = self.slots.get_or_insert(id, new).0.clone();
        while self.bytes > KEPT_BYTES && self.slots.len() > LEAST_KEPT {
            self.bytes -= self.slots.pop_lru().map_or(0, |(_, (_, len))| len);
        }
        slot
    }
}

impl ChunkedLog {
    pub(super) fn open(
        path: &Path,
        id: SegmentId,
        chunks: Chunks,
        transform: Transform,
        decoded: Arc<Mutex<DecodedChunks>>,
    ) -> io::Result<Self> {
        if chunks.chunk_len.min(chunks.len) > MAX_CHUNK_BYTES {
            return Err(io::Error::other(format!(
                "its chunks have more than {MAX_CHUNK_BYTES} bytes, which is the limit"
            )));
        }
        let stored = source_file::open(path)?;
        if stored.id() != Some(id) {
            return Err(io::Error::new(io::ErrorKind::NotFound, "the file was replaced"));
        }
        Ok(Self { state: stored.state()?, stored, id, chunks, transform, decoded, problem: OnceLock::new() })
    }

    pub(super) fn problem(&self) -> Option<String> {
        self.problem.get().cloned()
    }

    /// Returns the `len` bytes of a chunk.
    fn chunk(&self, index: usize, len: usize) -> io::Result<Vec<u8>> {
        let range = self.chunks.bounds[index]..self.chunks.bounds[index + 1];
        let stored = read_range(&self.stored, &range)?.ok_or("the file ends before it");
        let decrypted = stored.and_then(|bytes| match &self.transform.key {
            Some(key) => key.decrypt(bytes).ok_or("it doesn't match its authentication tag"),
            None => Ok(bytes),
        });
        let mut bytes = Vec::new();
        let cause = match decrypted {
            Ok(plain) if !self.transform.is_compressed && plain.len() == len => return Ok(plain),
            Ok(packed) => {
                memory::resize(&mut bytes, len)?;
                match zstd::bulk::decompress_to_buffer(&packed, &mut bytes) {
                    Ok(unpacked) if unpacked == len => return Ok(bytes),
                    _ => "it doesn't unpack to its length",
                }
            }
            Err(cause) => cause,
        };
        self.problem
            .get_or_init(|| format!("the chunk at byte {} of the file is corrupt: {cause}", range.start));
        memory::resize(&mut bytes, len)?;
        bytes.fill(FILLING);
        Ok(bytes)
    }
}

impl ReadAt for ChunkedLog {
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        let Chunks { chunk_len, len, .. } = self.chunks;
        let (start, index) = (position - position % chunk_len, usize::try_from(position / chunk_len));
        let Some(index) = index.ok().filter(|_| position < len) else { return Ok(0) };
        let own_len = chunk_len.min(len - start);
        let slot = self.decoded.lock().slot((self.id, self.state, index), own_len);
        let mut known = slot.lock();
        let bytes = match known.clone() {
            Some(bytes) => bytes,
            None => known.insert(Arc::new(self.chunk(index, usize::try_from(own_len).unwrap_or(0))?)).clone(),
        };
        drop(known);
        Ok(copy_from(&bytes, buffer, position - start))
    }
}

impl OpenFile for ChunkedLog {
    fn state(&self) -> io::Result<FileState> {
        Ok(FileState { len: self.chunks.len, ..self.state })
    }

    fn id(&self) -> Option<SegmentId> {
        // Measurements of a damaged chunk must not outlive the repair of the manifest.
        self.problem.get().is_none().then_some(self.id)
    }
}

/// `None` if the file ends before.
pub(super) fn read_range(file: &SourceFile, range: &Range<u64>) -> io::Result<Option<Vec<u8>>> {
    if range.end > file.state()?.len {
        return Ok(None);
    }
    let mut bytes = Vec::new();
    memory::resize(&mut bytes, usize::try_from(range.end - range.start).unwrap_or(usize::MAX))?;
    Ok((read_full(file, &mut bytes, range.start)? == bytes.len()).then_some(bytes))
}

/// Copies the bytes from `position` on, as far as they fit.
pub(super) fn copy_from(bytes: &[u8], buffer: &mut [u8], position: u64) -> usize {
    let rest = usize::try_from(position).ok().and_then(|at| bytes.get(at..)).unwrap_or_default();
    let len = rest.len().min(buffer.len());
    buffer[..len].copy_from_slice(&rest[..len]);
    len
}
