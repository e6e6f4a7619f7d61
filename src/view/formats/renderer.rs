//! The settings with which the records of one partition are rendered.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

use jiff::Timestamp;
use jiff::fmt::temporal::DateTimePrinter;
use jiff::tz::TimeZone;

use crate::decode::{
    Decoded, Note, Part, RecordDecoder, SchemaDecoder, SchemaId, Schemas, TopicSchemas, Way, may_be_framed,
};
use crate::format::crc32c::crc32c;
use crate::format::record::Record;
use crate::format::schema::InternalTopic;
use crate::units::TopicPartition;
use crate::view::formats::csv::Guard;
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
    /// Which values `.csv` files mark as text, so that a spreadsheet doesn't run them.
    pub csv_guard: Guard,
    /// The formats.
    pub formats: Arc<Formats>,
}

impl Default for Rendering {
    fn default() -> Self {
        Self {
            encodings: Encodings::default(),
            timezone: TimeZone::UTC,
            csv_guard: Guard::default(),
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
    pub(super) csv_guard: Guard,
    pub(super) decoder: Option<Arc<dyn RecordDecoder>>,
    /// The schemas of `decoder`, if it is that of ordinary topics.
    pub(crate) schemas: Option<Arc<TopicSchemas>>,
    /// `decoder` itself in that case.
    schema_decoder: Option<Arc<SchemaDecoder>>,
    /// Whether the numbers in the headers of dead letters are shown as numbers.
    pub(super) shows_numbers: bool,
    /// Whether `decoder` may know records that name no schema.
    pub(crate) decodes_unframed: bool,
    /// Set when `decoder` is first called.
    decoder_called: OnceLock<()>,
    /// Whether text formats show decoded keys or values. It is checked for each record.
    pub(super) decodes_text: bool,
    /// Whether text formats put JSON of several lines on one.
    pub(super) joins_json: bool,
    /// The renderer of [`Format::Decoded`]. Made at its first use, since there may be 10,000 partitions.
    decoded: OnceLock<Box<Renderer>>,
    timezone: TimeZone,
    pub(in crate::view) formats: Arc<Formats>,
}

impl Renderer {
    /// Creates a renderer for the records of `name`. It knows no schemas.
    pub fn new(name: &TopicPartition, rendering: Rendering) -> Self {
        let Rendering { encodings, timezone, csv_guard, formats } = rendering;
        let plain = Self {
            name: name.clone(),
            json_prefix: json_prefix(name),
            encodings,
            csv_guard,
            decoder: None,
            schemas: None,
            schema_decoder: None,
            shows_numbers: false,
            decodes_unframed: false,
            decoder_called: OnceLock::new(),
            decodes_text: false,
            joins_json: false,
            decoded: OnceLock::new(),
            timezone,
            formats,
        };
        match InternalTopic::of_name(&name.topic) {
            Some(topic) => plain.with_decoder(Arc::new(topic)),
            None => plain.with_schemas(Arc::default()),
        }
    }

    /// Decodes keys and values with the schemas of their topic, unless it is one of Kafka's internal topics.
    #[must_use]
    pub(crate) fn with_schemas(self, schemas: Arc<TopicSchemas>) -> Self {
        if self.decoder.is_some() && self.schemas.is_none() {
            return self;
        }
        let (partition, ways) = (self.name.partition, [self.encodings.key.way(), self.encodings.value.way()]);
        let decoder =
            Arc::new(SchemaDecoder { schemas: schemas.clone(), partition, ways, style: schemas.style });
        Self {
            shows_numbers: schemas.style.is_readable,
            schemas: Some(schemas),
            schema_decoder: Some(decoder.clone()),
            ..self.with_decoder(decoder)
        }
    }

    /// Returns the decoder, unless the topic is one of Kafka's internal topics.
    pub(crate) fn schema_decoder(&self) -> Option<&SchemaDecoder> {
        self.schema_decoder.as_deref()
    }

    /// Whether an option such as `key=hex` shows a part without its schema.
    pub(crate) const fn is_encoded(&self, part: Part) -> bool {
        part.choose([self.encodings.key, self.encodings.value]).is_plain()
    }

    /// Returns the decoder for typed columns, unless the topic is one of Kafka's internal topics.
    pub(crate) fn column_decoder(&self) -> Option<SchemaDecoder> {
        self.schema_decoder().map(SchemaDecoder::for_columns)
    }

    /// Decodes keys and values with `decoder`: always in `.jsonl`, and in text formats if the encoding asks for it.
    #[must_use]
    pub fn with_decoder(self, decoder: Arc<dyn RecordDecoder>) -> Self {
        Self {
            decodes_unframed: !decoder.needs_frames(),
            decodes_text: self.encodings.key.decodes() || self.encodings.value.decodes(),
            decoder: Some(decoder),
            schemas: None,
            schema_decoder: None,
            decoded: OnceLock::new(),
            ..self
        }
    }

    /// Returns the renderer of `format`, and that format as the renderer knows it.
    #[inline]
    pub(crate) fn of_format(&self, format: Format) -> (&Self, Format) {
        match format {
            Format::Decoded(_) => {
                (self.decoded.get_or_init(|| Box::new(self.for_decoded())), format.undecoded())
            }
            _ => (self, format),
        }
    }

    /// A type that the user has chosen, such as `long`, says more than `decoded`. So it is kept.
    #[cold]
    fn for_decoded(&self) -> Self {
        let decoded = |own: Encoding| if matches!(own.way(), Way::As(_)) { own } else { Encoding::Decoded };
        let encodings = Encodings { key: decoded(self.encodings.key), value: decoded(self.encodings.value) };
        let renderer = Self { encodings, joins_json: true, ..self.clone() };
        match (self.schemas.clone(), self.decoder.clone()) {
            (Some(schemas), _) => renderer.with_schemas(schemas),
            (None, Some(decoder)) => renderer.with_decoder(decoder),
            (None, None) => renderer,
        }
    }

    /// A quick test that most records of topics without schemas fail.
    #[inline]
    pub(crate) fn may_decode(&self, record: &Record<'_>) -> bool {
        self.decodes_unframed || may_be_framed(record)
    }

    /// Calls the decoder. All formats do it here.
    pub(crate) fn decode(&self, record: &Record<'_>, part: Part, out: &mut Vec<u8>) -> Option<Decoded<'_>> {
        self.decoder_called.get_or_init(|| ());
        self.decoder.as_ref()?.decode(record, part, out)
    }

    /// Whether a record that was rendered in `format` may have needed a schema. Once it is true, it stays so.
    pub(crate) fn has_decoded(&self, format: Format) -> bool {
        let (renderer, _) = self.of_format(format);
        renderer.decodes_unframed || renderer.decoder_called.get().is_some()
    }

    /// Returns the decoder if `format` shows this part of a record decoded.
    pub(crate) fn decoder_for(&self, format: Format, part: Part) -> Option<&dyn RecordDecoder> {
        let (renderer, format) = self.of_format(format);
        let encoding = part.choose([renderer.encodings.key, renderer.encodings.value]);
        renderer.decoder.as_deref().filter(|_| match format {
            Format::Jsonl => true,
            Format::Text => part == Part::Value && encoding.decodes(),
            Format::Tsv | Format::Csv => encoding.decodes(),
            Format::Log | Format::Dump | Format::Template(_) | Format::Decoded(_) | Format::Blank => false,
        })
    }

    /// Returns the schemas that must be prepared before records are rendered in `format`.
    pub(crate) fn schemas_for(&self, format: Format) -> Option<&dyn Schemas> {
        self.decoder_for(format, Part::Key).or(self.decoder_for(format, Part::Value))?.schemas()
    }

    /// Returns the notes on decoding these parts of the records that were read so far. Hexadecimal digits and Base64 need no schema.
    pub(crate) fn notes_on(&self, parts: &[Part]) -> Vec<Note> {
        let needs_schema = |part: &Part| !part.choose([self.encodings.key, self.encodings.value]).is_plain();
        let parts = Vec::from_iter(parts.iter().copied().filter(needs_schema));
        self.schemas.iter().flat_map(|schemas| schemas.notes_of(self.name.partition, &parts)).collect()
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

    /// Returns a fingerprint for each format, also for those of `@decoded`. Renderers with the same fingerprint and the same schemas
    /// produce the same bytes.
    fn all_fingerprints(&self) -> impl Iterator<Item = (Format, u32)> {
        let decoded =
            self.formats.iter().map(Format::decoded).filter(|format| matches!(format, Format::Decoded(_)));
        self.formats.iter().chain(decoded).map(|format| (format, self.fingerprint(format)))
    }

    /// Returns the fingerprints of the formats that depend on no schema.
    pub(crate) fn fingerprints_without_schemas(&self) -> Vec<(Format, u32)> {
        self.all_fingerprints().filter(|(format, _)| self.schemas_for(*format).is_none()).collect()
    }

    /// Returns the fingerprints of the other formats, for records that name these schemas. A format is left out if one of them is not
    /// prepared for it.
    pub(crate) fn fingerprints_with_schemas(&self, ids: &BTreeSet<SchemaId>) -> Vec<(Format, u32)> {
        let with_schemas = |(format, own): (Format, u32)| {
            let (schemas, mut key) = (self.schemas_for(format)?, own.to_be_bytes().to_vec());
            for id in ids {
                key.extend_from_slice(&schemas.fingerprint(*id)?.to_be_bytes());
            }
            Some((format, crc32c(&key)))
        };
        self.all_fingerprints().filter_map(with_schemas).collect()
    }

    fn fingerprint(&self, format: Format) -> u32 {
        /// Increase this if the output of a format changes.
        const VERSION: u8 = 2;
        if let (renderer, plain) = self.of_format(format)
            && plain != format
        {
            return renderer.fingerprint(plain);
        }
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
                if let Some(decoder) = Part::BOTH.into_iter().find_map(|part| self.decoder_for(format, part))
                {
                    key.extend_from_slice(
                        format!("decoded {} {}", self.joins_json, decoder.settings()).as_bytes(),
                    );
                }
                if format == Format::Csv {
                    key.extend_from_slice(&[b'\'', self.csv_guard as u8]);
                    key.extend_from_slice(identity(&self.timezone).as_bytes());
                }
            }
            Some(template) => {
                key.extend_from_slice(&[VERSION, u8::MAX, u8::MAX]);
                for text in [&identity(&self.timezone), template.text()] {
                    key.extend_from_slice(&(text.len() as u64).to_be_bytes());
                    key.extend_from_slice(text.as_bytes());
                }
            }
        }
        key.extend_from_slice(&self.json_prefix);
        crc32c(&key)
    }
}

/// Returns a text that differs between timezones. One from `TZ` or `/etc/localtime` may have no name, so its rules stand for it.
fn identity(zone: &TimeZone) -> String {
    /// Two changes a year for a century.
    const CHANGES: usize = 200;
    let rules = || {
        let changes = zone.following(Timestamp::UNIX_EPOCH).take(CHANGES);
        let changes = changes.map(|change| format!("{}{}", change.timestamp(), change.offset()));
        changes.chain([zone.to_offset(Timestamp::UNIX_EPOCH).to_string()]).collect()
    };
    zone.iana_name().map_or_else(rules, str::to_owned)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timezones_without_a_name_have_different_fingerprints() {
        let name = TopicPartition { topic: "t".into(), partition: 0 };
        let fingerprint = |rule| {
            let timezone = TimeZone::posix(rule).unwrap();
            Renderer::new(&name, Rendering { timezone, ..Rendering::default() }).fingerprint(Format::Csv)
        };
        let all = ["EST5", "CET-1", "CET-1CEST,M3.5.0,M10.5.0/3"].map(fingerprint);
        assert_eq!(BTreeSet::from(all).len(), all.len());
    }
}
