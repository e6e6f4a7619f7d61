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
use crate::fs::attributes::caching::Validity;
use crate::fs::coordinators::CoordinatorNode;
use crate::fs::error::FsError;
use crate::fs::mounted::{Fs, IsWanted};
use crate::fs::names::Names;
use crate::fs::names::by_time::part_named;
use crate::fs::names::grammar::ByOffset;
use crate::fs::names::lookup::COMMITTED;
use crate::fs::names::node::{AllItem, Item, Node, Times};
use crate::fs::names::time_names::{ByTime, Unit};

/// Set in the numbers of provisional inodes, and in no others.
const PROVISIONAL: u64 = 1 << 63;

/// The look-ups that were answered before their nodes were found.
#[derive(Debug, Default)]
pub(super) struct Deferred {
    /// The number of provisional inodes so far, and those that have no node yet.
    pending: Mutex<(u64, HashMap<u64, Arc<PendingLookup>>)>,
    /// The inodes of directories, by parent and name. The kernel has these names, so each program waits in a look-up of
    /// its own. A provisional inode would make the kernel drop the directory, which may be a working directory.
    directories: Mutex<HashMap<(u64, OsString), u64>>,
}

#[derive(Debug)]
struct PendingLookup {
    parent: u64,
    name: OsString,
    is_dir: bool,
}

impl Names {
    /// Notes the answer to a look-up; `None` for an error.
    pub(in crate::fs) fn note_answer(&self, parent: u64, name: &OsStr, found: Option<&Attributes>) {
        let directories = || self.deferred.directories.lock();
        match found {
            Some(found) if found.is_dir => directories().insert((parent, name.to_owned()), found.ino),
            Some(_) => None,
            None => directories().remove(&(parent, name.to_owned())),
        };
    }

    /// Drops the names of directories that the kernel has forgotten.
    pub(in crate::fs) fn drop_forgotten_directories(&self) {
        self.deferred.directories.lock().retain(|_, ino| self.is_known(*ino));
    }

    /// Subtracts `count` look-ups of an inode.
    pub(in crate::fs) fn forget(&self, ino: u64, count: u64) {
        if ino & PROVISIONAL != 0 {
            self.deferred.pending.lock().1.remove(&ino);
        }
        self.inodes.forget(ino, count);
    }

    /// Returns the inode number that programs see. For a provisional inode, it is the usual number of its node.
    pub(in crate::fs) fn shown_number(&self, ino: u64) -> u64 {
        match ino & PROVISIONAL {
            0 => ino,
            _ => self.inodes.get(ino).map_or(ino, |node| self.inodes.number(&node)),
        }
    }

    /// Returns the directory and the name of a provisional inode that has no node yet.
    pub(in crate::fs) fn pending_name(&self, ino: u64) -> Option<(u64, OsString)> {
        self.pending(ino).map(|pending| (pending.parent, pending.name.clone()))
    }

    fn pending(&self, ino: u64) -> Option<Arc<PendingLookup>> {
        (ino & PROVISIONAL != 0).then(|| self.deferred.pending.lock().1.get(&ino).cloned())?
    }

    fn is_known(&self, ino: u64) -> bool {
        self.pending(ino).is_some() || self.inodes.get(ino).is_ok()
    }
}

impl Fs {
    /// Makes a provisional inode for a name, without a look at the source. `None` if the look-up has to go on.
    pub(crate) fn defer_lookup(&self, parent: u64, name: &OsStr) -> Option<Attributes> {
        let names = &self.names;
        let directory = names.deferred.directories.lock().get(&(parent, name.to_owned())).copied();
        if directory.is_some_and(|ino| names.is_known(ino)) {
            return None;
        }
        let is_dir = self.is_directory_name(&*names.inodes.get(parent).ok()?, &name.to_string_lossy())?;
        let ino = {
            let (count, pending) = &mut *names.deferred.pending.lock();
            *count += 1;
            pending.insert(
                PROVISIONAL | *count,
                Arc::new(PendingLookup { parent, name: name.to_owned(), is_dir }),
            );
            PROVISIONAL | *count
        };
        let (lasting, mtime) = (Validity::Changing, self.started);
        let attributes = Attributes {
            ino,
            is_dir,
            size: 0,
            is_sized: false,
            blocks: 0,
            lasting,
            mtime,
            mode: 0,
            uid: 0,
            gid: 0,
        };
        names.note_answer(parent, name, Some(&attributes));
        Some(attributes)
    }

    /// Finds the node of a provisional inode for the thread `caller`. Does nothing for other inodes.
    ///
    /// # Errors
    /// If the name doesn't exist, or the topics can't be listed.
    pub(crate) fn finish_lookup(
        &self,
        caller: u32,
        ino: u64,
        is_wanted: IsWanted<'_>,
    ) -> Result<(), FsError> {
        let Some(lookup) = self.names.pending(ino) else { return Ok(()) };
        self.wait_before_lookup(lookup.parent, &lookup.name, is_wanted)?;
        if !is_wanted() {
            return Err(FsError::UnknownHandle);
        }
        let (request, parent) = (self.request(), self.names.inodes.get(lookup.parent)?);
        let node = request
            .retry_if_source_changed(|| request.child_for(caller, &parent, &lookup.name))
            .or_else(|error| request.stand_in(&parent, &lookup.name, error))?;
        // A new topic may have taken the name of a file in the root.
        if node.is_dir() != lookup.is_dir {
            return Err(FsError::UnknownHandle);
        }
        let mut pending = self.names.deferred.pending.lock();
        if pending.1.remove(&ino).is_some() {
            self.names.inodes.add_as(ino, node);
        }
        Ok(())
    }

    /// Whether a name in `parent` is a directory if it exists. `None` if `mkdir` may be about to create it, which needs
    /// the real answer.
    pub(super) fn is_directory_name(&self, parent: &Node, name: &str) -> Option<bool> {
        let formats = self.formats();
        let is_range =
            || matches!(ByOffset::parse(name, formats), Some(ByOffset::Range { format: None, .. }));
        let is_period = |named: Option<ByTime>| named.is_some_and(|named| named.format.is_none());
        let clock = |utc_offset| self.clock(parent.topic().map_or("", |topic| topic), utc_offset);
        let is_listed = |topic: &str, label| self.source.data_directory_of(topic, label).is_some();
        Some(match parent {
            Node::Root if is_listed(name, None) || [".topicfs", "@topicfs"].contains(&name) => true,
            Node::Root | Node::Topic(_) if is_overview(parent, name) => false,
            Node::Topic(topic)
                if name == "all" || name.ends_with(COMMITTED) || is_listed(topic, Some(name)) =>
            {
                true
            }
            Node::Root | Node::Topic(_) => return (!self.is_writable()).then_some(true),
            Node::Control => name == "groups",
            Node::Coordinator(node) => *node == CoordinatorNode::Groups,
            Node::Partition(_) | Node::All(_) => {
                ["by-offset", "by-key", "by-time", "offsets", "by-segment", "segments", "dump"]
                    .contains(&name)
            }
            Node::Of(_, Item::ByOffset | Item::Range(_) | Item::Times(Times { unit: Unit::Records, .. })) => {
                is_range()
            }
            Node::Of(_, Item::ByTime) | Node::OfAll(_, AllItem::ByTime) => {
                is_period(ByTime::parse(name, &clock(None), formats))
            }
            Node::Of(_, Item::Times(Times { period, unit, utc_offset, .. }))
            | Node::OfAll(_, AllItem::Times { period, unit, utc_offset }) => {
                is_period(part_named(name, *period, *unit, (&clock(*utc_offset), formats)).ok())
            }
            _ => false,
        })
    }
}

/// Whether `name` is one of our own files in the root, or in the directory of a topic.
fn is_overview(parent: &Node, name: &str) -> bool {
    let names: &[&str] = match parent {
        Node::Root => &[
            "README.txt",
            ".ignore",
            "topics.tsv",
            "topics.jsonl",
            "groups.tsv",
            "groups.jsonl",
            "transactions.tsv",
        ],
        _ => &["info", "info.json", "groups.tsv"],
    };
    names.contains(&name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fs::options::Options;

    /// Compares the types of all listed names below `directory`, and of names that no listing has.
    fn compare(fs: &Fs, directory: &Node, depth: usize) -> usize {
        let unlisted =
            "all 0@committed groups @topicfs follow tail-1 0 0.json 0..1 0..1.tsv 23 2026-11-28 2026.txt";
        let listed = fs.list_sorted(directory).unwrap().into_iter().take(16).map(|entry| entry.name);
        let mut count = 0;
        for name in listed.chain(unlisted.split(' ').map(OsString::from)) {
            let Ok(node) = fs.child(directory, &name) else { continue };
            let is_dir = fs.is_directory_name(directory, &name.to_string_lossy());
            assert_eq!(is_dir, Some(node.is_dir()), "{name:?} in {directory:?}");
            count += 1 + if node.is_dir() && depth > 0 { compare(fs, &node, depth - 1) } else { 0 };
        }
        count
    }

    #[test]
    fn the_type_of_every_name_is_known_without_the_source() {
        let (sample, scratch) =
            (include_bytes!("../../../examples/data.tar.zst"), tempfile::tempdir().unwrap());
        tar::Archive::new(zstd::Decoder::new(&sample[..]).unwrap()).unpack(scratch.path()).unwrap();
        let fs = Fs::open(scratch.path().join("data").to_str().unwrap(), Options::default(), String::new())
            .unwrap();
        assert!(compare(&fs, &Node::Root, 5) > 500);
    }
}
