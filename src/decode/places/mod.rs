//! The places that have schemas. The first one that knows an id wins.
//!
//! | module | place |
//! |---|---|
//! | `folder` | the files of `-o schemas=DIR` |
//! | `registry` | a registry over HTTP, and its answers in the cache |
//! | `topic` | the registry's own topic in the source, usually `_schemas` |
//! | `version` | the JSON in which the last two describe a schema |
//! | `miss` | why a place has no answer, and callers that must not wait |

mod folder;
mod miss;
mod registry;
mod topic;
mod version;

use std::sync::Arc;

use crate::decode::ids::{IdKind, SchemaId};
use crate::decode::schema::{Definition, Schema};
pub(crate) use folder::Folder;
pub(super) use folder::{EXTENSIONS, reference_file};
pub(super) use miss::Miss;
pub(crate) use miss::without_waiting;
pub(crate) use registry::RegistryPlace;
pub(crate) use topic::SchemasTopic;

/// The places of one source.
#[derive(Debug, Default)]
pub(crate) struct Places {
    /// An error says why the folder can't be listed.
    pub(crate) folder: Option<Result<Folder, String>>,
    pub(crate) registry: Option<RegistryPlace>,
    pub(crate) topic: SchemasTopic,
}

/// A look-up of a schema for a topic.
#[derive(Debug, Clone, Copy)]
pub(super) struct Question<'a> {
    pub(super) id: SchemaId,
    /// `TOPIC-key` or `TOPIC-value`. It tells the context of the id.
    pub(super) subject: &'a str,
    /// False if not all readers of the topic may read the registry's topic.
    pub(super) may_read_topic: bool,
}

impl Places {
    /// Whether a registry or its topic can say which ids exist.
    pub(super) fn know_ids(&self) -> bool {
        self.registry.is_some() || self.topic.exists()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.folder.is_none() && !self.know_ids()
    }

    /// Finds and compiles the schema of an id. The registry's topic stands in for a registry that is down.
    pub(super) fn find(&self, question: Question<'_>) -> Result<Arc<Schema>, Miss> {
        let in_folder = || Some(self.folder()?.and_then(|folder| folder.with_stem(&question.id.stem())));
        let is_registered = question.id.kind != IdKind::Glue;
        let in_registry = || Some(self.registry.as_ref().filter(|_| is_registered)?.find(question));
        let in_topic = || (is_registered && self.topic.exists()).then(|| self.topic.find(question));
        let places: [&dyn Fn() -> Option<Result<Definition, Miss>>; 3] =
            [&in_folder, &in_registry, &in_topic];
        let (mut unknown, mut failure) = (Vec::new(), None);
        for answer in places.iter().filter_map(|place| place()) {
            match answer {
                Ok(definition) => return Schema::new(&definition).map_err(Miss::Unusable),
                Err(Miss::Unknown(cause)) => unknown.push(cause),
                Err(failed @ Miss::Failed(_)) => failure = failure.or(Some(failed)),
                Err(other) => return Err(other),
            }
        }
        if unknown.is_empty() {
            unknown.push(match is_registered {
                true => "there is no topic of schemas that you may read; -o schema_registry=URL or -o schemas=DIR says where they are".into(),
                false => "Glue's schemas are only read from a folder, see -o schemas=DIR".into(),
            });
        }
        Err(failure.unwrap_or_else(|| Miss::Unknown(unknown.join("; "))))
    }

    /// Finds the schema that a rule names: a file or a type in the folder, or a registry's id.
    pub(super) fn find_named(&self, name: &str, question: Question<'_>) -> Result<Arc<Schema>, Miss> {
        if let Ok(number) = name.parse::<u32>() {
            let id = SchemaId { kind: IdKind::Registry, number: number.into(), ..question.id };
            return self.find(Question { id, ..question });
        }
        let folder = self
            .folder()
            .ok_or_else(|| Miss::Unknown("it is looked up in -o schemas=DIR, which is not set".into()))?;
        Schema::new(&folder?.named(name)?).map_err(Miss::Unusable)
    }

    /// Checks a rule before any record is read. An id is not looked up, since a registry may be down for a while.
    pub(crate) fn check_rule(&self, name: &str) -> Result<(), String> {
        let question = Question {
            id: SchemaId::rule(crate::decode::ids::Part::Value),
            subject: "",
            may_read_topic: false,
        };
        name.parse::<u32>()
            .map(drop)
            .or_else(|_| self.find_named(name, question).map(drop).map_err(|miss| miss.to_string()))
    }

    /// Returns the file in the folder that is named after a subject.
    pub(super) fn file_of_subject(&self, subject: &str) -> Option<&str> {
        self.folder()?.ok()?.file_with_stem(subject)
    }

    fn folder(&self) -> Option<Result<&Folder, Miss>> {
        Some(self.folder.as_ref()?.as_ref().map_err(|cause| Miss::Failed(cause.clone())))
    }
}
