//! One schema without a source, for the fuzz targets. This is no stable interface.

use std::sync::Arc;

use crate::decode::avro::container;
use crate::decode::framing::{Frame, Layout};
use crate::decode::ids::Part;
use crate::decode::plain::PlainType;
use crate::decode::schema::{Definition, Language, Schema};
use crate::decode::style::{AvroJson, Style};

/// A schema for bare payloads. All methods return `None` for input that doesn't fit.
#[derive(Debug)]
pub struct Trial(Arc<Schema>);

impl Trial {
    /// Parses the text of an `.avsc` file.
    pub fn avro(text: &str) -> Option<Self> {
        Self::new(Language::Avro, text)
    }

    /// Parses the text of a `.proto` file.
    pub fn protobuf(text: &str) -> Option<Self> {
        Self::new(Language::Protobuf, text)
    }

    fn new(language: Language, text: &str) -> Option<Self> {
        Schema::new(&Definition { language, text: text.to_owned(), ..Definition::default() }).ok().map(Self)
    }

    /// Returns a schema that reads the same bytes as the option `reader_schema` does with `reader`.
    pub fn read_as(&self, reader: &Self) -> Option<Self> {
        self.0.read_as(Ok(reader.0.clone()), None).ok().map(Self)
    }

    /// Decodes a payload, or an Avro container.
    pub fn decode(&self, bytes: &[u8], form: AvroJson) -> Option<String> {
        let mut json = Vec::new();
        let context = Style { avro_json: form, ..Style::default() }.into();
        match bytes.starts_with(container::MAGIC) {
            true => container::decode(bytes, context, &mut json).ok()?,
            false => drop(self.0.decode(Frame::bare(Part::Value, bytes), context, &mut json).ok()?),
        }
        String::from_utf8(json).ok()
    }

    /// Decodes Protobuf without a schema.
    pub fn decode_raw(bytes: &[u8]) -> Option<String> {
        let mut json = Vec::new();
        PlainType::ProtobufRaw.decode(bytes, Style::default().into(), &mut json).ok()?;
        String::from_utf8(json).ok()
    }

    /// Encodes a payload.
    pub fn encode(&self, json: &str, form: AvroJson) -> Option<Vec<u8>> {
        let style = Style { avro_json: form, ..Style::default() };
        self.0.encode(Layout::Bare, None, json, style.into()).ok().map(|written| written.payload)
    }
}
