//! Writing record batches.

use std::time::Instant;

use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{InitProducerIdRequest, ProduceRequest, ProduceResponse};
use kafka_protocol::protocol::StrBytes;

use super::cluster::Cluster;
use super::error::{ClientError, ErrorCode, check, unanswered};
use crate::units::{Offset, ProducerId, TopicPartition};

/// The position of the base offset in a batch. It isn't under the checksum.
const BASE_OFFSET: std::ops::Range<usize> = 0..8;

/// The position of the producer id in a batch.
const PRODUCER_ID: std::ops::Range<usize> = 43..51;

/// All replicas in sync have to confirm the batch.
const ALL: i16 = -1;

impl Cluster {
    /// Appends one batch, whatever its base offset is, and returns the offset of its first record when all replicas in sync have it.
    ///
    /// A batch with a producer id ([`Cluster::init_producer_id`]) and a sequence number is sent again after a
    /// lost connection: the broker recognises it. One without could be written twice, so the error is returned.
    ///
    /// # Errors
    /// If the batch isn't known to be written. It may be written all the same.
    pub fn produce(&self, partition: &TopicPartition, batch: Bytes) -> Result<Offset, ClientError> {
        // The broker sets the offset, and refuses a batch that has another one than 0.
        let mut batch = BytesMut::from(batch);
        if let Some(base_offset) = batch.get_mut(BASE_OFFSET) {
            base_offset.fill(0);
        }
        let is_recognised =
            batch.get(PRODUCER_ID).and_then(|id| id.first()).is_some_and(|first| *first < 0x80);
        let data = PartitionProduceData::default()
            .with_index(partition.partition)
            .with_records(Some(batch.freeze()));
        let topic = TopicProduceData::default()
            .with_name(StrBytes::from_string(partition.topic.clone()).into())
            .with_partition_data(vec![data]);
        let mut request = ProduceRequest::default().with_acks(ALL).with_topic_data(vec![topic]);
        let mut is_in_doubt = false;
        let written = self.repeat(self.deadline(), |attempt| {
            let (_, leader) = attempt.leader(partition)?;
            let remaining = attempt.deadline.saturating_duration_since(Instant::now());
            request.timeout_ms = i32::try_from(remaining.as_millis()).unwrap_or(i32::MAX);
            self.ask(attempt, leader, &request).and_then(base_offset).map_err(|error| {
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
        given.map_err(|error| error.in_request("InitProducerId", None))
    }
}

/// Returns the offset that the broker has given to the batch.
fn base_offset(answer: ProduceResponse) -> Result<Offset, ClientError> {
    let one = answer.responses.into_iter().flat_map(|topic| topic.partition_responses).next();
    let one = one.ok_or_else(|| unanswered().in_doubt())?;
    let Some(code) = ErrorCode::of(one.error_code) else { return Ok(Offset(one.base_offset)) };
    let error = ClientError::of_code(code).because(&one.error_message.unwrap_or_default());
    // Most errors that pass can also happen while the leader waits for its followers to copy the batch.
    let is_refused = !error.is_passing()
        || matches!(code, ErrorCode::NOT_ENOUGH_REPLICAS | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    Err(if is_refused { error } else { error.in_doubt() })
}
