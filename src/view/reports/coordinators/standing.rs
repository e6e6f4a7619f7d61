//! Says where a group stands: whether records wait for it, and since when. Renders `offsets.jsonl`.
//!
//! Kafka's lag counts offsets, also those of markers and compacted records. So the log is asked for the first record that the group would
//! get. A partition without a commit counts from the start of its log.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use serde::Serialize;

use crate::catalog::coordinators::groups::GroupType;
use crate::catalog::coordinators::next_records::{Next, NextRecords};
use crate::units::{Offset, PartitionId, Timestamp, TopicPartition};
use crate::view::reports::coordinators::files::push_json_line;
use crate::view::reports::coordinators::lag::{GroupLag, GroupPartition};

/// A line of `offsets.jsonl`.
#[derive(Debug, Serialize)]
pub(crate) struct PartitionStanding<'a> {
    group: &'a str,
    pub(crate) topic: &'a str,
    pub(crate) partition: PartitionId,
    pub(crate) offset: Option<i64>,
    log_start: Option<i64>,
    pub(crate) log_end: Option<i64>,
    pub(crate) lag: Option<i64>,
    waiting: Option<bool>,
    pub(crate) next_offset: Option<i64>,
    next_timestamp: Option<i64>,
    age_ms: Option<i64>,
    /// Whether retention has deleted offsets that the group has not read.
    overtaken: Option<bool>,
    commit_pending: Option<bool>,
    /// The offset of the commit that waits in a transaction. A live coordinator doesn't tell it.
    pending_offset: Option<i64>,
    committed_at: Option<i64>,
    metadata: Option<&'a str>,
    expired: bool,
    member: Option<&'a str>,
    /// Whether the group is stable, but none of its members reads this topic. Its old commits stay until they expire.
    pub(crate) left: bool,
    /// Why `waiting` is null.
    pub(crate) unknown: Option<String>,
}

/// A group in `topicfs groups --summary`.
#[derive(Debug, Serialize)]
pub(crate) struct GroupStanding<'a> {
    pub(crate) group: &'a str,
    r#type: &'a str,
    pub(crate) state: &'a str,
    pub(crate) members: Option<usize>,
    pub(crate) lag: Option<i64>,
    pub(crate) waiting: Option<bool>,
    /// The age of the oldest unread record. Unknown partitions may have older ones.
    pub(crate) age_ms: Option<i64>,
    /// The path of that record in a mount.
    pub(crate) oldest_unread: Option<String>,
    /// The numbers of partitions: without a commit although records wait, and the others as in `offsets.jsonl`.
    pub(crate) uncommitted_partitions: usize,
    pub(crate) overtaken_partitions: usize,
    pub(crate) pending_partitions: usize,
    pub(crate) unknown_partitions: usize,
    /// The topics that the group has left. Their records don't count as waiting.
    pub(crate) left_topics: BTreeSet<&'a str>,
    #[serde(skip)]
    pub(crate) partitions: Vec<PartitionStanding<'a>>,
}

impl GroupPartition {
    pub(crate) fn name(&self) -> TopicPartition {
        TopicPartition { topic: self.topic.clone(), partition: self.partition }
    }

    /// Returns the offset from which the log has to be read, or else the answer that needs no reading.
    pub(crate) fn position(&self) -> Result<Offset, Next> {
        let unknown = |cause: &str| Err(Next::Unknown(cause.into()));
        let Some((start, end)) = self.ends.start.zip(self.ends.end) else {
            return unknown("the partition is not in the source, or its log end offset is unknown");
        };
        match self.offset.unwrap_or(start).max(start) {
            position if position > end => {
                unknown(&format!("the committed offset {position} is past the log end offset ({end})"))
            }
            position if position == end || self.lag == Some(0) => Err(Next::Nothing),
            position => Ok(Offset(position)),
        }
    }

    /// Returns the record that the group gets next. `known` has those at the positions.
    pub(crate) fn next_in(&self, known: &NextRecords) -> Next {
        let looked_up = |position| {
            known.get(&(self.name(), position)).cloned().unwrap_or(Next::Unknown("it was not read".into()))
        };
        self.position().map_or_else(|next| next, looked_up)
    }

    /// Returns the number of unread offsets that retention has deleted.
    pub(crate) fn deleted_unread(&self) -> Option<i64> {
        Some(self.ends.start?.saturating_sub(self.offset.filter(|offset| *offset >= 0)?).max(0))
    }
}

impl<'a> PartitionStanding<'a> {
    fn new(
        lag: &'a GroupLag,
        one: &'a GroupPartition,
        left_topics: &BTreeSet<&str>,
        known: &NextRecords,
        now: Timestamp,
    ) -> Self {
        let (record, unknown) = match next_of(lag, one, known) {
            Next::Record(offset, time) => (Some((offset, time)), None),
            Next::Nothing => (None, None),
            Next::Unknown(cause) => (None, Some(cause.to_string())),
        };
        let next_timestamp = record.map(|(_, time)| time).filter(|time| !time.is_none()).map(|time| time.0);
        let pending =
            lag.group.pending.as_ref().map(|pending| pending.get(&(one.topic.clone(), one.partition)));
        Self {
            group: &lag.group.name,
            topic: &one.topic,
            partition: one.partition,
            offset: one.offset.filter(|offset| *offset != -1),
            log_start: one.ends.start,
            log_end: one.ends.end,
            lag: one.lag,
            waiting: unknown.is_none().then_some(record.is_some()),
            next_offset: record.map(|(offset, _)| offset.0),
            next_timestamp,
            age_ms: next_timestamp.map(|time| now.0.saturating_sub(time).max(0)),
            overtaken: one.ends.start.map(|_| one.deleted_unread() > Some(0)),
            commit_pending: pending.map(|pending| pending.is_some()),
            pending_offset: pending.flatten().copied().flatten(),
            committed_at: one.committed.as_ref().and_then(|committed| committed.time),
            metadata: one.committed.as_ref().map(|committed| committed.metadata.as_str()),
            expired: one.is_expired,
            member: one.member.as_deref(),
            left: left_topics.contains(&*one.topic),
            unknown,
        }
    }
}

impl<'a> GroupStanding<'a> {
    /// `known` has the records at the group's positions.
    pub(crate) fn new(lag: &'a GroupLag, known: &NextRecords, now: Timestamp) -> Self {
        let left_topics = left_topics(lag);
        let mut partitions: Vec<_> = lag
            .with_pending()
            .map(|one| PartitionStanding::new(lag, one, &left_topics, known, now))
            .collect();
        // Kafka's tool shows the stored start offset of a share group, even if that record is finished.
        for (standing, stored) in partitions.iter_mut().zip(&lag.partitions) {
            standing.offset = standing.offset.and(stored.offset);
        }
        partitions.sort_by_key(|one| (one.topic, one.partition));
        let count = |is_counted: fn(&PartitionStanding<'_>) -> bool| {
            partitions.iter().filter(|one| !one.left && is_counted(one)).count()
        };
        let waiting = partitions.iter().filter(|one| !one.left && one.waiting == Some(true));
        let oldest = waiting.min_by_key(|one| one.next_timestamp.unwrap_or(i64::MAX));
        let unknown_partitions = count(|one| one.unknown.is_some());
        let path = |one: &PartitionStanding<'_>| {
            Some(format!("{}/{}/by-offset/{}", one.topic, one.partition, one.next_offset?))
        };
        Self {
            group: &lag.group.name,
            r#type: lag.group.kind.name(),
            state: lag.group.state(),
            members: lag.group.member_count(),
            lag: lag.total_lag(),
            waiting: (oldest.is_some() || unknown_partitions == 0 && !partitions.is_empty())
                .then_some(oldest.is_some()),
            age_ms: oldest.and_then(|one| one.age_ms),
            oldest_unread: oldest.and_then(path),
            uncommitted_partitions: count(|one| one.offset.is_none() && one.waiting == Some(true)),
            overtaken_partitions: count(|one| one.overtaken == Some(true)),
            pending_partitions: count(|one| one.commit_pending == Some(true)),
            unknown_partitions,
            left_topics,
            partitions,
        }
    }

    /// Sorts the worst group first: the oldest unread record, then unknown groups, then those for which nothing waits.
    pub(crate) fn rank(&self) -> impl Ord + use<'a> {
        let is_fine = self.waiting == Some(false) || self.partitions.is_empty();
        (self.waiting != Some(true), is_fine, Reverse(self.age_ms), Reverse(self.lag), self.group)
    }

    /// Renders `offsets.jsonl`.
    pub(crate) fn offsets_jsonl(&self) -> Vec<u8> {
        let mut out = Vec::new();
        self.partitions.iter().for_each(|one| push_json_line(one, &mut out));
        out
    }
}

/// Returns the group's next record. It is never one that a share group may have finished.
fn next_of(lag: &GroupLag, one: &GroupPartition, known: &NextRecords) -> Next {
    let next = one.next_in(known);
    let (GroupType::Share, Next::Record(offset, _)) = (lag.group.kind, &next) else { return next };
    match lag.group.finished_in(&one.name()) {
        None => {
            Next::Unknown("the share group has not started here, or its state is missing or corrupt".into())
        }
        Some(finished) if finished.iter().any(|range| range.contains(&offset.0)) => Next::Unknown(
            format!("the share group has finished record {offset}; later ones were not read").into(),
        ),
        Some(_) => next,
    }
}

/// Only the known assignments of a stable group tell that it has left a topic. A group without members may just be down.
fn left_topics(lag: &GroupLag) -> BTreeSet<&str> {
    let assigned = Vec::from_iter(lag.partitions.iter().filter(|one| one.member.is_some()));
    // An assignment may have only the id of a topic whose commits have its name.
    let is_known =
        !assigned.is_empty() && assigned.iter().all(|one| one.ends.end.is_some() || one.offset.is_some());
    if lag.group.state() != "Stable" || !is_known {
        return BTreeSet::new();
    }
    let read = BTreeSet::from_iter(assigned.iter().map(|one| &*one.topic));
    lag.partitions.iter().map(|one| &*one.topic).filter(|topic| !read.contains(topic)).collect()
}
