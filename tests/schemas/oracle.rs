//! `prost-reflect` as the oracle of our reader of Protobuf. The fuzz targets share this file.

use prost_reflect::prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use prost_reflect::{DescriptorPool, DynamicMessage, MessageDescriptor, SerializeOptions};
use serde_json::Value;

/// Returns the first message of a file that imports only Google's types.
pub(crate) fn first_message(text: &str) -> Option<MessageDescriptor> {
    let mut pool = DescriptorPool::global();
    pool.add_file_descriptor_proto(protox_parse::parse("schema", text).ok()?).ok()?;
    pool.get_file_by_name("schema")?.messages().next()
}

/// Checks the JSON that topicfs has printed for a payload, or its refusal. Returns whether there were two texts to compare.
pub(crate) fn check(of: &MessageDescriptor, payload: &[u8], own: Option<&str>) -> bool {
    let Ok(message) = DynamicMessage::decode(of.clone(), payload) else {
        // The library counts the entry of a map as a level of nesting.
        assert!(
            own.is_none_or(|json| json.matches('{').count() > 50),
            "{payload:02x?} is invalid, but shown as {own:?}"
        );
        return false;
    };
    if has_mistyped_map(of, payload).is_none_or(|has| has) {
        return false;
    }
    let mut json = Vec::new();
    let options = SerializeOptions::new().skip_default_fields(false);
    // It has no JSON for an `Any` of an unknown type, or for a time beyond the year 9999.
    if message.serialize_with_options(&mut serde_json::Serializer::new(&mut json), &options).is_err() {
        return false;
    }
    // Nor does `serde_json` read the deepest messages.
    let Ok(expected) = serde_json::from_slice::<Value>(&json) else { return false };
    let Some(own) = own else {
        let is_foreign = message.unknown_fields().next().is_some() && message.fields().next().is_none();
        assert!(is_foreign, "{payload:02x?} is refused, but is {expected}");
        return false;
    };
    let is_same = serde_json::from_str(own).is_ok_and(|own| is_same(&own, &expected));
    assert!(is_same, "{payload:02x?} is {expected}, not {own}");
    true
}

fn is_same(own: &Value, expected: &Value) -> bool {
    match (own, expected) {
        (Value::Array(own), Value::Array(expected)) => {
            own.len() == expected.len()
                && own.iter().zip(expected).all(|(own, expected)| is_same(own, expected))
        }
        (Value::Object(own), Value::Object(expected)) => {
            own.keys().eq(expected.keys())
                && own.values().zip(expected.values()).all(|(own, expected)| is_same(own, expected))
        }
        // Of the enum `NullValue`, the library prints even unknown numbers as null.
        (Value::Number(number), Value::Null) => number.as_i64().is_some_and(|number| number != 0),
        _ => own == expected,
    }
}

/// The library reads an entry of a map whatever its wire type is. topicfs refuses a wrong one, as for all other fields.
fn has_mistyped_map(of: &MessageDescriptor, mut rest: &[u8]) -> Option<bool> {
    let mut packed = None;
    while !rest.is_empty() {
        let (number, wire) = decode_key(&mut rest).ok()?;
        let mut value = rest;
        skip_field(wire, number, &mut rest, DecodeContext::default()).ok()?;
        value = &value[..value.len() - rest.len()];
        let field = of.get_field(number);
        match wire {
            WireType::LengthDelimited => drop(decode_varint(&mut value).ok()?),
            _ if field.as_ref().is_some_and(prost_reflect::FieldDescriptor::is_map) => return Some(true),
            WireType::StartGroup => {
                value = &value[..value.len() - prost_reflect::prost::encoding::key_len(number)];
            }
            _ => continue,
        }
        let kind = field.map(|field| field.kind()).or_else(|| Some(of.get_extension(number)?.kind()));
        let inner = match (of.full_name(), number) {
            ("google.protobuf.Any", 1) => {
                packed = of
                    .parent_pool()
                    .get_message_by_name(std::str::from_utf8(value).ok()?.rsplit('/').next()?);
                None
            }
            ("google.protobuf.Any", 2) => Some(packed.clone()?),
            _ => kind.and_then(|kind| kind.as_message().cloned()),
        };
        if inner.map_or(Some(false), |inner| has_mistyped_map(&inner, value))? {
            return Some(true);
        }
    }
    Some(false)
}
