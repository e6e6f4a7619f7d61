//! Divides topics into pieces that other processes read without a listing. `docs/python.md` describes the line of a split.
//!
//! | module | content |
//! |---|---|
//! | `split` | the line of a split; opens its source, and finds out whether its records are still the same |
//! | `watch` | notices unlisted aborts and compaction while a split is read |
//! | `planning` | plans the partitions, and reports their gaps |
//! | `of_files`, `of_cluster` | divide a partition by its segments, or by its offsets |

mod of_cluster;
mod of_files;
mod planning;
mod split;
mod watch;

pub(crate) use planning::{Request, plan};
pub(crate) use split::Split;
pub(super) use watch::Watch;
