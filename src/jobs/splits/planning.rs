//! Plans all selected partitions, and reports the gaps that no split would meet.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::io;
use std::sync::Arc;

use super::of_files::Divided;
use super::split::Split;
use super::watch::report;
use super::{of_cluster, of_files};
use crate::jobs::continuity::source_identity;
use crate::jobs::faults::Faults;
use crate::jobs::status::Reading;
use crate::log::LogError;
use crate::log::gap::Gap;
use crate::log::transactions;
use crate::log::transactions::on_demand::shows_transactions;
use crate::opened::source::Opened;
use crate::reader::bounds::Bounds;
use crate::reader::late_ends;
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
    opened: &Opened,
    request: &Request<'_>,
    sink: &mut (dyn FnMut(&Split) -> io::Result<()> + Send),
) -> anyhow::Result<bool> {
    opened.source.begin_scan();
    let mut names = Names::new(opened, request.names)?;
    let views = opened.views_of_all(names.take_new(opened).iter().map(|selected| &*selected.partition))?;
    let mut faults = Faults::new(Reading::Stream, request.on_fault);
    match views.first() {
        Some(view) => faults.add_gaps(view, &names.gaps(opened)),
        None => names.gaps(opened).iter().for_each(|gap| faults.add(gap.to_string())),
    }
    let mut all = Vec::new();
    let mut indexed = HashSet::new();
    let of_view = |view: &Arc<PartitionView>| {
        let wanted = wanted(opened, request.bounds, view.clone())?;
        anyhow::Ok((trust_indexes(&wanted)?, wanted))
    };
    rounds::crew(opened, views.len()).each(&views, of_view, |result| {
        let (is_indexed, wanted) = result?;
        indexed.extend(is_indexed.then(|| wanted.view.partition.name.clone()));
        all.push(wanted);
        anyhow::Ok(())
    })?;
    let mut plans = Vec::new();
    let mut planned = plan::plan(opened, &all);
    late_ends::fix_ends(opened, planned.iter_mut().flatten());
    for plan in planned {
        let Ok(plan) = plan.inspect_err(|gap| faults.add(gap.to_string())) else { continue };
        faults.add_gaps(&plan.snapshot, &plan.gaps);
        if !plan.offsets.is_empty() {
            faults.add_gaps(&plan.snapshot, &gaps_outside_of_splits(&plan)?);
            plans.push(plan);
        }
    }
    let source = source_identity(opened);
    let topics = BTreeSet::from_iter(plans.iter().map(|plan| &plan.snapshot.partition.name.topic));
    let of_topic = |topic: &String| Ok((topic.clone(), opened.of_topic(topic).schemas.latest_ids()?));
    let latest_ids: HashMap<_, _> =
        topics.into_iter().map(of_topic).collect::<Result<_, String>>().map_err(anyhow::Error::msg)?;
    let whole_of = |plan: &Plan| {
        let mut whole = Split::of(opened, source.clone(), plan);
        whole.latest_ids.clone_from(&latest_ids[&plan.snapshot.partition.name.topic]);
        whole.is_indexed = indexed.contains(&plan.snapshot.partition.name);
        whole
    };
    let wholes = Vec::from_iter(plans.iter().map(whole_of));
    if opened.source.live().is_some() {
        of_cluster::divide(opened, &plans, wholes, request.size, sink)?;
    } else {
        divide_files(opened, plans, wholes, request.size, &mut faults, sink)?;
    }
    Ok(faults.finish())
}

fn wanted(opened: &Opened, bounds: &Bounds, view: Arc<PartitionView>) -> anyhow::Result<Wanted> {
    let name = &view.partition.name;
    let range = bounds.in_topic(&opened.options, &name.topic)?.of(name);
    let isolation = opened.of_topic(&name.topic).options.isolation;
    Ok(Wanted::between(view, isolation, range))
}

/// Finds all transactions of a stored log, if they are needed. Returns whether they come from its indexes. A log on a disk is scanned
/// if it has a sign of transactions.
fn trust_indexes(Wanted { view, isolation, .. }: &Wanted) -> Result<bool, LogError> {
    let partition = &view.partition;
    if *isolation == Isolation::ReadUncommitted || partition.is_live() || view.knows_transactions() {
        return Ok(false);
    }
    let may_trust = partition.has_far_files() || !shows_transactions(partition)?;
    let indexed = if may_trust { transactions::indexed(partition)? } else { None };
    let is_indexed = indexed.is_some();
    view.assume_transactions(
        indexed.map_or_else(|| view.transactions_now(), |outcomes| Ok(Arc::new(outcomes)))?,
    );
    Ok(is_indexed)
}

/// `wholes` has a split for each plan. The partitions are divided side by side, since each may wait for producer snapshots.
fn divide_files(
    opened: &Opened,
    plans: Vec<Plan>,
    wholes: Vec<Split>,
    size: u64,
    faults: &mut Faults<'_>,
    sink: &mut (dyn FnMut(&Split) -> io::Result<()> + Send),
) -> anyhow::Result<()> {
    let schemas = opened.source.schema_files(&opened.options.schemas_topic)?;
    let crew = rounds::crew(opened, plans.len());
    let mut partitions = plans.into_iter().zip(wholes);
    let divide = |(): &mut (), (plan, mut whole): (Plan, Split)| {
        whole.schemas.clone_from(&schemas);
        (plan.snapshot.view().clone(), of_files::divide(&plan, &whole, size))
    };
    let pass_on = |(view, divided): (Arc<PartitionView>, anyhow::Result<Divided>)| {
        let Divided { splits, finding } = divided?;
        finding.into_iter().for_each(|finding| report(finding, &view, faults));
        Ok(splits.iter().try_for_each(&mut *sink)?)
    };
    crew.in_order(|| (), |()| partitions.next(), divide, pass_on)
}

/// Returns the gaps at the log's end, and the holes that only a listing proves.
fn gaps_outside_of_splits(plan: &Plan) -> Result<Vec<Gap>, LogError> {
    let snapshot = plan.snapshot.listed_anew();
    let partition = &snapshot.partition;
    let mut gaps = snapshot.gaps_after(&(plan.offsets.start..plan.limit))?;
    if !partition.is_live() {
        let is_wanted = |base, end| base < plan.offsets.end && end > plan.offsets.start;
        for segment in snapshot.segments()?.iter() {
            if is_wanted(segment.base, segment.next_segment_offset()) && partition.is_hole_listed(segment) {
                gaps.extend(partition.hole_behind(segment)?.filter(|hole| hole.touches(&plan.offsets)));
            }
        }
    }
    Ok(gaps)
}
