//! Decodes keys and values of Kafka's internal topics to JSON.
//!
//! ```json
//! {"type":1,"data":{"group":"g","topic":"orders","partition":0}}     a key
//! {"version":3,"data":{"offset":5, .. }}                             its value
//! {"type":"TOPIC_RECORD","version":0,"data":{ .. }}                  the value of a record without a key
//! ```
//! `data` is null if the type or the version is unknown, because a later release of Kafka has written it.

use crate::decode::ids::Part;
use crate::decode::jackson::{push_json, push_json_string};
use crate::decode::stage::{self, RecordDecoder};
use crate::format::record::Record;
use crate::format::schema::{
    Decoded, InternalTopic, SchemaFault, Value, decode_framed, decode_key, decode_value,
};
use crate::units::printable::escape_controls;

impl RecordDecoder for InternalTopic {
    fn decode(&self, record: &Record<'_>, part: Part, out: &mut Vec<u8>) -> Option<stage::Decoded<'_>> {
        out.append(&mut match part {
            Part::Key => key_json(*self, record)?,
            Part::Value => value_json(*self, record)?,
        });
        Some(stage::Decoded::default())
    }
}

/// Decodes the key of a record. `None` if it has no key or the key is damaged.
fn key_json(topic: InternalTopic, record: &Record<'_>) -> Option<Vec<u8>> {
    let key = record.key.filter(|_| topic.has_keys())?;
    let (number, data) = match decode_key(topic, key) {
        Ok(key) => (i64::from(key.number), known_fields(&key).cloned()),
        Err(SchemaFault::Type(number)) => (number, None),
        Err(_) => return None,
    };
    let mut out = format!("{{\"type\":{number},\"data\":").into_bytes();
    end(data.as_ref(), &mut out);
    Some(out)
}

/// Decodes the value of a record. `None` if it has no value or the value is damaged.
fn value_json(topic: InternalTopic, record: &Record<'_>) -> Option<Vec<u8>> {
    let value = record.value?;
    let mut out = b"{".to_vec();
    let decoded = if topic.has_keys() {
        let number = i16::from_be_bytes(*record.key?.first_chunk()?);
        decode_value(topic, number, value)
    } else {
        decode_framed(topic, value)
    };
    if !topic.has_keys() {
        match &decoded {
            Ok(decoded) => {
                let name = if topic == InternalTopic::ClusterMetadata {
                    type_name(decoded.name)
                } else {
                    decoded.name.to_owned()
                };
                out.extend_from_slice(b"\"type\":");
                push_json_string(name.as_bytes(), &mut out);
                out.push(b',');
            }
            Err(SchemaFault::Type(number)) => out.extend_from_slice(format!("\"type\":{number},").as_bytes()),
            Err(_) => {}
        }
    }
    let version = match &decoded {
        Ok(decoded) => i64::from(decoded.version),
        Err(SchemaFault::Version { version, .. }) => *version,
        Err(SchemaFault::Type(_)) if topic.has_keys() => i64::from(i16::from_be_bytes(*value.first_chunk()?)),
        Err(SchemaFault::Type(_)) => -1,
        Err(_) => return None,
    };
    if version >= 0 {
        out.extend_from_slice(format!("\"version\":{version},").as_bytes());
    }
    out.extend_from_slice(b"\"data\":");
    end(decoded.as_ref().ok().and_then(known_fields), &mut out);
    Some(out)
}

/// Returns the fields, unless there are bytes behind them. Previews of Kafka wrote other fields with the same version
/// number.
fn known_fields<'a, 'b>(decoded: &'a Decoded<'b>) -> Option<&'a Value<'b>> {
    (decoded.left_over == 0).then_some(&decoded.data)
}

fn end(data: Option<&Value<'_>>, out: &mut Vec<u8>) {
    push_json(data.unwrap_or(&Value::Null), out);
    out.push(b'}');
    escape_controls(out);
}

/// Returns Kafka's name for the type of a KRaft record. For example, `FeatureLevel` becomes
/// `FEATURE_LEVEL_RECORD`.
pub(crate) fn type_name(name: &str) -> String {
    let mut text = String::with_capacity(name.len() + 12);
    for letter in name.chars() {
        if letter.is_ascii_uppercase() && !text.is_empty() {
            text.push('_');
        }
        text.push(letter.to_ascii_uppercase());
    }
    text + "_RECORD"
}
