//! Lets the names of an unreadable partition exist.
//!
//! A shell drops each path of `TOPIC/*/log` whose `stat` fails, so `cat` would print the other partitions and end with
//! 0. So a look-up that can't read the source succeeds with a stand-in, and opening the stand-in fails.

use std::ffi::{OsStr, OsString};
use std::io::ErrorKind::TimedOut;
use std::sync::Arc;

use crate::fs::attributes::callers::SizeNeed;
use crate::fs::error::FsError;
use crate::fs::names::by_key::README;
use crate::fs::names::node::{AllItem, Item, Node, PartitionKey};
use crate::fs::request::Request;
use crate::log::LogError;
use crate::view::partition_view::{CHEAP_BYTES, ViewError};
use crate::view::record_file::Effort;

/// The size of a stand-in. It is not 0, since some programs skip empty files without opening them.
pub(in crate::fs) const UNREADABLE_BYTES: u64 = 1;

/// A name whose look-up could not read the source.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct UnreadableName {
    parent: Arc<Node>,
    name: OsString,
    pub(super) is_dir: bool,
}

impl Node {
    /// The name that this node stands in for, if it is a stand-in.
    pub(in crate::fs) const fn unreadable(&self) -> Option<&UnreadableName> {
        match self {
            Self::Of(_, Item::Unreadable(name)) | Self::OfAll(_, AllItem::Unreadable(name)) => Some(name),
            _ => None,
        }
    }
}

impl FsError {
    /// Whether the source can't be read: a file fails, a broker is down, or the user lacks the right.
    pub(in crate::fs) const fn is_unreadable(&self) -> bool {
        matches!(self, Self::Source { .. } | Self::View(ViewError::Log(LogError::Io { .. })))
    }
}

impl Request<'_> {
    /// Returns the stand-in for a name whose look-up has failed. Returns the error if it doesn't say that the source is
    /// unreadable.
    pub(in crate::fs) fn stand_in(
        &self,
        parent: &Node,
        name: &OsStr,
        error: FsError,
    ) -> Result<Node, FsError> {
        if !error.is_unreadable() {
            return Err(error);
        }
        let text = name.to_string_lossy();
        let is_dir = match parent.unreadable() {
            // Directories below `by-time` and `by-offset` have no extension.
            Some(_) => !text.rsplit_once('.').is_some_and(|(_, end)| end.starts_with(char::is_alphabetic)),
            None => self.is_directory_name(parent, &text) == Some(true),
        };
        let name = UnreadableName { parent: Arc::new(parent.clone()), name: name.to_owned(), is_dir };
        match parent {
            Node::Partition(key) | Node::Of(key, _) => Ok(Node::Of(key.clone(), Item::Unreadable(name))),
            Node::All(key) | Node::OfAll(key, _) => Ok(Node::OfAll(key.clone(), AllItem::Unreadable(name))),
            _ => Err(error),
        }
    }

    /// Like [`Self::child`], for the thread `caller`. A program that only looks at files waits a few seconds for a
    /// cluster's partition, and not the whole time limit.
    pub(in crate::fs) fn child_for(&self, caller: u32, parent: &Node, name: &OsStr) -> Result<Node, FsError> {
        if let Some(key) = self.asked_for_offsets(parent, &name.to_string_lossy())
            && SizeNeed::of(caller).only_looks()
        {
            let partition = &self.view(key)?.partition;
            if partition.known_end().is_none() {
                return Err(LogError::io(partition.origin.path(), "ask for offsets", TimedOut.into()).into());
            }
        }
        self.child(parent, name)
    }

    /// Returns the partition of a cluster whose offsets are needed for a name that listings have.
    fn asked_for_offsets<'a>(&self, parent: &'a Node, name: &str) -> Option<&'a PartitionKey> {
        self.source.live_cluster()?;
        match parent {
            Node::Partition(key) => self.growing_name(name).map(|_| key),
            Node::Of(key, Item::Offsets) => (name != README).then_some(key),
            _ => None,
        }
    }

    /// Repeats the look-up of a stand-in, and returns its error. If the name can be read now, the error is `ESTALE`,
    /// which makes the kernel look it up again.
    pub(in crate::fs) fn error_of(&self, unreadable: &UnreadableName) -> FsError {
        let found = self.child(&unreadable.parent, &unreadable.name);
        match found.and_then(|node| self.attributes(0, &node, Effort::Bytes(CHEAP_BYTES))) {
            Err(error) if error.is_unreadable() => error,
            _ => FsError::UnknownHandle,
        }
    }
}
