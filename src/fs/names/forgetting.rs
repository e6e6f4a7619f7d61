//! Tells the kernel which pages and names it should drop: pages of the mount beyond `page_cache`, and names of deleted
//! partitions. Each name that the kernel keeps also takes memory here.

use std::collections::{BTreeSet, VecDeque};
use std::ffi::{OsStr, OsString};
use std::ops::Range;
use std::sync::OnceLock;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::catalog::Tree;
use crate::fs::names::grammar::ViewName;
use crate::fs::names::inodes::Inodes;
use crate::fs::names::node::{Node, ROOT_INO};
use crate::opened::views::PartitionName;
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
/// Few such names are used twice, so a mount would otherwise grow for hours until it has that many.
const NAME_AGE: Duration = Duration::from_secs(600);

/// The name of a file below a partition.
#[derive(Debug)]
struct KnownName {
    parent: u64,
    name: OsString,
    ino: u64,
    since: Instant,
}

/// Chooses the names that the kernel should drop.
#[derive(Debug, Default)]
pub(crate) struct Forgetting {
    /// The oldest comes first.
    recent: Mutex<VecDeque<KnownName>>,
    /// Receives names that the kernel should forget. Not set if no thread passes them on.
    to_forget: OnceLock<Sender<Forget>>,
}

impl Forgetting {
    /// Notes that the kernel has learned the name of a file below a partition.
    pub(super) fn note_name(&self, parent: u64, name: &OsStr, ino: u64) {
        if self.to_forget.get().is_some() {
            self.recent.lock().push_back(KnownName {
                parent,
                name: name.to_owned(),
                ino,
                since: Instant::now(),
            });
        }
    }

    /// Makes the kernel drop old names, and more if there are too many. It looks them up again if a program still uses them.
    pub(crate) fn forget_oldest(&self, inodes: &Inodes, now: Instant) {
        let Some(sender) = self.to_forget.get() else { return };
        let mut names = self.recent.lock();
        let surplus = names.len().saturating_sub(KEPT_NAMES);
        let old = names.partition_point(|known| known.since + NAME_AGE <= now);
        for known in Vec::from_iter(names.drain(..surplus.max(old))) {
            // `/proc` would show an open file as deleted.
            if inodes.opens(known.ino) > 0 {
                names.push_back(KnownName { since: Instant::now(), ..known });
            } else {
                let _ = sender.send(Forget::Name(known.parent, known.name));
            }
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
                names.extend(ViewName::with_all_suffixes(topic).into_iter().map(|name| (ROOT_INO, name)));
            } else if tree.partition(topic, label).is_none() {
                let parent = inodes.number(&Node::Topic(topic.clone()));
                names.extend(ViewName::with_all_suffixes(label).into_iter().map(|name| (parent, name)));
            }
        }
        for (parent, name) in names {
            let _ = sender.send(Forget::Name(parent, name.into()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_names_are_dropped_unless_their_files_are_open() {
        let (forgetting, inodes) = (Forgetting::default(), Inodes::default());
        let told = forgetting.subscribe();
        let [open, closed] = [Node::Readme, Node::Ignore].map(|node| inodes.look_up(node).0);
        inodes.opened(open);
        forgetting.note_name(ROOT_INO, "open".as_ref(), open);
        forgetting.note_name(ROOT_INO, "closed".as_ref(), closed);
        let dropped_after = |time: Duration| {
            forgetting.forget_oldest(&inodes, Instant::now() + time);
            Vec::from_iter(told.try_iter().filter(|what| matches!(what, Forget::Name(..))))
        };
        assert_eq!(dropped_after(Duration::ZERO), []);
        assert_eq!(dropped_after(NAME_AGE), [Forget::Name(ROOT_INO, "closed".into())]);
        inodes.released(open);
        assert_eq!(dropped_after(NAME_AGE), [Forget::Name(ROOT_INO, "open".into())]);
    }
}
