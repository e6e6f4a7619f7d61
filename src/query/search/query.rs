//! Decides whether a record is a hit.
//!
//! A key or value matches if one of these texts does:
//!
//! | text | example |
//! |---|---|
//! | what files show: JSON if it can be decoded, and its encoding otherwise | |
//! | what `--pretty` shows | `123.45` for a decimal of Debezium |
//! | the bytes that its JSON has in Base64, or leaves out | the payload of an envelope |
//! | any of those without the escapes of JSON | `Müller` for `M\u00fcller` |
//!
//! A header matches if its name, its value or `NAME=VALUE` does. Null has no text, so it matches nothing.

use std::cell::RefCell;
use std::ops::Range;
use std::sync::Arc;

use crate::decode::headers::number_in;
use crate::decode::{
    Part, RecordDecoder, SchemaDecoder, is_gzip, may_be_compressed, may_have_convention, may_have_id,
    may_have_prefix,
};
use crate::format::record::{Header, Record};
use crate::query::condition::{Chooser, Condition};
use crate::query::search::escapes::{has_escape, push_unescaped};
use crate::query::search::pattern::Pattern;
use crate::view::formats::json::{as_json, push_integer};
use crate::view::formats::renderer::Renderer;

/// How often JSON may be a string within other JSON.
const MAX_ESCAPE_LEVELS: usize = 4;

/// Says which records are hits.
#[derive(Debug)]
pub(crate) struct Query {
    pub(crate) pattern: Pattern,
    /// The parts that are searched, apart from the headers.
    pub(crate) parts: Vec<Part>,
    pub(crate) has_headers: bool,
    /// Whether the hits are the records in which nothing matches.
    pub(crate) is_inverted: bool,
    /// Records that don't meet it are no hits, even if the query is inverted.
    pub(crate) condition: Arc<Condition>,
}

/// A query for the records of one batch.
pub(super) struct BatchQuery<'a> {
    query: &'a Query,
    renderer: &'a Renderer,
    /// False if no stored bytes of the batch match, with or without their escapes.
    may_match_stored: bool,
    /// Whether a match may span the `=` of a header, which is not stored.
    may_match_headers: bool,
    is_encoded: bool,
    chooser: Chooser<'a>,
    scratch: Vec<u8>,
}

/// The text of a key or value in which the pattern matches.
pub(super) enum Matched {
    Shown,
    /// Another spelling of the whole key or value.
    Respelled(Vec<u8>),
    /// Bytes within it.
    Bytes(Vec<u8>),
}

impl Query {
    /// Returns the parts whose text decides about a hit.
    pub(crate) fn compared_parts(&self) -> Vec<Part> {
        let is_compared = |part: &Part| self.parts.contains(part) || self.condition.parts().contains(part);
        Part::BOTH.into_iter().filter(is_compared).collect()
    }

    /// `stored` are the batch's records without compression.
    pub(super) fn for_batch<'a>(&'a self, renderer: &'a Renderer, stored: &[u8]) -> BatchQuery<'a> {
        let may_match_stored = self.may_match_within(stored);
        BatchQuery {
            may_match_stored,
            may_match_headers: self.has_headers && (may_match_stored || self.pattern.may_contain(b'=')),
            ..self.for_record(renderer)
        }
    }

    /// Returns a query that rules nothing out beforehand.
    pub(super) fn for_record<'a>(&'a self, renderer: &'a Renderer) -> BatchQuery<'a> {
        BatchQuery {
            query: self,
            renderer,
            may_match_stored: true,
            may_match_headers: self.has_headers,
            is_encoded: renderer.encodings.key.is_plain() || renderer.encodings.value.is_plain(),
            chooser: self.condition.chooser(renderer),
            scratch: Vec::new(),
        }
    }

    /// A match that only the unescaped text has must contain a character of an escape.
    fn may_match_within(&self, bytes: &[u8]) -> bool {
        self.pattern.may_match_within(bytes) || has_escape(bytes, |byte| self.pattern.may_contain(byte))
    }

    /// Returns the first unescaped spelling of JSON that matches. Other text has no escapes.
    fn match_unescaped(&self, json: &[u8]) -> Option<Vec<u8>> {
        if memchr::memchr(b'\\', json).is_none() || !self.may_match_within(json) {
            return None;
        }
        let mut text = json.to_vec();
        for _ in 0..MAX_ESCAPE_LEVELS {
            let escaped = std::mem::take(&mut text);
            push_unescaped(&escaped, &mut text);
            if text.len() == escaped.len() {
                break;
            }
            if self.pattern.is_match(&text) {
                return as_json(json).map(|_| text);
            }
        }
        None
    }

    fn match_spelling(&self, text: &[u8]) -> Option<Vec<u8>> {
        if self.pattern.is_match(text) { Some(text.to_vec()) } else { self.match_unescaped(text) }
    }

    /// Writes `NAME=VALUE` to `text`. Returns the part of it that matches, if any does.
    pub(super) fn match_header(&self, header: Header<'_>, text: &mut Vec<u8>) -> Option<Range<usize>> {
        let as_stored = self.match_header_as(header, text);
        if as_stored.is_some() {
            return as_stored;
        }
        let mut other = header.value.and_then(|value| self.match_unescaped(value));
        number_in(header).inspect(|(_, number)| push_integer(*number, other.insert(Vec::new())));
        self.match_header_as(Header { value: Some(&other?), ..header }, text)
    }

    fn match_header_as(&self, header: Header<'_>, text: &mut Vec<u8>) -> Option<Range<usize>> {
        text.clear();
        text.extend_from_slice(header.name);
        let name = 0..text.len();
        let whole_and_value = header.value.map(|value| {
            text.push(b'=');
            text.extend_from_slice(value);
            [0..text.len(), name.end + 1..text.len()]
        });
        let mut parts = whole_and_value.into_iter().flatten().chain([name]);
        parts.find(|part| self.pattern.is_match(&text[part.clone()]))
    }
}

impl BatchQuery<'_> {
    #[inline]
    pub(super) fn is_hit(&mut self, record: &Record<'_>) -> bool {
        if !self.chooser.has_key(record) {
            return false;
        }
        if record.value.is_some_and(is_gzip) && self.query.parts.contains(&Part::Value) {
            self.query.condition.note_gzip(self.renderer);
        }
        let mut has_number = false;
        let mut has_id = false;
        for header in record.headers.iter() {
            has_id |= may_have_id(header.name);
            has_number |= number_in(header).is_some();
        }
        let is_decoded = has_id
            || self.renderer.decodes_unframed
            || may_have_prefix(record)
            || may_have_convention(record);
        let is_as_stored = !self.is_encoded && !is_decoded;
        let may_match_headers =
            self.may_match_headers && !record.headers.is_empty() || has_number && self.query.has_headers;
        let is_ruled_out = is_as_stored && !self.may_match_stored && !may_match_headers;
        (!is_ruled_out && self.matches(record, may_match_headers)) != self.query.is_inverted
            && self.chooser.passes_filter(record)
    }

    fn matches(&mut self, record: &Record<'_>, may_match_headers: bool) -> bool {
        let query = self.query;
        query.parts.iter().any(|part| self.match_part(record, *part).is_some())
            || may_match_headers
                && record.headers.iter().any(|header| query.match_header(header, &mut self.scratch).is_some())
    }

    pub(super) fn match_part(&mut self, record: &Record<'_>, part: Part) -> Option<Matched> {
        let (query, stored) = (self.query, part.of(record)?);
        let text = self.renderer.text_of(record, part, &mut self.scratch)?;
        let is_stored = std::ptr::eq(stored, text);
        if self.may_match_stored || !is_stored {
            if query.pattern.is_match(text) {
                return Some(Matched::Shown);
            }
            if let Some(unescaped) = query.match_unescaped(text) {
                return Some(Matched::Respelled(unescaped));
            }
        }
        if part.choose([self.renderer.encodings.key, self.renderer.encodings.value]).is_plain() {
            return None;
        }
        let may_have_bytes =
            self.may_match_stored && query.may_match_within(stored) || may_be_compressed(stored);
        let in_bytes = (!is_stored && may_have_bytes).then(|| self.match_bytes(record, part)).flatten();
        in_bytes.map(Matched::Bytes).or_else(|| self.match_readable(record, part).map(Matched::Respelled))
    }

    fn match_bytes(&self, record: &Record<'_>, part: Part) -> Option<Vec<u8>> {
        let first = RefCell::new(None);
        self.renderer.schema_decoder()?.for_each_bytes(record, part, &|bytes| {
            if first.borrow().is_none() {
                first.replace(self.query.match_spelling(bytes));
            }
        });
        first.take()
    }

    fn match_readable(&mut self, record: &Record<'_>, part: Part) -> Option<Vec<u8>> {
        let may_differ =
            |decoder: &&SchemaDecoder| decoder.schemas.has_connect_types() || may_have_convention(record);
        let readable = self.renderer.schema_decoder().filter(may_differ)?.readable()?;
        // Only single objects need a schema that the batch reader has not prepared. A failure is noted by the decoder.
        readable.prepare_for(record, part).ok()?;
        self.scratch.clear();
        readable.decode(record, part, &mut self.scratch)?;
        self.query.match_spelling(&self.scratch)
    }
}
