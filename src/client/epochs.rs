//! The offsets at which leader epochs ended (KIP-101).

use kafka_protocol::messages::OffsetForLeaderEpochRequest;
use kafka_protocol::messages::offset_for_leader_epoch_request::{
    OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use kafka_protocol::protocol::StrBytes;

use super::cluster::Cluster;
use super::error::{ClientError, ErrorKind};
use super::groups::{check, unanswered};
use crate::units::{LeaderEpoch, Offset, TopicPartition};

impl Cluster {
    /// Returns the offset at which `epoch` ended, or the end of the log for the current epoch. `None` for a later one.
    ///
    /// # Errors
    /// Of the kind `Unsupported` before Kafka 2.3, and for a single replica: followers refuse the request.
    pub fn end_of_epoch(
        &self,
        partition: &TopicPartition,
        epoch: LeaderEpoch,
    ) -> Result<Option<Offset>, ClientError> {
        if self.settings().replica.is_some() {
            return Err(ClientError::new(ErrorKind::Unsupported, "only leaders report the ends of epochs"));
        }
        let end = self.repeat(self.deadline(), |attempt| {
            let (broker, current) = self.broker_to_read(attempt, partition)?;
            let wanted = OffsetForLeaderPartition::default()
                .with_partition(partition.partition)
                .with_current_leader_epoch(current)
                .with_leader_epoch(epoch.0);
            let topic = OffsetForLeaderTopic::default()
                .with_topic(StrBytes::from_string(partition.topic.clone()).into())
                .with_partitions(vec![wanted]);
            let request = OffsetForLeaderEpochRequest::default()
                .with_replica_id(self.replica_id().into())
                .with_topics(vec![topic]);
            let answer = self.ask(attempt, broker, &request)?;
            let one =
                answer.topics.into_iter().flat_map(|topic| topic.partitions).next().ok_or_else(unanswered)?;
            check(one.error_code)?;
            Ok((one.end_offset >= 0).then_some(Offset(one.end_offset)))
        });
        end.map_err(|error| error.in_request("OffsetForLeaderEpoch", Some(partition)))
    }
}
