//! The topic in which Confluent's registry, Karapace and Redpanda keep their schemas.
//!
//! Old records need deleted schemas too, so the index has each version that is still in the log. It has only their offsets, and a
//! schema is read again when a record needs it.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::sync::Arc;

use parking_lot::Mutex;
use serde_json::Value;

use crate::catalog::Tree;
use crate::decode::ids::{IdKind, SchemaId};
use crate::decode::json::parse_uuid;
use crate::decode::places::Question;
use crate::decode::places::content::numbers_of;
use crate::decode::places::history::{Change, History, State, valid_for};
use crate::decode::places::miss::{Miss, Outage};
use crate::decode::places::version::{Version, choose, split_context};
use crate::decode::schema::Definition;
use crate::format::batch::{Batch, Decoder};
use crate::format::record::Record;
use crate::log::LogError;
use crate::log::batches::scan::Step;
use crate::log::partition::Partition;
use crate::storage::files::memory;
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
    history: History,
    /// The offsets of all schemas.
    offsets: Vec<Offset>,
    /// For types and for fingerprints: how many of `offsets` were read for them, and the newest schema for each number.
    by_content: BTreeMap<IdKind, (usize, BTreeMap<u128, Offset>)>,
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
        let partition = self.open(question)?;
        self.outage.guard(|| {
            let mut index = self.index.lock();
            // The registry may have written the schema a moment ago, or compaction may have moved it.
            self.look_up(&mut index, &partition, question).or_else(|_| {
                index.read_on(&partition).map_err(|error| miss_of(&error))?;
                self.look_up(&mut index, &partition, question)
            })
        })
    }

    /// Returns the id of the newest version of the question's subject.
    pub(super) fn latest(&self, question: Question<'_>) -> Result<SchemaId, Miss> {
        let partition = self.open(question)?;
        self.outage.guard(|| {
            let mut index = self.index.lock();
            index.read_on(&partition).map_err(|error| miss_of(&error))?;
            if index.has_unreadable {
                return Err(Miss::Unusable(format!(
                    "a part of {} can't be read, and may have a newer version; pass a schema id instead",
                    self.name
                )));
            }
            let id = index.history.latest(&normal(question.subject)).ok_or_else(|| self.unknown(&index))?;
            Ok(SchemaId { kind: IdKind::Registry, number: id.into(), ..question.id })
        })
    }

    /// Returns the versions of the question's subject that can be resolved, also the deleted ones.
    pub(super) fn definitions_of(&self, question: Question<'_>) -> Result<Vec<Definition>, Miss> {
        let partition = self.open(question)?;
        let mut index = self.index.lock();
        index.read_on(&partition).map_err(|error| miss_of(&error))?;
        let subject = normal(question.subject);
        let offsets = index.by_id.values().filter_map(|subjects| subjects.get(&subject));
        let versions = offsets.filter_map(|offset| self.version(&index, &partition, Some(*offset)).ok());
        Ok(versions.filter_map(|version| self.definition(&index, &partition, version).ok()).collect())
    }

    /// Returns all versions that the log has, also the deleted ones.
    pub(super) fn versions(&self) -> Result<Vec<Version>, Miss> {
        let Some(partition) = self.partition.lock().clone() else { return Ok(Vec::new()) };
        let mut index = self.index.lock();
        index.read_on(&partition).map_err(|error| miss_of(&error))?;
        let with_last_state = |offset: &Offset| {
            let (version, _) = self.version(&index, &partition, Some(*offset))?;
            let deleted =
                index.registrations(&version, *offset).last().map(|last| last.state != State::Registered);
            Ok(Version { deleted, ..version })
        };
        index.offsets.iter().map(with_last_state).collect()
    }

    fn open(&self, question: Question<'_>) -> Result<Arc<Partition>, Miss> {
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
        Ok(partition)
    }

    fn look_up(
        &self,
        index: &mut Index,
        partition: &Arc<Partition>,
        question: Question<'_>,
    ) -> Result<Definition, Miss> {
        if !index.of.as_ref().is_some_and(|(read, _)| Arc::ptr_eq(read, partition)) {
            return Err(self.unknown(index));
        }
        let SchemaId { kind, number, .. } = question.id;
        let offset = match kind {
            IdKind::Guid | IdKind::GuidPrefix => index.by_guid.get(&number).copied(),
            IdKind::TypeName | IdKind::Fingerprint => {
                self.by_content(index, partition, kind)?.get(&number).copied()
            }
            _ => index.by_id.get(&number).map(|subjects| choose(subjects, question.subject)).transpose()?,
        };
        self.definition(index, partition, self.version(index, partition, offset)?)
    }

    fn version(
        &self,
        index: &Index,
        partition: &Partition,
        offset: Option<Offset>,
    ) -> Result<(Version, Offset), Miss> {
        let found = offset
            .map(|offset| version_at(partition, offset))
            .transpose()
            .map_err(|error| miss_of(&error))?;
        found.flatten().zip(offset).ok_or_else(|| self.unknown(index))
    }

    /// Resolves the references of a schema as they were when it was registered.
    fn definition(
        &self,
        index: &Index,
        partition: &Partition,
        (version, offset): (Version, Offset),
    ) -> Result<Definition, Miss> {
        let resolve = |registered: Change| {
            version.clone().resolve(registered, |subject, number, referrer| {
                let (found, offset) = self.version(
                    index,
                    partition,
                    valid_for(index.history.of(&normal(subject), number), referrer),
                )?;
                let registrations = index.registrations(&found, offset);
                let before =
                    registrations.iter().rfind(|change| change.offset <= offset).or(registrations.first());
                Ok((found, before.copied().unwrap_or(referrer)))
            })
        };
        let mut all = index.registrations(&version, offset).into_iter().map(resolve);
        let first = all.next().unwrap_or_else(|| Err(self.unknown(index)))?;
        match all.flatten().any(|later| later.references != first.references) {
            true => Err(Miss::Unusable(
                "it was registered again after a reference had changed, so its id has two meanings".into(),
            )),
            false => Ok(first),
        }
    }

    fn by_content<'a>(
        &self,
        index: &'a mut Index,
        partition: &Partition,
        kind: IdKind,
    ) -> Result<&'a BTreeMap<u128, Offset>, Miss> {
        let done = index.by_content.get(&kind).map_or(0, |(done, _)| *done);
        let mut added = Vec::new();
        for offset in &index.offsets[done..] {
            let Some(version) = version_at(partition, *offset).map_err(|error| miss_of(&error))? else {
                continue;
            };
            let numbers =
                numbers_of(kind, &version, || self.definition(index, partition, (version.clone(), *offset)));
            added.extend(numbers.into_iter().map(|number| (number, *offset)));
        }
        let (done, all) = index.by_content.entry(kind).or_default();
        *done = index.offsets.len();
        all.extend(added);
        Ok(all)
    }

    fn unknown(&self, index: &Index) -> Miss {
        let doubt = if index.has_unreadable { ", or in a part of it that can't be read" } else { "" };
        Miss::Unknown(format!("it is not in {}{doubt}", self.name))
    }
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
    let key: Value = serde_json::from_slice(record.key?).ok()?;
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
        let Some(record) = record else { return self.has_unreadable = true };
        let offset = record.offset;
        let found = match version_in(&record) {
            Some(Ok(found)) => found,
            Some(Err(_)) => return self.has_unreadable = true,
            None => return self.add_deletion(&record).unwrap_or_default(),
        };
        let subject = normal(found.subject.as_deref().unwrap_or_default());
        self.by_guid
            .insert(found.guid.as_deref().and_then(parse_uuid).unwrap_or_else(|| found.hash()), offset);
        if let Some(id) = found.id {
            self.by_id.entry(id.into()).or_default().insert(subject.clone(), offset);
        }
        self.offsets.push(offset);
        let state = if found.deleted == Some(true) { State::Hidden } else { State::Registered };
        found
            .version
            .inspect(|version| self.history.add(subject, *version, Change { offset, id: found.id, state }));
    }

    fn add_deletion(&mut self, record: &Record<'_>) -> Option<()> {
        let key: Value = serde_json::from_slice(record.key?).ok()?;
        let subject = normal(key["subject"].as_str()?);
        let version_of = |json: &Value| i32::try_from(json["version"].as_i64()?).ok();
        match (key["keytype"].as_str()?, record.value) {
            ("SCHEMA", None) => self.history.add(
                subject,
                version_of(&key)?,
                Change { offset: record.offset, id: None, state: State::Deleted },
            ),
            ("DELETE_SUBJECT", Some(value)) => {
                self.history.hide_up_to(&subject, version_of(&serde_json::from_slice(value).ok()?)?);
            }
            _ => {}
        }
        Some(())
    }

    /// Returns the records that have registered a schema under its subject and version, each with the version's last state.
    fn registrations(&self, version: &Version, offset: Offset) -> Vec<Change> {
        let changes = version
            .subject
            .as_deref()
            .zip(version.version)
            .map(|(subject, number)| self.history.of(&normal(subject), number));
        let changes = changes.unwrap_or_default();
        let state =
            changes.last().filter(|last| last.id == version.id).map_or(State::Deleted, |last| last.state);
        // Compaction may have left only the record that hides it.
        let mut own = changes
            .iter()
            .filter(|change| change.id == version.id && change.state != State::Deleted)
            .peekable();
        let first = own.peek().map_or(offset, |first| first.offset);
        let again =
            own.skip(1).filter(|change| change.state == State::Registered).map(|change| change.offset);
        let state = if changes.is_empty() { State::Registered } else { state };
        [first].into_iter().chain(again).map(|offset| Change { offset, id: version.id, state }).collect()
    }
}
