//! Registers the schemas of a source in the registry of a restore's destination.
//!
//! A subject gets all its current versions in their order, so that the latest one stays the latest. A withdrawn (soft-deleted)
//! version is registered only if records have it.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, HashMap};

use serde_json::{Value, json};

use crate::client::Intent;
use crate::decode::ids::SchemaId;
use crate::decode::places::export::Export;
use crate::decode::places::registry::RegistryPlace;
use crate::decode::places::version::{Reference, Version};

/// References that nest deeper are taken for a circle.
const MAX_DEPTH: usize = 100;

/// The schemas of a source, and the registry that gets them. That tells which ones it has, so this needs no saved state.
pub(crate) struct Registration<'a> {
    source: Export,
    registry: &'a RegistryPlace,
    intent: Intent,
    /// By the new subject and the old id.
    known: RefCell<HashMap<(String, Option<u64>), Registered>>,
    seen_subjects: RefCell<BTreeSet<String>>,
    /// The things that the user should look into.
    pub(crate) remarks: RefCell<BTreeSet<String>>,
}

/// The new id and version. `None` if a schema is only to be registered later.
type Registered = Option<(u64, i32)>;

impl<'a> Registration<'a> {
    pub(crate) fn new(source: Export, registry: &'a RegistryPlace, intent: Intent) -> Self {
        Self {
            source,
            registry,
            intent,
            known: RefCell::default(),
            seen_subjects: RefCell::default(),
            remarks: RefCell::default(),
        }
    }

    /// Returns the new id for each of `ids`, if it has one yet. The topic's subject is renamed from `old` to `new`.
    pub(in crate::decode) fn register(
        &self,
        ids: &[SchemaId],
        [old, new]: [&str; 2],
    ) -> Result<Vec<Option<u64>>, String> {
        if ids.iter().any(|id| self.registry.is_global(id.kind)) {
            return Err(
                "Apicurio's global ids can't be rewritten; use Apicurio's own export and import, which keep them".to_owned()
            );
        }
        let used = ids
            .iter()
            .map(|id| self.source.version(*id, old).map_err(|miss| format!("the schema {id}: {miss}")));
        let used: Vec<_> = used.collect::<Result<_, _>>()?;
        let mut by_subject = BTreeMap::from([(old, Vec::new())]);
        for version in &used {
            by_subject.entry(version.subject.as_deref().unwrap_or(old)).or_default().push(*version);
        }
        for (subject, used) in by_subject {
            self.register_subject(subject, if subject == old { new } else { subject }, used)?;
        }
        let new_id = |version: &&Version| {
            let subject = version.subject.as_deref().filter(|subject| *subject != old).unwrap_or(new);
            Ok(self.register_one(&self.home(subject, version), version, 0)?.map(|(id, _)| id))
        };
        used.iter().map(new_id).collect()
    }

    /// Whether the source's subject has a schema only as a deleted version.
    fn is_withdrawn(&self, version: &Version) -> bool {
        let mut same = self.source.of_subject(version.subject.as_deref().unwrap_or_default());
        version.deleted == Some(true)
            && same.all(|other| other.id != version.id || other.deleted == Some(true))
    }

    /// Returns the subject that takes a version. Apicurio 2 deletes only for good, so withdrawn ones get their own there.
    fn home(&self, subject: &str, version: &Version) -> String {
        let suffix =
            if self.registry.is_apicurio() && self.is_withdrawn(version) { ".withdrawn" } else { "" };
        format!("{subject}{suffix}")
    }

    fn register_subject(&self, old: &str, new: &str, mut used: Vec<&Version>) -> Result<(), String> {
        let mut current: Vec<_> =
            self.source.of_subject(old).filter(|version| version.deleted != Some(true)).collect();
        current.sort_by_key(|version| version.version);
        if current.len() > 1 && current.iter().any(|version| version.deleted.is_none()) {
            self.remark(format!("the source doesn't record which versions of {old} were soft-deleted; check the latest version of {new}"));
        }
        used.retain(|version| self.is_withdrawn(version) && self.home(new, version) == new);
        used.sort_by_key(|version| version.version);
        let subject = self.registry.subject(new);
        let before = if used.is_empty() { Vec::new() } else { subject.versions()? };
        let mut withdrawn = BTreeSet::new();
        for version in used {
            withdrawn.extend(self.register_one(new, version, 0)?.map(|(_, number)| number));
        }
        let mut latest = None;
        for version in current {
            latest = self.register_one(new, version, 0)?.map(|(_, number)| number);
        }
        if self.intent == Intent::Validate {
            return Ok(());
        }
        // Deleting may take another right, so a version stays unless it would be the latest. Others may use one that was there before.
        let mut after = subject.versions()?;
        after.sort_unstable();
        while let Some(number) = after.pop_if(|number| withdrawn.contains(number) && !before.contains(number))
        {
            subject.withdraw(number)?;
        }
        if let Some(number) = after.pop().filter(|number| Some(*number) != latest) {
            self.remark(format!(
                "the latest version of {new} is {number}, which is not the source's latest; check that"
            ));
        }
        Ok(())
    }

    fn register_one(&self, subject: &str, version: &Version, depth: usize) -> Result<Registered, String> {
        let key = (subject.to_owned(), version.id);
        if let Some(known) = self.known.borrow().get(&key) {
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
            let registered = self.register_one(&reference.subject, referred, depth + 1)?;
            references.push(registered.map(|(_, version)| Reference { version, ..reference }));
        }
        let registered = match references.into_iter().collect::<Option<Vec<_>>>() {
            Some(references) => self.find_or_add(subject, version, &body(version, &references))?,
            None => None,
        };
        self.known.borrow_mut().insert(key, registered);
        Ok(registered)
    }

    fn find_or_add(&self, name: &str, version: &Version, schema: &Value) -> Result<Registered, String> {
        let subject = self.registry.subject(name);
        if self.seen_subjects.borrow_mut().insert(name.to_owned()) && subject.is_unchecked() {
            self.remark(format!("{name} has the compatibility level NONE, which an interrupted restore may have left; set the one that it should have"));
        }
        if let Some(found @ (_, number)) = subject.find(schema)?
            && (version.deleted == Some(true) || subject.versions()?.contains(&number))
        {
            return Ok(Some(found));
        }
        let incompatible = || {
            format!(
                "{name} has other versions in the destination, and the source's are not compatible with them; set its compatibility level to NONE"
            )
        };
        if self.intent == Intent::Validate {
            if let Some(mode) = subject.closed_mode() {
                return Err(format!("{name} is in the mode {mode}; set it to READWRITE"));
            }
            return if subject.would_refuse(schema) && !self.is_own(name, version)? {
                Err(incompatible())
            } else {
                Ok(None)
            };
        }
        if !subject.register(schema)? {
            if !self.is_own(name, version)? || !subject.register_unchecked(schema)? {
                return Err(incompatible());
            }
            self.remark(format!("{name} has evolved under another compatibility level than the destination's; set the one that it had"));
        }
        subject
            .find(schema)?
            .map(Some)
            .ok_or_else(|| format!("the subject {name} doesn't list the schema that was just registered"))
    }

    /// Whether the destination's subject has only schemas of the source's. Otherwise its level protects other people's consumers.
    fn is_own(&self, name: &str, version: &Version) -> Result<bool, String> {
        let subject = self.registry.subject(name);
        let mut others = subject.versions()?;
        for own in self.source.of_subject(version.subject.as_deref().unwrap_or(name)) {
            let known = self.known.borrow().get(&(name.to_owned(), own.id)).copied();
            let look_up =
                || subject.find(&body(own, own.references.as_deref().unwrap_or_default())).ok().flatten();
            let found = known.unwrap_or_else(look_up).map(|(_, number)| number);
            others.retain(|number| Some(*number) != found);
        }
        Ok(others.is_empty())
    }

    fn remark(&self, text: String) {
        self.remarks.borrow_mut().insert(text);
    }
}

fn body(version: &Version, references: &[Reference]) -> Value {
    let mut body = json!({"schema": version.schema, "schemaType": version.schema_type.unwrap_or_default(), "references": references});
    for (name, value) in [("metadata", &version.metadata), ("ruleSet", &version.rule_set)] {
        if let Some(value) = value {
            body[name] = value.clone();
        }
    }
    body
}
