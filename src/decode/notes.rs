//! The reasons why keys and values of a topic are not decoded: one note for each cause and partition.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::RwLock;

use crate::decode::fault::Fault;
use crate::decode::ids::{Part, SchemaId};
use crate::units::printable::Printable;
use crate::units::{Offset, PartitionId};

/// The most causes of a topic. One more note says that there are others.
const MAX_CAUSES: usize = 100;
const MAX_EVENTS: usize = 100_000;
const MORE: &str = "other keys or values are shown as stored for other reasons";

/// Identifies a cause without its text, since it is looked up for each record that isn't decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Event {
    NoSchema(SchemaId),
    Outage(SchemaId),
    FailedRead(SchemaId),
    Fault(SchemaId, Fault),
    UnknownFields(SchemaId),
    AmbiguousValue(SchemaId),
    UnknownType(SchemaId),
    Window(SchemaId),
    Unresolved(SchemaId),
    /// The schema is used, but may be the wrong one.
    Doubt(SchemaId),
}

impl Event {
    pub(super) const fn id(self) -> SchemaId {
        let (Self::NoSchema(id)
        | Self::Outage(id)
        | Self::FailedRead(id)
        | Self::Fault(id, _)
        | Self::UnknownFields(id)
        | Self::AmbiguousValue(id)
        | Self::UnknownType(id)
        | Self::Window(id)
        | Self::Unresolved(id)
        | Self::Doubt(id)) = self;
        id
    }

    const fn effect(self) -> Effect {
        match self {
            Self::Window(_) | Self::AmbiguousValue(_) => Effect::Hint,
            Self::UnknownType(_) | Self::Doubt(_) => Effect::Doubt,
            Self::NoSchema(_) | Self::Fault(..) | Self::UnknownFields(_) => Effect::Undecoded,
            Self::Unresolved(_) => Effect::Unresolved,
            Self::Outage(_) | Self::FailedRead(_) => Effect::Outage,
        }
    }
}

/// What a note means for a search, from the least to the most.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(crate) enum Effect {
    /// Nothing, since a search reads these records anyway.
    #[default]
    Hint,
    /// All text is searched, but the user should know the cause.
    Doubt,
    /// The records may have no schema at all.
    Undecoded,
    /// The records are shown in their own schema, although the option `reader_schema` names another.
    Unresolved,
    /// The place of the schemas has not answered.
    Outage,
}

/// Whether a cause goes to the log too.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Volume {
    Quiet,
    Warning,
}

/// A reason why keys or values of a partition are not decoded.
#[derive(Debug)]
pub(crate) struct Note {
    /// The first such record.
    pub(crate) offset: Option<Offset>,
    pub(crate) cause: String,
    pub(crate) effect: Effect,
}

#[derive(Debug, Default)]
pub(super) struct Notes(RwLock<Noted>);

#[derive(Debug, Default)]
struct Noted {
    events: BTreeSet<(PartitionId, Event, bool)>,
    causes: BTreeMap<String, Cause>,
}

#[derive(Debug, Default)]
struct Cause {
    /// The first record that was met in each partition.
    records: BTreeMap<PartitionId, Option<Offset>>,
    /// Whether it concerns keys, values or both.
    parts: BTreeSet<Part>,
    effect: Effect,
    is_logged: bool,
}

impl Notes {
    pub(super) fn add(
        &self,
        (topic, partition, offset): (&str, PartitionId, Option<Offset>),
        event: Event,
        volume: Volume,
        text: impl FnOnce() -> String,
    ) {
        let key = (partition, event, volume == Volume::Warning);
        if self.0.read().events.contains(&key) {
            return;
        }
        let (text, Noted { events, causes }) = (text(), &mut *self.0.write());
        if events.len() < MAX_EVENTS {
            events.insert(key);
        }
        let text =
            if causes.len() < MAX_CAUSES || causes.contains_key(&text) { text } else { MORE.to_owned() };
        let cause = causes.entry(text.clone()).or_default();
        cause.parts.insert(event.id().part);
        cause.effect = cause.effect.max(event.effect());
        cause.records.entry(partition).or_insert(offset);
        if volume == Volume::Warning && !std::mem::replace(&mut cause.is_logged, true) {
            let at = offset.map(|offset| format!(", offset {offset}")).unwrap_or_default();
            tracing::warn!("{topic}/{partition}{at}: {}", Printable(&text));
        }
    }

    pub(super) fn of(&self, partition: PartitionId, parts: &[Part]) -> Vec<Note> {
        let causes = &self.0.read().causes;
        causes
            .iter()
            .filter(|(_, cause)| parts.iter().any(|part| cause.parts.contains(part)))
            .filter_map(|(text, cause)| {
                Some(Note {
                    offset: *cause.records.get(&partition)?,
                    cause: text.clone(),
                    effect: cause.effect,
                })
            })
            .collect()
    }
}
