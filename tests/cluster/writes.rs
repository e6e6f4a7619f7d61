//! Appending to a broker that refuses batches or loses answers. Batches are decoded by `kafka-protocol`.

use std::path::Path;
use std::sync::Arc;

use kafka_protocol::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
use kafka_protocol::messages::{ApiKey, InitProducerIdResponse, ProduceRequest, ProduceResponse};
use kafka_protocol::records::Record;
use parking_lot::Mutex;

use crate::common::codecs;
use crate::common::fake_broker::{FakeBroker, Reply, metadata, versions};
use topicfs::internals::client::{Cluster, Settings};
use topicfs::internals::format::batch::Codec;
use topicfs::internals::format::compression::encoder::Compression;
use topicfs::internals::fs::error::FsError;
use topicfs::internals::input::LineFormat;
use topicfs::internals::input::writer::LineWriter;
use topicfs::internals::units::TopicPartition;
use topicfs::internals::write::append::now;
use topicfs::internals::write::append::producer::{ChosenConfig, PartitionProducer};
use topicfs::internals::write::append::sink::Sink;

/// What the broker does with a batch.
enum Verdict {
    Take,
    TakeAndLoseAnswer,
    Refuse(i16),
}

const TOO_LARGE: Verdict = Verdict::Refuse(10);
const UNKNOWN_PRODUCER_ID: Verdict = Verdict::Refuse(59);

/// A broker that tells nothing about its topic and its producers, as for a user who may only write.
struct Leader {
    broker: FakeBroker,
    log: Arc<Mutex<Vec<Record>>>,
}

impl Leader {
    /// `judge` gets the number of earlier batches, and the size of the values in this one.
    fn start(judge: fn(usize, usize) -> Verdict) -> Self {
        let log = Arc::new(Mutex::new(Vec::new()));
        let taken = log.clone();
        let broker = FakeBroker::start(move |request| match request.api {
            ApiKey::ApiVersions => request.answer(&versions(&[
                (ApiKey::Metadata, 0, 12),
                (ApiKey::Produce, 3, 12),
                (ApiKey::InitProducerId, 0, 5),
            ])),
            ApiKey::Metadata => request.answer(&metadata(&[(1, request.port)], &[1])),
            ApiKey::InitProducerId => {
                let id = i64::try_from(request.earlier).unwrap();
                request.answer(&InitProducerIdResponse::default().with_producer_id(id.into()))
            }
            _ => {
                let batch =
                    request.decode::<ProduceRequest>().topic_data[0].partition_data[0].records.clone();
                let records = codecs::decode(&batch.unwrap()).unwrap();
                let verdict =
                    judge(request.earlier, records.iter().flat_map(|one| &one.value).flatten().count());
                if let Verdict::Refuse(code) = verdict {
                    return request.answer(&produced(code));
                }
                taken.lock().extend(records);
                if matches!(verdict, Verdict::Take) { request.answer(&produced(0)) } else { Reply::Raw(b"") }
            }
        });
        Self { broker, log }
    }

    fn writer(&self, format: LineFormat, properties: &str, codec: Codec) -> LineWriter {
        let text = format!("bootstrap.servers={}\n{properties}", self.broker.address);
        let cluster = Cluster::new(Settings::from_properties(&text, Path::new(".")).unwrap());
        let name = TopicPartition { topic: "orders".to_owned(), partition: 0 };
        let chosen =
            ChosenConfig { compression: Some(Compression { codec, level: None }), ..ChosenConfig::default() };
        let producer = PartitionProducer::open(name, Path::new("orders/0"), cluster, chosen).unwrap();
        LineWriter::new(format, Sink::Cluster(Arc::new(producer)))
    }

    /// The value, the producer id and the sequence number of each record.
    fn records(&self) -> Vec<(String, i64, i32)> {
        let text = |record: &Record| String::from_utf8(record.value.clone().unwrap().to_vec()).unwrap();
        self.log.lock().iter().map(|record| (text(record), record.producer_id, record.sequence)).collect()
    }
}

fn produced(code: i16) -> ProduceResponse {
    let partition = PartitionProduceResponse::default().with_error_code(code);
    let topic = TopicProduceResponse::default().with_partition_responses(vec![partition]);
    ProduceResponse::default().with_responses(vec![topic])
}

/// Returns how many bytes were taken, and the errno for the rest.
fn write(writer: &mut LineWriter, lines: &str) -> (usize, Option<i32>) {
    let written = writer.write(lines.as_bytes(), now());
    (written.bytes, written.refused.map(|error| FsError::from(error).errno()))
}

#[test]
fn a_batch_that_is_too_large_is_split() {
    for codec in [Codec::None, Codec::Gzip] {
        let leader = Leader::start(|_, bytes| if bytes > 1000 { TOO_LARGE } else { Verdict::Take });
        // One record is larger than the parts, but not too large for the broker.
        let value = |number| "v".repeat(if number == 70 { 990 } else { 50 });
        let line =
            |n| format!(r#"{{"key":"{n}","value":"{}","timestamp":{n},"headers":[["h","{n}"]]}}"#, value(n));
        let lines: String = (0..100).map(|number| line(number) + "\n").collect();
        assert_eq!(write(&mut leader.writer(LineFormat::Jsonl, "", codec), &lines), (lines.len(), None));
        let log = leader.log.lock();
        assert_eq!(log.len(), 100);
        for (number, record) in (0..).zip(&*log) {
            let text = Some(number.to_string().into());
            assert_eq!((&record.key, record.timestamp), (&text, number));
            assert_eq!(record.value, Some(value(number).into()));
            assert_eq!(record.headers.values().collect::<Vec<_>>(), [&text]);
        }
        assert!(leader.broker.count(ApiKey::Produce) < 30);
    }
}

#[test]
fn a_write_ends_before_the_record_that_is_too_large() {
    let leader = Leader::start(|_, bytes| if bytes > 1000 { TOO_LARGE } else { Verdict::Take });
    let mut writer = leader.writer(LineFormat::Text, "", Codec::None);
    let lines = format!("one\ntwo\n{}\nfour\n", "3".repeat(2000));
    assert_eq!(write(&mut writer, &lines), (8, Some(libc::EMSGSIZE)));
    assert_eq!(leader.records().iter().map(|(value, ..)| value).collect::<Vec<_>>(), ["one", "two"]);
}

#[test]
fn a_producer_that_the_broker_has_forgotten_gets_a_new_id() {
    let leader = Leader::start(|earlier, _| if earlier == 1 { UNKNOWN_PRODUCER_ID } else { Verdict::Take });
    let mut writer = leader.writer(LineFormat::Text, "", Codec::None);
    for line in ["a\n", "b\n", "c\n"] {
        assert_eq!(write(&mut writer, line), (2, None));
    }
    assert_eq!(leader.records(), [("a".into(), 0, 0), ("b".into(), 1, 0), ("c".into(), 1, 1)]);
}

#[test]
fn a_batch_that_the_log_may_have_gets_no_new_id() {
    let leader = Leader::start(|earlier, _| match earlier {
        0 => Verdict::TakeAndLoseAnswer,
        1 => UNKNOWN_PRODUCER_ID,
        _ => Verdict::Take,
    });
    let mut writer = leader.writer(LineFormat::Text, "", Codec::None);
    assert_eq!(write(&mut writer, "a\n"), (0, Some(libc::ETIMEDOUT)));
    assert_eq!(write(&mut writer, "b\n"), (2, None));
    assert_eq!(leader.records(), [("a".into(), 0, 0), ("b".into(), 1, 0)]);
}

#[test]
fn without_idempotence_only_refused_batches_are_sent_again() {
    const NOT_ENOUGH_REPLICAS: Verdict = Verdict::Refuse(19);
    let leader = Leader::start(|earlier, _| match earlier {
        0 => NOT_ENOUGH_REPLICAS,
        2 => Verdict::TakeAndLoseAnswer,
        _ => Verdict::Take,
    });
    let mut writer = leader.writer(LineFormat::Text, "enable.idempotence=false", Codec::None);
    assert_eq!(write(&mut writer, "a\n"), (2, None));
    assert_eq!(write(&mut writer, "b\n"), (0, Some(libc::ETIMEDOUT)));
    assert_eq!(leader.records(), [("a".into(), -1, -1), ("b".into(), -1, -1)]);
    assert_eq!(leader.broker.count(ApiKey::InitProducerId), 0);
}
