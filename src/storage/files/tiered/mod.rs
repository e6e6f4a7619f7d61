//! Reads the segments of Aiven's plug-in for tiered storage as the broker's files.
//!
//! The plug-in cuts a log into chunks, and may compress and then encrypt each one. So a read decodes only the chunks that
//! it needs, in memory. The cache of a bucket keeps them encrypted. The indexes lie in one file, and are encrypted one by one.
//!
//! | module | content |
//! |---|---|
//! | `manifest` | where the chunks and indexes lie |
//! | `keys` | the user's private keys, and the key of a segment |
//! | `chunked` | a log that is decoded while it is read |

mod chunked;
pub(crate) mod keys;
mod manifest;

use std::io::{self, ErrorKind};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use lru::LruCache;
use parking_lot::Mutex;

use crate::format::batch::Header;
use crate::format::names::{FileType, Packing, TieredFile, TieredType};
use crate::net::s3::Replaced;
use crate::storage::bounded;
use crate::storage::files::identity::{FileState, SegmentId};
use crate::storage::files::name_of;
use crate::storage::files::open_file::{OpenFile, ReadAt};
use crate::storage::files::source_file::{self, SourceFile};
use crate::storage::files::tiered::chunked::{ChunkedLog, DecodedChunks, Transform, copy_from, read_range};
use crate::storage::files::tiered::keys::{DataKey, Keys};
use crate::storage::files::tiered::manifest::Manifest;

pub(crate) use manifest::UploadEnd;

/// The manifest lists the length of each chunk.
const MAX_MANIFEST_BYTES: u64 = 16 << 20;
/// Each open segment needs a descriptor.
const MAX_OPEN: usize = 128;

/// The tiered segments that were used last.
#[derive(Debug)]
pub(crate) struct TieredFiles {
    keys: OnceLock<Keys>,
    open: Mutex<LruCache<SegmentId, Arc<TieredSegment>>>,
    decoded: Arc<Mutex<DecodedChunks>>,
}

/// A segment that has a manifest.
#[derive(Debug)]
struct TieredSegment {
    manifest: Manifest,
    key: Option<Arc<DataKey>>,
    /// `None` if the log is stored as it is, or has no usable chunk index.
    log: Option<Arc<ChunkedLog>>,
}

/// A part of the `.indexes` file.
#[derive(Debug)]
struct Index {
    file: SourceFile,
    range: Range<u64>,
    decrypted: Option<Vec<u8>>,
}

impl Default for TieredFiles {
    fn default() -> Self {
        Self { keys: OnceLock::new(), open: Mutex::new(bounded::lru(MAX_OPEN)), decoded: Arc::default() }
    }
}

impl TieredFiles {
    /// Only the first call has an effect.
    pub(crate) fn use_keys(&self, keys: Keys) {
        self.keys.get_or_init(|| keys);
    }

    /// Whether the log `id` is open, and is decoded while it is read.
    pub(in crate::storage) fn is_open(&self, id: SegmentId) -> bool {
        self.open.lock().peek(&id).is_some_and(|segment| segment.log.is_some())
    }

    /// Opens a log whose chunks are compressed or encrypted. `None` for any other log.
    ///
    /// # Errors
    /// If the manifest can't be used, or no key fits.
    pub(crate) fn log(&self, path: &Path, id: SegmentId) -> io::Result<Option<Arc<dyn OpenFile>>> {
        Ok(self.segment(path, id)?.and_then(|segment| Some(segment.log.clone()? as Arc<dyn OpenFile>)))
    }

    /// Opens an index of the log at `path`. `None` if its manifest names none.
    ///
    /// # Errors
    /// If the index can't be read or decrypted.
    pub(crate) fn index(
        &self,
        path: &Path,
        id: SegmentId,
        file_type: FileType,
    ) -> io::Result<Option<Arc<dyn OpenFile>>> {
        let Some(segment) = self.segment(path, id)? else { return Ok(None) };
        let Some(range) = segment.manifest.index(file_type) else { return Ok(None) };
        let mut index =
            Index { file: source_file::open(&beside(path, TieredType::Indexes))?, range, decrypted: None };
        // The plug-in doesn't encrypt an empty index.
        if let Some(key) = segment.key.as_ref().filter(|_| !index.range.is_empty()) {
            let message = read_range(&index.file, &index.range)?.and_then(|message| key.decrypt(message));
            index.decrypted = Some(message.ok_or_else(|| io::Error::other("the index is corrupt"))?);
        }
        Ok(Some(Arc::new(index)))
    }

    /// Describes the first damaged chunk that was found in the log `id`.
    pub(in crate::storage) fn problem(&self, id: SegmentId) -> Option<String> {
        self.open.lock().peek(&id)?.log.as_ref()?.problem()
    }

    pub(in crate::storage) fn forget(&self, id: SegmentId) {
        self.open.lock().pop(&id);
    }

    fn segment(&self, path: &Path, id: SegmentId) -> io::Result<Option<Arc<TieredSegment>>> {
        if let Some(known) = self.open.lock().get(&id) {
            return Ok(Some(known.clone()));
        }
        let Some(manifest) = manifest_of(path)? else { return Ok(None) };
        let key = manifest
            .encryption
            .as_ref()
            .map(|encryption| self.keys.get_or_init(Keys::default).data_key(encryption));
        let key = key.transpose()?.map(Arc::new);
        let transform = Transform { key: key.clone(), is_compressed: manifest.compression };
        let log = match manifest.chunks().filter(|_| key.is_some() || manifest.compression) {
            Some(chunks) => {
                Some(Arc::new(ChunkedLog::open(path, id, chunks, transform, self.decoded.clone())?))
            }
            None if key.is_some() => {
                return Err(io::Error::other("the chunk index in its .rsm-manifest is malformed"));
            }
            None => None,
        };
        let segment = Arc::new(TieredSegment { manifest, key, log });
        Ok(Some(self.open.lock().get_or_insert(id, || segment).clone()))
    }
}

/// Whether the manifest beside a log says that it is compressed or encrypted, or can't tell.
pub(crate) fn is_transformed(log: &Path) -> bool {
    manifest_of(log)
        .map_or(true, |manifest| manifest.is_some_and(|of| of.compression || of.encryption.is_some()))
}

/// Returns the end of a log by its manifest. Reading the last batch would decode a chunk of some MiB.
pub(crate) fn stated_end(log: &Path) -> Option<UploadEnd> {
    manifest_of(log).ok()??.end()
}

/// Returns the path of another file of a tiered segment.
pub(crate) fn beside(log: &Path, file_type: TieredType) -> PathBuf {
    log.with_extension(file_type.suffix().trim_start_matches('.'))
}

/// `None` if the log has no manifest, or can be read without its malformed one.
fn manifest_of(log: &Path) -> io::Result<Option<Manifest>> {
    if TieredFile::parse(name_of(log)).is_none() {
        return Ok(None);
    }
    let of_manifest = |error: io::Error| match Replaced::cause_of(&error) {
        Some(_) => error,
        None => io::Error::new(error.kind(), format!("its .rsm-manifest: {error}")),
    };
    let bytes = match source_file::read_small(&beside(log, TieredType::RsmManifest), MAX_MANIFEST_BYTES) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        bytes => bytes.map_err(of_manifest)?,
    };
    serde_json::from_slice(&bytes).map(Some).or_else(|error| {
        let head = source_file::head_of(log, 64)?;
        let is_readable = head.starts_with(Packing::Zstd.magic()) || Header::peek(&head).is_ok();
        if is_readable { Ok(None) } else { Err(of_manifest(io::Error::other(error))) }
    })
}

impl ReadAt for Index {
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        if let Some(bytes) = &self.decrypted {
            return Ok(copy_from(bytes, buffer, position));
        }
        let start = self.range.start.saturating_add(position);
        let len =
            usize::try_from(self.range.end.saturating_sub(start)).unwrap_or(usize::MAX).min(buffer.len());
        self.file.read_at(&mut buffer[..len], start)
    }
}

impl OpenFile for Index {
    fn state(&self) -> io::Result<FileState> {
        let len =
            self.decrypted.as_ref().map_or(self.range.end - self.range.start, |bytes| bytes.len() as u64);
        Ok(FileState { len, ..self.file.state()? })
    }

    fn id(&self) -> Option<SegmentId> {
        None
    }
}
