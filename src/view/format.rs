//! The formats that a record can be rendered in.

use std::io;
use std::sync::Arc;

use jiff::Timestamp;
use jiff::fmt::temporal::DateTimePrinter;
use jiff::tz::TimeZone;

use crate::format::crc32c::crc32c;
use crate::format::record::Record;
use crate::format::schema::InternalTopic;
use crate::log::files::memory;
use crate::units::TopicPartition;
use crate::view::encoding::{Encoding, Encodings};
use crate::view::template::Template;
use crate::view::{csv, internal, jsonl, text, tsv};

/// The format of a file. The file's extension selects it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Format {
    /// `.txt` or no extension: each line is the value of a record.
    Text,
    /// `.jsonl`: each line is a record as a JSON object.
    Jsonl,
    /// `.tsv`: offset, timestamp, key and value in the text format of PostgreSQL's COPY.
    Tsv,
    /// `.csv`: a header line, then partition, offset, time, key and value (RFC 4180).
    Csv,
    /// `.log`: the batches that contain the records, byte for byte. The file is a valid segment.
    Log,
    /// `.dump`: the batches that contain the records, like kafka-dump-log shows them.
    Dump,
    /// A template of the user, from the option `formats`.
    Template(TemplateId),
}

/// The index of a template in [`Formats`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TemplateId(u8);

/// The built-in formats and their extensions, without a dot.
const BUILT_IN: [(Format, &str); 6] = [
    (Format::Text, "txt"),
    (Format::Jsonl, "jsonl"),
    (Format::Tsv, "tsv"),
    (CSV, "csv"),
    (Format::Log, "log"),
    (Format::Dump, "dump"),
];

/// The only built-in format that a template may replace, since users had `csv` templates before it existed.
const CSV: Format = Format::Csv;

/// Other names that no template may have, since they are extensions of other files.
const RESERVED: [&str; 3] = ["json", "key", "follow"];

/// The largest number of templates. Each format that is read needs memory for each segment.
const MAX_TEMPLATES: usize = 32;
/// The largest length of a template's name, which is a part of file names.
const MAX_NAME: usize = 32;

/// Memory for the output of a record with more bytes than this is reserved first, which may fail.
const LARGE_RECORD_BYTES: usize = 1024 * 1024;

#[inline]
fn is_large(record: &Record<'_>) -> bool {
    record.key.map_or(0, <[u8]>::len) + record.value.map_or(0, <[u8]>::len) > LARGE_RECORD_BYTES
}

impl Format {
    /// Whether the format shows whole batches, including batches without visible records.
    pub const fn is_of_batches(self) -> bool {
        matches!(self, Self::Log | Self::Dump)
    }

    /// The bytes before the first record of each file.
    pub const fn header(self) -> &'static [u8] {
        match self {
            Self::Csv => csv::HEADER,
            _ => b"",
        }
    }

    /// Begins a read of `len` bytes at position `at` of a file. Appends the part of the header that belongs to it.
    /// Returns the position in the records at which the read continues, and the remaining length.
    pub(super) fn read_header(self, at: u64, len: usize, out: &mut Vec<u8>) -> (u64, usize) {
        let header = self.header();
        let from = usize::try_from(at).unwrap_or(usize::MAX).min(header.len());
        let part = header.get(from..).unwrap_or_default();
        let part = part.get(..len).unwrap_or(part);
        out.extend_from_slice(part);
        (at.saturating_sub(header.len() as u64), len - part.len())
    }
}

/// The formats of a mount: the built-in ones and the user's templates.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Formats {
    templates: Vec<(String, Template)>,
}

/// The reason why a template can't have a name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NameError {
    /// The name has invalid characters or is too long.
    #[error("a name of a format is a letter and up to {} letters, digits, `_` and `-`", MAX_NAME - 1)]
    Shape,
    /// The name has another meaning.
    #[error("`{0}` is a format of topicfs itself")]
    Reserved(String),
    /// Another template has this name.
    #[error("`{0}` is set twice")]
    Taken(String),
    /// There are too many templates.
    #[error("more than {MAX_TEMPLATES} formats")]
    TooMany,
}

impl Formats {
    /// Checks that a template may have `name`.
    ///
    /// # Errors
    /// If the name is invalid, reserved or taken, or there are too many templates.
    pub fn check_name(&self, name: &str) -> Result<(), NameError> {
        let begins = name.starts_with(|first: char| first.is_ascii_alphabetic());
        let fits = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-'));
        if !begins || !fits || name.len() > MAX_NAME {
            return Err(NameError::Shape);
        }
        let fixed = BUILT_IN.iter().filter(|(format, _)| *format != CSV);
        let mut reserved = fixed.map(|(_, extension)| *extension).chain(RESERVED);
        if reserved.any(|reserved| name.eq_ignore_ascii_case(reserved)) {
            return Err(NameError::Reserved(name.to_owned()));
        }
        if self.templates.iter().any(|(taken, _)| taken == name) {
            return Err(NameError::Taken(name.to_owned()));
        }
        if self.templates.len() >= MAX_TEMPLATES { Err(NameError::TooMany) } else { Ok(()) }
    }

    /// Adds a template under a name.
    ///
    /// # Errors
    /// The errors of [`Self::check_name`].
    pub fn add(&mut self, name: &str, template: Template) -> Result<(), NameError> {
        self.check_name(name)?;
        self.templates.push((name.to_owned(), template));
        Ok(())
    }

    /// The user's templates and their names, in the order in which they were added.
    pub fn templates(&self) -> impl Iterator<Item = (&str, &Template)> {
        self.templates.iter().map(|(name, template)| (name.as_str(), template))
    }

    /// All formats.
    pub fn iter(&self) -> impl Iterator<Item = Format> {
        let ids = (0..).map(|id| Format::Template(TemplateId(id)));
        self.built_in().map(|(format, _)| *format).chain(ids.take(self.templates.len()))
    }

    /// The built-in formats, except one that a template replaces.
    fn built_in(&self) -> impl Iterator<Item = &'static (Format, &'static str)> {
        let is_replaced = |extension: &str| self.templates.iter().any(|(name, _)| name == extension);
        BUILT_IN.iter().filter(move |(_, extension)| !is_replaced(extension))
    }

    /// The extensions, without dots, in the order of [`Self::iter`].
    pub fn extensions(&self) -> impl Iterator<Item = &str> {
        let own = self.built_in().map(|(_, extension)| *extension);
        own.chain(self.templates.iter().map(|(name, _)| name.as_str()))
    }

    /// The format of an extension.
    pub fn of_extension(&self, extension: &str) -> Option<Format> {
        self.iter().zip(self.extensions()).find(|(_, own)| *own == extension).map(|(format, _)| format)
    }

    /// The extension of a format, without a dot.
    pub fn extension(&self, format: Format) -> &str {
        self.iter()
            .zip(self.extensions())
            .find(|(own, _)| *own == format)
            .map_or("", |(_, extension)| extension)
    }

    fn template(&self, id: TemplateId) -> Option<&Template> {
        self.templates.get(usize::from(id.0)).map(|(_, template)| template)
    }
}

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
    /// The kind of internal topic. `None` for other topics.
    pub(super) internal: Option<InternalTopic>,
    /// The internal topic, if the user wants its keys or values decoded in text formats. It is checked for each record.
    decoded: Option<InternalTopic>,
    timezone: TimeZone,
    formats: Arc<Formats>,
}

impl Renderer {
    /// Creates a renderer for the records of `name`.
    pub fn new(name: &TopicPartition, rendering: Rendering) -> Self {
        let Rendering { encodings, timezone, formulas_as_text, formats } = rendering;
        let json_prefix = jsonl::prefix(name);
        let internal = InternalTopic::of_name(&name.topic);
        let is_decoded = [encodings.key, encodings.value].contains(&Encoding::Decoded);
        let decoded = internal.filter(|_| is_decoded);
        let name = name.clone();
        Self { name, json_prefix, encodings, formulas_as_text, internal, decoded, timezone, formats }
    }

    /// Appends `record` in `format` to `out`. Appends nothing if the format shows whole batches
    /// ([`Format::is_of_batches`]).
    pub fn render(&self, format: Format, record: &Record<'_>, out: &mut Vec<u8>) {
        match self.decoded {
            Some(topic) => self.render_decoded(topic, format, record, out),
            None => self.render_as_stored(format, record, out),
        }
    }

    /// Like [`Self::render`], but fails if a large record or a large `out` gets no memory.
    #[inline]
    pub(crate) fn try_render(
        &self,
        format: Format,
        record: &Record<'_>,
        out: &mut Vec<u8>,
    ) -> io::Result<()> {
        if is_large(record)
            || out.len() > LARGE_RECORD_BYTES && out.capacity() - out.len() < LARGE_RECORD_BYTES
        {
            self.reserve(format, record, out)?;
        }
        self.render(format, record, out);
        Ok(())
    }

    #[cold]
    fn reserve(&self, format: Format, record: &Record<'_>, out: &mut Vec<u8>) -> io::Result<()> {
        /// Escaping JSON writes whole vectors, and so a little beyond its output.
        const SLACK: usize = 64;
        let len = usize::try_from(self.measure(format, record, &mut Vec::new())).unwrap_or(usize::MAX);
        memory::reserve(out, len.saturating_add(SLACK).max(LARGE_RECORD_BYTES))
    }

    /// Returns the record's value if its output is just that value and a newline.
    #[inline]
    pub(super) fn unchanged_line<'a>(&self, format: Format, record: &Record<'a>) -> Option<&'a [u8]> {
        let is_unchanged =
            format == Format::Text && self.decoded.is_none() && !self.encodings.value.is_plain();
        record.value.filter(|_| is_unchanged)
    }

    // Not inlined, since that would slow down the rendering of all other topics.
    #[cold]
    #[inline(never)]
    fn render_decoded(&self, topic: InternalTopic, format: Format, record: &Record<'_>, out: &mut Vec<u8>) {
        if !matches!(format, Format::Text | Format::Tsv | Format::Csv) {
            return self.render_as_stored(format, record, out);
        }
        let is_wanted = |encoding| encoding == Encoding::Decoded;
        let key = internal::key_json(topic, record).filter(|_| is_wanted(self.encodings.key));
        let value = internal::value_json(topic, record).filter(|_| is_wanted(self.encodings.value));
        let (key, value) = (key.as_deref().or(record.key), value.as_deref().or(record.value));
        self.render_as_stored(format, &Record { key, value, ..*record }, out);
    }

    // A call would cost as much as a tenth of the rendering of a short text.
    #[inline(always)]
    fn render_as_stored(&self, format: Format, record: &Record<'_>, out: &mut Vec<u8>) {
        match format {
            Format::Text => text::render(self.encodings.value, record, out),
            Format::Jsonl => jsonl::render(self, record, out),
            Format::Tsv => tsv::render(self.encodings, record, out),
            Format::Csv => csv::render(self, record, out),
            Format::Log | Format::Dump => {}
            Format::Template(id) => {
                if let Some(template) = self.formats.template(id) {
                    template.render(self, record, out);
                }
            }
        }
    }

    /// Returns the number of bytes that [`Self::render`] appends. Overwrites `scratch`.
    pub fn measure(&self, format: Format, record: &Record<'_>, scratch: &mut Vec<u8>) -> u64 {
        match format {
            Format::Text if self.decoded.is_none() => text::len(self.encodings.value, record),
            Format::Log | Format::Dump => 0,
            Format::Template(id) => {
                self.formats.template(id).map_or(0, |template| template.len(self, record))
            }
            Format::Text | Format::Jsonl | Format::Tsv | Format::Csv => {
                self.measure_rendered(format, record, scratch)
            }
        }
    }

    // Not inlined, since that would slow down the measuring of text.
    #[inline(never)]
    fn measure_rendered(&self, format: Format, record: &Record<'_>, scratch: &mut Vec<u8>) -> u64 {
        if format == Format::Jsonl
            && let Some(len) = jsonl::len(self, record)
        {
            return len;
        }
        scratch.clear();
        if matches!(format, Format::Tsv | Format::Csv) && self.decoded.is_none() {
            return self.measure_row(format, record, scratch) as u64;
        }
        self.render(format, record, scratch);
        scratch.len() as u64
    }

    /// Measures a line of `.tsv` or `.csv` without a copy of its key and value, which may be large.
    fn measure_row(&self, format: Format, record: &Record<'_>, scratch: &mut Vec<u8>) -> usize {
        self.render(format, &Record { key: None, value: None, ..*record }, scratch);
        let fields = [(self.encodings.key, record.key), (self.encodings.value, record.value)];
        let fields = fields.into_iter().filter_map(|(encoding, field)| Some((encoding, field?)));
        fields.fold(scratch.len(), |len, (encoding, bytes)| match format {
            Format::Tsv => len - tsv::NULL.len() + tsv::field_len(encoding, bytes),
            _ => len + csv::field_len(encoding, bytes, self.formulas_as_text),
        })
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
                if format == Format::Jsonl && self.internal.is_some() {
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

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::format::record::Headers;
    use crate::units::Offset;

    fn field() -> impl Strategy<Value = Option<Vec<u8>>> {
        let byte = proptest::sample::select(b"a1+-=@,\"\\\t\n\r\xf8\xfb\xfc\0".to_vec());
        proptest::option::of(proptest::collection::vec(byte, 0..6))
    }

    proptest! {
        #![proptest_config(crate::format::testing::seeded(512))]

        #[test]
        fn a_row_is_as_long_as_it_was_measured(key in field(), value in field(), formulas_as_text: bool) {
            let name = TopicPartition { topic: "t".to_owned(), partition: 3 };
            let (key, value, headers) = (key.as_deref(), value.as_deref(), Headers::default());
            let record = Record { offset: Offset(7), timestamp: crate::units::Timestamp(5), key, value, headers };
            for (key, value) in [(Encoding::Text, Encoding::Base64), (Encoding::Hex, Encoding::Text)] {
                let rendering = Rendering { encodings: Encodings { key, value }, formulas_as_text, ..Rendering::default() };
                let renderer = Renderer::new(&name, rendering);
                for format in [Format::Tsv, Format::Csv] {
                    let mut out = Vec::new();
                    renderer.render(format, &record, &mut out);
                    prop_assert_eq!(renderer.measure(format, &record, &mut Vec::new()), out.len() as u64);
                }
            }
        }
    }
}
