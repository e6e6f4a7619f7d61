//! Keeps `cp` from refusing a file that has got another inode between its `stat` and its `open`.
//!
//! Retention, the cleaner or another reader may renew a file at any moment. The copy is then that of the newer file, as if the program
//! had begun a moment later. So a program that compares inodes sees the number from its first look-up of the name.

use std::collections::HashMap;
use std::ffi::{OsStr, OsString};
use std::time::Duration;

use parking_lot::Mutex;

use crate::caller::{Caller, ThreadId};
use crate::fs::attributes::callers::name_of;
use crate::fs::names::node::Node;

/// These programs open a file right after its `stat`, so only a busy machine makes them pause.
const COPIERS: [&str; 3] = ["cp", "install", "tar"];
pub(super) const COPIER_PAUSE: Duration = Duration::from_secs(10);

/// The name that each copying thread has looked up last.
#[derive(Debug, Default)]
pub(crate) struct Copiers(Mutex<HashMap<ThreadId, CopiedName>>);

#[derive(Debug)]
struct CopiedName {
    /// The inode of the directory, and the name.
    name: (u64, OsString),
    first_number: u64,
    /// The node of the last look-up, if it has another number.
    renewed: Option<Node>,
}

pub(super) fn is_copier(caller: &Caller) -> bool {
    name_of(caller).is_some_and(|program| COPIERS.contains(&program))
}

impl Copiers {
    /// Notes that a caller has found a file with this inode number under a name.
    pub(crate) fn note(&self, caller: &Caller, name: (u64, &OsStr), node: &Node, number: u64) {
        if !is_copier(caller) {
            return;
        }
        let thread = caller.thread();
        let (mut all, name) = (self.0.lock(), (name.0, name.1.to_owned()));
        let earlier = all.get(&thread).filter(|known| known.name == name);
        let first_number = earlier.map_or(number, |known| known.first_number);
        let renewed = (number != first_number).then(|| node.clone());
        all.insert(thread, CopiedName { name, first_number, renewed });
    }

    /// Drops the names of programs that have ended.
    pub(crate) fn forget_ended(&self) {
        self.0.lock().retain(|thread, _| thread.exists());
    }

    /// Returns the inode number that a thread sees for a node, unless that is the usual one.
    pub(crate) fn number_of(&self, thread: ThreadId, node: &Node) -> Option<u64> {
        let all = self.0.lock();
        all.get(&thread).filter(|known| known.renewed.as_ref() == Some(node)).map(|known| known.first_number)
    }
}
