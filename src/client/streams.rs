//! The members of Kafka Streams groups (KIP-1071).
//!
//! `kafka-protocol` lacks `StreamsGroupDescribe`. Its request has the fields of `ShareGroupDescribe`, and the table of schemas in
//! `format` decodes its answer.

use bytes::Bytes;
use kafka_protocol::messages::{GroupId, ShareGroupDescribeRequest};
use kafka_protocol::protocol::buf::{ByteBuf, ByteBufMut};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion};

use super::api::Api;
use super::error::{ClientError, ErrorKind, check};
use super::groups::{ByGroup, Description, Member};
use crate::format::schema::{Value, decode_message};
use crate::units::TopicPartition;

/// The version of `ShareGroupDescribe` whose request has the same bytes.
const SAME_VERSION: i16 = 1;

pub(super) struct StreamsGroupDescribeRequest(ShareGroupDescribeRequest);

pub(super) struct StreamsGroupDescribeResponse(Bytes);

impl StreamsGroupDescribeRequest {
    pub(super) fn new(ids: Vec<GroupId>) -> Self {
        Self(ShareGroupDescribeRequest::default().with_group_ids(ids))
    }
}

impl StreamsGroupDescribeResponse {
    pub(super) fn groups(&self) -> Result<ByGroup<Description>, ClientError> {
        let answer = decode_message("StreamsGroupDescribeResponse", 0, &self.0).map_err(|fault| {
            ClientError::new(ErrorKind::Other, format!("the answer is malformed: {fault}"))
        })?;
        Ok(answer
            .list("groups")
            .iter()
            .map(|group| (text(group.get("groupId")), description(group)))
            .collect())
    }
}

fn description(group: &Value<'_>) -> Result<Description, ClientError> {
    check(group.number("errorCode").and_then(|code| code.try_into().ok()).unwrap_or(0))?;
    let parts = group.get("topology").map_or(&[][..], |topology| topology.list("subtopologies"));
    let member = |member: &Value<'_>| {
        let tasks = member.get("assignment").map_or(&[][..], |assignment| assignment.list("activeTasks"));
        Member {
            id: text(member.get("memberId")),
            instance_id: member.text("instanceId").map(|_| text(member.get("instanceId"))),
            client_id: text(member.get("clientId")),
            host: text(member.get("clientHost")),
            assignment: tasks.iter().flat_map(|task| partitions(task, parts)).collect(),
        }
    };
    let epoch = group.number("groupEpoch").and_then(|epoch| epoch.try_into().ok());
    Ok(Description { epoch, assignor: None, members: group.list("members").iter().map(member).collect() })
}

/// A task reads the same partitions of all topics of its part of the application.
fn partitions(task: &Value<'_>, parts: &[Value<'_>]) -> Vec<TopicPartition> {
    let own = parts.iter().filter(|part| part.get("subtopologyId") == task.get("subtopologyId"));
    let topics = own.flat_map(|part| {
        let inner = part.list("repartitionSourceTopics").iter().map(|topic| topic.get("name"));
        part.list("sourceTopics").iter().map(Some).chain(inner)
    });
    let of_topic = |topic| {
        task.list("partitions").iter().filter_map(move |number| match number {
            Value::Number(number) => {
                Some(TopicPartition { topic: text(topic), partition: (*number).try_into().ok()? })
            }
            _ => None,
        })
    };
    topics.flat_map(of_topic).collect()
}

fn text(value: Option<&Value<'_>>) -> String {
    match value {
        Some(Value::Text(bytes)) => String::from_utf8_lossy(bytes).into_owned(),
        _ => String::new(),
    }
}

impl Api for StreamsGroupDescribeRequest {
    type Answer = StreamsGroupDescribeResponse;
    const NAME: &'static str = "StreamsGroupDescribe";
    const KEY: i16 = 89;
    const OLDEST: i16 = 0;
    const NEWEST: i16 = 0;
    const THROTTLED_FROM: i16 = 0;

    fn throttle_ms(answer: &StreamsGroupDescribeResponse) -> i32 {
        answer.0.first_chunk().map_or(0, |first| i32::from_be_bytes(*first))
    }
}

impl Encodable for StreamsGroupDescribeRequest {
    fn encode<B: ByteBufMut>(&self, buffer: &mut B, _: i16) -> anyhow::Result<()> {
        self.0.encode(buffer, SAME_VERSION)
    }

    fn compute_size(&self, _: i16) -> anyhow::Result<usize> {
        self.0.compute_size(SAME_VERSION)
    }
}

impl Decodable for StreamsGroupDescribeResponse {
    fn decode<B: ByteBuf>(buffer: &mut B, _: i16) -> anyhow::Result<Self> {
        Ok(Self(buffer.get_bytes(buffer.remaining())))
    }
}

impl HeaderVersion for StreamsGroupDescribeRequest {
    fn header_version(_: i16) -> i16 {
        2
    }
}

impl HeaderVersion for StreamsGroupDescribeResponse {
    fn header_version(_: i16) -> i16 {
        1
    }
}
