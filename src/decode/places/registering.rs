//! Registers the schemas of a source in the registry of a restore's destination.

use std::collections::HashMap;

use crate::decode::ids::SchemaId;
use crate::decode::places::export::Export;
use crate::decode::places::registry::RegistryPlace;
use crate::decode::places::version::{Reference, Version};

/// References that nest deeper are taken for a circle.
const MAX_DEPTH: usize = 100;

/// The schemas of a source, and the registry that gets them. It answers a repetition with the same id, so this needs no saved state.
pub(crate) struct Registration<'a> {
    source: Export,
    registry: &'a RegistryPlace,
}

/// The new id and version, by the new subject and the old id.
type Registered = HashMap<(String, Option<u64>), (u64, i32)>;

impl<'a> Registration<'a> {
    pub(crate) const fn new(source: Export, registry: &'a RegistryPlace) -> Self {
        Self { source, registry }
    }

    /// Fails unless the source has the subject of an id. A folder of schemas has none.
    pub(in crate::decode) fn check(&self, id: SchemaId, subject: &str) -> Result<(), String> {
        if self.registry.is_global(id.kind) {
            return Err(
                "Apicurio's global ids are not rewritten; its own export and import keep them".to_owned()
            );
        }
        self.source.version(id, subject).map(drop).map_err(|miss| miss.to_string())
    }

    /// Returns the new id for each of `ids`. The topic's subject is renamed from `old` to `new`, and gets its unused versions too.
    pub(in crate::decode) fn register(
        &self,
        ids: &[SchemaId],
        [old, new]: [&str; 2],
    ) -> Result<Vec<u64>, String> {
        let used = ids.iter().map(|id| self.source.version(*id, old).map_err(|miss| miss.to_string()));
        let used: Vec<_> = used.collect::<Result<_, _>>()?;
        let current = self.source.of_subject(old).filter(|version| version.deleted != Some(true));
        let mut all: Vec<_> = current.chain(used.iter().copied()).collect();
        // The newest version must stay the newest.
        all.sort_by_key(|version| (version.deleted != Some(true), version.version));
        let mut done = Registered::new();
        let mut register = |version: &Version| {
            let subject = version.subject.as_deref().filter(|subject| *subject != old).unwrap_or(new);
            self.register_one(subject, version, &mut done, 0).map(|(id, _)| id)
        };
        all.into_iter().try_for_each(|version| register(version).map(drop))?;
        used.into_iter().map(register).collect()
    }

    fn register_one(
        &self,
        subject: &str,
        version: &Version,
        done: &mut Registered,
        depth: usize,
    ) -> Result<(u64, i32), String> {
        let key = (subject.to_owned(), version.id);
        if let Some(known) = done.get(&key) {
            return Ok(*known);
        }
        if depth > MAX_DEPTH {
            return Err(format!("the references of {subject} nest more than {MAX_DEPTH} levels deep"));
        }
        let mut references = Vec::new();
        for reference in version.qualified_references() {
            let referred = self.source.referred(&reference.subject, reference.version, version.id);
            let referred =
                referred.map_err(|miss| format!("{subject} refers to {}: {miss}", reference.subject))?;
            let (_, number) = self.register_one(&reference.subject, referred, done, depth + 1)?;
            references.push(Reference { version: number, ..reference });
        }
        let registered = self.registry.register(subject, version, &references)?;
        done.insert(key, registered);
        Ok(registered)
    }
}
