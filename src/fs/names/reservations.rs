//! Keeps a name on one file from a program's `stat` to its `open`.
//!
//! `cp` refuses a file whose inode changes between the two, and `tar` relies on the size that it got first. But `table` or `last-1h`
//! stand for another file whenever the log grows or the clock moves. The kernel's cache of names can't help: it is shared by all
//! programs, and it expires while a `stat` waits for the source. So each thread gets its own, and only its idle time counts.

use std::collections::{HashMap, VecDeque};
use std::ffi::{OsStr, OsString};
use std::time::Instant;

use parking_lot::Mutex;

use crate::caller::{Caller, ThreadId};
use crate::fs::attributes::caching::NAME_TTL;
use crate::fs::names::copiers::{COPIER_PAUSE, is_copier};
use crate::fs::names::node::Node;

/// A program may look at a few files before it opens them, as `diff` does.
const NAMES_OF_THREAD: usize = 4;

/// The files that each thread is about to open. Programs that the mount can't see share one id.
#[derive(Debug, Default)]
pub(crate) struct Reservations(Mutex<HashMap<ThreadId, VecDeque<Reservation>>>);

#[derive(Debug)]
struct Reservation {
    /// The inode of the directory, and the name. `None` if the kernel had the name in its cache.
    name: Option<(u64, OsString)>,
    node: Node,
    until: Instant,
    /// The number of the thread's requests for the node that are running. The time stands still meanwhile.
    requests: usize,
}

/// Keeps a reservation from expiring until it is dropped.
#[derive(Debug)]
#[must_use]
pub(crate) struct RunningRequest<'a> {
    reservations: &'a Reservations,
    thread: ThreadId,
    node: Node,
    began: Instant,
}

impl Reservation {
    fn holds(&self) -> bool {
        self.requests > 0 || Instant::now() < self.until
    }

    fn is_for(&self, parent: u64, name: &OsStr) -> bool {
        self.name.as_ref().is_some_and(|own| own.0 == parent && own.1 == name)
    }
}

impl Reservations {
    /// Returns the node that a thread has just got for a name.
    pub(crate) fn node_of(&self, thread: ThreadId, parent: u64, name: &OsStr) -> Option<Node> {
        let all = self.0.lock();
        let found = all.get(&thread)?.iter().find(|own| own.holds() && own.is_for(parent, name));
        found.map(|own| own.node.clone())
    }

    /// Reserves a node under a name, and returns it. If another look-up of the thread has been quicker, returns the node of that one.
    pub(crate) fn reserve(&self, caller: &Caller, name: Option<(u64, &OsStr)>, node: Node) -> Node {
        let until = Instant::now() + if is_copier(caller) { COPIER_PAUSE } else { NAME_TTL };
        let mut all = self.0.lock();
        all.retain(|_, of_thread| {
            of_thread.retain(Reservation::holds);
            !of_thread.is_empty()
        });
        let of_thread = all.entry(caller.thread()).or_default();
        let is_same =
            |own: &&Reservation| name.map_or(own.node == node, |(parent, name)| own.is_for(parent, name));
        if let Some(earlier) = of_thread.iter().find(is_same) {
            return earlier.node.clone();
        }
        of_thread.truncate(NAMES_OF_THREAD - 1);
        let name = name.map(|(parent, name)| (parent, name.to_owned()));
        of_thread.push_front(Reservation { name, node: node.clone(), until, requests: 0 });
        node
    }

    /// Notes that a thread waits for a request about a node.
    pub(crate) fn begin_request(&self, thread: ThreadId, node: &Node) -> RunningRequest<'_> {
        self.change(thread, node, |own| own.requests += usize::from(own.holds()));
        RunningRequest { reservations: self, thread, node: node.clone(), began: Instant::now() }
    }

    /// Ends the reservations of a node that a thread has opened, or that is outdated.
    pub(crate) fn end(&self, thread: ThreadId, node: &Node) {
        if let Some(of_thread) = self.0.lock().get_mut(&thread) {
            of_thread.retain(|own| own.node != *node);
        }
    }

    /// Whether a program is about to open a file of a topic.
    pub(crate) fn has_file_of(&self, topic: &str) -> bool {
        let is_of_topic =
            |own: &Reservation| own.holds() && own.node.topic().is_some_and(|own| **own == *topic);
        self.0.lock().values().flatten().any(is_of_topic)
    }

    fn change(&self, thread: ThreadId, node: &Node, change: impl Fn(&mut Reservation)) {
        let mut all = self.0.lock();
        all.get_mut(&thread).into_iter().flatten().filter(|own| own.node == *node).for_each(change);
    }
}

impl Drop for RunningRequest<'_> {
    fn drop(&mut self) {
        self.reservations.change(self.thread, &self.node, |own| {
            if own.requests > 0 {
                own.requests -= 1;
                own.until += self.began.elapsed();
            }
        });
    }
}
