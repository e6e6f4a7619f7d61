//! A broker in this process that serves a [`Model`] as each partition of one topic, usually `t`.

use std::sync::atomic::{AtomicI32, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use kafka_protocol::messages::describe_log_dirs_response::{
    DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
};
use kafka_protocol::messages::fetch_request::FetchPartition;
use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use kafka_protocol::messages::list_offsets_request::ListOffsetsPartition;
use kafka_protocol::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use kafka_protocol::messages::{
    ApiKey, DescribeLogDirsResponse, FetchRequest, FetchResponse, ListOffsetsRequest, ListOffsetsResponse,
    TopicName,
};
use parking_lot::RwLock;

use super::fake_broker::{FakeBroker, Received, Reply, metadata, versions};
use super::model::{Isolation, Model};

pub const PARTITIONS: i32 = 8;
/// An answer has at most this many batches of a partition, as if the broker's segments were so short.
const ANSWER_BATCHES: usize = 8;
/// The id of the topic, as Kafka prints it.
pub const TOPIC_ID: &str = "AAAAAAAAAAAAAAAAAAAAAg";
pub const SILENT_BROKER: i32 = 2;
const OFFSET_OUT_OF_RANGE: i16 = 1;

pub struct FakeCluster {
    broker: FakeBroker,
    /// Accepts connections and never answers.
    silent: FakeBroker,
    served: Arc<ServedLog>,
}

struct ServedLog {
    model: RwLock<Model>,
    topic: TopicName,
    metadata_version: i16,
    port: OnceLock<i32>,
    silent_port: i32,
    /// The leader of the last partition. Broker 1 leads all others.
    last_leader: AtomicI32,
    shared_requests: AtomicUsize,
    fetches: AtomicUsize,
    fetched_bytes: AtomicUsize,
    answer_batches: AtomicUsize,
}

impl FakeCluster {
    pub fn start(model: &Model) -> Self {
        Self::of_topic("t", model)
    }

    /// Before version 10, topics have no ids.
    pub fn with_metadata_version(model: &Model, metadata_version: i16) -> Self {
        Self::new("t", model, metadata_version)
    }

    /// The name matters for Kafka's internal topics, whose records topicfs never decodes with a registry's schemas.
    pub fn of_topic(topic: &str, model: &Model) -> Self {
        Self::new(topic, model, 12)
    }

    fn new(topic: &str, model: &Model, metadata_version: i16) -> Self {
        let model = RwLock::new(model.clone());
        let silent = FakeBroker::start(|_| Reply::Silence);
        let served = Arc::new(ServedLog {
            model,
            topic: TopicName(topic.to_owned().into()),
            metadata_version,
            port: OnceLock::new(),
            silent_port: silent.port(),
            last_leader: AtomicI32::new(1),
            shared_requests: AtomicUsize::new(0),
            fetches: AtomicUsize::new(0),
            fetched_bytes: AtomicUsize::new(0),
            answer_batches: AtomicUsize::new(ANSWER_BATCHES),
        });
        let answering = served.clone();
        let broker = FakeBroker::start(move |request| answering.answer(request));
        served.port.set(broker.port()).expect("it is set once");
        Self { broker, silent, served }
    }

    pub fn spec(&self) -> String {
        format!("kafka://{}", self.broker.address)
    }

    /// Serves another log from now on.
    pub fn serve(&self, model: &Model) {
        model.clone_into(&mut self.served.model.write());
    }

    /// Gives the last partition another leader: 1, [`SILENT_BROKER`], or -1 for none.
    pub fn lead_last_by(&self, broker: i32) {
        self.served.last_leader.store(broker, Ordering::SeqCst);
    }

    /// Returns the number of requests for the offsets of several partitions.
    pub fn shared_requests(&self) -> usize {
        self.served.shared_requests.load(Ordering::SeqCst)
    }

    pub fn metadata_requests(&self) -> usize {
        self.broker.count(ApiKey::Metadata)
    }

    /// Returns the number of connections that were made to the silent broker.
    pub fn silent_connections(&self) -> usize {
        self.silent.count(ApiKey::ApiVersions)
    }

    /// Fills answers up to their limits in bytes from now on.
    pub fn with_full_answers(self) -> Self {
        self.served.answer_batches.store(usize::MAX, Ordering::SeqCst);
        self
    }

    /// Returns the bytes of batches that were sent since the last call.
    pub fn take_bytes(&self) -> usize {
        self.served.fetched_bytes.swap(0, Ordering::SeqCst)
    }

    /// Returns the number of fetches since the last call, without those that wait at the end of the log.
    pub fn take_fetches(&self) -> usize {
        self.served.fetches.swap(0, Ordering::SeqCst)
    }
}

impl ServedLog {
    fn answer(&self, request: &Received) -> Reply {
        match request.api {
            ApiKey::ApiVersions => request.answer(&versions(&[
                (ApiKey::Fetch, 4, 12),
                (ApiKey::ListOffsets, 1, 10),
                (ApiKey::Metadata, 0, self.metadata_version),
                (ApiKey::DescribeLogDirs, 1, 4),
            ])),
            ApiKey::Metadata => {
                let mut leaders = [1; PARTITIONS as usize];
                leaders[PARTITIONS as usize - 1] = self.last_leader.load(Ordering::SeqCst);
                let brokers = [(SILENT_BROKER, self.silent_port), (1, *self.port.wait())];
                let brokers: Vec<_> = brokers.into_iter().filter(|(id, _)| leaders.contains(id)).collect();
                let mut answer = metadata(&brokers, &leaders);
                answer.topics[0].name = Some(self.topic.clone());
                answer.topics[0].topic_id = "00000000-0000-0000-0000-000000000002".parse().unwrap();
                request.answer(&answer.with_cluster_id(Some("fake".into())))
            }
            ApiKey::ListOffsets => {
                let wanted: ListOffsetsRequest = request.decode();
                self.shared_requests
                    .fetch_add(usize::from(wanted.topics[0].partitions.len() > 1), Ordering::SeqCst);
                request.answer(&offsets(&self.model.read(), &wanted))
            }
            ApiKey::DescribeLogDirs => request.answer(&sizes(&self.topic, &self.model.read())),
            _ => request.answer(&self.fetch(&request.decode())),
        }
    }

    fn fetch(&self, request: &FetchRequest) -> FetchResponse {
        let wanted: Vec<_> = request.topics.iter().flat_map(|topic| &topic.partitions).collect();
        let is_idle = || wanted.iter().all(|one| one.fetch_offset == self.model.read().log_end());
        self.fetches.fetch_add(usize::from(!is_idle()), Ordering::SeqCst);
        let until = Instant::now() + Duration::from_millis(request.max_wait_ms as u64);
        while request.min_bytes > 0 && is_idle() && Instant::now() < until {
            std::thread::sleep(Duration::from_millis(2));
        }
        let (model, mut sent) = (self.model.read(), 0);
        let mut answer = |wanted: &FetchPartition| {
            let data = PartitionData::default().with_partition_index(wanted.partition);
            if !(model.start()..=model.log_end()).contains(&wanted.fetch_offset) {
                return data.with_error_code(OFFSET_OUT_OF_RANGE);
            }
            let room =
                (wanted.partition_max_bytes as usize).min((request.max_bytes as usize).saturating_sub(sent));
            let entries = model.entries().filter(|entry| entry.last >= wanted.fetch_offset);
            let mut records = Vec::new();
            for entry in entries.take(self.answer_batches.load(Ordering::SeqCst)) {
                let is_first = sent == 0 && records.is_empty();
                let len = if is_first { entry.bytes.len() } else { room.saturating_sub(records.len()) };
                records.extend(entry.bytes.iter().take(len));
            }
            sent += records.len();
            let data = data.with_log_start_offset(model.start()).with_high_watermark(model.log_end());
            data.with_records(Some(records.into()))
        };
        let partitions = wanted.iter().map(|wanted| answer(wanted)).collect();
        self.fetched_bytes.fetch_add(sent, Ordering::SeqCst);
        let topic =
            FetchableTopicResponse::default().with_topic(self.topic.clone()).with_partitions(partitions);
        FetchResponse::default().with_responses(vec![topic])
    }
}

fn offsets(model: &Model, request: &ListOffsetsRequest) -> ListOffsetsResponse {
    let isolation = if request.isolation_level == 0 { Isolation::Uncommitted } else { Isolation::Committed };
    let records = model.entries().flat_map(|entry| &entry.records);
    let records = records.filter(|record| record.offset >= model.start());
    let times = records.map(|record| (record.offset, record.timestamp));
    let times: Vec<_> = times.collect();
    let answer = |wanted: &ListOffsetsPartition| {
        let (offset, timestamp) = match wanted.timestamp {
            -1 => (model.end(isolation), -1),
            -2 => (model.start(), -1),
            -3 => times.iter().copied().min_by_key(|(_, time)| -time).unwrap_or((-1, -1)),
            wanted => times.iter().copied().find(|(_, time)| *time >= wanted).unwrap_or((-1, -1)),
        };
        let answer = ListOffsetsPartitionResponse::default().with_partition_index(wanted.partition_index);
        answer.with_offset(offset).with_timestamp(timestamp)
    };
    let partitions = request.topics[0].partitions.iter().map(answer);
    let topic = ListOffsetsTopicResponse::default()
        .with_name(request.topics[0].name.clone())
        .with_partitions(partitions.collect());
    ListOffsetsResponse::default().with_topics(vec![topic])
}

fn sizes(topic: &TopicName, model: &Model) -> DescribeLogDirsResponse {
    let size = model.entries().map(|entry| entry.bytes.len() as i64).sum();
    let partition = DescribeLogDirsPartition::default().with_partition_size(size);
    let partitions = (0..PARTITIONS).map(|number| partition.clone().with_partition_index(number));
    let topic =
        DescribeLogDirsTopic::default().with_name(topic.clone()).with_partitions(partitions.collect());
    let directory = DescribeLogDirsResult::default().with_topics(vec![topic]);
    DescribeLogDirsResponse::default().with_results(vec![directory])
}
