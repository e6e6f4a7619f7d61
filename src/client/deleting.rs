//! Moves the start of partitions (KIP-107).

use std::collections::BTreeMap;

use kafka_protocol::messages::DeleteRecordsRequest;
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};

use super::api::Api;
use super::cluster::{Attempt, Cluster};
use super::error::ClientError;
use super::metadata::BrokerId;
use super::targets::{Parts, by_topic, check_part, missing_part};
use crate::units::{Offset, TopicPartition};

impl Cluster {
    /// Deletes the records before each offset, which must not be negative: to a broker, -1 means all records.
    pub(crate) fn delete_records(&self, starts: &[(TopicPartition, Offset)]) -> Result<(), ClientError> {
        self.repeat(self.deadline(), |attempt| {
            let mut by_leader = BTreeMap::<_, Vec<_>>::new();
            for start in starts {
                by_leader.entry(attempt.leader(&start.0)?.1).or_default().push(start);
            }
            by_leader.into_iter().try_for_each(|(leader, own)| self.delete_at(attempt, leader, &own))
        })
    }

    /// Fails if the brokers don't have the request. It deletes nothing.
    pub(crate) fn check_deleting(&self) -> Result<(), ClientError> {
        self.repeat(self.deadline(), |attempt| {
            self.ask_any(&DeleteRecordsRequest::default(), &attempt.limit, |_| Ok(()))
        })
    }

    fn delete_at(
        &self,
        attempt: &Attempt,
        leader: BrokerId,
        starts: &[&(TopicPartition, Offset)],
    ) -> Result<(), ClientError> {
        let parts = starts.iter().map(|(name, start)| {
            (
                name,
                DeleteRecordsPartition::default().with_partition_index(name.partition).with_offset(start.0),
            )
        });
        let topic = |(name, parts)| DeleteRecordsTopic::default().with_name(name).with_partitions(parts);
        let request = DeleteRecordsRequest::default()
            .with_topics(by_topic(parts).into_iter().map(topic).collect())
            .with_timeout_ms(self.timeout().as_millis().try_into().unwrap_or(i32::MAX));
        let answer = self.ask(attempt, leader, &request)?;
        let parts = Parts::new(answer.topics.iter().map(|topic| (&topic.name, &topic.partitions)), |part| {
            part.partition_index
        });
        starts.iter().try_for_each(|(name, _)| {
            let code = parts.get(name).ok_or_else(missing_part)?.error_code;
            check_part(code, DeleteRecordsRequest::NAME, name, (attempt, leader))
        })
    }
}
