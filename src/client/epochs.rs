//! The offsets at which leader epochs ended (KIP-101).

use kafka_protocol::messages::OffsetForLeaderEpochRequest;
use kafka_protocol::messages::offset_for_leader_epoch_request::{
    OffsetForLeaderPartition, OffsetForLeaderTopic,
};

use super::api::Api;
use super::cluster::{Attempt, Cluster};
use super::error::{ClientError, ErrorKind};
use super::metadata::BrokerId;
use super::targets::{Parts, Target, by_topic, check_part, missing_part};
use crate::units::{LeaderEpoch, Offset, TopicPartition};

/// The end of the newest epoch in a leader's log that isn't newer than the requested one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct EpochEnd {
    pub(crate) epoch: LeaderEpoch,
    pub(crate) end: Offset,
}

/// `None` if the epoch hasn't begun.
type EpochAnswer = Result<Option<EpochEnd>, ClientError>;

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
        let found = self.repeat(self.deadline(), |attempt| {
            let (broker, target) = self.target(attempt, partition)?;
            self.ends_of_epochs_in(attempt, broker, &[(target, epoch)])?.pop().ok_or_else(missing_part)?
        });
        let found =
            found.map_err(|error| error.in_request(OffsetForLeaderEpochRequest::NAME, Some(partition)))?;
        Ok(found.map(|found| found.end))
    }

    /// Asks a leader once for the end of one epoch in each of these partitions.
    pub(crate) fn ends_of_epochs(
        &self,
        broker: BrokerId,
        wanted: &[(Target<'_>, LeaderEpoch)],
    ) -> Result<Vec<EpochAnswer>, ClientError> {
        self.once(None, |attempt| self.ends_of_epochs_in(attempt, broker, wanted))
    }

    fn ends_of_epochs_in(
        &self,
        attempt: &Attempt,
        broker: BrokerId,
        wanted: &[(Target<'_>, LeaderEpoch)],
    ) -> Result<Vec<EpochAnswer>, ClientError> {
        let parts = wanted.iter().map(|(target, epoch)| {
            let part = OffsetForLeaderPartition::default()
                .with_partition(target.partition.partition)
                .with_current_leader_epoch(target.epoch_number())
                .with_leader_epoch(epoch.0);
            (target.partition, part)
        });
        let topics = by_topic(parts).into_iter();
        let topics = topics
            .map(|(name, parts)| OffsetForLeaderTopic::default().with_topic(name).with_partitions(parts));
        let request = OffsetForLeaderEpochRequest::default()
            .with_replica_id(self.replica_id().into())
            .with_topics(topics.collect());
        let answer = self.ask(attempt, broker, &request)?;
        let parts = Parts::new(answer.topics.iter().map(|topic| (&topic.topic, &topic.partitions)), |part| {
            part.partition
        });
        let result = |(target, _): &(Target<'_>, LeaderEpoch)| {
            let part = parts.get(target.partition).ok_or_else(missing_part)?;
            check_part(
                part.error_code,
                OffsetForLeaderEpochRequest::NAME,
                target.partition,
                (attempt, broker),
            )?;
            let (epoch, end) = (LeaderEpoch(part.leader_epoch), Offset(part.end_offset));
            Ok((part.end_offset >= 0).then_some(EpochEnd { epoch, end }))
        };
        Ok(wanted.iter().map(result).collect())
    }
}
