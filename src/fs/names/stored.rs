//! The names that show a log as it is stored, unless the user has chosen an isolation level: `offsets/`, the formats of whole
//! batches, and the `.json` of a record at an offset.

use std::ffi::OsStr;

use crate::fs::call::Call;
use crate::fs::names::node::{Item, Node, PartitionKey};
use crate::view::formats::format::Format;
use crate::view::scope::Isolation;

/// Returns the key for such a name in `parent`; `None` for any other name.
pub(super) fn key_for(call: &Call<'_>, parent: &Node, name: &OsStr) -> Option<PartitionKey> {
    let key = parent
        .partition()
        .filter(|key| key.isolation == Isolation::ReadCommitted && !key.has_committed_suffix)?;
    let name = name.to_str()?;
    let is_stored = match (parent, name.rsplit_once('.').map(|(_, extension)| extension)) {
        (Node::Partition(_), None) => name == "offsets",
        // The value of a key is never an aborted one.
        (Node::Of(_, Item::ByKey), _) | (_, None) => false,
        (Node::Of(_, Item::ByOffset | Item::Range(_) | Item::Times(_)), Some("json")) => true,
        (_, Some(extension)) => call.formats().of_extension(extension).is_some_and(Format::is_of_batches),
    };
    let is_implied = || !call.of_topic(&key.topic).is_isolation_chosen;
    (is_stored && is_implied()).then(|| PartitionKey { isolation: Isolation::ReadUncommitted, ..key.clone() })
}

/// Returns the directory in which such a name is looked up.
pub(super) fn parent_for(call: &Call<'_>, parent: &Node, name: &OsStr) -> Option<Node> {
    let key = key_for(call, parent, name)?;
    Some(match parent {
        Node::Of(_, item) => Node::Of(key, item.clone()),
        _ => Node::Partition(key),
    })
}
