//! Takes schemas from a registry with Confluent's API, and Apicurio's global ids from its own API.
//!
//! Answers are saved in the cache. A saved answer is used as it is for a minute. After that it only stands in for a registry that is down
//! or has deleted the schema, since a registry for tests gives its ids again after a restart.

use std::time::{Duration, SystemTime};

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;

use crate::client::{Api, Registry};
use crate::decode::avro;
use crate::decode::ids::{IdKind, Part};
use crate::decode::places::Question;
use crate::decode::places::miss::{Miss, Outage};
use crate::decode::places::version::{Reference, Version};
use crate::decode::schema::{Definition, Language};
use crate::log::sidecar::Sidecars;

const FRESH: Duration = Duration::from_secs(60);
/// The time limit of a request whose answer is saved.
const SHORT_TIMEOUT: Duration = Duration::from_secs(2);
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');

#[derive(Debug)]
pub(crate) struct RegistryPlace {
    /// An error says why the settings can't be used. Like an outage, it concerns only the files that need a schema.
    registry: Result<Registry, String>,
    cache: Option<Sidecars>,
    timeout: Duration,
    outage: Outage,
}

/// One look-up, with its references.
struct Asking<'a> {
    place: &'a RegistryPlace,
    registry: &'a Registry,
    question: Question<'a>,
}

impl RegistryPlace {
    pub(crate) fn new(
        registry: Result<Registry, String>,
        cache: Option<Sidecars>,
        timeout: Duration,
    ) -> Self {
        Self { registry, cache, timeout, outage: Outage::default() }
    }

    pub(super) fn find(&self, question: Question<'_>) -> Result<Definition, Miss> {
        let registry = self.registry.as_ref().map_err(|cause| Miss::Failed(cause.clone()))?;
        let (asking, id) = (Asking { place: self, registry, question }, question.id);
        let version = match id.kind {
            IdKind::Global if registry.is_apicurio() => {
                return asking.of_apicurio(&format!("ids/globalIds/{}", id.number));
            }
            IdKind::Guid | IdKind::GuidPrefix => asking.version(&format!("schemas/guids/{id}"))?,
            _ => {
                let path = format!("schemas/ids/{}", id.number);
                // Some registries refuse an id that the subject doesn't have.
                let of_subject = format!("{path}?subject={}", escaped(question.subject));
                let found = asking.optional(Api::Confluent, &of_subject, asking.version(&of_subject))?;
                found.map_or_else(|| asking.version(&path), Ok)?
            }
        };
        version.resolve(|subject, version| {
            asking.version(&format!("subjects/{}/versions/{version}?deleted=true", escaped(subject)))
        })
    }
}

impl Asking<'_> {
    fn version(&self, path: &str) -> Result<Version, Miss> {
        let is_version = |body: &[u8]| serde_json::from_slice::<Version>(body).is_ok();
        let body = self.get(Api::Confluent, path, is_version)?;
        let mut version: Version = serde_json::from_slice(&body).unwrap_or_default();
        // Apicurio 2 leaves out the type.
        version.schema_type = version.schema_type.or_else(|| Some(language_of(&version.schema)));
        Ok(version)
    }

    fn of_apicurio(&self, path: &str) -> Result<Definition, Miss> {
        self.artifact(path)?
            .resolve(|artifact, version| self.artifact(&format!("{artifact}/versions/{version}")))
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
        let (place, key) = (self.place, self.registry.key(api, path));
        let saved =
            place.cache.as_ref().and_then(|cache| cache.load_answer(&key)).filter(|(body, _)| is_sound(body));
        let is_fresh = |time: &SystemTime| time.elapsed().is_ok_and(|age| age < FRESH);
        let saved = match saved {
            Some((body, time)) if is_fresh(&time) => return Ok(body),
            other => other.map(|(body, _)| body),
        };
        Miss::before_waiting()?;
        let timeout = if saved.is_some() { place.timeout.min(SHORT_TIMEOUT) } else { place.timeout };
        let answer = place.outage.guard(|| self.registry.get(api, path, timeout).map_err(Miss::Failed));
        let body = answer.and_then(|(status, body)| match status {
            200 if is_sound(&body) => Ok(body),
            _ => Err(self.miss_of(status)),
        });
        if let Ok(body) = &body {
            self.save(&key, body);
        }
        body.or_else(|miss| saved.ok_or(miss))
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
            200 => Miss::Failed(format!("{registry}: the answer is no schema")),
            300..400 => Miss::Failed(format!("{registry}: HTTP status {status}; redirects are not followed")),
            401 => Miss::Failed(format!(
                "{registry}: HTTP status 401; check basic.auth.user.info in the client's file"
            )),
            403 => Miss::Failed(format!("{registry}: HTTP status 403; this user may not read the schema")),
            _ => Miss::Failed(format!("{registry}: HTTP status {status}")),
        }
    }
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
