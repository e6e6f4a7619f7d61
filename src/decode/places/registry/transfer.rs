//! Lists the schemas of a registry for a backup or a table.

use std::collections::{BTreeMap, BTreeSet};

use percent_encoding::percent_decode_str;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::client::Api;
use crate::decode::ids::{Part, SchemaId};
use crate::decode::places::Question;
use crate::decode::places::export::Export;
use crate::decode::places::miss::Miss;
use crate::decode::places::registry::{Asking, MAX_PAGES, PAGE, RegistryPlace, escaped, with_language};
use crate::decode::places::version::Version;
use crate::decode::schema::Definition;
use crate::threads::side_by_side::Crew;

const CREW: Crew = Crew::of(8);
const ABOUT_ALL: Question<'static> =
    Question { id: SchemaId::rule(Part::Value), subject: "", may_read_topic: false };

/// A subject or an artifact, and the numbers of those versions that a listing has brought.
type Subject = (String, BTreeSet<i32>);

/// The items of a listing.
struct Pages<T> {
    items: Vec<T>,
    /// Whether the registry has obeyed `offset` and `limit`.
    is_paged: bool,
}

impl RegistryPlace {
    pub(in crate::decode::places) fn is_same(&self, other: &Self) -> bool {
        let [own, other] =
            [self, other].map(|place| Some(place.registry.as_ref().ok()?.key(Api::Confluent, "")));
        own == other
    }

    /// Returns all versions of all subjects, also the deleted ones.
    pub(in crate::decode::places) fn export(&self) -> Result<Export, Miss> {
        let asking = self.asking(ABOUT_ALL)?;
        let is_apicurio = self.is_apicurio();
        let mut versions = Vec::new();
        let subjects = if is_apicurio { asking.artifacts()? } else { asking.list_into(&mut versions)? };
        let of_subject = |(subject, known): &Subject| {
            let asking = self.asking(ABOUT_ALL)?;
            if is_apicurio {
                asking.versions_of_artifact(subject)
            } else {
                asking.versions_of(subject, known)
            }
        };
        CREW.each(&subjects, of_subject, |found| found.map(|found| versions.extend(found)))?;
        if !is_apicurio {
            self.mark_withdrawn(&mut versions)?;
        }
        Ok(Export { is_apicurio, id_in_prefix: asking.registry.id_in_prefix, versions })
    }

    /// Confluent's registry marks soft-deleted versions only since 8.0. They are those that a plain listing lacks.
    fn mark_withdrawn(&self, versions: &mut [Version]) -> Result<(), Miss> {
        if versions.iter().all(|version| version.deleted.is_some()) {
            return Ok(());
        }
        // Karapace, which knows no pages, has the deleted versions in this listing.
        let listed = match self.asking(ABOUT_ALL)?.pages::<Version>(Api::Confluent, "schemas?", "") {
            Ok(Pages { is_paged: false, .. }) | Err(Miss::Unknown(_)) => Vec::new(),
            listing => listing?.items,
        };
        let name = |version: &Version| (version.subject.clone().unwrap_or_default(), version.version);
        let mut current: BTreeSet<_> = listed.iter().map(name).collect();
        let unlisted =
            versions.iter().filter(|version| version.deleted.is_none() && !current.contains(&name(version)));
        let doubtful: BTreeSet<_> = unlisted.filter_map(|version| version.subject.clone()).collect();
        let ask = |subject: &String| {
            let numbers: Vec<i32> =
                match self.asking(ABOUT_ALL)?.json(&format!("subjects/{}/versions", escaped(subject)), "") {
                    Err(Miss::Unknown(_)) => Vec::new(),
                    numbers => numbers?,
                };
            Ok::<_, Miss>(Vec::from_iter(numbers.into_iter().map(|number| (subject.clone(), Some(number)))))
        };
        CREW.each(&Vec::from_iter(doubtful), ask, |found| found.map(|found| current.extend(found)))?;
        for version in versions {
            version.deleted = version.deleted.or(Some(!current.contains(&name(version))));
        }
        Ok(())
    }

    /// Returns the versions of the question's subject that can be resolved, also the deleted ones.
    pub(in crate::decode::places) fn definitions_of(
        &self,
        question: Question<'_>,
    ) -> Result<Vec<Definition>, Miss> {
        // For the id of a key, the status 403 would count as "no such schema".
        let asking = self.asking(Question { id: ABOUT_ALL.id, ..question })?;
        let resolve = |version: Version| {
            let id = version.id;
            asking.resolve(version, id)
        };
        let all = asking.versions_of(question.subject, &BTreeSet::new())?.into_iter().map(resolve);
        all.filter(|found| !matches!(found, Err(Miss::Unknown(_) | Miss::Unusable(_)))).collect()
    }
}

impl Asking<'_> {
    /// Adds the schemas that the registry lists at once. Returns the subjects that may have more, such as those of other contexts.
    fn list_into(&self, versions: &mut Vec<Version>) -> Result<Vec<Subject>, Miss> {
        let names: Vec<String> = self.json("subjects?deleted=true", "")?;
        let mut subjects: BTreeMap<_, _> = names.into_iter().map(|name| (name, BTreeSet::new())).collect();
        let listing = match self.pages::<Version>(Api::Confluent, "schemas?deleted=true&", "") {
            Err(Miss::Unknown(_)) => return Ok(subjects.into_iter().collect()),
            listing => listing?,
        };
        for version in listing.items {
            if let Some(numbers) = version.subject.as_ref().and_then(|name| subjects.get_mut(name)) {
                numbers.extend(version.version);
            }
            versions.push(with_language(version));
        }
        // Karapace, which knows no pages, leaves deleted versions out of this listing.
        let is_whole = |numbers: &BTreeSet<i32>| {
            listing.is_paged && numbers.last().is_some_and(|last| usize::try_from(*last) == Ok(numbers.len()))
        };
        Ok(subjects.into_iter().filter(|(_, numbers)| !is_whole(numbers)).collect())
    }

    /// Returns the versions of a subject, but for those that are `known`.
    fn versions_of(&self, subject: &str, known: &BTreeSet<i32>) -> Result<Vec<Version>, Miss> {
        let path = format!("subjects/{}/versions", escaped(subject));
        let numbers: BTreeSet<i32> = match self.json(&format!("{path}?deleted=true"), "") {
            // The subject was deleted for good since the listing.
            Err(Miss::Unknown(_)) if !known.is_empty() => return Ok(Vec::new()),
            numbers => numbers?,
        };
        numbers
            .difference(known)
            .map(|number| self.version(&format!("{path}/{number}?deleted=true")))
            .collect()
    }

    /// Returns the paths of Apicurio's artifacts in all groups.
    fn artifacts(&self) -> Result<Vec<Subject>, Miss> {
        let path = |artifact: &Value| {
            let group = escaped(artifact["groupId"].as_str().unwrap_or("default"));
            format!("groups/{group}/artifacts/{}", escaped(artifact["id"].as_str().unwrap_or_default()))
        };
        Ok(self
            .pages(Api::Apicurio, "search/artifacts?orderby=createdOn&", "/artifacts")?
            .items
            .iter()
            .map(|artifact| (path(artifact), BTreeSet::new()))
            .collect())
    }

    fn versions_of_artifact(&self, path: &str) -> Result<Vec<Version>, Miss> {
        let listed: Vec<Value> = self.pages(Api::Apicurio, &format!("{path}/versions?"), "/versions")?.items;
        let version = |listed: &Value| {
            // A version that is disabled is only served by its content's id.
            let mut version = self.artifact(&format!("ids/contentIds/{}", listed["contentId"]))?;
            for reference in version.references.iter_mut().flatten() {
                reference.subject = subject_of(&reference.subject);
            }
            Ok(Version {
                subject: Some(subject_of(path)),
                version: listed["version"].as_str().and_then(|number| number.parse().ok()),
                id: listed["contentId"].as_u64(),
                global_id: listed["globalId"].as_u64(),
                deleted: Some(listed["state"] == "DISABLED"),
                ..version
            })
        };
        listed.iter().map(version).collect()
    }

    /// Returns the items of all pages. `pointer` finds them in an answer.
    fn pages<T: DeserializeOwned>(&self, api: Api, query: &str, pointer: &str) -> Result<Pages<T>, Miss> {
        let parse = |body: &[u8]| {
            let items = serde_json::from_slice::<Value>(body).ok()?.pointer_mut(pointer)?.take();
            serde_json::from_value::<Vec<T>>(items).ok()
        };
        let mut all = Vec::new();
        let mut last = Vec::new();
        for _ in 0..MAX_PAGES {
            let body = self.get(api, &format!("{query}offset={}&limit={PAGE}", all.len()), |body| {
                parse(body).is_some()
            })?;
            let page = parse(&body).unwrap_or_default();
            // A short page proves nothing, since a registry may have a limit of its own. One that knows no pages repeats its answer.
            if page.is_empty() || body == last {
                return Ok(Pages { items: all, is_paged: page.is_empty() });
            }
            if all.is_empty() && page.len() > PAGE {
                return Ok(Pages { items: page, is_paged: false });
            }
            all.extend(page);
            last = body;
        }
        Err(Miss::Failed(format!("{} lists more than {} items", self.registry, all.len())))
    }
}

/// Confluent's API knows an artifact of the default group by its name.
fn subject_of(artifact: &str) -> String {
    let name = artifact.strip_prefix("groups/default/artifacts/").unwrap_or(artifact);
    percent_decode_str(name).decode_utf8_lossy().into_owned()
}
