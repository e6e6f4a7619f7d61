//! Reads transactions from their coordinator's records in `__transaction_state`.

use std::collections::BTreeSet;

use crate::catalog::coordinators::last_records::OwnerRecords;
use crate::catalog::coordinators::members::{numbers, text, text_of};
use crate::format::schema::{InternalTopic, Value, decode_key, decode_value};
use crate::units::ProducerId;

/// The last transaction of a transactional id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TransactionalId {
    /// The producer's `transactional.id`.
    pub id: String,
    /// The producer id.
    pub producer: ProducerId,
    /// The producer epoch.
    pub epoch: i16,
    /// Kafka's word for the transaction's state, such as `Ongoing`.
    pub state: String,
    /// When the transaction began, in milliseconds since 1970; `None` before the first one.
    pub started: Option<i64>,
    /// The partitions that the transaction has written to, as far as their markers are missing.
    pub partitions: BTreeSet<(String, i32)>,
    /// The time after which the coordinator aborts a transaction. `None` if it has answered with an error: the partitions are then unknown.
    pub timeout_ms: Option<i64>,
}

impl TransactionalId {
    /// Reads the transaction of `id`; `None` if its record is from a later release.
    pub fn new(id: &[u8], owned: &OwnerRecords) -> Option<Self> {
        let (key, record) = owned.iter().next()?;
        Some(Self { id: text(id), ..Self::decode(key, &record.value)? })
    }

    /// Reads one record of `__transaction_state`.
    pub(crate) fn decode(key: &[u8], value: &[u8]) -> Option<Self> {
        let key = decode_key(InternalTopic::Transactions, key).ok()?;
        let value = decode_value(InternalTopic::Transactions, key.number, value).ok()?;
        let data = value.data;
        let partitions = data.list("transactionPartitions").iter().flat_map(|topic| {
            let name = text_of(topic, "topic");
            numbers(topic.list("partitionIds")).map(move |partition| (name.clone(), partition))
        });
        Some(Self {
            id: text_of(&key.data, "transactionalId"),
            producer: ProducerId(data.number("producerId")?),
            epoch: i16::try_from(data.number("producerEpoch")?).ok()?,
            state: state_of(&data),
            started: data.number("transactionStartTimestampMs").filter(|time| *time >= 0),
            partitions: partitions.collect(),
            timeout_ms: data.number("transactionTimeoutMs"),
        })
    }

    /// Whether a transaction has begun and not ended.
    pub fn is_open(&self) -> bool {
        matches!(&*self.state, "Ongoing" | "PrepareCommit" | "PrepareAbort" | "PrepareEpochFence")
    }
}

/// Returns the state's name, or its number if a later release has added it.
fn state_of(data: &Value<'_>) -> String {
    match data.get("transactionStatus") {
        Some(Value::Number(number)) => number.to_string(),
        _ => text_of(data, "transactionStatus"),
    }
}
