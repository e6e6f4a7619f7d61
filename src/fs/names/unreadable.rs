//! Lets the names of an unreadable partition exist.
//!
//! A shell drops each path of `TOPIC/*/log` whose `stat` fails, so `cat` would print the other partitions and end with
//! 0. So a look-up that can't read the source succeeds with a stand-in, and opening the stand-in fails.

use std::ffi::OsStr;
use std::io::ErrorKind::TimedOut;
use std::sync::Arc;

use crate::caller::{Caller, Freshness};
use crate::fs::attributes::callers::SizeNeed;
use crate::fs::attributes::stat;
use crate::fs::call::Call;
use crate::fs::error::FsError;
use crate::fs::mounted::Fs;
use crate::fs::names::grammar::README;
use crate::fs::names::node::{AllItem, Item, Node, PartitionKey, UnreadableName};
use crate::fs::names::{all, lookup};
use crate::log::LogError;
use crate::view::scope::{CHEAP_BYTES, Effort};

/// Returns the stand-in for a name whose look-up has failed. Returns the error if it doesn't say that the source is
/// unreadable.
pub(crate) fn stand_in(
    call: &Call<'_>,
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
        None => lookup::is_directory_name(call, parent, &text) == Some(true),
    };
    let name = UnreadableName { parent: Arc::new(parent.clone()), name: name.to_owned(), is_dir };
    match parent {
        Node::Partition(key) | Node::Of(key, _) => Ok(Node::Of(key.clone(), Item::Unreadable(name))),
        Node::All(key) | Node::OfAll(key, _) => Ok(Node::OfAll(key.clone(), AllItem::Unreadable(name))),
        _ => Ok(Node::OfAll(all::shortcut(call, parent, &text).ok_or(error)?, AllItem::Unreadable(name))),
    }
}

/// Returns the node for `name` in the directory `parent`, which may be a stand-in.
pub(crate) fn child(fs: &Fs, call: &Call<'_>, parent: &Node, name: &OsStr) -> Result<Node, FsError> {
    match parent.unreadable() {
        Some(unreadable) => Err(error_of(fs, call, unreadable)),
        None => fs.resolver(call).child(parent, name),
    }
}

/// Like [`child`], for the caller. A program that only looks at files waits a few seconds for a
/// cluster's partition, and not the whole time limit.
pub(crate) fn child_for(
    fs: &Fs,
    call: &Call<'_>,
    caller: &Caller,
    parent: &Node,
    name: &OsStr,
) -> Result<Node, FsError> {
    if let Some(key) = asked_for_offsets(call, parent, &name.to_string_lossy())
        && SizeNeed::of(caller).only_looks()
    {
        let partition = &call.view(key)?.partition;
        if partition.known_end().is_none() {
            return Err(LogError::io(partition.origin.path(), "ask for offsets", TimedOut.into()).into());
        }
    }
    child(fs, call, parent, name)
}

/// Returns the partition whose offsets the source has to report for a name that listings have.
fn asked_for_offsets<'a>(call: &Call<'_>, parent: &'a Node, name: &str) -> Option<&'a PartitionKey> {
    call.source.live()?;
    match parent {
        Node::Partition(key) => call.growing_format(name, [(); 2]).map(|_| key),
        Node::Of(key, Item::Offsets) => (name != README).then_some(key),
        _ => None,
    }
}

/// Repeats the look-up of a stand-in, and returns its error. If the name can be read now, the error is `ESTALE`,
/// which makes the kernel look it up again.
pub(crate) fn error_of(fs: &Fs, call: &Call<'_>, unreadable: &UnreadableName) -> FsError {
    // With the last known offsets, the name might seem readable although its next look-up fails again.
    let _entered = Caller::current().demanding(Freshness::Current).enter();
    let found = child(fs, call, &unreadable.parent, &unreadable.name);
    match found.and_then(|node| stat::attributes(fs, call, 0, &node, Effort::Bytes(CHEAP_BYTES))) {
        Err(error) if error.is_unreadable() => error,
        _ => FsError::Renewed,
    }
}
