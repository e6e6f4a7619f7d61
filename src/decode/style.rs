//! The settings of decoding and encoding, which all languages share.

use std::sync::Arc;

use crate::decode::numbers::Numbers;
use crate::decode::protobuf::types::Types;
use crate::decode::warnings::Concern;

/// The form of the JSON for Avro.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum AvroJson {
    /// Unions have no tag, logical types are text, and bytes are Base64.
    #[default]
    Plain,
    /// The JSON encoding of Avro's specification, which `kafka-avro-console-consumer` prints.
    Tagged,
}

impl AvroJson {
    /// All names. The first one is the default.
    pub(crate) const NAMES: &'static [&'static str] = &["plain", "tagged"];

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Plain => "plain",
            Self::Tagged => "tagged",
        }
    }

    pub(crate) fn from_name(name: &str) -> Option<Self> {
        [Self::Plain, Self::Tagged].into_iter().find(|form| form.name() == name)
    }
}

/// The options that choose among the texts of a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Style {
    pub(crate) avro_json: AvroJson,
    /// The option `readable`: whether the conventions of Connect, Debezium, Streams and Spring are decoded.
    pub(crate) is_readable: bool,
    pub(crate) numbers: Numbers,
    /// Whether an Avro union with several branches beside null names its branch, as the columns of a table do.
    pub(crate) tags_rivals: bool,
}

/// A style, and the caller's part in a decoding.
#[derive(Clone, Copy)]
pub(super) struct Context<'a> {
    pub(super) style: Style,
    /// Gets the bytes that the JSON shows in another form, so that a search can find text in them.
    pub(super) on_bytes: &'a dyn Fn(&[u8]),
    /// Gets the bytes of the fields that a Protobuf schema lacks.
    pub(super) on_unknown: &'a dyn Fn(&[u8]),
    pub(super) find_type: FindType<'a>,
}

/// Finds the schema of a type that an `Any` names and its envelope doesn't import.
pub(super) type FindType<'a> = &'a dyn Fn(&str) -> Option<Arc<Types>>;

impl From<Style> for Context<'_> {
    fn from(style: Style) -> Self {
        Self { style, on_bytes: &|_| {}, on_unknown: &|_| {}, find_type: &|_| None }
    }
}

/// Where a line of an append file comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Provenance {
    /// It has an offset, as a file of records shows it. So its key and value stand for bytes that exist.
    Export,
    #[default]
    New,
    /// Like `New`, but kafkactl or kafbat UI has exported it. Their JSON for Avro has a letter for each byte.
    Tool,
}

/// The settings of one encoding.
#[derive(Clone, Copy)]
pub(super) struct Writing<'a> {
    pub(super) style: Style,
    pub(super) provenance: Provenance,
    pub(super) find_type: FindType<'a>,
}

/// The result of an encoding.
#[derive(Debug, Default)]
pub(super) struct Written {
    /// The bytes that name the type of a Protobuf message.
    pub(super) of_type: Vec<u8>,
    pub(super) payload: Vec<u8>,
    /// The warnings about values that may mean something else.
    pub(super) doubts: Vec<(Concern, String)>,
}

impl From<Style> for Writing<'_> {
    fn from(style: Style) -> Self {
        Self { style, provenance: Provenance::New, find_type: &|_| None }
    }
}
