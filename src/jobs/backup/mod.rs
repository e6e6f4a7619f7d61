//! Takes a run of a backup.
//!
//! It reads the groups first, then the records, and the schemas last. So no commit lies beyond the saved records, and no record
//! lacks its schema.
//!
//! | module | content |
//! |---|---|
//! | `run` | the steps of a run, and its commit |
//! | `draft` | the run while it is made |
//! | `topics` | decides what becomes of each topic |
//! | `waves` | reads the partitions, some at a time |
//! | `lane` | one partition: where it goes on, and what it lacks |
//! | `batches` | the reader's work with each batch |
//! | `segment` | writes segments, and publishes them in the background |
//! | `leftovers` | the segments of an attempt that has died |
//! | `merging` | joins small segments |
//! | `removal` | `--keep` |
//! | `listing` | `--list` |

mod batches;
pub(crate) mod draft;
mod groups;
mod lane;
mod leftovers;
pub(crate) mod listing;
mod merging;
mod removal;
pub(crate) mod run;
mod segment;
mod topics;
mod waves;
