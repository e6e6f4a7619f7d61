//! Checks all files of a source: batches and records, index entries against their log, snapshots, checkpoints and names.
//!
//! Leaders, followers, the log cleaner, recovery and killed brokers all leave different files. So files are judged by what a look-up needs,
//! not by what one release writes. Several threads read segments; the problems come out in the order of partitions.
//!
//! | module | checks |
//! |---|---|
//! | `segment` | a log: batches, records and its end; passes them to the next three |
//! | [`offset_index`], [`time_index`], [`txn_index`] | index entries against batches, without I/O |
//! | [`epochs`] | the order of leader epochs, and their checkpoint, without I/O |
//! | `order` | the order of index entries |
//! | `partition` | problems that only show when all segments are seen together |
//! | `live` | a partition of a live cluster, while it is fetched |
//! | `directory`, `small`, `kraft` | file names; text files and producer snapshots; KRaft snapshots |
//! | `data_directory` | the files at the top of a data directory |
//! | `topic_ids` | the ids of a topic's partitions |
//! | `start` | what a broker does with all of this at its next start |
//! | `sources` | the things that the arguments name, each once |
//! | `file`, `file_kind` | a single file that was named as SOURCE |
//! | `indexes`, `index_file` | read index files, and report about them |
//! | `plan`, `report` | run all checks of a source; their results |
//!
//! Each segment is read once. Its indexes are read before its log, because a running broker writes the log first.

use std::path::Path;

use crate::inspect::verify::data_directory::DataDirectory;
use crate::log::problem::{Problem, Severity};

mod data_directory;
mod directory;
pub mod epochs;
mod file;
mod file_kind;
mod index_file;
mod indexes;
mod kraft;
mod live;
pub mod offset_index;
mod order;
mod partition;
mod plan;
mod report;
mod segment;
mod small;
pub(crate) mod sources;
pub(crate) mod start;
pub mod time_index;
mod topic_ids;
pub mod txn_index;

pub use file::single_file;
pub use file_kind::is_single_file;
pub use plan::Plan;
pub use report::{Counts, Report};

/// Problems of a partition directory that show without reading its logs. Notes are left out, because a running broker always has some
/// leftovers.
pub fn cheap_checks(partition: &Path) -> Vec<Problem> {
    without_notes(partition::cheap(partition))
}

/// Problems of the files at the top of a data directory.
pub fn top_checks(directory: &Path) -> Vec<Problem> {
    without_notes(DataDirectory::read(directory).1)
}

fn without_notes(mut problems: Vec<Problem>) -> Vec<Problem> {
    problems.retain(|problem| problem.kind.severity() == Severity::Problem);
    problems
}
