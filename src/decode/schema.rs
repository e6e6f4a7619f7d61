//! A schema as registries store it, and in compiled form.
//!
//! Decoding must not fail, so a schema that was used stays in memory until the mount ends. Its text is kept compressed. Compiled forms
//! are much larger, so the oldest of them are dropped, and made again when a record needs them.

use std::collections::{BTreeSet, VecDeque};
use std::sync::{Arc, Weak};

use md5::{Digest, Md5};
use parking_lot::{Mutex, RwLock};
use prost_reflect::MessageDescriptor;
use serde::{Deserialize, Serialize};

use crate::decode::avro::{self, Resolution};
use crate::decode::columns::ColumnType;
use crate::decode::compiled::{Compiled, Findings, is_without_length};
use crate::decode::fault::{Fault, Misfit};
use crate::decode::framing::{Frame, Layout};
use crate::decode::ids::Part;
use crate::decode::protobuf::types::Types;
use crate::decode::protobuf::{self, Messages};
use crate::decode::shapes::{ROOT, Shape, Shapes};
use crate::decode::style::{Context, Style, Writing, Written};
use crate::decode::varint;
use crate::storage::files::sys::return_free_memory;

/// The most memory for the compiled forms of a process, as [`Definition::weight`] estimates it.
const MAX_COMPILED_BYTES: usize = 32 << 20;
/// The memory of dropped forms goes back to the system in steps of this size. Otherwise each thread that has compiled schemas
/// would keep up to [`MAX_COMPILED_BYTES`].
const RETURNED_BYTES: usize = MAX_COMPILED_BYTES / 8;

static COMPILED: Mutex<CompiledSchemas> =
    Mutex::new(CompiledSchemas { queue: VecDeque::new(), total: 0, dropped: 0 });

/// The schemas that have a compiled form.
struct CompiledSchemas {
    /// Each with its weight, the oldest first.
    queue: VecDeque<(Weak<Schema>, usize)>,
    /// The sum of the weights.
    total: usize,
    /// The weight that was dropped since memory last went back to the system.
    dropped: usize,
}

/// The languages of schemas, by the names that registries have for them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub(super) enum Language {
    #[default]
    Avro,
    Protobuf,
    Json,
}

impl Language {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Avro => "Avro",
            Self::Protobuf => "Protobuf",
            Self::Json => "JSON with a schema id",
        }
    }

    pub(super) const fn extension(self) -> &'static str {
        match self {
            Self::Avro => ".avsc",
            Self::Protobuf => ".proto",
            Self::Json => ".json",
        }
    }

    /// Returns the shapes of one text, without its references. One that is not valid has few or none.
    pub(super) fn shapes(self, text: &str) -> Shapes {
        match self {
            Self::Avro => avro::Schema::parse_part(text).shapes(),
            Self::Protobuf => protobuf::shapes(&protobuf::parse("", text).unwrap_or_default()),
            Self::Json => {
                let json = serde_json::from_str::<serde_json::Value>(text).unwrap_or_default();
                Shapes([(ROOT.to_owned(), Shape { text: json.to_string(), uses: Vec::new() })].into())
            }
        }
    }
}

/// The text of a schema, and of all that it refers to.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Definition {
    pub(super) language: Language,
    pub(super) text: String,
    /// Names and texts.
    pub(super) references: Vec<(String, String)>,
    /// The full name of a record or message, if a rule chooses one.
    pub(super) chosen: Option<String>,
    /// The schema in which values are shown, if it is another one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) reader: Option<Box<Self>>,
    /// The reasons why this may be the wrong schema.
    #[serde(skip)]
    pub(super) doubts: Vec<String>,
}

impl Definition {
    pub(super) fn parse_avro(&self) -> Result<avro::Schema, avro::SchemaError> {
        avro::Schema::parse(
            &self.text,
            self.references.iter().map(|(_, text)| &**text),
            self.chosen.as_deref(),
        )
    }

    pub(super) fn shapes(&self) -> Shapes {
        if let Some(Ok(schema)) = (self.language == Language::Avro).then(|| self.parse_avro()) {
            return schema.shapes();
        }
        let texts = self.references.iter().map(|(_, text)| text).chain([&self.text]);
        Shapes(texts.flat_map(|text| self.language.shapes(text).0).collect())
    }

    fn compile(&self) -> Result<Compiled, String> {
        let avro = |one: &Self| one.parse_avro().map_err(|error| error.to_string());
        let messages = |one: &Self| Messages::compile(&one.text, &one.references, one.chosen.as_deref());
        let reader = self.reader.as_deref();
        Ok(match self.language {
            Language::Avro => {
                let writer = avro(self)?;
                let resolution = reader.map(avro).transpose()?.map(|reader| Resolution::new(&writer, reader));
                Compiled::Avro(writer, resolution)
            }
            Language::Protobuf => {
                Compiled::Protobuf(messages(self)?, reader.map(messages).transpose()?.map(Box::new))
            }
            Language::Json => Compiled::Json,
        })
    }

    /// Estimates the memory of the compiled form.
    fn weight(&self) -> usize {
        let len = self.text.len() + self.references.iter().map(|(_, text)| text.len()).sum::<usize>();
        let own = if self.language == Language::Protobuf { 16 * 1024 + 48 * len } else { 512 + 4 * len };
        own + self.reader.as_deref().map_or(0, Self::weight)
    }
}

/// A valid schema.
#[derive(Debug)]
pub(super) struct Schema {
    pub(super) language: Language,
    pub(super) fingerprint: u64,
    /// A reason why this may be the wrong schema.
    pub(super) doubt: Option<String>,
    /// Whether a message may hold others whose types need schemas of their own.
    pub(super) has_any: bool,
    /// Whether the option `readable` changes the JSON of some value.
    pub(super) has_connect_types: bool,
    /// The schema in which values are shown, or the reason why the option `reader_schema` has found none.
    reader: Option<Result<Arc<Self>, String>>,
    /// The [`Definition`] as JSON, compressed.
    packed: Box<[u8]>,
    compiled: RwLock<Option<Arc<Compiled>>>,
}

impl Schema {
    /// Compiles a schema. The error says where it is invalid.
    pub(super) fn new(definition: &Definition) -> Result<Arc<Self>, String> {
        Self::compile(definition, None)
    }

    /// Returns a schema that takes the same bytes, and shows them as `reader` does.
    pub(super) fn read_as(
        &self,
        reader: Result<Arc<Self>, String>,
        doubt: Option<String>,
    ) -> Result<Arc<Self>, String> {
        let reader = reader.and_then(|reader| match reader.language == self.language {
            true => Ok(reader),
            false => Err(format!("the reader's schema is {}", reader.language.name())),
        });
        let mut definition = self.definition().ok_or_else(|| Fault::Schema.to_string())?;
        definition.reader = reader.iter().find_map(|reader| reader.definition()).map(Box::new);
        let of_reader =
            reader.iter().find_map(|reader| Some(format!("reader_schema: {}", reader.doubt.as_ref()?)));
        let doubts = [self.doubt.clone(), of_reader, doubt].into_iter().flatten();
        definition.doubts.extend(doubts.reduce(|one, other| format!("{one}; {other}")));
        Self::compile(&definition, Some(reader))
    }

    /// Whether the schema in which values should be shown exists, and has their type.
    pub(super) fn may_resolve(self: &Arc<Self>) -> bool {
        !matches!(self.reader, Some(Err(_))) && self.compiled().is_ok_and(|compiled| compiled.may_resolve())
    }

    /// Returns the schema in which values are shown.
    pub(super) fn shown(self: &Arc<Self>) -> &Arc<Self> {
        if let Some(Ok(reader)) = &self.reader { reader } else { self }
    }

    fn compile(
        definition: &Definition,
        reader: Option<Result<Arc<Self>, String>>,
    ) -> Result<Arc<Self>, String> {
        let compiled = definition.compile().map_err(|cause| format!("the schema is not valid: {cause}"))?;
        let json = serde_json::to_vec(definition).map_err(|error| error.to_string())?;
        let (has_any, has_connect_types) = match &compiled {
            Compiled::Avro(schema, _) => (false, schema.has_connect_types()),
            Compiled::Protobuf(messages, _) => (messages.types.has_any(), messages.types.has_decimal()),
            Compiled::Json => (false, false),
        };
        let schema = Arc::new(Self {
            doubt: definition.doubts.first().cloned(),
            has_any: has_any || reader.iter().flatten().any(|reader| reader.has_any),
            has_connect_types: has_connect_types
                || reader.iter().flatten().any(|reader| reader.has_connect_types),
            reader,
            language: definition.language,
            fingerprint: u128::from_be_bytes(Md5::digest(&json).into()) as u64,
            packed: zstd::bulk::compress(&json, 1).map_err(|error| error.to_string())?.as_slice().into(),
            compiled: RwLock::default(),
        });
        schema.keep(compiled, definition.weight());
        Ok(schema)
    }

    pub(super) fn definition(&self) -> Option<Definition> {
        serde_json::from_slice(&zstd::decode_all(&*self.packed).ok()?).ok()
    }

    /// Whether both schemas read all bytes alike.
    pub(super) fn means_same(&self, other: &Self) -> bool {
        let have_same_shapes = || {
            let both = self.definition().zip(other.definition());
            both.is_some_and(|(own, other)| {
                own.language == other.language && !own.shapes().differ(&other.shapes(), ROOT)
            })
        };
        self.fingerprint == other.fingerprint || have_same_shapes()
    }

    /// Returns the types of a Protobuf schema.
    pub(super) fn types(self: &Arc<Self>) -> Option<Arc<Types>> {
        if let Compiled::Protobuf(messages, _) = &*self.compiled().ok()? {
            Some(messages.types.clone())
        } else {
            None
        }
    }

    /// Returns the type of its values in a table. JSON Schema leaves the fields open, so they stay JSON.
    pub(super) fn column_type(
        self: &Arc<Self>,
        message: Option<&MessageDescriptor>,
    ) -> Result<ColumnType, Misfit> {
        match (&*self.shown().compiled().map_err(Misfit::new)?, message) {
            (Compiled::Avro(schema, _), _) => schema.column_type(),
            (Compiled::Protobuf(messages, _), Some(message)) => messages.types.column_type(message),
            _ => Ok(ColumnType::Json),
        }
    }

    /// Returns the full name of the message, or of the Avro record in which values are shown.
    pub(super) fn type_name(self: &Arc<Self>, message: Option<&MessageDescriptor>) -> Option<String> {
        match &*self.shown().compiled().ok()? {
            Compiled::Avro(schema, _) => schema.record_name().map(str::to_owned),
            _ => message.map(|message| message.full_name().to_owned()),
        }
    }

    /// Returns the full names of all types that a record can have.
    pub(super) fn type_names(self: &Arc<Self>) -> Vec<String> {
        match self.compiled().as_deref() {
            Ok(Compiled::Protobuf(messages, _)) => messages.names(),
            _ => Vec::from_iter(self.type_name(None)),
        }
    }

    /// Like [`Self::type_names`], without the messages that are fields of others.
    pub(super) fn outer_type_names(self: &Arc<Self>) -> Vec<String> {
        match self.compiled().as_deref() {
            Ok(Compiled::Protobuf(messages, _)) => messages.outer_names(),
            _ => self.type_names(),
        }
    }

    /// Returns the Protobuf message that a frame names, if that takes no decoding.
    pub(super) fn message_in(self: &Arc<Self>, mut frame: Frame<'_>) -> Option<MessageDescriptor> {
        let Compiled::Protobuf(messages, _) = &*self.compiled().ok()? else { return None };
        messages.take_type(frame.layout, &mut frame.body).filter(|_| frame.layout != Layout::GlueZlib)
    }

    /// Returns the Protobuf messages with these names, or the first one for no name. Another language has one root without a message.
    pub(super) fn messages_named(self: &Arc<Self>, names: &BTreeSet<&str>) -> Vec<Option<MessageDescriptor>> {
        match self.compiled().as_deref() {
            Ok(Compiled::Protobuf(messages, _)) if names.is_empty() => {
                Vec::from_iter(messages.first().map(Some))
            }
            Ok(Compiled::Protobuf(messages, _)) => {
                names.iter().filter_map(|name| messages.named(name)).map(Some).collect()
            }
            _ => vec![None],
        }
    }

    /// Returns the texts that records of this schema show if they are encoded from `json`: one for each type that it fits.
    pub(super) fn spellings(self: &Arc<Self>, json: &str, style: Style) -> Vec<String> {
        let messages = match self.compiled().as_deref() {
            Ok(Compiled::Protobuf(messages, _)) => messages.names().into_iter().map(Some).collect(),
            _ => vec![None],
        };
        let spell = |message: Option<String>| {
            let Written { of_type, payload, .. } =
                self.encode(Layout::Glue, message.as_deref(), json, style.into()).ok()?;
            let body = &[of_type, payload].concat();
            let mut text = Vec::new();
            self.decode(
                Frame { layout: Layout::Glue, ..Frame::bare(Part::Key, body) },
                style.into(),
                &mut text,
            )
            .ok()?;
            String::from_utf8(text).ok()
        };
        messages.into_iter().filter_map(spell).collect()
    }

    pub(super) fn compiled(self: &Arc<Self>) -> Result<Arc<Compiled>, Fault> {
        if let Some(compiled) = &*self.compiled.read() {
            return Ok(compiled.clone());
        }
        let definition = self.definition().ok_or(Fault::Schema)?;
        Ok(self.keep(definition.compile().map_err(|_| Fault::Schema)?, definition.weight()))
    }

    fn keep(self: &Arc<Self>, compiled: Compiled, weight: usize) -> Arc<Compiled> {
        let (compiled, CompiledSchemas { queue, total, dropped }) =
            (Arc::new(compiled), &mut *COMPILED.lock());
        *total += weight;
        while *total > MAX_COMPILED_BYTES
            && let Some((oldest, weight)) = queue.pop_front()
        {
            *total -= weight;
            *dropped += weight;
            oldest.upgrade().inspect(|oldest| *oldest.compiled.write() = None);
        }
        if *dropped >= RETURNED_BYTES {
            *dropped = 0;
            return_free_memory();
        }
        queue.push_back((Arc::downgrade(self), weight));
        self.compiled.write().insert(compiled).clone()
    }

    /// Appends the JSON of a body. After an error, `out` may have a part of it.
    pub(super) fn decode(
        self: &Arc<Self>,
        frame: Frame<'_>,
        context: Context<'_>,
        out: &mut Vec<u8>,
    ) -> Result<Findings, Fault> {
        let mut findings = self.compiled()?.decode(frame, context, out)?;
        if let Some(Err(cause)) = &self.reader {
            findings.unresolved = Some(Misfit::new(cause).into());
        }
        Ok(findings)
    }

    /// The reverse of [`Self::decode`]. `message` names the type of a Protobuf message.
    pub(super) fn encode(
        self: &Arc<Self>,
        layout: Layout<'_>,
        message: Option<&str>,
        json: &str,
        writing: Writing<'_>,
    ) -> Result<Written, Misfit> {
        match &*self.compiled().map_err(Misfit::new)? {
            Compiled::Avro(schema, _) => {
                let mut written = schema.encode(json, writing)?;
                if is_without_length(schema, layout) {
                    written.payload =
                        varint::take_bytes(&mut &*written.payload).map_err(Misfit::new)?.to_vec();
                }
                Ok(written)
            }
            Compiled::Protobuf(messages, _) => messages.encode(layout, message, json, writing),
            Compiled::Json => Ok(Written { payload: json.into(), ..Written::default() }),
        }
    }
}
