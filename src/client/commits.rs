//! Commits offsets for a group without members, and finds commits that wait in transactions.

use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use kafka_protocol::messages::{FindCoordinatorRequest, OffsetCommitRequest, OffsetFetchRequest};
use kafka_protocol::protocol::StrBytes;

use super::api::Api;
use super::cluster::{Attempt, Cluster};
use super::error::{ClientError, ErrorCode, check};
use super::groups::{Committed, Group, id_lists};
use super::metadata::BrokerId;
use super::targets::{Parts, by_topic, missing_part};
use crate::units::{Offset, TopicPartition};

const COORDINATOR_LOAD_IN_PROGRESS: ErrorCode = ErrorCode(14);
const UNSTABLE_OFFSET_COMMIT: ErrorCode = ErrorCode(88);

impl Cluster {
    /// Commits offsets as a client outside the group. The coordinator refuses that while the group has members. The results have the
    /// order of the offsets.
    ///
    /// No leader epoch is sent: with one that the topic hasn't reached, Java's consumer would wait for ever. Without a `coordinator`
    /// it is looked up, which creates `__consumer_offsets` in a new cluster.
    pub(crate) fn commit(
        &self,
        mut coordinator: Option<BrokerId>,
        group: &str,
        offsets: &[(&TopicPartition, Offset, &str)],
    ) -> Result<Vec<Result<(), ClientError>>, ClientError> {
        let parts = offsets.iter().map(|(name, offset, metadata)| {
            let part = OffsetCommitRequestPartition::default().with_partition_index(name.partition);
            (
                *name,
                part.with_committed_offset(offset.0)
                    .with_committed_metadata(Some((*metadata).to_owned().into())),
            )
        });
        let topic =
            |(name, parts)| OffsetCommitRequestTopic::default().with_name(name).with_partitions(parts);
        let request = OffsetCommitRequest::default()
            .with_group_id(StrBytes::from_string(group.to_owned()).into())
            .with_topics(by_topic(parts).into_iter().map(topic).collect());
        // A repetition commits the same offsets, so it does no harm.
        let mut results = Vec::new();
        let ended = self.repeat(self.deadline(), |attempt| {
            results.clear();
            let broker = coordinator.take().map_or_else(|| self.find_coordinator(attempt, group), Ok)?;
            let answer = self.ask(attempt, broker, &request)?;
            let topics = answer.topics.iter().map(|topic| (&topic.name, &topic.partitions));
            let parts = Parts::new(topics, |part| part.partition_index);
            results.extend(
                offsets.iter().map(|(name, ..)| check(parts.get(name).ok_or_else(missing_part)?.error_code)),
            );
            // A coordinator that is loading is still the right one.
            let is_loading = |error: &ClientError| error.code() == Some(COORDINATOR_LOAD_IN_PROGRESS);
            coordinator =
                results.iter().any(|result| result.as_ref().is_err_and(is_loading)).then_some(broker);
            results
                .iter()
                .find(|result| result.as_ref().is_err_and(ClientError::is_passing))
                .cloned()
                .unwrap_or(Ok(()))
        });
        match ended {
            Err(error) if results.is_empty() => {
                Err(error.in_request(OffsetCommitRequest::NAME, Some(&group)))
            }
            _ => Ok(results),
        }
    }

    /// Returns the offsets of a group that no broker lists. It has none if it doesn't exist.
    ///
    /// The request creates `__consumer_offsets` in a cluster without groups.
    pub(crate) fn committed_by_name(&self, name: &str) -> Result<Vec<Committed>, ClientError> {
        let coordinator = self.repeat(self.deadline(), |attempt| self.find_coordinator(attempt, name))?;
        let group = Group { name: name.to_owned(), kind: String::new(), state: String::new(), coordinator };
        match self.committed(&group) {
            Err(error) if error.code() == Some(ErrorCode::GROUP_ID_NOT_FOUND) => Ok(Vec::new()),
            committed => committed,
        }
    }

    fn find_coordinator(&self, attempt: &Attempt, group: &str) -> Result<BrokerId, ClientError> {
        let request = FindCoordinatorRequest::default().with_key(group.to_owned().into());
        self.ask_any(&request, &attempt.limit, |answer| check(answer.error_code).map(|()| answer.node_id.0))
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
