//! Reading record batches.

use std::time::{Duration, Instant};

use bytes::Bytes;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::{FetchRequest, FetchResponse};
use kafka_protocol::protocol::StrBytes;

use super::api::Api;
use super::cluster::{Attempt, Cluster};
use super::error::{ClientError, ErrorKind, check};
use super::metadata::BrokerId;
use super::session::FetchSession;
use super::targets::{FetchPosition, Parts, by_topic, check_part};
use crate::units::{Offset, ProducerId, TopicPartition};

/// How much to fetch, and how long to wait for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FetchOptions {
    /// The largest size of the answer. A single batch may be larger and is returned all the same.
    pub max_bytes: i32,
    /// How long the broker waits until there are `min_bytes`. It is added to the time limit of the call.
    pub wait: Duration,
    /// With 0 the broker answers at once, also at the end of the partition.
    pub min_bytes: i32,
    /// Which records to return.
    pub isolation: Isolation,
}

/// Which records a fetch returns.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Isolation {
    /// All below the high watermark.
    #[default]
    ReadUncommitted,
    /// Those below the last stable offset. The answer lists the aborted transactions among them.
    ReadCommitted,
}

impl Default for FetchOptions {
    fn default() -> Self {
        Self { max_bytes: 1024 * 1024, wait: Duration::ZERO, min_bytes: 0, isolation: Isolation::default() }
    }
}

/// Batches of a partition, and its offsets at that moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fetched {
    /// Batches as the broker stores them. The first one may begin before the requested offset. The last one may
    /// be cut off; the next fetch returns it.
    pub records: Bytes,
    /// The first offset that can be read. Brokers before 1.0 report -1.
    pub log_start: Offset,
    /// The offset after the last record that can be read.
    pub high_watermark: Offset,
    /// Every transaction below it is decided.
    pub last_stable: Offset,
    /// The aborted transactions in these batches, with their first offsets. Empty unless
    /// the isolation is [`Isolation::ReadCommitted`].
    pub aborted: Vec<(ProducerId, Offset)>,
}

/// The answer to a fetch of several partitions.
#[derive(Debug)]
pub(crate) struct FetchAnswer {
    /// In the order of the positions. `None` if the broker has left the partition out: the session has nothing new, a
    /// quota is exceeded, or another replica has to be asked.
    pub(crate) partitions: Vec<Result<Option<Fetched>, ClientError>>,
    pub(crate) is_throttled: bool,
}

impl Cluster {
    /// Reads batches from the one that contains `from`, or the next one if a compaction has removed it.
    ///
    /// # Errors
    /// Of the kind `Gone` if the partition doesn't exist, or if `from` is outside of its log.
    pub fn fetch(
        &self,
        partition: &TopicPartition,
        from: Offset,
        options: FetchOptions,
    ) -> Result<Fetched, ClientError> {
        let deadline = self.deadline();
        let deadline = deadline.checked_add(options.wait).unwrap_or(deadline);
        self.repeat(deadline, |attempt| self.fetch_once(attempt, partition, from, options))
            .map_err(|error| error.in_request("Fetch", Some(partition)))
    }

    fn fetch_once(
        &self,
        attempt: &Attempt,
        partition: &TopicPartition,
        from: Offset,
        options: FetchOptions,
    ) -> Result<Fetched, ClientError> {
        let (leader, target) = self.target(attempt, partition)?;
        let position = [FetchPosition { target, from, max_bytes: options.max_bytes }];
        // A near replica may fail, and the leader may then name another one.
        for _ in 0..3 {
            let broker = self.near_replica(partition).unwrap_or(leader);
            let answer = self.fetch_in(attempt, broker, &position, options, None);
            match answer.and_then(|mut answer| answer.partitions.pop().unwrap_or(Ok(None))) {
                Ok(Some(fetched)) => return Ok(fetched),
                Err(error) if broker == leader => return Err(error),
                _ if self.near_replica(partition).unwrap_or(leader) == broker => break,
                _ => {}
            }
        }
        // The broker sends an empty answer to a client that exceeds its quota.
        Err(ClientError::new(ErrorKind::TimedOut, "the broker's answer lacks the partition"))
    }

    /// Returns the broker that sends a partition's records: a near replica, if the leader has named one.
    pub(crate) fn broker_to_fetch(&self, partition: &TopicPartition) -> Option<BrokerId> {
        self.settings()
            .rack
            .as_ref()
            .and_then(|_| self.near_replica(partition))
            .or_else(|| self.broker_of(partition))
    }

    /// Sends one fetch to a broker. Each partition may occur once.
    pub(crate) fn fetch_from(
        &self,
        broker: BrokerId,
        positions: &[FetchPosition<'_>],
        options: FetchOptions,
        session: Option<&mut FetchSession>,
    ) -> Result<FetchAnswer, ClientError> {
        self.once(None, |attempt| self.fetch_in(attempt, broker, positions, options, session))
    }

    /// Sends many fetches to a broker, without waiting for each answer. The results have the order of the positions.
    pub(crate) fn fetch_all(
        &self,
        broker: BrokerId,
        requests: &[Vec<FetchPosition<'_>>],
        isolation: Isolation,
    ) -> Result<Vec<Result<Option<Fetched>, ClientError>>, ClientError> {
        self.once(None, |attempt| {
            let request = |positions: &Vec<FetchPosition<'_>>| {
                let max_bytes =
                    positions.iter().map(|position| position.max_bytes).fold(0, i32::saturating_add);
                let request = self
                    .fetch_request(attempt, FetchOptions { max_bytes, isolation, ..FetchOptions::default() });
                // With a rack, the leader would name another replica in place of an answer.
                request.with_rack_id(StrBytes::default()).with_topics(topics(&Vec::from_iter(positions)))
            };
            let answers = self.ask_all(attempt, broker, &requests.iter().map(request).collect::<Vec<_>>())?;
            answers.iter().try_for_each(|answer| check(answer.error_code))?;
            let parts = answers
                .iter()
                .zip(requests)
                .map(|(answer, positions)| self.read_answer(answer, positions, (attempt, broker)));
            Ok(parts.flat_map(|answer| answer.partitions).collect())
        })
    }

    pub(super) fn fetch_in(
        &self,
        attempt: &Attempt,
        broker: BrokerId,
        positions: &[FetchPosition<'_>],
        options: FetchOptions,
        mut session: Option<&mut FetchSession>,
    ) -> Result<FetchAnswer, ClientError> {
        let mut request = self.fetch_request(attempt, options);
        let named = match &mut session {
            Some(session) => session.begin(&mut request, positions),
            None => positions.iter().collect(),
        };
        request.topics = topics(&named);
        let answer = self.ask(attempt, broker, &request).and_then(|answer| {
            check(answer.error_code).map_err(|error| error.in_request(FetchRequest::NAME, None))?;
            Ok(answer)
        });
        if let Some(session) = session {
            session.end(answer.as_ref().ok().map(|answer| answer.session_id));
        }
        let answer = answer.inspect_err(|_| {
            for position in positions {
                self.leave_near_replica(position.target.partition, broker);
            }
        })?;
        Ok(self.read_answer(&answer, positions, (attempt, broker)))
    }

    fn fetch_request(&self, attempt: &Attempt, options: FetchOptions) -> FetchRequest {
        let rack = self.settings().rack.clone().filter(|_| self.settings().replica.is_none());
        // The broker must answer before this attempt is over.
        let wait = options.wait.min(attempt.deadline.saturating_duration_since(Instant::now()) / 2);
        FetchRequest::default()
            .with_replica_id(self.replica_id().into())
            .with_max_wait_ms(i32::try_from(wait.as_millis()).unwrap_or(i32::MAX))
            .with_min_bytes(options.min_bytes)
            .with_max_bytes(options.max_bytes)
            .with_isolation_level(i8::from(options.isolation == Isolation::ReadCommitted))
            .with_rack_id(StrBytes::from_string(rack.unwrap_or_default()))
    }

    fn read_answer(
        &self,
        answer: &FetchResponse,
        positions: &[FetchPosition<'_>],
        sender: (&Attempt, BrokerId),
    ) -> FetchAnswer {
        let topics = answer.responses.iter().map(|topic| (&topic.topic, &topic.partitions));
        let parts = Parts::new(topics, |part| part.partition_index);
        let read = |position: &FetchPosition<'_>| {
            let partition = position.target.partition;
            let Some(data) = parts.get(partition) else { return Ok(None) };
            if let Err(error) = check_part(data.error_code, FetchRequest::NAME, partition, sender) {
                return if self.leave_near_replica(partition, sender.1) { Ok(None) } else { Err(error) };
            }
            if data.preferred_read_replica.0 >= 0 {
                self.set_near_replica(partition, Some(data.preferred_read_replica.0));
                return Ok(None);
            }
            Ok(Some(of_partition(data.clone())))
        };
        FetchAnswer {
            partitions: positions.iter().map(read).collect(),
            is_throttled: answer.throttle_time_ms > 0,
        }
    }

    /// Goes back to the leader if `broker` is the partition's near replica, which may have stopped or be behind.
    fn leave_near_replica(&self, partition: &TopicPartition, broker: BrokerId) -> bool {
        let is_near = self.near_replica(partition) == Some(broker);
        if is_near {
            self.set_near_replica(partition, None);
        }
        is_near
    }
}

fn topics(positions: &[&FetchPosition<'_>]) -> Vec<FetchTopic> {
    let parts = positions.iter().map(|FetchPosition { target, from, max_bytes }| {
        let part = FetchPartition::default()
            .with_partition(target.partition.partition)
            .with_current_leader_epoch(target.epoch_number())
            .with_fetch_offset(from.0)
            .with_partition_max_bytes(*max_bytes);
        (target.partition, part)
    });
    let topic = |(name, parts)| FetchTopic::default().with_topic(name).with_partitions(parts);
    by_topic(parts).into_iter().map(topic).collect()
}

fn of_partition(data: PartitionData) -> Fetched {
    let aborted = data.aborted_transactions.unwrap_or_default();
    let aborted = aborted.iter().map(|one| (ProducerId(one.producer_id.0), Offset(one.first_offset)));
    Fetched {
        records: data.records.unwrap_or_default(),
        log_start: Offset(data.log_start_offset),
        high_watermark: Offset(data.high_watermark),
        last_stable: Offset(data.last_stable_offset),
        aborted: aborted.collect(),
    }
}
