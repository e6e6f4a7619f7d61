//! Answers with wrong lengths, large answers, and slow ones.

use kafka_protocol::messages::MetadataResponse;
use kafka_protocol::protocol::Encodable;

use super::*;
use crate::client::decode::decode;

#[test]
fn an_array_of_two_billion_elements_is_an_error() {
    // The fields before the array of topics, and its length: in a fixed-size form, and in a compact one.
    let forms: [(i16, &[u8]); 2] =
        [(11, b"\0\0\0\0\0\0\0\0\0\0\x7f\xff\xff\xff"), (12, b"\0\0\0\0\0\0\0\0\0\0\x81\x80\x80\x80\x08")];
    for (version, start) in forms {
        let answer = Bytes::from([start, &[1; 100_000]].concat());
        let broker = FakeBroker::start(move |request| match request.api {
            ApiKey::ApiVersions => {
                request.answer(&versions(&[(ApiKey::Metadata, 0, 12), (ApiKey::Fetch, 4, version)]))
            }
            ApiKey::Metadata => request.answer(&metadata(&[(1, request.port)], &[1])),
            _ => Reply::Answer(answer.clone()),
        });
        let error = fetch(&cluster(&broker, LONG)).unwrap_err();
        assert!(error.to_string().contains("Fetch: the answer can't be decoded"), "{error}");
    }
}

fn encoded(message: &impl Encodable, version: i16) -> Bytes {
    let mut bytes = bytes::BytesMut::new();
    message.encode(&mut bytes, version).unwrap();
    bytes.freeze()
}

#[test]
fn long_arrays_and_large_numbers_keep_their_values() {
    let answer = metadata(&[(1, 65_000)], &[i32::MAX; 9000]);
    for version in [4, 12] {
        assert!(decode::<MetadataResponse>(&mut encoded(&answer, version), version).unwrap() == answer);
    }
}

#[test]
fn large_records_are_not_copied() {
    let mut answer = fetched(0, b"").with_session_id(i32::MAX);
    answer.responses[0].partitions[0].records = Some(vec![7; 3 << 20].into());
    for version in [11, 12] {
        let bytes = encoded(&answer, version);
        let decoded: FetchResponse = decode(&mut bytes.clone(), version).unwrap();
        assert!(decoded == answer);
        let records = decoded.responses[0].partitions[0].records.as_ref().unwrap();
        assert!(bytes.as_ptr_range().contains(&records.as_ptr()));
    }
}

#[test]
fn answers_that_keep_arriving_are_no_time_out() {
    const LIMIT: Duration = Duration::from_millis(700);
    let broker = FakeBroker::start(|request| match (request.api, request.earlier) {
        (ApiKey::ApiVersions, _) => request.answer(&all_versions()),
        (ApiKey::Metadata, 0) => {
            Reply::Slowly(request.encode(&metadata(&[(1, request.port)], &[1])), LIMIT * 3 / 2)
        }
        (ApiKey::Metadata, _) => request.answer(&metadata(&[(1, request.port)], &[1])),
        // The time for a second attempt is left too.
        (_, 0) => Reply::Slowly(request.encode(&fetched(6, b"")), LIMIT * 3 / 2),
        _ => request.answer(&fetched(0, b"batches")),
    });
    let cluster = cluster(&broker, LIMIT);
    assert_eq!(fetch(&cluster).unwrap(), "batches");
    assert_eq!((broker.count(ApiKey::Metadata), broker.count(ApiKey::Fetch)), (2, 2));
}

#[test]
fn the_pause_of_a_quota_is_no_time_out() {
    let broker = leader(|request| {
        let throttle_ms = if request.earlier == 0 { 1200 } else { 0 };
        request.answer(&fetched(0, b"batches").with_throttle_time_ms(throttle_ms))
    });
    let cluster = cluster(&broker, Duration::from_millis(700));
    let began = Instant::now();
    assert_eq!(cluster.last_heard(1), None);
    fetch(&cluster).unwrap();
    let pause_end = cluster.last_heard(1).unwrap();
    assert!(pause_end >= began + Duration::from_millis(1200));
    assert_eq!(fetch(&cluster).unwrap(), "batches");
    assert!(cluster.last_heard(1).unwrap() > pause_end);
}
