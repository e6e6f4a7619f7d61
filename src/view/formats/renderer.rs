//! The settings with which the records of one partition are rendered.

use std::collections::BTreeSet;
use std::sync::Arc;

use jiff::Timestamp;
use jiff::fmt::temporal::DateTimePrinter;
use jiff::tz::TimeZone;

use crate::decode::{Part, RecordDecoder, SchemaId, Schemas};
use crate::format::crc32c::crc32c;
use crate::format::record::Record;
use crate::format::schema::InternalTopic;
use crate::units::TopicPartition;
use crate::view::formats::encoding::{Encoding, Encodings};
use crate::view::formats::format::{Format, Formats};
use crate::view::formats::json::{push_bytes, push_integer};

/// The options for rendering records.
#[derive(Debug, Clone)]
pub struct Rendering {
    /// The encodings of keys and values.
    pub encodings: Encodings,
    /// The timezone of readable times.
    pub timezone: TimeZone,
    /// Whether `.csv` files mark values as text that a spreadsheet would run as a formula.
    pub formulas_as_text: bool,
    /// The formats.
    pub formats: Arc<Formats>,
}

impl Default for Rendering {
    fn default() -> Self {
        Self {
            encodings: Encodings::default(),
            timezone: TimeZone::UTC,
            formulas_as_text: false,
            formats: Arc::default(),
        }
    }
}

/// Renders the records of one partition.
#[derive(Debug, Clone)]
pub struct Renderer {
    pub(crate) name: TopicPartition,
    /// `{"topic":"orders","partition":0,"offset":`
    pub(crate) json_prefix: Vec<u8>,
    pub(crate) encodings: Encodings,
    pub(super) formulas_as_text: bool,
    pub(super) decoder: Option<Arc<dyn RecordDecoder>>,
    /// Whether text formats show decoded keys or values. It is checked for each record.
    pub(super) decodes_text: bool,
    timezone: TimeZone,
    pub(in crate::view) formats: Arc<Formats>,
}

impl Renderer {
    /// Creates a renderer for the records of `name`.
    pub fn new(name: &TopicPartition, rendering: Rendering) -> Self {
        let Rendering { encodings, timezone, formulas_as_text, formats } = rendering;
        let (json_prefix, decoder, decodes_text) = (json_prefix(name), None, false);
        let plain = Self {
            name: name.clone(),
            json_prefix,
            encodings,
            formulas_as_text,
            decoder,
            decodes_text,
            timezone,
            formats,
        };
        match InternalTopic::of_name(&name.topic) {
            Some(topic) => plain.with_decoder(Arc::new(topic)),
            None => plain,
        }
    }

    /// Decodes keys and values with `decoder`: always in `.jsonl`, and in text formats if the encoding is `decoded`.
    #[doc(hidden)]
    #[must_use]
    pub fn with_decoder(self, decoder: Arc<dyn RecordDecoder>) -> Self {
        let decodes_text = [self.encodings.key, self.encodings.value].contains(&Encoding::Decoded);
        Self { decoder: Some(decoder), decodes_text, ..self }
    }

    /// Returns the decoder if `format` shows this part of a record decoded.
    pub(crate) fn decoder_for(&self, format: Format, part: Part) -> Option<&dyn RecordDecoder> {
        let encoding = if part == Part::Key { self.encodings.key } else { self.encodings.value };
        self.decoder.as_deref().filter(|_| match format {
            Format::Jsonl => true,
            Format::Text => part == Part::Value && encoding == Encoding::Decoded,
            Format::Tsv | Format::Csv => encoding == Encoding::Decoded,
            Format::Log | Format::Dump | Format::Template(_) => false,
        })
    }

    /// Returns the schemas that must be prepared before records are rendered in `format`.
    pub(crate) fn schemas_for(&self, format: Format) -> Option<&dyn Schemas> {
        self.decoder_for(format, Part::Key).or(self.decoder_for(format, Part::Value))?.schemas()
    }

    /// Returns the key and the value as JSON, as far as `format` shows them decoded.
    pub(super) fn decode(&self, format: Format, record: &Record<'_>) -> [Option<Vec<u8>>; 2] {
        [Part::Key, Part::Value].map(|part| self.decoder_for(format, part)?.decode(record, part))
    }

    /// Formats a timestamp as ISO 8601 in the topic's timezone. `None` if there is none, or if the year is out of range.
    pub fn iso(&self, ms: i64) -> Option<String> {
        let time = Timestamp::from_millisecond(ms).ok().filter(|_| ms != -1)?;
        if self.timezone == TimeZone::UTC {
            return Some(format!("{time:.3}"));
        }
        let (mut text, offset) = (String::new(), self.timezone.to_offset(time));
        DateTimePrinter::new()
            .precision(Some(3))
            .print_timestamp_with_offset(&time, offset, &mut text)
            .ok()
            .map(|()| text)
    }

    /// Returns a fingerprint for each format. Renderers with the same fingerprint produce the same bytes.
    pub fn fingerprints(&self) -> Vec<(Format, u32)> {
        self.formats.iter().map(|format| (format, self.fingerprint(format))).collect()
    }

    /// Like [`Self::fingerprints`], for the formats that depend on no schema.
    pub(crate) fn fingerprints_without_schemas(&self) -> Vec<(Format, u32)> {
        self.fingerprints().into_iter().filter(|(format, _)| self.schemas_for(*format).is_none()).collect()
    }

    /// Like [`Self::fingerprints`], for the other formats and for records that name these schemas. Empty if one is not prepared.
    pub(crate) fn fingerprints_with_schemas(&self, ids: &BTreeSet<SchemaId>) -> Vec<(Format, u32)> {
        let with_schemas = |(format, own): (Format, u32)| {
            let (schemas, mut key) = (self.schemas_for(format)?, own.to_be_bytes().to_vec());
            for id in ids {
                key.extend_from_slice(&schemas.fingerprint(*id)?.to_be_bytes());
            }
            Some((format, crc32c(&key)))
        };
        self.fingerprints().into_iter().filter_map(with_schemas).collect()
    }

    fn fingerprint(&self, format: Format) -> u32 {
        /// Increase this if the output of a format changes.
        const VERSION: u8 = 1;
        let template = match format {
            Format::Template(id) => self.formats.template(id),
            _ => None,
        };
        let mut key = Vec::new();
        match template {
            None => {
                let Encodings { key: keys, value: values } = self.encodings;
                key.extend_from_slice(&[VERSION, keys.number(), values.number()]);
                key.extend_from_slice(self.formats.extension(format).as_bytes());
                if format == Format::Jsonl && self.decoder.is_some() {
                    key.extend_from_slice(b"decoded");
                }
                if format == Format::Csv {
                    key.push(u8::from(self.formulas_as_text));
                    key.extend_from_slice(self.timezone.iana_name().unwrap_or_default().as_bytes());
                }
            }
            Some(template) => {
                key.extend_from_slice(&[VERSION, u8::MAX, u8::MAX]);
                for text in [self.timezone.iana_name().unwrap_or_default(), template.text()] {
                    key.extend_from_slice(&(text.len() as u64).to_be_bytes());
                    key.extend_from_slice(text.as_bytes());
                }
            }
        }
        key.extend_from_slice(&self.json_prefix);
        crc32c(&key)
    }
}

/// Returns the beginning that all lines of a partition share.
fn json_prefix(name: &TopicPartition) -> Vec<u8> {
    let mut out = b"{\"topic\":".to_vec();
    push_bytes(name.topic.as_bytes(), &mut out);
    out.extend_from_slice(b",\"partition\":");
    push_integer(i64::from(name.partition), &mut out);
    out.extend_from_slice(b",\"offset\":");
    out
}
