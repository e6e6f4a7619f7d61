//! The content of `problems`: the damage that reads of a partition have found, and the results of cheap checks.

use std::sync::Arc;

use crate::decode::{Note, Part};
use crate::inspect::verify;
use crate::log::LogError;
use crate::log::gap::Gap;
use crate::log::partition::Partition;
use crate::log::problem::{Kind, Problem};
use crate::view::records::partition_view::PartitionView;
use crate::view::records::snapshot::Snapshot;
use crate::view::reports::info;
use crate::view::scope::CHEAP_BYTES;

/// Returns the problems that are known without reading the log: damage that was found earlier, and problems of the
/// small files.
pub(crate) fn known(view: &PartitionView) -> Vec<Problem> {
    let mut known = [view.partition.notes(), view.problems.met()].concat();
    if let Some(directory) = view.partition.origin.directory() {
        known.extend(verify::cheap_checks(directory));
        let losses = lost_ends(&view.partition).unwrap_or_default();
        view.problems.note_faults(&losses);
        let noted = [view.partition.repaired_gaps(), view.partition.noted_doubts()];
        known.extend(losses.into_iter().chain(noted.into_iter().flatten().flatten()).map(|gap| gap.problem));
    }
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

/// Returns the losses at both ends of a log. The last segment is not fetched or searched for this.
fn lost_ends(partition: &Partition) -> Result<Vec<Gap>, LogError> {
    let is_cheap = match partition.segments()?.last() {
        Some(last) => last.has_known_end() || last.is_local() && last.end_within(CHEAP_BYTES)?.is_some(),
        None => true,
    };
    let end = if is_cheap { partition.lost_end()? } else { None };
    Ok(partition.lost_start()?.into_iter().chain(end).filter(Gap::is_fault).collect())
}

/// Reads a stored log as far as that is cheap, and returns all known problems.
pub(crate) fn of_partition(view: &Arc<PartitionView>) -> Vec<Problem> {
    let read = (!view.partition.is_live()).then(|| info::read_cheaply(&Snapshot::new(view.clone())));
    let mut problems = known(view);
    match read {
        None | Some(Ok(()) | Err(LogError::Stale { .. })) => {}
        Some(Err(error)) => problems.push(Problem::unreadable(view.partition.origin.path(), &error)),
    }
    problems
}
