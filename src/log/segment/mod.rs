//! One segment of a log, wherever it is stored.
//!
//! | module | content |
//! |---|---|
//! | `first_offset` | the smallest offset, where the name of a segment misleads |
//! | `nearby`, `from_end` | finds a place near an offset: by the offset index, or near the end without one |
//! | [`file_state`] | whether a file is unchanged, has grown, or was replaced |
//! | [`times`], [`time_hint`] | the times of a segment's records: from the headers of all batches, or a cheap estimate for listings |
//! | `time_check` | the largest timestamp by the time index, if the log agrees |
//! | `density` | whether compaction has worked on a segment |
//! | `indexed_end` | tells by its indexes that a log was cut |
//! | `resting` | an unused segment in a fourth of the memory |
//! | `uid` | the number of a segment within a process |
//! | [`facts`] | results that stay true because a sealed segment doesn't change |
//! | [`beside`] | the files of a segment that are compared with each other |

pub mod beside;
mod density;
pub mod facts;
pub mod file_state;
mod first_offset;
mod from_end;
mod indexed_end;
mod nearby;
pub(in crate::log) mod resting;
mod time_check;
pub mod time_hint;
pub mod times;
pub(in crate::log) mod uid;

pub use uid::SegmentUid;

use std::io;
use std::ops::Deref;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::SystemTime;

use parking_lot::Mutex;

use crate::format::batch::Limits;
use crate::format::index::{AbortedTxn, TxnIndex};
use crate::format::names::{FileType, PackedSegment, TieredFile};
use crate::log::LogError;
use crate::log::batches::scan::{BatchHead, LastBatchRead, Scanner, Start, Step, Tail};
use crate::log::gap::Gap;
use crate::log::listed::SharedSource;
use crate::log::problem::{Kind, Problem};
use crate::log::segment::facts::Facts;
use crate::log::segment::file_state::{LastFileState, may_be_written};
use crate::log::source::{Cost, FileState, OpenFile, ReadCost, SegmentInfo};
use crate::storage::files::{self, ReadAt};
use crate::units::{Offset, Position, Timestamp};

/// An open log, or a file beside it.
pub type LogFile = Arc<dyn OpenFile>;

/// One segment of a listing. If it is cut or replaced, another `Segment` takes its place. Most are never read, so large fields are boxed.
#[derive(Debug)]
pub struct Segment {
    /// Changes when the segment is replaced.
    pub uid: SegmentUid,
    /// The log start offset if this is the oldest segment and there is no checkpoint: its base, or less where the name is too
    /// high.
    pub start_offset: Offset,
    info: SegmentInfo,
    shared: Arc<SharedSource>,
    file_state: Mutex<LastFileState>,
    last_read: OnceLock<Arc<LastBatchRead>>,
    min_offset: AtomicI64,
    next_segment_offset: AtomicI64,
    /// The offset after the last batch, for sources whose batches may cross the bounds of a listing.
    end_of_last_batch: AtomicI64,
    end: Mutex<Option<Box<SegmentEnd>>>,
    pinned: Mutex<Option<Weak<dyn OpenFile>>>,
    unchecked: Mutex<Option<Box<Unchecked>>>,
    /// Set when a check after the listing finds that the name is too high.
    was_found_renamed: AtomicBool,
    facts: OnceLock<Box<Facts>>,
    /// Set when a truncation makes a sealed segment the last one again.
    was_reopened: AtomicBool,
    is_tiered: bool,
}

/// The segments around one whose bounds were not checked yet.
#[derive(Debug, Clone)]
struct Unchecked {
    before: Weak<Segment>,
    next: Weak<Segment>,
}

/// Gives access to `base`, `path` and `id`.
impl Deref for Segment {
    type Target = SegmentInfo;

    fn deref(&self) -> &SegmentInfo {
        &self.info
    }
}

/// Where a segment's readable part ends.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SegmentEnd {
    /// The file's length when the end was looked for.
    pub len: u64,
    /// Where the last sound batch ends.
    pub position: Position,
    /// The offset after the last sound batch.
    pub next_offset: Offset,
    /// Describes the bytes after the last sound batch.
    pub tail: Tail,
    /// The largest timestamp of the last sound batch, `None` when there is none.
    pub last_timestamp: Option<Timestamp>,
    /// Where the next scan continues if the file has grown.
    at: Start,
}

impl Segment {
    /// Creates the segment that was listed as `info`. It may hold offsets from `min_offset` up to `next_segment_offset`, which belongs to the next
    /// segment.
    pub fn new(
        info: SegmentInfo,
        min_offset: Offset,
        next_segment_offset: Offset,
        shared: Arc<SharedSource>,
    ) -> Self {
        // The length of a fetched or unpacked copy isn't known yet.
        let len = if info.cost == Cost::Local { info.len } else { 0 };
        Self {
            uid: SegmentUid::next(),
            start_offset: min_offset,
            is_tiered: TieredFile::parse(files::name_of(&info.path)).is_some(),
            info,
            shared,
            file_state: Mutex::new(LastFileState::new(len)),
            last_read: OnceLock::new(),
            min_offset: AtomicI64::new(min_offset.0),
            next_segment_offset: AtomicI64::new(next_segment_offset.0),
            end_of_last_batch: AtomicI64::new(i64::MIN),
            end: Mutex::new(None),
            pinned: Mutex::default(),
            unchecked: Mutex::default(),
            was_found_renamed: AtomicBool::new(false),
            facts: OnceLock::new(),
            was_reopened: AtomicBool::new(false),
        }
    }

    /// Whether this is the last segment, to which a broker may append.
    pub fn is_active(&self) -> bool {
        self.next_segment_offset() == Offset(i64::MAX)
    }

    /// The smallest offset that the segment may hold. That is its base, except where the name is too high, where the first
    /// message set begins below it ([`begins_within_set`](crate::log::batches::heads::begins_within_set)), or where the last batch
    /// of the segment before crosses it.
    pub fn min_offset(&self) -> Offset {
        Offset(self.min_offset.load(Ordering::Acquire))
    }

    /// Returns the first offset of the next segment, or the largest possible offset if there is none.
    pub fn next_segment_offset(&self) -> Offset {
        let next_segment_offset = self.next_segment_offset.load(Ordering::Acquire);
        Offset(next_segment_offset.max(self.end_of_last_batch.load(Ordering::Acquire)))
    }

    /// Whether all batches lie behind `offset`. If the listing can't tell, the segment is opened.
    ///
    /// # Errors
    /// If the segment can't be opened, see [`Self::open`].
    pub(in crate::log) fn begins_behind(&self, offset: Offset) -> Result<bool, LogError> {
        if self.shared.source.live().is_some() && !self.is_missing() {
            self.open()?;
        }
        Ok(self.min_offset() > offset)
    }

    /// Sets the first offset of the next segment. After a truncation there may be none any more.
    pub fn set_next_segment_offset(&self, next_segment_offset: Offset) {
        if next_segment_offset == Offset(i64::MAX) && !self.is_active() {
            self.was_reopened.store(true, Ordering::Release);
        }
        self.next_segment_offset.store(next_segment_offset.0, Ordering::Release);
    }

    /// Results that stay true because the segment is sealed. `None` for the last segment, and for one that was sealed a second time: results
    /// from before may be wrong then.
    pub fn facts(&self) -> Option<&Facts> {
        (!self.is_active() && !self.was_reopened.load(Ordering::Acquire))
            .then(|| &**self.facts.get_or_init(Box::default))
    }

    /// How much memory reading a batch may take.
    pub fn limits(&self) -> Limits {
        self.shared.limits
    }

    /// Opens the log and returns its current length.
    ///
    /// # Errors
    /// [`LogError::Stale`] if the segment was deleted, replaced or cut.
    pub fn open(&self) -> Result<(LogFile, u64), LogError> {
        let pinned = self.pinned_file();
        let file = match pinned {
            Some(file) => file,
            None => self.open_file(FileType::Log)?.ok_or_else(|| self.stale())?,
        };
        if self.is_fetched() {
            self.check_bounds()?;
        }
        // The length must be read under the lock. Otherwise another thread could record a larger one first, and this one would look
        // like a truncation.
        let mut file_state = self.file_state.lock();
        if let Some(offsets) = file.offsets() {
            self.min_offset.store(offsets.start.0, Ordering::Release);
            self.end_of_last_batch.store(offsets.end.0, Ordering::Release);
        }
        let state = file.state().map_err(|error| LogError::io(&self.path, "stat", error))?;
        if self.is_fetched() && !file_state.is_known() && self.has_files_beside() {
            *file_state = LastFileState::fixed(state.len, state.changed);
        }
        if !self.goes_on(&file, &state, &mut file_state) {
            return Err(self.stale());
        }
        Ok((file, state.len))
    }

    /// Opens the log or a file beside it, such as an index. `None` if there is no such file.
    fn open_file(&self, file_type: FileType) -> Result<Option<LogFile>, LogError> {
        self.shared.source.open(&self.info, file_type)
    }

    /// Whether a broker keeps indexes beside the log. A segment that the source has made has none.
    pub fn has_files_beside(&self) -> bool {
        self.shared.source.live().is_none()
    }

    /// Opens a file beside the log, such as an index, and returns its length. `None` if there is no such file, or it can't be
    /// read.
    pub fn open_beside(&self, file_type: FileType) -> Option<(LogFile, u64)> {
        let file = self.open_file(file_type).ok()??;
        let len = file.state().ok()?.len;
        Some((file, len))
    }

    /// Reads a whole file beside the log; `None` if it can't be read, or is longer than `limit`.
    pub fn read_beside(&self, file_type: FileType, limit: u64) -> Option<Vec<u8>> {
        self.try_read_beside(file_type, limit).ok()?
    }

    /// Like [`Self::read_beside`], but `None` only means that there is no such file.
    pub(in crate::log) fn try_read_beside(
        &self,
        file_type: FileType,
        limit: u64,
    ) -> Result<Option<Vec<u8>>, LogError> {
        let read = |file: LogFile| {
            let len = usize::try_from(file.state()?.len).ok().filter(|len| *len as u64 <= limit);
            let mut bytes = vec![0; len.ok_or(io::ErrorKind::FileTooLarge)?];
            let read = files::read_full(&file, &mut bytes, 0)?;
            bytes.truncate(read);
            Ok(bytes)
        };
        let bytes = self.open_file(file_type)?.map(read).transpose();
        bytes.map_err(|error| LogError::io(&beside::beside(&self.path, file_type), "read", error))
    }

    /// The entries of the transaction index; none if it doesn't exist, or can't be read.
    pub(crate) fn aborted_transactions(&self) -> Vec<AbortedTxn> {
        let bytes = self.read_beside(FileType::TxnIndex, beside::MAX_INDEX_BYTES).unwrap_or_default();
        TxnIndex::new(&bytes).entries().collect()
    }

    /// The error for readers of a segment that was deleted, replaced or cut.
    pub fn stale(&self) -> LogError {
        LogError::Stale { path: self.path.clone() }
    }

    /// The name of the log's file for messages.
    pub fn file_name(&self) -> String {
        self.path.file_name().unwrap_or_default().to_string_lossy().into_owned()
    }

    /// The bytes that the segment takes where it is stored, without opening it; 0 if it is gone.
    pub fn len_now(&self) -> u64 {
        self.shared.source.state(&self.info).map_or(0, |state| state.len)
    }

    /// When the log was written to last; `None` if it is gone.
    pub fn modified(&self) -> Option<SystemTime> {
        Some(self.shared.source.state(&self.info)?.modified)
    }

    /// When the log was written to or renamed last; `None` if it is gone. Unlike [`Self::modified`], the cleaner can't set this time back.
    pub(crate) fn last_change(&self) -> Option<SystemTime> {
        Some(self.shared.source.state(&self.info)?.changed)
    }

    /// Whether a broker may be writing the last batch just now, see [`file_state::may_be_written`].
    pub fn may_be_written(&self) -> bool {
        may_be_written(&self.path)
    }

    /// Returns the problem of the bytes that a scan has found at `end`, unless a broker may still be writing them.
    pub(crate) fn problem_of_tail(&self, end: Start, tail: &Tail) -> Option<Problem> {
        let kind = match tail {
            Tail::Clean => return None,
            _ if !end.is_sealed() && self.may_be_written() => return None,
            Tail::Torn(_) => Kind::TornTail,
            Tail::Zero(_) if !end.is_sealed() => Kind::ZeroTail,
            Tail::Zero(_) => Kind::Zeros,
            Tail::Bad(damage) => Kind::of_fault(&damage.fault),
        };
        Some(Problem::of_damage(&self.path, tail.damage()?, kind))
    }

    /// Returns the corrupt bytes behind the last valid batch.
    pub(crate) fn corrupt_end(&self) -> Result<Option<Gap>, LogError> {
        Ok(self.problem_of_tail(self.start(), &self.end()?.tail).and_then(Gap::of_damage))
    }

    /// Whether the file is unchanged, or has only grown.
    fn goes_on(&self, file: &LogFile, state: &FileState, file_state: &mut LastFileState) -> bool {
        let last_read = || *self.last_read.get()?.lock();
        let was_cut = file_state.was_cut();
        let goes_on = file_state.goes_on(file, state.len, state.changed, last_read);
        if !goes_on && !was_cut {
            self.shared.listings.count_cut();
        }
        goes_on
    }

    /// Increases with each change of the file, even if its length stays the same: brokers write into preallocated space.
    pub fn version(&self) -> u64 {
        self.file_state.lock().version()
    }

    /// Returns the number of bytes to read from `from` to the end of the file, which has `len` bytes. Preallocated space costs
    /// nothing, since the file system knows that it is empty.
    pub fn unread(&self, file: &LogFile, len: u64, from: u64) -> u64 {
        /// Preallocated space may have a few bytes written to it.
        const WRITTEN: u64 = 512 * 1024;
        let reach = from.saturating_add(WRITTEN);
        let is_reserved = len > reach && file.next_data(reach).is_none_or(|data| data >= len);
        if is_reserved { WRITTEN } else { len.saturating_sub(from) }
    }

    /// The largest timestamp of all batches, if the segment is sealed and was read before. The inner `None` means that no batch has a
    /// timestamp.
    pub fn known_largest(&self) -> Option<Option<Timestamp>> {
        self.facts()?.largest.get().copied()
    }

    /// Makes all further reads fail, as if the file were replaced.
    pub(in crate::log) fn give_up(&self) {
        self.file_state.lock().give_up();
    }

    /// Whether the file is known to be truncated or replaced.
    pub(in crate::log) fn was_cut(&self) -> bool {
        self.file_state.lock().was_cut()
    }

    /// Whether the segment is still the same, unchanged file. Opens the file only if its length or time has changed.
    pub(crate) fn is_in_place(&self) -> bool {
        if self.is_fetched() || !self.file_state.lock().is_known() {
            return true;
        }
        let Some(state) = self.shared.source.state(&self.info) else { return false };
        self.file_state.lock().is_as_it_was(state.len, state.changed) || self.open().is_ok()
    }

    /// Whether the segment's bytes are fetched or unpacked before the first read.
    pub fn is_fetched(&self) -> bool {
        self.cost != Cost::Local
    }

    /// Whether the segment is a plain file on this machine.
    pub(crate) fn is_on_disk(&self) -> bool {
        !self.is_fetched() && !self.shared.source.read_cost().is_far()
    }

    /// Whether the segment stands for offsets that were not fetched yet, see [`Cost::Missing`].
    pub(crate) fn is_missing(&self) -> bool {
        self.cost == Cost::Missing
    }

    /// Whether the segment can be read without fetching or unpacking it first.
    pub fn is_local(&self) -> bool {
        self.shared.source.is_local(&self.info)
    }

    /// Whether the log lies in a bucket, and any part of it can be read without the rest.
    pub(crate) fn is_read_by_range(&self) -> bool {
        self.shared.source.read_cost() == ReadCost::Range
            && self.has_files_beside()
            && PackedSegment::parse(files::name_of(&self.path)).is_none()
    }

    /// Whether the log has the name of an upload to a tiered store.
    pub(crate) const fn is_tiered(&self) -> bool {
        self.is_tiered
    }

    /// See [`Source::upload_end`](crate::log::source::Source::upload_end).
    pub(in crate::log) fn upload_end(&self) -> Option<Offset> {
        self.shared.source.upload_end(&self.info)
    }

    /// Whether [`Self::end`] was found before.
    pub(crate) fn has_known_end(&self) -> bool {
        self.end.lock().is_some()
    }

    /// Whether the file is unchanged or has only grown. Never fetches anything: a segment that isn't local counts as
    /// unchanged.
    pub fn is_unchanged(&self) -> bool {
        !self.is_local() || self.open().is_ok()
    }

    /// The bytes that the segment takes where it is stored. For a compressed segment, this is the size of the
    /// compressed file.
    ///
    /// # Errors
    /// If the segment can't be opened or read.
    pub fn stored_len(&self) -> Result<u64, LogError> {
        if self.is_fetched() { Ok(self.len) } else { Ok(self.open()?.1) }
    }

    /// Returns the length of the log for progress reports and budgets. Nothing is fetched over the network for it.
    ///
    /// # Errors
    /// If the segment can't be opened.
    pub fn estimated_len(&self) -> Result<u64, LogError> {
        match self.shared.source.live() {
            Some(source) => Ok(source.estimated_len(&self.info)),
            None if self.shared.source.read_cost().is_far() => Ok(self.len),
            None => Ok(self.open()?.1),
        }
    }

    /// Returns the file. It stays readable while the result is kept, even if a broker deletes the segment.
    ///
    /// # Errors
    /// If the segment can't be opened or read.
    pub fn pin(&self) -> Result<LogFile, LogError> {
        let (file, _) = self.open()?;
        *self.pinned.lock() = Some(Arc::downgrade(&file));
        Ok(file)
    }

    fn pinned_file(&self) -> Option<LogFile> {
        self.pinned.lock().as_ref()?.upgrade()
    }

    /// Whether a result of [`Self::pin`] is still kept.
    pub fn is_pinned(&self) -> bool {
        self.pinned_file().is_some()
    }

    /// Whether `info` in a new listing means this segment, which may have grown.
    pub(in crate::log) fn is_same(&self, info: &SegmentInfo) -> bool {
        if self.id != info.id || self.base != info.base || self.path != info.path {
            return false;
        }
        match info.cost {
            Cost::Local => {
                // A file that retention has deleted since the listing was not replaced. The next listing drops it.
                let is_deleted = || info.changed.is_some() && self.shared.source.state(info).is_none();
                self.may_be(info) || self.open().is_ok() || is_deleted()
            }
            Cost::Fetched | Cost::Missing => self.len == info.len && !self.was_cut(),
        }
    }

    /// Whether `info` may describe this segment, as far as that can be decided without opening the file.
    fn may_be(&self, info: &SegmentInfo) -> bool {
        let file_state = self.file_state.lock();
        match info.changed {
            Some(changed) if file_state.is_known() => file_state.is_as_it_was(info.len, changed),
            _ => file_state.may_have_grown_to(info.len),
        }
    }

    /// Where a scan of the whole segment begins.
    pub fn start(&self) -> Start {
        Start::new(Position(0), self.min_offset(), self.next_segment_offset())
    }

    /// Where a scan continues that has ended at `at`, if there was one. A broker may have sealed the segment since.
    pub(crate) fn resume(&self, at: Option<Start>) -> Start {
        at.map_or_else(|| self.start(), |at| Start { next_segment_offset: self.next_segment_offset(), ..at })
    }

    /// Returns a scanner of the log up to its current length.
    ///
    /// # Errors
    /// If the segment can't be opened or read.
    pub fn scan(&self, start: Start) -> Result<Scanner<LogFile>, LogError> {
        let (file, len) = self.open()?;
        Ok(self.scanner(file, len, start))
    }

    /// Returns a scanner of the first `len` bytes of the open log `file`.
    pub fn scanner(&self, file: LogFile, len: u64, mut start: Start) -> Scanner<LogFile> {
        // The first and the last batch may cross the bounds that were known before the file was opened.
        if let Some(offsets) = file.offsets() {
            start.next_segment_offset = start.next_segment_offset.max(offsets.end);
            if start.position == Position(0) {
                start.expected = start.expected.min(offsets.start);
            }
        }
        if self.is_fetched()
            && start.position == Position(0)
            && start.expected == self.base
            && self.has_files_beside()
        {
            start.expected = self.min_offset();
        }
        let mut scanner = Scanner::new(file, len, start, self.limits())
            .noting(self.last_read.get_or_init(Arc::default).clone());
        scanner.may_overlap = self.is_tiered();
        scanner
    }

    /// Treats the bytes up to `end` as read, because a saved measurement covers them. The last batch begins at `position`.
    pub fn take_as_read(&self, position: Position, end: Position) {
        let Ok((file, _)) = self.open() else { return };
        let mut head = [0; BatchHead::LEN];
        if !files::read_full(&file, &mut head, position.0).is_ok_and(|read| read == head.len()) {
            return;
        }
        let mut known = self.last_read.get_or_init(Arc::default).lock();
        if known.is_none_or(|known| known.end < end.0) {
            *known = Some(BatchHead { position: position.0, end: end.0, head });
        }
    }

    /// Adds the segment's path to a read error.
    pub fn error(&self, error: io::Error) -> LogError {
        LogError::io(&self.path, "read", error)
    }

    /// Finds the end of the readable part. The result is cached: after growth only new bytes are read.
    ///
    /// # Errors
    /// If the segment can't be opened or read.
    pub fn end(&self) -> Result<SegmentEnd, LogError> {
        let (file, len) = self.open()?;
        let known = self.end.lock().as_deref().cloned();
        let known = known.filter(|end| end.at.position.0 <= len);
        let (start, mut last_timestamp) = match known {
            Some(end) if end.len == len && end.tail == Tail::Clean => return Ok(end),
            Some(end) => (self.resume(Some(end.at)), end.last_timestamp),
            None => self.last_indexed()?,
        };
        let mut scanner = self.scanner(file, len, start);
        let tail = loop {
            match scanner.step().map_err(|error| self.error(error))? {
                Step::Batch { batch, .. } => last_timestamp = Some(batch.header.max_timestamp),
                Step::Damage(_) => {}
                Step::End(tail) => break tail,
            }
        };
        let at = scanner.at();
        let next_offset = at.expected.max(self.base);
        let end = SegmentEnd { len, position: at.position, next_offset, tail, last_timestamp, at };
        *self.end.lock() = Some(Box::new(end.clone()));
        Ok(end)
    }

    /// Finds the end like [`Self::end`], but returns `None` if that takes more than about `budget` bytes of reading. Without an
    /// index the whole segment must be read.
    ///
    /// # Errors
    /// If the segment can't be opened or read.
    pub fn end_within(&self, budget: u64) -> Result<Option<SegmentEnd>, LogError> {
        let (file, len) = self.open()?;
        let known = self.end.lock().as_ref().map(|end| end.position);
        let from = match known {
            Some(position) => position,
            None => self.last_indexed()?.0.position,
        };
        // Preallocated space is empty, and costs nothing.
        let reach = from.0.saturating_add(budget);
        let is_cheap = len <= reach || file.next_data(reach).is_none_or(|data| data >= len);
        if is_cheap { self.end().map(Some) } else { Ok(None) }
    }
}
