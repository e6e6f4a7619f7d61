//! A record on its way into columns. A row never leaves the process.
//!
//! ```text
//! head | topic | key | value | headers, as the record has them
//! ```

use std::collections::BTreeMap;
use std::io;

use serde::{Deserialize, Serialize};
use zerocopy::{FromBytes, Immutable, IntoBytes};

use crate::decode::json::push_text;
use crate::decode::{
    ColumnType, FieldDecoder, FieldPath, FieldUse, LatestIds, Part, Purpose, TYPE_MEMBER, may_have_convention,
};
use crate::format::record::{Headers, Record, TimestampType};
use crate::storage::files::memory;
use crate::view::formats::renderer::Renderer;

/// The types of the columns `key` and `value`. Without one, a column has the stored bytes.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Types {
    pub(crate) key: Option<ColumnType>,
    pub(crate) value: Option<ColumnType>,
    /// The columns whose types are merged from schemas. A record with a further field is an error in these.
    pub(crate) complete: Vec<String>,
    /// The name of the record or message, for each column that was made for only one.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) only_types: BTreeMap<String, String>,
    /// The versions that `reader_schema` has meant when the types were found, by topic.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) latest_ids: BTreeMap<String, LatestIds>,
}

/// Makes the rows of one batch.
pub(crate) struct RowWriter<'a> {
    types: &'a Types,
    renderer: &'a Renderer,
    decoder: Option<FieldDecoder<'a>>,
    timestamp_type: TimestampType,
}

#[derive(FromBytes, IntoBytes, Immutable)]
#[repr(C)]
pub(super) struct Head {
    pub(super) offset: i64,
    pub(super) timestamp_ms: i64,
    /// The lengths of the key, the value and the headers.
    lens: [usize; 3],
    header_count: usize,
    pub(super) partition: i32,
    /// Kafka's number for it.
    pub(super) timestamp_type: i8,
    topic_len: u8,
    forms: [u8; 2],
}

pub(super) struct Row<'a> {
    pub(super) head: Head,
    pub(super) topic: &'a [u8],
    pub(super) parts: [(Form, &'a [u8]); 2],
    pub(super) headers: Headers<'a>,
}

/// The meaning of the bytes of a key or value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    Null,
    Stored,
    Json,
    Cells,
}

impl Types {
    /// Parses the value of `--types`.
    pub(crate) fn parse(json: &str) -> Result<Self, String> {
        let types: Self = serde_json::from_str(json).map_err(|error| error.to_string())?;
        for part in Part::BOTH {
            types.of(part).map_or(Ok(()), ColumnType::check).map_err(|misfit| misfit.below(part.name()))?;
        }
        Ok(types)
    }

    pub(crate) const fn of(&self, part: Part) -> Option<&ColumnType> {
        part.choose([self.key.as_ref(), self.value.as_ref()])
    }

    /// Returns the parts that are read with their schemas.
    pub(crate) fn decoded_parts(&self) -> Vec<Part> {
        Part::BOTH.into_iter().filter(|part| self.is_decoded(*part)).collect()
    }

    pub(super) fn is_complete(&self, part: Part) -> bool {
        self.complete.iter().any(|name| name == part.name())
    }

    /// Binary stands for the stored bytes if the user has chosen it. From a schema, it stands for the bytes without their framing.
    fn is_decoded(&self, part: Part) -> bool {
        self.of(part).is_some_and(|of| !matches!(of, ColumnType::Binary) || self.is_complete(part))
    }
}

impl FieldUse for Types {
    fn purpose(&self) -> Purpose {
        Purpose::Table
    }

    fn paths(&self, part: Part) -> Vec<FieldPath> {
        self.of(part)
            .filter(|_| !self.is_complete(part))
            .map_or_else(|| vec![FieldPath::new()], ColumnType::paths)
    }

    fn only_type(&self, part: Part) -> Option<&str> {
        self.only_types.get(part.name()).map(String::as_str)
    }
}

impl<'a> RowWriter<'a> {
    pub(crate) fn new(types: &'a Types, renderer: &'a Renderer, timestamp_type: TimestampType) -> Self {
        let is_typed = Part::BOTH.into_iter().any(|part| types.is_decoded(part));
        Self {
            types,
            renderer,
            decoder: is_typed
                .then(|| renderer.column_decoder())
                .flatten()
                .map(|decoder| FieldDecoder::new(decoder, types)),
            timestamp_type,
        }
    }

    /// This may wait for a registry.
    pub(crate) fn push(&self, record: &Record<'_>, out: &mut Vec<u8>) -> io::Result<()> {
        let topic = self.renderer.name.topic.as_bytes();
        let stored_len = record.key.map_or(0, <[u8]>::len) + record.value.map_or(0, <[u8]>::len);
        memory::reserve(out, size_of::<Head>() + topic.len() + stored_len + record.headers.bytes().len())?;
        let start = out.len();
        out.resize(start + size_of::<Head>(), 0);
        out.extend_from_slice(topic);
        let (key_form, key_len) = self.push_part(record, Part::Key, out)?;
        let (value_form, value_len) = self.push_part(record, Part::Value, out)?;
        out.extend_from_slice(record.headers.bytes());
        let head = Head {
            offset: record.offset.0,
            timestamp_ms: record.timestamp.0,
            lens: [key_len, value_len, record.headers.bytes().len()],
            header_count: record.headers.len(),
            partition: self.renderer.name.partition,
            timestamp_type: match self.timestamp_type {
                TimestampType::NoTimestamp => -1,
                TimestampType::CreateTime => 0,
                TimestampType::LogAppendTime => 1,
            },
            topic_len: u8::try_from(topic.len()).map_err(io::Error::other)?,
            forms: [key_form as u8, value_form as u8],
        };
        out[start..][..size_of::<Head>()].copy_from_slice(head.as_bytes());
        Ok(())
    }

    #[inline]
    fn push_part(&self, record: &Record<'_>, part: Part, out: &mut Vec<u8>) -> io::Result<(Form, usize)> {
        let Some(bytes) = part.of(record) else { return Ok((Form::Null, 0)) };
        let start = out.len();
        let form = if !self.types.is_decoded(part) {
            out.extend_from_slice(bytes);
            Form::Stored
        } else if !self.renderer.is_encoded(part)
            && let Some(form) = self.decode(record, part, out)?
        {
            form
        } else {
            part.choose([self.renderer.encodings.key, self.renderer.encodings.value]).push(bytes, out);
            Form::Stored
        };
        Ok((form, out.len() - start))
    }

    /// Only a type from schemas takes cells, since the user's own needs the checks that JSON gets.
    fn decode(&self, record: &Record<'_>, part: Part, out: &mut Vec<u8>) -> io::Result<Option<Form>> {
        // Most topics with schemas have plain keys.
        let alone = part.choose([Record { value: None, ..*record }, Record { key: None, ..*record }]);
        if !self.renderer.may_decode(&alone) && !may_have_convention(&alone) {
            return Ok(None);
        }
        let Some((decoder, column)) = self.decoder.as_ref().zip(self.types.of(part)) else {
            return Ok(self.renderer.decode(record, part, out).map(|_| Form::Json));
        };
        if self.types.is_complete(part) && decoder.push_cells(record, part, column, out) {
            return Ok(Some(Form::Cells));
        }
        let start = out.len();
        let Some(name) = decoder.push_json(record, part, out)? else { return Ok(None) };
        if column.names_types()
            && !name.is_empty()
            && let [b'{', rest @ ..] = &out[start..]
        {
            let mut member = format!("\"{TYPE_MEMBER}\":").into_bytes();
            push_text(&name, &mut member);
            member.extend((rest != b"}").then_some(b','));
            out.splice(start + 1..start + 1, member);
        }
        Ok(Some(Form::Json))
    }
}

impl<'a> Row<'a> {
    /// Takes the first row; `None` if there is none.
    pub(super) fn take(rows: &mut &'a [u8]) -> Option<Self> {
        let (head, rest) = Head::read_from_prefix(rows).ok()?;
        *rows = rest;
        let topic = rows.split_off(..usize::from(head.topic_len))?;
        let [key, value, headers] = head.lens.map(|len| rows.split_off(..len).unwrap_or_default());
        let [key_form, value_form] =
            head.forms.map(|form| [Form::Null, Form::Stored, Form::Json, Form::Cells][usize::from(form)]);
        let headers = Headers::from_parts(head.header_count, headers);
        Some(Self { head, topic, parts: [(key_form, key), (value_form, value)], headers })
    }
}
