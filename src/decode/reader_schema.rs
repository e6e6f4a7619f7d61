//! The option `reader_schema`: chooses the schema in which all versions of a topic's records are shown.
//!
//! A process keeps the first answer about a subject's newest version, since an open file keeps its bytes.

use std::sync::Arc;

use crate::decode::answers::TopicSchemas;
use crate::decode::ids::{IdKind, Part, SchemaId};
use crate::decode::places::Miss;
use crate::decode::reader_option::{LatestIds, Setting};
use crate::decode::rule::{Rule, Target, subject};
use crate::decode::schema::{Language, Schema};

/// A reader's schema, and a reason why it may not be the wanted one.
struct Candidate {
    schema: Arc<Schema>,
    /// `None` unless it is the newest version of a subject.
    id: Option<u64>,
    doubt: Option<String>,
}

impl TopicSchemas {
    /// Whether the option names a schema for this part.
    pub(super) const fn resolves(&self, part: Part) -> bool {
        matches!((&self.reader.setting, part), (Setting::Latest, _) | (Setting::OfValues(_), Part::Value))
    }

    /// Whether the user has said in which schema this part is shown.
    pub(super) const fn has_chosen_reader(&self, part: Part) -> bool {
        self.resolves(part) || matches!(self.reader.setting, Setting::AsWritten)
    }

    /// Returns the ids that other processes need to show the records as this one does. This may wait for a registry.
    pub(crate) fn latest_ids(&self) -> Result<LatestIds, String> {
        if !self.resolves(Part::Value) {
            return Ok(LatestIds::new());
        }
        for part in Part::BOTH.into_iter().filter(|part| self.resolves(*part)) {
            self.reader_of_topic(part).map_err(|miss| format!("{}: reader_schema: {miss}", self.topic))?;
        }
        Ok(self.reader.latest.lock().ids.clone())
    }

    /// Takes the result of [`Self::latest_ids`] of another process. Call it before any record is decoded.
    pub(crate) fn adopt_latest_ids(&self, ids: &LatestIds) {
        let mut latest = self.reader.latest.lock();
        latest.is_shared = true;
        latest.ids.extend(ids.clone());
    }

    /// Returns a schema that shows the values of `writer` in the option's schema, or else in the newest version.
    ///
    /// If there is no such schema, the result reports that for each value. Fails only if a place doesn't answer.
    pub(super) fn resolved(&self, id: SchemaId, writer: &Arc<Schema>) -> Result<Arc<Schema>, Miss> {
        if writer.language == Language::Json {
            return Ok(writer.clone());
        }
        match self.try_subjects(id, writer) {
            Err(Miss::Unknown(cause) | Miss::Unusable(cause)) => {
                writer.read_as(Err(cause), None).map_err(Miss::Unusable)
            }
            other => other,
        }
    }

    /// Returns the reader's schema, as far as it doesn't depend on a record's type.
    pub(super) fn reader_of_topic(&self, part: Part) -> Result<Option<Arc<Schema>>, Miss> {
        Ok(self.candidate_of_topic(part, None)?.map(|candidate| candidate.schema))
    }

    /// Tries the subjects of Confluent's three strategies: `TOPIC-value`, `TOPIC-TYPE` and `TYPE`.
    fn try_subjects(&self, id: SchemaId, writer: &Arc<Schema>) -> Result<Arc<Schema>, Miss> {
        let part = id.part;
        let names = if self.rule_of_reader(part).is_some() { Vec::new() } else { writer.outer_type_names() };
        // Each message of a Protobuf file may have a subject. The highest id is the newest form of that file.
        let of_types = [format!("{}-", self.topic), String::new()].into_iter().map(|prefix| {
            let all = names.iter().map(|name| self.newest(part, &format!("{prefix}{name}"), Some(writer)));
            Ok(all
                .collect::<Result<Vec<_>, Miss>>()?
                .into_iter()
                .flatten()
                .max_by_key(|candidate| candidate.id))
        });
        let mut unfitting = None;
        for candidate in std::iter::once(self.candidate_of_topic(part, Some(writer))).chain(of_types) {
            let Some(Candidate { schema, id: newest, doubt }) = candidate? else { continue };
            if schema.fingerprint == writer.fingerprint && doubt.is_none() {
                return Ok(writer.clone());
            }
            // The writer's version may be deleted, or in another subject.
            let older =
                newest.filter(|newest| id.kind == IdKind::Registry && u128::from(*newest) < id.number);
            let doubt = doubt.or(older.map(|older| {
                format!("reader_schema is the schema {older}, which is older and may lack some fields")
            }));
            let resolved = writer.read_as(Ok(schema), doubt).map_err(Miss::Unusable)?;
            if resolved.may_resolve() {
                return Ok(resolved);
            }
            unfitting.get_or_insert(resolved);
        }
        unfitting.ok_or_else(|| {
            Miss::Unknown(format!(
                "the subject {} was not found; reader_schema also takes subject:NAME, an id or a file",
                subject(&self.topic, part)
            ))
        })
    }

    fn rule_of_reader(&self, part: Part) -> Option<&Rule> {
        match &self.reader.setting {
            Setting::OfValues(rule) if part == Part::Value => Some(rule),
            _ => self.rule(part).filter(|rule| rule.is_subject()),
        }
    }

    /// Without a subject, the schema that `value_schema` or the topic's file names is the newest.
    fn candidate_of_topic(&self, part: Part, writer: Option<&Schema>) -> Result<Option<Candidate>, Miss> {
        let named =
            |rule| self.find_rule(part, rule).map(|schema| Candidate { schema, id: None, doubt: None });
        match self.rule_of_reader(part) {
            Some(Rule { target: Target::Subject(subject), .. }) => {
                let unknown = || Miss::Unknown(format!("the subject {subject} was not found"));
                self.newest(part, subject, writer)?.ok_or_else(unknown).map(Some)
            }
            Some(rule) => named(rule).map(Some),
            None => match self.newest(part, &subject(&self.topic, part), writer)? {
                None => self.rule(part).map(named).transpose(),
                found => Ok(found),
            },
        }
    }

    /// A `writer` may be newer than the version that this process keeps, so the subject is asked again for it.
    fn newest(&self, part: Part, subject: &str, writer: Option<&Schema>) -> Result<Option<Candidate>, Miss> {
        let kept = self.reader.latest.lock().ids.get(subject).copied();
        let answer = kept.map_or_else(|| self.current_id(part, subject), Ok)?;
        let Some(number) = *self.reader.latest.lock().ids.entry(subject.to_owned()).or_insert(answer) else {
            return Ok(None);
        };
        let schema =
            self.find_of_subject(SchemaId { part, kind: IdKind::Registry, number: number.into() }, subject)?;
        let may_be_outdated =
            self.resolves(part) && writer.is_some_and(|writer| writer.fingerprint != schema.fingerprint);
        let doubt = if kept.is_none() {
            let may_differ = self.reader.latest.lock().is_shared && self.places.saved.is_none();
            may_differ.then(|| format!("each split looks up the newest version of {subject} by itself, so they may differ; plan them with -o reader_schema=subject:{subject}"))
        } else if may_be_outdated && self.current_id(part, subject)? != Some(number) {
            Some(format!(
                "{subject} has a new version, but reader_schema keeps the schema {number}; mount or start again to see its fields"
            ))
        } else {
            None
        };
        Ok(Some(Candidate { schema, id: Some(number), doubt }))
    }

    fn current_id(&self, part: Part, subject: &str) -> Result<Option<u64>, Miss> {
        match self.latest(part, subject, IdKind::Registry) {
            Ok(id) => Ok(id.number.try_into().ok()),
            Err(Miss::Unknown(_)) => Ok(None),
            Err(miss) => Err(miss),
        }
    }
}
