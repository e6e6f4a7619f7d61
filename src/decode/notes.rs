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
    /// Whether the place of the schemas has not answered. Otherwise the records may have no schema at all.
    pub(crate) is_outage: bool,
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
    is_outage: bool,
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
        let (Event::NoSchema(id)
        | Event::Outage(id)
        | Event::FailedRead(id)
        | Event::Fault(id, _)
        | Event::UnknownFields(id)) = event;
        cause.parts.insert(id.part);
        cause.is_outage |= matches!(event, Event::Outage(_) | Event::FailedRead(_));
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
                    is_outage: cause.is_outage,
                })
            })
            .collect()
    }
}
