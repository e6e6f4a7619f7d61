//! Reads a consumer group from its last records in `__consumer_offsets`.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::catalog::coordinators::last_records::{LastRecord, OFFSET_COMMITS, OwnerRecords};
use crate::catalog::coordinators::members::{
    AssignedTopic, CurrentAssignment, Member, Topology, numbers, text, text_of,
};
use crate::catalog::coordinators::share_state::{FinishedOffsets, ShareOffsets};
use crate::client::{self, BrokerId};
use crate::format::schema::{Decoded, InternalTopic, Value, decode_key, decode_value};
use crate::format::uuid::Uuid;
use crate::units::{Offset, PartitionId, TopicPartition};

/// The protocol that a group's members speak.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GroupType {
    /// The members agree on their assignment. Groups that only commit offsets count as classic, too.
    Classic,
    /// The coordinator assigns partitions (KIP-848).
    Consumer,
    /// Members share partitions (KIP-932).
    Share,
    /// Kafka Streams (KIP-1071).
    Streams,
}

impl GroupType {
    /// Returns the type with this name in any case. `None` if a later release has added it.
    pub(super) fn of(name: &str) -> Option<Self> {
        let all = [Self::Classic, Self::Consumer, Self::Share, Self::Streams];
        all.into_iter().find(|kind| kind.name().eq_ignore_ascii_case(name))
    }

    /// Returns Kafka's word for the protocol.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Classic => "Classic",
            Self::Consumer => "Consumer",
            Self::Share => "Share",
            Self::Streams => "Streams",
        }
    }
}

/// A group as its coordinator knows it.
#[derive(Debug, Clone)]
pub struct Group {
    /// The group id.
    pub name: String,
    /// The partition of `__consumer_offsets` that stores the group; `None` if the source doesn't report it.
    pub partition: Option<PartitionId>,
    /// The protocol that its members speak.
    pub kind: GroupType,
    /// The generation of a classic group, the epoch of others; `None` for a group that only commits offsets.
    pub epoch: Option<i64>,
    /// The assignor that the members of a classic group have agreed on.
    pub assignor: Option<String>,
    /// The members, by their ids.
    pub members: BTreeMap<String, Member>,
    /// Whether the source has information about the members.
    pub(super) has_members: bool,
    /// The committed offsets, by topic and partition.
    pub offsets: BTreeMap<(String, i32), Committed>,
    /// The topics and partitions that a share group reads.
    pub shared: Vec<SharedTopic>,
    /// The offsets of a share group. They are not in its own records.
    pub shared_offsets: ShareOffsets,
    pub(super) finished: FinishedOffsets,
    /// Committed offsets that were read, also replaced and aborted ones. A live coordinator doesn't count them.
    pub commits: Option<u64>,
    /// Whether some records are from a later release. Brokers of that release may know more about the group.
    pub has_unknown: bool,
    /// The partitions for which a commit waits in an open transaction, with its offset if that is known. `None` if the source hasn't told.
    pub(crate) pending: Option<BTreeMap<(String, i32), Option<i64>>>,
    /// The broker that coordinates the group, in a live cluster.
    pub(crate) coordinator: Option<BrokerId>,
    /// The state that a live coordinator reports. Otherwise it follows from the records.
    pub(super) reported_state: Option<String>,
    /// The purpose of a classic group, such as `consumer` or `connect`.
    protocol_type: Option<String>,
    /// When a classic group last changed, in milliseconds since 1970.
    changed_at: Option<i64>,
    target_epoch: Option<i64>,
    topology: Topology,
    /// The epoch of the topology whose topics the coordinator has found.
    validated_topology: Option<i64>,
}

/// The last commit of a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Committed {
    /// The offset of the next record that the group wants to read.
    pub offset: i64,
    /// The leader epoch of the record before that one, if the consumer knew it.
    pub leader_epoch: Option<i64>,
    /// A text that the consumer stored with the offset.
    pub metadata: String,
    /// In milliseconds since 1970. A live coordinator doesn't report it.
    pub time: Option<i64>,
    /// When the commit expires, if the consumer has set that. Only possible before Kafka 2.1.
    expires_at: Option<i64>,
    /// The offset of the commit's record in `__consumer_offsets`.
    written: Offset,
}

/// A topic of a share group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SharedTopic {
    /// The topic id.
    pub id: Uuid,
    /// The topic's name.
    pub name: String,
    /// The partitions that the group reads.
    pub partitions: Vec<i32>,
}

impl Group {
    /// Reads the group `name` from its records in a partition of `__consumer_offsets`.
    pub fn new(name: &[u8], partition: PartitionId, owned: &OwnerRecords) -> Self {
        let mut group = Self {
            partition: Some(partition),
            commits: Some(owned.commits),
            ..Self::without_records(text(name), GroupType::Classic)
        };
        group.add_all(owned.iter());
        // If records were lost, there may be assignments of members that the coordinator no longer knows.
        group.members.retain(|_, member| member.is_known);
        group
    }

    /// Adds the group's records in open transactions.
    pub(super) fn with_undecided(self, records: &[(&[u8], &LastRecord)]) -> Self {
        let mut later = Self::without_records(String::new(), self.kind);
        later.add_all(records.iter().copied());
        let pending = later.offsets.into_iter().map(|(place, committed)| (place, Some(committed.offset)));
        Self { pending: Some(pending.collect()), ..self }
    }

    fn add_all<'a>(&mut self, records: impl Iterator<Item = (&'a [u8], &'a LastRecord)>) {
        for (key, record) in records {
            let key = decode_key(InternalTopic::Offsets, key);
            let value =
                key.as_ref().ok().map(|key| decode_value(InternalTopic::Offsets, key.number, &record.value));
            match (key, value) {
                (Ok(key), Some(Ok(value))) if value.left_over == 0 => {
                    self.add(&key, &value.data, record.offset);
                }
                _ => self.has_unknown = true,
            }
        }
    }

    pub(crate) fn without_records(name: String, kind: GroupType) -> Self {
        Self {
            name,
            partition: None,
            kind,
            epoch: None,
            assignor: None,
            members: BTreeMap::new(),
            has_members: true,
            offsets: BTreeMap::new(),
            shared: Vec::new(),
            shared_offsets: ShareOffsets::default(),
            finished: FinishedOffsets::default(),
            commits: None,
            has_unknown: false,
            pending: None,
            coordinator: None,
            reported_state: None,
            protocol_type: None,
            changed_at: None,
            target_epoch: None,
            topology: Topology::default(),
            validated_topology: None,
        }
    }

    fn add(&mut self, key: &Decoded<'_>, value: &Value<'_>, written: Offset) {
        let member = |group: &mut Self, set: &dyn Fn(&mut Member)| {
            set(group.members.entry(text_of(&key.data, "memberId")).or_default());
        };
        match key.number {
            number if OFFSET_COMMITS.contains(&number) => self.add_commit(&key.data, value, written),
            2 => self.add_classic(value),
            3 | 11 | 17 => {
                self.kind = match key.number {
                    3 => GroupType::Consumer,
                    11 => GroupType::Share,
                    _ => GroupType::Streams,
                };
                self.epoch = value.number("epoch");
                self.validated_topology = value.number("validatedTopologyEpoch");
            }
            5 | 10 | 19 => member(self, &|member| member.describe(value)),
            6 | 12 | 20 => self.target_epoch = value.number("assignmentEpoch"),
            8 | 14 => member(self, &|member| member.current = Some(CurrentAssignment::of(value, 0))),
            // Groups of Kafka Streams count the states of members from 1.
            22 => member(self, &|member| member.current = Some(CurrentAssignment::of(value, 1))),
            15 => self.shared = value.list("initializedTopics").iter().filter_map(shared_topic).collect(),
            23 => self.topology = Topology::of(value),
            // Target assignments, regular expressions and the metadata of topics are not shown.
            _ => {}
        }
    }

    fn add_commit(&mut self, key: &Value<'_>, value: &Value<'_>, written: Offset) {
        let (Some(partition), Some(offset)) = (key.number("partition"), value.number("offset")) else {
            return;
        };
        let Ok(partition) = i32::try_from(partition) else { return };
        let committed = Committed {
            offset,
            leader_epoch: value.number("leaderEpoch").filter(|epoch| *epoch >= 0),
            metadata: text_of(value, "metadata"),
            time: value.number("commitTimestamp").filter(|time| *time >= 0),
            expires_at: value.number("expireTimestamp").filter(|time| *time >= 0),
            written,
        };
        let place = (text_of(key, "topic"), partition);
        // Two types of keys have the same meaning: one from Kafka 0.8, and one from later releases.
        if self.offsets.get(&place).is_none_or(|other| other.written < written) {
            self.offsets.insert(place, committed);
        }
    }

    fn add_classic(&mut self, value: &Value<'_>) {
        self.protocol_type = Some(text_of(value, "protocolType")).filter(|name| !name.is_empty());
        self.epoch = value.number("generation");
        self.assignor = value.text("protocol").map(text);
        self.changed_at = value.number("currentStateTimestamp").filter(|time| *time >= 0);
        for member in value.list("members") {
            self.members.insert(text_of(member, "memberId"), Member::classic(member));
        }
    }

    /// Returns the committed offset of a partition. For a share group it is the first offset that is not finished.
    pub(crate) fn offset_in(&self, name: &TopicPartition) -> Option<i64> {
        let shared = || {
            let start = self.shared_offsets.get(&self.shared_place(name)?)?.start?;
            let first = self.finished_in(name).and_then(<[_]>::first);
            Some(first.filter(|first| first.start == start).map_or(start, |first| first.end))
        };
        self.offsets
            .get(&(name.topic.clone(), name.partition))
            .map(|committed| committed.offset)
            .or_else(shared)
    }

    /// Returns the offsets that a share group has finished, from its start offset on; `None` if they are unknown.
    pub(crate) fn finished_in(&self, name: &TopicPartition) -> Option<&[Range<i64>]> {
        self.finished.get(&self.shared_place(name)?).map(Vec::as_slice)
    }

    fn shared_place(&self, name: &TopicPartition) -> Option<(Uuid, i32)> {
        Some((self.shared.iter().find(|topic| topic.name == name.topic)?.id, name.partition))
    }

    /// Returns the number of members; `None` if the source has no information about them.
    pub fn member_count(&self) -> Option<usize> {
        self.has_members.then_some(self.members.len())
    }

    /// Returns the group's state in Kafka's words. A rebalance of a classic group leaves no record, so only a live
    /// coordinator reports it.
    pub fn state(&self) -> &str {
        if let Some(state) = &self.reported_state {
            return state;
        }
        if self.members.is_empty() {
            return "Empty";
        }
        match self.kind {
            GroupType::Classic | GroupType::Share => "Stable",
            GroupType::Streams if !self.topology.is_ready(self.validated_topology) => "NotReady",
            GroupType::Consumer | GroupType::Streams if self.epoch > self.target_epoch => "Assigning",
            GroupType::Consumer | GroupType::Streams => {
                let has_arrived = |member: &Member| {
                    member.current.as_ref().is_some_and(|current| current.has_reached(self.target_epoch))
                };
                if self.members.values().all(has_arrived) { "Stable" } else { "Reconciling" }
            }
        }
    }

    /// Whether a broker would delete a committed offset at the time `now`, if offsets are kept for `retention_ms`.
    pub fn is_expired(&self, topic: &str, committed: &Committed, now: i64, retention_ms: i64) -> bool {
        if let Some(time) = committed.expires_at {
            return now >= time;
        }
        let since = match (self.kind, &self.protocol_type) {
            (GroupType::Classic, Some(_)) if self.members.is_empty() => self.changed_at.or(committed.time),
            _ if self.members.is_empty() => committed.time,
            _ => committed.time.filter(|_| !self.may_read(topic)),
        };
        since.is_some_and(|since| now.saturating_sub(since) >= retention_ms)
    }

    /// Whether members have subscribed to a topic. True if that is unknown.
    fn may_read(&self, topic: &str) -> bool {
        self.members.values().any(|member| member.subscribed.as_ref().is_none_or(|all| all.contains(topic)))
    }

    /// Returns the partitions that a member reads, by topic.
    pub fn assignment<'a>(&'a self, member: &'a Member) -> Vec<(&'a AssignedTopic, &'a BTreeSet<i32>)> {
        match &member.current {
            Some(current) if self.kind == GroupType::Streams => self.topology.topics_of(&current.assigned),
            Some(current) => current.assigned.iter().collect(),
            None => Vec::new(),
        }
    }
}

impl Committed {
    /// A commit as a live coordinator reports it. An expired one would be gone.
    pub(super) fn reported(committed: client::Committed) -> Self {
        let client::Committed { offset, leader_epoch, metadata, .. } = committed;
        let leader_epoch = leader_epoch.map(|epoch| i64::from(epoch.0));
        Self { offset: offset.0, leader_epoch, metadata, time: None, expires_at: None, written: Offset(0) }
    }
}

fn shared_topic(topic: &Value<'_>) -> Option<SharedTopic> {
    let partitions = numbers(topic.list("partitions")).collect();
    Some(SharedTopic { id: topic.uuid("topicId")?, name: text_of(topic, "topicName"), partitions })
}
