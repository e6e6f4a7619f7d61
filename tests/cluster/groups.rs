//! How many requests the groups of a live cluster take.

use kafka_protocol::messages::describe_groups_response::DescribedGroup;
use kafka_protocol::messages::list_groups_response::ListedGroup;
use kafka_protocol::messages::offset_fetch_response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponsePartitions,
    OffsetFetchResponseTopic, OffsetFetchResponseTopics,
};
use kafka_protocol::messages::{
    ApiKey, DescribeGroupsRequest, DescribeGroupsResponse, GroupId, ListGroupsResponse, OffsetFetchRequest,
    OffsetFetchResponse, TopicName,
};
use kafka_protocol::protocol::StrBytes;

use crate::common::fake_broker::{FakeBroker, Received, metadata, versions};
use crate::common::mounted::topicfs;
use crate::common::shown;

const GROUPS: i64 = 1000;
const COORDINATOR_LOAD_IN_PROGRESS: i16 = 14;

/// Coordinates the groups `0` to `999`. Each has committed its number for `orders-0`.
fn coordinator(offset_fetch_version: i16) -> FakeBroker {
    FakeBroker::start(move |request| match request.api {
        ApiKey::ApiVersions => request.answer(&versions(&[
            (ApiKey::Metadata, 0, 12),
            (ApiKey::ListGroups, 0, 5),
            (ApiKey::DescribeGroups, 0, 6),
            (ApiKey::OffsetFetch, 1, offset_fetch_version),
        ])),
        ApiKey::Metadata => {
            let mut answer = metadata(&[(1, request.port)], &[1]);
            answer
                .topics
                .push(answer.topics[0].clone().with_name(Some(TopicName("__consumer_offsets".into()))));
            request.answer(&answer)
        }
        ApiKey::ListGroups => {
            let listed = ListedGroup::default().with_group_state("Empty".into());
            let ids = (0..GROUPS).map(|number| StrBytes::from_string(number.to_string()).into());
            let groups = ids.map(|id| listed.clone().with_group_id(id)).collect();
            request.answer(&ListGroupsResponse::default().with_groups(groups))
        }
        ApiKey::DescribeGroups => request.answer(&described(request)),
        _ => request.answer(&committed(&request.decode())),
    })
}

/// The first group that is asked about is not loaded yet.
fn described(request: &Received) -> DescribeGroupsResponse {
    let ids = request.decode::<DescribeGroupsRequest>().groups.into_iter();
    let mut groups: Vec<_> = ids.map(|id| DescribedGroup::default().with_group_id(id)).collect();
    if request.earlier == 0 {
        groups[0].error_code = COORDINATOR_LOAD_IN_PROGRESS;
    }
    DescribeGroupsResponse::default().with_groups(groups)
}

fn committed(request: &OffsetFetchRequest) -> OffsetFetchResponse {
    let (orders, offset) = (|| TopicName("orders".into()), |id: &GroupId| id.parse().unwrap());
    if request.groups.is_empty() {
        let partition =
            OffsetFetchResponsePartition::default().with_committed_offset(offset(&request.group_id));
        let topic = OffsetFetchResponseTopic::default().with_name(orders()).with_partitions(vec![partition]);
        return OffsetFetchResponse::default().with_topics(vec![topic]);
    }
    // A broker may answer in any order.
    let groups = request.groups.iter().rev().map(|group| {
        let partition =
            OffsetFetchResponsePartitions::default().with_committed_offset(offset(&group.group_id));
        let topic = OffsetFetchResponseTopics::default().with_name(orders()).with_partitions(vec![partition]);
        OffsetFetchResponseGroup::default().with_group_id(group.group_id.clone()).with_topics(vec![topic])
    });
    OffsetFetchResponse::default().with_groups(groups.collect())
}

fn requests(broker: &FakeBroker) -> [usize; 3] {
    [ApiKey::ListGroups, ApiKey::DescribeGroups, ApiKey::OffsetFetch].map(|api| broker.count(api))
}

#[test]
fn all_groups_take_a_few_requests_or_share_a_connection() {
    for (version, offset_fetches) in [(9, 4), (7, 1000)] {
        let broker = coordinator(version);
        let output = topicfs().args(["groups", &format!("kafka://{}", broker.address)]).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        let text = String::from_utf8(output.stdout).unwrap();
        let rows = text.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
        let rows: Vec<_> = rows.filter(|row| row.get(1) == Some(&"orders")).collect();
        assert_eq!(rows.len(), 1000);
        assert!(rows.iter().all(|row| row[0] == row[3]), "{text}");
        assert_eq!(requests(&broker), [1, 5, offset_fetches]);
        assert_eq!(broker.count(ApiKey::ApiVersions), 1);
    }
}

#[test]
fn one_group_is_described_alone() {
    let broker = coordinator(9);
    let source = format!("kafka://{}", broker.address);
    let output = topicfs().args(["groups", &source, "777"]).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    assert_eq!(String::from_utf8(output.stdout).unwrap().matches("777").count(), 2);
    assert_eq!(requests(&broker), [1, 2, 1]);

    let offsets = shown::read(&shown::open_default(&source), "groups/777/offsets.tsv");
    assert!(offsets.starts_with(b"orders\t0\t777\t"), "{}", String::from_utf8_lossy(&offsets));
    assert_eq!(requests(&broker), [3, 3, 2]);
}
