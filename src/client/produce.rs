//! Writing record batches.

use std::collections::{BTreeMap, HashMap};
use std::time::Instant;

use bytes::Bytes;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::produce_response::PartitionProduceResponse;
use kafka_protocol::messages::{InitProducerIdRequest, ProduceRequest, ProduceResponse};
use kafka_protocol::protocol::StrBytes;

use super::cluster::{Attempt, Cluster, oldest_for_routing};
use super::error::{ClientError, ErrorCode, ErrorKind, check, unanswered};
use super::metadata::{Broker, BrokerId};
use super::produce_queue::{Answers, CONNECTION_BYTES, TopicBatches};
use crate::units::{Offset, PartitionId, ProducerId, TopicPartition};

/// The position of the base offset in a batch. It isn't under the checksum.
#[cfg(feature = "internals")]
const BASE_OFFSET: std::ops::Range<usize> = 0..8;

/// The position of the producer id in a batch.
#[cfg(feature = "internals")]
const PRODUCER_ID: std::ops::Range<usize> = 43..51;

/// All replicas in sync have to confirm the batch.
const ALL: i16 = -1;

/// The default of `max.request.size`. Event Hubs closes the connection a little above it.
const DEFAULT_REQUEST_BYTES: usize = 1_000_000;
/// The most bytes of a request in any version, apart from its batches and the names of the client and the topic.
const REQUEST_OVERHEAD: usize = 40;
/// The same for each of its batches.
const BATCH_OVERHEAD: usize = 10;

const NEEDED_RIGHTS: &str = "The user needs the WRITE ACL on a topic, and before Kafka 2.8 also IDEMPOTENT_WRITE or -X enable.idempotence=false";

/// The offset of a batch's first record, or why it may not be written.
pub(crate) type Produced = Result<Offset, ClientError>;

impl Cluster {
    /// Appends one batch, whatever its base offset is, and returns the offset of its first record when all replicas in sync have it.
    ///
    /// A batch with a producer id ([`Cluster::init_producer_id`]) and a sequence number is sent again after a
    /// lost connection: the broker recognises it. One without could be written twice, so the error is returned.
    ///
    /// # Errors
    /// If the batch isn't known to be written. It may be written all the same.
    #[cfg(feature = "internals")]
    pub fn produce(&self, partition: &TopicPartition, batch: Bytes) -> Result<Offset, ClientError> {
        // The broker sets the offset, and refuses a batch that has another one than 0.
        let mut batch = bytes::BytesMut::from(batch);
        if let Some(base_offset) = batch.get_mut(BASE_OFFSET) {
            base_offset.fill(0);
        }
        let is_recognised =
            batch.get(PRODUCER_ID).and_then(|id| id.first()).is_some_and(|first| *first < 0x80);
        let (batch, mut is_in_doubt) = (batch.freeze(), false);
        let written = self.repeat(self.deadline(), |attempt| {
            let (_, leader) = attempt.leader(partition)?;
            let request = request(attempt, &partition.topic, [(partition.partition, &batch)].into_iter());
            let answer = self.ask(attempt, leader, &request);
            answer.and_then(|answer| base_offset(parts(&answer).get(&partition.partition))).map_err(|error| {
                is_in_doubt |= error.is_in_doubt();
                // Nearly always, the broker had lost the partition before the batch arrived.
                let has_moved = error.code() == Some(ErrorCode::NOT_LEADER_OR_FOLLOWER);
                if is_recognised || has_moved || !error.is_in_doubt() { error } else { error.lasting() }
            })
        });
        self.count_produced();
        let written = written.map_err(|error| if is_in_doubt { error.in_doubt() } else { error });
        written.map_err(|error| error.in_request("Produce", Some(partition)))
    }

    /// Sends the batches of many partitions to their leaders, in one round trip and without repeating anything. Returns the
    /// answer for each batch, or one error for a partition that got none. The metadata is newer than `failed_at`.
    pub(crate) fn produce_all(
        &self,
        topic: &str,
        batches: BTreeMap<PartitionId, Vec<Bytes>>,
        failed_at: Option<Instant>,
    ) -> Vec<(PartitionId, Vec<Produced>)> {
        let name = |partition| TopicPartition { topic: topic.to_owned(), partition };
        let partitions: Vec<_> = batches.keys().copied().collect();
        let answers =
            self.once(failed_at.or_else(oldest_for_routing), |attempt| {
                let (mut answers, mut by_leader) = (Vec::new(), BTreeMap::<_, Vec<_>>::new());
                for (partition, batches) in batches {
                    match attempt.leader(&name(partition)) {
                        Ok((_, leader)) => by_leader.entry(leader).or_default().push((partition, batches)),
                        Err(error) => answers.push((partition, vec![Err(error)])),
                    }
                }
                let send = |(leader, partitions): (_, &[_])| {
                    let own = TopicBatches { topic: topic.to_owned(), partitions: partitions.to_vec() };
                    self.share_requests(attempt, (leader, own), |all| self.produce_at(attempt, leader, all))
                };
                std::thread::scope(|scope| {
                    let mut leaders = by_leader
                        .iter()
                        .flat_map(|(leader, all)| by_connection(all).map(|batches| (*leader, batches)));
                    let first = leaders.next();
                    let others: Vec<_> = leaders.map(|leader| scope.spawn(move || send(leader))).collect();
                    answers.extend(first.into_iter().flat_map(send));
                    answers.extend(others.into_iter().flat_map(|other| {
                        other.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
                    }));
                });
                Ok(answers)
            });
        self.count_produced();
        let failed = |error: ClientError| {
            partitions.iter().map(|partition| (*partition, vec![Err(error.clone())])).collect()
        };
        let named = |(partition, answers): (_, Vec<Produced>)| {
            let named = |answer: Produced| {
                answer.map_err(|error| error.in_request("Produce", Some(&name(partition))))
            };
            (partition, answers.into_iter().map(named).collect())
        };
        answers.unwrap_or_else(failed).into_iter().map(named).collect()
    }

    /// Returns the size of the largest batch that fits into a request.
    pub(crate) fn max_batch_bytes(&self, topic: &str) -> usize {
        let settings = self.settings();
        let overhead = REQUEST_OVERHEAD + settings.client_id.len() + topic.len() + BATCH_OVERHEAD;
        settings.max_request_bytes.unwrap_or(DEFAULT_REQUEST_BYTES).saturating_sub(overhead)
    }

    /// Sends several requests on one connection, since each has a limited size, and only one batch of a partition.
    fn produce_at(&self, attempt: &Attempt, leader: BrokerId, topics: &[TopicBatches]) -> Vec<Answers> {
        let (mut contents, mut requests, mut oversized) = (Vec::new(), Vec::new(), None);
        for (index, TopicBatches { topic, partitions }) in topics.iter().enumerate() {
            let largest = self.max_batch_bytes(topic);
            for content in by_request(partitions, largest + BATCH_OVERHEAD) {
                oversized = oversized
                    .or_else(|| content.iter().map(|(_, batch)| batch.len()).find(|len| *len > largest));
                requests.push(request(attempt, topic, content.iter().copied()));
                contents.push((index, content));
            }
        }
        let answers = self.ask_all(attempt, leader, &requests).map_err(|error| {
            match oversized.filter(|_| error.kind() == ErrorKind::Unreachable) {
                Some(len) => error.with_advice(&format!(
                    "A record needs {len} bytes, which may exceed the broker's limit for a request"
                )),
                None => error,
            }
        });
        let address = attempt.metadata.broker(leader).map(Broker::address).unwrap_or_default();
        let mut produced = vec![BTreeMap::<_, Vec<_>>::new(); topics.len()];
        for (index, (topic, content)) in contents.iter().enumerate() {
            let parts = answers.as_ref().map(|answers| answers.get(index).map(parts).unwrap_or_default());
            for (partition, _) in content {
                produced[*topic].entry(*partition).or_default().push(match &parts {
                    Ok(parts) => base_offset(parts.get(partition)).map_err(|error| error.at_broker(&address)),
                    Err(error) => Err((*error).clone()),
                });
            }
        }
        produced.into_iter().map(Vec::from_iter).collect()
    }

    /// Asks for a new producer id and its epoch. Batches with them and with sequence numbers are written once,
    /// however often they are sent.
    ///
    /// # Errors
    /// If no broker gives one.
    pub fn init_producer_id(&self) -> Result<(ProducerId, i16), ClientError> {
        // The broker checks the timeout, although there is no transaction.
        let request =
            InitProducerIdRequest::default().with_transactional_id(None).with_transaction_timeout_ms(60_000);
        let given = self.repeat(self.deadline(), |attempt| {
            self.ask_any(&request, &attempt.limit, |answer| {
                check(answer.error_code)?;
                Ok((ProducerId(answer.producer_id.0), answer.producer_epoch))
            })
        });
        let advise = |error: ClientError| match error.kind() {
            ErrorKind::NotAuthorized => error.with_advice(NEEDED_RIGHTS),
            ErrorKind::Unsupported | ErrorKind::Other if !error.is_passing() => {
                error.with_advice("-X enable.idempotence=false writes without a producer id")
            }
            _ => error,
        };
        given.map_err(|error| advise(error).in_request("InitProducerId", None))
    }
}

fn by_connection(all: &[(PartitionId, Vec<Bytes>)]) -> impl Iterator<Item = &[(PartitionId, Vec<Bytes>)]> {
    let bytes: usize = all.iter().flat_map(|(_, batches)| batches).map(Bytes::len).sum();
    all.chunks(all.len().div_ceil((bytes / CONNECTION_BYTES).max(1)))
}

/// Spreads batches over requests that have `room` bytes for them. Each partition keeps its order. A larger batch goes alone.
fn by_request(all: &[(PartitionId, Vec<Bytes>)], room: usize) -> Vec<Vec<(PartitionId, &Bytes)>> {
    let mut requests: Vec<Vec<_>> = Vec::new();
    for index in 0..all.iter().map(|(_, batches)| batches.len()).max().unwrap_or(0) {
        let mut left = 0;
        for (partition, batch) in
            all.iter().filter_map(|(partition, batches)| Some((*partition, batches.get(index)?)))
        {
            let len = batch.len() + BATCH_OVERHEAD;
            match requests.last_mut().filter(|_| len <= left) {
                Some(open) => open.push((partition, batch)),
                None => {
                    requests.push(vec![(partition, batch)]);
                    left = room;
                }
            }
            left = left.saturating_sub(len);
        }
    }
    requests
}

fn request<'a>(
    attempt: &Attempt,
    topic: &str,
    batches: impl Iterator<Item = (PartitionId, &'a Bytes)>,
) -> ProduceRequest {
    let data = |(partition, batch): (_, &Bytes)| {
        PartitionProduceData::default().with_index(partition).with_records(Some(batch.clone()))
    };
    let topic = TopicProduceData::default()
        .with_name(StrBytes::from_string(topic.to_owned()).into())
        .with_partition_data(batches.map(data).collect());
    let remaining = attempt.deadline.saturating_duration_since(Instant::now());
    let timeout_ms = i32::try_from(remaining.as_millis()).unwrap_or(i32::MAX);
    ProduceRequest::default().with_acks(ALL).with_timeout_ms(timeout_ms).with_topic_data(vec![topic])
}

fn parts(answer: &ProduceResponse) -> HashMap<PartitionId, &PartitionProduceResponse> {
    answer
        .responses
        .iter()
        .flat_map(|topic| &topic.partition_responses)
        .map(|part| (part.index, part))
        .collect()
}

/// Returns the offset that the broker has given to the batch.
fn base_offset(part: Option<&&PartitionProduceResponse>) -> Produced {
    let one = part.ok_or_else(|| unanswered().in_doubt())?;
    let Some(code) = ErrorCode::of(one.error_code) else { return Ok(Offset(one.base_offset)) };
    let error = ClientError::of_code(code).because(one.error_message.as_deref().unwrap_or_default());
    // Most errors that pass can also happen while the leader waits for its followers to copy the batch.
    let is_refused = !error.is_passing()
        || matches!(code, ErrorCode::NOT_ENOUGH_REPLICAS | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    Err(if is_refused { error } else { error.in_doubt() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_stay_within_their_size_and_keep_the_order_of_each_partition() {
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..300 {
            let room = random.usize(20..400);
            let mut batches = || {
                (0..random.u8(1..7)).map(|number| Bytes::from(vec![number; random.usize(1..200)])).collect()
            };
            let all: Vec<(PartitionId, Vec<Bytes>)> =
                (0..9).map(|partition| (partition, batches())).collect();
            let mut sent = BTreeMap::<_, Vec<_>>::new();
            for request in by_request(&all, room) {
                let bytes: usize = request.iter().map(|(_, batch)| batch.len() + BATCH_OVERHEAD).sum();
                assert!(bytes <= room || request.len() == 1);
                assert!(request.is_sorted_by(|one, next| one.0 < next.0));
                request
                    .into_iter()
                    .for_each(|(partition, batch)| sent.entry(partition).or_default().push(batch.clone()));
            }
            assert_eq!(Vec::from_iter(sent), all);
        }
    }
}
