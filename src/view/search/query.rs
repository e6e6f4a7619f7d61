//! Decides whether a record is a hit.
//!
//! A key or value is searched as files show it: as JSON if it can be decoded, and in its encoding otherwise. A header matches if its
//! name, its value or `NAME=VALUE` does. Null has no text, so it matches nothing.

use std::ops::Range;

use crate::decode::Part;
use crate::format::record::{Header, Record};
use crate::view::formats::renderer::Renderer;
use crate::view::search::pattern::Pattern;

/// Says which records are hits.
#[derive(Debug)]
pub(crate) struct Query {
    pub(crate) pattern: Pattern,
    /// The parts that are searched, apart from the headers.
    pub(crate) parts: Vec<Part>,
    pub(crate) has_headers: bool,
    /// Whether the hits are the records in which nothing matches.
    pub(crate) is_inverted: bool,
    /// Records with another key are no hits.
    pub(crate) key: Option<Vec<u8>>,
}

/// A query for the records of one batch.
pub(super) struct BatchQuery<'a> {
    query: &'a Query,
    renderer: &'a Renderer,
    /// False if no stored bytes of the batch match.
    may_match_stored: bool,
    /// Whether a match may span the `=` of a header, which is not stored.
    may_match_headers: bool,
    is_encoded: bool,
    scratch: Vec<u8>,
}

impl Query {
    /// Returns the parts whose text decides about a hit.
    pub(crate) fn compared_parts(&self) -> Vec<Part> {
        let is_compared = |part: &Part| self.parts.contains(part) || *part == Part::Key && self.key.is_some();
        Part::BOTH.into_iter().filter(is_compared).collect()
    }

    /// `stored` are the batch's records without compression.
    pub(super) fn for_batch<'a>(&'a self, renderer: &'a Renderer, stored: &[u8]) -> BatchQuery<'a> {
        let may_match_stored = self.pattern.may_match_within(stored);
        BatchQuery {
            query: self,
            renderer,
            may_match_stored,
            may_match_headers: self.has_headers && (may_match_stored || self.pattern.may_contain(b'=')),
            is_encoded: renderer.encodings.key.is_plain() || renderer.encodings.value.is_plain(),
            scratch: Vec::new(),
        }
    }

    /// Writes `NAME=VALUE` to `text`. Returns the part of it that matches, if any does.
    pub(super) fn match_header(&self, header: Header<'_>, text: &mut Vec<u8>) -> Option<Range<usize>> {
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
        let is_as_stored = !self.is_encoded && !self.renderer.may_decode(record);
        if let Some(key) = &self.query.key
            && record.key != Some(key)
            && (is_as_stored || !self.shows_key(record, key))
        {
            return false;
        }
        let is_ruled_out =
            is_as_stored && !self.may_match_stored && (!self.may_match_headers || record.headers.is_empty());
        (!is_ruled_out && self.matches(record)) != self.query.is_inverted
    }

    /// A key that is decoded to a string may be given without its quotes.
    fn shows_key(&mut self, record: &Record<'_>, key: &[u8]) -> bool {
        self.renderer.text_of(record, Part::Key, &mut self.scratch).is_some_and(|text| {
            text == key || text.strip_prefix(b"\"").and_then(|rest| rest.strip_suffix(b"\"")) == Some(key)
        })
    }

    fn matches(&mut self, record: &Record<'_>) -> bool {
        let Self { query, renderer, may_match_stored, may_match_headers, scratch, .. } = self;
        let in_part = |part: &Part| {
            let is_stored = |text| part.of(record).is_some_and(|stored| std::ptr::eq(stored, text));
            let text = renderer.text_of(record, *part, scratch);
            text.is_some_and(|text| (*may_match_stored || !is_stored(text)) && query.pattern.is_match(text))
        };
        query.parts.iter().any(in_part)
            || *may_match_headers
                && record.headers.iter().any(|header| query.match_header(header, scratch).is_some())
    }
}
