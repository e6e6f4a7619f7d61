//! Encodes `value_json` with the schema in `value_schema`, and the same for keys. It registers no schema.

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use crate::decode::answers::TopicSchemas;
use crate::decode::avro::container;
use crate::decode::connect;
use crate::decode::fault::Misfit;
use crate::decode::framing::{Encoded, Frame, Layout, frame};
use crate::decode::ids::{IdKind, Part, SchemaId, SchemaName};
use crate::decode::places::Miss;
use crate::decode::plain::PlainType;
use crate::decode::reading::Reader;
use crate::decode::rule::{Rule, Target};
use crate::decode::schema::{Language, Schema};
use crate::decode::style::{AvroJson, Provenance, Style, Writing};
use crate::decode::tree::Json;
use crate::decode::usage::{Choice, Usage};
use crate::decode::warnings::{Concern, Warnings};
use crate::decode::window::Window;
use crate::format::record::Header;

/// A writer forgets its schemas when it has this many.
const MAX_KNOWN: usize = 1000;

type Open = Box<dyn Fn() -> Result<Arc<TopicSchemas>, String> + Send>;
type Sample = Box<dyn Fn() -> Arc<Usage> + Send>;
type Found = Result<Arc<Schema>, Miss>;

/// Encodes the lines of one writer. It has its own answers, so that a wrong id in a line doesn't hide a schema from readers.
pub(crate) struct Encoder {
    /// Called for the first line that needs it, like `sample`, since both may connect to a cluster.
    open: Open,
    sample: Sample,
    schemas: OnceCell<Arc<TopicSchemas>>,
    usage: OnceCell<Arc<Usage>>,
    /// By id, or by the name of a rule.
    known: RefCell<BTreeMap<(SchemaId, Option<String>), Found>>,
    /// By the name of a rule. So `latest` means one version for the whole input.
    chosen: RefCell<BTreeMap<(Part, String), Result<Choice, Miss>>>,
    pub(crate) warnings: Warnings,
}

/// The members of a line that describe a key or value, each as JSON text.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Described<'a> {
    pub(crate) part: Part,
    pub(crate) json: &'a str,
    pub(crate) schema: &'a str,
    pub(crate) message: Option<&'a str>,
}

/// The record around a key or value.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Line<'a> {
    pub(crate) provenance: Provenance,
    pub(crate) headers: &'a [Header<'a>],
}

/// The result of comparing stored bytes with their JSON.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Compared {
    Same,
    /// The schema is unknown here, or the bytes don't fit it. A copy into another cluster or directory must still work.
    Undecodable,
}

impl Encoder {
    pub(crate) fn new(
        open: impl Fn() -> Result<Arc<TopicSchemas>, String> + Send + 'static,
        sample: impl Fn() -> Arc<Usage> + Send + 'static,
    ) -> Self {
        let (schemas, usage, known, chosen, warnings) = Default::default();
        Self { open: Box::new(open), sample: Box::new(sample), schemas, usage, known, chosen, warnings }
    }

    /// Encodes the JSON. If one of the line's headers names the schema, the bytes get no prefix.
    pub(crate) fn encode(&self, described: Described<'_>, line: Line<'_>) -> Result<Encoded, String> {
        let (Described { part, json, .. }, text) = (described, described.schema_text());
        let name = described.name(text.as_deref())?;
        let in_header = Frame::of_headers(part, &[], line.headers.iter().copied()).map(|frame| frame.id);
        let own = part.name();
        let unknown = |miss: Miss| format!("{own}_schema {name}: {miss}");
        let by_id = |id| Ok(Choice { id, schema: self.find(id)?, message: None });
        let choice = match (name, in_header) {
            (SchemaName::Word(word @ (container::NAME | connect::NAME)), _) => {
                return Err(format!("topicfs can't encode {word}; keep the field `{own}` in the line"));
            }
            (SchemaName::Id(id), Some(named)) if id.to_string() == named.to_string() => {
                by_id(named).map_err(unknown)?
            }
            (_, Some(named)) => {
                return Err(format!("a header names the schema {named}, not {name}; remove that header"));
            }
            (SchemaName::Id(id), None) => by_id(id).map_err(unknown)?,
            (SchemaName::Word(word), None) => {
                if let Some(plain) = PlainType::from_name(word) {
                    let encoded = with_window(part, json, |json| plain.encode(json).map(Encoded::from));
                    return encoded.map_err(|misfit| described.at(&misfit));
                }
                self.choose_named(part, &self.rule_in_line(part, word)?).map_err(unknown)?
            }
        };
        let choice = Choice { message: described.message_text()?.or(choice.message), ..choice };
        self.encode_with(&choice, json, line).map_err(|misfit| described.at(&misfit))
    }

    fn rule_in_line(&self, part: Part, word: &str) -> Result<Rule, String> {
        let schemas = self.schemas()?;
        let rule = Rule::parse(&schemas.topic, part, word);
        if matches!(rule.target, Target::Id(_)) && schemas.rule(part) != Some(&rule) {
            // Consumers couldn't read the record if the quotes were a slip.
            let own = part.name();
            return Err(format!(
                "{own}_schema: write {word} without quotes. In quotes it means bytes without a prefix, which needs -o {own}_schema={word}"
            ));
        }
        Ok(rule)
    }

    /// A line names a rule for bytes that had no prefix. Only a subject is as likely to come from a person.
    fn choose_named(&self, part: Part, rule: &Rule) -> Result<Choice, Miss> {
        match rule.is_subject() {
            true => self.choose(part, rule),
            false => {
                Ok(Choice { id: SchemaId::rule(part), schema: self.find_rule(part, rule)?, message: None })
            }
        }
    }

    /// Returns the schema of an option. Records name it as the topic's newest ones do, or else by its id if it has one.
    pub(super) fn choose(&self, part: Part, rule: &Rule) -> Result<Choice, Miss> {
        let key = (part, rule.name.clone());
        if let Some(chosen) = self.chosen.borrow().get(&key) {
            return chosen.clone();
        }
        let usage = self.usage().of(part);
        let id = match &rule.target {
            Target::Id(id) => Ok(Some(*id)),
            Target::Subject(subject) => self
                .schemas()
                .map_err(Miss::Failed)?
                .latest(part, subject, usage.kind().unwrap_or(IdKind::Registry))
                .map(Some),
            Target::InFolder | Target::OfTopic => Ok(None),
        };
        let chosen = id.and_then(|id| {
            let schema = id.map_or_else(|| self.find_rule(part, rule), |id| self.find(id))?;
            Ok(match usage.like(&schema, id) {
                Some(like) => Choice { schema, ..like },
                None => Choice { id: id.unwrap_or(SchemaId::rule(part)), schema, message: None },
            })
        });
        if !matches!(chosen, Err(Miss::Failed(_))) {
            self.chosen.borrow_mut().insert(key, chosen.clone());
        }
        chosen
    }

    pub(super) fn encode_with(&self, choice: &Choice, json: &str, line: Line<'_>) -> Result<Encoded, Misfit> {
        let Choice { id, schema, message } = choice;
        let part = id.part;
        let in_header = Frame::of_headers(part, &[], line.headers.iter().copied());
        if let Some(named) = in_header.filter(|named| named.id != *id) {
            return Err(Misfit::ambiguous(format!(
                "a header names the schema {}, not {id}; remove that header",
                named.id
            )));
        }
        let find_type = &|name: &str| self.find(SchemaId::of_type(part, name)).ok()?.types();
        let writing = Writing {
            style: self.schemas().map_err(Misfit::new)?.style,
            provenance: line.provenance,
            find_type,
        };
        let layout = in_header.map_or_else(|| self.layout(choice), |frame| frame.layout);
        with_window(part, json, |json| {
            let written = schema.encode(layout, message.as_deref(), json, writing)?;
            let doubts = written.doubts.iter().map(|(concern, text)| (*concern, text));
            for (concern, text) in doubts.chain(schema.doubt.iter().map(|text| (Concern::Schema, text))) {
                self.warnings.add(part, concern, || format!("{}: {text}", part.name()));
            }
            Ok(frame(
                if in_header.is_some() { SchemaId::rule(part) } else { *id },
                &written.of_type,
                &written.payload,
            ))
        })
    }

    /// Apicurio's serializers can write ids in several ways, and each consumer reads only one of them.
    fn layout(&self, Choice { id, schema, .. }: &Choice) -> Layout<'static> {
        let has_apicurio = self.schemas().is_ok_and(|schemas| schemas.places.has_apicurio());
        let is_protobuf = schema.language == Language::Protobuf;
        if id.kind != IdKind::Registry || !has_apicurio && !is_protobuf {
            return Layout::of_kind(id.kind);
        }
        let (usage, own) = (self.usage().of(id.part), id.part.name());
        if has_apicurio && usage.kind() != Some(IdKind::Registry) {
            self.warnings.add(id.part, Concern::Framing, || {
                format!(
                    "new {own}s get Confluent's wire format, which none of the topic's newest {own}s has. Apicurio's \
                     deserializers may not read them"
                )
            });
        }
        if is_protobuf && usage.has_names_in_prefix { Layout::ApicurioHeader(None) } else { Layout::Prefix }
    }

    /// Compares the JSON with the `bytes` that the line has too. It fails if the JSON or the schema was edited.
    pub(crate) fn compare(
        &self,
        described: Described<'_>,
        bytes: &[u8],
        line: Line<'_>,
    ) -> Result<Compared, String> {
        let (part, text) = (described.part, described.schema_text());
        let name = described.name(text.as_deref())?;
        let own = part.name();
        let refused = |place: String| {
            format!(
                "{place} from `{own}`. Remove `{own}` to encode the JSON, or the other `{own}_` fields to keep the bytes"
            )
        };
        let (mut plain, mut rule) = (None, None);
        let schema = match name {
            SchemaName::Word(container::NAME | connect::NAME) => None,
            SchemaName::Word(word) if PlainType::from_name(word).is_some() => {
                plain = PlainType::from_name(word);
                None
            }
            SchemaName::Word(word) => {
                let topic = self.schemas().map_or("", |schemas| &schemas.topic);
                Some(self.find_rule(part, rule.insert(Rule::parse(topic, part, word))))
            }
            SchemaName::Id(id) => {
                let frame = Frame::of_headers(part, bytes, line.headers.iter().copied())
                    .or_else(|| Frame::of_prefix(part, bytes));
                let frame = frame.filter(|frame| frame.id.to_string() == id.to_string());
                Some(self.find(frame.ok_or_else(|| refused(format!("{own}_schema differs")))?.id))
            }
        };
        if let Some(Err(Miss::Failed(cause))) = &schema {
            return Err(format!("{own}_json can't be compared with its bytes: {cause}"));
        }
        let find = |id: SchemaId| match id.kind {
            IdKind::TypeName => self.find(id).ok(),
            _ => schema.clone()?.ok().filter(|_| (id.kind == IdKind::Rule) == rule.is_some()),
        };
        let reader = Reader { plain, rule: rule.as_ref(), ..Reader::new(part, Style::default(), &find) };
        match first_difference(reader, bytes, line, described.json) {
            Ok(compared) => Ok(compared),
            // The source may have known a type that this place doesn't know, or the other way round.
            Err(_) if self.has_other_types(reader, bytes, line, described.json) => Ok(Compared::Undecodable),
            Err(_) if self.is_resolved(reader, bytes, line, described.json) => Ok(Compared::Same),
            Err(misfit) => Err(refused(format!("{own}_json{} differs", misfit.path))),
        }
    }

    /// Whether the JSON shows the bytes as the option `reader_schema` does.
    fn is_resolved(&self, reader: Reader<'_>, bytes: &[u8], line: Line<'_>, json: &str) -> bool {
        let find = &|id: SchemaId| {
            let writer = (reader.find)(id)?;
            if id.kind == IdKind::TypeName {
                return Some(writer);
            }
            let key = (id, Some(format!("reader of {}", writer.fingerprint)));
            self.remember(key, |schemas| schemas.resolved(id, &writer)).ok()
        };
        first_difference(Reader { find, ..reader }, bytes, line, json) == Ok(Compared::Same)
    }

    /// Whether the bytes have an `Any` that only one of them and the JSON has decoded.
    fn has_other_types(&self, reader: Reader<'_>, bytes: &[u8], line: Line<'_>, json: &str) -> bool {
        let is_unknown = Cell::new(false);
        let on_type = &|id, _: &str| is_unknown.set(is_unknown.get() || self.find(id).is_err());
        let _ = Reader { on_type, ..reader }.read(bytes, &line.headers.iter().copied(), &mut Vec::new());
        let find = &|id: SchemaId| (reader.find)(id).filter(|_| id.kind != IdKind::TypeName);
        is_unknown.get()
            || first_difference(Reader { find, ..reader }, bytes, line, json) == Ok(Compared::Same)
    }

    pub(super) fn schemas(&self) -> Result<&Arc<TopicSchemas>, String> {
        match self.schemas.get() {
            Some(schemas) => Ok(schemas),
            None => (self.open)().map(|opened| self.schemas.get_or_init(|| opened)),
        }
    }

    pub(super) fn usage(&self) -> &Usage {
        self.usage.get_or_init(&self.sample)
    }

    /// Returns the sample if it was taken.
    pub(super) fn known_usage(&self) -> Option<&Usage> {
        self.usage.get().map(|usage| &**usage)
    }

    pub(super) fn find(&self, id: SchemaId) -> Found {
        self.remember((id, None), |schemas| schemas.find(id))
    }

    fn find_rule(&self, part: Part, rule: &Rule) -> Found {
        self.remember((SchemaId::rule(part), Some(rule.name.clone())), |schemas| {
            schemas.find_rule(part, rule)
        })
    }

    fn remember(&self, key: (SchemaId, Option<String>), find: impl FnOnce(&TopicSchemas) -> Found) -> Found {
        let known = &mut *self.known.borrow_mut();
        if let Some(found) = known.get(&key) {
            return found.clone();
        }
        let found = find(self.schemas().map_err(Miss::Failed)?);
        if known.len() >= MAX_KNOWN {
            known.clear();
        }
        if !matches!(found, Err(Miss::Failed(_))) {
            known.insert(key, found.clone());
        }
        found
    }
}

/// Encodes JSON as it is, or else as a key with a window.
pub(super) fn with_window(
    part: Part,
    json: &str,
    encode: impl Fn(&str) -> Result<Encoded, Misfit>,
) -> Result<Encoded, Misfit> {
    encode(json).or_else(|misfit| {
        let (inner, window) = Window::split_json(json).filter(|_| part == Part::Key).ok_or(misfit)?;
        let mut encoded = encode(&inner).map_err(|misfit| misfit.in_member("key"))?;
        encoded.bytes.append(&mut window.to_bytes());
        Ok(encoded)
    })
}

/// Fails at the first place where the JSON is not that of the bytes. It may come from a mount with other options, so each style is tried.
fn first_difference(
    reader: Reader<'_>,
    bytes: &[u8],
    line: Line<'_>,
    json: &str,
) -> Result<Compared, Misfit> {
    let mut first = None;
    for (avro_json, is_readable) in [
        (AvroJson::Plain, false),
        (AvroJson::Tagged, false),
        (AvroJson::Plain, true),
        (AvroJson::Tagged, true),
    ] {
        let mut own = Vec::new();
        let reader = Reader { style: Style { avro_json, is_readable, ..Style::default() }, ..reader };
        if reader.read(bytes, &line.headers.iter().copied(), &mut own).is_err() {
            continue;
        }
        let own = String::from_utf8_lossy(&own);
        let check = || Json::parse(&own)?.check_same(&Json::parse(json)?);
        match if own == json { Ok(()) } else { check() } {
            Ok(()) => return Ok(Compared::Same),
            Err(misfit) => first = first.or(Some(misfit)),
        }
    }
    first.map_or(Ok(Compared::Undecodable), Err)
}

impl fmt::Debug for Encoder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Encoder").finish_non_exhaustive()
    }
}

/// Knows only the plain types, such as `long`.
impl Default for Encoder {
    fn default() -> Self {
        Self::new(|| Ok(Arc::default()), Arc::default)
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

    fn at(&self, Misfit { path, cause, .. }: &Misfit) -> String {
        format!("{}_json{path}: {cause}", self.part.name())
    }
}
