//! Finds the schema ids in a topic's records, and keeps their meaning in a restore's destination.
//!
//! Other binary data may begin like an id. So an id counts only if its schema describes at least one key or value that has it.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use parking_lot::RwLock;

use crate::decode::answers::{Need, TopicSchemas};
use crate::decode::framing::{Frame, may_be_framed, replace_id};
use crate::decode::ids::{IdKind, Part, SchemaId};
use crate::decode::places::registering::Registration;
use crate::decode::places::{Miss, Places};
use crate::decode::reading::Reader;
use crate::decode::rule::subject;
use crate::decode::schema::Schema;
use crate::decode::style::Style;
use crate::format::batch_builder::NewRecord;
use crate::format::record::{Header, Record};

/// The ids of one topic.
pub(crate) struct UsedIds {
    source: TopicSchemas,
    destination: TopicSchemas,
    proven: RwLock<BTreeMap<SchemaId, Arc<Schema>>>,
    /// The ids whose records no schema has described so far.
    unproven: RwLock<BTreeSet<SchemaId>>,
}

/// An id that the destination's consumers would not read as the source's did.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Conflict {
    pub(crate) id: SchemaId,
    /// Otherwise it means another schema.
    pub(crate) is_missing: bool,
}

/// The new ids of a topic's values.
#[derive(Debug, Clone, Default)]
pub(crate) struct NewIds(BTreeMap<SchemaId, u32>);

impl UsedIds {
    /// Each side has its places and its name of the topic.
    pub(crate) fn new(source: (&Arc<Places>, &str), destination: (&Arc<Places>, &str)) -> Self {
        let [source, destination] = [source, destination]
            .map(|(places, topic)| TopicSchemas::new(places.clone(), topic, ["", ""], Style::default()));
        Self { source, destination, proven: RwLock::default(), unproven: RwLock::default() }
    }

    /// Notes the ids of records. This may wait for the source's registry.
    pub(crate) fn add<'a>(&self, records: impl Iterator<Item = Record<'a>>) -> Result<(), String> {
        let mut last_proven = [None; 2];
        for record in records.filter(may_be_framed) {
            for (part, last) in Part::BOTH.into_iter().zip(&mut last_proven) {
                // Glue's ids and fingerprints don't depend on a registry of the cluster.
                let id = frame_of(&record, part)
                    .map(|frame| frame.id)
                    .filter(|id| !matches!(id.kind, IdKind::Glue | IdKind::Fingerprint));
                if let Some(id) = id.filter(|id| Some(*id) != *last)
                    && self.prove(id, &record)?
                {
                    *last = Some(id);
                }
            }
        }
        Ok(())
    }

    fn prove(&self, id: SchemaId, record: &Record<'_>) -> Result<bool, String> {
        const MAX_UNPROVEN: usize = 1000;
        if self.proven.read().contains_key(&id) {
            return Ok(true);
        }
        self.source
            .prepare([id].into_iter(), Need::Required)
            .map_err(|(_, miss)| format!("the schema {id}: {miss}"))?;
        let bytes = id.part.of(record).unwrap_or_default();
        let find = |id| self.source.found(id, Need::Required);
        let reader = Reader::new(id.part, Style { is_readable: true, ..Style::default() }, &find);
        if let Some(schema) =
            find(id).filter(|_| reader.read(bytes, &record.headers.iter(), &mut Vec::new()).is_ok())
        {
            self.proven.write().insert(id, schema);
            return Ok(true);
        }
        // Eight bytes are usually a number.
        if id.is_probable() && bytes.len() != size_of::<i64>() && self.unproven.read().len() < MAX_UNPROVEN {
            self.unproven.write().insert(id);
        }
        Ok(false)
    }

    /// Returns an id that can't be compared, since the source has no schema that describes its records.
    pub(crate) fn first_unproven(&self) -> Option<SchemaId> {
        let proven = self.proven.read();
        self.unproven.read().iter().copied().find(|id| !proven.contains_key(id))
    }

    pub(crate) fn conflicts(&self) -> Result<Vec<Conflict>, String> {
        self.proven.read().iter().filter_map(|(id, schema)| self.conflict(*id, schema).transpose()).collect()
    }

    fn conflict(&self, id: SchemaId, schema: &Schema) -> Result<Option<Conflict>, String> {
        match self.destination.find_registered(id) {
            Ok(other) => Ok((!other.means_same(schema)).then_some(Conflict { id, is_missing: false })),
            Err(Miss::Unknown(_)) => Ok(Some(Conflict { id, is_missing: true })),
            Err(miss) => Err(format!("the schema {id} can't be compared with the destination's: {miss}")),
        }
    }

    /// Registers the schemas of values, and checks that the destination gives them back under their new ids. A registration
    /// that only validates gives the id 0 to those that the destination lacks.
    pub(crate) fn register(
        &self,
        registration: &Registration<'_>,
        conflicts: &[Conflict],
    ) -> Result<NewIds, String> {
        let ids: Vec<_> = conflicts.iter().map(|conflict| conflict.id).collect();
        let [old, new] = [&self.source, &self.destination].map(|side| subject(&side.topic, Part::Value));
        let mut new_ids = NewIds::default();
        for (id, number) in ids.iter().zip(registration.register(&ids, [&old, &new])?) {
            let is_guid = matches!(id.kind, IdKind::Guid | IdKind::GuidPrefix);
            let Some(number) = number else {
                new_ids.0.extend((!is_guid).then_some((*id, 0)));
                continue;
            };
            let number = u32::try_from(number).map_err(|_| format!("the new id {number} is too large"))?;
            // A GUID is a hash of its schema.
            let new_id = if is_guid { *id } else { SchemaId { number: number.into(), ..*id } };
            if self.conflict(new_id, &self.proven.read()[id])?.is_some() {
                return Err(format!(
                    "the schema {id} is registered, but the destination doesn't return it for the new id {new_id}"
                ));
            }
            new_ids.0.extend((new_id != *id).then_some((*id, number)));
        }
        Ok(new_ids)
    }
}

impl NewIds {
    pub(crate) const NONE: Self = Self(BTreeMap::new());

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&SchemaId, &u32)> {
        self.0.iter()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn change(&self, record: &Record<'_>) -> bool {
        !self.is_empty() && frame_of(record, Part::Value).is_some_and(|frame| self.0.contains_key(&frame.id))
    }

    /// Calls `take` with the record as the destination gets it.
    pub(crate) fn apply<T>(
        &self,
        record: &Record<'_>,
        take: impl FnOnce(&NewRecord<'_>) -> T,
    ) -> io::Result<T> {
        let mut value = record.value.map(<[u8]>::to_vec);
        let mut headers: Vec<_> =
            record.headers.iter().map(|header| (header.name, header.value.map(<[u8]>::to_vec))).collect();
        if let Some((Frame { id, layout, .. }, value)) = frame_of(record, Part::Value).zip(value.as_mut())
            && let Some(new) = self.0.get(&id)
        {
            replace_id(*new, id.kind, layout, value, &mut headers)
                .ok_or_else(|| io::Error::other(format!("the id {id} can't be rewritten")))?;
        }
        let headers: Vec<_> =
            headers.iter().map(|(name, value)| Header { name, value: value.as_deref() }).collect();
        Ok(take(&NewRecord {
            timestamp: record.timestamp,
            key: record.key,
            value: value.as_deref(),
            headers: &headers,
        }))
    }
}

fn frame_of<'a>(record: &Record<'a>, part: Part) -> Option<Frame<'a>> {
    let bytes = part.of(record)?;
    Frame::of_headers(part, bytes, record.headers.iter()).or_else(|| Frame::of_prefix(part, bytes))
}
