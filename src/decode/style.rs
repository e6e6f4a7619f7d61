//! The settings of one decoding, which all languages share.

use std::sync::Arc;

use crate::decode::protobuf::types::Types;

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
}

/// A style, and the caller's part in a decoding.
#[derive(Clone, Copy)]
pub(super) struct Context<'a> {
    pub(super) style: Style,
    /// Gets the bytes that the JSON shows in another form or leaves out, so that a search can find text in them.
    pub(super) on_bytes: &'a dyn Fn(&[u8]),
    /// Finds the schema of a type that an `Any` names and its envelope doesn't import.
    pub(super) find_type: &'a dyn Fn(&str) -> Option<Arc<Types>>,
}

impl From<Style> for Context<'_> {
    fn from(style: Style) -> Self {
        Self { style, on_bytes: &|_| {}, find_type: &|_| None }
    }
}
