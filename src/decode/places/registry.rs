//! Takes schemas from a registry with Confluent's API, and Apicurio's global ids from its own API.
//!
//! Answers are saved in the cache. A saved answer is used as it is for a minute. After that it only stands in for a registry that is down
//! or has deleted the schema, since a registry for tests gives its ids again after a restart.

mod subjects;
mod transfer;

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use parking_lot::Mutex;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::client::{Api, Registry};
use crate::decode::avro;
use crate::decode::ids::{IdKind, Part, SchemaId};
use crate::decode::places::Question;
use crate::decode::places::content::numbers_of;
use crate::decode::places::miss::{Miss, Outage};
use crate::decode::places::version::{Reference, Version};
use crate::decode::schema::{Definition, Language};
use crate::log::sidecar::Sidecars;

const FRESH: Duration = Duration::from_secs(60);
/// The time limit of a request whose answer is saved.
const SHORT_TIMEOUT: Duration = Duration::from_secs(2);
/// The number of schemas in one answer of a listing, and the most answers. Confluent's registry gives at most 1,000 at once.
const PAGE: usize = 500;
const MAX_PAGES: usize = 200;
/// The most subjects that are asked one by one, if a registry can't list its schemas.
const MAX_SUBJECTS: usize = 500;
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');

#[derive(Debug)]
pub(crate) struct RegistryPlace {
    /// An error says why the settings can't be used. Like an outage, it concerns only the files that need a schema.
    registry: Result<Registry, String>,
    cache: Option<Sidecars>,
    timeout: Duration,
    outage: Outage,
    /// For types and for fingerprints: when all schemas were listed, and the newest one for each number.
    by_content: Mutex<BTreeMap<IdKind, Listing>>,
}

type Listing = (Instant, Result<ByContent, Miss>);
type ByContent = BTreeMap<u128, Arc<Version>>;

/// One look-up, with its references.
struct Asking<'a> {
    place: &'a RegistryPlace,
    registry: &'a Registry,
    question: Question<'a>,
    /// Whether the registry has deleted the schema, and a saved answer stands in. Then its references are taken from the cache too.
    is_deleted: Cell<bool>,
}

impl RegistryPlace {
    pub(crate) fn new(
        registry: Result<Registry, String>,
        cache: Option<Sidecars>,
        timeout: Duration,
    ) -> Self {
        Self { registry, cache, timeout, outage: Outage::default(), by_content: Mutex::default() }
    }

    pub(super) fn is_apicurio(&self) -> bool {
        self.registry.as_ref().is_ok_and(Registry::is_apicurio)
    }

    /// Whether ids of this kind are Apicurio's global ids.
    pub(super) fn is_global(&self, kind: IdKind) -> bool {
        kind.is_global(self.registry.as_ref().ok().and_then(|registry| registry.id_in_prefix))
    }

    pub(super) fn find(&self, question: Question<'_>) -> Result<Definition, Miss> {
        let (asking, kind) = (self.asking(question)?, question.id.kind);
        let mut definition = self.find_as_set(&asking)?;
        let is_in_prefix = matches!(kind, IdKind::Registry | IdKind::Global);
        if is_in_prefix && self.is_apicurio() && asking.registry.id_in_prefix.is_none() {
            definition.doubts.extend(asking.other_meaning(self.is_global(kind))?);
        }
        Ok(definition)
    }

    /// Takes an id for the kind that the settings name, or that its length suggests.
    fn find_as_set(&self, asking: &Asking<'_>) -> Result<Definition, Miss> {
        let (question, id) = (asking.question, asking.question.id);
        match id.kind {
            IdKind::TypeName | IdKind::Fingerprint => asking.by_content(),
            IdKind::Guid | IdKind::GuidPrefix => {
                asking.resolve(asking.version(&format!("schemas/guids/{id}"))?, None)
            }
            _ if self.is_global(id.kind) && self.is_apicurio() => {
                asking.of_apicurio(&format!("ids/globalIds/{}", id.number))
            }
            _ => {
                let path = format!("schemas/ids/{}", id.number);
                // Some registries refuse an id that the subject doesn't have.
                let of_subject = format!("{path}?subject={}", escaped(question.subject));
                let found = asking.optional(Api::Confluent, &of_subject, asking.version(&of_subject))?;
                asking
                    .resolve(found.map_or_else(|| asking.version(&path), Ok)?, u64::try_from(id.number).ok())
            }
        }
    }

    /// Returns the id of the newest version of the question's subject, in the kind of the question's id if there is one.
    pub(super) fn latest(&self, question: Question<'_>) -> Result<SchemaId, Miss> {
        let (asking, subject) = (self.asking(question)?, escaped(question.subject));
        let is_of_apicurio =
            matches!(question.id.kind, IdKind::Global | IdKind::GlobalHeader | IdKind::ContentHeader);
        let kind = if is_of_apicurio && self.is_apicurio() { question.id.kind } else { IdKind::Registry };
        let number = match self.is_global(kind) {
            true => asking.current_number(
                Api::Apicurio,
                &format!("groups/default/artifacts/{subject}/meta"),
                "globalId",
            )?,
            false => {
                asking.current_number(Api::Confluent, &format!("subjects/{subject}/versions/latest"), "id")?
            }
        };
        Ok(SchemaId { kind, number, ..question.id })
    }

    fn asking<'a>(&'a self, question: Question<'a>) -> Result<Asking<'a>, Miss> {
        let registry = self.registry.as_ref().map_err(|cause| Miss::Failed(cause.clone()))?;
        Ok(Asking { place: self, registry, question, is_deleted: Cell::new(false) })
    }
}

impl Asking<'_> {
    fn version(&self, path: &str) -> Result<Version, Miss> {
        self.json(path, "").map(with_language)
    }

    /// `owner` separates the saved answers for one path.
    fn json<T: DeserializeOwned + Default>(&self, path: &str, owner: &str) -> Result<T, Miss> {
        let is_sound = |body: &[u8]| serde_json::from_slice::<T>(body).is_ok();
        Ok(serde_json::from_slice(&self.get_for(Api::Confluent, path, owner, is_sound)?).unwrap_or_default())
    }

    fn resolve(&self, version: Version, id: Option<u64>) -> Result<Definition, Miss> {
        let owner = format!(" of {:x}", version.hash());
        version.resolve_by_ids(id, |subject, number, _| {
            let path = format!("subjects/{}/versions/{number}?deleted=true", escaped(subject));
            self.json(&path, &owner).map(with_language)
        })
    }

    fn by_content(&self) -> Result<Definition, Miss> {
        let SchemaId { kind, number, .. } = self.question.id;
        Miss::before_waiting()?;
        let mut known = self.place.by_content.lock();
        if known.get(&kind).is_none_or(|(listed, _)| listed.elapsed() > FRESH) {
            let mut index = ByContent::new();
            let listed = self.for_each_version(|version| {
                let version = Arc::new(with_language(version));
                for number in numbers_of(kind, &version, || self.resolve((*version).clone(), None)) {
                    index
                        .entry(number)
                        .and_modify(|other| {
                            if other.id < version.id {
                                *other = version.clone();
                            }
                        })
                        .or_insert_with(|| version.clone());
                }
            });
            known.insert(kind, (Instant::now(), listed.map(|()| index)));
        }
        let found =
            known.get(&kind).map_or(Ok(None), |(_, index)| index.as_ref().map(|index| index.get(&number)));
        let version = (**found.map_err(Miss::clone)?.ok_or_else(|| self.miss_of(404))?).clone();
        let id = version.id;
        self.resolve(version, id)
    }

    /// Lists all schemas, or else the newest version of each subject.
    fn for_each_version(&self, mut visit: impl FnMut(Version)) -> Result<(), Miss> {
        let too_many = || {
            Miss::Unknown(format!(
                "{} has too many schemas to search them; put this one into a folder, and set -o schemas=DIR",
                self.registry
            ))
        };
        for page in 0..MAX_PAGES {
            let path = format!("schemas?deleted=true&offset={}&limit={PAGE}", page * PAGE);
            let Some(versions) =
                self.optional(Api::Confluent, &path, self.json::<Vec<Version>>(&path, ""))?
            else {
                let subjects: Vec<String> = self.json("subjects", "")?;
                for subject in Some(subjects).filter(|all| all.len() <= MAX_SUBJECTS).ok_or_else(too_many)? {
                    let path = format!("subjects/{}/versions/latest", escaped(&subject));
                    self.optional(Api::Confluent, &path, self.version(&path))?
                        .into_iter()
                        .for_each(&mut visit);
                }
                return Ok(());
            };
            // A registry that knows no pages sends all at once.
            let is_last = versions.len() != PAGE;
            versions.into_iter().for_each(&mut visit);
            if is_last {
                return Ok(());
            }
        }
        Err(too_many())
    }

    /// Returns a number in an answer that the cache must not stand in for.
    fn current_number(&self, api: Api, path: &str, member: &str) -> Result<u128, Miss> {
        let number = |body: &[u8]| serde_json::from_slice::<serde_json::Value>(body).ok()?[member].as_u64();
        Miss::before_waiting()?;
        let body = self.ask(api, path, self.place.timeout, |body| number(body).is_some())?;
        Ok(number(&body).unwrap_or_default().into())
    }

    fn of_apicurio(&self, path: &str) -> Result<Definition, Miss> {
        self.artifact(path)?.resolve((), |artifact, version, ()| {
            Ok((self.artifact(&format!("{artifact}/versions/{version}"))?, ()))
        })
    }

    /// Returns a doubt if the id, taken for the other kind, names another schema of the topic's artifact.
    fn other_meaning(&self, is_global: bool) -> Result<Option<String>, Miss> {
        let Question { id, subject, .. } = self.question;
        let path = format!("groups/default/artifacts/{}/versions?limit={PAGE}", escaped(subject));
        let parse = |body: &[u8]| serde_json::from_slice::<serde_json::Value>(body).ok();
        let listed = match self.get(Api::Apicurio, &path, |body| parse(body).is_some()) {
            Err(Miss::WouldWait) => return Err(Miss::WouldWait),
            // The topic may have no artifact of its name, and a user may have only Confluent's API.
            body => body.ok().and_then(|body| parse(&body)).unwrap_or_default(),
        };
        let [own, other] = if is_global { ["globalId", "contentId"] } else { ["contentId", "globalId"] };
        let is_id = |number: &serde_json::Value| number.as_u64().map(u128::from) == Some(id.number);
        let versions = listed["versions"].as_array().map_or(&[][..], Vec::as_slice);
        let has_rival = versions.iter().any(|version| is_id(&version[other]) && !is_id(&version[own]));
        Ok(has_rival.then(|| {
            format!(
                "the id is read as a {own}, but is also the {other} of a version of {subject}; set apicurio.registry.use-id in the client \
                 configuration as the producers have it"
            )
        }))
    }

    /// Returns an artifact's version. The subjects of its references are their paths.
    fn artifact(&self, path: &str) -> Result<Version, Miss> {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Artifact {
            name: String,
            group_id: Option<String>,
            artifact_id: String,
            version: String,
        }
        let is_schema = |body: &[u8]| !body.trim_ascii_start().starts_with(b"<");
        let schema = String::from_utf8_lossy(&self.get(Api::Apicurio, path, is_schema)?).into_owned();
        let language = language_of(&schema);
        let is_complete = language == Language::Avro && avro::Schema::parse(&schema, [], None).is_ok();
        let references = format!("{path}/references");
        let listed = match is_complete {
            true => Vec::new(),
            // Releases before 2.2 have no references.
            false => self
                .optional(Api::Apicurio, &references, self.get(Api::Apicurio, &references, is_schema))?
                .unwrap_or_default(),
        };
        let reference = |Artifact { name, group_id, artifact_id, version }| {
            let group = group_id.as_deref().unwrap_or("default");
            let subject = format!("groups/{}/artifacts/{}", escaped(group), escaped(&artifact_id));
            Some(Reference { name, subject, version: version.parse().ok()? })
        };
        let references =
            serde_json::from_slice::<Vec<_>>(&listed).unwrap_or_default().into_iter().filter_map(reference);
        Ok(Version {
            schema,
            schema_type: Some(language),
            references: Some(references.collect()),
            ..Version::default()
        })
    }

    /// Takes the answer for a path that a look-up can do without. Its absence is saved too. Otherwise an outage would end the look-up
    /// here, although the answers that it needs are saved.
    fn optional<T>(&self, api: Api, path: &str, answer: Result<T, Miss>) -> Result<Option<T>, Miss> {
        let key = format!("absent {}", self.registry.key(api, path));
        let was_absent = || self.place.cache.as_ref().and_then(|cache| cache.load_answer(&key)).is_some();
        match answer {
            Err(Miss::Unknown(_)) => {
                self.save(&key, b"absent");
                Ok(None)
            }
            Err(Miss::Failed(_)) if was_absent() => Ok(None),
            other => other.map(Some),
        }
    }

    fn save(&self, key: &str, body: &[u8]) {
        if let Some(Err(error)) = self.place.cache.as_ref().map(|cache| cache.save_answer(key, body)) {
            tracing::debug!(%error, "an answer of a registry could not be saved");
        }
    }

    /// Returns the body of an answer, from the cache or from the registry. Only bodies that pass `is_sound` are returned.
    fn get(&self, api: Api, path: &str, is_sound: impl Fn(&[u8]) -> bool) -> Result<Vec<u8>, Miss> {
        self.get_for(api, path, "", is_sound)
    }

    fn get_for(
        &self,
        api: Api,
        path: &str,
        owner: &str,
        is_sound: impl Fn(&[u8]) -> bool,
    ) -> Result<Vec<u8>, Miss> {
        let (place, key) = (self.place, self.registry.key(api, path) + owner);
        let saved =
            place.cache.as_ref().and_then(|cache| cache.load_answer(&key)).filter(|(body, _)| is_sound(body));
        let is_fresh = |time: &SystemTime| time.elapsed().is_ok_and(|age| age < FRESH);
        let saved = match saved {
            Some((body, time)) if is_fresh(&time) || self.is_deleted.get() => return Ok(body),
            other => other.map(|(body, _)| body),
        };
        Miss::before_waiting()?;
        let timeout = if saved.is_some() { place.timeout.min(SHORT_TIMEOUT) } else { place.timeout };
        let body = self.ask(api, path, timeout, is_sound);
        match &body {
            Ok(body) => self.save(&key, body),
            Err(Miss::Unknown(_)) if saved.is_some() => self.is_deleted.set(true),
            Err(_) => {}
        }
        body.or_else(|miss| saved.ok_or(miss))
    }

    fn ask(
        &self,
        api: Api,
        path: &str,
        timeout: Duration,
        is_sound: impl Fn(&[u8]) -> bool,
    ) -> Result<Vec<u8>, Miss> {
        match self.place.outage.guard(|| self.registry.get(api, path, timeout).map_err(Miss::Failed))? {
            (200, body) if is_sound(&body) => Ok(body),
            (status, _) => Err(self.miss_of(status)),
        }
    }

    /// The registry's own text is left out, since it may quote credentials.
    fn miss_of(&self, status: u16) -> Miss {
        let (registry, id) = (self.registry, self.question.id);
        // Confluent Cloud answers 403 for ids that don't exist, and many keys are numbers that look like ids.
        let is_doubtful = id.part == Part::Key || !id.is_probable();
        match status {
            400 | 404 | 422 => Miss::Unknown(format!("{registry} doesn't have it")),
            403 if is_doubtful => {
                Miss::Unknown(format!("{registry} doesn't have it, or doesn't allow reading it"))
            }
            200 => Miss::Failed(format!("{registry}: the response is not a schema")),
            300..400 => Miss::Failed(format!("{registry}: HTTP status {status}; redirects are not followed")),
            401 => Miss::Failed(format!(
                "{registry}: HTTP status 401; check basic.auth.user.info in the client configuration"
            )),
            403 => Miss::Failed(format!("{registry}: HTTP status 403; this user may not read the schema")),
            _ => Miss::Failed(format!("{registry}: HTTP status {status}")),
        }
    }
}

/// Apicurio 2 leaves out the type.
fn with_language(version: Version) -> Version {
    Version { schema_type: version.schema_type.or_else(|| Some(language_of(&version.schema))), ..version }
}

fn escaped(name: &str) -> impl std::fmt::Display {
    utf8_percent_encode(name, ESCAPED)
}

/// Tells the language of a schema by its text.
fn language_of(text: &str) -> Language {
    match serde_json::from_str::<serde_json::Value>(text) {
        Ok(json) if json.get("$schema").is_some() || json["type"] == "object" => Language::Json,
        Err(_) if !text.trim_start().starts_with(['{', '[']) => Language::Protobuf,
        _ => Language::Avro,
    }
}
