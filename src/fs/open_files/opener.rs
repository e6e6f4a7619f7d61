//! The program that has opened a file.
//!
//! Some programs get other answers once they have opened a file, so the mount *watches* when they close it:
//!
//! - The `fstat` of a program with [`SizeNeed::ExactOrNone`] may fail, but its `stat` before `open` must not.
//! - `tail -F` opens its file again and again, and prints it from the start if that has failed once.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Once, OnceLock};

use parking_lot::Mutex;

use crate::caller::{Caller, ThreadId};
use crate::fs::attributes::callers::SizeNeed;
use crate::fs::attributes::cut_copies::OpenCopy;
use crate::fs::error::FsError;
use crate::fs::log_ends::program::is_named_tail;
use crate::log::gap::Gap;

/// What the mount knows of the program behind a handle. It ends with the handle.
#[derive(Debug)]
pub(crate) struct Opener {
    pub(in crate::fs) thread: ThreadId,
    is_watched: AtomicBool,
    /// Set if the program may stop reading at an estimate.
    pub(in crate::fs) copy: OnceLock<Mutex<OpenCopy>>,
    /// The name that `tail -F` has printed from this handle.
    pub(in crate::fs) followed_path: OnceLock<String>,
    /// The records that `tail -F` has missed before this handle, if that fails its reads.
    pub(in crate::fs) missed: OnceLock<Box<Gap>>,
}

impl Opener {
    pub(in crate::fs) const fn new(thread: ThreadId) -> Self {
        Self {
            thread,
            is_watched: AtomicBool::new(false),
            copy: OnceLock::new(),
            followed_path: OnceLock::new(),
            missed: OnceLock::new(),
        }
    }

    /// Watches the program if it needs that. Warns once if the mount can't see its callers.
    pub(in crate::fs) fn recognise(&self, caller: &Caller) {
        static WARNING: Once = Once::new();
        let is_watched = SizeNeed::of(caller) == SizeNeed::ExactOrNone || is_named_tail(caller);
        self.is_watched.store(is_watched, Ordering::Relaxed);
        // A program that was killed has no name any more.
        if caller.name().is_none() && caller.is_waiting() {
            WARNING.call_once(|| {
                tracing::warn!(
                    "the mount can't see the names of some programs that read it, as in a sidecar. For them, `cat`, `grep` and `tail` first \
                     measure the whole log, `wc -c` and `tar` may get estimated sizes, and `tail -F` may repeat records. Let the mount see \
                     their processes: set `shareProcessNamespace: true` in the pod, or `--pid=host` in Docker, and mount /proc without hidepid"
                );
            });
        }
    }

    /// Whether this is a watched program's thread, and it has not closed the file.
    pub(in crate::fs) fn is_watched_in(&self, thread: ThreadId) -> bool {
        self.thread == thread && self.is_watched.load(Ordering::Relaxed)
    }

    /// Whether [`Self::close`] has anything to do.
    pub(in crate::fs) fn needs_close(&self) -> bool {
        self.is_watched.load(Ordering::Relaxed) || self.copy.get().is_some()
    }

    /// Notes a `close` by the opener or by a child process. The kernel may report the release only during the program's next `open`.
    ///
    /// # Errors
    /// If the program has stopped at an estimate.
    pub(in crate::fs) fn close(&self, thread: ThreadId) -> Result<(), FsError> {
        if self.thread == thread {
            self.is_watched.store(false, Ordering::Relaxed);
        }
        self.copy.get().map_or(Ok(()), |copy| copy.lock().check_closed())
    }
}
