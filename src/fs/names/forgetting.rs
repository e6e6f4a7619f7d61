//! Tells the kernel which pages and names it should drop: pages of the mount beyond `page_cache`, and names of deleted
//! partitions. Each name that the kernel keeps also takes memory here.

use std::collections::{BTreeSet, VecDeque};
use std::ffi::{OsStr, OsString};
use std::ops::Range;
use std::sync::OnceLock;
use std::sync::mpsc::{Receiver, Sender, channel};

use parking_lot::Mutex;

use crate::catalog::Tree;
use crate::fs::names::grammar::ViewName;
use crate::fs::names::inodes::Inodes;
use crate::fs::names::node::{Node, ROOT_INO};
use crate::fs::views::PartitionName;
use crate::storage::files::page_cache::PageCache;

/// Something that the kernel should drop from its caches.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Forget {
    /// A range of bytes in the page cache of an inode.
    Pages(u64, Range<u64>),
    /// A name in a directory, and everything below it.
    Name(u64, OsString),
}

/// How many names of records, ranges and the like the kernel may keep. Without a limit it keeps them until memory is
/// short, and each takes some hundred bytes here, too: a job that reads the last 1000 records every minute would add
/// 300 MB a day.
const KEPT_NAMES: usize = 16 * 1024;

/// Chooses the names that the kernel should drop.
#[derive(Debug, Default)]
pub(crate) struct Forgetting {
    /// Names of files below partitions, with the inode numbers of their directories. The oldest comes first.
    recent: Mutex<VecDeque<(u64, OsString)>>,
    /// Receives names that the kernel should forget. Not set if no thread passes them on.
    to_forget: OnceLock<Sender<Forget>>,
}

impl Forgetting {
    /// Notes that the kernel has learned the name of a file below a partition.
    pub(super) fn note_name(&self, parent: u64, name: &OsStr) {
        if self.to_forget.get().is_some() {
            self.recent.lock().push_back((parent, name.to_owned()));
        }
    }

    /// Makes the kernel drop the oldest names if there are too many. It looks them up again if a program still uses
    /// them.
    pub(crate) fn forget_oldest(&self) {
        let Some(sender) = self.to_forget.get() else { return };
        let mut names = self.recent.lock();
        let surplus = names.len().saturating_sub(KEPT_NAMES);
        for (parent, name) in names.drain(..surplus) {
            let _ = sender.send(Forget::Name(parent, name));
        }
    }

    /// Returns the receiver of everything that the kernel should drop from now on.
    pub(super) fn subscribe(&self) -> Receiver<Forget> {
        let (sender, receiver) = channel();
        let pages = sender.clone();
        PageCache::of_process().tell(move |ino, span| {
            let _ = pages.send(Forget::Pages(ino, span));
        });
        let _ = self.to_forget.set(sender);
        receiver
    }

    /// Makes the kernel drop the names of deleted partitions, and of topics that have no partition left.
    pub(super) fn forget_names(&self, inodes: &Inodes, gone: &[PartitionName], tree: &Tree) {
        let Some(sender) = self.to_forget.get() else { return };
        let mut names = BTreeSet::new();
        for (topic, label) in gone {
            if !tree.topics.contains_key(&**topic) {
                names.extend(
                    ViewName::SUFFIXES.map(|suffix| (ROOT_INO, OsString::from(format!("{topic}{suffix}")))),
                );
            } else if tree.partition(topic, label).is_none() {
                let parent = inodes.number(&Node::Topic(topic.clone()));
                names.extend(
                    ViewName::SUFFIXES.map(|suffix| (parent, OsString::from(format!("{label}{suffix}")))),
                );
            }
        }
        for (parent, name) in names {
            let _ = sender.send(Forget::Name(parent, name));
        }
    }
}
