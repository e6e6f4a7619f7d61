//! The size that the kernel assumes while a program copies a file by sendfile(2) or copy_file_range(2).
//!
//! These calls read through the page cache, up to the size in the last answer with attributes, and never ask for the
//! size again. For a file that was never measured, that size is a guess.
//!
//! - If it is too small, a read of the last known page raises it before the read is answered, until the end of the file
//!   is found. No answer may have a smaller guess than the one before, since that would end the copy.
//! - If it is too large, the short read at the end of the file lowers it. Reads beyond the end fail, since the kernel
//!   would fill their pages with zeros.
//!
//! The mount raises a size by storing the last byte in the page cache, where it replaces the cached one. Without the real
//! byte it stores a zero, and the file must then be opened without its cached pages.
//!
//! `follow` can't be copied that way, since its bytes have no positions. With the size 0, the copy would end at once and
//! without an error. So an open `follow` has `ENDLESS_BYTES`. Then the kernel asks for a page, that read fails with
//! `EINVAL`, and programs fall back to read(2).

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::caller::{Caller, ThreadId};
use crate::fs::attributes::Attributes;
use crate::fs::attributes::caching::{ReadMode, grows};
use crate::fs::call::Call;
use crate::fs::error::FsError;
use crate::fs::gaps;
use crate::fs::names::node::{Item, Node};
use crate::fs::open_files::handles::{Content, Handle, Read};
use crate::view::caches::reply_bytes::ReplyBytes;
use crate::view::scope::{CHEAP_BYTES, Effort};

/// The smallest guess. All sizes that are stored but the last are whole pages: if a byte is stored at the start of a
/// page, the kernel takes the rest of that page for zeros.
pub(super) const PAGE: u64 = 4096;
/// By how much a read of the last known page raises the size. It has to wait until that much of the file is measured.
const STEP: u64 = 8 * 1024 * 1024;

/// The size of an open `follow`. No program can map or allocate this much. With a smaller size, `rg` would map the file
/// and die of SIGBUS, and Node's `readFile` would return a part of a record.
pub(super) const ENDLESS_BYTES: u64 = 1 << 60;

/// How long after `open` a copy is expected to begin.
const COPY_BEGINS: Duration = Duration::from_secs(1);

/// From this number of threads on, the sizes that were given to ended threads are dropped.
const MOST_CALLERS: usize = 64;

/// Stores bytes in the kernel's page cache, which raises the inode's size: inode number, position, bytes.
type Store = dyn Fn(u64, u64, &[u8]) + Send + Sync;

/// The sizes that the kernel has for files whose real size isn't always known.
#[derive(Default)]
pub(crate) struct ReportedSizes {
    store: OnceLock<Box<Store>>,
    /// By inode number, until the kernel forgets the inode.
    files: Mutex<HashMap<u64, KernelSize>>,
    /// How often any `follow` has been opened.
    follow_opens: AtomicU64,
}

#[derive(Debug, Default)]
struct KernelSize {
    /// The size in the last answer with attributes, or the one that was stored since.
    answered: u64,
    /// The last size that was no guess.
    exact: Option<u64>,
    /// Whether the kernel may still have a guess, since it drops some answers.
    has_guess: bool,
    /// Set from the first `open` to the last `release`.
    open: Option<Box<OpenFile>>,
    /// A text whose size a thread got before opening the file.
    promised: Option<(ThreadId, Arc<Vec<u8>>)>,
}

#[derive(Debug)]
struct OpenFile {
    /// A read through the page cache that reaches this position raises the size. `None` if the end was found.
    raise_at: Option<u64>,
    opened: Instant,
    /// The handles that read through the page cache.
    copies: Vec<u64>,
    /// The last answer with an exact size that each thread got while the file was open.
    exact: HashMap<ThreadId, Attributes>,
}

/// The size and the last byte that the mount finds for a file during `open`.
#[derive(Debug, Clone, Copy, Default)]
struct FirstSize {
    known: Option<u64>,
    /// The mount reads this byte only if the kernel has a smaller size.
    last_byte: Option<u8>,
    /// Whether the size never changes.
    is_final: bool,
}

impl fmt::Debug for ReportedSizes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ReportedSizes").field("files", &self.files).finish_non_exhaustive()
    }
}

impl ReportedSizes {
    /// Notes that a file was opened. Returns the size to which the kernel's has to be raised.
    fn opened(&self, ino: u64, first: FirstSize) -> Option<u64> {
        let mut files = self.files.lock();
        let file = files.entry(ino).or_default();
        // Another program may read this file from the page cache. A guess would add zeros to its end.
        if first.is_final && file.open.as_ref().is_some_and(|open| open.raise_at.is_none()) {
            return None;
        }
        let known = first.known.filter(|size| first.last_byte.is_some() || *size <= file.answered);
        let open = file.open.get_or_insert_with(|| {
            Box::new(OpenFile {
                raise_at: None,
                opened: Instant::now(),
                copies: Vec::new(),
                exact: HashMap::new(),
            })
        });
        // A copy relies on the size that the kernel has.
        if !open.copies.is_empty() {
            return None;
        }
        (open.raise_at, open.opened) = (known.is_none().then_some(PAGE), Instant::now());
        file.has_guess |= known.is_none();
        let size = known.unwrap_or_else(|| file.answered.max(1).next_multiple_of(PAGE));
        (size > file.answered).then(|| {
            file.answered = size;
            size
        })
    }

    /// Drops the exact size that a thread has got for a file which it has closed since.
    pub(crate) fn forget_exact(&self, thread: ThreadId, ino: u64) {
        self.with_open(ino, |open| open.exact.remove(&thread));
    }

    /// Notes the answer to a look-up or to `setattr`. No program sees an unknown size in it, since the kernel asks for
    /// the attributes again.
    pub(crate) fn answer_unseen(&self, attributes: Attributes) -> Attributes {
        self.answer(if attributes.is_sized { attributes } else { Attributes { size: PAGE, ..attributes } })
    }

    /// Notes the answer to a `stat` of the thread `caller`.
    pub(super) fn answer_stat(&self, caller: ThreadId, attributes: Attributes) -> Attributes {
        if attributes.is_sized {
            self.with_open(attributes.ino, |open| {
                if open.exact.len() >= MOST_CALLERS {
                    open.exact.retain(|thread, _| thread.exists() || !thread.is_known());
                }
                open.exact.insert(caller, attributes)
            });
        }
        self.answer(attributes)
    }

    /// Lets the next estimate of a closed file be smaller than the earlier ones, since it has better evidence.
    pub(super) fn forget_guesses(&self, ino: u64) {
        if let Some(file) = self.files.lock().get_mut(&ino).filter(|file| file.open.is_none()) {
            file.answered = file.exact.unwrap_or(0);
        }
    }

    /// Whether the kernel may still have a guess for an open file.
    pub(crate) fn may_have_guess(&self, ino: u64) -> bool {
        self.files.lock().get(&ino).is_some_and(|file| file.has_guess && file.open.is_some())
    }

    pub(crate) fn note_exact_in_kernel(&self, ino: u64) {
        self.files.lock().entry(ino).and_modify(|file| file.has_guess = false);
    }

    /// Returns the last exact size that any program got.
    pub(crate) fn exact(&self, ino: u64) -> Option<u64> {
        self.files.lock().get(&ino)?.exact
    }

    /// Returns the last answer with an exact size that `caller` got while the file was open.
    pub(in crate::fs) fn last_exact(&self, caller: ThreadId, ino: u64) -> Option<Attributes> {
        self.with_open(ino, |open| open.exact.get(&caller).copied())?
    }

    /// Whether programs were told that the file ends at this position.
    pub(crate) fn is_reported_end(&self, ino: u64, position: u64) -> bool {
        self.files.lock().get(&ino).is_some_and(|file| file.exact == Some(position))
    }

    /// Keeps `text` for the next `open` by `caller`, unless an earlier one is kept. Returns the size of the kept text.
    /// Texts such as `metrics` would otherwise have another size by then.
    pub(super) fn promise(&self, caller: ThreadId, ino: u64, text: &Arc<Vec<u8>>) -> u64 {
        let mut files = self.files.lock();
        let promised = &mut files.entry(ino).or_default().promised;
        promised.take_if(|(thread, _)| *thread != caller);
        promised.get_or_insert_with(|| (caller, text.clone())).1.len() as u64
    }

    /// Returns the text that was kept for `caller`.
    pub(crate) fn take_promised(&self, caller: ThreadId, ino: u64) -> Option<Content> {
        let promised = self.files.lock().get_mut(&ino)?.promised.take_if(|(thread, _)| *thread == caller);
        promised.map(|(_, text)| Content::Bytes(text))
    }

    /// Notes an answer. A guess in it is raised to the size before, unless it says that a closed file is empty.
    fn answer(&self, mut attributes: Attributes) -> Attributes {
        let mut files = self.files.lock();
        let file = match files.entry(attributes.ino) {
            Entry::Vacant(_) if attributes.size == 0 => return attributes,
            entry => entry.or_default(),
        };
        match &file.open {
            _ if attributes.is_sized => file.exact = Some(attributes.size),
            None if attributes.size == 0 => {}
            // The file has grown since its end was found. That size is better than a guess.
            Some(open) if (open.raise_at.is_none() || !open.exact.is_empty()) && file.answered > 0 => {
                attributes.size = file.answered;
            }
            _ => attributes.size = attributes.size.max(file.answered),
        }
        file.answered = attributes.size;
        file.has_guess |= !attributes.is_sized;
        attributes
    }

    /// Notes the size to which a copy has found its file to reach. `raise_at` is `None` if that is the end. Returns the
    /// size that the kernel had.
    fn reached(&self, ino: u64, size: u64, raise_at: Option<u64>) -> u64 {
        let mut files = self.files.lock();
        let Some(KernelSize { answered, open: Some(open), .. }) = files.get_mut(&ino) else { return 0 };
        if open.raise_at.is_none() {
            return *answered;
        }
        open.raise_at = raise_at;
        std::mem::replace(answered, if raise_at.is_some() { size.max(*answered) } else { size })
    }

    /// Whether a copy may raise the file's size at any moment. The kernel takes the size in an answer to `setattr` even if it
    /// is outdated, so such a file must not be touched.
    pub(crate) fn may_be_raised(&self, ino: u64) -> bool {
        let is_copied = |open: &OpenFile| !open.copies.is_empty() || open.opened.elapsed() < COPY_BEGINS;
        self.with_open(ino, |open| open.raise_at.is_some() && is_copied(open)).unwrap_or(false)
    }

    /// Notes that a handle was closed. `opens` counts the file's other handles.
    pub(crate) fn released(&self, ino: u64, handle: u64, opens: impl FnOnce() -> u64) {
        self.with_open(ino, |open| open.copies.retain(|copy| *copy != handle));
        // Counted under the lock, since another program may be opening the file.
        if let Some(file) = self.files.lock().get_mut(&ino).filter(|_| opens() == 0) {
            file.open = None;
        }
    }

    /// Drops the entry of a closed file, unless the kernel has only forgotten some of its look-ups.
    pub(crate) fn forget(&self, ino: u64, is_known: impl FnOnce() -> bool) {
        // `is_known` runs under the lock, since another program may be looking the file up.
        if let Entry::Occupied(file) = self.files.lock().entry(ino)
            && file.get().open.is_none()
            && !is_known()
        {
            file.remove();
        }
    }

    fn with_open<T>(&self, ino: u64, work: impl FnOnce(&mut OpenFile) -> T) -> Option<T> {
        self.files.lock().get_mut(&ino)?.open.as_deref_mut().map(work)
    }

    fn report(&self, ino: u64, size: u64, last_byte: u8) {
        if let (Some(store), Some(last)) = (self.store.get(), size.checked_sub(1)) {
            store(ino, last, &[last_byte]);
        }
    }

    /// Lets `store` raise sizes in the kernel.
    pub(crate) fn raise_by(&self, store: impl Fn(u64, u64, &[u8]) + Send + Sync + 'static) {
        let _ = self.store.set(Box::new(store));
    }

    /// Reports a first size of a file that was just opened, unless its look-up has returned the real one. Returns how the kernel
    /// has to read the file.
    pub(crate) fn report_first_size(&self, call: &Call<'_>, handle: &Handle) -> ReadMode {
        let ino = handle.ino;
        match &handle.content {
            Content::RecordFile(..)
            | Content::Filtered(_)
            | Content::Merged(_)
            | Content::Dump(_)
            | Content::KeyHistory(_) => return self.raise_to(handle, self.first_size(call, handle)),
            Content::Suspects(_) | Content::Manifest(_) => {
                return self.raise_to(handle, FirstSize::default());
            }
            // An answer with the size 0 may still be on its way to another program. The kernel drops that answer only
            // if the size rises here, so each `open` reports a larger one.
            Content::Follow(_) => {
                let earlier_opens = self.follow_opens.fetch_add(1, Ordering::Relaxed);
                self.report(ino, ENDLESS_BYTES + earlier_opens + 1, 0);
            }
            // These texts never change, so the look-up has returned the right size.
            Content::Bytes(_)
                if handle.read_mode == ReadMode::Cached
                    || matches!(*handle.node, Node::Of(_, Item::Record(..))) => {}
            // This text was made for this `open`, and may be longer than the one that the look-up saw.
            Content::Bytes(bytes) => self.report(ino, bytes.len() as u64, bytes.last().copied().unwrap_or(0)),
            _ => {}
        }
        handle.read_mode
    }

    /// This ignores errors, since the program's own read reports them.
    fn first_size(&self, call: &Call<'_>, handle: &Handle) -> FirstSize {
        let size = handle.content.size(Effort::Bytes(CHEAP_BYTES)).ok().flatten();
        let known = size.map(|size| gaps::shown_size(call, &handle.node, &handle.content, size));
        let answered = self.files.lock().get(&handle.ino).map_or(0, |file| file.answered);
        let larger = known.filter(|size| *size > answered);
        let last = larger.and_then(|size| handle.content.read(call, size - 1, 1).ok());
        FirstSize { known, last_byte: last.as_ref().and_then(first_byte), is_final: !grows(&handle.node) }
    }

    fn raise_to(&self, handle: &Handle, first: FirstSize) -> ReadMode {
        let Some(size) = self.opened(handle.ino, first) else { return handle.read_mode };
        self.report(handle.ino, size, first.last_byte.unwrap_or(0));
        if first.last_byte.is_some() { handle.read_mode } else { ReadMode::Direct }
    }

    /// Reads `len` bytes at `at` for the kernel's page cache.
    pub(crate) fn read_for_page_cache(
        &self,
        file: &Copied<'_>,
        at: u64,
        len: usize,
    ) -> Result<Read, FsError> {
        self.check_estimates(file, at.saturating_add(len as u64))?;
        self.raise_size_before(file, at, len)?;
        let mut read = (file.read)(at, len, file.caller)?;
        if let (Read::Bytes(bytes), Some(before)) = (&read, at.checked_sub(1))
            && bytes.is_empty()
            && file.byte_at(before)?.is_none()
        {
            return Err(beyond_the_end());
        }
        // A read also ends early before damage, which only the next read reports, and after each generated line of a manifest.
        while let Read::Bytes(bytes) = &mut read
            && (1..len).contains(&bytes.len())
            && let Read::Bytes(more) = (file.read)(at + bytes.len() as u64, len - bytes.len(), file.caller)?
            && !more.is_empty()
        {
            more.iter().for_each(|piece| bytes.own().extend_from_slice(piece));
        }
        Ok(read)
    }

    /// Fails a copy that may stop at a low estimate. That has to happen early, since `sendfile` hides an error behind copied bytes.
    fn check_estimates(&self, file: &Copied<'_>, read_end: u64) -> Result<(), FsError> {
        let opener = &file.handle.opener;
        let has_exact_size =
            |open: &mut OpenFile| open.exact.keys().any(|thread| opener.thread.is_same_process(*thread));
        match opener.copy.get() {
            Some(copy) if self.with_open(file.handle.ino, has_exact_size) != Some(true) => {
                let copy = copy.lock().clone();
                copy.check_estimates_before(read_end.saturating_add(STEP), |at| {
                    Ok(file.byte_at(at)?.is_some())
                })
            }
            _ => Ok(()),
        }
    }

    /// Raises the size that the kernel assumes, before a read through its page cache gets there.
    ///
    /// # Errors
    /// If the next part of the file can't be read: the copy must fail rather than end there.
    fn raise_size_before(&self, file: &Copied<'_>, at: u64, len: usize) -> Result<(), FsError> {
        let (ino, handle) = (file.handle.ino, file.handle.number);
        let unfinished = self.with_open(ino, |open| {
            if !open.copies.contains(&handle) {
                open.copies.push(handle);
            }
            open.raise_at
        });
        let read_end = at.saturating_add(len as u64);
        let Some(from) = unfinished.flatten().filter(|raise_at| read_end >= *raise_at) else { return Ok(()) };
        let next = read_end.next_multiple_of(PAGE) + STEP;
        if let Some(last_byte) = file.byte_at(next - 1)? {
            // Noted first, since a look-up in between would lower the size again.
            self.reached(ino, next, Some(next));
            self.report(ino, next, last_byte);
            return Ok(());
        }
        let measured = file.handle.content.size(Effort::Bytes(CHEAP_BYTES));
        let size = file.end_behind(measured.ok().flatten().unwrap_or(from - PAGE))?;
        // Storing a byte in a page that this read has locked would never end.
        if size > read_end {
            let last_byte = file.byte_at(size - 1)?.unwrap_or(0);
            self.reached(ino, size, Some(size));
            self.report(ino, size, last_byte);
        }
        let assumed = self.reached(ino, size, None);
        // The kernel ignores a short read if another program got an estimate meanwhile. After an error in reading ahead,
        // it reads single pages again, and from now on all answers have the right size.
        if size < read_end && size < assumed && len as u64 > PAGE {
            return Err(beyond_the_end());
        }
        Ok(())
    }
}

fn beyond_the_end() -> FsError {
    FsError::Unknown { reason: "the kernel reads ahead beyond the end of a file".to_owned() }
}

/// Reads an open file: position, length, and the caller.
type ReadAt<'a> = &'a dyn Fn(u64, usize, &Caller) -> Result<Read, FsError>;

/// An open file that a program copies through the page cache.
pub(crate) struct Copied<'a> {
    pub(crate) handle: &'a Handle,
    pub(crate) caller: &'a Caller,
    pub(crate) read: ReadAt<'a>,
}

impl Copied<'_> {
    fn byte_at(&self, at: u64) -> Result<Option<u8>, FsError> {
        match (self.read)(at, 1, &self.caller.clone().detached())? {
            Read::Bytes(bytes) => Ok(first_byte(&bytes)),
            Read::Waits(..) => Ok(None),
        }
    }

    /// Returns the size of a file that has at least `at` bytes.
    fn end_behind(&self, at: u64) -> Result<u64, FsError> {
        let mut end = at;
        loop {
            match (self.read)(end, STEP as usize, &self.caller.clone().detached())? {
                Read::Bytes(bytes) if !bytes.is_empty() => end += bytes.len() as u64,
                _ => return Ok(end),
            }
        }
    }
}

fn first_byte(bytes: &ReplyBytes) -> Option<u8> {
    bytes.iter().flatten().next().copied()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::fs::open_files::opener::Opener;

    #[test]
    fn a_file_is_opened_without_its_cached_pages_if_a_zero_has_raised_its_size() {
        for (last_byte, expected) in
            [(Some(b'\n'), (ReadMode::Cached, b"\n")), (None, (ReadMode::Direct, b"\0"))]
        {
            let sizes = ReportedSizes::default();
            let stored = Arc::new(Mutex::new(Vec::new()));
            let page_cache = stored.clone();
            sizes.raise_by(move |_, _, bytes| page_cache.lock().extend_from_slice(bytes));
            let handle = Handle {
                number: 1,
                opener: Arc::new(Opener::new(ThreadId::UNKNOWN)),
                ino: 2,
                node: Arc::new(Node::Readme),
                content: Content::Bytes(Arc::default()),
                read_mode: ReadMode::Cached,
                reader: Default::default(),
                counts: Arc::default(),
            };
            let read_mode = sizes.raise_to(&handle, FirstSize { known: Some(10), last_byte, is_final: true });
            assert_eq!((read_mode, stored.lock().as_slice()), (expected.0, expected.1.as_slice()));
        }
    }
}
