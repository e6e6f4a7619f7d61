//! How the newest records of a topic are encoded. A writer follows them, or warns if its records are unlike them.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use crate::decode::answers::TopicSchemas;
use crate::decode::connect::payload_of_envelope;
use crate::decode::framing::Frame;
use crate::decode::ids::{IdKind, Part, SchemaId};
use crate::decode::protobuf::split_name;
use crate::decode::reading::{Failure, Reader, Reading};
use crate::decode::schema::Schema;
use crate::decode::style::Style;
use crate::format::record::Record;

/// The most ids that a sample looks up.
const MAX_IDS: usize = 16;

/// The result of a sample. It is empty if the topic is, or can't be read.
#[derive(Debug, Default)]
pub(crate) struct Usage([PartUsage; 2]);

#[derive(Debug, Default)]
pub(super) struct PartUsage {
    /// The number of keys or values that are not null.
    pub(super) count: usize,
    /// How many of them have 16 bytes, like a binary UUID.
    of_16_bytes: usize,
    /// How many of them are in Kafka Connect's JSON envelope.
    envelopes: usize,
    /// One item for each that a schema describes, oldest first.
    pub(super) decoded: Vec<Choice>,
    /// The ids of those whose schema was not found.
    unknown: Vec<SchemaId>,
    /// Whether a prefix has Apicurio's name of a Protobuf message, where Confluent's has a path.
    pub(super) has_names_in_prefix: bool,
}

/// A schema, and the way in which records name it.
#[derive(Debug, Clone)]
pub(super) struct Choice {
    pub(super) id: SchemaId,
    pub(super) schema: Arc<Schema>,
    pub(super) message: Option<String>,
}

/// Collects a [`Usage`]. It has its own answers, so that an outage doesn't hide a schema from readers.
pub(crate) struct Sampler<'a> {
    schemas: &'a TopicSchemas,
    known: RefCell<BTreeMap<SchemaId, Option<Arc<Schema>>>>,
    usage: Usage,
}

impl<'a> Sampler<'a> {
    pub(crate) fn new(schemas: &'a TopicSchemas) -> Self {
        Self { schemas, known: RefCell::default(), usage: Usage::default() }
    }

    pub(crate) fn add(&mut self, record: &Record<'_>) {
        let find = |id: SchemaId| {
            let known = &mut *self.known.borrow_mut();
            let is_wanted = known.len() < MAX_IDS && id.is_probable() && id.kind != IdKind::TypeName;
            if is_wanted && !known.contains_key(&id) {
                known.insert(id, self.schemas.find(id).ok());
            }
            known.get(&id)?.clone()
        };
        for (part, usage) in Part::BOTH.into_iter().zip(&mut self.usage.0) {
            let Some(bytes) = part.of(record) else { continue };
            usage.count += 1;
            usage.of_16_bytes += usize::from(bytes.len() == 16);
            usage.envelopes += usize::from(payload_of_envelope(bytes).is_some());
            let style = Style { is_readable: true, ..Style::default() };
            let reader = Reader { rule: self.schemas.rule(part), ..Reader::new(part, style, &find) };
            match reader.read(bytes, &record.headers.iter(), &mut Vec::new()) {
                Ok(Reading::Schema { id, schema, message, .. }) => {
                    let body = Frame::of_prefix(part, bytes).map(|frame| frame.body);
                    usage.has_names_in_prefix = message.is_some() && body.and_then(split_name).is_some();
                    let message = message.map(|message| message.full_name().to_owned());
                    usage.decoded.push(Choice { id, schema, message });
                }
                // Eight bytes are usually a number.
                Err(Failure::NoSchema(id))
                    if id.is_probable() && id.kind != IdKind::Rule && bytes.len() != size_of::<i64>() =>
                {
                    usage.unknown.push(id);
                }
                _ => {}
            }
        }
    }

    pub(crate) fn finish(mut self) -> Usage {
        for usage in &mut self.usage.0 {
            // Any bytes may fit a rule's schema by chance, or begin like an id.
            let bare = usage.decoded.iter().filter(|choice| choice.id.kind == IdKind::Rule).count();
            if 2 * bare <= usage.count {
                usage.decoded.retain(|choice| choice.id.kind != IdKind::Rule);
            }
            if 2 * usage.unknown.len() <= usage.count {
                usage.unknown.clear();
            }
        }
        self.usage
    }
}

impl Usage {
    pub(super) const fn of(&self, part: Part) -> &PartUsage {
        &self.0[part as usize]
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.iter().all(|usage| usage.count == 0)
    }
}

impl PartUsage {
    /// Returns the ids that the records name, newest first.
    pub(super) fn ids(&self) -> impl Iterator<Item = SchemaId> {
        let decoded = self.decoded.iter().rev().map(|choice| choice.id);
        decoded.filter(|id| id.kind != IdKind::Rule).chain(self.unknown.iter().copied())
    }

    pub(super) const fn has_binary_uuids(&self) -> bool {
        2 * self.of_16_bytes > self.count
    }

    pub(super) const fn has_envelopes(&self) -> bool {
        2 * self.envelopes > self.count
    }

    /// Returns the kind of the newest id.
    pub(super) fn kind(&self) -> Option<IdKind> {
        self.ids().next().map(|id| id.kind)
    }

    /// Returns the newest record with this schema, unless it has another id of the kind that the user has given.
    pub(super) fn like(&self, schema: &Schema, given: Option<SchemaId>) -> Option<Choice> {
        let mut same = BTreeMap::new();
        let newest = self.decoded.iter().rfind(|choice| {
            let is_other_id = given.is_some_and(|id| id.kind == choice.id.kind && id != choice.id);
            !is_other_id && *same.entry(choice.id).or_insert_with(|| choice.schema.means_same(schema))
        })?;
        let mut like = self.with_agreed_message(newest);
        like.message.take_if(|_| schema.definition().is_some_and(|definition| definition.chosen.is_some()));
        Some(like)
    }

    /// Keeps the type of a message only if all records with its id have that type.
    pub(super) fn with_agreed_message(&self, choice: &Choice) -> Choice {
        let agrees = |other: &Choice| other.id != choice.id || other.message == choice.message;
        Choice {
            message: choice.message.clone().filter(|_| self.decoded.iter().all(agrees)),
            ..choice.clone()
        }
    }
}
