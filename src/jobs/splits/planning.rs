//! Plans all selected partitions, and reports the gaps that no split would meet.

use std::io;
use std::sync::Arc;

use super::split::Split;
use super::{of_cluster, of_files};
use crate::fs::mounted::Fs;
use crate::jobs::continuity::source_identity;
use crate::jobs::faults::Faults;
use crate::jobs::status::Reading;
use crate::log::LogError;
use crate::log::gap::Gap;
use crate::log::transactions;
use crate::reader::bounds::Bounds;
use crate::reader::names::Names;
use crate::reader::plan::{self, Plan, Wanted};
use crate::reader::rounds;
use crate::view::records::partition_view::PartitionView;
use crate::view::scope::Isolation;

pub(crate) struct Request<'a> {
    /// Topics, partitions and patterns. Without any, all topics are selected.
    pub(crate) names: &'a [String],
    pub(crate) bounds: &'a Bounds,
    /// The stored bytes that a split should have.
    pub(crate) size: u64,
    pub(crate) on_fault: &'a (dyn Fn(&str) + Sync),
}

/// Gives each split to `sink`, in the order of the partitions and offsets. Returns whether there was no fault.
pub(crate) fn plan(
    fs: &Fs,
    request: &Request<'_>,
    sink: &mut dyn FnMut(&Split) -> io::Result<()>,
) -> anyhow::Result<bool> {
    fs.source.begin_scan();
    let mut names = Names::new(fs, request.names)?;
    let views = fs.views_of_all(names.take_new(fs).iter().map(|selected| &*selected.partition))?;
    let mut faults = Faults::new(Reading::Program, request.on_fault);
    match views.first() {
        Some(view) => faults.add_gaps(view, &names.gaps(fs)),
        None => names.gaps(fs).iter().for_each(|gap| faults.add(gap.to_string())),
    }
    let mut all = Vec::new();
    let of_view = |view: &Arc<PartitionView>| wanted(fs, request.bounds, view.clone());
    rounds::crew(fs, views.len()).each(&views, of_view, |one| one.map(|one| all.push(one)))?;
    let mut plans = Vec::new();
    for plan in plan::plan(fs, &all) {
        let Ok(plan) = plan.inspect_err(|gap| faults.add(gap.to_string())) else { continue };
        faults.add_gaps(&plan.snapshot, &plan.gaps);
        if !plan.offsets.is_empty() {
            faults.add_gaps(&plan.snapshot, &gaps_outside_of_splits(&plan)?);
            plans.push(plan);
        }
    }
    let source = source_identity(fs);
    let wholes = plans.iter().map(|plan| Split::of(fs, source.clone(), plan));
    if fs.source.on_demand().is_some() {
        of_cluster::divide(fs, &plans, wholes.collect(), request.size, sink)?;
    } else {
        let schemas = fs.source.schema_files(&fs.options.schemas_topic)?;
        for (plan, mut whole) in plans.iter().zip(wholes) {
            whole.schemas.clone_from(&schemas);
            of_files::divide(plan, &whole, request.size, sink)?;
        }
    }
    Ok(faults.finish())
}

fn wanted(fs: &Fs, bounds: &Bounds, view: Arc<PartitionView>) -> anyhow::Result<Wanted> {
    let name = &view.partition.name;
    let [from, to] = bounds.in_topic(&fs.options, &name.topic)?.of(name);
    let isolation = fs.of_topic(&name.topic).options.isolation;
    let wanted = Wanted { from, to, ..Wanted::all(view, isolation) }.simplified(fs);
    let view = &wanted.view;
    // A backup keeps no transaction indexes.
    if wanted.isolation == Isolation::ReadCommitted
        && view.partition.has_far_files()
        && fs.source.backup().is_none()
        && let Some(outcomes) = transactions::indexed(&view.partition)?
    {
        view.assume_transactions(outcomes);
    }
    Ok(wanted)
}

/// Returns the gaps at the log's end, and the holes that only a listing proves.
fn gaps_outside_of_splits(plan: &Plan) -> Result<Vec<Gap>, LogError> {
    let snapshot = plan.snapshot.listed_anew();
    let partition = &snapshot.partition;
    let mut gaps = snapshot.gaps_after(&(plan.offsets.start..plan.limit))?;
    if !partition.makes_segments() {
        let is_wanted = |base, end| base < plan.offsets.end && end > plan.offsets.start;
        for segment in snapshot.segments()?.iter() {
            if is_wanted(segment.base, segment.next_segment_offset()) && partition.is_hole_listed(segment) {
                gaps.extend(partition.hole_behind(segment)?.filter(|hole| hole.touches(&plan.offsets)));
            }
        }
    }
    Ok(gaps)
}
