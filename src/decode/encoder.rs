//! Encodes `value_json` with the schema in `value_schema`, and the same for keys. It registers no schema.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use crate::decode::answers::TopicSchemas;
use crate::decode::avro::container;
use crate::decode::fault::{Fault, Misfit};
use crate::decode::framing::{Frame, ID_HEADERS, Layout, id_bytes};
use crate::decode::ids::{IdKind, Part, SchemaId, SchemaName};
use crate::decode::places::Miss;
use crate::decode::plain::PlainType;
use crate::decode::schema::Schema;
use crate::decode::style::{AvroJson, Context, Style};
use crate::decode::tree::Json;
use crate::format::record::Header;

/// A writer forgets its schemas when it has this many.
const MAX_KNOWN: usize = 1000;

type Open = Box<dyn Fn() -> Result<Arc<TopicSchemas>, String> + Send>;

/// Encodes the lines of one writer. It has its own answers, so that a wrong id in a line doesn't hide a schema from readers.
pub(crate) struct Encoder {
    /// Called for the first line with a schema, since it may connect to a cluster.
    open: Open,
    schemas: Option<Arc<TopicSchemas>>,
    known: BTreeMap<(Part, String), Result<Arc<Schema>, Miss>>,
}

/// The members of a line that describe a key or value, each as JSON text.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Described<'a> {
    pub(crate) part: Part,
    pub(crate) json: &'a str,
    pub(crate) schema: &'a str,
    pub(crate) message: Option<&'a str>,
}

/// The bytes of a key or value, and a header that the record must get.
pub(crate) struct Encoded {
    pub(crate) bytes: Vec<u8>,
    pub(crate) header: Option<(&'static [u8], Vec<u8>)>,
}

/// The result of comparing stored bytes with their JSON.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Compared {
    Same,
    /// The schema is unknown here, or the bytes don't fit it. A copy into another cluster or directory must still work.
    Undecodable,
}

impl Encoder {
    pub(crate) fn new(open: impl Fn() -> Result<Arc<TopicSchemas>, String> + Send + 'static) -> Self {
        Self { open: Box::new(open), schemas: None, known: BTreeMap::new() }
    }

    /// Encodes the JSON. If one of the line's `headers` names the schema, the bytes get no prefix.
    pub(crate) fn encode(
        &mut self,
        described: Described<'_>,
        headers: &[Header<'_>],
    ) -> Result<Encoded, String> {
        let (Described { part, json, .. }, text) = (described, described.schema_text());
        let name = described.name(text.as_deref())?;
        let in_header = Frame::of_headers(part, &[], headers.iter().copied());
        let (layout, id) = match (name, in_header) {
            (SchemaName::Word(word), _) if word == container::NAME => {
                return Err(format!("an Avro container can't be encoded; keep `{}`", part.name()));
            }
            (SchemaName::Id(id), Some(frame)) if id == frame.id => (frame.layout, None),
            (_, Some(frame)) => {
                return Err(format!("a header names the schema {}, not {name}; remove it", frame.id));
            }
            (SchemaName::Word(word), None) => match PlainType::from_name(word) {
                Some(plain) => {
                    let bytes = plain.encode(json).map_err(|misfit| described.at(&misfit))?;
                    return Ok(Encoded { bytes, header: None });
                }
                None => (Layout::Bare, None),
            },
            (SchemaName::Id(id), None) => {
                (if id.kind == IdKind::Glue { Layout::Glue } else { Layout::Prefix }, Some(id))
            }
        };
        let (schemas, message) = (self.schemas()?, described.message_text()?);
        if let SchemaName::Word(word) = name
            && word.parse::<u32>().is_ok()
            && schemas.rule(part) != Some(word)
        {
            // Consumers couldn't read the record if the quotes were a slip.
            let own = part.name();
            return Err(format!(
                "{own}_schema: write {word} without quotes. In quotes it means bytes without a prefix, which needs -o {own}_schema={word}"
            ));
        }
        let schema = self
            .find(&schemas, part, name)
            .map_err(|miss| format!("{}_schema {name}: {miss}", part.name()))?;
        let encoded = schema.encode(layout, message.as_deref(), json, schemas.style.avro_json);
        let [of_type, payload] = encoded.map_err(|misfit| described.at(&misfit))?;
        let front = [id.map(id_bytes).unwrap_or_default(), of_type].concat();
        Ok(match id {
            Some(SchemaId { kind: IdKind::Guid, .. }) => {
                Encoded { bytes: payload, header: Some((part.choose(ID_HEADERS), front)) }
            }
            _ => Encoded { bytes: [front, payload].concat(), header: None },
        })
    }

    /// Compares the JSON with the `bytes` that the line has too. It fails if the JSON or the schema was edited.
    pub(crate) fn compare(
        &mut self,
        described: Described<'_>,
        bytes: &[u8],
        headers: &[Header<'_>],
    ) -> Result<Compared, String> {
        let (part, text) = (described.part, described.schema_text());
        let name = described.name(text.as_deref())?;
        let refused = |place: String| {
            let own = part.name();
            format!(
                "{place} from `{own}`. Remove `{own}` to encode the JSON, or the other `{own}_` members to keep the bytes"
            )
        };
        let frame = match name {
            SchemaName::Word(_) => Frame::bare(part, bytes),
            SchemaName::Id(id) => {
                let frame = Frame::of_headers(part, bytes, headers.iter().copied())
                    .or_else(|| Frame::of_prefix(part, bytes));
                let frame = frame.filter(|frame| frame.id.to_string() == id.to_string());
                frame.ok_or_else(|| refused(format!("{}_schema differs", part.name())))?
            }
        };
        let mut first = None;
        // The line may come from a mount with another option.
        for form in [AvroJson::Plain, AvroJson::Tagged] {
            let mut own = Vec::new();
            match self.decode(name, frame, Style { avro_json: form, is_readable: false }.into(), &mut own) {
                Ok(()) if own == described.json.as_bytes() => return Ok(Compared::Same),
                Ok(()) => {}
                Err(Miss::Failed(cause)) => {
                    return Err(format!("{}_json can't be compared with its bytes: {cause}", part.name()));
                }
                Err(_) => return Ok(Compared::Undecodable),
            }
            let own = String::from_utf8_lossy(&own);
            match Json::parse(&own).and_then(|own| own.check_same(&Json::parse(described.json)?)) {
                Ok(()) => return Ok(Compared::Same),
                Err(misfit) => first = first.or(Some(misfit.path)),
            }
        }
        Err(refused(format!("{}_json{} differs", part.name(), first.unwrap_or_default())))
    }

    fn decode(
        &mut self,
        name: SchemaName<'_>,
        frame: Frame<'_>,
        context: Context<'_>,
        out: &mut Vec<u8>,
    ) -> Result<(), Miss> {
        let word = if let SchemaName::Word(word) = name { word } else { "" };
        let decoded: Result<(), Fault> = match PlainType::from_name(word) {
            Some(plain) => plain.decode(frame.body, context, out),
            None if word == container::NAME => container::decode(frame.body, context, out),
            None => {
                let schemas = self.schemas().map_err(Miss::Failed)?;
                self.find(&schemas, frame.id.part, name)?.decode(frame, context, out).map(drop)
            }
        };
        decoded.map_err(|fault| Miss::Unusable(fault.to_string()))
    }

    fn schemas(&mut self) -> Result<Arc<TopicSchemas>, String> {
        let schemas = self.schemas.take().map_or_else(&self.open, Ok)?;
        Ok(self.schemas.insert(schemas).clone())
    }

    fn find(
        &mut self,
        schemas: &TopicSchemas,
        part: Part,
        name: SchemaName<'_>,
    ) -> Result<Arc<Schema>, Miss> {
        let key = (part, format!("{name:?}"));
        if let Some(known) = self.known.get(&key) {
            return known.clone();
        }
        let found = match name {
            SchemaName::Id(id) => schemas.find(id),
            SchemaName::Word(word) => schemas.find_named(part, word),
        };
        if self.known.len() >= MAX_KNOWN {
            self.known.clear();
        }
        if !matches!(found, Err(Miss::Failed(_))) {
            self.known.insert(key, found.clone());
        }
        found
    }
}

impl fmt::Debug for Encoder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Encoder").finish_non_exhaustive()
    }
}

impl Described<'_> {
    fn schema_text(&self) -> Option<String> {
        self.schema.starts_with('"').then(|| serde_json::from_str(self.schema).ok())?
    }

    fn message_text(&self) -> Result<Option<String>, String> {
        let parsed = self.message.map_or(Ok(None), serde_json::from_str);
        parsed.map_err(|_| format!("{}_message: expected the name of a message", self.part.name()))
    }

    /// `text` is the result of [`Self::schema_text`].
    fn name<'a>(&self, text: Option<&'a str>) -> Result<SchemaName<'a>, String> {
        let number = self
            .schema
            .parse::<i32>()
            .ok()
            .and_then(|number| u128::try_from(number).ok())
            .filter(|number| *number > 0);
        let id =
            number.map(|number| SchemaName::Id(SchemaId { part: self.part, kind: IdKind::Registry, number }));
        let expected =
            || format!("{}_schema: expected the id of a schema, or its name as a string", self.part.name());
        id.or(text.map(|text| SchemaName::of_text(self.part, text))).ok_or_else(expected)
    }

    fn at(&self, Misfit { path, cause }: &Misfit) -> String {
        format!("{}_json{path}: {cause}", self.part.name())
    }
}
