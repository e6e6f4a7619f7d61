//! The simulated brokers' answers to `Produce`. They take any sequence number, like brokers that have forgotten the producer.

use std::collections::HashMap;

use kafka_protocol::messages::produce_request::PartitionProduceData;
use kafka_protocol::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
use kafka_protocol::messages::{ProduceRequest, ProduceResponse};
use kafka_protocol::records::Record;

use super::State;
use super::answers::topic;
use crate::common::codecs;
use crate::common::shown::ShownRecord;

/// The requests that lose their connection, and their batches.
#[derive(Default)]
pub struct Writes {
    /// Each request with one of these numbers gets no answer, and its batches stop at this stage. Numbers count from 0.
    pub interruptions: HashMap<usize, Stage>,
    /// The error code for a request for the end of a log beyond its high watermark.
    pub hides_unreplicated_end: Option<i16>,
    /// A batch with this value is refused as invalid.
    pub refused_value: Option<String>,
    /// Requests wait while this is set.
    pub is_held_up: bool,
    pub requests: usize,
    pub producer_ids: usize,
    /// The batch of each partition that can't be read yet.
    held: HashMap<i32, (Stage, Vec<Record>)>,
}

/// How far a batch has come. Requests for its partition's end move it on, so that tests don't depend on time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    /// It arrives only when the test releases it.
    Stuck,
    /// It arrives only after the partition's next batch.
    Overtaken,
    /// The leader appends it after one such request.
    Queued,
    /// It stays above the high watermark for so many requests.
    Unreplicated(usize),
}

impl Writes {
    /// Returns the number of records above a partition's high watermark.
    pub(super) fn unreplicated(&self, partition: i32) -> i64 {
        match self.held.get(&partition) {
            Some((Stage::Unreplicated(_), records)) => records.len() as i64,
            _ => 0,
        }
    }
}

impl State {
    /// Returns `None` if the connection ends instead of an answer.
    pub(super) fn produce(&mut self, request: &ProduceRequest) -> Option<ProduceResponse> {
        let interruption = self.writes.interruptions.remove(&self.writes.requests);
        self.writes.requests += 1;
        let batches = request.topic_data.iter().flat_map(|topic| &topic.partition_data);
        if let Some(stage) = interruption {
            for batch in batches {
                self.release_held_batch(batch.index);
                self.writes.held.insert(batch.index, (stage, decode(batch)));
            }
            return None;
        }
        let answers = batches.map(|batch| self.take_batch(batch)).collect();
        let topic = TopicProduceResponse::default().with_name(topic()).with_partition_responses(answers);
        Some(ProduceResponse::default().with_responses(vec![topic]))
    }

    pub(super) fn advance_held_batch(&mut self, partition: i32) {
        let Some((stage, _)) = self.writes.held.get_mut(&partition) else { return };
        match stage {
            Stage::Stuck | Stage::Overtaken => {}
            Stage::Queued => *stage = Stage::Unreplicated(1),
            Stage::Unreplicated(0 | 1) => self.release_held_batch(partition),
            Stage::Unreplicated(requests) => *requests -= 1,
        }
    }

    /// Makes the partition's held batch readable, if there is one.
    pub fn release_held_batch(&mut self, partition: i32) {
        if let Some((_, records)) = self.writes.held.remove(&partition) {
            self.store(partition, records);
        }
    }

    fn take_batch(&mut self, batch: &PartitionProduceData) -> PartitionProduceResponse {
        const INVALID_RECORD: i16 = 87;
        if let Some(refused) = &self.writes.refused_value
            && decode(batch).iter().any(|record| record.value.as_deref() == Some(refused.as_bytes()))
        {
            return PartitionProduceResponse::default()
                .with_index(batch.index)
                .with_error_code(INVALID_RECORD);
        }
        let stage = self.writes.held.get(&batch.index).map(|(stage, _)| *stage);
        if matches!(stage, Some(Stage::Queued | Stage::Unreplicated(_))) {
            self.release_held_batch(batch.index);
        }
        let base_offset = self.store(batch.index, decode(batch));
        if stage == Some(Stage::Overtaken) {
            self.release_held_batch(batch.index);
        }
        PartitionProduceResponse::default().with_index(batch.index).with_base_offset(base_offset)
    }

    /// Appends the timestamps and values of records. Returns the offset of the first one.
    fn store(&mut self, partition: i32, records: Vec<Record>) -> i64 {
        let log = &mut self.logs[partition as usize];
        let base_offset = log.end;
        let numbered = (base_offset..).zip(records);
        log.append(
            numbered
                .map(|(offset, record)| ShownRecord::new(offset, record.timestamp, record.value.unwrap()))
                .collect(),
        );
        base_offset
    }
}

fn decode(batch: &PartitionProduceData) -> Vec<Record> {
    codecs::decode(batch.records.as_ref().unwrap()).unwrap()
}
