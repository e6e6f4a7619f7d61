//! Commits offsets for a group without members, and finds commits that wait in transactions.

use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use kafka_protocol::messages::{OffsetCommitRequest, OffsetFetchRequest};
use kafka_protocol::protocol::StrBytes;

use super::api::Api;
use super::cluster::Cluster;
use super::error::{ClientError, ErrorCode, check};
use super::groups::{Group, id_lists};
use super::metadata::BrokerId;
use super::targets::{Parts, by_topic, missing_part};
use crate::units::{Offset, TopicPartition};

const UNSTABLE_OFFSET_COMMIT: ErrorCode = ErrorCode(88);

impl Cluster {
    /// Commits offsets as a client outside the group. The coordinator refuses that while the group has members. The results have the
    /// order of the offsets.
    pub(crate) fn commit(
        &self,
        coordinator: BrokerId,
        group: &str,
        offsets: &[(&TopicPartition, Offset)],
    ) -> Result<Vec<Result<(), ClientError>>, ClientError> {
        let parts = offsets.iter().map(|(name, offset)| {
            let part = OffsetCommitRequestPartition::default().with_partition_index(name.partition);
            (*name, part.with_committed_offset(offset.0))
        });
        let topic =
            |(name, parts)| OffsetCommitRequestTopic::default().with_name(name).with_partitions(parts);
        let request = OffsetCommitRequest::default()
            .with_group_id(StrBytes::from_string(group.to_owned()).into())
            .with_topics(by_topic(parts).into_iter().map(topic).collect());
        // A repetition commits the same offsets, so it does no harm.
        let answer = self.repeat(self.deadline(), |attempt| self.ask(attempt, coordinator, &request));
        let answer = answer.map_err(|error| error.in_request(OffsetCommitRequest::NAME, Some(&group)))?;
        let parts = Parts::new(answer.topics.iter().map(|topic| (&topic.name, &topic.partitions)), |part| {
            part.partition_index
        });
        Ok(offsets
            .iter()
            .map(|(name, _)| check(parts.get(name).ok_or_else(missing_part)?.error_code))
            .collect())
    }

    /// Returns the partitions for which a commit of each group waits in an open transaction. Brokers tell that only for partitions with
    /// an earlier commit, and here only from Kafka 3.0 on.
    pub(crate) fn pending_commits(
        &self,
        coordinator: BrokerId,
        groups: &[&Group],
    ) -> Vec<Result<Vec<TopicPartition>, ClientError>> {
        self.about_groups(OffsetFetchRequest::NAME, groups, |attempt, groups| {
            let whole = |id| OffsetFetchRequestGroup::default().with_group_id(id).with_topics(None);
            let request = |ids: Vec<_>| {
                OffsetFetchRequest::default()
                    .with_require_stable(true)
                    .with_groups(ids.into_iter().map(whole).collect())
            };
            let requests: Vec<_> = id_lists(groups).map(request).collect();
            let groups =
                self.ask_all(attempt, coordinator, &requests)?.into_iter().flat_map(|answer| answer.groups);
            let pending = groups.map(|group| {
                let unstable = group.topics.iter().flat_map(|topic| {
                    let parts =
                        topic.partitions.iter().filter(|part| part.error_code == UNSTABLE_OFFSET_COMMIT.0);
                    parts.map(|part| TopicPartition {
                        topic: topic.name.to_string(),
                        partition: part.partition_index,
                    })
                });
                (group.group_id.to_string(), check(group.error_code).map(|()| unstable.collect()))
            });
            Ok(pending.collect())
        })
    }
}
