//! The files of a backup. `docs/backup-format.md` describes them.
//!
//! No file is ever changed. A run uses only the files of the run before it, and those in its own directory. So a file that a
//! committed run doesn't need is needed by no later run, whatever other writers do.
//!
//! | module | content |
//! |---|---|
//! | `names` | the paths in a backup, and the facts in a segment's name |
//! | `manifest`, `topics` | the JSON of a run, and of its topics |
//! | `store` | reads and writes files in a directory or a bucket |
//! | `runs` | finds, reads and commits manifests |
//! | `inventory` | the lists of segments that runs share |
//! | `transactions` | the aborted and the open transactions of a log |
//! | `check` | compares all files with their checksums |

pub(crate) mod check;
pub(crate) mod directory;
pub(crate) mod inventory;
pub(crate) mod manifest;
pub(crate) mod names;
pub(crate) mod runs;
pub(crate) mod store;
pub(crate) mod topics;
mod transactions;
