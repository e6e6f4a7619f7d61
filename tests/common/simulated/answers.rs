//! The simulated brokers' answers to all requests but `Fetch` and `Produce`.

use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult,
};
use kafka_protocol::messages::list_offsets_request::ListOffsetsPartition;
use kafka_protocol::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::offset_for_leader_epoch_request::OffsetForLeaderPartition;
use kafka_protocol::messages::offset_for_leader_epoch_response::{
    EpochEndOffset, OffsetForLeaderTopicResult,
};
use kafka_protocol::messages::{
    ApiKey, ApiVersionsResponse, BrokerId, DescribeConfigsRequest, DescribeConfigsResponse,
    DescribeLogDirsResponse, ListOffsetsRequest, ListOffsetsResponse, MetadataRequest, MetadataResponse,
    OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse, TopicName,
};

use super::{BROKERS, Fault, State};
use crate::common::fake_broker::{metadata, versions};

pub(super) fn topic() -> TopicName {
    TopicName("t".into())
}

pub(super) fn api_versions(newest_fetch: i16) -> ApiVersionsResponse {
    versions(&[
        (ApiKey::Fetch, 12, newest_fetch),
        (ApiKey::ListOffsets, 7, 10),
        (ApiKey::Metadata, 10, 12),
        (ApiKey::ApiVersions, 0, 3),
        (ApiKey::OffsetForLeaderEpoch, 3, 4),
        (ApiKey::DescribeConfigs, 1, 4),
        (ApiKey::DescribeLogDirs, 3, 4),
        (ApiKey::InitProducerId, 0, 5),
        (ApiKey::Produce, 3, 12),
        (ApiKey::ListGroups, 0, 5),
        (ApiKey::DescribeGroups, 0, 5),
        (ApiKey::OffsetFetch, 2, 7),
    ])
}

pub(super) fn configs(
    request: &DescribeConfigsRequest,
    configs: &[(&str, String)],
) -> DescribeConfigsResponse {
    let error = if configs.is_empty() { ResponseError::TopicAuthorizationFailed.code() } else { 0 };
    let config = |(name, value): &(&str, String)| {
        DescribeConfigsResourceResult::default()
            .with_name((*name).to_owned().into())
            .with_value(Some(value.clone().into()))
            .with_config_source(1)
    };
    let results = request.resources.iter().map(|resource| {
        DescribeConfigsResult::default()
            .with_resource_type(resource.resource_type)
            .with_resource_name(resource.resource_name.clone())
            .with_error_code(error)
            .with_configs(configs.iter().map(config).collect())
    });
    DescribeConfigsResponse::default().with_results(results.collect())
}

pub(super) fn refused_log_dirs() -> DescribeLogDirsResponse {
    DescribeLogDirsResponse::default().with_error_code(ResponseError::ClusterAuthorizationFailed.code())
}

impl State {
    pub(super) fn metadata(&mut self, request: &MetadataRequest) -> MetadataResponse {
        let brokers: Vec<_> = (0..).zip(self.ports.iter().copied()).collect();
        let mut answer = metadata(&brokers, &[]).with_cluster_id(Some("simulated".into()));
        let names = request.topics.as_ref().map_or_else(
            || vec![Some(topic())],
            |topics| topics.iter().map(|requested| requested.name.clone()).collect(),
        );
        let described = names.into_iter().map(|name| match name == Some(topic()) {
            true => self.describe_topic(),
            false => MetadataResponseTopic::default()
                .with_name(name)
                .with_error_code(ResponseError::UnknownTopicOrPartition.code()),
        });
        answer.topics = described.collect();
        answer
    }

    fn describe_topic(&mut self) -> MetadataResponseTopic {
        let fault =
            self.take_fault(|fault| matches!(fault, Fault::OldMetadata | Fault::NoLeader).then_some(fault));
        let mut described = metadata(&[], &vec![0; self.logs.len()]).topics.remove(0);
        for (partition, log) in described.partitions.iter_mut().zip(&self.logs) {
            let (leader, epoch) =
                if fault == Some(Fault::OldMetadata) { log.former } else { (log.leader, log.epoch) };
            (partition.leader_id, partition.leader_epoch) = (BrokerId(leader as i32), epoch);
            partition.replica_nodes = (0..BROKERS as i32).map(BrokerId).collect();
            partition.isr_nodes = partition.replica_nodes.clone();
        }
        if fault == Some(Fault::NoLeader) {
            let partition = &mut described.partitions[self.numbers.below(self.logs.len())];
            (partition.leader_id, partition.error_code) =
                (BrokerId(-1), ResponseError::LeaderNotAvailable.code());
        }
        if self.hides_history {
            return described.with_name(Some(topic()));
        }
        described
            .with_name(Some(topic()))
            .with_topic_id("00000000-0000-0000-0000-000000000003".parse().unwrap())
    }

    pub(super) fn list_offsets(
        &mut self,
        broker: usize,
        request: &ListOffsetsRequest,
    ) -> ListOffsetsResponse {
        let requested: Vec<_> = request.topics.iter().flat_map(|topic| &topic.partitions).collect();
        let mut mentions = vec![0; self.logs.len()];
        requested.iter().for_each(|one| mentions[one.partition_index as usize] += 1);
        let partitions = requested.iter().map(|one| {
            let answer = ListOffsetsPartitionResponse::default().with_partition_index(one.partition_index);
            let found = match mentions[one.partition_index as usize] {
                1 => self.offset_of(broker, one, request),
                _ => Err(ResponseError::InvalidRequest.code()),
            };
            match found {
                Ok((offset, time, epoch)) => {
                    answer.with_offset(offset).with_timestamp(time).with_leader_epoch(epoch)
                }
                Err(code) => answer.with_error_code(code),
            }
        });
        let topic =
            ListOffsetsTopicResponse::default().with_name(topic()).with_partitions(partitions.collect());
        let throttle_ms = self.throttle(ApiKey::ListOffsets);
        ListOffsetsResponse::default().with_topics(vec![topic]).with_throttle_time_ms(throttle_ms)
    }

    fn offset_of(
        &mut self,
        broker: usize,
        one: &ListOffsetsPartition,
        request: &ListOffsetsRequest,
    ) -> Result<(i64, i64, i32), i16> {
        let log = self.log_for(ApiKey::ListOffsets, broker, one.partition_index, one.current_leader_epoch)?;
        let found = log.offset_at(one.timestamp);
        log.count_answer();
        let (mut offset, time, epoch) = found.map_err(|error| error.code())?;
        if one.timestamp == -1 {
            offset = log.open_from.filter(|_| request.isolation_level == 1).unwrap_or(offset);
            // A consumer has the id -1, and learns only the high watermark.
            if request.replica_id != BrokerId(-1) {
                self.writes.hides_unreplicated_end.map_or(Ok(()), Err)?;
                offset += self.writes.unreplicated(one.partition_index);
            }
            self.advance_held_batch(one.partition_index);
        }
        Ok((offset, time, epoch))
    }

    pub(super) fn ends_of_epochs(
        &mut self,
        broker: usize,
        request: &OffsetForLeaderEpochRequest,
    ) -> OffsetForLeaderEpochResponse {
        let requested = request.topics.iter().flat_map(|topic| &topic.partitions);
        let partitions = requested.map(|one| self.end_of_epoch(broker, one)).collect();
        let topic = OffsetForLeaderTopicResult::default().with_topic(topic()).with_partitions(partitions);
        let throttle_ms = self.throttle(ApiKey::OffsetForLeaderEpoch);
        OffsetForLeaderEpochResponse::default().with_topics(vec![topic]).with_throttle_time_ms(throttle_ms)
    }

    fn end_of_epoch(&mut self, broker: usize, one: &OffsetForLeaderPartition) -> EpochEndOffset {
        let answer = EpochEndOffset::default().with_partition(one.partition);
        match self.log_for(ApiKey::OffsetForLeaderEpoch, broker, one.partition, one.current_leader_epoch) {
            Ok(log) => {
                let (epoch, end) = log.end_of_epoch(one.leader_epoch).unwrap_or((-1, -1));
                answer.with_leader_epoch(epoch).with_end_offset(end)
            }
            Err(code) => answer.with_error_code(code),
        }
    }
}
