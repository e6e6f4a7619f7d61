//! Decodes fields that contain more than the schema says: the subscriptions of classic consumer groups, and
//! the names of transaction states.

use super::value::Value;

/// The states of a transaction, by their number.
const TRANSACTION_STATES: [&str; 8] = [
    "Empty",
    "Ongoing",
    "PrepareCommit",
    "PrepareAbort",
    "CompleteCommit",
    "CompleteAbort",
    "Dead",
    "PrepareEpochFence",
];

/// Decodes the subscription and the assignment of each member of a consumer group. If that fails, the field
/// keeps its bytes.
pub(super) fn expand<'a>(group: &mut Value<'a>, decode: fn(&str, &'a [u8]) -> Option<Value<'a>>) {
    if group.text("protocolType") != Some(b"consumer") {
        return;
    }
    let Some(Value::List(members)) = group.get_mut("members") else { return };
    for member in members {
        for (field, schema) in
            [("subscription", "ConsumerProtocolSubscription"), ("assignment", "ConsumerProtocolAssignment")]
        {
            if let Some(value) = member.get_mut(field)
                && let Value::Bytes(bytes) = *value
                && let Some(data) = decode(schema, bytes)
            {
                *value = data;
            }
        }
    }
}

/// Replaces the number of a transaction's state by its name.
pub(super) fn name_state(transaction: &mut Value<'_>) {
    if let Some(state) = transaction.get_mut("transactionStatus")
        && let Value::Number(number) = *state
        && let Some(name) = usize::try_from(number).ok().and_then(|number| TRANSACTION_STATES.get(number))
    {
        *state = Value::Text(name.as_bytes());
    }
}
