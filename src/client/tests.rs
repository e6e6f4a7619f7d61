//! What the client does when a broker fails, hangs, throttles or hands a partition over.

mod answers;
mod connections;

use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use bytes::Bytes;
use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use kafka_protocol::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use kafka_protocol::messages::{
    ApiKey, FetchRequest, FetchResponse, ListOffsetsRequest, ListOffsetsResponse, SaslAuthenticateResponse,
    SaslHandshakeResponse,
};

use super::fake_broker::{FakeBroker, Received, Reply, all_versions, metadata, versions};
use super::*;
use crate::units::{Offset, TopicPartition};

fn orders(partition: i32) -> TopicPartition {
    TopicPartition { topic: "orders".to_owned(), partition }
}

fn cluster(broker: &FakeBroker, timeout: Duration) -> Cluster {
    Cluster::new(Settings::from_address(&format!("kafka://{}", broker.address)).unwrap())
        .with_timeout(timeout)
}

/// An answer to `Fetch` for `orders-0`.
fn fetched(error: i16, records: &'static [u8]) -> FetchResponse {
    let data =
        PartitionData::default().with_error_code(error).with_records(Some(Bytes::from_static(records)));
    FetchResponse::default().with_responses(vec![
        FetchableTopicResponse::default()
            .with_topic(kafka_protocol::messages::TopicName("orders".into()))
            .with_partitions(vec![data]),
    ])
}

/// A broker that leads `orders-0` and answers `Fetch` as `answer` says.
fn leader(answer: impl Fn(&Received) -> Reply + Send + Sync + 'static) -> FakeBroker {
    FakeBroker::start(move |request| match request.api {
        ApiKey::ApiVersions => request.answer(&all_versions()),
        ApiKey::Metadata => request.answer(&metadata(&[(1, request.port)], &[1])),
        _ => answer(request),
    })
}

const LONG: Duration = Duration::from_secs(20);

fn fetch(cluster: &Cluster) -> Result<Bytes, ClientError> {
    cluster.fetch(&orders(0), Offset(0), FetchOptions::default()).map(|fetched| fetched.records)
}

#[test]
fn an_answer_that_was_cut_off_is_requested_again() {
    for limit in [0, 3, 4, 8, 20, 40] {
        let broker = leader(move |request| match request.earlier {
            0 => Reply::Cut(request.encode(&fetched(0, b"batches")), limit),
            _ => request.answer(&fetched(0, b"batches")),
        });
        assert_eq!(fetch(&cluster(&broker, LONG)).unwrap(), "batches", "{limit}");
        assert_eq!(broker.count(ApiKey::Fetch), 2);
    }
}

#[test]
fn a_new_leader_is_found() {
    for error in [5, 6, 9, 74, 75, 78] {
        let new = leader(|request| request.answer(&fetched(0, b"of the new leader")));
        let port = new.port();
        let own = Arc::new(OnceLock::new());
        let old_port = Arc::clone(&own);
        let old = FakeBroker::start(move |request| match request.api {
            ApiKey::ApiVersions => request.answer(&all_versions()),
            ApiKey::Metadata => {
                let leader = if request.earlier == 0 { 1 } else { 2 };
                request.answer(&metadata(&[(1, *old_port.wait()), (2, port)], &[leader]))
            }
            _ => request.answer(&fetched(error, b"")),
        });
        own.set(old.port()).unwrap();
        assert_eq!(fetch(&cluster(&old, LONG)).unwrap(), "of the new leader");
        assert_eq!((old.count(ApiKey::Fetch), new.count(ApiKey::Fetch)), (1, 1), "{error}");
    }
}

#[test]
fn lasting_errors_are_returned_at_once() {
    for (code, kind, name) in [
        (1, ErrorKind::Gone, "OFFSET_OUT_OF_RANGE"),
        (29, ErrorKind::NotAuthorized, "TOPIC_AUTHORIZATION_FAILED"),
        (2, ErrorKind::Other, "CORRUPT_MESSAGE"),
    ] {
        let broker = leader(move |request| request.answer(&fetched(code, b"")));
        let error = fetch(&cluster(&broker, LONG)).unwrap_err();
        assert_eq!((error.kind(), error.code()), (kind, Some(ErrorCode(code))));
        assert_eq!(error.to_string(), format!("broker {}: Fetch of orders-0: {name}", broker.address));
        assert_eq!(broker.count(ApiKey::Fetch), 1);
    }
}

#[test]
fn a_throttled_client_fetches_again_after_the_pause() {
    let broker = leader(|request| match request.earlier {
        0 => request.answer(&FetchResponse::default().with_throttle_time_ms(700)),
        _ => request.answer(&fetched(0, b"batches")),
    });
    let cluster = cluster(&broker, LONG);
    let began = Instant::now();
    assert_eq!(fetch(&cluster).unwrap(), "batches");
    assert!(began.elapsed() >= Duration::from_millis(700));
    assert_eq!(cluster.traffic().throttled, Duration::from_millis(700));
}

#[test]
fn the_pause_of_a_quota_holds_back_only_fetches() {
    let broker = leader(|request| match request.api {
        ApiKey::Fetch => request.answer(&fetched(0, b"batches").with_throttle_time_ms(30_000)),
        _ => request.answer(&offsets(request, 5)),
    });
    let cluster = cluster(&broker, LONG);
    fetch(&cluster).unwrap();
    let pause_end = cluster.last_heard(1).unwrap();
    cluster.offset(&orders(0), At::End).unwrap();
    assert!(Instant::now() < pause_end);
}

/// An answer to `ListOffsets` that has this offset for each partition.
fn offsets(request: &Received, offset: i64) -> ListOffsetsResponse {
    let topics = request.decode::<ListOffsetsRequest>().topics.into_iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|one| {
            let answer = ListOffsetsPartitionResponse::default().with_partition_index(one.partition_index);
            answer.with_offset(offset)
        });
        let partitions = partitions.collect();
        ListOffsetsTopicResponse::default().with_name(topic.name).with_partitions(partitions)
    });
    ListOffsetsResponse::default().with_topics(topics.collect())
}

#[test]
fn a_silent_broker_fails_only_its_own_partitions() {
    let silent = leader(|_| Reply::Silence);
    let port = silent.port();
    let own = Arc::new(OnceLock::new());
    let own_port = Arc::clone(&own);
    let broker = FakeBroker::start(move |request| match request.api {
        ApiKey::ApiVersions => request.answer(&all_versions()),
        ApiKey::Metadata => request.answer(&metadata(&[(1, *own_port.wait()), (2, port)], &[1, 2, 1])),
        _ => request.answer(&offsets(request, 7)),
    });
    own.set(broker.port()).unwrap();
    let cluster = cluster(&broker, Duration::from_millis(600));
    let began = Instant::now();
    let found = cluster.offsets(&[orders(0), orders(1), orders(2)], At::End);
    assert!(began.elapsed() < LONG, "{:?}", began.elapsed());
    let found: Vec<_> = found.iter().map(|one| one.as_ref().map(|one| one.unwrap().0)).collect();
    assert_eq!((&found[0], &found[2]), (&Ok(Offset(7)), &Ok(Offset(7))));
    let error = found[1].unwrap_err();
    assert_eq!((error.kind(), error.broker()), (ErrorKind::TimedOut, Some(silent.address.as_str())));
    // The partitions that were answered aren't asked about again.
    assert_eq!(broker.count(ApiKey::ListOffsets), 1);
}

#[test]
fn a_silent_bootstrap_broker_is_passed_over_and_not_asked_again() {
    let (silent, sound) = (FakeBroker::start(|_| Reply::Silence), leader(|_| Reply::Silence));
    let address = format!("kafka://{},{}", silent.address, sound.address);
    // This limit is too short to be divided between two attempts.
    let cluster =
        Cluster::new(Settings::from_address(&address).unwrap()).with_timeout(Duration::from_millis(3900));
    assert_eq!(cluster.metadata().unwrap().topics[0].name, "orders");
    assert_eq!(cluster.addresses(), [sound.address, silent.address]);
}

#[test]
fn a_broker_that_is_too_new_or_too_old_is_named() {
    let broker = FakeBroker::start(|request| match request.api {
        ApiKey::ApiVersions => request.answer(&versions(&[(ApiKey::Metadata, 20, 22)])),
        _ => Reply::Silence,
    });
    let error = cluster(&broker, LONG).metadata().unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Unsupported);
    let text = format!(
        "broker {}: Metadata: topicfs needs API version 4 to 12, but the broker supports 20 to 22",
        broker.address
    );
    assert_eq!(error.to_string(), text);
}

#[test]
fn a_controller_is_recognised() {
    let controller = FakeBroker::start(|request| match request.api {
        ApiKey::ApiVersions => request.answer(&versions(&[(ApiKey::Fetch, 4, 18), (ApiKey::Vote, 0, 2)])),
        _ => Reply::Silence,
    });
    let error = cluster(&controller, LONG).metadata().unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Unsupported);
    assert!(
        error.to_string().ends_with("this looks like a KRaft controller; use a broker's listener"),
        "{error}"
    );
}

#[test]
fn only_a_missing_answer_gets_the_advice_to_wait_longer() {
    let advised = |error: ClientError| error.with_timeout_advice(Duration::from_secs(1));
    let count = |error: ClientError| advised(advised(error)).to_string().matches("cluster_timeout").count();
    assert_eq!(count(ClientError::unanswered("silence")), 1);
    assert_eq!(count(ClientError::unanswered("silence").with_advice("Use another address")), 0);
    assert_eq!(count(ClientError::of_code(ErrorCode::NOT_ENOUGH_REPLICAS).because("none came in time")), 0);
}

#[test]
fn a_timeout_names_the_option_only_if_the_option_has_set_it() {
    let broker = FakeBroker::start(|_| Reply::Silence);
    let mut settings = Settings::from_address(&format!("kafka://{}", broker.address)).unwrap();
    settings.timeout = Duration::from_millis(200);
    let error = Cluster::new(settings).keep_trying(|| Ok(())).unwrap_err().to_string();
    assert!(error.ends_with(" in time (200ms); to wait longer, raise -o cluster_timeout"), "{error}");
    let error = cluster(&broker, Duration::from_millis(200)).metadata().unwrap_err().to_string();
    assert!(error.ends_with(" in time"), "{error}");
}

#[test]
fn servers_that_are_no_brokers_are_recognised() {
    for (answer, text) in [
        (&b"HTTP/1.1 400 Bad Request\r\n\r\n"[..], "not a Kafka broker"),
        (b"\x15\x03\x03\x00\x02\x02\x50", "expects TLS"),
    ] {
        let broker = FakeBroker::start(move |_| Reply::Raw(answer));
        let error = cluster(&broker, LONG).metadata().unwrap_err();
        assert!(error.to_string().contains(text), "{error}");
    }
}

#[test]
fn a_wrong_address_is_reported_at_once() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    drop(listener);
    let began = Instant::now();
    let cluster = Cluster::new(Settings::from_address(&format!("kafka://{address}")).unwrap());
    let error = cluster.metadata().unwrap_err();
    assert_eq!((error.kind(), error.broker()), (ErrorKind::Unreachable, Some(address.to_string().as_str())));
    assert!(began.elapsed() < LONG);
}

#[test]
fn a_session_is_prolonged_on_the_same_connection_when_it_ends() {
    check_logins(3_600_000, 1);
    check_logins(300, 2);
}

/// Fetches at least twice, and until the broker has seen so many logins.
fn check_logins(lifetime_ms: i64, logins: usize) {
    let broker = leader(move |request| match request.api {
        ApiKey::SaslHandshake => request.answer(&SaslHandshakeResponse::default()),
        ApiKey::SaslAuthenticate => {
            request.answer(&SaslAuthenticateResponse::default().with_session_lifetime_ms(lifetime_ms))
        }
        _ => request.answer(&fetched(0, b"batches")),
    });
    let text = format!(
        "bootstrap.servers={}\nsecurity.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n\
         sasl.jaas.config=PlainLoginModule required username=\"alice\" password=\"the \\\\\"secret\";",
        broker.address
    );
    let settings = Settings::from_properties(&text, std::path::Path::new(".")).unwrap();
    assert!(!format!("{settings:?}").contains("secret"), "{settings:?}");
    let cluster = Cluster::new(settings);
    let began = Instant::now();
    while broker.count(ApiKey::Fetch) < 2 || broker.count(ApiKey::SaslAuthenticate) < logins {
        assert!(began.elapsed() < LONG, "the session was not prolonged");
        fetch(&cluster).unwrap();
    }
    assert_eq!((broker.count(ApiKey::ApiVersions), broker.count(ApiKey::SaslAuthenticate)), (1, logins));
}

#[test]
fn a_near_replica_is_read_until_it_fails() {
    let near = leader(|request| match request.earlier {
        0 | 1 => request.answer(&fetched(0, b"of the near replica")),
        _ => request.answer(&fetched(1, b"")),
    });
    let port = near.port();
    let own = Arc::new(OnceLock::new());
    let own_port = Arc::clone(&own);
    let broker = FakeBroker::start(move |request| match request.api {
        ApiKey::ApiVersions => request.answer(&all_versions()),
        ApiKey::Metadata => request.answer(&metadata(&[(1, *own_port.wait()), (2, port)], &[1])),
        _ if request.earlier == 0 => {
            assert_eq!(request.decode::<FetchRequest>().rack_id.as_str(), "zone-2");
            let mut answer = fetched(0, b"");
            answer.responses[0].partitions[0].preferred_read_replica = 2.into();
            request.answer(&answer)
        }
        _ => request.answer(&fetched(0, b"of the leader")),
    });
    own.set(broker.port()).unwrap();
    let text = format!("bootstrap.servers={}\nclient.rack=zone-2", broker.address);
    let cluster = Cluster::new(Settings::from_properties(&text, std::path::Path::new(".")).unwrap());
    assert_eq!(fetch(&cluster).unwrap(), "of the near replica");
    assert_eq!(fetch(&cluster).unwrap(), "of the near replica");
    assert_eq!((broker.count(ApiKey::Fetch), near.count(ApiKey::Fetch)), (1, 2));
    assert_eq!(fetch(&cluster).unwrap(), "of the leader");
}
