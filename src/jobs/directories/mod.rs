//! The work on the data directories of a stopped broker. Most jobs have a dry run, which takes no lock.
//!
//! | module | content |
//! |---|---|
//! | `locking` | locks the directories, and closes them |
//! | `recovery` | recovers them after an unclean shutdown |
//! | `repair`, `reindex`, `truncate` | `recover --repair`, and the commands of these names |
//! | `partitions` | finds the partitions that the user has named, and the configs of their topics |
//! | `output` | creates the directories that get data from a source |

pub(crate) mod locking;
pub(crate) mod output;
pub(crate) mod partitions;
pub(crate) mod recovery;
pub(crate) mod reindex;
pub(crate) mod repair;
pub(crate) mod truncate;
