//! The schemas that the records of one topic have named, and the ids that have none.
//!
//! An answer never changes, since an open file keeps its bytes. So if `.jsonl` has gone without a schema during an outage, it
//! goes without it until the mount ends. Decoded files fail during the outage, and ask again afterwards.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::{Mutex, RwLock};

use crate::decode::field_use::Checked;
use crate::decode::ids::{IdKind, Part, SchemaId};
use crate::decode::notes::{Note, Notes};
use crate::decode::places::{Miss, Places, Question};
use crate::decode::reader_option::{ReaderSchema, Setting};
use crate::decode::rule::{Rule, Target, subject};
use crate::decode::schema::{Language, Schema};
use crate::decode::style::Style;
use crate::units::PartitionId;

/// After this many ids without a schema, no others are looked up: first the limit for improbable ids, then for probable ones. Binary
/// data that only looks like ids would cost a request and memory for each.
const MAX_MISSES: [usize; 2] = [8, 1000];
/// The number of ids that are looked up side by side.
const AT_ONCE: usize = 8;

/// The schemas of one topic. All its partitions share them.
#[derive(Debug, Default)]
pub(crate) struct TopicSchemas {
    pub(super) places: Arc<Places>,
    pub(super) topic: String,
    /// For the key and the value: the schema of payloads that name none.
    rules: [Option<Rule>; 2],
    pub(crate) style: Style,
    pub(super) reader: ReaderSchema,
    pub(super) checked_versions: Mutex<Checked>,
    /// Whether a schema of keys, and one of values, has an `Any`.
    has_any: [AtomicBool; 2],
    /// Whether the option `readable` changes the JSON of some schema.
    has_connect_types: AtomicBool,
    is_registry_topic_closed: AtomicBool,
    answers: RwLock<Answers>,
    /// Locked during look-ups, so that a thousand partitions ask for an id once.
    asking: Mutex<()>,
    pub(super) notes: Notes,
    /// The ids that records are known to name, by the stems of their files.
    pub(super) used: Mutex<BTreeMap<String, SchemaId>>,
    /// The last name of a key, the number of schemas at that time, and the result. A search asks again for each batch.
    pub(super) last_key_texts: Mutex<Option<(Vec<u8>, usize, KeyTexts)>>,
}

/// The texts of decoded keys, sorted.
pub(crate) type KeyTexts = Arc<[Box<[u8]>]>;

/// Says what happens if the place of a schema doesn't answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Need {
    /// The record is shown without its JSON.
    Optional,
    /// The read fails.
    Required,
}

#[derive(Debug, Clone)]
pub(super) enum Answer {
    Found(Arc<Schema>),
    /// There is no usable schema, for this reason.
    Missing(Arc<str>),
    /// The place didn't answer. Only [`Need::Optional`] gets this.
    Outage(Arc<str>),
    /// The id is beyond [`MAX_MISSES`].
    Skipped,
}

#[derive(Debug, Default)]
struct Answers {
    known: BTreeMap<SchemaId, Answer>,
    outages: BTreeMap<SchemaId, Answer>,
    /// The numbers of ids without a schema, by [`SchemaId::skipped`].
    misses: BTreeMap<SchemaId, usize>,
    /// The fingerprints of those ids.
    skipped: BTreeMap<SchemaId, u64>,
}

impl TopicSchemas {
    /// `rules` are the options `key_schema` and `value_schema`, which may be empty.
    pub(crate) fn new(places: Arc<Places>, topic: &str, rules: [&str; 2], style: Style) -> Self {
        let rules = Part::BOTH.map(|part| {
            let name = part.choose(rules);
            let of_topic = || {
                Some(Rule {
                    name: places.file_of_subject(&subject(topic, part))?.to_owned(),
                    target: Target::OfTopic,
                })
            };
            if name.is_empty() { of_topic() } else { Some(Rule::parse(topic, part, name)) }
        });
        Self { places, topic: topic.to_owned(), rules, style, ..Self::default() }
    }

    /// Sets the option `reader_schema`, which may be empty.
    pub(crate) fn with_reader(self, option: &str) -> Self {
        Self { reader: ReaderSchema::parse(&self.topic, option), ..self }
    }

    /// Says whether all readers of this topic may read the registry's topic. If not, its schemas must not be shown.
    pub(crate) fn allow_registry_topic(&self, is_allowed: bool) {
        self.is_registry_topic_closed.store(!is_allowed, Ordering::Relaxed);
    }

    pub(super) fn rule(&self, part: Part) -> Option<&Rule> {
        part.choose(self.rules.each_ref()).as_ref()
    }

    pub(crate) fn has_rule(&self, part: Part) -> bool {
        self.rule(part).is_some()
    }

    /// Whether a folder, a registry or its topic may have schemas.
    pub(crate) fn has_places(&self) -> bool {
        !self.places.is_empty()
    }

    pub(super) fn has_any(&self, part: Part) -> bool {
        part.choose(self.has_any.each_ref()).load(Ordering::Relaxed)
    }

    pub(crate) fn has_connect_types(&self) -> bool {
        self.has_connect_types.load(Ordering::Relaxed)
    }

    /// Returns why keys or values of a partition were not decoded.
    pub(crate) fn notes_of(&self, partition: PartitionId, parts: &[Part]) -> Vec<Note> {
        self.notes.of(partition, parts)
    }

    /// Returns a prepared schema.
    pub(super) fn found(&self, id: SchemaId, need: Need) -> Option<Arc<Schema>> {
        if let Answer::Found(schema) = self.answer(id, need)? { Some(schema) } else { None }
    }

    /// Returns the prepared schemas that keys or values have named.
    pub(super) fn found_for(&self, part: Part) -> Vec<Arc<Schema>> {
        let answers = self.answers.read();
        let of_part = answers.known.iter().filter(|(id, _)| id.part == part && id.kind != IdKind::TypeName);
        of_part
            .filter_map(
                |(_, answer)| if let Answer::Found(schema) = answer { Some(schema.clone()) } else { None },
            )
            .collect()
    }

    /// Returns `None` until the id is prepared.
    pub(super) fn answer(&self, id: SchemaId, need: Need) -> Option<Answer> {
        self.answers.read().get(id, need)
    }

    pub(super) fn fingerprint(&self, id: SchemaId, need: Need) -> Option<u64> {
        if id.kind == IdKind::Skipped {
            return self.answers.read().skipped.get(&id).copied();
        }
        self.answer(id, need)
            .map(|answer| if let Answer::Found(schema) = answer { schema.fingerprint } else { 0 })
    }

    /// Looks ids up, so that each has an answer.
    pub(super) fn prepare(
        &self,
        ids: impl Iterator<Item = SchemaId>,
        need: Need,
    ) -> Result<(), (SchemaId, Miss)> {
        let mut open = ids.filter(|id| self.fingerprint(*id, need).is_none()).peekable();
        while let Some(first) = open.peek().copied() {
            let wait = || Miss::before_waiting().map(|()| self.asking.lock()).map_err(|miss| (first, miss));
            let _turn = self.asking.try_lock().map_or_else(wait, Ok)?;
            // Another thread may have asked meanwhile.
            let some: Vec<_> =
                open.by_ref().take(AT_ONCE).filter(|id| self.fingerprint(*id, need).is_none()).collect();
            let found = self.find_all(&some);
            let kept: Vec<_> =
                some.into_iter().zip(found).map(|(id, found)| self.keep(id, found, need)).collect();
            kept.into_iter().collect::<Result<(), _>>()?;
        }
        Ok(())
    }

    fn find_all(&self, ids: &[SchemaId]) -> Vec<Result<Arc<Schema>, Miss>> {
        if ids.len() == 1 || self.places.registry.is_none() || !Miss::may_wait() {
            return ids.iter().map(|id| self.find_shown(*id)).collect();
        }
        std::thread::scope(|scope| {
            let start = |id: &SchemaId| {
                let id = *id;
                (id, std::thread::Builder::new().spawn_scoped(scope, move || self.find_shown(id)))
            };
            let threads: Vec<_> = ids.iter().map(start).collect();
            let join = |(id, thread): (_, std::io::Result<std::thread::ScopedJoinHandle<'_, _>>)| {
                thread.ok().and_then(|thread| thread.join().ok()).unwrap_or_else(|| self.find_shown(id))
            };
            threads.into_iter().map(join).collect()
        })
    }

    /// Like [`Self::find`], with the option `reader_schema`.
    fn find_shown(&self, id: SchemaId) -> Result<Arc<Schema>, Miss> {
        let writer = self.find(id)?;
        if self.resolves(id.part) && id.kind != IdKind::TypeName {
            self.resolved(id, &writer)
        } else {
            Ok(writer)
        }
    }

    /// The subject tells the context of the id.
    pub(super) fn find_of_subject(&self, id: SchemaId, subject: &str) -> Result<Arc<Schema>, Miss> {
        self.ask(id, |question| self.places.find(Question { subject, ..question }))
    }

    /// Asks the places. If only a folder has schemas, the topic's own file stands in for all ids that have none.
    pub(super) fn find(&self, id: SchemaId) -> Result<Arc<Schema>, Miss> {
        let rule = self.rule(id.part);
        match id.kind {
            IdKind::Rule | IdKind::Skipped => rule
                .filter(|_| id.kind == IdKind::Rule)
                .map_or(Err(Miss::Unknown(String::new())), |rule| self.find_rule(id.part, rule)),
            // The envelope can be shown without it.
            IdKind::TypeName => {
                self.ask(id, |question| self.places.find(question)).map_err(|miss| match miss {
                    Miss::Failed(cause) => Miss::Unknown(cause),
                    other => other,
                })
            }
            _ => {
                let may_stand_in = id.is_probable()
                    && id.kind != IdKind::Fingerprint
                    && (id.kind == IdKind::Glue || !self.places.know_ids());
                let stand_in = rule.filter(|rule| may_stand_in && !rule.is_subject());
                match (self.ask(id, |question| self.places.find(question)), stand_in) {
                    (Err(Miss::Unknown(_)), Some(rule)) => self.find_rule(id.part, rule),
                    (found, _) => found,
                }
            }
        }
    }

    /// Asks only a registry and its topic, as the topic's consumers do.
    pub(super) fn find_registered(&self, id: SchemaId) -> Result<Arc<Schema>, Miss> {
        self.ask(id, |question| self.places.find_registered(question))
    }

    /// Only an option may name a path. A line of input may come from somebody who must not read the file.
    fn is_option(&self, rule: &Rule) -> bool {
        self.rules.iter().flatten().any(|own| own == rule)
            || matches!(&self.reader.setting, Setting::OfValues(own) if own == rule)
    }

    pub(super) fn find_rule(&self, part: Part, rule: &Rule) -> Result<Arc<Schema>, Miss> {
        let id = match &rule.target {
            Target::Id(id) => *id,
            Target::Subject(subject) => self.latest(part, subject, IdKind::Registry)?,
            Target::InFolder if rule.is_path() && self.is_option(rule) => {
                return self.places.find_file(&rule.name);
            }
            Target::InFolder => return self.places.find_in_folder(|folder| folder.named(&rule.name)),
            Target::OfTopic => {
                return self.places.find_in_folder(|folder| folder.with_stem(&subject(&self.topic, part)));
            }
        };
        self.ask(id, |question| self.places.find(question))
    }

    /// Returns the usable versions of the topic's subject, or the schemas that its rule names. The oldest comes first.
    /// With the option `reader_schema`, only that one counts.
    pub(super) fn versions(&self, part: Part) -> Result<Vec<Arc<Schema>>, Miss> {
        if self.resolves(part) {
            let reader = self.reader_of_topic(part)?;
            if reader.as_ref().is_none_or(|reader| reader.language != Language::Json) {
                return Ok(Vec::from_iter(reader));
            }
        }
        let subject = match self.rule(part) {
            Some(Rule { target: Target::Subject(subject), .. }) => subject.clone(),
            Some(rule) => return self.find_rule(part, rule).map(|schema| vec![schema]),
            None => subject(&self.topic, part),
        };
        let id = SchemaId { part, kind: IdKind::Registry, number: 0 };
        self.ask(id, |question| self.places.versions(Question { subject: &subject, ..question }))
    }

    /// Returns the id of the newest version of a subject: of this kind if the registry has such ids, or else as Confluent's.
    pub(super) fn latest(&self, part: Part, subject: &str, kind: IdKind) -> Result<SchemaId, Miss> {
        self.ask(SchemaId { part, kind, number: 0 }, |question| {
            self.places.latest(Question { subject, ..question })
        })
    }

    fn ask<T>(&self, id: SchemaId, ask: impl FnOnce(Question<'_>) -> T) -> T {
        let may_read_topic = !self.is_registry_topic_closed.load(Ordering::Relaxed);
        ask(Question { id, subject: &subject(&self.topic, id.part), may_read_topic })
    }

    fn keep(
        &self,
        id: SchemaId,
        found: Result<Arc<Schema>, Miss>,
        need: Need,
    ) -> Result<(), (SchemaId, Miss)> {
        if let Ok(schema) = &found {
            self.note_used(id);
            id.part.choose(self.has_any.each_ref()).fetch_or(schema.has_any, Ordering::Relaxed);
            self.has_connect_types.fetch_or(schema.has_connect_types, Ordering::Relaxed);
        }
        let answers = &mut *self.answers.write();
        if id.kind == IdKind::Skipped {
            // Another mount may find schemas for the skipped ids, so it must not use our measurements. Without places it finds none.
            let is_final =
                self.places.is_empty() && !answers.known.values().any(|one| matches!(one, Answer::Found(_)));
            answers.misses.extend(is_final.then_some((id, usize::MAX)));
            answers.skipped.insert(id, if is_final { 0 } else { RandomState::new().hash_one(id) });
            return Ok(());
        }
        let (table, answer) = match found {
            // An earlier id of the same round has reached the limit, so readers have been told that this one is skipped.
            _ if answers.get(id, need).is_some() => return Ok(()),
            Ok(schema) => (&mut answers.known, Answer::Found(schema)),
            Err(Miss::Unknown(cause) | Miss::Unusable(cause)) => {
                (&mut answers.known, Answer::Missing(cause.into()))
            }
            Err(Miss::Failed(cause)) if need == Need::Optional => {
                (&mut answers.outages, Answer::Outage(cause.into()))
            }
            Err(miss) => return Err((id, miss)),
        };
        if !matches!(answer, Answer::Found(_)) {
            *answers.misses.entry(id.skipped()).or_default() += 1;
        }
        table.insert(id, answer);
        Ok(())
    }

    pub(super) fn note_used(&self, id: SchemaId) {
        let stem = if id.kind == IdKind::Rule { subject(&self.topic, id.part) } else { id.stem() };
        self.used.lock().entry(stem).or_insert(id);
    }

    /// Adds an id to those that a batch needs.
    pub(super) fn add_needed(&self, id: SchemaId, need: Need, ids: &mut BTreeSet<SchemaId>) {
        if !ids.contains(&id) {
            ids.insert(if matches!(self.answer(id, need), Some(Answer::Skipped)) {
                id.skipped()
            } else {
                id
            });
        }
    }
}

impl Answers {
    fn get(&self, id: SchemaId, need: Need) -> Option<Answer> {
        let outage = self.outages.get(&id);
        let is_skipped = || {
            let misses = self.misses.get(&id.skipped()).copied().unwrap_or(0);
            outage.is_none() && id.kind != IdKind::Rule && misses >= MAX_MISSES[usize::from(id.is_probable())]
        };
        let answer = outage.filter(|_| need == Need::Optional).or_else(|| self.known.get(&id));
        answer.cloned().or_else(|| is_skipped().then_some(Answer::Skipped))
    }
}
