//! Turns names into nodes, and lists directories. A [`Node`] says all that is needed to make its content.
//!
//! | module | content |
//! |---|---|
//! | [`grammar`], [`key_names`] | parse and build the names of records and keys |
//! | [`node`], `control_file` | all kinds of nodes, and their inode numbers |
//! | `selection` | the records that a node stands for |
//! | [`lookup`], [`listing`] | finds a name in a directory; lists a directory |
//! | `by_time`, [`by_key`], `offsets`, `dumps`, `all` | the directories of these names |
//! | `key_listing`, `source_files` | lists the keys in `by-key`; finds the files of a partition in the source |
//! | `table` | the tables of topics and partitions |
//! | `stored` | the names that show aborted records too by default |
//! | `tails` | where each `tail` begins |
//! | `deferred` | answers look-ups that take long before their nodes are found |
//! | `reach` | says how a name depends on the end of the log |
//! | `reservations` | keeps a name on one file from a program's `stat` to its `open` |
//! | `copiers` | hides from `cp` that a file has got another inode in that time |
//! | `current` | checks whether a name still stands for the same node |
//! | [`inodes`], [`forgetting`] | the nodes that the kernel knows, and those that it should drop |
//! | `unreadable` | stand-ins for the names of a partition that can't be read |
//! | [`walk`], [`suggest`] | follows paths without a mount; suggests names for a path that does not exist |
//! | `records` | the files of records that commands read for a topic, or with their flags |
//! | `paths` | turns a node back into a path |
//! | `absent` | says why a file is missing or empty |

mod absent;
pub(super) mod all;
pub mod by_key;
pub(crate) mod by_time;
mod control_file;
mod copiers;
pub(super) mod current;
pub(super) mod deferred;
pub(super) mod dumps;
pub mod forgetting;
pub mod grammar;
pub mod inodes;
pub(super) mod key_listing;
pub mod key_names;
pub mod listing;
pub mod lookup;
pub mod node;
pub(super) mod offsets;
pub(super) mod paths;
pub(super) mod reach;
pub(crate) mod records;
pub(super) mod reservations;
pub(super) mod selection;
pub(super) mod source_files;
mod stored;
pub mod suggest;
mod table;
pub(crate) mod tails;
pub(crate) mod unreadable;
pub mod walk;

use std::ffi::OsStr;
use std::sync::mpsc::Receiver;

use crate::catalog::Tree;
use crate::fs::names::copiers::Copiers;
use crate::fs::names::deferred::Deferred;
use crate::fs::names::forgetting::{Forget, Forgetting};
use crate::fs::names::inodes::Inodes;
use crate::fs::names::node::Node;
use crate::fs::names::reservations::Reservations;
use crate::fs::names::tails::Tails;
use crate::opened::views::PartitionName;

/// The names that the kernel knows.
#[derive(Debug, Default)]
pub struct Names {
    pub(super) inodes: Inodes,
    pub(super) deferred: Deferred,
    /// Where each `tail` begins.
    pub(super) tails: Tails,
    pub(super) forgetting: Forgetting,
    pub(super) reservations: Reservations,
    pub(super) copiers: Copiers,
}

impl Names {
    /// Returns the receiver of everything that the kernel should drop from now on.
    pub fn forgetting(&self) -> Receiver<Forget> {
        self.forgetting.subscribe()
    }

    /// Counts a look-up that has found `node` as `name` in `directory`, whose inode number is `parent`. Returns the
    /// inode number of `node`.
    pub(super) fn look_up(&self, parent: u64, directory: &Node, name: &OsStr, node: &Node) -> u64 {
        let (ino, is_new) = self.inodes.look_up(node.clone());
        if is_new && !node.is_dir() && matches!(directory, Node::Of(..) | Node::OfAll(..)) {
            self.forgetting.note_name(parent, name, ino);
        }
        ino
    }

    /// Returns the generation for the answer to a look-up, see [`Inodes::removed`].
    pub(crate) fn generation(&self, ino: u64) -> u64 {
        self.inodes.generation(ino)
    }

    /// Returns the inode number that programs see.
    pub(crate) fn shown_number(&self, ino: u64) -> u64 {
        deferred::shown_number(&self.inodes, ino)
    }

    /// Drops the names and tails of deleted partitions and topics.
    pub(super) fn forget_gone(&self, gone: &[PartitionName], tree: &Tree) {
        self.forgetting.forget_names(&self.inodes, gone, tree);
        self.tails.forget_gone(tree);
    }
}
