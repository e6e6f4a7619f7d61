//! Collects the gaps of a file, and obeys `on_damage`. [`crate::view::records::gaps`] judges each partition.

use std::ops::Range;

use crate::fs::call::Call;
use crate::fs::error::FsError;
use crate::fs::names::node::{
    AT_OPENING, AllItem, AllKind, FollowStart, Item, Node, PartitionKey, RecordsKind,
};
use crate::log::LogError;
use crate::log::backup::opening::OpenRun;
use crate::log::gap::{Cause, Gap};
use crate::log::partition::{ALL_OFFSETS, Partition};
use crate::opened::time_names::Unit;
use crate::opened::topic_gaps;
use crate::opened::topic_gaps::AskedRange;
use crate::units::{Offset, Period, Timestamp, TopicPartition};
use crate::view::records::snapshot::Snapshot;

/// When a file is checked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Moment {
    /// Before the first read. No segment is read for this.
    Start,
    /// After the last read.
    End,
}

/// The offsets of one partition in a file.
struct Share {
    key: PartitionKey,
    offsets: Range<Offset>,
    selects: Selects,
}

/// Which records of its offsets a file has.
#[derive(Clone, Copy)]
enum Selects {
    All,
    /// A single record or segment, which the rest of the log doesn't concern.
    Fixed,
    Period(Period),
    /// All from the first record of a time on.
    Since(Timestamp),
    Key,
}

/// Warns of the gaps of a file. With `on_damage=error` it fails at the first fault.
pub(crate) fn check(call: &Call<'_>, node: &Node, moment: Moment) -> Result<(), FsError> {
    let Some(topic) = node.topic() else { return Ok(()) };
    topic_gaps::obey(call.opened, topic, of_file(call, node, moment)?)?;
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

/// Checks a file that a program opens in a mount. `tar` reads as many bytes as `stat` reports, and would miss an error behind
/// them. So a file fails here if it is known to lack records. Damage fails only the read that reaches it.
pub(super) fn check_opened(call: &Call<'_>, node: &Node) -> Result<(), FsError> {
    let Some(topic) = node.topic().filter(|_| has_records(node)) else { return Ok(()) };
    check(call, node, Moment::Start)?;
    if call.of_topic(topic).scope().fail_on_damage {
        let gaps = of_file(call, node, Moment::End)?;
        topic_gaps::obey(
            call.opened,
            topic,
            gaps.into_iter().filter(|gap| gap.cause() != Cause::Damage).collect(),
        )?;
    }
    Ok(())
}

/// Compares the uploads to a tiered store that a file needs. Returns whether its name has to be looked up again.
pub(crate) fn compare_uploads(call: &Call<'_>, node: &Node) -> Result<bool, FsError> {
    // A directory of days or hours reads no records.
    if matches!(node, Node::Of(_, Item::Times(times)) if times.unit != Unit::Records) {
        return Ok(false);
    }
    let mut has_changed = false;
    for Share { key, mut offsets, selects } in shares(call, node) {
        let snapshot = call.partition(&key)?;
        if let (Selects::Period(period), true) = (selects, snapshot.is_in_far_store()?) {
            let offset_at = |time| Ok::<_, LogError>(snapshot.first_at(time)?.unwrap_or(offsets.end));
            offsets = offset_at(period.from)?.plus(-1)..offset_at(period.to)?.next();
        }
        has_changed |= snapshot.partition.compare_uploads(offsets)?;
    }
    Ok(has_changed)
}

/// Whether a node is a table whose logs retention and the cleaner may change while it is read.
pub(crate) fn is_changing_table(call: &Call<'_>, node: &Node) -> bool {
    let may_change =
        |key: &PartitionKey| call.view(key).is_ok_and(|view| view.partition.has_running_broker());
    node.is_table() && call.partitions_in(node).iter().any(may_change)
}

/// Whether a running broker may replace the segment files of a node's logs. Its cleaner's checkpoint tells which logs are compacted.
pub(crate) fn has_replaceable_segments(call: &Call<'_>, node: &Node) -> bool {
    let is_cleaned =
        |one: &Partition| !one.makes_segments() && one.is_in_use() && one.cleaned_below() > Some(Offset(0));
    match (node.partition(), node.topic()) {
        (Some(key), _) => call.view(key).is_ok_and(|view| is_cleaned(&view.partition)),
        (None, topic) => topic.is_some_and(|topic| call.tree().numbered(topic).any(|one| is_cleaned(one))),
    }
}

/// Returns the offsets that a running broker has deleted between two look-ups of a log.
pub(crate) fn expired_between(
    call: &Call<'_>,
    old: &Node,
    new: &Node,
) -> Vec<(TopicPartition, Range<Offset>)> {
    let expired = |(old, new): (Share, Share)| {
        let partition = &call.view(&old.key).ok()?.partition;
        let offsets = old.offsets.start..new.offsets.start;
        (!offsets.is_empty() && partition.has_running_broker()).then(|| (partition.name.clone(), offsets))
    };
    shares(call, old).into_iter().zip(shares(call, new)).filter_map(expired).collect()
}

/// Whether a node is a file that shows records.
pub(super) const fn has_records(node: &Node) -> bool {
    node.format().is_some() || matches!(node, Node::Of(_, Item::Record(..)))
}

fn of_file(call: &Call<'_>, node: &Node, moment: Moment) -> Result<Vec<Gap>, FsError> {
    let mut gaps = match (moment, node) {
        (Moment::Start, Node::OfAll(key, _)) if has_records(node) => {
            topic_gaps::of_topic(call.opened, &call.tree(), &key.topic)
        }
        (Moment::Start, Node::Of(key, _)) if has_records(node) => {
            topic_gaps::beside_partition(call.opened, &call.tree(), &key.topic, &key.label)
        }
        (Moment::Start, _) => Vec::new(),
        (Moment::End, _) => call.tree().archive_gaps().to_vec(),
    };
    for share in shares(call, node) {
        match share.gaps(call, moment) {
            // An open file may outlive its partition.
            Err(error) if [libc::ENOENT, libc::ESTALE].contains(&error.errno()) => {}
            found => gaps.extend(found?),
        }
        if let Some(run) = call.source.backup().filter(|_| moment == Moment::Start) {
            gaps.extend(share.before_run(call, node, run)?);
        }
    }
    Ok(gaps)
}

/// Returns the offsets that a file has of each partition.
fn shares(call: &Call<'_>, node: &Node) -> Vec<Share> {
    const NO_END: Offset = ALL_OFFSETS.end;
    let share = |(index, key)| {
        let (offsets, selects) = match node {
            Node::Of(_, Item::Record(offset, ..)) => (*offset..offset.next(), Selects::Fixed),
            Node::Of(_, Item::Records(records)) => {
                let selects =
                    if records.kind == RecordsKind::Segment { Selects::Fixed } else { Selects::All };
                (records.start..records.end.unwrap_or(NO_END), selects)
            }
            Node::Of(_, Item::Range(range)) => (range.start..range.end, Selects::All),
            Node::Of(_, Item::Timed(timed)) => (timed.start..timed.end, Selects::Period(timed.period)),
            Node::Of(_, Item::Times(times)) => (times.start..times.end, Selects::Period(times.period)),
            Node::Of(_, Item::KeyRecords(_) | Item::Table(_)) => (ALL_OFFSETS, Selects::Key),
            Node::Of(_, Item::Follow(follow)) | Node::OfAll(_, AllItem::Follow(follow)) => match follow.since
            {
                FollowStart::Offset(start) => (start..NO_END, Selects::All),
                FollowStart::Now => (AT_OPENING..NO_END, Selects::All),
                FollowStart::Time(from) => (ALL_OFFSETS, Selects::Since(from)),
            },
            Node::OfAll(_, AllItem::Records(records)) => {
                let end = records.ends.as_ref().and_then(|ends| ends.get(index).copied());
                let offsets = *records.starts.get(index)?..end.unwrap_or(NO_END);
                match records.kind {
                    AllKind::Period(period) => (offsets, Selects::Period(period)),
                    AllKind::Key(_) | AllKind::ShownKey(_) | AllKind::Table(_) => (ALL_OFFSETS, Selects::Key),
                    AllKind::Log | AllKind::Tail | AllKind::Range => (offsets, Selects::All),
                }
            }
            _ => return None,
        };
        // A tail whose start is found later has at least the end of the log.
        Some(Share { key, offsets: offsets.start.min(NO_END.plus(-1))..offsets.end, selects })
    };
    call.partitions_in(node).into_iter().enumerate().filter_map(share).collect()
}

impl Share {
    fn gaps(&self, call: &Call<'_>, moment: Moment) -> Result<Vec<Gap>, FsError> {
        let partition = &call.view(&self.key)?.partition;
        if partition.makes_segments() {
            return Ok(partition.unanswered().into_iter().filter(|gap| gap.touches(&self.offsets)).collect());
        }
        let snapshot = call.snapshot(&self.key)?;
        let mut wanted = self.offsets.clone();
        // A look-up limits the range in a name to the log. So a file that reaches an end of the log may be meant to go on.
        let is_fixed = matches!(self.selects, Selects::Fixed);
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
        if matches!(self.selects, Selects::Period(_) | Selects::Key) && self.start_time(&snapshot).is_none() {
            gaps.extend(snapshot.holes_in(&self.offsets)?);
        }
        Ok(gaps)
    }

    /// A look-up limits a range to the log, so one that begins with the log may be meant to begin earlier.
    fn before_run(&self, call: &Call<'_>, node: &Node, run: &OpenRun) -> Result<Option<Gap>, FsError> {
        let snapshot = call.partition(&self.key)?;
        let first = match (self.selects, node) {
            (Selects::Since(from) | Selects::Period(Period { from, .. }), _) => snapshot.first_at(from)?,
            (_, Node::Of(_, Item::Range(_))) => Some(self.offsets.start),
            (_, Node::Of(_, Item::Records(file))) if file.kind == RecordsKind::Range => {
                Some(self.offsets.start)
            }
            _ => return Ok(None),
        };
        let is_before = snapshot.has_nothing_before(first.unwrap_or(ALL_OFFSETS.end))?;
        Ok((is_before && run.lacks_older_records(&snapshot.partition.name)).then(|| run.history_advice()))
    }

    /// Returns the time at whose first record reading begins. A period on a disk is searched in the whole log instead.
    fn start_time(&self, snapshot: &Snapshot) -> Option<Timestamp> {
        match self.selects {
            Selects::Since(time) => Some(time),
            Selects::Period(period) if snapshot.partition.has_far_files() => Some(period.from),
            _ => None,
        }
    }
}
