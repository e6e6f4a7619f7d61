//! Reads the members of groups and their assignments.

use std::collections::{BTreeMap, BTreeSet};

use crate::client;
use crate::format::schema::Value;
use crate::format::uuid::Uuid;

/// A topic in an assignment.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum AssignedTopic {
    /// The topic's name.
    Name(String),
    /// The topic id.
    Id(Uuid),
    /// A part of a Kafka Streams application, which reads several topics.
    Subtopology(String),
}

/// A member of a group.
#[derive(Debug, Clone, Default)]
pub struct Member {
    /// The `group.instance.id` of a static member.
    pub instance_id: Option<String>,
    /// The consumer's `client.id`.
    pub client_id: String,
    /// The address of the consumer.
    pub host: String,
    /// The current assignment.
    pub current: Option<CurrentAssignment>,
    /// The topics that the member has subscribed to; `None` if that is unknown.
    pub subscribed: Option<BTreeSet<String>>,
    /// Whether a record describes the member.
    pub(super) is_known: bool,
}

/// The assignment of a member.
#[derive(Debug, Clone, Default)]
pub struct CurrentAssignment {
    /// The assigned partitions by topic.
    pub assigned: BTreeMap<AssignedTopic, BTreeSet<i32>>,
    /// The member's epoch; `None` in classic groups.
    pub epoch: Option<i64>,
    /// Whether the member has released its old partitions and received all new ones.
    is_stable: bool,
}

impl Member {
    /// Reads a member from the record of a classic group.
    pub(super) fn classic(value: &Value<'_>) -> Self {
        // Kafka Connect assigns connectors and tasks, not partitions. Such assignments are not decoded.
        let assigned =
            value.get("assignment").map_or(&[][..], |assignment| assignment.list("assignedPartitions"));
        let of_topic = |topic: &Value<'_>| {
            (AssignedTopic::Name(text_of(topic, "topic")), numbers(topic.list("partitions")).collect())
        };
        let current = CurrentAssignment {
            assigned: assigned.iter().map(of_topic).collect(),
            ..CurrentAssignment::default()
        };
        let subscribed = value.get("subscription").filter(|value| matches!(value, Value::Struct(_)));
        Self {
            instance_id: value.text("groupInstanceId").map(text),
            client_id: text_of(value, "clientId"),
            host: text_of(value, "clientHost"),
            current: Some(current),
            subscribed: subscribed.map(|subscription| texts(subscription.list("topics"))),
            is_known: true,
        }
    }

    /// Returns a member as a live coordinator reports it.
    pub(super) fn reported(member: client::Member) -> Self {
        let mut assigned: BTreeMap<AssignedTopic, BTreeSet<i32>> = BTreeMap::new();
        for one in member.assignment {
            assigned.entry(AssignedTopic::Name(one.topic)).or_default().insert(one.partition);
        }
        Self {
            instance_id: member.instance_id,
            client_id: member.client_id,
            host: member.host,
            current: Some(CurrentAssignment { assigned, ..CurrentAssignment::default() }),
            subscribed: None,
            is_known: true,
        }
    }

    /// Reads the record that describes a member of a newer group.
    pub(super) fn describe(&mut self, value: &Value<'_>) {
        let has_pattern = value.text("subscribedTopicRegex").is_some_and(|pattern| !pattern.is_empty());
        let topics = value.get("subscribedTopicNames").filter(|_| !has_pattern);
        self.instance_id = value.text("instanceId").map(text);
        self.client_id = text_of(value, "clientId");
        self.host = text_of(value, "clientHost");
        self.subscribed = topics.map(|_| texts(value.list("subscribedTopicNames")));
        self.is_known = true;
    }
}

impl CurrentAssignment {
    /// Reads the record of a member's current assignment. `stable` is the number of the state in which the member has
    /// its complete assignment.
    pub(super) fn of(value: &Value<'_>, stable: i64) -> Self {
        let mut assigned = BTreeMap::new();
        for topic in value.list("assignedPartitions") {
            if let Some(id) = topic.uuid("topicId") {
                assigned.insert(AssignedTopic::Id(id), numbers(topic.list("partitions")).collect());
            }
        }
        for task in value.list("activeTasks") {
            let id = AssignedTopic::Subtopology(text_of(task, "subtopologyId"));
            assigned.insert(id, numbers(task.list("partitions")).collect());
        }
        Self {
            assigned,
            epoch: value.number("memberEpoch"),
            is_stable: value.number("state") == Some(stable),
        }
    }

    /// Whether the member has taken over its part of the assignment of `epoch`.
    pub(super) fn has_reached(&self, epoch: Option<i64>) -> bool {
        self.is_stable && self.epoch == epoch
    }
}

/// The topics of each part of a Kafka Streams application.
#[derive(Debug, Clone, Default)]
pub(super) struct Topology {
    epoch: Option<i64>,
    parts: BTreeMap<String, Vec<AssignedTopic>>,
}

impl Topology {
    pub(super) fn of(value: &Value<'_>) -> Self {
        let topics = |part: &Value<'_>| {
            let sources = texts(part.list("sourceTopics")).into_iter();
            let inner = part.list("repartitionSourceTopics").iter().map(|topic| text_of(topic, "name"));
            sources.chain(inner).map(AssignedTopic::Name).collect()
        };
        let parts = value.list("subtopologies").iter();
        Self {
            epoch: value.number("epoch"),
            parts: parts.map(|part| (text_of(part, "subtopologyId"), topics(part))).collect(),
        }
    }

    /// Whether the coordinator has found all topics. `validated` is the epoch for which it has.
    pub(super) fn is_ready(&self, validated: Option<i64>) -> bool {
        self.epoch.is_some() && self.epoch == validated
    }

    /// Returns the topics and partitions that belong to these tasks.
    pub(super) fn topics_of<'a>(
        &'a self,
        tasks: &'a BTreeMap<AssignedTopic, BTreeSet<i32>>,
    ) -> Vec<(&'a AssignedTopic, &'a BTreeSet<i32>)> {
        let topics = |(part, partitions): (&'a AssignedTopic, &'a BTreeSet<i32>)| {
            let topics = match part {
                AssignedTopic::Subtopology(id) => self.parts.get(id).map_or(&[][..], |topics| topics),
                other => std::slice::from_ref(other),
            };
            topics.iter().map(move |topic| (topic, partitions))
        };
        tasks.iter().flat_map(topics).collect()
    }
}

fn texts(list: &[Value<'_>]) -> BTreeSet<String> {
    let as_text = |value: &Value<'_>| if let Value::Text(bytes) = value { Some(text(bytes)) } else { None };
    list.iter().filter_map(as_text).collect()
}

/// Decodes a text. Invalid UTF-8 is replaced, as in Java.
pub(super) fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

pub(super) fn text_of(value: &Value<'_>, field: &str) -> String {
    value.text(field).map(text).unwrap_or_default()
}

pub(super) fn numbers(list: &[Value<'_>]) -> impl Iterator<Item = i32> {
    list.iter().filter_map(|number| match number {
        Value::Number(number) => i32::try_from(*number).ok(),
        _ => None,
    })
}
