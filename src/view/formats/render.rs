//! Renders and measures a record in any format.

use std::io;

use crate::decode::Part;
use crate::format::record::Record;
use crate::storage::files::memory;
use crate::view::formats::encoding::Encoding;
use crate::view::formats::format::Format;
use crate::view::formats::json::{as_json, push_minified};
use crate::view::formats::renderer::Renderer;
use crate::view::formats::{csv, jsonl, text, tsv};

/// Memory for the output of a record with more bytes than this is reserved first, which may fail.
const LARGE_RECORD_BYTES: usize = 1024 * 1024;

#[inline]
fn is_large(record: &Record<'_>) -> bool {
    record.key.map_or(0, <[u8]>::len) + record.value.map_or(0, <[u8]>::len) > LARGE_RECORD_BYTES
}

impl Renderer {
    /// Appends `record` in `format` to `out`. Appends nothing if the format shows whole batches
    /// ([`Format::is_of_batches`]).
    pub fn render(&self, format: Format, record: &Record<'_>, out: &mut Vec<u8>) {
        match self.decodes_text {
            true => self.render_decoded(format, record, out),
            false => self.render_as_stored(format, record, out),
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
        let (renderer, _) = self.of_format(format);
        // Measuring decoded text would render it, and take the memory that is to be reserved.
        let len = match renderer.decodes_text && renderer.may_decode(record) {
            true => record.value.map_or(0, <[u8]>::len),
            false => usize::try_from(self.measure(format, record, &mut Vec::new())).unwrap_or(usize::MAX),
        };
        memory::reserve(out, len.saturating_add(SLACK).max(LARGE_RECORD_BYTES))
    }

    /// Returns the record's value if its output is just that value and a newline.
    #[inline]
    pub(in crate::view) fn unchanged_line<'a>(
        &self,
        format: Format,
        record: &Record<'a>,
    ) -> Option<&'a [u8]> {
        let is_unchanged = format == Format::Text && !self.decodes_text && !self.encodings.value.is_plain();
        record.value.filter(|_| is_unchanged)
    }

    // Not inlined, since that would slow down the rendering of all other topics.
    #[inline(never)]
    fn render_decoded(&self, format: Format, record: &Record<'_>, out: &mut Vec<u8>) {
        match format {
            Format::Text => match self.push_decoded(format, record, Part::Value, out) {
                true => out.push(b'\n'),
                false => self.render_as_stored(format, record, out),
            },
            Format::Tsv | Format::Csv => {
                let [key, value] = Part::BOTH.map(|part| {
                    let mut text = Vec::new();
                    self.push_decoded(format, record, part, &mut text).then_some(text)
                });
                let (key, value) = (key.as_deref().or(record.key), value.as_deref().or(record.value));
                self.render_as_stored(format, &Record { key, value, ..*record }, out);
            }
            // `.jsonl` shows the decoded parts beside the stored ones.
            _ => self.render_as_stored(format, record, out),
        }
    }

    /// Returns a key or value as one text: decoded if that is possible, and else in its encoding. Needs the schemas of `.jsonl`.
    pub(crate) fn text_of<'a>(
        &self,
        record: &Record<'a>,
        part: Part,
        scratch: &'a mut Vec<u8>,
    ) -> Option<&'a [u8]> {
        let (bytes, encoding) = (part.of(record)?, part.choose([self.encodings.key, self.encodings.value]));
        scratch.clear();
        if encoding.is_plain() {
            encoding.push(bytes, scratch);
        } else if !self.push_decoded(Format::Jsonl, record, part, scratch) {
            return Some(bytes);
        }
        Some(scratch)
    }

    /// Prepares the schemas that [`Self::push_key_text`] needs. This may wait for a registry.
    pub(in crate::view) fn prepare_key(&self, record: &Record<'_>) -> io::Result<()> {
        let (decoded, _) = self.of_format(Format::Text.decoded());
        decoded.schema_decoder().map_or(Ok(()), |decoder| decoder.prepare_for(record, Part::Key))
    }

    /// Appends a key as `key_json` has it. Returns false if it has no such member.
    pub(in crate::view) fn push_key_text(&self, record: &Record<'_>, out: &mut Vec<u8>) -> bool {
        let (decoded, _) = self.of_format(Format::Text.decoded());
        let inlined = record.key.filter(|_| self.encodings.key == Encoding::Json).and_then(as_json);
        inlined.map(|json| push_minified(json, out)).is_some()
            || decoded.decode(record, Part::Key, out).is_some()
    }

    /// Appends the text that stands in place of a part's bytes. Returns false if there is none.
    fn push_decoded(&self, format: Format, record: &Record<'_>, part: Part, out: &mut Vec<u8>) -> bool {
        let Some(bytes) = self.decoder_for(format, part).and(part.of(record)) else { return false };
        let start = out.len();
        if self.may_decode(record) && self.decode(record, part, out).is_some() {
            // Kafka's console consumer prints a UUID and NaN without quotes.
            let encoding = part.choose([self.encodings.key, self.encodings.value]);
            if matches!(encoding, Encoding::Uuid | Encoding::UuidBinary | Encoding::Double)
                && out.pop_if(|last| *last == b'"').is_some()
            {
                out.remove(start);
            }
            return true;
        }
        let has_lines = self.joins_json && memchr::memchr2(b'\n', b'\r', bytes).is_some();
        has_lines && as_json(bytes).map(|json| push_minified(json, out)).is_some()
    }

    // Not inlined, since the functions that call it would become recursive.
    #[inline(never)]
    fn render_in_decoded_view(&self, format: Format, record: &Record<'_>, out: &mut Vec<u8>) {
        let (renderer, format) = self.of_format(format);
        renderer.render_decoded(format, record, out);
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
            Format::Blank => out.push(b'\n'),
            Format::Decoded(_) => self.render_in_decoded_view(format, record, out),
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
            Format::Text if !self.decodes_text => text::len(self.encodings.value, record),
            Format::Log | Format::Dump => 0,
            Format::Blank => 1,
            Format::Template(id) => {
                self.formats.template(id).map_or(0, |template| template.len(self, record))
            }
            Format::Text | Format::Jsonl | Format::Tsv | Format::Csv | Format::Decoded(_) => {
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
        if matches!(format, Format::Tsv | Format::Csv) && !self.decodes_text {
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
        let marks = if format == Format::Csv { 2 * csv::row_mark(self, record).len() } else { 0 };
        fields.fold(scratch.len() + marks, |len, (encoding, bytes)| match format {
            Format::Tsv => len - tsv::NULL.len() + tsv::field_len(encoding, bytes),
            _ => len + csv::field_len(encoding, bytes, self.csv_guard),
        })
    }
}
