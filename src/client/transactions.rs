//! Transactions, and the producers that write to a partition (KIP-664, Kafka 3.0).

use std::collections::{BTreeMap, HashMap, HashSet};

use kafka_protocol::messages::describe_producers_request::TopicRequest;
use kafka_protocol::messages::describe_producers_response::ProducerState;
use kafka_protocol::messages::{
    DescribeProducersRequest, DescribeTransactionsRequest, ListTransactionsRequest,
    describe_transactions_response, list_transactions_response,
};
use kafka_protocol::protocol::StrBytes;

use super::cluster::Cluster;
use super::error::{ClientError, ErrorKind, check, check_explained, unanswered};
use super::metadata::BrokerId;
use super::partial::Partial;
use super::targets::partitions;
use crate::units::{Offset, ProducerId, Timestamp, TopicPartition};

const TRANSACTIONAL_ID_NOT_FOUND: i16 = 105;

/// A transactional id with its newest transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Transaction {
    /// `transactional.id`.
    pub id: String,
    /// For example `Ongoing` or `CompleteCommit`.
    pub state: String,
    /// The producer that has the id at the moment.
    pub producer: ProducerId,
    /// Increases when another process takes over the id.
    pub producer_epoch: i16,
    /// `None` if no transaction is open.
    pub started: Option<Timestamp>,
    /// The time after which the coordinator aborts it.
    pub timeout_ms: i32,
    /// The partitions that the open transaction has written to.
    pub partitions: Vec<TopicPartition>,
    /// The broker that coordinates the id.
    pub coordinator: BrokerId,
    /// False if the coordinator has answered with an error. Then only the id, the producer and the state are known.
    pub is_described: bool,
}

/// The state of a producer in a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ActiveProducer {
    /// The producer.
    pub id: ProducerId,
    /// Its epoch in its last batch.
    pub epoch: i32,
    /// The sequence number of its last record.
    pub last_sequence: i32,
    /// The largest timestamp of its last batch.
    pub last_timestamp: Timestamp,
    /// The epoch of the coordinator that wrote its last marker; -1 if there is none.
    pub coordinator_epoch: i32,
    /// The first offset of its open transaction.
    pub transaction_start: Option<Offset>,
}

impl Cluster {
    /// The transactional ids of all brokers that are running.
    ///
    /// # Errors
    /// If no metadata can be read. Errors of single brokers are in the result.
    pub fn transactions(&self) -> Result<Partial<Transaction>, ClientError> {
        self.each_broker("ListTransactions", |attempt, broker| {
            let listed = self.ask(attempt, broker, &ListTransactionsRequest::default())?;
            check(listed.error_code)?;
            let ids: Vec<_> =
                listed.transaction_states.iter().map(|one| one.transactional_id.clone()).collect();
            if ids.is_empty() {
                return Ok(Vec::new());
            }
            let request = DescribeTransactionsRequest::default().with_transactional_ids(ids);
            let described = self.ask(attempt, broker, &request)?.transaction_states.into_iter();
            let mut described: HashMap<_, _> =
                described.map(|one| (one.transactional_id.clone(), one)).collect();
            let known = listed.transaction_states.into_iter().filter_map(|listed| {
                match described.remove(&listed.transactional_id) {
                    Some(one) if one.error_code == 0 => Some((one, true)),
                    // The id has expired since it was listed.
                    Some(one) if one.error_code == TRANSACTIONAL_ID_NOT_FOUND => None,
                    _ => Some((undescribed(listed), false)),
                }
            });
            let transactions = known.map(|(one, is_described)| Transaction {
                is_described,
                id: one.transactional_id.to_string(),
                state: one.transaction_state.to_string(),
                producer: ProducerId(one.producer_id.0),
                producer_epoch: one.producer_epoch,
                started: (one.transaction_start_time_ms >= 0)
                    .then_some(Timestamp(one.transaction_start_time_ms)),
                timeout_ms: one.transaction_timeout_ms,
                partitions: partitions(one.topics.iter().map(|topic| (&*topic.topic, &topic.partitions))),
                coordinator: broker,
            });
            Ok(transactions.collect())
        })
    }

    /// Whether the user may describe every transactional id. Brokers list only those ids, and don't say if there are
    /// others. So this asks for an id that no producer has: only a right for all ids covers it.
    ///
    /// # Errors
    /// If no broker answers.
    pub fn sees_all_transactions(&self) -> Result<bool, ClientError> {
        let id = StrBytes::from_static_str("topicfs-permission-check");
        let request = DescribeTransactionsRequest::default().with_transactional_ids(vec![id.into()]);
        self.ask_any(&request, &self.limit(), |answer| {
            let one = answer.transaction_states.first().ok_or_else(unanswered)?;
            Ok(!check(one.error_code).is_err_and(|error| error.kind() == ErrorKind::NotAuthorized))
        })
    }

    /// Returns those of the partitions whose leaders say that no transaction is open, with one request to each leader.
    pub(crate) fn without_transactions(&self, partitions: &[&TopicPartition]) -> HashSet<TopicPartition> {
        self.with_producers(partitions, |producers| {
            producers.iter().all(|one| one.current_txn_start_offset < 0)
        })
    }

    /// Returns those of the partitions whose leaders remember a producer that has ended a transaction.
    pub(crate) fn with_markers(&self, partitions: &[&TopicPartition]) -> HashSet<TopicPartition> {
        self.with_producers(partitions, |producers| producers.iter().any(|one| one.coordinator_epoch >= 0))
    }

    /// Returns those of the partitions with an open transaction whose last batch is older than `time`.
    pub(crate) fn with_idle_transactions(
        &self,
        partitions: &[&TopicPartition],
        time: Timestamp,
    ) -> HashSet<TopicPartition> {
        let is_idle = |one: &ProducerState| one.current_txn_start_offset >= 0 && one.last_timestamp < time.0;
        self.with_producers(partitions, |producers| producers.iter().any(is_idle))
    }

    fn with_producers(
        &self,
        partitions: &[&TopicPartition],
        is_chosen: impl Fn(&[ProducerState]) -> bool + Sync,
    ) -> HashSet<TopicPartition> {
        let answers = self.each_broker("DescribeProducers", |attempt, broker| {
            let mut topics: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
            for one in partitions.iter().filter(|one| attempt.leader(one).is_ok_and(|(_, id)| id == broker)) {
                topics.entry(&one.topic).or_default().push(one.partition);
            }
            if topics.is_empty() {
                return Ok(Vec::new());
            }
            let topics = topics.into_iter().map(|(name, numbers)| topic_request(name, numbers));
            let request = DescribeProducersRequest::default().with_topics(topics.collect());
            let mut chosen = Vec::new();
            for topic in self.ask(attempt, broker, &request)?.topics {
                let numbers = topic.partitions.iter().filter_map(|one| {
                    (one.error_code == 0 && is_chosen(&one.active_producers)).then_some(one.partition_index)
                });
                chosen.extend(
                    numbers.map(|partition| TopicPartition { topic: topic.name.to_string(), partition }),
                );
            }
            Ok(chosen)
        });
        answers.into_iter().flat_map(|answers| answers.found).collect()
    }

    /// The producers whose state the leader of a partition remembers.
    ///
    /// # Errors
    /// Of the kind `Gone` if the partition doesn't exist, `Unsupported` before Kafka 2.8.
    pub fn producers(&self, partition: &TopicPartition) -> Result<Vec<ActiveProducer>, ClientError> {
        let topic = topic_request(&partition.topic, vec![partition.partition]);
        let request = DescribeProducersRequest::default().with_topics(vec![topic]);
        let producers = self.repeat(self.deadline(), |attempt| {
            let (_, leader) = attempt.leader(partition)?;
            let answer = self.ask(attempt, leader, &request)?;
            let one = answer.topics.into_iter().flat_map(|topic| topic.partitions).next();
            let one = one.ok_or_else(unanswered)?;
            check_explained(one.error_code, one.error_message.as_deref())?;
            let producers = one.active_producers.iter().map(|producer| ActiveProducer {
                id: ProducerId(producer.producer_id.0),
                epoch: producer.producer_epoch,
                last_sequence: producer.last_sequence,
                last_timestamp: Timestamp(producer.last_timestamp),
                coordinator_epoch: producer.coordinator_epoch,
                transaction_start: (producer.current_txn_start_offset >= 0)
                    .then_some(Offset(producer.current_txn_start_offset)),
            });
            Ok(producers.collect())
        });
        producers.map_err(|error| error.in_request("DescribeProducers", Some(partition)))
    }
}

fn undescribed(
    listed: list_transactions_response::TransactionState,
) -> describe_transactions_response::TransactionState {
    describe_transactions_response::TransactionState::default()
        .with_transactional_id(listed.transactional_id)
        .with_producer_id(listed.producer_id)
        .with_transaction_state(listed.transaction_state)
        .with_producer_epoch(-1)
        .with_transaction_start_time_ms(-1)
}

fn topic_request(name: &str, partitions: Vec<i32>) -> TopicRequest {
    let name = StrBytes::from_string(name.to_owned()).into();
    TopicRequest::default().with_name(name).with_partition_indexes(partitions)
}
