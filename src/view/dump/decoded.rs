//! Renders records of internal topics like the decoders of kafka-dump-log.

use crate::decode::internal::type_name;
use crate::decode::jackson::{push_json, push_json_string};
use crate::decode::java::push_text;
use crate::format::schema::{
    Decoded, InternalTopic, SchemaFault, Value, decode_framed, decode_key, decode_value,
};

/// The states of a segment in tiered storage. The index is Kafka's number for the state.
const SEGMENT_STATES: [&str; 4] =
    ["COPY_SEGMENT_STARTED", "COPY_SEGMENT_FINISHED", "DELETE_SEGMENT_STARTED", "DELETE_SEGMENT_FINISHED"];
/// The states of a deleted partition in tiered storage. The index is Kafka's number for the state.
const PARTITION_STATES: [&str; 3] =
    ["DELETE_PARTITION_MARKED", "DELETE_PARTITION_STARTED", "DELETE_PARTITION_FINISHED"];

/// Appends the decoded key and value, as ` key: ... payload: ...`. If they can't be decoded, appends the
/// error like Kafka.
pub(super) fn push(
    topic: InternalTopic,
    offset: i64,
    key: Option<&[u8]>,
    value: Option<&[u8]>,
    out: &mut Vec<u8>,
) {
    let before = out.len();
    let (part, result) = if topic.has_keys() {
        ("key", push_keyed(topic, offset, key, value, out))
    } else {
        ("payload", push_framed(topic, value, out))
    };
    if let Err(fault) = result {
        out.truncate(before);
        let place = if topic == InternalTopic::ClusterMetadata { "" } else { "offset " };
        out.extend_from_slice(format!(" {part}: Error at {place}{offset}, skipping. {fault}").as_bytes());
    }
}

fn push_keyed(
    topic: InternalTopic,
    offset: i64,
    key: Option<&[u8]>,
    value: Option<&[u8]>,
    out: &mut Vec<u8>,
) -> Result<(), String> {
    let key = match decode_key(topic, key.ok_or("The record has no key.")?) {
        Err(SchemaFault::Type(number)) => {
            let text = format!(" key: Unknown record type {number} at offset {offset}, skipping.");
            out.extend_from_slice(text.as_bytes());
            return Ok(());
        }
        key => key.map_err(|fault| fault.to_string())?,
    };
    out.extend_from_slice(format!(" key: {{\"type\":\"{}\",\"data\":", key.number).as_bytes());
    push_json(&key.data, out);
    out.extend_from_slice(b"} payload: ");
    let Some(value) = value else {
        out.extend_from_slice(b"<DELETE>");
        return Ok(());
    };
    let value = decode_value(topic, key.number, value).map_err(|fault| fault.to_string())?;
    out.extend_from_slice(format!("{{\"version\":\"{}\",\"data\":", value.version).as_bytes());
    push_json(&value.data, out);
    out.push(b'}');
    Ok(())
}

fn push_framed(topic: InternalTopic, value: Option<&[u8]>, out: &mut Vec<u8>) -> Result<(), String> {
    let value = value.ok_or("The record has no value.")?;
    let decoded = decode_framed(topic, value).map_err(|fault| fault.to_string())?;
    out.extend_from_slice(b" payload: ");
    if topic == InternalTopic::RemoteLog {
        return push_remote(&decoded, out).ok_or_else(|| "A field is missing.".to_owned());
    }
    if decoded.left_over > 0 {
        return Err(format!(
            "Found {} byte(s) of garbage after {}",
            decoded.left_over,
            type_name(decoded.name)
        ));
    }
    out.extend_from_slice(b"{\"type\":");
    push_json_string(type_name(decoded.name).as_bytes(), out);
    out.extend_from_slice(format!(",\"version\":{},\"data\":", decoded.version).as_bytes());
    push_json(&decoded.data, out);
    out.push(b'}');
    Ok(())
}

/// Appends a record of `__remote_log_metadata` like `toString` of its Java class. Returns `None` if a field
/// is missing or the type is unknown.
fn push_remote(decoded: &Decoded<'_>, out: &mut Vec<u8>) -> Option<()> {
    let data = &decoded.data;
    let number = |name| data.number(name);
    let (time, broker) = (number("eventTimestampMs")?, number("brokerId")?);
    match decoded.name {
        "RemoteLogSegmentMetadata" => {
            out.extend_from_slice(b"RemoteLogSegmentMetadata{remoteLogSegmentId=");
            push_segment_id(data.get("remoteLogSegmentId")?, out)?;
            let epochs: Vec<String> = data
                .list("segmentLeaderEpochs")
                .iter()
                .map(|epoch| Some(format!("{}={}", epoch.number("leaderEpoch")?, epoch.number("offset")?)))
                .collect::<Option<_>>()?;
            let is_txn_index_empty = matches!(data.get("txnIndexEmpty"), Some(Value::Bool(true)));
            let text = format!(
                ", startOffset={}, endOffset={}, brokerId={broker}, maxTimestampMs={}, eventTimestampMs={time}, \
                 segmentLeaderEpochs={{{}}}, segmentSizeInBytes={}, customMetadata={}, state={}, \
                 txnIdxEmpty={is_txn_index_empty}}}",
                number("startOffset")?,
                number("endOffset")?,
                number("maxTimestampMs")?,
                epochs.join(", "),
                number("segmentSizeInBytes")?,
                custom_metadata(data),
                state(data, "remoteLogSegmentState", &SEGMENT_STATES)?,
            );
            out.extend_from_slice(text.as_bytes());
        }
        "RemoteLogSegmentMetadataUpdate" => {
            out.extend_from_slice(b"RemoteLogSegmentMetadataUpdate{remoteLogSegmentId=");
            push_segment_id(data.get("remoteLogSegmentId")?, out)?;
            let text = format!(
                ", customMetadata={}, state={}, eventTimestampMs={time}, brokerId={broker}}}",
                custom_metadata(data),
                state(data, "remoteLogSegmentState", &SEGMENT_STATES)?
            );
            out.extend_from_slice(text.as_bytes());
        }
        "RemotePartitionDeleteMetadata" => {
            out.extend_from_slice(b"RemotePartitionDeleteMetadata{topicPartition=");
            push_partition(data.get("topicIdPartition")?, out)?;
            let state = state(data, "remotePartitionDeleteState", &PARTITION_STATES)?;
            let text = format!(", state={state}, eventTimestampMs={time}, brokerId={broker}}}");
            out.extend_from_slice(text.as_bytes());
        }
        _ => return None,
    }
    Some(())
}

fn push_segment_id(id: &Value<'_>, out: &mut Vec<u8>) -> Option<()> {
    out.extend_from_slice(b"RemoteLogSegmentId{topicIdPartition=");
    push_partition(id.get("topicIdPartition")?, out)?;
    out.extend_from_slice(format!(", id={}}}", id.uuid("id")?).as_bytes());
    Some(())
}

fn push_partition(partition: &Value<'_>, out: &mut Vec<u8>) -> Option<()> {
    out.extend_from_slice(format!("{}:", partition.uuid("id")?).as_bytes());
    push_text(partition.text("name")?, out);
    out.extend_from_slice(format!("-{}", partition.number("partition")?).as_bytes());
    Some(())
}

fn custom_metadata(data: &Value<'_>) -> String {
    match data.get("customMetadata") {
        Some(Value::Bytes(bytes)) => format!("Optional[CustomMetadata{{{} bytes}}]", bytes.len()),
        _ => "Optional.empty".to_owned(),
    }
}

fn state(data: &Value<'_>, field: &str, names: &[&'static str]) -> Option<&'static str> {
    names.get(usize::try_from(data.number(field)?).ok()?).copied()
}
