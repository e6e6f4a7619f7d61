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

use crate::decode::avro;
use crate::decode::avro::container::read_payload;
use crate::decode::columns::ColumnType;
use crate::decode::fault::{Fault, Misfit};
use crate::decode::framing::{Frame, Layout};
use crate::decode::ids::Part;
use crate::decode::json::{as_json, push_minified};
use crate::decode::protobuf::types::Types;
use crate::decode::protobuf::{self, Fields, Messages};
use crate::decode::shapes::{ROOT, Shape, Shapes};
use crate::decode::style::{Context, Style, Writing, Written};
use crate::decode::varint;

/// The most memory for the compiled forms of a process, as [`Definition::weight`] estimates it.
const MAX_COMPILED_BYTES: usize = 32 << 20;

static COMPILED: Mutex<CompiledSchemas> = Mutex::new(CompiledSchemas { queue: VecDeque::new(), total: 0 });

/// The schemas that have a compiled form.
struct CompiledSchemas {
    /// Each with its weight, the oldest first.
    queue: VecDeque<(Weak<Schema>, usize)>,
    /// The sum of the weights.
    total: usize,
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
        match self.language {
            Language::Avro => self.parse_avro().map(Compiled::Avro).map_err(|error| error.to_string()),
            Language::Protobuf => Messages::compile(&self.text, &self.references, self.chosen.as_deref())
                .map(Compiled::Protobuf),
            Language::Json => Ok(Compiled::Json),
        }
    }

    /// Estimates the memory of the compiled form.
    fn weight(&self) -> usize {
        let len = self.text.len() + self.references.iter().map(|(_, text)| text.len()).sum::<usize>();
        if self.language == Language::Protobuf { 16 * 1024 + 48 * len } else { 512 + 4 * len }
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
    /// The [`Definition`] as JSON, compressed.
    packed: Box<[u8]>,
    compiled: RwLock<Option<Arc<Compiled>>>,
}

#[derive(Debug)]
enum Compiled {
    Avro(avro::Schema),
    Protobuf(Messages),
    /// Values are only checked to be JSON, as Confluent's deserializer does by default.
    Json,
}

impl Schema {
    /// Compiles a schema. The error says where it is invalid.
    pub(super) fn new(definition: &Definition) -> Result<Arc<Self>, String> {
        let compiled = definition.compile().map_err(|cause| format!("the schema is not valid: {cause}"))?;
        let json = serde_json::to_vec(definition).map_err(|error| error.to_string())?;
        let (has_any, has_connect_types) = match &compiled {
            Compiled::Avro(schema) => (false, schema.has_connect_types()),
            Compiled::Protobuf(messages) => (messages.types.has_any(), messages.types.has_decimal()),
            Compiled::Json => (false, false),
        };
        let schema = Arc::new(Self {
            doubt: definition.doubts.first().cloned(),
            has_any,
            has_connect_types,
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
        if let Compiled::Protobuf(messages) = &*self.compiled().ok()? {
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
        match (&*self.compiled().map_err(Misfit::new)?, message) {
            (Compiled::Avro(schema), _) => schema.column_type(),
            (Compiled::Protobuf(messages), Some(message)) => messages.types.column_type(message),
            _ => Ok(ColumnType::Json),
        }
    }

    /// Returns the full name of an Avro record.
    pub(super) fn record_name(self: &Arc<Self>) -> Option<String> {
        let Compiled::Avro(schema) = &*self.compiled().ok()? else { return None };
        schema.record_name().map(str::to_owned)
    }

    /// Returns the Protobuf message that a frame names, if that takes no decoding.
    pub(super) fn message_in(self: &Arc<Self>, mut frame: Frame<'_>) -> Option<MessageDescriptor> {
        let Compiled::Protobuf(messages) = &*self.compiled().ok()? else { return None };
        messages.take_type(frame.layout, &mut frame.body).filter(|_| frame.layout != Layout::GlueZlib)
    }

    /// Returns the Protobuf messages with these names, or the first one for no name. Another language has one root without a message.
    pub(super) fn messages_named(self: &Arc<Self>, names: &BTreeSet<&str>) -> Vec<Option<MessageDescriptor>> {
        match self.compiled().as_deref() {
            Ok(Compiled::Protobuf(messages)) if names.is_empty() => {
                Vec::from_iter(messages.first().map(Some))
            }
            Ok(Compiled::Protobuf(messages)) => {
                names.iter().filter_map(|name| messages.named(name)).map(Some).collect()
            }
            _ => vec![None],
        }
    }

    /// Returns the texts that records of this schema show if they are encoded from `json`: one for each type that it fits.
    pub(super) fn spellings(self: &Arc<Self>, json: &str, style: Style) -> Vec<String> {
        let messages = match self.compiled().as_deref() {
            Ok(Compiled::Protobuf(messages)) => messages.names().into_iter().map(Some).collect(),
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

    fn compiled(self: &Arc<Self>) -> Result<Arc<Compiled>, Fault> {
        if let Some(compiled) = &*self.compiled.read() {
            return Ok(compiled.clone());
        }
        let definition = self.definition().ok_or(Fault::Schema)?;
        Ok(self.keep(definition.compile().map_err(|_| Fault::Schema)?, definition.weight()))
    }

    fn keep(self: &Arc<Self>, compiled: Compiled, weight: usize) -> Arc<Compiled> {
        let (compiled, CompiledSchemas { queue, total }) = (Arc::new(compiled), &mut *COMPILED.lock());
        *total += weight;
        while *total > MAX_COMPILED_BYTES
            && let Some((oldest, weight)) = queue.pop_front()
        {
            *total -= weight;
            oldest.upgrade().inspect(|oldest| *oldest.compiled.write() = None);
        }
        queue.push_back((Arc::downgrade(self), weight));
        self.compiled.write().insert(compiled).clone()
    }

    /// Appends the JSON of a body, and returns the type of a Protobuf message. After an error, `out` may have a part of it.
    pub(super) fn decode(
        self: &Arc<Self>,
        Frame { layout, mut body, .. }: Frame<'_>,
        context: Context<'_>,
        out: &mut Vec<u8>,
    ) -> Result<Option<(MessageDescriptor, Fields)>, Fault> {
        let unpacked;
        if layout == Layout::GlueZlib {
            unpacked = read_payload(flate2::read::ZlibDecoder::new(body))?;
            body = &unpacked;
        }
        match &*self.compiled()? {
            Compiled::Avro(schema) if is_without_length(schema, layout) => {
                let mut payload = Vec::new();
                varint::push_bytes(body, &mut payload);
                schema.decode(&payload, context, out)?;
            }
            Compiled::Avro(schema) => schema.decode(body, context, out)?,
            Compiled::Protobuf(messages) => return messages.decode(layout, body, context, out).map(Some),
            Compiled::Json => push_minified(as_json(body).ok_or(Fault::NotJson)?, out),
        }
        Ok(None)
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
            Compiled::Avro(schema) => {
                let mut written = schema.encode(json, writing)?;
                if is_without_length(schema, layout) {
                    written.payload =
                        varint::take_bytes(&mut &*written.payload).map_err(Misfit::new)?.to_vec();
                }
                Ok(written)
            }
            Compiled::Protobuf(messages) => messages.encode(layout, message, json, writing),
            Compiled::Json => Ok(Written { payload: json.into(), ..Written::default() }),
        }
    }
}

fn is_without_length(schema: &avro::Schema, layout: Layout<'_>) -> bool {
    schema.is_bytes() && matches!(layout, Layout::Prefix | Layout::ConfluentHeader(_))
}
