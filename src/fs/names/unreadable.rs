//! Lets the names of an unreadable partition exist.
//!
//! A shell drops each path of `TOPIC/*/log` whose `stat` fails, so `cat` would print the other partitions and end with
//! 0. So a look-up that can't read the source succeeds with a stand-in, and opening the stand-in fails.

use std::ffi::{OsStr, OsString};
use std::sync::Arc;

use crate::fs::error::FsError;
use crate::fs::names::node::{AllItem, Item, Node};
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

impl Request<'_> {
    /// Returns the stand-in for a name whose look-up has failed. Returns the error if it doesn't say that the source is
    /// unreadable.
    pub(in crate::fs) fn stand_in(
        &self,
        parent: &Node,
        name: &OsStr,
        error: FsError,
    ) -> Result<Node, FsError> {
        if !self.is_unreadable(&error) {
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

    /// Whether an error says that files of the source can't be read. A live cluster's errors don't count, since
    /// asking it again would double the wait.
    pub(in crate::fs) fn is_unreadable(&self, error: &FsError) -> bool {
        matches!(error, FsError::Source { .. } | FsError::View(ViewError::Log(LogError::Io { .. })))
            && self.source.live_cluster().is_none()
    }

    /// Repeats the look-up of a stand-in, and returns its error. If the name can be read now, the error is `ESTALE`,
    /// which makes the kernel look it up again.
    pub(in crate::fs) fn error_of(&self, unreadable: &UnreadableName) -> FsError {
        let found = self.child(&unreadable.parent, &unreadable.name);
        match found.and_then(|node| self.attributes(0, &node, Effort::Bytes(CHEAP_BYTES))) {
            Err(error) if self.is_unreadable(&error) => error,
            _ => FsError::UnknownHandle,
        }
    }
}
