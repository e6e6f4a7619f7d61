//! The topic in which Confluent's registry, Karapace and Redpanda keep their schemas.
//!
//! Old records need deleted schemas too, so the index has each version that is still in the log. It has only their offsets, and a
//! schema is read again when a record needs it.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::decode::ids::IdKind;
use crate::decode::json::parse_uuid;
use crate::decode::places::Question;
use crate::decode::places::miss::{Miss, Outage};
use crate::decode::places::version::{Version, split_context};
use crate::decode::schema::Definition;
use crate::format::batch::{Batch, Decoder};
use crate::format::record::Record;
use crate::log::LogError;
use crate::log::batches::scan::Step;
use crate::log::catalog::Tree;
use crate::log::files::memory;
use crate::log::partition::Partition;
use crate::units::Offset;

/// A listing reads a local topic of at most this size.
const CHEAP_BYTES: u64 = 1024 * 1024;

#[derive(Debug, Default)]
pub(crate) struct SchemasTopic {
    name: String,
    /// The topic's only partition, as of the last listing of the source.
    partition: Mutex<Option<Arc<Partition>>>,
    index: Mutex<Index>,
    outage: Outage,
}

#[derive(Debug, Default)]
struct Index {
    /// The partition that was read, and its generation then.
    of: Option<(Arc<Partition>, u64)>,
    /// The offset at which reading continues.
    next: i64,
    by_id: BTreeMap<u128, BTreeMap<Box<str>, Offset>>,
    by_guid: BTreeMap<u128, Offset>,
    by_version: BTreeMap<(Box<str>, i32), Offset>,
    /// Whether schemas may be missing from the index.
    has_unreadable: bool,
}

impl SchemasTopic {
    pub(crate) fn new(name: &str) -> Self {
        Self { name: name.to_owned(), ..Self::default() }
    }

    /// Takes the topic from a new listing of the source. It may appear at any time.
    pub(crate) fn notice(&self, tree: &Tree) {
        *self.partition.lock() = tree.numbered(&self.name).next().cloned();
    }

    pub(super) fn exists(&self) -> bool {
        self.partition.lock().is_some()
    }

    pub(super) fn find(&self, question: Question<'_>) -> Result<Definition, Miss> {
        let partition = self.partition.lock().clone().filter(|_| question.may_read_topic);
        let closed = || Miss::Unknown(format!("not all readers of the topic may read {}", self.name));
        let partition = partition.ok_or_else(closed)?;
        let is_small = || {
            partition
                .segments()
                .is_ok_and(|all| all.iter().map(|one| one.len_now()).sum::<u64>() <= CHEAP_BYTES)
        };
        if !Miss::may_wait() && (partition.read_cost().is_far() || !is_small()) {
            Miss::before_waiting()?;
        }
        self.outage.guard(|| {
            let mut index = self.index.lock();
            // The registry may have written the schema a moment ago, or compaction may have moved it.
            self.look_up(&index, &partition, question).or_else(|_| {
                index.read_on(&partition).map_err(|error| miss_of(&error))?;
                self.look_up(&index, &partition, question)
            })
        })
    }

    fn look_up(
        &self,
        index: &Index,
        partition: &Arc<Partition>,
        question: Question<'_>,
    ) -> Result<Definition, Miss> {
        let get = |offset: Option<Offset>| {
            let is_current = index.of.as_ref().is_some_and(|(read, _)| Arc::ptr_eq(read, partition));
            let found = offset.filter(|_| is_current).map(|offset| version_at(partition, offset)).transpose();
            found.map_err(|error| miss_of(&error))?.flatten().ok_or_else(|| {
                let doubt = if index.has_unreadable { ", or in a part of it that can't be read" } else { "" };
                Miss::Unknown(format!("it is not in {}{doubt}", self.name))
            })
        };
        let offset = match question.id.kind {
            IdKind::Guid | IdKind::GuidPrefix => index.by_guid.get(&question.id.number).copied(),
            _ => index
                .by_id
                .get(&question.id.number)
                .map(|subjects| choose(subjects, question.subject))
                .transpose()?,
        };
        get(offset)?
            .resolve(|subject, version| get(index.by_version.get(&(normal(subject), version)).copied()))
    }
}

/// Ids are unique only within a context. Like the registry, this prefers the topic's own subject, and then the default context.
fn choose(subjects: &BTreeMap<Box<str>, Offset>, wanted: &str) -> Result<Offset, Miss> {
    let rank = |subject: &str| {
        let (context, name) = split_context(subject);
        (name == wanted, context.is_empty())
    };
    let best = subjects.keys().map(|subject| rank(subject)).max();
    let candidates = || subjects.iter().filter(|(subject, _)| Some(rank(subject)) == best);
    let contexts: BTreeSet<_> = candidates().map(|(subject, _)| split_context(subject).0).collect();
    let newest = candidates().map(|(_, offset)| *offset).max().filter(|_| contexts.len() == 1);
    newest.ok_or_else(|| {
        Miss::Unusable(format!("several contexts have this id: {}", Vec::from_iter(contexts).join(" ")))
    })
}

fn normal(subject: &str) -> Box<str> {
    <[&str; 2]>::from(split_context(subject)).concat().into()
}

/// A user without the right to read the topic has no schemas from it. Asking again wouldn't change that.
fn miss_of(error: &LogError) -> Miss {
    match error {
        LogError::Io { source, .. } if source.kind() == ErrorKind::PermissionDenied => {
            Miss::Unknown(error.to_string())
        }
        _ => Miss::Failed(error.to_string()),
    }
}

fn version_at(partition: &Partition, offset: Offset) -> Result<Option<Version>, LogError> {
    let Some(found) = partition.find_among(&partition.segments()?, offset)? else { return Ok(None) };
    let (batch, mut decoder) = (Batch { bytes: &found.bytes, header: found.header }, Decoder::default());
    let records =
        batch.readable_records(&mut decoder, &found.segment.limits()).into_iter().flatten().flatten();
    let version = records
        .into_iter()
        .find(|record| record.offset == offset)
        .and_then(|record| version_in(&record)?.ok());
    memory::check(&mut decoder).map(|()| version).map_err(|error| found.segment.error(error))
}

/// Returns `None` for tombstones, and for records about other things than schemas.
fn version_in(record: &Record<'_>) -> Option<serde_json::Result<Version>> {
    let key: serde_json::Value = serde_json::from_slice(record.key?).ok()?;
    record.value.filter(|_| key["keytype"] == "SCHEMA").map(serde_json::from_slice)
}

impl Index {
    /// Adds the records that are new.
    fn read_on(&mut self, partition: &Arc<Partition>) -> Result<(), LogError> {
        partition.renew_end()?;
        let (listed, generation) = (partition.segments()?, partition.generation());
        if !self.of.as_ref().is_some_and(|(read, then)| Arc::ptr_eq(read, partition) && *then == generation) {
            *self = Self { of: Some((partition.clone(), generation)), ..Self::default() };
        }
        let mut decoder = Decoder::default();
        for segment in partition.segments_in(listed, Offset(self.next)..Offset(i64::MAX))? {
            let segment = segment?;
            let mut scanner = segment.scan_near(Offset(self.next).max(segment.min_offset()))?;
            loop {
                match scanner.step().map_err(|error| segment.error(error))? {
                    Step::Batch { batch, .. } if batch.header.last_offset.0 < self.next => {}
                    Step::Batch { batch, .. } => {
                        let records = batch.readable_records(&mut decoder, &segment.limits());
                        self.has_unreadable |= records.is_err();
                        records.into_iter().flatten().for_each(|record| self.add(record.ok()));
                        memory::check(&mut decoder).map_err(|error| segment.error(error))?;
                        self.next = batch.header.last_offset.next().0;
                    }
                    Step::Damage(_) => self.has_unreadable = true,
                    Step::End(_) => break,
                }
            }
        }
        Ok(())
    }

    fn add(&mut self, record: Option<Record<'_>>) {
        let (found, offset) = match record.map(|record| (version_in(&record), record.offset)) {
            Some((Some(Ok(found)), offset)) => (found, offset),
            Some((None, _)) => return,
            _ => return self.has_unreadable = true,
        };
        let subject = normal(found.subject.as_deref().unwrap_or_default());
        self.by_guid
            .insert(found.guid.as_deref().and_then(parse_uuid).unwrap_or_else(|| found.hash()), offset);
        if let Some(id) = found.id {
            self.by_id.entry(id.into()).or_default().insert(subject.clone(), offset);
        }
        self.by_version.extend(found.version.map(|version| ((subject, version), offset)));
    }
}
