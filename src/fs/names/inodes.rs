//! The nodes that the kernel knows, with its look-up counts.

use std::collections::HashMap;
use std::ffi::OsString;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::fs::error::FsError;
use crate::fs::names::node::{Node, ROOT_INO};

/// Nodes by inode number, with the kernel's lookup counts.
#[derive(Debug)]
pub struct Inodes {
    known: Mutex<HashMap<u64, KnownNode>>,
}

/// A node with the number of its look-ups and of its open handles.
#[derive(Debug)]
struct KnownNode {
    node: Arc<Node>,
    lookups: u64,
    opens: u64,
    /// How often `rmdir` has removed the node since the kernel has known it.
    removals: u64,
}

impl KnownNode {
    fn new(node: Node, lookups: u64) -> Self {
        Self { node: Arc::new(node), lookups, opens: 0, removals: 0 }
    }
}

impl Default for Inodes {
    fn default() -> Self {
        let root = KnownNode::new(Node::Root, 1);
        Self { known: Mutex::new(HashMap::from([(ROOT_INO, root)])) }
    }
}

impl Inodes {
    /// Counts a look-up of `node`. Returns its inode number, and whether it is new to the kernel.
    pub fn look_up(&self, node: Node) -> (u64, bool) {
        let mut known = self.known.lock();
        let ino = number(&known, &node);
        let entry = known.entry(ino).or_insert_with(|| KnownNode::new(node, 0));
        entry.lookups += 1;
        (ino, entry.lookups == 1)
    }

    /// Counts another look-up of an inode that the kernel has.
    pub(in crate::fs) fn look_up_again(&self, ino: u64) {
        self.known.lock().entry(ino).and_modify(|known| known.lookups += 1);
    }

    /// Adds `node` under another number than its own, which one look-up has returned.
    pub(super) fn add_as(&self, ino: u64, node: Node) {
        self.known.lock().insert(ino, KnownNode::new(node, 1));
    }

    /// Lets a provisional inode stand for another node.
    pub(in crate::fs) fn replace(&self, ino: u64, node: Arc<Node>) {
        self.known.lock().entry(ino).and_modify(|known| known.node = node);
    }

    /// Returns the inode number that `node` has, or would get by a look-up.
    pub fn number(&self, node: &Node) -> u64 {
        number(&self.known.lock(), node)
    }

    /// Returns the node with this inode number.
    ///
    /// # Errors
    /// [`FsError::UnknownHandle`] if the kernel doesn't know such a node.
    pub fn get(&self, ino: u64) -> Result<Arc<Node>, FsError> {
        self.known.lock().get(&ino).map(|known| known.node.clone()).ok_or(FsError::UnknownHandle)
    }

    /// Gives a directory that `rmdir` has removed another generation.
    ///
    /// The kernel shows its inode as empty for good, and keeps it while a program uses anything below it. A new directory of the
    /// same name has the same number, so only the generation tells them apart.
    pub(crate) fn removed(&self, node: &Node) {
        let mut all = self.known.lock();
        let ino = number(&all, node);
        all.entry(ino).and_modify(|known| known.removals += 1);
    }

    pub(super) fn generation(&self, ino: u64) -> u64 {
        self.known.lock().get(&ino).map_or(0, |known| known.removals)
    }

    /// Returns the number of nodes that the kernel knows.
    pub fn count(&self) -> usize {
        self.known.lock().len()
    }

    /// Subtracts `count` look-ups, and drops the node if none are left.
    pub fn forget(&self, ino: u64, count: u64) {
        let mut all = self.known.lock();
        if let Some(known) = all.get_mut(&ino) {
            known.lookups = known.lookups.saturating_sub(count);
            if known.lookups == 0 && known.opens == 0 && ino != ROOT_INO {
                all.remove(&ino);
            }
        }
    }

    /// Counts an open handle. Returns how many there are now.
    pub fn opened(&self, ino: u64) -> u64 {
        self.known.lock().get_mut(&ino).map_or(0, |known| {
            known.opens += 1;
            known.opens
        })
    }

    /// Counts a closed handle. Returns how many are left.
    pub fn released(&self, ino: u64) -> u64 {
        let mut all = self.known.lock();
        let Some(known) = all.get_mut(&ino) else { return 0 };
        known.opens = known.opens.saturating_sub(1);
        let (opens, lookups) = (known.opens, known.lookups);
        if opens == 0 && lookups == 0 && ino != ROOT_INO {
            all.remove(&ino);
        }
        opens
    }

    /// Returns the number of open handles.
    pub fn opens(&self, ino: u64) -> u64 {
        self.known.lock().get(&ino).map_or(0, |known| known.opens)
    }
}

fn number(known: &HashMap<u64, KnownNode>, node: &Node) -> u64 {
    let mut attempt = 0;
    loop {
        let ino = node.ino(attempt);
        if known.get(&ino).is_none_or(|other| *other.node == *node) {
            return ino;
        }
        attempt += 1;
    }
}

/// An entry of a directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// Unique in the mount.
    pub ino: u64,
    /// Without its directory.
    pub name: OsString,
    /// If not, it is a regular file.
    pub is_dir: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_has_one_number_until_it_is_forgotten_and_the_same_after() {
        let inodes = Inodes::default();
        let (first, is_new) = inodes.look_up(Node::Readme);
        assert!(is_new);
        assert_eq!(inodes.look_up(Node::Readme), (first, false));
        assert_ne!(inodes.look_up(Node::Control).0, first);
        inodes.forget(first, 1);
        assert_eq!(*inodes.get(first).unwrap(), Node::Readme);
        inodes.forget(first, 1);
        assert!(matches!(inodes.get(first), Err(FsError::UnknownHandle)));
        assert_eq!(inodes.look_up(Node::Readme), (first, true));
    }

    #[test]
    fn an_open_node_outlives_its_lookups_and_the_root_outlives_all() {
        let inodes = Inodes::default();
        let (ino, _) = inodes.look_up(Node::Readme);
        assert_eq!(inodes.opened(ino), 1);
        inodes.forget(ino, 1);
        assert!(inodes.get(ino).is_ok());
        assert_eq!(inodes.released(ino), 0);
        assert!(inodes.get(ino).is_err());
        inodes.forget(ROOT_INO, u64::MAX);
        assert!(inodes.get(ROOT_INO).is_ok());
    }
}
