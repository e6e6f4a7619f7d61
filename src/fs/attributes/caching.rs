//! How long the kernel may cache names, attributes and bytes. Nothing else decides that.
//!
//! | file or directory | name | attributes | bytes | reason |
//! |---|---|---|---|---|
//! | ranges, periods, sealed segments, keys' histories, built-in texts | 100 ms | an hour | in the page cache, shared by all readers | they never change: after a truncation or compaction the file has another inode |
//! | the same in a partition with a fault | 100 ms | an hour | not cached | a read ends before damage, which the page cache would take for the end of the file |
//! | the same while the size isn't known | 100 ms | not cached | not cached | the kernel reads no further than the size that it knows |
//! | one record | 100 ms | an hour | not cached | it never changes either, and is usually read once |
//! | `log`, `tail`, the active segment, dumps and source files | 100 ms | not cached | not cached | they grow: `tail -f` looks at the size, and the rest of a half full page would be read as zeros |
//! | source files, if `passthrough` allows it | 100 ms | not cached | read directly by the kernel | their bytes are those of the source file |
//! | `follow` | 100 ms | not cached | not cached, and without positions | each record is returned once |
//! | directories | 100 ms | 100 ms | made at each open | owner, mode and time come from the source, and the kernel needs them at each step of a path |
//! | `info`, `problems`, `metrics`, `offsets/` | 100 ms | not at all | made at each open | they change with the log |
//!
//! A name is cached for 100 ms only, because retention, truncation and creating a topic again may give it another inode. The
//! kernel doesn't cache names that don't exist, nor those that depend on the end of the log: `log`, `tail`, `table`, periods, keys
//! and ranges without an end (see `fs::names::reach`).

use std::time::Duration;

use crate::fs::names::node::{AllItem, Item, Node};

/// How long the kernel may cache a name.
pub const NAME_TTL: Duration = Duration::from_millis(100);
/// How long the kernel may cache attributes that can't change.
const FINAL_TTL: Duration = Duration::from_secs(3600);

/// How long the attributes of a node stay valid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Validity {
    /// The attributes never change.
    Final,
    /// The attributes are valid as long as the name is cached.
    AsItsName,
    /// The attributes may change at any time.
    #[default]
    Changing,
}

impl Validity {
    /// Returns how long the kernel may cache the attributes.
    pub const fn attributes_ttl(self) -> Duration {
        match self {
            Self::Final => FINAL_TTL,
            Self::AsItsName => NAME_TTL,
            Self::Changing => Duration::ZERO,
        }
    }
}

/// How the kernel reads an open file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReadMode {
    /// From its page cache, which outlives the handle.
    Cached,
    /// The kernel sends a request for each read.
    Direct,
    /// From the source's file, without a request. If the kernel can't do that, as [`ReadMode::Direct`].
    Source,
    /// The kernel sends requests without positions, as for a pipe.
    Stream,
}

/// Whether this is a file that grows with the log.
pub(super) const fn grows(node: &Node) -> bool {
    match node {
        Node::Of(_, Item::Dump(_)) => true,
        Node::Of(_, Item::Records(records)) => records.end.is_none(),
        Node::OfAll(_, AllItem::Records(records)) => records.ends.is_none(),
        _ => false,
    }
}
