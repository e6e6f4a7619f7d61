//! Finds the id by which a key or value names its schema.
//!
//! | serializer | bytes | the type of a Protobuf message |
//! |---|---|---|
//! | Confluent, Apicurio 3 | `00`, id (4 bytes), payload | a path of indexes before the payload |
//! | Confluent 8 | the header `__value_schema_id`: `01`, GUID (16 bytes). Both forms work as header and as prefix | the path, after the id |
//! | Apicurio 2 | `00`, global id (8 bytes), payload | its name in a small message before the payload |
//! | Apicurio 2 | the header `apicurio.value.globalId` or `.contentId` (8 bytes) | the header `apicurio.protobuf.type` or `.value.msgType` |
//! | AWS Glue | `03`, `00` or `05` for zlib, version id (16 bytes), payload | its position among the sorted names |
//! | Avro's single object | `c3 01`, fingerprint (8 bytes, little-endian), payload | |
//!
//! A header wins over a prefix. Much other binary data begins like this too, so a frame proves nothing.

use crate::decode::ids::{IdKind, Part, SchemaId};
use crate::format::record::{Header, Record};

/// Confluent's headers for the key and the value.
const ID_HEADERS: [&[u8]; 2] = [b"__key_schema_id", b"__value_schema_id"];
const APICURIO_HEADERS: [&[u8]; 2] = [b"apicurio.key.", b"apicurio.value."];
pub(super) const SINGLE_OBJECT_MARK: &[u8] = &[0xc3, 1];

/// A key or value, and the id of its schema.
#[derive(Debug, Clone, Copy)]
pub(super) struct Frame<'a> {
    pub(super) id: SchemaId,
    pub(super) layout: Layout<'a>,
    /// The bytes after the id.
    pub(super) body: &'a [u8],
}

/// Says what a body has beside the payload.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Layout<'a> {
    /// Nothing: a rule or a fingerprint has named the schema.
    Bare,
    /// The type of a Protobuf message comes first.
    Prefix,
    /// Nothing. The header has the path of a Protobuf message.
    ConfluentHeader(&'a [u8]),
    /// Apicurio's name of a Protobuf message comes first, unless a header has it.
    ApicurioHeader(Option<&'a [u8]>),
    Glue,
    GlueZlib,
}

/// Whether the key or the value may name a schema or be an Avro container.
#[inline]
pub(crate) fn may_be_framed(record: &Record<'_>) -> bool {
    may_have_prefix(record) || record.headers.iter().any(|header| may_have_id(header.name))
}

/// The first half of [`may_be_framed`], for a caller that goes through the headers anyway.
#[inline]
pub(crate) fn may_have_prefix(record: &Record<'_>) -> bool {
    let has_mark = |bytes: Option<&[u8]>| match bytes.unwrap_or_default() {
        // Many keys are small numbers of eight bytes. Apicurio's prefix has nine.
        [0, 0, 0, 0, 0, rest @ ..] => rest.len() >= 4,
        [0, _, _, _, _, ..] | [b'O', b'b', b'j', 1, ..] => true,
        [1, rest @ ..] | [3, 0 | 5, rest @ ..] => rest.len() >= 16,
        _ => false,
    };
    has_mark(record.value) || has_mark(record.key)
}

/// Like [`may_be_framed`], for the key alone.
pub(crate) fn may_have_framed_key(record: &Record<'_>) -> bool {
    let names_key = |name: &[u8]| name == ID_HEADERS[0] || name.starts_with(APICURIO_HEADERS[0]);
    may_have_prefix(&Record { value: None, ..*record })
        || record.headers.iter().any(|header| names_key(header.name))
}

/// Whether a key or value may be an Avro container, or compressed by Glue or with gzip.
#[inline]
pub(crate) const fn may_be_compressed(bytes: &[u8]) -> bool {
    matches!(bytes, [b'O', b'b', b'j', 1, ..] | [3, 5, ..]) || is_gzip(bytes)
}

#[inline]
pub(crate) const fn is_gzip(bytes: &[u8]) -> bool {
    matches!(bytes, [0x1f, 0x8b, 8, ..])
}

/// Whether a header of this name may name a schema.
#[inline]
pub(crate) const fn may_have_id(header: &[u8]) -> bool {
    matches!(header, [b'_', b'_', b'k' | b'v', ..] | [b'a', b'p', b'i', b'c', ..])
}

impl<'a> Frame<'a> {
    /// Returns the frame of a payload whose schema a rule names.
    pub(super) const fn bare(part: Part, body: &'a [u8]) -> Self {
        Self { id: SchemaId::rule(part), layout: Layout::Bare, body }
    }

    /// The last header of a name counts.
    pub(super) fn of_headers(
        part: Part,
        body: &'a [u8],
        headers: impl Iterator<Item = Header<'a>>,
    ) -> Option<Self> {
        let (mut confluent, mut global, mut content, mut message) = (None, None, None, None);
        let mut protobuf_type = None;
        for Header { name, value } in headers {
            match name.strip_prefix(part.choose(APICURIO_HEADERS)) {
                Some(b"globalId") => global = value,
                Some(b"contentId") => content = value,
                Some(b"msgType") => message = value,
                // The key's serializer writes this header before that of the value.
                _ if name == b"apicurio.protobuf.type" => {
                    protobuf_type = part.choose([protobuf_type.or(value), value]);
                }
                _ if name == part.choose(ID_HEADERS) => confluent = value,
                _ => {}
            }
        }
        if let Some((mut id, path)) = confluent.and_then(|header| confluent_id(part, header)) {
            id.kind = if id.kind == IdKind::GuidPrefix { IdKind::Guid } else { id.kind };
            return Some(Self { id, layout: Layout::ConfluentHeader(path), body });
        }
        let (kind, bytes) =
            global.map(|id| (IdKind::GlobalHeader, id)).or(content.map(|id| (IdKind::ContentHeader, id)))?;
        // Apicurio 3 can write four bytes.
        let number = [4, 8].contains(&bytes.len()).then(|| big_endian(bytes))?;
        Some(Self {
            id: SchemaId { part, kind, number },
            layout: Layout::ApicurioHeader(protobuf_type.or(message)),
            body,
        })
    }

    pub(super) fn of_prefix(part: Part, bytes: &'a [u8]) -> Option<Self> {
        let id = |kind, len, rest: &'a [u8]| {
            let (number, body) = rest.split_at_checked(len)?;
            Some((SchemaId { part, kind, number: big_endian(number) }, body))
        };
        let (layout, (id, body)) = match bytes {
            // No registry gives the id 0, so these are the high bytes of a long id.
            [0, 0, 0, 0, 0, rest @ ..] => (Layout::Prefix, id(IdKind::Global, 4, rest)?),
            [0xc3, 1, rest @ ..] => {
                let (number, body) = rest.split_first_chunk()?;
                (
                    Layout::Bare,
                    (
                        SchemaId {
                            part,
                            kind: IdKind::Fingerprint,
                            number: u64::from_le_bytes(*number).into(),
                        },
                        body,
                    ),
                )
            }
            [3, 0, rest @ ..] => (Layout::Glue, id(IdKind::Glue, 16, rest)?),
            [3, 5, rest @ ..] => (Layout::GlueZlib, id(IdKind::Glue, 16, rest)?),
            _ => (Layout::Prefix, confluent_id(part, bytes)?),
        };
        (id.number != 0).then_some(Self { id, layout, body })
    }
}

/// Puts another id into the prefix or the header by which a value names its schema. The length of the id stays.
pub(super) fn replace_id(
    id: u32,
    kind: IdKind,
    layout: Layout<'_>,
    value: &mut [u8],
    headers: &mut [(&[u8], Option<Vec<u8>>)],
) -> Option<()> {
    let header = |wanted: &[u8]| headers.iter().rposition(|(name, _)| *name == wanted);
    let place = match (layout, kind) {
        (Layout::Prefix, IdKind::Registry) => value.get_mut(..5)?,
        (Layout::Prefix, IdKind::Global) => value.get_mut(..9)?,
        (Layout::ConfluentHeader(_), IdKind::Registry) => {
            headers[header(ID_HEADERS[1])?].1.as_mut()?.get_mut(..5)?
        }
        (_, IdKind::ContentHeader) => headers[header(b"apicurio.value.contentId")?].1.as_mut()?,
        _ => return None,
    };
    *place.last_chunk_mut()? = id.to_be_bytes();
    Some(())
}

fn confluent_id(part: Part, bytes: &[u8]) -> Option<(SchemaId, &[u8])> {
    let (kind, (number, rest)) = match bytes {
        [0, rest @ ..] => (IdKind::Registry, rest.split_at_checked(4).filter(|_| rest < &[0x80][..])?),
        [1, rest @ ..] => (IdKind::GuidPrefix, rest.split_at_checked(16)?),
        _ => return None,
    };
    Some((SchemaId { part, kind, number: big_endian(number) }, rest))
}

fn big_endian(bytes: &[u8]) -> u128 {
    bytes.iter().fold(0, |number, byte| number << 8 | u128::from(*byte))
}

/// The bytes of a key or value, and a header that the record must get.
#[derive(Debug, Clone)]
pub(crate) struct Encoded {
    pub(crate) bytes: Vec<u8>,
    pub(crate) header: Option<(Vec<u8>, Vec<u8>)>,
}

impl From<Vec<u8>> for Encoded {
    fn from(bytes: Vec<u8>) -> Self {
        Self { bytes, header: None }
    }
}

impl Layout<'_> {
    /// Returns the layout that the serializers of this kind of id write.
    pub(super) const fn of_kind(kind: IdKind) -> Self {
        match kind {
            IdKind::Registry | IdKind::Guid | IdKind::GuidPrefix => Self::Prefix,
            IdKind::Global | IdKind::ContentHeader | IdKind::GlobalHeader => Self::ApicurioHeader(None),
            IdKind::Glue => Self::Glue,
            IdKind::Rule | IdKind::Skipped | IdKind::Fingerprint | IdKind::TypeName => Self::Bare,
        }
    }
}

/// The reverse of reading a frame. `of_type` names the type of a Protobuf message.
pub(super) fn frame(id: SchemaId, of_type: &[u8], payload: &[u8]) -> Encoded {
    let number = id.number.to_be_bytes();
    let apicurio =
        |name: &[u8]| Some(([id.part.choose(APICURIO_HEADERS), name].concat(), number[8..].to_vec()));
    let (prefix, header) = match id.kind {
        IdKind::Registry => ([&[0], &number[12..]].concat(), None),
        IdKind::Global => ([&[0], &number[8..]].concat(), None),
        IdKind::GuidPrefix => ([&[1], &number[..]].concat(), None),
        IdKind::Glue => ([&[3, 0], &number[..]].concat(), None),
        IdKind::Fingerprint => ([SINGLE_OBJECT_MARK, &(id.number as u64).to_le_bytes()].concat(), None),
        IdKind::Rule | IdKind::Skipped | IdKind::TypeName => (Vec::new(), None),
        IdKind::ContentHeader => (Vec::new(), apicurio(b"contentId")),
        IdKind::GlobalHeader => (Vec::new(), apicurio(b"globalId")),
        IdKind::Guid => {
            let header = (id.part.choose(ID_HEADERS).to_vec(), [&[1], &number[..], of_type].concat());
            return Encoded { bytes: payload.to_vec(), header: Some(header) };
        }
    };
    Encoded { bytes: [&prefix, of_type, payload].concat(), header }
}
