//! The content of `problems`: the damage that reads of a partition have found, and the results of cheap checks.

use std::sync::Arc;

use crate::decode::{Note, Part};
use crate::log::problem::{Kind, Problem};
use crate::log::{LogError, verify};
use crate::view::records::partition_view::PartitionView;
use crate::view::records::snapshot::Snapshot;
use crate::view::reports::info;

/// Returns the problems that are known without reading the log: damage that was found earlier, and problems of the
/// small files.
pub fn known(view: &PartitionView) -> Vec<Problem> {
    let mut known = view.problems.met();
    if let Some(directory) = view.partition.origin.directory() {
        known.extend(verify::cheap_checks(directory));
        known.extend(verify::lost_segments(&view.partition));
    }
    known.extend(view.partition.notes());
    known.extend(view.problems.unsearched.lock().iter().cloned());
    for Note { offset, cause, .. } in view
        .renderer
        .schemas
        .iter()
        .flat_map(|schemas| schemas.notes_of(view.partition.name.partition, &Part::BOTH))
    {
        known.push(Problem {
            offset,
            ..Problem::of_file(view.partition.origin.path(), Kind::NotDecoded, cause)
        });
    }
    known.sort_by(|a, b| (&a.file, a.position).cmp(&(&b.file, b.position)));
    known
}

/// Reads the log as far as that is cheap, and returns all known problems. If a part of the log was not read, a line
/// says so.
pub fn of_partition(view: &Arc<PartitionView>) -> Vec<Problem> {
    let source = view.partition.origin.path();
    let unread = match info::read_to(&Snapshot::new(view.clone())) {
        Ok(None) | Err(LogError::Stale { .. }) => None,
        Ok(Some((next, end))) => {
            let cause = format!(
                "not read yet from here to {end}, where the log ends. To check everything: topicfs verify {}",
                source.display()
            );
            Some(Problem::of_file(source, Kind::Unread, cause).about(next))
        }
        Err(error) => Some(Problem::of_file(source, Kind::Unreadable, error.to_string())),
    };
    let mut problems = known(view);
    problems.extend(unread);
    problems
}
