//! Divides the partitions of a live cluster into equal numbers of offsets.

use std::cmp::Reverse;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use super::split::Split;
use crate::fs::mounted::Fs;
use crate::jobs::continuity::{batch_before, topic_id};
use crate::log::LogError;
use crate::log::side_by_side::Crew;
use crate::reader::plan::{self, Plan};
use crate::reader::stretch;
use crate::units::Offset;
use crate::view::records::partition_view::PartitionView;
use crate::view::records::snapshot::Snapshot;

/// The size of a topic's records is estimated from this many offsets. A broker tells sizes only to administrators, and without its tiered store.
const SAMPLED_OFFSETS: i64 = 4096;
/// The guess if the sample has no records.
const USUAL_OFFSET_BYTES: f64 = 1024.0;

/// `wholes` has a split for each plan.
pub(super) fn divide(
    fs: &Fs,
    plans: &[Plan],
    wholes: Vec<Split>,
    size: u64,
    sink: &mut dyn FnMut(&Split) -> io::Result<()>,
) -> anyhow::Result<()> {
    let is_same_topic =
        |one: &Plan, next: &Plan| one.snapshot.partition.name.topic == next.snapshot.partition.name.topic;
    let topics = Vec::from_iter(plans.chunk_by(is_same_topic));
    let samples = topics.iter().filter_map(|plans| sample_of(plans));
    let offset_bytes = at_each(&Vec::from_iter(samples), bytes_per_offset)?;
    let ends = plans.iter().map(|plan| (plan.snapshot.view(), plan.offsets.end.plus(-1)..plan.offsets.end));
    let last_batches =
        at_each(&Vec::from_iter(ends), |snapshot, offsets| batch_before(snapshot, offsets.end))?;
    let sized = topics
        .iter()
        .zip(offset_bytes)
        .flat_map(|(plans, bytes)| plans.iter().map(move |plan| (plan, bytes)));
    for (((plan, offset_bytes), last_batch), mut split) in sized.zip(last_batches).zip(wholes) {
        split.topic_id = topic_id(fs, &plan.snapshot.partition);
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

/// Returns the middle of the longest partition.
fn sample_of(plans: &[Plan]) -> Option<(&Arc<PartitionView>, Range<Offset>)> {
    let longest = plans.iter().min_by_key(|plan| Reverse(plan::count(&plan.offsets)))?;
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

/// Calls `work` for each range. The ranges are fetched together.
fn at_each<T: Send>(
    ranges: &[(&Arc<PartitionView>, Range<Offset>)],
    work: impl Fn(&Snapshot, Range<Offset>) -> Result<T, LogError> + Sync,
) -> Result<Vec<T>, LogError> {
    let snapshots = Vec::from_iter(ranges.iter().map(|(view, _)| Snapshot::new(Arc::clone(view))));
    stretch::prepare(
        snapshots.iter().zip(ranges).map(|(snapshot, (_, offsets))| (snapshot, offsets.clone())),
    )?;
    let mut results = Vec::new();
    Crew::FOR_REQUESTS.each(
        ranges,
        |(view, offsets)| work(&Snapshot::new(Arc::clone(view)), offsets.clone()),
        |result| result.map(|result| results.push(result)),
    )?;
    Ok(results)
}
