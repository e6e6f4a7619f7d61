//! Kafka's storage format: parses bytes into borrowed values.
//!
//! This layer opens no files, reads no clock and logs nothing. No function here panics on any input, and none
//! allocates more than [`Limits`](batch::Limits) allow.
//!
//! | module | content |
//! |---|---|
//! | [`batch`] | one entry of a `.log` of any magic: its header, checksum and records |
//! | [`batch_builder`] | builds batches of magic 2 from records |
//! | `new_batch` | a complete batch that has no place in a log yet |
//! | `key_hash` | the partition of a key |
//! | [`batch_rewriter`] | writes a batch again with fewer records, for compaction |
//! | `occupancy` | the offsets of a batch that compaction has left |
//! | `flat` | batches without the state of the cluster that has written them |
//! | `recut` | compares and shortens batches by their records |
//! | [`message_set`] | the differences of magic 0 and 1 (before KIP-98) |
//! | [`record`] | one record and its headers |
//! | `records`, `written_record` | iterates over the records of a batch; encodes a record |
//! | `cursor`, `error` | reads numbers and slices from bytes; the errors of parsing a batch |
//! | [`unchecked`] | reads entries and records without validation, for dumps of damaged logs |
//! | `codec` | the names of the codecs, and the limits for decoding |
//! | [`compression`] | gzip, snappy, lz4 and zstd in the framings that Kafka and its clients write |
//! | [`crc32c`] | the checksum of magic 2 and of producer snapshots |
//! | [`control`], [`kraft_control`] | control records: transaction markers and those of KRaft |
//! | [`metadata_record`] | topics and configs in the records of the cluster's metadata |
//! | [`node_record`] | brokers and controllers in the same records |
//! | [`schema`] | decodes records of internal topics by a table of their types |
//! | [`index`] | `.index`, `.timeindex`, `.txnindex` |
//! | [`checkpoint`] | offset checkpoints and leader epoch checkpoints, which are text |
//! | [`snapshot`] | producer snapshots |
//! | [`properties`] | `meta.properties`, `server.properties` |
//! | `unicode` | text files with a byte-order mark |
//! | [`partition_metadata`] | `partition.metadata`, which holds the topic's id |
//! | [`uuid`] | ids in Kafka's base64 form |
//! | [`names`] | names of directories and files |
//! | [`file_kind`] | the kind of a file, by its name |

#![cfg_attr(
    not(test),
    deny(
        clippy::unwrap_used,
        clippy::expect_used,
        clippy::indexing_slicing,
        clippy::arithmetic_side_effects,
        clippy::as_conversions
    )
)]

pub mod batch;
pub mod batch_builder;
pub(crate) mod batch_rewriter;
pub mod checkpoint;
pub mod compression;
pub mod control;
pub(crate) mod crc32c;
pub(crate) mod file_kind;
pub(crate) mod flat;
pub mod index;
pub(crate) mod kraft_control;
pub(crate) mod message_set;
pub mod metadata_record;
pub mod names;
pub(crate) mod node_record;
pub(crate) mod occupancy;
pub mod partition_metadata;
pub mod properties;
pub mod record;
pub(crate) mod recut;
pub mod schema;
pub mod snapshot;
pub(crate) mod unchecked;
pub(crate) mod unicode;
pub mod uuid;

mod codec;
mod cursor;
mod error;
pub(crate) mod key_hash;
pub(crate) mod new_batch;
mod records;
#[cfg(test)]
pub(crate) mod testing;
mod written_record;
