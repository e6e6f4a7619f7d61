//! The files of those programs that get other answers once they have opened a file.
//!
//! - The `fstat` of a program with [`SizeNeed::ExactOrNone`] may fail, but its `stat` before `open` must not.
//! - `tail -F` opens its file again and again, and prints it from the start if that has failed once.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;

use crate::fs::attributes::callers::{SizeNeed, name_of};
use crate::fs::log_ends::program::is_named_tail;

#[derive(Debug, Default)]
pub(crate) struct Openers {
    /// By the number of the handle.
    handles: Mutex<BTreeMap<u64, Opener>>,
    has_warned: AtomicBool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Opener {
    thread: u32,
    ino: u64,
}

impl Openers {
    /// Notes a new handle of a caller that still waits for it. Warns once if the mount can't see its callers.
    pub(in crate::fs) fn opened(&self, thread: u32, ino: u64, handle: u64) {
        match name_of(thread) {
            Some(name)
                if SizeNeed::of_named(thread, &name) == SizeNeed::ExactOrNone || is_named_tail(thread) =>
            {
                self.handles.lock().insert(handle, Opener { thread, ino });
            }
            None if !self.has_warned.swap(true, Ordering::Relaxed) => tracing::warn!(
                "the mount can't see the names of some programs that read it, as in a sidecar. For them, `cat`, `grep` and `tail` first \
                 measure the whole log, `wc -c` and `tar` may get estimated sizes, and `tail -F` may repeat records. Let the mount see \
                 their processes: set `shareProcessNamespace: true` in the pod, or `--pid=host` in Docker, and mount /proc without hidepid"
            ),
            _ => {}
        }
    }

    pub(crate) fn watches(&self, handle: u64) -> bool {
        self.handles.lock().contains_key(&handle)
    }

    pub(in crate::fs) fn has_open(&self, thread: u32, ino: u64) -> bool {
        self.handles.lock().values().any(|opener| *opener == Opener { thread, ino })
    }

    /// Returns the handles of a thread, the oldest first.
    pub(in crate::fs) fn handles_of(&self, thread: u32) -> Vec<u64> {
        self.handles
            .lock()
            .iter()
            .filter(|(_, opener)| opener.thread == thread)
            .map(|(handle, _)| *handle)
            .collect()
    }

    /// Notes a `close`, unless it is that of a child process. The kernel may report the release only during the program's next `open`.
    pub(crate) fn closed(&self, thread: u32, handle: u64) {
        if self.handles.lock().get(&handle).is_some_and(|opener| opener.thread == thread) {
            self.released(handle);
        }
    }

    pub(in crate::fs) fn released(&self, handle: u64) {
        self.handles.lock().remove(&handle);
    }
}
