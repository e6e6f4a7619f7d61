//! Shows records as the content of files. This layer opens no files and knows no inodes.
//!
//! A module imports only from those above it in the table, which `tests/tidy.rs` checks.
//!
//! | module | content |
//! |---|---|
//! | [`formats`] | one record as bytes |
//! | [`error`], [`scope`] | errors; which records a reader sees, and how much it may read |
//! | [`caches`] | memory and measurements that outlive a request |
//! | [`dump`] | Kafka's files as kafka-dump-log shows them |
//! | [`records`] | a partition as one request sees it, and the visible records of its batches |
//! | [`files`] | a range of records as the bytes of a file |
//! | [`find`] | records by offset, time and key; merged partitions; following |
//! | [`reports`] | `info`, overviews, groups, problems and manifests |

pub mod caches;
pub mod dump;
pub mod error;
pub mod files;
pub(crate) mod find;
pub mod formats;
pub mod records;
pub(crate) mod reports;
pub mod scope;
