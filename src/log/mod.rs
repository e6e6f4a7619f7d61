//! Reads Kafka's logs by the rules of Kafka's loader: batches, segments and partitions.
//!
//! This layer reads past damage, looks up offsets, and notices when a broker appends, begins a segment, deletes or truncates. It
//! changes no log of a source, and knows nothing of FUSE, inodes, rendering or errno.
//!
//! | module | content |
//! |---|---|
//! | [`source`] | where partitions come from: a trait, and local directories as its implementation |
//! | `notes` | our own format for the notes of a copy, a backup or a repair |
//! | `pattern` | the names and patterns by which users choose partitions; all commands share this matcher |
//! | `wanted` | the only topics that a command reads |
//! | [`metadata`] | ids and configurations of topics, from the cluster's metadata and `server.properties` |
//! | `cleaner` | how long a broker keeps the tombstones of a topic |
//! | [`partition`] | one replica: its segments, its offsets and its transactions |
//! | [`listed`] | caches a partition's segments in bounded memory |
//! | [`batches`] | reads the batches of a log, past damage |
//! | [`segment`] | reads one `.log`, with its index as a hint |
//! | [`problem`] | the kinds of problems that a source can have |
//! | `retry` | when a read is tried again after a change of the log |
//! | `gap` | a place at which an answer lacks records |
//! | [`keys`] | the index by key |
//! | [`transactions`] | finds the records that `read_committed` hides |
//! | [`sidecar`] | saves measurements of files outside the source |
//! | [`quick_summary`] | a quick summary of a partition |
//! | [`derived`] | indexes, producer state and leader epochs, made from batches |
//!
//! `partition` lists a partition again when its source reports a change. Segments that have not changed stay the same objects.
//! `segment` opens a segment through the source, and compares the last bytes that were read with those that are there now.

pub mod batches;
pub(crate) mod cleaner;
pub mod derived;
pub(crate) mod gap;
pub(crate) mod keys;
pub(crate) mod listed;
pub mod metadata;
pub(crate) mod notes;
pub mod partition;
pub(crate) mod pattern;
pub mod problem;
pub(crate) mod quick_summary;
pub(crate) mod retry;
pub mod segment;
pub mod sidecar;
pub mod source;
pub(crate) mod transactions;
pub(crate) mod wanted;

pub use crate::storage::error::LogError;
