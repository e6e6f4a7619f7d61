//! Computes how far consumer groups are behind.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};

use crate::catalog::coordinators::groups::{Committed, Group, GroupType};
use crate::catalog::coordinators::members::AssignedTopic;
use crate::format::uuid::Uuid;
use crate::units::PartitionId;

/// The bounds of a log; `None` if unknown.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LogEnds {
    /// The log start offset.
    pub start: Option<i64>,
    /// The log end offset.
    pub end: Option<i64>,
}

/// Information that is not in a group's own records.
pub struct GroupContext<'a> {
    /// Returns the bounds of a partition's log.
    pub ends: &'a dyn Fn(&str, PartitionId) -> LogEnds,
    /// Returns the name of the topic with this id.
    pub topic_name: &'a dyn Fn(Uuid) -> Option<String>,
    /// How long a broker keeps offsets of an inactive group, in milliseconds.
    pub retention_ms: i64,
    /// In milliseconds since 1970.
    pub now: i64,
}

/// The progress of a group in one partition.
#[derive(Debug, Clone)]
pub struct GroupPartition {
    /// The topic's name, or its id if the name isn't known.
    pub topic: String,
    /// The partition's number in its topic.
    pub partition: PartitionId,
    /// The committed offset, which is the next one to read. For a share group, its start offset.
    pub offset: Option<i64>,
    /// The bounds of the partition's log.
    pub ends: LogEnds,
    /// The number of offsets from the committed one to the end of the log.
    pub lag: Option<i64>,
    /// The commit. Share groups have none.
    pub committed: Option<Committed>,
    /// Whether a broker will soon delete the commit.
    pub is_expired: bool,
    /// The id of the member that reads the partition.
    pub member: Option<String>,
}

/// A group and its progress in each partition.
#[derive(Debug, Clone)]
pub struct GroupLag {
    /// The group as its records describe it.
    pub group: Group,
    /// In the order of kafka-consumer-groups: first the assigned partitions, then the others.
    pub partitions: Vec<GroupPartition>,
    /// Other partitions, whose first commit waits in a transaction. Kafka's tools don't show them.
    only_pending: Vec<GroupPartition>,
    /// The partitions of a share group again, each at its first offset that is not finished.
    unfinished: Option<Vec<GroupPartition>>,
}

impl GroupPartition {
    /// Describes a partition without a member, and without the details of its commit.
    pub(crate) fn new(topic: &str, partition: PartitionId, offset: Option<i64>, ends: LogEnds) -> Self {
        let lag = offset
            .filter(|offset| *offset != -1)
            .zip(ends.end)
            .and_then(|(offset, end)| end.checked_sub(offset));
        Self {
            topic: topic.to_owned(),
            partition,
            offset,
            ends,
            lag,
            committed: None,
            is_expired: false,
            member: None,
        }
    }
}

impl GroupLag {
    pub(crate) const fn without_partitions(group: Group) -> Self {
        Self { group, partitions: Vec::new(), only_pending: Vec::new(), unfinished: None }
    }

    /// Computes the lag of `group`.
    pub fn new(group: Group, context: &GroupContext<'_>) -> Self {
        let partitions = match group.kind {
            GroupType::Share => shared_partitions(&group, context),
            _ => partitions(&group, context),
        };
        let is_listed = |(topic, partition): &&(String, PartitionId)| {
            partitions.iter().any(|one| one.partition == *partition && one.topic == *topic)
        };
        let others = group
            .pending
            .iter()
            .flat_map(BTreeMap::keys)
            .filter(|place| !group.offsets.contains_key(place) && !is_listed(place));
        let only_pending = others
            .map(|(topic, partition)| {
                GroupPartition::new(topic, *partition, None, (context.ends)(topic, *partition))
            })
            .collect();
        let moved =
            |one: &GroupPartition| GroupPartition { offset: group.offset_in(&one.name()), ..one.clone() };
        let unfinished = (group.kind == GroupType::Share).then(|| partitions.iter().map(moved).collect());
        Self { group, partitions, only_pending, unfinished }
    }

    /// Returns where the group goes on in each partition, also in those whose first commit waits in a transaction.
    pub(crate) fn with_pending(&self) -> impl Iterator<Item = &GroupPartition> {
        self.unfinished.as_ref().unwrap_or(&self.partitions).iter().chain(&self.only_pending)
    }

    /// Keeps only the partitions that are wanted.
    pub(crate) fn retain(&mut self, is_wanted: impl Fn(&GroupPartition) -> bool) {
        for partitions in
            [&mut self.partitions, &mut self.only_pending].into_iter().chain(&mut self.unfinished)
        {
            partitions.retain(&is_wanted);
        }
    }

    /// Returns the number of topics that the group reads or has read.
    pub fn topics(&self) -> usize {
        let mut topics: Vec<&str> = self.partitions.iter().map(|partition| &*partition.topic).collect();
        topics.sort_unstable();
        topics.dedup();
        topics.len()
    }

    /// Returns the lag of all partitions, see [`total_lag`].
    pub fn total_lag(&self) -> Option<i64> {
        total_lag(self.partitions.iter())
    }

    /// Returns the time of the last commit in milliseconds.
    pub fn last_commit(&self) -> Option<i64> {
        last_commit(self.partitions.iter())
    }

    /// Returns the partitions of one topic; `None` if the group has none.
    pub fn of_topic(&self, topic: &str) -> Option<Vec<&GroupPartition>> {
        let own: Vec<_> = self.partitions.iter().filter(|partition| partition.topic == topic).collect();
        (!own.is_empty()).then_some(own)
    }
}

/// Returns the lag of these partitions; `None` if there are none, or if one lag is unknown. A negative lag is unknown, since this copy of
/// the log ends too early. So is that of a partition without a commit, unless its log is empty.
pub(crate) fn total_lag<'a>(partitions: impl Iterator<Item = &'a GroupPartition>) -> Option<i64> {
    let mut partitions = partitions.peekable();
    partitions.peek()?;
    partitions.try_fold(0_i64, |sum, GroupPartition { lag, ends, .. }| {
        let is_empty = ends.end.is_some() && ends.start == ends.end;
        sum.checked_add(lag.or(is_empty.then_some(0)).filter(|lag| *lag >= 0)?)
    })
}

/// Returns the time of the last commit in milliseconds.
pub(crate) fn last_commit<'a>(partitions: impl Iterator<Item = &'a GroupPartition>) -> Option<i64> {
    partitions.filter_map(|partition| partition.committed.as_ref()?.time).max()
}

fn partitions(group: &Group, context: &GroupContext<'_>) -> Vec<GroupPartition> {
    let mut others = group.offsets.clone();
    let mut found = Vec::new();
    let mut members: Vec<_> =
        group.members.iter().map(|(id, member)| (id, assigned(group, member, context))).collect();
    members.sort_by_key(|(_, assigned)| Reverse(assigned.len()));
    let mut add = |place: (String, PartitionId), committed: Option<Committed>, member: Option<&String>| {
        let (topic, partition) = place;
        let ends = (context.ends)(&topic, partition);
        let offset = committed.as_ref().map(|committed| committed.offset);
        let is_expired =
            |committed: &Committed| group.is_expired(&topic, committed, context.now, context.retention_ms);
        found.push(GroupPartition {
            is_expired: committed.as_ref().is_some_and(is_expired),
            committed,
            member: member.cloned(),
            ..GroupPartition::new(&topic, partition, offset, ends)
        });
    };
    for (id, assigned) in members {
        for place in assigned {
            let committed = group.offsets.get(&place).cloned();
            others.remove(&place);
            add(place, committed, Some(id));
        }
    }
    for (place, committed) in others {
        add(place, Some(committed), None);
    }
    found
}

/// Returns the topics and partitions that a member reads, sorted.
fn assigned(
    group: &Group,
    member: &crate::catalog::coordinators::members::Member,
    context: &GroupContext<'_>,
) -> Vec<(String, PartitionId)> {
    let assignment = group.assignment(member).into_iter();
    let mut all: Vec<_> = assignment
        .flat_map(|(topic, partitions)| {
            let name = topic_name(topic, context);
            partitions.iter().map(move |partition| (name.clone(), *partition))
        })
        .collect();
    all.sort_unstable();
    all
}

/// Returns the name of an assigned topic, or its id if the name is unknown.
pub(crate) fn topic_name(topic: &AssignedTopic, context: &GroupContext<'_>) -> String {
    match topic {
        AssignedTopic::Name(name) | AssignedTopic::Subtopology(name) => name.clone(),
        AssignedTopic::Id(id) => (context.topic_name)(*id).unwrap_or_else(|| id.to_string()),
    }
}

fn shared_partitions(group: &Group, context: &GroupContext<'_>) -> Vec<GroupPartition> {
    let mut readers: HashMap<(String, PartitionId), &String> = HashMap::new();
    for (id, member) in &group.members {
        readers.extend(assigned(group, member, context).into_iter().map(|place| (place, id)));
    }
    let mut all = BTreeMap::new();
    for topic in &group.shared {
        for partition in &topic.partitions {
            let place = group.shared_offsets.get(&(topic.id, *partition)).copied();
            all.insert((topic.name.clone(), *partition), place);
        }
    }
    let partitions = all.into_iter().map(|((topic, partition), place)| {
        let ends = (context.ends)(&topic, partition);
        let offset = place.and_then(|place| place.start);
        let done_behind = place.map_or(0, |place| place.done_behind);
        let member = readers.get(&(topic.clone(), partition)).map(|id| (*id).clone());
        let one = GroupPartition::new(&topic, partition, offset, ends);
        GroupPartition { lag: one.lag.and_then(|lag| lag.checked_sub(done_behind)), member, ..one }
    });
    partitions.collect()
}
