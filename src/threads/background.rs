//! The pool of threads for work in the background.
//!
//! A system call on a dead network file system can't be interrupted. So each kind of work has one queue for each source, and each
//! queue has its own threads. A source that hangs delays only its own work. Threads start with the first work, and end when nothing
//! is left to do. They go on after a panic.

use std::collections::{BTreeMap, VecDeque};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

use crate::threads::sys::lower_io_priority;

/// A thread that needs longer for one task is probably waiting for its disk.
const STUCK_AFTER: Duration = Duration::from_secs(1);

/// A kind of work, and the threads that each source gets for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Kind {
    /// The name of the threads.
    pub(crate) name: &'static str,
    pub(crate) threads: usize,
    /// How many more threads may start in the place of stuck ones.
    pub(crate) spare_threads: usize,
    /// How long a thread waits for more work before it ends.
    pub(crate) linger: Duration,
    /// Idle I/O priority keeps the work from slowing down a broker on the same disk.
    pub(crate) has_idle_priority: bool,
}

/// The work of one kind for one source.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Queue {
    /// A hash. Two sources with the same hash would only share their threads.
    source: u64,
    kind: Kind,
}

type Work = Box<dyn FnOnce() + Send>;

/// A queue that has threads.
struct Running {
    /// Each task with the hash of its label.
    waiting: VecDeque<(u64, Work)>,
    added: Arc<Condvar>,
    threads: usize,
    /// When each busy thread began its task.
    begun: Vec<Instant>,
    /// When a thread last began a task, or reported progress.
    progress: Instant,
}

static RUNNING: Mutex<BTreeMap<Queue, Running>> = Mutex::new(BTreeMap::new());

impl Kind {
    /// One thread for each source, which does the tasks in their order.
    pub(crate) const fn serial(name: &'static str) -> Self {
        Self { name, threads: 1, spare_threads: 0, linger: Duration::ZERO, has_idle_priority: false }
    }

    /// Returns the queue of a source. Any value that tells the source from others will do.
    pub(crate) fn queue(self, source: impl Hash) -> Queue {
        Queue { source: hash(source), kind: self }
    }
}

impl Queue {
    /// Queues `work`. If no thread can be started, the caller does it.
    pub(crate) fn run(self, work: impl FnOnce() + Send + 'static) {
        if let Err(work) = self.add(0, Box::new(work)) {
            tracing::warn!("could not start the thread `{}`", self.kind.name);
            perform(work);
        }
    }

    /// Queues `work`, and returns whether there is a thread for it. [`Self::help`] finds the task by its label.
    pub(crate) fn try_run(self, label: impl Hash, work: impl FnOnce() + Send + 'static) -> bool {
        self.add(hash(label), Box::new(work)).is_ok()
    }

    /// Does the next task with this label in the calling thread. Returns whether there was one.
    pub(crate) fn help(self, label: impl Hash) -> bool {
        let label = hash(label);
        let task = RUNNING.lock().get_mut(&self).and_then(|running| {
            running.waiting.remove(running.waiting.iter().position(|(other, _)| *other == label)?)
        });
        task.map(|(_, work)| perform(work)).is_some()
    }

    /// Reports that a long task doesn't hang.
    pub(super) fn note_progress(self) {
        RUNNING.lock().entry(self).and_modify(|running| running.progress = Instant::now());
    }

    /// Whether the queue has work, but has made no progress for this long.
    pub(super) fn is_silent_for(self, patience: Duration) -> bool {
        RUNNING.lock().get(&self).is_some_and(|running| running.progress.elapsed() >= patience)
    }

    /// Returns the work if the queue has no thread, and none can be started.
    fn add(self, label: u64, work: Work) -> Result<(), Work> {
        let mut all = RUNNING.lock();
        let running = all.entry(self).or_insert_with(|| Running {
            waiting: VecDeque::new(),
            added: Arc::default(),
            threads: 0,
            begun: Vec::new(),
            progress: Instant::now(),
        });
        let stuck = running.begun.iter().filter(|begun| begun.elapsed() > STUCK_AFTER).count();
        let are_all_needed = running.begun.len() + running.waiting.len() >= running.threads;
        if are_all_needed && running.threads < self.kind.threads + stuck.min(self.kind.spare_threads) {
            let started = std::thread::Builder::new().name(self.kind.name.into()).spawn(move || self.serve());
            running.threads += usize::from(started.is_ok());
        }
        if running.threads == 0 {
            all.remove(&self);
            return Err(work);
        }
        running.waiting.push_back((label, work));
        running.added.notify_one();
        Ok(())
    }

    fn serve(self) {
        if self.kind.has_idle_priority {
            lower_io_priority();
        }
        let mut last_begun = None;
        while let Some((work, begun)) = self.next(last_begun) {
            perform(work);
            last_begun = Some(begun);
        }
    }

    /// Ends the task that began at `last_begun`, and begins the next one. `None` ends the thread.
    fn next(self, last_begun: Option<Instant>) -> Option<(Work, Instant)> {
        let mut all = RUNNING.lock();
        let running = all.get_mut(&self)?;
        let own = running.begun.iter().position(|begun| Some(*begun) == last_begun);
        own.map(|own| running.begun.swap_remove(own));
        let (added, until) = (running.added.clone(), Instant::now() + self.kind.linger);
        loop {
            let (running, now) = (all.get_mut(&self)?, Instant::now());
            if let Some((_, work)) = running.waiting.pop_front() {
                running.progress = now;
                running.begun.push(now);
                return Some((work, now));
            }
            if now >= until {
                running.threads -= 1;
                if running.threads == 0 {
                    all.remove(&self);
                }
                return None;
            }
            added.wait_until(&mut all, until);
        }
    }
}

fn perform(work: Work) {
    // The panic hook has logged the panic. It must not reach a thread that helps while it serves a request.
    let _ = catch_unwind(AssertUnwindSafe(work));
}

fn hash(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(value)
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{Sender, channel};

    use super::*;

    /// Only guards against hanging.
    const LONG: Duration = Duration::from_secs(60);

    /// Keeps one thread of the queue busy until the result is dropped.
    fn block(queue: Queue) -> Sender<()> {
        let ((release, released), (begin, begun)) = (channel(), channel());
        queue.run(move || {
            begin.send(()).unwrap();
            let _ = released.recv();
        });
        begun.recv_timeout(LONG).unwrap();
        release
    }

    #[test]
    fn a_caller_helps_only_with_the_tasks_of_its_label() {
        let queue = Kind::serial("help").queue(0);
        let (release, (sender, done)) = (block(queue), channel());
        for label in [1, 2] {
            let sender = sender.clone();
            assert!(queue.try_run(label, move || sender.send(label).unwrap()));
        }
        assert!(queue.help(2) && !queue.help(2));
        assert_eq!(done.try_iter().collect::<Vec<_>>(), [2]);
        drop(release);
        assert_eq!(done.recv_timeout(LONG), Ok(1));
    }

    #[test]
    fn a_spare_thread_takes_the_place_of_a_stuck_one() {
        let queue = Kind { spare_threads: 1, ..Kind::serial("spare") }.queue(0);
        let _stuck = block(queue);
        RUNNING.lock().get_mut(&queue).unwrap().begun[0] -= 2 * STUCK_AFTER;
        let _spare = block(queue);
        RUNNING.lock().get_mut(&queue).unwrap().begun[1] -= 2 * STUCK_AFTER;
        queue.run(|| {});
        assert_eq!(RUNNING.lock()[&queue].threads, 2, "the number of spare threads is limited");
    }
}
