//! Gives the records of files that `--from`, `--to`, `--key`, `--where` and a bookmark choose, in the order of these files.
//!
//! | module | content |
//! |---|---|
//! | `session` | plans the partitions, reads them, and follows new records |
//! | `rendering` | chooses and renders the records of a turn |
//! | `merge` | puts the records of all partitions in order |
//! | `last` | finds the last chosen records, for `tail -n` |
//! | `verdict` | warns of gaps, or counts them as faults |

mod last;
mod merge;
mod rendering;
mod session;
mod verdict;

pub(crate) use session::{Request, Start, run};
