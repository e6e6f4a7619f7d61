//! Gives the records of files that `--from`, `--to`, `--key`, `--where` and a bookmark choose, in the order of these files.
//!
//! | module | content |
//! |---|---|
//! | `request`, `lanes` | the records that are wanted; the partitions of the files |
//! | `column_types` | finds the types of a table's keys and values |
//! | `session` | plans the partitions, reads them, and follows new records |
//! | `rendering` | chooses and renders the records of a turn |
//! | `merge` | puts the records of all partitions in order |
//! | `last` | finds the last chosen records, for `tail -n` |
//! | `verdict` | finds the faults of each turn |
//! | `tables` | judges the rows of tables whose logs change |
//!
//! `fs` says which records a file has, and `reader` reads them. Without these flags, `cat` and `tail` read the files of `fs`
//! instead. The exception is `cat` of a table that a running broker may change.
//!
//! Arrow is a stream like the others. The schemas that count for its columns are found before the first record is written.

pub(crate) mod column_types;
mod lanes;
mod last;
mod merge;
mod rendering;
mod request;
mod session;
mod tables;
mod verdict;

pub(crate) use lanes::Lanes;
pub(crate) use merge::Sink;
pub(crate) use request::{Request, Start};
pub(crate) use session::run;
