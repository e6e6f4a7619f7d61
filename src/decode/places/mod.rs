//! The places that have schemas. The first one that knows an id wins.
//!
//! | module | place |
//! |---|---|
//! | `folder`, `rivals` | the files of `-o schemas=DIR`; files that have the same id or type |
//! | `registry` | a registry over HTTP, and its answers in the cache |
//! | `topic`, `history` | the registry's own topic in the source, usually `_schemas`; its versions over time |
//! | `export` | the copy of a registry in a backup |
//! | `version` | the JSON in which the last three describe a schema |
//! | `registering` | brings schemas into another registry |
//! | `content` | finds schemas by a type or a fingerprint |
//! | `miss` | why a place has no answer, and callers that must not wait |

mod content;
mod export;
mod folder;
mod history;
mod miss;
pub(crate) mod registering;
mod registry;
mod rivals;
mod topic;
mod version;

use std::path::Path;
use std::sync::Arc;

use crate::decode::ids::{IdKind, Part, SchemaId};
use crate::decode::rule::{Rule, Target};
use crate::decode::schema::{Definition, Schema};
pub(crate) use export::{Export, SavedPlace};
pub(crate) use folder::Folder;
pub(super) use folder::reference_file;
pub(super) use miss::Miss;
pub(crate) use miss::without_waiting;
pub(crate) use registry::RegistryPlace;
pub(super) use rivals::EXTENSIONS;
pub(crate) use topic::SchemasTopic;

const GLOBAL_ID_DOUBT: &str = "this is a global id of Apicurio, and the schema is from a registry with other ids, so it may be the wrong \
    one; give -o schema_registry a URL that ends in /apis/registry/v2";

/// Asks one place. `None` if there is no such place.
type Place<'a, T> = &'a dyn Fn() -> Option<Result<T, Miss>>;

/// The places of one source.
#[derive(Debug, Default)]
pub(crate) struct Places {
    /// An error says why the folder can't be listed.
    pub(crate) folder: Option<Result<Folder, String>>,
    pub(crate) saved: Option<SavedPlace>,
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
    pub(crate) fn know_ids(&self) -> bool {
        self.saved.is_some() || self.registry.is_some() || self.topic.exists()
    }

    /// Stops asking the registry of a restore's destination, if the source has schemas of its own. An option names it for both sides.
    pub(crate) fn leave_registry_to(&mut self, destination: &Self) {
        if (self.saved.is_some() || self.topic.exists()) && self.shares_registry(destination) {
            self.registry = None;
        }
    }

    pub(crate) fn shares_registry(&self, other: &Self) -> bool {
        self.registry.as_ref().zip(other.registry.as_ref()).is_some_and(|(own, other)| own.is_same(other))
    }

    /// Returns all schemas of the first place that knows ids.
    pub(crate) fn export(&self) -> Result<Export, String> {
        let export = match (&self.saved, &self.registry) {
            (Some(saved), _) => saved.load().map(Arc::unwrap_or_clone),
            (None, Some(registry)) => registry.export(),
            (None, None) => self.topic.versions().map(|versions| Export { versions, ..Export::default() }),
        };
        export.map_err(|miss| format!("the list of schemas can't be read: {miss}"))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.folder.is_none() && !self.know_ids()
    }

    /// Finds and compiles the schema of an id.
    pub(super) fn find(&self, question: Question<'_>) -> Result<Arc<Schema>, Miss> {
        let in_folder = || Some(self.folder()?.and_then(|folder| folder.with_id(question.id)));
        self.find_after(&in_folder, question)
    }

    /// Like [`Self::find`], without the folder.
    pub(super) fn find_registered(&self, question: Question<'_>) -> Result<Arc<Schema>, Miss> {
        self.find_after(&|| None, question)
    }

    /// The registry's topic stands in for a registry that is down.
    fn find_after(&self, first: Place<'_, Definition>, question: Question<'_>) -> Result<Arc<Schema>, Miss> {
        let kind = question.id.kind;
        let registry = self.registry.as_ref().filter(|_| kind != IdKind::Glue);
        let is_global = registry.map_or(matches!(kind, IdKind::Global | IdKind::GlobalHeader), |registry| {
            registry.is_global(kind)
        });
        // Apicurio has no such topic, so its ids mean nothing there.
        let is_of_apicurio = is_global && self.has_apicurio();
        let with_doubt = |found: Result<Definition, Miss>| {
            found.map(|mut definition| {
                definition.doubts.extend((is_global && !is_of_apicurio).then(|| GLOBAL_ID_DOUBT.to_owned()));
                definition
            })
        };
        // A backup's schemas come first, since today's registry may have given their ids to others.
        let saved = self.saved.as_ref().map(SavedPlace::load).transpose()?;
        let in_backup = || Some(saved.as_ref()?.find(question.id, question.subject));
        let in_registry = || Some(with_doubt(registry?.find(question)));
        let has_topic = kind != IdKind::Glue && !is_of_apicurio && self.topic.exists();
        let in_topic = || has_topic.then(|| with_doubt(self.topic.find(question)));
        let nowhere = match kind {
            IdKind::Glue => "topicfs reads AWS Glue's schemas only from a folder; set -o schemas=DIR",
            _ => {
                "no schema registry is set, and there is no readable schemas topic; set -o schema_registry=URL or -o schemas=DIR"
            }
        };
        Schema::new(&first_answer(&[first, &in_backup, &in_registry, &in_topic], nowhere)?)
            .map_err(Miss::Unusable)
    }

    pub(super) fn has_apicurio(&self) -> bool {
        self.registry.as_ref().is_some_and(RegistryPlace::is_apicurio)
    }

    /// Returns the id of the newest version of the question's subject. The question's id says which kind is wanted.
    pub(super) fn latest(&self, question: Question<'_>) -> Result<SchemaId, Miss> {
        let in_backup = || Some(self.saved.as_ref()?.load().and_then(|all| all.latest(question)));
        let in_registry = || Some(self.registry.as_ref()?.latest(question));
        // A copy of the topic may be old, so it doesn't stand in for a registry.
        let in_topic =
            || (self.registry.is_none() && self.topic.exists()).then(|| self.topic.latest(question));
        let nowhere =
            "no schema registry is set, and there is no readable schemas topic; set -o schema_registry=URL";
        first_answer(&[&in_backup, &in_registry, &in_topic], nowhere).map_err(|miss| match miss {
            Miss::Unknown(cause) => Miss::Unknown(format!("the subject {}: {cause}", question.subject)),
            other => other,
        })
    }

    /// Returns the usable versions of the question's subject, from the first place that has any.
    pub(super) fn versions(&self, question: Question<'_>) -> Result<Vec<Arc<Schema>>, Miss> {
        let unless_empty = |found: Result<Vec<Definition>, Miss>| match found {
            Ok(all) if all.is_empty() => Err(Miss::Unknown(String::new())),
            other => other,
        };
        let in_backup = || {
            Some(unless_empty(self.saved.as_ref()?.load().map(|all| all.definitions_of(question.subject))))
        };
        let in_registry = || Some(unless_empty(self.registry.as_ref()?.definitions_of(question)));
        let in_topic = || Some(unless_empty(self.topic.definitions_of(question)));
        match first_answer(&[&in_backup, &in_registry, &in_topic], "") {
            Ok(all) => Ok(all.iter().filter_map(|definition| Schema::new(definition).ok()).collect()),
            Err(Miss::Unknown(_)) => Ok(Vec::new()),
            Err(failed) => Err(failed),
        }
    }

    pub(super) fn find_in_folder(
        &self,
        find: impl FnOnce(&Folder) -> Result<Definition, Miss>,
    ) -> Result<Arc<Schema>, Miss> {
        let folder = self.folder().ok_or_else(|| {
            Miss::Unknown("-o schemas=DIR is not set, so there is no folder to search".into())
        })?;
        Schema::new(&find(folder?)?).map_err(Miss::Unusable)
    }

    /// Compiles the file at an absolute path. Its imports come from the folder if that contains it, or else from its own directory.
    pub(super) fn find_file(&self, path: &str) -> Result<Arc<Schema>, Miss> {
        let (directory, name) = path.split_at(path.rfind('/').map_or(0, |at| at + 1));
        let compile = |folder: &Folder, name| Schema::new(&folder.named(name)?).map_err(Miss::Unusable);
        if let Some(Ok(folder)) = &self.folder
            && let Some(name) = folder.name_of(Path::new(path))
        {
            return compile(folder, name);
        }
        // The directory may be huge or partly unreadable, so it is listed only for a file that needs others.
        compile(&Folder::of_file(Path::new(directory), name), name)
            .or_else(|miss| compile(&Folder::open(Path::new(directory)).map_err(|_| miss)?, name))
    }

    /// Checks a rule before any record is read. An id or a subject is not looked up, since a registry may be down for a while.
    pub(crate) fn check_rule(&self, name: &str) -> Result<(), String> {
        let rule = Rule::parse("", Part::Value, name);
        match &rule.target {
            Target::Subject(subject) if subject.is_empty() => Err("expected subject:NAME".to_owned()),
            Target::Id(_) | Target::Subject(_) => Ok(()),
            _ if rule.is_path() && !is_file_name(name) => {
                Err(format!("the name of a schema's file must end in one of {}", EXTENSIONS.join(" ")))
            }
            _ if rule.is_path() && !Path::new(name).is_file() => Err("no file has this path".to_owned()),
            _ if rule.is_path() => self.find_file(name).map(drop).map_err(|miss| miss.to_string()),
            Target::InFolder | Target::OfTopic => match self.find_in_folder(|folder| folder.named(name)) {
                Err(Miss::Unknown(cause)) if is_file_name(name) => {
                    Err(format!("no file has this path; {cause}"))
                }
                found => found.map(drop).map_err(|miss| miss.to_string()),
            },
        }
    }

    /// Returns the file in the folder that is named after a subject.
    pub(super) fn file_of_subject(&self, subject: &str) -> Option<&str> {
        self.folder()?.ok()?.file_with_stem(subject)
    }

    fn folder(&self) -> Option<Result<&Folder, Miss>> {
        Some(self.folder.as_ref()?.as_ref().map_err(|cause| Miss::Failed(cause.clone())))
    }
}

/// Whether a name has the extension of a schema's file.
pub(crate) fn is_file_name(name: &str) -> bool {
    EXTENSIONS.iter().any(|extension| name.ends_with(extension))
}

/// `nowhere` is the cause if there is no place.
fn first_answer<T>(places: &[Place<'_, T>], nowhere: &str) -> Result<T, Miss> {
    let (mut unknown, mut failure) = (Vec::new(), None);
    for answer in places.iter().filter_map(|place| place()) {
        match answer {
            Err(Miss::Unknown(cause)) => unknown.push(cause),
            Err(failed @ Miss::Failed(_)) => failure = failure.or(Some(failed)),
            other => return other,
        }
    }
    Err(failure.unwrap_or_else(|| {
        Miss::Unknown(if unknown.is_empty() { nowhere.to_owned() } else { unknown.join("; ") })
    }))
}
