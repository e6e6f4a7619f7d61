//! Limits how much of the system's page cache our reads fill, so that a scan of old segments doesn't push out
//! the pages that a broker needs.
//!
//! - Pages that were cached before our read are left alone, since another program may be using them.
//!   cachestat(2) or mincore(2) says which ones these are. Both only work for the owner of a file, or with
//!   write permission.
//! - Pages that our reads have added are dropped when they exceed the limit, the oldest first.
//! - The kernel's read-ahead is turned off, because it would add pages that we haven't checked. Our own
//!   read-ahead replaces it.
//! - The kernel also caches pages of rendered files of the mount. They count towards the limit, too.

use std::collections::VecDeque;
use std::fs::{File, Metadata};
use std::num::NonZeroU64;
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use rustix::fs::{Advice, fadvise};

use crate::storage::files::identity::FileId;
use crate::storage::files::sys::{self, open_without_trace};
use crate::threads::side_threads::SideThread;

/// The default limit in bytes.
pub const DEFAULT_LIMIT: u64 = 512 * 1024 * 1024;
/// The smallest limit in bytes. It leaves room for the read-ahead of several readers.
const SMALLEST_LIMIT: u64 = 16 * 1024 * 1024;
/// The unit in which the page cache is checked. If one page of it was cached before, another program may be
/// using the whole piece.
const PIECE: u64 = 256 * 1024;
/// The largest read-ahead. It grows with the number of bytes that were read sequentially, so that reading a
/// few batches costs little.
const AHEAD: u64 = 4 * 1024 * 1024;
/// The read-ahead is extended when it can grow by at least this much.
const STEP: u64 = 1024 * 1024;
/// Reads that begin at most this far from the end of the last one count as sequential, since several threads
/// may read parts of one file.
const NEAR: u64 = 2 * 1024 * 1024;
/// This many readers at different places of a file each get their read-ahead.
const SEQUENCES: usize = 8;
/// Adjacent ranges are joined up to this size, and dropped together.
const LARGEST: u64 = 4 * 1024 * 1024;
/// Each of so many bytes of the limit allows one more range. Otherwise tiny files would fill our memory with millions of ranges
/// before their bytes reach the limit.
const LIMIT_FOR_EACH_RANGE: u64 = 64 * 1024;
/// So many ranges are allowed with any limit.
const FEWEST_RANGES: u64 = 1024;

static OF_PROCESS: PageCache = PageCache::new(DEFAULT_LIMIT);

/// Tracks the pages that reads of this process have added to the page cache.
pub struct PageCache {
    ours: Mutex<OurPages>,
    mount: OnceLock<Box<GiveBack>>,
}

/// Asks another thread to drop a byte range of an inode of the mount from the page cache. A thread that
/// serves a request for this inode must not do it itself.
type GiveBack = dyn Fn(u64, Range<u64>) + Send + Sync;

#[derive(Debug)]
struct OurPages {
    limit: u64,
    bytes: u64,
    /// The oldest is first.
    pages: VecDeque<Pages>,
}

/// A range of pages in one file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pages {
    of: CachedFile,
    span: Range<u64>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum CachedFile {
    /// A file of the source.
    Source(Arc<FileOnDisk>),
    /// An inode of the mount.
    Mount(u64),
}

/// Identifies a file of the source, to open it again.
#[derive(Debug, PartialEq, Eq)]
struct FileOnDisk {
    path: PathBuf,
    id: FileId,
}

impl PageCache {
    const fn new(limit: u64) -> Self {
        let ours = OurPages { limit, bytes: 0, pages: VecDeque::new() };
        Self { ours: Mutex::new(ours), mount: OnceLock::new() }
    }

    /// Returns the only instance of this process. There is one, because the system has one page cache.
    pub const fn of_process() -> &'static Self {
        &OF_PROCESS
    }

    /// Sets the limit. A value that is too small for reading is raised.
    pub fn set_limit(&self, bytes: u64) {
        self.ours.lock().limit = bytes.max(SMALLEST_LIMIT);
    }

    /// Sets the function that drops byte ranges of the mount's inodes from the page cache. Only the first
    /// call has an effect.
    pub fn tell(&self, mount: impl Fn(u64, Range<u64>) + Send + Sync + 'static) {
        let _ = self.mount.set(Box::new(mount));
    }

    /// Counts bytes of an inode of the mount that the kernel is about to cache.
    pub fn filled_mount(&self, ino: u64, span: Range<u64>) {
        self.add(Pages { of: CachedFile::Mount(ino), span });
    }

    /// Returns the number of cached bytes that our reads have added, and the limit.
    pub fn held_and_limit(&self) -> (u64, u64) {
        let ours = self.ours.lock();
        (ours.bytes, ours.limit)
    }

    fn add(&self, pages: Pages) {
        let excess = self.ours.lock().add(pages);
        for Pages { of, span } in excess {
            match of {
                // The file may belong to another source than the caller's, and that source may hang.
                CachedFile::Source(on_disk) => {
                    SideThread::Close(on_disk.id.dev).run(move || on_disk.give_back(span));
                }
                CachedFile::Mount(ino) => {
                    if let Some(mount) = self.mount.get() {
                        mount(ino, span);
                    }
                }
            }
        }
    }
}

impl OurPages {
    /// Adds pages, and returns the oldest ones that now exceed the limit.
    fn add(&mut self, new: Pages) -> Vec<Pages> {
        self.bytes += new.span.end - new.span.start;
        match self.pages.back_mut() {
            Some(last)
                if last.of == new.of
                    && last.span.end == new.span.start
                    && new.span.end - last.span.start <= LARGEST =>
            {
                last.span.end = new.span.end;
            }
            _ => self.pages.push_back(new),
        }
        let mut excess = Vec::new();
        let most_ranges = (self.limit / LIMIT_FOR_EACH_RANGE).max(FEWEST_RANGES);
        while self.bytes > self.limit || self.pages.len() as u64 > most_ranges {
            let Some(oldest) = self.pages.pop_front() else { break };
            self.bytes -= oldest.span.end - oldest.span.start;
            excess.push(oldest);
        }
        excess
    }
}

impl FileOnDisk {
    /// Drops a range of the file from the page cache. Opens the file again, because keeping it open would use
    /// up descriptors and would keep files on the disk that a broker has deleted.
    fn give_back(&self, span: Range<u64>) {
        let Ok((file, metadata)) = open_without_trace(&self.path) else { return };
        if FileId::of(&metadata) == self.id {
            let len = NonZeroU64::new(span.end - span.start);
            let _ = fadvise(&file, span.start, len, Advice::DontNeed);
        }
    }
}

/// Manages the page cache for the reads of one file: checks which pages are cached already, and reads ahead.
#[derive(Debug)]
pub(in crate::storage) struct ReadTracker {
    on_disk: Arc<FileOnDisk>,
    /// The one that was continued last is first.
    sequences: Mutex<VecDeque<ReadSequence>>,
}

#[derive(Debug)]
struct ReadSequence {
    /// The start of the current sequence of reads.
    begin: u64,
    /// The end of the last read.
    at: u64,
    /// The page cache was checked up to this position.
    checked_to: u64,
}

impl ReadTracker {
    /// Returns `None` if we can't find out which pages are cached, because another user owns the file.
    pub(in crate::storage) fn new(file: &File, metadata: &Metadata, path: &Path) -> Option<Self> {
        let user = sys::effective_uid();
        let can_tell = user == 0 || user == metadata.uid();
        if !can_tell || fadvise(file, 0, None, Advice::Random).is_err() {
            return None;
        }
        let on_disk = Arc::new(FileOnDisk { path: path.to_owned(), id: FileId::of(metadata) });
        Some(Self { on_disk, sequences: Mutex::default() })
    }

    fn range_to_check(&self, span: Range<u64>) -> Option<Range<u64>> {
        let mut sequences = self.sequences.lock();
        let index = sequences.iter().position(|sequence| sequence.goes_on_at(span.start));
        let mut sequence = index.and_then(|index| sequences.remove(index)).unwrap_or(ReadSequence::new());
        let range = sequence.range_to_check(span);
        sequences.truncate(SEQUENCES - 1);
        sequences.push_front(sequence);
        range
    }

    /// Must be called before each read of `file`.
    pub(in crate::storage) fn will_read(&self, file: &File, position: u64, len: usize) {
        let end = position.saturating_add(len as u64);
        let Some(wanted) = self.range_to_check(position..end) else { return };
        let Ok(metadata) = file.metadata() else { return };
        let wanted = wanted.start..wanted.end.min(metadata.len());
        if wanted.is_empty() {
            return;
        }
        for cold in cold_pieces(file, wanted) {
            let ahead = cold.start.max(end)..cold.end;
            if let Some(len) = NonZeroU64::new(ahead.end.saturating_sub(ahead.start)) {
                let _ = fadvise(file, ahead.start, Some(len), Advice::WillNeed);
            }
            PageCache::of_process().add(Pages { of: CachedFile::Source(self.on_disk.clone()), span: cold });
        }
    }
}

impl ReadSequence {
    /// Any first read begins a new sequence.
    const fn new() -> Self {
        Self { begin: u64::MAX, at: 0, checked_to: 0 }
    }

    const fn goes_on_at(&self, position: u64) -> bool {
        position >= self.begin && position.abs_diff(self.at) <= NEAR
    }

    /// Returns the range to check before `span` is read, including the read-ahead, in whole pieces. `None` if
    /// it was checked before.
    fn range_to_check(&mut self, span: Range<u64>) -> Option<Range<u64>> {
        if !self.goes_on_at(span.start) {
            *self = Self { begin: span.start, at: span.start, checked_to: span.start };
        }
        self.at = span.end;
        let end = span.end.saturating_add(AHEAD.min(span.start - self.begin));
        if span.end <= self.checked_to && end < self.checked_to.saturating_add(STEP) {
            return None;
        }
        let start = self.checked_to.max(span.start) / PIECE * PIECE;
        self.checked_to = end.checked_next_multiple_of(PIECE)?;
        Some(start..self.checked_to)
    }
}

/// Returns the pieces without any cached page. Adjacent ones are joined.
fn cold_pieces(file: &File, wanted: Range<u64>) -> Vec<Range<u64>> {
    let mut cold: Vec<Range<u64>> = Vec::new();
    for start in (wanted.start..wanted.end).step_by(PIECE as usize) {
        let piece = start..wanted.end.min(start + PIECE);
        // If this is unknown, assume that another program uses the piece.
        if sys::is_any_cached(file, &piece).unwrap_or(true) {
            continue;
        }
        match cold.last_mut() {
            Some(last) if last.end == start => last.end = piece.end,
            _ => cold.push(piece),
        }
    }
    cold
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of_mount(ino: u64, span: Range<u64>) -> Pages {
        Pages { of: CachedFile::Mount(ino), span }
    }

    #[test]
    fn the_oldest_pages_are_dropped_first() {
        let mut ours = OurPages { limit: 100, bytes: 0, pages: VecDeque::new() };
        assert!(ours.add(of_mount(1, 0..40)).is_empty());
        assert!(ours.add(of_mount(2, 0..40)).is_empty());
        assert!(ours.add(of_mount(2, 40..60)).is_empty());
        assert_eq!(ours.add(of_mount(3, 7..8)), [of_mount(1, 0..40)]);
        assert_eq!(ours.add(of_mount(3, 100..140)), [of_mount(2, 0..60)]);
        assert_eq!(ours.bytes, 41);
    }

    #[test]
    fn tiny_files_leave_a_bounded_number_of_ranges() {
        let mut ours = OurPages { limit: DEFAULT_LIMIT, bytes: 0, pages: VecDeque::new() };
        let dropped = (0..100_000).flat_map(|ino| ours.add(of_mount(ino, 0..100))).count();
        assert_eq!((ours.pages.len(), dropped, ours.bytes), (8192, 100_000 - 8192, 819_200));
    }

    #[test]
    fn only_sequential_reads_are_read_ahead() {
        let mut sequence = ReadSequence::new();
        let mut checked = Vec::new();
        for piece in 0..32 {
            let span = piece * PIECE..(piece + 1) * PIECE;
            checked.extend(
                sequence.range_to_check(span).map(|checked| checked.start / PIECE..checked.end / PIECE),
            );
        }
        assert_eq!(
            checked,
            [0..1, 1..3, 3..7, 7..11, 11..15, 15..19, 19..23, 23..27, 27..31, 31..35, 35..39, 39..43, 43..47]
        );
        let far = 100 * AHEAD + 5;
        assert_eq!(sequence.range_to_check(far..far + 10), Some(100 * AHEAD..100 * AHEAD + PIECE));
    }

    #[test]
    fn repeated_reads_of_one_place_cause_no_read_ahead() {
        let mut sequence = ReadSequence::new();
        let far = 100 * AHEAD;
        assert_eq!(sequence.range_to_check(far..far + PIECE / 2), Some(far..far + PIECE));
        for _ in 0..100 {
            assert_eq!(sequence.range_to_check(far..far + PIECE / 2), None);
            assert_eq!(sequence.range_to_check(far + PIECE / 2..far + PIECE), None);
        }
    }

    #[test]
    fn reads_before_the_start_are_checked() {
        let mut sequence = ReadSequence::new();
        sequence.range_to_check(8 * PIECE..9 * PIECE);
        assert_eq!(sequence.range_to_check(6 * PIECE..7 * PIECE), Some(6 * PIECE..7 * PIECE));
    }
}
