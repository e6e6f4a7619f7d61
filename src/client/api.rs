//! The requests that the client sends.
//!
//! A request is sent in the newest version that both sides know. The lowest version of each is one that brokers
//! 0.11 know and 4.x still accept (KIP-896).

use std::ops::RangeInclusive;

use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::{
    ApiVersionsRequest, ApiVersionsResponse, ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse,
    CreateAclsRequest, CreateAclsResponse, CreatePartitionsRequest, CreatePartitionsResponse,
    CreateTopicsRequest, CreateTopicsResponse, DeleteRecordsRequest, DeleteRecordsResponse,
    DescribeAclsRequest, DescribeAclsResponse, DescribeConfigsRequest, DescribeConfigsResponse,
    DescribeGroupsRequest, DescribeGroupsResponse, DescribeLogDirsRequest, DescribeLogDirsResponse,
    DescribeProducersRequest, DescribeProducersResponse, DescribeTransactionsRequest,
    DescribeTransactionsResponse, FetchRequest, FetchResponse, FindCoordinatorRequest,
    FindCoordinatorResponse, HeartbeatRequest, HeartbeatResponse, IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse, InitProducerIdRequest, InitProducerIdResponse, ListGroupsRequest,
    ListGroupsResponse, ListOffsetsRequest, ListOffsetsResponse, ListTransactionsRequest,
    ListTransactionsResponse, MetadataRequest, MetadataResponse, OffsetCommitRequest, OffsetCommitResponse,
    OffsetFetchRequest, OffsetFetchResponse, OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse,
    ProduceRequest, ProduceResponse, SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest,
    SaslHandshakeResponse, ShareGroupDescribeRequest, ShareGroupDescribeResponse,
};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion};

/// A request with its answer.
pub(super) trait Api: Encodable + HeaderVersion {
    type Answer: Decodable + HeaderVersion;
    const NAME: &'static str;
    const KEY: i16;
    const OLDEST: i16;
    const NEWEST: i16;
    /// The first version after whose answer the client has to wait (KIP-219). In older ones the broker delays
    /// the answer itself.
    const THROTTLED_FROM: i16 = i16::MAX;

    /// The versions that can say what this request asks for.
    fn versions(&self) -> RangeInclusive<i16> {
        Self::OLDEST..=Self::NEWEST
    }

    /// The probable size of the answer, if a connection queues requests by that and not by their own size.
    fn answer_len(&self) -> Option<usize> {
        None
    }

    /// The id of the cluster, if the answer has it.
    fn cluster_id(_: &Self::Answer) -> Option<&str> {
        None
    }

    /// How long the broker will read no further request from this connection.
    fn throttle_ms(_: &Self::Answer) -> i32 {
        0
    }
}

macro_rules! apis {
    ($($request:ident => $answer:ident: $name:literal, $key:literal, $versions:expr $(, $throttled_from:literal)? $(, versions by $narrowed:ident)? $(, cluster in $id:ident)? $(, answer by $sized:ident)?;)*) => {$(
        impl Api for $request {
            type Answer = $answer;
            const NAME: &'static str = $name;
            const KEY: i16 = $key;
            const OLDEST: i16 = *$versions.start();
            const NEWEST: i16 = *$versions.end();

            $(fn versions(&self) -> RangeInclusive<i16> {
                $narrowed(self)
            })?

            $(fn answer_len(&self) -> Option<usize> {
                Some($sized(self))
            })?

            $(fn cluster_id(answer: &$answer) -> Option<&str> {
                answer.$id.as_deref()
            })?

            $(const THROTTLED_FROM: i16 = $throttled_from;

            fn throttle_ms(answer: &$answer) -> i32 {
                answer.throttle_time_ms
            })?
        }
    )*};
}

// Name, key, versions, and the first version after which the client waits.
apis! {
    // 12 is the last version that names topics; later ones have ids. The same holds for `Fetch`.
    ProduceRequest => ProduceResponse: "Produce", 0, 3..=12, 6, answer by produce_answer_len;
    FetchRequest => FetchResponse: "Fetch", 1, 4..=12, 8;
    ListOffsetsRequest => ListOffsetsResponse: "ListOffsets", 2, 1..=10, 3, versions by list_offsets_versions;
    // In versions before 4, asking for a topic may create it.
    MetadataRequest => MetadataResponse: "Metadata", 3, 4..=12, 6, versions by metadata_versions, cluster in cluster_id;
    OffsetCommitRequest => OffsetCommitResponse: "OffsetCommit", 8, 2..=9, 4;
    OffsetFetchRequest => OffsetFetchResponse: "OffsetFetch", 9, 2..=8, 4, versions by offset_fetch_versions;
    FindCoordinatorRequest => FindCoordinatorResponse: "FindCoordinator", 10, 1..=3, 2;
    HeartbeatRequest => HeartbeatResponse: "Heartbeat", 12, 0..=4, 2;
    DescribeGroupsRequest => DescribeGroupsResponse: "DescribeGroups", 15, 0..=6, 2;
    ListGroupsRequest => ListGroupsResponse: "ListGroups", 16, 0..=5, 2;
    ApiVersionsRequest => ApiVersionsResponse: "ApiVersions", 18, 0..=3, 2;
    CreateTopicsRequest => CreateTopicsResponse: "CreateTopics", 19, 2..=7, 3, versions by create_topics_versions;
    DeleteRecordsRequest => DeleteRecordsResponse: "DeleteRecords", 21, 0..=2, 1;
    InitProducerIdRequest => InitProducerIdResponse: "InitProducerId", 22, 0..=5, 1;
    // Before version 3 only brokers may send it.
    OffsetForLeaderEpochRequest => OffsetForLeaderEpochResponse: "OffsetForLeaderEpoch", 23, 3..=4, 2;
    DescribeAclsRequest => DescribeAclsResponse: "DescribeAcls", 29, 1..=3, 1;
    CreateAclsRequest => CreateAclsResponse: "CreateAcls", 30, 1..=3, 1;
    DescribeConfigsRequest => DescribeConfigsResponse: "DescribeConfigs", 32, 1..=4, 2;
    DescribeLogDirsRequest => DescribeLogDirsResponse: "DescribeLogDirs", 35, 1..=4, 1;
    CreatePartitionsRequest => CreatePartitionsResponse: "CreatePartitions", 37, 0..=3, 1;
    IncrementalAlterConfigsRequest => IncrementalAlterConfigsResponse: "IncrementalAlterConfigs", 44, 0..=1, 0;
    DescribeProducersRequest => DescribeProducersResponse: "DescribeProducers", 61, 0..=0, 0;
    DescribeTransactionsRequest => DescribeTransactionsResponse: "DescribeTransactions", 65, 0..=0, 0;
    ListTransactionsRequest => ListTransactionsResponse: "ListTransactions", 66, 0..=2, 0;
    ConsumerGroupDescribeRequest => ConsumerGroupDescribeResponse: "ConsumerGroupDescribe", 69, 0..=1, 0;
    ShareGroupDescribeRequest => ShareGroupDescribeResponse: "ShareGroupDescribe", 77, 1..=1, 0;
    // Brokers don't throttle these two. After version 0 of the handshake, the mechanism's messages would have no request.
    SaslHandshakeRequest => SaslHandshakeResponse: "SaslHandshake", 17, 1..=1;
    SaslAuthenticateRequest => SaslAuthenticateResponse: "SaslAuthenticate", 36, 0..=2;
}

/// `ListOffsets` asks for the record with the largest timestamp by this number (KIP-734).
pub(super) const MAX_TIMESTAMP: i64 = -3;

/// Whether requests of this API change the cluster.
pub(super) const fn writes(api_key: i16) -> bool {
    matches!(
        api_key,
        ProduceRequest::KEY
            | CreateAclsRequest::KEY
            | CreateTopicsRequest::KEY
            | DeleteRecordsRequest::KEY
            | InitProducerIdRequest::KEY
            | OffsetCommitRequest::KEY
            | CreatePartitionsRequest::KEY
            | IncrementalAlterConfigsRequest::KEY
    )
}

/// Has room for the message of an error in each partition.
fn produce_answer_len(request: &ProduceRequest) -> usize {
    request.topic_data.iter().map(|topic| 32 + topic.name.len() + 128 * topic.partition_data.len()).sum()
}

/// Only these versions tell the user's rights on the cluster.
fn metadata_versions(request: &MetadataRequest) -> RangeInclusive<i16> {
    if request.include_cluster_authorized_operations {
        8..=10
    } else {
        MetadataRequest::OLDEST..=MetadataRequest::NEWEST
    }
}

fn list_offsets_versions(request: &ListOffsetsRequest) -> RangeInclusive<i16> {
    let mut partitions = request.topics.iter().flat_map(|topic| &topic.partitions);
    let oldest = match partitions.any(|partition| partition.timestamp == MAX_TIMESTAMP) {
        true => 7,
        false if request.isolation_level != 0 => 2,
        false => 1,
    };
    oldest..=ListOffsetsRequest::NEWEST
}

/// Version 8 has another form, for many groups at once.
fn offset_fetch_versions(request: &OffsetFetchRequest) -> RangeInclusive<i16> {
    if request.groups.is_empty() { OffsetFetchRequest::OLDEST..=7 } else { 8..=OffsetFetchRequest::NEWEST }
}

/// Before version 4 the broker has no defaults for partitions and replicas.
fn create_topics_versions(request: &CreateTopicsRequest) -> RangeInclusive<i16> {
    let has_defaults = |topic: &CreatableTopic| topic.num_partitions < 0 || topic.replication_factor < 0;
    let oldest = if request.topics.iter().any(has_defaults) { 4 } else { 2 };
    oldest..=CreateTopicsRequest::NEWEST
}
