//! The bytes of an object in a bucket. Ranges are fetched when they are read, and kept in the disk cache.
//!
//! A read at a new place fetches little. The more bytes lie fetched right before a read, the more are fetched ahead of it,
//! side by side, and on into the next segment. So no reader has to be tracked, and several threads may share a scan.

use std::collections::BTreeMap;
use std::fmt;
use std::io::{self};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};

use crate::caller::Caller;
use crate::client::{reuse_buffers, share_buffer, take_buffer};
use crate::format::batch::HEADER_V2_LEN;
use crate::format::crc32c::crc32c;
use crate::net::s3::Replaced;
use crate::net::s3::{Bucket, ListedObject};
use crate::storage::cache::contents::OBJECTS;
use crate::storage::cache::{DiskCache, Entry};
use crate::storage::files::attached::stored::{StoredFile, Version};
use crate::storage::files::attached::tree::{Content, hash};
use crate::storage::files::{ReadAt, horizon};
use crate::threads::background::Kind;

const KIB: u64 = 1024;
const MIB: u64 = 1024 * KIB;
/// The least that is fetched of a log. Less would hardly be faster, and a look-up would take more requests.
const LOG_GRAIN: u64 = 256 * KIB;
/// A binary search jumps through an offset index. This has all entries of a segment of 1 GiB.
const INDEX_GRAIN: u64 = 2 * MIB + 64 * KIB;
/// Of most time indexes only the last entry is needed.
const SMALL_GRAIN: u64 = 64 * KIB;
/// Each segment that is opened has its first header checked, and so has the next one.
const HEAD_GRAIN: u64 = 4 * KIB;
const LARGEST_PART: u64 = 4 * MIB;
/// With a round trip of 40 ms, this allows more than a gigabyte a second.
const MOST_AHEAD: u64 = 64 * MIB;
/// The most objects that are fetched ahead of a scan.
pub(super) const MOST_OBJECTS_AHEAD: usize = (MOST_AHEAD / LOG_GRAIN) as usize;
/// So many scans may run side by side before they evict what was fetched ahead for each other.
const CACHE_SHARE: u64 = 32;
const FETCHING: Kind = Kind { threads: 16, linger: Duration::from_secs(1), ..Kind::serial("bucket") };
/// Small segments take a round trip each, and little memory.
const FETCHING_SMALL: Kind = Kind { threads: 64, ..FETCHING };

/// The parts that all objects of a bucket share.
pub(super) struct Remote {
    pub(super) bucket: Arc<Bucket>,
    pub(super) cache: DiskCache,
    /// Tells this bucket from others, also in later runs.
    pub(super) id: u64,
    /// Gets the number of an object that was found to be replaced.
    pub(super) on_replaced: OnceLock<Box<dyn Fn(u64) + Send + Sync>>,
}

/// One version of an object.
#[derive(Debug)]
pub(super) struct Object {
    listed: ListedObject,
    number: u64,
    /// Nothing outside these positions is fetched.
    span: Range<u64>,
    usage: Use,
    remote: Arc<Remote>,
    this: Weak<Self>,
    /// `None` until the object is used.
    state: Mutex<Option<Box<State>>>,
    /// The end of the path under which readers see it, if that is not its key.
    shown_name: OnceLock<String>,
    /// The next log of the partition.
    next: Mutex<Weak<Self>>,
    /// Whether the bucket has sent bytes of the object to this process.
    is_permitted: Mutex<bool>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Use {
    Any,
    /// No more is fetched than is read.
    Glance,
}

#[derive(Debug, Default)]
struct State {
    /// By their start. They don't overlap.
    parts: BTreeMap<u64, Arc<Part>>,
    /// The bytes that a scan had read when it came to this object.
    read_before: u64,
    /// Why the last request has failed.
    fault: Option<String>,
}

/// A range that one request fetches.
#[derive(Debug)]
struct Part {
    range: Range<u64>,
    /// The checksum, if an earlier process has left the range in the cache.
    saved: Option<u32>,
    /// Whoever needs the result first does the work, and the others wait. The error is a kind and a message.
    result: OnceLock<io::Result<Entry>>,
    /// Set when a reader or the pool has taken on the work.
    is_wanted: OnceLock<()>,
    /// Set when the download has counted towards a reader's limit.
    is_counted: OnceLock<()>,
}

impl Remote {
    pub(super) fn new(bucket: Arc<Bucket>, cache: DiskCache) -> Self {
        let id = hash(bucket.identity());
        cache.set_source(&format!("{id:016x}"), bucket.name());
        Self { id, bucket, cache, on_replaced: OnceLock::new() }
    }

    /// Returns the bytes that one scan may fetch ahead. More would be evicted before they are read.
    fn most_ahead(&self) -> u64 {
        MOST_AHEAD.min(self.cache.capacity() / CACHE_SHARE)
    }
}

impl fmt::Debug for Remote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.bucket.fmt(f)
    }
}

impl Object {
    pub(super) fn new(listed: ListedObject, number: u64, remote: Arc<Remote>) -> Arc<Self> {
        let span = 0..listed.len;
        Self::within(listed, number, remote, span, Use::Any)
    }

    /// Like [`Self::new`], for a reader that needs only these positions.
    pub(super) fn within(
        listed: ListedObject,
        number: u64,
        remote: Arc<Remote>,
        span: Range<u64>,
        usage: Use,
    ) -> Arc<Self> {
        let (state, next) = (Mutex::default(), Mutex::default());
        Arc::new_cyclic(|this| Self {
            listed,
            number,
            span,
            usage,
            remote,
            this: this.clone(),
            state,
            shown_name: OnceLock::new(),
            next,
            is_permitted: Mutex::new(false),
        })
    }

    pub(super) fn key(&self) -> &str {
        &self.listed.key
    }

    pub(super) fn is_log(&self) -> bool {
        [".log", ".log.gz", ".log.zst"].iter().any(|suffix| self.key().ends_with(suffix))
    }

    pub(super) fn show_as(&self, name: String) {
        self.shown_name.get_or_init(|| name);
    }

    pub(super) fn set_next(&self, next: &Arc<Self>) {
        *self.next.lock() = Arc::downgrade(next);
    }

    fn grain(&self) -> u64 {
        match self.key().rsplit_once('.') {
            _ if self.usage == Use::Glance => 1,
            Some((_, "index")) => INDEX_GRAIN,
            Some((_, "timeindex" | "indexes")) => SMALL_GRAIN,
            _ => LOG_GRAIN,
        }
    }

    fn folder(&self) -> PathBuf {
        format!("{OBJECTS}/{:016x}{:016x}", self.remote.id, self.number).into()
    }

    /// The first call finds the ranges that earlier processes have left.
    fn state(&self) -> MappedMutexGuard<'_, State> {
        let load = || {
            let names = self.remote.cache.names(&self.folder());
            let mut saved: Vec<_> =
                names.iter().filter_map(|name| Part::saved(name, self.listed.len)).collect();
            saved.sort_unstable_by_key(|part| part.range.start);
            saved.dedup_by(|part, before| part.range.start < before.range.end);
            let parts = saved.into_iter().map(|part| (part.range.start, Arc::new(part))).collect();
            Box::new(State { parts, ..State::default() })
        };
        MutexGuard::map(self.state.lock(), |state| &mut **state.get_or_insert_with(load))
    }

    /// Queues the parts from `position` on, for `bytes` bytes. `behind` bytes were read before that position.
    fn fetch_ahead(self: &Arc<Self>, mut position: u64, mut bytes: u64, mut behind: u64) {
        let mut object = self.clone();
        let largest_part = self.remote.most_ahead().clamp(LOG_GRAIN, LARGEST_PART);
        while bytes > 0 && !object.is_beyond_horizon(position) {
            if position >= object.span.end {
                let Some(next) = object.next.lock().upgrade() else { return };
                next.state().read_before = behind;
                (object, position) = (next, 0);
                continue;
            }
            // A part may reach beyond the window. Otherwise each read would add a tiny one.
            let part =
                object.state().part_at(position, behind.clamp(LOG_GRAIN, largest_part), 1, &object.span);
            // Small segments count as larger, which limits the number of requests.
            let counted =
                (part.range.end - position).max(if part.range.start == position { LOG_GRAIN } else { 0 });
            (position, bytes, behind) = (part.range.end, bytes.saturating_sub(counted), behind + counted);
            if part.is_wanted.set(()).is_ok() {
                let kind = if object.listed.len <= LOG_GRAIN { FETCHING_SMALL } else { FETCHING };
                let object = object.this.clone();
                kind.queue(self.remote.id).try_run((), move || {
                    reuse_buffers();
                    object.upgrade().inspect(|object| drop(object.result(&part)));
                });
            }
        }
    }

    /// Whether the range that this thread reads ends before `position`.
    fn is_beyond_horizon(&self, position: u64) -> bool {
        let name = self.shown_name.get().map_or(self.key(), String::as_str);
        let Some(end) = horizon::in_object(name) else { return false };
        // The rest of a small object costs less than a request for its index.
        let is_large = self.listed.len > LARGEST_PART;
        position >= self.listed.len
            || is_large && end.position.is_some_and(|end| position > end.0 + LOG_GRAIN)
    }

    /// Waits for a part. A part that has failed is dropped, so that a later read tries again.
    fn result<'a>(&self, part: &'a Arc<Part>) -> io::Result<&'a Entry> {
        let work = || {
            let result = match self.load(part) {
                Some(saved) => self.check_permission().map(|()| saved),
                None => self.fetch(&part.range),
            };
            let mut state = self.state();
            state.fault = result.as_ref().err().map(ToString::to_string);
            result.inspect_err(|_| state.remove(part))
        };
        let copy = |error: &io::Error| match Replaced::cause_of(error) {
            Some(replaced) => io::Error::other(replaced),
            None => io::Error::new(error.kind(), error.to_string()),
        };
        part.result.get_or_init(work).as_ref().map_err(copy)
    }

    /// Files of the cache are never synced, so a crash may have damaged one.
    fn load(&self, part: &Part) -> Option<Entry> {
        let (checksum, len) = (part.saved?, part.range.end - part.range.start);
        let (folder, name) = (self.folder(), name_in_cache(&part.range, checksum));
        let sound = self.remote.cache.find(&folder, &name, len, checksum);
        if sound.is_none() {
            self.remote.cache.remove(&folder, &name);
        }
        sound
    }

    /// An earlier process may have had other rights. So this one gets the object's cached bytes only after one from the bucket.
    fn check_permission(&self) -> io::Result<()> {
        // The threads that load the object's other parts wait for this answer.
        let mut is_permitted = self.is_permitted.lock();
        if !*is_permitted {
            self.remote.bucket.read(&self.listed, self.span.start, &mut [0])?;
            *is_permitted = true;
        }
        Ok(())
    }

    fn fetch(&self, range: &Range<u64>) -> io::Result<Entry> {
        let len = usize::try_from(range.end - range.start).unwrap_or(0);
        let mut buffer = take_buffer(len);
        buffer.resize(buffer.len().max(len), 0);
        self.remote.bucket.read(&self.listed, range.start, &mut buffer[..len])?;
        *self.is_permitted.lock() = true;
        let bytes = share_buffer(buffer, len);
        if !self.remote.cache.is_lasting() {
            return Ok(self.remote.cache.set_aside(&bytes, 0));
        }
        Ok(self.remote.cache.save(&self.folder(), &name_in_cache(range, crc32c(&bytes)), &bytes))
    }

    /// Returns the part that has `position`, after queuing the parts that a scan will need next.
    fn plan(&self, position: u64, len: u64) -> Arc<Part> {
        let mut state = self.state();
        let is_head = position == 0 && len < KIB && self.listed.len > LOG_GRAIN;
        let part = state.part_at(
            position,
            len.min(LARGEST_PART),
            if is_head { HEAD_GRAIN.min(self.grain()) } else { self.grain() },
            &self.span,
        );
        let _ = part.is_wanted.set(());
        let (start, read_before) = (state.start_of_run(&part, position), state.read_before);
        drop(state);
        let behind = position - start + if start == 0 { read_before } else { 0 };
        // A look-up reads a few batches, and nothing follows them. A read from the start on is nearly always a scan.
        let is_whole = start == 0 && position + len >= self.listed.len && len > HEADER_V2_LEN as u64;
        let window = match start {
            _ if self.grain() != LOG_GRAIN => 0,
            0 if behind >= LOG_GRAIN / 2 || is_whole => 4 * behind.max(LOG_GRAIN / 4),
            _ => 2 * behind.saturating_sub(2 * MIB),
        };
        if let Some(this) = self.this.upgrade().filter(|_| window > 0) {
            let window = window.min(self.remote.most_ahead());
            this.fetch_ahead(part.range.end, window, behind + (part.range.end - position));
        }
        part
    }

    fn read_from(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        let part = self.plan(position, buffer.len() as u64);
        if part.saved.is_none() && part.is_counted.get().is_none() {
            self.spend(part.range.end - part.range.start)?;
            let _ = part.is_counted.set(());
        }
        let len =
            usize::try_from(part.range.end - position).map_or(buffer.len(), |left| left.min(buffer.len()));
        let place = self.remote.cache.open(self.result(&part)?);
        if !place.map_or(Ok(false), |place| place.read(&mut buffer[..len], position - part.range.start))? {
            // The cache has evicted the part. It may be too small to keep one, so this read bypasses it.
            self.state().remove(&part);
            self.state().remove_evicted();
            self.spend(len as u64)?;
            self.remote.bucket.read(&self.listed, position, &mut buffer[..len])?;
        }
        Ok(len)
    }

    /// Obeys `download_limit` for logs and tar files. Other requests would inherit a refused checkpoint or index as an unreadable one.
    fn spend(&self, bytes: u64) -> io::Result<()> {
        let has_records = self.is_log() || self.grain() == LOG_GRAIN && self.listed.len > LARGEST_PART;
        if has_records { Ok(Caller::current().count_download(bytes)?) } else { Ok(()) }
    }
}

impl ReadAt for Object {
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        if !self.span.contains(&position) || buffer.is_empty() {
            return Ok(0);
        }
        self.read_from(buffer, position).inspect_err(|error| {
            if Replaced::cause_of(error).is_some() {
                self.remote.on_replaced.get().inspect(|tell| tell(self.number));
            }
        })
    }
}

impl Content for Object {
    fn fault(&self) -> Option<String> {
        self.state.lock().as_ref()?.fault.clone()
    }

    fn stored(&self, _path: &Path) -> io::Result<Option<StoredFile>> {
        let path = format!("{}/{}", self.remote.bucket.name(), self.key()).into();
        Ok(Some(StoredFile {
            path,
            bytes: self.listed.len,
            version: self.listed.etag.clone().map(Version::Etag),
            tar: None,
        }))
    }
}

impl State {
    /// Returns the part that has `position`. A new one has `len` bytes, widened to multiples of `grain`, as far as the
    /// other parts leave room.
    fn part_at(&mut self, position: u64, len: u64, grain: u64, span: &Range<u64>) -> Arc<Part> {
        let before = self.parts.range(..=position).next_back().map(|(_, part)| part);
        if let Some(part) = before.filter(|part| part.range.end > position) {
            return part.clone();
        }
        let start = (position - position % grain).max(before.map_or(span.start, |part| part.range.end));
        let limit = self.parts.range(position..).next().map_or(span.end, |(start, _)| *start);
        let part =
            Arc::new(Part::new(start..position.saturating_add(len).next_multiple_of(grain).min(limit), None));
        self.parts.insert(start, part.clone());
        part
    }

    /// Returns where the wanted parts begin that lead up to `part` without a gap. Looks back only as far as it matters.
    fn start_of_run(&self, part: &Part, position: u64) -> u64 {
        let mut start = part.range.start;
        for (_, before) in self.parts.range(..start).rev() {
            if before.range.end != start || before.is_wanted.get().is_none() || position - start > MOST_AHEAD
            {
                break;
            }
            start = before.range.start;
        }
        start
    }

    /// Drops the parts that the cache has lost, so that they are fetched ahead again.
    fn remove_evicted(&mut self) {
        self.parts.retain(|_, part| !matches!(part.result.get(), Some(Ok(entry)) if !entry.exists()));
    }

    fn remove(&mut self, part: &Arc<Part>) {
        if self.parts.get(&part.range.start).is_some_and(|known| Arc::ptr_eq(known, part)) {
            self.parts.remove(&part.range.start);
        }
    }
}

impl Part {
    const fn new(range: Range<u64>, saved: Option<u32>) -> Self {
        Self {
            range,
            saved,
            result: OnceLock::new(),
            is_wanted: OnceLock::new(),
            is_counted: OnceLock::new(),
        }
    }

    /// Parses the result of [`name_in_cache`].
    fn saved(name: &str, object_len: u64) -> Option<Self> {
        let mut numbers = name.split('_').map(|digits| u64::from_str_radix(digits, 16).ok());
        let (start, end, checksum) =
            (numbers.next()??, numbers.next()??, u32::try_from(numbers.next()??).ok()?);
        (start < end && end <= object_len).then(|| Self::new(start..end, Some(checksum)))
    }
}

/// The cache evicts only files whose names have at least five numbers.
fn name_in_cache(range: &Range<u64>, checksum: u32) -> String {
    format!("{:x}_{:x}_{checksum:x}_0_0", range.start, range.end)
}
