//! Keys and values of Kafka's plain serializers, and Protobuf without a schema. Only an option can tell their type.

use std::borrow::Cow;

use crate::decode::avro::container::read_payload;
use crate::decode::fault::{Fault, Misfit};
use crate::decode::ids::Part;
use crate::decode::jackson::java_float;
use crate::decode::json::{
    as_json, parse_uuid, push_float, push_integer, push_minified, push_text, uuid_text,
};
use crate::decode::numbers::Numbers;
use crate::decode::protobuf;
use crate::decode::style::Context;
use crate::decode::tree::Json;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PlainType {
    Int,
    Long,
    Double,
    /// Kafka's serializer writes the 36 characters.
    Uuid,
    /// Many others write the 16 bytes.
    BinaryUuid,
    ProtobufRaw,
    /// JSON or text that the application has compressed itself.
    Gzip,
    /// The text before a window.
    Text,
}

impl PlainType {
    /// The name in `key_schema` and `value_schema`.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Int => "int",
            Self::Long => "long",
            Self::Double => "double",
            Self::Uuid => "uuid",
            Self::BinaryUuid => "uuid-binary",
            Self::ProtobufRaw => "protobuf-raw",
            Self::Gzip => "gzip",
            Self::Text => "string",
        }
    }

    pub(super) fn from_name(name: &str) -> Option<Self> {
        let all = [
            Self::Int,
            Self::Long,
            Self::Double,
            Self::Uuid,
            Self::BinaryUuid,
            Self::ProtobufRaw,
            Self::Gzip,
            Self::Text,
        ];
        all.into_iter().find(|own| own.name() == name)
    }

    /// Returns the variant of this type that the bytes have.
    pub(super) const fn of(self, bytes: &[u8]) -> Self {
        if matches!(self, Self::Uuid) && bytes.len() == 16 { Self::BinaryUuid } else { self }
    }

    /// Whether the bytes are a number or a UUID of this type. It is quick enough for each key of a log, and false for other types.
    pub(crate) fn is_surely(self, bytes: &[u8]) -> bool {
        let fits_uuid = |(position, byte): (usize, &u8)| match position {
            8 | 13 | 18 | 23 => *byte == b'-',
            _ => byte.is_ascii_hexdigit(),
        };
        match (self.of(bytes), bytes.len()) {
            (Self::Int, 4) | (Self::Long, 8) | (Self::BinaryUuid, 16) => true,
            (Self::Uuid, 36) => bytes.iter().enumerate().all(fits_uuid),
            _ => false,
        }
    }

    /// Appends the JSON. After an error, `out` may have a part of it.
    pub(super) fn decode(self, bytes: &[u8], context: Context<'_>, out: &mut Vec<u8>) -> Result<(), Fault> {
        match self {
            Self::Int => push_integer(i32::from_be_bytes(exactly(bytes)?), out),
            Self::Long => push_integer(i64::from_be_bytes(exactly(bytes)?), out),
            Self::Double if context.style.numbers == Numbers::Bare => {
                push_float(f64::from_be_bytes(exactly(bytes)?), Numbers::Bare, out);
            }
            Self::Double => out.extend_from_slice(java_float(f64::from_be_bytes(exactly(bytes)?)).as_bytes()),
            Self::Uuid => {
                let text = std::str::from_utf8(bytes).ok().filter(|text| parse_uuid(text).is_some());
                push_text(text.ok_or(Fault::NotOfType)?, out);
            }
            Self::BinaryUuid => push_text(&uuid_text(u128::from_be_bytes(exactly(bytes)?)), out),
            Self::ProtobufRaw => protobuf::raw::decode(bytes, context, out)?,
            Self::Gzip => {
                let payload = read_payload(flate2::read::MultiGzDecoder::new(bytes))?;
                (context.on_bytes)(&payload);
                match as_json(&payload) {
                    Some(json) => push_minified(json, out),
                    None => push_text(std::str::from_utf8(&payload).map_err(|_| Fault::NotUtf8)?, out),
                }
            }
            Self::Text => {
                let text = std::str::from_utf8(bytes).ok().filter(|text| !text.contains(char::is_control));
                push_text(text.ok_or(Fault::NotOfType)?, out);
            }
        }
        Ok(())
    }

    /// Encodes a value as tables and lines show it: as JSON, but without quotes around a UUID or NaN.
    pub(crate) fn encode_text(self, text: &str) -> Result<Vec<u8>, Misfit> {
        self.encode(
            &as_json(text.as_bytes())
                .map_or_else(|| Json::Text(text.to_owned()).to_text().into(), Cow::Borrowed),
        )
    }

    pub(super) fn encode(self, json: &str) -> Result<Vec<u8>, Misfit> {
        let json = Json::parse(json)?;
        let bytes = match (self, &json) {
            (Self::ProtobufRaw, _) => {
                return Err(Misfit::new("protobuf-raw has no types, so it can't be encoded"));
            }
            (Self::Gzip, _) => return Err(Misfit::new("topicfs can decompress gzip, but not compress it")),
            (Self::Int, Json::Number(text)) => {
                text.parse().ok().map(|number| i32::to_be_bytes(number).into())
            }
            (Self::Long, Json::Number(text)) => {
                text.parse().ok().map(|number| i64::to_be_bytes(number).into())
            }
            (Self::Double, Json::Number(text)) => {
                double(text).filter(|_| text.parse().is_ok_and(f64::is_finite))
            }
            (Self::Double, Json::Text(text)) if ["NaN", "Infinity", "-Infinity"].contains(&&**text) => {
                double(text)
            }
            (Self::Uuid, Json::Text(text)) => parse_uuid(text).map(|_| text.as_bytes().into()),
            (Self::BinaryUuid, Json::Text(text)) => {
                parse_uuid(text).map(|number| number.to_be_bytes().into())
            }
            (Self::Text, Json::Text(text)) => Some(text.as_bytes().into()),
            _ => None,
        };
        bytes.ok_or_else(|| Misfit::new(format!("expected {}, not {json}", self.name())))
    }
}

fn exactly<const LEN: usize>(bytes: &[u8]) -> Result<[u8; LEN], Fault> {
    bytes.try_into().map_err(|_| Fault::NotOfType)
}

fn double(text: &str) -> Option<Vec<u8>> {
    text.parse().ok().map(|number| f64::to_be_bytes(number).into())
}

/// Returns the end of a message about bytes that may come from Java's `LongSerializer` or `IntegerSerializer`.
pub(crate) fn advice_for_number(part: Part, bytes: &[u8]) -> Option<String> {
    let plain = match bytes.len() {
        4 => PlainType::Int,
        8 => PlainType::Long,
        _ => return None,
    };
    Some(format!("; if it is a binary number, the option {}={} reads it", part.name(), plain.name()))
}
