//! Chooses the threads that serve requests, so that a source that hangs doesn't block requests to other
//! sources.
//!
//! Normally the thread that reads a request from the kernel also serves it, which is fastest. But a thread
//! that waits for a dead disk can't be interrupted. If all threads waited, the whole mount would hang. So the
//! last [`RESERVED`] request threads never access a source. They pass such requests to spare threads, which
//! are started when needed.
//!
//! | limit | effect |
//! |---|---|
//! | [`MAX_THREADS_PER_SOURCE`] spare threads serve one data directory | its other requests wait in a queue |
//! | that directory has answered no request for [`SILENCE_TIMEOUT`] | the queued requests and new ones get `EIO` |
//! | [`MAX_SPARE_THREADS`] spare threads are busy | requests that need another thread get `EIO` |

use std::collections::{HashMap, VecDeque};
use std::fmt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

/// The number of request threads that never access a source.
pub(super) const RESERVED: usize = 2;
/// The largest number of spare threads.
const MAX_SPARE_THREADS: usize = 240;
/// The largest number of spare threads that serve one data directory.
const MAX_THREADS_PER_SOURCE: usize = MAX_SPARE_THREADS / 2;
/// If a data directory answers no request for this time, its waiting requests fail until it answers again.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(10);
/// An idle spare thread ends after this time.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// A data directory. `None` is for requests that don't belong to a single one.
pub(super) type SourceName = Option<Arc<Path>>;

/// A request to serve. If it is dropped without a call, the answer is `EIO`.
type Work = Box<dyn FnOnce() + Send>;

/// Called when the waiting requests of a data directory fail.
type OnSilence = Box<dyn Fn(&SourceName) + Send + Sync>;

/// Decides which thread serves a request.
#[derive(Debug)]
pub(super) struct Threads {
    /// The number of request threads that may still start a request which accesses a source.
    free: AtomicUsize,
    spare: Arc<Spare>,
}

#[derive(Default)]
struct Spare {
    state: Mutex<SpareState>,
    added: Condvar,
    /// Called when the waiting requests of a data directory fail.
    on_silence: Option<OnSilence>,
}

#[derive(Default)]
struct SpareState {
    ready: VecDeque<(SourceName, Work)>,
    sources: HashMap<SourceName, SourceLoad>,
    threads: usize,
    idle: usize,
}

/// The requests of one data directory that spare threads serve.
struct SourceLoad {
    served: usize,
    waiting: VecDeque<Work>,
    /// Whether a thread watches for silence while requests wait.
    is_watched: bool,
    /// The time of the last finished request, or of the first request if none has finished.
    answered: Instant,
}

impl Threads {
    /// Creates the pool for `request_threads` threads that read requests from the kernel. `on_silence` is
    /// called for each data directory whose waiting requests fail.
    pub(super) fn new(
        request_threads: usize,
        on_silence: impl Fn(&SourceName) + Send + Sync + 'static,
    ) -> Self {
        let spare = Spare { on_silence: Some(Box::new(on_silence)), ..Spare::default() };
        let free = AtomicUsize::new(request_threads.saturating_sub(RESERVED));
        Self { free, spare: Arc::new(spare) }
    }

    /// Permits this request thread to access a source, until the result is dropped. Returns `None` if the
    /// thread must stay free to read requests. Then use [`Self::serve_on_spare_thread`].
    pub(super) fn take(&self) -> Option<Busy<'_>> {
        let take = |free: usize| free.checked_sub(1);
        let taken = self.free.try_update(Ordering::Relaxed, Ordering::Relaxed, take);
        taken.is_ok().then(|| Busy(&self.free))
    }

    /// Runs `work` on a spare thread. `source` is the data directory that it accesses.
    pub(super) fn serve_on_spare_thread(&self, source: SourceName, work: impl FnOnce() + Send + 'static) {
        self.spare.enqueue(source, Box::new(work));
    }
}

/// Marks a request thread as busy, until this is dropped.
pub(super) struct Busy<'a>(&'a AtomicUsize);

impl Drop for Busy<'_> {
    fn drop(&mut self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

impl Spare {
    fn enqueue(self: &Arc<Self>, source: SourceName, work: Work) {
        let mut state = self.state.lock();
        if let Some(load) =
            state.sources.get_mut(&source).filter(|load| load.served >= MAX_THREADS_PER_SOURCE)
        {
            if load.is_silent() {
                drop(state);
                return drop(work);
            }
            load.waiting.push_back(work);
            if !std::mem::replace(&mut load.is_watched, true) {
                self.watch_for_silence(source);
            }
            return;
        }
        if state.idle <= state.ready.len() {
            if state.threads >= MAX_SPARE_THREADS || !self.start_thread() {
                drop(state);
                return drop(work);
            }
            state.threads += 1;
        }
        state.sources.entry(source.clone()).or_insert_with(SourceLoad::new).served += 1;
        state.ready.push_back((source, work));
        self.added.notify_one();
    }

    fn start_thread(self: &Arc<Self>) -> bool {
        let spare = self.clone();
        let started = thread::Builder::new().name("request".into()).spawn(move || spare.work());
        if let Err(error) = &started {
            tracing::warn!(%error, "can't start a thread for a request");
        }
        started.is_ok()
    }

    fn work(&self) {
        let mut state = self.state.lock();
        loop {
            if let Some((source, work)) = state.ready.pop_front() {
                drop(state);
                // This can't panic: panics are caught around each call of the file system.
                work();
                state = self.state.lock();
                if let Some(next) = state.end(&source) {
                    state.ready.push_back((source, next));
                }
                continue;
            }
            state.idle += 1;
            let is_over = self.added.wait_for(&mut state, IDLE_TIMEOUT).timed_out();
            state.idle -= 1;
            if is_over && state.ready.is_empty() {
                state.threads -= 1;
                return;
            }
        }
    }

    /// Starts a thread that waits until the data directory has answered no request for [`SILENCE_TIMEOUT`].
    /// Then its waiting requests fail.
    fn watch_for_silence(self: &Arc<Self>, source: SourceName) {
        let spare = self.clone();
        let body = move || {
            loop {
                let mut state = spare.state.lock();
                let Some(load) = state.sources.get_mut(&source) else { return };
                load.is_watched = !load.waiting.is_empty();
                if !load.is_watched {
                    return;
                }
                if load.is_silent() {
                    load.is_watched = false;
                    let given_up = std::mem::take(&mut load.waiting);
                    drop(state);
                    if let Some(on_silence) = &spare.on_silence {
                        on_silence(&source);
                    }
                    return drop(given_up);
                }
                let left = SILENCE_TIMEOUT.saturating_sub(load.answered.elapsed());
                drop(state);
                thread::sleep(left.max(Duration::from_millis(1)));
            }
        };
        if let Err(error) = thread::Builder::new().name("silence".into()).spawn(body) {
            tracing::warn!(%error, "can't start a thread, so requests to a source that hangs won't time out");
        }
    }
}

impl SpareState {
    /// Must be called when a request of `source` has finished. Returns a waiting request that now takes its
    /// thread.
    fn end(&mut self, source: &SourceName) -> Option<Work> {
        let load = self.sources.get_mut(source)?;
        load.answered = Instant::now();
        let next = load.waiting.pop_front();
        if next.is_none() {
            load.served -= 1;
            if load.served == 0 {
                self.sources.remove(source);
            }
        }
        next
    }
}

impl SourceLoad {
    fn new() -> Self {
        Self { served: 0, waiting: VecDeque::new(), is_watched: false, answered: Instant::now() }
    }

    fn is_silent(&self) -> bool {
        self.answered.elapsed() >= SILENCE_TIMEOUT
    }
}

impl fmt::Debug for Spare {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = self.state.lock();
        f.debug_struct("Spare")
            .field("threads", &state.threads)
            .field("idle", &state.idle)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    const LONG: Duration = Duration::from_secs(20);

    #[test]
    fn a_dead_source_blocks_no_requests_of_others() {
        let threads = Threads::new(RESERVED, |_| {});
        assert!(threads.take().is_none(), "all request threads are reserved");
        let dead: SourceName = Some(Path::new("/dead").into());
        let (release, released) = mpsc::channel::<()>();
        let released = Arc::new(Mutex::new(released));
        let (done, ended) = mpsc::channel();
        for _ in 0..MAX_SPARE_THREADS {
            let (released, done) = (released.clone(), done.clone());
            threads.serve_on_spare_thread(dead.clone(), move || {
                let _ = released.lock().recv();
                done.send("dead").unwrap();
            });
        }
        assert_eq!(threads.spare.state.lock().threads, MAX_THREADS_PER_SOURCE);
        let sound = done.clone();
        threads.serve_on_spare_thread(Some(Path::new("/sound").into()), move || sound.send("sound").unwrap());
        assert_eq!(ended.recv_timeout(LONG), Ok("sound"));
        // When the source answers again, the requests in its queue are served too.
        drop(release);
        for _ in 0..MAX_SPARE_THREADS {
            assert_eq!(ended.recv_timeout(LONG), Ok("dead"));
        }
    }
}
