//! Answers a look-up that takes long with a provisional inode, and finds the node later.
//!
//! The kernel sends only one look-up for a name that it doesn't know. Other programs that use the name wait inside the
//! kernel, where not even SIGKILL ends them. An error would be wrong, since the source may only be slow. So the name
//! gets an inode without valid attributes. The kernel asks for those before any use, with one request for each
//! program. These requests find the node or return its error, and their callers can be killed.
//!
//! Each provisional inode is given out once. Otherwise a later look-up could replace the real attributes in the kernel
//! by provisional ones, and a copy would end at the size 0.

use std::collections::HashMap;
use std::ffi::{OsStr, OsString};
use std::sync::Arc;

use parking_lot::Mutex;

use crate::fs::attributes::Attributes;
use crate::fs::names::inodes::Inodes;
use crate::fs::names::node::Node;

/// Set in the numbers of provisional inodes, and in no others.
const PROVISIONAL: u64 = 1 << 63;

/// The look-ups that were answered before their nodes were found.
#[derive(Debug, Default)]
pub(crate) struct Deferred {
    /// The number of provisional inodes so far, and those that have no node yet.
    pending: Mutex<(u64, HashMap<u64, Arc<PendingLookup>>)>,
    /// The inodes of directories, by parent and name. The kernel has these names, so each program waits in a look-up of
    /// its own. A provisional inode would make the kernel drop the directory, which may be a working directory.
    directories: Mutex<HashMap<(u64, OsString), u64>>,
}

/// A look-up that has a provisional inode, and no node yet.
#[derive(Debug)]
pub(crate) struct PendingLookup {
    pub(crate) parent: u64,
    pub(crate) name: OsString,
    pub(crate) is_dir: bool,
}

impl Deferred {
    /// Makes a provisional inode for a name. `None` if the kernel has a directory of that name.
    pub(crate) fn add(&self, inodes: &Inodes, parent: u64, name: &OsStr, is_dir: bool) -> Option<u64> {
        let directory = self.directories.lock().get(&(parent, name.to_owned())).copied();
        if directory.is_some_and(|ino| self.is_known(inodes, ino)) {
            return None;
        }
        let (count, pending) = &mut *self.pending.lock();
        *count += 1;
        pending
            .insert(PROVISIONAL | *count, Arc::new(PendingLookup { parent, name: name.to_owned(), is_dir }));
        Some(PROVISIONAL | *count)
    }

    /// Gives a provisional inode its node, unless the kernel has forgotten it.
    pub(crate) fn finish(&self, inodes: &Inodes, ino: u64, node: Node) {
        let mut pending = self.pending.lock();
        if pending.1.remove(&ino).is_some() {
            inodes.add_as(ino, node);
        }
    }

    /// Notes the answer to a look-up; `None` for an error.
    pub(crate) fn note_answer(&self, parent: u64, name: &OsStr, found: Option<&Attributes>) {
        let directories = || self.directories.lock();
        match found {
            Some(found) if found.is_dir => directories().insert((parent, name.to_owned()), found.ino),
            Some(_) => None,
            None => directories().remove(&(parent, name.to_owned())),
        };
    }

    /// Drops the names of directories that the kernel has forgotten.
    pub(crate) fn drop_forgotten_directories(&self, inodes: &Inodes) {
        self.directories.lock().retain(|_, ino| self.is_known(inodes, *ino));
    }

    /// Subtracts `count` look-ups of an inode.
    pub(crate) fn forget(&self, inodes: &Inodes, ino: u64, count: u64) {
        if is_provisional(ino) {
            self.pending.lock().1.remove(&ino);
        }
        inodes.forget(ino, count);
    }

    /// Returns the look-up of a provisional inode that has no node yet.
    pub(crate) fn pending(&self, ino: u64) -> Option<Arc<PendingLookup>> {
        is_provisional(ino).then(|| self.pending.lock().1.get(&ino).cloned())?
    }

    fn is_known(&self, inodes: &Inodes, ino: u64) -> bool {
        self.pending(ino).is_some() || inodes.get(ino).is_ok()
    }
}

pub(crate) const fn is_provisional(ino: u64) -> bool {
    ino & PROVISIONAL != 0
}

/// Returns the inode number that programs see. For a provisional inode, it is the usual number of its node.
pub(crate) fn shown_number(inodes: &Inodes, ino: u64) -> u64 {
    match ino & PROVISIONAL {
        0 => ino,
        _ => inodes.get(ino).map_or(ino, |node| inodes.number(&node)),
    }
}
