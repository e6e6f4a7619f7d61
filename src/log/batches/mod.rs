//! Reads the batches of a log, whatever the log comes from: everything here needs only [`ReadAt`](crate::storage::files::ReadAt).
//!
//! | module | content |
//! |---|---|
//! | [`scan`] | returns batch after batch, and resumes after damage |
//! | [`start`] | where a scan begins, and which offsets fit there |
//! | `resync` | which batches after damage belong where they are |
//! | `window` | the part of a file that a scan has in memory |
//! | [`entries`] | returns entry after entry as Kafka iterates a file, damaged or not |
//! | [`suspects`] | finds batches that can be decoded, but not trusted |
//! | [`heads`] | recognises the type of a file by its first bytes |
//! | [`index_check`] | judges whether index entries lead look-ups to the right batch |

pub mod entries;
pub mod heads;
pub mod index_check;
pub(in crate::log) mod resync;
pub mod scan;
pub mod start;
pub mod suspects;
pub(in crate::log) mod window;
