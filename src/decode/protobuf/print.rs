//! Prints a message as canonical proto3 JSON, with the defaults of fields that have no presence.
//!
//! The library's own printer isn't used, since it prints maps in a random order, and a file must keep its bytes. Here they are sorted.
//! A well-known type whose value has no canonical form is printed as an ordinary message.

use std::borrow::Cow;

use prost_reflect::{DynamicMessage, Kind, MapKey, ReflectMessage, Value};

use crate::decode::fault::{Fault, max_json_bytes};
use crate::decode::json::{
    as_json, close, push_base64, push_bool, push_float, push_integer, push_minified, push_text,
};

/// `Any` begins a new message, so the library's limit doesn't cover it.
const MAX_DEPTH: usize = 100;

/// Says whether the JSON has all fields of the bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::decode) enum Fields {
    All,
    /// The schema lacks some fields. JSON has no form for them.
    OnlyKnown,
}

/// Appends a message of `len` bytes. After an error, `out` may have a part of it.
pub(super) fn push(message: &DynamicMessage, len: usize, out: &mut Vec<u8>) -> Result<Fields, Fault> {
    let mut printer = Printer { max_end: out.len() + max_json_bytes(len), fields: Fields::All, out };
    printer.message(message, 0)?;
    Ok(printer.fields)
}

struct Printer<'a> {
    max_end: usize,
    fields: Fields,
    out: &'a mut Vec<u8>,
}

impl Printer<'_> {
    fn message(&mut self, message: &DynamicMessage, depth: usize) -> Result<(), Fault> {
        if depth > MAX_DEPTH {
            return Err(Fault::Depth);
        }
        if message.unknown_fields().next().is_some() {
            self.fields = Fields::OnlyKnown;
        }
        if !self.well_known(message, depth)? {
            self.out.push(b'{');
            self.members(message, depth)?;
            close(b'}', self.out);
        }
        Ok(())
    }

    fn members(&mut self, message: &DynamicMessage, depth: usize) -> Result<(), Fault> {
        for field in message
            .descriptor()
            .fields()
            .filter(|field| !field.supports_presence() || message.has_field(field))
        {
            self.member(field.json_name(), &message.get_field(&field), &field.kind(), depth)?;
        }
        message
            .extensions()
            .try_for_each(|(field, value)| self.member(field.json_name(), value, &field.kind(), depth))
    }

    fn member(&mut self, name: &str, value: &Value, kind: &Kind, depth: usize) -> Result<(), Fault> {
        push_text(name, self.out);
        self.out.push(b':');
        self.item(value, kind, depth)
    }

    /// Appends a value and a comma.
    fn item(&mut self, value: &Value, kind: &Kind, depth: usize) -> Result<(), Fault> {
        self.value(value, kind, depth)?;
        self.out.push(b',');
        if self.out.len() > self.max_end { Err(Fault::TooMuchJson) } else { Ok(()) }
    }

    fn value(&mut self, value: &Value, kind: &Kind, depth: usize) -> Result<(), Fault> {
        match value {
            Value::Bool(flag) => push_bool(*flag, self.out),
            Value::I32(number) => push_integer(*number, self.out),
            Value::U32(number) => push_integer(*number, self.out),
            Value::I64(number) => push_text(itoa::Buffer::new().format(*number), self.out),
            Value::U64(number) => push_text(itoa::Buffer::new().format(*number), self.out),
            Value::F32(number) => push_float(*number, self.out),
            Value::F64(number) => push_float(*number, self.out),
            Value::String(text) => push_text(text, self.out),
            Value::Bytes(bytes) => push_base64(bytes, self.out),
            Value::EnumNumber(number) => match kind.as_enum().and_then(|of| of.get_value(*number)) {
                Some(named) if named.full_name() == "google.protobuf.NULL_VALUE" => {
                    self.out.extend_from_slice(b"null");
                }
                Some(named) => push_text(named.name(), self.out),
                None => push_integer(*number, self.out),
            },
            Value::Message(message) => self.message(message, depth + 1)?,
            Value::List(items) => {
                self.out.push(b'[');
                items.iter().try_for_each(|item| self.item(item, kind, depth))?;
                close(b']', self.out);
            }
            Value::Map(map) => {
                let of_values =
                    kind.as_message().and_then(|entry| entry.get_field(2)).ok_or(Fault::Schema)?.kind();
                let mut entries: Vec<_> = map.iter().collect();
                entries.sort_unstable_by_key(|(key, _)| *key);
                self.out.push(b'{');
                entries
                    .into_iter()
                    .try_for_each(|(key, value)| self.member(&key_text(key), value, &of_values, depth))?;
                close(b'}', self.out);
            }
        }
        Ok(())
    }

    /// Appends a type that has a JSON form of its own. Returns false if the message has none.
    fn well_known(&mut self, message: &DynamicMessage, depth: usize) -> Result<bool, Fault> {
        let descriptor = message.descriptor();
        let field = match descriptor.full_name().strip_prefix("google.protobuf.") {
            Some("Any") => return self.any(message, depth),
            Some("Timestamp" | "Duration" | "FieldMask") => {
                let json = serde_json::to_vec(message).unwrap_or_default();
                return Ok(as_json(&json).map(|json| push_minified(json, self.out)).is_some());
            }
            Some("Value") => descriptor.fields().find(|field| message.has_field(field)),
            Some(name) if is_wrapper(name) => descriptor.get_field(1),
            _ => return Ok(false),
        };
        match field {
            Some(field) => self.value(&message.get_field(&field), &field.kind(), depth)?,
            None => self.out.extend_from_slice(b"null"),
        }
        Ok(true)
    }

    fn any(&mut self, any: &DynamicMessage, depth: usize) -> Result<bool, Fault> {
        let (Some(url), Some(bytes)) = (any.get_field_by_number(1), any.get_field_by_number(2)) else {
            return Ok(false);
        };
        let (Some(url), Some(bytes)) = (url.as_str(), bytes.as_bytes()) else { return Ok(false) };
        let name = url.rsplit('/').next().unwrap_or(url);
        let packed = any.descriptor().parent_pool().get_message_by_name(name);
        let packed = packed.and_then(|descriptor| DynamicMessage::decode(descriptor, bytes.clone()).ok());
        if url.is_empty() && bytes.is_empty() {
            self.out.extend_from_slice(b"{}");
            return Ok(true);
        }
        self.out.extend_from_slice(b"{\"@type\":");
        push_text(url, self.out);
        self.out.push(b',');
        match packed {
            None => self.member("value", &Value::Bytes(bytes.clone()), &Kind::Bytes, depth)?,
            Some(packed) if name.strip_prefix("google.protobuf.").is_some_and(has_own_form) => {
                self.member("value", &Value::Message(packed), &Kind::Bytes, depth)?;
            }
            Some(packed) => self.members(&packed, depth + 1)?,
        }
        close(b'}', self.out);
        Ok(true)
    }
}

/// Whether a type of `google.protobuf` is shown as its only field.
fn is_wrapper(name: &str) -> bool {
    const WRAPPED: [&str; 10] =
        ["Bool", "Bytes", "Double", "Float", "Int32", "Int64", "List", "String", "UInt32", "UInt64"];
    name == "Struct" || name.strip_suffix("Value").is_some_and(|wrapped| WRAPPED.contains(&wrapped))
}

fn has_own_form(name: &str) -> bool {
    is_wrapper(name) || ["Any", "Duration", "FieldMask", "Timestamp", "Value"].contains(&name)
}

fn key_text(key: &MapKey) -> Cow<'_, str> {
    Cow::Owned(match key {
        MapKey::String(text) => return text.into(),
        MapKey::Bool(flag) => flag.to_string(),
        MapKey::I32(number) => number.to_string(),
        MapKey::I64(number) => number.to_string(),
        MapKey::U32(number) => number.to_string(),
        MapKey::U64(number) => number.to_string(),
    })
}
