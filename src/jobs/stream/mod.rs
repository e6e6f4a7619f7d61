//! Gives the records of files in the order of these files. `--from`, `--to`, `--key`, `--where` and a bookmark choose among them.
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
//! The caller says which records each file has, and `reader` reads them. Partitions that are printed one after the other are read
//! in *waves*, which share their round trips.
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
pub(crate) use request::{Request, Start};
pub(crate) use session::run;
