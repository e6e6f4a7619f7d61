//! A schema in the form that decodes. With the option `reader_schema`, this is the one place that applies it.

use std::borrow::Cow;

use prost_reflect::MessageDescriptor;

use crate::decode::avro::container::read_payload;
use crate::decode::avro::{self, Resolution};
use crate::decode::changes::Changes;
use crate::decode::columns::ColumnType;
use crate::decode::fault::{Fault, Misfit};
use crate::decode::framing::{Frame, Layout};
use crate::decode::json::{as_json, push_minified};
use crate::decode::protobuf::{Fields, Messages};
use crate::decode::style::Context;
use crate::decode::varint;

/// The writer's schema, and perhaps the reader's.
#[derive(Debug)]
pub(super) enum Compiled {
    Avro(avro::Schema, Option<Resolution>),
    Protobuf(Messages, Option<Box<Messages>>),
    /// Values are only checked to be JSON, as Confluent's deserializer does by default.
    Json,
}

/// The facts about one decoded body.
pub(super) struct Findings {
    /// The type of a Protobuf message.
    pub(super) message: Option<MessageDescriptor>,
    pub(super) fields: Fields,
    /// The reason why the JSON has the writer's schema, and not the reader's.
    pub(super) unresolved: Option<Box<Misfit>>,
}

impl Findings {
    const NONE: Self = Self { message: None, fields: Fields::All, unresolved: None };

    fn of_message((message, fields): (MessageDescriptor, Fields)) -> Self {
        Self { message: Some(message), fields, unresolved: None }
    }
}

impl Compiled {
    /// Appends the JSON of a body. After an error, `out` may have a part of it.
    pub(super) fn decode(
        &self,
        frame: Frame<'_>,
        context: Context<'_>,
        out: &mut Vec<u8>,
    ) -> Result<Findings, Fault> {
        let body = &self.body_of(frame)?;
        let start = out.len();
        let resolved = match self {
            Self::Avro(writer, Some(resolution)) => resolution.convert(writer, body).and_then(|converted| {
                resolution.reader.decode(&converted, context, out)?;
                Ok(Findings::NONE)
            }),
            Self::Protobuf(writer, Some(reader)) => {
                writer.decode_as(reader, frame.layout, body, context, out).map(Findings::of_message)
            }
            _ => return self.decode_as_written(frame.layout, body, context, out),
        };
        resolved.or_else(|misfit| {
            out.truncate(start);
            let findings = self.decode_as_written(frame.layout, body, context, out)?;
            Ok(Findings { unresolved: Some(misfit.into()), ..findings })
        })
    }

    /// Appends the cells of an Avro body. `None` if it takes the way through JSON; then `out` may have a part of it.
    pub(super) fn push_cells(&self, frame: Frame<'_>, column: &ColumnType, out: &mut Vec<u8>) -> Option<()> {
        let Self::Avro(writer, resolution) = self else { return None };
        let body = &self.body_of(frame).ok()?;
        match resolution {
            Some(resolution) => {
                resolution.reader.push_cells(&resolution.convert(writer, body).ok()?, column, out)
            }
            None => writer.push_cells(body, column, out),
        }
    }

    /// Whether the reader's schema has a type of the writer's records.
    pub(super) fn may_resolve(&self) -> bool {
        match self {
            Self::Avro(_, Some(resolution)) => resolution.is_possible(),
            Self::Protobuf(writer, Some(reader)) => {
                writer.names().iter().any(|name| reader.named(name).is_some())
            }
            _ => true,
        }
    }

    /// Returns how the reader's schema changes the values of this type.
    pub(super) fn changes(&self, type_name: &str) -> Changes {
        match self {
            Self::Avro(_, Some(resolution)) => resolution.changes(),
            Self::Protobuf(writer, Some(reader)) => writer.types.changes(&reader.types, type_name),
            _ => Changes::default(),
        }
    }

    fn decode_as_written(
        &self,
        layout: Layout<'_>,
        body: &[u8],
        context: Context<'_>,
        out: &mut Vec<u8>,
    ) -> Result<Findings, Fault> {
        match self {
            Self::Avro(schema, _) => schema.decode(body, context, out)?,
            Self::Protobuf(messages, _) => {
                return messages.decode(layout, body, context, out).map(Findings::of_message);
            }
            Self::Json => push_minified(as_json(body).ok_or(Fault::NotJson)?, out),
        }
        Ok(Findings::NONE)
    }

    #[inline]
    fn body_of<'a>(&self, Frame { layout, body, .. }: Frame<'a>) -> Result<Cow<'a, [u8]>, Fault> {
        Ok(match self {
            _ if layout == Layout::GlueZlib => read_payload(flate2::read::ZlibDecoder::new(body))?.into(),
            Self::Avro(schema, _) if is_without_length(schema, layout) => {
                let mut payload = Vec::new();
                varint::push_bytes(body, &mut payload);
                payload.into()
            }
            _ => body.into(),
        })
    }
}

pub(super) fn is_without_length(schema: &avro::Schema, layout: Layout<'_>) -> bool {
    schema.is_bytes() && matches!(layout, Layout::Prefix | Layout::ConfluentHeader(_))
}
