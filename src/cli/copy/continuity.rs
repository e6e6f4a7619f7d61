//! Checks that the source still goes on from the records that were copied earlier.

use std::sync::Arc;

use anyhow::bail;

use super::source::Source;
use super::state::{LastBatch, State};
use crate::cli::named;
use crate::fs::options::topic_configs::TopicConfigs;
use crate::fs::options::topic_options::TopicChoices;
use crate::log::LogError;
use crate::log::append::now;
use crate::log::side_by_side::Crew;
use crate::reader::plan::Plan;
use crate::reader::stretch;
use crate::units::{LeaderEpoch, Offset};
use crate::view::records::partition_view::PartitionView;
use crate::view::records::snapshot::Snapshot;

/// Fails if a partition was truncated below the end of its copy, even if it has grown again (KIP-320).
pub(super) fn check_not_truncated(source: &Source, plans: &[Plan], state: &mut State) -> anyhow::Result<()> {
    let mut begun = Vec::new();
    for Plan { snapshot, .. } in plans {
        let name = &snapshot.partition.name;
        let Some(place) = state.partitions.get(&name.partition) else { continue };
        if place.records > 0 && Offset(place.next) > snapshot.partition.log_end()? {
            bail!(
                "{}: the source has lost records that are copied, up to offset {}",
                named::text(name),
                place.next
            );
        }
        if place.records > 0 && place.last.is_none() && Offset(place.next) < snapshot.end()? {
            let warning = "an earlier release has saved the state of this copy, so a truncation of the source since then goes unnoticed";
            state.run.warn(warning);
        }
        begun.extend(place.last.map(|last| (snapshot, last)));
    }
    stretch::prepare(
        begun.iter().map(|(snapshot, last)| (*snapshot, Offset(last.offset)..Offset(last.offset).next())),
    )?;
    let begun: Vec<_> = begun.into_iter().map(|(snapshot, last)| (snapshot.view(), last)).collect();
    let check = |(view, last): &(&Arc<PartitionView>, LastBatch)| {
        if is_replaced(source, &Snapshot::new(Arc::clone(view)), *last)? {
            bail!(
                "{}: the source was truncated since the last run, and has other records up to offset {} now. Copy it into a new topic",
                named::text(&view.partition.name),
                last.offset
            );
        }
        Ok(())
    };
    Crew::FOR_REQUESTS.each(&begun, check, |checked| checked)
}

fn is_replaced(source: &Source, snapshot: &Snapshot, last: LastBatch) -> Result<bool, LogError> {
    let offset = Offset(last.offset);
    let found = if offset < snapshot.start()? { None } else { snapshot.partition.find(offset)? };
    let Some(found) = found.filter(|found| found.header.first_known() <= offset) else {
        // Retention or compaction has removed the batch, but the log still knows where its epoch has ended.
        let Some(epoch) = last.leader_epoch else { return Ok(false) };
        return Ok(snapshot.end_of_epoch(LeaderEpoch(epoch))?.is_some_and(|end| end <= offset));
    };
    let current = LastBatch::of(&found.header);
    // A broker begins a new epoch at each truncation, and some services make new batches for each fetch.
    let is_comparable = !source.is_live() || last.leader_epoch.is_none() && current.offset == last.offset;
    let has_other_bytes =
        is_comparable && current.crc.zip(last.crc).is_some_and(|(current, last)| current != last);
    Ok(current.leader_epoch != last.leader_epoch || has_other_bytes)
}

/// Warns if the cleaner may have removed tombstones that the copy has never seen. If the source's policy is not known, the
/// warning waits until the copy meets compacted offsets.
pub(super) fn warn_of_expired_tombstones(source: &Source, state: &mut State) {
    const RISK: &str = "So tombstones may have expired, and deleted keys may keep their values in the copy. A new copy would be exact";
    if state.records() == 0 {
        return;
    }
    let topic = &source.topic;
    let policy = TopicConfigs::of(&TopicChoices::default(), source.fs.cluster.of_topic(topic)).policy();
    let limit = policy.delete_retention_ms;
    if !policy.compact {
        let warning = format!(
            "{topic} has compacted offsets behind the last run, and its delete.retention.ms is not known. {RISK}"
        );
        state.run.if_compacted = Some(warning);
    } else if state.caught_up_ms.is_none_or(|then| now().0.abs_diff(then) > limit) {
        eprintln!(
            "topicfs: {topic}: more than delete.retention.ms={limit} may have passed since the last run. {RISK}"
        );
    }
}
