//! Checks that the source still goes on from the records that were copied earlier.

use std::sync::Arc;

use anyhow::bail;

use super::source::Source;
use super::state::State;
use crate::archive::backup::topics::LastBatch;
use crate::jobs::continuity::{Evidence, is_replaced};
use crate::jobs::observer::{Observer, path_of};
use crate::reader::plan::Plan;
use crate::reader::stretch;
use crate::threads::side_by_side::Crew;
use crate::units::Offset;
use crate::view::records::partition_view::PartitionView;
use crate::view::records::snapshot::Snapshot;

/// Fails if a partition was truncated below the end of its copy, even if it has grown again (KIP-320).
pub(in crate::jobs) fn check_not_truncated(
    source: &Source,
    plans: &[Plan],
    state: &mut State,
    observer: Observer<'_>,
) -> anyhow::Result<()> {
    let mut begun = Vec::new();
    for Plan { snapshot, .. } in plans {
        let name = &snapshot.partition.name;
        let Some(place) = state.partitions.get(&name.partition) else { continue };
        if place.records > 0 && Offset(place.next) > snapshot.partition.log_end()? {
            bail!(
                "{}: the source has lost records that were already copied, up to offset {}",
                path_of(name),
                place.next
            );
        }
        if place.records > 0
            && state.restore.is_none()
            && place.last.is_none()
            && Offset(place.next) < snapshot.end()?
        {
            let warning = "an earlier release has saved the state of this copy, so a truncation of the source since then goes unnoticed";
            state.run.warn(warning, observer);
        }
        begun.extend(place.last.map(|last| (snapshot, last)));
    }
    stretch::prepare(
        begun.iter().map(|(snapshot, last)| (*snapshot, Offset(last.offset)..Offset(last.offset).next())),
    )?;
    let begun: Vec<_> = begun.into_iter().map(|(snapshot, last)| (snapshot.view(), last)).collect();
    let evidence = if source.is_live() { Evidence::Epoch } else { Evidence::EpochOrBytes };
    let check = |(view, last): &(&Arc<PartitionView>, LastBatch)| {
        if is_replaced(&Snapshot::new(Arc::clone(view)), *last, evidence)? {
            bail!(
                "{}: the source was truncated since the last run, and has other records up to offset {} now. Copy it into a new topic",
                path_of(&view.partition.name),
                last.offset
            );
        }
        Ok(())
    };
    Crew::FOR_REQUESTS.each(&begun, check, |checked| checked)
}
