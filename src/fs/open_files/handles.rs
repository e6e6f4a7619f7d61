//! Open files and directories. A handle is small: its content is read again at each request, or comes from bounded
//! caches.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

use crate::decode::places::without_waiting;
use crate::fs::appending::file::AppendFile;
use crate::fs::attributes::caching::ReadMode;
use crate::fs::call::Call;
use crate::fs::content::manifest::ManifestText;
use crate::fs::content::merging;
use crate::fs::error::FsError;
use crate::fs::metrics::topics::TopicCounts;
use crate::fs::names::inodes::Entry;
use crate::fs::names::key_listing::KeyListing;
use crate::fs::names::node::Node;
use crate::fs::open_files::follow::{FollowFile, SourceChanges};
use crate::fs::open_files::opener::Opener;
use crate::log::LogError;
use crate::log::retry::retry_if_overtaken;
use crate::log::segment::{LogFile, Segment};
use crate::storage::files::{self, SourceFile};
use crate::view::caches::reply_bytes::ReplyBytes;
use crate::view::dump::file::DumpFile;
use crate::view::error::ViewError;
use crate::view::files::ahead::Reader;
use crate::view::files::place::PlaceInLog;
use crate::view::files::record_file::RecordFile;
use crate::view::find::filtered::Filtered;
use crate::view::find::key_history::KeyHistory;
use crate::view::find::merged::Merged;
use crate::view::records::partition_view::PartitionView;
use crate::view::scope::Effort;

/// Segments whose files stay open.
pub type PinnedSegments = Vec<(Arc<Segment>, LogFile)>;

/// The content of an open file or directory.
#[derive(Debug, Clone)]
pub enum Content {
    /// Rendered records. The segments stay readable while the file is open, even if a broker deletes them.
    RecordFile(Arc<RecordFile>, PinnedSegments),
    /// Rendered records that pass a filter.
    Filtered(Arc<Filtered>),
    /// Merged records of several partitions.
    Merged(Arc<Merged>),
    /// New records as they arrive.
    Follow(Arc<FollowFile>),
    /// An append file, which is empty.
    Append(Arc<AppendFile>),
    /// A dump.
    Dump(Arc<DumpFile>),
    /// The records of damaged batches.
    Suspects(Arc<PartitionView>),
    /// All records of a key.
    KeyHistory(Arc<KeyHistory>),
    /// A small file as it was when it was opened.
    Bytes(Arc<Vec<u8>>),
    /// A source file.
    Source(Arc<SourceFile>),
    /// Lines that are generated while they are read.
    Manifest(Arc<ManifestText>),
    /// A directory as it was when it was opened.
    Directory(Arc<Vec<Entry>>),
    /// The keys of a partition at the time of opening.
    Keys(Arc<KeyListing>),
}

impl Content {
    /// Returns the size in bytes; `None` if finding it needs more than `effort`, or if the content has no fixed size.
    ///
    /// # Errors
    /// If the source can't be read.
    pub fn size(&self, effort: Effort) -> Result<Option<u64>, ViewError> {
        match effort {
            // A look-up or a listing asks no registry.
            Effort::Bytes(_) => without_waiting(|| self.measure(effort)).unwrap_or(Ok(None)),
            Effort::All | Effort::Background => self.measure(effort),
        }
    }

    fn measure(&self, effort: Effort) -> Result<Option<u64>, ViewError> {
        match self {
            Self::RecordFile(record_file, _) => record_file.size(effort),
            Self::Filtered(filtered) => filtered.size(effort),
            Self::Merged(merged) => merged.size(effort),
            Self::Dump(dump) => Ok(dump.size(effort)?),
            Self::KeyHistory(history) => history.size(effort),
            Self::Suspects(view) => Ok(view.suspects(effort)?.map(|suspects| suspects.size())),
            _ => Ok(None),
        }
    }

    /// Whether the measured file ends at damage, where a read fails.
    pub(crate) fn fails_at_end(&self) -> bool {
        match self {
            Self::RecordFile(record_file, _) => record_file.fails_at_end(),
            Self::Filtered(filtered) => filtered.fails_at_end(),
            Self::Merged(merged) => merged.fails_at_end(),
            _ => false,
        }
    }

    /// Returns where a file of records begins in each partition. It is empty for other contents.
    pub(crate) fn first_places(&self) -> Vec<PlaceInLog> {
        match self {
            Self::RecordFile(record_file, _) => vec![record_file.first_place()],
            Self::Merged(merged) => merged.first_places(),
            _ => Vec::new(),
        }
    }

    /// Returns how many bytes a reader that has just read up to the position `at` needs to come to a known place. 0 if that is unknown.
    pub(crate) fn len_to_place(&self, at: u64) -> usize {
        match self {
            Self::RecordFile(record_file, _) => record_file.len_to_place(at).unwrap_or(0),
            Self::Merged(merged) => merged.len_to_place(at),
            _ => 0,
        }
    }

    /// Returns the places of a reader that has just read up to the position `at`, if they can be found.
    pub(crate) fn places_at(&self, at: u64) -> Option<Vec<PlaceInLog>> {
        match self {
            Self::RecordFile(record_file, _) => Some(vec![record_file.place_at(at).ok()??]),
            Self::Merged(merged) => merged.places_at(at),
            _ => None,
        }
    }

    /// Reads up to `len` bytes at position `at`, without copying rendered blocks.
    pub(crate) fn read(&self, call: &Call<'_>, at: u64, len: usize) -> Result<ReplyBytes, FsError> {
        retry_if_overtaken(|| {
            let mut out = ReplyBytes::default();
            self.read_once(call, at, len, &mut out)?;
            Ok(out)
        })
    }

    fn read_once(&self, call: &Call<'_>, at: u64, len: usize, out: &mut ReplyBytes) -> Result<(), FsError> {
        match self {
            Self::RecordFile(record_file, _) => record_file.read(at, len, out)?,
            Self::Filtered(filtered) => filtered.read(at, len, out)?,
            Self::Merged(merged) => {
                merging::add_new_partitions(&call.anew(), merged)?;
                let mut buffer = call.views.shared.buffers.take();
                merged.read(at, len, &mut buffer)?;
                out.share(&Arc::new(buffer), 0..len);
            }
            Self::Follow(file) => out.own().append(&mut file.wait_for(call, len)?),
            Self::Dump(dump) => dump.read(at, len, out.own())?,
            Self::KeyHistory(history) => history.read(at, len, out.own())?,
            Self::Suspects(view) => {
                if let Some(suspects) = view.suspects(Effort::All)? {
                    suspects.read(view, at, len, out.own())?;
                }
            }
            Self::Bytes(bytes) => {
                let from = usize::try_from(at).unwrap_or(usize::MAX).min(bytes.len());
                let to = from.saturating_add(len).min(bytes.len());
                out.own().extend_from_slice(bytes.get(from..to).unwrap_or_default());
            }
            Self::Source(file) => {
                let mut buffer = call.views.shared.buffers.take_sized(len);
                let read = files::read_full(file, &mut buffer, at)
                    .map_err(|source| LogError::io("segments".as_ref(), "read", source))?;
                out.share(&Arc::new(buffer), 0..read);
            }
            Self::Manifest(text) => text.read(at, len, out.own()),
            // Append files are empty. Reading them is no error.
            Self::Append(_) => {}
            Self::Directory(_) | Self::Keys(_) => return Err(FsError::IsADirectory),
        }
        Ok(())
    }
}

/// An open file or directory.
#[derive(Debug)]
pub struct Handle {
    /// The number by which the kernel knows the handle. A later handle has a larger one.
    pub number: u64,
    pub(crate) opener: Arc<Opener>,
    /// The inode number of the open file.
    pub ino: u64,
    /// The file or directory that was opened.
    pub node: Arc<Node>,
    /// The bytes that it reads, or the file that it appends to.
    pub content: Content,
    /// How the kernel reads it.
    pub read_mode: ReadMode,
    /// Detects sequential reads, and renders ahead of them.
    pub reader: Reader,
    /// The counters of the topic.
    pub counts: Arc<TopicCounts>,
}

/// The open files and directories by handle number.
#[derive(Debug, Default)]
pub struct Handles {
    last_number: AtomicU64,
    by_number: Mutex<BTreeMap<u64, Arc<Handle>>>,
}

impl Handles {
    pub(in crate::fs) fn next_number(&self) -> u64 {
        self.last_number.fetch_add(1, Ordering::Relaxed) + 1
    }

    pub(in crate::fs) fn add(&self, handle: Handle) -> Arc<Handle> {
        let handle = Arc::new(handle);
        self.by_number.lock().insert(handle.number, handle.clone());
        handle
    }

    /// Like [`Self::add`], but takes the content of another handle of the same node. The kernel has one size for both.
    pub(in crate::fs) fn add_sharing(&self, mut handle: Handle) -> Arc<Handle> {
        let mut handles = self.by_number.lock();
        if let Some(other) = handles.values().find(|other| other.node == handle.node) {
            handle.content = other.content.clone();
        }
        let handle = Arc::new(handle);
        handles.insert(handle.number, handle.clone());
        handle
    }

    /// Returns the oldest handle that `is_wanted` accepts.
    pub(in crate::fs) fn first(&self, is_wanted: impl Fn(&Handle) -> bool) -> Option<Arc<Handle>> {
        self.by_number.lock().values().find(|handle| is_wanted(handle)).cloned()
    }

    /// Returns the handles that `is_wanted` accepts, the oldest first.
    pub(in crate::fs) fn all(&self, is_wanted: impl Fn(&Handle) -> bool) -> Vec<Arc<Handle>> {
        self.by_number.lock().values().filter(|handle| is_wanted(handle)).cloned().collect()
    }

    pub(in crate::fs) fn replace(&self, handle: Handle) {
        self.by_number.lock().entry(handle.number).and_modify(|old| *old = Arc::new(handle));
    }

    /// Returns the handle with this number.
    ///
    /// # Errors
    /// [`FsError::UnknownHandle`] if it was closed, or never opened.
    pub fn get(&self, number: u64) -> Result<Arc<Handle>, FsError> {
        self.by_number.lock().get(&number).cloned().ok_or(FsError::UnknownHandle)
    }

    /// Returns the content of a handle that `is_wanted` accepts.
    pub fn content_of(&self, is_wanted: impl Fn(&Handle) -> bool) -> Option<Content> {
        self.first(is_wanted).map(|handle| handle.content.clone())
    }

    /// Returns the length of a small file that is open. If several programs have opened it with different lengths, this
    /// is the largest one, so that none of them copies a part.
    pub fn len_of_bytes(&self, ino: u64) -> Option<u64> {
        let handles = self.by_number.lock();
        let lens = handles.values().filter_map(|handle| match &handle.content {
            Content::Bytes(bytes) if handle.ino == ino => Some(bytes.len() as u64),
            _ => None,
        });
        lens.max()
    }

    /// Returns the number of open handles of each kind.
    pub fn count(&self) -> [(&'static str, u64); 4] {
        let (mut directories, mut follows, mut appends, mut files) = (0, 0, 0, 0);
        for handle in self.by_number.lock().values() {
            *match handle.content {
                Content::Directory(_) | Content::Keys(_) => &mut directories,
                Content::Follow(_) => &mut follows,
                Content::Append(_) => &mut appends,
                _ => &mut files,
            } += 1;
        }
        [("file", files), ("directory", directories), ("follow", follows), ("append", appends)]
    }

    /// Drops blocks that were rendered ahead of a reader, if it has not read for this time.
    pub fn expire_readers(&self, idle: Duration) {
        let handles: Vec<_> = self.by_number.lock().values().cloned().collect();
        handles.iter().for_each(|handle| handle.reader.expire(idle));
    }

    /// Removes and returns a handle.
    pub fn remove(&self, number: u64) -> Option<Arc<Handle>> {
        self.by_number.lock().remove(&number)
    }
}

/// The result of reading an open file.
#[derive(Debug)]
pub enum Read {
    /// The bytes that were read.
    Bytes(ReplyBytes),
    /// There are no new records. The reader has to wait.
    Waits(Arc<FollowFile>, SourceChanges),
}
