//! A schema as registries store it, and in compiled form.
//!
//! Decoding must not fail, so a schema that was used stays in memory until the mount ends. Its text is kept compressed. Compiled forms
//! are much larger, so the oldest of them are dropped, and made again when a record needs them.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};

use md5::{Digest, Md5};
use parking_lot::{Mutex, RwLock};
use prost_reflect::MessageDescriptor;
use serde::{Deserialize, Serialize};

use crate::decode::avro;
use crate::decode::avro::container::read_payload;
use crate::decode::fault::{Fault, Misfit};
use crate::decode::framing::{Frame, Layout};
use crate::decode::json::{as_json, push_minified};
use crate::decode::protobuf::{Fields, Messages};
use crate::decode::style::{AvroJson, Context};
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
}

impl Definition {
    pub(super) fn parse_avro(&self) -> Result<avro::Schema, avro::SchemaError> {
        avro::Schema::parse(
            &self.text,
            self.references.iter().map(|(_, text)| &**text),
            self.chosen.as_deref(),
        )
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
        let schema = Arc::new(Self {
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

    /// The reverse of [`Self::decode`]. Returns the bytes that name the type of a Protobuf `message`, and the payload.
    pub(super) fn encode(
        self: &Arc<Self>,
        layout: Layout<'_>,
        message: Option<&str>,
        json: &str,
        form: AvroJson,
    ) -> Result<[Vec<u8>; 2], Misfit> {
        let mut payload = Vec::new();
        match &*self.compiled().map_err(Misfit::new)? {
            Compiled::Avro(schema) => {
                schema.encode(json, form, &mut payload)?;
                if is_without_length(schema, layout) {
                    payload = varint::take_bytes(&mut &*payload).map_err(Misfit::new)?.to_vec();
                }
            }
            Compiled::Protobuf(messages) => return messages.encode(layout, message, json),
            Compiled::Json => payload.extend_from_slice(json.as_bytes()),
        }
        Ok([Vec::new(), payload])
    }
}

fn is_without_length(schema: &avro::Schema, layout: Layout<'_>) -> bool {
    schema.is_bytes() && matches!(layout, Layout::Prefix | Layout::ConfluentHeader(_))
}
