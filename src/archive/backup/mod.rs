//! The files of a backup. `docs/backup-format.md` describes them.
//!
//! No file is ever changed. A run uses only the files of the run before it, and those in its own directory. So a file that a
//! committed run doesn't need is needed by no later run, whatever other writers do.
//!
//! | module | content |
//! |---|---|
//! | `names` | the paths in a backup, and the facts in a segment's name |
//! | `manifest`, `topics` | the JSON of a run, and of its topics |
//! | `source_losses` | the saved records that the source has lost |
//! | `clock`, `kept` | the times of a run; the runs that are not removed |
//! | `store`, `directory` | reads and writes files in a directory or a bucket |
//! | `documents` | stores each JSON document twice |
//! | `runs` | finds, reads and commits manifests |
//! | `inventory` | the lists of segments that runs share |
//! | `facts` | what the plan of a restore needs to know of a segment |
//! | `transactions` | the aborted and the open transactions of a log |
//! | `opening`, `shown` | chooses a run for a reader; the logs that it sees |
//! | `scope` | the runs that `--list` and `verify` are limited to |
//! | `history` | all kept runs as one source; the summaries of runs |
//! | `rebuilding` | a corrupt segment, from the batches of other runs |
//! | `survey` | finds missing files by a listing |
//! | `cold` | finds the files in cold storage |
//! | `check` | compares all files with their checksums |

pub(crate) mod check;
pub(crate) mod clock;
mod cold;
pub(crate) mod directory;
mod documents;
pub(crate) mod facts;
pub(crate) mod history;
pub(crate) mod inventory;
pub(crate) mod kept;
pub(crate) mod manifest;
pub(crate) mod names;
pub(crate) mod opening;
pub(crate) mod rebuilding;
pub(crate) mod runs;
pub(crate) mod scope;
pub(crate) mod shown;
mod source_losses;
pub(crate) mod store;
pub(crate) mod survey;
pub(crate) mod topics;
pub(crate) mod transactions;
