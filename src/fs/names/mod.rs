//! Turns names into nodes, and lists directories. A [`Node`] says all that is needed to make its content.
//!
//! | module | content |
//! |---|---|
//! | [`grammar`], [`time_names`], [`key_names`] | parse and build the names of records, times and keys |
//! | [`node`] | all kinds of nodes, and their inode numbers |
//! | [`lookup`], [`listing`] | finds a name in a directory; lists a directory |
//! | `by_time`, [`by_key`], `offsets`, `dumps`, `all` | the directories of these names |
//! | `tails` | where each `tail` begins |
//! | `deferred` | answers look-ups that take long before their nodes are found |
//! | `current` | checks whether a name still stands for the same node |
//! | [`inodes`], [`forgetting`] | the nodes that the kernel knows, and those that it should drop |
//! | `unreadable` | stand-ins for the names of a partition that can't be read |
//! | [`walk`], [`suggest`] | follows paths without a mount; suggests names for a path that does not exist |

pub(in crate::fs) mod all;
pub mod by_key;
pub(in crate::fs) mod by_time;
mod current;
mod deferred;
mod dumps;
pub mod forgetting;
pub mod grammar;
pub mod inodes;
pub mod key_names;
pub mod listing;
pub mod lookup;
pub mod node;
mod offsets;
pub mod suggest;
pub(in crate::fs) mod tails;
pub mod time_names;
pub(in crate::fs) mod unreadable;
pub mod walk;

use std::collections::VecDeque;
use std::ffi::{OsStr, OsString};
use std::sync::OnceLock;
use std::sync::mpsc::Sender;

use parking_lot::Mutex;

use crate::fs::names::deferred::Deferred;
use crate::fs::names::forgetting::Forget;
use crate::fs::names::inodes::Inodes;
use crate::fs::names::node::Node;
use crate::fs::names::tails::Tails;

/// The names that the kernel knows.
#[derive(Debug, Default)]
pub struct Names {
    pub(super) inodes: Inodes,
    deferred: Deferred,
    /// Where each `tail` begins.
    pub(super) tails: Tails,
    /// Names of files below partitions, with the inode numbers of their directories. The oldest comes first.
    recent: Mutex<VecDeque<(u64, OsString)>>,
    /// Receives names that the kernel should forget. Not set if no thread passes them on.
    to_forget: OnceLock<Sender<Forget>>,
}

impl Names {
    /// Counts a look-up that has found `node` as `name` in `directory`, whose inode number is `parent`. Returns the
    /// inode number of `node`.
    pub(super) fn look_up(&self, parent: u64, directory: &Node, name: &OsStr, node: &Node) -> u64 {
        let (ino, is_new) = self.inodes.look_up(node.clone());
        let is_file_of_partition = !node.is_dir() && matches!(directory, Node::Of(..) | Node::OfAll(..));
        if is_new && is_file_of_partition && self.to_forget.get().is_some() {
            self.recent.lock().push_back((parent, name.to_owned()));
        }
        ino
    }
}
