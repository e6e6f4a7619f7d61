//! All schemas of a registry, as a backup keeps them.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::archive::backup::manifest::Document;
use crate::archive::backup::store::Store;
use crate::client::ApicurioId;
use crate::decode::ids::{IdKind, SchemaId};
use crate::decode::json::parse_uuid;
use crate::decode::places::Question;
use crate::decode::places::content::numbers_of;
use crate::decode::places::miss::Miss;
use crate::decode::places::version::{Version, choose, split_context};
use crate::decode::schema::Definition;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Export {
    pub(super) is_apicurio: bool,
    pub(super) id_in_prefix: Option<ApicurioId>,
    pub(super) versions: Vec<Version>,
}

/// The schemas in a backup. They are read when a record needs one.
#[derive(Debug)]
pub(crate) struct SavedPlace {
    store: Arc<Store>,
    document: Document,
    loaded: Mutex<Option<Arc<Export>>>,
}

impl SavedPlace {
    pub(crate) fn new(store: Arc<Store>, document: Document) -> Self {
        Self { store, document, loaded: Mutex::default() }
    }

    pub(super) fn load(&self) -> Result<Arc<Export>, Miss> {
        if let Some(loaded) = self.loaded.lock().clone() {
            return Ok(loaded);
        }
        if self.store.remote.is_some() {
            Miss::before_waiting()?;
        }
        let export = self.store.read(&self.document).map_err(|error| Miss::Failed(error.to_string()))?;
        Ok(self.loaded.lock().insert(Arc::new(export)).clone())
    }
}

impl Export {
    /// Adds the versions of an earlier export that the registry has deleted for good, since old records still name them.
    ///
    /// Returns the ids that mean another schema now. They keep only their new meaning, as for the cluster's consumers.
    pub(crate) fn keep_deleted(&mut self, earlier: &Self) -> BTreeSet<u64> {
        let meanings = self.meanings();
        let present: BTreeSet<_> = self.versions.iter().map(identity).collect();
        let mut changed = BTreeSet::new();
        let mut deleted = Vec::new();
        for version in &earlier.versions {
            if ids_of(version).any(|id| meanings.get(&id).is_some_and(|now| now.schema != version.schema)) {
                changed.extend(version.id);
            } else if !present.contains(&identity(version)) {
                deleted.push(Version { deleted: Some(true), ..version.clone() });
            }
        }
        self.versions.append(&mut deleted);
        self.versions.sort_by(|a, b| identity(a).cmp(&identity(b)));
        changed
    }

    /// Whether another registry has each of these schemas under the same ids, subject and version.
    pub(crate) fn is_within(&self, other: &Self) -> bool {
        let others: HashMap<_, _> =
            other.versions.iter().map(|version| (identity(version), version)).collect();
        self.id_in_prefix == other.id_in_prefix
            && self
                .versions
                .iter()
                .all(|own| others.get(&identity(own)).is_some_and(|other| other.hash() == own.hash()))
    }

    fn meanings(&self) -> HashMap<(&str, IdKind, u64), &Version> {
        self.versions.iter().flat_map(|version| ids_of(version).map(move |id| (id, version))).collect()
    }

    pub(super) fn find(&self, id: SchemaId, subject: &str) -> Result<Definition, Miss> {
        let version = self.version(id, subject)?;
        let mut definition = self.resolve(version)?;
        let is_rival = |other: &Version| {
            let has_number = [other.id, other.global_id].contains(&u64::try_from(id.number).ok());
            has_number && other.subject.as_deref() == Some(subject) && other.id != version.id
        };
        let is_open = self.is_apicurio
            && self.id_in_prefix.is_none()
            && matches!(id.kind, IdKind::Registry | IdKind::Global);
        if is_open && self.versions.iter().any(is_rival) {
            let doubt = "the id may be a global id or a content id; set apicurio.registry.use-id in the client configuration when you take a backup";
            definition.doubts.push(doubt.to_owned());
        }
        Ok(definition)
    }

    pub(super) fn version(
        &self,
        SchemaId { kind, number, .. }: SchemaId,
        subject: &str,
    ) -> Result<&Version, Miss> {
        let has_id = |version: &Version| match kind {
            IdKind::Guid | IdKind::GuidPrefix => {
                version.guid.as_deref().and_then(parse_uuid).unwrap_or_else(|| version.hash()) == number
            }
            IdKind::TypeName | IdKind::Fingerprint => {
                numbers_of(kind, version, || self.resolve(version)).contains(&number)
            }
            IdKind::Glue | IdKind::Rule | IdKind::Skipped => false,
            _ if kind.is_global(self.id_in_prefix) => version.global_id.map(u128::from) == Some(number),
            _ => version.id.map(u128::from) == Some(number),
        };
        let found = self.versions.iter().enumerate().filter(|(_, version)| has_id(version));
        let subjects: BTreeMap<_, _> = found
            .map(|(index, version)| (version.subject.as_deref().unwrap_or_default().into(), index))
            .collect();
        if subjects.is_empty() {
            return Err(unknown());
        }
        Ok(&self.versions[choose(&subjects, subject)?])
    }

    /// Of several schemas that a version has been, the right one is the last that is older than its referrer.
    pub(super) fn referred(
        &self,
        subject: &str,
        number: i32,
        referrer: Option<u64>,
    ) -> Result<&Version, Miss> {
        let all = || self.of_subject(subject).filter(|version| version.version == Some(number));
        let older = all().filter(|version| version.id < referrer).max_by_key(|version| version.id);
        older.or_else(|| all().min_by_key(|version| version.id)).ok_or_else(unknown)
    }

    pub(super) fn of_subject(&self, subject: &str) -> impl Iterator<Item = &Version> {
        self.versions.iter().filter(move |version| {
            version.subject.as_deref().map(split_context) == Some(split_context(subject))
        })
    }

    /// Returns the id of the newest version of the question's subject that is not deleted.
    pub(super) fn latest(&self, question: Question<'_>) -> Result<SchemaId, Miss> {
        let versions = self.of_subject(question.subject).filter(|version| version.deleted != Some(true));
        let newest = versions.max_by_key(|version| version.version).ok_or_else(unknown)?;
        let kind = IdKind::Registry;
        let number = if kind.is_global(self.id_in_prefix) { newest.global_id } else { newest.id };
        Ok(SchemaId { kind, number: number.ok_or_else(unknown)?.into(), ..question.id })
    }

    pub(super) fn definitions_of(&self, subject: &str) -> Vec<Definition> {
        self.of_subject(subject).filter_map(|version| self.resolve(version).ok()).collect()
    }

    fn resolve(&self, version: &Version) -> Result<Definition, Miss> {
        version.clone().resolve_by_ids(version.id, |subject, number, referrer| {
            self.referred(subject, number, referrer).cloned()
        })
    }
}

fn identity(version: &Version) -> (Option<u64>, Option<u64>, &Option<String>, Option<i32>) {
    (version.id, version.global_id, &version.subject, version.version)
}

/// Ids are unique only within a context.
fn ids_of(version: &Version) -> impl Iterator<Item = (&str, IdKind, u64)> {
    let (context, _) = split_context(version.subject.as_deref().unwrap_or_default());
    let ids = [(IdKind::Registry, version.id), (IdKind::Global, version.global_id)];
    ids.into_iter().filter_map(move |(kind, id)| Some((context, kind, id?)))
}

fn unknown() -> Miss {
    Miss::Unknown("it is not among the registry's saved schemas".to_owned())
}
