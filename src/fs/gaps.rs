//! Collects the gaps of a file, and obeys `on_damage`. [`crate::view::records::gaps`] judges each partition.

use std::ops::Range;

use crate::archive::backup::opening::OpenRun;
use crate::fs::call::Call;
use crate::fs::error::FsError;
use crate::fs::names::node::{AllItem, AllKind, Item, Node, PartitionKey};
use crate::fs::names::selection::{Coverage, NodeSelection};
use crate::fs::open_files::handles::Content;
use crate::log::LogError;
use crate::log::gap::{Cause, Gap};
use crate::log::partition::{ALL_OFFSETS, Partition};
use crate::opened::time_names::Unit;
use crate::opened::topic_gaps;
use crate::opened::topic_gaps::AskedRange;
use crate::units::{Offset, Timestamp};
use crate::view::records::snapshot::Snapshot;
use crate::view::scope::{Isolation, OnDamage};

/// When a file is checked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Moment {
    /// Before the first read. No segment is read for this.
    Start,
    /// After the last read.
    End,
}

/// The offsets of one partition in a file.
struct FilePart<'a> {
    key: &'a PartitionKey,
    offsets: Range<Offset>,
    selection: &'a NodeSelection,
}

/// Obeys `on_damage` for the gaps of a file.
pub(crate) fn check(call: &Call<'_>, node: &Node, moment: Moment) -> Result<(), FsError> {
    // `problems` is right whatever the log lacks.
    if node.topic().is_none() || matches!(node, Node::Of(_, Item::Problems)) {
        return Ok(());
    }
    obey(call, node, of_file(call, node, moment)?)?;
    // A read never reaches the end of such a file.
    if moment == Moment::Start
        && matches!(node, Node::Of(_, Item::Follow(_)) | Node::OfAll(_, AllItem::Follow(_)))
    {
        check(call, node, Moment::End)?;
    }
    Ok(())
}

/// Checks an answer that needs no read: an empty file, or a directory whose names stand for records.
pub(super) fn check_listed(call: &Call<'_>, node: &Node) -> Result<(), FsError> {
    check(call, node, Moment::Start)?;
    check(call, node, Moment::End)
}

/// Checks a file that a program opens in a mount. By default, a fault at the end fails only the read that reaches it.
pub(super) fn check_opened(call: &Call<'_>, node: &Node) -> Result<(), FsError> {
    let Some(topic) = node.topic().filter(|_| has_records(node)) else { return Ok(()) };
    check(call, node, Moment::Start)?;
    let fails_early = call.of_topic(topic).options.on_damage == OnDamage::Error
        || NodeSelection::of(call, node).is_some_and(|selection| selection.needs_whole_range());
    if fails_early && call.scope_of(node).stops_at_faults() {
        let mut gaps = of_file(call, node, Moment::End)?;
        gaps.retain(|gap| gap.cause() != Cause::Damage);
        obey(call, node, gaps)?;
    }
    Ok(())
}

/// Obeys `on_damage` for gaps that concern a node.
pub(super) fn obey(call: &Call<'_>, node: &Node, gaps: Vec<Gap>) -> Result<(), FsError> {
    if let Some(key) = node.partition().filter(|_| !gaps.is_empty()) {
        call.view(key).iter().for_each(|view| view.problems.note_faults(&gaps));
    }
    Ok(call.scope_of(node).check(gaps, &call.views.shared.warnings)?)
}

/// Returns the size that programs get for a measured file. `tar` and `sendfile` read only that many bytes, so a file that ends at a
/// fault shows one byte more. Reading that byte fails.
pub(super) fn shown_size(call: &Call<'_>, node: &Node, content: &Content, size: u64) -> u64 {
    if !call.scope_of(node).stops_at_faults() || !has_records(node) {
        return size;
    }
    // `tar` never opens an empty file.
    let fails = ends_at_fault(call, node, content) || size == 0 && has_fault(call, node, Moment::Start);
    size + u64::from(fails)
}

fn ends_at_fault(call: &Call<'_>, node: &Node, content: &Content) -> bool {
    content.fails_at_end() || has_fault(call, node, Moment::End)
}

/// This ignores errors of the source, since a read meets them itself.
fn has_fault(call: &Call<'_>, node: &Node, moment: Moment) -> bool {
    of_file(call, node, moment).is_ok_and(|gaps| gaps.iter().any(|gap| gap.is_fault() && !gap.is_torn_end()))
}

/// Whether a read of this file may end early at a fault. The page cache would take that for the end of the file.
pub(super) fn may_end_early(call: &Call<'_>, node: &Node, content: &Content) -> bool {
    let has_problems = |key| !call.view(&key).is_ok_and(|view| view.problems.is_empty());
    call.scope_of(node).stops_at_faults()
        && (call.partitions_in(node).into_iter().any(has_problems) || ends_at_fault(call, node, content))
}

/// Whether a partition is known to have a fault, so that its plain name may fail.
pub(super) fn is_known(call: &Call<'_>, partition: &Partition) -> bool {
    let has_fault = || call.views.stored(partition).is_some_and(|view| view.problems.has_fault());
    (!call.tree().archive_gaps().is_empty() || has_fault())
        && call.of_topic(&partition.name.topic).scope().stops_at_faults()
}

/// Compares the uploads to a tiered store that a file needs. Returns whether its name has to be looked up again.
pub(crate) fn compare_uploads(call: &Call<'_>, node: &Node) -> Result<bool, FsError> {
    // A directory of days or hours reads no records.
    if matches!(node, Node::Of(_, Item::Times(times)) if times.unit != Unit::Records) {
        return Ok(false);
    }
    let mut has_changed = false;
    let Some(selection) = NodeSelection::of(call, node) else { return Ok(false) };
    let period = selection.period().filter(|_| selection.coverage != Coverage::Endless);
    for FilePart { key, mut offsets, .. } in parts_of(&selection) {
        let snapshot = call.partition(key)?;
        if let (Some(period), true) = (period, snapshot.is_in_far_store()?) {
            let offset_at = |time| Ok::<_, LogError>(snapshot.first_at(time)?.unwrap_or(offsets.end));
            offsets = offset_at(period.from)?.plus(-1)..offset_at(period.to)?.next();
        }
        has_changed |= snapshot.partition.compare_uploads(offsets)?;
    }
    Ok(has_changed)
}

/// Whether a node is a file that shows records.
pub(super) const fn has_records(node: &Node) -> bool {
    node.format().is_some() || matches!(node, Node::Of(_, Item::Record(..)))
}

/// Returns the gaps that concern every record of `all/`. A cut archive may lack any partition.
pub(super) fn of_topic(call: &Call<'_>, topic: &str) -> Vec<Gap> {
    let tree = call.tree();
    [tree.archive_gaps(), &topic_gaps::of_topic(call.opened, &tree, topic)].concat()
}

fn of_file(call: &Call<'_>, node: &Node, moment: Moment) -> Result<Vec<Gap>, FsError> {
    let mut gaps = match (moment, node) {
        (Moment::Start, Node::OfAll(key, _)) if has_records(node) => of_topic(call, &key.topic),
        (Moment::Start, Node::Of(key, _)) if has_records(node) => {
            topic_gaps::beside_partition(call.opened, &call.tree(), &key.topic, &key.label)
        }
        (Moment::Start, _) => Vec::new(),
        (Moment::End, _) => call.tree().archive_gaps().to_vec(),
    };
    let selection = NodeSelection::of(call, node);
    for part in selection.iter().flat_map(parts_of) {
        match part.gaps(call, moment) {
            // An open file may outlive its partition.
            Err(error) if matches!(error, FsError::NotFound) || error.is_outdated() => {}
            found => gaps.extend(found?),
        }
        if let Some(run) = call.source.backup().filter(|_| moment == Moment::Start) {
            gaps.extend(part.before_run(call, node, run)?);
        }
    }
    if moment == Moment::End {
        gaps.extend(selection.iter().flat_map(|selection| hanging_transactions(call, selection)).flatten());
    }
    Ok(gaps)
}

/// A look-up limits a range to the last stable offset, so one that ends there may be meant to go on.
fn hanging_transactions(call: &Call<'_>, selection: &NodeSelection) -> Vec<Option<Gap>> {
    let parts =
        parts_of(selection).filter(|part| part.key.isolation == Isolation::ReadCommitted && !part.is_fixed());
    let views = Vec::from_iter(parts.filter_map(|part| Some((call.view(part.key).ok()?, part.offsets.end))));
    call.hanging_transactions(&Vec::from_iter(views.iter().map(|(view, end)| (&**view, end.plus(1)))))
}

/// Returns the offsets whose gaps concern a file.
fn parts_of(selection: &NodeSelection) -> impl Iterator<Item = FilePart<'_>> {
    selection.partitions.iter().map(move |(key, offsets)| {
        // A tail whose start is found later has at least the end of the log.
        let own = offsets.start.min(ALL_OFFSETS.end.plus(-1))..offsets.end;
        FilePart { key, offsets: if selection.is_by_key() { ALL_OFFSETS } else { own }, selection }
    })
}

impl FilePart<'_> {
    /// Whether it is a single record or segment, which the rest of the log doesn't concern.
    const fn is_fixed(&self) -> bool {
        matches!(self.selection.coverage, Coverage::OneRecord | Coverage::Segment)
    }

    fn gaps(&self, call: &Call<'_>, moment: Moment) -> Result<Vec<Gap>, FsError> {
        let partition = &call.view(self.key)?.partition;
        if partition.is_live() {
            return Ok(partition.unanswered().into_iter().filter(|gap| gap.touches(&self.offsets)).collect());
        }
        let snapshot = call.snapshot(self.key)?;
        let mut wanted = self.offsets.clone();
        // A look-up limits the range in a name to the log. So a file that reaches an end of the log may be meant to go on.
        let is_fixed = self.is_fixed();
        if !is_fixed && wanted.start <= snapshot.start()? {
            wanted.start = ALL_OFFSETS.start;
        }
        if moment == Moment::Start {
            let mut asked =
                AskedRange { offsets: wanted, since: None, is_fixed, passes_open_transactions: false };
            if let Some(time) = self.start_time(&snapshot) {
                let first = snapshot.first_at(time)?.map_or_else(|| snapshot.end(), Ok)?;
                // Otherwise the time may reach back before the log, where another copy may have records.
                if first > snapshot.start()? {
                    (asked.offsets.start, asked.since) = (first, Some(time));
                }
            }
            return Ok(topic_gaps::known_before(&call.tree(), &snapshot, &asked)?);
        }
        if !is_fixed && snapshot.end_up_to(wanted.end.next())? <= wanted.end {
            wanted.end = ALL_OFFSETS.end;
        }
        let mut gaps = snapshot.gaps_after(&wanted)?;
        // Readers of these files skip segments, but a hole may have had records of any time and key.
        let is_filtered = self.selection.is_by_key() || self.selection.period().is_some();
        if is_filtered && self.start_time(&snapshot).is_none() {
            gaps.extend(snapshot.holes_in(&self.offsets)?);
        }
        Ok(gaps)
    }

    /// A look-up limits a range to the log, so one that begins with the log may be meant to begin earlier.
    fn before_run(&self, call: &Call<'_>, node: &Node, run: &OpenRun) -> Result<Option<Gap>, FsError> {
        let snapshot = call.partition(self.key)?;
        let first = match self.selection.kind {
            AllKind::Period(period) => snapshot.first_at(period.from)?,
            AllKind::Range if node.partition().is_some() && !self.is_fixed() => Some(self.offsets.start),
            _ => return Ok(None),
        };
        let is_before = snapshot.has_nothing_before(first.unwrap_or(ALL_OFFSETS.end))?;
        Ok((is_before && run.lacks_older_records(&snapshot.partition.name)).then(|| run.history_advice()))
    }

    /// Returns the time at whose first record reading begins. A period on a disk is searched in the whole log instead.
    fn start_time(&self, snapshot: &Snapshot) -> Option<Timestamp> {
        let is_searched = self.selection.coverage == Coverage::Endless || snapshot.partition.has_far_files();
        self.selection.period().filter(|_| is_searched).map(|period| period.from)
    }
}
