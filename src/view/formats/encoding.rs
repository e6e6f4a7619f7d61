//! The encodings of keys and values.
//!
//! | encoding | `.txt`, `.tsv` | `.jsonl`, `.json` |
//! |---|---|---|
//! | `text` | the bytes | a string, or `{"base64":".."}` if the bytes are not UTF-8 |
//! | `base64` | base64 | always `{"base64":".."}` |
//! | `hex` | hexadecimal digits | always `{"hex":".."}` |
//! | `decoded` | JSON, if the bytes have a schema or belong to one of Kafka's internal topics | as `text` |
//! | `int`, `long`, `double`, `uuid`, `uuid-binary`, `protobuf-raw`, `gzip` | the value, if the bytes have that type | as `text`, and the value as `key_json` or `value_json` |
//! | `json` | the bytes | valid JSON is inlined as `key_json` or `value_json`; anything else as `text` |
//!
//! Null stays null in each format, and an empty key or value stays empty. Exact bytes (a record's file without
//! extension, `.key`, configured templates) and whole batches have no encoding.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use crate::decode::{PlainType, Way};

/// How a key or a value is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum Encoding {
    /// Unchanged.
    #[default]
    Text,
    /// RFC 4648, with padding.
    Base64,
    /// Lower-case hexadecimal digits.
    Hex,
    /// Valid JSON is inlined in JSON formats. Everything else is unchanged.
    Json,
    /// Bytes with a schema, and records of Kafka's internal topics, are decoded. All others are unchanged.
    Decoded,
    /// Four bytes, as Kafka's `IntegerSerializer` writes them.
    Int,
    /// Eight bytes, as Kafka's `LongSerializer` writes them.
    Long,
    /// Eight bytes, as Kafka's `DoubleSerializer` writes them.
    Double,
    /// 16 bytes, or the text that Kafka's `UUIDSerializer` writes.
    Uuid,
    /// A Protobuf message without a schema.
    ProtobufRaw,
    /// Always 16 bytes.
    UuidBinary,
    /// JSON or text that the application has compressed with gzip.
    Gzip,
}

impl Encoding {
    /// Every name. The default comes first.
    pub const NAMES: &'static [&'static str] = &[
        "text",
        "base64",
        "hex",
        "json",
        "decoded",
        "int",
        "long",
        "double",
        "uuid",
        "protobuf-raw",
        "uuid-binary",
        "gzip",
    ];

    /// The name in options and configuration files.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Text => "text",
            Self::Base64 => "base64",
            Self::Hex => "hex",
            Self::Json => "json",
            Self::Decoded => "decoded",
            Self::Int => "int",
            Self::Long => "long",
            Self::Double => "double",
            Self::Uuid => "uuid",
            Self::ProtobufRaw => "protobuf-raw",
            Self::UuidBinary => "uuid-binary",
            Self::Gzip => "gzip",
        }
    }

    /// Returns the encoding with this name.
    pub fn from_name(name: &str) -> Option<Self> {
        let all = [Self::Text, Self::Base64, Self::Hex, Self::Json, Self::Decoded];
        let types = [
            Self::Int,
            Self::Long,
            Self::Double,
            Self::Uuid,
            Self::ProtobufRaw,
            Self::UuidBinary,
            Self::Gzip,
        ];
        all.into_iter().chain(types).find(|encoding| encoding.name() == name)
    }

    /// Returns the number that stands for the encoding in the cache.
    pub const fn number(self) -> u8 {
        match self {
            Self::Text => 0,
            Self::Json => 1,
            Self::Base64 => 2,
            Self::Hex => 3,
            Self::Decoded => 4,
            Self::Int => 5,
            Self::Long => 6,
            Self::Double => 7,
            Self::Uuid => 8,
            Self::ProtobufRaw => 9,
            Self::UuidBinary => 10,
            Self::Gzip => 11,
        }
    }

    /// Returns how bytes with this encoding are decoded.
    pub(crate) const fn way(self) -> Way {
        match self {
            Self::Text | Self::Base64 | Self::Hex | Self::Json => Way::IfPossible,
            Self::Decoded => Way::WithSchema,
            Self::Int => Way::As(PlainType::Int),
            Self::Long => Way::As(PlainType::Long),
            Self::Double => Way::As(PlainType::Double),
            Self::Uuid => Way::As(PlainType::Uuid),
            Self::ProtobufRaw => Way::As(PlainType::ProtobufRaw),
            Self::UuidBinary => Way::As(PlainType::BinaryUuid),
            Self::Gzip => Way::As(PlainType::Gzip),
        }
    }

    /// Whether text formats show the decoded form in place of the bytes.
    pub(crate) const fn decodes(self) -> bool {
        !matches!(self.way(), Way::IfPossible)
    }

    /// Whether the encoded text has only letters, digits and a few other characters that need no escapes.
    pub const fn is_plain(self) -> bool {
        matches!(self, Self::Base64 | Self::Hex)
    }

    /// Appends the encoded `bytes` to `out`.
    pub fn push(self, bytes: &[u8], out: &mut Vec<u8>) {
        const DIGITS: &[u8; 16] = b"0123456789abcdef";
        match self {
            Self::Base64 => {
                let start = out.len();
                out.resize(start + self.len(bytes), 0);
                // This only fails if the slice is too short.
                let _ = STANDARD.encode_slice(bytes, &mut out[start..]);
            }
            Self::Hex => {
                let digits = bytes.iter().flat_map(|byte| [byte >> 4, byte & 15]);
                out.extend(digits.map(|digit| DIGITS[usize::from(digit)]));
            }
            _ => out.extend_from_slice(bytes),
        }
    }

    /// The reverse of [`Self::push`]. Hexadecimal digits may have either case.
    pub(crate) fn parse(self, text: &[u8]) -> Option<Vec<u8>> {
        let nibble = |digit: u8| char::from(digit).to_digit(16).and_then(|nibble| u8::try_from(nibble).ok());
        match (self, text.as_chunks()) {
            (Self::Base64, _) => STANDARD.decode(text).ok(),
            (Self::Hex, (pairs, [])) => {
                pairs.iter().map(|[high, low]| Some(nibble(*high)? << 4 | nibble(*low)?)).collect()
            }
            (Self::Hex, _) => None,
            _ => Some(text.to_vec()),
        }
    }

    /// Returns the number of bytes that [`Self::push`] appends.
    pub const fn len(self, bytes: &[u8]) -> usize {
        match self {
            Self::Base64 => bytes.len().div_ceil(3) * 4,
            Self::Hex => bytes.len() * 2,
            _ => bytes.len(),
        }
    }
}

/// The encodings of a topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct Encodings {
    /// The encoding of keys.
    pub key: Encoding,
    /// The encoding of values.
    pub value: Encoding,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_measured_length_equals_the_encoded_length() {
        let cases: [(Encoding, &[u8], &str); 7] = [
            (Encoding::Base64, b"", ""),
            (Encoding::Base64, b"\x00", "AA=="),
            (Encoding::Base64, b"\xfb\xff\xbe", "+/++"),
            (Encoding::Hex, b"", ""),
            (Encoding::Hex, b"\x00\xff\x1a", "00ff1a"),
            (Encoding::Text, b"a", "a"),
            (Encoding::Json, b"{ }", "{ }"),
        ];
        for (encoding, bytes, expected) in cases {
            let mut out = Vec::new();
            encoding.push(bytes, &mut out);
            assert_eq!(out, expected.as_bytes());
            assert_eq!(encoding.len(bytes), expected.len());
        }
    }

    #[test]
    fn names_are_found_again() {
        for name in Encoding::NAMES {
            assert_eq!(Encoding::from_name(name).map(Encoding::name), Some(*name));
        }
        assert_eq!(Encoding::from_name("base32"), None);
        assert_eq!(Encoding::default().name(), Encoding::NAMES[0]);
    }
}
