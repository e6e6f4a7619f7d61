//! Notices changes in the directories of a source. One inotify instance and one thread watch all of them.
//!
//! A change is only a hint to look again: watchers learn that something has changed, but not what. inotify doesn't report changes by
//! other machines (NFS, SMB), and misses some below an overlay. On these file systems, and if a watch can't be created, a directory
//! counts as changed every `POLL_INTERVAL`. On others it does so every `FALLBACK_INTERVAL`, in case a hint gets lost. Nothing runs while no
//! directory is watched.

use std::collections::{HashMap, HashSet};
use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustix::event::{EventfdFlags, PollFd, PollFlags, Timespec, eventfd, poll};
use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};

use crate::storage::files::remote::FileSystem;
use crate::threads::signal::Signal;

/// How often a directory counts as changed if inotify isn't reliable there.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How often a directory counts as changed if inotify is reliable there.
const FALLBACK_INTERVAL: Duration = Duration::from_secs(5);
/// How long to wait for more events after the first one of a burst. inotify merges equal events in its queue.
const GATHER: Duration = Duration::from_millis(1);
/// The size of the buffer for events.
const BUFFER: usize = 16 * 1024;

/// Watches directories and files.
#[derive(Debug)]
pub struct Watch {
    shared: Arc<Shared>,
}

/// A directory or file that is watched until this is dropped.
#[derive(Debug)]
pub struct Watched {
    path: PathBuf,
    changes: AtomicU64,
    /// Whether it was moved or removed. Its path may then lead to another one.
    is_gone: AtomicBool,
    /// The inotify watch descriptor. `None` if inotify doesn't watch it, so that it counts as changed regularly.
    number: Option<i32>,
    shared: Weak<Shared>,
}

#[derive(Debug)]
struct Shared {
    signal: Arc<Signal>,
    state: Mutex<WatchState>,
}

#[derive(Debug, Default)]
struct WatchState {
    kernel: Option<Arc<EventSource>>,
    has_thread: bool,
    closed: bool,
    by_path: HashMap<PathBuf, Weak<Watched>>,
    /// The paths that inotify doesn't watch.
    polled: HashSet<PathBuf>,
    /// By inotify watch descriptor. One directory may be watched under several paths.
    by_number: HashMap<i32, Vec<Weak<Watched>>>,
    has_logged_failure: bool,
}

/// The inotify instance, and an eventfd that wakes the thread.
#[derive(Debug)]
struct EventSource {
    inotify: Option<OwnedFd>,
    wake: OwnedFd,
}

impl Watched {
    fn new(path: PathBuf, number: Option<i32>, shared: &Arc<Shared>) -> Arc<Self> {
        let (changes, is_gone) = (AtomicU64::new(0), AtomicBool::new(false));
        Arc::new(Self { path, changes, is_gone, number, shared: Arc::downgrade(shared) })
    }

    /// The number of changes so far. Get it before you check the directory, so that a change in between is not missed.
    pub fn changes(&self) -> u64 {
        self.changes.load(Ordering::Acquire)
    }

    /// The total number of changes in several directories.
    pub fn changes_of(all: &[Arc<Self>]) -> u64 {
        all.iter().fold(0, |sum, watched| sum.wrapping_add(watched.changes()))
    }

    /// Reports a change to all waiting threads. Sources that learn of changes without inotify call this.
    pub fn raise(&self) {
        self.changed();
        if let Some(shared) = self.shared.upgrade() {
            shared.signal.raise();
        }
    }

    fn changed(&self) {
        self.changes.fetch_add(1, Ordering::AcqRel);
    }
}

impl Drop for Watched {
    fn drop(&mut self) {
        let Some(shared) = self.shared.upgrade() else { return };
        let mut state = shared.state.lock();
        // The path may already be watched again.
        if state.by_path.get(&self.path).is_some_and(|watched| watched.strong_count() == 0) {
            state.by_path.remove(&self.path);
            state.polled.remove(&self.path);
        }
        let Some(number) = self.number else { return };
        let Some(same) = state.by_number.get_mut(&number) else { return };
        same.retain(|watched| watched.strong_count() > 0);
        if same.is_empty() {
            state.by_number.remove(&number);
            if let Some(inotify) = state.kernel.as_ref().and_then(|kernel| kernel.inotify.as_ref()) {
                let _ = inotify::remove_watch(inotify, number);
            }
        }
    }
}

impl Watch {
    /// Raises `signal` at each change. Doesn't open anything before the first directory is watched.
    pub fn new(signal: Arc<Signal>) -> Self {
        Self { shared: Arc::new(Shared { signal, state: Mutex::default() }) }
    }

    /// Watches a directory or a file. Blocks if its file system doesn't answer.
    pub fn watch(&self, path: &Path) -> Arc<Watched> {
        let existing = self.shared.state.lock().existing(path);
        if let Some(existing) = existing.filter(|existing| !existing.is_gone.load(Ordering::Acquire)) {
            return existing;
        }
        // Without the lock, since a file system that hangs must not block other callers.
        self.add(path, tells_of_changes(path))
    }

    /// Watches a directory without accessing its file system, which may hang.
    pub fn watch_remote(&self, path: &Path) -> Arc<Watched> {
        self.add(path, false)
    }

    /// Creates a watch that belongs to no directory. Its source calls [`Watched::raise`] at each change.
    pub fn reported_by_source(&self) -> Arc<Watched> {
        Watched::new(PathBuf::new(), None, &self.shared)
    }

    fn add(&self, path: &Path, tells_of_changes: bool) -> Arc<Watched> {
        let shared = &self.shared;
        // Declared before the lock guard, so that it is dropped after it: dropping the last reference takes the lock.
        let existing;
        let mut state = shared.state.lock();
        existing = state.existing(path);
        if let Some(existing) = existing.as_ref().filter(|existing| !existing.is_gone.load(Ordering::Acquire))
        {
            return existing.clone();
        }
        state.begin(shared);
        let number = if tells_of_changes { state.add(path) } else { None };
        let watched = Watched::new(path.to_owned(), number, shared);
        state.by_path.insert(path.to_owned(), Arc::downgrade(&watched));
        if let Some(number) = number {
            state.by_number.entry(number).or_default().push(Arc::downgrade(&watched));
            state.polled.remove(path);
        } else {
            state.polled.insert(path.to_owned());
        }
        // The thread's time limit depends on whether anything is watched, and on whether anything is polled.
        if state.by_path.len() == 1 || number.is_none() && state.polled.len() == 1 {
            state.wake();
        }
        watched
    }

    /// The number of watched directories and files.
    pub fn count(&self) -> usize {
        self.shared.state.lock().by_path.len()
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        let mut state = self.shared.state.lock();
        state.closed = true;
        state.wake();
    }
}

impl WatchState {
    /// Creates the inotify instance and the thread, if there is none yet.
    fn begin(&mut self, shared: &Arc<Shared>) {
        if self.has_thread {
            return;
        }
        let Ok(wake) = eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK) else { return };
        let inotify = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK);
        if let Err(error) = &inotify {
            tracing::warn!(%error, "inotify is not available: changes are noticed up to {} ms late", POLL_INTERVAL.as_millis());
        }
        let kernel = Arc::new(EventSource { inotify: inotify.ok(), wake });
        self.kernel = Some(kernel.clone());
        let shared = shared.clone();
        let spawned = std::thread::Builder::new().name("watch".into()).spawn(move || shared.run(&kernel));
        self.has_thread = spawned.is_ok();
    }

    /// Returns the watched directory at `path`, which may have been removed. Don't drop the result while holding the lock.
    fn existing(&self, path: &Path) -> Option<Arc<Watched>> {
        self.by_path.get(path).and_then(Weak::upgrade)
    }

    /// Adds an inotify watch for `path`, and returns its descriptor. `None` if that fails.
    fn add(&mut self, path: &Path) -> Option<i32> {
        let inotify = self.kernel.as_ref()?.inotify.as_ref()?;
        let flags = WatchFlags::MODIFY
            | WatchFlags::ATTRIB
            | WatchFlags::CREATE
            | WatchFlags::MOVE
            | WatchFlags::DELETE
            | WatchFlags::DELETE_SELF
            | WatchFlags::MOVE_SELF;
        match inotify::add_watch(inotify, path, flags) {
            Ok(number) => Some(number),
            Err(error) => {
                if !self.has_logged_failure {
                    self.has_logged_failure = true;
                    let hint =
                        if error == rustix::io::Errno::NOSPC { " (fs.inotify.max_user_watches)" } else { "" };
                    tracing::info!(path = %path.display(), %error, "no inotify watch{hint}: changes are noticed a little later");
                }
                None
            }
        }
    }

    fn wake(&self) {
        if let Some(kernel) = &self.kernel {
            #[expect(clippy::host_endian_bytes, reason = "eventfd counts in the machine's order")]
            let _ = rustix::io::write(&kernel.wake, &1u64.to_ne_bytes());
        }
    }

    /// All watched directories. Don't drop the result while holding the lock, since dropping the last reference takes it.
    fn all(&self) -> Vec<Arc<Watched>> {
        self.by_path.values().filter_map(Weak::upgrade).collect()
    }
}

impl Shared {
    fn run(&self, kernel: &EventSource) {
        let mut buffer = [MaybeUninit::uninit(); BUFFER];
        let (mut last_poll, mut last_fallback) = (Instant::now(), Instant::now());
        while let Some(limit) = self.limit(last_poll, last_fallback) {
            let had_events = kernel.wait(limit);
            if had_events {
                // Report the first event at once. Those that follow in a burst can wait.
                if self.take_events(kernel, &mut buffer) {
                    self.signal.raise();
                }
                std::thread::sleep(GATHER);
            }
            let unreliable = last_poll.elapsed() >= POLL_INTERVAL;
            let everything = last_fallback.elapsed() >= FALLBACK_INTERVAL;
            if unreliable && self.look(|watched| watched.number.is_none() || everything) {
                self.signal.raise();
            }
            last_poll = if unreliable { Instant::now() } else { last_poll };
            last_fallback = if everything { Instant::now() } else { last_fallback };
        }
    }

    /// How long to wait for events. The inner `None` means forever, because nothing is watched. The outer `None` ends the thread.
    fn limit(&self, last_poll: Instant, last_fallback: Instant) -> Option<Option<Duration>> {
        let state = self.state.lock();
        if state.closed {
            return None;
        }
        let unreliable = !state.polled.is_empty();
        let any = !state.by_path.is_empty();
        let left = |every: Duration, last: Instant| every.saturating_sub(last.elapsed());
        Some(match (unreliable, any) {
            (true, _) => Some(left(POLL_INTERVAL, last_poll)),
            (false, true) => Some(left(FALLBACK_INTERVAL, last_fallback)),
            (false, false) => None,
        })
    }

    /// Counts the directories for which `which` returns true as changed. Returns whether there are any.
    fn look(&self, which: impl Fn(&Watched) -> bool) -> bool {
        let all = self.state.lock().all();
        let mut any = false;
        for watched in all.iter().filter(|watched| which(watched)) {
            watched.changed();
            any = true;
        }
        any
    }

    /// Reads queued events. Returns whether any is about a watched directory.
    fn take_events(&self, kernel: &EventSource, buffer: &mut [MaybeUninit<u8>]) -> bool {
        let Some(inotify) = &kernel.inotify else { return false };
        let mut reader = inotify::Reader::new(inotify, buffer);
        let mut any = false;
        // Read at most one buffer, so that a busy directory doesn't keep the thread here.
        while let Ok(event) = reader.next() {
            any |= self.take_event(event.wd(), event.events());
            if reader.is_buffer_empty() {
                break;
            }
        }
        any
    }

    fn take_event(&self, number: i32, events: ReadFlags) -> bool {
        if events.contains(ReadFlags::QUEUE_OVERFLOW) {
            return self.look(|_| true);
        }
        let ends = ReadFlags::IGNORED | ReadFlags::DELETE_SELF | ReadFlags::MOVE_SELF | ReadFlags::UNMOUNT;
        let mut state = self.state.lock();
        let watched: Vec<_> =
            state.by_number.get(&number).into_iter().flatten().filter_map(Weak::upgrade).collect();
        if events.contains(ReadFlags::IGNORED) {
            state.by_number.remove(&number);
        }
        drop(state);
        for watched in &watched {
            if events.intersects(ends) {
                watched.is_gone.store(true, Ordering::Release);
            }
            watched.changed();
        }
        !watched.is_empty()
    }
}

impl EventSource {
    /// Waits for events, until `limit` is over or the thread is woken. Returns whether there are events.
    fn wait(&self, limit: Option<Duration>) -> bool {
        let limit = limit.and_then(|limit| Timespec::try_from(limit).ok());
        let wake = PollFd::new(&self.wake, PollFlags::IN);
        let Some(inotify) = &self.inotify else {
            let _ = poll(&mut [wake], limit.as_ref());
            self.reset_wake();
            return false;
        };
        let mut both = [wake, PollFd::new(inotify, PollFlags::IN)];
        if poll(&mut both, limit.as_ref()).is_err() {
            return false;
        }
        let has_events = both.get(1).is_some_and(|inotify| inotify.revents().contains(PollFlags::IN));
        self.reset_wake();
        has_events
    }

    /// Resets the eventfd after it has woken the thread.
    fn reset_wake(&self) {
        let _ = rustix::io::read(&self.wake, &mut [0; 8]);
    }
}

/// Whether inotify reports all writes to `path`. It misses writes by other machines, and some below an overlay.
pub(in crate::storage) fn tells_of_changes(path: &Path) -> bool {
    FileSystem::of(path) == FileSystem::Local
}
