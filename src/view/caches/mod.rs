//! Memory and measurements that outlive a request. These types only hold data: they read no records.
//!
//! | module | content |
//! |---|---|
//! | [`shared`] | all that the partitions of a mount share |
//! | [`segment_map`], [`layout`], [`summary`] | where the blocks of a segment begin in the output; statistics of their batches |
//! | [`known_times`], [`suspect_batches`] | the times in segments; the damaged batches of a partition |
//! | [`buffers`], [`reply_bytes`], [`rendered_blocks`] | memory for reading; the result of a read; rendered blocks |
//! | `spool`, `rendered` | the output of a huge block, in a file without a name; a queue of rendered records |
//! | [`ahead_queue`] | the blocks that are to be rendered ahead of readers |
//! | [`permits`] | limits the memory for decoding large batches |
//! | [`counts`] | counters for the metrics |

pub mod ahead_queue;
pub mod buffers;
pub mod counts;
pub mod known_times;
pub mod layout;
pub mod permits;
pub(crate) mod rendered;
pub mod rendered_blocks;
pub mod reply_bytes;
pub mod segment_map;
pub mod shared;
pub(crate) mod spool;
pub mod summary;
pub mod suspect_batches;
