//! Opens and reads files wherever they lie, notices their changes, and keeps the disk cache.
//!
//! This layer opens a source's files read-only, with `O_NOATIME` where that is allowed. It knows the names of Kafka's files, and
//! the chunks of tiered segments. But it returns bytes: scanning them for batches is the job of `log`.
//!
//! | module | content |
//! |---|---|
//! | [`files`] | opens, identifies, reads and caches files |
//! | [`bounded`] | caches with a limit |
//! | [`watch`] | notices changes of a source |
//! | [`touches`] | finds the logs that were written to |
//! | `cache` | keeps fetched bytes and measurements on disk, within a limit |
//! | [`error`] | the error of all reading and writing |

pub(crate) mod bounded;
pub(crate) mod cache;
pub(crate) mod error;
pub mod files;
pub(crate) mod touches;
pub mod watch;
