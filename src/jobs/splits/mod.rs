//! Divides topics into pieces that other processes read without a listing. `docs/python.md` describes the line of a split.
//!
//! | module | content |
//! |---|---|
//! | `split` | the line of a split; opens its source, and finds out whether its records are still the same |
//! | `watch` | notices unlisted aborts and compaction while a split is read |
//! | `planning` | plans the partitions, and reports their gaps |
//! | `of_files`, `of_cluster` | divide a partition by its segments, or by its offsets |
//!
//! A split describes its segments. The process that reads it attaches just those files, and opens them as a source of their own
//! (`log::source::excerpt`). So it lists nothing, and the code above the sources judges its gaps as usual.
//!
//! For a bucket, the line has the aborted transactions that the indexes list. Each other transaction is followed to its marker by
//! the splits that it reaches, or after them by the plan (`log::transactions::unlisted`).

mod of_cluster;
mod of_files;
mod planning;
mod split;
mod watch;

pub(crate) use planning::{Request, plan};
pub(crate) use split::Split;
pub(super) use watch::Watch;
