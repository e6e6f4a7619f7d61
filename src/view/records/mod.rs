//! The one way from batches to records.
//!
//! | module | content |
//! |---|---|
//! | [`partition_view`], [`damage`] | the state of a partition that outlives a request; the damage that was found in it |
//! | [`snapshot`] | a partition as one request sees it |
//! | [`visible`] | turns a batch into its visible records |
//! | `isolation` | where `read_committed` ends a log, and which batches it hides |
//! | `gaps` | the verdict on whether a range of offsets is whole |
//! | `replicated` | the end for `up_to=high-watermark`, and whether the cleaner may have passed it |
//! | `scan` | goes through the batches of a range of offsets, on one core or on all |
//!
//! `BatchReader::visit` is the only function of `view` that turns a batch into records for a file. Dumps don't use it, because they
//! show what a batch stores.
//!
//! Measuring and following use the scan. It runs on all cores when a user waits for a whole segment.
//!
//! A `BatchReader` collects the schema ids in a batch, and has the missing schemas prepared. That pass would slow down topics
//! without schemas. So a block is first rendered without it, and again if a record names a schema. While the reader prepares
//! schemas, it holds no memory permit, and no lock that other formats need. A failure gives `EIO`.

pub mod damage;
pub(crate) mod gaps;
pub(in crate::view) mod isolation;
pub mod partition_view;
mod replicated;
pub(crate) mod scan;
pub mod snapshot;
pub mod visible;
