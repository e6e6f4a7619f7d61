//! Decodes keys and values of internal topics by the table of schemas.

use super::members;
use super::table::{self, Field, InternalTopic, Kind, Part, Schema};
use super::value::Value;
use crate::format::cursor::Cursor;
use crate::format::error::RecordFault;

/// A decoded key or value.
#[derive(Debug, Clone, PartialEq)]
pub struct Decoded<'a> {
    /// The number of the record type. Decoding a value needs the number from its key.
    pub number: i16,
    /// The name of the type in Kafka's schemas, without `Key`, `Value` or `Record`.
    pub name: &'static str,
    /// The version of the value's schema; 0 for keys.
    pub version: i16,
    /// The fields, as a struct.
    pub data: Value<'a>,
    /// The number of bytes after the last field. It can be above 0, since previews of Kafka wrote other
    /// fields under the same version.
    pub left_over: usize,
}

/// The reason why a key or value can't be decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SchemaFault {
    /// The type is unknown. It belongs to a later release.
    #[error("unknown record type {0}")]
    Type(i64),
    /// The version is unknown. It belongs to a later release.
    #[error("unknown version {version} of {name}")]
    Version {
        /// The name of the type.
        name: &'static str,
        /// The stored version.
        version: i64,
    },
    /// The frame version of a KRaft record is unknown. It belongs to a later release.
    #[error("unknown frame version {0}")]
    Frame(u32),
    /// The bytes of the record are malformed.
    #[error(transparent)]
    Record(#[from] RecordFault),
}

/// Decodes a record's key.
///
/// # Errors
/// If the type is unknown, or the key is malformed.
pub fn decode_key(topic: InternalTopic, key: &[u8]) -> Result<Decoded<'_>, SchemaFault> {
    let mut cursor = Cursor::new(key);
    let number = cursor.i16()?;
    let schema = table::schema(topic, Part::Key, number).ok_or(SchemaFault::Type(number.into()))?;
    read(schema, number, 0, cursor)
}

/// Decodes the value of a record. `number` is the type of its key.
///
/// # Errors
/// If the type or version is unknown, or the value is malformed.
pub fn decode_value(topic: InternalTopic, number: i16, value: &[u8]) -> Result<Decoded<'_>, SchemaFault> {
    let mut cursor = Cursor::new(value);
    let version = cursor.i16()?;
    let schema = table::schema(topic, Part::Value, number).ok_or(SchemaFault::Type(number.into()))?;
    let mut decoded = read(schema, number, version, cursor)?;
    match topic {
        InternalTopic::Offsets => members::expand(&mut decoded.data, decode_member_field),
        InternalTopic::Transactions => members::name_state(&mut decoded.data),
        _ => {}
    }
    Ok(decoded)
}

/// Decodes the value of a record without a key. KRaft and tiered storage write such records.
///
/// # Errors
/// If the frame version, type or version is unknown, or the value is malformed.
pub fn decode_framed(topic: InternalTopic, value: &[u8]) -> Result<Decoded<'_>, SchemaFault> {
    let mut cursor = Cursor::new(value);
    match cursor.unsigned()? {
        1 => {}
        frame => return Err(SchemaFault::Frame(frame)),
    }
    let (number, version) = (cursor.unsigned()?, cursor.unsigned()?);
    let known = i16::try_from(number).ok().and_then(|id| Some((id, table::schema(topic, Part::Value, id)?)));
    let (id, schema) = known.ok_or(SchemaFault::Type(number.into()))?;
    let unknown = SchemaFault::Version { name: schema.name, version: version.into() };
    read(schema, id, i16::try_from(version).map_err(|_| unknown)?, cursor)
}

/// Decodes an answer of a broker, without its header.
pub(crate) fn decode_message<'a>(
    name: &'static str,
    version: i16,
    bytes: &'a [u8],
) -> Result<Value<'a>, SchemaFault> {
    let schema = table::named_schema(name).ok_or(SchemaFault::Version { name, version: version.into() })?;
    Ok(read(schema, -1, version, Cursor::new(bytes))?.data)
}

/// Decodes the subscription or the assignment of a group's member, which begins with its own version.
fn decode_member_field<'a>(schema: &str, bytes: &'a [u8]) -> Option<Value<'a>> {
    let mut cursor = Cursor::new(bytes);
    let version = cursor.i16().ok()?;
    read(table::named_schema(schema)?, -1, version, cursor).ok().map(|decoded| decoded.data)
}

fn read<'a>(
    schema: &'static Schema,
    number: i16,
    version: i16,
    mut cursor: Cursor<'a>,
) -> Result<Decoded<'a>, SchemaFault> {
    if !schema.versions.has(version) {
        return Err(SchemaFault::Version { name: schema.name, version: version.into() });
    }
    let reader = Reader { version, is_flexible: schema.flexible.has(version) };
    let data = reader.fields(&schema.fields, &mut cursor)?;
    Ok(Decoded { number, name: schema.name, version, data, left_over: cursor.rest().len() })
}

/// Reads the fields of one schema version.
#[derive(Clone, Copy)]
struct Reader {
    version: i16,
    is_flexible: bool,
}

impl Reader {
    fn fields<'a>(self, fields: &'static [Field], cursor: &mut Cursor<'a>) -> Result<Value<'a>, SchemaFault> {
        let present = fields.iter().filter(|field| field.versions.has(self.version));
        let mut values: Vec<(&Field, Option<Value<'a>>)> = Vec::with_capacity(fields.len());
        for field in present {
            let is_tagged = field.tagged.has(self.version);
            values.push((field, if is_tagged { None } else { Some(self.field(field, cursor)?) }));
        }
        if self.is_flexible {
            for _ in 0..cursor.unsigned()? {
                let tag = cursor.unsigned()?;
                let len = usize::try_from(cursor.unsigned()?).map_err(|_| RecordFault::Length)?;
                let mut bytes = Cursor::new(cursor.take(len)?);
                let is_it = |field: &Field| field.tagged.has(self.version) && field.tag == tag;
                // Ignore unknown tags: a later release may have added them.
                if let Some((field, value)) = values.iter_mut().find(|(field, _)| is_it(field)) {
                    *value =
                        Some(self.field(field, &mut bytes)?).filter(|value| !value.is_default(field.default));
                }
            }
        }
        let values = values.into_iter().filter_map(|(field, value)| Some((field.name, value?)));
        Ok(Value::Struct(values.collect()))
    }

    fn field<'a>(self, field: &'static Field, cursor: &mut Cursor<'a>) -> Result<Value<'a>, SchemaFault> {
        let is_nullable = field.nullable.has(self.version);
        let value = if field.is_list {
            match self.len(cursor)? {
                None => Value::Null,
                // Check the length before allocating: each element takes at least one byte, except a struct
                // without fields.
                Some(len) if len > cursor.rest().len() => return Err(RecordFault::Cut.into()),
                Some(len) => {
                    let elements = (0..len).map(|_| self.element(&field.kind, cursor));
                    Value::List(elements.collect::<Result<_, _>>()?)
                }
            }
        } else if matches!(field.kind, Kind::Struct(_)) && is_nullable && self.is_null(field, cursor)? {
            Value::Null
        } else {
            self.element(&field.kind, cursor)?
        };
        match value {
            Value::Null if !is_nullable => Err(RecordFault::Length.into()),
            value => Ok(value),
        }
    }

    /// Reads whether a nullable struct is null. This is a byte before the struct, or a varint if the field is
    /// tagged.
    fn is_null(self, field: &Field, cursor: &mut Cursor<'_>) -> Result<bool, SchemaFault> {
        Ok(if field.tagged.has(self.version) { cursor.unsigned()? == 0 } else { cursor.i8()? < 0 })
    }

    fn element<'a>(self, kind: &'static Kind, cursor: &mut Cursor<'a>) -> Result<Value<'a>, SchemaFault> {
        Ok(match kind {
            Kind::Bool => Value::Bool(cursor.u8()? != 0),
            Kind::Int8 => Value::Number(cursor.i8()?.into()),
            Kind::Int16 => Value::Number(cursor.i16()?.into()),
            Kind::Uint16 => Value::Number(cursor.i16()?.cast_unsigned().into()),
            Kind::Int32 => Value::Number(cursor.i32()?.into()),
            Kind::Int64 => Value::Number(cursor.i64()?),
            Kind::Float64 => Value::Float(f64::from_bits(cursor.i64()?.cast_unsigned())),
            Kind::Uuid => Value::Uuid(cursor.uuid()?),
            Kind::String if self.is_flexible => {
                cursor.nullable_compact_bytes()?.map_or(Value::Null, Value::Text)
            }
            Kind::String => cursor.nullable_short_bytes()?.map_or(Value::Null, Value::Text),
            Kind::Bytes if self.is_flexible => {
                cursor.nullable_compact_bytes()?.map_or(Value::Null, Value::Bytes)
            }
            Kind::Bytes => cursor.nullable_bytes()?.map_or(Value::Null, Value::Bytes),
            Kind::Struct(fields) => self.fields(fields, cursor)?,
        })
    }

    /// Reads the number of elements in a list. `None` is a null list.
    fn len(self, cursor: &mut Cursor<'_>) -> Result<Option<usize>, SchemaFault> {
        if self.is_flexible {
            return Ok(cursor.nullable_compact_len()?);
        }
        Ok(usize::try_from(cursor.i32()?).ok())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A member of a KIP-848 group, written by a 4.4.0 broker. Its last field is a tagged struct that is
    /// null.
    const MEMBER: &[u8] =
        b"\0\0\0\0\x10client-consumer\x0b/127.0.0.1\x03\x07orders\npay.ments\x01\0\x04\x93\xe0\0\x01\0\x01\0";

    #[test]
    fn a_tagged_struct_can_be_null() {
        let member = decode_value(InternalTopic::Offsets, 5, MEMBER).unwrap();
        assert_eq!((member.name, member.left_over), ("ConsumerGroupMemberMetadata", 0));
        assert_eq!(member.data.text("clientId"), Some(&b"client-consumer"[..]));
        assert_eq!(member.data.list("subscribedTopicNames").len(), 2);
        assert_eq!(member.data.get("classicMemberMetadata"), Some(&Value::Null));
    }

    #[test]
    fn damaged_records_cause_no_panic() {
        for len in 0..MEMBER.len() {
            assert!(decode_value(InternalTopic::Offsets, 5, &MEMBER[..len]).is_err(), "{len} bytes");
        }
        let mut bytes = MEMBER.to_vec();
        for at in 0..bytes.len() {
            for value in 0..=u8::MAX {
                bytes[at] = value;
                for number in 0..24 {
                    let _ = decode_value(InternalTopic::Offsets, number, &bytes);
                }
            }
            bytes[at] = MEMBER[at];
        }
    }

    #[test]
    fn unknown_tags_are_skipped_but_unknown_frames_are_errors() {
        // A NoOp record of version 0, with a tag that doesn't exist in any release.
        let record = decode_framed(InternalTopic::ClusterMetadata, &[1, 20, 0, 1, 9, 2, 7, 7]).unwrap();
        assert_eq!((record.data, record.left_over), (Value::Struct(Vec::new()), 0));
        assert_eq!(decode_framed(InternalTopic::ClusterMetadata, &[2, 20, 0, 0]), Err(SchemaFault::Frame(2)));
        assert_eq!(decode_framed(InternalTopic::ClusterMetadata, &[1, 99, 0, 0]), Err(SchemaFault::Type(99)));
    }
}
