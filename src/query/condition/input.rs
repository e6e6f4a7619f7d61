//! The record as a filter sees it. `docs/reading.md` describes the members.

use std::borrow::Cow;

use jaq_json::{Map, Num, Val};

use super::fields::Needed;
use super::parsing;
use super::program::Program;
use crate::decode::headers::number_in;
use crate::decode::{Decoded, FieldDecoder, FieldPath, FieldUse, Part, Purpose, may_have_convention};
use crate::format::record::{Header, Record};
use crate::format::unicode::UTF_8_MARK;
use crate::view::formats::encoding::Encoding;
use crate::view::formats::renderer::Renderer;

const MEMBERS: [(&str, Member); 14] = [
    ("topic", Member::Topic),
    ("partition", Member::Partition),
    ("offset", Member::Offset),
    ("timestamp", Member::Timestamp),
    ("key", Member::Content(Part::Key)),
    ("value", Member::Content(Part::Value)),
    ("headers", Member::Headers),
    ("key_json", Member::Json(Part::Key)),
    ("value_json", Member::Json(Part::Value)),
    ("key_schema", Member::Schema(Part::Key)),
    ("value_schema", Member::Schema(Part::Value)),
    ("key_message", Member::Message(Part::Key)),
    ("value_message", Member::Message(Part::Value)),
    ("header_pairs", Member::HeaderPairs),
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Member {
    Topic,
    Partition,
    Offset,
    Timestamp,
    Content(Part),
    Headers,
    /// Like `Content`, but null in place of a text.
    Json(Part),
    Schema(Part),
    /// The type of a Protobuf message.
    Message(Part),
    HeaderPairs,
}

/// Makes the filter's input for the records of one partition.
pub(super) struct Input<'a> {
    members: Vec<(Val, Member, &'a Needed)>,
    renderer: &'a Renderer,
    decoder: Option<FieldDecoder<'a>>,
}

/// Whether a filter may read the key, or the value.
pub(super) fn reads(program: &Program, part: Part) -> bool {
    let of_part = [Member::Content(part), Member::Json(part), Member::Schema(part), Member::Message(part)];
    members_for(program).any(|(_, member, _)| of_part.contains(&member))
}

/// The schemas and the second forms of members exist only if the filter spells their names. Otherwise `..` would find each value twice.
fn members_for(program: &Program) -> impl Iterator<Item = (&'static str, Member, &Needed)> {
    let needed =
        MEMBERS.into_iter().filter_map(|(name, member)| Some((name, member, program.needed.member(name)?)));
    needed.filter(|(name, member, _)| {
        !matches!(member, Member::Json(_) | Member::Schema(_) | Member::Message(_) | Member::HeaderPairs)
            || program.text.contains(name)
    })
}

impl FieldUse for Program {
    fn purpose(&self) -> Purpose {
        Purpose::Filter
    }

    fn paths(&self, part: Part) -> Vec<FieldPath> {
        let own = members_for(self)
            .filter(|(_, member, _)| [Member::Content(part), Member::Json(part)].contains(member));
        own.flat_map(|(_, _, needed)| needed.paths()).collect()
    }
}

impl<'a> Input<'a> {
    pub(super) fn new(program: &'a Program, renderer: &'a Renderer) -> Self {
        let members =
            members_for(program).map(|(name, member, needed)| (Val::utf8_str(name), member, needed));
        Self {
            members: members.collect(),
            renderer,
            decoder: renderer
                .schema_decoder()
                .map(|decoder| FieldDecoder::new(decoder.for_filter(), program)),
        }
    }

    /// This may wait for a registry.
    pub(super) fn of(&self, record: &Record<'_>, scratch: &mut Vec<u8>) -> Result<Val, String> {
        let mut object = Map::default();
        for (name, member, needed) in &self.members {
            let value = match *member {
                Member::Topic => text(self.renderer.name.topic.as_bytes()),
                Member::Partition => integer(self.renderer.name.partition.into()),
                Member::Offset => integer(record.offset.0),
                Member::Timestamp if record.timestamp.is_none() => Val::Null,
                Member::Timestamp => integer(record.timestamp.0),
                Member::Content(part) => self.content(record, part, needed, scratch)?,
                Member::Json(part) => {
                    let json = self.decoded(record, part, scratch)?.or(part.of(record));
                    json.and_then(|json| parsed(json, needed)).transpose()?.unwrap_or_default()
                }
                Member::Schema(part) => {
                    let mut json = Vec::new();
                    self.origin(record, part, scratch)?.schema.inspect(|name| name.push_json(&mut json));
                    parsed(&json, needed).transpose()?.unwrap_or_default()
                }
                Member::Message(part) => {
                    let message = self.origin(record, part, scratch)?.message;
                    message.map(|message| text(message.full_name().as_bytes())).unwrap_or_default()
                }
                Member::Headers => {
                    let is_needed = |header: &Header<'_>| needed.member(&lossy(header.name)).is_some();
                    Val::obj(
                        record.headers.iter().filter(is_needed).map(|header| pair(header).into()).collect(),
                    )
                }
                Member::HeaderPairs => {
                    record.headers.iter().map(|header| Val::from_iter(pair(header))).collect()
                }
            };
            object.insert(name.clone(), value);
        }
        Ok(Val::obj(object))
    }

    /// Returns the text that [`Self::of`] would parse as the value. `None` if it does anything else.
    pub(super) fn value_json<'s>(&self, record: &Record<'s>, scratch: &'s mut Vec<u8>) -> Option<&'s str> {
        let bytes = record.value.filter(|_| !self.renderer.encodings.value.is_plain())?;
        std::str::from_utf8(self.decoded(record, Part::Value, scratch).ok()?.unwrap_or(bytes)).ok()
    }

    fn content(
        &self,
        record: &Record<'_>,
        part: Part,
        needed: &Needed,
        scratch: &mut Vec<u8>,
    ) -> Result<Val, String> {
        let Some(bytes) = part.of(record) else { return Ok(Val::Null) };
        let encoding = part.choose([self.renderer.encodings.key, self.renderer.encodings.value]);
        if encoding.is_plain() {
            return Ok(self.renderer.text_of(record, part, scratch).map(text).unwrap_or_default());
        }
        // Most keys of digits are ids, which people compare with a text.
        let may_be_json =
            part == Part::Value || encoding == Encoding::Json || matches!(bytes.first(), Some(b'{' | b'['));
        let json = self.decoded(record, part, scratch)?.or(may_be_json.then_some(bytes));
        json.and_then(|json| parsed(json, needed)).unwrap_or_else(|| Ok(text(bytes)))
    }

    /// Returns the schema and the type that `.jsonl` shows for a key or value.
    fn origin(&self, record: &Record<'_>, part: Part, scratch: &mut Vec<u8>) -> Result<Decoded<'a>, String> {
        let Some(decoder) = self.renderer.schema_decoder().filter(|_| self.renderer.may_decode(record))
        else {
            return Ok(Decoded::default());
        };
        decoder.prepare_for(record, part).map_err(|error| error.to_string())?;
        scratch.clear();
        Ok(self.renderer.decode(record, part, scratch).unwrap_or_default())
    }

    fn decoded<'s>(
        &self,
        record: &Record<'_>,
        part: Part,
        json: &'s mut Vec<u8>,
    ) -> Result<Option<&'s [u8]>, String> {
        if !self.renderer.may_decode(record) && !may_have_convention(record) {
            return Ok(None);
        }
        json.clear();
        let is_decoded = match &self.decoder {
            Some(decoder) => {
                decoder.push_json(record, part, json).map_err(|error| error.to_string())?.is_some()
            }
            None => self.renderer.decode(record, part, json).is_some(),
        };
        Ok(is_decoded.then_some(&json[..]))
    }
}

/// As in jq, a byte order mark is skipped, and bytes that are not UTF-8 are replaced.
fn parsed(json: &[u8], needed: &Needed) -> Option<Result<Val, String>> {
    parsing::needed_of(lossy(json).trim_start_matches(UTF_8_MARK), needed)
}

/// `from_utf8` is several times as fast as `from_utf8_lossy`.
fn lossy(bytes: &[u8]) -> Cow<'_, str> {
    std::str::from_utf8(bytes).map_or_else(|_| String::from_utf8_lossy(bytes), Cow::Borrowed)
}

fn pair(header: Header<'_>) -> [Val; 2] {
    let number = number_in(header).map(|(_, number)| integer(number));
    [text(header.name), number.or_else(|| header.value.map(text)).unwrap_or_default()]
}

fn text(bytes: &[u8]) -> Val {
    Val::utf8_str(bytes.to_vec())
}

fn integer(number: i64) -> Val {
    Val::Num(Num::from_integral(number))
}
