//! Requests about many partitions of one broker.

use std::collections::HashMap;

use kafka_protocol::messages::TopicName;
use kafka_protocol::protocol::StrBytes;

use super::cluster::{Attempt, Cluster};
use super::error::{ClientError, ErrorCode, ErrorKind};
use super::metadata::BrokerId;
use crate::units::{LeaderEpoch, Offset, PartitionId, TopicPartition};

/// A partition in a request.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Target<'a> {
    pub(crate) partition: &'a TopicPartition,
    /// The broker refuses the request if it has another leader epoch. With `None` it accepts any.
    pub(crate) epoch: Option<LeaderEpoch>,
}

impl Target<'_> {
    pub(super) fn epoch_number(&self) -> i32 {
        self.epoch.map_or(-1, |epoch| epoch.0)
    }
}

/// Where to fetch in one partition.
#[derive(Debug, Clone, Copy)]
pub(crate) struct FetchPosition<'a> {
    pub(crate) target: Target<'a>,
    pub(crate) from: Offset,
    /// Only the first batch of the whole answer may be larger.
    pub(crate) max_bytes: i32,
}

impl Cluster {
    /// Returns the broker that serves reads of a partition, and the partition as a request names it.
    pub(super) fn target<'a>(
        &self,
        attempt: &Attempt,
        partition: &'a TopicPartition,
    ) -> Result<(BrokerId, Target<'a>), ClientError> {
        let (broker, epoch) = self.broker_to_read(attempt, partition)?;
        Ok((broker, Target { partition, epoch: (epoch >= 0).then_some(LeaderEpoch(epoch)) }))
    }
}

/// Groups the parts of a request by topic, and keeps their order.
pub(super) fn by_topic<'a, P>(
    parts: impl Iterator<Item = (&'a TopicPartition, P)>,
) -> Vec<(TopicName, Vec<P>)> {
    let mut topics: Vec<(TopicName, Vec<P>)> = Vec::new();
    for (partition, part) in parts {
        match topics.last_mut().filter(|(name, _)| name.as_str() == partition.topic) {
            Some((_, parts)) => parts.push(part),
            None => topics.push((TopicName(StrBytes::from_string(partition.topic.clone())), vec![part])),
        }
    }
    topics
}

/// Lists the partitions of an answer that groups their numbers by topic.
pub(super) fn partitions<'a>(
    topics: impl Iterator<Item = (&'a StrBytes, &'a Vec<PartitionId>)>,
) -> Vec<TopicPartition> {
    let one = |topic: &StrBytes, partition| TopicPartition { topic: topic.to_string(), partition };
    topics.flat_map(|(topic, numbers)| numbers.iter().map(move |number| one(topic, *number))).collect()
}

/// The parts of an answer, by partition.
pub(super) struct Parts<'a, P>(HashMap<(&'a str, PartitionId), &'a P>);

impl<'a, P> Parts<'a, P> {
    pub(super) fn new(
        topics: impl Iterator<Item = (&'a TopicName, &'a Vec<P>)>,
        id: fn(&P) -> PartitionId,
    ) -> Self {
        let parts =
            topics.flat_map(|(name, parts)| parts.iter().map(move |part| ((name.as_str(), id(part)), part)));
        Self(parts.collect())
    }

    pub(super) fn get(&self, partition: &TopicPartition) -> Option<&'a P> {
        let parts: &HashMap<(&str, PartitionId), &'a P> = &self.0;
        parts.get(&(partition.topic.as_str(), partition.partition)).copied()
    }
}

/// Turns the error code of one partition in an answer into an error that names broker, request and partition.
pub(super) fn check_part(
    code: i16,
    api: &str,
    partition: &TopicPartition,
    (attempt, broker): (&Attempt, BrokerId),
) -> Result<(), ClientError> {
    let Some(code) = ErrorCode::of(code) else { return Ok(()) };
    let error = ClientError::of_code(code).in_request(api, Some(partition));
    Err(match attempt.metadata.broker(broker) {
        Some(broker) => error.at_broker(&broker.address()),
        None => error,
    })
}

pub(super) fn missing_part() -> ClientError {
    ClientError::new(ErrorKind::Other, "the answer doesn't contain the partition")
}
