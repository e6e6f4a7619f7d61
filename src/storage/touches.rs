//! Uses inotify to find out which logs of a directory were written to. So a change of one log doesn't mean checking a thousand.
//!
//! inotify queues an event before the write's system call returns. [`Touches::take`] reads the queue itself, so it knows of every
//! write that ended before the call. (The thread of [`crate::storage::watch`] wakes waiting readers, but a little later.) inotify doesn't
//! report writes of other machines, writes through mappings, or writes through another directory's hard link. So all logs must also be
//! checked now and then.

use std::collections::{BTreeSet, HashMap};
use std::ffi::CStr;
use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};

use crate::format::names::{FileState, FileType, SegmentFile};
use crate::storage::watch::tells_of_changes;
use crate::units::Offset;

/// The size of the buffer for events.
const BUFFER: usize = 4096;

/// The logs that were written to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Touched {
    /// Exactly the logs with these base offsets.
    Logs(BTreeSet<Offset>),
    /// Possibly all logs.
    Any,
}

/// Collects the logs in one directory that were written to since the last call of [`Self::take`].
#[derive(Debug)]
pub(crate) struct Touches(Mutex<WatchState>);

#[derive(Debug)]
struct WatchState {
    touched: Touched,
    last_take: Instant,
    /// Whether inotify no longer reports changes: the directory is gone, or [`Touches::take`] wasn't called for a while.
    is_over: bool,
}

impl Touches {
    /// Starts to watch a directory. The first [`Self::take`] returns [`Touched::Any`]. `None` if inotify isn't available or doesn't
    /// work on this file system.
    pub(crate) fn of(directory: &Path) -> Option<Arc<Self>> {
        let queue = Queue::of_process().filter(|_| tells_of_changes(directory))?;
        let mut watched = queue.watched.lock();
        let flags = WatchFlags::MODIFY | WatchFlags::ATTRIB | WatchFlags::DELETE_SELF | WatchFlags::MOVE_SELF;
        let number = inotify::add_watch(&queue.inotify, directory, flags).ok()?;
        let state = WatchState { touched: Touched::Any, last_take: Instant::now(), is_over: false };
        let touches = Arc::new(Self(Mutex::new(state)));
        watched.entry(number).or_default().push(Arc::downgrade(&touches));
        Some(touches)
    }

    /// Returns the logs that were written to since the last call.
    pub(crate) fn take(&self) -> Touched {
        if let Some(queue) = Queue::of_process() {
            queue.take();
        }
        let mut state = self.0.lock();
        state.last_take = Instant::now();
        match state.is_over {
            true => Touched::Any,
            false => std::mem::replace(&mut state.touched, Touched::Logs(BTreeSet::new())),
        }
    }

    /// Whether inotify no longer reports changes.
    pub(crate) fn is_over(&self) -> bool {
        self.0.lock().is_over
    }

    /// Stops watching directories for which [`Self::take`] wasn't called for `idle`. Each write of a broker would cause an event for
    /// nothing.
    pub(crate) fn expire(idle: Duration) {
        let Some(queue) = Queue::of_process() else { return };
        queue.watched.lock().retain(|number, of| {
            of.retain(|touches| touches.upgrade().is_some_and(|touches| touches.is_in_use(idle)));
            if of.is_empty() {
                let _ = inotify::remove_watch(&queue.inotify, *number);
            }
            !of.is_empty()
        });
    }

    fn is_in_use(&self, idle: Duration) -> bool {
        let mut state = self.0.lock();
        state.is_over |= state.last_take.elapsed() >= idle;
        !state.is_over
    }

    fn note(&self, name: Option<&CStr>, events: ReadFlags) {
        let ends = ReadFlags::IGNORED | ReadFlags::DELETE_SELF | ReadFlags::MOVE_SELF | ReadFlags::UNMOUNT;
        let mut state = self.0.lock();
        state.is_over |= events.intersects(ends);
        let Some(name) = name else { return };
        match (name.to_str().ok().and_then(SegmentFile::parse), &mut state.touched) {
            (Some(SegmentFile { base, file_type: FileType::Log, state: FileState::Live }), touched) => {
                if let Touched::Logs(bases) = touched {
                    bases.insert(base);
                }
            }
            // Indexes and snapshots don't matter here.
            (Some(_), _) => {}
            // Logs in archives may have other names.
            (None, touched) => *touched = Touched::Any,
        }
    }
}

/// The inotify instance, and the receivers of each watch descriptor's events.
struct Queue {
    inotify: OwnedFd,
    watched: Mutex<HashMap<i32, Vec<Weak<Touches>>>>,
}

impl Queue {
    /// The instance of this process, created at the first call. `None` if that fails.
    fn of_process() -> Option<&'static Self> {
        static OF_PROCESS: OnceLock<Option<Queue>> = OnceLock::new();
        let open = || {
            let inotify = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK).ok()?;
            Some(Self { inotify, watched: Mutex::default() })
        };
        OF_PROCESS.get_or_init(open).as_ref()
    }

    /// Reads all queued events.
    fn take(&self) {
        let watched = self.watched.lock();
        let mut buffer = [MaybeUninit::uninit(); BUFFER];
        let mut reader = inotify::Reader::new(&self.inotify, &mut buffer);
        while let Ok(event) = reader.next() {
            if event.events().contains(ReadFlags::QUEUE_OVERFLOW) {
                for touches in watched.values().flatten().filter_map(Weak::upgrade) {
                    touches.0.lock().touched = Touched::Any;
                }
            }
            for touches in watched.get(&event.wd()).into_iter().flatten().filter_map(Weak::upgrade) {
                touches.note(event.file_name(), event.events());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs::{self, File};
    use std::os::unix::fs::FileExt;

    use super::*;

    fn logs(bases: &[i64]) -> Touched {
        Touched::Logs(bases.iter().map(|base| Offset(*base)).collect())
    }

    #[test]
    fn each_write_is_reported_exactly_once() {
        let directory = tempfile::tempdir().unwrap();
        let name = |base: u8, suffix: &str| directory.path().join(format!("{base:020}.{suffix}"));
        for base in [1, 2] {
            fs::write(name(base, "log"), "before").unwrap();
        }
        let touches = Touches::of(directory.path()).unwrap();
        assert_eq!(touches.take(), Touched::Any, "nothing is known of what came before");
        assert_eq!(touches.take(), logs(&[]));
        for round in 0..1000 {
            File::options().write(true).open(name(2, "log")).unwrap().write_all_at(b"x", 3).unwrap();
            fs::write(name(2, "index"), "y").unwrap();
            assert_eq!(touches.take(), logs(&[2]), "round {round}");
            assert_eq!(touches.take(), logs(&[]));
        }
        File::options().write(true).open(name(1, "log")).unwrap().set_len(2).unwrap();
        assert_eq!(touches.take(), logs(&[1]));
        fs::write(directory.path().join("00000000000000000001-AbC.log"), "z").unwrap();
        assert_eq!(touches.take(), Touched::Any, "this may be a log, too");
    }

    #[test]
    fn any_log_may_have_changed_after_the_watch_has_ended() {
        let directory = tempfile::tempdir().unwrap();
        let touches = Touches::of(directory.path()).unwrap();
        touches.take();
        touches.is_in_use(Duration::ZERO);
        assert_eq!((touches.take(), touches.is_over()), (Touched::Any, true));
        let touches = Touches::of(directory.path()).unwrap();
        touches.take();
        let (other, path) = (tempfile::tempdir().unwrap(), directory.keep());
        fs::rename(&path, other.path().join("elsewhere")).unwrap();
        assert_eq!((touches.take(), touches.is_over()), (Touched::Any, true));
    }
}
