//! Asks what the user may do, without doing it.

use std::collections::HashMap;

use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{DescribeGroupsRequest, HeartbeatRequest, MetadataRequest};
use kafka_protocol::protocol::StrBytes;

use super::admin::controller;
use super::cluster::Cluster;
use super::error::{ClientError, ErrorKind, check};

/// The bit of the operation `UNKNOWN`. A user who may not describe a topic may neither read nor write it.
const NO_OPERATION: i32 = 1;

/// An operation of an ACL, with Kafka's number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Operation {
    Read = 3,
    Write = 4,
    Delete = 6,
    Alter = 7,
}

/// The operations that the user may perform, as one bit for each (KIP-430).
#[derive(Debug, Default)]
pub(crate) struct Rights {
    cluster: i32,
    topics: HashMap<String, i32>,
}

impl Rights {
    /// `None` if the brokers have not told.
    pub(crate) fn on_cluster(&self, operation: Operation) -> Option<bool> {
        allows(self.cluster, operation)
    }

    /// `None` if the brokers have not told.
    pub(crate) fn on_topic(&self, topic: &str, operation: Operation) -> Option<bool> {
        allows(*self.topics.get(topic)?, operation)
    }
}

/// Other services than Kafka may leave the field at 0.
fn allows(bits: i32, operation: Operation) -> Option<bool> {
    (bits > 0).then_some(bits & (1 << operation as u8) != 0)
}

impl Cluster {
    /// The topics need not exist. This needs Kafka 2.3.
    pub(crate) fn rights(&self, topics: &[&str]) -> Result<Rights, ClientError> {
        let topic = |name: &&str| {
            MetadataRequestTopic::default().with_name(Some(StrBytes::from_string((*name).to_owned()).into()))
        };
        let request = MetadataRequest::default()
            .with_topics(Some(topics.iter().map(topic).collect()))
            .with_allow_auto_topic_creation(false)
            .with_include_cluster_authorized_operations(true)
            .with_include_topic_authorized_operations(true);
        let answer = self.repeat(self.deadline(), |attempt| self.ask_any(&request, &attempt.limit, Ok))?;
        let topics = answer.topics.into_iter().filter_map(|topic| {
            let bits =
                if is_denied(topic.error_code) { NO_OPERATION } else { topic.topic_authorized_operations };
            Some((topic.name?.to_string(), bits))
        });
        Ok(Rights { cluster: answer.cluster_authorized_operations, topics: topics.collect() })
    }

    /// Returns the groups on which the user lacks READ. Any broker checks that first for a heartbeat, and one without a member
    /// has no effect.
    pub(crate) fn unreadable_groups<'a>(&self, groups: &[&'a str]) -> Result<Vec<&'a str>, ClientError> {
        let request = |group: &&str| {
            HeartbeatRequest::default().with_group_id(StrBytes::from_string((*group).to_owned()).into())
        };
        let requests: Vec<_> = groups.iter().map(request).collect();
        let answers = self.repeat(self.deadline(), |attempt| {
            self.ask_all(attempt, controller(&attempt.metadata), &requests)
        })?;
        Ok(groups
            .iter()
            .zip(answers)
            .filter(|(_, answer)| is_denied(answer.error_code))
            .map(|(group, _)| *group)
            .collect())
    }

    /// Returns the groups on which the user lacks DESCRIBE. Any broker checks that, before it looks for a group.
    pub(crate) fn hidden_groups(&self, groups: &[&String]) -> Result<Vec<String>, ClientError> {
        let ids = groups.iter().map(|group| StrBytes::from_string((*group).clone()).into());
        let request = DescribeGroupsRequest::default().with_groups(ids.collect());
        self.repeat(self.deadline(), |attempt| {
            self.ask_any(&request, &attempt.limit, |answer| {
                let denied = answer.groups.iter().filter(|group| is_denied(group.error_code));
                Ok(denied.map(|group| group.group_id.to_string()).collect())
            })
        })
    }
}

pub(super) fn is_denied(code: i16) -> bool {
    check(code).is_err_and(|error| error.kind() == ErrorKind::NotAuthorized)
}
