//! Divides the partitions of a live cluster into equal numbers of offsets.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use super::split::Split;
use super::watch::warn_of_compaction;
use crate::jobs::continuity::{batch_before, topic_id};
use crate::jobs::descriptions::describe;
use crate::log::LogError;
use crate::opened::options::topic_configs::CLEANUP_POLICY;
use crate::opened::source::Opened;
use crate::reader::plan::{self, Plan};
use crate::reader::stretch;
use crate::units::Offset;
use crate::view::error::ViewError;
use crate::view::records::partition_view::PartitionView;
use crate::view::records::snapshot::Snapshot;

/// The size of a topic's records is estimated from this many offsets. A broker tells sizes only to administrators, and without its tiered store.
const SAMPLED_OFFSETS: i64 = 4096;
/// The guess if the sample has no records.
const USUAL_OFFSET_BYTES: f64 = 1024.0;

/// `wholes` has a split for each plan.
pub(super) fn divide(
    opened: &Opened,
    plans: &[Plan],
    wholes: Vec<Split>,
    size: u64,
    sink: &mut dyn FnMut(&Split) -> io::Result<()>,
) -> anyhow::Result<()> {
    let topics = Vec::from_iter(plans.chunk_by(|one, next| topic_of(one) == topic_of(next)));
    let samples = topics.iter().filter_map(|plans| sample_of(plans));
    let offset_bytes = at_each(samples, bytes_per_offset)?;
    let compacted = find_compacted(opened, &topics)?;
    let ends = plans.iter().map(|plan| (plan.snapshot.view(), plan.offsets.end.plus(-1)..plan.offsets.end));
    let last_batches = at_each(ends, |snapshot, offsets| batch_before(snapshot, offsets.end))?;
    let sized = topics
        .iter()
        .zip(offset_bytes)
        .flat_map(|(plans, bytes)| plans.iter().map(move |plan| (plan, bytes)));
    compacted.iter().for_each(|topic| warn_of_compaction(topic));
    for (((plan, offset_bytes), last_batch), mut split) in sized.zip(last_batches).zip(wholes) {
        split.is_compacted = compacted.contains(topic_of(plan));
        split.topic_id = topic_id(opened, &plan.snapshot.partition);
        split.leader_epoch = last_batch.and_then(|last| last.leader_epoch);
        let offsets = plan::count(&plan.offsets);
        let count = ((offsets as f64 * offset_bytes / size as f64).round() as u64).clamp(1, offsets);
        for part in plan::equal_parts(plan.offsets.clone(), count) {
            split.bytes = (plan::count(&part) as f64 * offset_bytes) as u64;
            split.from = part.start;
            split.to = part.end;
            sink(&split)?;
        }
    }
    Ok(())
}

/// A user with READ alone can't see the configuration. Then the oldest records show whether the cleaner has worked.
fn find_compacted<'a>(opened: &Opened, topics: &[&'a [Plan]]) -> Result<BTreeSet<&'a str>, ViewError> {
    let mut compacted = BTreeSet::new();
    let mut unknown = Vec::new();
    let plans = Vec::from_iter(topics.iter().filter_map(|plans| longest(plans)));
    let names = Vec::from_iter(plans.iter().map(|plan| topic_of(plan)));
    for (plan, description) in plans.into_iter().zip(describe(opened, &names).all) {
        match description.configs.as_ref().and_then(|configs| configs.get(CLEANUP_POLICY)) {
            Some(policy) => compacted.extend(policy.contains("compact").then(|| topic_of(plan))),
            None => unknown.push(plan),
        }
    }
    let starts = unknown.iter().map(|plan| {
        let Range { start, end } = plan.offsets;
        (plan.snapshot.view(), start..start.plus(SAMPLED_OFFSETS).min(end))
    });
    let thinned = at_each(starts, stretch::begins_thinned)?;
    for (plan, is_thinned) in unknown.iter().zip(thinned) {
        compacted.extend(is_thinned.then(|| topic_of(plan)));
    }
    Ok(compacted)
}

fn topic_of(plan: &Plan) -> &str {
    &plan.snapshot.partition.name.topic
}

fn longest(plans: &[Plan]) -> Option<&Plan> {
    plans.iter().min_by_key(|plan| Reverse(plan::count(&plan.offsets)))
}

/// Returns the middle of the longest partition.
fn sample_of(plans: &[Plan]) -> Option<(&Arc<PartitionView>, Range<Offset>)> {
    let longest = longest(plans)?;
    let Range { start, end } = longest.offsets;
    let middle = start.plus((end.0 - start.0 - SAMPLED_OFFSETS).max(0) / 2);
    Some((longest.snapshot.view(), middle..middle.plus(SAMPLED_OFFSETS).min(end)))
}

fn bytes_per_offset(snapshot: &Snapshot, offsets: Range<Offset>) -> Result<f64, LogError> {
    let Some(run) = snapshot.partition.fetch_segment(offsets)? else { return Ok(USUAL_OFFSET_BYTES) };
    let end = run.end()?;
    let offsets = plan::count(&(run.min_offset()..end.next_offset));
    Ok(if offsets == 0 { USUAL_OFFSET_BYTES } else { end.position.0 as f64 / offsets as f64 })
}

fn at_each<'a, T: Send, E: Send>(
    ranges: impl Iterator<Item = (&'a Arc<PartitionView>, Range<Offset>)>,
    work: impl Fn(&Snapshot, Range<Offset>) -> Result<T, E> + Sync,
) -> Result<Vec<T>, E> {
    let work = |snapshot: &Snapshot, offsets: &Range<Offset>| work(snapshot, offsets.clone());
    stretch::at_each(&Vec::from_iter(ranges), Range::clone, work).into_iter().collect()
}
