//! Finds the reading of a key or value that fits: a plain type, a schema, or with the option `readable` one of the conventions.
//!
//! It notes nothing and keeps nothing, so files, searches and append files all read through it.

use std::sync::Arc;

use prost_reflect::MessageDescriptor;

use crate::decode::avro::container;
use crate::decode::compiled::Findings;
use crate::decode::connect;
use crate::decode::fault::{Fault, Misfit};
use crate::decode::framing::Frame;
use crate::decode::ids::{IdKind, Part, SchemaId};
use crate::decode::plain::PlainType;
use crate::decode::protobuf::Fields;
use crate::decode::rule::{Rule, Target};
use crate::decode::schema::Schema;
use crate::decode::style::{Context, FindType, Style};
use crate::decode::window::Window;
use crate::format::record::Header;

/// The settings for reading the keys or the values of a topic.
#[derive(Clone, Copy)]
pub(super) struct Reader<'a> {
    pub(super) part: Part,
    pub(super) plain: Option<PlainType>,
    pub(super) rule: Option<&'a Rule>,
    pub(super) style: Style,
    pub(super) find: &'a dyn Fn(SchemaId) -> Option<Arc<Schema>>,
    /// Learns of each type that an `Any` names and its envelope lacks.
    pub(super) on_type: &'a dyn Fn(SchemaId, &str),
    /// See [`Context::on_bytes`].
    pub(super) on_bytes: &'a dyn Fn(&[u8]),
}

/// The way in which bytes were read.
pub(super) enum Reading {
    /// As a plain type, an Avro container or Connect's envelope, with its name.
    Word(&'static str),
    Schema {
        id: SchemaId,
        schema: Arc<Schema>,
        message: Option<MessageDescriptor>,
        fields: Fields,
        /// See [`Findings::unresolved`].
        unresolved: Option<Box<Misfit>>,
    },
}

/// The reason why the last reading that was tried doesn't fit.
#[derive(Debug, Clone, Copy)]
pub(super) enum Failure {
    /// The bytes name no schema, and no option does.
    Unframed,
    NoSchema(SchemaId),
    Misfit(SchemaId, Fault),
    NotOfType(&'static str, Fault),
}

impl<'a> Reader<'a> {
    /// Returns a reader for bytes that name their schema.
    pub(super) fn new(part: Part, style: Style, find: &'a dyn Fn(SchemaId) -> Option<Arc<Schema>>) -> Self {
        Self { part, plain: None, rule: None, style, find, on_type: &|_, _| {}, on_bytes: &|_| {} }
    }

    /// Appends the JSON, or nothing if it fails.
    pub(super) fn read<'b>(
        self,
        bytes: &'b [u8],
        headers: &(impl Iterator<Item = Header<'b>> + Clone),
        out: &mut Vec<u8>,
    ) -> Result<Reading, Failure> {
        let whole = self.read_whole(bytes, headers.clone(), out);
        if whole.is_ok() || !self.style.is_readable || self.part != Part::Key {
            return whole;
        }
        let start = out.len();
        for (inner, window) in Window::splits(bytes) {
            let reading = window.push(out, |out| match self.read_whole(inner, headers.clone(), out) {
                Err(Failure::Unframed) => self.read_as(PlainType::Text, inner, out),
                other => other,
            });
            match reading {
                Ok(Reading::Word(_)) if window.is_usual() => return reading,
                Ok(Reading::Schema { .. }) => return reading,
                _ => out.truncate(start),
            }
        }
        whole
    }

    fn read_whole<'b>(
        self,
        bytes: &'b [u8],
        headers: impl Iterator<Item = Header<'b>>,
        out: &mut Vec<u8>,
    ) -> Result<Reading, Failure> {
        let start = out.len();
        // Many applications compress only their large values.
        if self.plain == Some(PlainType::Gzip)
            && std::str::from_utf8(bytes).is_ok_and(|text| !text.starts_with('\0'))
        {
            return Err(Failure::Unframed);
        }
        if let Some(plain) = self.plain {
            return self.read_as(plain.of(bytes), bytes, out);
        }
        if bytes.starts_with(container::MAGIC) {
            let decoded =
                container::decode(bytes, self.context(&|_| None), out).inspect_err(|_| out.truncate(start));
            return decoded
                .map(|()| Reading::Word(container::NAME))
                .map_err(|fault| Failure::NotOfType(container::NAME, fault));
        }
        let mut failure = Failure::Unframed;
        for frame in frames(self.part, self.rule, self.style, bytes, headers) {
            match self.read_frame(frame, out) {
                Err(last) => failure = last,
                reading => return reading,
            }
        }
        let envelope =
            self.style.is_readable.then(|| connect::decode(bytes, self.style.numbers, out)).flatten();
        envelope.map(|()| Reading::Word(connect::NAME)).ok_or(failure)
    }

    fn read_as(self, plain: PlainType, bytes: &[u8], out: &mut Vec<u8>) -> Result<Reading, Failure> {
        let start = out.len();
        let decoded = plain.decode(bytes, self.context(&|_| None), out).inspect_err(|_| out.truncate(start));
        decoded.map(|()| Reading::Word(plain.name())).map_err(|fault| Failure::NotOfType(plain.name(), fault))
    }

    pub(super) fn read_frame(self, frame: Frame<'_>, out: &mut Vec<u8>) -> Result<Reading, Failure> {
        let id = frame.id;
        let schema = (self.find)(id).ok_or(Failure::NoSchema(id))?;
        let find_type = |name: &str| {
            let id = SchemaId::of_type(self.part, name);
            (self.on_type)(id, name);
            (self.find)(id)?.types()
        };
        let start = out.len();
        let decoded =
            schema.decode(frame, self.context(&find_type), out).inspect_err(|_| out.truncate(start));
        let Findings { message, fields, unresolved } = decoded.map_err(|fault| Failure::Misfit(id, fault))?;
        Ok(Reading::Schema { id, schema, message, fields, unresolved })
    }

    const fn context<'b>(self, find_type: FindType<'b>) -> Context<'b>
    where
        'a: 'b,
    {
        Context { style: self.style, on_bytes: self.on_bytes, on_unknown: self.on_bytes, find_type }
    }
}

/// Returns the schemas that bytes may have, in the order in which they are tried.
pub(super) fn frames<'a, H: Iterator<Item = Header<'a>>>(
    part: Part,
    rule: Option<&Rule>,
    style: Style,
    bytes: &'a [u8],
    headers: H,
) -> impl Iterator<Item = Frame<'a>> + use<'a, H> {
    let bare = rule.map(|_| Frame::bare(part, bytes));
    let prefix = Frame::of_prefix(part, bytes)
        .filter(|frame| frame.id.kind != IdKind::Fingerprint || style.is_readable);
    let frames = match (Frame::of_headers(part, bytes, headers), prefix.zip(rule)) {
        _ if bytes.starts_with(container::MAGIC) => [None, None],
        (Some(header), _) => [Some(header), None],
        // The newest version may fit the bytes of an older one by chance.
        (None, Some((frame, rule))) if rule.is_subject() && frame.id.is_probable() => [prefix, None],
        (None, Some((frame, rule)))
            if rule.target == Target::Id(frame.id) || frame.id.kind == IdKind::Fingerprint =>
        {
            [prefix, bare]
        }
        (None, _) => [bare, prefix],
    };
    frames.into_iter().flatten()
}
