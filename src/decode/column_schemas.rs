//! Collects the schemas of a column, and merges their types.

use std::collections::BTreeSet;
use std::io;
use std::sync::{Arc, OnceLock};

use prost_reflect::MessageDescriptor;

use crate::decode::columns::{ColumnType, TYPE_MEMBER};
use crate::decode::decoder::{SchemaDecoder, Way};
use crate::decode::fault::Misfit;
use crate::decode::field_use::FieldUse;
use crate::decode::ids::{Part, SchemaId};
use crate::decode::numbers::Numbers;
use crate::decode::plain::PlainType;
use crate::decode::reading::{Reading, frames};
use crate::decode::schema::{Language, Schema};
use crate::decode::style::{AvroJson, Style};
use crate::format::record::Record;

/// The schemas of the keys or of the values in a table.
#[derive(Debug, Clone, Default)]
pub(crate) struct ColumnSchemas {
    roots: Vec<Root>,
    /// Whether a record was seen that fits no schema.
    has_others: bool,
}

/// The subject of a topic's keys or values. Its versions are requested once, and only if they are needed.
pub(crate) struct Subject {
    decoder: SchemaDecoder,
    part: Part,
    versions: OnceLock<Result<Vec<Arc<Schema>>, String>>,
}

/// The type of a whole key or value.
#[derive(Debug, Clone)]
struct Root {
    /// `None` for a version that only its subject names.
    id: Option<SchemaId>,
    schema: Arc<Schema>,
    message: Option<MessageDescriptor>,
}

impl ColumnSchemas {
    /// Adds the schema of a record. This may wait for a registry. Only a record of a new type is decoded, and asked `is_chosen`.
    pub(crate) fn add_record(
        &mut self,
        decoder: &SchemaDecoder,
        record: &Record<'_>,
        part: Part,
        is_chosen: impl FnOnce() -> bool,
    ) -> io::Result<()> {
        let Some(bytes) = part.of(record) else { return Ok(()) };
        let frame =
            frames(part, decoder.schemas.rule(part), decoder.style, bytes, record.headers.iter()).next();
        let is_known = frame.map_or(self.has_others, |frame| {
            let is_same =
                |root: &Root| root.message.is_none() || root.message == root.schema.message_in(frame);
            self.roots.iter().any(|root| root.id == Some(frame.id) && is_same(root))
        });
        if is_known || !is_chosen() {
            return Ok(());
        }
        decoder.prepare_for(record, part)?;
        match decoder.read(record, part, &|_, _| {}, &|_| {}, &mut Vec::new()) {
            // The stream reports this record.
            Some(Ok(Reading::Schema { unresolved: Some(_), .. })) => {}
            Some(Ok(Reading::Schema { id, schema, message, .. })) => {
                self.add(Root { id: Some(id), schema, message });
            }
            _ => self.has_others = true,
        }
        Ok(())
    }

    /// Whether no record has had a schema.
    pub(crate) const fn is_empty(&self) -> bool {
        self.roots.is_empty()
    }

    pub(crate) fn is_among(&self, others: &Self) -> bool {
        let is_same = |one: &Root, other: &Root| one.schema.shown().fingerprint == other.schema.fingerprint;
        self.roots.iter().all(|root| others.roots.iter().any(|other| is_same(root, other)))
    }

    pub(crate) fn extend(&mut self, other: Self) {
        self.has_others |= other.has_others;
        other.roots.into_iter().for_each(|root| self.add(root));
    }

    /// Returns all versions that the topic's subject or its options name. Of Protobuf, the messages count that these records have.
    pub(crate) fn versions(&self, subject: &Subject) -> Self {
        let mut versions = Self::default();
        // No record has a schema, so the subject belongs to earlier records.
        if self.is_empty() && self.has_others && !subject.decoder.schemas.has_rule(subject.part) {
            return versions;
        }
        let messages = self.roots.iter().filter_map(|root| root.message.as_ref());
        let names = BTreeSet::from_iter(messages.map(MessageDescriptor::full_name));
        for schema in subject.versions() {
            for message in schema.messages_named(&names) {
                versions.add(Root { id: None, schema: schema.clone(), message });
            }
        }
        versions
    }

    /// Returns the type that takes the values of all schemas.
    pub(crate) fn merged(&self) -> Result<ColumnType, Misfit> {
        self.merged_with_unions().map(ColumnType::storable)
    }

    /// Finds a record of these schemas whose values a union of `all` would hide.
    pub(crate) fn hidden_by_union(&self, all: &Self) -> Option<Misfit> {
        let merged = all.merged_with_unions().ok()?;
        self.roots.iter().find_map(|root| {
            root.schema.column_type(root.message.as_ref()).ok()?.record_beside_union(&merged)
        })
    }

    /// Returns the full names of the records and messages.
    pub(crate) fn names(&self) -> BTreeSet<String> {
        self.roots.iter().filter_map(Root::name).collect()
    }

    /// Warns if the option `reader_schema` would change the records of these schemas.
    pub(crate) fn check_versions(&self, subject: &Subject, table: &dyn FieldUse) {
        for (id, root) in self.roots.iter().filter_map(|root| Some((root.id?, root))) {
            subject.decoder.schemas.check_version(table, id, &root.schema, &root.name().unwrap_or_default());
        }
    }

    fn merged_with_unions(&self) -> Result<ColumnType, Misfit> {
        // Threads find the schemas in any order, but the order of the fields must not depend on that.
        let mut roots = Vec::from_iter(&self.roots);
        roots.sort_by_key(|root| (root.id, root.message.as_ref().map(MessageDescriptor::full_name)));
        let named = ColumnType::Struct(vec![(TYPE_MEMBER.to_owned(), ColumnType::Text)]);
        let mut merged = if self.names().len() > 1 { named } else { ColumnType::Null };
        for Root { schema, message, .. } in roots {
            merged = merged.merged(schema.column_type(message.as_ref())?)?;
        }
        Ok(merged)
    }

    fn add(&mut self, new: Root) {
        let is_same = |root: &Root| {
            (root.id, root.schema.fingerprint) == (new.id, new.schema.fingerprint)
                && root.name() == new.name()
        };
        if !self.roots.iter().any(is_same) {
            self.roots.push(new);
        }
    }
}

impl Subject {
    pub(crate) const fn new(decoder: SchemaDecoder, part: Part) -> Self {
        Self { decoder, part, versions: OnceLock::new() }
    }

    /// Returns the type that an option such as `key=long` gives.
    pub(crate) const fn plain_column(&self) -> Option<ColumnType> {
        let Way::As(plain) = self.part.choose(self.decoder.ways) else { return None };
        Some(match plain {
            PlainType::Int => ColumnType::Int32,
            PlainType::Long => ColumnType::Int64,
            PlainType::Double => ColumnType::Float64,
            PlainType::Uuid | PlainType::BinaryUuid | PlainType::Text => ColumnType::Text,
            PlainType::ProtobufRaw | PlainType::Gzip => ColumnType::Json,
        })
    }

    /// Warns if the versions could not be listed. No value is lost by that, since each record's schema is then found by its id.
    pub(crate) fn warn_of_failure(&self, used: &ColumnSchemas) {
        // Most keys have no schema, and some registries answer 403 for a subject that doesn't exist.
        let matters = self.part == Part::Value || !used.is_empty();
        if let Some(Err(cause)) = self.versions.get().filter(|_| matters) {
            tracing::warn!(
                "{}: the schemas of its {}s can't be listed, so the columns lack the fields of versions that no record uses: {cause}",
                self.decoder.schemas.topic,
                self.part.name()
            );
        }
    }

    /// Returns the names of all Protobuf messages in its versions.
    pub(crate) fn messages(&self) -> BTreeSet<String> {
        self.of_protobuf().flat_map(Schema::type_names).collect()
    }

    /// Like [`Self::messages`], without those that are fields of others.
    pub(crate) fn outer_messages(&self) -> BTreeSet<String> {
        self.of_protobuf().flat_map(Schema::outer_type_names).collect()
    }

    fn of_protobuf(&self) -> impl Iterator<Item = &Arc<Schema>> {
        self.versions().iter().filter(|schema| schema.language == Language::Protobuf)
    }

    fn versions(&self) -> &[Arc<Schema>] {
        let list = || self.decoder.schemas.versions(self.part).map_err(|miss| miss.to_string());
        self.versions.get_or_init(list).as_deref().unwrap_or_default()
    }
}

impl Root {
    fn name(&self) -> Option<String> {
        self.schema.type_name(self.message.as_ref())
    }
}

impl SchemaDecoder {
    /// Returns the decoder whose JSON fills columns. The options that only change the look of the output don't concern it.
    pub(crate) fn for_columns(&self) -> Self {
        let style = Style {
            avro_json: AvroJson::Plain,
            is_readable: true,
            numbers: Numbers::Quoted,
            tags_rivals: true,
        };
        let ways = self.ways.map(|way| if way == Way::IfPossible { Way::WithSchema } else { way });
        Self { style, ways, ..self.clone() }
    }
}
