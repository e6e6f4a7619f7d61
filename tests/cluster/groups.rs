//! How many requests the groups of a live cluster take, and answers that a real broker gives only now and then.

use kafka_protocol::messages::describe_groups_response::DescribedGroup;
use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use kafka_protocol::messages::list_groups_response::ListedGroup;
use kafka_protocol::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use kafka_protocol::messages::offset_fetch_response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponsePartitions,
    OffsetFetchResponseTopic, OffsetFetchResponseTopics,
};
use kafka_protocol::messages::{
    ApiKey, DescribeGroupsRequest, DescribeGroupsResponse, FetchResponse, GroupId, ListGroupsResponse,
    ListOffsetsRequest, ListOffsetsResponse, OffsetFetchRequest, OffsetFetchResponse, TopicName,
};
use kafka_protocol::protocol::StrBytes;
use kafka_protocol::records::Compression;

use crate::common::batches::{self, Plan};
use crate::common::fake_broker::{FakeBroker, Received, metadata, versions};
use crate::common::mounted::topicfs;
use crate::common::shown::{self, ShownRecord};

const GROUPS: i64 = 1000;
const NOT_LEADER_OR_FOLLOWER: i16 = 6;
const COORDINATOR_LOAD_IN_PROGRESS: i16 = 14;

/// Coordinates the groups `0` to `999`. Each has committed its number for `orders-0`.
fn coordinator(offset_fetch_version: i16) -> FakeBroker {
    coordinator_and_leader(offset_fetch_version, 0)
}

/// Also has a record for each group in `orders-0`, after it has refused some fetches.
fn coordinator_and_leader(offset_fetch_version: i16, refusals: usize) -> FakeBroker {
    FakeBroker::start(move |request| match request.api {
        ApiKey::ApiVersions => request.answer(&versions(&[
            (ApiKey::Metadata, 0, 12),
            (ApiKey::ListGroups, 0, 5),
            (ApiKey::DescribeGroups, 0, 6),
            (ApiKey::OffsetFetch, 1, offset_fetch_version),
            (ApiKey::ListOffsets, 1, 10),
            (ApiKey::Fetch, 4, 12),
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
        ApiKey::ListOffsets => request.answer(&log_ends(&request.decode())),
        ApiKey::Fetch => request.answer(&fetched(request.earlier < refusals)),
        _ => request.answer(&committed(&request.decode())),
    })
}

fn log_ends(request: &ListOffsetsRequest) -> ListOffsetsResponse {
    let wants_end = request.topics[0].partitions[0].timestamp == -1;
    let partition = ListOffsetsPartitionResponse::default().with_offset(if wants_end { GROUPS } else { 0 });
    let topic = ListOffsetsTopicResponse::default().with_name(TopicName("orders".into()));
    ListOffsetsResponse::default().with_topics(vec![topic.with_partitions(vec![partition])])
}

fn fetched(is_refused: bool) -> FetchResponse {
    let records = (0..GROUPS).map(|offset| ShownRecord::new(offset, offset, "order")).collect();
    let batch = batches::encode(&Plan::of(records, Compression::None)).remove(0).bytes;
    let partition = match is_refused {
        true => PartitionData::default().with_error_code(NOT_LEADER_OR_FOLLOWER),
        false => PartitionData::default().with_high_watermark(GROUPS).with_records(Some(batch.into())),
    };
    let topic = FetchableTopicResponse::default().with_topic(TopicName("orders".into()));
    FetchResponse::default().with_responses(vec![topic.with_partitions(vec![partition])])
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
        // One description asks whether the user may see all groups.
        assert_eq!(requests(&broker), [1, 6, offset_fetches]);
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

#[test]
fn the_summary_waits_for_a_new_leader_once_for_all_groups() {
    let summary = |refusals, timeout| {
        let broker = coordinator_and_leader(9, refusals);
        let source = format!("kafka://{}", broker.address);
        let output = topicfs().args(["groups", &source, "--summary", "-o", timeout]).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        let [text, said] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        (text, said, broker.count(ApiKey::Fetch))
    };
    let (text, said, fetches) = summary(5, "cluster_timeout=2m");
    assert_eq!((text.matches("orders/0/by-offset/").count(), &*said, fetches), (1000, "", 6));
    let (text, said, fetches) = summary(usize::MAX, "cluster_timeout=3s");
    assert_eq!(text.matches("unknown in 1 partition").count(), 1000);
    assert!(said.contains("orders/0 is unknown: ") && said.contains("NOT_LEADER_OR_FOLLOWER"), "{said}");
    assert!(fetches < 20, "{fetches}");
}

#[test]
fn a_group_that_two_brokers_list_is_shown_once_without_a_warning() {
    const NOT_COORDINATOR: i16 = 16;
    let start = |other: Option<i32>| {
        FakeBroker::start(move |request| match request.api {
            ApiKey::ApiVersions => request.answer(&versions(&[
                (ApiKey::Metadata, 0, 12),
                (ApiKey::ListGroups, 0, 5),
                (ApiKey::DescribeGroups, 0, 6),
                (ApiKey::OffsetFetch, 1, 9),
            ])),
            ApiKey::Metadata => {
                let mut answer = metadata(&[(1, request.port), (2, other.unwrap_or(request.port))], &[1]);
                answer
                    .topics
                    .push(answer.topics[0].clone().with_name(Some(TopicName("__consumer_offsets".into()))));
                request.answer(&answer)
            }
            ApiKey::ListGroups => {
                let listed = ListedGroup::default()
                    .with_group_id(GroupId("5".into()))
                    .with_group_state("Empty".into());
                request.answer(&ListGroupsResponse::default().with_groups(vec![listed]))
            }
            ApiKey::DescribeGroups => {
                let group = DescribedGroup::default().with_group_id(GroupId("5".into()));
                let group = group.with_error_code(if other.is_some() { 0 } else { NOT_COORDINATOR });
                request.answer(&DescribeGroupsResponse::default().with_groups(vec![group]))
            }
            _ => request.answer(&committed(&request.decode())),
        })
    };
    let former = start(None);
    let current = start(Some(former.port()));
    let output =
        topicfs().args(["cat", &format!("kafka://{}", current.address), "groups.tsv"]).output().unwrap();
    assert_eq!(
        (&*output.stdout, &*output.stderr),
        (&b"5\tClassic\tEmpty\t0\t1\t-\t-\n"[..], &b""[..]),
        "{output:?}"
    );
    assert_eq!((former.count(ApiKey::ListGroups), former.count(ApiKey::DescribeGroups)), (1, 0));
}

#[test]
fn a_transaction_whose_coordinator_answers_with_an_error_is_unknown() {
    use kafka_protocol::messages::{self as m, describe_producers_response as producers};
    for (error_code, expected) in [(COORDINATOR_LOAD_IN_PROGRESS, "t -,t -,"), (0, "t no,t yes,")] {
        let broker = FakeBroker::start(move |request| match request.api {
            ApiKey::ApiVersions => request.answer(&versions(&[
                (ApiKey::Metadata, 0, 12),
                (ApiKey::ListTransactions, 0, 0),
                (ApiKey::DescribeTransactions, 0, 0),
                (ApiKey::DescribeProducers, 0, 0),
            ])),
            ApiKey::Metadata => request.answer(&metadata(&[(1, request.port)], &[1])),
            ApiKey::ListTransactions => {
                let listed =
                    m::list_transactions_response::TransactionState::default().with_producer_id(7.into());
                let listed = listed.with_transactional_id(m::TransactionalId("t".into()));
                request.answer(&m::ListTransactionsResponse::default().with_transaction_states(vec![listed]))
            }
            ApiKey::DescribeTransactions => {
                let one =
                    m::describe_transactions_response::TransactionState::default().with_producer_id(7.into());
                let one =
                    one.with_transactional_id(m::TransactionalId("t".into())).with_error_code(error_code);
                request.answer(&m::DescribeTransactionsResponse::default().with_transaction_states(vec![one]))
            }
            _ => {
                let open =
                    producers::ProducerState::default().with_producer_id(7.into()).with_last_timestamp(1);
                let partition = producers::PartitionResponse::default()
                    .with_active_producers(vec![open.with_current_txn_start_offset(0)]);
                let topic = producers::TopicResponse::default()
                    .with_name(TopicName("orders".into()))
                    .with_partitions(vec![partition]);
                request.answer(&m::DescribeProducersResponse::default().with_topics(vec![topic]))
            }
        });
        let text =
            shown::text(&shown::open_default(format!("kafka://{}", broker.address)), "transactions.tsv");
        let verdict = |line: &str| [0, 7].map(|column| line.split('\t').nth(column).unwrap()).join(" ") + ",";
        assert_eq!(text.lines().map(verdict).collect::<String>(), expected, "{text}");
    }
}
