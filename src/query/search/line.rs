//! Renders a record as a line of `topicfs grep`.
//!
//! ```text
//! orders/3/by-offset/4711:2026-11-28T10:48:09.170Z:VALUE
//! orders/3/by-offset/4712:2026-11-28T10:48:11.002Z:[key order-1] [header source=shop] VALUE
//! ```
//! A key, headers and bytes within the value are shown if they match and the value doesn't. A neighbour of a hit has `-` in place
//! of `:`. Control characters and bytes that are not UTF-8 are escaped, so a record stays on its line and can't drive a terminal.

use std::io::Write;
use std::ops::Range;

use crate::decode::Part;
use crate::format::record::Record;
use crate::query::search::query::{Matched, Query};
use crate::units::printable::Printable;
use crate::view::records::partition_view::PartitionView;

/// The colours of ripgrep, as parameters of the escape sequence SGR.
pub(crate) const PATH_COLOUR: &str = "35";
pub(crate) const TIME_COLOUR: &str = "32";
const MATCH_COLOUR: &str = "1;31";

/// The look of lines.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Lines {
    pub(crate) has_colours: bool,
    /// Whether each match gets a line, with nothing else of the record's text.
    pub(crate) only_matching: bool,
}

/// A text of a record.
struct Field {
    name: &'static str,
    text: Vec<u8>,
    /// The part of the text that has a match.
    matching: Option<Range<usize>>,
}

impl Lines {
    /// Appends the line of a hit.
    pub(super) fn push_hit(
        self,
        query: &Query,
        view: &PartitionView,
        record: &Record<'_>,
        out: &mut Vec<u8>,
    ) {
        let (value, bytes) = Field::of_part(query, view, record, Part::Value);
        let mut others = Vec::from_iter(bytes);
        if value.matching.is_none() && others.is_empty() || self.only_matching {
            let (key, bytes) = Field::of_part(query, view, record, Part::Key);
            others.extend([key].into_iter().chain(bytes));
            others.extend(Field::of_headers(query, record));
            others.retain(|field| field.matching.is_some());
        }
        if self.only_matching {
            for field in others.iter().chain([&value]) {
                for found in field.matches(query) {
                    self.push_place(view, record, b':', out);
                    self.paint(MATCH_COLOUR, out, |out| push_escaped(&field.text[found], out));
                    out.push(b'\n');
                }
            }
            return;
        }
        self.push_place(view, record, b':', out);
        for field in &others {
            let _ = write!(out, "[{} ", field.name);
            self.push_text(query, field, out);
            out.extend_from_slice(b"] ");
        }
        self.push_text(query, &value, out);
        out.push(b'\n');
    }

    /// Appends the line of a record that is only shown since it is near a hit.
    pub(super) fn push_neighbour(self, view: &PartitionView, record: &Record<'_>, out: &mut Vec<u8>) {
        if !self.only_matching {
            self.push_place(view, record, b'-', out);
            push_escaped(
                view.renderer.text_of(record, Part::Value, &mut Vec::new()).unwrap_or_default(),
                out,
            );
            out.push(b'\n');
        }
    }

    /// Appends the text that `push` appends, in a colour.
    pub(crate) fn paint(self, colour: &str, out: &mut Vec<u8>, push: impl FnOnce(&mut Vec<u8>)) {
        if !self.has_colours {
            return push(out);
        }
        let _ = write!(out, "\x1b[{colour}m");
        push(out);
        out.extend_from_slice(b"\x1b[0m");
    }

    fn push_place(self, view: &PartitionView, record: &Record<'_>, separator: u8, out: &mut Vec<u8>) {
        let (topic, label) = (Printable(&view.partition.name.topic), Printable(&view.partition.label));
        self.paint(PATH_COLOUR, out, |out| drop(write!(out, "{topic}/{label}/by-offset/{}", record.offset)));
        out.push(separator);
        let time = view.renderer.iso(record.timestamp.0).unwrap_or_default();
        self.paint(TIME_COLOUR, out, |out| out.extend_from_slice(time.as_bytes()));
        out.push(separator);
    }

    fn push_text(self, query: &Query, field: &Field, out: &mut Vec<u8>) {
        let (text, mut shown) = (&field.text, 0);
        // A pattern such as `.` has a match at each character, so matches are only listed to paint them.
        for found in if self.has_colours { field.matches(query) } else { Vec::new() } {
            push_escaped(&text[shown..found.start], out);
            self.paint(MATCH_COLOUR, out, |out| push_escaped(&text[found.clone()], out));
            shown = found.end;
        }
        push_escaped(&text[shown..], out);
    }
}

impl Field {
    /// Returns a key or value in the spelling that matches, and the bytes within it if only they do.
    fn of_part(query: &Query, view: &PartitionView, record: &Record<'_>, part: Part) -> (Self, Option<Self>) {
        let name = part.name();
        let matching = |name, text: Vec<u8>| Self { name, matching: Some(0..text.len()), text };
        let shown = || view.renderer.text_of(record, part, &mut Vec::new()).unwrap_or_default().to_vec();
        let matched =
            query.parts.contains(&part).then(|| query.for_record(&view.renderer).match_part(record, part));
        match matched.flatten() {
            Some(Matched::Shown) => (matching(name, shown()), None),
            Some(Matched::Respelled(text)) => (matching(name, text), None),
            Some(Matched::Bytes(bytes)) => {
                (Self { name, text: shown(), matching: None }, Some(matching("bytes", bytes)))
            }
            None => (Self { name, text: shown(), matching: None }, None),
        }
    }

    fn of_headers<'a>(query: &'a Query, record: &Record<'a>) -> impl Iterator<Item = Self> + use<'a> {
        record.headers.iter().filter(|_| query.has_headers).map(|header| {
            let mut text = Vec::new();
            let matching = query.match_header(header, &mut text);
            Self { name: "header", text, matching }
        })
    }

    fn matches(&self, query: &Query) -> Vec<Range<usize>> {
        self.matching.clone().map(|part| query.pattern.matches(&self.text, part)).unwrap_or_default()
    }
}

/// Appends bytes as one line that a terminal only displays.
pub(crate) fn push_escaped(text: &[u8], out: &mut Vec<u8>) {
    // Without an early exit, the compiler checks many bytes at once.
    if text.iter().fold(true, |is_plain, byte| is_plain & matches!(byte, b' '..=b'~')) {
        return out.extend_from_slice(text);
    }
    for chunk in text.utf8_chunks() {
        let _ = write!(out, "{}{}", Printable(chunk.valid()), chunk.invalid().escape_ascii());
    }
}
