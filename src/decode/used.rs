//! The schemas that a topic uses, as the files of `TOPIC/schemas/`. A copy of that directory works as `-o schemas=DIR`.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use crate::decode::answers::{Answer, Need, TopicSchemas};
use crate::decode::avro::container;
use crate::decode::framing::Frame;
use crate::decode::ids::{IdKind, Part, SchemaId};
use crate::decode::places::{EXTENSIONS, reference_file, without_waiting};
use crate::decode::reading::frames;
use crate::decode::schema::Schema;
use crate::format::record::Record;

/// The most ids that a search through the records collects.
const MAX_IDS: usize = 50_000;

/// The ids that some records name.
#[derive(Debug, Default)]
pub(crate) struct NamedIds(BTreeSet<SchemaId>);

impl TopicSchemas {
    /// Adds the ids that a record names.
    pub(crate) fn collect(&self, record: &Record<'_>, NamedIds(ids): &mut NamedIds) {
        for part in Part::BOTH {
            // With a rule, most prefixes are the first bytes of a bare payload.
            let is_real = |id: &SchemaId| {
                id.is_probable()
                    && (id.kind == IdKind::Rule || self.places.know_ids() || self.rule(part).is_none())
            };
            let room = MAX_IDS.saturating_sub(ids.len());
            ids.extend(self.frames(record, part).map(|frame| frame.id).filter(is_real).take(room));
        }
    }

    /// Counts these ids as used.
    pub(crate) fn note_named(&self, NamedIds(ids): NamedIds) {
        ids.into_iter().for_each(|id| self.note_used(id));
    }

    /// Returns the names of all files. A schema that only a registry could tell is listed without an extension and references.
    pub(crate) fn file_names(&self) -> Vec<String> {
        let (used, mut names) = (self.used.lock().clone(), Vec::new());
        for (stem, id) in used {
            let is_far = self.places.registry.is_some();
            match if is_far { without_waiting(|| self.schema(id)) } else { Some(self.schema(id)) } {
                Some(Ok(Some(schema))) => {
                    names.extend(files(&stem, &schema).into_iter().map(|(name, _)| name));
                }
                Some(Ok(None)) => {}
                Some(Err(_)) | None => names.push(stem),
            }
        }
        names
    }

    /// Whether records are known to name the schema of this file.
    pub(crate) fn is_used(&self, name: &str) -> bool {
        self.used.lock().contains_key(stem_of(name))
    }

    /// Returns the text of a file, or `None` if there is none. The name of a schema works without its extension too.
    ///
    /// # Errors
    /// If the place of the schema doesn't answer.
    pub(crate) fn file(&self, name: &str) -> io::Result<Option<String>> {
        let (stem, id) = (stem_of(name), self.used.lock().get(stem_of(name)).copied());
        let Some(schema) = id.map(|id| self.schema(id)).transpose()?.flatten() else { return Ok(None) };
        let found = files(stem, &schema).into_iter().find(|(own, _)| name == stem || own == name);
        Ok(found.map(|(_, text)| if text.ends_with('\n') { text } else { text + "\n" }))
    }

    /// Says how a value is encoded: the name of the language, or an error that tells why its schema is unknown. `None` for other values.
    pub(crate) fn language_of(&self, record: &Record<'_>) -> Option<Result<&'static str, String>> {
        if record.value?.starts_with(container::MAGIC) {
            return Some(Ok("Avro"));
        }
        let mut unknown = None;
        for frame in self.frames(record, Part::Value).filter(|frame| frame.id.is_probable()) {
            let prepared =
                self.prepare([frame.id].into_iter(), Need::Required).map_err(|(_, miss)| miss.to_string());
            let cause = match prepared.map(|()| self.answer(frame.id, Need::Required)) {
                Ok(Some(Answer::Found(schema)))
                    if schema.decode(frame, self.style.into(), &mut Vec::new()).is_ok() =>
                {
                    return Some(Ok(schema.language.name()));
                }
                Ok(Some(Answer::Missing(cause))) if record.value?.len() != size_of::<i64>() => {
                    cause.to_string()
                }
                Ok(_) => continue,
                Err(cause) => cause,
            };
            unknown = Some(Err(format!("the schema {}: {cause}", frame.id)));
        }
        unknown
    }

    fn frames<'a>(&self, record: &Record<'a>, part: Part) -> impl Iterator<Item = Frame<'a>> {
        let of_bytes = |bytes| frames(part, self.rule(part), self.style, bytes, record.headers.iter());
        part.of(record).map(of_bytes).into_iter().flatten()
    }

    fn schema(&self, id: SchemaId) -> io::Result<Option<Arc<Schema>>> {
        self.prepare([id].into_iter(), Need::Required).map_err(|(_, miss)| io::Error::other(miss))?;
        Ok(self.found(id, Need::Required))
    }
}

fn stem_of(name: &str) -> &str {
    let without_extension = || EXTENSIONS.iter().find_map(|extension| name.strip_suffix(extension));
    name.split_once('+').map(|(stem, _)| stem).or_else(without_extension).unwrap_or(name)
}

/// Returns the names and texts of a schema's file, and then of its references.
fn files(stem: &str, schema: &Schema) -> Vec<(String, String)> {
    let (definition, language) = (schema.definition().unwrap_or_default(), schema.language);
    let references =
        definition.references.into_iter().map(|(name, text)| (reference_file(stem, &name, language), text));
    [(format!("{stem}{}", language.extension()), definition.text)].into_iter().chain(references).collect()
}
