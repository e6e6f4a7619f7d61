//! The ids by which records name their schemas, and their spelling in `key_schema` and `value_schema`.
//!
//! | member | schema |
//! |---|---|
//! | `17` | a registry's id |
//! | `"1b4e28ba-2fa1-11d2-883f-0016d3cca427"` | Confluent's GUID |
//! | `"apicurio:17"` | Apicurio's global id |
//! | `"glue:1b4e28ba-2fa1-11d2-883f-0016d3cca427"` | the id of a version in AWS Glue |
//! | `"fingerprint:8f5c393f1ad57572"` | the fingerprint of Avro's single-object encoding |
//! | any other string | a rule's schema, `avro-container`, `connect-json`, or a plain type such as `long` |

use std::fmt;

use md5::{Digest, Md5};

use crate::client::ApicurioId;
use crate::decode::json::{parse_uuid, push_integer, push_text, uuid_text};
use crate::format::record::Record;

/// Registries count their ids from 1 or from 100,001.
const USUAL_IDS: u128 = 1 << 24;

/// A part of a record that can be decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Part {
    /// The key.
    Key,
    /// The value.
    Value,
}

impl Part {
    pub(crate) const BOTH: [Self; 2] = [Self::Key, Self::Value];

    pub(crate) const fn name(self) -> &'static str {
        self.choose(["key", "value"])
    }

    /// The bytes of this part; `None` if it is null.
    pub(crate) const fn of<'a>(self, record: &Record<'a>) -> Option<&'a [u8]> {
        self.choose([record.key, record.value])
    }

    /// Returns the first of two things for the key, and the second for the value.
    pub(crate) const fn choose<T: Copy>(self, [key, value]: [T; 2]) -> T {
        match self {
            Self::Key => key,
            Self::Value => value,
        }
    }

    pub(crate) const fn choose_mut<T>(self, both: &mut [T; 2]) -> &mut T {
        &mut both[self as usize]
    }
}

/// Identifies a schema among those of one topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SchemaId {
    /// The same number can mean two schemas, since the subjects of keys and values may be in different contexts.
    pub part: Part,
    /// Says what `number` is.
    pub kind: IdKind,
    /// The id itself.
    pub number: u128,
}

/// The kinds of ids.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum IdKind {
    /// The four bytes of Confluent's prefix. For Apicurio that is the content id, unless the client's settings say otherwise.
    Registry,
    /// Confluent's GUID, in a header.
    Guid,
    /// Confluent's GUID, before the payload.
    GuidPrefix,
    /// The eight bytes of Apicurio's prefix: the global id, unless the client's settings say otherwise.
    Global,
    /// The id of a version in AWS Glue.
    Glue,
    /// The schema that the topic's options name. The number is 0.
    Rule,
    /// Stands for all ids that are not looked up any more. The number is 0 for improbable ids, 2 for types, and 1 for the others.
    Skipped,
    /// Apicurio's content id, in a header.
    ContentHeader,
    /// Apicurio's global id, in a header.
    GlobalHeader,
    /// The fingerprint of Avro's single-object encoding.
    Fingerprint,
    /// A hash of the type that a Protobuf `Any` names.
    TypeName,
}

impl IdKind {
    /// Whether such ids are Apicurio's global ones. A prefix has the kind that its producer's settings choose.
    pub(super) fn is_global(self, in_prefix: Option<ApicurioId>) -> bool {
        match self {
            Self::Registry => in_prefix == Some(ApicurioId::Global),
            Self::Global => in_prefix != Some(ApicurioId::Content),
            _ => self == Self::GlobalHeader,
        }
    }
}

impl SchemaId {
    /// The length of [`Self::to_bytes`].
    pub(crate) const LEN: usize = 18;

    pub(super) const fn rule(part: Part) -> Self {
        Self { part, kind: IdKind::Rule, number: 0 }
    }

    pub(super) fn of_type(part: Part, name: &str) -> Self {
        Self { part, kind: IdKind::TypeName, number: Self::number_of_type(name) }
    }

    pub(super) fn number_of_type(name: &str) -> u128 {
        u128::from_be_bytes(Md5::digest(name).into())
    }

    /// Whether the id is unlikely to come from other binary data. One in 128 random values looks as if it had an improbable id.
    pub(super) const fn is_probable(self) -> bool {
        match self.kind {
            IdKind::Registry | IdKind::Global | IdKind::ContentHeader | IdKind::GlobalHeader => {
                self.number < USUAL_IDS
            }
            IdKind::Guid | IdKind::Glue | IdKind::Rule | IdKind::Fingerprint | IdKind::TypeName => true,
            IdKind::GuidPrefix => false,
            IdKind::Skipped => self.number > 0,
        }
    }

    /// Returns the id that stands for this one if it is not looked up.
    pub(super) fn skipped(self) -> Self {
        let number = if self.kind == IdKind::TypeName { 2 } else { self.is_probable().into() };
        Self { part: self.part, kind: IdKind::Skipped, number }
    }

    /// The name of the schema's file, without an extension.
    pub(super) fn stem(self) -> String {
        self.to_string().replace("glue:", "").replace(':', "-")
    }

    /// Returns the form in which the cache saves the id.
    pub(crate) fn to_bytes(self) -> impl Iterator<Item = u8> {
        [self.part as u8, self.kind as u8].into_iter().chain(self.number.to_be_bytes())
    }

    pub(crate) fn from_bytes(&[part, kind, number @ ..]: &[u8; Self::LEN]) -> Option<Self> {
        use IdKind::*;
        let mut kinds = [
            Registry,
            Guid,
            GuidPrefix,
            Global,
            Glue,
            Rule,
            Skipped,
            ContentHeader,
            GlobalHeader,
            Fingerprint,
            TypeName,
        ]
        .into_iter();
        let (part, kind) = (*Part::BOTH.get(usize::from(part))?, kinds.find(|own| *own as u8 == kind)?);
        Some(Self { part, kind, number: u128::from_be_bytes(number) })
    }
}

impl fmt::Display for SchemaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kind {
            IdKind::Registry | IdKind::ContentHeader => self.number.fmt(f),
            IdKind::Guid | IdKind::GuidPrefix => f.write_str(&uuid_text(self.number)),
            IdKind::Global | IdKind::GlobalHeader => write!(f, "apicurio:{}", self.number),
            IdKind::Glue => write!(f, "glue:{}", uuid_text(self.number)),
            IdKind::Fingerprint => write!(f, "fingerprint:{:016x}", self.number),
            IdKind::TypeName => write!(f, "type:{:016x}", self.number as u64),
            IdKind::Rule => write!(f, "{}_schema", self.part.name()),
            IdKind::Skipped => f.write_str("other"),
        }
    }
}

/// The content of `key_schema` or `value_schema`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SchemaName<'a> {
    Id(SchemaId),
    Word(&'a str),
}

impl<'a> SchemaName<'a> {
    /// Reads the text of a member that is a string.
    pub(super) fn of_text(part: Part, text: &'a str) -> Self {
        let (kind, number) = match text.split_once(':') {
            Some(("apicurio", number)) => (IdKind::Global, number.parse::<u64>().ok().map(u128::from)),
            Some(("fingerprint", digits)) => {
                (IdKind::Fingerprint, u64::from_str_radix(digits, 16).ok().map(u128::from))
            }
            Some(("glue", uuid)) => (IdKind::Glue, parse_uuid(uuid)),
            _ => (IdKind::Guid, parse_uuid(text)),
        };
        number.map_or(Self::Word(text), |number| Self::Id(SchemaId { part, kind, number }))
    }

    /// Appends the member's value.
    pub(crate) fn push_json(self, out: &mut Vec<u8>) {
        match self {
            Self::Id(SchemaId { kind: IdKind::Registry | IdKind::ContentHeader, number, .. }) => {
                push_integer(number, out);
            }
            Self::Id(id) => push_text(&id.to_string(), out),
            Self::Word(word) => push_text(word, out),
        }
    }
}

impl fmt::Display for SchemaName<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Id(id) => id.fmt(f),
            Self::Word(word) => word.fmt(f),
        }
    }
}
