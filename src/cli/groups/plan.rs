//! Chooses the new offsets of a group. This only reads.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, anyhow, bail, ensure};
use serde::Serialize;

use super::offsets_file::{self, Row};
use crate::catalog::coordinators::next_records::{Next, NextRecords};
use crate::catalog::coordinators::state_topic::copies;
use crate::catalog::past_damage::first_served;
use crate::cli::args::ResetArgs;
use crate::cli::named::{self, Named};
use crate::fs::error::FsError;
use crate::fs::mounted::Fs;
use crate::log::partition::look_at_all;
use crate::log::pattern::has_wildcards;
use crate::opened::time_names::Clock;
use crate::reader::bounds::Bound;
use crate::units::{Offset, PartitionId, TopicPartition};
use crate::view::records::snapshot::Snapshot;
use crate::view::reports::coordinators::lag::{GroupLag, GroupPartition, LogEnds};

/// The offset that Kafka reports for a partition without a commit. Committing it makes a consumer use `auto.offset.reset`.
pub(super) const NO_COMMIT: Offset = Offset(-1);

/// The change of one partition. The counts are those of offsets, so markers and gaps count too, except for `--skip`.
#[derive(Debug, Serialize)]
pub(super) struct Change {
    pub(super) topic: String,
    pub(super) partition: PartitionId,
    pub(super) old_offset: Option<i64>,
    pub(super) new_offset: Option<i64>,
    pub(super) skipped: i64,
    pub(super) repeated: i64,
}

/// Where a partition should go.
#[derive(Debug, Clone, Copy)]
enum Goal {
    To(Bound),
    InFile(Row),
    BehindNextRecord,
}

impl Change {
    pub(super) fn name(&self) -> TopicPartition {
        TopicPartition { topic: self.topic.clone(), partition: self.partition }
    }
}

/// Returns the changes, sorted by partition. Fails unless each of them is certain.
pub(super) fn changes(fs: &Fs, args: &ResetArgs, lag: &GroupLag) -> anyhow::Result<Vec<Change>> {
    let goals = goals(fs, args, lag)?;
    let subject = |name: &TopicPartition| match (goals.get(name), &args.from_file) {
        (Some(Goal::InFile(row)), Some(file)) => {
            format!("--from-file {}: line {}: {}", file.display(), row.line, named::text(name))
        }
        _ => named::text(name),
    };
    let snapshots = goals.keys().zip(fs.snapshots_of(goals.keys())).map(|(name, snapshot)| match snapshot {
        Err(FsError::NotFound) => {
            let advice = fs.source.rescue_advice(&named::text(name));
            Err(anyhow!(
                "{}: {}",
                subject(name),
                advice.as_deref().unwrap_or("the source has no such partition")
            ))
        }
        snapshot => snapshot.with_context(|| subject(name)),
    });
    let snapshots: Vec<_> = snapshots.collect::<Result<_, _>>()?;
    if let Some(Goal::To(bound)) = goals.values().next() {
        look_at_all(snapshots.iter().map(|snapshot| &*snapshot.partition), bound.detail());
    }
    let places = snapshots.iter().map(|snapshot| place(snapshot, lag)).collect::<anyhow::Result<Vec<_>>>()?;
    let skipping = goals.values().zip(&places).filter(|(goal, _)| matches!(goal, Goal::BehindNextRecord));
    let known = fs.next_records(skipping.map(|(_, place)| place), &NextRecords::new());
    let all = goals.values().zip(&snapshots).zip(&places);
    all.map(|((goal, snapshot), place)| {
        change(fs, *goal, snapshot, place, &known).with_context(|| subject(&place.name()))
    })
    .collect()
}

fn goals(fs: &Fs, args: &ResetArgs, lag: &GroupLag) -> anyhow::Result<BTreeMap<TopicPartition, Goal>> {
    if let Some(file) = &args.from_file {
        let rows = offsets_file::read(file, &lag.group.name)?;
        return Ok(rows.into_iter().map(|(name, row)| (name, Goal::InFile(row))).collect());
    }
    let Some(to) = &args.to else {
        return args.skip.iter().map(|text| Ok((named::parse(text)?, Goal::BehindNextRecord))).collect();
    };
    let now = jiff::Timestamp::now();
    let goal = |name: TopicPartition| {
        let clock = Clock { now: now.to_zoned_datetime(fs.of_topic(&name.topic).options.timezone.clone()) };
        crate::cli::local_time::note_bounds(&fs.options, &name.topic, [to]);
        Ok((name, Goal::To(Bound::parse("--to", to, &clock)?)))
    };
    partitions(fs, &args.topics, lag)?.into_iter().map(goal).collect()
}

/// Returns the named partitions, or all of the group's topics. A group that is stuck before its first commit has no offset there.
fn partitions(fs: &Fs, named: &[String], lag: &GroupLag) -> anyhow::Result<Vec<TopicPartition>> {
    let own: BTreeSet<_> = lag.partitions.iter().map(|one| &one.topic).collect();
    let (tree, mut all) = (fs.source.tree(), Vec::new());
    for text in if named.is_empty() { Vec::from_iter(own) } else { Vec::from_iter(named) } {
        let of_topic: Vec<_> = copies(&tree, text).values().map(|partition| partition.name.clone()).collect();
        let absence = || fs.source.absence(text, "the source has no such topic");
        match of_topic.is_empty() {
            true if has_wildcards(text) => {
                let matches = Named::new(std::slice::from_ref(text))?.partitions(&fs.source);
                ensure!(!matches.is_empty(), absence());
                all.extend(matches.values().map(|partition| partition.name.clone()));
            }
            true if text.contains('/') => all.push(named::parse(text)?),
            true if named.is_empty() => {
                let advice = fs.source.rescue_advice(text);
                eprintln!(
                    "topicfs: {text} is left out: {}",
                    advice.as_deref().unwrap_or("the source has no such topic")
                );
            }
            true => bail!(absence()),
            false => {
                let committed =
                    lag.partitions.iter().filter(|one| one.topic == *text).map(GroupPartition::name);
                all.extend(of_topic.into_iter().chain(committed));
            }
        }
    }
    ensure!(
        !all.is_empty(),
        "the group has no committed offset for any topic of the source; choose a topic with --topic"
    );
    Ok(all)
}

fn place(snapshot: &Snapshot, lag: &GroupLag) -> anyhow::Result<GroupPartition> {
    let name = &snapshot.partition.name;
    let ends = LogEnds { start: Some(snapshot.start()?.0), end: Some(snapshot.partition.log_end()?.0) };
    Ok(GroupPartition::new(
        &name.topic,
        name.partition,
        lag.group.offset_in(name).filter(|offset| *offset != NO_COMMIT.0),
        ends,
    ))
}

fn change(
    fs: &Fs,
    goal: Goal,
    snapshot: &Snapshot,
    place: &GroupPartition,
    known: &NextRecords,
) -> anyhow::Result<Change> {
    let (start, end) = (place.ends.start.unwrap_or(0), place.ends.end.unwrap_or(0));
    let new_offset = match goal {
        Goal::InFile(Row { offset: NO_COMMIT, .. }) => None,
        Goal::InFile(Row { offset, .. }) | Goal::To(Bound::Offset(offset)) => {
            ensure!(offset.0 <= end, "offset {offset} is past the log end offset ({end})");
            // Below the start, a consumer would use `auto.offset.reset`, and might skip everything.
            Some(offset.0.max(start))
        }
        Goal::To(bound) => Some(bound.offset(snapshot)?.0.max(start)),
        Goal::BehindNextRecord => match place.next_in(known) {
            Next::Record(offset, _) => Some(offset.next().0),
            Next::Nothing => bail!("the group has no unread record to skip"),
            Next::Unknown(cause) => {
                bail!("the next record is unknown: {cause}; {}", way_past(fs, place))
            }
        },
    };
    let position = |offset: Option<i64>| offset.unwrap_or(start).min(end).max(start);
    let step = if matches!(goal, Goal::BehindNextRecord) {
        1
    } else {
        new_offset.map_or(start, |new| new.max(start)) - position(place.offset)
    };
    let (topic, partition) = (place.topic.clone(), place.partition);
    Ok(Change {
        topic,
        partition,
        old_offset: place.offset,
        new_offset,
        skipped: step.max(0),
        repeated: (-step).max(0),
    })
}

/// Says how to move a group whose next record can't be read.
fn way_past(fs: &Fs, place: &GroupPartition) -> String {
    let name = place.name();
    let served = fs.source.brokers().and_then(|cluster| {
        first_served(cluster, &name, place.position().ok()?..Offset(place.ends.end?), fs.source.limits())
    });
    match served {
        Some(offset) => format!(
            "consumers can resume at offset {offset}, though the broker's files may have valid records before it. If no \
             other replica is intact, replace --skip with --topic {} --to {offset}",
            named::text(&name)
        ),
        None => "move the group with --topic and --to OFFSET; `topicfs verify` on a live cluster reports the first offset after the corrupt data".to_owned(),
    }
}
