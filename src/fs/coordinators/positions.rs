//! Reads logs at the positions of groups: `offsets.jsonl`, `next.jsonl` and the summary. Also finds the log of `commits.jsonl`.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Arc;

use crate::catalog::coordinators::OFFSETS_TOPIC;
use crate::catalog::coordinators::next_records::{Next, NextRecords, Positions};
use crate::catalog::coordinators::state_topic::copies;
use crate::client;
use crate::fs::call::Call;
use crate::fs::error::FsError;
use crate::log::partition::{announce, look_at_all};
use crate::units::{Offset, TopicPartition};
use crate::view::find::cursor::Cursor;
use crate::view::formats::format::Format;
use crate::view::records::snapshot::Snapshot;
use crate::view::reports::coordinators::files::push_json_line;
use crate::view::reports::coordinators::history;
use crate::view::reports::coordinators::lag::{GroupLag, GroupPartition};
use crate::view::reports::coordinators::standing::GroupStanding;
use crate::view::scope::Isolation;
use crate::write::append::now;

/// Returns the first visible record at each position of these partitions. Records in `known` are not read again.
pub(crate) fn next_records<'a>(
    call: &Call<'_>,
    partitions: impl Iterator<Item = &'a GroupPartition>,
    known: &NextRecords,
) -> NextRecords {
    let (mut found, mut wanted) = (NextRecords::new(), BTreeMap::<_, (BTreeSet<_>, _)>::new());
    for (one, position) in partitions.filter_map(|one| Some((one, one.position().ok()?))) {
        let place = (one.name(), position);
        match known.get(&place) {
            Some(record @ Next::Record(..)) => drop(found.insert(place, record.clone())),
            _ => drop(wanted.entry(place.0).or_insert((BTreeSet::new(), one.ends.end)).0.insert(position)),
        }
    }
    let positions = |(name, (offsets, end)): (TopicPartition, (BTreeSet<_>, Option<i64>))| {
        let isolation = match isolation_of_groups(call, &name.topic) {
            Isolation::ReadUncommitted => client::Isolation::ReadUncommitted,
            Isolation::ReadCommitted => client::Isolation::ReadCommitted,
        };
        Positions { name, isolation, offsets: Vec::from_iter(offsets), end: Offset(end.unwrap_or(0)) }
    };
    let wanted: Vec<_> = wanted.into_iter().map(positions).collect();
    found.extend(
        call.coordinators
            .next_records(&wanted, call.source.limits())
            .unwrap_or_else(|| read_all(call, &wanted)),
    );
    found
}

/// Reads the logs of a source that is no live cluster.
fn read_all(call: &Call<'_>, wanted: &[Positions]) -> NextRecords {
    let mut found = NextRecords::new();
    for (Positions { name, offsets, end, .. }, snapshot) in
        wanted.iter().zip(snapshots(call, wanted.iter().map(|one| &one.name)))
    {
        let mut last: Option<Next> = None;
        for position in offsets {
            let read = || {
                snapshot
                    .as_ref()
                    .map_err(ToString::to_string)
                    .and_then(|log| read_next(log, *position, *end).map_err(|error| error.to_string()))
            };
            let next = match last.take() {
                Some(Next::Record(offset, time)) if offset >= *position => Next::Record(offset, time),
                Some(Next::Nothing) => Next::Nothing,
                _ => read().unwrap_or_else(|cause| Next::Unknown(cause.into())),
            };
            found.insert((name.clone(), *position), last.insert(next).clone());
        }
    }
    found
}

fn read_next(snapshot: &Snapshot, position: Offset, end: Offset) -> Result<Next, FsError> {
    let mut found = None;
    Cursor::new(snapshot.view().clone(), position..end).read_to_end(snapshot, |_, mut records| {
        found = records.next().map(|record| Next::Record(record.offset, record.timestamp));
        if found.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    })?;
    // A consumer doesn't get past damage, so a later record is not the one that it waits for.
    let reached = match &found {
        Some(Next::Record(offset, _)) => *offset,
        _ => end,
    };
    let is_between = |offset: Offset| (position..reached).contains(&offset);
    Ok(match snapshot.problems.met().into_iter().find(|problem| problem.offset.is_some_and(is_between)) {
        Some(damage) => Next::Unknown(
            format!("{} is corrupt at position {}: {}", damage.file.display(), damage.position, damage.cause)
                .into(),
        ),
        None => found.unwrap_or(Next::Nothing),
    })
}

/// Returns the longest copy of each partition, with the isolation of its topic. The names must be sorted.
pub(crate) fn snapshots<'a>(
    call: &Call<'_>,
    names: impl Iterator<Item = &'a TopicPartition>,
) -> Vec<Result<Snapshot, FsError>> {
    let (tree, names) = (call.tree(), Vec::from_iter(names));
    let of_topic = names.chunk_by(|one, other| one.topic == other.topic).flat_map(|names| {
        let all = copies(&tree, &names[0].topic);
        names.iter().map(move |name| all.get(&name.partition).cloned())
    });
    let partitions: Vec<_> = of_topic.collect();
    for isolation in [Isolation::ReadUncommitted, Isolation::ReadCommitted] {
        let alike = partitions
            .iter()
            .flatten()
            .filter(|partition| isolation_of_groups(call, &partition.name.topic) == isolation);
        look_at_all(alike.map(|partition| &**partition), isolation.detail());
    }
    let snapshot = |partition: Option<Arc<_>>| {
        // The reports of groups say by themselves where damage hides a next record.
        let view = call.view_of(partition.as_deref().ok_or(FsError::NotFound)?)?.salvaged();
        Ok(view.snapshot(isolation_of_groups(call, &view.partition.name.topic))?)
    };
    partitions.into_iter().map(snapshot).collect()
}

/// Returns `offsets.jsonl`.
pub(super) fn offsets_jsonl(call: &Call<'_>, lag: &GroupLag) -> Vec<u8> {
    GroupStanding::new(lag, &next_records(call, lag.with_pending(), &NextRecords::new()), now())
        .offsets_jsonl()
}

/// Returns `next.jsonl`. A partition that can't be read gets a line with the cause.
pub(super) fn next_jsonl(call: &Call<'_>, lag: &GroupLag) -> Result<Vec<u8>, FsError> {
    let standing =
        GroupStanding::new(lag, &next_records(call, lag.with_pending(), &NextRecords::new()), now());
    let waiting = standing.partitions.iter().filter_map(|one| {
        Some((
            TopicPartition { topic: one.topic.to_owned(), partition: one.partition },
            Offset(one.next_offset?),
        ))
    });
    let (names, offsets): (Vec<_>, Vec<_>) = waiting.unzip();
    let logs = snapshots(call, names.iter()).into_iter().collect::<Result<Vec<_>, _>>()?;
    // A cluster is only asked for records below an end that is known.
    logs.iter().try_for_each(|log| log.end().map(drop))?;
    announce(logs.iter().zip(&offsets).map(|(log, offset)| (&*log.partition, *offset..offset.next())));
    let mut out = Vec::new();
    for (log, offset) in logs.iter().zip(offsets) {
        let shown = log.record_for(offset, Some(Format::Jsonl), |record, _| {
            log.renderer.render(Format::Jsonl, record, &mut out);
        });
        shown?.ok_or_else(|| log.partition.stale())?;
    }
    for one in standing.partitions.iter().filter(|one| one.unknown.is_some()) {
        let line = serde_json::json!({ "topic": one.topic, "partition": one.partition, "offset": one.offset, "unknown": one.unknown });
        push_json_line(&line, &mut out);
    }
    Ok(out)
}

/// Returns `commits.jsonl`.
pub(super) fn commits_jsonl(call: &Call<'_>, name: &[u8], lag: &GroupLag) -> Result<Vec<u8>, FsError> {
    let partition =
        lag.group.partition.and_then(|number| copies(&call.tree(), OFFSETS_TOPIC).remove(&number));
    let view = call.view_of(&*partition.ok_or(FsError::NotFound)?)?;
    Ok(history::commits_jsonl(&Snapshot::new(view), name)?)
}

/// A group's own level is unknown. Java's consumers read aborted records by default, and may be stuck at one.
fn isolation_of_groups(call: &Call<'_>, topic: &str) -> Isolation {
    let of_topic = call.of_topic(topic);
    if of_topic.is_isolation_chosen { of_topic.options.isolation } else { Isolation::ReadUncommitted }
}
